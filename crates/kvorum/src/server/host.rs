//! The task that owns the node, and how others reach it.
//!
//! ```text
//!  links ─── Frame ───────► inbox ─┐             ┌─► queues of the links
//!  signal ── Leave ───────► inbox ─┼─► one task ─┼─► callers of gRPC, and their watch streams
//!  gRPC ──── TaskRequest ─► asks ──┘     Node    └─► log thread, store thread
//!                                        ▲                     │
//!                                        └── durable, done ────┘
//! ```
//!
//! The task gives the node a burst of inputs before it takes the node's outputs, so that a burst
//! makes one batch for the log. The inbox is short, and senders wait when it is full. `asks` has no
//! limit, because each caller waits for its answer anyway. Nothing makes this task wait, not even
//! the disk: a node whose disk hangs takes no more writes, but still answers what needs no disk.
//!
//! The task has no thread of its own. The tasks of connections exchange messages with it, and
//! mostly run on the same thread; a switch between threads would cost as much as a put.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use api::Error;
use api::frame::CloseCode;
use api::report::{MemberReport, Role};
use api::session::{Answer, ClientMessage, End as SessionEnd, ServerMessage};
use api::sidecar::{FromSidecar, ToSidecar};
use node::{Hashing, Input, LinkId, LinkKind, Node, Output};
use storage::{Done, FreeSpace};
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot, watch};
use tokio::task::{JoinSet, spawn_blocking, yield_now};
use tokio::time::sleep;

use super::disk::{Disk, DiskEvent};
use super::peer_links::PeerLinks;
use crate::metrics::Metrics;
use crate::net::callers::{Callers, ToMember};
use crate::net::link::{Ended, Link, LinkEvent, Links};
use crate::net::queue::{Fill, Queue};
use crate::net::task::{TaskHandle, TaskRequest};

/// Events that the inbox holds before their senders have to wait.
const INBOX_EVENTS: usize = 256;
/// The queue of a link is full above this many bytes. The node then sends nothing large to clients
/// behind that link.
const FULL_BYTES: usize = 4 * 1024 * 1024;
/// The most events, and the most requests of gRPC calls, that make one burst.
const BURST: usize = 256;
/// The session of all gRPC calls, which lasts as long as the node does. Each watch stream has a
/// session of its own, with the stream's id as its number: so the member can choose watch ids.
const CALLS: u64 = 0;

/// What the log tells people to do about a full disk.
const FULL_DISK_ADVICE: &str = "No write is taken until there is room: delete keys and compact, \
    or make room on the disk, then `etcdctl alarm disarm`";

/// What the inbox of the node's task holds.
pub(crate) enum Event {
    Up { link: u64, kind: LinkKind, queue: Queue },
    Link(LinkEvent),
    Leave,
}

impl From<LinkEvent> for Event {
    fn from(event: LinkEvent) -> Self {
        Self::Link(event)
    }
}

/// The way to the node's task, for links and services.
#[derive(Clone)]
pub(crate) struct NodeHandle {
    inbox: mpsc::Sender<Event>,
    /// Takes the requests of gRPC calls.
    pub(crate) task: TaskHandle,
    links: Links<Event>,
    report: watch::Receiver<Option<MemberReport>>,
    peers: watch::Receiver<Option<Peers>>,
    pub(crate) metrics: Metrics,
    /// The sidecar's ends of its channels to the node. The sidecar limits how much is in them.
    pub(super) from_sidecar: mpsc::UnboundedSender<FromSidecar>,
    pub(super) to_sidecar: Arc<Mutex<mpsc::UnboundedReceiver<ToSidecar>>>,
}

/// The other members of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Peers {
    /// The peer URLs of each member, by its name.
    pub(crate) urls: BTreeMap<String, Vec<String>>,
    /// Whether some members are reached through relays only, or are invited to a relay.
    pub(crate) has_relayed: bool,
    /// Whether this member connects to the relays of the other servers.
    pub(crate) attends_relays: bool,
}

/// A link to the node's task.
pub(crate) type NodeLink = Link<Event>;

/// Tells that the node's task has ended: in order, or with an error.
pub(crate) type End = oneshot::Receiver<Result<()>>;

