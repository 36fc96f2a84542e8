//! Puts the frames between members into messages of [Noise](api::noise).
//!
//! A frame that is routed by name is the payload of an initiation of its own. It needs no state at
//! either end, and it can be replayed: hellos and refusals name the boot or the challenge that they
//! answer. Such frames hold no keys or values of the store.
//!
//! A frame that is routed by id travels in a session of its [`Channel`], with forward secrecy. A
//! replay is detected by the counter in its route.

use std::collections::VecDeque;

use api::Message as _;
use api::frame::{self, PeerBody, Route};
use api::identity::Boot;
use api::member_keys::{PublicKey, digest};
use api::noise::{self, Entropy, Responder};
use litemap::LiteMap;

use crate::clock::Time;
use crate::host::config::LinkId;
use crate::identity::private_key::Keys;
use crate::peers::channel::Channel;

/// The number of initiations that are kept for repetition.
const MAX_REPEATABLE: usize = 2 * api::limits::MEMBERS;

/// The ids of sessions that a member skips when it resumes. Its peers take only growing ids, and a
/// copy of the member may have used the next ones.
const SKIPPED_IDS: u64 = 1 << 16;

/// Identifies a channel: by the link, and by the boot and the key of the peer.
pub(crate) type ChannelId = (LinkId, Boot, PublicKey);

/// The state of Noise with all peers.
pub(crate) struct Noise {
    pub(crate) entropy: Entropy,
    pub(crate) channels: LiteMap<ChannelId, Channel>,
    /// The id of the last session that this boot has initiated.
    pub(super) last_session: u64,
    /// The last initiations, by the digest of their contents. A repeated hello is the same frame
    /// again, so that only one of them waits for a slow disk.
    repeatable: VecDeque<([u8; 32], Vec<u8>)>,
}

impl Noise {
    /// The ids of sessions begin at a `random` number, because a response names only the id, and
    /// reaches all boots of a name.
    pub(crate) fn new(entropy: Entropy, random: u64) -> Self {
        let last_session = random >> 40;
        Self { entropy, channels: LiteMap::new(), last_session, repeatable: VecDeque::new() }
    }

    pub(crate) fn channel(&mut self, id: ChannelId) -> &mut Channel {
        self.channels.entry(id).or_default()
    }

    /// Encodes a body as a [`PeerBody::Initiation`] for the owner of the key `to`. With a `session`
    /// it also begins a session for that route, if its channel needs one. `None` if the key is not
    /// valid.
    pub(crate) fn initiate(
        &mut self,
        keys: &mut Keys,
        (link, to): (LinkId, PublicKey),
        (route, body): (&Route, &[u8]),
        session: Option<(Route, Time)>,
    ) -> Option<Vec<u8>> {
        let contents = digest(&[&link.to_be_bytes(), &to.0, &route.encode_to_vec(), body]);
        if let Some((_, sent)) = self.repeatable.iter().find(|(known, _)| *known == contents) {
            return Some(sent.clone());
        }
        let session = session.and_then(|(mut route, now)| {
            let Route::Members { to_boot, counter, .. } = &mut route else { return None };
            let id = (link, *to_boot, to);
            self.channel(id).needs_handshake(now).then(|| {
                self.last_session += 1;
                *counter = self.last_session;
            })?;
            Some((route, (id, now)))
        });
        let (session, channel) = session.unzip();
        let prologue = prologue(route, session.as_ref());
        let (handshake, message) = keys.with(to)?.initiate(&self.entropy, &prologue, body)?;
        if let Some((id, now)) = channel {
            let session = self.last_session;
            self.channel(id).add_initiated(session, handshake, now);
        }
        let sender = keys.pair().public();
        let sealed = PeerBody::Initiation { sender, message: &message, session }.encode();
        if !body.is_empty() {
            if self.repeatable.len() >= MAX_REPEATABLE {
                self.repeatable.pop_front();
            }
            self.repeatable.push_back((contents, sealed.clone()));
        }
        Some(sealed)
    }

    /// Asks for a new session in place of one that its receiver does not know.
    pub(crate) fn renew_session(&mut self, link: LinkId, session: u64) {
        for (_, channel) in self.channels.iter_mut().filter(|((on, ..), _)| *on == link) {
            if channel.sending.as_ref().is_some_and(|sending| sending.id == session) {
                channel.renew_session();
            }
        }
    }

    /// Stops using the keys and nonces that another copy of this memory may use.
    pub(crate) fn end_sending(&mut self) {
        self.channels.iter_mut().for_each(|(_, channel)| channel.end_sending());
        self.repeatable.clear();
        self.last_session += SKIPPED_IDS;
    }
}

/// The handshake and the body in a [`PeerBody::Initiation`], if the owner of the key in it has made
/// it for this member and this route.
pub(crate) fn receive(
    keys: &mut Keys,
    entropy: &Entropy,
    route: &Route,
    initiation: &PeerBody<'_>,
) -> Option<(Responder, Vec<u8>)> {
    let PeerBody::Initiation { sender, message, session } = initiation else { return None };
    keys.with(*sender)?.receive(entropy, &prologue(route, session.as_ref()), message)
}

/// The prologue of an initiation: the versions of frames and of the handshake, and the names. For a
/// session it also has the cluster, the ids and the boots.
pub(crate) fn prologue(route: &Route, session: Option<&Route>) -> Vec<u8> {
    let mut bytes = b"kvorum members".to_vec();
    bytes.extend([frame::VERSION, noise::VERSION as u8]);
    for route in [route].into_iter().chain(session) {
        bytes.extend(route.encode_length_delimited_to_vec());
    }
    bytes
}
