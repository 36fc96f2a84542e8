//! What hosts need for guests: whom a relay may admit, and the proofs of invitations.

use api::cluster::Invitation;
use api::identity::Incarnation;
use api::lease::LeaseGrantRequest;
use api::member_keys::PublicKey;

use super::Node;
use crate::state::deadline;

impl Node {
    /// Whether a relay's *ticket* has a member's key, or proves an open invitation. It consists
    /// of a key that the relay has checked, the relay's challenge, and the proof. The answer comes
    /// from the applied entries, so a refusal is final only after a linearizable read.
    #[must_use]
    pub fn admits(&self, ticket: &[u8]) -> bool {
        let Some((key, rest)) = ticket.split_first_chunk() else { return false };
        let Some((challenge, proof)) = rest.split_first_chunk() else { return false };
        let key = PublicKey(*key);
        let challenge = u64::from_be_bytes(*challenge);
        let mut invitations = self.state.members.usable_invitations(self.local.clock.date_ms());
        // Each challenge gets one proof, so the time of the comparison tells nothing.
        self.has_member(ticket) || invitations.any(|it| proof_for(&it.key, challenge, key) == proof)
    }

    /// Whether a [ticket](Self::admits) has a member's key, and so needs no invitation.
    #[must_use]
    pub fn has_member(&self, ticket: &[u8]) -> bool {
        let Some(key) = ticket.first_chunk() else { return false };
        self.state.members.iter().any(|member| member.key == Some(PublicKey(*key)))
    }

    /// Whether this member has an invitation, and has not been admitted.
    #[must_use]
    pub fn awaits_admission(&self) -> bool {
        self.local.config.membership.invitation.is_some() && self.local.identity.formed().is_none()
    }

    /// Gives the lease of an invitation an id with its [deadline]. This precedes the routing of a
    /// replica, because the followed cluster would choose any id.
    pub(super) fn set_deadline(&mut self, grant: &mut LeaseGrantRequest) {
        let Self { local, state, .. } = self;
        let is_wanted = std::mem::take(&mut grant.for_invitation) && grant.id == 0;
        let Some(date_ms) = local.clock.date_ms().filter(|_| is_wanted) else { return };
        let me = local.identity.formed().map(|(_, me)| me);
        let position = state.members.iter().position(|member| Some(member.id) == me).unwrap_or(0);
        for _ in 0..deadline::SERIALS {
            local.invitation_serial += 1;
            grant.id = deadline::lease_id(date_ms, grant.ttl, position, local.invitation_serial);
            if state.store.lease(grant.id).is_none() {
                break;
            }
        }
    }

    /// The proof of this member's invitation for a relay's challenge; empty once it is admitted.
    pub(super) fn invitation_proof(&self, challenge: u64) -> Vec<u8> {
        let invitation = self.local.config.membership.invitation;
        let keys = invitation.zip(self.local.peers.own_key()).filter(|_| self.awaits_admission());
        keys.map_or_else(Vec::new, |(it, key)| proof_for(&it.to_be_bytes(), challenge, key).into())
    }
}

/// The proof has no directory's incarnation, so it does not count in a hello.
fn proof_for(invitation: &[u8], challenge: u64, key: PublicKey) -> [u8; 32] {
    Invitation::proof(invitation, challenge, Incarnation(0), key)
}
