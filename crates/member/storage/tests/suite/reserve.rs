//! Tests the *reserve*: preallocated space that is released on a full disk, so that the changes in
//! memory and the operator's deletions can still reach the store's file.

use api::Bytes;
use api::kv::{DeleteRangeRequest, PutRequest};
use mvcc::job::{Done, Job, Source};
use mvcc::{Revision, Store};
use storage::{
    Batch, Crash, Directory, Fault, Faults, FaultyDirectory, File, Journal, Log, LogOptions,
    MemDirectory, Opened, Progress, Record, STEPPED_ROW_BYTES, STEPPED_SUMMARY_BYTES, StoreWorker,
    StoreWorkerOptions,
};

const OPTIONS: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 1024 * 1024,
    step_rows: 100,
    job_steps: 4,
    reserve: storage::ReserveSize::Bytes(8 * 1024 * 1024),
    resumes_copy: false,
    sweeps: true,
};

type TestWorker = StoreWorker<FaultyDirectory<MemDirectory>>;

fn run(store_worker: &mut TestWorker, job: Job) -> Done {
    store_worker.begin(job);
    loop {
        match store_worker.step().expect("no file fails") {
            Progress::Done(done) => return done,
            Progress::More | Progress::Waiting => {}
        }
    }
}

/// Puts `count` values of 10 kB, and returns the job that flushes them.
fn fill(store: &mut Store, prefix: &str, count: usize) -> Job {
    for n in 0..count {
        let key = format!("{prefix}{n}").into();
        let put = PutRequest { key, value: vec![7; 10_000].into(), ..PutRequest::default() };
        store.put(&put).expect("puts");
    }
    freeze(store)
}

fn freeze(store: &mut Store) -> Job {
    let layer = store.freeze(Bytes::new()).expect("no flush is in progress");
    Job::Flush { generation: 1, layer }
}

fn install_base(store: &mut Store, done: Done) {
    let Done::Base(base) = done else { panic!("expected a base: {done:?}") };
    store.replace_base(base);
}

/// Runs a job, and makes the store read from its result. Retries once if the disk is full.
fn run_with_retry(store: &mut Store, store_worker: &mut TestWorker, job: &Job) {
    match run(store_worker, job.clone()) {
        Done::NoSpace { base, .. } => {
            base.into_iter().for_each(|base| store.replace_base(base));
            install_base(store, run(store_worker, job.clone()));
        }
        done => install_base(store, done),
    }
}

/// No file can be created, not even the reserve.
#[test]
fn a_disk_that_is_full_from_the_start_is_reported() {
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    let (mut store_worker, _) =
        StoreWorker::open(directory.clone(), OPTIONS, None).expect("open an empty directory");
    let mut store = Store::new();
    directory.set_capacity(Some(0));
    let job = fill(&mut store, "a", 10);
    let full = run(&mut store_worker, job.clone());
    assert!(matches!(full, Done::NoSpace { base: None, .. }), "{full:?}");
    directory.set_capacity(None);
    install_base(&mut store, run(&mut store_worker, job));
}

/// A member that was stopped on a full disk starts on a full disk.
#[test]
fn the_reserve_of_the_previous_run_is_freed() {
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    let (mut store_worker, _) =
        StoreWorker::open(directory.clone(), OPTIONS, None).expect("open an empty directory");
    let mut store = Store::new();
    let job = fill(&mut store, "a", 100);
    install_base(&mut store, run(&mut store_worker, job));
    drop(store_worker);
    let reserve = || directory.open("reserve").expect("opens").expect("an open file").len();
    assert_eq!(reserve(), Ok(OPTIONS.reserve.bytes()));

    directory.set_capacity(Some(directory.used()));
    let opened = StoreWorker::open(directory.clone(), OPTIONS, Some(1)).expect("reopen");
    let mut store_worker = opened.0;
    store.replace_base(opened.1.expect("a base"));
    let job = fill(&mut store, "b", 100);
    let full = run(&mut store_worker, job.clone());
    assert!(matches!(full, Done::NoSpace { base: None, .. }), "{full:?}");
    assert_eq!(reserve(), Ok(0));
    install_base(&mut store, run(&mut store_worker, job));
}

