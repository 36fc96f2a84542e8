//! Finds the overdue leases that a request to a [sleeping](super::sleep) member could see. They are
//! revoked ahead of the others, and the request waits only for them.

use api::Bytes;
use api::kv::{PutRequest, RangeRequest, RequestOp, TxnRequest};
use api::session::Request;
use mvcc::{Budget, KeyRange, Store};

use crate::state::replicated::Replicated;
use crate::state::schedule::{EXPIRY_BATCH, Schedule};
use crate::writes::writer::SLEEPING_TTL_LEASES;

/// The keys that are looked up for one request. One with more waits for all overdue leases.
const LOOKUPS: usize = 512;

/// The leases that have to be revoked before a request is served.
#[derive(Default)]
pub(super) enum Awaited {
    #[default]
    Nothing,
    /// These leases, of which there is at least one.
    Leases(Vec<i64>),
    /// All leases that were overdue at the request's arrival.
    All,
}

impl Awaited {
    /// What a request has to wait for that has arrived at the wall time `at`.
    pub(super) fn by(request: &Request, at: u64, state: &Replicated) -> Self {
        let Replicated { store, schedule, .. } = state;
        if schedule.overdue(at).next().is_none() {
            return Self::Nothing;
        }
        let mut seen = Seen { store, budget: Budget::new(LOOKUPS), leases: Vec::new() };
        if seen.request(request).is_none() {
            return Self::All;
        }
        let mut leases = seen.leases;
        // A grant must not be refused because overdue leases fill the store.
        if matches!(request, Request::LeaseGrant(_)) && store.lease_count() >= SLEEPING_TTL_LEASES {
            leases.extend(schedule.overdue(at).take(EXPIRY_BATCH));
        }
        leases.retain(|id| schedule.is_overdue(*id, at));
        if leases.is_empty() { Self::Nothing } else { Self::Leases(leases) }
    }

    /// Whether one of the leases is still overdue at `at`.
    pub(super) fn remains(&self, at: u64, schedule: &Schedule) -> bool {
        match self {
            Self::Nothing => false,
            Self::Leases(leases) => leases.iter().any(|id| schedule.is_overdue(*id, at)),
            Self::All => schedule.overdue(at).next().is_some(),
        }
    }

    /// The leases to revoke ahead of the others.
    pub(super) fn urgent(&self) -> &[i64] {
        match self {
            Self::Leases(leases) => leases,
            Self::Nothing | Self::All => &[],
        }
    }
}

/// Collects the leases that a request names, or whose keys it reads or changes. Each method returns
/// `None` if that may be any lease.
struct Seen<'a> {
    store: &'a Store,
    budget: Budget,
    leases: Vec<i64>,
}

impl Seen<'_> {
    fn request(&mut self, request: &Request) -> Option<()> {
        match request {
            Request::Range(range) => self.range(range)?,
            Request::RangePart(part) => self.range(&part.range)?,
            Request::Put(put) => self.put(put)?,
            Request::DeleteRange(delete) => self.keys(&delete.key, &delete.range_end)?,
            Request::Txn(txn) => self.txn(txn)?,
            Request::LeaseGrant(grant) => self.leases.push(grant.id),
            Request::LeaseRevoke(revoke) => self.leases.push(revoke.id),
            Request::LeaseKeepAlive(renew) => self.leases.push(renew.id),
            Request::LeaseTimeToLive(lease) => self.leases.push(lease.id),
            Request::HistoryPart(part) if part.revision > 0 => {}
            Request::Compact(_) | Request::Alarm(_) | Request::Authenticate(_) => {}
            _ => return None,
        }
        Some(())
    }

    fn txn(&mut self, txn: &TxnRequest) -> Option<()> {
        for compare in &txn.compare {
            self.keys(&compare.key, &compare.range_end)?;
        }
        txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
            RequestOp::Range(range) => self.range(range),
            RequestOp::Put(put) => self.put(put),
            RequestOp::DeleteRange(delete) => self.keys(&delete.key, &delete.range_end),
            RequestOp::Txn(txn) => self.txn(txn),
            RequestOp::Nothing => Some(()),
        })
    }

    fn range(&mut self, range: &RangeRequest) -> Option<()> {
        // No revocation changes what a revision has held.
        if range.revision > 0 { Some(()) } else { self.keys(&range.key, &range.range_end) }
    }

    fn put(&mut self, put: &PutRequest) -> Option<()> {
        self.leases.push(put.lease);
        self.keys(&put.key, &Bytes::new())
    }

    fn keys(&mut self, key: &Bytes, range_end: &Bytes) -> Option<()> {
        let range = KeyRange::new(key, range_end);
        // A store that cannot be read fails when the request is served.
        self.leases.extend(self.store.leases_in(&range, &mut self.budget).ok()??);
        Some(())
    }
}
