//! Suspicions: patterns in the traffic of clients behind which there is often a bug. The members do
//! not know which client a call is from, so none of them is a proof.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;

use api::Bytes;
use api::session::{Request, Response};

use crate::Time;
use crate::accesses::{self, Access, Keys};
use crate::leases::LeasedKeys;
use crate::locks::{Locks, Lost};
use crate::timeline::TimeOfDay;

/// The suspicions of each kind that are kept. Later ones are only counted.
const SUSPICIONS: usize = 20;
/// The compacted watches that are followed until a read.
const COMPACTED_WATCHES: usize = 1000;
/// The last writes, because answers from different members come out of order.
const RECENT_WRITES: usize = 256;
/// The last writes that were reported as failed, and are followed until the next write.
const FAILED_WRITES: usize = 1000;
/// The bytes of a value by which a repeated put is recognized.
const COMPARED_BYTES: usize = 1024;

/// The traffic of the clients of a cluster. It is displayed as the suspicions about it.
#[derive(Default)]
pub struct Traffic {
    recent: VecDeque<Write>,
    locks: Locks,
    leased: LeasedKeys,
    /// The writes that were reported as failed, and whose keys nobody has written since.
    failed: VecDeque<Write>,
    /// Each write that was reported as failed, with a next one that may be a blind retry.
    unreported: Kept<(Write, Write)>,
    /// Each lost lock with unguarded writes, and the time of its release.
    unfenced: Kept<(Lost, TimeOfDay)>,
    /// The compacted watches whose keys nobody has read since.
    unread: Vec<Compacted>,
    /// Those among them that were followed by a new watch.
    resumed: Kept<Compacted>,
}

#[derive(Clone)]
pub(crate) struct Write {
    keys: Keys,
    pub(crate) revision: i64,
    at: TimeOfDay,
    kind: Kind,
}

#[derive(Clone, PartialEq, Eq)]
enum Kind {
    /// A put outside a transaction, with the start of its value, and its lease.
    Put(Bytes, i64),
    /// A put in a transaction without a condition.
    InTxn,
    /// A put in a transaction with a condition, or one that enters the queue of a lock.
    Guarded,
    /// Tests clean up by deletions, so none raises a suspicion.
    Deletion,
}

struct Compacted {
    keys: Keys,
    revision: i64,
    at: TimeOfDay,
}

/// The first [`SUSPICIONS`] of a kind, and the number of the others.
struct Kept<T> {
    first: Vec<T>,
    omitted: usize,
}

impl Traffic {
    /// Records a request before it is carried out, because a client releases a lock by trying.
    pub(crate) fn record_request(&mut self, now: Time, request: &Request) {
        let lease = match request {
            Request::LeaseRevoke(revoke) => Some(revoke.id),
            _ => None,
        };
        let deletions = accesses::deletions(request);
        if lease.is_none() && deletions.is_empty() {
            return;
        }
        for lost in self.locks.release(&deletions, lease) {
            if !lost.writes.is_empty() {
                self.unfenced.push((lost, TimeOfDay(now)));
            }
        }
    }

    /// Records what a call has done. `has_failed` is set if its client believes otherwise.
    pub(crate) fn record_answer(
        &mut self,
        now: Time,
        request: &Request,
        response: &Response,
        has_failed: bool,
    ) {
        let has_condition = matches!(request, Request::Txn(txn) if !txn.compare.is_empty());
        let mut is_unreported = has_failed;
        for access in accesses::of(request, response) {
            let revision = response.header().revision;
            let kind = match &access {
                Access::Read(keys) => {
                    self.unread.retain(|watch| has_failed || !watch.keys.overlaps(keys));
                    continue;
                }
                Access::Put { key, lease } => {
                    self.leased.record_put(key, *lease, revision, has_condition);
                    let is_queued = self.locks.record_put(key, *lease, revision);
                    if has_condition || is_queued {
                        Kind::Guarded
                    } else {
                        Kind::unguarded(request)
                    }
                }
                Access::Delete(keys) => {
                    self.leased.record_deletion(keys);
                    self.unread.retain(|watch| !keys.contains(&watch.keys.key));
                    Kind::Deletion
                }
            };
            let (keys, at) = (access.written().unwrap_or_default(), TimeOfDay(now));
            let write = Write { keys, revision, at, kind };
            self.record_write(write.clone());
            // A transaction is listed by its first put.
            if write.kind != Kind::Deletion && std::mem::take(&mut is_unreported) {
                self.record_failure(write);
            }
        }
    }

    /// Records a deletion that a watch has reported.
    pub(crate) fn record_deletion(&mut self, now: Time, key: &Bytes, revision: i64) {
        self.locks.record_loss(now, key, revision, self.recent.iter());
    }

    /// Records that a fault has ended a lease.
    pub(crate) fn record_expiry(&mut self, now: Time, lease: i64, revision: i64) {
        self.locks
            .queued_keys_of(lease)
            .iter()
            .for_each(|key| self.record_deletion(now, key, revision));
    }

    pub(crate) fn record_compacted(&mut self, now: Time, keys: Keys, revision: i64) {
        let is_known = self.unread.iter().any(|watch| watch.keys == keys);
        if !is_known && self.unread.len() < COMPACTED_WATCHES {
            self.unread.push(Compacted { keys, revision, at: TimeOfDay(now) });
        }
    }

