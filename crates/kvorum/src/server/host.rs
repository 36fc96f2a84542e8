//! The task that owns the node. Other tasks reach it through a [`NodeHandle`]. Links are its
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

mod clients;
mod handle;
mod links;
mod status;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use api::Error;
use api::report::{MemberReport, Role};
use api::sidecar::{FromSidecar, ToSidecar};
use node::{Control, Hashing, InitialCheck, Input, LinkId, Node, Outcome, Output};
use storage::{Done, FreeSpace};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::{JoinSet, spawn_blocking, yield_now};
use tokio::time::{sleep, timeout};

pub(crate) use self::handle::{Event, NodeExit, NodeHandle, NodeLink, Peers};
use super::disk::{Disk, DiskEvent};
use super::faults::Filter;
use super::first_flush::FirstFlush;
use super::operator_log::OperatorLog;
use super::peer_links::PeerLinks;
use crate::calls::callers::Callers;
use crate::calls::task::{TaskHandle, TaskRequest};
use crate::metrics::Metrics;
use crate::resume::ResumeDetector;
use crate::transport::queue::Queue;

/// The limit on the events in one burst. The same limit applies to its gRPC requests.
const MAX_BURST: usize = 256;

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
                self.control(Control::Flush);
            }
            let has_left = self.drain()?;
            self.metrics.observe_turn((due, began), self.node.counts(), self.callers.streams());
            self.log_changes();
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
        self.handle(Input::FinalFlush);
        while self.disk.dir().is_some() {
            match self.node.poll() {
                Some(Output::Persist(batch)) => self.disk.write(batch),
                Some(Output::Job(job)) => self.disk.start_job(job),
                Some(Output::Flushed { is_complete }) => return is_complete,
                Some(Output::Halt(_)) => break,
                Some(_) => {}
                None => match self.disk.next().await {
                    Ok(DiskEvent::Durable(number)) => self.handle(Input::Persisted { number }),
                    Ok(DiskEvent::Done(done)) => self.handle(Input::Done(done)),
                    Ok(DiskEvent::FreeSpace(_) | DiskEvent::DiskFree(_)) => {}
                    Err(error) => {
                        tracing::warn!("the database cannot be flushed: {error:#}");
                        break;
                    }
                },
            }
        }
        false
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
            DiskEvent::DiskFree(bytes) => self.control(Control::DiskFree(Some(bytes))),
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

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Uninvited(reason) => self.control(Control::Uninvited(reason)),
            Event::DialEnded(name, began) => {
                let took_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
                self.handle(Input::DialEnded { name: &name, took_ms });
            }
            Event::Up { link, kind, queue } => self.handle_link_up(link, kind, queue),
            Event::Link(event) => self.handle_link_event(event),
            Event::Leave => self.handle(Input::Leave),
            Event::Watches(step, done) => {
                self.step_watches(step);
                let _ = done.send(());
            }
        }
    }

    fn handle(&mut self, input: Input<'_>) {
        if self.resume.has_resumed() {
            self.node.handle(self.now(), Input::Resumed);
        }
        let (now, date) = (self.now(), std::time::UNIX_EPOCH.elapsed().unwrap_or_default());
        let date_ms = u64::try_from(date.as_millis()).unwrap_or(u64::MAX);
        self.node.handle(now, Input::Control(Control::Date(date_ms)));
        self.node.handle(now, input);
    }

    fn control(&mut self, control: Control) {
        self.node.handle(self.now(), Input::Control(control));
    }

    /// Carries out the node's outputs. Returns whether the node has shut down gracefully.
    fn drain(&mut self) -> Result<bool> {
        let now = self.now();
        loop {
            let output = self.node.poll();
            let has_left = matches!(output, Some(Output::Left));
            for (session, message) in self.first_flush.advance(now, &mut self.node, has_left) {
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
                Output::Notice(notice) => self.log.notice(notice),
                // A server does not sleep, and asks for the final flush only once it has left.
                Output::Expired(_) | Output::Flushed { .. } => {}
                Output::Left => return Ok(true),
                Output::Halt(reason) if reason.is_removal() => {
                    return Err(anyhow::Error::msg(Removed(reason.text)));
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
}

/// Waits until the node's next turn. If that is due, only the other tasks run first: tokio's timer
/// would wait for its next millisecond, which is as long as a turn of a large read.
async fn pause(wait: Duration) {
    if wait.is_zero() { yield_now().await } else { sleep(wait).await }
}

#[cfg(test)]
mod tests;
