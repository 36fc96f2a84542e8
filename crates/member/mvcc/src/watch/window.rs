//! A part of history that is read once, for all watches that are behind in it.

use api::Result;
use api::kv::KeyValue;

use super::{FIRST_WATCH, WatchKey, WatchLimits, WatchesByRevision};
use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::key_version::{KeyVersion, Revision};
use crate::layer::{Layer, footprint};
use crate::store::Store;

/// Each watch in a window costs a lookup and a message. So a window grows by this many bytes for
/// each, up to [`LARGE_BYTES`], and beyond that only by one small row.
const BYTES_PER_WATCH: usize = 4096;
const LARGE_BYTES: usize = 16 * 1024 * 1024;

/// A watch looks its rows up by key if they are at most one in this many. Otherwise it is cheaper
/// to filter all rows.
const SPARSE: usize = 4;

/// Consecutive revisions in memory, with an index by key.
///
/// ```text
///  revisions   first ··········· last ······ end
///              └─ the watches that ─┘ └ written while they are served
///                 it serves
/// ```
#[derive(Clone, Debug)]
pub(super) struct Window {
    rows: Layer,
    first: i64,
    /// The next change to read.
    next: Revision,
    /// The last revision whose watches are served. It is set when the first watch is, so that
    /// watches that fall behind later cannot keep the window open forever.
    last: Option<i64>,
    /// The number of watches that were found behind at the revisions before `counted_to`.
    watches: usize,
    counted_to: i64,
}

impl Window {
    /// An empty window that begins at a revision.
    pub(super) fn at(first: i64) -> Self {
        let rows = Layer::default();
        let next = Revision::first(first);
        Self { rows, first, next, last: None, watches: 0, counted_to: first }
    }

    /// The first revision that the window does not have completely.
    pub(super) fn end(&self) -> i64 {
        self.next.main
    }

    /// Reads on until the window is full, or has the revision `newest`. Returns false if the budget
    /// was spent first. Because the window follows new writes, its watches can become synced.
    pub(super) fn fill(
        &mut self,
        store: &Store,
        newest: i64,
        behind: &WatchesByRevision,
        limits: &WatchLimits,
        budget: &mut Budget,
    ) -> Result<bool> {
        if self.end() > newest || self.is_full(behind, limits) {
            return Ok(true);
        }
        for item in store.rows(self.next, newest) {
            let (at, row) = item?;
            if at.main != self.next.main {
                self.next = Revision::first(at.main);
            }
            if self.is_full(behind, limits) {
                return Ok(true);
            }
            if budget.is_spent() {
                return Ok(false);
            }
            budget.spend(row.key.len() + row.value.len());
            self.rows.push(KeyVersion::of(at, &row), row);
            self.next = at.successor();
        }
        self.next = Revision::first(newest + 1);
        Ok(true)
    }

    /// Whether to read no further. A window ends between revisions, unless the host has no memory
    /// for the current one. Counts the watches that the window has reached.
    fn is_full(&mut self, behind: &WatchesByRevision, limits: &WatchLimits) -> bool {
        let bytes = self.rows.footprint();
        if bytes / 2 > limits.revision_bytes {
            return true;
        }
        let min_rows = limits.batch_events.min(limits.step_rows);
        if self.next.sub > 0 || self.rows.len() < min_rows && bytes < limits.batch_bytes {
            return false;
        }
        let end = self.last.map_or(self.end(), |last| last + 1);
        if self.counted_to < end && bytes >= self.wanted_bytes(limits) {
            let reached = behind.range((self.counted_to, FIRST_WATCH)..(end, FIRST_WATCH));
            (self.watches, self.counted_to) = (self.watches + reached.count(), end);
        }
        bytes >= self.wanted_bytes(limits)
    }

    fn wanted_bytes(&self, limits: &WatchLimits) -> usize {
        let for_each = |bytes| self.watches.saturating_mul(bytes);
        let wanted = for_each(BYTES_PER_WATCH).min(LARGE_BYTES).max(for_each(footprint(0)));
        wanted.min(limits.revision_bytes / 2)
    }

    /// Picks the next watch to serve, with its next revision. The window must be filled.
    pub(super) fn pick(&mut self, behind: &WatchesByRevision) -> Option<(i64, WatchKey)> {
        let last = *self.last.get_or_insert(self.first.max(self.next.main - 1));
        behind.range((self.first, FIRST_WATCH)..(last + 1, FIRST_WATCH)).next().copied()
    }

    /// The changes of a range from revision `main` on, in order. `None` if they are not
    /// [sparse](SPARSE).
    pub(super) fn find(
        &self,
        range: &KeyRange,
        main: i64,
        budget: &mut Budget,
    ) -> Option<Vec<Revision>> {
        let mut allowance = self.rows(Revision::first(main)).len() / SPARSE;
        let mut found = Vec::new();
        for versions in self.rows.versions_from(range, main) {
            let work = versions.len().max(1);
            allowance = allowance.checked_sub(work)?;
            budget.spend_keys(usize::from(versions.is_empty()));
            found.extend(versions.iter().map(|version| version.at));
        }
        api::sort::by(&mut found, Ord::cmp);
        Some(found)
    }

    /// The rows from a revision on, in order.
    pub(super) fn rows(&self, from: Revision) -> &[(Revision, KeyValue)] {
        self.rows.rows(from)
    }

    /// The rows, for the caller to free.
    pub(super) fn into_rows(self) -> Layer {
        self.rows
    }
}
