//! The handshakes that this member has with its peers, one for each boot and link: begins them,
//! activates the boot that has completed one, and removes them.

use api::frame::MemberIdentity;
use api::identity::{Boot, ClusterId, RaftId};
use api::member_keys::PublicKey;
use litemap::LiteMap;

use crate::clock::Time;
use crate::host::config::LinkId;
use crate::peers::fragments::Fragments;
use crate::peers::{ActivePeer, Handshake, Path, Peer, Peers};

/// The number of boots per peer for which frame counters are kept. Usually there is one boot. With
/// a copied directory, or a late report that a boot has ended, there are two.
const MAX_BOOTS: usize = 4;

/// The maximum number of handshakes per peer name and link.
const MAX_HANDSHAKES: usize = 4 * MAX_BOOTS;

impl Peers {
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
        let weakest = on_link().min_by_key(|(path, h)| (h.is_verified(), h.is_announced, **path));
        if let Some((&weakest, _)) = weakest.filter(|_| on_link().count() >= MAX_HANDSHAKES) {
            peer.handshakes.remove(&weakest);
        }
        let mut handshake = Handshake::new(identity, key, self.noise.entropy.number());
        (handshake.direct, handshake.is_announced) = (direct, is_announced);
        peer.handshakes.insert(path, handshake);
        true
    }

    pub(crate) fn handshake(&mut self, name: &str, path: Path) -> Option<&mut Handshake> {
        self.by_name.get_mut(name)?.handshakes.get_mut(&path)
    }

    /// Records the key that a hello has proven, if its sender has a handshake.
    pub(crate) fn prove_key(&mut self, name: &str, path: Path, key: PublicKey) {
        if let Some(handshake) = self.handshake(name, path) {
            handshake.prove(key);
        }
    }

    /// Begins or continues the handshake with a peer whose hello has proven this key.
    pub(crate) fn continue_handshake(
        &mut self,
        link: LinkId,
        peer: &MemberIdentity,
        key: PublicKey,
    ) {
        self.begin_handshake(link, peer.clone());
        if let Some(handshake) = self.handshake(&peer.name, (peer.boot, link)) {
            handshake.prove(key);
            handshake.retries = 0;
        }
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
            |boot: Boot, h: &Handshake| boot == peer_boot && h.is_verified() && h.key == Some(key);
        let handshakes = || peer.handshakes.iter().filter(|((boot, _), h)| is_proof(*boot, h));
        let accepts_us = handshakes().any(|(_, handshake)| handshake.accepts_us());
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
        peer.handshakes.retain(|(_, on), h| *on != link || h.is_announced || h.is_verified());
        peer.remove_link((identity.boot, link))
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
        handshakes.any(|((_, on), handshake)| *on == link && handshake.is_verified())
    }

    /// The connected peers that belong to no cluster yet, each with the newest link to it.
    pub(crate) fn unformed(&self) -> Vec<(String, LinkId)> {
        let newest = |peer: &Peer| {
            peer.handshakes.iter().rfind(|(_, h)| h.is_unformed()).map(|((_, link), _)| *link)
        };
        let peers = self.by_name.iter();
        peers.filter_map(|(name, peer)| Some((name.clone(), newest(peer)?))).collect()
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
}

/// Removes the entry of the oldest boot.
fn remove_first<K: Ord + Copy, T>(by_boot: &mut LiteMap<K, T>) {
    if let Some((first, _)) = by_boot.first() {
        let first = *first;
        by_boot.remove(&first);
    }
}
