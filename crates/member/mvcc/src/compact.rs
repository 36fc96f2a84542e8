//! Compaction: it removes the history before a revision, and keeps the state at that revision.

use api::{Error, Result};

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
}
