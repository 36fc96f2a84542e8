//! The state of one peer: its handshakes, its active boot, and the link that this boot uses.

use api::identity::{Boot, RaftId};
use api::member_keys::PublicKey;
use litemap::LiteMap;

use super::{Handshake, Opening, Path};
use crate::clock::Time;
use crate::host::config::LinkId;
use crate::peers::fragments::Fragments;
use crate::peers::window::Window;

#[derive(Clone, Debug, Default)]
pub(crate) struct Peer {
    /// Whether the peer is a known member. Unknown peers get a handshake, too: they may be about to
    /// join, or have joined by a log entry that this member lacks.
    pub(super) is_member: bool,
    /// The peer's raft id, once the cluster has formed. An active boot's id takes precedence.
    pub(crate) raft: Option<RaftId>,
    /// The peer's addresses for clients, from its last hello; empty before that.
    pub(crate) client_urls: Vec<String>,
    /// The peer's display name, if it differs from its member name.
    pub(crate) shown_name: String,
    /// Whether the peer has reported that it is a permanent member.
    pub(crate) is_permanent: bool,
    pub(crate) handshakes: LiteMap<Path, Handshake>,
    pub(crate) active: Option<ActivePeer>,
    /// The frame counters by boot. Old entries are removed, because a boot that is older than the
    /// newest known one is never accepted again.
    pub(super) counters: LiteMap<Boot, FrameCounters>,
}

/// The boot of a peer with which frames are exchanged.
#[derive(Clone, Debug)]
pub(crate) struct ActivePeer {
    pub(crate) link: LinkId,
    pub(crate) boot: Boot,
    /// The key that authenticates all frames.
    pub(crate) key: PublicKey,
    /// Whether the peer has accepted this boot of this member, too.
    pub(crate) accepts_us: bool,
    pub(super) level: u32,
    pub(super) fragments: Fragments,
    /// The time of the first tick at which the peer was connected.
    pub(crate) up_since: Option<Time>,
    /// The time of the last turn before which a frame of the peer arrived.
    pub(super) received_at: Time,
    /// Whether a frame has arrived since the last turn.
    pub(super) has_received: bool,
}

/// The counters of the frames exchanged with one boot of a peer. They outlive links: a counter is
/// never used twice.
#[derive(Clone, Debug, Default)]
pub(super) struct FrameCounters {
    pub(super) sent: u64,
    pub(super) received: Window,
}

impl Peer {
    /// Whether the peer is connected: frames can be sent in both directions.
    pub(crate) fn is_up(&self) -> bool {
        self.active.as_ref().is_some_and(|active| active.accepts_us)
    }

    /// Whether the peer is a guest whose handshake was deferred.
    pub(crate) fn connects_on_demand(&self) -> bool {
        self.handshakes.values().any(|handshake| handshake.opening != Opening::AtOnce)
    }

    /// Whether a handshake needs no further hello for now.
    pub(crate) fn is_settled(&self, (boot, _): Path, handshake: &Handshake) -> bool {
        let is_up = self.active.as_ref().is_some_and(|it| it.accepts_us && it.boot == boot);
        is_up && handshake.is_verified() || handshake.opening == Opening::Deferred
    }

    /// The newest handshake with a boot that has reported that it belongs to no cluster yet.
    pub(crate) fn unformed(&self) -> Option<&Handshake> {
        self.handshakes.values().rev().find(|handshake| handshake.is_unformed())
    }

    /// The best link with a verified handshake to a boot. Prefers a direct link, then the newest.
    pub(super) fn best_link(&self, peer_boot: Boot) -> Option<(LinkId, &Handshake)> {
        let active = self.active.as_ref().filter(|active| active.boot == peer_boot);
        let paths = self.handshakes.iter().filter(|((boot, _), h)| {
            *boot == peer_boot
                && h.is_verified()
                && active.is_none_or(|active| h.key == Some(active.key))
        });
        let best = paths.max_by_key(|((_, link), h)| (h.direct, *link));
        best.map(|((_, link), handshake)| (*link, handshake))
    }

    /// Switches to the link on which the active boot's frames arrive, unless that would replace a
    /// direct link by a relay. Then both sides use the same link, so the relay does not close it as
    /// idle.
    pub(crate) fn prefer_link(&mut self, link: LinkId) {
        let Some(active) = self.active.as_mut().filter(|active| active.link != link) else {
            return;
        };
        let is_usable = |h: &&Handshake| h.is_verified() && h.key == Some(active.key);
        let verified = |link| self.handshakes.get(&(active.boot, link)).filter(is_usable);
        let new = verified(link);
        let old = verified(active.link);
        if new.is_some_and(|new| new.direct || old.is_none_or(|old| !old.direct)) {
            active.link = link;
        }
    }

    /// Removes a link to a boot. Returns the raft id if the active boot has no other link.
    pub(super) fn remove_link(&mut self, (peer_boot, link): Path) -> Option<RaftId> {
        self.handshakes.remove(&(peer_boot, link));
        let other = self.best_link(peer_boot).map(|(link, _)| link);
        let active = self.active.as_mut().filter(|p| (p.boot, p.link) == (peer_boot, link))?;
        match other {
            Some(other) => {
                active.link = other;
                None
            }
            None => {
                self.active = None;
                self.raft
            }
        }
    }
}