impl NodeHandle {
    /// Starts the node's task. Members stand for election after `election_ms` without a leader.
    pub(crate) fn start(
        node: Node,
        started: Instant,
        disk: Disk,
        metrics: Metrics,
        election_ms: u64,
    ) -> (Self, End) {
        let (inbox, events) = mpsc::channel(INBOX_EVENTS);
        let (task, asks) = TaskHandle::new();
        let (sender, end) = oneshot::channel();
        let (shown, report) = watch::channel(None);
        let (known, others) = watch::channel(None);
        let (queues, peers, last) = (BTreeMap::new(), PeerLinks::new(metrics.clone()), disk.last());
        let handle_metrics = metrics.clone();
        let (written, durable) = (last, last);
        let callers = Callers::new(election_ms);
        let (sidecar_sender, from_sidecar) = mpsc::unbounded_channel();
        let (to_sidecar, sidecar_receiver) = mpsc::unbounded_channel();
        let processors = available_parallelism().map_or(1, NonZero::get);
        let host = Host {
            node,
            task: task.clone(),
            started,
            disk,
            metrics,
            callers,
            shown,
            known,
            queues,
            peers,
            hashings: JoinSet::new(),
            processors: Arc::new(Semaphore::new(processors)),
            from_sidecar,
            to_sidecar,
            written,
            durable,
        };
        tokio::spawn(async move {
            // If nobody waits for the node's end, the process is ending, too.
            let _ = sender.send(host.until_end(events, asks).await);
        });
        (
            Self {
                links: Links::new(inbox.clone(), FULL_BYTES),
                inbox,
                task,
                report,
                peers: others,
                metrics: handle_metrics,
                from_sidecar: sidecar_sender,
                to_sidecar: Arc::new(Mutex::new(sidecar_receiver)),
            },
            end,
        )
    }

    /// Opens a new link to the node.
    pub(crate) async fn open(&self, kind: LinkKind) -> Result<NodeLink, Ended> {
        self.links.open(|link, queue| Event::Up { link, kind, queue }).await
    }

    /// The latest report of the member; `None` before the first one.
    pub(crate) fn report(&self) -> watch::Receiver<Option<MemberReport>> {
        self.report.clone()
    }

    /// The other members; `None` until the cluster has formed.
    pub(crate) fn peers(&self) -> watch::Receiver<Option<Peers>> {
        self.peers.clone()
    }

    /// Asks the node to leave in order: to transfer leadership, if it leads, and to end.
    pub(crate) async fn leave(&self) {
        // If the task has ended, the node has left already.
        let _ = self.inbox.send(Event::Leave).await;
    }
}

/// The host of the node: gives it inputs, and carries out its outputs.
struct Host {
    node: Node,
    /// The way to this very task. By it gRPC calls learn whether this member is a learner.
    task: TaskHandle,
    started: Instant,
    disk: Disk,
    metrics: Metrics,
    callers: Callers,
    /// Shows the member's report to all that hold a [`NodeHandle`].
    shown: watch::Sender<Option<MemberReport>>,
    /// Shows them the other members.
    known: watch::Sender<Option<Peers>>,
    /// What waits to be written to each link.
    queues: BTreeMap<LinkId, Queue>,
    /// Passwords that are being hashed.
    hashings: JoinSet<Hashing>,
    /// A permit for each processor: no more passwords are hashed at once.
    processors: Arc<Semaphore>,
    /// The direct links to peers, which the metrics count.
    peers: PeerLinks,
    from_sidecar: mpsc::UnboundedReceiver<FromSidecar>,
    to_sidecar: mpsc::UnboundedSender<ToSidecar>,
    /// The number of the last batch that went to the log.
    written: u64,
    /// The number of the last batch that is durable.
    durable: u64,
}

