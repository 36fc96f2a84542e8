//! The leader's queue of newcomers. raft takes one change of members at a time, so each claim is
//! proposed as soon as the one before it is applied. The queue is not replicated: newcomers repeat
//! their hellos, and so reach the next leader's.

use std::collections::VecDeque;

use api::limits;

use super::reconfigure::Reconfigurer;
use crate::peers::handshake::longest_absent;
use crate::state::command::{Command, Kind};
use crate::state::membership::Claim;

/// The claims that wait to be proposed, at most one for each directory.
#[derive(Default)]
pub(crate) struct Claims(VecDeque<Claim>);

impl Claims {
    /// Adds a claim, or renews one. If there are more than a cluster has members, it is dropped.
    pub(crate) fn queue(&mut self, claim: Claim) {
        match self.0.iter().position(|queued| queued.incarnation == claim.incarnation) {
            Some(index) => self.0[index] = claim,
            None if self.0.len() < limits::MEMBERS => self.0.push_back(claim),
            None => {}
        }
    }
}

impl Reconfigurer<'_> {
    /// Proposes the next claim. A full cluster first removes an absent guest.
    pub(crate) fn propose_claim(&mut self, Claims(claims): &mut Claims) {
        if !self.raft.is_leader() {
            return claims.clear();
        }
        while !claims.is_empty() && self.raft.may_change_members() {
            let Some(claim) = claims.pop_front().filter(|it| self.may_claim(it)) else {
                continue;
            };
            let members = &self.state.members;
            let local = self.local;
            if claim.invitation == 0 || members.iter().count() < limits::MEMBERS {
                self.propose_change(Command::without_request(Kind::Claim(claim, None)));
            } else if let Some(guest) =
                longest_absent(members, self.rules(), &local.identity, &local.peers)
            {
                claims.push_front(claim);
                return self.remove_guest(guest);
            }
        }
    }

    /// Whether the newcomer still waits, and the claim would succeed. Otherwise its next hello gets
    /// the answer. A server with an invitation has to wait while the cluster is not healthy enough
    /// to grow.
    fn may_claim(&self, claim: &Claim) -> bool {
        let members = &self.state.members;
        let peer = self.local.peers.by_name.get(&claim.name);
        let mut handshakes = peer.into_iter().flat_map(|peer| peer.handshakes.values());
        let is_guest = self.rules().has_guests && !claim.is_permanent;
        let is_invited = || {
            members
                .usable_invitations(self.local.clock.date_ms())
                .any(|it| it.id == claim.invitation)
                && members.iter().all(|member| member.name != claim.name)
                && (is_guest || self.check_add(false).is_ok())
        };
        handshakes.any(|handshake| handshake.identity.incarnation == claim.incarnation)
            && members.of_directory(claim.incarnation).is_none()
            && (claim.invitation == 0 || is_invited())
    }
}
