//! Guests without a vote have nothing to tell each other, so they *defer* their handshakes.
//! Otherwise a class of thirty would make hundreds. A guest answers every hello, and voters greet
//! everybody.
//!
//! ```text
//!  announced ──► Deferred ──► Late ──► connected
//!                   └ the peer greets, one of the two gets a vote, a client asks for the peer,
//!                     or no leader has greeted this guest
//! ```

use api::frame::MemberIdentity;
use api::identity::RaftId;

use super::Handshaker;
use crate::host::config::LinkId;
use crate::peers::{Opening, Path};

/// The time without a leader after which a guest suspects one among the other guests: its list of
/// members may be old. A leader greets the newcomers in its queue more often than that.
const LEADER_TIMEOUT_MS: u64 = 3000;

/// It then greets one of them in each such interval.
const GREETING_INTERVAL_MS: u64 = 1000;

impl Handshaker<'_> {
    /// Whether this member leaves the first hello to a peer.
    pub(super) fn defers(&self, link: LinkId, peer: &MemberIdentity) -> bool {
        let me = self.identity.member_identity();
        let is_guest = !self.is_permanent && (me.formed.is_some() || self.invitation.is_some());
        is_guest && !self.peers.is_direct(link) && !self.may_vote(&me) && !self.may_vote(peer)
    }

    /// Whether a member votes or is permanent, as far as this one knows. One that is not in its
    /// list counts as a guest if it has joined by an invitation.
    fn may_vote(&self, member: &MemberIdentity) -> bool {
        let Some((cluster, id)) = member.formed else { return false };
        let is_invited = |id: RaftId| cluster.invited_member(member.incarnation) == id;
        match self.members.get(id) {
            Some(listed) => listed.votes || !self.rules.is_guest(listed),
            None => !is_invited(id),
        }
    }

    /// Begins the deferred handshakes that have become necessary.
    pub(super) fn end_deferrals(&mut self) {
        let mut due: Vec<(&String, Path)> = Vec::new();
        let mut suspect = None;
        for (name, peer) in &self.peers.by_name {
            for (&path, it) in peer.handshakes.iter().filter(|it| it.1.opening == Opening::Deferred)
            {
                if !self.defers(path.1, &it.identity) {
                    due.push((name, path));
                } else if !self.has_leader && it.identity.formed.is_some() {
                    suspect = Some((name, path));
                }
            }
        }
        let at = self.peers.next_greeting_at.unwrap_or(self.now + LEADER_TIMEOUT_MS);
        let is_due = at <= self.now;
        due.extend(suspect.filter(|_| is_due));
        let next_at = suspect.map(|_| if is_due { self.now + GREETING_INTERVAL_MS } else { at });
        let due: Vec<_> = due.into_iter().map(|(name, path)| (name.clone(), path)).collect();
        self.peers.next_greeting_at = next_at;
        for (name, path) in due {
            self.peers
                .handshake(&name, path)
                .into_iter()
                .for_each(super::super::Handshake::end_deferral);
        }
    }
}
