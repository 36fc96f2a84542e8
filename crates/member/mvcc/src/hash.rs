//! A hash of all rows (stored changes), by which members can check that they hold the same data.

use api::kv::KeyValue;
use api::{Bytes, Error, Result};

use crate::budget::Budget;
use crate::encode;
use crate::key_range::KeyRange;
use crate::key_version::{KeyVersion, Revision, is_tombstone};
use crate::store::Store;

/// The hash of a store. Hashes are comparable only at the same revision and compact revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hash {
    /// The CRC-32C of the string `key` and the rows, as in etcd's HashKV.
    pub hash: u32,
    /// The newest revision that the hash covers.
    pub revision: i64,
    /// The store's compact revision.
    pub compact_revision: i64,
}

/// A hash that is computed in many steps. Writes in between do not change its result.
#[derive(Clone, Debug)]
pub struct HashCursor {
    /// The revision that the caller asked for; 0 for the newest.
    requested: i64,
    /// The hash of the rows before `next`.
    hash: Hash,
    next: Revision,
    /// A version at or below the compact revision is hashed only if it is visible at this revision.
    /// `None` until [`Self::find_visible_at`] has finished.
    visible_at: Option<i64>,
    /// The keys that the search for `visible_at` has not visited yet.
    unvisited: KeyRange,
}

impl HashCursor {
    /// Begins to hash all rows up to the `requested` revision; 0 is the newest.
    pub fn new(store: &Store, requested: i64) -> Result<Self> {
        let revision = if requested == 0 { store.revision } else { requested };
        let compact_revision = store.compact_revision;
        if revision < compact_revision {
            return Err(Error::Compacted);
        }
        if revision > store.revision {
            return Err(Error::FutureRev);
        }
        let hash = Hash { hash: crc32c::crc32c(b"key"), revision, compact_revision };
        let unvisited = KeyRange::From(Bytes::from_static(&[0]));
        Ok(Self { requested, hash, next: Revision::first(0), visible_at: None, unvisited })
    }

    /// Continues as far as the budget allows. Returns the hash once there are no more rows.
    ///
    /// # Errors
    /// [`Error::Compacted`] if the revision was compacted meanwhile. After any other compaction the
    /// hash is computed again.
    pub fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<Hash>> {
        if store.compact_revision != self.hash.compact_revision {
            *self = Self::new(store, self.requested)?;
        }
        let Some(visible_at) = self.find_visible_at(store, budget)? else { return Ok(None) };
        let Hash { hash, revision, compact_revision } = &mut self.hash;
        let mut bytes = Vec::new();
        for item in store.rows(self.next, *revision) {
            let (at, row) = item?;
            if budget.is_spent() {
                self.next = at;
                return Ok(None);
            }
            budget.spend(row.value.len());
            let version = KeyVersion::of(at, &row);
            if at.main <= *compact_revision && !store.is_hashed(version, &row, visible_at)? {
                continue;
            }
            bytes.clear();
            encode::row_key(version, &mut bytes);
            encode::append_row_value(&row, &mut bytes);
            *hash = crc32c::crc32c_append(*hash, &bytes);
        }
        Ok(Some(self.hash))
    }

    /// Determines `visible_at`: the hashed revision if any key exists at it, and otherwise the
    /// compact revision. Returns `None` if the budget runs out first.
    fn find_visible_at(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<i64>> {
        if self.visible_at.is_none() {
            let Hash { revision, compact_revision, .. } = self.hash;
            let mut visible_at = compact_revision;
            let unvisited = self.unvisited.clone();
            for item in store.keys(&unvisited, revision) {
                let (key, version) = item?;
                if budget.is_spent() {
                    self.unvisited = unvisited.starting_at(key);
                    return Ok(None);
                }
                budget.spend(0);
                if version.is_some() {
                    visible_at = revision;
                    break;
                }
            }
            self.visible_at = Some(visible_at);
        }
        Ok(self.visible_at)
    }
}

impl Store {
    /// Hashes all rows up to `revision` at once; 0 is the newest.
    pub fn hash(&self, revision: i64) -> Result<Hash> {
        let mut hashing = HashCursor::new(self, revision)?;
        loop {
            if let Some(hash) = hashing.step(self, &mut Budget::unlimited())? {
                return Ok(hash);
            }
        }
    }

    /// Whether to hash a version at or below the compact revision: only if it is visible at
    /// revision `visible_at`. Members delete the other versions at different times, so the hash
    /// must not depend on them. A tombstone at the compact revision is kept for watches, but never
    /// hashed.
    ///
    /// `visible_at` imitates etcd, which uses the state at the hashed revision. If no key exists
    /// there, etcd hashes all versions that it still holds: the state at the compact revision.
    fn is_hashed(&self, version: KeyVersion, row: &KeyValue, visible_at: i64) -> Result<bool> {
        if is_tombstone(row) {
            return Ok(false);
        }
        let newest = self.version(&row.key, visible_at)?;
        Ok(newest.is_some_and(|newest| newest.at == version.at))
    }
}
