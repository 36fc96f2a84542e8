//! Leases: the keys of a lease are deleted unless a client keeps the lease alive. Messages, fields
//! and numbers are etcd's.

use bytes::Bytes;
use prost::Message;

use crate::kv::ResponseHeader;

/// Grants a lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseGrantRequest {
    /// The seconds until the lease expires, unless it is renewed. The cluster raises values that
    /// are too small.
    #[prost(int64, tag = "1")]
    pub ttl: i64,
    /// The id of the lease; for 0 the cluster chooses one.
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// Whether the lease also ends when its last key leaves it. Not in etcd, and ignored by all
    /// members but one that sleeps.
    #[prost(bool, tag = "100")]
    pub ends_with_keys: bool,
    /// Whether the lease is for an [invitation](crate::cluster::Invitation::lease). The member that
    /// receives the request then chooses an id that has the deadline, and clears this field. Not in
    /// etcd.
    #[prost(bool, tag = "101")]
    pub for_invitation: bool,
}

impl LeaseGrantRequest {
    /// The request for a lease as etcd has it.
    #[must_use]
    pub const fn new(id: i64, ttl: i64) -> Self {
        Self { ttl, id, ends_with_keys: false, for_invitation: false }
    }

    /// The request for the lease of an invitation that ends after these seconds.
    #[must_use]
    pub const fn of_invitation(ttl: i64) -> Self {
        Self { for_invitation: true, ..Self::new(0, ttl) }
    }
}

/// The answer to a [`LeaseGrantRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseGrantResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The id of the lease.
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// The seconds for which the lease was granted.
    #[prost(int64, tag = "3")]
    pub ttl: i64,
    /// Always empty, as in etcd.
    #[prost(string, tag = "4")]
    pub error: String,
}

/// Revokes a lease, and deletes its keys.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseRevokeRequest {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
}

/// The answer to a [`LeaseRevokeRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseRevokeResponse {
    /// The header, with the revision at which the keys were deleted, or the store's revision if the
    /// lease had no keys.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

/// Renews a lease.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseKeepAliveRequest {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
}

/// The answer to a [`LeaseKeepAliveRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseKeepAliveResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The id of the lease.
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// The seconds until the lease expires; 0 if there is no such lease.
    #[prost(int64, tag = "3")]
    pub ttl: i64,
}

/// Asks how much time a lease has left.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseTimeToLiveRequest {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// Whether the answer also lists the lease's keys.
    #[prost(bool, tag = "2")]
    pub keys: bool,
}

/// The answer to a [`LeaseTimeToLiveRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseTimeToLiveResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The id of the lease.
    #[prost(int64, tag = "2")]
    pub id: i64,
    /// The seconds until the lease expires; -1 if there is no such lease.
    #[prost(int64, tag = "3")]
    pub ttl: i64,
    /// The seconds for which the lease was granted.
    #[prost(int64, tag = "4")]
    pub granted_ttl: i64,
    /// The lease's keys, in order, if the request asked for them.
    #[prost(bytes = "bytes", repeated, tag = "5")]
    pub keys: Vec<Bytes>,
}

/// Lists all leases.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseLeasesRequest {}

/// A lease in a list.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LeaseStatus {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
}

/// The answer to a [`LeaseLeasesRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseLeasesResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// All leases. The leader sorts them by expiry, other members by id.
    #[prost(message, repeated, tag = "2")]
    pub leases: Vec<LeaseStatus>,
}
