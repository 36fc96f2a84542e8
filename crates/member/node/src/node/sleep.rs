//! A member that sleeps: it is the only one of its cluster, and its host may stop it whenever it
//! has nothing to do. Its leases end by the wall clock ([`crate::state::schedule`]), so a
//! client's message may find some of them overdue:
//!
//! ```text
//!  message ──► queued ──► the log is replayed ──► the leases that it could see, and ──► served
//!                                                 that were overdue at its arrival,
//!                                                 are revoked
//! ```
//!
//! The other overdue leases are revoked in the background. A watch does not wait for
//! the revocations, and so reports them.

use api::session::ClientMessage;

use super::overdue::Awaited;
use super::{Node, Stage};
use crate::host::config::{Config, StartError};
use crate::host::phase::Phase;
use crate::host::policies::Policies;
use crate::space::quota::makes_room_for;
use crate::state::schedule::Upkeep;

/// The time for which a write, and all requests behind it, may wait for room in the quota.
const ROOM_WAIT_MS: u64 = 100;

/// The policies of a member with this configuration.
pub(super) fn policies(config: &Config) -> Result<Policies, StartError> {
    let Some(sleep) = config.hosting.sleep else { return Ok(Policies::USUAL) };
    if config.initial.len() != 1 || config.membership.joins {
        return Err(StartError::Config("a member that sleeps must be the only one".into()));
    }
    Ok(Policies::sleeping(sleep.retention))
}

impl Node {
    /// The wall time of a sleeping member's next deadline or compaction, or `u64::MAX` if there is
    /// none. The host has to run the member then. `None` while it is catching up with the clock.
    pub fn alarm_at(&self) -> Option<u64> {
        let Stage::Running(running) = &self.stage else { return None };
        let retention = self.local.policies.retention?;
        let at = self.state.schedule.next_at(retention, &self.local.retained, &self.state);
        let is_known = running.has_replayed(&self.state)
            && !self.state.schedule.lacks_deadlines(&self.state.store);
        (is_known && at > self.local.clock.wall()).then_some(at)
    }

    /// The number of leases that are not overdue at the wall time `now`.
    pub fn live_leases(&self, now: u64) -> usize {
        self.state.store.lease_count() - self.state.schedule.overdue(now).count()
    }

    /// The long work that a sleeping member has in progress.
    pub fn upkeep(&self) -> Upkeep {
        let Stage::Running(running) = &self.stage else { return Upkeep::default() };
        running.upkeep(&self.local, &self.state)
    }

    /// Starts raft in a member that sleeps, and continues the work of its last run.
    pub(super) fn wake_from_sleep(&mut self) {
        let Some(sleep) = self.local.config.hosting.sleep else { return };
        // The boot and the new term share one sync: no peer hears of them, and clients wait for the
        // term's first entry.
        self.start_raft();
        if let Some(running) = self.stage.running() {
            running.resume_upkeep(sleep.has_copy, sleep.requested_generation);
        }
    }

    /// The time until which a sleeping member needs no tick, if it is at rest.
    pub(super) fn rests_until(&self) -> Option<u64> {
        let Stage::Running(running) = &self.stage else { return None };
        self.alarm_at().filter(|_| {
            matches!(self.local.phase, Phase::Running)
                && self.local.peers.links().next().is_none()
                && !running.needs_ticks(&self.local, &self.state)
                && !self.has_pending_work()
                && self.queued.is_empty()
        })
    }

    /// Proposes what the schedule of a sleeping member has due. Returns whether there was anything.
    pub(super) fn propose_scheduled(&mut self) -> bool {
        let Some(retention) = self.local.policies.retention else { return false };
        let wants_room = self.queued.front().is_some_and(|first| self.lacks_room(&first.message));
        let Self { local, state, stage, queued, .. } = self;
        let mut urgent = queued.iter().flat_map(|queued| queued.awaited.urgent()).copied();
        let Some(running) = stage.running() else { return false };
        running.propose_scheduled(local, state, retention, &mut urgent, wants_room)
    }

    /// Whether a sleeping member has caught up with a message that arrived at this wall time.
    /// `awaited` keeps the leases that the message waits for, from one call to the next.
    pub(super) fn has_caught_up(
        &self,
        message: &ClientMessage,
        arrived_ms: u64,
        awaited: &mut Awaited,
    ) -> bool {
        let Stage::Running(running) = &self.stage else { return false };
        if !running.has_replayed(&self.state) {
            return false;
        }
        let ClientMessage::Request(call) = message else { return true };
        // If the clock has stepped back, a lease may no longer be overdue.
        let at = arrived_ms.min(self.local.clock.wall());
        if !awaited.remains(at, &self.state.schedule) {
            *awaited = Awaited::by(&call.request, at, &self.state);
        }
        let lacks_room = || self.local.clock.wall() - at < ROOM_WAIT_MS && self.lacks_room(message);
        matches!(awaited, Awaited::Nothing)
            && running.disarmament(&self.local, &self.state).is_none()
            && !lacks_room()
    }

    fn lacks_room(&self, message: &ClientMessage) -> bool {
        matches!(message, ClientMessage::Request(call)
            if makes_room_for(&call.request, &self.local, &self.state))
    }
}
