//! Sends new changes to the synced watches: those that have received all earlier events.

use std::collections::BTreeMap;

use api::Result;
use api::watch::Event;

use super::{WatchKey, Watchers, event};
use crate::key_version::Revision;
use crate::store::Store;

/// The events that one watch gets in this round.
#[derive(Default)]
struct Batch {
    events: Vec<Event>,
    /// The size of the events.
    bytes: usize,
    /// The revision from which the watch has to read history, if it falls behind in this round.
    behind: Option<i64>,
}

/// The events of one round, which is one call of [`Watchers::changed`], by watch.
#[derive(Default)]
struct Round {
    batches: BTreeMap<WatchKey, Batch>,
    /// The first revision that this round leaves out, if it has reached its limit.
    unmatched: Option<i64>,
    /// The work done: the number of rows (changed keys), plus the watches that each has matched.
    work: usize,
}

impl Watchers {
    /// Sends new events to synced watches. Returns the work done, in rows and watches.
    ///
    /// Call it after each write. [`step`](Self::step) calls it too, but if a compaction came first,
    /// the watches would miss the write and be cancelled.
    pub fn changed(&mut self, store: &Store) -> Result<usize> {
        if self.synced_revision == store.revision() {
            return Ok(0);
        }
        let first = self.synced_revision + 1;
        self.synced_revision = store.revision();
        if self.unmatched.is_some() || self.synced.is_empty() {
            return Ok(0);
        }
        if first < store.compact_revision() {
            self.all_fall_behind(first);
            return Ok(0);
        }
        let Round { batches, unmatched, work } = self.collect(store, first)?;
        for (key, batch) in batches {
            if let Some(last) = batch.events.last() {
                self.send(key, last.kv.mod_revision, batch.events);
            }
            if batch.behind.is_some() {
                self.set_position(key, batch.behind);
            }
        }
        self.unmatched = unmatched.map(Revision::first);
        Ok(work)
    }

    /// Collects the events of each watch, up to the revision at which the round reaches its limit.
    fn collect(&self, store: &Store, first: i64) -> Result<Round> {
        let mut round = Round::default();
        let batches = &mut round.batches;
        let mut sent = 0;
        let mut bytes = 0usize;
        for item in store.rows(Revision::first(first), store.revision()) {
            let (at, row) = item?;
            if round.work >= self.limits.live_events || bytes > self.limits.revision_bytes {
                // Stop here, and drop the events collected for this revision: a revision must be
                // sent whole, so its watches read it from history later.
                for batch in batches.values_mut() {
                    let complete = batch.events.partition_point(|e| e.kv.mod_revision < at.main);
                    batch.events.truncate(complete);
                }
                round.unmatched = Some(at.main);
                break;
            }
            round.work += 1;
            for (start, key) in self.synced.matching(&row.key) {
                round.work += 1;
                let Some(session) = self.sessions.get(&key.0) else { continue };
                let Some(watch) = session.watches.get(&key.1) else { continue };
                let batch = batches.entry(key).or_default();
                if at.main < start || batch.behind.is_some() {
                    continue;
                }
                let mid_revision =
                    batch.events.last().is_some_and(|e| e.kv.mod_revision == at.main);
                let full = sent >= self.limits.live_events
                    || bytes > self.limits.revision_bytes
                    || batch.events.len() >= self.limits.batch_events
                    || batch.bytes >= self.limits.batch_bytes;
                // Let a watch fall behind only between revisions, so that none is sent in part.
                if !mid_revision && (session.held || full) {
                    batch.behind = Some(at.main);
                } else if let Some(event) = event::event(store, watch, &row)? {
                    batch.bytes += event.estimated_size();
                    bytes = bytes.saturating_add(event.estimated_size());
                    batch.events.push(event);
                    sent += 1;
                }
            }
        }
        Ok(round)
    }

    /// Matches the next rows of a change that is too large to be sent live. The watches that match
    /// fall behind, and read the change from history.
    pub(super) fn match_large_change(&mut self, store: &Store) -> Result<()> {
        let Some(from) = self.unmatched.take() else { return Ok(()) };
        if from.main < store.compact_revision() {
            self.all_fall_behind(from.main);
            return Ok(());
        }
        let mut work = 0;
        for item in store.rows(from, self.synced_revision) {
            let (at, row) = item?;
            if self.synced.is_empty() {
                break;
            }
            if work >= self.limits.live_events {
                self.unmatched = Some(at);
                break;
            }
            let matching = self.synced.matching(&row.key);
            work += 1 + matching.len();
            for (start, key) in matching {
                // A watch that starts later needs none of these events.
                self.set_position(key, Some(at.main.max(start)));
            }
        }
        Ok(())
    }

    /// Makes all watches read history from revision `first`, which is already compacted. When they
    /// try, those that start before the compact revision are cancelled.
    fn all_fall_behind(&mut self, first: i64) {
        for key in self.keys() {
            let Some(watch) = self.watch(key).filter(|it| it.behind.is_none()) else { continue };
            // A watch that starts later needs none of these events.
            let next = first.max(watch.start);
            self.set_position(key, Some(next));
        }
    }
}
