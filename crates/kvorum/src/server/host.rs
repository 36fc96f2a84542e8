//! The task that owns the node, and the handle through which other tasks reach it. Links are its
//! connections to peers and relays.
//!
//! ```text
//!  links ─── Frame ───────► inbox ────┐             ┌─► queues of the links
//!  signal ── Leave ───────► inbox ────┼─► one task ─┼─► callers of gRPC, and their watch streams
//!  gRPC ──── TaskRequest ─► requests ─┘     Node    └─► log thread, store thread
//!                                           ▲                     │
//!                                           └── durable, done ────┘
//! ```
//!
//! The task feeds the node a burst of inputs before it polls the outputs, so that a burst becomes
//! one batch for the log. The inbox is bounded, and senders wait when it is full. `requests` is
//! unbounded, because each caller waits for its answer anyway. The task never blocks, not even on
//! the disk: if the disk hangs, the node accepts no more writes, but still serves requests from
//! memory.
//!
//! The task has no dedicated thread, so it mostly runs on the same thread as the connections that
//! send it requests. A switch between threads would cost as much as a put.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use api::Error;
use api::frame::CloseCode;
use api::report::{LinkState, MemberReport, Role};
use api::session::{Answer, Cancel, ClientMessage, End as SessionEnd, Hold, ServerMessage};
use api::sidecar::{FromSidecar, ToSidecar};
use faults::WatchStep;
use node::{FinalFlush, Hashing, InitialCheck, Input, LinkId, LinkKind, Node, Outcome, Output};
use storage::{Done, FreeSpace};
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot, watch};
use tokio::task::{JoinSet, spawn_blocking, yield_now};
use tokio::time::{sleep, timeout};

use super::disk::{Disk, DiskEvent};
use super::faults::{Filter, MemberFaults};
use super::first_flush::FirstFlush;
use super::operator_log::OperatorLog;
use super::peer_links::PeerLinks;
use crate::calls::callers::{Callers, ToMember};
use crate::calls::task::{TaskHandle, TaskRequest};
use crate::metrics::Metrics;
use crate::resume::ResumeDetector;
use crate::transport::link::{Ended, Link, LinkEvent, Links};
use crate::transport::queue::{Fill, Queue};

/// Events that the inbox holds before their senders have to wait.
const INBOX_EVENTS: usize = 256;
/// The queue of a link is full above this many bytes. The node then sends nothing large to clients
/// behind that link.
const FULL_BYTES: usize = 4 * 1024 * 1024;
/// The limit on the events in one burst. The same limit applies to its gRPC requests.
const MAX_BURST: usize = 256;
/// The id of the client session that all unary gRPC calls share. Each watch stream has its own
/// session, identified by the stream's id, because the node assigns watch ids for each session.
const CALLS_SESSION: u64 = 0;

/// The longest time for which a change is only in the log, and so not in `member/snap/db`.
const FLUSH_INTERVAL: Duration = Duration::from_secs(30);
/// How long the flush of a member that has left may take.
pub(super) const FINAL_FLUSH_TIMEOUT: Duration = Duration::from_secs(4);

/// The error of a member that was removed from its cluster.
#[derive(Debug)]
pub(crate) struct Removed(String);

impl std::fmt::Display for Removed {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "the member stopped: {}", self.0)
    }
}

/// An event in the inbox of the node's task.
pub(crate) enum Event {
    Up {
        link: u64,
        kind: LinkKind,
        queue: Queue,
    },
    Link(LinkEvent),
    /// An attempt to reach the initial member with this name, which began at this time, is over.
    DialEnded(String, Instant),
    /// A relay keeps saying that it has no invitation for this member.
    Uninvited(String),
    Leave,
    /// A step of the fault `compact`.
    Watches(WatchStep, oneshot::Sender<()>),
}

impl From<LinkEvent> for Event {
    fn from(event: LinkEvent) -> Self {
        Self::Link(event)
    }
}

