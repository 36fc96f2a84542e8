//! Finds the synced watches whose range contains a changed key.

use super::{Watch, WatchKey, WatchesByRevision};
use crate::range_map::RangeMap;

/// The synced watches, by their range.
#[derive(Clone, Debug, Default)]
pub(super) struct SyncedWatches {
    /// The watches of each range, by their start revision. Invariant: no set is empty.
    ranges: RangeMap<WatchesByRevision>,
    len: usize,
}

impl SyncedWatches {
    pub(super) fn insert(&mut self, key: WatchKey, watch: &Watch) {
        self.ranges.update(&watch.range, &mut |watches| {
            self.len += usize::from(watches.insert((watch.start, key)));
            true
        });
    }

    pub(super) fn remove(&mut self, key: WatchKey, watch: &Watch) {
        self.ranges.update(&watch.range, &mut |watches| {
            self.len -= usize::from(watches.remove(&(watch.start, key)));
            !watches.is_empty()
        });
    }

    /// The watches whose range contains `key`, each with its start revision.
    pub(super) fn matching(&self, key: &[u8]) -> Vec<(i64, WatchKey)> {
        let mut found = Vec::new();
        self.ranges.search(key, &|end| end.is_after(key), &mut |_, watches| {
            debug_assert!(!watches.is_empty());
            for watch in watches {
                found.push(*watch);
            }
        });
        found
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }
}
