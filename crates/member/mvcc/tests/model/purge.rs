//! Purges random histories of small and large rows, and checks the base after each step. A member
//! may stop, send a snapshot or copy its file between any two steps.

use std::collections::BTreeSet;

use api::Bytes;
use api::kv::{DeleteRangeRequest, PutRequest};
use mvcc::base_writer::Omits;
use mvcc::testing::MemWorker;
use mvcc::{Revision, Store};
use proptest::prelude::*;

const LONG_KEY: &[u8] = &[b'c'; 100];
const KEYS: [&[u8]; 3] = [b"a", b"b", LONG_KEY];
const LARGE_BYTES: usize = 3000;

/// A row or a version: its revision, its key, and whether it is live.
type Change = (i64, Bytes, bool);

/// Puts a value of this size, or else deletes the key.
fn write(store: &mut Store, key: &'static [u8], bytes: Option<usize>) {
    let key = Bytes::from_static(key);
    if let Some(bytes) = bytes {
        store.put(&PutRequest { key, value: vec![0; bytes].into(), ..<_>::default() }).unwrap();
    } else {
        store.delete_range(&DeleteRangeRequest { key, ..<_>::default() }).unwrap();
    }
}

fn flush(worker: &mut MemWorker, store: &mut Store) {
    worker.freeze(store);
    worker.flush(store, usize::MAX);
}

/// The changes in the base. Its rows and its index must agree on them.
fn changes(store: &Store) -> BTreeSet<Change> {
    let base = store.base().unwrap();
    let mut changes = BTreeSet::new();
    for key in KEYS {
        let versions = base.versions(key, Revision::first(0)).map(Result::unwrap);
        changes.extend(versions.map(|it| (it.at.main, Bytes::from_static(key), it.is_live())));
    }
    let rows = base.rows(Revision::first(0)).map(|row| row.unwrap().0.main);
    assert!(rows.eq(changes.iter().map(|change| change.0)), "rows and index differ");
    changes
}

/// The changes that a compaction keeps.
fn kept(changes: &BTreeSet<Change>, target: i64) -> BTreeSet<Change> {
    let is_kept = |(at, key, is_live): &&Change| {
        let is_superseded = changes.iter().any(|it| it.1 == key && *at < it.0 && it.0 <= target);
        !is_superseded && (*is_live || *at >= target)
    };
    changes.iter().filter(is_kept).cloned().collect()
}

/// Runs the purge to its end, in steps of `limit`. Each bit of `sweeps` makes a step a sweep.
fn purge(worker: &mut MemWorker, store: &mut Store, limit: usize, mut sweeps: u8) {
    let state = |store: &Store| store.base().unwrap().summary().purge;
    let mut before = changes(store);
    let mut state_before = state(store);
    let expected = kept(&before, store.compact_revision());
    while if sweeps % 2 == 1 { worker.sweep(store, limit) } else { worker.purge(store, limit) } {
        sweeps = sweeps.rotate_right(1);
        let now = changes(store);
        let state = state(store);
        assert!(state != state_before, "a snapshot must notice that rows are gone");
        assert!(before.len() - now.len() <= 2 * limit, "the step is too large");
        assert_eq!(kept(&now, state.target), expected, "a key is lost, or has returned");
        let next = state.next.map_or(state.target + 1, |next| next.main);
        let is_repeated =
            |key: &&[u8]| now.iter().filter(|it| it.1 == key && it.0 < next).count() > 1;
        assert!(!KEYS.iter().any(is_repeated), "the purge has passed an obsolete version");
        (before, state_before) = (now, state);
    }
    assert_eq!(before, expected);
}

fn writes() -> impl Strategy<Value = Vec<(&'static [u8], Option<usize>)>> {
    let key = prop_oneof![4 => Just(KEYS[0]), 1 => Just(KEYS[1]), 1 => Just(KEYS[2])];
    let bytes = prop_oneof![2 => Just(Some(1)), 3 => Just(Some(LARGE_BYTES)), 1 => Just(None)];
    prop::collection::vec((key, bytes), 0..80)
}

