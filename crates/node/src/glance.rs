//! Summarizes frames (messages between members), so that a UI can show the traffic. The node itself
//! does not use this module.

use api::frame::{Frame, PeerBody, Route};
use api::report::MessageKind;
use prost::Message as _;
use raft::eraftpb::{Message, MessageType};

/// The summary of a frame between two members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameSummary {
    /// The sender and the receiver.
    pub route: Route,
    /// The most important kind of message in the frame.
    pub kind: MessageKind,
}

/// Summarizes a frame. Returns `None` if it is not between members. Only the route of an encrypted
/// frame is known.
#[must_use]
pub fn glance(frame: &[u8]) -> Option<FrameSummary> {
    let (route, body) = match Frame::decode(frame) {
        Ok(Frame::Peer { route, body }) => (route, body),
        Ok(Frame::Sealed { route, .. }) => {
            return Some(FrameSummary { route, kind: MessageKind::Other });
        }
        _ => return None,
    };
    let kind = match PeerBody::decode(body).ok()? {
        PeerBody::Raft(messages) => messages.into_iter().map(kind).max()?,
        PeerBody::Offer { .. } | PeerBody::Piece { .. } | PeerBody::Slice { .. } => {
            MessageKind::Snapshot
        }
        _ => MessageKind::Other,
    };
    Some(FrameSummary { route, kind })
}

fn kind(message: &[u8]) -> MessageKind {
    let Ok(message) = Message::decode(message) else { return MessageKind::Other };
    match message.msg_type() {
        // An append without entries only carries the leader's commit index.
        MessageType::MsgAppend if message.entries.is_empty() => MessageKind::Heartbeat,
        MessageType::MsgAppend => MessageKind::Append,
        MessageType::MsgAppendResponse => MessageKind::AppendAnswer,
        MessageType::MsgHeartbeat => MessageKind::Heartbeat,
        MessageType::MsgHeartbeatResponse => MessageKind::HeartbeatAnswer,
        MessageType::MsgSnapshot => MessageKind::Snapshot,
        MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => MessageKind::Vote,
        MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse => {
            if message.reject { MessageKind::VoteRefused } else { MessageKind::VoteGranted }
        }
        _ => MessageKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use api::identity::{Boot, ClusterId, RaftId};

    use super::*;

    #[test]
    fn a_frame_is_summarized_by_its_most_important_message() {
        let message = |msg_type, reject| {
            let mut message = Message { reject, ..Message::default() };
            message.set_msg_type(msg_type);
            message.encode_to_vec()
        };
        let frame = |messages: &[Vec<u8>]| {
            let body = PeerBody::Raft(messages.iter().map(Vec::as_slice).collect()).encode();
            let (from, to, boot) = (RaftId(1), RaftId(2), Boot::default());
            let cluster = ClusterId(7);
            let route =
                Route::Members { cluster, from, from_boot: boot, to, to_boot: boot, counter: 1 };
            Frame::Peer { route, body: &body }.encode()
        };
        let heartbeat = message(MessageType::MsgHeartbeat, false);
        let vote = message(MessageType::MsgRequestVoteResponse, true);
        let seen = |messages: &[Vec<u8>]| glance(&frame(messages)).map(|seen| seen.kind);
        assert_eq!(seen(std::slice::from_ref(&heartbeat)), Some(MessageKind::Heartbeat));
        assert_eq!(seen(&[vote, heartbeat]), Some(MessageKind::VoteRefused));
        assert_eq!(glance(b"no frame"), None);
    }
}
