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
//! A *synced* watch was sent everything up to [`Watchers::seen`]. When a key changes, the synced
//! watches for it are found by the key. A watch that is *behind* reads history in slices, in turns
//! with others. No event is ever dropped: a watch that cannot be served now falls behind.

mod catch_up;
mod event;
mod live;
mod lookup;
mod request;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::watch::{Event, WatchResponse};
use api::{Result, limits};

use crate::key_range::KeyRange;
use crate::key_version::Revision;
use crate::store::{Store, header};
use lookup::Lookup;

/// A watch: its session, and its id there.
type WatchKey = (u64, i64);

/// One watch.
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
    quiet: bool,
    /// The position in history; `None` for a synced watch.
    behind: Option<Behind>,
}

/// The position in history of a watch that is behind.
#[derive(Clone, Debug)]
struct Behind {
    /// The next change to read.
    next: Revision,
    /// The buffered events of an incomplete revision, which are sent together.
    events: Vec<Event>,
}

impl Behind {
    /// The position at the beginning of a revision.
    fn at(main: i64) -> Self {
        Self { next: Revision::first(main), events: Vec::new() }
    }

    /// Whether the position is in the middle of a revision, with buffered events.
    fn is_within(&self) -> bool {
        !self.events.is_empty()
    }
}

/// The watches of one session.
#[derive(Clone, Debug, Default)]
struct Session {
    watches: BTreeMap<i64, Watch>,
    /// The id to try first for the next watch.
    next_id: i64,
    /// Whether the session cannot take more events now.
    held: bool,
}

/// The limits on the number of watches, and on the work that is done at once.
#[derive(Clone, Copy, Debug)]
struct WatchLimits {
    /// The most watches of this member.
    watches: usize,
    /// The most events in one answer. The answer ends with the revision that reaches this number.
    batch_events: usize,
    /// The most bytes of events in one answer, estimated. The answer ends with the revision that
    /// reaches this number.
    batch_bytes: usize,
    /// The most events that are sent live in one round over all watches, and the most rows and
    /// watches that are matched. Watches beyond the limit read history.
    live_events: usize,
    /// Rows of history that one step reads, over all watches.
    step_rows: usize,
    /// Bytes of events that one step reads over all watches, and that it returns, estimated.
    step_bytes: usize,
}

const LIMITS: WatchLimits = WatchLimits {
    watches: limits::WATCHES,
    batch_events: limits::WATCH_BATCH_EVENTS,
    batch_bytes: 1024 * 1024,
    live_events: 10 * limits::WATCH_BATCH_EVENTS,
    step_rows: 10 * limits::WATCH_BATCH_EVENTS,
    step_bytes: 1024 * 1024,
};

/// The result of [`Watchers::step`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// Messages by session, in order.
    pub messages: Vec<(u64, WatchResponse)>,
    /// True if watches are behind or messages are left: call again soon.
    pub more: bool,
}

/// All watches of one member.
#[derive(Clone, Debug)]
pub struct Watchers {
    sessions: BTreeMap<u64, Session>,
    /// Invariant: the number of watches in `sessions`.
    count: usize,
    /// Synced watches, by key.
    synced: Lookup<WatchKey>,
    /// Watches that are behind, of sessions that are not held.
    behind: BTreeSet<WatchKey>,
    /// The watch in `behind` that had the last turn.
    turn: WatchKey,
    /// The last revision up to which synced watches were sent all changes, or all before `rest`.
    seen: i64,
    /// The first change that is too large to be sent live. While it is matched against all watches,
    /// no watch becomes synced.
    rest: Option<Revision>,
    limits: WatchLimits,
    /// Messages to send, in order.
    out: VecDeque<(u64, WatchResponse)>,
}

impl Watchers {
    /// Begins without watches, at the current revision of a store.
    pub fn new(store: &Store) -> Self {
        Self {
            sessions: BTreeMap::new(),
            count: 0,
            synced: Lookup::default(),
            behind: BTreeSet::new(),
            turn: (0, i64::MIN),
            seen: store.revision(),
            rest: None,
            limits: LIMITS,
            out: VecDeque::new(),
        }
    }

    /// Sets the number of rows of history that one step reads, at least one.
    #[must_use]
    pub fn in_slices(mut self, rows: usize) -> Self {
        (self.limits.live_events, self.limits.step_rows) = (rows.max(1), rows.max(1));
        self
    }

    /// As [`new`](Self::new), with small answers and slices.
    #[cfg(feature = "testing")]
    pub fn with_pace(store: &Store, events: usize, rows: usize) -> Self {
        let limits = WatchLimits { batch_events: events, ..LIMITS };
        Self { limits, ..Self::new(store) }.in_slices(rows)
    }

