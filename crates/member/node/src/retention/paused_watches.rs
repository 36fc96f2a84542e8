//! The history that a sleeping member keeps for watches whose client has paused them, because it is
//! busy with earlier events.
//!
//! A session holds history from its first pause until its watches have caught up. The hold ends
//! early if the client has not renewed it for [`IDLE_MS`], or if the writes that it holds exceed
//! [`Retention::watched_bytes`](crate::retention::Retention::watched_bytes).

use std::collections::{BTreeMap, VecDeque};

use mvcc::{Store, Watchers};

/// The time for which a hold lasts after its client has paused or resumed the session.
const IDLE_MS: u64 = 300_000;
/// The number of steps in which the held bytes are counted.
const MARKS: u64 = 64;

pub(crate) struct Hold {
    /// The newest revision at which the store may be compacted.
    pub(crate) revision: i64,
    /// The wall time at which the hold ends.
    pub(crate) expires_at: u64,
}

#[derive(Default)]
pub(crate) struct PausedWatches {
    /// By session.
    holds: BTreeMap<u64, Hold>,
    /// Recent revisions, each with the count of written bytes at which it was the newest.
    marks: VecDeque<(i64, u64)>,
    /// The newest revision whose later writes are known to exceed the limit.
    out_of_reach: i64,
}

impl PausedWatches {
    pub(crate) fn holds(&self) -> impl Iterator<Item = &Hold> {
        self.holds.values()
    }

    /// Begins or prolongs the hold of a session. [`Self::update`] finds its revision.
    pub(crate) fn renew(&mut self, session: u64, now: u64) {
        let hold = self.holds.entry(session).or_insert(Hold { revision: i64::MAX, expires_at: 0 });
        hold.expires_at = now + IDLE_MS;
    }

    /// Moves each hold to where its watches are, and ends those that may last no longer.
    pub(crate) fn update(&mut self, max_bytes: u64, store: &Store, watchers: &Watchers, now: u64) {
        if max_bytes == 0 {
            return self.holds.clear();
        }
        let written = store.changes().bytes;
        if self.marks.back().is_none_or(|(_, bytes)| written > bytes + max_bytes / MARKS) {
            self.marks.push_back((store.revision(), written));
        }
        while let Some((revision, _)) = self.marks.pop_front_if(|it| written > it.1 + max_bytes) {
            self.out_of_reach = revision;
        }
        let oldest = store.compact_revision().max(self.out_of_reach + 1);
        self.holds.retain(|session, hold| {
            let Some(next) = watchers.next_revision(*session) else { return false };
            // A watch reads the previous values of its first changes from the revision before them.
            hold.revision = next - 1;
            now < hold.expires_at && hold.revision >= oldest
        });
    }
}
