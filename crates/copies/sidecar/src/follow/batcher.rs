//! Splits replicated changes into batches that each fit into one `FollowRequest`.

use std::collections::VecDeque;

use api::Message as _;
use api::follow::{FollowRequest, RowSlice};
use api::history::HistoryRow;
use api::limits::FOLLOW_BYTES;
use api::watch::Event;
use mvcc::Revision;
use mvcc::history::history_row;

/// A batch is full once it reaches this many bytes, or `BATCH_ROWS` rows.
const BATCH_BYTES: usize = 1024 * 1024;
const BATCH_ROWS: usize = 5000;

/// The bytes by which a request in the log may exceed its `FollowRequest`.
const WRAPPER_BYTES: usize = 16;

/// Cuts the beginning off the first row of a request that is too large for the log. Returns the
/// requests that carry it, which must be proposed first.
pub(super) fn cut_slices(request: &mut FollowRequest) -> Vec<FollowRequest> {
    let is_large = request.encoded_len() + WRAPPER_BYTES > FOLLOW_BYTES;
    let FollowRequest { cluster, incomplete, .. } = *request;
    let Some(row) = request.rows.first_mut().filter(|_| is_large) else { return Vec::new() };
    let (mut slices, mut next) = (Vec::new(), RowSlice { key: row.key.clone(), ..<_>::default() });
    while row.value.len() > BATCH_BYTES {
        let slice = RowSlice { bytes: row.value.split_to(BATCH_BYTES), ..next.clone() };
        let slice = Some(slice.into());
        slices.push(FollowRequest { cluster, incomplete, slice, ..<_>::default() });
        next.offset += BATCH_BYTES as u64;
    }
    request.slice = Some(next.into());
    slices
}

/// A buffer of changes that are not proposed yet.
#[derive(Default)]
pub(super) struct Batcher {
    rows: VecDeque<(Revision, HistoryRow)>,
    bytes: usize,
    /// The revision of the last change that was added.
    last: Revision,
    /// The last revision that was put into a batch, and how many of its changes are in batches.
    taken: (i64, u32),
}

pub(super) struct ChangeBatch {
    pub(super) rows: Vec<HistoryRow>,
    /// Whether the last revision continues in the next batch.
    pub(super) more: bool,
    /// How many changes of the first revision were in earlier batches.
    pub(super) before: u32,
}

impl Batcher {
    pub(super) fn add(&mut self, at: Revision, row: HistoryRow) {
        self.bytes += row.key.len() + row.value.len();
        self.last = at;
        self.rows.push_back((at, row));
    }

    /// Adds the events of a watch, and numbers their sub-revisions in order of arrival.
    pub(super) fn add_events(&mut self, events: Vec<Event>) {
        for event in events {
            let main = event.kv.mod_revision;
            let sub = if main == self.last.main { self.last.sub + 1 } else { 0 };
            let at = Revision { main, sub };
            self.add(at, history_row(at, &event.kv));
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= BATCH_BYTES || self.rows.len() >= BATCH_ROWS
    }

    /// Removes the next batch. Unless `is_revision_complete`, more changes of the newest revision
    /// may follow. Then this returns `None` until the buffer is full, and holds one change back so
    /// that [`ChangeBatch::more`] is known.
    pub(super) fn next_batch(&mut self, is_revision_complete: bool) -> Option<ChangeBatch> {
        if self.rows.is_empty() || !is_revision_complete && !self.is_full() {
            return None;
        }
        let count = self.batch_length(self.rows.len() - usize::from(!is_revision_complete));
        let (mut rows, mut bytes, mut before) = (Vec::new(), 0, None);
        for (at, row) in self.rows.drain(..count) {
            if self.taken.0 != at.main {
                self.taken = (at.main, 0);
            }
            before.get_or_insert(self.taken.1);
            self.taken.1 += 1;
            bytes += row.key.len() + row.value.len();
            rows.push(row);
        }
        self.bytes -= bytes;
        let more = self.rows.front().is_some_and(|(next, _)| next.main == self.taken.0);
        before.map(|before| ChangeBatch { rows, more, before })
    }

    /// How many of the first `available` changes make the next batch. It ends between two revisions
    /// if it can: a store is flushed only there, and takes no more changes while its flush is due.
    fn batch_length(&self, available: usize) -> usize {
        let (mut count, mut bytes, mut last_boundary) = (0, 0, None);
        while count < available.min(BATCH_ROWS) && bytes < BATCH_BYTES {
            let (at, row) = &self.rows[count];
            // A large row is a batch of its own, as only the first row of a request is sliced.
            if count > 0 && row.value.len() > BATCH_BYTES {
                break;
            }
            (count, bytes) = (count + 1, bytes + row.key.len() + row.value.len());
            if self.rows.get(count).is_none_or(|(next, _)| next.main != at.main) {
                last_boundary = Some(count);
            }
        }
        last_boundary.unwrap_or(count)
    }
}

#[cfg(test)]
mod tests {
    use api::kv::KeyValue;

