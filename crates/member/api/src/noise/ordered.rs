//! The session between a member and a relay. It protects the requests of the relay's clients, their
//! answers and the roster. So another relay that passes the handshake on gains nothing by it.
//!
//! ```text
//!  member                          relay
//!  │◄─Challenge{initiation}──────────┤
//!  ├──Proof{response}───────────────►│
//!  │◄─Encrypted{Client}──────────────┤
//!  ├──Encrypted{Server, Roster …}───►│
//! ```

use super::{Entropy, Session};
use crate::frame::{self, Frame};

/// A session on a link that loses and reorders nothing. Each frame opens only at its position.
pub struct OrderedSession {
    session: Session,
    nonce: u64,
    sent: u64,
    received: u64,
}

impl OrderedSession {
    /// The bit that is set in each challenge. Without it, a member of release 0.5.0 answers with a
    /// proof that no gate takes, and so cannot be told why it is refused.
    pub const CHALLENGE_BIT: u64 = 1 << 63;

    /// The most bytes that encryption adds to a frame.
    pub const OVERHEAD_BYTES: usize = 8 * 1024;

    /// The prologue of the handshake for a relay's challenge.
    #[must_use]
    pub fn prologue(challenge: u64) -> Vec<u8> {
        let versions = [frame::VERSION, super::VERSION as u8];
        [&b"kvorum relay"[..], &versions, &challenge.to_be_bytes()].concat()
    }

    /// Whether a frame may only travel encrypted on a link that has a session.
    #[must_use]
    pub fn protects(frame: &Frame<'_>) -> bool {
        use Frame::{Client, Piece, Roster, Server};
        matches!(frame, Client { .. } | Server { .. } | Piece { .. } | Roster(_))
    }

    /// A session in which no frame has been sent yet.
    #[must_use]
    pub fn new(session: Session) -> Self {
        Self { session, nonce: 0, sent: 0, received: 0 }
    }

    /// Encrypts an encoded frame, and returns a [`Frame::Encrypted`].
    pub fn seal(&mut self, frame: &[u8]) -> Vec<u8> {
        self.sent += 1;
        let nonce = self.nonce;
        let sealed = self.session.seal(&mut self.nonce, &self.sent.to_be_bytes(), frame);
        Frame::Encrypted { nonce, sealed: &sealed }.encode()
    }

    /// The encoded frame in a [`Frame::Encrypted`], if that is the other side's next one.
    pub fn open(&mut self, nonce: u64, sealed: &[u8]) -> Option<Vec<u8>> {
        let frame = self.session.open(nonce, &(self.received + 1).to_be_bytes(), sealed)?;
        self.received += 1;
        Some(frame)
    }

    /// The next nonce. A relay that has resumed sets it, and so does a simulated memory snapshot.
    pub fn nonce_mut(&mut self) -> &mut u64 {
        &mut self.nonce
    }

    /// Continues at a random nonce, because another machine may have resumed from the same memory.
    /// A new session would end the sessions of all clients on the link.
    pub fn skip_nonces(&mut self, entropy: &Entropy) {
        self.nonce = entropy.number() >> 1;
    }
}
