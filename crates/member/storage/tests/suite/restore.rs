//! A restore that a crash or a full disk interrupts at any point leaves a directory that is new.

use std::collections::BTreeMap;

use api::history::HistoryRow;
use api::kv::KeyValue;
use api::{Bytes, Message as _};
use mvcc::Revision;
use mvcc::history::history_row;
use storage::{
    Crash, Directory, Fault, Faults, FaultyDirectory, Log, LogOptions, MemDirectory, Opened,
    Record, Recovered, Restore, RestoreError, SharedBase, StoreWorkerOptions, begin_log,
};

/// The rows fill more than one transaction.
const REVISIONS: i64 = 30;
const VALUE_BYTES: usize = 100_000;
const CACHE_BYTES: usize = 1024 * 1024;

fn pair(main: i64) -> KeyValue {
    let key = format!("k{main}").into();
    let value = vec![main as u8; VALUE_BYTES].into();
    KeyValue { key, value, create_revision: main, mod_revision: main, version: 1, lease: 7 }
}

fn row(main: i64) -> (Bytes, Bytes) {
    let HistoryRow { key, value } = history_row(Revision::first(main), &pair(main));
    (key, value)
}

fn restore<D>(directory: &D) -> Result<u64, RestoreError>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    let log = Log::open(directory.clone(), LogOptions::new(1, 0))?;
    let mut store = Restore::begin(directory, CACHE_BYTES)?;
    (2..=REVISIONS).try_for_each(|main| store.add([row(main)]))?;
    let digest = store.finish(5, vec![(7, 60)], "applied".into())?;
    begin_log(log, vec![Record::Set { slot: 1, value: "generation 1".into() }])?;
    Ok(digest)
}

fn with_empty_log() -> MemDirectory {
    let directory = MemDirectory::new();
    Log::open(directory.clone(), LogOptions::new(1, 0)).expect("create a log");
    directory
}

fn base_of(directory: &MemDirectory) -> Option<SharedBase> {
    let options = StoreWorkerOptions {
        cache_bytes: CACHE_BYTES,
        step_rows: 1,
        job_steps: 1,
        reserve: storage::ReserveSize::NONE,
        resumes_copy: false,
        sweeps: false,
    };
    let generation = |log: &Recovered| Ok::<_, String>((!log.slots.is_empty()).then_some(1));
    let opened = Opened::open(directory.clone(), LogOptions::new(2, 0), options, generation);
    opened.expect("the directory opens").base
}

/// Whether the directory has the whole history. Otherwise it must have none of it.
fn is_restored(directory: &MemDirectory) -> bool {
    let Some(base) = base_of(directory) else { return false };
    let summary = base.summary();
    assert_eq!((summary.revision, summary.compact_revision), (REVISIONS, 5));
    assert_eq!(summary.applied_state, "applied");
    let rows = base.rows(Revision::first(0)).map(|row| KeyValue::decode(row.unwrap().1).unwrap());
    assert!(rows.eq((2..=REVISIONS).map(pair)));
    assert_eq!(base.attached(7, b"").unwrap().unwrap(), "k10");
    true
}

#[test]
fn a_crash_at_any_write_leaves_all_or_nothing_and_the_restore_can_be_repeated() {
    let whole = FaultyDirectory::new(with_empty_log(), Faults::default());
    let digest = restore(&whole).unwrap();
    whole.inner().crash(Crash::Lose);
    assert!(is_restored(whole.inner()));
    for call in 0..whole.calls() {
        let calls = (call..2 * whole.calls()).map(|call| (call, Fault::Fail)).collect();
        let directory = FaultyDirectory::new(with_empty_log(), Faults { calls, ..<_>::default() });
        let result = restore(&directory);
        directory
            .inner()
            .crash([Crash::Keep, Crash::Lose, Crash::Scatter(call)][call as usize % 3]);
        if !is_restored(directory.inner()) {
            assert!(result.is_err(), "call {call}");
            assert_eq!(restore(directory.inner()).unwrap(), digest, "call {call}");
        }
    }
}

