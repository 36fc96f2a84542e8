//! Lists the keys of a backup, and verifies its checksum, in one pass from its first byte to its
//! last. The pages of etcd's database are scattered, and a browser needs a millisecond for each
//! read, so following the keys' order could take many minutes.

use std::collections::BTreeMap;

use api::kv::KeyValue;
use api::{Bytes, Message};

use crate::KEY;
use crate::catalog::{Catalog, Version};
use crate::export::HASH_BYTES;
use crate::hash::FileHash;
use crate::import::{Branches, Import, Invalid, Pairs, Result};
use crate::parts::revision;
use crate::source::BLOCK_BYTES;

/// The keys that were found so far, each with its versions in the order of the file.
#[derive(Default)]
struct Found(BTreeMap<Box<[u8]>, Vec<Version>>);

impl Found {
    fn add(&mut self, key: &[u8], value: Bytes) -> Result<()> {
        // The row by which `etcdutl --bump-revision` raises the revision is no change of a key.
        if value.is_empty() {
            return Ok(());
        }
        let (main, is_deletion) = revision(key)?;
        let sub = key.get(13..17).and_then(|sub| sub.try_into().ok());
        let pair = KeyValue::decode(value).map_err(|_| Invalid::Row(main))?;
        let version = Version {
            main,
            sub: u32::from_be_bytes(sub.ok_or(Invalid::Row(main))?),
            create_revision: pair.create_revision,
            lease: pair.lease,
            version: if is_deletion { 0 } else { pair.version.max(1) },
            value_bytes: pair.value.len() as u32,
        };
        match self.0.get_mut(&*pair.key) {
            Some(versions) => versions.push(version),
            None => drop(self.0.insert((*pair.key).into(), vec![version])),
        }
        Ok(())
    }
}

/// A pass over a backup, to which its caller gives all bytes in order.
pub struct Scan {
    backup: Import,
    rows: Pairs,
    /// The offsets of the leaves that were not read yet, the next one last.
    leaves: Vec<u64>,
    /// The end of the last leaf that was read.
    leaf_end: u64,
    /// The bytes that were added.
    done: u64,
    hash: FileHash,
    found: Found,
}

impl Scan {
    /// Finds the pages with keys.
    ///
    /// # Errors
    /// Fails if the file is damaged.
    pub fn new(backup: Import) -> Result<Self> {
        if backup.is_cut_off() || !backup.has_whole_sectors() {
            return Err(Invalid::CutOff);
        }
        let (mut rows, mut found) = (backup.bucket(KEY.as_bytes()), Found::default());
        let mut leaves = rows.leaf_offsets()?;
        leaves.reverse();
        if leaves.is_empty() {
            for row in backup.stored_rows() {
                row.and_then(|row| found.add(&row.key, row.value))?;
            }
        }
        Ok(Self { backup, rows, leaves, leaf_end: 0, done: 0, hash: FileHash::default(), found })
    }

    /// Adds the next bytes of the file.
    ///
    /// # Errors
    /// Fails if a page is damaged.
    pub fn add(&mut self, bytes: Bytes) -> Result<()> {
        let start = self.done;
        self.done += bytes.len() as u64;
        if self.backup.has_hash() {
            let hashed = (self.backup.file_size() - HASH_BYTES).clamp(start, self.done) - start;
            self.hash.update(&bytes[..hashed as usize]);
        }
        while let Some(offset) = self.leaves.pop_if(|offset| *offset < self.done) {
            if offset < self.leaf_end {
                return Err(Invalid::Overlap);
            }
            let known = bytes.slice((offset - start) as usize..);
            self.leaf_end = self.rows.read_leaf(offset, known, |k, v| self.found.add(&k, v))?;
        }
        Ok(())
    }

    /// The bytes that were added, and the size of the file.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        (self.done, self.backup.file_size())
    }

    /// Ends the pass.
    ///
    /// # Errors
    /// Fails if the checksum does not match, or bytes are missing.
    pub fn finish(self) -> Result<Catalog> {
        let Self { backup, rows, found, .. } = self;
        if self.done != backup.file_size() || !self.leaves.is_empty() {
            return Err(Invalid::CutOff);
        }
        if backup.has_hash() {
            let stored = backup.source.read(self.done - HASH_BYTES, HASH_BYTES as usize);
            if *stored.map_err(Invalid::Unreadable)? != *self.hash.finish() {
                return Err(Invalid::Changed);
            }
        }
        let compact_revision = backup.compact_revision()?;
        let (mut keys, mut revision) = (Vec::from_iter(found.0), compact_revision.max(1));
        for (_, versions) in &mut keys {
            versions.sort_unstable_by_key(|version| (version.main, version.sub));
            revision = versions.iter().map(|version| version.main).fold(revision, i64::max);
        }
        Ok(Catalog { keys, rows, branches: Branches::new(), revision, compact_revision })
    }

    /// Reads the file itself. `progress` gets the bytes that are read so far.
    ///
    /// # Errors
    /// Fails if the file is damaged.
    pub fn run(mut self, mut progress: impl FnMut(u64)) -> Result<Catalog> {
        while self.done < self.backup.file_size() {
            let count = (self.backup.file_size() - self.done).min(BLOCK_BYTES as u64) as usize;
            self.add(self.backup.source.read(self.done, count).map_err(Invalid::Unreadable)?)?;
            progress(self.done);
        }
        self.finish()
    }
}
