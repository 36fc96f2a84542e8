//! Proposes what the [schedule](crate::schedule) of a sleeping member has due, and tells whether
//! the member needs ticks.

use api::Message;
use api::kv::CompactionRequest;
use api::lease::{LeaseKeepAliveRequest, LeaseRevokeRequest};
use api::session::Request;

use super::Running;
use crate::admission::Admit;
use crate::command::Command;
use crate::leases::MAX_REVOKING;
use crate::local::Local;
use crate::replicated::Replicated;
use crate::schedule::Retention;

impl Running {
    /// Whether this member leads, and has applied all entries of its earlier boots.
    pub(crate) fn has_replayed(&self, state: &Replicated) -> bool {
        self.raft.is_leader() && self.raft.term_of(state.applied) == Some(self.raft.term())
    }

    /// Proposes the revocations and the compaction that are due, once the last such proposals are
    /// applied. Returns whether it has proposed any.
    pub(crate) fn propose_scheduled(
        &mut self,
        local: &Local,
        state: &Replicated,
        retention: Retention,
    ) -> bool {
        if state.applied < self.scheduled_index || !self.has_replayed(state) {
            return false;
        }
        let (Replicated { store, schedule, .. }, now) = (state, local.clock.wall());
        if schedule.lacks_deadlines(store) {
            self.propose_due(local, LeaseKeepAliveRequest::default().into());
        }
        for id in schedule.overdue(now).take(MAX_REVOKING) {
            self.propose_due(local, LeaseRevokeRequest { id }.into());
        }
        if let Some((_, revision)) = schedule.compaction(retention, store).filter(|c| c.0 <= now) {
            self.propose_due(local, CompactionRequest { revision, physical: false }.into());
        }
        state.applied < self.scheduled_index
    }

    fn propose_due(&mut self, local: &Local, request: Request) {
        let id = self.waiting.proposals.next_id((self.raft.id(), local.identity.boot().nonce));
        let wall_ms = local.wall_ms();
        let command = Command { id, request, wall_ms, is_scheduled: true, ..Command::default() };
        let command = command.encode_to_vec();
        if self.raft.admits(command.len(), false) == Admit::Now && self.raft.propose(command, false)
        {
            self.scheduled_index = self.raft.last_index();
        }
    }

    /// Whether a request may time out, or something has to be tried again later.
    pub(crate) fn needs_ticks(&self, local: &Local, state: &Replicated) -> bool {
        let needs_purge = state.store.base().is_some_and(|base| base.summary().needs_purge());
        !self.waiting.is_empty()
            || self.space.is_short()
            || needs_purge && local.now() < self.scheduler.history_until
    }
}