/// A flush commits in steps, and the old reader would pin each page that they have rewritten.
#[test]
fn a_flush_that_fails_again_returns_a_new_reader() {
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    let (mut store_worker, _) =
        StoreWorker::open(directory.clone(), OPTIONS, None).expect("open an empty directory");
    let mut store = Store::new();
    let job = fill(&mut store, "a", 10);
    install_base(&mut store, run(&mut store_worker, job));
    directory.set_capacity(Some(directory.used()));
    let larger_than_reserve = fill(&mut store, "b", 1500);
    let first = run(&mut store_worker, larger_than_reserve.clone());
    assert!(matches!(first, Done::NoSpace { base: None, .. }), "{first:?}");
    let second = run(&mut store_worker, larger_than_reserve);
    assert!(matches!(second, Done::NoSpace { base: Some(_), .. }), "{second:?}");
}

/// The store's file grows by doubling, which fails long before the disk is completely full.
#[test]
fn the_reserve_allows_deletions_on_a_full_disk() {
    for (rounds, restarts) in [1, 8, 20, 35].into_iter().flat_map(|n| [(n, false), (n, true)]) {
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        let (mut store_worker, _) =
            StoreWorker::open(directory.clone(), OPTIONS, None).expect("open an empty directory");
        let mut store = Store::new();
        for round in 0..rounds {
            let job = fill(&mut store, &format!("a{round}-"), 100);
            install_base(&mut store, run(&mut store_worker, job));
        }
        directory.set_capacity(Some(directory.used()));
        let full = (0..).find_map(|round| {
            let job = fill(&mut store, &format!("b{round}-"), 100);
            let done = run(&mut store_worker, job.clone());
            if let Done::NoSpace { base, .. } = done {
                base.into_iter().for_each(|base| store.replace_base(base));
                return Some((job, round));
            }
            install_base(&mut store, done);
            None
        });
        let (job, more) = full.expect("the disk fills up");
        if restarts {
            // Restart on the full disk.
            drop(store_worker);
            let opened = StoreWorker::open(directory.clone(), OPTIONS, Some(1)).expect("reopen");
            store.replace_base(opened.1.expect("a base"));
            store_worker = opened.0;
        }
        run_with_retry(&mut store, &mut store_worker, &job);

        let delete =
            DeleteRangeRequest { key: "a".into(), range_end: "c".into(), ..Default::default() };
        let deleted = store.delete_range(&delete).expect("deletes").deleted;
        assert_eq!(deleted, 100 * (rounds + more + 1));
        store.compact(store.revision()).expect("compacts");
        let job = freeze(&mut store);
        install_base(&mut store, run(&mut store_worker, job));
        while store.base().expect("a base").summary().needs_purge() {
            let done = run(&mut store_worker, Job::Purge);
            install_base(&mut store, done);
        }
        // The freed space is enough for as many rows again, and for the reserve.
        for round in 0..2 {
            let job = fill(&mut store, &format!("c{round}-"), 75);
            install_base(&mut store, run(&mut store_worker, job));
        }
    }
}

/// Runs a job as a node does: again and again while the disk is full.
fn run_until_done(store: &mut Store, store_worker: &mut TestWorker, job: &Job) {
    for _ in 0..5 {
        match run(store_worker, job.clone()) {
            Done::NoSpace { base, .. } => {
                base.into_iter().for_each(|base| store.replace_base(base));
            }
            done => return install_base(store, done),
        }
    }
    panic!("the store stays full, with the room {:?}", store.room());
}

/// Fills the store as far as a node allows whose operator always disarms the alarm. Then deletes
/// all keys, compacts, and writes again.
fn fill_and_cure(store: &mut Store, store_worker: &mut TestWorker) {
    for round in 0.. {
        let room = store.room().unwrap_or(OPTIONS.reserve.bytes());
        if room == 0 {
            break;
        }
        let job = fill(store, &format!("a{round}-"), room as usize / 4 / 10_000);
        run_until_done(store, store_worker, &job);
    }
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "b".into(), prev_kv: false };
    store.delete_range(&delete).expect("deletes");
    store.compact(store.revision()).expect("compacts");
    let job = freeze(store);
    run_until_done(store, store_worker, &job);
    while store.base().expect("a base").summary().needs_purge() {
        run_until_done(store, store_worker, &Job::Purge);
    }
    let job = freeze(store);
    run_until_done(store, store_worker, &job);
    assert_ne!(store.room(), Some(0));
    let job = fill(store, "b", 100);
    install_base(store, run(store_worker, job));
}

/// The sizes lie on both sides of those at which the reserve fits, and redb doubles its file.
#[test]
fn deletions_cure_a_disk_of_any_size() {
    for mib in [9, 13, 17, 25, 33] {
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        directory.set_capacity(Some(mib << 20));
        let (mut store_worker, _) =
            StoreWorker::open(directory, OPTIONS, None).expect("open an empty directory");
        fill_and_cure(&mut Store::new(), &mut store_worker);
    }
}

