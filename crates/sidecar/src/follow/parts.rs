//! Divides a history into requests of limited size.

use std::collections::VecDeque;

use api::history::HistoryRow;
use api::watch::Event;
use mvcc::Revision;
use mvcc::history::history_row;

/// Bytes and rows from which on a request is complete.
const BYTES: usize = 1024 * 1024;
const ROWS: usize = 5000;

/// Changes that are not sent yet.
#[derive(Default)]
pub(super) struct Parts {
    rows: VecDeque<(Revision, HistoryRow)>,
    bytes: usize,
    /// The position of the last change that was added.
    last: Revision,
    /// The last revision of which changes were taken, and their number.
    taken: (i64, u32),
}

/// The changes for a request.
pub(super) struct ChangeBatch {
    pub(super) rows: Vec<HistoryRow>,
    /// Whether the last revision goes on in the next request.
    pub(super) more: bool,
    /// How many changes of the first revision were taken before.
    pub(super) before: u32,
}

impl Parts {
    /// Adds a change.
    pub(super) fn add(&mut self, at: Revision, row: HistoryRow) {
        self.bytes += row.key.len() + row.value.len();
        self.last = at;
        self.rows.push_back((at, row));
    }

    /// Adds the events of a watch of all keys, which come in the order of their changes.
    pub(super) fn add_events(&mut self, events: Vec<Event>) {
        for event in events {
            let main = event.kv.mod_revision;
            let sub = if main == self.last.main { self.last.sub + 1 } else { 0 };
            let at = Revision { main, sub };
            self.add(at, history_row(at, &event.kv));
        }
    }

    /// Whether there is enough for a request.
    pub(super) fn is_full(&self) -> bool {
        self.bytes >= BYTES || self.rows.len() >= ROWS
    }

    /// Takes the changes for the next request. `is_whole` says whether the last revision is
    /// complete: otherwise one change is held back, so that it is known whether the revision goes
    /// on.
    pub(super) fn take(&mut self, is_whole: bool) -> Option<ChangeBatch> {
        if self.rows.is_empty() || !is_whole && !self.is_full() {
            return None;
        }
        let (mut rows, mut bytes, mut before) = (Vec::new(), 0, None);
        let kept = usize::from(!is_whole);
        while self.rows.len() > kept && bytes < BYTES && rows.len() < ROWS {
            let Some((at, row)) = self.rows.pop_front() else { break };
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
        let mut parts = Parts::default();
        parts.add_events(events(2, 2));
        assert!(parts.take(false).is_none(), "more of it may come, and there is little");
        parts.add_events(events(3, ROWS));
        let taken = parts.take(false).expect("it is full");
        assert_eq!((taken.rows.len(), taken.more, taken.before), (ROWS, true, 0));
        parts.add_events(events(4, 1));
        let taken = parts.take(true).expect("there is a rest");
        assert_eq!((taken.rows.len(), taken.more, taken.before), (3, false, ROWS as u32 - 2));
        assert!(parts.take(true).is_none() && parts.bytes == 0);
    }

    #[test]
    fn the_last_change_is_held_back_until_its_revision_is_complete() {
        let mut parts = Parts::default();
        parts.add_events(events(2, ROWS));
        let taken = parts.take(false).expect("it is full");
        assert_eq!((taken.rows.len(), taken.more, taken.before), (ROWS - 1, true, 0));
        let taken = parts.take(true).expect("it was the last one");
        assert_eq!((taken.rows.len(), taken.more, taken.before), (1, false, ROWS as u32 - 1));
    }
}
