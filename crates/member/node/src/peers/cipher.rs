//! Encrypts the frames that members of a private cluster exchange through relays. A relay's
//! operator can neither read nor forge them. A replayed frame is detected by the counter in its
//! route (its plaintext header), or during a handshake by its stale challenge.
//!
//! ```text
//!  0        24                              -16
//! ┌────────┬──────────────────────────────┬─────┐
//! │ nonce  │ PeerBody, XChaCha20          │ tag │   Poly1305, also over the route
//! └────────┴──────────────────────────────┴─────┘
//! ```
//!
//! The key of a cluster never changes, and invitation links contain it. Whoever has seen such a
//! link is only kept out by the [keys of the members](crate::identity::private_key).

use api::Message as _;
use api::frame::{Frame, Route};
use api::member_keys::digest;
use chacha20poly1305::aead::{Aead as _, KeyInit as _, Payload};
use chacha20poly1305::{Key, XChaCha20Poly1305, XNonce};
use sha2::{Digest as _, Sha256};

const NONCE_BYTES: usize = 24;

/// The cipher of one private cluster.
#[derive(Clone)]
pub struct Cipher {
    aead: XChaCha20Poly1305,
    /// The secret from which nonces are derived.
    salt: [u8; 32],
}

impl Cipher {
    /// The cipher of the cluster with this key.
    #[must_use]
    pub fn new(key: u128) -> Self {
        let derive = |purpose: &[u8]| -> [u8; 32] {
            Sha256::new().chain_update(purpose).chain_update(key.to_be_bytes()).finalize().into()
        };
        let aead = XChaCha20Poly1305::new(&Key::from(derive(b"kvorum frames 1")));
        Self { aead, salt: derive(b"kvorum nonces 1") }
    }

    /// Encrypts a body, and encodes it as a frame.
    pub(crate) fn seal(&self, route: Route, body: &[u8]) -> Vec<u8> {
        let aad = route.encode_to_vec();
        let nonce = self.nonce(&aad, body);
        let sealed = self.aead.encrypt(&XNonce::from(nonce), Payload { msg: body, aad: &aad });
        let sealed = sealed.expect("a frame is far smaller than 256 GiB");
        Frame::Sealed { route, body: &[&nonce, &*sealed].concat() }.encode()
    }

    /// Decrypts the body of a frame; `None` if it fails authentication.
    #[must_use]
    pub fn open(&self, route: &Route, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        let payload = Payload { msg: sealed, aad: &route.encode_to_vec() };
        self.aead.decrypt(&XNonce::from(*nonce), payload).ok()
    }

    /// Derives a nonce from the route and the body, so that two different frames never share one.
    fn nonce(&self, aad: &[u8], body: &[u8]) -> [u8; NONCE_BYTES] {
        let hash = digest(&[&self.salt, aad, body]);
        *hash.first_chunk().expect("a hash is longer than a nonce")
    }
}

#[cfg(test)]
mod tests {
    use api::identity::{Boot, ClusterId, RaftId};

    use super::*;

    fn route(counter: u64) -> Route {
        let boot = Boot { counter: 1, nonce: 9 };
        let cluster = ClusterId(7);
        let from = RaftId(1);
        let to = RaftId(2);
        Route::Members { cluster, from, from_boot: boot, to, to_boot: boot, counter }
    }

    fn sealed(cipher: &Cipher, route: Route, body: &[u8]) -> Vec<u8> {
        let frame = cipher.seal(route, body);
        let Ok(Frame::Sealed { body, .. }) = Frame::decode(&frame) else { panic!("not sealed") };
        body.to_vec()
    }

    #[test]
    fn only_members_can_read_or_change_a_frame() {
        let cipher = Cipher::new(5);
        let names = Route::Names { from: "1".into(), to: "2".into() };
        for route in [route(1), names] {
            let body = sealed(&cipher, route.clone(), b"secret");
            assert!(!body.windows(6).any(|part| part == b"secret"));
            assert_eq!(cipher.open(&route, &body).as_deref(), Some(&b"secret"[..]));
            assert_eq!(Cipher::new(6).open(&route, &body), None, "another key");
            assert_eq!(cipher.open(&self::route(2), &body), None, "another route");
            for index in 0..body.len() {
                let mut changed = body.clone();
                changed[index] ^= 1;
                assert_eq!(cipher.open(&route, &changed), None, "byte {index}");
                assert_eq!(cipher.open(&route, &body[..index]), None, "cut at {index}");
            }
        }
    }

    #[test]
    fn no_two_frames_share_a_nonce() {
        let cipher = Cipher::new(5);
        let nonce =
            |route: Route, body: &[u8]| sealed(&cipher, route, body)[..NONCE_BYTES].to_vec();
        assert_ne!(nonce(route(1), b"a"), nonce(route(2), b"a"));
        assert_ne!(nonce(route(1), b"a"), nonce(route(1), b"b"));
        let names = || Route::Names { from: "1".into(), to: "2".into() };
        assert_ne!(nonce(names(), b"a"), nonce(names(), b"b"));
    }
}
