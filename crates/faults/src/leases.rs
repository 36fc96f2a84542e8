//! The keys that clients have attached to leases, so that an expiry can prefer a lease with keys.

use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;

use crate::accesses::Keys;

/// The keys that are followed. With one more, all are forgotten.
const KEYS: usize = 100_000;

#[derive(Default)]
pub(crate) struct LeasedKeys(BTreeMap<Bytes, Leased>);

struct Leased {
    lease: i64,
    revision: i64,
    /// Whether a transaction with a condition has put the key, as for a lock that is one key.
    is_guarded: bool,
}

impl LeasedKeys {
    pub(crate) fn record_put(&mut self, key: &Bytes, lease: i64, revision: i64, is_guarded: bool) {
        self.0.remove(key);
        if lease != 0 {
            if self.0.len() == KEYS {
                self.0.clear();
            }
            self.0.insert(key.clone(), Leased { lease, revision, is_guarded });
        }
    }

    pub(crate) fn record_deletion(&mut self, keys: &Keys) {
        let following = self.0.range(keys.key.clone()..).map(|(key, _)| key.clone());
        for key in Vec::from_iter(following.take_while(|key| keys.contains(key))) {
            self.0.remove(&key);
        }
    }

    /// Forgets the keys whose leases had ended by `revision`, when only `leases` were left.
    pub(crate) fn record_leases(&mut self, leases: &[i64], revision: i64) {
        let leases = BTreeSet::from_iter(leases);
        self.0.retain(|_, key| key.revision > revision || leases.contains(&key.lease));
    }

    /// The leases with keys, or with guarded keys. They are in the order of their puts, because
    /// their ids differ from run to run.
    pub(crate) fn leases(&self, only_guarded: bool) -> Vec<i64> {
        let mut keys =
            Vec::from_iter(self.0.values().filter(|key| key.is_guarded || !only_guarded));
        keys.sort_by_key(|key| key.revision);
        let mut seen = BTreeSet::new();
        keys.into_iter().map(|key| key.lease).filter(|lease| seen.insert(*lease)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_counts_until_its_last_key_is_deleted_or_replaced() {
        let mut keys = LeasedKeys::default();
        for (revision, (key, lease)) in (1..).zip([("d", 9), ("b", 8), ("a", 7), ("c", 8)]) {
            keys.record_put(&key.into(), lease, revision, lease == 7);
        }
        assert_eq!((keys.leases(false), keys.leases(true)), (vec![9, 8, 7], vec![7]));
        keys.record_deletion(&Keys::new(b"a", b"c"));
        keys.record_put(&"d".into(), 0, 5, false);
        assert_eq!(keys.leases(false), [8]);
    }

    #[test]
    fn keys_are_limited() {
        let mut keys = LeasedKeys::default();
        (0..KEYS).for_each(|number| keys.record_put(&number.to_string().into(), 1, 1, false));
        assert_eq!(keys.leases(false), [1]);
        keys.record_put(&"one more".into(), 2, 2, false);
        assert_eq!(keys.leases(false), [2]);
    }
}
