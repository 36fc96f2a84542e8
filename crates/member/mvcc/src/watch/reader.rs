//! The turn of one watch that is behind: it reads its events from the store, or from a window.

use api::Result;
use api::kv::KeyValue;
use api::watch::Event;

use super::window::Window;
use super::{Watch, WatchKey, WatchLimits, event};
use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::key_version::Revision;
use crate::store::Store;

/// A watch whose turn it is. A turn ends only between revisions, so it may take several steps.
#[derive(Clone, Debug)]
pub(super) struct Reader {
    pub(super) key: WatchKey,
    source: Source,
    /// The next change to read.
    pub(super) next: Revision,
    /// The buffered events of an incomplete revision, which are sent together.
    events: Vec<Event>,
    /// The size of those events.
    pub(super) bytes: usize,
    /// The number of rows (stored changes) that were read in this turn.
    rows: usize,
}

/// Where a reader gets its rows.
#[derive(Clone, Debug)]
pub(super) enum Source {
    /// The store. The turn ends after one answer, or after the rows of one step.
    Store,
    /// All rows of the window, to its end.
    Window,
    /// These rows of the window, which are all that are in the range.
    Found(Vec<Revision>),
}

/// What a reader may read.
pub(super) struct History<'a> {
    pub(super) store: &'a Store,
    /// The newest revision to read from the store.
    pub(super) newest: i64,
    pub(super) window: Option<&'a Window>,
}

/// The events of complete revisions, for one answer.
#[derive(Default)]
pub(super) struct Answer {
    pub(super) events: Vec<Event>,
    /// The size of the events.
    bytes: usize,
    pub(super) ends_turn: bool,
}

type Changes<'a> = Box<dyn Iterator<Item = Result<(Revision, KeyValue)>> + 'a>;

impl Reader {
    pub(super) fn new(key: WatchKey, main: i64, source: Source) -> Self {
        Self { key, source, next: Revision::first(main), events: Vec::new(), bytes: 0, rows: 0 }
    }

    /// Reads until an answer is full, the budget is spent, or the turn ends. If the session is
    /// held, it only completes the current revision.
    pub(super) fn read(
        &mut self,
        history: &History<'_>,
        (watch, is_held): (&Watch, bool),
        limits: &WatchLimits,
        budget: &mut Budget,
    ) -> Result<Answer> {
        let mut answer = Answer::default();
        let (changes, end) = self.source.changes(history, &watch.range, self.next);
        for item in changes {
            let (at, row) = item?;
            if at.main >= end {
                break;
            }
            if at.main != self.next.main {
                answer.add_revision(&mut self.events, &mut self.bytes);
                self.next = Revision::first(at.main);
            }
            if self.next.sub == 0 {
                let is_full = answer.events.len() >= limits.batch_events
                    || answer.bytes >= limits.batch_bytes;
                let has_had_share = is_full || self.rows >= limits.step_rows;
                answer.ends_turn = is_held || has_had_share && matches!(self.source, Source::Store);
                if answer.ends_turn || is_full {
                    return Ok(answer);
                }
            }
            if budget.is_spent() {
                return Ok(answer);
            }
            (self.next, self.rows) = (at.successor(), self.rows + 1);
            let event = match watch.range.contains(&row.key) {
                true => event::event(history.store, watch, &row)?,
                false => None,
            };
            let bytes = event.as_ref().map_or(0, Event::estimated_size);
            budget.spend(bytes);
            self.bytes = self.bytes.saturating_add(bytes);
            self.events.extend(event);
        }
        answer.add_revision(&mut self.events, &mut self.bytes);
        self.next = Revision::first(end.max(self.next.main));
        Ok(Answer { ends_turn: true, ..answer })
    }
}

impl Answer {
    /// Takes the events of a revision that is complete now, and their size.
    fn add_revision(&mut self, events: &mut Vec<Event>, bytes: &mut usize) {
        self.bytes = self.bytes.saturating_add(std::mem::take(bytes));
        // Take the whole vector if possible: this avoids copying the events of a large revision.
        match self.events.is_empty() {
            true => self.events = std::mem::take(events),
            false => self.events.append(events),
        }
    }
}

impl Source {
    /// The changes from `from` on that may affect a range, in order, and the revision before which
    /// they are complete. For a single key, the store's index yields exactly its changes.
    fn changes<'a>(
        &'a self,
        history: &History<'a>,
        range: &'a KeyRange,
        from: Revision,
    ) -> (Changes<'a>, i64) {
        let store = history.store;
        match (self, history.window, range) {
            (Self::Window, Some(window), _) => {
                (Box::new(window.rows(from).iter().cloned().map(Ok)), window.end())
            }
            (Self::Found(found), Some(window), _) => {
                let found = found[found.partition_point(|at| *at < from)..].iter();
                (Box::new(found.map(|at| Ok(window.rows(*at)[0].clone()))), window.end())
            }
            (_, _, KeyRange::Key(key)) => {
                let versions = store.versions(key, from.main);
                let versions = versions
                    .filter(move |item| item.as_ref().map_or(true, |version| version.at >= from));
                let rows = versions.map(|version| {
                    let version = version?;
                    Ok((version.at, store.row(version)?))
                });
                (Box::new(rows), history.newest + 1)
            }
            _ => (Box::new(store.rows(from, i64::MAX)), history.newest + 1),
        }
    }
}
