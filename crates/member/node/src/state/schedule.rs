//! What a [sleeping](crate::Sleep) member has to do by the wall clock: revoke leases and
//! compact the history. Such a member writes the time into its commands. So the schedule follows
//! from the log, and is durable before a grant or a renewal is answered.
//!
//! ```text
//!  LeaseGrant, LeaseKeepAlive at t ──► deadline = t + TTL; a deadline never moves back
//!  the member's LeaseRevoke at t   ──► revokes the lease only if deadline <= t
//!  any command at t                ──► marks (revision, t), once the last mark is compacted
//! ```
//!
//! Times are milliseconds of the host's clock.

use api::history::GrantedLease;
use api::lease::{LeaseKeepAliveResponse, LeaseTimeToLiveResponse};
use api::maintenance::AlarmType;
use api::session::Response;
use api::{Error, Result};
use mvcc::{DenseMap, Store};

use crate::clock::millis;
use crate::retention::{Retained, Retention};
use crate::state::applied_state::AppliedState;
use crate::state::replicated::Replicated;

/// The most leases that are revoked with one sync. A request may have to wait for as many.
pub(crate) const EXPIRY_BATCH: usize = 128;

/// The long work on the store's file that a sleeping member has in progress. If the member is
/// killed meanwhile, its host has to start it again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Upkeep {
    /// Whether the member deletes compacted history, or copies its file.
    pub is_busy: bool,
    /// The generation of the store's file for which a caller of Defragment has asked, or 0. The log
    /// has no record of it, so the host keeps it for [`Sleep`](crate::Sleep).
    pub requested_generation: u64,
}

/// The deadlines of leases, and the mark for the next compaction. It is empty in a cluster whose
/// members do not sleep.
#[derive(Default)]
pub(crate) struct Schedule {
    /// Invariant: the store has each of these leases.
    deadlines: DenseMap<i64, u64>,
    /// The leases of `deadlines`, ordered by deadline.
    queue: DenseMap<(u64, i64), ()>,
    /// A revision, and a time at which it was the newest.
    mark: (i64, u64),
    /// The store's revision after the last command.
    revision: i64,
    /// The first and last revision of each run of expiries that the host has not taken yet.
    pub(crate) expiries: Vec<(i64, i64)>,
}

impl Schedule {
    /// The schedule that was saved with the base of `store`.
    pub(crate) fn of(saved: &AppliedState, store: &Store) -> Self {
        let deadlines: DenseMap<i64, u64> =
            saved.deadlines(store.leases().map(|(id, _)| id)).collect();
        let mut queue = Vec::with_capacity(deadlines.len());
        queue.extend(deadlines.iter().map(|(id, deadline)| (deadline, id)));
        queue.sort_unstable();
        let queue = queue.into_iter().map(|entry| (entry, ())).collect();
        let mark = (saved.mark_revision, saved.mark_ms);
        Self { deadlines, queue, mark, revision: store.revision(), expiries: Vec::new() }
    }

    pub(crate) fn save(&self, saved: &mut AppliedState, store: &Store) {
        (saved.mark_revision, saved.mark_ms) = self.mark;
        saved.set_deadlines(store.leases().map(|(id, _)| id), self.deadlines.iter());
    }

    pub(crate) fn is_overdue(&self, id: i64, now: u64) -> bool {
        self.deadline(id).is_some_and(|deadline| deadline <= now)
    }

    /// Gives the leases of a backup their deadlines, if they are those of keys with a `ttl`.
    pub(crate) fn date(&self, leases: &mut [GrantedLease], store: &Store) {
        for lease in leases.iter_mut().filter(|lease| store.ends_with_keys(lease.id)) {
            lease.deadline_ms = self.deadline(lease.id).unwrap_or(0);
        }
    }

    pub(crate) fn deadline(&self, id: i64) -> Option<u64> {
        self.deadlines.get(id)
    }

    /// The leases whose deadline is not after `now`, earliest first.
    pub(crate) fn overdue(&self, now: u64) -> impl Iterator<Item = i64> {
        self.queue.iter().map_while(move |((deadline, id), ())| (deadline <= now).then_some(id))
    }

    /// Whether some leases have no deadline, such as those from a backup. Any renewal gives them
    /// their whole TTL.
    pub(crate) fn lacks_deadlines(&self, store: &Store) -> bool {
        self.deadlines.len() < store.lease_count()
    }

