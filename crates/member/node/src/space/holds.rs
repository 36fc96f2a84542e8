//! The rule by which readers hold back *purges*, the deletion of compacted revisions. All readers
//! give way once a purge [is urgent](is_urgent): space is tight, and their history takes it.
//!
//! | reader | holds | after it has given way |
//! |---|---|---|
//! | archive | until it has the compacted revisions | reports a hole |
//! | backup | until its last part | fails, and says why |
//! | snapshot | while the follower asks for pieces | starts over |
//! | history, as replicas read it | for ten seconds after each part | is told to start over |
//!
//! The last two lose nothing but time, so they also give way to a caller that waits for the space.
//! A snapshot does so only if its follower is silent, or a slow one would never end.

use api::maintenance::AlarmType;
use mvcc::base::SharedBase;

use crate::host::notice::Holder;
use crate::local::Local;
use crate::space::Space;
use crate::state::replicated::Replicated;

/// The part of the quota that readers cannot take is a quarter, but at most this.
const QUOTA_MARGIN_BYTES: u64 = 256 * 1024 * 1024;

/// No reader gives way for less than this part of the quota or of a flush, whichever is smaller.
const QUOTA_DIVISOR: u64 = 256;
const FLUSH_DIVISOR: u64 = 16;

impl Holder {
    pub(crate) fn gives_way(self, is_urgent: bool, is_awaited: bool) -> bool {
        is_urgent || is_awaited && matches!(self, Self::Snapshot | Self::History)
    }
}

/// Whether writes may soon be refused, and the next purge is known to help.
pub(crate) fn is_urgent(local: &Local, state: &Replicated, space: &Space) -> bool {
    let limits = local.config.limits;
    let free = limits.quota_bytes.saturating_sub(state.store.bytes());
    let least = (limits.quota_bytes / QUOTA_DIVISOR).min(limits.flush_bytes as u64 / FLUSH_DIVISOR);
    // A sleeping member makes room by many small compactions, each of which waits for its purge.
    let makes_room = !local.policies.has_operator() && free < limits.requests.bytes as u64;
    // Far from its own quota, a member cannot tell how much would help the one that is full.
    let is_full_elsewhere = state.alarms.has(AlarmType::NoSpace) && free > limits.quota_bytes / 2;
    let helpful = match () {
        () if space.disk.is_low() || makes_room || is_full_elsewhere => 0,
        () if is_disk_tight(local, state, space) => least,
        () => least.max(free / 2),
    };
    is_tight(local, state, space) && space.reclaimable.bytes() >= helpful
}

/// Whether the quota or the disk may soon run out. That is early enough for a purge to run beside
/// the writes.
pub(crate) fn is_tight(local: &Local, state: &Replicated, space: &Space) -> bool {
    let limits = local.config.limits;
    let margin = (limits.quota_bytes / 4).min(QUOTA_MARGIN_BYTES);
    state.store.bytes() > limits.quota_bytes - margin
        || state.alarms.has(AlarmType::NoSpace)
        || space.is_short()
        || is_disk_tight(local, state, space)
}

fn is_disk_tight(local: &Local, state: &Replicated, space: &Space) -> bool {
    let limits = local.config.limits;
    // The file grows once it has no pages that purges have freed. The log and the next flushes take
    // space, too, before a purge can free any.
    let in_flight = (limits.max_unflushed_bytes() + limits.keep_bytes) as u64;
    let runs_out = |base: &SharedBase| {
        let cannot_grow =
            space.disk.free_bytes.is_some_and(|free| free < base.growth() + in_flight);
        base.room().is_some() || cannot_grow && base.size_in_use() + in_flight >= base.size()
    };
    state.store.base().is_some_and(runs_out)
}

/// Whether the next purge would delete history that is not archived yet.
pub(crate) fn is_unarchived(local: &Local, state: &Replicated) -> bool {
    let summary = state.store.base().map(|base| base.summary());
    let archived = local.sidecar.archived.revision;
    summary.is_some_and(|base| base.needs_purge() && base.next_purge() > archived)
}

/// Whether the archive holds back the next purge.
pub(crate) fn awaits_archive(local: &Local, state: &Replicated, space: &Space) -> bool {
    is_unarchived(local, state) && !is_urgent(local, state, space)
}
