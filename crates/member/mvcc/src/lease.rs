//! Leases, and the keys attached to them.
//!
//! A store keeps each lease and its time to live, but has no clock. The leader decides when a lease
//! has expired, and proposes to revoke it. That deletes the keys of the lease at one revision.
//!
//! ```text
//!  leases     7 → 60 s   9 → 5 s            all in memory, and saved with each flush
//!  attached   7 a @4   7 b @5   9 a @2      lease, key, revision: an index, in memory and on disk
//! ```
//!
//! A key belongs to the lease of its newest version. The `attached` index is not updated when a key
//! gets another lease, so readers must skip its stale entries.

use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use api::{Bytes, Error, Result, limits};

use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::store::{Store, header};

impl Store {
    /// Grants a lease.
    pub fn grant(&mut self, request: &LeaseGrantRequest) -> Result<LeaseGrantResponse> {
        let LeaseGrantRequest { ttl, id, ends_with_keys, .. } = *request;
        if self.lease(id).is_some() {
            return Err(Error::LeaseExist);
        }
        if self.leases.len() >= limits::LEASES {
            return Err(Error::Invalid(format!(
                "kvorum: the cluster has reached its limit of {} leases; attach several keys to \
                 one lease",
                limits::LEASES
            )));
        }
        self.leases.insert(id, ttl);
        if ends_with_keys {
            self.lease_keys.add_lease(id);
        }
        Ok(LeaseGrantResponse { header: header(self.revision), id, ttl, ..<_>::default() })
    }

    /// The granted TTL of a lease in seconds, if the lease exists.
    #[must_use]
    pub fn lease(&self, id: i64) -> Option<i64> {
        self.leases.get(id)
    }

    /// The id and the granted TTL of each lease, sorted by id.
    pub fn leases(&self) -> impl Iterator<Item = (i64, i64)> {
        self.leases.iter()
    }

    /// The number of leases.
    #[must_use]
    pub fn lease_count(&self) -> usize {
        self.leases.len()
    }

    /// Whether a lease ends with its last key.
    #[must_use]
    pub fn ends_with_keys(&self, id: i64) -> bool {
        self.lease_keys.count(id).is_some()
    }

    /// The leases of the keys in a range; `None` if the budget ends before the range.
    pub fn leases_in(&self, range: &KeyRange, budget: &mut Budget) -> Result<Option<Vec<i64>>> {
        let mut leases = Vec::new();
        for item in self.keys(range, self.revision) {
            if budget.is_spent() {
                return Ok(None);
            }
            let row = item?.1.map(|version| self.row(version)).transpose()?;
            budget.spend(row.as_ref().map_or(0, |row| row.value.len()));
            leases.extend(row.map(|row| row.lease).filter(|lease| *lease != 0));
        }
        Ok(Some(leases))
    }

    /// The leases that have ended with their last key since the last call.
    pub fn take_ended_leases(&mut self) -> Vec<i64> {
        std::mem::take(&mut self.ended_leases)
    }

    /// Refuses the id of a lease that does not exist. 0 means no lease and is always accepted.
    pub(crate) fn check_lease(&self, id: i64) -> Result<()> {
        match id == 0 || self.lease(id).is_some() {
            true => Ok(()),
            false => Err(Error::LeaseNotFound),
        }
    }

    /// The first key after `after` in the index of a lease, and whether it is still attached.
    pub(crate) fn next_attached(
        &self,
        lease: i64,
        after: &Bytes,
        budget: &mut Budget,
    ) -> Result<Option<(Bytes, bool)>> {
        let Some(key) = self.next_in_lease_index(lease, after)? else { return Ok(None) };
        let is_attached = self.is_attached(&key, lease, budget)?;
        Ok(Some((key, is_attached)))
    }

    /// The first key after `after` that has a version with this lease.
    pub(crate) fn next_in_lease_index(&self, lease: i64, after: &Bytes) -> Result<Option<Bytes>> {
        let from_base = match &self.base {
            Some(base) => base.attached(lease, after)?,
            None => None,
        };
        let from_layers = self.layers().filter_map(|layer| layer.attached(lease, after).cloned());
        Ok(from_layers.chain(from_base).min())
    }

    /// Whether a key exists, and has this lease.
    pub(crate) fn is_attached(&self, key: &[u8], lease: i64, budget: &mut Budget) -> Result<bool> {
        let row =
            self.live_version(key, self.revision)?.map(|version| self.row(version)).transpose()?;
        budget.spend(row.as_ref().map_or(0, |row| row.value.len()));
        Ok(row.is_some_and(|row| row.lease == lease))
    }
}

/// Reads the keys of a lease in several steps.
#[derive(Clone, Debug)]
pub struct LeaseKeysCursor {
    lease: i64,
    /// The last key that was visited.
    after: Bytes,
    keys: Vec<Bytes>,
}

impl LeaseKeysCursor {
    /// Begins to read the keys of `lease`.
    #[must_use]
    pub fn new(lease: i64) -> Self {
        Self { lease, after: Bytes::new(), keys: Vec::new() }
    }

    /// Continues as far as the budget allows. Returns the keys in order once all are read.
    pub fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<Vec<Bytes>>> {
        while !budget.is_spent() {
            let Some((key, is_attached)) = store.next_attached(self.lease, &self.after, budget)?
            else {
                return Ok(Some(std::mem::take(&mut self.keys)));
            };
            self.keys.extend(is_attached.then(|| key.clone()));
            self.after = key;
        }
        Ok(None)
    }
}
