//! What a cluster takes over from another one that it follows.
//!
//! etcd has no such messages. No client can send a [`FollowRequest`]: the server that follows makes
//! them from the other cluster's backup, and from the events of a watch there.

use prost::Message;

use crate::history::{GrantedLease, HistoryRow, StoredAuth};
use crate::kv::ResponseHeader;

/// A part of the followed cluster's history, and what else has changed there.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FollowRequest {
    /// The id of the followed cluster.
    #[prost(uint64, tag = "1")]
    pub cluster: u64,
    /// Changes of keys in the order of their revisions. Those that the replica has are skipped.
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<HistoryRow>,
    /// Whether more changes of the last revision follow in the next request. Until then readers see
    /// none of that revision.
    #[prost(bool, tag = "3")]
    pub more: bool,
    /// The revision that the followed cluster has reached with these changes; 0 if that is the one
    /// of the last change.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// The followed cluster's compact revision; 0 if it has not changed.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// New leases.
    #[prost(message, repeated, tag = "6")]
    pub granted: Vec<GrantedLease>,
    /// Leases that have ended. The changes of keys include the deletion of their keys.
    #[prost(int64, repeated, tag = "7")]
    pub ended: Vec<i64>,
    /// Users and roles, if they have changed.
    #[prost(message, optional, tag = "8")]
    pub auth: Option<StoredAuth>,
    /// Whether the replica stops following with this request, and takes writes of its own from now
    /// on.
    #[prost(bool, tag = "9")]
    pub finished: bool,
    /// Whether a part of history is missing that later requests bring. Until then this cluster
    /// serves no reads.
    #[prost(bool, tag = "10")]
    pub incomplete: bool,
    /// How many changes of the first row's revision were in earlier requests.
    #[prost(uint32, tag = "11")]
    pub before: u32,
}

/// The answer to a [`FollowRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FollowResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

/// Asks a server that follows a cluster to stop that, so that its own cluster takes writes.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct FinishRequest {}

/// The answer to a [`FinishRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct FinishResponse {
    /// The standard header, with the last revision of the followed cluster.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The id of the cluster that was followed. It takes no writes any more.
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
}