    /// As [`new`](Self::new), with a limit on the number of watches.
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
        self.out.retain(|(to, _)| *to != session);
        let Some(ended) = self.sessions.remove(&session) else { return };
        self.count -= ended.watches.len();
        for (id, watch) in &ended.watches {
            self.synced.remove(&watch.range, (session, *id));
            self.behind.remove(&(session, *id));
        }
    }

    /// Sets whether a session is held, because it cannot take events now. The watches of a held
    /// session fall behind instead of filling memory, and read history once it is released.
    /// Responses to its requests are still sent.
    pub fn hold(&mut self, session: u64, held: bool) {
        let state = self.sessions.entry(session).or_default();
        state.held = held;
        let behind = state.watches.iter().filter(|(_, watch)| watch.behind.is_some());
        for (id, _) in behind {
            if held {
                self.behind.remove(&(session, *id));
            } else {
                self.behind.insert((session, *id));
            }
        }
    }

    /// Sends the current revision to the watches that asked for progress, are synced, and had no
    /// event since the last call. The caller decides how often (etcd: every ten minutes).
    pub fn notify_progress(&mut self, store: &Store) -> Result<()> {
        self.changed(store)?;
        let (revision, sent) = (store.revision(), self.rest.is_none());
        for (session, state) in &mut self.sessions {
            for (id, watch) in &mut state.watches {
                let due = sent
                    && watch.progress_notify
                    && watch.quiet
                    && watch.behind.is_none()
                    && watch.start <= revision;
                watch.quiet = true;
                if due {
                    let header = header(revision);
                    let response =
                        WatchResponse { header, watch_id: *id, ..WatchResponse::default() };
                    self.out.push_back((*session, response));
                }
            }
        }
        Ok(())
    }

    /// Sends new events to synced watches, lets those that are behind read some history, and
    /// returns the messages. The amount of work is limited. The events of one revision are sent
    /// together, however many there are; a watch with fragments gets them in pieces.
    #[must_use = "each message is returned only once"]
    ///
    /// # Errors
    /// If the base cannot be read, as for all methods that read history.
    pub fn step(&mut self, store: &Store) -> Result<Step> {
        self.changed(store)?;
        match self.rest {
            Some(_) => self.match_large_change(store)?,
            None => self.catch_up(store)?,
        }
        let messages = self.hand_out();
        let more = !self.behind.is_empty() || self.rest.is_some() || !self.out.is_empty();
        Ok(Step { messages, more })
    }

    /// Takes messages to send, up to about the bytes of one step.
    fn hand_out(&mut self) -> Vec<(u64, WatchResponse)> {
        let (mut messages, mut bytes) = (Vec::new(), 0);
        while bytes < self.limits.step_bytes
            && let Some((session, response)) = self.out.pop_front()
        {
            bytes += response.events.iter().map(event::weight).sum::<usize>();
            messages.push((session, response));
        }
        messages
    }

    /// Takes all messages that are ready, without a step of any watch.
    #[cfg(feature = "testing")]
    pub(crate) fn take_answers(&mut self) -> Vec<(u64, WatchResponse)> {
        std::mem::take(&mut self.out).into()
    }

    fn watch(&mut self, (session, id): WatchKey) -> Option<&mut Watch> {
        self.sessions.get_mut(&session)?.watches.get_mut(&id)
    }

    /// Makes a watch read history from revision `next` on.
    fn fall_behind(&mut self, key: WatchKey, next: i64) {
        let Some(session) = self.sessions.get_mut(&key.0) else { return };
        let Some(watch) = session.watches.get_mut(&key.1) else { return };
        watch.behind = Some(Behind::at(next));
        self.synced.remove(&watch.range, key);
        if !session.held {
            self.behind.insert(key);
        }
    }

    /// Whether a large change is still being matched with watches. Delay the next compaction until
    /// then, because it would cancel all watches.
    pub fn is_matching_large_change(&self) -> bool {
        self.rest.is_some()
    }

    /// Removes a watch.
    fn remove(&mut self, key: WatchKey) -> Option<Watch> {
        let watch = self.sessions.get_mut(&key.0)?.watches.remove(&key.1)?;
        self.count -= 1;
        self.synced.remove(&watch.range, key);
        self.behind.remove(&key);
        Some(watch)
    }

    /// Queues the events of complete revisions.
    fn send(&mut self, key: WatchKey, revision: i64, events: Vec<Event>) {
        let Some(watch) = self.watch(key) else { return };
        watch.quiet = false;
        let fragment = watch.fragment;
        let header = header(revision);
        let response =
            WatchResponse { header, watch_id: key.1, events, ..WatchResponse::default() };
        let pieces = if fragment { event::fragments(response) } else { vec![response] };
        self.out.extend(pieces.into_iter().map(|piece| (key.0, piece)));
    }
}
