//! The outputs that the host has not polled yet.

use std::collections::{BTreeMap, VecDeque};

use api::error::Error;
use api::frame::{CloseCode, Frame};
use api::identity::ClusterId;
use api::noise::{Entropy, OrderedSession, Session};
use api::session::ServerMessage;
use api::{Bytes, Message, Reason};

use crate::io::Output;

/// The reason why a connection ends.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) code: CloseCode,
    pub(crate) reason: Reason,
}

impl Refusal {
    pub(crate) fn new(code: CloseCode, reason: impl Into<Reason>) -> Self {
        Self { code, reason: reason.into() }
    }

    pub(crate) fn malformed(reason: impl Into<Reason>) -> Self {
        Self::new(CloseCode::Malformed, reason)
    }
}

/// The output queue, and the connections that its outputs close.
#[derive(Default)]
pub(crate) struct Outputs {
    queue: VecDeque<Output>,
    ended: Vec<u64>,
    /// The encrypted sessions with members, by connection.
    pub(crate) sessions: BTreeMap<u64, OrderedSession>,
    /// The nonce at which new sessions begin.
    first_nonce: u64,
}

impl Outputs {
    pub(crate) fn poll(&mut self) -> Option<Output> {
        self.queue.pop_front()
    }

    /// Connections that were closed since the last call.
    pub(crate) fn take_ended(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.ended)
    }

    /// Encrypts the protected frames of a connection from now on.
    pub(crate) fn begin_session(&mut self, conn: u64, session: Session) {
        let mut session = OrderedSession::new(session);
        *session.nonce_mut() = self.first_nonce;
        self.sessions.insert(conn, session);
    }

    /// Stops using the nonces that another copy of this memory may use. That copy may also get the
    /// proofs for the open challenges, and so the same keys for their sessions.
    pub(crate) fn skip_nonces(&mut self, entropy: &Entropy) {
        self.sessions.values_mut().for_each(|session| session.skip_nonces(entropy));
        self.first_nonce = entropy.number() >> 1;
    }

    pub(crate) fn send(&mut self, conn: u64, frame: &Frame<'_>) {
        let bytes = match self.sessions.get_mut(&conn) {
            Some(session) if OrderedSession::protects(frame) => session.seal(&frame.encode()),
            _ => frame.encode(),
        };
        self.send_encoded(conn, bytes.into());
    }

    /// Sends a frame on many connections. It is encoded once.
    pub(crate) fn send_all(&mut self, conns: impl Iterator<Item = u64>, frame: &Frame<'_>) {
        let bytes = Bytes::from(frame.encode());
        for conn in conns {
            self.send_encoded(conn, bytes.clone());
        }
    }

    pub(crate) fn send_encoded(&mut self, conn: u64, frame: Bytes) {
        self.queue.push_back(Output::Send { conn, frame });
    }

    /// Notifies a console that its session with a member is lost.
    pub(crate) fn session_lost(&mut self, console: u64, session: u64, error: Error) {
        let body = ServerMessage::Lost(error).encode_to_vec();
        self.send(console, &Frame::Server { session, body: &body });
    }

    /// Sends the reason, and then closes the connection.
    pub(crate) fn refuse(&mut self, conn: u64, refusal: Refusal) {
        let Refusal { code, reason: Reason { kind, text } } = refusal;
        self.send(conn, &Frame::Refused { code, reason: text.clone(), kind });
        self.close(conn, code, text);
    }

    pub(crate) fn close(&mut self, conn: u64, code: CloseCode, reason: String) {
        self.queue.push_back(Output::Close { conn, code, reason });
        self.ended.push(conn);
    }

    pub(crate) fn save(&mut self, name: &str, cluster: Option<ClusterId>) {
        self.queue.push_back(Output::SaveBinding { name: name.to_owned(), cluster });
    }
}