    /// Records a new watch. A later read, such as the test's own, then clears no suspicion.
    pub(crate) fn record_watch(&mut self, keys: &Keys) {
        let resumed = self.unread.extract_if(.., |watch| watch.keys == *keys);
        resumed.for_each(|watch| self.resumed.push(watch));
    }

    /// Forgets the revisions of a history that has ended.
    pub(crate) fn record_rewind(&mut self) {
        (self.recent, self.locks, self.leased, self.failed) = <_>::default();
    }

    /// Those that are most worth an expiry, among all `leases` that existed at `revision`: the
    /// holders of locks if these are wanted, or else the leases with keys, or else all.
    pub(crate) fn leases_to_expire(
        &mut self,
        wants_holder: bool,
        leases: Vec<i64>,
        revision: i64,
    ) -> Vec<i64> {
        self.locks.record_leases(&leases, revision);
        self.leased.record_leases(&leases, revision);
        let (holders, existing) = (self.locks.holders(), BTreeSet::from_iter(leases.clone()));
        let (with_keys, guarded) = (self.leased.leases(false), self.leased.leases(true));
        let first_in_queue = with_keys.iter().copied().filter(|id| holders.contains(id)).collect();
        let choices = match wants_holder {
            true => vec![first_in_queue, guarded, with_keys],
            false => vec![with_keys],
        };
        let exists = |ids: Vec<i64>| ids.into_iter().filter(|id| existing.contains(id)).collect();
        choices.into_iter().map(exists).find(|ids: &Vec<i64>| !ids.is_empty()).unwrap_or(leases)
    }

    /// Records that the client of a write believes that it has failed.
    fn record_failure(&mut self, write: Write) {
        let later = self.recent.iter().filter(|other| other.follows(&write));
        match later.min_by_key(|other| other.revision) {
            Some(next) if next.may_retry(&write) => self.unreported.push((write, next.clone())),
            Some(_) => {}
            None => {
                self.failed.truncate(FAILED_WRITES - 1);
                self.failed.push_front(write);
            }
        }
    }

    fn record_write(&mut self, write: Write) {
        self.locks.record_write(&write);
        self.failed.retain(|failed| {
            if write.follows(failed) && write.may_retry(failed) {
                self.unreported.push((failed.clone(), write.clone()));
            }
            !write.follows(failed)
        });
        if self.recent.len() == RECENT_WRITES {
            self.recent.pop_front();
        }
        self.recent.push_back(write);
    }
}

impl Kind {
    fn unguarded(request: &Request) -> Self {
        let Request::Put(put) = request else { return Self::InTxn };
        let start = &put.value[..put.value.len().min(COMPARED_BYTES)];
        Self::Put(Bytes::copy_from_slice(start), put.lease)
    }
}

impl Write {
    pub(crate) fn is_unguarded_put(&self) -> bool {
        matches!(self.kind, Kind::Put(..) | Kind::InTxn)
    }

    /// Whether this write may do the work of a failed one twice. The same put again does no harm.
    fn may_retry(&self, failed: &Self) -> bool {
        match self.kind {
            Kind::Deletion => false,
            Kind::Put(..) => self.kind != failed.kind,
            Kind::InTxn | Kind::Guarded => true,
        }
    }

    fn follows(&self, other: &Self) -> bool {
        self.revision > other.revision && self.keys.overlaps(&other.keys)
    }
}

impl<T> Kept<T> {
    fn push(&mut self, suspicion: T) {
        match self.first.len() < SUSPICIONS {
            true => self.first.push(suspicion),
            false => self.omitted += 1,
        }
    }
}

impl<T> Default for Kept<T> {
    fn default() -> Self {
        Self { first: Vec::new(), omitted: 0 }
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at revision {}", self.keys, self.revision)
    }
}

/// Each suspicion is a line that begins with its time, and indented lines of evidence.
impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (write, next) in &self.unreported.first {
            writeln!(f, "{}  applied, but reported as failed: the write of {write}", write.at)?;
            writeln!(f, "    {}  the next write: {next}", next.at)?;
        }
        for (Lost { key, revision, at, writes, .. }, released) in &self.unfenced.first {
            writeln!(f, "{at}  unguarded writes after a lost lock: {key} at revision {revision}")?;
            for write in writes {
                writeln!(f, "    {}  a write without a condition: {write}", write.at)?;
            }
            writeln!(f, "    {released}  only now its holder releases the lock")?;
        }
        let watches = self.resumed.first.iter().map(|watch| (watch, "were watched again instead"));
        let unread = self.unread.iter().take(SUSPICIONS).map(|watch| (watch, "were not read"));
        for (Compacted { keys, revision, at }, end) in watches.chain(unread) {
            writeln!(f, "{at}  no read after a compacted watch: {keys} at revision {revision}")?;
            writeln!(f, "    its keys {end}")?;
        }
        let omitted = self.unreported.omitted + self.unfenced.omitted + self.resumed.omitted;
        match omitted + self.unread.len().saturating_sub(SUSPICIONS) {
            0 => Ok(()),
            more => writeln!(f, "and {more} more: the first {SUSPICIONS} of each kind are shown"),
        }
    }
}
