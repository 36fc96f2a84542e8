//! The private key of this member's directory, and the frames that it authenticates.
//!
//! Two members derive a key for each direction from the secret that their [keys](api::member_keys)
//! share. A frame that opens with it was made by the other member, for this route. Through a relay
//! the body is encrypted, because anybody can register there under a member's name. A replayed
//! frame is detected by the counter in its route, or during a handshake by its stale boot or
//! challenge.

use std::borrow::Cow;

use api::Message as _;
use api::frame::{PeerBody, Route};
use api::member_keys::{KeyPair, PublicKey, digest};
use bytes::Bytes;
use chacha20poly1305::aead::{Aead as _, KeyInit as _, Payload};
use chacha20poly1305::{Key, XChaCha20Poly1305, XNonce};
use litemap::LiteMap;
use wal::Record;

use crate::config::{Config, StartError};
use crate::local::slot;
use crate::peers::summary;

const NONCE_BYTES: usize = 24;

/// The number of peers whose ciphers are kept. Strangers can present any number of keys.
const MAX_CIPHERS: usize = 4 * api::limits::MEMBERS;

/// The ciphers between this member and one peer.
#[derive(Clone)]
struct Ciphers {
    sending: XChaCha20Poly1305,
    receiving: XChaCha20Poly1305,
}

/// This directory's keys in one boot (one run of a member).
#[derive(Clone)]
pub(crate) struct Keys {
    pair: KeyPair,
    ciphers: LiteMap<PublicKey, Ciphers>,
    /// A secret of this boot, so that neither another boot nor a copy repeats a nonce.
    salt: [u8; 32],
    /// The number of frames that this boot has sealed for members.
    sealed: u64,
}

impl Keys {
    /// Reads the key in a directory. If there is none, makes one, with the record that must be
    /// durable before it is used.
    pub(crate) fn open(
        config: &Config,
        slots: &LiteMap<u8, Bytes>,
    ) -> Result<(Self, Option<Record>), StartError> {
        let boot = [config.name.as_bytes(), &config.nonce.to_be_bytes()].concat();
        let secret = config.logins.secret;
        let (pair, record) = match slots.get(&slot::PRIVATE_KEY) {
            Some(bytes) => {
                let private = <[u8; 32]>::try_from(&**bytes);
                let corrupt = |_| StartError::Corrupt("its private key cannot be read".into());
                (KeyPair::new(private.map_err(corrupt)?), None)
            }
            None => {
                let pair = KeyPair::derive(secret, &boot);
                let record = slot::record(slot::PRIVATE_KEY, pair.private().to_vec());
                (pair, Some(record))
            }
        };
        Ok((Self::new(pair, digest(&[b"kvorum nonces 2", &secret.to_be_bytes(), &boot])), record))
    }

    pub(crate) fn new(pair: KeyPair, salt: [u8; 32]) -> Self {
        Self { pair, ciphers: LiteMap::new(), salt, sealed: 0 }
    }

    pub(crate) fn pair(&self) -> &KeyPair {
        &self.pair
    }

    /// Encodes a body as a [`PeerBody::Keyed`] for the owner of the key `to`. `None` if that key is
    /// not valid.
    pub(crate) fn seal(
        &mut self,
        to: PublicKey,
        route: &Route,
        body: &PeerBody<'_>,
        encrypts: bool,
    ) -> Option<Vec<u8>> {
        let kind = if encrypts { summary::kind_of(body) as u64 } else { 0 };
        self.seal_bytes(to, route, &body.encode(), encrypts.then_some(kind))
    }

    /// Like [`Self::seal`], for an encoded body. It is encrypted if its kind is given.
    pub(crate) fn seal_bytes(
        &mut self,
        to: PublicKey,
        route: &Route,
        body: &[u8],
        kind: Option<u64>,
    ) -> Option<Vec<u8>> {
        let (plain, msg) = if kind.is_some() { (&[][..], body) } else { (body, &[][..]) };
        let aad = associated(route, plain);
        let is_named = matches!(route, Route::Names { .. });
        // A repeated hello is the same frame again, so that only one of them waits for the disk.
        let mut nonce = if is_named { digest(&[&self.salt, &aad, msg]) } else { self.salt };
        if !is_named {
            self.sealed += 1;
            nonce[16..NONCE_BYTES].copy_from_slice(&self.sealed.to_be_bytes());
        }
        let nonce: [u8; NONCE_BYTES] = *nonce.first_chunk()?;
        let sender = is_named.then(|| self.pair.public());
        let sending = &self.ciphers(to)?.sending;
        let sealed = &sending.encrypt(&XNonce::from(nonce), Payload { msg, aad: &aad }).ok()?;
        let kind = kind.unwrap_or(0);
        Some(PeerBody::Keyed { sender, nonce: &nonce, plain, sealed, kind }.encode())
    }