    /// The time of the next compaction, and its revision. Compactions are batched, except in a full
    /// store, which compacts all that the retention allows.
    pub(crate) fn compaction(
        &self,
        retention: Retention,
        retained: &Retained,
        state: &Replicated,
    ) -> Option<(u64, i64)> {
        let store = &state.store;
        let is_full = state.alarms.has(AlarmType::NoSpace);
        let oldest = store.compact_revision().max(1);
        // A watch reads the previous values of its first changes from the revision before them.
        let limit = if retention.kept_from > 0 { retention.kept_from - 1 } else { i64::MAX };
        let unheld = limit.min(retained.oldest_held());
        if unheld.min(retained.excess) > oldest {
            return Some((0, unheld.min(retained.excess)));
        }
        let target = unheld.min(store.revision() - retention.revisions);
        let slack = if is_full { 0 } else { retention.revisions / 10 };
        if retention.revisions > 0 && target - oldest > slack {
            return Some((0, target));
        }
        let (revision, at) = self.mark;
        let revision = if is_full { revision.min(limit) } else { revision };
        (retention.ms > 0 && revision > oldest && revision <= limit)
            .then(|| (at.saturating_add(retention.ms).max(retained.held_until(revision)), revision))
    }

    /// The time of the next deadline or compaction; `u64::MAX` if there is none.
    pub(crate) fn next_at(
        &self,
        retention: Retention,
        retained: &Retained,
        state: &Replicated,
    ) -> u64 {
        debug_assert!(self.deadlines.len() <= state.store.lease_count());
        debug_assert!(self.overdue(u64::MAX).take(1).all(|id| state.store.lease(id).is_some()));
        let deadline = self.queue.iter().next().map_or(u64::MAX, |((deadline, _), ())| deadline);
        self.compaction(retention, retained, state).map_or(deadline, |(at, _)| at.min(deadline))
    }

    /// Applies the renewal of a lease at the time `at`.
    pub(crate) fn renew(&mut self, id: i64, at: u64, store: &Store) -> Response {
        if self.lacks_deadlines(store) {
            for (id, ttl) in store.leases() {
                if self.deadline(id).is_none() {
                    self.extend(id, at + millis(ttl));
                }
            }
        }
        let ttl = store.lease(id);
        if let Some(ttl) = ttl {
            self.extend(id, at + millis(ttl));
        }
        let mut response = LeaseKeepAliveResponse { id, ttl: ttl.unwrap_or(0), ..<_>::default() };
        response.header.revision = store.revision();
        response.into()
    }

    /// Answers a TimeToLive, without the keys.
    pub(crate) fn time_to_live(&self, id: i64, now: u64, store: &Store) -> LeaseTimeToLiveResponse {
        let granted = store.lease(id);
        let left = self.deadline(id).map(|at| (at.saturating_sub(now) / 1000).cast_signed());
        let ttl = left.or(granted).unwrap_or(-1);
        let granted_ttl = granted.unwrap_or(0);
        let mut response = LeaseTimeToLiveResponse { id, ttl, granted_ttl, ..<_>::default() };
        response.header.revision = store.revision();
        response
    }

    /// Updates the schedule after a command with the time `at` was applied with this result.
    /// `revoked` is the lease id if the command was a LeaseRevoke.
    pub(crate) fn applied(
        &mut self,
        at: Option<u64>,
        revoked: Option<i64>,
        result: &Result<Response>,
        store: &mut Store,
    ) {
        let before = std::mem::replace(&mut self.revision, store.revision());
        if self.revision > before && revoked.zip(at).is_some_and(|(id, at)| self.is_overdue(id, at))
        {
            match self.expiries.last_mut() {
                Some((_, last)) if *last == before => *last = self.revision,
                _ => self.expiries.push((self.revision, self.revision)),
            }
        }
        if let (Some(id), Ok(_) | Err(Error::LeaseNotFound)) = (revoked, result) {
            self.remove(id);
        }
        for id in store.take_ended_leases() {
            self.remove(id);
        }
        let Some(at) = at else { return };
        if let Ok(Response::LeaseGrant(grant)) = result {
            self.extend(grant.id, at + millis(grant.ttl));
        }
        if self.mark.0 <= store.compact_revision().max(1) {
            self.mark = (store.revision(), at);
        }
    }

    /// Sets a deadline, unless the lease has a later one: the clock may have stepped back.
    fn extend(&mut self, id: i64, deadline: u64) {
        let deadline = self.remove(id).unwrap_or(0).max(deadline);
        self.deadlines.insert(id, deadline);
        self.queue.insert((deadline, id), ());
        debug_assert_eq!(self.queue.len(), self.deadlines.len());
    }

    fn remove(&mut self, id: i64) -> Option<u64> {
        let deadline = self.deadlines.remove(id)?;
        self.queue.remove((deadline, id));
        Some(deadline)
    }
}
