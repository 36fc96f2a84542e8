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

use super::space_check::SpaceCheck;
use crate::clock::Time;

/// How long a disk counts as full after it had no space for a snapshot.
const SNAPSHOT_FULL_MS: u64 = 3000;

/// The space for tombstones even if the store has no reserve: that of 2,000 short keys.
pub(crate) const DELETED_BYTES_MIN: u64 = 2000 * mvcc::TOMBSTONE_BYTES;

/// The failures of a stuck flush after which no deletion waits for it.
const FLUSH_TRIES: u64 = 12;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LogSpace {
    #[default]
    Ample,
    /// The reserve has this many bytes left.
    Low(u64),
}

/// The outcome of the last jobs on the store's file. The numbers count the failed flushes in a
/// row.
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

    /// Whether a stuck flush needs further deletions, beyond the tombstones of `bytes` that wait
    /// for it. Many at once might not fit, so they are the last resort.
    pub(crate) fn needs_deletions(&self, bytes: u64) -> bool {
        self.is_stuck() && bytes < DELETED_BYTES_MIN || self.is_long_stuck()
    }

    /// Whether a flush has failed so often that further retries will hardly help.
    pub(crate) fn is_long_stuck(&self) -> bool {
        matches!(self.store, StoreFile::Stuck(failures) if failures > FLUSH_TRIES)
    }

    /// The disk space that a snapshot needs, while this member lacks it.
    pub(crate) fn snapshot_needs(&self) -> Option<u64> {
        self.snapshot_full_until.map(|_| self.snapshot_space.needed_bytes())
    }

    pub(crate) fn set_room(&mut self, room: Option<u64>) {
        self.missing_room = room.map_or(0, |room| self.wanted_room.max(1).saturating_sub(room));
    }

    pub(crate) fn fail_flush(&mut self) {
        self.store = match self.store {
            StoreFile::Writable => StoreFile::Full(1),
            StoreFile::Full(count) | StoreFile::Stuck(count) => StoreFile::Stuck(count + 1),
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
        disk.fail_flush();
        assert!(disk.is_low() && !disk.is_stuck());
        disk.fail_flush();
        disk.finish_job(true);
        assert!(disk.is_stuck() && disk.needs_deletions(0) && !disk.needs_deletions(1 << 20));
        disk.finish_job(false);
        assert!(!disk.is_low());
    }
}
