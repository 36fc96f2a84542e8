//! Computes the status and the hash of a backup.

use std::collections::{BTreeMap, BTreeSet};

use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Bytes, Message};

use crate::import::{Import, Invalid, Item, Result};
use crate::parts::{Tally, revision};
use crate::{KEY, META};

/// The output of `etcdutl snapshot status`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// CRC-32C over all buckets: their names, keys and values.
    pub hash: u32,
    /// The newest revision.
    pub revision: i64,
    /// The number of keys at that revision.
    pub keys: usize,
    /// The size of the database, without the hash at its end.
    pub size: u64,
    /// etcd's storage version; empty before etcd 3.6.
    pub version: String,
}

/// The hash of all versions of all keys, as in the answer to `HashKV`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KvHash {
    /// CRC-32C over the word `key` and the rows.
    pub hash: u32,
    /// The newest revision that the hash includes.
    pub revision: i64,
    /// The compact revision; -1 if there was no compaction.
    pub compact_revision: i64,
}

impl Import {
    /// Computes the status, which reads the whole backup. `progress` gets the bytes that are
    /// read so far.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn status(&self, mut progress: impl FnMut(u64)) -> Result<Status> {
        let (mut hash, mut tally) = (0, Tally::default());
        for name in self.names() {
            hash = crc32c::crc32c_append(hash, name);
            let mut pairs = self.bucket(name);
            while let Some(item) = pairs.next() {
                let Item::Pair(key, value) = item? else { return Err(Invalid::Foreign) };
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, &key), &value);
                if **name == *KEY.as_bytes() {
                    tally.add(&HistoryRow { key, value })?;
                    progress(self.file_size() - pairs.unread());
                }
            }
        }
        let version = self.value(META, b"storageVersion")?.unwrap_or_default();
        Ok(Status {
            hash,
            revision: tally.revision,
            keys: tally.keys(),
            size: self.size(),
            version: String::from_utf8_lossy(&version).into_owned(),
        })
    }

    /// Hashes the rows up to the `requested` revision, or all rows if it is 0. Returns `None` if
    /// that revision is compacted or newer than the backup.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn hash_kv(&self, requested: i64) -> Result<Option<KvHash>> {
        let compact_revision = match self.compact_revision()? {
            0 => -1,
            revision => revision,
        };
        let mut newest = compact_revision.max(1);
        // Find the current row of each key. As in etcd, rows up to the compact revision are hashed
        // only if they are current at the requested revision.
        let mut live: BTreeMap<Bytes, Bytes> = BTreeMap::new();
        for row in self.stored_rows() {
            let row = row?;
            let (main, is_deletion) = revision(&row.key)?;
            newest = newest.max(main);
            if requested > 0 && main > requested {
                continue;
            }
            let pair = KeyValue::decode(row.value).map_err(|_| Invalid::Foreign)?;
            match is_deletion {
                true => live.remove(&pair.key),
                // Copy both, so that they do not keep their pages in memory.
                false => live.insert(pair.key.to_vec().into(), row.key.to_vec().into()),
            };
        }
        let last_revision = if requested > 0 { requested } else { newest };
        if last_revision > newest || last_revision < compact_revision {
            return Ok(None);
        }
        let live: BTreeSet<Bytes> = live.into_values().collect();
        let mut hash = crc32c::crc32c(KEY.as_bytes());
        for row in self.stored_rows() {
            let row = row?;
            let (main, is_deletion) = revision(&row.key)?;
            let is_dropped =
                main <= compact_revision && !live.is_empty() && !live.contains(&row.key);
            if main <= last_revision && !is_dropped && !(main == compact_revision && is_deletion) {
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, &row.key), &row.value);
            }
        }
        Ok(Some(KvHash { hash, revision: last_revision, compact_revision }))
    }
}
