//! Derives raft's ticks, deadlines and the next wake-up from the clock of the host (the code that
//! runs the node).

use api::Error;

use super::Node;

impl Node {
    /// The time by which the host has to pass [`Input::Tick`](crate::Input::Tick), if nothing else
    /// happens.
    pub fn wake_at(&self) -> u64 {
        self.next_tick() - self.clock.stepped_back
    }

    /// Stops leases from expiring. This is for a copy of a cluster, in which the holders of leases
    /// cannot renew them.
    pub fn freeze_leases(&mut self) {
        self.has_frozen_leases = true;
    }

    fn next_tick(&self) -> u64 {
        if self.has_pending_work() {
            return self.clock.now;
        }
        let tick = self.clock.ticked + self.config.timing.heartbeat_ms;
        // Ignore an overdue campaign, which would cause a busy loop. It waits for a disk sync or a
        // peer, and either arrives as an input.
        let campaign = self.clock.campaign_at.filter(|&at| at > self.clock.now);
        campaign.map_or(tick, |at| at.min(tick))
    }

    /// Whether the node has work to do without any new input.
    pub(super) fn has_pending_work(&self) -> bool {
        let Self { clock, state, .. } = self;
        let pending = clock.watches_pending
            || clock.entries_pending
            || clock.proposals_pending
            || self.may_ask_leader()
            || state.store.has_flushed_layers()
            || state.store.needs_count()
            || self.can_resume_read()
            || state.sessions.is_due()
            || state.reads.is_ready(|origin| !state.sessions.is_link_full(origin));
        pending && !self.is_over()
    }

    /// Advances the time: ticks raft, and checks all deadlines.
    pub(super) fn advance_time(&mut self, now: u64) {
        let gap = now - self.clock.now;
        self.clock.now = now;
        if gap > self.config.timing.election_ms {
            self.handle_suspension();
        }
        let tick = self.config.timing.heartbeat_ms.max(1);
        // Leases do not age while the process is stalled. Ticks are always a little late, so only
        // the part of a gap beyond two ticks counts as a stall.
        let stalled = gap.saturating_sub(2 * tick);
        self.state.leases.stall(if self.has_frozen_leases { gap } else { stalled });
        while self.clock.ticked + tick <= now {
            self.clock.ticked += tick;
            let refused = self.is_refused();
            if let Some(raft) = self.raft.as_mut().filter(|_| !refused) {
                raft.tick();
                let commit = raft.take_idle_commit();
                self.outbox.record_raft(commit.into_iter().collect());
            }
            self.tick_parts();
        }
    }

    /// Handles a suspension of this process for longer than an election timeout. There may be
    /// another leader by now.
    fn handle_suspension(&mut self) {
        self.clock.ticked = self.clock.now;
        self.clock.campaign_at = None;
        self.state.reads.restart();
        // A follower forgets its leader, which may have been suspended on the same computer and
        // stepped down. If it still leads, its next heartbeat restores it.
        match &mut self.raft {
            Some(raft) if raft.is_leader() => raft.step_down(),
            Some(raft) => raft.forget_leader(),
            None => {}
        }
    }

    fn tick_parts(&mut self) {
        let now = self.clock.now;
        self.state.proposals.forget_recent(now.saturating_sub(self.config.timing.election_ms));
        for caller in self.state.proposals.expire(now) {
            self.answer(caller, Err(Error::Timeout));
        }
        for caller in self.state.reads.expire(now) {
            self.answer(caller, Err(Error::Timeout));
        }
        for caller in self.state.leader_requests.expire(now) {
            self.answer(caller, Err(Error::Timeout));
        }
        if let Some(raft) = &self.raft {
            let timeout = self.config.timing.read_retry_ms();
            self.state.leader_requests.retry(raft.term(), now, timeout);
        }
        self.tick_snapshots();
        self.tick_space();
        self.remember_acknowledged();
        self.retry_hellos();
        self.bootstrap_if_due();
        self.peers.record_connected(now);
        self.reconcile_voters();
        self.transfer_to_server();
        self.disconnect_removed();
        self.notify_progress();
    }

    /// Sends progress notifications to the watches that have requested them, when they are due.
    fn notify_progress(&mut self) {
        // Use the tick's scheduled time. With the actual time, one late tick would make the next
        // interval look too short, and delay its notification.
        let now = self.clock.ticked;
        if now - self.clock.progress_sent_at < self.config.timing.progress_ms {
            return;
        }
        self.clock.progress_sent_at = now;
        self.clock.watches_pending = true;
        if let Err(error) = self.state.watchers.notify_progress(&self.state.store) {
            self.halt(error.to_string());
        }
    }
}
