//! Key counts per bucket of the key space, so that a range request can count without a full scan.
//!
//! The key space is divided into buckets of at most a few hundred keys, and each has its count. A
//! count adds up the buckets that lie completely in its range. It visits only the keys at the ends
//! of the range, and buckets where a key was created or deleted after the requested revision.
//! Updates of keys do not change counts.
//!
//! ```text
//!  buckets     \0 ─────── 200 ───────► f ──── 212 ────► pods/7 ──── 180 ───► …
//!  count of              c..z:   ▓▓▓▓▓▓ + 212 + 180 + … ▓▓     ▓ visited
//! ```
//!
//! The counts are saved with the base (the part of the store on disk). A base from an older build
//! or a backup has none, and the store then counts its keys in small steps in the background.

use std::collections::BTreeMap;
use std::ops::Bound;

use api::{Bytes, Message, Result};

use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::store::Store;

/// The number of keys above which a bucket is split in two.
const KEYS_MAX: u64 = 256;

/// The size above which counts are not saved, because a snapshot must send them in one message.
/// Only very long keys with long common prefixes need so much.
const SAVED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The lowest key. The first bucket begins here, and so do requests for all keys.
const LOWEST_KEY: Bytes = Bytes::from_static(&[0]);

/// A range of keys, from its start key up to that of the next bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bucket {
    /// The number of keys; `None` until they are counted.
    keys: Option<u64>,
    /// The revision from which `keys` is valid: no key was created or deleted here after it.
    valid_from: i64,
}

/// The number of keys in each bucket.
#[derive(Clone, Debug)]
pub(crate) struct Counts {
    /// The buckets by their start keys. Invariant: the first bucket starts at [`LOWEST_KEY`].
    buckets: BTreeMap<Bytes, Bucket>,
    /// The start keys of buckets that have to be counted or split.
    pending: Vec<Bytes>,
    /// The number of keys above which a bucket is split: [`KEYS_MAX`], or less in tests.
    max_keys: u64,
}

#[derive(Clone, PartialEq, Message)]
struct SavedCounts {
    #[prost(message, repeated, tag = "1")]
    buckets: Vec<SavedBucket>,
}

#[derive(Clone, PartialEq, Message)]
struct SavedBucket {
    #[prost(bytes = "bytes", tag = "1")]
    first: Bytes,
    #[prost(uint64, tag = "2")]
    keys: u64,
    #[prost(int64, tag = "3")]
    valid_from: i64,
}

impl Counts {
    pub(crate) fn empty() -> Self {
        // Unlike `from` and `collect`, `insert` adds no sort to a wasm module.
        let mut buckets = BTreeMap::new();
        buckets.insert(LOWEST_KEY, Bucket { keys: Some(0), valid_from: 0 });
        Self { buckets, pending: Vec::new(), max_keys: KEYS_MAX }
    }

    /// Decodes the counts that a base has saved. If it has no valid ones, all keys have to be
    /// counted.
    pub(crate) fn decode(bytes: &Bytes) -> Self {
        let saved = SavedCounts::decode(bytes.clone()).unwrap_or_default().buckets;
        let mut counts = Self::empty();
        if saved.iter().map(|bucket| &bucket.first).min() == Some(&LOWEST_KEY) {
            for SavedBucket { first, keys, valid_from } in saved {
                counts.buckets.insert(first, Bucket { keys: Some(keys), valid_from });
            }
        } else {
            counts.buckets.insert(LOWEST_KEY, Bucket { keys: None, valid_from: 0 });
            counts.pending.push(LOWEST_KEY);
        }
        counts
    }

    /// Encodes the counts for a base to save; empty while some keys are not counted.
    pub(crate) fn encode(&self) -> Bytes {
        let saved = self.buckets.iter().map(|(first, bucket)| {
            let first = first.clone();
            let valid_from = bucket.valid_from;
            bucket.keys.map(|keys| SavedBucket { first, keys, valid_from })
        });
        let Some(buckets) = saved.collect() else { return Bytes::new() };
        let bytes = SavedCounts { buckets }.encode_to_vec();
        if bytes.len() > SAVED_BYTES_MAX { Bytes::new() } else { bytes.into() }
    }

