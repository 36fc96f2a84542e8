//! The sessions of [Noise](api::noise) with one boot of a peer, on one link. Each member sends in a
//! session that it has initiated, and receives in the peer's.
//!
//! ```text
//!  A                                     B
//!  ├──Initiation{session 1, hello}──────►│   the first hello after the introductions
//!  │◄─SessionResponse{1}─────────────────┤   until then, A's frames wait
//!  ├──Transport{1, …}───────────────────►│
//!  │◄─UnknownSession{1}──────────────────┤   B has lost the session, with its link to the relay
//!  ├──Initiation{session 2}─────────────►│
//! ```
//!
//! There is no timer: the next frame that lacks a session repeats a handshake that was lost.
//! Anybody can ask for a new session, so the old one is used until the new one is ready.

use std::collections::VecDeque;

use api::Message as _;
use api::frame::{PeerBody, Route};
use api::noise::{Entropy, Initiator, Responder, Session};

use crate::clock::Time;

/// The minimum time between two handshakes of a channel.
const RETRY_MS: u64 = 300;

/// That time once this many handshakes have no response. Each costs the peer key agreements, so
/// quick retries would keep an overloaded one from ever answering in time.
const BACKOFF_MS: u64 = 1200;
const QUICK_HANDSHAKES: usize = 3;

/// The number of handshakes that may wait for their response, and of sessions for receiving. More
/// than one are needed if a round trip takes longer than [`RETRY_MS`].
const MAX_HANDSHAKES: usize = 8;

/// The number and the bytes of the frames that may wait for a session. Further ones are lost.
const MAX_WAITING_FRAMES: usize = 256 + MAX_WAITING_BYTES / api::limits::FRAGMENT_BYTES;
const MAX_WAITING_BYTES: usize = api::limits::FRAME_BYTES;

/// A frame that is not encrypted yet.
pub(crate) struct PlainFrame {
    pub(crate) route: Route,
    pub(crate) body: Vec<u8>,
    /// The [kind](api::report::MessageKind) of the body, if a page may show it.
    pub(crate) kind: u64,
}

/// The session in which this member sends.
#[derive(Clone)]
pub(crate) struct Sending {
    pub(crate) id: u64,
    pub(crate) session: Session,
    nonce: u64,
}

impl Sending {
    pub(crate) fn skip_nonces(&mut self, entropy: &Entropy) {
        self.nonce = entropy.number() >> 1;
    }

    /// Encodes a frame's body as a [`PeerBody::Transport`].
    pub(crate) fn seal(&mut self, frame: &PlainFrame) -> Vec<u8> {
        let nonce = self.nonce;
        let context = frame.route.encode_to_vec();
        let sealed = &self.session.seal(&mut self.nonce, &context, &frame.body);
        PeerBody::Transport { session: self.id, nonce, sealed, kind: frame.kind }.encode()
    }
}

#[derive(Default)]
pub(crate) struct Channel {
    pub(crate) sending: Option<Sending>,
    /// Whether the peer may have lost the session in `sending`.
    needs_renewal: bool,
    /// The handshakes that wait for their response, by the ids of their sessions.
    initiated: VecDeque<(u64, Initiator)>,
    initiated_at: Option<Time>,
    /// The nonce at which the session of such a handshake begins.
    first_nonce: u64,
    waiting: Vec<PlainFrame>,
    /// The peer's sessions, by growing id.
    pub(crate) receiving: Vec<(u64, Session)>,
}

impl Channel {
    /// Whether to begin a handshake with the next frame.
    pub(crate) fn needs_handshake(&self, now: Time) -> bool {
        let pause = if self.initiated.len() < QUICK_HANDSHAKES { RETRY_MS } else { BACKOFF_MS };
        (self.sending.is_none() || self.needs_renewal)
            && self.initiated_at.is_none_or(|at| at + pause <= now)
    }

    pub(crate) fn add_initiated(&mut self, id: u64, handshake: Initiator, now: Time) {
        if self.initiated.len() >= MAX_HANDSHAKES {
            self.initiated.pop_front();
        }
        self.initiated.push_back((id, handshake));
        self.initiated_at = Some(now);
    }

    /// Lets the sessions of the waiting handshakes begin at a random nonce. Another copy of this
    /// memory may get the same responses, and so the same keys.
    pub(crate) fn skip_first_nonces(&mut self, entropy: &Entropy) {
        if !self.initiated.is_empty() {
            self.first_nonce = entropy.number() >> 1;
        }
    }

    /// Takes the response to a handshake, and returns the frames that have waited for it.
    pub(crate) fn finish(&mut self, id: u64, response: &[u8]) -> Vec<PlainFrame> {
        let Some(index) = self.initiated.iter().position(|(own, _)| *own == id) else {
            return Vec::new();
        };
        match self.initiated.remove(index).map(|(_, handshake)| handshake.finish(response)) {
            Some(Ok((session, _))) => {
                self.initiated.drain(..index);
                (self.sending, self.needs_renewal) =
                    (Some(Sending { id, session, nonce: self.first_nonce }), false);
                return std::mem::take(&mut self.waiting);
            }
            Some(Err(handshake)) => self.initiated.insert(index, (id, handshake)),
            None => {}
        }
        Vec::new()
    }

    /// Keeps a frame until there is a session, if there is space.
    pub(crate) fn wait(&mut self, frame: PlainFrame) {
        let bytes: usize = self.waiting.iter().map(|frame| frame.body.len()).sum();
        if self.waiting.len() < MAX_WAITING_FRAMES && bytes < MAX_WAITING_BYTES {
            self.waiting.push(frame);
        }
    }

    /// Asks for a new session, because the peer may have lost the present one.
    pub(crate) fn renew_session(&mut self) {
        self.needs_renewal = true;
    }

    /// Forgets all that this member has initiated. The next frame begins a handshake.
    pub(crate) fn end_sending(&mut self) {
        (self.sending, self.initiated_at) = (None, None);
        self.initiated.clear();
    }

    /// Completes a handshake of the peer, and returns the response. A replayed or overtaken
    /// initiation gets none.
    pub(crate) fn respond(&mut self, id: u64, handshake: Responder) -> Option<Vec<u8>> {
        if self.receiving.last().is_some_and(|(newest, _)| *newest >= id) {
            return None;
        }
        let (session, message) = handshake.respond(&[])?;
        if self.receiving.len() >= MAX_HANDSHAKES {
            // The oldest session is the one that the peer has used last.
            self.receiving.remove(1);
        }
        self.receiving.push((id, session));
        Some(PeerBody::SessionResponse { session: id, message: &message }.encode())
    }

    /// The body in a [`PeerBody::Transport`], if it is authentic. The peer's older sessions end.
    pub(crate) fn open(&mut self, route: &Route, transport: &PeerBody<'_>) -> Option<Vec<u8>> {
        let &PeerBody::Transport { session, nonce, sealed, .. } = transport else { return None };
        let index = self.receiving.iter().position(|(id, _)| *id == session)?;
        let body = self.receiving[index].1.open(nonce, &route.encode_to_vec(), sealed)?;
        self.receiving.drain(..index);
        Some(body)
    }
}
