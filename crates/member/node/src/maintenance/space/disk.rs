//! The condition of this member's disk. It is *low* unless the log is `Ample`, the store's file is
//! `Writable` with room for the next put, and no snapshot has lately lacked space.
//!
//! ```text
//!  log     Ample ◄──── the host's reports ────► Low: only its reserve is left
//!
//!                     a flush or a purge fails            a flush fails
//!  store   Writable ─────────────────────────► Full ──────────────────────► Stuck
//!              ▲─── a job succeeds, and no flush waits; or a snapshot is installed ──┘
//! ```

use crate::local::clock::Time;
use crate::maintenance::snapshots::SpaceCheck;

/// How long a disk counts as full after it had no space for a snapshot.
const SNAPSHOT_FULL_MS: u64 = 3000;

/// The number of keys that may be deleted even if the store has no reserve.
pub(crate) const DELETED_KEYS_MIN: i64 = 2000;

/// The failures of a stuck flush of values after which no deletion waits for it.
const FLUSH_TRIES: u64 = 12;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LogSpace {
    #[default]
    Ample,
    /// The reserve has this many bytes left.
    Low(u64),
}

/// The outcome of the last jobs on the store's file. The numbers count the failed flushes of
/// values in a row, which a deletion would make smaller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum StoreFile {
    #[default]
    Writable,
    /// A job has found no space, which has released the reserve.
    Full(u64),
    /// A flush has failed even so.
    Stuck(u64),
}

#[derive(Debug, Default)]
pub(crate) struct DiskCondition {
    pub(crate) log: LogSpace,
    store: StoreFile,
    /// The bytes that the store's [room](mvcc::base::Base::room) lacks for the next put.
    missing_room: u64,
    /// The room that the next put needs.
    pub(crate) wanted_room: u64,
    /// Free bytes on the store's disk, if the host measures them.
    pub(crate) free_bytes: Option<u64>,
    /// After a snapshot has found no space: the time until which the disk counts as full.
    snapshot_full_until: Option<Time>,
    pub(crate) snapshot_space: SpaceCheck,
}

impl DiskCondition {
    pub(crate) fn is_low(&self) -> bool {
        self.is_log_low() || self.is_store_short() || self.snapshot_full_until.is_some()
    }

    pub(crate) fn is_log_low(&self) -> bool {
        self.log != LogSpace::Ample
    }

    /// The bytes that certainly fit into the log.
    pub(crate) fn log_bytes(&self) -> u64 {
        match self.log {
            LogSpace::Ample => u64::MAX,
            LogSpace::Low(bytes) => bytes,
        }
    }

    /// Whether the store's file can neither grow nor keep a reserve for the next put. What is left
    /// of it is needed for deletions.
    pub(crate) fn lacks_room(&self) -> bool {
        self.missing_room > 0
    }

    /// Whether the store lacks room, or its last job has found no space.
    pub(crate) fn is_store_short(&self) -> bool {
        self.lacks_room() || self.store != StoreFile::Writable
    }

    pub(crate) fn is_stuck(&self) -> bool {
        matches!(self.store, StoreFile::Stuck(_))
    }

    /// Whether a stuck flush needs further deletions, beyond the `rows` that wait for it. Many
    /// tombstones at once might not fit, so they are the last resort.
    pub(crate) fn needs_deletions(&self, rows: usize) -> bool {
        let tries = if rows < DELETED_KEYS_MIN as usize { 0 } else { FLUSH_TRIES };
        matches!(self.store, StoreFile::Stuck(failures) if failures > tries)
    }

    /// The disk space that a snapshot needs, while this member lacks it.
    pub(crate) fn snapshot_needs(&self) -> Option<u64> {
        self.snapshot_full_until.map(|_| self.snapshot_space.needed_bytes())
    }

    pub(crate) fn set_room(&mut self, room: Option<u64>) {
        self.missing_room = room.map_or(0, |room| self.wanted_room.max(1).saturating_sub(room));
    }

    pub(crate) fn fail_flush(&mut self, has_values: bool) {
        let failure = u64::from(has_values);
        self.store = match self.store {
            StoreFile::Writable => StoreFile::Full(failure),
            StoreFile::Full(count) | StoreFile::Stuck(count) => StoreFile::Stuck(count + failure),
        };
    }

    pub(crate) fn fail_purge(&mut self) {
        if self.store == StoreFile::Writable {
            self.store = StoreFile::Full(0);
        }
    }

    /// Records that a job has succeeded.
    pub(crate) fn finish_job(&mut self, has_failed_flush: bool) {
        if !has_failed_flush {
            self.store = StoreFile::Writable;
        }
    }

    /// Records that a snapshot has found no space.
    pub(crate) fn refuse_snapshot(&mut self, now: Time) {
        self.snapshot_full_until = Some(now + SNAPSHOT_FULL_MS);
    }

    /// Records that a snapshot has replaced the store.
    pub(crate) fn install_snapshot(&mut self) {
        self.store = StoreFile::Writable;
        self.snapshot_full_until = None;
        self.snapshot_space = SpaceCheck::default();
    }

    pub(crate) fn expire(&mut self, now: Time) {
        self.snapshot_full_until.take_if(|until| *until <= now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_failure_makes_a_flush_stuck_until_it_succeeds() {
        let mut disk = DiskCondition::default();
        disk.fail_flush(true);
        assert!(disk.is_low() && !disk.is_stuck());
        disk.fail_flush(true);
        disk.finish_job(true);
        assert!(disk.is_stuck() && disk.needs_deletions(0) && !disk.needs_deletions(5000));
        disk.finish_job(false);
        assert!(!disk.is_low());
    }
}
