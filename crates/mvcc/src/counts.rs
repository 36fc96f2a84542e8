//! Counts of the keys in each part of the key space, so that a request to count need not visit all
//! keys.
//!
//! The key space is divided into stretches of at most a few hundred keys, and each has its count. A
//! request to count adds up the stretches that lie completely in its range. It visits only the keys
//! at the ends of the range, and stretches where a key was created or deleted after the requested
//! revision. Updates of keys do not change counts.
//!
//! ```text
//!  stretches   \0 ─────── 200 ───────► f ──── 212 ────► pods/7 ──── 180 ───► …
//!  count of              c..z:   ▓▓▓▓▓▓ + 212 + 180 + … ▓▓     ▓ visited
//! ```
//!
//! A store saves the counts with its base, for the next start. A base from an older build or a
//! backup has none, and the store then counts its keys in small steps in the background.

use std::collections::BTreeMap;
use std::ops::Bound;

use api::{Bytes, Message, Result};

use crate::budget::Budget;
use crate::key_range::KeyRange;
use crate::store::Store;

/// The number of keys above which a stretch is split in two.
const KEYS_MAX: u64 = 256;

/// The size above which counts are not saved: the summary of the base contains them, and has to fit
/// in one frame. Only very long keys with long common prefixes need so much.
const SAVED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The lowest key. The first stretch begins here, and so do requests for all keys.
const FIRST: Bytes = Bytes::from_static(&[0]);

/// The keys from the beginning of a stretch up to the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Stretch {
    /// The number of keys; `None` until they are counted.
    keys: Option<u64>,
    /// The last revision at which a key was created or deleted here, or a later one. `keys` is
    /// correct from this revision on.
    changed: i64,
}

/// The number of keys in each stretch.
#[derive(Clone, Debug)]
pub(crate) struct Counts {
    /// Each stretch, by where it begins. Invariant: the first one begins at [`FIRST`].
    stretches: BTreeMap<Bytes, Stretch>,
    /// The first keys of stretches that have to be counted or split.
    todo: Vec<Bytes>,
    /// The number of keys above which a stretch is split: [`KEYS_MAX`], or less in tests.
    max_keys: u64,
}

/// The counts in the form in which a base saves them.
#[derive(Clone, PartialEq, Message)]
struct SavedCounts {
    #[prost(message, repeated, tag = "1")]
    stretches: Vec<SavedStretch>,
}

/// A stretch in the form in which a base saves it.
#[derive(Clone, PartialEq, Message)]
struct SavedStretch {
    #[prost(bytes = "bytes", tag = "1")]
    first: Bytes,
    #[prost(uint64, tag = "2")]
    keys: u64,
    #[prost(int64, tag = "3")]
    changed: i64,
}

impl Counts {
    /// Counts of an empty store.
    pub(crate) fn empty() -> Self {
        let none = Stretch { keys: Some(0), changed: 0 };
        Self { stretches: BTreeMap::from([(FIRST, none)]), todo: Vec::new(), max_keys: KEYS_MAX }
    }

    /// Reads the counts that a base has saved. If it has none, nothing is counted yet.
    pub(crate) fn read(noted: &Bytes) -> Self {
        let stretches =
            SavedCounts::decode(noted.clone()).unwrap_or_default().stretches.into_iter();
        let stretches: BTreeMap<Bytes, Stretch> = stretches
            .map(|it| (it.first, Stretch { keys: Some(it.keys), changed: it.changed }))
            .collect();
        if stretches.contains_key(&FIRST) {
            return Self { stretches, ..Self::empty() };
        }
        let unknown = Stretch { keys: None, changed: 0 };
        Self {
            stretches: BTreeMap::from([(FIRST, unknown)]),
            todo: vec![FIRST],
            max_keys: KEYS_MAX,
        }
    }

    /// The counts for a base to save; empty while some keys are not counted.
    pub(crate) fn note(&self) -> Bytes {
        let noted = self.stretches.iter().map(|(first, stretch)| {
            let (first, changed) = (first.clone(), stretch.changed);
            stretch.keys.map(|keys| SavedStretch { first, keys, changed })
        });
        let noted: Option<Vec<SavedStretch>> = noted.collect();
        let note =
            noted.map_or_else(Vec::new, |stretches| SavedCounts { stretches }.encode_to_vec());
        if note.len() > SAVED_BYTES_MAX { Bytes::new() } else { note.into() }
    }

