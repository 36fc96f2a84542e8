//! Locks and elections by name, for clients that have no library for them. Messages, fields and
//! numbers are etcd's (`v3lockpb`, `v3electionpb`).

use bytes::Bytes;
use prost::Message;

use crate::kv::{KeyValue, ResponseHeader};

/// Acquires a lock, and waits if it is held.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LockRequest {
    /// The lock's name.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The lease that holds the lock; for 0, a new lease of 60 seconds is granted.
    #[prost(int64, tag = "2")]
    pub lease: i64,
}

/// The answer to a [`LockRequest`]: the caller has the lock.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LockResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The key of the lock. The caller has the lock as long as this key exists.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
}

/// Releases a lock.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct UnlockRequest {
    /// The key from the [`LockResponse`].
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
}

/// The answer to an [`UnlockRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct UnlockResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

/// Campaigns in an election, and waits until the caller is elected.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct CampaignRequest {
    /// The election's name.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The lease that holds the leadership; for 0, a new lease of 60 seconds is granted.
    #[prost(int64, tag = "2")]
    pub lease: i64,
    /// The value that the leader proclaims.
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
}

/// The answer to a [`CampaignRequest`]: the caller is elected.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct CampaignResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The leadership of the caller.
    #[prost(message, optional, tag = "2")]
    pub leader: Option<LeaderKey>,
}

/// The leadership of a caller, which lasts as long as its key exists.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaderKey {
    /// The election's name.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
    /// The leader's key.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// The revision at which the key was created.
    #[prost(int64, tag = "3")]
    pub rev: i64,
    /// The leader's lease.
    #[prost(int64, tag = "4")]
    pub lease: i64,
}

/// Asks for the current leader.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaderRequest {
    /// The election's name.
    #[prost(bytes = "bytes", tag = "1")]
    pub name: Bytes,
}

/// The answer to a [`LeaderRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaderResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The leader's key and the value that it proclaims.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
}

/// Gives up leadership.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ResignRequest {
    /// The leadership.
    #[prost(message, optional, tag = "1")]
    pub leader: Option<LeaderKey>,
}

/// The answer to a [`ResignRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ResignResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

/// Proclaims a new value.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ProclaimRequest {
    /// The leadership.
    #[prost(message, optional, tag = "1")]
    pub leader: Option<LeaderKey>,
    /// The new value.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

/// The answer to a [`ProclaimRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ProclaimResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}
