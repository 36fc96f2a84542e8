//! Tracks which log entries are really durable, even if an injected bug reports a sync to the
//! member too early.

use wal::{Batch, Record};

/// The durable part of a log.
#[derive(Debug, Default)]
pub(crate) struct Durable {
    last: u64,
    /// Batches that are written but not synced, as (batch number, first index, last index).
    written: Vec<(u64, u64, u64)>,
}

impl Durable {
    /// The index of the last entry that would survive a crash.
    pub(crate) fn last(&self) -> u64 {
        // An unsynced batch may overwrite synced entries, which then no longer count.
        let replaced = self.written.iter().map(|(_, first, _)| first - 1).min();
        replaced.map_or(self.last, |before| before.min(self.last))
    }

    pub(crate) fn appended(&mut self, batch: &Batch) {
        let indexes = batch.records.iter().filter_map(|record| match record {
            Record::Append { index, .. } => Some(*index),
            _ => None,
        });
        let (first, last) = indexes.fold((u64::MAX, 0), |(a, b), i| (a.min(i), b.max(i)));
        if last > 0 {
            self.written.push((batch.number, first, last));
        }
    }

    /// Records that all batches up to this number are synced.
    pub(crate) fn synced(&mut self, number: u64) {
        for (_, _, last) in self.written.extract_if(.., |(written, ..)| *written <= number) {
            self.last = last;
        }
    }

    /// Discards the unsynced batches after a crash.
    pub(crate) fn crashed(&mut self) {
        self.last = self.last();
        self.written.clear();
    }
}