    /// The body in a [`PeerBody::Keyed`], if the owner of the key `from` has sealed it for this
    /// member and this route.
    pub(crate) fn unseal<'a>(
        &mut self,
        from: PublicKey,
        route: &Route,
        keyed: &PeerBody<'a>,
    ) -> Option<Cow<'a, [u8]>> {
        let &PeerBody::Keyed { nonce, plain, sealed, .. } = keyed else { return None };
        let nonce = XNonce::from(<[u8; NONCE_BYTES]>::try_from(nonce).ok()?);
        let payload = Payload { msg: sealed, aad: &associated(route, plain) };
        let decrypted = self.ciphers(from)?.receiving.decrypt(&nonce, payload).ok()?;
        Some(if decrypted.is_empty() { plain.into() } else { decrypted.into() })
    }

    fn ciphers(&mut self, peer: PublicKey) -> Option<&Ciphers> {
        if !self.ciphers.contains_key(&peer) {
            let (shared, me) = (self.pair.shared(peer)?, self.pair.public());
            let cipher = |from: PublicKey, to: PublicKey| {
                let key = digest(&[b"kvorum member frames 1", &shared, &from.0, &to.0]);
                XChaCha20Poly1305::new(&Key::from(key))
            };
            if self.ciphers.len() >= MAX_CIPHERS {
                self.ciphers.clear();
            }
            let ciphers = Ciphers { sending: cipher(me, peer), receiving: cipher(peer, me) };
            self.ciphers.insert(peer, ciphers);
        }
        self.ciphers.get(&peer)
    }
}

/// The bytes that a tag covers without encrypting them.
fn associated(route: &Route, plain: &[u8]) -> Vec<u8> {
    let mut bytes = route.encode_length_delimited_to_vec();
    bytes.extend_from_slice(plain);
    bytes
}

#[cfg(test)]
mod tests {
    use api::identity::{Boot, ClusterId, RaftId};

    use super::*;

    fn keys(owner: &str) -> Keys {
        Keys::new(KeyPair::derive(1, owner.as_bytes()), digest(&[owner.as_bytes()]))
    }

    fn route(counter: u64) -> Route {
        let boot = Boot { counter: 1, nonce: 9 };
        let (cluster, from, to) = (ClusterId(7), RaftId(1), RaftId(2));
        Route::Members { cluster, from, from_boot: boot, to, to_boot: boot, counter }
    }

    fn unseal(keys: &mut Keys, from: PublicKey, route: &Route, frame: &[u8]) -> Option<Vec<u8>> {
        Some(keys.unseal(from, route, &PeerBody::decode(frame).ok()?)?.into_owned())
    }

    #[test]
    fn a_frame_opens_only_unchanged_for_its_receiver_sender_and_route() {
        let (mut a, mut b, mut c) = (keys("a"), keys("b"), keys("c"));
        let [of_a, of_b, of_c] = [&a, &b, &c].map(|keys| keys.pair().public());
        let body = PeerBody::Answered { answer: b"secret" };
        for encrypts in [false, true] {
            let frame = a.seal(of_b, &route(1), &body, encrypts).expect("seal the body");
            assert_eq!(frame.windows(6).any(|part| part == b"secret"), !encrypts);
            assert_eq!(unseal(&mut b, of_a, &route(1), &frame), Some(body.encode()));
            assert_eq!(unseal(&mut b, of_a, &route(2), &frame), None, "another route");
            assert_eq!(unseal(&mut b, of_c, &route(1), &frame), None, "another sender");
            assert_eq!(unseal(&mut c, of_a, &route(1), &frame), None, "another receiver");
            assert_eq!(unseal(&mut a, of_b, &route(1), &frame), None, "sent back");
            for index in 0..frame.len() {
                let mut changed = frame.clone();
                changed[index] ^= 1;
                let opened = unseal(&mut b, of_a, &route(1), &changed);
                assert!(opened.is_none_or(|opened| opened == body.encode()), "byte {index}");
            }
        }
    }

    #[test]
    fn no_two_frames_share_a_nonce_even_if_a_counter_is_repeated() {
        let (mut a, to) = (keys("a"), keys("b").pair().public());
        let names = Route::Names { from: "a".into(), to: "b".into() };
        let mut nonce = |route: &Route, answer| {
            let frame = a.seal(to, route, &PeerBody::Answered { answer }, true).expect("seal");
            let Ok(PeerBody::Keyed { nonce, .. }) = PeerBody::decode(&frame) else { panic!() };
            nonce.to_vec()
        };
        assert_ne!(nonce(&route(1), b"x"), nonce(&route(1), b"y"));
        assert_ne!(nonce(&names, b"x"), nonce(&names, b"y"));
    }
}
