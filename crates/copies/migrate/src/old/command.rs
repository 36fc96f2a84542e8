//! The commands in the old log. Postcard encodes a variant of an enum as its index.

use api::Bytes;
use api::kv::{
    CompactionRequest, Compare, CompareResult, DeleteRangeRequest, PutRequest, RangeRequest,
    RequestOp, TargetUnion, TxnRequest,
};
use api::maintenance::AlarmRequest;
use api::session::Request;
use serde::Deserialize;

use super::{IdentifiedRequest, RaftId};

#[derive(Deserialize)]
enum Op {
    Put(Put),
    DeleteRange(DeleteRange),
    Txn(Txn),
    /// The revision, and etcd's `physical` flag.
    Compact(i64, bool),
    /// The action, the member, and the kind of alarm.
    Alarm(u32, u64, Option<u32>),
}

#[derive(Deserialize)]
struct Put {
    key: Bytes,
    value: Bytes,
    lease: i64,
    prev_kv: bool,
    ignore_value: bool,
    ignore_lease: bool,
}

#[derive(Deserialize)]
struct DeleteRange {
    key: Bytes,
    range_end: Bytes,
    prev_kv: bool,
}

#[derive(Deserialize)]
struct Range {
    key: Bytes,
    range_end: Bytes,
    limit: i64,
    revision: i64,
    sort_order: u32,
    sort_target: u32,
    serializable: bool,
    keys_only: bool,
    count_only: bool,
    min_mod_revision: i64,
    max_mod_revision: i64,
    min_create_revision: i64,
    max_create_revision: i64,
}

#[derive(Deserialize)]
struct Txn {
    compare: Vec<Guard>,
    success: Vec<TxnOp>,
    failure: Vec<TxnOp>,
}

#[derive(Deserialize)]
enum TxnOp {
    Range(Range),
    Put(Put),
    DeleteRange(DeleteRange),
    Txn(Txn),
}

#[derive(Deserialize)]
struct Guard {
    result: u32,
    target: Target,
    key: Bytes,
    range_end: Bytes,
}

#[derive(Deserialize)]
enum Target {
    Version(i64),
    Create(i64),
    Mod(i64),
    Value(Bytes),
    Lease(i64),
}

pub(super) fn read(data: &[u8]) -> Result<IdentifiedRequest, String> {
    let ((member, nonce, sequence), op): ((RaftId, u64, u64), Op) = super::read(data)?;
    let request: Request = match op {
        Op::Put(put) => PutRequest::from(put).into(),
        Op::DeleteRange(delete) => DeleteRangeRequest::from(delete).into(),
        Op::Txn(txn) => TxnRequest::try_from(txn)?.into(),
        Op::Compact(revision, physical) => CompactionRequest { revision, physical }.into(),
        Op::Alarm(action, member_id, alarm) => {
            AlarmRequest { action: number(action), member_id, alarm: alarm_type(alarm) }.into()
        }
    };
    Ok(IdentifiedRequest { member, nonce, sequence, request })
}

/// Converts an alarm's type: the old format counted from 0, but etcd counts from 1.
pub(super) fn alarm_type(kind: Option<u32>) -> i32 {
    kind.map_or(0, |kind| number(kind).saturating_add(1))
}

fn number(variant: u32) -> i32 {
    i32::try_from(variant).unwrap_or(i32::MAX)
}

impl From<Put> for PutRequest {
    fn from(put: Put) -> Self {
        let Put { key, value, lease, prev_kv, ignore_value, ignore_lease } = put;
        Self { key, value, lease, prev_kv, ignore_value, ignore_lease }
    }
}

impl From<DeleteRange> for DeleteRangeRequest {
    fn from(delete: DeleteRange) -> Self {
        let DeleteRange { key, range_end, prev_kv } = delete;
        Self { key, range_end, prev_kv }
    }
}

impl From<Range> for RangeRequest {
    fn from(range: Range) -> Self {
        Self {
            key: range.key,
            range_end: range.range_end,
            limit: range.limit,
            revision: range.revision,
            sort_order: number(range.sort_order),
            sort_target: number(range.sort_target),
            serializable: range.serializable,
            keys_only: range.keys_only,
            count_only: range.count_only,
            min_mod_revision: range.min_mod_revision,
            max_mod_revision: range.max_mod_revision,
            min_create_revision: range.min_create_revision,
            max_create_revision: range.max_create_revision,
        }
    }
}

impl TryFrom<Txn> for TxnRequest {
    type Error = String;

