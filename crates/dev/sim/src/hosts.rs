//! The calls by which each kind of real host changes its node, beside its inputs.

use api::frame::CloseCode;
use node::{FinalFlush, Input, Node, Output, Retention};
use storage::Progress;

use crate::cluster::Cluster;
use crate::machine::{Machine, Running};

/// The error of the calls that a guest refuses while it is offline. They never apply.
pub const OFFLINE: &str = "this member does not reach its cluster";

/// The error of an invitation at a guest.
pub const NO_RELAY: &str = "nobody can join at this address";

/// The reason with which a server gives up joining.
pub const UNINVITED: &str = "the relay wants an invitation";

/// The interval of a server's flushes.
const FLUSH_INTERVAL_MS: u64 = 30_000;

/// The program that runs a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Host {
    /// A host that makes no optional call.
    #[default]
    Bare,
    /// `kvorum server`.
    Server,
    /// The web UI.
    Tab,
    /// The web UI with a copy of another cluster.
    Branch,
    /// The npm package with `join` and `listen`.
    Guest,
    /// The npm package with `join`, `listen` and `interactive`.
    InteractiveGuest,
}

impl Host {
    /// Makes the calls that precede a node's first input.
    pub(crate) fn prepare(self, node: &mut Node) {
        match self {
            Self::Bare => {}
            Self::Server => node.void_earlier_logins(),
            Self::Tab | Self::Branch => node.link_by_ports(),
            Self::Guest | Self::InteractiveGuest => {
                node.link_by_ports();
                node.refuse_invitations(NO_RELAY.into());
            }
        }
        match self {
            Self::Branch => node.freeze_leases(),
            Self::InteractiveGuest => node.wait_through_outages(),
            _ => {}
        }
    }

    pub(crate) fn is_server(self) -> bool {
        self == Self::Server
    }
}

impl Running {
    /// Asks for a flush as a server does: with the first entry of a new store, and then regularly.
    pub(crate) fn flush_if_due(&mut self, now: u64) {
        let is_due = match self.flushed_at {
            Some(at) => now >= at + FLUSH_INTERVAL_MS,
            None if self.node.has_database() => {
                self.flushed_at = Some(now);
                false
            }
            None => self.node.counts().applied > 0,
        };
        if is_due {
            self.flushed_at = Some(now);
            self.node.request_flush();
        }
    }
}

impl Machine {
    /// Flushes the store of a server that has left. Returns whether its file has the whole log, or
    /// `None` if the disk fails or hangs, where a server gives up.
    pub(crate) fn flush_after_leaving(&mut self) -> Option<bool> {
        let running = self.running.as_mut().filter(|_| !self.sync_held)?;
        let mut unwritten = running.syncing.take().map(|(_, batches)| batches).unwrap_or_default();
        let mut result = None;
        let mut persisted = None;
        loop {
            for batch in unwritten.drain(..) {
                self.durable.appended(&batch);
                running.journal.append(batch).ok()?;
            }
            match running.node.flush_after_leaving(result.take()) {
                FinalFlush::Output(Output::Persist(batch)) => unwritten.push(batch),
                FinalFlush::Output(Output::Job(job)) => running.store_worker.begin(job),
                FinalFlush::Output(_) => {}
                FinalFlush::Done { is_complete } => return Some(is_complete),
                FinalFlush::Waiting if running.store_worker.is_busy() => {
                    match running.store_worker.step().ok()? {
                        Progress::Done(done) => result = Some(Input::Done(done)),
                        Progress::More => {}
                        Progress::Waiting => return None,
                    }
                }
                FinalFlush::Waiting => {
                    let number = running.journal.sync().ok().filter(|it| Some(*it) != persisted)?;
                    self.durable.synced(number);
                    persisted = Some(number);
                    result = Some(Input::Persisted { number });
                }
            }
        }
    }
}

impl Cluster {
    /// Sets the program that runs a machine's node, from its next start on.
    pub fn set_host(&mut self, name: &str, host: Host) {
        self.with_machine(name, |machine| machine.host = host);
    }

    /// Tells a guest's node whether it is offline, as the npm package does.
    pub fn set_offline(&mut self, name: &str, is_offline: bool) {
        if let Some(node) = self.node_mut(name) {
            node.set_offline(is_offline.then(|| OFFLINE.into()));
            self.drain(name);
        }
    }

    /// Keeps a sleeping member's history from this revision on, as a store does for its reactions.
    pub fn keep_history_from(&mut self, name: &str, revision: i64) {
        if let Some(node) = self.node_mut(name) {
            node.keep_history_from(revision);
            self.input(name, Input::Tick);
        }
    }

    /// Replaces a sleeping member's retention, as a host does with the one in its directory.
    pub fn set_retention(&mut self, name: &str, retention: Retention) {
        if let Some(node) = self.node_mut(name) {
            node.set_retention(retention);
            self.input(name, Input::Tick);
        }
    }

    /// Lets the hub close a machine's connection for lack of an invitation. A server reads that
    /// refusal itself.
    pub fn turn_away(&mut self, name: &str) {
        let Some(Machine { host, running: Some(running), .. }) = self.machines.get_mut(name) else {
            return;
        };
        let Some(conn) = running.conn else { return };
        if host.is_server() {
            running.node.give_up_joining(UNINVITED.into());
        }
        self.hub_input(relay::Input::Closed { conn });
        let reason = UNINVITED.into();
        self.hub_output(relay::Output::Close { conn, code: CloseCode::Uninvited, reason });
        self.drain(name);
    }
}
