//! raft's in-memory log: the entries whose changes are not yet in the *base* (the on-disk store),
//! and some older ones for slow followers. The log on disk is written asynchronously.
//!
//! Invariants:
//! * Indexes follow the anchor without a gap, and terms never decrease.
//! * An append replaces all entries from its first index on, but never a committed one.
//! * Entries with the same index and term are equal on all members, as are all before them.
//! * The base has the changes of all entries up to the anchor.
//!
//! ```text
//!            anchor     first                       last
//!  ── cut ───┤ 41 ├──────┤ 42 ├── … ────────────────┤ 99 ├
//!               ▲                     ▲ the base holds all up to here
//!      only index and term
//! ```

use std::collections::VecDeque;

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub(crate) struct LogPosition {
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    #[prost(uint64, tag = "2")]
    pub(crate) term: u64,
}

impl LogPosition {
    pub(crate) fn of(entry: &Entry) -> Self {
        Self { index: entry.index, term: entry.term }
    }
}

/// The entries after the *anchor*, which is the last truncated entry.
pub(crate) struct RaftLog {
    state: RaftState,
    /// The last truncated entry; index 0 if none was truncated.
    anchor: LogPosition,
    /// Invariant: `entries[i].index == anchor.index + 1 + i`.
    entries: VecDeque<Entry>,
    /// A running total of the bytes of data, before each of the `entries` and after the last.
    offsets: VecDeque<u64>,
    /// The position of the base that is offered as a snapshot, and the members at that position.
    base: Option<(LogPosition, ConfState)>,
    /// The lowest index that changed since the last [`Self::take_changed`].
    #[cfg(feature = "testing")]
    changed: std::cell::Cell<u64>,
}

impl RaftLog {
    /// A log whose `entries` follow the anchor.
    pub(crate) fn new(
        hard_state: HardState,
        conf_state: ConfState,
        anchor: LogPosition,
        entries: Vec<Entry>,
    ) -> Self {
        let mut log = Self {
            state: RaftState { hard_state, conf_state },
            anchor,
            offsets: [0].into(),
            entries: VecDeque::with_capacity(entries.len()),
            base: None,
            #[cfg(feature = "testing")]
            changed: std::cell::Cell::new(1),
        };
        entries.into_iter().for_each(|entry| log.push(entry));
        log
    }

    pub(crate) fn last(&self) -> u64 {
        self.anchor.index + self.entries.len() as u64
    }

    pub(crate) fn anchor(&self) -> LogPosition {
        self.anchor
    }

    /// The number of entries, and the bytes of their data.
    pub(crate) fn size(&self) -> (u64, usize) {
        (self.entries.len() as u64, self.bytes_after(0))
    }

    /// The bytes of the data of the entries after this index.
    pub(crate) fn bytes_after(&self, index: u64) -> usize {
        let skipped = index.min(self.last()).saturating_sub(self.anchor.index) as usize;
        (self.offsets[self.entries.len()] - self.offsets[skipped]) as usize
    }

    fn push(&mut self, entry: Entry) {
        debug_assert_eq!(entry.index, self.last() + 1, "the log has a gap");
        debug_assert!(self.term(self.last()).is_ok_and(|term| term <= entry.term));
        self.offsets.push_back(self.offsets[self.entries.len()] + entry.data.len() as u64);
        self.entries.push_back(entry);
    }

    /// Appends entries. Existing entries from the first new index on are overwritten.
    pub(crate) fn append(&mut self, entries: &[Entry]) {
        let Some(first) = entries.first() else { return };
        debug_assert!(first.index > self.state.hard_state.commit.min(self.last()));
        #[cfg(feature = "testing")]
        self.changed.set(self.changed.get().min(first.index));
        let kept = first.index.saturating_sub(self.anchor.index + 1) as usize;
        self.entries.truncate(kept);
        self.offsets.truncate(kept + 1);
        entries.iter().for_each(|entry| self.push(entry.clone()));
    }