    fn try_from(txn: Txn) -> Result<Self, String> {
        let ops = |ops: Vec<TxnOp>| -> Result<Vec<RequestOp>, String> {
            ops.into_iter().map(RequestOp::try_from).collect()
        };
        Ok(Self {
            compare: txn.compare.into_iter().map(Compare::try_from).collect::<Result<_, _>>()?,
            success: ops(txn.success)?,
            failure: ops(txn.failure)?,
        })
    }
}

impl TryFrom<TxnOp> for RequestOp {
    type Error = String;

    fn try_from(op: TxnOp) -> Result<Self, String> {
        Ok(match op {
            TxnOp::Range(range) => RangeRequest::from(range).into(),
            TxnOp::Put(put) => PutRequest::from(put).into(),
            TxnOp::DeleteRange(delete) => DeleteRangeRequest::from(delete).into(),
            TxnOp::Txn(txn) => TxnRequest::try_from(txn)?.into(),
        })
    }
}

impl TryFrom<Guard> for Compare {
    type Error = String;

    fn try_from(guard: Guard) -> Result<Self, String> {
        let result = CompareResult::try_from(number(guard.result));
        let result = result.map_err(|_| "unknown comparison operator".to_owned())?;
        let operand = match guard.target {
            Target::Version(number) => TargetUnion::Version(number),
            Target::Create(revision) => TargetUnion::CreateRevision(revision),
            Target::Mod(revision) => TargetUnion::ModRevision(revision),
            Target::Value(value) => TargetUnion::Value(value),
            Target::Lease(lease) => TargetUnion::Lease(lease),
        };
        Ok(Self { range_end: guard.range_end, ..Self::new(guard.key, result, operand) })
    }
}

#[cfg(test)]
mod tests {
    use api::kv::{CompareTarget, SortTarget};
    use serde::Serialize;

    use super::*;

    /// Encodes an operation as the index of its variant and its fields.
    fn request<T: Serialize>(variant: u32, fields: T) -> Request {
        let id = (RaftId(u64::MAX), 8u64, 9u64);
        let bytes = postcard::to_stdvec(&(id, variant, fields)).expect("encode the command");
        let IdentifiedRequest { member, nonce, sequence, request } =
            read(&bytes).expect("a command");
        assert_eq!((member, nonce, sequence), (RaftId(u64::MAX), 8, 9));
        assert!(read(&bytes[..bytes.len() - 1]).is_err(), "a truncated command is rejected");
        request
    }

    #[test]
    fn each_operation_is_decoded() {
        let put = ("k", "v", -3i64, false, true, false);
        let expected = PutRequest {
            key: "k".into(),
            value: "v".into(),
            lease: -3,
            ignore_value: true,
            ..PutRequest::default()
        };
        assert_eq!(request(0, put), expected.clone().into());
        let delete = ("a", "b", true);
        let deleted = DeleteRangeRequest { key: "a".into(), range_end: "b".into(), prev_kv: true };
        assert_eq!(request(1, delete), deleted.clone().into());
        assert_eq!(
            request(3, (7i64, true)),
            CompactionRequest { revision: 7, physical: true }.into()
        );
        for (alarm, kind) in [(None, 0), (Some(0u32), 1), (Some(1), 2)] {
            let expected = AlarmRequest { action: 2, member_id: 5, alarm: kind };
            assert_eq!(request(4, (2u32, 5u64, alarm)), expected.into());
        }
        // A transaction with a condition on a version, a read that is sorted by value, and a nested
        // transaction.
        let range = ("k", "", 1i64, 2i64, 1u32, 4u32, true, false, true, (3i64, 4i64, 5i64, 6i64));
        let (none, inner) = (Vec::<()>::new(), vec![(1u32, put)]);
        let inner = (none.clone(), inner, none);
        let guard = (1u32, (0u32, 4i64), "a", "");
        let success = (2u8, (0u32, range), (3u32, inner));
        let Request::Txn(txn) = request(2, (vec![guard], success, vec![(2u32, delete)])) else {
            panic!("expected a transaction")
        };
        let compare = Compare::new("a", CompareResult::Greater, TargetUnion::Version(4));
        assert_eq!(compare.target(), CompareTarget::Version);
        assert_eq!(txn.compare, [compare]);
        let [RequestOp::Range(range), RequestOp::Txn(inner)] = &txn.success[..] else {
            panic!("expected a read and a transaction: {txn:?}")
        };
        assert_eq!((range.sort_target(), range.max_create_revision), (SortTarget::Value, 6));
        assert_eq!(inner.success, [expected.into()]);
        assert_eq!(txn.failure, [deleted.into()]);
    }
}
