//! Watches, which send changes to the clients that asked for them.
//!
//! ```text
//!                    start in the past
//!        ┌─ create ──────────────────────►  behind(next)  ──┐ next below the compact revision:
//!        │                                   │   ▲          │ canceled
//!        │ start now or              caught  │   │ too much │
//!        │ in the future                 up  ▼   │ at once, └──►
//!        └─────────────────────────────────► synced   or held
//! ```
//!
//! A *synced* watch was sent all events up to [`Watchers::synced_revision`], and is found by key
//! when a key changes. Watches that are *behind* read history together, in bounded steps.
//! No event is ever dropped: a watch that cannot be served now falls behind. So do the watches of a
//! session (a client's watch stream) that is *held* because the client reads too slowly.

mod catch_up;
mod event;
mod live;
mod reader;
mod request;
mod synced;
mod window;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::watch::{Event, WatchResponse};
use api::{Result, limits};

use crate::key_range::KeyRange;
use crate::key_version::Revision;
use crate::store::{Store, header};
use catch_up::CatchUp;
use synced::SyncedWatches;

/// Identifies a watch by its session and its watch id.
type WatchKey = (u64, i64);

const FIRST_WATCH: WatchKey = (0, i64::MIN);

/// Watches in the order of a revision that each has.
type WatchesByRevision = BTreeSet<(i64, WatchKey)>;

#[derive(Clone, Debug)]
struct Watch {
    range: KeyRange,
    /// The first revision to send, as the client asked; 0 for new changes only.
    start: i64,
    no_put: bool,
    no_delete: bool,
    prev_kv: bool,
    fragment: bool,
    progress_notify: bool,
    /// Whether no event was sent since the last call of [`Watchers::notify_progress`].
    idle: bool,
    /// The next revision to read from history; `None` for a synced watch.
    behind: Option<i64>,
}

/// The watches of one session.
#[derive(Clone, Debug, Default)]
struct Session {
    watches: BTreeMap<i64, Watch>,
    /// The id to try first for the next watch.
    next_id: i64,
    /// Whether the session is paused, because its client cannot receive more events now.
    held: bool,
}

/// The limits on the number of watches, and on the work that is done at once.
#[derive(Clone, Copy, Debug)]
struct WatchLimits {
    /// The maximum number of watches on this member.
    watches: usize,
    /// The number of events at which an answer ends, once the current revision is complete.
    batch_events: usize,
    /// The estimated bytes of events at which an answer ends, as for `batch_events`.
    batch_bytes: usize,
    /// Limits one call of [`Watchers::changed`]: both the events that it sends, and the changes and
    /// watches that it examines. Watches that are not served fall behind.
    live_events: usize,
    /// The rows (stored changes) that one step reads, summed over all watches.
    step_rows: usize,
    /// The estimated bytes of events that one step returns.
    step_bytes: usize,
    /// The estimated bytes of one revision's events above which a watch is cancelled. It also
    /// limits the events that one call of [`Watchers::changed`] collects, and the size of a window.
    revision_bytes: usize,
}

const LIMITS: WatchLimits = WatchLimits {
    watches: limits::WATCHES,
    batch_events: limits::WATCH_BATCH_EVENTS,
    batch_bytes: limits::WATCH_BATCH_BYTES,
    live_events: 10 * limits::WATCH_BATCH_EVENTS,
    step_rows: 10 * limits::WATCH_BATCH_EVENTS,
    step_bytes: 1024 * 1024,
    revision_bytes: usize::MAX,
};

/// The result of [`Watchers::step`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// Messages by session, in order.
    pub messages: Vec<(u64, WatchResponse)>,
    /// True if watches are behind or messages are left: call again soon.
    pub more: bool,
}

/// All watches of one member. Methods that read history fail if the disk cannot be read.
#[derive(Clone, Debug)]
pub struct Watchers {
    sessions: BTreeMap<u64, Session>,
    /// Invariant: the number of watches in `sessions`.
    count: usize,
    synced: SyncedWatches,
    /// Watches that are behind, of sessions that are not held, by their next revision.
    behind: WatchesByRevision,
    catch_up: CatchUp,
    /// Synced watches were sent all changes up to this revision, except those from `unmatched` on.
    synced_revision: i64,
    /// Set while a write is too large to be sent live: its next row to match against the watches.
    /// Until all its rows are matched, no watch becomes synced.
    unmatched: Option<Revision>,
    limits: WatchLimits,
    /// Messages to send, in order.
    queue: VecDeque<(u64, WatchResponse)>,
}

