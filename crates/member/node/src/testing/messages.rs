//! A readable view of raft's messages.

use prost::Message as _;
use raft::eraftpb::Message;

use super::kind_name;

/// A message of raft. Fields that a kind does not use are 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftMessage {
    /// The name of the message's kind in traces: `append`, `vote-answer`, …
    pub kind: &'static str,
    /// The term of the message.
    pub term: u64,
    /// The entry before those in the message, or the last entry that its sender has.
    pub index: u64,
    /// Whether the message is a refusal.
    pub reject: bool,
}

/// Decodes a message of raft. `None` if the bytes are not one.
#[must_use]
pub fn read_message(bytes: &[u8]) -> Option<RaftMessage> {
    let message = Message::decode(bytes).ok()?;
    Some(RaftMessage {
        kind: kind_name(message.msg_type()),
        term: message.term,
        index: message.index,
        reject: message.reject,
    })
}
