//! Checks a backup, and computes its status and its hash.

use std::collections::{BTreeMap, BTreeSet};

use api::kv::KeyValue;
use api::{Bytes, Message};
use sha2::{Digest, Sha256};

use crate::export::HASH_BYTES;
use crate::import::{Import, Invalid, Item, Result};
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

/// Verifies the SHA-256 at the end of a backup, and returns the database before it; `None` if the
/// file has no hash.
///
/// # Errors
/// Fails if the hash does not match.
pub fn check(file: &Bytes) -> Result<Option<Bytes>> {
    // The database's length is a multiple of 512, so the remainder shows whether a hash follows.
    if file.len() % 512 != HASH_BYTES as usize {
        return Ok(None);
    }
    let (database, hash) = file.split_at(file.len() - HASH_BYTES as usize);
    match *Sha256::digest(database) == *hash {
        true => Ok(Some(file.slice(..database.len()))),
        false => Err(Invalid::Changed),
    }
}

/// Returns the revision in a row's key, and whether the row is a deletion.
fn revision(key: &[u8]) -> Result<(i64, bool)> {
    let main = key.first_chunk().ok_or(Invalid::Foreign)?;
    Ok((i64::from_be_bytes(*main), key.len() > 17))
}

impl Import {
    /// Computes the status, which reads the whole backup.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn status(&self) -> Result<Status> {
        let (mut hash, mut newest, mut keys) = (0, 0, BTreeSet::new());
        for name in self.names() {
            hash = crc32c::crc32c_append(hash, name);
            for item in self.bucket(name) {
                let Item::Pair(key, value) = item? else { return Err(Invalid::Foreign) };
                hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, &key), &value);
                if **name == *KEY.as_bytes() {
                    let (main, is_deletion) = revision(&key)?;
                    newest = main;
                    let pair = KeyValue::decode(value).map_err(|_| Invalid::Foreign)?;
                    match is_deletion {
                        true => keys.remove(&pair.key),
                        false => keys.insert(pair.key),
                    };
                }
            }
        }
        let version = self.value(META, b"storageVersion")?.unwrap_or_default();
        Ok(Status {
            hash,
            revision: newest,
            keys: keys.len(),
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
                false => live.insert(pair.key, row.key),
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