impl Watchers {
    /// Creates an empty set of watches, at the current revision of a store.
    pub fn new(store: &Store) -> Self {
        Self {
            sessions: BTreeMap::new(),
            count: 0,
            synced: SyncedWatches::default(),
            behind: BTreeSet::new(),
            catch_up: CatchUp::default(),
            synced_revision: store.revision(),
            unmatched: None,
            limits: LIMITS,
            queue: VecDeque::new(),
        }
    }

    /// Sets the number of rows of history that one step reads, at least one.
    #[must_use]
    pub fn with_step_rows(mut self, rows: usize) -> Self {
        (self.limits.live_events, self.limits.step_rows) = (rows.max(1), rows.max(1));
        self
    }

    /// Limits the bytes of one revision's events, for a host with little memory.
    #[must_use]
    pub fn with_revision_bytes(mut self, bytes: usize) -> Self {
        self.limits.revision_bytes = bytes;
        self
    }

    /// Like [`new`](Self::new), with limits on the events per answer and the rows per step.
    #[cfg(feature = "testing")]
    pub fn with_step_limits(store: &Store, events: usize, rows: usize) -> Self {
        let limits = WatchLimits { batch_events: events, ..LIMITS };
        Self { limits, ..Self::new(store) }.with_step_rows(rows)
    }

    /// Like [`new`](Self::new), with a limit on the number of watches.
    #[cfg(feature = "testing")]
    pub fn with_watch_limit(store: &Store, watches: usize) -> Self {
        Self { limits: WatchLimits { watches, ..LIMITS }, ..Self::new(store) }
    }

    /// The number of watches.
    pub fn len(&self) -> usize {
        self.count
    }

    /// True if there are no watches.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Ends a session and its watches, without a message to its client.
    pub fn end(&mut self, session: u64) {
        self.queue.retain(|(to, _)| *to != session);
        let Some(ended) = self.sessions.remove(&session) else { return };
        self.count -= ended.watches.len();
        debug_assert!(!self.sessions.is_empty() || self.count == 0);
        for (id, watch) in &ended.watches {
            self.unlist((session, *id), watch);
        }
    }

    /// Holds or releases a session. The watches of a held session fall behind instead of filling
    /// memory, and read history once it is released. Responses to its requests are still sent.
    pub fn hold(&mut self, session: u64, held: bool) {
        let state = self.sessions.entry(session).or_default();
        if std::mem::replace(&mut state.held, held) == held {
            return;
        }
        for (id, watch) in &state.watches {
            let Some(next) = watch.behind else { continue };
            match held {
                true => self.behind.remove(&(next, (session, *id))),
                false => self.behind.insert((next, (session, *id))),
            };
        }
    }

    /// Sends the current revision to the watches that asked for progress, are synced, and had no
    /// event since the last call. The caller decides how often (etcd: every ten minutes).
    pub fn notify_progress(&mut self, store: &Store) -> Result<()> {
        debug_assert_eq!(
            self.count,
            self.sessions.values().map(|it| it.watches.len()).sum::<usize>()
        );
        self.changed(store)?;
        let revision = store.revision();
        let all_sent = self.unmatched.is_none();
        for (session, state) in &mut self.sessions {
            for (id, watch) in &mut state.watches {
                let due = all_sent
                    && !state.held
                    && watch.progress_notify
                    && watch.idle
                    && watch.behind.is_none()
                    && watch.start <= revision;
                watch.idle = true;
                if due {
                    let header = header(revision);
                    let response =
                        WatchResponse { header, watch_id: *id, ..WatchResponse::default() };
                    self.queue.push_back((*session, response));
                }
            }
        }
        Ok(())
    }

