//! The other members, and the links by which this member reaches them. A *boot* is one run of a
//! member. A handshake consists of hello messages: see [`crate::peers::handshake`].
//!
//! ```text
//!  Present ──► handshake begun ──a hello answers the challenge──► boot recorded ──► active ─┐
//!     ▲                                                                                     │
//!     └──────────────────────────── Gone, link lost ◄───────────────────────────────────────┘
//! ```
//!
//! Several boots of a peer may be reachable at once: those of a data directory and of its copy, or
//! an old boot whose end is not reported yet. At most one boot of a name is *active*: it exchanges
//! raft's messages with this member.
//!
//! A boot may be reachable by several links: directly, and behind relays. Each link has a handshake
//! of its own. Frames use a link whose handshake is complete, preferably a direct one. When that
//! link is lost, they use another.

pub(crate) mod boots;
mod budget;
pub(crate) mod channel;
pub(crate) mod cipher;
mod fragments;
pub(crate) mod handshake;
pub(crate) mod identity;
#[cfg(feature = "testing")]
pub(crate) mod memory_snapshot;
pub(crate) mod noise;
pub(crate) mod private_key;
mod quiet;
pub(crate) mod rosters;
mod sealing;
pub(crate) mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod window;

use api::frame::{MemberIdentity, PeerBody};
use api::identity::{Boot, ClusterId, RaftId};
use api::member_keys::PublicKey;
use api::noise::OrderedSession;
use api::report::{LinkState, PeerReport};
use litemap::LiteMap;

use crate::config::{LinkId, LinkKind};
use crate::local::clock::Time;
use crate::peers::cipher::Cipher;
use crate::peers::fragments::Fragments;
pub(crate) use crate::peers::handshake::state::{Handshake, Opening};
use crate::peers::identity::Identity;
use crate::peers::noise::Noise;
use crate::peers::private_key::Keys;
use crate::peers::rosters::Rosters;
use crate::peers::window::Window;

/// The number of boots per peer for which frame counters are kept. Usually there is one boot. With
/// a copied directory, or a late report that a boot has ended, there are two.
const MAX_BOOTS: usize = 4;

/// The maximum number of peers, including unknown ones.
const MAX_PEERS: usize = 4 * api::limits::MEMBERS;

/// The maximum number of handshakes per peer name and link.
const MAX_HANDSHAKES: usize = 4 * MAX_BOOTS;

/// A boot of a peer, and a link by which it is reachable.
pub(crate) type Path = (Boot, LinkId);

/// The boot of a peer with which frames are exchanged.
#[derive(Clone, Debug)]
pub(crate) struct ActivePeer {
    pub(crate) link: LinkId,
    pub(crate) boot: Boot,
    /// The key that authenticates all frames.
    pub(crate) key: PublicKey,
    /// Whether the peer has accepted this boot of this member, too.
    pub(crate) accepts_us: bool,
    level: u32,
    fragments: Fragments,
    /// The time of the first tick at which the peer was connected.
    pub(crate) up_since: Option<Time>,
    /// The time of the last turn before which a frame of the peer arrived.
    received_at: Time,
    /// Whether a frame has arrived since the last turn.
    has_received: bool,
}

/// The counters of the frames exchanged with one boot of a peer. They outlive links: a counter is
/// never used twice.
#[derive(Clone, Debug, Default)]
struct FrameCounters {
    sent: u64,
    received: Window,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Peer {
    /// Whether the peer is a known member. Unknown peers get a handshake, too: they may be about to
    /// join, or have joined by a log entry that this member lacks.
    is_member: bool,
    /// The peer's raft id, once the cluster has formed. An active boot's id takes precedence.
    pub(crate) raft: Option<RaftId>,
    /// The peer's addresses for clients, from its last hello; empty before that.
    pub(crate) client_urls: Vec<String>,
    /// The peer's display name, if it differs from its member name.
    pub(crate) shown_name: String,
    /// Whether the peer has reported that it is a permanent member.
    pub(crate) is_permanent: bool,
    /// See [`Hello::drops_copies`](api::frame::Hello::drops_copies).
    pub(crate) drops_copies: bool,
    pub(crate) handshakes: LiteMap<Path, Handshake>,
    pub(crate) active: Option<ActivePeer>,
    /// The frame counters by boot. Old entries are removed, because a boot that is older than the
    /// newest known one is never accepted again.
    counters: LiteMap<Boot, FrameCounters>,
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
        is_up && handshake.is_verified || handshake.opening == Opening::Deferred
    }

