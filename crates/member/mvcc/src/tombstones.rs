//! Measures the space that the tombstones of a deletion would take, before it is proposed.

use api::kv::RangeRequest;
use api::{Bytes, Result};

use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::key_version::{Revision, is_tombstone};
use crate::layer::long_key_bytes;
use crate::store::Store;

/// The space that the tombstone of a short key takes. That of no key takes less.
pub const TOMBSTONE_BYTES: u64 = 256;

/// The entries of the index that are read for a range. Further keys count as those before them do
/// on average, so that a measurement takes no more than a turn.
const MEASURED_KEYS: usize = 20_000;

/// The bytes of values that are read for a lease. Its further keys count even if they have left it.
const MEASURED_VALUE_BYTES: usize = 16 * 1024 * 1024;

/// The keys that are looked up for a lease. Its further keys count even if they are deleted.
const MEASURED_LEASE_KEYS: u64 = 5000;

/// The tombstones of some deletions, compared with the space that there is for them.
#[derive(Clone, Copy, Debug)]
pub struct Tombstones {
    max_bytes: u64,
    /// The number of keys. The count may end once they do not fit.
    pub keys: u64,
    /// The space that their tombstones take.
    pub bytes: u64,
    /// The number of the first keys whose tombstones fit.
    pub fitting_keys: u64,
}

impl Tombstones {
    /// No tombstones, with this much space for them.
    #[must_use]
    pub const fn within(max_bytes: u64) -> Self {
        Self { max_bytes, keys: 0, bytes: 0, fitting_keys: 0 }
    }

    /// Whether all tombstones fit. A single one does if there is any space, because no deletion
    /// could be smaller.
    #[must_use]
    pub const fn fit(&self) -> bool {
        self.fitting_keys == self.keys
    }

    /// Adds the keys of a range. A single key is not looked up.
    pub fn add_range(&mut self, store: &Store, key: &Bytes, range_end: &Bytes) -> Result<()> {
        if range_end.is_empty() {
            self.add(1, tombstone_bytes(key));
            return Ok(());
        }
        let before = *self;
        for (index, item) in store.keys(&KeyRange::new(key, range_end), store.revision).enumerate()
        {
            let (key, version) = item?;
            if !self.fit() {
                break;
            }
            if index == MEASURED_KEYS {
                let average = (self.bytes - before.bytes).checked_div(self.keys - before.keys);
                let bytes = average.unwrap_or_else(|| tombstone_bytes(&key));
                self.add(store.count_keys(&key, range_end)?, bytes);
                break;
            }
            self.add(version.is_some().into(), tombstone_bytes(&key));
        }
        Ok(())
    }

    /// Adds the keys of a lease.
    pub fn add_lease(&mut self, store: &Store, lease: i64) -> Result<()> {
        let mut budget = Budget::of_bytes(MEASURED_VALUE_BYTES);
        let mut after = Bytes::new();
        while let Some(key) = store.next_in_lease_index(lease, &after)?.filter(|_| self.fit()) {
            let counts = match budget.is_spent() {
                _ if self.keys >= MEASURED_LEASE_KEYS => true,
                true => store.live_version(&key, store.revision)?.is_some(),
                false => store.is_attached(&key, lease, &mut budget)?,
            };
            self.add(counts.into(), tombstone_bytes(&key));
            after = key;
        }
        Ok(())
    }

    /// Adds keys whose tombstones take `bytes` each.
    fn add(&mut self, keys: u64, bytes: u64) {
        let is_first = self.keys == 0 && self.max_bytes > 0;
        let room = self.max_bytes.saturating_sub(self.bytes) / bytes;
        self.fitting_keys += keys.min(room.max(is_first.into()));
        self.keys += keys;
        self.bytes += keys * bytes;
    }
}

fn tombstone_bytes(key: &[u8]) -> u64 {
    TOMBSTONE_BYTES + 4 * long_key_bytes(key) as u64
}

impl Store {
    /// The space that the tombstones take which are not being flushed yet.
    pub fn recent_tombstone_bytes(&self) -> u64 {
        let rows = self.recent.rows(Revision::first(0)).iter().map(|(_, row)| row);
        rows.filter(|row| is_tombstone(row)).map(|row| tombstone_bytes(&row.key)).sum()
    }

    /// The number of keys in a range, which is known without reading them.
    pub fn count_keys(&self, key: &Bytes, range_end: &Bytes) -> Result<u64> {
        let (key, range_end) = (key.clone(), range_end.clone());
        let request = RangeRequest { key, range_end, count_only: true, ..<_>::default() };
        Ok(self.range(&request)?.count.cast_unsigned())
    }
}
