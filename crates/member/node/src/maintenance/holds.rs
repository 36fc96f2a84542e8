//! The rule by which readers hold back *purges*, the deletion of compacted revisions. All readers
//! give way once space [is tight](is_tight), early enough for a purge to run beside the writes.
//!
//! | reader | holds | after it has given way |
//! |---|---|---|
//! | archive | until it has the compacted revisions | reports a hole |
//! | backup | until its last part | fails, and says why |
//! | snapshot | while the follower asks for pieces | starts over |
//! | history, as replicas read it | for ten seconds after each part | is told to start over |
//!
//! The last two lose nothing but time, so they also give way to a caller that waits for the space.

use api::maintenance::AlarmType;
use mvcc::base::SharedBase;

use crate::local::Local;
use crate::maintenance::space::Space;
use crate::state::replicated::Replicated;

/// The part of the quota that readers cannot take is a quarter, but at most this.
const QUOTA_MARGIN_BYTES: u64 = 256 * 1024 * 1024;

/// A reader that needs compacted revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The archive.
    Archive,
    /// A backup.
    Backup,
    /// A snapshot for a follower.
    Snapshot,
    /// A replica or another client that reads the whole history.
    History,
}

impl Holder {
    pub(crate) fn gives_way(self, is_tight: bool, is_awaited: bool) -> bool {
        is_tight || is_awaited && matches!(self, Self::Snapshot | Self::History)
    }
}

/// Whether the quota or the disk may run out if a purge waits.
pub(crate) fn is_tight(local: &Local, state: &Replicated, space: &Space) -> bool {
    let limits = local.config.limits;
    let margin = (limits.quota_bytes / 4).min(QUOTA_MARGIN_BYTES);
    // The file grows once it has no pages that purges have freed. The log and the next flushes take
    // space, too, before a purge can free any.
    let in_flight = (limits.max_unflushed_bytes() + limits.keep_bytes) as u64;
    let runs_out = |base: &SharedBase| {
        let cannot_grow = space.disk_free.is_some_and(|free| free < base.growth() + in_flight);
        base.room().is_some() || cannot_grow && base.size_in_use() + in_flight >= base.size()
    };
    state.store.bytes() > limits.quota_bytes - margin
        || state.alarms.has(AlarmType::NoSpace)
        || space.is_short()
        || state.store.base().is_some_and(runs_out)
}

/// Whether the next purge would delete history that is not archived yet.
pub(crate) fn is_unarchived(local: &Local, state: &Replicated) -> bool {
    let summary = state.store.base().map(|base| base.summary());
    let archived = local.sidecar.archived.revision;
    summary.is_some_and(|base| base.needs_purge() && base.next_purge() > archived)
}

/// Whether the archive holds back the next purge.
pub(crate) fn awaits_archive(local: &Local, state: &Replicated, space: &Space) -> bool {
    is_unarchived(local, state) && !is_tight(local, state, space)
}
