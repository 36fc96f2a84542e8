//! Keys, values and transactions. Messages, fields and numbers are etcd's (`etcdserverpb`,
//! `mvccpb`).
//!
//! Enum fields are `i32`, as on the wire, because a newer client may send a number that this build
//! does not know. prost generates a getter for each, such as `sort_order()`, which maps an unknown
//! number to the first variant. Requests with unknown numbers are refused before any getter runs.

use bytes::{Buf, BufMut, Bytes};
use prost::encoding::{self, DecodeContext, WireType};
use prost::{DecodeError, Enumeration, Message, Oneof};

use crate::one_of::one_of;

/// One version of a key. A row in etcd's store has the same bytes.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct KeyValue {
    /// The key, never empty.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The revision at which the key was created, or created again after a deletion.
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// Revision of this version. Invariant: `create_revision <= mod_revision`.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// The number of writes since the key was created, from 1. A deletion has 0.
    #[prost(int64, tag = "4")]
    pub version: i64,
    /// The value.
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
    /// The lease to which the key is attached, or 0.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// The header of every answer.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ResponseHeader {
    /// The cluster that answered.
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// The member that answered.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The store's revision when the request was applied.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The raft term of the member that answered.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

/// The order of the pairs in the answer to a range request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum SortOrder {
    /// No explicit order: ascending by the sort target.
    None = 0,
    /// Smallest first.
    Ascend = 1,
    /// Largest first.
    Descend = 2,
}

/// The property by which the pairs are sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum SortTarget {
    /// The key.
    Key = 0,
    /// The number of versions.
    Version = 1,
    /// The revision of creation.
    Create = 2,
    /// The revision of the last change.
    Mod = 3,
    /// The value.
    Value = 4,
}

/// Reads the keys in `[key, range_end)`.
///
/// `range_end` empty means just `key`; the single byte `0` means every key from `key` on.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeRequest {
    /// The first key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The end of the range (exclusive).
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// The maximum number of pairs to return; 0 means no limit.
    #[prost(int64, tag = "3")]
    pub limit: i64,
    /// The revision at which to read; 0 or less means the newest.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// The order of the pairs: a [`SortOrder`].
    #[prost(enumeration = "SortOrder", tag = "5")]
    pub sort_order: i32,
    /// The property by which to sort: a [`SortTarget`].
    #[prost(enumeration = "SortTarget", tag = "6")]
    pub sort_target: i32,
    /// Whether to read the member's local state, which may be stale.
    #[prost(bool, tag = "7")]
    pub serializable: bool,
    /// Whether to leave out the values.
    #[prost(bool, tag = "8")]
    pub keys_only: bool,
    /// Whether to return only the count.
    #[prost(bool, tag = "9")]
    pub count_only: bool,
    /// Leave out pairs that were changed before this revision; 0 means no bound. They are still
    /// part of the count.
    #[prost(int64, tag = "10")]
    pub min_mod_revision: i64,
    /// Leave out pairs that were changed after this revision; 0 means no bound.
    #[prost(int64, tag = "11")]
    pub max_mod_revision: i64,
    /// Leave out pairs that were created before this revision; 0 means no bound.
    #[prost(int64, tag = "12")]
    pub min_create_revision: i64,
    /// Leave out pairs that were created after this revision; 0 means no bound.
    #[prost(int64, tag = "13")]
    pub max_create_revision: i64,
}

/// The answer to a [`RangeRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeResponse {
    /// The header. Its revision is the store's, even if an older revision was read.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The pairs.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// Whether there are more pairs than `limit` allows.
    #[prost(bool, tag = "3")]
    pub more: bool,
    /// The number of keys in the range, regardless of `limit` and the revision filters.
    #[prost(int64, tag = "4")]
    pub count: i64,
}

/// A part of the answer to a [`RangeRequest`] that is streamed.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeStreamResponse {
    /// The next pairs. Header, `more` and `count` come with the last part.
    #[prost(message, optional, tag = "1")]
    pub range_response: Option<RangeResponse>,
}

