//! Limits the keys that are deleted at once.
//!
//! A deletion needs memory, and space for its tombstones. On a full disk, tombstones that do not fit
//! could never be flushed, and no compaction would free space again. So between two compactions
//! clients and expiring leases together delete no more keys than the store's reserve holds.

use api::kv::{DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest};
use api::session::Request;
use api::{Error, Result};
use mvcc::{Budget, LeaseKeysCursor, Store};

use crate::local::Local;
use crate::replicated::Replicated;
use crate::space::{Space, Tombstones};

/// The bytes of the store's reserve that one deleted key needs. As much again is free in the file.
const TOMBSTONE_BYTES: u64 = 256;

/// The number of keys that may be deleted even if the store has no reserve.
const DELETED_KEYS_MIN: i64 = 2000;

/// Rejects a client's request if its deletions do not fit in memory or on the disk. Once it is in
/// the log, every start would fail again.
pub(super) fn admit(
    local: &Local,
    state: &Replicated,
    space: &mut Space,
    request: &Request,
) -> Result<()> {
    let (store, in_memory) = (&state.store, local.config.limits.deleted_keys);
    if store.revision() == store.compact_revision() {
        // The admitted deletions have changed nothing, so no compaction could follow them.
        space.tombstones.count = 0;
    }
    let on_disk = keys_left(local, state, space);
    let count = match (request, on_disk) {
        (_, None) if in_memory.is_none() => return Ok(()),
        (Request::DeleteRange(delete), _) => keys_in(store, delete)?,
        (Request::Txn(txn), _) => keys_deleted_by(store, txn)?,
        (Request::LeaseRevoke(revoke), Some(left)) => keys_of(store, revoke.id, left)?,
        _ => return Ok(()),
    };
    if let Some(max) = on_disk.filter(|max| count > *max) {
        return Err(Error::Invalid(format!(
            "kvorum: this member's disk has no space to delete more than {max} keys before the \
             next compaction; delete a smaller range, compact with --physical, and repeat"
        )));
    }
    let is_revocation = matches!(request, Request::LeaseRevoke(_));
    if let Some(max) = in_memory.filter(|max| count > *max && !is_revocation) {
        return Err(Error::Invalid(format!(
            "kvorum: this member has no memory to delete more than {max} keys at once; delete \
             smaller ranges"
        )));
    }
    space.tombstones.count += on_disk.map_or(0, |_| count);
    Ok(())
}

/// Whether the keys of an expired lease may be deleted now, or only after the next compaction.
pub(super) fn admit_expiry(local: &Local, state: &Replicated, space: &mut Space, id: i64) -> bool {
    let Some(left) = keys_left(local, state, space) else { return true };
    if !space.tombstones.delays_expiry {
        // A store that cannot be read fails when the revocation is applied.
        match keys_of(&state.store, id, left).unwrap_or(0) {
            count if count > left => space.tombstones.delays_expiry = true,
            count => space.tombstones.count += count,
        }
    }
    !space.tombstones.delays_expiry
}

/// The number of keys that may still be deleted before a compaction; `None` if the disk has space.
fn keys_left(local: &Local, state: &Replicated, space: &mut Space) -> Option<i64> {
    // If the log has filled the disk, the store has its whole reserve, but perhaps no more.
    let whole = space.was_disk_low.then(|| local.config.limits.reserve_bytes() / 2);
    let room = state.store.room().or(whole).filter(|_| !state.alarms.is_empty());
    let compact_revision = state.store.compact_revision();
    if room.is_none() || space.tombstones.compact_revision != compact_revision {
        space.tombstones = Tombstones { compact_revision, ..Tombstones::default() };
    }
    let max = (room? / TOMBSTONE_BYTES).cast_signed().max(DELETED_KEYS_MIN);
    Some((max - space.tombstones.count).max(0))
}

/// The number of keys of a lease, or a larger one than `max` if it has more.
fn keys_of(store: &Store, lease: i64, max: i64) -> Result<i64> {
    // The cursor also visits keys that have left the lease since the last flush.
    let mut budget = Budget::new(2 * max.max(DELETED_KEYS_MIN) as usize);
    let keys = LeaseKeysCursor::new(lease).step(store, &mut budget)?;
    Ok(keys.map_or(max + 1, |keys| keys.len() as i64))
}

/// The number of keys in the ranges that a transaction deletes, in its larger branch.
fn keys_deleted_by(store: &Store, txn: &TxnRequest) -> Result<i64> {
    let mut most = 0;
    for ops in [&txn.success, &txn.failure] {
        let mut count = 0;
        for op in ops {
            count += match op {
                RequestOp::DeleteRange(delete) => keys_in(store, delete)?,
                RequestOp::Txn(txn) => keys_deleted_by(store, txn)?,
                _ => 0,
            };
        }
        most = most.max(count);
    }
    Ok(most)
}

/// The number of keys in the range of a deletion. A single key is not looked up.
fn keys_in(store: &Store, delete: &DeleteRangeRequest) -> Result<i64> {
    if delete.range_end.is_empty() {
        return Ok(1);
    }
    let (key, range_end) = (delete.key.clone(), delete.range_end.clone());
    Ok(store.range(&RangeRequest { key, range_end, count_only: true, ..<_>::default() })?.count)
}
