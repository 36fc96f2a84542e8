//! How a sleeping member, which has no operator, deals with its quota: it disarms NOSPACE once it
//! has room again, and may give up history to make room.

use api::kv::CompactionRequest;
use api::maintenance::AlarmType;
use api::session::Request;
use mvcc::check;

use crate::local::Local;
use crate::space::Space;
use crate::state::alarms::needs_space;
use crate::state::replicated::Replicated;

/// The overhead that etcd's quota check adds to each write, besides key and value.
const WRITE_OVERHEAD_BYTES: u64 = 256;

/// A store has room again once this part of its quota is free, or [`ROOM_BYTES`].
const ROOM_DIVISOR: u64 = 16;
const ROOM_BYTES: u64 = 1024 * 1024;

/// A full store keeps the tombstones of its newest revision only up to this size, unless even
/// fewer keep a flush stuck.
const KEPT_TOMBSTONE_BYTES: u64 = 64 * 1024;

/// The bytes of the quota that a write needs.
pub(crate) fn write_bytes(request: &Request) -> u64 {
    check::request_bytes(request) as u64 + WRITE_OVERHEAD_BYTES
}

/// Whether NOSPACE can end. A member that has compacted all that it may will get no more room, so
/// any room counts.
pub(crate) fn has_room(local: &Local, state: &Replicated) -> bool {
    let quota = local.config.limits.quota_bytes;
    let kept = local
        .policies
        .retention
        .filter(|it| !it.yields_to_quota && it.ms == 0)
        .map_or(0, |it| it.revisions);
    let wanted = if has_history(state, kept) { quota / ROOM_DIVISOR } else { 0 };
    state.store.bytes() + wanted.clamp(WRITE_OVERHEAD_BYTES, ROOM_BYTES) <= quota
}

/// Whether the store takes writes, and has room for any.
pub(crate) fn fits_any_write(local: &Local, state: &Replicated, space: &Space) -> bool {
    quota_fits_any_write(local, state) && !state.alarms.has(AlarmType::NoSpace) && !space.is_short()
}

/// Whether the largest request still fits, or a quarter of a smaller quota is free.
fn quota_fits_any_write(local: &Local, state: &Replicated) -> bool {
    let limits = local.config.limits;
    let margin = (limits.quota_bytes / 4).min(limits.requests.bytes as u64);
    state.store.bytes() + margin <= limits.quota_bytes
}

fn yields(local: &Local) -> bool {
    local.policies.retention.is_some_and(|retention| retention.yields_to_quota)
}

/// Whether history before the last `kept` revisions takes up room.
fn has_history(state: &Replicated, kept: i64) -> bool {
    state.store.revision() - kept > state.store.compact_revision().max(1) || is_compacting(state)
}

/// Whether a write does not fit, and a compaction that may make room is running or will follow.
pub(crate) fn makes_room_for(request: &Request, local: &Local, state: &Replicated) -> bool {
    if !needs_space(request) {
        return false;
    }
    let store = &state.store;
    let quota = local.config.limits.quota_bytes;
    let bytes = write_bytes(request);
    let is_refused = store.bytes() + bytes > quota || state.alarms.has(AlarmType::NoSpace);
    let may_shrink = || {
        is_compacting(state)
            || yields(local) && has_history(state, 0)
            || tombstones_at_quota(local, state)
                .is_some_and(|it| may_drop_tombstones(local, state, it))
    };
    is_refused && bytes <= quota && may_shrink()
}

fn is_compacting(state: &Replicated) -> bool {
    let revision = state.store.compact_revision();
    revision > 0 && !state.is_purged(revision)
}

/// The compaction of the older half of the history, if the store is full or `is_wanted`, and may
/// give up history. On a full disk all history goes, because nothing tells how much would help.
pub(crate) fn early_compaction(
    local: &Local,
    state: &Replicated,
    space: &Space,
    is_wanted: bool,
) -> Option<Request> {
    let oldest = state.store.compact_revision().max(1);
    let newest = state.store.revision();
    if yields(local) && space.disk.is_low() && newest > oldest {
        return Some(CompactionRequest { revision: newest, physical: false }.into());
    }
    let is_due = yields(local) && (is_wanted || is_full(local, state));
    let revision = newest - (newest - oldest) / 2;
    (is_due && newest > oldest && !is_compacting(state))
        .then(|| CompactionRequest { revision, physical: false }.into())
}

/// Whether the store lacks room, and has refused a write, or has grown by deletions. Their client
/// expects its next put to fit, which cannot wait for a long purge.
fn is_full(local: &Local, state: &Replicated) -> bool {
    let Replicated { store, alarms, .. } = state;
    !has_room(local, state)
        && (alarms.has(AlarmType::NoSpace)
            || store.bytes() > local.config.limits.quota_bytes
            || store.ends_with_tombstones(few_tombstone_bytes(local)))
}

/// The compaction beyond the newest revision, if all history is compacted, and the tombstones of
/// that revision keep the store full. No put would follow to make them obsolete. `has_freed` is set
/// while the store has yet to find out how much room its last purge has made.
pub(crate) fn final_compaction(
    local: &Local,
    state: &Replicated,
    space: &Space,
    has_freed: bool,
) -> Option<Request> {
    let least = few_tombstone_bytes(local);
    let kept_bytes = match () {
        () if space.disk.is_long_stuck() => 1,
        () if space.disk.is_stuck() => least,
        () if is_compacting(state) || has_freed => return None,
        () if space.disk.lacks_room() => least,
        () => tombstones_at_quota(local, state)?,
    };
    let revision = state.store.revision() + 1;
    may_drop_tombstones(local, state, kept_bytes)
        .then(|| CompactionRequest { revision, physical: false }.into())
}

fn few_tombstone_bytes(local: &Local) -> u64 {
    KEPT_TOMBSTONE_BYTES.min(local.config.limits.quota_bytes / ROOM_DIVISOR)
}

/// The size from which the newest tombstones keep the quota full; `None` if any write fits.
fn tombstones_at_quota(local: &Local, state: &Replicated) -> Option<u64> {
    let free = local.config.limits.quota_bytes.saturating_sub(state.store.bytes());
    (!quota_fits_any_write(local, state)).then(|| free.max(few_tombstone_bytes(local)))
}

/// Whether the history is only the newest revision, which has tombstones of so many bytes, and
/// which the host does not hold.
fn may_drop_tombstones(local: &Local, state: &Replicated, bytes: u64) -> bool {
    let store = &state.store;
    let is_held = !yields(local) && local.policies.retention.is_some_and(|it| it.kept_from > 0);
    let is_compacted = store.compact_revision() == store.revision();
    is_compacted && !is_held && store.ends_with_tombstones(bytes)
}
