//! Measures what a [purge](crate::base_writer::purge) would free, without changing anything.

use crate::base::{Base, Damage};
use crate::budget::Budget;
use crate::encode;
use crate::key_version::{KeyVersion, Revision};

/// The compacted versions in a base, as far as they are counted. The count goes on after further
/// flushes and compactions, and is void after a purge.
#[derive(Debug, Default)]
pub struct Reclaimable {
    /// The next change to visit.
    next: Revision,
    bytes: u64,
}

impl Reclaimable {
    /// The bytes that are counted so far.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Counts the compacted deletions, and the versions that compacted changes have replaced.
    /// Returns whether the count is complete.
    pub fn step(&mut self, base: &dyn Base, budget: &mut Budget) -> Result<bool, Damage> {
        let summary = base.summary();
        let unpurged = summary.purge.next.unwrap_or(Revision::first(summary.purge.target.max(0)));
        let end = summary.compact_revision.min(summary.revision);
        if self.next.main > end {
            return Ok(true);
        }
        for row in base.rows(self.next.max(unpurged)) {
            let (at, bytes) = row?;
            if at.main > end {
                break;
            }
            if budget.is_spent() {
                self.next = at;
                return Ok(false);
            }
            let length = bytes.len();
            let row = encode::read_row(at, bytes)?;
            budget.spend(length);
            let version = KeyVersion::of(at, &row);
            if !version.is_live() {
                self.bytes += encode::stored_bytes(length, version);
            }
            if version.version != 1
                && let Some(replaced) = base.version(&row.key, Revision::last(at.main - 1))?
                && let Some(bytes) = base.row_zero_copy(replaced.at)?
            {
                budget.spend(bytes.len());
                self.bytes += encode::stored_bytes(bytes.len(), replaced);
            }
        }
        self.next = Revision::first(end + 1);
        Ok(true)
    }
}