    /// Records that a key was created or deleted at revision `at`.
    pub(crate) fn change(&mut self, key: &[u8], created: bool, at: i64) {
        let up_to_key = (Bound::Unbounded, Bound::Included(key));
        let Some((first, bucket)) = self.buckets.range_mut::<[u8], _>(up_to_key).next_back() else {
            return;
        };
        let Some(keys) = &mut bucket.keys else { return };
        *keys = if created { *keys + 1 } else { keys.saturating_sub(1) };
        bucket.valid_from = bucket.valid_from.max(at);
        if created && *keys == self.max_keys + 1 {
            self.pending.push(first.clone());
        } else if !created && *keys < self.max_keys / 8 {
            let first = first.clone();
            self.merge_with_next(&first);
        }
    }

    /// Merges a bucket with the next, if together they have at most half of `max_keys` keys.
    fn merge_with_next(&mut self, first: &Bytes) {
        debug_assert!(self.buckets.keys().next().is_some_and(|key| key[..] == LOWEST_KEY[..]));
        let after = (Bound::Excluded(first.clone()), Bound::Unbounded);
        let next = self.buckets.range(after).next().map(|(next, bucket)| (next.clone(), *bucket));
        let (Some((next, other)), Some(bucket)) = (next, self.buckets.get_mut(first)) else {
            return;
        };
        if let (Some(keys), Some(other_keys)) = (bucket.keys, other.keys)
            && keys + other_keys <= self.max_keys / 2
        {
            *bucket = Bucket {
                keys: Some(keys + other_keys),
                valid_from: bucket.valid_from.max(other.valid_from),
            };
            self.buckets.remove(&next);
        }
    }

    /// Adds up the buckets at the beginning of a range, as long as they lie completely in it and
    /// their counts are correct for revision `at`. Returns the sum, and where the rest of the range
    /// begins; `None` if there is no rest.
    fn sum(&self, range: &KeyRange, at: i64) -> (u64, Option<Bytes>) {
        let (start, end) = match range {
            KeyRange::Key(key) => return (0, Some(key.clone())),
            KeyRange::Range(start, end) => (start, Some(end)),
            KeyRange::From(start) => (start, None),
        };
        if !self.buckets.contains_key(start) {
            return (0, Some(start.clone()));
        }
        let mut sum = 0;
        let mut buckets = self.buckets.range(start.clone()..).peekable();
        while let Some((first, bucket)) = buckets.next() {
            let next = buckets.peek().map(|(next, _)| *next);
            let is_inside = end.is_none_or(|end| next.is_some_and(|next| next <= end));
            match bucket.keys.filter(|_| is_inside && bucket.valid_from <= at) {
                Some(keys) => sum += keys,
                None => return (sum, Some(first.clone())),
            }
        }
        (sum, None)
    }

    /// Divides a range at the start of its last bucket; `None` if it lies in one bucket.
    pub(crate) fn split_off_last(&self, range: &KeyRange) -> Option<(KeyRange, KeyRange)> {
        let (KeyRange::Range(start, _) | KeyRange::From(start)) = range else { return None };
        let (last, _) = self.buckets.range::<[u8], _>(range.bounds()).next_back()?;
        let earlier = KeyRange::Range(start.clone(), last.clone());
        (last > start).then(|| (earlier, range.starting_at(last.clone())))
    }

    /// The start key of the first bucket after `from`.
    fn next_start(&self, from: &[u8]) -> Option<&Bytes> {
        let after = (Bound::Excluded(from), Bound::Unbounded);
        self.buckets.range::<[u8], _>(after).next().map(|(next, _)| next)
    }
}

