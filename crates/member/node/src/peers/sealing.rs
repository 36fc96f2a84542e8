//! Seals and opens the frames of peers: with the [keys](crate::peers::private_key) of two members,
//! and with the [key of a private cluster](crate::peers::cipher).

use std::borrow::Cow;

use api::frame::{Frame, PeerBody, Route};
use api::identity::{ClusterId, RaftId};
use api::member_keys::{PublicKey, Trust};

use super::{Path, Peers};
use crate::config::{LinkId, LinkKind};
use crate::local::clock::Time;
use crate::peers::cipher::Cipher;

/// The number of unreadable frames in a row after which this member assumes that its key is wrong.
const MAX_DECRYPT_FAILURES: u32 = 5;

impl Peers {
    /// The public key of this directory.
    pub(crate) fn own_key(&self) -> Option<PublicKey> {
        self.keys.as_ref().map(|keys| keys.pair().public())
    }

    /// Sets the encryption key; `None` if the cluster is not private.
    pub(crate) fn set_key(&mut self, key: Option<u128>) {
        self.cipher = key.map(Cipher::new);
    }

    /// Whether frames on this link are encrypted: the cluster is private, and the link leads to a
    /// relay that is not the host's own.
    pub(crate) fn encrypts(&self, link: LinkId) -> bool {
        self.cipher.is_some() && self.is_foreign_relay(link)
    }

    /// The frame with this body for the owner of `key`, encrypted if the link requires it.
    pub(crate) fn seal(
        &mut self,
        link: LinkId,
        route: Route,
        key: Option<PublicKey>,
        body: &PeerBody<'_>,
    ) -> Vec<u8> {
        let is_relayed = !self.is_direct(link);
        let body = match self.keys.as_mut().zip(key) {
            // The owner of an invalid key gets an empty body.
            Some((keys, key)) => keys.seal(key, &route, body, is_relayed).unwrap_or_default(),
            None => body.encode(),
        };
        match self.cipher.as_ref().filter(|_| self.encrypts(link)) {
            Some(cipher) => cipher.seal(route, &body),
            None => Frame::Peer { route, body: &body }.encode(),
        }
    }

    /// Decrypts the body of a frame, and counts failures.
    pub(crate) fn open(&mut self, route: &Route, body: &[u8]) -> Option<Vec<u8>> {
        let body = self.cipher.as_ref().and_then(|cipher| cipher.open(route, body));
        self.decrypt_failures =
            if body.is_some() { 0 } else { self.decrypt_failures.saturating_add(1) };
        body
    }

    /// The key that a frame on this route must prove: that of an active boot. A frame that is
    /// routed by name may prove any key that it names.
    pub(crate) fn key_for(&self, route: &Route, body: &PeerBody<'_>) -> Option<PublicKey> {
        match (route, body) {
            (Route::Members { from, .. }, _) => self.key_of(*from),
            (Route::Names { .. }, PeerBody::Keyed { sender, .. }) => *sender,
            (Route::Names { .. }, _) => None,
        }
    }

    /// The body in a [`PeerBody::Keyed`], if the owner of `key` has sealed it for this member.
    pub(crate) fn unseal<'a>(
        &mut self,
        key: PublicKey,
        route: &Route,
        keyed: &PeerBody<'a>,
    ) -> Option<Cow<'a, [u8]>> {
        self.keys.as_mut()?.unseal(key, route, keyed)
    }

    /// The key that the active boot of a member has proven.
    pub(crate) fn key_of(&self, id: RaftId) -> Option<PublicKey> {
        self.active(id)?.key
    }

    /// The key of the unformed peer with this name.
    pub(crate) fn key_of_unformed(&self, name: &str) -> Option<PublicKey> {
        self.by_name.get(name)?.unformed()?.key
    }

    /// Records the key in a peer's hello. What the owner of another key has answered is void.
    pub(crate) fn set_peer_key(
        &mut self,
        name: &str,
        path: Path,
        key: Option<PublicKey>,
        is_proven: bool,
    ) {
        let Some(handshake) = self.handshake(name, path) else { return };
        if handshake.key != key {
            handshake.reset(handshake.challenge);
        }
        (handshake.key, handshake.is_proven) = (key, is_proven);
    }

    /// Applies a new roster: ends the exchange with the peers of `cluster` that it does not trust,
    /// and repeats the open handshakes at once. Members that `were_removed` are told so first.
    pub(crate) fn apply_roster(
        &mut self,
        cluster: ClusterId,
        were_removed: impl Fn(RaftId) -> bool,
    ) {
        let Self { by_name, links, rosters, rng, .. } = self;
        for (name, peer) in by_name.iter_mut() {
            let is_trusted = |id, key, link: LinkId| match rosters.trust(id, name, key) {
                Trust::Member => true,
                Trust::Impostor => false,
                Trust::Unknown => {
                    were_removed(id) || links.get(&link).is_some_and(|l| l.kind == LinkKind::Peer)
                }
            };
            let id = peer.raft;
            peer.active
                .take_if(|active| id.is_some_and(|id| !is_trusted(id, active.key, active.link)));
            for ((_, link), handshake) in peer.handshakes.iter_mut() {
                let formed = handshake.identity.formed.filter(|(theirs, _)| *theirs == cluster);
                let Some((_, id)) = formed else { continue };
                if handshake.answered && !is_trusted(id, handshake.key, *link) {
                    handshake.reset(rng.next());
                    (handshake.key, handshake.is_proven) = (None, false);
                }
                if !handshake.answered && handshake.is_proven {
                    (handshake.hello_sent_at, handshake.retries) = (Time::default(), 0);
                }
            }
        }
    }

    /// Whether this member lacks the cluster's key. One unreadable frame proves nothing: a relay
    /// may have changed it.
    pub(crate) fn lacks_key(&self) -> bool {
        self.decrypt_failures >= if self.cipher.is_some() { MAX_DECRYPT_FAILURES } else { 1 }
    }
}