/// A handle to the node's task, for links and services.
#[derive(Clone)]
pub(crate) struct NodeHandle {
    inbox: mpsc::Sender<Event>,
    /// The handle through which gRPC calls reach the node.
    pub(crate) task: TaskHandle,
    links: Links<Event>,
    report: watch::Receiver<Option<MemberReport>>,
    peers: watch::Receiver<Option<Peers>>,
    pub(crate) metrics: Metrics,
    /// The channels for the sidecar, which follows another cluster or writes the archive. They are
    /// unbounded, because the sidecar limits what it has in flight.
    pub(super) from_sidecar: mpsc::UnboundedSender<FromSidecar>,
    pub(super) to_sidecar: Arc<Mutex<mpsc::UnboundedReceiver<ToSidecar>>>,
    /// Only the members of a test cluster have faults.
    pub(super) faults: Option<MemberFaults>,
}

/// The other members of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Peers {
    /// The peer URLs of each member, by its name.
    pub(crate) urls: BTreeMap<String, Vec<String>>,
    /// Whether some members are reached through relays only, or are invited to a relay.
    pub(crate) has_relayed: bool,
    /// Whether this member connects to the relays of the other servers.
    pub(crate) connects_to_relays: bool,
}

pub(crate) type NodeLink = Link<Event>;

/// Resolves when the node's task has ended, gracefully or with an error.
pub(crate) type NodeExit = oneshot::Receiver<Result<()>>;

impl NodeHandle {
    /// Starts the node's task. `started` is time zero of the node's clock, and `election_ms` its
    /// election timeout.
    pub(crate) fn start(
        node: Node,
        started: Instant,
        disk: Disk,
        metrics: Metrics,
        election_ms: u64,
        faults: Option<MemberFaults>,
    ) -> (Self, NodeExit) {
        let (inbox, events) = mpsc::channel(INBOX_EVENTS);
        let (task, mut requests) = TaskHandle::new();
        if let Some(faults) = &faults {
            requests = faults.behind_gate(requests);
        }
        let (sender, end) = oneshot::channel();
        let (report_sender, report) = watch::channel(None);
        let (peers_sender, peers_receiver) = watch::channel(None);
        let (queues, peers, durable_at_start) =
            (BTreeMap::new(), PeerLinks::new(metrics.clone()), disk.durable_at_start());
        let handle_metrics = metrics.clone();
        let (written, durable) = (durable_at_start, durable_at_start);
        let callers = Callers::new(election_ms);
        let (sidecar_sender, from_sidecar) = mpsc::unbounded_channel();
        let (to_sidecar, sidecar_receiver) = mpsc::unbounded_channel();
        let processors = available_parallelism().map_or(1, NonZero::get);
        let host = Host {
            first_flush: disk.dir().map_or(FirstFlush::Done, |_| FirstFlush::Due),
            log: OperatorLog::new(disk.dir().cloned()),
            node,
            task: task.clone(),
            started,
            disk,
            metrics,
            callers,
            filter: faults.clone().map(Filter::new),
            report_sender,
            peers_sender,
            queues,
            peers,
            hashings: JoinSet::new(),
            hash_permits: Arc::new(Semaphore::new(processors)),
            from_sidecar,
            to_sidecar,
            written,
            durable,
            comparison: None,
            initial_check: InitialCheck::Off,
            data_warning: None,
            resume: ResumeDetector::new(),
        };
        tokio::spawn(async move {
            // This fails only if the process is exiting.
            let _ = sender.send(host.run(events, requests).await);
        });
        (
            Self {
                links: Links::new(inbox.clone(), FULL_BYTES),
                inbox,
                task,
                report,
                peers: peers_receiver,
                metrics: handle_metrics,
                from_sidecar: sidecar_sender,
                to_sidecar: Arc::new(Mutex::new(sidecar_receiver)),
                faults,
            },
            end,
        )
    }

    pub(crate) async fn open(&self, kind: LinkKind) -> Result<NodeLink, Ended> {
        let links = match self.faults.as_ref().filter(|_| kind == LinkKind::Peer) {
            Some(faults) => &self.links.through(faults.inbox_of_link(self.inbox.clone())),
            None => &self.links,
        };
        links.open(|link, queue| Event::Up { link, kind, queue }).await
    }

