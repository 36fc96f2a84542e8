//! Counts the bytes of log batches that were handed to the disk but are not synced yet, so that a
//! hanging disk does not fill the memory.

use std::collections::VecDeque;

/// The number of unsynced bytes at which the log gets no more entries. It is twice the bytes that a
/// leader has in flight to one follower, so a disk that is only slow does not reach it.
pub(crate) const UNSYNCED_BYTES: usize =
    2 * api::limits::PEER_INFLIGHT_MESSAGES * api::limits::RAFT_BATCH_BYTES;

/// The batches that are not durable yet.
#[derive(Default)]
pub(crate) struct Unsynced {
    /// The number of the batch, and the bytes, for each of raft's `Ready`s. Invariant: numbers do
    /// not decrease.
    batches: VecDeque<(u64, usize)>,
    /// Invariant: the bytes of all `batches`.
    bytes: usize,
}

impl Unsynced {
    pub(crate) fn add(&mut self, batch: u64, bytes: usize) {
        debug_assert!(self.batches.back().is_none_or(|(last, _)| *last <= batch));
        self.batches.push_back((batch, bytes));
        self.bytes += bytes;
    }

    /// Removes the batches up to this one, which are durable.
    pub(crate) fn persisted(&mut self, batch: u64) {
        while let Some((_, bytes)) = self.batches.pop_front_if(|(number, _)| *number <= batch) {
            self.bytes -= bytes;
        }
        debug_assert!(!self.batches.is_empty() || self.bytes == 0);
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= UNSYNCED_BYTES
    }
}