impl Host {
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Runs the node until it has left or has failed.
    async fn until_end(
        mut self,
        mut events: mpsc::Receiver<Event>,
        mut asks: mpsc::UnboundedReceiver<TaskRequest>,
    ) -> Result<()> {
        let mut due = Instant::now();
        loop {
            let began = Instant::now();
            let left = self.drain()?;
            self.metrics.turned((due, began), self.node.counts(), self.callers.streams());
            if left {
                // These may read the store's file, which is closed once they are gone.
                drop((self.node, self.callers, asks));
                self.disk.close().await;
                return Ok(());
            }
            let wait = Duration::from_millis(self.node.wake_at().saturating_sub(self.now()));
            due = Instant::now() + wait;
            tokio::select! {
                event = self.disk.next() => self.handle_disk_event(event?),
                event = events.recv() => {
                    self.handle_event(event.context("nobody holds the member any more")?);
                    self.take_burst(&mut events, &mut asks).await;
                }
                Some(ask) = asks.recv() => {
                    self.handle_request(ask);
                    self.take_burst(&mut events, &mut asks).await;
                }
                Some(message) = self.from_sidecar.recv() => self.handle(Input::Sidecar(message)),
                Some(hashed) = self.hashings.join_next() => {
                    self.handle(Input::Hashed(hashed.context("a password cannot be hashed")?));
                }
                () = sleep(wait) => self.handle(Input::Tick),
            }
            for session in self.callers.end_leaderless(self.now()) {
                self.end_session(session);
            }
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
                    tracing::warn!(
                        "the disk is full, or nearly so: the log has {bytes} bytes left. \
                         {FULL_DISK_ADVICE}"
                    );
                }
                self.handle(Input::FreeSpace { bytes, low });
            }
            DiskEvent::Done(done) => {
                if let Done::NoSpace { why, .. } = &done {
                    tracing::warn!("no room for the store: {why}. {FULL_DISK_ADVICE}");
                }
                self.handle(Input::Done(done));
            }
        }
    }

    /// Takes the other inputs that have come by now.
    async fn take_burst(
        &mut self,
        events: &mut mpsc::Receiver<Event>,
        asks: &mut mpsc::UnboundedReceiver<TaskRequest>,
    ) {
        if self.written > self.durable {
            // The log is busy, so a batch made now would wait: others may still add to it.
            yield_now().await;
        }
        for _ in 1..BURST {
            let (event, ask) = (events.try_recv().ok(), asks.try_recv().ok());
            if event.is_none() && ask.is_none() {
                return;
            }
            event.into_iter().for_each(|event| self.handle_event(event));
            ask.into_iter().for_each(|ask| self.handle_request(ask));
        }
    }

    /// Passes a request of a gRPC call or a watch stream to the node.
    fn handle_request(&mut self, ask: TaskRequest) {
        let (session, message) = match self.callers.take(self.now(), ask) {
            Some(ToMember::Call(call)) => (CALLS, ClientMessage::Request(call)),
            Some(ToMember::Watch(id, call)) => (id, ClientMessage::Watch(call)),
            Some(ToMember::End(id)) => return self.end_session(id),
            None => return,
        };
        self.handle(Input::Client { session, message });
    }

    /// Tells the node that a watch stream is over.
    fn end_session(&mut self, session: u64) {
        let message = ClientMessage::End(SessionEnd {});
        self.handle(Input::Client { session, message });
    }

    /// Passes an answer of the node to the caller that waits for it.
    fn answer(&mut self, session: u64, message: ServerMessage) {
        let answer = match message {
            ServerMessage::Response(Answer { id, result }) => {
                if matches!(
                    result,
                    Err(Error::Timeout | Error::TimeoutLeaderFail | Error::TimeoutConnectionLost)
                ) {
                    match self.callers.changes(id) {
                        true => self.metrics.write_failed(),
                        false => self.metrics.read_failed(),
                    }
                }
                return self.callers.answer(id, result);
            }
            ServerMessage::Lost(error) if session == CALLS => {
                return self.callers.fail_calls(&error);
            }
            ServerMessage::Watch(response) => Ok(response),
            ServerMessage::Lost(error) => Err(error),
            ServerMessage::Nothing => return,
        };
        if !self.callers.send(session, answer) {
            self.end_session(session);
        }
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Up { link, kind, queue } => {
                let link = id(link);
                self.queues.insert(link, queue);
                if kind == LinkKind::Peer {
                    self.peers.insert(link);
                }
                self.handle(Input::LinkUp { link, kind });
            }
            Event::Link(LinkEvent::Writable { link }) => {
                let link = id(link);
                if self.queues.get(&link).is_some_and(Queue::is_writable) {
                    self.handle(Input::LinkWritable { link });
                }
            }
            Event::Link(LinkEvent::Down { link }) => self.down(id(link)),
            Event::Link(LinkEvent::Answered { link, took }) => self.peers.answered(id(link), took),
            Event::Link(LinkEvent::Frame { link, bytes }) => {
                self.peers.received(id(link), &bytes);
                self.handle(Input::Frame { link: id(link), bytes: &bytes });
            }
            Event::Leave => self.handle(Input::Leave),
        }
    }

    fn handle(&mut self, input: Input<'_>) {
        self.node.handle(self.now(), input);
    }

    fn down(&mut self, link: LinkId) {
        self.peers.remove(link);
        if self.queues.remove(&link).is_some() {
            self.handle(Input::LinkDown { link });
        }
    }

    /// Carries out the node's outputs. Returns whether the member has left.
    fn drain(&mut self) -> Result<bool> {
        while let Some(output) = self.node.poll() {
            match output {
                Output::Send { link, frame } => self.send(link, frame),
                Output::Close { link, code, reason } => self.close(link, code, reason),
                Output::Persist(batch) => {
                    self.written = batch.number;
                    self.disk.write(batch);
                }
                Output::Job(job) => self.disk.begin(job),
                Output::Hash(hashing) => self.hash(hashing),
                Output::Reply { session, message } => self.answer(session, message),
                // This fails only when the server ends.
                Output::Sidecar(message) => drop(self.to_sidecar.send(message)),
                Output::Report(report) => self.report(report),
                Output::Peers { urls, has_relayed, attends_relays } => {
                    // The node says this whenever the members have changed. This one may now be a
                    // learner, or none any more.
                    self.task.set_learner(self.node.refuses_clients_as_learner());
                    let urls = urls.into_iter().collect();
                    let peers = Peers { urls, has_relayed, attends_relays };
                    self.known.send_replace(Some(peers));
                }
                Output::Formed(cluster) => tracing::info!("this is cluster {cluster}"),
                Output::Left => return Ok(true),
                Output::Halt(reason) => return Err(anyhow!("the member stopped: {reason}")),
            }
        }
        Ok(false)
    }

    /// Hashes a password on a thread beside this task, as soon as a processor is free for it.
    fn hash(&mut self, mut hashing: Hashing) {
        let processors = self.processors.clone();
        self.hashings.spawn(async move {
            let _permit = processors.acquire().await;
            let work = move || {
                while !hashing.step(u64::MAX) {}
                hashing
            };
            spawn_blocking(work).await.expect("no password makes it panic")
        });
    }

    fn send(&mut self, link: LinkId, frame: Vec<u8>) {
        self.peers.sent(link, frame.len());
        match self.queues.get(&link).map(|queue| queue.send(frame.into())) {
            None | Some(Fill::Unchanged) => {}
            Some(Fill::Full) => self.handle(Input::LinkFull { link }),
            Some(Fill::Slow) => {
                let reason = "the connection reads too slowly for what is sent to it";
                self.close(link, CloseCode::Slow, reason.into());
            }
        }
    }

    fn close(&mut self, link: LinkId, code: CloseCode, reason: String) {
        let Some(queue) = self.queues.remove(&link) else { return };
        match code {
            // The other end has done nothing wrong, and needs no frame that says why.
            CloseCode::Replaced => queue.close(code, reason),
            _ => queue.refuse(code, reason),
        }
        self.handle(Input::LinkDown { link });
    }

    /// Publishes the member's report, and logs its role when that has changed.
    fn report(&mut self, report: MemberReport) {
        self.callers.leaders.reported(self.now(), &report);
        let last = self.shown.send_replace(Some(report.clone()));
        self.metrics.reported(&report, last.as_ref());
        if last.is_some_and(|last| last.role == report.role) {
            return;
        }
        match &report.role {
            Role::Refused(reason) => tracing::error!("this member is refused: {reason}"),
            Role::Halted(reason) => tracing::error!("this member has halted: {reason}"),
            Role::Waiting { awaited } if awaited.is_empty() => {}
            Role::Waiting { awaited } => {
                tracing::info!("the cluster has not formed; awaited: {}", awaited.join(", "));
            }
            role => tracing::info!(term = report.term, "this member is {role:?}"),
        }
    }
}

/// The node's number for a link. It has 32 bits, and comes again only after four billion other
/// links: the old link is closed by then.
fn id(link: u64) -> LinkId {
    link as LinkId
}

#[cfg(test)]
mod tests;