    /// The member's latest status report; `None` before the first one.
    pub(crate) fn report(&self) -> watch::Receiver<Option<MemberReport>> {
        self.report.clone()
    }

    /// The other members; `None` until the cluster has formed.
    pub(crate) fn peers(&self) -> watch::Receiver<Option<Peers>> {
        self.peers.clone()
    }

    /// Tells a node without a cluster that a dial of an initial member is over.
    pub(crate) async fn dial_ended(&self, name: &str, began: tokio::time::Instant) {
        // This fails only if the node has already stopped.
        let _ = self.inbox.send(Event::DialEnded(name.into(), began.into_std())).await;
    }

    /// Reports that a relay keeps refusing this member for want of an invitation.
    pub(crate) async fn uninvited(&self, reason: &str) {
        // This fails only if the node has already stopped.
        let _ = self.inbox.send(Event::Uninvited(reason.into())).await;
    }

    /// Asks the node to shut down gracefully, after transferring leadership if it is the leader.
    pub(crate) async fn leave(&self) {
        // This fails only if the node has already stopped.
        let _ = self.inbox.send(Event::Leave).await;
    }

    /// Waits until the watches of this member have taken a step of the fault `compact`.
    pub(crate) async fn step_watches(&self, step: WatchStep) {
        let (done, is_done) = oneshot::channel();
        // These fail if the node has stopped, and its watches with it.
        let _ = self.inbox.send(Event::Watches(step, done)).await;
        let _ = is_done.await;
    }
}

/// The host of the node: gives it inputs, and carries out its outputs.
struct Host {
    node: Node,
    /// This task's own handle, through which it publishes whether the member is a learner.
    task: TaskHandle,
    started: Instant,
    resume: ResumeDetector,
    disk: Disk,
    metrics: Metrics,
    callers: Callers,
    /// The faults between the callers and the node, in a test cluster.
    filter: Option<Filter>,
    /// Publishes the member's report to every [`NodeHandle`].
    report_sender: watch::Sender<Option<MemberReport>>,
    /// Publishes the list of peers to every [`NodeHandle`].
    peers_sender: watch::Sender<Option<Peers>>,
    queues: BTreeMap<LinkId, Queue>,
    /// Passwords that are being hashed.
    hashings: JoinSet<Hashing>,
    /// Limits concurrent password hashing to the number of processors.
    hash_permits: Arc<Semaphore>,
    /// The direct links to peers, which the metrics count.
    peers: PeerLinks,
    from_sidecar: mpsc::UnboundedReceiver<FromSidecar>,
    to_sidecar: mpsc::UnboundedSender<ToSidecar>,
    /// The number of the last batch that went to the log.
    written: u64,
    /// The number of the last batch that is durable.
    durable: u64,
    /// The last comparison of the members' data that was logged.
    comparison: Option<Outcome>,
    /// The last state of `InitialCorruptCheck` that was logged.
    initial_check: InitialCheck,
    /// The last [warning](Node::data_warning) that was logged.
    data_warning: Option<String>,
    log: OperatorLog,
    first_flush: FirstFlush,
}

