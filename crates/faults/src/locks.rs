//! The locks and elections that the traffic of clients shows. As in etcd's clients, a waiter in the
//! queue of `NAME` has the key `NAME/LEASE` with that lease, and the oldest key holds the lock.

use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;

use crate::Time;
use crate::accesses::Keys;
use crate::timeline::TimeOfDay;
use crate::traffic::Write;

/// The most queued keys that are tracked. With one more, all are forgotten.
const QUEUED_KEYS: usize = 10_000;
/// The unguarded writes that are kept for one lost lock.
const WRITES: usize = 3;

#[derive(Default)]
pub(crate) struct Locks {
    /// The keys that are in the queue of a lock.
    queued_keys: BTreeMap<Bytes, QueuedKey>,
    /// By their keys: the locks that were lost, and that their holders have not released yet.
    lost: BTreeMap<Bytes, Lost>,
}

struct QueuedKey {
    lease: i64,
    created: i64,
}

pub(crate) struct Lost {
    pub(crate) key: Keys,
    lease: i64,
    pub(crate) revision: i64,
    pub(crate) at: TimeOfDay,
    /// The first unguarded writes since then.
    pub(crate) writes: Vec<Write>,
}

impl Locks {
    /// Records a put. Returns whether its key is in the queue of a lock.
    pub(crate) fn record_put(&mut self, key: &Bytes, lease: i64, revision: i64) -> bool {
        if lease == 0 || !key.ends_with(format!("/{lease:x}").as_bytes()) {
            return false;
        }
        if self.queued_keys.len() + self.lost.len() >= QUEUED_KEYS {
            *self = Self::default();
        }
        self.queued_keys.entry(key.clone()).or_insert(QueuedKey { lease, created: revision });
        true
    }

    pub(crate) fn record_write(&mut self, write: &Write) {
        self.lost.values_mut().for_each(|lost| lost.record_write(write));
    }

    /// Records that a key is gone although its client has not asked for that.
    pub(crate) fn record_loss<'a>(
        &mut self,
        now: Time,
        key: &Bytes,
        revision: i64,
        recent: impl Iterator<Item = &'a Write>,
    ) {
        // A late event may be about an earlier waiter with the same key.
        let Some(queued) = self.queued_keys.get(key).filter(|queued| queued.created < revision)
        else {
            return;
        };
        if self.is_holder(key, queued) {
            let (keys, at) = (Keys::new(key, b""), TimeOfDay(now));
            let mut lost =
                Lost { key: keys, lease: queued.lease, revision, at, writes: Vec::new() };
            recent.for_each(|write| lost.record_write(write));
            self.lost.insert(key.clone(), lost);
        }
        self.queued_keys.remove(key);
    }

    /// Records that a client gives up these keys, or this lease. Returns the locks among them that
    /// it had lost before. A range of keys is deleted by a test's clean-up, and not by a holder.
    pub(crate) fn release(&mut self, keys: &[Keys], lease: Option<i64>) -> Vec<Lost> {
        let is_released = |key: &Bytes, own: i64| {
            lease == Some(own) || keys.iter().any(|keys| keys.contains(key))
        };
        self.queued_keys.retain(|key, queued| !is_released(key, queued.lease));
        let released = self.lost.extract_if(.., |key, lost| is_released(key, lost.lease));
        let is_by_holder = |(key, lost): &(Bytes, Lost)| {
            lease == Some(lost.lease) || keys.contains(&Keys::new(key, b""))
        };
        released.filter(is_by_holder).map(|(_, lost)| lost).collect()
    }

    /// The queued keys with this lease.
    pub(crate) fn queued_keys_of(&self, lease: i64) -> Vec<Bytes> {
        let own = self.queued_keys.iter().filter(|(_, queued)| queued.lease == lease);
        own.map(|(key, _)| key.clone()).collect()
    }

    /// Forgets the queued keys whose leases had ended by `revision`, when only `leases` were left.
    /// The traffic does not show an expiry that no watch reports.
    pub(crate) fn record_leases(&mut self, leases: &[i64], revision: i64) {
        let leases = BTreeSet::from_iter(leases);
        self.queued_keys
            .retain(|_, queued| queued.created > revision || leases.contains(&queued.lease));
    }

    /// The leases that hold a lock.
    pub(crate) fn holders(&self) -> Vec<i64> {
        let holders = self.queued_keys.iter().filter(|(key, queued)| self.is_holder(key, queued));
        holders.map(|(_, queued)| queued.lease).collect()
    }

    fn is_holder(&self, key: &Bytes, queued: &QueuedKey) -> bool {
        let name = key.slice(..=key.iter().rposition(|byte| *byte == b'/').unwrap_or_default());
        let queue =
            self.queued_keys.range(name.clone()..).take_while(|(key, _)| key.starts_with(&name));
        queue.into_iter().all(|(_, other)| other.created >= queued.created)
    }
}

impl Lost {
    fn record_write(&mut self, write: &Write) {
        if write.is_unguarded_put() && write.revision > self.revision && self.writes.len() < WRITES
        {
            self.writes.push(write.clone());
        }
    }
}
