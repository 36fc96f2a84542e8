//! Reads keys from a backup without restoring it. A [`Scan`](crate::Scan) lists the versions of
//! each key; values stay in the file, and are read when they are asked for.

use api::kv::{KeyValue, RangeRequest, RangeResponse, ResponseHeader};
use api::{Bytes, Error, Message};

use crate::import::{Branches, Invalid, Pairs, Result};

/// The answer to a range ends once it has this many bytes, and then has `more`.
const ANSWER_BYTES: usize = 2 * 1024 * 1024;
/// The bytes that each pair adds to an answer, beside its key and value.
const PAIR_BYTES: usize = 32;

/// One change of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    pub(crate) main: i64,
    pub(crate) sub: u32,
    pub(crate) create_revision: i64,
    pub(crate) lease: i64,
    /// The number of puts since the key was created; 0 if this change has deleted it.
    pub version: i64,
    /// The length of the value.
    pub value_bytes: u32,
}

/// The keys of a backup, with all their versions.
pub struct Catalog {
    /// The keys in their order, each with its versions, oldest first.
    pub(crate) keys: Vec<(Box<[u8]>, Vec<Version>)>,
    pub(crate) rows: Pairs,
    pub(crate) branches: Branches,
    /// The newest revision.
    pub revision: i64,
    /// The compact revision, or 0.
    pub compact_revision: i64,
}

impl Catalog {
    /// The keys with this prefix, deleted ones too, each with its versions.
    pub fn with_prefix(&self, prefix: &[u8]) -> impl Iterator<Item = (&[u8], &[Version])> {
        let first = self.keys.partition_point(|(key, _)| **key < *prefix);
        let keys = self.keys[first..].iter().take_while(move |(key, _)| key.starts_with(prefix));
        keys.map(|(key, versions)| (&**key, &**versions))
    }

    /// The deletions of the keys in a range from a revision on: each revision with its key, in the
    /// order of the revisions.
    #[must_use]
    pub fn deletions(&self, key: &[u8], range_end: &[u8], from: i64) -> Vec<(i64, &[u8])> {
        let mut deletions = Vec::new();
        for (key, versions) in self.keys.get(self.positions(key, range_end)).unwrap_or_default() {
            let deleted =
                versions.iter().filter(|change| change.version == 0 && change.main >= from);
            deletions.extend(deleted.map(|change| (change.main, &**key)));
        }
        deletions.sort_unstable();
        deletions
    }

    /// The positions in `keys` of a range.
    fn positions(&self, key: &[u8], range_end: &[u8]) -> std::ops::Range<usize> {
        let position = |bound: &[u8]| self.keys.partition_point(|(key, _)| **key < *bound);
        position(key)..match range_end {
            [] => position(&[key, &[0]].concat()),
            [0] => self.keys.len(),
            end => position(end),
        }
    }

    /// Answers a range in the order of the keys, without its filters. A large answer has `more`,
    /// even below its limit.
    ///
    /// # Errors
    /// Fails as etcd does if the backup lacks the revision, or if the file cannot be read.
    pub fn range(&mut self, range: &RangeRequest) -> api::Result<RangeResponse> {
        let revision = if range.revision > 0 { range.revision } else { self.revision };
        if revision > self.revision {
            return Err(Error::FutureRev);
        } else if revision < self.compact_revision {
            return Err(Error::Compacted);
        }
        let positions = self.positions(&range.key, &range.range_end);
        let header = ResponseHeader { revision: self.revision, ..<_>::default() };
        let (mut answer, mut bytes) = (RangeResponse { header, ..<_>::default() }, 0);
        for (key, versions) in self.keys.get(positions).unwrap_or_default() {
            let known = &versions[..versions.partition_point(|version| version.main <= revision)];
            let Some(version) = known.last().filter(|last| last.version > 0) else { continue };
            answer.count += 1;
            if range.count_only {
                continue;
            }
            if bytes >= ANSWER_BYTES || range.limit > 0 && answer.count > range.limit {
                answer.more = true;
                continue;
            }
            let value = match range.keys_only {
                true => Bytes::new(),
                false => value(&mut self.rows, &mut self.branches, version)
                    .map_err(|why| Error::Invalid(why.to_string()))?,
            };
            bytes += key.len() + value.len() + PAIR_BYTES;
            let Version { main: mod_revision, create_revision, version, lease, .. } = *version;
            let key = key.to_vec().into();
            answer.kvs.push(KeyValue { key, value, create_revision, mod_revision, version, lease });
        }
        Ok(answer)
    }
}

