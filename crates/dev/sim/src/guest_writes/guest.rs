//! A guest's host, which takes its node offline as the npm package does, and the check of the
//! outcomes of its writes.

use std::collections::BTreeMap;

use api::Error;
use api::auth::AuthStatusRequest;
use api::report::{LinkState, MemberReport};
use api::session::{Answer, Call, ClientMessage, Credentials};
use node::{Notice, REPEAT_MS};

use crate::cluster::Cluster;
use crate::hosts::Host;
use crate::invariants::{Check, ensure};
use crate::vopr::Stats;

const NAME: &str = "certain_outcome";

/// The id of the first probe. Clients use lower ids.
const FIRST_PROBE: u64 = 1 << 48;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Contact {
    Offline,
    /// The leader is in reach, and the linearizable read with this id has no answer yet.
    CatchingUp(u64),
    Connected,
}

pub(super) struct Guest {
    name: String,
    host: Host,
    contact: Contact,
    last_probe: u64,
    /// The time of each write that has no answer, by its id.
    pending: BTreeMap<u64, u64>,
    /// The time at which the node has last installed a snapshot.
    snapshot_at: Option<u64>,
}

impl Guest {
    pub(super) fn new(name: &str, host: Host) -> Self {
        Self {
            name: name.into(),
            host,
            contact: Contact::Offline,
            last_probe: FIRST_PROBE,
            pending: BTreeMap::new(),
            snapshot_at: None,
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        self.contact == Contact::Connected
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Takes over a node that has just started. The outcomes of earlier writes stay unknown.
    pub(super) fn start(&mut self, cluster: &mut Cluster) {
        self.pending.clear();
        self.enter(Contact::Offline, cluster);
    }

    pub(super) fn record_write(&mut self, id: u64, now: u64) {
        self.pending.insert(id, now);
    }

    /// Forgets a write whose caller has gone.
    pub(super) fn forget(&mut self, id: u64) {
        self.pending.remove(&id);
    }

    pub(super) fn update_contact(&mut self, cluster: &mut Cluster) {
        match (cluster.report(&self.name).is_some_and(sees_leader), self.contact) {
            (false, Contact::Offline) => {}
            (false, _) => self.enter(Contact::Offline, cluster),
            (true, Contact::Offline) => {
                self.last_probe += 1;
                self.contact = Contact::CatchingUp(self.last_probe);
                let mut probe = Call::new(self.last_probe, AuthStatusRequest {}.into());
                probe.credentials = Some(Credentials::own());
                cluster.send_message(&self.name, &ClientMessage::Request(probe));
            }
            (true, _) => {}
        }
    }

    pub(super) fn record_snapshots(&mut self, cluster: &mut Cluster) {
        let notices = cluster.take_notices(&self.name);
        if notices.iter().any(|notice| matches!(notice, Notice::ReceivedSnapshot(_))) {
            self.snapshot_at = Some(cluster.now());
        }
    }

    /// Checks rule 2 for the answer to a write, and takes the answer to a probe.
    pub(super) fn check_answer(
        &mut self,
        Answer { id, result }: &Answer,
        cluster: &mut Cluster,
        stats: &mut Stats,
    ) -> Check {
        if self.contact == Contact::CatchingUp(*id) {
            self.enter(if result.is_ok() { Contact::Connected } else { Contact::Offline }, cluster);
        }
        let Some(called_at) = self.pending.remove(id) else { return Ok(()) };
        let waited_ms = cluster.now() - called_at;
        if *result != Err(Error::Timeout) {
            return Ok(());
        }
        let has_snapshot = self.snapshot_at == Some(cluster.now());
        let is_overdue = self.host == Host::Guest && waited_ms >= REPEAT_MS;
        stats.count("outcomes unknown for a snapshot", u64::from(has_snapshot));
        stats.count("outcomes unknown after a minute", u64::from(is_overdue));
        ensure(has_snapshot || is_overdue, NAME, || {
            format!("write #{id} of {} has no certain outcome after {waited_ms} ms", self.name)
        })
    }

    fn enter(&mut self, contact: Contact, cluster: &mut Cluster) {
        self.contact = contact;
        cluster.set_offline(&self.name, !self.is_connected());
    }
}

fn sees_leader(report: &MemberReport) -> bool {
    let is_up = |name| report.peers.iter().any(|it| it.name == name && it.link == LinkState::Up);
    report.leader.as_deref().is_some_and(|leader| leader == report.name || is_up(leader))
}
