//! Sends history to the watches that are behind, within a budget at each step.
//!
//! ```text
//!  revisions ──────────────────────────────────────────────────────────► newest
//!  watches     a  b c      d                 e                      f
//!              └─ window ────┘ ─►                                   └─► alone
//! ```
//!
//! Most work goes to the oldest watches. A [`Window`] is read from their revision on, and each
//! watch in it looks up its own events there. They all reach the window's end, and so they gather
//! the later watches on their way: history is read once, whatever the ranges.
//!
//! The rest of the work goes to the newest watch, which thus does not wait for those far behind.

use api::Result;
use api::watch::WatchResponse;

use super::reader::{History, Reader, Source};
use super::window::Window;
use super::{WatchKey, Watchers};
use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::layer::Layer;
use crate::store::Store;

/// The work for the oldest watches, as a multiple of that for the newest.
const OLDEST_SHARE: i64 = 4;

/// The work in progress for the watches that are behind.
#[derive(Clone, Debug, Default)]
pub(super) struct CatchUp {
    window: Option<Window>,
    /// Only one watch reads at a time, because its buffered events take memory.
    reader: Option<Reader>,
    /// Whom the current work is for.
    side: Side,
    /// The work for the oldest watches, less [`OLDEST_SHARE`] times that for the newest.
    balance: i64,
    /// The rows of earlier windows. Dropping a large one at once would stall requests.
    garbage: Vec<Layer>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Side {
    #[default]
    Oldest,
    Newest,
}

impl CatchUp {
    /// Whether a later step has something to finish.
    pub(super) fn is_busy(&self) -> bool {
        self.reader.is_some() || self.window.is_some() || !self.garbage.is_empty()
    }

    /// Ends the turn of a watch that has ended. A new watch may get the same key.
    pub(super) fn forget(&mut self, key: WatchKey) {
        self.reader.take_if(|reader| reader.key == key);
    }

    fn close_window(&mut self) {
        self.garbage.extend(self.window.take().map(Window::into_rows));
    }

    /// Frees about this many rows of earlier windows.
    fn free(&mut self, mut rows: usize) {
        while let Some(layer) = self.garbage.pop_if(|layer| layer.len() <= rows) {
            rows -= layer.len();
        }
        if let Some(layer) = self.garbage.last_mut() {
            layer.free_flushed(rows);
        }
    }
}

impl Watchers {
    /// Lets the watches that are behind read history, up to the limits of one step.
    pub(super) fn catch_up(&mut self, store: &Store) -> Result<()> {
        let mut budget = Budget::new(self.limits.step_rows);
        // A step has no more answers than there are watches, so a single one takes short steps.
        let max_queued = self.queue.len() + self.behind.len().max(1);
        while self.has_readers() && !budget.is_spent() && self.queue.len() < max_queued {
            let before = budget.keys();
            self.advance(store, &mut budget)?;
            let work = (if budget.is_spent() { before } else { before - budget.keys() }) as i64;
            self.catch_up.balance += match self.catch_up.side {
                Side::Oldest => work,
                Side::Newest => -OLDEST_SHARE * work,
            };
        }
        if !self.has_readers() {
            self.catch_up.close_window();
            self.catch_up.balance = 0;
        }
        self.catch_up.free(self.limits.step_rows);
        Ok(())
    }

    fn has_readers(&self) -> bool {
        self.catch_up.reader.is_some() || !self.behind.is_empty()
    }

    /// Continues the current turn, or prepares the next.
    fn advance(&mut self, store: &Store, budget: &mut Budget) -> Result<()> {
        if let Some(reader) = self.catch_up.reader.take() {
            return self.continue_turn(store, reader, budget);
        }
        self.catch_up.side = if self.catch_up.balance > 0 { Side::Newest } else { Side::Oldest };
        self.catch_up.reader = match self.catch_up.side {
            Side::Newest => {
                self.behind.last().map(|(next, key)| Reader::new(*key, *next, Source::Store))
            }
            Side::Oldest if self.catch_up.window.is_some() => self.next_in_window(store, budget)?,
            Side::Oldest => self.begin_with_oldest(store),
        };
        Ok(())
    }

