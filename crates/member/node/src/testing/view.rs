//! Readable views of a member's log, of its list of members, and of raft's messages.

use prost::Message as _;
use raft::eraftpb::Message;

use super::kind_name;

/// The state of a member's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogView {
    /// The raft id for which the member voted in its term, or 0.
    pub vote: u64,
    /// The first entry that the log still holds.
    pub first: u64,
    /// The last index that the member knows to be committed.
    pub committed: u64,
    /// The last index that is applied to its store.
    pub applied: u64,
    /// The last index of the log.
    pub last: u64,
}

/// An entry in the list of members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// The member's raft id.
    pub id: u64,
    /// The member's name, once it has started.
    pub name: Option<String>,
    /// Whether the member is a voter in raft.
    pub votes: bool,
    /// Whether the member remains a learner until a client promotes it.
    pub is_learner: bool,
    /// Whether the member is a guest.
    pub is_guest: bool,
}

/// The change of members in a log entry. A number is a raft id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// A directory starts as this member.
    Claim(u64),
    /// This member is promoted.
    Promote(u64),
    /// This guest loses its vote.
    Demote(u64),
    /// This member is removed.
    Remove(u64),
    /// An addition, an invitation, or a change of addresses or keys.
    Other,
}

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