/// A restored store has no reserve, and its file may have no free pages.
#[test]
fn a_file_that_cannot_double_gets_a_reserve_at_the_start() {
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    // A restore opens the log first. A store without any log is refused.
    Log::open(directory.clone(), LogOptions::new(1, 0)).expect("open a new log");
    let without_reserve = StoreWorkerOptions { reserve: storage::ReserveSize::NONE, ..OPTIONS };
    let (mut store_worker, _) =
        StoreWorker::open(directory.clone(), without_reserve, None).expect("open a new directory");
    let mut store = Store::new();
    for round in 0..9 {
        let job = fill(&mut store, &format!("a-{round}-"), 100);
        install_base(&mut store, run(&mut store_worker, job));
    }
    drop((store, store_worker));
    directory.set_capacity(Some(directory.used() + (10 << 20)));
    let generation = |_: &_| Ok::<_, String>(Some(1));
    let opened = Opened::open(directory, LogOptions::new(1, 0), OPTIONS, generation);
    let mut opened = opened.and_then(Opened::with_reserve).expect("open");
    let mut store = Store::with_base(opened.base.take().expect("a base"));
    assert!(store.room().is_some_and(|room| room > 0), "{:?}", store.room());
    fill_and_cure(&mut store, &mut opened.store_worker);
}

/// A stop closes the store's file, and so does a start that tries to extend it. The file cannot
/// double, so it would not get back the free pages that it gave up.
#[test]
fn a_file_keeps_its_free_pages_across_a_restart() {
    let options = StoreWorkerOptions { reserve: storage::ReserveSize::Small, ..OPTIONS };
    let open = |directory, generation: Option<u64>| {
        let generation = |_: &_| Ok::<_, String>(generation);
        Opened::open(directory, LogOptions::new(1, 0), options, generation).expect("open")
    };
    for crashes in [true, false] {
        let files = MemDirectory::new();
        let length = || files.image()["store-00000001"].len();
        let directory = FaultyDirectory::new(files.clone(), Faults::default());
        let (mut opened, mut store) = (open(directory.clone(), None), Store::new());
        // A store with an empty log is refused.
        let records = vec![Record::Set { slot: 5, value: "store".into() }];
        opened.journal.append(Batch { number: 1, records }).expect("append");
        opened.journal.sync().expect("sync");
        directory.set_capacity(Some(directory.used() + 4_000_000));
        let job = fill(&mut store, "a", 100);
        run_until_done(&mut store, &mut opened.store_worker, &job);
        let before = length();
        if crashes {
            directory.end();
        }
        drop((store, opened));
        assert_eq!(length(), before, "the stop has changed the file's length");

        let directory = FaultyDirectory::new(files.clone(), Faults::default());
        let opened = open(directory.clone(), Some(1));
        // The free space suggests an extension, but the log needs it.
        directory.set_capacity(Some(directory.used() + 1_100_000));
        let opened = opened.with_reserve().expect("secure the reserve");
        assert_eq!(length(), before, "the start has changed the file's length");
        assert_eq!(flushed_rows(&Store::with_base(opened.base.expect("a base"))), 100);
    }
}

/// The log has one segment, and the disk has no space for another.
#[test]
fn a_log_on_a_full_disk_reuses_the_space_of_its_entries() {
    for crashes_at in (0..8).map(Some).chain([None]) {
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        let options = LogOptions::new(1, 256 * 1024);
        let mut journal = Journal::new(Log::open(directory.clone(), options).expect("open").0);
        directory.set_capacity(Some(directory.used()));
        let mut index = 0;
        while !journal.log().is_low() {
            index += 1;
            let records = vec![Record::Append { index, payload: vec![7; 10_000].into() }];
            journal.append(Batch { number: index, records }).expect("append");
        }
        journal.sync().expect("sync");
        if let Some(call) = crashes_at {
            let calls = [(directory.calls() + call, Fault::Fail)].into();
            directory.set(Faults { calls, ..directory.faults() });
        }
        let set = Record::Set { slot: 5, value: "store".into() };
        let cut = Batch { number: index + 1, records: vec![set, Record::Cut { index: index + 1 }] };
        let synced = journal.append(cut).and_then(|()| journal.sync()).and_then(|_| journal.sync());
        assert!(crashes_at.is_some() || synced.is_ok() && !journal.log().is_low());
        directory.inner().crash(Crash::Lose);
        let (_, found) = Log::open(directory.inner().clone(), options).expect("open again");
        let expected = if found.slots.is_empty() { index as usize } else { 0 };
        assert_eq!(found.entries.len(), expected);
        assert!(synced != Ok(index + 1) || expected == 0);
    }
}

