//! The phases of a node: it starts, forms or joins its cluster, runs, and leaves.

use raft::eraftpb::ConfState;

use super::{Node, State};
use crate::config::Config;
use crate::io::Output;
use crate::membership::Members;
use crate::outbox::OnDurable;
use crate::phase::Phase;
use crate::raft_node::RaftNode;

/// How long a leaving member waits for its leadership transfer.
const TRANSFER_TIMEOUT_MS: u64 = 1000;

/// How long a leaving member waits for pending requests. It covers an election with the default
/// timeout.
const DRAIN_TIMEOUT_MS: u64 = 2000;

impl Node {
    pub(super) fn handle_persisted(&mut self, number: u64) {
        for action in self.outbox.persisted(number) {
            match action {
                OnDurable::Start => self.start(),
                OnDurable::Formed => self.start_raft(),
                OnDurable::BootRecorded(name, boot) => self.accept(&name, boot),
            }
        }
        if let Some(raft) = &mut self.raft {
            raft.persisted(number);
        }
    }

    pub(super) fn start(&mut self) {
        self.phase = Phase::Forming;
        if self.identity.formation().is_some() {
            return self.start_raft();
        }
        match self.greeting().decide() {
            // A single initial member forms its cluster at once. `start_raft` then registers it at
            // the relays.
            Some(list) => self.form(list),
            None => self.register_all(),
        }
    }

    /// Starts raft, once the list of initial members is durable.
    fn start_raft(&mut self) {
        if self.is_refused() {
            return;
        }
        let Some((cluster, me)) = self.me() else { return };
        let Some(start) = self.raft_start.take() else { return };
        if let Some(formation) = self.identity.formation().filter(|_| self.state.members.is_empty())
        {
            self.state.members = Members::formed(formation, &self.config.learners);
            let level = formation.level;
            if let Err(reason) = self.apply_level(level) {
                return self.halt(reason);
            }
        }
        let Config { seed, timing, .. } = self.config;
        let mut conf = self.state.members.conf();
        self.state.flushed_conf.clone_from(&conf);
        let force_new_cluster = self.config.membership.force_new_cluster;
        if force_new_cluster {
            conf = ConfState { voters: vec![me.0], ..ConfState::default() };
        }
        match RaftNode::new(me.0, conf, start, seed, timing, self.admission()) {
            Ok(mut raft) => {
                raft.set_force_new_cluster(force_new_cluster);
                self.raft = Some(raft);
            }
            Err(error) => return self.halt(error.to_string()),
        }
        if let Err(reason) = self.sync_membership() {
            return self.halt(reason);
        }
        self.phase = Phase::Running;
        self.outbox.push(Output::Formed(cluster));
        self.register_all();
        self.send_member_list();
    }

    pub(super) fn leave(&mut self) {
        let now = self.clock.now;
        if matches!(self.phase, Phase::Running) {
            self.request_own_removal();
        }
        match (&self.phase, &mut self.raft) {
            (Phase::Running, Some(raft)) => {
                let is_transferring =
                    raft.is_leader() && raft.transfer_leadership(&self.peers.up());
                let transfer_deadline =
                    if is_transferring { now + TRANSFER_TIMEOUT_MS } else { now };
                let drain_deadline = now + DRAIN_TIMEOUT_MS;
                self.phase = Phase::Leaving { transfer_deadline, drain_deadline };
            }
            (Phase::Leaving { .. }, _) => {}
            _ => self.phase = Phase::Leaving { transfer_deadline: now, drain_deadline: now },
        }
        // Persist the commit index, so that after a restart the member serves all committed entries
        // at once.
        let commit = self.raft.as_mut().and_then(RaftNode::take_hard_state);
        self.outbox.record_raft(commit.into_iter().collect());
    }

    /// True once a leaving member has nothing left to do.
    pub(super) fn may_leave(&self) -> bool {
        let Phase::Leaving { transfer_deadline, drain_deadline } = self.phase else { return false };
        let leads = self.raft.as_ref().is_some_and(RaftNode::is_leader);
        (!leads || transfer_deadline <= self.clock.now)
            && (!self.has_waiting_clients() || drain_deadline <= self.clock.now)
    }

    fn has_waiting_clients(&self) -> bool {
        let State { proposals, reads, leader_requests, paged_reads, .. } = &self.state;
        proposals.len() > 0
            || !reads.is_empty()
            || !leader_requests.is_empty()
            || !paged_reads.is_empty()
            || !self.passwords.is_empty()
            || !self.waits.is_empty()
    }
}
