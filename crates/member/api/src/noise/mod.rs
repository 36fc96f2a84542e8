//! `Noise_KK_25519_ChaChaPoly_SHA256`: the pattern KK of the
//! [Noise framework](https://noiseprotocol.org/noise.html), as the crate `snow` implements it. Both
//! sides know each other's static [key](crate::member_keys) beforehand.
//!
//! ```text
//!  initiator                         responder
//!  ├──initiation: e, es, ss────────────►│   its payload is authenticated, but can be replayed
//!  │◄─response:   e, ee, se─────────────┤
//!  ├──transport messages───────────────►│   under keys of this session alone: forward secrecy
//! ```
//!
//! The *prologue* is what both sides must agree on without sending it inside Noise. If it differs,
//! the initiation does not open.

mod ordered;
mod primitives;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use snow::{Builder, HandshakeState, StatelessTransportState};

pub use self::ordered::OrderedSession;
use self::primitives::Primitives;
use crate::member_keys::{KeyPair, PublicKey, digest};

/// The version of the handshake in [`Hello::handshake`](crate::frame::Hello::handshake).
pub const VERSION: u32 = 1;

const TAG_BYTES: usize = 16;

/// An ephemeral key and a tag.
const HANDSHAKE_OVERHEAD: usize = 32 + TAG_BYTES;

/// The largest message that Noise allows.
const MESSAGE_BYTES: usize = 65_535;

/// The host's source of secure random bytes. The core keeps none in memory, so that two machines
/// that resume from one memory snapshot do not draw the same ones.
#[derive(Clone)]
pub struct Entropy(Arc<dyn Fn() -> [u8; 32] + Send + Sync>);

impl Entropy {
    /// Wraps a function that asks the operating system or the browser at each call.
    pub fn new(draw: impl Fn() -> [u8; 32] + Send + Sync + 'static) -> Self {
        Self(Arc::new(draw))
    }

    /// A source that gives the same bytes for the same seed. It is only for tests.
    #[must_use]
    pub fn seeded(seed: u64) -> Self {
        let count = std::sync::atomic::AtomicU64::new(0);
        Self::new(move || {
            let count = count.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            digest(&[&seed.to_be_bytes(), &count.to_be_bytes()])
        })
    }

    /// Fresh bytes.
    #[must_use]
    pub fn bytes(&self) -> [u8; 32] {
        (self.0)()
    }

    /// A fresh number.
    #[must_use]
    pub fn number(&self) -> u64 {
        u64::from_be_bytes(self.bytes().as_chunks().0[0])
    }
}

impl fmt::Debug for Entropy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Entropy")
    }
}

/// The static keys of the two sides of a handshake.
#[derive(Clone)]
pub struct StaticKeys {
    own: KeyPair,
    remote: PublicKey,
    shared: [u8; 32],
}

impl StaticKeys {
    /// `None` if `remote` is a point of small order, which anybody could prove.
    #[must_use]
    pub fn new(own: &KeyPair, remote: PublicKey) -> Option<Self> {
        Some(Self { shared: own.shared(remote)?, own: own.clone(), remote })
    }

    /// The secret that the two static keys share.
    #[must_use]
    pub fn shared(&self) -> &[u8; 32] {
        &self.shared
    }

    /// Begins a handshake, and returns the initiation. `None` if the payload is too large.
    #[must_use]
    pub fn initiate(
        &self,
        entropy: &Entropy,
        prologue: &[u8],
        payload: &[u8],
    ) -> Option<(Initiator, Vec<u8>)> {
        let mut state = self.state(entropy, prologue, true)?;
        let initiation = write(&mut state, payload)?;
        Some((Initiator(state), initiation))
    }

    /// Reads an initiation, and returns its payload. `None` unless the remote side has made it for
    /// this side and this prologue.
    #[must_use]
    pub fn receive(
        &self,
        entropy: &Entropy,
        prologue: &[u8],
        initiation: &[u8],
    ) -> Option<(Responder, Vec<u8>)> {
        let mut state = self.state(entropy, prologue, false)?;
        let payload = read(&mut state, initiation)?;
        Some((Responder(state), payload))
    }

