//! The workload with leases, and its two checks: no lease expires early, and a lock that is
//! attached to a lease has one holder at a time.
//!
//! ```text
//!  request to grant or renew ──► answered ──► the lease lives for its TTL since the request
//!                                                    │
//!  puts `lock` with the lease, if it does not exist ─┴──► no other client gets it in that time
//! ```

use std::collections::BTreeMap;

use api::Bytes;
use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, PutRequest, RequestOp, TargetUnion, TxnRequest,
};
use api::lease::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest};
use api::session::{Request, Response};

use super::Failure;
use super::simulation::Simulation;
use crate::invariants::{Check, ensure};
use crate::random::Random;
use crate::truth::CommittedLog;

const NEVER_EARLY: &str = "lease_never_early";
const MUTUAL_EXCLUSION: &str = "mutual_exclusion";
const LOCK: &str = "lock";
/// The range of TTLs in seconds, excluding its end.
const TTL: (u64, u64) = (2, 5);
/// The time limit for all leases to expire after the last renewal. It exceeds the TTL, because a
/// new leader extends each lease by an election timeout.
const EXPIRY_TIMEOUT_MS: u64 = 9000;

/// The client's state of a lease.
#[derive(Debug)]
struct Lease {
    ttl_ms: u64,
    /// The earliest time at which the lease may expire.
    until: u64,
    /// Whether the client has revoked the lease.
    revoked: bool,
    /// The time at which the lease ended.
    ended: Option<u64>,
}

/// The leases of all clients.
#[derive(Debug)]
pub(super) struct Leases {
    random: Random,
    by_id: BTreeMap<i64, Lease>,
    /// The pending grants and renewals by request id, as (lease id, time of the request).
    pending: BTreeMap<u64, (i64, u64)>,
    /// The lease that holds the lock, unless its client has released the lock.
    holder: Option<i64>,
    /// The number of committed entries that were checked.
    checked_index: u64,
}

impl Leases {
    pub(super) fn new(seed: u64) -> Self {
        let random = Random::new(seed ^ 0x1ea5e);
        let (by_id, pending) = (BTreeMap::new(), BTreeMap::new());
        Self { random, by_id, pending, holder: None, checked_index: 0 }
    }

    /// Decides at random whether the next request is a lease request.
    pub(super) fn choose_lease_request(&mut self) -> bool {
        self.random.in_1000(300)
    }

    /// Generates the next request, which gets this `id`.
    fn next_request(&mut self, id: u64, now: u64) -> Request {
        let live: Vec<i64> =
            self.by_id.iter().filter(|(_, l)| l.is_alive()).map(|(id, _)| *id).collect();
        let Some(&lease) = live.get(self.random.between(0, live.len() as u64 + 1) as usize) else {
            let (lease, ttl) = (id.cast_signed(), self.random.between(TTL.0, TTL.1));
            let new = Lease { ttl_ms: ttl * 1000, until: 0, revoked: false, ended: None };
            self.by_id.insert(lease, new);
            self.pending.insert(id, (lease, now));
            return LeaseGrantRequest::new(lease, ttl.cast_signed()).into();
        };
        let put = |key: &str| {
            let (key, value) = (key.to_owned().into(), format!("v{id}").into());
            PutRequest { key, value, lease, ..PutRequest::default() }
        };
        match self.random.between(0, 20) {
            0..9 => {
                self.pending.insert(id, (lease, now));
                LeaseKeepAliveRequest { id: lease }.into()
            }
            9..12 => put(&format!("k{}", self.random.between(0, 9))).into(),
            12 => {
                self.by_id.entry(lease).and_modify(|lease| lease.revoked = true);
                LeaseRevokeRequest { id: lease }.into()
            }
            13..15 if self.holder == Some(lease) => {
                self.holder = None;
                // Release the lock, unless another lease holds it by the time the request arrives.
                // The range contains only the lock; the id in its end makes the request unique.
                let range_end = format!("{LOCK}\0#{id}").into();
                let free = DeleteRangeRequest { key: LOCK.into(), range_end, prev_kv: false };
                let ours = Compare::new(LOCK, CompareResult::Equal, TargetUnion::Lease(lease));
                let success = vec![RequestOp::DeleteRange(free)];
                TxnRequest { compare: vec![ours], success, failure: Vec::new() }.into()
            }
            _ => {
                let free = TargetUnion::CreateRevision(0);
                let compare = vec![Compare::new(LOCK, CompareResult::Equal, free)];
                let success = vec![RequestOp::Put(put(LOCK))];
                TxnRequest { compare, success, failure: Vec::new() }.into()
            }
        }
    }

