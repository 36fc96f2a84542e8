//! The links of this member: connections to peers and to relays.

use api::frame::MemberIdentity;
use api::identity::{Boot, RaftId};
use api::noise::OrderedSession;

use super::{Handshake, Peers};
use crate::clock::Time;
use crate::host::config::{LinkId, LinkKind};

/// A connection to a peer or a relay.
pub(super) struct Link {
    pub(super) kind: LinkKind,
    /// Whether the relay has accepted this member.
    pub(super) attached: bool,
    /// Whether the relay checks the keys of members, and so wants their roster.
    pub(super) wants_roster: bool,
    /// Whether the relay has sent a request of a client.
    pub(super) has_clients: bool,
    /// The pieces of the request that is arriving from the relay.
    pub(super) request: Vec<u8>,
    /// The encrypted session with the relay, unless that is the host's own.
    pub(super) session: Option<OrderedSession>,
    /// On a direct link: the name and the boot that the peer has reported.
    pub(super) remote: Option<(String, Boot)>,
    /// The identity that a peer has sent before this member had started.
    pub(super) early_identity: Option<MemberIdentity>,
    /// The arrival of a member's frame through the relay, if nothing was sent on the link since.
    pub(super) unanswered_since: Option<Time>,
}

impl Peers {
    pub(crate) fn link_up(&mut self, link: LinkId, kind: LinkKind) {
        let state = Link {
            kind,
            attached: false,
            wants_roster: false,
            has_clients: false,
            request: Vec::new(),
            session: None,
            remote: None,
            early_identity: None,
            unanswered_since: None,
        };
        self.links.insert(link, state);
    }

    /// Removes a link. Peers behind it stay reachable by their other links. Returns the members
    /// whose active boot has no other link; they may still run.
    pub(crate) fn link_down(&mut self, link: LinkId) -> Vec<RaftId> {
        self.links.remove(&link);
        self.noise.channels.retain(|(on, ..), _| *on != link);
        let mut lost = Vec::new();
        for peer in self.by_name.iter_mut().map(|(_, peer)| peer) {
            let boots = peer.handshakes.keys().filter(|(_, by)| *by == link).map(|(boot, _)| *boot);
            let active = peer.active.as_ref().filter(|p| p.link == link).map(|p| p.boot);
            for peer_boot in boots.chain(active).collect::<Vec<_>>() {
                lost.extend(peer.remove_link((peer_boot, link)));
            }
        }
        lost
    }

    pub(crate) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.links.keys().copied()
    }

    pub(crate) fn has_link(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    /// Whether the other end is a peer itself, and not a relay.
    pub(crate) fn is_direct(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.kind == LinkKind::Peer)
    }

    /// Whether the link leads to a relay that is not the host's own.
    pub(crate) fn is_foreign_relay(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.kind == LinkKind::Relay)
    }

    /// Saves a peer's identity that arrives while this member is starting. It is not sent again.
    pub(crate) fn keep_early(&mut self, link: LinkId, identity: MemberIdentity) {
        if let Some(link) = self.links.get_mut(&link) {
            link.early_identity = Some(identity);
        }
    }

    pub(crate) fn take_early(&mut self, link: LinkId) -> Option<MemberIdentity> {
        self.links.get_mut(&link)?.early_identity.take()
    }

    /// Records the peer at the other end of a direct link.
    pub(crate) fn set_remote(&mut self, link: LinkId, identity: &MemberIdentity) {
        if let Some(state) = self.links.get_mut(&link) {
            state.remote = Some((identity.name.clone(), identity.boot));
        }
    }

    /// Takes the other direct links to the same boot that this link replaces. A verified link is
    /// replaced only by a verified one.
    pub(crate) fn take_replaced(&mut self, link: LinkId) -> Vec<LinkId> {
        let Some(remote) = self.links.get(&link).and_then(|state| state.remote.clone()) else {
            return Vec::new();
        };
        let peer = self.by_name.get(&remote.0);
        let is_verified = |link: LinkId| {
            peer.and_then(|peer| peer.handshakes.get(&(remote.1, link)))
                .is_some_and(Handshake::is_verified)
        };
        let mut replaced = Vec::new();
        for (other, state) in self.links.iter_mut().filter(|(other, _)| **other != link) {
            if state.remote.as_ref() == Some(&remote) && is_verified(*other) == is_verified(link) {
                state.remote = None;
                replaced.push(*other);
            }
        }
        replaced
    }
}
