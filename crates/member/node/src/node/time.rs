//! Derives raft's ticks, deadlines and the next wake-up from the clock of the host.

use super::{Node, Stage};
use crate::local::clock::Time;

impl Node {
    /// The time by which the host has to pass [`Input::Tick`](crate::Input::Tick), if nothing else
    /// happens. For a sleeping member at rest this is [`Self::alarm_at`].
    pub fn wake_at(&self) -> u64 {
        self.rests_until().unwrap_or_else(|| self.local.clock.on_host(self.next_tick()))
    }

    /// Stops leases from expiring. This is for a copy of a cluster, in which the holders of leases
    /// cannot renew them.
    pub fn freeze_leases(&mut self) {
        self.has_frozen_leases = true;
    }

    fn next_tick(&self) -> Time {
        if self.has_pending_work() {
            return self.local.now();
        }
        let tick = self.local.clock.ticked() + self.local.config.timing.heartbeat_ms;
        let elections = match &self.stage {
            Stage::Forming(start, _) => &start.elections,
            Stage::Running(running) => &running.elections,
        };
        // Ignore an overdue campaign, which would cause a busy loop. It waits for a disk sync or a
        // peer, and either arrives as an input.
        let campaign = elections.campaign_at().filter(|&at| at > self.local.now());
        campaign.map_or(tick, |at| at.min(tick))
    }

    /// Whether the node has work to do without any new input.
    pub(super) fn has_pending_work(&self) -> bool {
        let Self { local, state, stage, .. } = self;
        let pending = matches!(stage, Stage::Running(running) if running.has_pending_work(local))
            || state.store.has_flushed_layers()
            || state.store.needs_count()
            || local.sessions.is_due();
        pending && !local.is_over()
    }

    /// Advances the time: ticks raft, and checks all deadlines.
    pub(super) fn advance_time(&mut self, host_now: u64) {
        let gap = self.local.clock.advance(host_now);
        let timing = self.local.config.timing;
        let (is_suspension, tick) = (gap > timing.election_ms, timing.heartbeat_ms.max(1));
        if is_suspension {
            self.local.clock.skip_ticks();
            self.stage.elections().cancel();
            self.local.peers.handle_resume();
        }
        if let Some(running) = self.stage.running() {
            // A sleeping member has no peer that could have replaced it.
            if is_suspension && self.local.sleeps.is_none() {
                let ticks = usize::try_from(gap / tick).unwrap_or(usize::MAX);
                running.handle_suspension(ticks, self.local.outbox.is_syncing());
            }
            // Leases do not age while the process is stalled. Ticks are always a little late, so
            // only the part of a gap beyond two ticks counts as a stall.
            let stalled = gap.saturating_sub(2 * tick);
            running.stall_leases(if self.has_frozen_leases { gap } else { stalled });
        }
        while self.local.clock.take_tick(tick) {
            self.tick();
        }
    }

    fn tick(&mut self) {
        if let Some(running) = self.stage.running() {
            running.tick(&mut self.local, &self.state);
        }
        self.retry_hellos();
        self.local.peers.remove_unused_channels();
        if let Some(record) = self.complete_upgrade() {
            self.local.outbox.record_raft(vec![record]);
        }
        self.bootstrap_if_due();
        if let Some(running) = self.stage.running() {
            running.tick_members(&mut self.local, &self.state);
        }
    }
}
