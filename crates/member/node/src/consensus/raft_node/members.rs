//! Keeps raft's configuration in step with the cluster's members.

use raft::eraftpb::{ConfChange, ConfChangeType, ConfState, Message};

use super::RaftNode;
use crate::consensus::admission::Admit;

impl RaftNode {
    /// While set, [`Self::apply_conf`] does nothing, so this member stays the only voter.
    pub(crate) fn set_force_new_cluster(&mut self, force_new_cluster: bool) {
        self.force_new_cluster = force_new_cluster;
    }

    pub(crate) fn is_forcing_new_cluster(&self) -> bool {
        self.force_new_cluster
    }

    pub(crate) fn members(&self) -> &[u64] {
        &self.members
    }

    pub(crate) fn voters(&self) -> &[u64] {
        &self.voters
    }

    pub(crate) fn is_learner(&self) -> bool {
        !self.voters.contains(&self.id)
    }

    /// Whether this member leads, and has applied all changes of members in its log.
    pub(crate) fn knows_members(&self) -> bool {
        self.is_leader() && self.has_committed_in_term() && !self.raw.raft.has_pending_conf()
    }

    /// Whether this leader may propose a change of members. raft silently drops a change while
    /// another is pending.
    pub(crate) fn may_change_members(&self) -> bool {
        self.knows_members() && self.admits(0, false) == Admit::Now
    }

    /// Appends a command that changes the members to the log of this leader.
    pub(crate) fn propose_change(&mut self, command: Vec<u8>) -> bool {
        let bytes = command.len();
        // Only `context` is used: it carries the command, from which each member derives the
        // change.
        let change = ConfChange { context: command.into(), ..ConfChange::default() };
        let accepted = self.is_leader() && self.raw.propose_conf_change(Vec::new(), change).is_ok();
        if accepted {
            let index = self.last_index();
            self.admission.record_append(index, bytes, false);
        }
        accepted
    }

    /// Applies the difference between raft's configuration and `conf`, one member at a time.
    pub(crate) fn apply_conf(&mut self, conf: &ConfState) -> Result<(), String> {
        if self.force_new_cluster {
            return Ok(());
        }
        let current = self.raw.raft.prs().conf().to_conf_state();
        let all = |conf: &ConfState| [conf.voters.as_slice(), conf.learners.as_slice()].concat();
        let before = all(&current);
        let after = all(conf);
        let mut changes = Vec::new();
        let voters = conf.voters.iter().filter(|id| !current.voters.contains(id));
        changes.extend(voters.map(|id| (ConfChangeType::AddNode, *id)));
        let learners = conf.learners.iter().filter(|id| !current.learners.contains(id));
        changes.extend(learners.map(|id| (ConfChangeType::AddLearnerNode, *id)));
        let removed = before.iter().filter(|id| !after.contains(id));
        changes.extend(removed.map(|id| (ConfChangeType::RemoveNode, *id)));
        let leader = self.leader();
        let deposes_leader = current.voters.contains(&leader) && !conf.voters.contains(&leader);
        for (kind, node_id) in changes {
            if kind == ConfChangeType::RemoveNode || deposes_leader {
                // Send a last heartbeat, so that the others learn that the change is committed.
                self.raw.ping();
            }
            let mut change = ConfChange { node_id, ..ConfChange::default() };
            change.set_change_type(kind);
            self.raw.apply_conf_change(&change).map_err(|error| error.to_string())?;
        }
        self.set_members(conf);
        // No leader proposes to end its own vote, but it can inherit such an entry. raft would let
        // it go on: it would confirm reads alone if one voter is left, and panic if it is removed.
        if self.is_leader() && self.is_learner() {
            self.step_down();
        } else if deposes_leader {
            self.forget_leader();
        }
        self.reseed_timeout();
        Ok(())
    }

    /// Campaigns at the request of a leader that transfers its leadership. raft ignores the request
    /// while a committed change of members is not applied, so it is kept until then.
    pub(super) fn step_transfer(&mut self, request: Message) {
        // Ignore the result: raft reports no error for this kind.
        let _ = self.raw.step(request.clone());
        let is_ignored = request.term == self.term() && self.applied < self.commit();
        self.deferred_transfer = is_ignored.then(|| (self.commit(), request));
        self.reseed_timeout();
    }

    fn set_members(&mut self, conf: &ConfState) {
        (self.voters, self.members) =
            (conf.voters.clone(), [conf.voters.as_slice(), conf.learners.as_slice()].concat());
        self.voters.sort_unstable();
        self.members.sort_unstable();
        self.confirmed.retain(|id, _| conf.learners.contains(id));
        self.raw.mut_store().set_conf(conf);
    }

    /// Whether a member may need a snapshot but is missing from the configuration that was saved
    /// with the store. A flush then has to save the current configuration.
    pub(crate) fn base_lacks_member(&self) -> bool {
        let log = self.raw.store();
        log.anchor().index > 0 && self.members.iter().any(|id| !log.base_has(*id))
    }
}
