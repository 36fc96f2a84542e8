//! Reads the history of a backup in parts of about a megabyte, and checks it on the way.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Bytes, Message as _};

use crate::KEY;
use crate::export::HASH_BYTES;
use crate::hash::FileHash;
use crate::import::{Import, Invalid, Item, Pairs, Result};
use crate::source::{BLOCK_BYTES, Source};

/// The length of a database is a multiple of this.
const SECTOR_BYTES: u64 = 512;
/// A part ends once it has this many bytes of rows.
const PART_BYTES: usize = 1024 * 1024;

/// The rows of a backup, in parts and in revision order. A part may be empty. The history is known
/// to be intact only once the last part has come without an error.
pub struct Parts {
    /// The rows that are left; `None` after the last one.
    pairs: Option<Pairs>,
    checksum: Option<Checksum>,
    /// The error of a page, while the checksum is completed: a wrong one is the better explanation.
    damage: Option<Invalid>,
    size: u64,
    read: u64,
    bump: Option<Bytes>,
}

/// The SHA-256 of the beginning of a file.
struct Checksum {
    source: Arc<dyn Source>,
    hash: FileHash,
    hashed: u64,
}

impl Import {
    /// Whether the database is followed by its SHA-256, as in a backup. The database's length is a
    /// multiple of 512, so the remainder shows that.
    #[must_use]
    pub fn has_hash(&self) -> bool {
        self.source.size() % SECTOR_BYTES == HASH_BYTES
    }

    /// Whether the file consists of whole sectors, apart from its hash. A database from a data
    /// directory has no hash, so only this shows that it is cut off, or has bytes appended.
    #[must_use]
    pub fn has_whole_sectors(&self) -> bool {
        self.has_hash() || self.source.size().is_multiple_of(SECTOR_BYTES)
    }

    /// Reads all rows (changes of keys). With `verify`, this also verifies the SHA-256, if the file
    /// has one.
    #[must_use]
    pub fn parts(&self, verify: bool) -> Parts {
        let checksum =
            Checksum { source: self.source.clone(), hash: FileHash::default(), hashed: 0 };
        Parts {
            pairs: Some(self.bucket(KEY.as_bytes())),
            checksum: (verify && self.has_hash()).then_some(checksum),
            damage: None,
            size: self.source.size(),
            read: 0,
            bump: None,
        }
    }
}

impl Parts {
    /// The bytes of the file that were read, and its size.
    #[must_use]
    pub fn progress(&self) -> (u64, u64) {
        (self.read, self.size)
    }

    /// Whether the empty row was passed by which `etcdutl --bump-revision` raises the revision. It
    /// is no change of a key, but etcd keeps it for ever, and includes it in HashKV.
    #[must_use]
    pub fn has_bump(&self) -> bool {
        self.bump.is_some()
    }

    /// The key of the last such row, which encodes the raised revision.
    #[must_use]
    pub fn bump_key(&self) -> Option<&Bytes> {
        self.bump.as_ref()
    }

    fn read_rows(&mut self) -> Result<Vec<HistoryRow>> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let Some(mut pairs) = self.pairs.take() else { return Ok(rows) };
        while bytes < PART_BYTES {
            let Some(item) = pairs.next() else { return Ok(rows) };
            let Item::Pair(key, value) = item? else { return Err(Invalid::Foreign) };
            bytes += key.len() + value.len() + size_of::<HistoryRow>();
            self.read = self.size - pairs.unread();
            match value.is_empty() {
                true => self.bump = Some(key),
                false => rows.push(HistoryRow { key, value }),
            }
        }
        self.pairs = Some(pairs);
        Ok(rows)
    }

    /// Hashes as much of the file as the rows have taken. After the last row it hashes a block at a
    /// time, because most of a file may be free pages.
    fn verify(&mut self) -> Result<()> {
        let Some(mut checksum) = self.checksum.take() else { return Ok(()) };
        let end = self.size - HASH_BYTES;
        if self.pairs.is_none() {
            self.read = self.read.max(checksum.hashed + BLOCK_BYTES as u64).min(self.size);
        }
        let read = |offset, count| checksum.source.read(offset, count).map_err(Invalid::Unreadable);
        while checksum.hashed < self.read.min(end) {
            let count = (end - checksum.hashed).min(BLOCK_BYTES as u64);
            checksum.hash.update(&read(checksum.hashed, count as usize)?);
            checksum.hashed += count;
        }
        if checksum.hashed < end {
            self.checksum = Some(checksum);
        } else if *read(end, HASH_BYTES as usize)? != *checksum.hash.finish() {
            return Err(Invalid::Changed);
        }
        Ok(())
    }
}

impl Iterator for Parts {
    type Item = Result<Vec<HistoryRow>>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.pairs.is_none() && self.checksum.is_none() {
            return self.damage.take().map(Err);
        }
        let rows = self.read_rows().map_err(|damage| self.damage = Some(damage));
        if let Err(error) = self.verify() {
            (self.pairs, self.damage) = (None, None);
            return Some(Err(error));
        }
        Some(Ok(rows.unwrap_or_default()))
    }
}

