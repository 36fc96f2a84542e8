//! The messages by which a read replica applies the history of the cluster that it follows.
//!
//! etcd has no such messages. No client can send a [`FollowRequest`]: the replica's sidecar builds
//! them from a backup of the followed cluster, and from the events of a watch on it.

use bytes::Bytes;
use prost::Message;

use crate::Error;
use crate::history::{GrantedLease, HistoryRow, StoredAuth};
use crate::kv::ResponseHeader;

const UNFED: &str = "kvorum: this replica may be out of date, and refuses linearizable reads: ";

/// The refusal of a linearizable read, if the member or its leader cannot feed the replica.
#[must_use]
pub fn unfed(why: &str) -> Error {
    Error::Unavailable([UNFED, why].concat())
}

/// Whether an error was made by [`unfed`]. In a session it has only a code and a text.
#[must_use]
pub fn is_unfed(error: &Error) -> bool {
    matches!(error, Error::Unavailable(text) if text.starts_with(UNFED))
}

/// A part of the followed cluster's history, with the changes of its leases, users and roles.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FollowRequest {
    /// The id of the followed cluster.
    #[prost(uint64, tag = "1")]
    pub cluster: u64,
    /// Changes of keys, in revision order. Changes that the replica has applied are skipped.
    #[prost(message, repeated, tag = "2")]
    pub rows: Vec<HistoryRow>,
    /// Whether more changes of the last revision follow in the next request. Until then readers see
    /// none of that revision.
    #[prost(bool, tag = "3")]
    pub more: bool,
    /// The followed cluster's revision after these changes; 0 stands for the last row's revision.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// The followed cluster's compact revision; 0 if it has not changed.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// New leases.
    #[prost(message, repeated, tag = "6")]
    pub granted: Vec<GrantedLease>,
    /// The ids of revoked or expired leases. The deletions of their keys arrive as rows.
    #[prost(int64, repeated, tag = "7")]
    pub ended: Vec<i64>,
    /// Users and roles, if they have changed.
    #[prost(message, optional, tag = "8")]
    pub auth: Option<StoredAuth>,
    /// Whether the replica stops following with this request, and then accepts writes itself.
    #[prost(bool, tag = "9")]
    pub finished: bool,
    /// Whether the history has a gap that later requests fill. Until then no reads are served.
    #[prost(bool, tag = "10")]
    pub incomplete: bool,
    /// If the first row continues a revision: how many of its changes earlier requests have sent.
    #[prost(uint32, tag = "11")]
    pub before: u32,
    /// Set if the request does not come from the feed of changes. `incomplete` is then ignored: the
    /// sender does not know whether the feed is filling a gap.
    #[prost(message, optional, boxed, tag = "12")]
    pub out_of_band: Option<Box<OutOfBand>>,
    /// A part of a row that is too large for one request. If this request has rows, the value of
    /// the first one continues the slices.
    #[prost(message, optional, boxed, tag = "20")]
    pub slice: Option<Box<RowSlice>>,
}

/// A part of the value of a [`HistoryRow`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RowSlice {
    /// The key of the row.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The bytes of the value that earlier requests have sent; 0 begins the row again.
    #[prost(uint64, tag = "2")]
    pub offset: u64,
    /// The next bytes.
    #[prost(bytes = "bytes", tag = "3")]
    pub bytes: Bytes,
}

/// Changes of a replica's own state. A field that is not set leaves the state as it is.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct OutOfBand {
    /// Whether a cutover has begun, so that the followed cluster may refuse writes.
    #[prost(bool, optional, tag = "1")]
    pub is_finishing: Option<bool>,
    /// A revision at which the replica differs from the followed cluster; 0 if they are equal.
    #[prost(int64, optional, tag = "2")]
    pub differs_at: Option<i64>,
    /// A fingerprint of the prefix whose keys are followed.
    #[prost(fixed64, optional, tag = "3")]
    pub prefix: Option<u64>,
}

/// The answer to a [`FollowRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FollowResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

/// Asks a replica to stop following, so that its own cluster accepts writes.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct FinishRequest {
    /// Whether to do without the followed cluster, which then is not fenced.
    #[prost(bool, tag = "1")]
    pub force: bool,
}

/// The answer to a [`FinishRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FinishResponse {
    /// The standard header, with the last revision of the followed cluster.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The id of the formerly followed cluster.
    #[prost(uint64, tag = "2")]
    pub cluster: u64,
    /// Whether nothing keeps that cluster from accepting writes.
    #[prost(bool, tag = "3")]
    pub is_unfenced: bool,
    /// The result of the comparison before the cutover, as in [`VerifyResponse::text`].
    #[prost(string, tag = "4")]
    pub comparison: String,
}

/// Asks a replica to compare its data with that of the followed cluster.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct VerifyRequest {}

/// The answer to a [`VerifyRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct VerifyResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// Whether the data is equal; `None` if it could not be compared.
    #[prost(bool, optional, tag = "2")]
    pub is_equal: Option<bool>,
    /// The result in words, with the revision and the method, or with the reason.
    #[prost(string, tag = "3")]
    pub text: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_of_an_unfed_replica_is_recognised_after_a_session() {
        let sent = unfed("it is fed by nobody");
        assert!(Error::decode(&*sent.encode_to_vec()).is_ok_and(|error| is_unfed(&error)));
        assert!(!is_unfed(&Error::Unavailable("kvorum: this member is starting".into())));
    }
}
