//! Alarms, hashes and the state of members, as etcd's Maintenance service shows them. Messages,
//! fields and numbers are etcd's.

use bytes::Bytes;
use prost::{Enumeration, Message};

use crate::kv::ResponseHeader;

/// The kinds of alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum AlarmType {
    /// No alarm; in a request, every kind.
    None = 0,
    /// The member has no disk space left, or the quota is reached. All members refuse writes that
    /// need space.
    NoSpace = 1,
    /// The member's data differs from that of others. All members refuse changes of keys.
    Corrupt = 2,
}

impl AlarmType {
    /// etcd's name of the alarm.
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "NONE",
            Self::NoSpace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
        }
    }
}

/// An alarm of a member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct AlarmMember {
    /// The member's raft id.
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
    /// The kind of alarm.
    #[prost(enumeration = "AlarmType", tag = "2")]
    pub alarm: i32,
}

/// The action of an [`AlarmRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum AlarmAction {
    /// Show alarms.
    Get = 0,
    /// Raise an alarm.
    Activate = 1,
    /// Clear an alarm.
    Deactivate = 2,
}

/// Shows, raises or clears alarms.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct AlarmRequest {
    /// The action: an [`AlarmAction`].
    #[prost(enumeration = "AlarmAction", tag = "1")]
    pub action: i32,
    /// The member's raft id. With the action `Get`, 0 stands for all members.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The kind of alarm.
    #[prost(enumeration = "AlarmType", tag = "3")]
    pub alarm: i32,
}

/// The answer to an [`AlarmRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AlarmResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The alarms that were shown, raised or cleared.
    #[prost(message, repeated, tag = "2")]
    pub alarms: Vec<AlarmMember>,
}

/// Asks for the state of the member that answers.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct StatusRequest {}

/// The state of the member that answers.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StatusResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The version of etcd that this member behaves like.
    #[prost(string, tag = "2")]
    pub version: String,
    /// The size of the store on disk, in bytes.
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    /// The leader's raft id, or 0.
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    /// The index of the last committed entry.
    #[prost(uint64, tag = "5")]
    pub raft_index: u64,
    /// The raft term.
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    /// The index of the last applied entry.
    #[prost(uint64, tag = "7")]
    pub raft_applied_index: u64,
    /// The problems of the member, as text.
    #[prost(string, repeated, tag = "8")]
    pub errors: Vec<String>,
    /// The number of bytes that the store uses.
    #[prost(int64, tag = "9")]
    pub db_size_in_use: i64,
    /// Whether the member has no vote.
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
    /// The version of etcd's storage format that this member reports.
    #[prost(string, tag = "11")]
    pub storage_version: String,
    /// The quota of the store, in bytes; 0 means no limit.
    #[prost(int64, tag = "12")]
    pub db_size_quota: i64,
    /// The downgrade in progress, if there is one.
    #[prost(message, optional, tag = "13")]
    pub downgrade_info: Option<DowngradeInfo>,
}

/// A downgrade in progress.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DowngradeInfo {
    /// Whether a downgrade is in progress.
    #[prost(bool, tag = "1")]
    pub enabled: bool,
    /// The version after the downgrade.
    #[prost(string, tag = "2")]
    pub target_version: String,
}

/// Defragments the store of the member that answers.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct DefragmentRequest {}

/// The answer to a [`DefragmentRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DefragmentResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

/// Asks the member that answers for a hash of its whole store.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct HashRequest {}

/// The answer to a [`HashRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct HashResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The hash.
    #[prost(uint32, tag = "2")]
    pub hash: u32,
}

/// Asks the member that answers for a hash of its keys.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct HashKvRequest {
    /// The last revision to hash; 0 is the newest.
    #[prost(int64, tag = "1")]
    pub revision: i64,
}

/// The answer to a [`HashKvRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct HashKvResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The CRC-32C of all rows, computed as in etcd.
    #[prost(uint32, tag = "2")]
    pub hash: u32,
    /// The compact revision at the time of the hash.
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
    /// The last revision that the hash includes.
    #[prost(int64, tag = "4")]
    pub hash_revision: i64,
}

/// Asks for a backup.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct SnapshotRequest {}

/// A part of a backup.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct SnapshotResponse {
    /// Always `None`, because etcd sends no header here.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The number of bytes that follow.
    #[prost(uint64, tag = "2")]
    pub remaining_bytes: u64,
    /// The next bytes.
    #[prost(bytes = "bytes", tag = "3")]
    pub blob: Bytes,
    /// The version of the server that has written the backup.
    #[prost(string, tag = "4")]
    pub version: String,
}

/// Transfers leadership to another member.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct MoveLeaderRequest {
    /// The raft id of the new leader.
    #[prost(uint64, tag = "1")]
    pub target_id: u64,
}

/// The answer to a [`MoveLeaderRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MoveLeaderResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

/// The action of a [`DowngradeRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum DowngradeAction {
    /// Check whether the downgrade is possible.
    Validate = 0,
    /// Begin the downgrade.
    Enable = 1,
    /// Cancel the downgrade.
    Cancel = 2,
}

/// Checks, begins or cancels a downgrade of the cluster.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DowngradeRequest {
    /// The action: a [`DowngradeAction`].
    #[prost(enumeration = "DowngradeAction", tag = "1")]
    pub action: i32,
    /// The version after the downgrade.
    #[prost(string, tag = "2")]
    pub version: String,
}

/// The answer to a [`DowngradeRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DowngradeResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The cluster's version.
    #[prost(string, tag = "2")]
    pub version: String,
}