/// Copies the current generation, as a defragmentation does.
fn copy(store: &mut Store, store_worker: &mut TestWorker) {
    let begun = run(store_worker, Job::Begin { generation: 2, from: Source::Local });
    assert!(matches!(begun, Done::Ready), "{begun:?}");
    while matches!(run(store_worker, Job::Copy), Done::Copied { all: false }) {}
    let done = run(store_worker, Job::Finish { summary: None });
    let Done::Finished(base) = done else { panic!("expected a base: {done:?}") };
    store.replace_base(base);
    assert!(matches!(run(store_worker, Job::Switch), Done::Settled));
}

const STEP: u64 = 64 << 20;

fn stepped(directory: &FaultyDirectory<MemDirectory>) -> TestWorker {
    let opened = StoreWorker::open(directory.clone(), OPTIONS, None);
    let mut store_worker = opened.expect("open an empty directory").0;
    store_worker.grow_in_steps(STEP);
    store_worker
}

fn put_large(store: &mut Store, key: &str, bytes: usize) {
    let key = key.to_owned().into();
    let value = vec![7; bytes].into();
    store.put(&PutRequest { key, value, ..PutRequest::default() }).expect("a put");
}

fn flushed_rows(store: &Store) -> usize {
    let rows = store.base().expect("a base").rows(Revision::first(0));
    rows.collect::<Result<Vec<_>, _>>().expect("intact rows").len()
}

/// This pins that redb takes the size of its regions from the header.
#[test]
fn a_file_grows_in_steps_until_the_disk_is_full_and_survives_a_crash() {
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    directory.set_capacity(Some(3 * STEP + STEP / 8));
    let mut store_worker = stepped(&directory);
    let mut store = Store::new();
    let mut rows = 0;
    while store.room().is_none() {
        for _ in 0..4 {
            put_large(&mut store, "k", 1_000_000);
        }
        let job = freeze(&mut store);
        run_with_retry(&mut store, &mut store_worker, &job);
        rows += 4;
    }
    assert!(rows > 170 && directory.used() >> 20 == 192, "{rows} in {}", directory.used());
    directory.end();
    drop((store, store_worker));
    directory.inner().crash(Crash::Lose);
    let (_worker, base) =
        StoreWorker::open(directory.inner().clone(), OPTIONS, Some(1)).expect("reopen");
    let base = base.expect("a base");
    assert_eq!((base.growth(), flushed_rows(&Store::with_base(base))), (STEP, rows));
}

#[test]
fn a_row_or_a_summary_that_is_too_large_for_steps_is_flushed_after_a_copy() {
    for (row, state) in [(STEPPED_ROW_BYTES, 0), (0, STEPPED_SUMMARY_BYTES)] {
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        let mut store_worker = stepped(&directory);
        let mut store = Store::new();
        let flush = |store: &mut Store, less| {
            put_large(store, "k", usize::saturating_sub(row, less));
            let layer = store.freeze(vec![0; usize::saturating_sub(state, less)].into());
            Job::Flush { generation: 1, layer: layer.expect("no flush is in progress") }
        };
        let fits = flush(&mut store, 100);
        install_base(&mut store, run(&mut store_worker, fits));
        let job = flush(&mut store, 0);
        assert!(!run(&mut store_worker, job.clone()).is_success());
        assert!(store.base().expect("a base").needs_copy());
        copy(&mut store, &mut store_worker);
        install_base(&mut store, run(&mut store_worker, job));
        assert_eq!(flushed_rows(&store), 2);
    }
}

#[test]
fn a_first_flush_a_copy_and_a_snapshot_begin_anew_for_a_large_row() {
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    let mut store_worker = stepped(&directory);
    let mut store = Store::new();
    put_large(&mut store, "k", STEPPED_ROW_BYTES);
    let job = freeze(&mut store);
    install_base(&mut store, run(&mut store_worker, job));
    store_worker.grow_in_steps(STEP);
    copy(&mut store, &mut store_worker);
    assert_eq!(flushed_rows(&store), 1);
    store_worker.grow_in_steps(STEP);
    let piece = mvcc::piece::read_piece(&**store.base().expect("a base"), Revision::first(0), 1);
    let fill = Job::Fill(piece.expect("a piece").rows);
    for fits in [false, true] {
        run(&mut store_worker, Job::Begin { generation: 3, from: Source::Peer });
        assert_eq!(run(&mut store_worker, fill.clone()).is_success(), fits);
    }
}