    /// Records that a key was created or deleted at revision `at`.
    pub(crate) fn change(&mut self, key: &[u8], created: bool, at: i64) {
        let all = (Bound::Unbounded, Bound::Included(key));
        let Some((first, stretch)) = self.stretches.range_mut::<[u8], _>(all).next_back() else {
            return;
        };
        let Some(keys) = &mut stretch.keys else { return };
        *keys = if created { *keys + 1 } else { keys.saturating_sub(1) };
        stretch.changed = stretch.changed.max(at);
        if created && *keys == self.max_keys + 1 {
            self.todo.push(first.clone());
        } else if !created && *keys < self.max_keys / 8 {
            let first = first.clone();
            self.merge_with_next(&first);
        }
    }

    /// Joins a stretch with the next one, if together they have at most half of [`KEYS_MAX`] keys.
    fn merge_with_next(&mut self, first: &Bytes) {
        let behind = (Bound::Excluded(first.clone()), Bound::Unbounded);
        let next =
            self.stretches.range(behind).next().map(|(next, stretch)| (next.clone(), *stretch));
        let (Some((next, other)), Some(stretch)) = (next, self.stretches.get_mut(first)) else {
            return;
        };
        if let (Some(keys), Some(more)) = (stretch.keys, other.keys)
            && keys + more <= self.max_keys / 2
        {
            *stretch =
                Stretch { keys: Some(keys + more), changed: stretch.changed.max(other.changed) };
            self.stretches.remove(&next);
        }
    }

    /// Adds up the stretches at the beginning of a range, as long as they lie completely in it and
    /// their counts are correct for revision `at`. Returns the sum, and where the rest of the range
    /// begins; `None` if there is no rest.
    fn sum(&self, range: &KeyRange, at: i64) -> (u64, Option<Bytes>) {
        let (start, end) = match range {
            KeyRange::Key(key) => return (0, Some(key.clone())),
            KeyRange::Range(start, end) => (start, Some(end)),
            KeyRange::From(start) => (start, None),
        };
        if !self.stretches.contains_key(start) {
            return (0, Some(start.clone()));
        }
        let mut sum = 0;
        let mut stretches = self.stretches.range(start.clone()..).peekable();
        while let Some((first, stretch)) = stretches.next() {
            let next = stretches.peek().map(|(next, _)| *next);
            let is_whole = end.is_none_or(|end| next.is_some_and(|next| next <= end));
            match stretch.keys.filter(|_| is_whole && stretch.changed <= at) {
                Some(keys) => sum += keys,
                None => return (sum, Some(first.clone())),
            }
        }
        (sum, None)
    }

    /// The beginning of the first stretch after a key.
    fn next(&self, from: &[u8]) -> Option<&Bytes> {
        let behind = (Bound::Excluded(from), Bound::Unbounded);
        self.stretches.range::<[u8], _>(behind).next().map(|(next, _)| next)
    }
}

impl Store {
    /// Counts the keys of a range at revision `at`, as far as the budget allows. Returns the count,
    /// and the part of the range that is left, if there is one.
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
            let next = self.counts.next(&from).filter(|next| range.contains(next)).cloned();
            range = range.from(from.clone());
            let visited = match &next {
                Some(next) => KeyRange::Range(from, next.clone()),
                None => range.clone(),
            };
            for item in self.keys(&visited, at) {
                let (key, version) = item?;
                if budget.is_spent() {
                    return Ok((count, Some(range.from(key))));
                }
                budget.spend(0);
                count += i64::from(version.is_some());
            }
            let Some(next) = next else { return Ok((count, None)) };
            range = range.from(next);
        }
    }

    /// Sets the number of keys above which a stretch is split.
    #[cfg(feature = "testing")]
    pub fn split_counts_above(&mut self, keys: u64) {
        self.counts.max_keys = keys;
    }

    /// Whether stretches have to be counted or split. This waits while a write is in progress.
    #[must_use]
    pub fn wants_count(&self) -> bool {
        self.written == 0 && !self.counts.todo.is_empty()
    }

    /// Counts or splits one stretch that needs it, as far as the budget allows.
    ///
    /// # Errors
    /// If the store is damaged.
    pub fn count_on(&mut self, budget: &mut Budget) -> Result<()> {
        let Some(first) = (self.written == 0).then(|| self.counts.todo.pop()).flatten() else {
            return Ok(());
        };
        let Some(stretch) = self.counts.stretches.get(&first).copied() else { return Ok(()) };
        if stretch.keys.is_some_and(|keys| keys <= self.counts.max_keys) {
            return Ok(());
        }
        let next = self.counts.next(&first).cloned();
        let range = next
            .map_or_else(|| KeyRange::From(first.clone()), |it| KeyRange::Range(first.clone(), it));
        let max_keys = self.counts.max_keys;
        let (mut keys, mut last, mut rest) = (0, Bytes::new(), None);
        for item in self.keys(&range, self.revision) {
            let (key, version) = item?;
            if (keys == max_keys / 2 || budget.is_spent()) && !last.is_empty() {
                rest = Some(between(&last, &key));
                break;
            }
            budget.spend(0);
            keys += u64::from(version.is_some());
            last = key;
        }
        // If the keys were not counted before, some may have been deleted at any older revision, so
        // the new count is correct only from now on.
        let changed = stretch.keys.map_or(self.revision, |_| stretch.changed);
        let Counts { stretches, todo, .. } = &mut self.counts;
        stretches.insert(first.clone(), Stretch { keys: Some(keys), changed });
        if let Some(rest) = rest {
            let left = stretch.keys.map(|all| all.saturating_sub(keys));
            if left.is_none_or(|left| left > max_keys) {
                todo.push(rest.clone());
            }
            stretches.insert(rest, Stretch { keys: left, changed: stretch.changed });
        }
        // The stretch may be small, because the budget was small or its keys were deleted.
        let before = stretches.range::<Bytes, _>(..&first).next_back().map(|(it, _)| it.clone());
        before.into_iter().for_each(|before| self.counts.merge_with_next(&before));
        Ok(())
    }
}