#[test]
fn a_full_disk_is_named() {
    for capacity in [2_000_000, 3_000_000] {
        let faults = Faults { capacity: Some(capacity), ..Faults::default() };
        let directory = FaultyDirectory::new(MemDirectory::new(), faults);
        let error = restore(&directory).unwrap_err().to_string();
        assert!(error.contains("full") || error.contains("no space"), "{error}");
        assert!(!is_restored(directory.inner()));
    }
}

/// Restores 6,000 small rows in parts. Their keys first ascend, and then jump and repeat.
fn restore_mixed<D>(directory: &D) -> Result<Vec<KeyValue>, RestoreError>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    let mixed = |main: i64| {
        let key = format!("{}", if main < 900 { main } else { main * 7919 % 2000 }).into();
        KeyValue { key, value: vec![1; (main % 900) as usize].into(), lease: main % 2, ..pair(2) }
    };
    let pairs: Vec<_> =
        (2..6002).map(|main| KeyValue { mod_revision: main, ..mixed(main) }).collect();
    let log = Log::open(directory.clone(), LogOptions::new(1, 0))?;
    let mut store = Restore::begin(directory, CACHE_BYTES / 16)?;
    for part in pairs.chunks(700) {
        let rows = part.iter().map(|pair| history_row(Revision::first(pair.mod_revision), pair));
        store.add(rows.map(|row| (row.key, row.value)))?;
    }
    store.finish(0, vec![(1, 60)], Bytes::new())?;
    begin_log(log, vec![Record::Set { slot: 1, value: "generation 1".into() }])?;
    Ok(pairs)
}

#[test]
fn the_index_has_every_version_whatever_the_order_of_keys() {
    let directory = MemDirectory::new();
    let pairs = restore_mixed(&directory).unwrap();
    let base = base_of(&directory).expect("a store");
    let rows = base.rows(Revision::first(0)).map(|row| KeyValue::decode(row.unwrap().1).unwrap());
    assert!(rows.eq(pairs.iter().cloned()));
    let mut revisions = BTreeMap::<_, Vec<_>>::new();
    pairs.iter().for_each(|pair| revisions.entry(&pair.key).or_default().push(pair.mod_revision));
    for (key, expected) in revisions {
        let found = base.versions(key, Revision::first(0)).map(|version| version.unwrap().at.main);
        assert_eq!(found.collect::<Vec<_>>(), expected, "{key:?}");
    }
}

#[test]
fn a_disk_that_fills_within_a_part_is_named() {
    for capacity in (1..12).map(|step| step * 250_000) {
        let faults = Faults { capacity: Some(capacity), ..Faults::default() };
        let directory = FaultyDirectory::new(MemDirectory::new(), faults);
        let error = restore_mixed(&directory).unwrap_err().to_string();
        assert!(error.contains("full") || error.contains("no space"), "{capacity}: {error}");
        assert!(base_of(directory.inner()).is_none());
    }
}

#[test]
fn the_digest_differs_if_the_revision_does() {
    let digest = |compact_revision| {
        let mut store = Restore::begin(&MemDirectory::new(), CACHE_BYTES).unwrap();
        store.add([row(2), row(4)]).unwrap();
        store.finish(compact_revision, Vec::new(), Bytes::new()).unwrap()
    };
    assert_eq!(digest(0), digest(4));
    assert!(digest(0) != digest(14) && digest(14) != digest(24));
}

#[test]
fn rows_out_of_order_are_refused_also_across_parts() {
    let mut store = Restore::begin(&MemDirectory::new(), CACHE_BYTES).unwrap();
    store.add([row(2), row(4)]).unwrap();
    assert_eq!(store.add([row(3)]).unwrap_err().to_string(), "revision 3 is out of order");
}