    use super::*;

    fn events(main: i64, count: usize) -> Vec<Event> {
        let kv = KeyValue { key: "k".into(), mod_revision: main, version: 1, ..<_>::default() };
        vec![Event { kv, ..Event::default() }; count]
    }

    #[test]
    fn a_revision_is_divided_only_if_it_is_large() {
        let mut batcher = Batcher::default();
        batcher.add_events(events(2, 2));
        assert!(batcher.next_batch(false).is_none(), "got a batch before the buffer was full");
        batcher.add_events(events(3, BATCH_ROWS));
        let mut next = |is_revision_complete| {
            let batch = batcher.next_batch(is_revision_complete).expect("a batch");
            (batch.rows.len(), batch.more, batch.before)
        };
        assert_eq!([next(false), next(false)], [(2, false, 0), (BATCH_ROWS - 1, true, 0)]);
        batcher.add_events(events(4, 1));
        let batch = batcher.next_batch(true).expect("the remaining rows");
        assert_eq!((batch.rows.len(), batch.more, batch.before), (2, false, BATCH_ROWS as u32 - 1));
        assert!(batcher.next_batch(true).is_none() && batcher.bytes == 0);
    }

    #[test]
    fn a_history_of_transactions_is_divided_between_them() {
        let mut batcher = Batcher::default();
        (2..300).for_each(|main| batcher.add_events(events(main, 127)));
        let batches: Vec<_> = std::iter::from_fn(|| batcher.next_batch(true)).collect();
        assert_eq!(batches.iter().map(|batch| batch.rows.len()).sum::<usize>(), 298 * 127);
        assert!(batches.len() > 5 && batches.iter().all(|batch| !batch.more));
    }

    #[test]
    fn rows_of_any_size_reach_a_store_in_requests_that_the_log_accepts() {
        let (mut batcher, mut store) = (Batcher::default(), mvcc::Store::new());
        let sizes = [BATCH_BYTES - 100, FOLLOW_BYTES - 100, 1, FOLLOW_BYTES - 40, 17 << 20, 1];
        for (main, size) in (2..).zip(sizes) {
            let mut events = events(main, 1);
            events[0].kv.value = vec![7; size].into();
            batcher.add_events(events);
        }
        let (bytes, mut sliced) = (batcher.bytes, 0);
        while let Some(ChangeBatch { rows, more, before }) = batcher.next_batch(true) {
            let mut last = FollowRequest { rows, more, before, ..<_>::default() };
            let slices = cut_slices(&mut last);
            sliced += usize::from(last.slice.is_some());
            for request in slices.into_iter().chain([last]) {
                store.follow(&request).unwrap();
                mvcc::check::request(&request.into(), &api::limits::RequestLimits::MAX).unwrap();
            }
        }
        assert_eq!((store.revision(), store.bytes(), sliced), (7, bytes as u64, 2));
    }

    #[test]
    fn the_last_change_is_held_back_until_its_revision_is_complete() {
        let mut batcher = Batcher::default();
        batcher.add_events(events(2, BATCH_ROWS));
        let batch = batcher.next_batch(false).expect("a full batch");
        assert_eq!((batch.rows.len(), batch.more, batch.before), (BATCH_ROWS - 1, true, 0));
        let batch = batcher.next_batch(true).expect("the held-back row");
        assert_eq!((batch.rows.len(), batch.more, batch.before), (1, false, BATCH_ROWS as u32 - 1));
    }
}
