//! Compaction: it removes the history before a revision, and keeps the state at that revision.

use api::{Error, Result};

use crate::encode;
use crate::key_version::{Revision, is_tombstone};
use crate::store::Store;

impl Store {
    /// Compacts to `revision`: from now on, reads and watches below it are refused. Versions that
    /// are no longer reachable are removed later by [`purge`](crate::base_writer::purge), once they
    /// have been flushed to disk.
    pub fn compact(&mut self, revision: i64) -> Result<()> {
        if revision <= self.compact_revision {
            return Err(Error::Compacted);
        }
        if revision > self.revision {
            return Err(Error::FutureRev);
        }
        self.compact_revision = revision;
        Ok(())
    }

    /// Adds a revision without changes, and compacts to it. A compaction keeps the tombstones of
    /// its own revision, so only this one removes those of the newest deletion.
    pub fn compact_all(&mut self) {
        debug_assert!(!self.has_incomplete_revision(), "a write is in progress");
        self.revision += 1;
        self.compact_revision = self.revision;
    }

    /// Whether the newest revision has tombstones of so many bytes. Those behind a flushed put do
    /// not count, so that few values are read.
    pub fn ends_with_tombstones(&self, bytes: u64) -> bool {
        let is_flushed = self.base().is_some_and(|base| base.summary().revision == self.revision);
        let mut sum = 0;
        // A store that cannot be read fails at its next job.
        for (_, row) in self.rows(Revision::first(self.revision), self.revision).flatten() {
            match is_tombstone(&row) {
                true => sum += encode::row_bytes(&row),
                false if is_flushed => break,
                false => {}
            }
            if sum >= bytes {
                return true;
            }
        }
        false
    }
}