impl Store {
    /// Counts the keys of a range at revision `at`, as far as the budget allows. Returns the count,
    /// and the rest of the range if the budget ran out.
    pub(crate) fn count(
        &self,
        mut range: KeyRange,
        at: i64,
        budget: &mut Budget,
    ) -> Result<(i64, Option<KeyRange>)> {
        let mut count = 0;
        loop {
            let (sum, rest) = self.counts.sum(&range, at);
            count += i64::try_from(sum).unwrap_or(i64::MAX);
            let Some(from) = rest else { return Ok((count, None)) };
            let next = self.counts.next_start(&from).filter(|next| range.contains(next)).cloned();
            range = range.starting_at(from.clone());
            let visited = match &next {
                Some(next) => KeyRange::Range(from, next.clone()),
                None => range.clone(),
            };
            for item in self.keys(&visited, at) {
                let (key, version) = item?;
                if budget.is_spent() {
                    return Ok((count, Some(range.starting_at(key))));
                }
                budget.spend(0);
                count += i64::from(version.is_some());
            }
            let Some(next) = next else { return Ok((count, None)) };
            range = range.starting_at(next);
        }
    }

    /// Sets the number of keys above which a bucket is split.
    #[cfg(feature = "testing")]
    pub fn split_counts_above(&mut self, keys: u64) {
        self.counts.max_keys = keys;
    }

    /// Whether a bucket has to be counted or split. Always false while a write is in progress.
    #[must_use]
    pub fn needs_count(&self) -> bool {
        self.uncommitted == 0 && !self.counts.pending.is_empty()
    }

    /// Counts or splits the next pending bucket, as far as the budget allows.
    pub fn count_step(&mut self, budget: &mut Budget) -> Result<()> {
        let Some(first) = (self.uncommitted == 0).then(|| self.counts.pending.pop()).flatten()
        else {
            return Ok(());
        };
        let Some(bucket) = self.counts.buckets.get(&first).copied() else { return Ok(()) };
        if bucket.keys.is_some_and(|keys| keys <= self.counts.max_keys) {
            return Ok(());
        }
        let next = self.counts.next_start(&first).cloned();
        let range = match next {
            Some(end) => KeyRange::Range(first.clone(), end),
            None => KeyRange::From(first.clone()),
        };
        let max_keys = self.counts.max_keys;
        let mut keys = 0;
        let mut last = Bytes::new();
        let mut rest = None;
        for item in self.keys(&range, self.revision) {
            let (key, version) = item?;
            if (keys == max_keys / 2 || budget.is_spent()) && !last.is_empty() {
                rest = Some(separator(&last, &key));
                break;
            }
            budget.spend(0);
            keys += u64::from(version.is_some());
            last = key;
        }
        // If the keys were not counted before, some may have been deleted at any older revision, so
        // the new count is correct only from now on.
        let valid_from = bucket.keys.map_or(self.revision, |_| bucket.valid_from);
        let Counts { buckets, pending, .. } = &mut self.counts;
        buckets.insert(first.clone(), Bucket { keys: Some(keys), valid_from });
        if let Some(rest) = rest {
            let remaining = bucket.keys.map(|total| total.saturating_sub(keys));
            if remaining.is_none_or(|remaining| remaining > max_keys) {
                pending.push(rest.clone());
            }
            buckets.insert(rest, Bucket { keys: remaining, valid_from: bucket.valid_from });
        }
        // A small budget or many deletions may have left this bucket small: try to merge it.
        let previous = buckets.range::<Bytes, _>(..&first).next_back();
        if let Some(previous) = previous.map(|(start, _)| start.clone()) {
            self.counts.merge_with_next(&previous);
        }
        Ok(())
    }
}

/// The shortest key that is above `key`, and not above `next`.
fn separator(key: &[u8], next: &Bytes) -> Bytes {
    let same = key.iter().zip(next.iter()).take_while(|(a, b)| a == b).count();
    next.slice(..=same.min(next.len() - 1))
}

#[cfg(test)]
mod tests {
    use api::kv::{DeleteRangeRequest, PutRequest};

    use super::*;

    fn put(store: &mut Store, number: u32) {
        let key = format!("key-{number:05}").into();
        store.put(&PutRequest { key, ..PutRequest::default() }).unwrap();
    }

    fn delete(store: &mut Store, from: u32, to: u32) {
        let key = |number| format!("key-{number:05}").into();
        let request = DeleteRangeRequest { key: key(from), range_end: key(to), prev_kv: false };
        store.delete_range(&request).unwrap();
    }

