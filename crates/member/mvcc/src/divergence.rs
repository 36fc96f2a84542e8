//! Tells whether a snapshot continues the history of a store, or has another one. Changes that
//! either of them has compacted away are no evidence.

use api::Result;

use crate::base::Base;
use crate::{Revision, Store, encode};

/// The number of the store's newest revisions that are looked for in a complete snapshot, and the
/// number of changes of each.
const REVISIONS: i64 = 16;
const CHANGES: u32 = 64;

impl Store {
    /// Whether one of these rows of a snapshot is not what this store has at its revision.
    ///
    /// # Errors
    /// Fails if a row is damaged.
    pub fn contradicts(&self, rows: impl Iterator<Item = (Revision, api::Bytes)>) -> Result<bool> {
        for (at, row) in rows.take_while(|(at, _)| at.main <= self.revision()) {
            let differs = match self.find_row(at)? {
                Some(own) => own != encode::read_row(at, row)?,
                None => at.main > self.compact_revision(),
            };
            if differs {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a complete snapshot lacks one of the newest changes of this store.
    ///
    /// # Errors
    /// Fails if one of the two is damaged.
    pub fn is_ahead_of(&self, snapshot: &dyn Base) -> Result<bool> {
        let revision = self.revision();
        let summary = snapshot.summary();
        for main in (revision - REVISIONS).max(summary.compact_revision).max(0) + 1..=revision {
            for at in (0..CHANGES).map(|sub| Revision { main, sub }) {
                if self.find_row(at)?.is_none() {
                    break;
                }
                if snapshot.row(at)?.is_none() {
                    return Ok(true);
                }
            }
        }
        Ok(summary.revision < revision)
    }
}