    /// Sends new events to synced watches, lets those that are behind read some history, and
    /// returns the messages. The amount of work is limited. The events of one revision are sent
    /// together, however many there are; a watch that asked for fragments gets them in several
    /// messages.
    #[must_use = "each message is returned only once"]
    pub fn step(&mut self, store: &Store) -> Result<Step> {
        self.changed(store)?;
        match self.unmatched {
            Some(_) => self.match_large_change(store)?,
            None => self.catch_up(store)?,
        }
        let messages = self.take_messages();
        let is_reading = !self.behind.is_empty() || self.catch_up.is_busy();
        let more = is_reading || self.unmatched.is_some() || !self.queue.is_empty();
        Ok(Step { messages, more })
    }

    /// Takes messages from the queue, up to about `step_bytes`.
    fn take_messages(&mut self) -> Vec<(u64, WatchResponse)> {
        let mut messages = Vec::new();
        let mut bytes = 0;
        while bytes < self.limits.step_bytes
            && let Some((session, response)) = self.queue.pop_front()
        {
            bytes += response.event_bytes();
            messages.push((session, response));
        }
        messages
    }

    /// Takes all queued messages, without advancing any watch.
    #[cfg(feature = "testing")]
    pub fn take_answers(&mut self) -> Vec<(u64, WatchResponse)> {
        std::mem::take(&mut self.queue).into()
    }

    fn watch(&mut self, (session, id): WatchKey) -> Option<&mut Watch> {
        self.sessions.get_mut(&session)?.watches.get_mut(&id)
    }

    fn keys(&self) -> Vec<WatchKey> {
        let sessions = self.sessions.iter();
        sessions.flat_map(|(to, state)| state.watches.keys().map(move |id| (*to, *id))).collect()
    }

    /// Makes a watch read history from revision `next` on, or with `None` makes it synced.
    fn set_position(&mut self, key: WatchKey, next: Option<i64>) {
        let Some(session) = self.sessions.get_mut(&key.0) else { return };
        let Some(watch) = session.watches.get_mut(&key.1) else { return };
        match std::mem::replace(&mut watch.behind, next) {
            Some(old) => drop(self.behind.remove(&(old, key))),
            None => self.synced.remove(key, watch),
        }
        match next {
            Some(_) if session.held => {}
            Some(next) => drop(self.behind.insert((next, key))),
            None => self.synced.insert(key, watch),
        }
    }

    /// Takes a watch that has ended out of `synced` or `behind`.
    fn unlist(&mut self, key: WatchKey, watch: &Watch) {
        match watch.behind {
            Some(next) => drop(self.behind.remove(&(next, key))),
            None => self.synced.remove(key, watch),
        }
        self.catch_up.forget(key);
    }

    /// The oldest revision whose events the watches of a session still have to read. `None` if they
    /// are synced, and the session is not held.
    pub fn next_revision(&self, session: u64) -> Option<i64> {
        let session = self.sessions.get(&session)?;
        let behind = session.watches.values().filter_map(|watch| watch.behind);
        let synced = self.unmatched.map_or(self.synced_revision + 1, |next| next.main);
        behind.chain(session.held.then_some(synced)).min()
    }

    /// The number of watches that are behind: they read history, or their session is held.
    pub fn slow_count(&self) -> usize {
        self.count - self.synced.len()
    }

    /// The number of events that wait for a later step.
    pub fn queued_events(&self) -> usize {
        self.queue.iter().map(|(_, response)| response.events.len()).sum()
    }

    /// Whether a large write is still being matched against the watches. The caller should delay
    /// compactions meanwhile, because one could cancel all watches.
    pub fn is_matching_large_change(&self) -> bool {
        self.unmatched.is_some()
    }

    fn remove(&mut self, key: WatchKey) -> Option<Watch> {
        let watch = self.sessions.get_mut(&key.0)?.watches.remove(&key.1)?;
        self.count -= 1;
        self.unlist(key, &watch);
        debug_assert!(self.synced.len() + self.behind.len() <= self.count);
        Some(watch)
    }

    /// Queues the events of complete revisions.
    fn send(&mut self, key: WatchKey, revision: i64, events: Vec<Event>) {
        let Some(watch) = self.watch(key) else { return };
        watch.idle = false;
        let fragment = watch.fragment;
        let header = header(revision);
        let response =
            WatchResponse { header, watch_id: key.1, events, ..WatchResponse::default() };
        let pieces = if fragment { response.into_fragments() } else { vec![response] };
        self.queue.extend(pieces.into_iter().map(|piece| (key.0, piece)));
    }
}
