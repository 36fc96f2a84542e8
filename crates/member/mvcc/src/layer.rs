//! Changes in memory: the newest part of history, as one *row* per change, with an index by key.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use api::Bytes;
use api::kv::KeyValue;

use crate::base_writer::Omits;
use crate::encode;
use crate::key_range::KeyRange;
use crate::key_version::{KeyVersion, Revision};

/// The estimated memory of a row and its version, without key and value.
const ROW_OVERHEAD: usize = 256;

/// Rows up to this size share a page of the base. A larger one has its own, of a power of two.
const SHARED_PAGE_BYTES: usize = 2048;

/// The length of a key up to which [`ROW_OVERHEAD`] covers its copies in the indexes.
const SHORT_KEY_BYTES: usize = 32;

/// The bytes by which a key is longer than a short one. The base needs about four times as many,
/// because it has the key in the row and in the index, in pages that may be half empty.
pub(crate) fn long_key_bytes(key: &[u8]) -> usize {
    key.len().saturating_sub(SHORT_KEY_BYTES)
}

/// The space that a key and a value of `bytes` take in memory or in the base, whichever is more.
#[must_use]
pub fn footprint(bytes: usize) -> usize {
    let row = ROW_OVERHEAD + bytes;
    if row > SHARED_PAGE_BYTES { row.next_power_of_two() } else { row }
}

/// A layer of history: all changes of consecutive revisions.
///
/// ```text
///  rows   4.0 a=1   5.0 b=1   5.1 c=1   7.0 a del        by revision
///  keys   a: 4.0 7.0    b: 5.0    c: 5.1                 by key
/// ```
#[derive(Clone, Debug, Default)]
pub(crate) struct Layer {
    /// The versions of each key. Invariant: no list is empty, and `at` ascends in each.
    keys: BTreeMap<Bytes, Vec<KeyVersion>>,
    /// The changes in the order of their revisions. Invariant: each row has its version in `keys`,
    /// and each version has its row.
    rows: Vec<(Revision, KeyValue)>,
    /// The lease and the key of each row that has a lease. Entries may be stale after `pop`.
    attached: BTreeSet<(i64, Bytes)>,
    /// Invariant: the sum of `encode::row_bytes` over `rows`.
    bytes: u64,
    /// Invariant: the sum of [`footprint`] over `rows`.
    footprint: usize,
}

impl Layer {
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The bytes of the rows that a flush writes, if the store is compacted to `main`.
    pub(crate) fn bytes_kept(&self, omits: Omits, main: i64) -> u64 {
        let kept =
            self.rows.iter().filter(|(at, row)| !self.is_omitted(&row.key, *at, omits, main));
        kept.map(|(_, row)| encode::row_bytes(row)).sum()
    }

    /// Whether a flush leaves out a version of a key, if the store is compacted to `main`.
    pub(crate) fn is_omitted(&self, key: &[u8], at: Revision, omits: Omits, main: i64) -> bool {
        let newest = || self.version(key, main).filter(|newest| newest.at >= at);
        match omits {
            Omits::Nothing => false,
            Omits::Replaced => newest().is_some_and(|newest| newest.at > at),
            Omits::Deleted => newest().is_some_and(|it| it.at > at || is_purgeable(it, main)),
        }
    }

    /// Whether an [erasure](crate::erasure) removes a key from the base. That also pays off for a
    /// long key whose tombstone stays, because the index would otherwise be rewritten with both of
    /// its versions, and an inner page would hold a whole copy of the key between them.
    pub(crate) fn is_erasable(&self, key: &[u8], main: i64) -> bool {
        self.version(key, main).is_some_and(|newest| {
            is_purgeable(newest, main) || !newest.is_live() && long_key_bytes(key) > 0
        })
    }

    /// Whether any key [is erasable](Self::is_erasable).
    pub(crate) fn has_erasable(&self, main: i64) -> bool {
        self.keys.keys().any(|key| self.is_erasable(key, main))
    }

    pub(crate) fn footprint(&self) -> usize {
        self.footprint
    }

    /// Adds a change, which is newer than all others.
    pub(crate) fn push(&mut self, version: KeyVersion, row: KeyValue) {
        debug_assert!(self.rows.last().is_none_or(|(last, _)| *last < version.at));
        self.bytes += encode::row_bytes(&row);
        self.footprint += footprint_of(&row);
        self.keys.entry(row.key.clone()).or_insert_with(|| Vec::with_capacity(1)).push(version);
        if row.lease != 0 {
            self.attached.insert((row.lease, row.key.clone()));
        }
        self.rows.push((version.at, row));
    }

