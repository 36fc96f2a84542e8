//! Sends history to the watches that are behind, within a budget at each step.

use std::ops::Bound;

use api::Result;
use api::kv::KeyValue;
use api::watch::{Event, WatchResponse};

use super::{HistoryPosition, Watch, WatchKey, WatchLimits, Watchers, event};
use crate::key_range::KeyRange;
use crate::key_version::Revision;
use crate::store::Store;

/// The events of one watch from a part of history.
struct Part {
    /// The events of complete revisions.
    events: Vec<Event>,
    /// The number of rows (stored changes) that were read.
    rows: usize,
    /// The size of the events.
    bytes: usize,
    /// The position to continue from; `None` if the watch has caught up.
    behind: Option<HistoryPosition>,
}

impl Part {
    /// Adds the events of a revision that is complete now.
    fn add_revision(&mut self, events: &mut Vec<Event>) {
        // Take the whole vector if possible: this avoids copying the events of a large revision.
        match self.events.is_empty() {
            true => self.events = std::mem::take(events),
            false => self.events.append(events),
        }
    }
}

impl Watchers {
    /// Lets the watches that are behind read history round-robin, up to the limits of one step.
    pub(super) fn catch_up(&mut self, store: &Store) -> Result<()> {
        let mut limits = self.limits;
        // Bound the turns by the number of watches, so that one step is at most one round.
        for _ in 0..self.behind.len() {
            if limits.step_rows == 0 || limits.step_bytes == 0 {
                break;
            }
            let Some(key) = self.next_turn() else { break };
            let (rows, bytes) = self.read_more(store, key, limits)?;
            limits.step_rows = limits.step_rows.saturating_sub(rows.max(1));
            limits.step_bytes = limits.step_bytes.saturating_sub(bytes);
        }
        Ok(())
    }

    /// The watch whose turn it is. A watch in the middle of a revision goes first, because its
    /// buffered events take memory until the revision is complete.
    fn next_turn(&mut self) -> Option<WatchKey> {
        let is_mid_revision =
            |watch: &mut Watch| watch.behind.as_ref().is_some_and(HistoryPosition::is_mid_revision);
        if self.behind.contains(&self.last_served)
            && self.watch(self.last_served).is_some_and(is_mid_revision)
        {
            return Some(self.last_served);
        }
        let later = self.behind.range((Bound::Excluded(self.last_served), Bound::Unbounded)).next();
        let key = *later.or_else(|| self.behind.first())?;
        self.last_served = key;
        Some(key)
    }

    /// Lets one watch read history. Returns the number of rows that it read, and the size of its
    /// events.
    fn read_more(
        &mut self,
        store: &Store,
        key: WatchKey,
        limits: WatchLimits,
    ) -> Result<(usize, usize)> {
        let synced_revision = self.synced_revision;
        let Some(watch) = self.watch(key) else { return Ok((0, 0)) };
        let Some(behind) = watch.behind.take() else { return Ok((0, 0)) };
        if behind.next.main < store.compact_revision() {
            self.cancel_compacted(key, store.compact_revision());
            return Ok((0, 0));
        }
        if behind.bytes > limits.revision_bytes {
            let cancel_reason = format!(
                "kvorum: this member has no memory for the events of revision {}; watch from the \
                 next one, fewer keys, or without prev_kv",
                behind.next.main
            );
            self.cancel_with(key, WatchResponse { cancel_reason, ..WatchResponse::default() });
            return Ok((0, 0));
        }
        let part = read(store, watch, behind, synced_revision, limits)?;
        watch.behind = part.behind;
        if watch.behind.is_none() {
            let range = watch.range.clone();
            self.behind.remove(&key);
            self.synced.insert(&range, key);
        }
        if !part.events.is_empty() {
            self.send(key, store.revision(), part.events);
        }
        Ok((part.rows, part.bytes))
    }

    /// Cancels all watches as compacted. A replica calls this when its history gets a gap up to
    /// `compact_revision`, since watches would miss the events in the gap.
    pub fn cancel_all(&mut self, compact_revision: i64) {
        let all = self
            .sessions
            .iter()
            .flat_map(|(session, state)| state.watches.keys().map(move |id| (*session, *id)));
        for key in all.collect::<Vec<WatchKey>>() {
            self.cancel_compacted(key, compact_revision);
        }
    }

    /// Cancels a watch whose next revision is compacted. As in etcd the header stays empty.
    fn cancel_compacted(&mut self, key: WatchKey, compact_revision: i64) {
        self.cancel_with(key, WatchResponse { compact_revision, ..WatchResponse::default() });
    }

    fn cancel_with(&mut self, key: WatchKey, why: WatchResponse) {
        self.remove(key);
        self.queue.push_back((key.0, WatchResponse { watch_id: key.1, canceled: true, ..why }));
    }
}

/// Reads history for a watch up to revision `synced_revision`, or until a limit is reached.
fn read(
    store: &Store,
    watch: &Watch,
    from: HistoryPosition,
    synced_revision: i64,
    limits: WatchLimits,
) -> Result<Part> {
    // Events of the current revision are buffered until that revision is complete.
    let HistoryPosition { next, mut events, mut bytes } = from;
    let mut part = Part { events: Vec::new(), rows: 0, bytes: 0, behind: None };
    let mut revision = next.main;
    for item in changes(store, &watch.range, next) {
        let (at, row) = item?;
        if at.main > synced_revision {
            break;
        }
        if at.main != revision {
            (revision, bytes) = (at.main, 0);
            part.add_revision(&mut events);
        }
        let step_spent = part.rows >= limits.step_rows || part.bytes >= limits.step_bytes;
        let batch_full =
            part.events.len() >= limits.batch_events || part.bytes >= limits.batch_bytes;
        if step_spent || (batch_full && events.is_empty()) {
            part.behind = Some(HistoryPosition { next: at, events, bytes });
            return Ok(part);
        }
        part.rows += 1;
        if !watch.range.contains(&row.key) {
            continue;
        }
        if let Some(event) = event::event(store, watch, &row)? {
            part.bytes += event.estimated_size();
            bytes = bytes.saturating_add(event.estimated_size());
            events.push(event);
        }
    }
    part.add_revision(&mut events);
    Ok(part)
}

/// The changes from a revision on that may affect a range, in order. For a single key the index
/// yields exactly its changes; for other ranges the caller has to filter all changes.
fn changes<'a>(
    store: &'a Store,
    range: &'a KeyRange,
    from: Revision,
) -> Box<dyn Iterator<Item = Result<(Revision, KeyValue)>> + 'a> {
    match range {
        KeyRange::Key(key) => {
            let versions = store.versions(key, from.main);
            let versions = versions
                .filter(move |item| item.as_ref().map_or(true, |version| version.at >= from));
            Box::new(versions.map(|version| {
                let version = version?;
                Ok((version.at, store.row(version)?))
            }))
        }
        _ => Box::new(store.rows(from, i64::MAX)),
    }
}