proptest! {
    #[test]
    fn a_layer_that_is_frozen_again_leaves_what_a_purge_would(
        parts in [writes(), writes(), writes()], back in 0..10_i64, limit in 1..50_usize,
    ) {
        let kinds = [Omits::Nothing, Omits::Replaced, Omits::Deleted];
        let [usual, refrozen, erased] = kinds.map(|omits| {
            let mut store = Store::new();
            let mut worker = MemWorker::default();
            for (number, part) in parts.iter().enumerate() {
                part.iter().for_each(|(key, bytes)| write(&mut store, key, *bytes));
                let _ = store.compact(store.revision() - back);
                worker.freeze(&mut store);
                if number == 0 {
                    worker.flush(&mut store, limit);
                    worker.purge(&mut store, limit);
                } else if omits != Omits::Nothing {
                    worker.refreeze(&mut store, omits);
                }
            }
            worker.flush_and_purge(&mut store);
            (changes(&store), store.bytes())
        });
        assert_eq!((&usual, &usual), (&refrozen, &erased));
    }

    #[test]
    fn each_step_of_a_purge_leaves_a_consistent_base(
        rounds in prop::collection::vec((writes(), 0..10_i64, 1..50_usize), 1..4),
        sweeps in prop_oneof![Just(0), Just(u8::MAX), any::<u8>()],
    ) {
        let mut store = Store::new();
        let mut worker = MemWorker::default();
        for (writes, back, limit) in rounds {
            for (key, bytes) in writes {
                write(&mut store, key, bytes);
            }
            if store.compact(store.revision() - back).is_ok() {
                flush(&mut worker, &mut store);
                purge(&mut worker, &mut store, limit, sweeps);
                let rows = mvcc::history::rows_of(&**store.base().unwrap());
                rows.for_each(|row| drop(row.expect("the rows add up to the summary")));
            }
        }
    }
}

#[test]
fn a_stuck_flush_erases_a_long_key_whose_tombstone_is_at_the_compact_revision() {
    let mut store = Store::new();
    let mut worker = MemWorker::default();
    write(&mut store, LONG_KEY, Some(1));
    flush(&mut worker, &mut store);
    write(&mut store, LONG_KEY, None);
    worker.freeze(&mut store);
    store.compact(3).unwrap();
    worker.refreeze(&mut store, Omits::Deleted);
    worker.flush(&mut store, 1);
    assert_eq!(changes(&store), [(3, Bytes::from_static(LONG_KEY), false)].into());
}

#[test]
fn only_a_large_row_takes_the_later_versions_of_its_key_along() {
    for (bytes, left) in [(1, [5, 6, 7, 8, 9]), (LARGE_BYTES, [3, 5, 7, 8, 9])] {
        let mut store = Store::new();
        let mut worker = MemWorker::default();
        for key in KEYS[..2].iter().cycle().take(8) {
            write(&mut store, key, Some(bytes));
        }
        store.compact(store.revision()).unwrap();
        flush(&mut worker, &mut store);
        worker.purge(&mut store, 3);
        assert_eq!(changes(&store).iter().map(|change| change.0).collect::<Vec<_>>(), left);
    }
}

/// A store whose keys were put in this many rounds, and that is compacted and flushed.
fn compacted(rounds: usize, bytes: usize) -> (Store, MemWorker) {
    let mut store = Store::new();
    let mut worker = MemWorker::default();
    for key in KEYS.iter().cycle().take(rounds * KEYS.len()) {
        write(&mut store, key, Some(bytes));
    }
    store.compact(store.revision()).unwrap();
    flush(&mut worker, &mut store);
    (store, worker)
}

#[test]
fn a_sweep_is_limited_in_rows_and_in_bytes() {
    for (bytes, removed) in [(1, 20), (4000, 10)] {
        let (mut store, mut worker) = compacted(20, bytes);
        worker.sweep(&mut store, 20);
        assert_eq!(changes(&store).first().map(|change| change.0), Some(2 + removed));
    }
}

#[test]
fn a_sweep_skips_live_rows_unless_the_index_is_too_large_for_its_window() {
    for (keys, is_done) in [(160, true), (161, false)] {
        let mut store = Store::new();
        let mut worker = MemWorker::default();
        for key in 0..keys {
            store.put(&PutRequest { key: key.to_string().into(), ..<_>::default() }).unwrap();
        }
        store.compact(store.revision()).unwrap();
        flush(&mut worker, &mut store);
        worker.sweep(&mut store, 10);
        assert_eq!(!store.base().unwrap().summary().needs_purge(), is_done);
    }
}

#[test]
fn a_sweep_ends_once_it_has_rewritten_a_megabyte_of_remaining_rows() {
    let mut store = Store::new();
    let mut worker = MemWorker::default();
    for number in 0..2000 {
        let key = format!("stays {number}").into();
        let value = vec![0; 1500].into();
        store.put(&PutRequest { key, value, ..<_>::default() }).unwrap();
        write(&mut store, KEYS[0], Some(1));
    }
    store.compact(store.revision()).unwrap();
    flush(&mut worker, &mut store);
    worker.sweep(&mut store, 4000);
    let removed = 4000 - store.base().unwrap().rows(Revision::first(0)).count();
    assert!((300..700).contains(&removed), "{removed} rows were removed");
}