/// The shortest key that is above `key`, and not above `next`.
fn between(key: &[u8], next: &Bytes) -> Bytes {
    let same = key.iter().zip(next.iter()).take_while(|(a, b)| a == b).count();
    next.slice(..=same.min(next.len() - 1))
}

#[cfg(test)]
mod tests {
    use api::kv::{DeleteRangeRequest, PutRequest};

    use super::*;

    fn put(store: &mut Store, number: u32) {
        let key = format!("key-{number:05}").into();
        store.put(&PutRequest { key, ..PutRequest::default() }).expect("it can be written");
    }

    fn delete(store: &mut Store, from: u32, to: u32) {
        let key = |number| format!("key-{number:05}").into();
        let request = DeleteRangeRequest { key: key(from), range_end: key(to), prev_kv: false };
        store.delete_range(&request).expect("it can be written");
    }

    /// Compares the counts at a revision with a scan of all keys.
    fn check(store: &Store, at: i64) {
        let key = |number: u32| Bytes::from(format!("key-{number:05}"));
        let ends = [0, 1, 255, 256, 700, 1501, 2999];
        let ranges = ends.iter().flat_map(|from| {
            let ranges = ends.iter().map(move |to| KeyRange::Range(key(*from), key(*to)));
            ranges.chain([KeyRange::From(key(*from)), KeyRange::Key(key(*from))])
        });
        for range in ranges.chain([KeyRange::From(FIRST)]) {
            let walked =
                store.keys(&range, at).filter(|it| it.as_ref().is_ok_and(|it| it.1.is_some()));
            let (mut counted, mut left) = (0, Some(range.clone()));
            while let Some(range) = left {
                let part = store.count(range, at, &mut Budget::new(100)).expect("it is whole");
                (counted, left) = (counted + part.0, part.1);
            }
            assert_eq!(counted, walked.count() as i64, "{range:?} at {at}");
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
            while store.wants_count() {
                store.count_on(&mut Budget::new(60)).expect("it is whole");
                check(&store, store.revision);
            }
            revisions.iter().for_each(|at| check(&store, *at));
            let max_keys = store.counts.stretches.values().filter_map(|it| it.keys).max();
            assert!(max_keys.is_some_and(|max_keys| max_keys <= KEYS_MAX), "{max_keys:?}");
        }
        assert!(store.counts.stretches.len() < 20, "small ones are joined");
    }

    #[test]
    fn a_store_without_saved_counts_counts_again() {
        let mut store = Store::new();
        (0..2000).for_each(|number| put(&mut store, number));
        while store.wants_count() {
            store.count_on(&mut Budget::new(100)).expect("it is whole");
        }
        assert_eq!(Counts::read(&store.counts.note()).stretches, store.counts.stretches);
        store.counts = Counts::read(&Bytes::new());
        assert!(store.wants_count() && store.counts.note().is_empty());
        check(&store, store.revision);
        let mut number = 2000;
        while store.wants_count() {
            store.count_on(&mut Budget::new(100)).expect("it is whole");
            // Keys are written while the count is in progress.
            put(&mut store, number % 2500);
            number += 997;
            check(&store, store.revision);
        }
        assert!(!store.counts.note().is_empty());
        check(&store, store.revision - 1);
    }

    #[test]
    fn a_separator_of_two_keys_is_short() {
        let between =
            |a: &str, b: &'static str| between(a.as_bytes(), &Bytes::from_static(b.as_bytes()));
        assert_eq!(between("pods/a/1", "pods/b/22"), "pods/b");
        assert_eq!(between("a", "ab"), "ab");
        assert_eq!(between("a", "a\0"), "a\0");
    }
}