    #[test]
    fn saved_counts_with_a_bucket_below_the_lowest_key_are_counted_again() {
        let bucket = |first| SavedBucket { first, keys: 1, valid_from: 0 };
        let decode = |buckets| Counts::decode(&SavedCounts { buckets }.encode_to_vec().into());
        assert!(decode(vec![bucket(LOWEST_KEY), bucket("a".into())]).pending.is_empty());
        let counts = decode(vec![bucket(Bytes::new()), bucket(LOWEST_KEY)]);
        assert_eq!((counts.buckets.len(), counts.pending), (1, vec![LOWEST_KEY]));
    }

    /// Compares the counts at a revision with a scan of all keys.
    fn check(store: &Store, at: i64) {
        let key = |number: u32| Bytes::from(format!("key-{number:05}"));
        let ends = [0, 1, 255, 256, 700, 1501, 2999];
        let ranges = ends.iter().flat_map(|from| {
            let ranges = ends.iter().map(move |to| KeyRange::Range(key(*from), key(*to)));
            ranges.chain([KeyRange::From(key(*from)), KeyRange::Key(key(*from))])
        });
        for range in ranges.chain([KeyRange::From(LOWEST_KEY)]) {
            let live_keys = store.keys(&range, at).filter(|item| matches!(item, Ok((_, Some(_)))));
            let mut total = 0;
            let mut remaining = Some(range.clone());
            while let Some(range) = remaining {
                let (count, rest) = store.count(range, at, &mut Budget::new(100)).unwrap();
                (total, remaining) = (total + count, rest);
            }
            assert_eq!(total, live_keys.count() as i64, "{range:?} at {at}");
        }
    }

    #[test]
    fn counts_match_a_full_scan() {
        let mut store = Store::new();
        let steps: [fn(&mut Store); 5] = [
            |store| (0..3000).rev().for_each(|number| put(store, number)),
            |store| delete(store, 200, 1200),
            |store| (0..3000).step_by(7).for_each(|number| put(store, number)),
            |store| delete(store, 0, 2900),
            |store| (900..1900).for_each(|number| put(store, number)),
        ];
        let mut revisions = vec![1];
        for step in steps {
            step(&mut store);
            revisions.push(store.revision);
            revisions.iter().for_each(|at| check(&store, *at));
            while store.needs_count() {
                store.count_step(&mut Budget::new(60)).unwrap();
                check(&store, store.revision);
            }
            revisions.iter().for_each(|at| check(&store, *at));
            let largest = store.counts.buckets.values().filter_map(|bucket| bucket.keys).max();
            assert!(largest.is_some_and(|keys| keys <= KEYS_MAX), "{largest:?}");
        }
        assert!(store.counts.buckets.len() < 20, "small buckets were not merged");
    }

    #[test]
    fn a_store_without_saved_counts_counts_again() {
        let mut store = Store::new();
        (0..2000).for_each(|number| put(&mut store, number));
        while store.needs_count() {
            store.count_step(&mut Budget::new(100)).unwrap();
        }
        assert_eq!(Counts::decode(&store.counts.encode()).buckets, store.counts.buckets);
        store.counts = Counts::decode(&Bytes::new());
        assert!(store.needs_count() && store.counts.encode().is_empty());
        check(&store, store.revision);
        let mut number = 2000;
        while store.needs_count() {
            store.count_step(&mut Budget::new(100)).unwrap();
            // Keys are written while the count is in progress.
            put(&mut store, number % 2500);
            number += 997;
            check(&store, store.revision);
        }
        assert!(!store.counts.encode().is_empty());
        check(&store, store.revision - 1);
    }

    #[test]
    fn a_separator_of_two_keys_is_short() {
        let separator =
            |a: &str, b: &'static str| separator(a.as_bytes(), &Bytes::from_static(b.as_bytes()));
        assert_eq!(separator("pods/a/1", "pods/b/22"), "pods/b");
        assert_eq!(separator("a", "ab"), "ab");
        assert_eq!(separator("a", "a\0"), "a\0");
    }
}