    /// The newest handshake with a boot that has reported that it belongs to no cluster yet.
    pub(crate) fn unformed(&self) -> Option<&Handshake> {
        self.handshakes.values().rev().find(|handshake| handshake.unformed)
    }

    /// The best link with a verified handshake to a boot. Prefers a direct link, then the newest.
    fn best_link(&self, peer_boot: Boot) -> Option<(LinkId, &Handshake)> {
        let active = self.active.as_ref().filter(|active| active.boot == peer_boot);
        let paths = self.handshakes.iter().filter(|((boot, _), h)| {
            *boot == peer_boot
                && h.is_verified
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
        let is_usable = |h: &&Handshake| h.is_verified && h.key == Some(active.key);
        let verified = |link| self.handshakes.get(&(active.boot, link)).filter(is_usable);
        let (new, old) = (verified(link), verified(active.link));
        if new.is_some_and(|new| new.direct || old.is_none_or(|old| !old.direct)) {
            active.link = link;
        }
    }

    /// Removes a link to a boot. Returns the raft id if the active boot has no other link.
    fn remove_link(&mut self, (peer_boot, link): Path) -> Option<RaftId> {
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

struct Link {
    kind: LinkKind,
    /// Whether the relay has accepted this member.
    attached: bool,
    /// Whether the relay checks the keys of members, and so wants their roster.
    wants_roster: bool,
    /// Whether the relay has sent a request of a client.
    has_clients: bool,
    /// The pieces of the request that is arriving from the relay.
    request: Vec<u8>,
    /// The encrypted session with the relay, unless that is the host's own.
    session: Option<OrderedSession>,
    /// On a direct link: the name and the boot that the peer has reported.
    remote: Option<(String, Boot)>,
    /// The identity that a peer has sent before this member had started.
    early_identity: Option<MemberIdentity>,
    /// The arrival of a member's frame through the relay, if nothing was sent on the link since.
    unanswered_since: Option<Time>,
}

/// All other members, and the links to them.
pub(crate) struct Peers {
    links: LiteMap<LinkId, Link>,
    pub(crate) by_name: LiteMap<String, Peer>,
    names: LiteMap<RaftId, String>,
    /// This directory's keys; `None` for a member that never has peers.
    pub(crate) keys: Option<Keys>,
    pub(crate) rosters: Rosters,
    /// The cipher of a private cluster.
    cipher: Option<Cipher>,
    /// The number of encrypted frames that could not be read since the last readable one.
    decrypt_failures: u32,
    /// The time of the last turn in which this member did not lead. Followers do not answer each
    /// other, so a peer's silence counts only from then on.
    followed_at: Time,
    pub(crate) noise: Noise,
    /// Whether direct links are [ports](crate::Node::link_by_ports).
    pub(crate) has_ports: bool,
    /// The flag in this member's hellos. Only the simulator clears it.
    pub(crate) drops_copies: bool,
    /// The time at which a guest that no leader has greeted begins its next deferred handshake.
    pub(crate) next_greeting_at: Option<Time>,
}

impl Peers {
    pub(crate) fn new<'a>(
        names: impl Iterator<Item = &'a String>,
        key: Option<u128>,
        noise: Noise,
    ) -> Self {
        let peer = || Peer { is_member: true, ..Peer::default() };
        let by_name = names.map(|name| (name.clone(), peer())).collect();
        let (links, names) = (LiteMap::new(), LiteMap::new());
        let (cipher, followed_at) = (key.map(Cipher::new), Time::default());
        let (keys, rosters) = (None, Rosters::default());
        let decrypt_failures = 0;
        Self {
            links,
            by_name,
            names,
            keys,
            rosters,
            cipher,
            decrypt_failures,
            followed_at,
            noise,
            has_ports: false,
            drops_copies: true,
            next_greeting_at: None,
        }
    }

    /// Whether the link leads to a relay that is not the host's own.
    pub(crate) fn is_foreign_relay(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.kind == LinkKind::Relay)
    }

    pub(crate) fn handshake(&mut self, name: &str, path: Path) -> Option<&mut Handshake> {
        self.by_name.get_mut(name)?.handshakes.get_mut(&path)
    }

    /// Sets the other members, with their raft ids once the cluster has formed.
    pub(crate) fn set_members(&mut self, members: Vec<(String, Option<RaftId>)>) {
        self.by_name.iter_mut().for_each(|(_, peer)| peer.is_member = false);
        for (name, id) in members {
            let peer = self.by_name.entry(name.clone()).or_default();
            peer.is_member = true;
            if peer.active.is_none() {
                peer.raft = id.or(peer.raft);
            }
            if let Some(id) = id {
                self.names.insert(id, name);
            }
        }
        self.remove_unknown_peers();
    }

    /// Adds an unknown peer, so that it can get a handshake, unless there are too many.
    pub(crate) fn add_unknown_peer(&mut self, name: &str) -> bool {
        let known = self.by_name.contains_key(name);
        let admitted = !known && self.by_name.len() < MAX_PEERS;
        if admitted {
            self.by_name.insert(name.to_owned(), Peer::default());
        }
        known || admitted
    }

    /// Forgets the peers that are neither members nor connected.
    pub(crate) fn remove_unknown_peers(&mut self) {
        self.by_name.retain(|_, peer| {
            peer.is_member || peer.active.is_some() || !peer.handshakes.is_empty()
        });
    }

    /// Ends the exchange with a removed member. Returns the handshakes with it.
    pub(crate) fn disconnect_removed(&mut self, id: RaftId) -> Vec<(LinkId, Handshake)> {
        let Some(peer) = self.names.get(&id).and_then(|name| self.by_name.get_mut(name)) else {
            return Vec::new();
        };
        let is_removed =
            |handshake: &Handshake| handshake.identity.formed.is_some_and(|(_, raft)| raft == id);
        let links = peer.handshakes.iter().filter(|(_, handshake)| is_removed(handshake));
        let links = links.map(|((_, link), h)| (*link, h.clone())).collect();
        peer.handshakes.retain(|_, handshake| !is_removed(handshake));
        if peer.raft == Some(id) {
            (peer.active, peer.raft) = (None, None);
        }
        self.names.remove(&id);
        links
    }

    /// Records the time since which each peer is connected, and at which its last frame arrived.
    /// Returns the peers that have connected since the last call.
    pub(crate) fn record_connected(&mut self, now: Time, leads: bool) -> Vec<RaftId> {
        if !leads {
            self.followed_at = now;
        }
        let mut connected = Vec::new();
        for (_, peer) in self.by_name.iter_mut() {
            let Some(active) = &mut peer.active else { continue };
            if active.accepts_us && active.up_since.is_none() {
                active.up_since = Some(now);
                connected.extend(peer.raft);
            }
            if std::mem::take(&mut active.has_received) {
                active.received_at = now;
            }
        }
        connected
    }

    pub(crate) fn up_since(&self, id: RaftId) -> Option<Time> {
        self.active(id)?.up_since
    }

    /// For a connected peer: the time of its last frame, and the time since which it owes this
    /// leader one. A link may outlive the process at its other end.
    pub(crate) fn last_contact(&self, id: RaftId) -> Option<(Time, Time)> {
        let active = self.active(id)?;
        Some((active.received_at, active.received_at.max(active.up_since?).max(self.followed_at)))
    }

    pub(crate) fn get(&self, id: RaftId) -> Option<&Peer> {
        self.by_name.get(self.names.get(&id)?).filter(|peer| peer.raft == Some(id))
    }

    /// The boot of a member whose frames are accepted.
    pub(crate) fn boot_of(&self, id: RaftId) -> Option<Boot> {
        Some(self.active(id)?.boot)
    }

    fn active(&self, id: RaftId) -> Option<&ActivePeer> {
        self.get(id)?.active.as_ref()
    }

    /// The connected peers that belong to no cluster yet, each with the newest link to it.
    pub(crate) fn unformed(&self) -> Vec<(String, LinkId)> {
        let newest = |peer: &Peer| {
            peer.handshakes.iter().rfind(|(_, h)| h.unformed).map(|((_, link), _)| *link)
        };
        let peers = self.by_name.iter();
        peers.filter_map(|(name, peer)| Some((name.clone(), newest(peer)?))).collect()
    }

    pub(crate) fn name_of(&self, id: RaftId) -> Option<&String> {
        self.names.get(&id)
    }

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

    /// Whether the other end is a peer itself, and not a relay.
    pub(crate) fn is_direct(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.kind == LinkKind::Peer)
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
                .is_some_and(|h| h.is_verified)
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

    pub(crate) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.links.keys().copied()
    }

    pub(crate) fn has_link(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    pub(crate) fn attached(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.attached = true;
        }
    }

    /// Records that this member has proven its key to the relay at the other end.
    pub(crate) fn proven(&mut self, link: LinkId, serves: bool, session: Option<OrderedSession>) {
        if let Some(link) = self.links.get_mut(&link) {
            (link.wants_roster, link.session) = (serves, session);
        }
    }

    pub(crate) fn client_arrived(&mut self, link: LinkId) {
        self.links.get_mut(&link).into_iter().for_each(|link| link.has_clients = true);
    }

    /// Adds a piece of a request, and returns the request after its last piece. A relay takes none
    /// that is larger than a frame, so further bytes are dropped.
    pub(crate) fn join_request(
        &mut self,
        link: LinkId,
        piece: &[u8],
        last: bool,
    ) -> Option<Vec<u8>> {
        self.client_arrived(link);
        let request = &mut self.links.get_mut(&link)?.request;
        let room = api::limits::FRAME_BYTES - request.len();
        request.extend_from_slice(&piece[..piece.len().min(room)]);
        last.then(|| std::mem::take(request))
    }

    /// Whether to answer the challenge of a relay, which is its first frame. After a request or in
    /// a session, a challenge can only come from another relay that stands in between. The answers
    /// to that one's requests must not enter the session.
    pub(crate) fn expects_challenge(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| !link.has_clients && link.session.is_none())
    }