impl Host {
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Runs the node until it has shut down or failed.
    async fn run(
        mut self,
        mut events: mpsc::Receiver<Event>,
        mut requests: mpsc::UnboundedReceiver<TaskRequest>,
    ) -> Result<()> {
        let (mut due, mut flushed_at) = (Instant::now(), Instant::now());
        loop {
            let began = Instant::now();
            if began >= flushed_at + FLUSH_INTERVAL && self.disk.dir().is_some() {
                flushed_at = began;
                self.node.request_flush();
            }
            let has_left = self.drain()?;
            self.metrics.observe_turn((due, began), self.node.counts(), self.callers.streams());
            self.log.syncs(self.written, self.durable);
            self.node.take_notices().into_iter().for_each(|notice| self.log.notice(notice));
            self.log_comparison();
            self.log_initial_check();
            self.log_data_warning();
            self.peers.log_other_cluster(self.report_sender.borrow().as_ref());
            if has_left {
                drop(requests);
                self.callers.fail_calls(&Error::Stopped);
                let is_flushed = timeout(FINAL_FLUSH_TIMEOUT, self.flush()).await == Ok(true);
                // Drop these first: they may hold readers that keep the store's file open.
                drop((self.node, self.callers));
                if is_flushed {
                    self.disk.seal();
                }
                self.disk.close().await;
                return Ok(());
            }
            let wait = Duration::from_millis(self.node.wake_at().saturating_sub(self.now()));
            let wait =
                self.filter.as_ref().and_then(Filter::wait).map_or(wait, |own| own.min(wait));
            due = Instant::now() + wait;
            tokio::select! {
                event = self.disk.next() => self.handle_disk_event(event?),
                event = events.recv() => {
                    self.handle_event(event.context("all handles to the node were dropped")?);
                    self.take_burst(&mut events, &mut requests).await;
                }
                Some(request) = requests.recv() => {
                    self.handle_request(request);
                    self.take_burst(&mut events, &mut requests).await;
                }
                Some(message) = self.from_sidecar.recv() => self.handle(Input::Sidecar(message)),
                Some(hashed) = self.hashings.join_next() => {
                    self.handle(Input::Hashed(hashed.context("a password cannot be hashed")?));
                }
                () = pause(wait) => self.handle(Input::Tick),
            }
            for (_, answer) in self.filter.as_mut().map(Filter::time_out).unwrap_or_default() {
                self.callers.answer(answer.id, answer.result);
            }
            for session in self.callers.end_leaderless(self.now()) {
                if let Some(filter) = &self.filter {
                    filter.refused("Watch");
                }
                self.end_session(session);
            }
        }
    }

    /// Flushes the store of a member that has left, so that a copy of its database has all its
    /// data. Returns whether that has succeeded.
    async fn flush(&mut self) -> bool {
        let mut result = None;
        while self.disk.dir().is_some() {
            match self.node.flush_after_leaving(result.take()) {
                FinalFlush::Output(Output::Persist(batch)) => self.disk.write(batch),
                FinalFlush::Output(Output::Job(job)) => self.disk.start_job(job),
                FinalFlush::Output(_) => {}
                FinalFlush::Waiting => match self.disk.next().await {
                    Ok(DiskEvent::Durable(number)) => result = Some(Input::Persisted { number }),
                    Ok(DiskEvent::Done(done)) => result = Some(Input::Done(done)),
                    Ok(DiskEvent::FreeSpace(_) | DiskEvent::DiskFree(_)) => {}
                    Err(error) => {
                        tracing::warn!("the database cannot be flushed: {error:#}");
                        break;
                    }
                },
                FinalFlush::Done { is_complete } => return is_complete,
            }
        }
        false
    }

    fn log_data_warning(&mut self) {
        let data_warning = self.node.data_warning();
        if let Some(why) = data_warning.as_ref().filter(|_| data_warning != self.data_warning) {
            tracing::warn!("{why}");
        }
        self.data_warning = data_warning;
    }

    fn log_initial_check(&mut self) {
        let state = self.node.initial_check();
        match state {
            _ if std::mem::replace(&mut self.initial_check, state) == state => {}
            InitialCheck::Off => {}
            InitialCheck::Pending => tracing::info!(
                "InitialCorruptCheck: clients wait until the data is compared with that of the \
                 other members"
            ),
            InitialCheck::TimedOut => tracing::warn!(
                "InitialCorruptCheck: no majority of the voters has confirmed this member's data \
                 yet. It now serves its clients, and repeats the comparison"
            ),
        }
    }

