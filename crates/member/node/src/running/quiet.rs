//! A *quiet* guest gets no heartbeats. It neither campaigns nor counts for a quorum or a read, so
//! only its own progress depends on them.
//!
//! ```text
//!                 it confirms the leader's whole log as committed, in this term
//!  gets heartbeats ───────────────────────────────────────────────────────────► quiet
//!         ▲──── a new entry or term, a new handshake, or its `Wake` ──────────────┘
//! ```
//!
//! The leader keeps the state, so a lost message costs only further heartbeats. A guest sends
//! `Wake` when it has forgotten its leader, or a write stays unanswered.

use api::frame::PeerBody;
use api::identity::RaftId;

use super::Running;
use crate::clock::Time;
use crate::local::Local;
use crate::local::reachable_leader;
use crate::state::replicated::Replicated;
use crate::state::voting::is_spare_guest;

impl Running {
    /// The guests to which this leader sends no heartbeats now.
    pub(super) fn quiet_guests(&self, local: &Local, state: &Replicated) -> Vec<u64> {
        let members = &state.members;
        let rules = local.rules(state);
        let mut guests = self.raft.settled_learners();
        guests.retain(|&id| is_spare_guest(members, rules, RaftId(id)));
        guests
    }

    /// Asks for a heartbeat, if this member is a guest that needs one.
    pub(super) fn ask_for_heartbeat(&mut self, local: &mut Local, state: &Replicated) {
        let has_leader = self.raft.leader() != 0;
        let is_needed = !has_leader || self.proposals.len() > 0;
        if !is_needed || local.is_refused() || !self.is_spare_guest(local, state) {
            self.wake_at = None;
            return;
        }
        let retry_at = local.now() + local.config.timing.read_retry_ms();
        let first_at = if has_leader { retry_at } else { local.now() };
        if *self.wake_at.get_or_insert(first_at) > local.now() {
            return;
        }
        self.wake_at = Some(retry_at);
        for peer in local.peers.up().into_iter().map(RaftId) {
            if !has_leader || peer.0 == self.raft.leader() {
                local.send_to(peer, &PeerBody::Wake { term: self.raft.term() });
            }
        }
    }

    /// The time until which this member needs no tick, if it is a guest for which nothing waits.
    pub(crate) fn guest_rests_until(&self, local: &Local, state: &Replicated) -> Option<Time> {
        let rests = self.is_spare_guest(local, state)
            && reachable_leader(local, &self.raft).is_some()
            && self.raft.is_idle()
            && state.applied == self.raft.last_index()
            && !self.needs_ticks(local, state)
            && !self.snapshots.is_receiving()
            && !self.comparison.needs_ticks(self.raft.id(), local.now())
            && !local.identity.is_unchecked();
        rests.then(|| self.watches.next_progress_at(local))
    }

    fn is_spare_guest(&self, local: &Local, state: &Replicated) -> bool {
        is_spare_guest(&state.members, local.rules(state), self.raft.id())
    }
}