    /// Opens a window at the oldest watch if that pays, or else gives it a turn alone.
    fn begin_with_oldest(&mut self, store: &Store) -> Option<Reader> {
        let mut oldest = self.behind.iter().copied();
        let (next, key) = oldest.next()?;
        let is_near = |(other, _): (i64, _)| other - next <= self.limits.step_rows as i64;
        if (store.compact_revision()..=self.synced_revision).contains(&next)
            && oldest.next().is_some_and(is_near)
            && self.range_to_filter(key).is_some()
        {
            self.catch_up.window = Some(Window::at(next));
            return None;
        }
        Some(Reader::new(key, next, Source::Store))
    }

    /// Fills the window, and begins the turn of its next watch. Closes it if there is none.
    fn next_in_window(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<Reader>> {
        let Some(window) = &mut self.catch_up.window else { return Ok(None) };
        if !window.fill(store, self.synced_revision, &self.behind, &self.limits, budget)? {
            return Ok(None);
        }
        let Some((next, key)) = window.pick(&self.behind) else {
            self.catch_up.close_window();
            return Ok(None);
        };
        // A window is empty if the host has no memory for its first revision.
        let window = self.catch_up.window.as_ref().filter(|window| next < window.end());
        let source =
            window.zip(self.range_to_filter(key)).map_or(Source::Store, |(window, range)| {
                window.find(range, next, budget).map_or(Source::Window, Source::Found)
            });
        Ok(Some(Reader::new(key, next, source)))
    }

    /// The range of a watch, unless it is a single key, whose changes the store's index has.
    fn range_to_filter(&self, (session, id): WatchKey) -> Option<&KeyRange> {
        let range = &self.sessions.get(&session)?.watches.get(&id)?.range;
        (!matches!(range, KeyRange::Key(_))).then_some(range)
    }

    /// Lets a watch read one answer, and sends that.
    fn continue_turn(
        &mut self,
        store: &Store,
        mut reader: Reader,
        budget: &mut Budget,
    ) -> Result<()> {
        let key = reader.key;
        if let Some(why) = self.reason_to_cancel(store, &reader) {
            budget.spend(0);
            self.cancel_with(key, why);
            return Ok(());
        }
        let session = &self.sessions[&key.0];
        let watch = (&session.watches[&key.1], session.held);
        let newest = self.synced_revision;
        let window = self.catch_up.window.as_ref();
        let rows = budget.keys();
        let answer =
            reader.read(&History { store, newest, window }, watch, &self.limits, budget)?;
        // A turn costs something even if it has found no row.
        budget.spend_keys(usize::from(budget.keys() == rows));
        self.set_position(key, Some(reader.next.main).filter(|next| *next <= newest));
        if !answer.events.is_empty() {
            self.send(key, store.revision(), answer.events);
        }
        self.catch_up.reader = (!answer.ends_turn).then_some(reader);
        Ok(())
    }

    fn reason_to_cancel(&self, store: &Store, reader: &Reader) -> Option<WatchResponse> {
        if reader.next.main < store.compact_revision() {
            return Some(compacted(store.compact_revision()));
        }
        (reader.bytes > self.limits.revision_bytes).then(|| {
            let cancel_reason = format!(
                "kvorum: this member has no memory for the events of revision {}; watch from the \
                 next one, fewer keys, or without prev_kv",
                reader.next.main
            );
            WatchResponse { cancel_reason, ..WatchResponse::default() }
        })
    }

    /// Cancels all watches as compacted. A replica calls this when its history gets a gap up to
    /// `compact_revision`, since watches would miss the events in the gap.
    pub fn cancel_all(&mut self, compact_revision: i64) {
        for key in self.keys() {
            self.cancel_with(key, compacted(compact_revision));
        }
        self.catch_up.close_window();
    }

    fn cancel_with(&mut self, key: WatchKey, why: WatchResponse) {
        self.remove(key);
        self.queue.push_back((key.0, WatchResponse { watch_id: key.1, canceled: true, ..why }));
    }
}

/// The reason to cancel a watch whose next revision is compacted. As in etcd the header is empty.
fn compacted(compact_revision: i64) -> WatchResponse {
    WatchResponse { compact_revision, ..WatchResponse::default() }
}
