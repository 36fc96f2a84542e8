//! Reports this member's status (role, term, indexes, peers) to its host and, through relays, to
//! consoles (clients such as the page).

use api::frame::Frame;
use api::report::{MemberReport, Role};

use super::Node;
use crate::config::LinkId;
use crate::io::Output;
use crate::phase::Phase;
use crate::raft_node::RaftNode;
use crate::status::Counts;

impl Node {
    /// The counters for metrics. They are cheap to read.
    pub fn counts(&self) -> Counts {
        let store = &self.state.store;
        let mvcc::ChangeCounts { puts, deletes } = store.changes();
        Counts {
            committed: self.raft.as_ref().map_or(0, RaftNode::commit),
            applied: self.state.applied,
            puts,
            deletes,
            proposals: self.state.proposals.len(),
            watchers: self.state.watchers.len(),
            leases: store.leases().len(),
            compact_revision: store.compact_revision(),
            store_bytes: store.bytes(),
        }
    }

    /// Sends a report to the host and to consoles, if one is due.
    pub(super) fn report_if_changed(&mut self) {
        if matches!(self.phase, Phase::Starting) {
            return;
        }
        let report = self.make_report();
        if self.reporter.is_due(self.clock.now, &report) {
            self.send_report(report);
        }
    }

    pub(super) fn report(&mut self) {
        let report = self.make_report();
        self.send_report(report);
    }

    fn send_report(&mut self, report: MemberReport) {
        self.reporter.sent(self.clock.now, report.clone());
        let links: Vec<LinkId> =
            self.peers.links().filter(|&link| self.peers.is_attached(link)).collect();
        for link in links {
            self.outbox.send(link, Frame::Report(report.clone()).encode());
        }
        self.outbox.push(Output::Report(report));
    }

    fn make_report(&mut self) -> MemberReport {
        let role = self.role();
        let leader = self.raft.as_ref().map_or(0, RaftNode::leader);
        let formed = self.identity.formed();
        let name_of = |id: u64| match formed {
            Some((_, me)) if me.0 == id => Some(self.identity.name().to_string()),
            _ => self.peers.name_of(api::identity::RaftId(id)).cloned(),
        };
        let leader = if leader == 0 { None } else { name_of(leader) };
        MemberReport {
            name: self.identity.name().to_string(),
            cluster: formed.map(|(cluster, _)| cluster),
            raft: formed.map(|(_, raft)| raft),
            boot: self.identity.boot(),
            role,
            leader,
            term: self.raft.as_ref().map_or(0, RaftNode::term),
            commit: self.raft.as_ref().map_or(0, RaftNode::commit),
            applied: self.state.applied,
            last: self.raft.as_ref().map_or(0, RaftNode::last_index),
            synced: self.raft.as_ref().map_or(0, RaftNode::synced),
            revision: self.state.store.revision(),
            level: self.state.level.agreed,
            peers: self.peers.report(),
            observers: self.state.members.observers(),
        }
    }

    fn role(&mut self) -> Role {
        match &self.phase {
            Phase::Refused(reason) => Role::Refused(reason.clone()),
            Phase::Halted(reason) => Role::Halted(reason.clone()),
            Phase::Starting | Phase::Forming => {
                Role::Waiting { awaited: self.greeting().awaited() }
            }
            Phase::Running | Phase::Leaving { .. } | Phase::Left => match &self.raft {
                Some(raft) if raft.is_leader() => Role::Leader,
                Some(raft) if raft.is_candidate() => Role::Candidate,
                _ => Role::Follower,
            },
        }
    }
}
