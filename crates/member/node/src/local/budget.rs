//! Shares one [budget](crate::StorageLimits::guest_bytes) among the large messages of all members
//! without a vote. A leader would otherwise hold a copy of each large entry for every guest. A
//! message that does not fit counts as lost, so raft or the snapshot's receiver asks for it again.

use api::identity::RaftId;

use crate::local::Local;
use crate::peers::fragments::Fragments;
use crate::state::membership::Members;

/// A member may always have this fraction of the budget in flight, so slow ones stop nobody else.
const GUARANTEED_DIVISOR: usize = 64;
/// A member gets nothing large while it has this fraction of the budget in flight.
const SHARE_DIVISOR: usize = 8;

impl Local {
    /// Returns whether a message of this size may be sent to a member now. If not, asks the member
    /// what it has received.
    pub(crate) fn admit_or_probe(&mut self, members: &Members, to: RaftId, bytes: usize) -> bool {
        let Some((budget, own, all)) = self.usage(members, to, bytes, Fragments::sent_bytes) else {
            return true;
        };
        let fits = own + bytes <= budget / GUARANTEED_DIVISOR
            || own < budget / SHARE_DIVISOR && (all == 0 || all + bytes <= budget);
        // What is in flight may have been lost.
        if !fits && let Some(marker) = self.peers.fragments(to).and_then(|it| it.marker()) {
            self.send_to(to, &marker);
        }
        fits
    }

    /// Whether to begin to receive a message of this size from a member.
    pub(crate) fn may_receive(&mut self, members: &Members, from: RaftId, bytes: usize) -> bool {
        let usage = self.usage(members, from, bytes, Fragments::joined_bytes);
        usage.is_none_or(|(budget, own, all)| all == own || all - own + bytes <= budget)
    }

    /// The budget, and what the peer and all members without a vote use of it. `None` if it does
    /// not apply to this message.
    fn usage(
        &mut self,
        members: &Members,
        peer: RaftId,
        bytes: usize,
        count: fn(&Fragments) -> usize,
    ) -> Option<(usize, usize, usize)> {
        let limits = self.config.limits;
        let budget = limits.guest_bytes.filter(|_| bytes > limits.fragment_bytes)?;
        members.get(peer).filter(|member| !member.votes)?;
        let mut used = |id| self.peers.fragments(id).map_or(0, |it| count(it));
        let all = members.iter().filter(|member| !member.votes).map(|it| used(it.id)).sum();
        Some((budget, used(peer), all))
    }
}
