//! Proposes what the [schedule](crate::state::schedule) of a sleeping member has due, and
//! tells whether the member needs ticks.

use api::kv::CompactionRequest;
use api::lease::{LeaseKeepAliveRequest, LeaseRevokeRequest};
use api::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use api::session::Request;
use mvcc::job::Source;

use super::Running;
use crate::consensus::admission::Admit;
use crate::generations::Next;
use crate::local::Local;
use crate::retention::Retention;
use crate::space::deletions;
use crate::space::holds::awaits_archive;
use crate::space::quota;
use crate::state::command::Command;
use crate::state::replicated::Replicated;
use crate::state::schedule::Upkeep;
use crate::waiting::Until;

impl Running {
    /// Whether this member leads, and has applied all entries of its earlier boots.
    pub(crate) fn has_replayed(&self, state: &Replicated) -> bool {
        self.raft.is_leader() && self.raft.term_of(state.applied) == Some(self.raft.term())
    }

    /// Proposes the revocations, the compaction and the disarming that are due, once the last such
    /// proposals are applied. Returns whether it has proposed any. Requests wait for the end of the
    /// `urgent` leases. `wants_room` is set while a write waits for room in the quota.
    pub(crate) fn propose_scheduled(
        &mut self,
        local: &mut Local,
        state: &Replicated,
        retention: Retention,
        urgent: &mut dyn Iterator<Item = i64>,
        wants_room: bool,
    ) -> bool {
        if state.applied < self.scheduled_index || !self.has_replayed(state) {
            return false;
        }
        let (Replicated { store, schedule, .. }, now) = (state, local.clock.wall());
        if schedule.lacks_deadlines(store) {
            self.propose_due(local, LeaseKeepAliveRequest::default().into());
        }
        for id in deletions::next_overdue(local, state, &self.space, urgent) {
            self.propose_due(local, LeaseRevokeRequest { id }.into());
        }
        // A member that yields to its quota overrides listings and watches only when it is full.
        let has_room =
            retention.yields_to_quota || quota::fits_any_write(local, state, &self.space);
        local.retained.update(retention, store, has_room, now);
        let watched_bytes = if has_room { retention.watched_bytes } else { 0 };
        local.retained.watches.update(watched_bytes, store, &self.watches.watchers, now);
        let due =
            schedule.compaction(retention, &local.retained, state).filter(|(at, _)| *at <= now);
        let has_freed = self.scheduler.has_freed;
        let compaction = due
            .map(|(_, revision)| CompactionRequest { revision, physical: false }.into())
            .or_else(|| quota::early_compaction(local, state, &self.space, wants_room))
            .or_else(|| quota::final_compaction(local, state, &self.space, has_freed));
        if compaction.is_some() && self.space.disk.lacks_room() {
            self.raft.admission().pass_flush();
            self.scheduler.compaction_index = self.raft.last_index() + 1;
        }
        if compaction.is_some() && self.space.disk.is_stuck() {
            self.raft.admission().pass_flush();
        }
        for request in compaction.into_iter().chain(self.disarmament(local, state)) {
            self.propose_due(local, request);
        }
        state.applied < self.scheduled_index
    }

    fn propose_due(&mut self, local: &Local, request: Request) {
        let id = self.proposals.next_id(local.requester(self.raft.id()));
        let wall_ms = local.wall_ms();
        let command = Command { id, wall_ms, ..Command::privileged(request) }.encode();
        if self.raft.admits(command.len(), false) == Admit::Now && self.raft.propose(command, false)
        {
            self.scheduled_index = self.raft.last_index();
        }
    }

    pub(crate) fn upkeep(&self, local: &Local, state: &Replicated) -> Upkeep {
        let summary = state.store.base().map(|base| base.summary());
        let is_flushed = summary.map_or(-1, |summary| summary.compact_revision)
            >= state.store.compact_revision();
        let needs_purge = summary.is_some_and(mvcc::base::Summary::needs_purge)
            && !awaits_archive(local, state, &self.space);
        let is_requested = self.scheduler.is_copy_requested();
        Upkeep {
            is_busy: !is_flushed || needs_purge || is_requested || self.scheduler.is_copying(),
            requested_generation: if is_requested {
                self.scheduler.requested_generation
            } else {
                0
            },
        }
    }

    pub(crate) fn resume_upkeep(&mut self, has_copy: bool, requested_generation: u64) {
        self.scheduler.requested_generation = requested_generation;
        if has_copy {
            self.scheduler.next = Next::Filling(Source::Local);
        }
    }

    /// Whether a request may time out, or something has to be tried again later.
    pub(crate) fn needs_ticks(&self, local: &Local, state: &Replicated) -> bool {
        let needs_purge = state.store.base().is_some_and(|base| base.summary().needs_purge());
        !self.has_answered_all()
            || self.space.is_short()
            || needs_purge && local.now() < self.scheduler.history_until
            || needs_purge && self.scheduler.backups.hold_purges(local.now())
    }

    /// The request that disarms an alarm NOSPACE, if there is room again.
    pub(crate) fn disarmament(&self, local: &Local, state: &Replicated) -> Option<Request> {
        let member_id = state.alarms.members_with(AlarmType::NoSpace).next()?;
        // A refused write is answered only when it finds the alarm.
        let mut waits = self.waiting.waits.iter();
        let is_awaited = waits.any(|wait| matches!(wait.until, Until::NoSpaceAlarm));
        let action = AlarmAction::Deactivate.into();
        let alarm = AlarmType::NoSpace.into();
        (quota::has_room(local, state) && !self.space.is_short() && !is_awaited)
            .then_some(Request::Alarm(AlarmRequest { action, member_id, alarm }))
    }
}
