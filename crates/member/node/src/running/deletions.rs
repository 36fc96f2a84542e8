//! Limits the keys that are deleted at once.
//!
//! A deletion needs memory, and space for its tombstones. On a full disk, tombstones that do not
//! fit could never be flushed, and no compaction would free space again. So between two compactions
//! clients and expiring leases together delete no more keys than the store's reserve holds.

use api::frame::PeerBody;
use api::identity::RaftId;
use api::kv::{DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest};
use api::session::Request;
use api::{Error, Result};
use mvcc::{Budget, LeaseKeysCursor, Store};

use crate::config::DeletionLimit;
use crate::local::Local;
use crate::maintenance::leases::Leases;
use crate::maintenance::schedule::EXPIRY_BATCH;
use crate::maintenance::space::disk::DELETED_KEYS_MIN;
use crate::maintenance::space::{Space, Tombstones};
use crate::state::replicated::Replicated;

/// The bytes of the store's reserve that one deleted key needs. As much again is free in the file.
const TOMBSTONE_BYTES: u64 = 256;

/// Expiry in a sleeping member runs ahead of the disk by at most this many flushes, or by twice as
/// many for a request that waits.
const EXPIRY_FLUSHES: usize = 2;

/// Rejects a client's request if its deletions do not fit in memory or on the disk. Once it is in
/// the log, every start would fail again.
pub(super) fn admit(
    local: &Local,
    state: &Replicated,
    space: &mut Space,
    request: &Request,
) -> Result<()> {
    let store = &state.store;
    if store.revision() == store.compact_revision() && !awaits_compaction(local, store, space) {
        // The admitted deletions have changed nothing, so no compaction could follow them.
        space.tombstones.count = 0;
    }
    renew_count(local, state, space);
    let (on_disk, in_memory) = match local.config.limits.deletions {
        DeletionLimit::Disk => (keys_left(local, state, space), None),
        DeletionLimit::Memory(keys) => (None, Some(keys)),
    };
    let count = match (request, on_disk) {
        (_, None) if in_memory.is_none() => return Ok(()),
        (Request::DeleteRange(delete), _) => keys_in(store, delete)?,
        (Request::Txn(txn), _) => keys_deleted_by(store, txn)?,
        (Request::LeaseRevoke(revoke), Some(left)) => keys_of(store, revoke.id, left)?,
        _ => return Ok(()),
    };
    if let Some(max) = on_disk.filter(|max| count > *max) {
        let compacts_itself =
            local.policies.retention.is_some_and(|retention| retention.yields_to_quota);
        let is_compacting = compacts_itself || awaits_compaction(local, store, space);
        let split = if max > 0 { "delete a smaller range, " } else { "" };
        let step = if is_compacting { "wait a second" } else { "compact with --physical" };
        return Err(Error::Invalid(format!(
            "kvorum: a member's disk has no space to delete more than {max} keys before the \
             next compaction finishes; {split}{step}, and repeat"
        )));
    }
    if let Some(max) = in_memory.filter(|max| count > *max) {
        return Err(Error::Invalid(format!(
            "kvorum: this member has no memory to delete more than {max} keys at once; delete \
             smaller ranges"
        )));
    }
    space.tombstones.count += on_disk.map_or(0, |_| count);
    Ok(())
}

/// The next expired lease whose keys may be deleted now. A lease with too many is tried again
/// later.
pub(super) fn next_expired(
    local: &Local,
    state: &Replicated,
    space: &mut Space,
    leases: &mut Leases,
) -> Option<i64> {
    loop {
        let id = leases.next_expired(local.now())?;
        renew_count(local, state, space);
        let Some(left) = keys_left(local, state, space) else { return Some(id) };
        if left == 0 {
            return None;
        }
        // A store that cannot be read fails when the revocation is applied.
        let count = keys_of(&state.store, id, left).unwrap_or(0);
        if count <= left {
            space.tombstones.count += count;
            return Some(id);
        }
        leases.postpone(id, local.now());
    }
}

