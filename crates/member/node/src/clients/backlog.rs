//! Queues the answers for clients behind a link. A large answer is split into pieces, and each turn
//! (one round of the node's work) sends a megabyte unless the link's send queue is full. So raft's
//! messages never wait long behind an answer. Besides the watch events of one turn, each link
//! buffers at most one large answer.
//!
//! ```text
//!  large answer ──► pieces ──► some per turn, while the link is not full ──► host
//!  small answer to another session ───────────────────────────────────────►
//! ```

use std::collections::VecDeque;

use api::Message;
use api::frame::Frame;
use api::session::ServerMessage;
use litemap::LiteMap;

use crate::clients::caller::Origin;
use crate::host::config::LinkId;
use crate::host::io::Output;

/// The bytes that one turn may send to each [`Origin`]: a link, or the clients in this process.
const TURN_BYTES: usize = api::limits::PIECE_BYTES;

/// The size of a piece. On a slow line, one must arrive before the link counts as idle.
const PIECE_BYTES: usize = 2 * api::limits::FRAGMENT_BYTES;

/// The frames that wait to be sent to clients.
#[derive(Default)]
pub(crate) struct Backlog {
    /// Links whose queue at the host is full. No large answers are sent there.
    full: LiteMap<LinkId, ()>,
    /// Bytes sent in this turn.
    sent: LiteMap<Origin, usize>,
    /// Queued frames, each with its session. Invariant: no link has an empty queue.
    waiting: LiteMap<LinkId, VecDeque<(u64, Vec<u8>)>>,
}

impl Backlog {
    /// Records whether the host's queue for a link is full.
    pub(crate) fn set_link_full(&mut self, link: LinkId, full: bool) {
        match full {
            true => self.full.insert(link, ()),
            false => self.full.remove(&link),
        };
    }

    pub(crate) fn is_link_full(&self, origin: Origin) -> bool {
        matches!(origin, Origin::Link(link) if self.full.contains_key(&link))
    }

    /// Whether the next turn can send waiting frames.
    pub(crate) fn is_due(&self) -> bool {
        self.waiting.keys().any(|link| !self.full.contains_key(link))
    }

    /// Whether clients of this origin may be sent one more answer in this turn, of any size.
    pub(crate) fn accepts(&self, origin: Origin) -> bool {
        let is_queued = matches!(origin, Origin::Link(link) if self.waiting.contains_key(&link));
        let sent = self.sent.get(&origin).copied().unwrap_or(0);
        !self.is_link_full(origin) && !is_queued && sent < TURN_BYTES
    }

    /// Sends a message to a client in the host's own process. Such a client accepts any size.
    pub(crate) fn reply(&mut self, session: u64, message: ServerMessage) -> Output {
        // Count only responses: `Watchers::step` already limits the watch events of a turn.
        if let ServerMessage::Response(answer) = &message {
            self.count(Origin::Host, answer.encoded_len());
        }
        Output::Reply { session, message }
    }

    /// Queues a message for a link. Returns the frames that can be sent at once.
    pub(crate) fn send(&mut self, link: LinkId, session: u64, body: Vec<u8>) -> Vec<Output> {
        let queue = self.waiting.get(&link);
        let session_has_queue =
            queue.is_some_and(|queue| queue.iter().any(|(other, _)| *other == session));
        if body.len() <= TURN_BYTES && !session_has_queue {
            self.count(Origin::Link(link), body.len());
            return frames(session, &body).map(|frame| Output::Send { link, frame }).collect();
        }
        let frames = frames(session, &body).map(|frame| (session, frame));
        self.waiting.entry(link).or_default().extend(frames);
        self.release_link(link)
    }

    /// Begins a new turn, and resets the budgets. Returns the frames that can be sent now.
    pub(crate) fn release(&mut self) -> Vec<Output> {
        self.sent.clear();
        let links: Vec<LinkId> = self.waiting.keys().copied().collect();
        links.into_iter().flat_map(|link| self.release_link(link)).collect()
    }

    fn release_link(&mut self, link: LinkId) -> Vec<Output> {
        let mut out = Vec::new();
        while !self.full.contains_key(&link)
            && self.sent.get(&Origin::Link(link)).is_none_or(|sent| *sent < TURN_BYTES)
            && let Some(frame) = self.next(link)
        {
            self.count(Origin::Link(link), frame.len());
            out.push(Output::Send { link, frame });
        }
        out
    }

    fn next(&mut self, link: LinkId) -> Option<Vec<u8>> {
        let queue = self.waiting.get_mut(&link)?;
        let next = queue.pop_front();
        debug_assert!(next.is_some(), "a link has an empty queue");
        if queue.is_empty() {
            self.waiting.remove(&link);
        }
        next.map(|(_, frame)| frame)
    }