    /// Handles an answer: the lease is valid for its TTL, counted from the time of the request.
    pub(super) fn answered(&mut self, id: u64, response: &Response) -> Check {
        let Some((id, sent_at)) = self.pending.remove(&id) else { return Ok(()) };
        let Some(lease) = self.by_id.get_mut(&id) else { return Ok(()) };
        let is_alive = match response {
            Response::LeaseGrant(_) => true,
            Response::LeaseKeepAlive(renewed) => renewed.ttl > 0,
            _ => false,
        };
        if is_alive {
            lease.until = lease.until.max(sent_at + lease.ttl_ms);
        }
        lease.check(id)
    }

    /// Checks the entries that were committed since the last call.
    pub(super) fn committed(&mut self, truth: &CommittedLog, now: u64) -> Check {
        while let Some(entry) = truth.at(self.checked_index + 1) {
            self.checked_index += 1;
            match &entry.command {
                Some((Request::LeaseRevoke(revoke), Ok(_))) => {
                    if let Some(lease) = self.by_id.get_mut(&revoke.id) {
                        lease.ended = Some(now);
                        lease.check(revoke.id)?;
                    }
                }
                Some((Request::Txn(txn), Ok(Response::Txn(done)))) if done.succeeded => {
                    if let Some(lease) = locking_lease(txn) {
                        self.locked(lease, now)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Records that a lease holds the lock.
    fn locked(&mut self, lease: i64, now: u64) -> Check {
        let before = self.holder.replace(lease);
        let holds = |id: &i64| self.by_id.get(id).is_some_and(|l| !l.revoked && l.until > now);
        let held = before.filter(|before| *before != lease).filter(holds);
        ensure(held.is_none(), MUTUAL_EXCLUSION, || {
            format!("lease {lease} gets the lock at {now}, which lease {held:?} holds")
        })
    }
}

impl Lease {
    /// Whether the client still uses the lease.
    fn is_alive(&self) -> bool {
        !self.revoked && self.ended.is_none()
    }

    fn check(&self, id: i64) -> Check {
        let early = self.ended.filter(|ended| !self.revoked && *ended < self.until);
        ensure(early.is_none(), NEVER_EARLY, || {
            format!("lease {id} ends at {early:?}, before its deadline {}", self.until)
        })
    }
}

/// The lease with which a transaction acquires the lock; `None` for other transactions.
fn locking_lease(txn: &TxnRequest) -> Option<i64> {
    match txn.success.first() {
        Some(RequestOp::Put(put)) if put.key == Bytes::from_static(LOCK.as_bytes()) => {
            Some(put.lease)
        }
        _ => None,
    }
}

impl Simulation {
    pub(super) fn send_lease_request(&mut self, client: &str) {
        let (id, now) = (self.history.next(), self.cluster.now());
        let request = self.leases.next_request(id, now);
        self.request(client, request);
    }

    /// Waits until all leases have expired and their keys are deleted, without any renewals.
    pub(super) fn wait_for_lease_expiry(&mut self) -> Result<(), Failure> {
        let until = self.cluster.now() + self.scaled_timeout(EXPIRY_TIMEOUT_MS);
        while !self.invariants.truth.model().store.leases.is_empty() {
            if self.cluster.now() >= until {
                let count = self.invariants.truth.model().store.leases.len();
                return Err(Failure::Liveness(format!("{count} leases do not expire")));
            }
            self.run(100)?;
        }
        Ok(())
    }
}