/// Sums up a history, row by row. It needs about 15 bytes of memory for each key.
#[derive(Debug, Default)]
pub struct Tally {
    /// The 64-bit hashes of the keys that exist.
    keys: BTreeSet<u64>,
    /// The newest revision.
    pub revision: i64,
    /// Bytes of all rows.
    pub bytes: u64,
}

impl Tally {
    /// Adds the next row.
    ///
    /// # Errors
    /// Fails if it is not a row of etcd.
    pub fn add(&mut self, HistoryRow { key, value }: &HistoryRow) -> Result<()> {
        let (revision, is_deletion) = revision(key)?;
        let pair = KeyValue::decode(value.clone()).map_err(|_| Invalid::Row(revision))?;
        let mut hasher = DefaultHasher::new();
        hasher.write(&pair.key);
        match is_deletion {
            true => self.keys.remove(&hasher.finish()),
            false => self.keys.insert(hasher.finish()),
        };
        self.revision = revision;
        self.bytes += (key.len() + value.len()) as u64;
        Ok(())
    }

    /// The number of keys at the newest revision.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.keys.len()
    }
}

/// Returns the revision in a row's key, and whether the row is a deletion.
pub(crate) fn revision(key: &[u8]) -> Result<(i64, bool)> {
    let main = key.first_chunk().ok_or(Invalid::Foreign)?;
    Ok((i64::from_be_bytes(*main), key.len() > 17))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

    use api::Bytes;

    use super::*;
    use crate::{Metadata, write};

    const ROWS: i64 = 3000;

    /// Revision `main` puts one of 100 keys, or deletes it if `main` is one of the last ten.
    fn row(main: i64) -> HistoryRow {
        let tombstone: &[u8] = if main > ROWS - 10 { b"t" } else { b"" };
        let key = [&main.to_be_bytes()[..], b"_", &[0; 8], tombstone].concat().into();
        let (name, value) = (format!("{}", main % 100).into(), vec![7; 1500].into());
        let pair = KeyValue { key: name, value, ..KeyValue::default() };
        HistoryRow { key, value: pair.encode_to_vec().into() }
    }

    fn backup() -> Vec<u8> {
        let mut file = Vec::new();
        let output = |bytes: &[u8]| {
            file.extend_from_slice(bytes);
            Ok(())
        };
        write(&Metadata::default(), || (1..=ROWS).map(|main| Ok(row(main))), output).unwrap();
        file
    }

    fn read(file: Vec<u8>, verify: bool) -> Result<Vec<HistoryRow>> {
        let parts = Import::open(Arc::new(Bytes::from(file)))?.parts(verify);
        Ok(parts.collect::<Result<Vec<_>>>()?.concat())
    }

    /// A file that records its reads, and fails from an offset on.
    struct Watched {
        file: Bytes,
        reads: AtomicUsize,
        longest: AtomicUsize,
        fails_from: AtomicU64,
    }

    impl Source for Watched {
        fn size(&self) -> u64 {
            self.file.size()
        }

        fn read(&self, offset: u64, count: usize) -> std::result::Result<Bytes, String> {
            self.reads.fetch_add(1, Relaxed);
            self.longest.fetch_max(count, Relaxed);
            match offset < self.fails_from.load(Relaxed) {
                true => self.file.read(offset, count),
                false => Err("the disk is gone".into()),
            }
        }
    }

    #[test]
    fn a_backup_is_read_in_few_and_short_slices() {
        let (reads, longest, fails_from) = (0.into(), 0.into(), u64::MAX.into());
        let file = Arc::new(Watched { file: backup().into(), reads, longest, fails_from });
        let import = Import::open(file.clone()).unwrap();
        let (mut parts, mut tally, mut done) = (import.parts(true), Tally::default(), 0);
        while let Some(rows) = parts.next() {
            for found in rows.unwrap() {
                assert_eq!(found, row(tally.revision + 1));
                tally.add(&found).unwrap();
            }
            assert!(parts.progress().0 >= done);
            done = parts.progress().0;
        }
        assert_eq!(
            (tally.revision, tally.keys(), done / 100_000),
            (ROWS, 90, file.size() / 100_000)
        );
        assert_eq!(file.longest.load(Relaxed), BLOCK_BYTES);
        assert!(file.reads.load(Relaxed) < 60, "{:?} reads of 1,500 pages", file.reads);

        file.fails_from.store(file.size() / 2, Relaxed);
        let failed = Some(Invalid::Unreadable("the disk is gone".into()));
        assert_eq!(import.parts(true).find_map(Result::err), failed);
        assert_eq!(import.parts(false).find_map(Result::err), failed);
    }

    #[test]
    fn a_changed_byte_is_found_by_the_checksum() {
        let (value, page_flags) = (2 * 4096 + 1000, 2 * 4096 + 8);
        for (offset, unverified) in [(value, None), (page_flags, Some(Invalid::Page(2)))] {
            let mut file = backup();
            file[offset] ^= 0x40;
            assert_eq!(read(file.clone(), true), Err(Invalid::Changed));
            assert_eq!(read(file, false).err(), unverified);
        }
    }
}