    fn count(&mut self, origin: Origin, bytes: usize) {
        *self.sent.entry(origin).or_default() += bytes;
    }

    /// Drops the frames of a session that has ended.
    pub(crate) fn end(&mut self, origin: Origin, session: u64) {
        debug_assert!(self.waiting.values().all(|queue| !queue.is_empty()));
        let Origin::Link(link) = origin else { return };
        let Some(queue) = self.waiting.get_mut(&link) else { return };
        queue.retain(|(other, _)| *other != session);
        if queue.is_empty() {
            self.waiting.remove(&link);
        }
    }

    /// Drops the frames of a link that has closed.
    pub(crate) fn end_link(&mut self, link: LinkId) {
        self.full.remove(&link);
        self.waiting.remove(&link);
    }
}

pub(crate) fn server_frame(session: u64, body: &[u8]) -> Vec<u8> {
    Frame::Server { session, body }.encode()
}

/// Encodes a message as one frame, or as several pieces if it is large.
fn frames(session: u64, body: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let count = body.len().div_ceil(PIECE_BYTES);
    let fits = body.len() <= PIECE_BYTES;
    body.chunks(PIECE_BYTES).enumerate().map(move |(index, piece)| match fits {
        true => server_frame(session, piece),
        false => Frame::Piece { session, last: index + 1 == count, body: piece }.encode(),
    })
}

#[cfg(test)]
mod tests {
    use api::kv::{KeyValue, RangeResponse};
    use api::session::{Answer, Response};

    use super::*;

    const LINK: Origin = Origin::Link(7);
    const TURN: [(u64, usize, bool); 16] = [(1, PIECE_BYTES, false); 16];

    /// Summarizes outputs: session, bytes of the message, and whether it is complete.
    fn show(outputs: &[Output]) -> Vec<(u64, usize, bool)> {
        let frame = |output: &Output| match output {
            Output::Send { link: 7, frame } => match Frame::decode(frame) {
                Ok(Frame::Server { session, body }) => (session, body.len(), true),
                Ok(Frame::Piece { session, last, body }) => (session, body.len(), last),
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        };
        outputs.iter().map(frame).collect()
    }

    #[test]
    fn a_large_answer_is_sent_piece_by_piece() {
        let mut backlog = Backlog::default();
        let out = backlog.send(7, 1, vec![0; 2 * TURN_BYTES + 5]);
        assert_eq!(show(&out), TURN);
        assert!(!backlog.accepts(LINK) && backlog.accepts(Origin::Link(8)));
        // A message of another session overtakes the large answer; one of the same session does
        // not.
        assert_eq!(show(&backlog.send(7, 2, vec![0; 3])), [(2, 3, true)]);
        assert_eq!(show(&backlog.send(7, 1, vec![0; 4])), []);
        assert_eq!(show(&backlog.release()), TURN);
        assert_eq!(show(&backlog.release()), [(1, 5, true), (1, 4, true)]);
        assert!(backlog.release().is_empty() && backlog.accepts(LINK));
    }

    #[test]
    fn a_full_link_gets_nothing() {
        let mut backlog = Backlog::default();
        backlog.set_link_full(7, true);
        assert_eq!(show(&backlog.send(7, 1, vec![0; TURN_BYTES + 1])), []);
        assert_eq!(show(&backlog.send(7, 2, vec![0; PIECE_BYTES])), [(2, PIECE_BYTES, true)]);
        assert!(backlog.release().is_empty() && !backlog.accepts(LINK));
        backlog.set_link_full(7, false);
        assert_eq!(show(&backlog.release()), TURN);
        backlog.end(LINK, 1);
        assert!(backlog.release().is_empty() && backlog.accepts(LINK));
    }

    #[test]
    fn the_bytes_of_a_turn_are_limited() {
        let mut backlog = Backlog::default();
        backlog.send(7, 1, vec![0; TURN_BYTES - 1]);
        assert!(backlog.accepts(LINK));
        backlog.send(7, 2, vec![0; 1]);
        assert!(!backlog.accepts(LINK));

        let kv = |bytes: usize| KeyValue { value: vec![0; bytes].into(), ..KeyValue::default() };
        let mut reply = |bytes| {
            let range = RangeResponse { kvs: vec![kv(bytes)], ..RangeResponse::default() };
            let answer = Answer { id: 1, result: Ok(Response::Range(range)) };
            let _ = backlog.reply(1, ServerMessage::Response(answer));
            backlog.accepts(Origin::Host)
        };
        assert!(reply(TURN_BYTES / 2));
        assert!(!reply(TURN_BYTES / 2));
        backlog.release();
        assert!(backlog.accepts(LINK) && backlog.accepts(Origin::Host));
    }
}