fn value(rows: &mut Pairs, branches: &mut Branches, version: &Version) -> Result<Bytes> {
    let key = [&version.main.to_be_bytes()[..], b"_", &u64::from(version.sub).to_be_bytes()];
    let pair = rows.find(&key.concat(), branches)?.and_then(|row| KeyValue::decode(row).ok());
    // Copy the value, so that it does not keep its block in memory.
    Ok(pair.ok_or(Invalid::Row(version.main))?.value.to_vec().into())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::history::HistoryRow;

    use super::*;
    use crate::{Import, Metadata, Scan};

    const KEYS: i64 = 3000;

    fn value_of(revision: i64) -> String {
        revision.to_string().repeat(300)
    }

    /// Puts each key twice, one after the other, and deletes the first one at the end.
    fn file() -> Vec<u8> {
        let row = |main: i64, key: i64, version, mark: &[u8]| {
            let value = if version > 0 { value_of(main).into() } else { Bytes::new() };
            let key = format!("k{key:04}").into();
            let pair = KeyValue { key, value, version, mod_revision: main, ..<_>::default() };
            let key = [&main.to_be_bytes()[..], b"_", &[0; 8], mark].concat().into();
            Ok(HistoryRow { key, value: pair.encode_to_vec().into() })
        };
        let rows = || {
            let puts = (0..2 * KEYS).map(move |n| row(n + 2, n % KEYS, n / KEYS + 1, b""));
            puts.chain([row(2 * KEYS + 2, 0, 0, b"t")])
        };
        let (metadata, mut file) = (Metadata { compact_revision: 3, ..<_>::default() }, Vec::new());
        let append = |bytes: &[u8]| {
            file.extend_from_slice(bytes);
            Ok(())
        };
        crate::write(&metadata, rows, append).unwrap();
        file
    }

    /// Scans in chunks that end within pages.
    fn read(file: Vec<u8>) -> Result<Catalog> {
        let file = Bytes::from(file);
        let mut scan = Scan::new(Import::open(Arc::new(file.clone()))?)?;
        file.chunks(100_001).try_for_each(|chunk| scan.add(file.slice_ref(chunk)))?;
        scan.finish()
    }

    #[test]
    fn each_key_is_read_at_each_revision_that_the_backup_has() {
        let mut catalog = read(file()).unwrap();
        let mut get = |key: i64, revision| {
            let key = format!("k{key:04}").into();
            let answer = catalog.range(&RangeRequest { key, revision, ..<_>::default() })?;
            Ok(answer.kvs.first().map(|pair| pair.value.clone()))
        };
        for key in 1..KEYS {
            assert_eq!(get(key, 0), Ok(Some(value_of(key + 2 + KEYS).into())));
            assert_eq!(get(key, KEYS + 1), Ok(Some(value_of(key + 2).into())));
        }
        assert_eq!((get(0, 0), get(9, 5), get(KEYS, 0)), (Ok(None), Ok(None), Ok(None)));
        assert_eq!((get(0, 2), get(0, 9999)), (Err(Error::Compacted), Err(Error::FutureRev)));
    }

    #[test]
    fn deletions_are_found_by_range_and_revision() {
        let (catalog, deleted) = (read(file()).unwrap(), 2 * KEYS + 2);
        assert_eq!(catalog.deletions(b"k", b"l", deleted), [(deleted, &b"k0000"[..])]);
        assert_eq!(catalog.deletions(b"k0000", b"", deleted + 1), []);
        assert_eq!(catalog.deletions(b"k0001", b"\0", 1), []);
    }

    #[test]
    fn a_range_ends_at_its_limit_or_its_size_and_counts_all() {
        let mut catalog = read(file()).unwrap();
        let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..<_>::default() };
        let two = catalog.range(&RangeRequest { limit: 2, ..all.clone() }).unwrap();
        assert_eq!((two.kvs.len(), two.more, two.count), (2, true, KEYS - 1));
        assert!(catalog.range(&all).unwrap().more);
        let keys = catalog.range(&RangeRequest { keys_only: true, ..all }).unwrap();
        assert_eq!((keys.kvs.len() as i64, keys.more), (KEYS - 1, false));
    }

    #[test]
    fn a_changed_or_shortened_file_is_refused() {
        let (mut changed, mut short) = (file(), file());
        changed[100_000] ^= 1;
        short.truncate(short.len() - 7);
        assert_eq!(read(changed).err(), Some(Invalid::Changed));
        assert_eq!(read(short).err(), Some(Invalid::CutOff));
    }
}