    /// The encrypted session with the relay at the other end.
    pub(crate) fn relay_session(&mut self, link: LinkId) -> Option<&mut OrderedSession> {
        self.links.get_mut(&link)?.session.as_mut()
    }

    /// Whether to send the roster by this link.
    pub(crate) fn wants_roster(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.wants_roster)
    }

    /// Whether the relay at the other end has accepted this member.
    pub(crate) fn is_attached(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.attached)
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

    /// Begins the handshake with a boot that is reachable by this link. Returns true if it is new.
    pub(crate) fn begin_handshake(&mut self, link: LinkId, identity: MemberIdentity) -> bool {
        let direct = self.is_direct(link);
        let Some(peer) = self.by_name.get_mut(&identity.name) else { return false };
        let path = (identity.boot, link);
        if peer.handshakes.get(&path).is_some_and(|known| known.identity == identity) {
            return false;
        }
        // A boot keeps its key when its cluster forms.
        let known = peer.handshakes.remove(&path);
        let (key, is_announced) = known.map_or((None, false), |h| (h.key, h.is_announced));
        // A stranger's hellos displace nothing on other links, and first each other.
        let on_link = || peer.handshakes.iter().filter(|((_, other), _)| *other == link);
        let weakest = on_link().min_by_key(|(path, h)| (h.is_verified, h.is_announced, **path));
        if let Some((&weakest, _)) = weakest.filter(|_| on_link().count() >= MAX_HANDSHAKES) {
            peer.handshakes.remove(&weakest);
        }
        let begun = Handshake::new(identity, key, self.noise.entropy.number());
        let handshake = Handshake { direct, is_announced, ..begun };
        peer.handshakes.insert(path, handshake);
        true
    }

    /// Whether a member is a guest whose handshake was deferred.
    pub(crate) fn connects_on_demand(&self, id: RaftId) -> bool {
        self.name_of(id).and_then(|it| self.by_name.get(it)).is_some_and(Peer::connects_on_demand)
    }

    /// Lets the next tick begin the deferred handshakes with a member.
    pub(crate) fn demand_handshake(&mut self, id: RaftId) {
        let peer = self.names.get(&id).and_then(|name| self.by_name.get_mut(name));
        for (_, handshake) in peer.into_iter().flat_map(|peer| peer.handshakes.iter_mut()) {
            handshake.end_deferral();
        }
    }

    /// Whether a peer has proven itself as a member on this link.
    pub(crate) fn is_verified(&self, link: LinkId) -> bool {
        let mut handshakes = self.by_name.values().flat_map(|peer| peer.handshakes.iter());
        handshakes.any(|((_, on), handshake)| *on == link && handshake.is_verified)
    }

    /// Removes the handshake with a boot that needs no further answer. It begins again if the boot
    /// sends another hello.
    pub(crate) fn forget(&mut self, name: &str, path: Path) {
        if let Some(peer) = self.by_name.get_mut(name) {
            peer.handshakes.remove(&path);
        }
    }

    /// Removes a boot that a relay has reported as gone. Returns the raft id if that was the last
    /// link to the active boot.
    pub(crate) fn remove_gone(
        &mut self,
        link: LinkId,
        identity: &MemberIdentity,
    ) -> Option<RaftId> {
        let peer = self.by_name.get_mut(&identity.name)?;
        // No relay reports the end of the boots that a client has only named in its hellos.
        peer.handshakes.retain(|(_, on), h| *on != link || h.is_announced || h.is_verified);
        peer.remove_link((identity.boot, link))
    }

    /// The named peer, if it may refuse this member. It must have formed, and belong to `cluster`
    /// if this member has one. Otherwise a stray browser tab with another token could stop a whole
    /// cluster. Link and boot tell it from a member with the same name.
    pub(crate) fn refuser(
        &self,
        name: &str,
        link: LinkId,
        boot: Option<Boot>,
        cluster: Option<ClusterId>,
    ) -> Option<&MemberIdentity> {
        let peer = self.by_name.get(name)?;
        let is_sender = |(by, on): &Path| *on == link && boot.is_none_or(|boot| boot == *by);
        let handshakes = peer.handshakes.iter().filter(|(path, _)| is_sender(path));
        let is_ours = |(theirs, _)| cluster.is_none_or(|ours| ours == theirs);
        handshakes.map(|(_, h)| &h.identity).find(|identity| identity.formed.is_some_and(is_ours))
    }

    /// Activates a boot that has proven its identity. Returns the link for its frames, if it is
    /// still reachable.
    pub(crate) fn accept(&mut self, name: &str, peer_boot: Boot) -> Option<LinkId> {
        let peer = self.by_name.get_mut(name)?;
        let (link, best) = peer.best_link(peer_boot)?;
        let key = best.key?;
        if let Some(active) = peer.active.as_ref().filter(|active| active.boot == peer_boot) {
            return Some(active.link);
        }
        let is_proof =
            |boot: Boot, h: &Handshake| boot == peer_boot && h.is_verified && h.key == Some(key);
        let handshakes = || peer.handshakes.iter().filter(|((boot, _), h)| is_proof(*boot, h));
        let accepts_us = handshakes().any(|(_, handshake)| handshake.accepts_us);
        let level = handshakes().map(|(_, handshake)| handshake.level).max().unwrap_or_default();
        if let Some((_, id)) = handshakes().find_map(|(_, handshake)| handshake.identity.formed) {
            // Take the raft id from the handshake: the name may belong to a new member that is not
            // in this member's log yet.
            peer.raft = Some(id);
            self.names.insert(id, name.to_owned());
        }
        peer.active = Some(ActivePeer {
            link,
            boot: peer_boot,
            key,
            accepts_us,
            level,
            fragments: Fragments::default(),
            up_since: None,
            received_at: Time::default(),
            has_received: false,
        });
        peer.counters.entry(peer_boot).or_default();
        while peer.counters.len() > MAX_BOOTS {
            remove_first(&mut peer.counters);
        }
        Some(link)
    }

    /// Passes the frames with a body to `send`. Returns `None` if the peer is not connected.
    pub(crate) fn send(
        &mut self,
        me: &Identity,
        to: RaftId,
        body: &PeerBody<'_>,
        fragment_bytes: usize,
        now: Time,
        mut send: impl FnMut(LinkId, Vec<u8>),
    ) -> Option<()> {
        let peer = self.by_name.get_mut(self.names.get(&to)?).filter(|it| it.raft == Some(to))?;
        let active = peer.active.as_mut().filter(|active| active.accepts_us)?;
        let link = active.link;
        let key = active.key;
        let boot = active.boot;
        let encoded = body.encode();
        let is_direct = self.links.get(&link).is_some_and(|link| link.kind == LinkKind::Peer);
        let kind = (!is_direct || self.has_ports).then(|| summary::kind_of(body) as u64);
        let is_cut = encoded.len() > fragment_bytes && !(is_direct && self.has_ports);
        let bodies = match is_cut {
            true => active.fragments.cut(self.noise.entropy.number(), &encoded, fragment_bytes),
            false => vec![encoded],
        };
        let counters = peer.counters.entry(boot).or_default();
        let first = counters.sent + 1;
        counters.sent += bodies.len() as u64;
        for (counter, body) in (first..).zip(bodies) {
            let route = me.route_to(to, boot, counter)?;
            let frames =
                self.seal_for_member((link, key), (me.name(), to), route, (body, kind), now);
            frames.into_iter().flatten().for_each(|frame| send(link, frame));
        }
        Some(())
    }

    /// The fragments to and from a connected peer.
    pub(crate) fn fragments(&mut self, id: RaftId) -> Option<&mut Fragments> {
        Some(&mut self.by_name.get_mut(self.names.get(&id)?)?.active.as_mut()?.fragments)
    }

    /// The receipts for this tick, each with its receiver.
    pub(crate) fn receipts(&mut self, now: Time) -> Vec<(RaftId, PeerBody<'static>)> {
        let receipt =
            |peer: &mut Peer| Some((peer.raft?, peer.active.as_mut()?.fragments.receipt(now)?));
        self.by_name.iter_mut().filter_map(|(_, peer)| receipt(peer)).collect()
    }

    /// Whether to accept a frame: its sender's boot is active, and its counter is new. The frame
    /// also proves that the peer accepts this member's boot.
    pub(crate) fn receive(&mut self, link: LinkId, from: RaftId, boot: Boot, counter: u64) -> bool {
        let Some(name) = self.names.get(&from) else { return false };
        let Some(peer) = self.by_name.get_mut(name).filter(|peer| peer.raft == Some(from)) else {
            return false;
        };
        let Some(active) = peer.active.as_mut().filter(|p| p.boot == boot) else { return false };
        (active.accepts_us, active.has_received) = (true, true);
        let new = peer.counters.entry(boot).or_default().received.accept(counter);
        if new {
            peer.prefer_link(link);
        }
        new
    }

    /// Resets the handshake with a peer that has sent an invalid frame. Its frames are ignored
    /// until the handshake is complete again.
    pub(crate) fn reset_handshake(&mut self, from: RaftId) {
        let Some(name) = self.names.get(&from) else { return };
        let challenge = self.noise.entropy.number();
        let Some(peer) = self.by_name.get_mut(name) else { return };
        let Some(active) = peer.active.take() else { return };
        let handshakes = peer.handshakes.iter_mut().filter(|((boot, _), _)| *boot == active.boot);
        handshakes.for_each(|(_, handshake)| handshake.reset(challenge));
    }

    /// The raft ids of the connected peers.
    pub(crate) fn up(&self) -> Vec<u64> {
        let up = self.by_name.values().filter(|peer| peer.is_up());
        up.filter_map(|peer| peer.raft).map(|id| id.0).collect()
    }

    /// The raft ids of the connected peers that have client URLs.
    pub(crate) fn servers_up(&self) -> Vec<u64> {
        let servers = self.by_name.values().filter(|p| p.is_up() && !p.client_urls.is_empty());
        servers.filter_map(|peer| peer.raft).map(|id| id.0).collect()
    }

    pub(crate) fn misses_member(&self) -> bool {
        self.by_name.values().any(|peer| peer.is_member && !peer.is_up())
    }

    /// The lowest level of the members' builds. A disconnected member counts as 0 if `is_required`
    /// holds for it, and is ignored otherwise.
    pub(crate) fn level(&self, is_required: impl Fn(RaftId) -> bool) -> u32 {
        let level = |peer: &Peer| match &peer.active {
            Some(active) => active.level,
            None if peer.raft.is_some_and(|id| !is_required(id)) => u32::MAX,
            None => 0,
        };
        let members = self.by_name.values().filter(|peer| peer.is_member);
        members.map(level).min().unwrap_or(u32::MAX)
    }

    pub(crate) fn report(&self) -> Vec<PeerReport> {
        let state = |peer: &Peer| match (peer.is_up(), peer.handshakes.is_empty()) {
            (true, _) => LinkState::Up,
            _ if peer.connects_on_demand() => LinkState::Announced,
            (false, false) => LinkState::Greeting,
            (false, true) => LinkState::Down,
        };
        let members = self.by_name.iter().filter(|(_, peer)| peer.is_member);
        members.map(|(name, peer)| PeerReport { name: name.clone(), link: state(peer) }).collect()
    }
}

/// Removes the entry of the oldest boot.
fn remove_first<K: Ord + Copy, T>(by_boot: &mut LiteMap<K, T>) {
    if let Some((first, _)) = by_boot.first() {
        let first = *first;
        by_boot.remove(&first);
    }
}
