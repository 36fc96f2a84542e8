//! The locks and elections that the traffic of clients shows. As in etcd's clients, a place in the
//! queue of `NAME` is the key `NAME/LEASE` with that lease, and the oldest place holds the lock.

use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;

use crate::Time;
use crate::accesses::Keys;
use crate::timeline::TimeOfDay;
use crate::traffic::Write;

/// The places that are followed. With one more, all are forgotten.
const PLACES: usize = 10_000;
/// The unguarded writes that are kept for one lost lock.
const WRITES: usize = 3;

#[derive(Default)]
pub(crate) struct Locks {
    /// By their keys: the places that exist.
    places: BTreeMap<Bytes, Place>,
    /// By their keys: the locks that were lost, and that their holders have not released yet.
    lost: BTreeMap<Bytes, Lost>,
}

struct Place {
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
    /// Notes a put. Returns whether its key is a place.
    pub(crate) fn note_put(&mut self, key: &Bytes, lease: i64, revision: i64) -> bool {
        if lease == 0 || !key.ends_with(format!("/{lease:x}").as_bytes()) {
            return false;
        }
        if self.places.len() + self.lost.len() >= PLACES {
            *self = Self::default();
        }
        self.places.entry(key.clone()).or_insert(Place { lease, created: revision });
        true
    }

    pub(crate) fn note_write(&mut self, write: &Write) {
        self.lost.values_mut().for_each(|lost| lost.note(write));
    }

    /// Notes that a key is gone although its client has not asked for that.
    pub(crate) fn note_loss<'a>(
        &mut self,
        now: Time,
        key: &Bytes,
        revision: i64,
        recent: impl Iterator<Item = &'a Write>,
    ) {
        // A late event may be about an earlier place with the same key.
        let Some(place) = self.places.get(key).filter(|place| place.created < revision) else {
            return;
        };
        if self.is_holder(key, place) {
            let (keys, at) = (Keys::new(key, b""), TimeOfDay(now));
            let mut lost = Lost { key: keys, lease: place.lease, revision, at, writes: Vec::new() };
            recent.for_each(|write| lost.note(write));
            self.lost.insert(key.clone(), lost);
        }
        self.places.remove(key);
    }

    /// Notes that a client gives up these keys, or this lease. Returns the locks among them that it
    /// had lost before. A range of keys is deleted by a test's clean-up, and not by a holder.
    pub(crate) fn release(&mut self, keys: &[Keys], lease: Option<i64>) -> Vec<Lost> {
        let is_released = |key: &Bytes, own: i64| {
            lease == Some(own) || keys.iter().any(|keys| keys.contains(key))
        };
        self.places.retain(|key, place| !is_released(key, place.lease));
        let released = self.lost.extract_if(.., |key, lost| is_released(key, lost.lease));
        let is_by_holder = |(key, lost): &(Bytes, Lost)| {
            lease == Some(lost.lease) || keys.contains(&Keys::new(key, b""))
        };
        released.filter(is_by_holder).map(|(_, lost)| lost).collect()
    }

    /// The keys of the places with this lease.
    pub(crate) fn places_of(&self, lease: i64) -> Vec<Bytes> {
        let own = self.places.iter().filter(|(_, place)| place.lease == lease);
        own.map(|(key, _)| key.clone()).collect()
    }

    /// Forgets the places whose leases had ended by `revision`, when only `leases` were left. The
    /// traffic does not show an expiry that no watch reports.
    pub(crate) fn note_leases(&mut self, leases: &[i64], revision: i64) {
        let leases = BTreeSet::from_iter(leases);
        self.places.retain(|_, place| place.created > revision || leases.contains(&place.lease));
    }

    /// The leases that hold a lock.
    pub(crate) fn holders(&self) -> Vec<i64> {
        let holders = self.places.iter().filter(|(key, place)| self.is_holder(key, place));
        holders.map(|(_, place)| place.lease).collect()
    }

    fn is_holder(&self, key: &Bytes, place: &Place) -> bool {
        let name = key.slice(..=key.iter().rposition(|byte| *byte == b'/').unwrap_or_default());
        let queue = self.places.range(name.clone()..).take_while(|(key, _)| key.starts_with(&name));
        queue.into_iter().all(|(_, other)| other.created >= place.created)
    }
}

impl Lost {
    fn note(&mut self, write: &Write) {
        if write.is_unguarded_put() && write.revision > self.revision && self.writes.len() < WRITES
        {
            self.writes.push(write.clone());
        }
    }
}