    fn state(
        &self,
        entropy: &Entropy,
        prologue: &[u8],
        initiates: bool,
    ) -> Option<Box<HandshakeState>> {
        let private = self.own.private();
        let primitives = Primitives { keys: self.clone(), entropy: entropy.clone() };
        let builder = Builder::with_resolver(primitives::protocol(), Box::new(primitives));
        let builder = builder.local_private_key(&private).ok()?;
        let builder = builder.remote_public_key(&self.remote.0).ok()?.prologue(prologue).ok()?;
        let state = if initiates { builder.build_initiator() } else { builder.build_responder() };
        state.ok().map(Box::new)
    }
}

/// A handshake that waits for its response.
pub struct Initiator(Box<HandshakeState>);

impl Initiator {
    /// Completes the handshake, and returns the payload of the response.
    ///
    /// # Errors
    /// Returns the unchanged handshake if the response is not authentic, so that a stranger cannot
    /// use it up.
    pub fn finish(mut self, response: &[u8]) -> Result<(Session, Vec<u8>), Self> {
        let Some(payload) = read(&mut self.0, response) else { return Err(self) };
        Ok((Session::of(*self.0), payload))
    }
}

/// A handshake whose initiation was authentic.
pub struct Responder(Box<HandshakeState>);

impl Responder {
    /// Completes the handshake, and returns the response.
    #[must_use]
    pub fn respond(mut self, payload: &[u8]) -> Option<(Session, Vec<u8>)> {
        let response = write(&mut self.0, payload)?;
        Some((Session::of(*self.0), response))
    }
}

fn write(state: &mut HandshakeState, payload: &[u8]) -> Option<Vec<u8>> {
    let mut message = vec![0; payload.len() + HANDSHAKE_OVERHEAD];
    state.write_message(payload, &mut message).ok().map(|_| message)
}

fn read(state: &mut HandshakeState, message: &[u8]) -> Option<Vec<u8>> {
    let mut payload = vec![0; message.len().checked_sub(HANDSHAKE_OVERHEAD)?];
    state.read_message(message, &mut payload).ok().map(|_| payload)
}

/// The keys of a completed handshake. Nonces travel beside the messages, which may be lost or
/// reordered, so the caller has to detect replays.
#[derive(Clone)]
pub struct Session(Arc<StatelessTransportState>);

impl Session {
    fn of(state: HandshakeState) -> Self {
        let transport = state.into_stateless_transport_mode();
        Self(Arc::new(transport.expect("KK is complete after its second message")))
    }

    /// Encrypts bytes of any length, and authenticates them with `context`. Each 64 KiB are one
    /// message of Noise, and take the next `nonce`.
    pub fn seal(&self, nonce: &mut u64, context: &[u8], plain: &[u8]) -> Vec<u8> {
        let count = plain.len().div_ceil(MESSAGE_BYTES - TAG_BYTES).max(1);
        let mut sealed = vec![0; plain.len() + count * TAG_BYTES];
        let associated = associated(*nonce, sealed.len(), context);
        let mut parts = plain.chunks(MESSAGE_BYTES - TAG_BYTES);
        for message in sealed.chunks_mut(MESSAGE_BYTES) {
            let part = parts.next().unwrap_or_default();
            self.0
                .write_message_with_additional_data(*nonce, &associated, part, message)
                .expect("the message fits, and nonces begin below 2^63");
            *nonce += 1;
        }
        sealed
    }

    /// The reverse of [`Self::seal`] on the other side, given the first nonce.
    #[must_use]
    pub fn open(&self, nonce: u64, context: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        let associated = associated(nonce, sealed.len(), context);
        let mut plain = vec![0; sealed.len()];
        let mut length = 0;
        for (index, message) in (0..).zip(sealed.chunks(MESSAGE_BYTES)) {
            let nonce = nonce.checked_add(index)?;
            let rest = &mut plain[length..];
            let read = self.0.read_message_with_additional_data(nonce, &associated, message, rest);
            length += read.ok()?;
        }
        plain.truncate(length);
        (!sealed.is_empty()).then_some(plain)
    }
}

/// The associated data of all messages of one [`Session::seal`]. With the first nonce and the total
/// length in it, no message can be cut off or moved.
fn associated(nonce: u64, length: usize, context: &[u8]) -> Vec<u8> {
    [&nonce.to_be_bytes(), &(length as u64).to_be_bytes(), context].concat()
}