/// Writes one key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PutRequest {
    /// The key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The key's new value.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    /// The lease to attach; 0 detaches the key from its lease.
    #[prost(int64, tag = "3")]
    pub lease: i64,
    /// Whether to return the previous pair.
    #[prost(bool, tag = "4")]
    pub prev_kv: bool,
    /// Whether to keep the current value.
    #[prost(bool, tag = "5")]
    pub ignore_value: bool,
    /// Whether to keep the current lease.
    #[prost(bool, tag = "6")]
    pub ignore_lease: bool,
}

/// The answer to a [`PutRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PutResponse {
    /// The header, with the revision of the put.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The previous pair, if there was one and the request asked for it.
    #[prost(message, optional, tag = "2")]
    pub prev_kv: Option<KeyValue>,
}

/// Deletes the keys in a range.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DeleteRangeRequest {
    /// The first key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The end of the range, as in [`RangeRequest`].
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// Whether to return the deleted pairs.
    #[prost(bool, tag = "3")]
    pub prev_kv: bool,
}

/// The answer to a [`DeleteRangeRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct DeleteRangeResponse {
    /// The header, with the revision of the deletion, or the store's revision if no key was
    /// deleted.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The number of deleted keys.
    #[prost(int64, tag = "2")]
    pub deleted: i64,
    /// The deleted pairs, in the order of keys, if the request asked for them.
    #[prost(message, repeated, tag = "3")]
    pub prev_kvs: Vec<KeyValue>,
}

/// Deletes the history before a revision.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct CompactionRequest {
    /// The oldest revision that can still be read afterwards.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// Whether to answer only once the member has deleted that history from its store.
    #[prost(bool, tag = "2")]
    pub physical: bool,
}

/// The answer to a [`CompactionRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct CompactionResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
}

one_of! {
    /// One operation of a transaction.
    RequestOp {
        /// A read.
        Range(RangeRequest) = 1,
        /// A write.
        Put(PutRequest) = 2,
        /// A deletion.
        DeleteRange(DeleteRangeRequest) = 3,
        /// A transaction inside of the transaction.
        Txn(TxnRequest) = 4,
    }
}

one_of! {
    /// The answer to the [`RequestOp`] at the same position.
    ResponseOp {
        /// Answer to a read.
        Range(RangeResponse) = 1,
        /// Answer to a write.
        Put(PutResponse) = 2,
        /// Answer to a deletion.
        DeleteRange(DeleteRangeResponse) = 3,
        /// Answer to a nested transaction; its header stays empty.
        Txn(TxnResponse) = 4,
    }
}

/// The relation that a [`Compare`] checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum CompareResult {
    /// Both sides are equal.
    Equal = 0,
    /// The key's property is greater than the operand.
    Greater = 1,
    /// The key's property is less than the operand.
    Less = 2,
    /// The two sides differ.
    NotEqual = 3,
}

/// The property of a key that a [`Compare`] checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum CompareTarget {
    /// The number of versions; 0 if the key does not exist.
    Version = 0,
    /// The revision of creation; 0 if the key does not exist.
    Create = 1,
    /// The revision of the last change; 0 if the key does not exist.
    Mod = 2,
    /// The value. If the key does not exist, every comparison is false.
    Value = 3,
    /// The lease, or 0.
    Lease = 4,
}

/// The operand that a [`Compare`] compares the key with.
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum TargetUnion {
    /// A number of versions.
    #[prost(int64, tag = "4")]
    Version(i64),
    /// A revision of creation.
    #[prost(int64, tag = "5")]
    CreateRevision(i64),
    /// A revision of the last change.
    #[prost(int64, tag = "6")]
    ModRevision(i64),
    /// A value.
    #[prost(bytes = "bytes", tag = "7")]
    Value(Bytes),
    /// A lease.
    #[prost(int64, tag = "8")]
    Lease(i64),
}

/// A condition of a transaction. For a range, it must be true for every key in the range.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Compare {
    /// The relation that must hold.
    #[prost(enumeration = "CompareResult", tag = "1")]
    pub result: i32,
    /// The property to compare: a [`CompareTarget`].
    #[prost(enumeration = "CompareTarget", tag = "2")]
    pub target: i32,
    /// The key.
    #[prost(bytes = "bytes", tag = "3")]
    pub key: Bytes,
    /// The operand: see [`Self::operand`].
    #[prost(oneof = "TargetUnion", tags = "4, 5, 6, 7, 8")]
    pub target_union: Option<TargetUnion>,
    /// The end of the range, as in [`RangeRequest`].
    #[prost(bytes = "bytes", tag = "64")]
    pub range_end: Bytes,
}