    /// Removes the newest change, and returns its row.
    pub(crate) fn pop(&mut self) -> Option<KeyValue> {
        let (at, row) = self.rows.pop()?;
        debug_assert_eq!(self.version(&row.key, i64::MAX).map(|newest| newest.at), Some(at));
        self.bytes -= encode::row_bytes(&row);
        self.footprint -= footprint_of(&row);
        if let Some(versions) = self.keys.get_mut(&row.key) {
            versions.pop();
            if versions.is_empty() {
                self.keys.remove(&row.key);
            }
        }
        debug_assert!(!self.rows.is_empty() || self.is_consistent());
        Some(row)
    }

    /// Whether the invariants of the fields hold.
    pub(crate) fn is_consistent(&self) -> bool {
        let rows = || self.rows.iter().map(|(_, row)| row);
        self.keys.values().all(|list| !list.is_empty() && list.is_sorted_by_key(|it| it.at))
            && self.keys.values().map(Vec::len).sum::<usize>() == self.rows.len()
            && rows().map(encode::row_bytes).sum::<u64>() == self.bytes
            && rows().map(footprint_of).sum::<usize>() == self.footprint
    }

    /// The newest version of a key up to and including `main`, which may be a deletion.
    pub(crate) fn version(&self, key: &[u8], main: i64) -> Option<KeyVersion> {
        newest(self.keys.get(key)?, main)
    }

    /// The keys of a range, each with its newest version up to and including `main`, if it has one.
    pub(crate) fn versions_in(
        &self,
        range: &KeyRange,
        main: i64,
    ) -> impl Iterator<Item = (&Bytes, Option<KeyVersion>)> {
        let keys = self.keys.range::<[u8], _>(range.bounds());
        keys.map(move |(key, versions)| (key, newest(versions, main)))
    }

    /// The versions of a key from revision `main` on.
    pub(crate) fn versions(&self, key: &[u8], main: i64) -> &[KeyVersion] {
        since(self.keys.get(key).map_or(&[][..], Vec::as_slice), main)
    }

    /// For each key of a range, its versions from revision `main` on.
    pub(crate) fn versions_from(
        &self,
        range: &KeyRange,
        main: i64,
    ) -> impl Iterator<Item = &[KeyVersion]> {
        self.keys.range::<[u8], _>(range.bounds()).map(move |(_, versions)| since(versions, main))
    }

    /// All keys with all their versions.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (&Bytes, &Vec<KeyVersion>)> {
        self.keys.iter()
    }

    /// The keys from `first` on, with all their versions.
    pub(crate) fn keys_from(
        &self,
        first: Bytes,
    ) -> impl Iterator<Item = (&Bytes, &Vec<KeyVersion>)> {
        self.keys.range(first..)
    }

    /// Frees the memory of up to `count` rows and keys of a flushed layer.
    pub(crate) fn free_flushed(&mut self, count: usize) {
        for _ in 0..count {
            let row = self.rows.pop();
            let key = self.keys.pop_last();
            self.attached.pop_last();
            if row.is_none() && key.is_none() {
                return;
            }
        }
    }

    /// The first key after `after` that has a row with this lease.
    pub(crate) fn attached(&self, lease: i64, after: &Bytes) -> Option<&Bytes> {
        let from = Bound::Excluded((lease, after.clone()));
        let (found, key) = self.attached.range((from, Bound::Unbounded)).next()?;
        (*found == lease).then_some(key)
    }

    /// The row of a change.
    pub(crate) fn row(&self, at: Revision) -> Option<&KeyValue> {
        let index = self.rows.binary_search_by_key(&at, |(at, _)| *at).ok()?;
        Some(&self.rows[index].1)
    }

    /// The rows from a revision on, in order.
    pub(crate) fn rows(&self, from: Revision) -> &[(Revision, KeyValue)] {
        &self.rows[self.rows.partition_point(|(at, _)| *at < from)..]
    }
}

fn since(versions: &[KeyVersion], main: i64) -> &[KeyVersion] {
    &versions[versions.partition_point(|version| version.at.main < main)..]
}

fn newest(versions: &[KeyVersion], main: i64) -> Option<KeyVersion> {
    match versions.last() {
        Some(last) if last.at.main <= main => Some(*last),
        _ => {
            let later = versions.partition_point(|version| version.at.main <= main);
            later.checked_sub(1).map(|index| versions[index])
        }
    }
}

fn footprint_of(row: &KeyValue) -> usize {
    footprint(row.key.len() + row.value.len()) + 3 * long_key_bytes(&row.key)
}

/// Whether a version is a tombstone that no watch can reach after a compaction to `main`.
fn is_purgeable(version: KeyVersion, main: i64) -> bool {
    !version.is_live() && version.at.main < main
}
