//! Counts the keys of the leases that [end with their last
//! key](api::lease::LeaseGrantRequest::ends_with_keys).

use crate::dense_map::DenseMap;

/// The number of keys of each such lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseKeys {
    counts: DenseMap<i64, u32>,
    /// The changes of these numbers by the write in progress.
    uncommitted: Vec<(i64, i32)>,
}

impl LeaseKeys {
    pub(crate) fn new(counts: DenseMap<i64, u32>) -> Self {
        Self { counts, uncommitted: Vec::new() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    pub(crate) fn count(&self, lease: i64) -> Option<u32> {
        self.counts.get(lease)
    }

    pub(crate) fn add_lease(&mut self, lease: i64) {
        self.counts.insert(lease, 0);
    }

    pub(crate) fn remove_lease(&mut self, lease: i64) {
        self.counts.remove(lease);
    }

    /// Records that the write in progress moves a key from one lease to another. 0 is no lease.
    pub(crate) fn move_key(&mut self, from: i64, to: i64) {
        let changes = [(to, 1), (from, -1)].into_iter();
        self.uncommitted.extend(changes.filter(|(lease, _)| self.counts.get(*lease).is_some()));
    }

    /// Applies the changes of the write. Returns the leases that it has left without a key.
    pub(crate) fn commit(&mut self) -> Vec<i64> {
        let changes = std::mem::take(&mut self.uncommitted);
        for (lease, change) in &changes {
            if let Some(count) = self.counts.get(*lease) {
                self.counts.insert(*lease, count.saturating_add_signed(*change));
            }
        }
        let mut ended = Vec::new();
        for (lease, _) in changes {
            if self.count(lease) == Some(0) {
                self.remove_lease(lease);
                ended.push(lease);
            }
        }
        ended
    }

    pub(crate) fn roll_back(&mut self) {
        self.uncommitted = Vec::new();
    }
}
