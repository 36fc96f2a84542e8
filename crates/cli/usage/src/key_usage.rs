//! Sums up the versions of each key.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use api::kv::KeyValue;
use serde::{Deserialize, Serialize};

/// The space that one key takes, or several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Use {
    /// The keys that exist.
    pub keys: u64,
    /// The bytes of their newest versions.
    pub live_bytes: u64,
    /// The versions that a compaction would remove: older ones, and deletions.
    pub old_versions: u64,
    /// The bytes of those versions.
    pub old_bytes: u64,
    /// The puts after the first one. Those that were compacted count, if the key has existed since.
    pub rewrites: u64,
}

impl Use {
    /// The bytes of all versions.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.live_bytes + self.old_bytes
    }

    /// Adds the next change of a key. `version` is etcd's count of its puts, or 0 for a deletion.
    pub(crate) fn record(&mut self, version: i64, bytes: u64) {
        let is_first = self.keys + self.old_versions == 0;
        self.old_versions += std::mem::take(&mut self.keys);
        self.old_bytes += std::mem::take(&mut self.live_bytes);
        if version > 0 {
            (self.keys, self.live_bytes) = (1, bytes);
            self.rewrites += if is_first { version as u64 - 1 } else { 1 };
        } else {
            self.old_versions += 1;
            self.old_bytes += bytes;
        }
    }
}

impl AddAssign for Use {
    fn add_assign(&mut self, other: Self) {
        self.keys += other.keys;
        self.live_bytes += other.live_bytes;
        self.old_versions += other.old_versions;
        self.old_bytes += other.old_bytes;
        // The count of puts comes from outside, and may be any number.
        self.rewrites = self.rewrites.saturating_add(other.rewrites);
    }
}

/// The space that each key of a cluster takes.
#[derive(Debug, Default)]
pub struct KeyUsage {
    pub(crate) keys: BTreeMap<Box<[u8]>, Use>,
    pub(crate) revision: i64,
    /// The compact revision, or 0; `None` if the old versions could not be read.
    pub(crate) compact_revision: Option<i64>,
}

impl KeyUsage {
    /// Adds the next change of a key. The pair of a deletion has the version 0.
    pub(crate) fn record(&mut self, pair: &KeyValue) {
        let bytes = (pair.key.len() + pair.value.len()) as u64;
        self.keys.entry((*pair.key).into()).or_default().record(pair.version, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::Use;

    #[test]
    fn replaced_and_deleted_versions_are_old() {
        let mut key = Use::default();
        key.record(7, 100);
        key.record(8, 10);
        let used = Use { keys: 1, live_bytes: 10, old_versions: 1, old_bytes: 100, rewrites: 7 };
        assert_eq!(key, used);
        key.record(0, 1);
        assert_eq!(key, Use { keys: 0, live_bytes: 0, old_versions: 3, old_bytes: 111, ..used });
        key.record(1, 5);
        assert_eq!((key.keys, key.bytes(), key.rewrites), (1, 116, 8));
    }
}
