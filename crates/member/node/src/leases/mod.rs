//! The expiry of leases. The leases themselves are replicated. Only the leader tracks how much of
//! their TTL is left, and the log holds no time. A member that sleeps has [another
//! rule](crate::state::schedule).
//!
//! ```text
//!  LeaseGrant applied ──► the leader waits ──► expired: it proposes LeaseRevoke ──► applied:
//!                              ▲  │                                          keys are deleted
//!                   KeepAlive  └──┘      a new leader restarts the TTL of every lease
//! ```
//!
//! No lease expires early:
//!
//! * A leader starts to track leases once it has committed an entry of its term. From then on no
//!   entry of an older leader can be committed, so no older leader can revoke a lease that this one
//!   keeps alive.
//! * It proposes a revocation to its own log only, in the term in which it has tracked the lease.
//!   If that entry is lost with the term, no member proposes it again.
//! * It renews a lease only when a majority has confirmed that it leads, as for a
//!   linearizable read.
//! * A new leader gives each lease its whole TTL and an election timeout more: the old leader may
//!   have renewed leases for that long without knowing that it was replaced.
//! * Leases do not age while the leader's process does not run.

use std::collections::{BTreeMap, BTreeSet};

use api::lease::{
    LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseStatus,
    LeaseTimeToLiveResponse,
};
use api::session::{Request, Response};
use api::{Error, Result};
use mvcc::Store;

use crate::clock::Time;
use crate::clock::millis;
use crate::state::schedule::Schedule;

/// The maximum number of revocations in flight. If more leases expire together, the others wait, so
/// that clients' writes are proposed in between.
const MAX_REVOKING: usize = 500;

/// The time after which a revocation is proposed again if it could not be applied.
const RETRY_MS: u64 = 1000;

/// The expiry of each lease, while this member leads.
#[derive(Default)]
pub(crate) struct Leases {
    /// The term in which this member tracks leases; `None` while it does not lead.
    term: Option<u64>,
    /// The milliseconds for which this process was suspended. Leases do not age in that time.
    stalled: u64,
    /// The time at which each lease expires.
    expiry: BTreeMap<i64, Time>,
    /// Leases ordered by expiry, without those in `revoking`.
    queue: BTreeSet<(Time, i64)>,
    /// Leases whose revocation is proposed.
    revoking: BTreeSet<i64>,
}

impl Leases {
    /// Restarts tracking if `term` has changed. `term` is the term in which this member leads, or
    /// `None`. A new leader gives every lease its whole TTL plus `grace`.
    pub(crate) fn lead(&mut self, term: Option<u64>, now: Time, grace: u64, store: &Store) {
        if self.term == term {
            return;
        }
        *self = Self { term, ..Self::default() };
        if term.is_some() {
            store.leases().for_each(|(id, ttl)| self.set(id, now + grace + millis(ttl)));
        }
    }

    /// The next lease that has expired, if its revocation may be proposed now.
    pub(crate) fn next_expired(&self, now: Time) -> Option<i64> {
        let (expires_at, id) = *self.queue.first()?;
        (self.revoking.len() < MAX_REVOKING && expires_at <= now.minus(self.stalled)).then_some(id)
    }

    /// Lets an expired lease live on for a while, because its keys cannot be deleted yet.
    pub(crate) fn postpone(&mut self, id: i64, now: Time) {
        self.set(id, now.minus(self.stalled) + RETRY_MS);
    }

    /// Records that the revocation of a lease is proposed.
    pub(crate) fn revoke(&mut self, id: i64) {
        if let Some(expires_at) = self.expiry.get(&id) {
            self.queue.remove(&(*expires_at, id));
        }
        self.revoking.insert(id);
    }

    /// Updates the leases after a command was applied with this result. `revoked` is the lease id
    /// if the command was a LeaseRevoke.
    pub(crate) fn applied(&mut self, now: Time, revoked: Option<i64>, result: &Result<Response>) {
        if self.term.is_none() {
            return;
        }
        let now = now.minus(self.stalled);
        match (revoked, result) {
            (Some(id), Ok(_) | Err(Error::LeaseNotFound)) => self.forget(id),
            (Some(id), Err(_)) if self.revoking.contains(&id) => self.set(id, now + RETRY_MS),
            (None, Ok(Response::LeaseGrant(LeaseGrantResponse { id, ttl, .. }))) => {
                self.set(*id, now + millis(*ttl));
            }
            _ => {}
        }
    }

    /// Answers a KeepAlive or a TimeToLive, after a majority has confirmed that this member leads
    /// in `term`. Returns `None` if this member does not track leases in that term yet, or if the
    /// lease to renew is being revoked. The sender then retries.
    pub(crate) fn answer(
        &mut self,
        request: &Request,
        term: Option<u64>,
        now: Time,
        store: &Store,
    ) -> Option<Response> {
        self.term.filter(|tracked| Some(*tracked) == term)?;
        let now = now.minus(self.stalled);
        match request {
            Request::LeaseKeepAlive(request) => {
                let id = request.id;
                if self.revoking.contains(&id) {
                    return None;
                }
                let ttl = store.lease(id);
                if let Some(ttl) = ttl {
                    self.set(id, now + millis(ttl));
                }
                let ttl = ttl.unwrap_or(0);
                Some(LeaseKeepAliveResponse { id, ttl, ..<_>::default() }.into())
            }
            Request::LeaseTimeToLive(request) => {
                let id = request.id;
                let granted = store.lease(request.id);
                let left =
                    self.expiry.get(&id).map_or(0, |expires_at| expires_at.since(now) / 1000);
                let ttl = granted.map_or(-1, |_| i64::try_from(left).unwrap_or(i64::MAX));
                let granted_ttl = granted.unwrap_or(0);
                Some(LeaseTimeToLiveResponse { id, ttl, granted_ttl, ..<_>::default() }.into())
            }
            _ => None,
        }
    }

    /// All leases. On a leader the next to expire come first, as in etcd.
    pub(crate) fn list(&self, store: &Store, schedule: &Schedule) -> LeaseLeasesResponse {
        let mut ids: Vec<i64> = store.leases().map(|(id, _)| id).collect();
        api::sort::by_key(&mut ids, |id| (self.expiry.get(id), schedule.deadline(*id)));
        let leases = ids.into_iter().map(|id| LeaseStatus { id }).collect();
        let mut response = LeaseLeasesResponse { leases, ..LeaseLeasesResponse::default() };
        response.header.revision = store.revision();
        response
    }

    /// Pauses the aging of all leases for `millis` milliseconds.
    pub(crate) fn stall(&mut self, millis: u64) {
        self.stalled += millis;
    }

    fn set(&mut self, id: i64, expires_at: Time) {
        self.forget(id);
        self.expiry.insert(id, expires_at);
        self.queue.insert((expires_at, id));
    }

    fn forget(&mut self, id: i64) {
        if let Some(expires_at) = self.expiry.remove(&id) {
            self.queue.remove(&(expires_at, id));
        }
        self.revoking.remove(&id);
    }
}
