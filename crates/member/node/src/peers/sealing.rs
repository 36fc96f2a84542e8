//! Seals and opens the frames of peers: with [Noise](crate::peers::noise), and then with the
//! [key of a private cluster](crate::peers::cipher).

use api::frame::{Frame, Route};
use api::identity::{ClusterId, RaftId};
use api::member_keys::{PublicKey, Trust};

use super::Peers;
use crate::clock::Time;
use crate::host::config::{LinkId, LinkKind};
use crate::peers::channel::PlainFrame;
use crate::peers::cipher::Cipher;
use crate::peers::noise::{ChannelId, Noise};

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

    /// The frame with this body for the owner of `key`, on a route by name. It may also begin a
    /// `session` for a route by id. `None` if the key is not valid.
    pub(crate) fn seal_named(
        &mut self,
        (link, key): (LinkId, PublicKey),
        route: Route,
        body: &[u8],
        session: Option<(Route, Time)>,
    ) -> Option<Vec<u8>> {
        let keys = self.keys.as_mut()?;
        let sealed = self.noise.initiate(keys, (link, key), (&route, body), session)?;
        Some(self.wrap(link, route, &sealed))
    }

    /// The frames that carry a body on a route by id: a handshake if one is due, and the body
    /// unless it has to wait for that.
    pub(super) fn seal_for_member(
        &mut self,
        (link, key): (LinkId, PublicKey),
        (own_name, peer_id): (&str, RaftId),
        route: Route,
        (body, kind): (Vec<u8>, Option<u64>),
        now: Time,
    ) -> [Option<Vec<u8>>; 2] {
        let Route::Members { to_boot, .. } = &route else {
            return [None, None];
        };
        let id = (link, *to_boot, key);
        let handshake = self.noise.channel(id).needs_handshake(now).then(|| {
            let to = self.name_of(peer_id).cloned().unwrap_or_default();
            let names = Route::Names { from: own_name.into(), to };
            self.seal_named((link, key), names, &[], Some((route.clone(), now)))
        });
        let handshake = handshake.flatten();
        let frame = PlainFrame { route, body, kind: kind.unwrap_or(0) };
        let channel = self.noise.channel(id);
        let Some(sending) = &mut channel.sending else {
            channel.wait(frame);
            return [handshake, None];
        };
        let sealed = sending.seal(&frame);
        [handshake, Some(self.wrap(link, frame.route, &sealed))]
    }

    /// Takes the response to a handshake, and returns the frames that have waited for it.
    pub(crate) fn finish_handshake(
        &mut self,
        link: LinkId,
        session: u64,
        response: &[u8],
    ) -> Vec<Vec<u8>> {
        let mut sealed = Vec::new();
        for (_, channel) in self.noise.channels.iter_mut().filter(|((on, ..), _)| *on == link) {
            for frame in channel.finish(session, response) {
                let body = channel.sending.as_mut().map(|sending| sending.seal(&frame));
                sealed.extend(body.map(|body| (frame.route, body)));
            }
        }
        sealed.into_iter().map(|(route, body)| self.wrap(link, route, &body)).collect()
    }

    /// Encodes a frame, encrypted with the key of a private cluster if the link requires it.
    pub(crate) fn wrap(&self, link: LinkId, route: Route, body: &[u8]) -> Vec<u8> {
        match self.cipher.as_ref().filter(|_| self.encrypts(link)) {
            Some(cipher) => cipher.seal(route, body),
            None => Frame::Peer { route, body }.encode(),
        }
    }

    /// Whether this boot of a peer has a handshake with this key on the link, or is active with it.
    /// Only such a boot has a channel, which limits their number.
    pub(crate) fn has_path(&self, (link, boot, key): ChannelId) -> bool {
        self.by_name.values().any(|peer| {
            peer.handshakes.get(&(boot, link)).is_some_and(|it| it.key == Some(key))
                || peer
                    .active
                    .as_ref()
                    .is_some_and(|a| (a.link, a.boot, a.key) == (link, boot, key))
        })
    }

    /// Ends the sessions with the boots that are no longer reachable.
    pub(crate) fn remove_unused_channels(&mut self) {
        let ids = self.noise.channels.keys().copied();
        for id in ids.filter(|id| !self.has_path(*id)).collect::<Vec<_>>() {
            self.noise.channels.remove(&id);
        }
    }

    /// Stops using the nonces that another copy of this memory may use.
    pub(crate) fn handle_resume(&mut self) {
        self.noise.end_sending();
        self.skip_nonces();
    }

    /// Continues all sessions at random nonces. Unlike new sessions, that costs no round trip.
    pub(crate) fn skip_nonces(&mut self) {
        let Noise { channels, entropy, .. } = &mut self.noise;
        for sending in channels.iter_mut().filter_map(|(_, channel)| channel.sending.as_mut()) {
            sending.skip_nonces(entropy);
        }
        channels.iter_mut().for_each(|(_, channel)| channel.skip_first_nonces(entropy));
        for session in self.links.iter_mut().filter_map(|(_, link)| link.session.as_mut()) {
            session.skip_nonces(entropy);
        }
    }

    /// Decrypts the body of a frame, and counts failures.
    pub(crate) fn open(&mut self, route: &Route, body: &[u8]) -> Option<Vec<u8>> {
        let body = self.cipher.as_ref().and_then(|cipher| cipher.open(route, body));
        self.decrypt_failures =
            if body.is_some() { 0 } else { self.decrypt_failures.saturating_add(1) };
        body
    }

    /// The key that the active boot of a member has proven.
    pub(crate) fn key_of(&self, id: RaftId) -> Option<PublicKey> {
        Some(self.active(id)?.key)
    }

    /// The key of the unformed peer with this name.
    pub(crate) fn key_of_unformed(&self, name: &str) -> Option<PublicKey> {
        self.by_name.get(name)?.unformed()?.key
    }

    /// Applies a new roster: ends the exchange with the peers of `cluster` that it does not trust,
    /// and repeats the open handshakes at once. Members that `were_removed` are told so first.
    pub(crate) fn apply_roster(
        &mut self,
        cluster: ClusterId,
        were_removed: impl Fn(RaftId) -> bool,
    ) {
        let Self { by_name, links, rosters, noise, .. } = self;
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
                let has_trusted_key = handshake.key.is_some_and(|it| is_trusted(id, it, *link));
                if handshake.is_answered() && !has_trusted_key {
                    handshake.distrust(noise.entropy.number());
                }
                if handshake.is_proven() && !handshake.is_answered() {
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
