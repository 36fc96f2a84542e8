//! Checks of requests that need no store, done before anything is proposed.
//!
//! Messages can carry values that a store cannot process: unknown enumeration numbers, empty
//! operations, transactions that are nested too deeply. Only this module checks for them.

use api::auth::{Permission, PermissionType};
use api::kv::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp,
    SortOrder, SortTarget, TxnRequest,
};
use api::limits::{LEASE_SECONDS, RequestLimits};
use api::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use api::session::Request;
use api::{Bytes, Error, Message, Result, limits};

use crate::overlap;
use crate::range::has_revision_filters;

/// The size of a request in protobuf. etcd measures the whole log entry, which is a few bytes more.
pub fn request_bytes(request: &Request) -> usize {
    request.encoded_len()
}

/// Checks a request: empty keys, flags that exclude each other, the limits of a transaction, keys
/// that one transaction writes twice, and the size.
pub fn request(request: &Request, allowed: &RequestLimits) -> Result<()> {
    match request {
        Request::Range(request) => range(request)?,
        Request::Put(request) => put(request)?,
        Request::DeleteRange(request) => delete_range(request)?,
        Request::Txn(request) => txn(request, allowed.txn_ops)?,
        Request::Alarm(request) => alarm(request)?,
        Request::RangePart(part) => range_part(&part.range)?,
        Request::Nothing => return Err(unknown_value("a request", 0)),
        Request::RoleGrantPermission(grant) => permission(grant.perm.as_ref())?,
        Request::LeaseGrant(grant) if grant.ttl > LEASE_SECONDS => {
            return Err(Error::LeaseTtlTooLarge);
        }
        // Other requests have nothing that can be checked without a store.
        _ => {}
    }
    let max_bytes = match request {
        // The followed cluster may allow larger writes than this one.
        Request::Follow(_) => limits::FOLLOW_BYTES,
        _ => allowed.bytes,
    };
    if request_bytes(request) > max_bytes {
        return Err(Error::RequestTooLarge);
    }
    Ok(())
}

fn permission(permission: Option<&Permission>) -> Result<()> {
    match permission.map(|permission| permission.perm_type) {
        Some(kind) if !PermissionType::is_valid(kind) => Err(unknown_value("a permission", kind)),
        _ => Ok(()),
    }
}

/// Checks a read.
pub fn range(request: &RangeRequest) -> Result<()> {
    key(&request.key)?;
    match SortOrder::is_valid(request.sort_order) && SortTarget::is_valid(request.sort_target) {
        true => Ok(()),
        false => Err(Error::InvalidSortOption),
    }
}

/// Checks a paged read for `RangeStream`. The error texts are etcd's.
fn range_part(request: &RangeRequest) -> Result<()> {
    range(request)?;
    let refuse =
        |subject| Err(Error::Unimplemented(format!("RangeStream does not support {subject}")));
    // As in etcd, a sort target without a direction is allowed, and each part is sorted by itself.
    let by_key =
        request.sort_order() == SortOrder::Ascend && request.sort_target() == SortTarget::Key;
    if request.sort_order() != SortOrder::None && !by_key {
        return refuse("custom sort orders");
    }
    if has_revision_filters(request) { refuse("revision filters") } else { Ok(()) }
}

/// Checks a write.
pub fn put(request: &PutRequest) -> Result<()> {
    key(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(Error::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(Error::LeaseProvided);
    }
    Ok(())
}

/// Checks a deletion.
pub fn delete_range(request: &DeleteRangeRequest) -> Result<()> {
    key(&request.key)
}

/// Checks a transaction and its nested transactions. It may have up to `max_ops` operations.
pub fn txn(request: &TxnRequest, max_ops: usize) -> Result<()> {
    txn_ops(request, max_ops, limits::TXN_DEPTH)?;
    // Check for duplicate keys last: the cost is bounded only once the size has been checked.
    overlap::check(&request.success)?;
    overlap::check(&request.failure)
}

/// Whether a transaction only reads, so that it needs no log entry. A transaction that contains a
/// nested one never counts as read-only.
pub fn is_read_only(request: &TxnRequest) -> bool {
    ops(request).all(|op| matches!(op, RequestOp::Range(_)))
}

/// Whether a read may be answered from this member's local state, which may be stale.
pub fn is_local(request: &Request) -> bool {
    match request {
        Request::Range(range) => range.serializable,
        Request::RangePart(part) => part.range.serializable,
        Request::Txn(txn) => is_serializable(txn),
        Request::MemberList(list) => !list.linearizable,
        Request::LeaseTimeToLive(_)
        | Request::AuthStatus(_)
        | Request::Authenticate(_)
        | Request::UserGet(_)
        | Request::UserList(_)
        | Request::RoleGet(_)
        | Request::RoleList(_) => false,
        // The remaining reads are answered from this member's own state.
        _ => true,
    }
}

/// True if a read-only transaction may be answered from any member's own store: all its reads are
/// serializable. A transaction without operations counts as serializable.
pub fn is_serializable(request: &TxnRequest) -> bool {
    ops(request).all(|op| matches!(op, RequestOp::Range(range) if range.serializable))
}

fn ops(request: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    request.success.iter().chain(&request.failure)
}

fn key(key: &Bytes) -> Result<()> {
    if key.is_empty() { Err(Error::EmptyKey) } else { Ok(()) }
}

/// Checks the operations of a transaction. The longest of `compare`, `success` and `failure` counts
/// against `limit`; a nested transaction gets the remainder.
fn txn_ops(request: &TxnRequest, limit: usize, depth: usize) -> Result<()> {
    let longest = request.compare.len().max(request.success.len()).max(request.failure.len());
    let remaining = limit.checked_sub(longest).ok_or(Error::TooManyOps)?;
    let nested_depth = depth.checked_sub(1).ok_or_else(api::lists::too_deep)?;
    request.compare.iter().try_for_each(compare)?;
    for op in ops(request) {
        match op {
            RequestOp::Range(request) => range(request)?,
            RequestOp::Put(request) => put(request)?,
            RequestOp::DeleteRange(request) => delete_range(request)?,
            RequestOp::Txn(request) => txn_ops(request, remaining, nested_depth)?,
            // etcd answers an empty operation with this error.
            RequestOp::Nothing => return Err(Error::KeyNotFound),
        }
    }
    Ok(())
}

fn compare(compare: &Compare) -> Result<()> {
    key(&compare.key)?;
    if !CompareResult::is_valid(compare.result) {
        return Err(unknown_value("a result of a comparison", compare.result));
    }
    match CompareTarget::is_valid(compare.target) {
        true => Ok(()),
        false => Err(unknown_value("a target of a comparison", compare.target)),
    }
}

fn alarm(request: &AlarmRequest) -> Result<()> {
    if !AlarmAction::is_valid(request.action) {
        return Err(unknown_value("an action on alarms", request.action));
    }
    match AlarmType::is_valid(request.alarm) {
        true => Ok(()),
        false => Err(unknown_value("a kind of alarm", request.alarm)),
    }
}

fn unknown_value(subject: &str, number: i32) -> Error {
    Error::Invalid(format!("kvorum: {subject} that is unknown to this version: {number}"))
}