    /// Truncates the log through `index`, if that entry is in the log. Returns its position.
    pub(crate) fn cut(&mut self, index: u64) -> Option<LogPosition> {
        let position = LogPosition::of(self.entry(index)?);
        let count = (index - self.anchor.index) as usize;
        self.entries.drain(..count);
        self.offsets.drain(..count);
        self.anchor = position;
        debug_assert!(self.base.as_ref().is_none_or(|(base, _)| index <= base.index));
        debug_assert!(self.entries.front().is_none_or(|first| first.index == index + 1));
        debug_assert_eq!(self.offsets.len(), self.entries.len() + 1);
        Some(position)
    }

    /// Empties the log after a snapshot was installed at `anchor`.
    pub(crate) fn reset(&mut self, anchor: LogPosition, conf: &ConfState) {
        #[cfg(feature = "testing")]
        self.changed.set(self.changed.get().min(anchor.index));
        (self.anchor, self.base) = (anchor, Some((anchor, conf.clone())));
        self.set_conf(conf);
        self.entries.clear();
        self.offsets.truncate(1);
    }

    /// Sets the base that is offered as a snapshot to followers that are too far behind.
    pub(crate) fn set_base(&mut self, base: LogPosition, conf: ConfState) {
        self.base = Some((base, conf));
    }

    /// Whether the base's configuration includes this member.
    pub(crate) fn base_has(&self, member: u64) -> bool {
        let has =
            |conf: &ConfState| [&conf.voters, &conf.learners].map(|ids| ids.contains(&member));
        self.base.as_ref().is_some_and(|(_, conf)| has(conf) != [false, false])
    }

    pub(crate) fn set_conf(&mut self, conf: &ConfState) {
        self.state.conf_state = conf.clone();
    }

    pub(crate) fn set_hard_state(&mut self, hard_state: &HardState) {
        self.state.hard_state = hard_state.clone();
    }

    /// The lowest anchor that keeps at most `max_entries` entries and `max_bytes` bytes.
    pub(crate) fn lowest_anchor(&self, max_entries: u64, max_bytes: usize) -> u64 {
        let mut bytes = 0;
        let kept = self.entries.iter().rev().take_while(|entry| {
            bytes += entry.data.len();
            bytes <= max_bytes
        });
        self.last() - (kept.count() as u64).min(max_entries)
    }

    /// The lowest index that changed since the last call.
    #[cfg(feature = "testing")]
    pub(crate) fn take_changed(&self) -> u64 {
        self.changed.replace(u64::MAX)
    }

    pub(crate) fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(usize::try_from(index.checked_sub(self.anchor.index + 1)?).ok()?)
    }

    fn missing(&self, index: u64) -> Error {
        Error::Store(match index <= self.anchor.index {
            true => StorageError::Compacted,
            false => StorageError::Unavailable,
        })
    }
}

impl Storage for RaftLog {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(self.state.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if self.entry(low).is_none() || high > self.last() + 1 {
            return Err(self.missing(low));
        }
        let from = (low - self.anchor.index - 1) as usize;
        let max_bytes = max_size.into().unwrap_or(u64::MAX);
        let mut bytes = 0;
        let mut entries = Vec::new();
        for entry in self.entries.range(from..(high - self.anchor.index - 1) as usize) {
            // Stop when the estimated message size exceeds the limit, but return at least one
            // entry.
            bytes += entry.data.len() as u64 + ENTRY_OVERHEAD_BYTES;
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry.clone());
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.anchor.index {
            return Ok(self.anchor.term);
        }
        self.entry(index).map(|entry| entry.term).ok_or_else(|| self.missing(index))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.anchor.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.last())
    }

    /// The position of the base. Its data is sent outside of raft.
    ///
    /// raft silently drops a snapshot whose configuration lacks the receiver. So a new member has
    /// to wait until a flush has saved a configuration that includes it.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let min_index = request_index.max(self.anchor.index);
        let base =
            self.base.as_ref().filter(|(base, _)| base.index >= min_index && self.base_has(to));
        let Some((LogPosition { index, term }, conf)) = base else {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        };
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        (metadata.index, metadata.term) = (*index, *term);
        metadata.set_conf_state(conf.clone());
        Ok(snapshot)
    }
}

