//! Summarizes frames, so that a UI can show the traffic.

use api::frame::{Frame, PeerBody, Route};
use api::report::MessageKind;
use prost::Message as _;
use raft::eraftpb::MessageType;

/// The fields of raft's `Message` that tell its kind. The contents of entries are skipped.
#[derive(Clone, PartialEq, prost::Message)]
struct Outline {
    #[prost(enumeration = "MessageType", tag = "1")]
    msg_type: i32,
    #[prost(message, repeated, tag = "7")]
    entries: Vec<()>,
    #[prost(bool, tag = "10")]
    reject: bool,
}

/// The summary of a frame between two members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameSummary {
    /// The sender and the receiver.
    pub route: Route,
    /// The most important kind of message in the frame.
    pub kind: MessageKind,
}

/// Summarizes a frame. Returns `None` if it is not between members. Only the route of a private
/// cluster's frame is known.
#[must_use]
pub fn summarize(frame: &[u8]) -> Option<FrameSummary> {
    let (route, body) = match Frame::decode(frame) {
        Ok(Frame::Peer { route, body }) => (route, body),
        Ok(Frame::Sealed { route, .. }) => {
            return Some(FrameSummary { route, kind: MessageKind::Other });
        }
        _ => return None,
    };
    let kind = match PeerBody::decode(body).ok()? {
        PeerBody::Transport { kind, .. } => MessageKind::of(kind),
        _ => MessageKind::Other,
    };
    Some(FrameSummary { route, kind })
}

/// The most important kind of message in a body.
pub(crate) fn kind_of(body: &PeerBody<'_>) -> MessageKind {
    match body {
        PeerBody::Raft(messages) => {
            messages.iter().map(|message| kind(message)).max().unwrap_or(MessageKind::Other)
        }
        PeerBody::Offer { .. } | PeerBody::Piece { .. } | PeerBody::Slice { .. } => {
            MessageKind::Snapshot
        }
        _ => MessageKind::Other,
    }
}

fn kind(message: &[u8]) -> MessageKind {
    let Ok(message) = Outline::decode(message) else { return MessageKind::Other };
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
    use raft::eraftpb::{Entry, Message};

    use super::*;

    #[test]
    fn a_frame_is_summarized_by_its_most_important_message() {
        let message = |msg_type, reject| {
            let mut message = Message { reject, ..Message::default() };
            message.set_msg_type(msg_type);
            message.encode_to_vec()
        };
        let frame = |messages: &[Vec<u8>]| {
            let plain = PeerBody::Raft(messages.iter().map(Vec::as_slice).collect());
            let kind = kind_of(&plain) as u64;
            let sealed = b"sealed";
            let body = PeerBody::Transport { session: 1, nonce: 0, sealed, kind }.encode();
            let from = RaftId(1);
            let to = RaftId(2);
            let boot = Boot::default();
            let cluster = ClusterId(7);
            let route =
                Route::Members { cluster, from, from_boot: boot, to, to_boot: boot, counter: 1 };
            Frame::Peer { route, body: &body }.encode()
        };
        let heartbeat = message(MessageType::MsgHeartbeat, false);
        let vote = message(MessageType::MsgRequestVoteResponse, true);
        let seen = |messages: &[Vec<u8>]| summarize(&frame(messages)).map(|seen| seen.kind);
        assert_eq!(seen(std::slice::from_ref(&heartbeat)), Some(MessageKind::Heartbeat));
        assert_eq!(seen(&[vote, heartbeat]), Some(MessageKind::VoteRefused));
        let mut append = Message { entries: vec![Entry::default()], ..Message::default() };
        append.set_msg_type(MessageType::MsgAppend);
        assert_eq!(seen(&[append.encode_to_vec()]), Some(MessageKind::Append));
        assert_eq!(summarize(b"no frame"), None);
    }
}
