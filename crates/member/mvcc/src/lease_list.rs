//! The list of leases, as it is saved on disk and sent in snapshots.

use std::collections::BTreeMap;

use api::Message;

use crate::lease_keys::LeaseKeys;

/// All leases, as parallel lists.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LeaseList {
    /// The ids of the leases, in order.
    #[prost(sfixed64, repeated, tag = "1")]
    ids: Vec<i64>,
    /// The seconds for which each lease was granted.
    #[prost(int64, repeated, tag = "2")]
    seconds: Vec<i64>,
    /// For a lease that ends with its last key, one more than the number of its keys; else 0. The
    /// list is empty if there is no such lease.
    #[prost(uint32, repeated, tag = "3")]
    keys: Vec<u32>,
}

impl LeaseList {
    pub(crate) fn new(leases: &BTreeMap<i64, i64>) -> Self {
        let (ids, seconds) = (leases.keys().copied().collect(), leases.values().copied().collect());
        Self { ids, seconds, keys: Vec::new() }
    }

    pub(crate) fn with_keys(mut self, keys: &LeaseKeys) -> Self {
        if !keys.is_empty() {
            let saved = |id: &i64| keys.count(*id).map_or(0, |count| count + 1);
            self.keys = self.ids.iter().map(saved).collect();
        }
        self
    }

    pub(crate) fn to_keys(&self) -> LeaseKeys {
        let saved = self.ids.iter().zip(&self.keys);
        LeaseKeys::new(saved.filter_map(|(id, keys)| Some((*id, keys.checked_sub(1)?))).collect())
    }

    /// The granted TTL of each lease, by its id.
    #[must_use]
    pub fn to_map(&self) -> BTreeMap<i64, i64> {
        self.ids.iter().copied().zip(self.seconds.iter().copied()).collect()
    }

    /// The number of leases.
    #[must_use]
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    /// Whether there are no leases.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// Whether each id has a TTL.
    pub(crate) fn is_valid(&self) -> bool {
        self.ids.len() == self.seconds.len()
    }
}

#[cfg(test)]
mod tests {
    use api::limits::{FRAME_BYTES, LEASE_SECONDS, LEASES, USERS_BYTES};

    use super::*;

    /// A snapshot sends the leases, users and members together in one frame.
    #[test]
    fn the_longest_list_fits_into_a_frame() {
        let last = i64::MAX - LEASES as i64;
        let leases = (last..i64::MAX).map(|id| (id, LEASE_SECONDS)).collect();
        let bytes = LeaseList::new(&leases).encoded_len();
        assert!(bytes + 2 * USERS_BYTES < FRAME_BYTES, "{bytes} bytes");
    }
}