/// The maximum encoding overhead of an entry in a message.
const ENTRY_OVERHEAD_BYTES: u64 = 32;

#[cfg(test)]
mod tests {
    use raft::GetEntriesContext;

    use super::*;

    fn entry(index: u64) -> Entry {
        Entry { index, term: index / 3 + 1, data: vec![7; 100].into(), ..Entry::default() }
    }

    fn log(last: u64) -> RaftLog {
        let mut log = RaftLog::new(
            HardState::default(),
            ConfState::default(),
            LogPosition::default(),
            (1..=3).map(entry).collect(),
        );
        log.append(&(4..=last).map(entry).collect::<Vec<_>>());
        log
    }

    #[test]
    fn truncation_keeps_the_position_before_the_log() {
        let mut log = log(9);
        assert_eq!(log.size(), (9, 900));
        assert_eq!(log.cut(6), Some(LogPosition { index: 6, term: 3 }));
        assert_eq!((log.first_index(), log.last_index()), (Ok(7), Ok(9)));
        assert_eq!((log.term(6), log.term(9)), (Ok(3), Ok(4)));
        assert_eq!(log.term(5), Err(Error::Store(StorageError::Compacted)));
        assert_eq!(log.term(10), Err(Error::Store(StorageError::Unavailable)));
        assert_eq!(log.cut(6), None, "already truncated");
        assert_eq!(log.size(), (3, 300));
        log.append(&[entry(8)]);
        assert_eq!((log.last(), log.size()), (8, (2, 200)));
        assert_eq!(log.cut(8), Some(LogPosition { index: 8, term: 3 }));
        assert_eq!((log.last(), log.size()), (8, (0, 0)));
    }

    #[test]
    fn a_reset_continues_at_another_position() {
        let mut log = log(9);
        log.reset(LogPosition { index: 20, term: 8 }, &ConfState::default());
        assert_eq!((log.first_index(), log.last_index(), log.term(20)), (Ok(21), Ok(20), Ok(8)));
        log.append(&[entry(21)]);
        assert_eq!(log.last(), 21);
    }

    #[test]
    fn entries_are_returned_in_parts() {
        let log = log(9);
        let indexes = |low, high, max_bytes: u64| {
            let entries = log.entries(low, high, max_bytes, GetEntriesContext::empty(false));
            entries.map(|entries| entries.iter().map(|e| e.index).collect::<Vec<_>>())
        };
        assert_eq!(indexes(2, 5, u64::MAX), Ok(vec![2, 3, 4]));
        assert_eq!(indexes(2, 5, 1), Ok(vec![2]), "at least one");
        assert_eq!(indexes(2, 9, 300), Ok(vec![2, 3]));
        assert!(indexes(2, 11, 1).is_err());
        let anchors =
            [(4, 10_000), (100, 250), (9, 99)].map(|(n, size)| log.lowest_anchor(n, size));
        assert_eq!(anchors, [5, 7, 9]);
    }

    #[test]
    fn a_snapshot_has_the_position_of_the_base() {
        let mut log = log(9);
        assert!(log.snapshot(0, 2).is_err());
        let conf = ConfState { learners: vec![2], ..ConfState::default() };
        log.set_base(LogPosition { index: 6, term: 3 }, conf);
        assert_eq!(log.snapshot(0, 2).map(|s| s.get_metadata().index), Ok(6));
        assert!(log.snapshot(7, 2).is_err(), "older than the requested index");
        assert!(log.snapshot(0, 3).is_err(), "the follower is not in the base");
    }
}