impl Compare {
    /// A condition on one key.
    pub fn new(key: impl Into<Bytes>, result: CompareResult, operand: TargetUnion) -> Self {
        let target = match operand {
            TargetUnion::Version(_) => CompareTarget::Version,
            TargetUnion::CreateRevision(_) => CompareTarget::Create,
            TargetUnion::ModRevision(_) => CompareTarget::Mod,
            TargetUnion::Value(_) => CompareTarget::Value,
            TargetUnion::Lease(_) => CompareTarget::Lease,
        };
        Self {
            result: result.into(),
            target: target.into(),
            key: key.into(),
            target_union: Some(operand),
            range_end: Bytes::new(),
        }
    }

    /// The operand. `target` decides its type: as in etcd, an operand of another type, or none,
    /// counts as zero.
    pub fn operand(&self) -> TargetUnion {
        let operand = self.target_union.clone();
        match (self.target(), operand) {
            (CompareTarget::Version, Some(operand @ TargetUnion::Version(_)))
            | (CompareTarget::Create, Some(operand @ TargetUnion::CreateRevision(_)))
            | (CompareTarget::Mod, Some(operand @ TargetUnion::ModRevision(_)))
            | (CompareTarget::Value, Some(operand @ TargetUnion::Value(_)))
            | (CompareTarget::Lease, Some(operand @ TargetUnion::Lease(_))) => operand,
            (CompareTarget::Version, _) => TargetUnion::Version(0),
            (CompareTarget::Create, _) => TargetUnion::CreateRevision(0),
            (CompareTarget::Mod, _) => TargetUnion::ModRevision(0),
            (CompareTarget::Value, _) => TargetUnion::Value(Bytes::new()),
            (CompareTarget::Lease, _) => TargetUnion::Lease(0),
        }
    }
}

/// Runs `success` if all conditions are true, and otherwise `failure`. All changes get one
/// revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnRequest {
    /// The conditions.
    pub compare: Vec<Compare>,
    /// The operations to run if all conditions are true.
    pub success: Vec<RequestOp>,
    /// The operations to run otherwise.
    pub failure: Vec<RequestOp>,
}

/// `{ repeated Compare compare = 1; repeated RequestOp success = 2, failure = 3; }`
impl Message for TxnRequest {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        encoding::message::encode_repeated(1, &self.compare, buf);
        encoding::message::encode_repeated(2, &self.success, buf);
        encoding::message::encode_repeated(3, &self.failure, buf);
    }

    fn encoded_len(&self) -> usize {
        encoding::message::encoded_len_repeated(1, &self.compare)
            + encoding::message::encoded_len_repeated(2, &self.success)
            + encoding::message::encoded_len_repeated(3, &self.failure)
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        use encoding::message::merge_repeated;
        match tag {
            1 => merge_repeated(wire_type, reserve_first(&mut self.compare), buf, context),
            2 => merge_repeated(wire_type, reserve_first(&mut self.success), buf, context),
            3 => merge_repeated(wire_type, reserve_first(&mut self.failure), buf, context),
            _ => encoding::skip_field(wire_type, tag, buf, context),
        }
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

/// Gives an empty list room for one item. A vector would begin with four, but [`crate::lists`]
/// relies on a capacity of at most twice the length.
fn reserve_first<T>(list: &mut Vec<T>) -> &mut Vec<T> {
    if list.is_empty() {
        list.reserve_exact(1);
    }
    list
}

/// The answer to a [`TxnRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TxnResponse {
    /// The header, with the store's revision after the transaction.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// Whether all conditions were true.
    #[prost(bool, tag = "2")]
    pub succeeded: bool,
    /// The answers to the operations that were run.
    #[prost(message, repeated, tag = "3")]
    pub responses: Vec<ResponseOp>,
}