/// The overdue leases that a sleeping member revokes next: the `urgent` ones, or else the earliest.
/// It waits for flushes, which bounds the tombstones in memory, and the work that a crash undoes.
pub(super) fn next_overdue(
    local: &Local,
    state: &Replicated,
    space: &Space,
    urgent: &mut dyn Iterator<Item = i64>,
) -> Vec<i64> {
    let now = local.clock.wall();
    let urgent = urgent.filter(|id| state.schedule.is_overdue(*id, now));
    let mut due: Vec<i64> = urgent.take(EXPIRY_BATCH).collect();
    api::sort::by(&mut due, Ord::cmp);
    due.dedup();
    let flushes = if due.is_empty() { EXPIRY_FLUSHES } else { 2 * EXPIRY_FLUSHES };
    if due.is_empty() {
        due.extend(state.schedule.overdue(now).take(EXPIRY_BATCH));
    }
    let max = (flushes * local.config.limits.flush_rows) as i64;
    // On a full disk no flush may come.
    let mut rows = if space.is_short() { 0 } else { state.store.recent_size().rows as i64 };
    let mut leases = Vec::new();
    for id in due {
        if rows >= max {
            break;
        }
        // A store that cannot be read fails when the revocation is applied.
        rows += keys_of(&state.store, id, max).unwrap_or(0);
        leases.push(id);
    }
    leases
}

/// Tells the peers how many keys this member can delete, if its disk is full. Any of them may admit
/// a deletion, and this member has to apply it.
pub(super) fn report(local: &mut Local, state: &Replicated, space: &Space) {
    let Some(keys) = deletable(local, state, space) else {
        return;
    };
    for peer in local.peers.up() {
        local.send_to(RaftId(peer), &PeerBody::Deletable { keys });
    }
}

/// The number of tombstones that this member's reserve holds; `None` if its disk has space.
fn deletable(local: &Local, state: &Replicated, space: &Space) -> Option<u64> {
    // If the log has filled the disk, the store has its whole reserve, but perhaps no more.
    let has_alarm = local.identity.formed().is_some_and(|(_, me)| state.alarms.is_for_disk(me));
    let was_low = space.disk.is_low() || has_alarm;
    let whole = was_low.then(|| local.config.limits.reserve_bytes() / 2);
    state.store.room().or(whole).map(|room| room / TOMBSTONE_BYTES)
}

/// Begins a new count of tombstones, if the earlier ones no longer take room.
fn renew_count(local: &Local, state: &Replicated, space: &mut Space) {
    let compact_revision = state.store.compact_revision();
    // A compaction frees nothing while it cannot be flushed.
    let is_freed = space.tombstones.compact_revision != compact_revision && !space.disk.is_stuck();
    // Without an alarm each deletion counts alone, so that locks go on being released.
    if (state.alarms.is_empty() || is_freed) && !awaits_compaction(local, &state.store, space) {
        space.tombstones = Tombstones { compact_revision, count: 0 };
    }
}

/// The number of keys that may still be deleted before a compaction; `None` if no disk is full.
fn keys_left(local: &Local, state: &Replicated, space: &Space) -> Option<i64> {
    let own = deletable(local, state, space);
    let full = own.and(local.identity.formed()).map(|(_, me)| me);
    let max = own.into_iter().chain(space.peers.deletable(&state.members, full)).min()?;
    let max = i64::from(u32::try_from(max).unwrap_or(u32::MAX)).max(DELETED_KEYS_MIN);
    Some((max - space.tombstones.count).max(0))
}

/// Whether the last compaction is still to be flushed. Further tombstones would join that flush,
/// which must fit before anything is purged. A sleeping member limits its flushes by admission
/// control instead, and a stuck flush may need more deletions.
fn awaits_compaction(local: &Local, store: &Store, space: &Space) -> bool {
    store.has_unflushed_compaction() && local.policies.has_operator() && !space.disk.is_stuck()
}

/// The number of keys of a lease, or a larger one than `max` if it has more.
fn keys_of(store: &Store, lease: i64, max: i64) -> Result<i64> {
    // The cursor also visits keys that have left the lease since the last flush.
    let mut budget = Budget::new((max.max(DELETED_KEYS_MIN) as usize).saturating_mul(2));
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
    let key = delete.key.clone();
    let range_end = delete.range_end.clone();
    Ok(store.range(&RangeRequest { key, range_end, count_only: true, ..<_>::default() })?.count)
}
