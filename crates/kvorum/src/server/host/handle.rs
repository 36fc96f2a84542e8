//! The handle through which other tasks start the node's task, and reach it.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Instant;

use anyhow::Result;
use api::report::MemberReport;
use api::sidecar::{FromSidecar, ToSidecar};
use faults::WatchStep;
use node::{InitialCheck, LinkKind, Node};
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;

use super::Host;
use crate::calls::callers::Callers;
use crate::calls::task::TaskHandle;
use crate::metrics::Metrics;
use crate::resume::ResumeDetector;
use crate::server::disk::Disk;
use crate::server::faults::{Filter, MemberFaults};
use crate::server::first_flush::FirstFlush;
use crate::server::operator_log::OperatorLog;
use crate::server::peer_links::PeerLinks;
use crate::transport::link::{Ended, Link, LinkEvent, Links};
use crate::transport::queue::Queue;

/// Events that the inbox holds before their senders have to wait.
const INBOX_EVENTS: usize = 256;

/// The queue of a link is full above this many bytes. The node then sends nothing large to clients
/// behind that link.
const FULL_BYTES: usize = 4 * 1024 * 1024;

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
    pub(in crate::server) from_sidecar: mpsc::UnboundedSender<FromSidecar>,
    pub(in crate::server) to_sidecar: Arc<Mutex<mpsc::UnboundedReceiver<ToSidecar>>>,
    /// Only the members of a test cluster have faults.
    pub(in crate::server) faults: Option<MemberFaults>,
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
        let (sidecar_sender, from_sidecar) = mpsc::unbounded_channel();
        let (to_sidecar, sidecar_receiver) = mpsc::unbounded_channel();
        let processors = available_parallelism().map_or(1, NonZero::get);
        let host = Host {
            first_flush: disk.dir().map_or(FirstFlush::Done, |_| FirstFlush::Due),
            log: OperatorLog::new(disk.dir().cloned()),
            written: disk.durable_at_start(),
            durable: disk.durable_at_start(),
            node,
            task: task.clone(),
            started,
            disk,
            metrics: metrics.clone(),
            callers: Callers::new(election_ms),
            filter: faults.clone().map(Filter::new),
            report_sender,
            peers_sender,
            queues: BTreeMap::new(),
            peers: PeerLinks::new(metrics.clone()),
            hashings: JoinSet::new(),
            hash_permits: Arc::new(Semaphore::new(processors)),
            from_sidecar,
            to_sidecar,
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
                metrics,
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