    fn handle_disk_event(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Durable(number) => {
                self.durable = number;
                self.handle(Input::Persisted { number });
            }
            DiskEvent::FreeSpace(FreeSpace { bytes, low }) => {
                if low {
                    self.log.full_disk(&format!(
                        "the disk is full, or nearly so: the log has {bytes} bytes left"
                    ));
                }
                self.handle(Input::FreeSpace { bytes, low });
            }
            DiskEvent::DiskFree(bytes) => self.node.set_disk_free(Some(bytes)),
            DiskEvent::Done(done) => {
                if let Done::NoSpace { why, .. } = &done {
                    self.log.full_disk(&format!("no space for the store: {why}"));
                }
                self.handle(Input::Done(done));
            }
        }
    }

    /// Handles the inputs that are already queued, up to [`MAX_BURST`].
    async fn take_burst(
        &mut self,
        events: &mut mpsc::Receiver<Event>,
        requests: &mut mpsc::UnboundedReceiver<TaskRequest>,
    ) {
        if self.written > self.durable {
            // A sync is in flight, so a new batch would wait anyway. Yield, so that other tasks can
            // queue more requests for that batch.
            yield_now().await;
        }
        for _ in 1..MAX_BURST {
            let (event, request) = (events.try_recv().ok(), requests.try_recv().ok());
            if event.is_none() && request.is_none() {
                return;
            }
            event.into_iter().for_each(|event| self.handle_event(event));
            request.into_iter().for_each(|request| self.handle_request(request));
        }
    }

    fn handle_request(&mut self, request: TaskRequest) {
        let now = self.now();
        if let Some(filter) = &self.filter
            && self.callers.lacks_leader(now, &request)
        {
            filter.refused(match &request {
                TaskRequest::Call { call, .. } => call.request.name(),
                _ => "Watch",
            });
        }
        let (session, message) = match self.callers.handle_request(now, request) {
            Some(ToMember::Call(call)) => (CALLS_SESSION, ClientMessage::Request(call)),
            Some(ToMember::Watch(id, call)) => (id, ClientMessage::Watch(call)),
            Some(ToMember::Release(id)) => (id, ClientMessage::Hold(Hold { is_held: false })),
            Some(ToMember::Cancel(id)) => (CALLS_SESSION, ClientMessage::Cancel(Cancel { id })),
            Some(ToMember::End(id)) => {
                // The id may be that of a read, of which only the filter has to hear.
                self.passes(CALLS_SESSION, &mut ClientMessage::Cancel(Cancel { id }));
                return self.end_session(id);
            }
            None => return,
        };
        self.pass_on(session, message);
    }

    /// Gives the node a message of a client, unless a fault loses it.
    fn pass_on(&mut self, session: u64, mut message: ClientMessage) {
        if self.passes(session, &mut message) {
            self.handle(Input::Client { session, message });
        }
    }

    fn passes(&mut self, session: u64, message: &mut ClientMessage) -> bool {
        self.filter.as_mut().is_none_or(|filter| filter.request(session, message))
    }

    /// Notifies the node that a watch stream has ended.
    fn end_session(&mut self, session: u64) {
        self.pass_on(session, ClientMessage::End(SessionEnd {}));
    }

    /// Passes an answer of the node to the caller that waits for it.
    fn answer(&mut self, session: u64, mut message: ServerMessage) {
        if self.filter.as_mut().is_some_and(|filter| !filter.answer(session, &mut message)) {
            return;
        }
        let answer = match message {
            ServerMessage::Response(Answer { id, result }) => {
                if matches!(
                    result,
                    Err(Error::Timeout | Error::TimeoutLeaderFail | Error::TimeoutConnectionLost)
                ) {
                    match self.callers.is_write(id) {
                        true => self.metrics.write_failed(),
                        false => self.metrics.read_failed(),
                    }
                }
                return self.callers.answer(id, result);
            }
            ServerMessage::Lost(error) if session == CALLS_SESSION => {
                return self.callers.fail_calls(&error);
            }
            ServerMessage::Watch(response) => Ok(response),
            ServerMessage::Lost(error) => Err(error),
            ServerMessage::Nothing => return,
        };
        match self.callers.send(session, answer) {
            Some(Fill::Full) => {
                let message = ClientMessage::Hold(Hold { is_held: true });
                self.handle(Input::Client { session, message });
            }
            // A held session still gets the rest of a revision, however large that is.
            Some(Fill::Unchanged | Fill::Slow) => {}
            None => self.end_session(session),
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Uninvited(reason) => self.node.give_up_joining(reason),
            Event::DialEnded(name, began) => {
                let took_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
                self.handle(Input::DialEnded { name: &name, took_ms });
            }
            Event::Up { link, kind, queue } => {
                let link = link_id(link);
                self.queues.insert(link, queue);
                if kind == LinkKind::Peer {
                    self.peers.insert(link);
                }
                self.handle(Input::LinkUp { link, kind });
            }
            Event::Link(LinkEvent::Writable { link }) => {
                let link = link_id(link);
                if self.queues.get(&link).is_some_and(Queue::is_writable) {
                    self.handle(Input::LinkWritable { link });
                }
            }
            Event::Link(LinkEvent::Down { link }) => self.handle_link_down(link_id(link)),
            Event::Link(LinkEvent::Pong { link, round_trip }) => {
                self.peers.record_round_trip(link_id(link), round_trip);
            }
            Event::Link(LinkEvent::Frame { link, bytes }) => {
                self.peers.received(link_id(link), &bytes);
                self.handle(Input::Frame { link: link_id(link), bytes: &bytes });
            }
            Event::Leave => self.handle(Input::Leave),
            Event::Watches(step, done) => {
                self.step_watches(step);
                let _ = done.send(());
            }
        }
    }

    fn step_watches(&mut self, step: WatchStep) {
        let Some(filter) = &mut self.filter else { return };
        for (session, message) in filter.rules.step_watches(step) {
            // A stream whose queue is full is held already, and must stay so.
            if !(matches!(message, ClientMessage::Hold(_)) && self.callers.is_full(session)) {
                self.handle(Input::Client { session, message });
            }
        }
    }

    fn handle(&mut self, input: Input<'_>) {
        if self.resume.has_resumed() {
            self.node.handle(self.now(), Input::Resumed);
        }
        let (now, date) = (self.now(), std::time::UNIX_EPOCH.elapsed().unwrap_or_default());
        self.node.set_date(now, u64::try_from(date.as_millis()).unwrap_or(u64::MAX));
        self.node.handle(now, input);
    }

    fn handle_link_down(&mut self, link: LinkId) {
        self.peers.remove(link);
        if self.queues.remove(&link).is_some() {
            self.handle(Input::LinkDown { link });
        }
    }

    /// Carries out the node's outputs. Returns whether the node has shut down gracefully.
    fn drain(&mut self) -> Result<bool> {
        loop {
            let output = self.node.poll();
            let has_left = matches!(output, Some(Output::Left));
            for (session, message) in self.first_flush.advance(&mut self.node, has_left) {
                self.answer(session, message);
            }
            let Some(output) = output else { return Ok(false) };
            match output {
                Output::Send { link, frame } => self.send(link, frame),
                Output::Close { link, code, reason } => self.close(link, code, reason),
                Output::Persist(batch) => {
                    self.written = batch.number;
                    self.disk.write(batch);
                }
                Output::Job(job) => self.disk.start_job(job),
                Output::Hash(hashing) => self.hash(hashing),
                Output::Reply { session, message } => match &mut self.first_flush {
                    FirstFlush::Running(_, held) => held.push((session, message)),
                    _ => self.answer(session, message),
                },
                // This fails only when the server ends.
                Output::Sidecar(message) => drop(self.to_sidecar.send(message)),
                Output::Report(MemberReport { role: Role::Refused(reason), .. })
                    if self.node.awaits_admission() =>
                {
                    return Err(anyhow!("this member cannot join: {reason}"));
                }
                Output::Report(report) => self.report(report),
                Output::Peers { urls, has_relayed, connects_to_relays } => {
                    // The membership has changed, so this member's learner status may have changed
                    // too.
                    self.task.set_learner(self.node.refuses_clients_as_learner());
                    let urls = urls.into_iter().collect();
                    let peers = Peers { urls, has_relayed, connects_to_relays };
                    self.peers_sender.send_replace(Some(peers));
                }
                Output::Formed(cluster) => tracing::info!("this is cluster {cluster}"),
                Output::Left => return Ok(true),
                Output::Halt(reason)
                    if api::ErrorKind::of(&reason) == Some(api::ErrorKind::MemberRemoved) =>
                {
                    return Err(anyhow::Error::msg(Removed(reason)));
                }
                Output::Halt(reason) => return Err(anyhow!("the member stopped: {reason}")),
            }
        }
    }

    /// Hashes a password on a blocking thread, once a permit is available.
    fn hash(&mut self, mut hashing: Hashing) {
        let hash_permits = self.hash_permits.clone();
        self.hashings.spawn(async move {
            let _permit = hash_permits.acquire().await;
            let work = move || {
                while !hashing.step(u64::MAX) {}
                hashing
            };
            spawn_blocking(work).await.expect("hashing does not panic")
        });
    }

    fn send(&mut self, link: LinkId, frame: Vec<u8>) {
        self.peers.sent(link, frame.len());
        match self.queues.get(&link).map(|queue| queue.send(frame.into())) {
            None | Some(Fill::Unchanged) => {}
            Some(Fill::Full) => self.handle(Input::LinkFull { link }),
            Some(Fill::Slow) => {
                let reason = "the connection reads too slowly; its send queue is full";
                self.close(link, CloseCode::Slow, reason.into());
            }
        }
    }

    fn close(&mut self, link: LinkId, code: CloseCode, reason: String) {
        let Some(queue) = self.queues.remove(&link) else { return };
        match code {
            // Being replaced by a newer link is not an error, so send no `Refused` frame.
            CloseCode::Replaced => queue.close(code, reason),
            _ => queue.refuse(code, reason),
        }
        self.handle(Input::LinkDown { link });
    }

    /// Logs and counts the result of a comparison of the members' data, if it is new.
    fn log_comparison(&mut self) {
        let is_new = |outcome: &&Outcome| {
            let key = |outcome: &Outcome| (outcome.index, outcome.verdict, outcome.different.len());
            self.comparison.as_ref().map(key) != Some(key(outcome))
        };
        let Some(outcome) = self.node.comparison().filter(is_new) else { return };
        if !outcome.different.is_empty() {
            tracing::error!("{outcome}");
        } else if !outcome.equal.is_empty() || !outcome.not_compared.is_empty() {
            tracing::info!("{outcome}");
        }
        self.metrics.count_comparison(outcome);
        self.comparison = Some(outcome.clone());
    }

    /// Publishes the member's report, and logs its role when that has changed.
    fn report(&mut self, report: MemberReport) {
        self.callers.leaders.handle_report(self.now(), &report);
        if let Some(filter) = &mut self.filter {
            filter.rules.record_leader(report.leader.clone());
        }
        let previous = self.report_sender.send_replace(Some(report.clone()));
        self.metrics.handle_report(&report, previous.as_ref());
        previous.iter().for_each(|previous| self.log.election(previous, &report));
        let known = previous.as_ref().map_or(&[][..], |previous| &previous.peers);
        for peer in report.peers.iter().filter(|p| p.link == LinkState::Up && !known.contains(p)) {
            // Charts wait for this sentence of etcd to learn that a member is still accepted.
            let name = &peer.name;
            tracing::info!(%name, "established TCP streaming connection with remote peer");
        }
        if previous.is_some_and(|previous| previous.role == report.role) {
            return;
        }
        match &report.role {
            Role::Refused(reason) => tracing::error!("this member is refused: {reason}"),
            Role::Halted(reason) => tracing::error!("this member has halted: {reason}"),
            Role::Waiting { awaited } if awaited.is_empty() => {}
            Role::Waiting { awaited } => {
                tracing::info!("the cluster has not formed; waiting for: {}", awaited.join(", "));
            }
            role => tracing::info!(term = report.term, "this member is {role:?}"),
        }
    }
}

/// Waits until the node's next turn. If that is due, only the other tasks run first: tokio's timer
/// would wait for its next millisecond, which is as long as a turn of a large read.
async fn pause(wait: Duration) {
    if wait.is_zero() { yield_now().await } else { sleep(wait).await }
}

/// Truncates a link's number to the node's 32 bits. An id repeats only after four billion links,
/// and the old link is closed by then.
fn link_id(link: u64) -> LinkId {
    link as LinkId
}

#[cfg(test)]
mod tests;
