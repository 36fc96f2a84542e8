//! The unique id of a request.

use api::identity::RaftId;
use prost::Message;

/// A globally unique id: no two boots (runs of a member) share a nonce, and no boot uses a sequence
/// number twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub(crate) struct RequestId {
    /// The member that received the request.
    #[prost(message, required, tag = "1")]
    pub(crate) raft: RaftId,
    /// The nonce of that member's boot.
    #[prost(fixed64, tag = "2")]
    pub(crate) nonce: u64,
    /// The number of the request in that boot.
    #[prost(uint64, tag = "3")]
    pub(crate) sequence: u64,
}

/// The boot of a member that makes requests: the part of their ids that they share.
#[derive(Clone, Copy)]
pub(crate) struct Requester {
    pub(crate) raft: RaftId,
    pub(crate) nonce: u64,
}

impl Requester {
    pub(crate) fn request_id(self, sequence: u64) -> RequestId {
        RequestId { raft: self.raft, nonce: self.nonce, sequence }
    }
}
