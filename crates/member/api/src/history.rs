//! Paged reads of a store's history, as rows (stored changes) in revision order, for backups.
//!
//! etcd has no such messages. A `Snapshot` request is served by reading one part after another, so
//! that only one part is in memory.

use bytes::Bytes;
use prost::Message;

use crate::auth::{Role, User};
use crate::kv::{KeyValue, ResponseHeader};

/// Asks for a part of the history, of about a megabyte.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct HistoryPartRequest {
    /// The last revision to read; 0 stands for the current one, which the answer's header contains.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// The revision at which the part begins.
    #[prost(int64, tag = "2")]
    pub main: i64,
    /// The sub revision at which the part begins: the number of a change within revision `main`.
    #[prost(uint32, tag = "3")]
    pub sub: u32,
    /// Whether a replica answers even while its history has a gap. Only the replica's own task that
    /// fills the gap sets this.
    #[prost(bool, tag = "4")]
    pub incomplete: bool,
    /// An opaque token from the previous answer; 0 in the first request. It changes when the member
    /// restarts or purges compacted rows, and the read then fails: a purge could remove a tombstone
    /// that was not read yet, so that its key would look alive.
    #[prost(uint64, tag = "5")]
    pub purges: u64,
    /// [`NEW_BACKUP`] to begin a backup, and then its [id](HistoryPartResponse::backup); 0 for
    /// other reads. The member keeps the history of a backup, whatever is compacted meanwhile.
    #[prost(fixed64, tag = "6")]
    pub backup: u64,
    /// Whether the backup ends with the last part of this pass over the history.
    #[prost(bool, tag = "7")]
    pub is_last_pass: bool,
}

/// The value of [`HistoryPartRequest::backup`] that begins a backup. All ids are higher.
pub const NEW_BACKUP: u64 = 1;

/// The answer to a [`HistoryPartRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct HistoryPartResponse {
    /// The standard header. Its revision is the last one that is read.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The rows of this part. Rows that compactions have made obsolete may be missing.
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<HistoryRow>,
    /// The request for the next part; none if this is the last one.
    #[prost(message, optional, tag = "3")]
    pub next: Option<HistoryPartRequest>,
    /// The store's compact revision.
    #[prost(int64, tag = "4")]
    pub compact_revision: i64,
    /// All leases, if the request's revision was 0.
    #[prost(message, repeated, tag = "5")]
    pub leases: Vec<GrantedLease>,
    /// Users and roles. Of a backup, only the first part has them.
    #[prost(message, optional, tag = "6")]
    pub auth: Option<StoredAuth>,
    /// The id of the backup; 0 for other reads, and from a member of an earlier release. It is a
    /// secret, because requests with it need no token.
    #[prost(fixed64, tag = "7")]
    pub backup: u64,
    /// In the first part of a backup: the size of all parts. Earlier releases do not send it.
    #[prost(message, optional, tag = "8")]
    pub size: Option<HistorySize>,
}

/// Upper bounds of the size of a history.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct HistorySize {
    /// The number of rows.
    #[prost(uint64, tag = "1")]
    pub rows: u64,
    /// The bytes of their keys and values.
    #[prost(uint64, tag = "2")]
    pub bytes: u64,
}

/// Asks for about a megabyte of keys, as they were at a point in the archived history.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ArchiveRangeRequest {
    /// The point in history, in the syntax of `archive restore --at`.
    #[prost(string, tag = "1")]
    pub at: String,
    /// The prefix of the keys.
    #[prost(bytes = "bytes", tag = "2")]
    pub prefix: Bytes,
    /// The last key of the previous answer; empty in the first request.
    #[prost(bytes = "bytes", tag = "3")]
    pub after: Bytes,
}

/// The answer to an [`ArchiveRangeRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ArchiveRangeResponse {
    /// The standard header, with the revision that was read.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The key-value pairs, in the order of their keys.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// Whether more keys follow.
    #[prost(bool, tag = "3")]
    pub more: bool,
}

/// All users and roles, as etcd stores them.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StoredAuth {
    /// Whether permissions are checked.
    #[prost(bool, tag = "1")]
    pub enabled: bool,
    /// Counts the changes of users, roles and permissions, from 1.
    #[prost(uint64, tag = "2")]
    pub revision: u64,
    /// The users, by name.
    #[prost(message, repeated, tag = "3")]
    pub users: Vec<User>,
    /// The roles, by name.
    #[prost(message, repeated, tag = "4")]
    pub roles: Vec<Role>,
    /// Whether a replica has copied them, so that they may be older than its keys.
    #[prost(bool, tag = "5")]
    pub is_from_replica: bool,
}

/// A change, as etcd stores it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct HistoryRow {
    /// The revision, as etcd encodes it in the key of a row.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The key-value pair, as etcd encodes it in the value of a row.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

/// A lease, as etcd stores it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct GrantedLease {
    /// The id of the lease.
    #[prost(int64, tag = "1")]
    pub id: i64,
    /// The seconds for which the lease was granted.
    #[prost(int64, tag = "2")]
    pub ttl: i64,
    /// For the lease of keys with a `ttl` in a member that sleeps: its end, in milliseconds since
    /// 1970; else 0. Not in etcd, and ignored by all restores but that of such a member.
    #[prost(uint64, tag = "100")]
    pub deadline_ms: u64,
}

impl GrantedLease {
    /// A lease as etcd has it.
    #[must_use]
    pub const fn new(id: i64, ttl: i64) -> Self {
        Self { id, ttl, deadline_ms: 0 }
    }
}
