//! A purge by sweeps leaves the same file as one row by row, also after a crash or a full disk.

use api::Bytes;
use api::kv::{DeleteRangeRequest, PutRequest};
use api::lease::LeaseGrantRequest;
use mvcc::base::SharedBase;
use mvcc::job::{Done, Job};
use mvcc::{KeyVersion, Revision, Store};
use storage::{
    Crash, Fault, Faults, FaultyDirectory, FileError, MemDirectory, Progress, StoreWorker,
    StoreWorkerOptions,
};

type Directory = FaultyDirectory<MemDirectory>;
type Image = std::collections::BTreeMap<String, Vec<u8>>;

const KEYS: u8 = 20;
const LEASE: i64 = 7;
/// The value of the first put, by which a test finds its row in the file.
const FIRST_VALUE: &[u8] = b"the very first value";

/// A sweep removes 48 versions at most, so the purge takes several.
const SWEEPING: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 64 * 1024,
    step_rows: 6,
    job_steps: 2,
    reserve: storage::ReserveSize::Bytes(256 * 1024),
    resumes_copy: false,
    sweeps: true,
};
const ROW_BY_ROW: StoreWorkerOptions = StoreWorkerOptions { sweeps: false, ..SWEEPING };

struct Member {
    directory: Directory,
    worker: StoreWorker<Directory>,
    base: SharedBase,
    jobs: usize,
    failed_jobs: usize,
}

impl Member {
    fn open(image: Image, options: StoreWorkerOptions) -> Self {
        let directory = FaultyDirectory::new(MemDirectory::with_files(image), Faults::default());
        let (worker, base) = StoreWorker::open(directory.clone(), options, Some(1)).unwrap();
        Self { directory, worker, base: base.unwrap(), jobs: 0, failed_jobs: 0 }
    }

    fn purge(&mut self) -> Result<(), FileError> {
        while self.base.summary().needs_purge() {
            self.jobs += 1;
            assert!(self.jobs < 1000, "the purge does not end");
            let done = run(&mut self.worker, Job::Purge)?;
            self.failed_jobs += usize::from(matches!(done, Done::NoSpace { .. }));
            if let Done::Base(base) | Done::NoSpace { base: Some(base), .. } = done {
                self.base = base;
            }
        }
        Ok(())
    }

    /// The rows, the index, and the keys that have the lease. The first two must agree.
    fn tables(&self) -> (Vec<(Revision, Bytes)>, Vec<KeyVersion>, Vec<Bytes>) {
        let base = &*self.base;
        let start = Revision::first(0);
        mvcc::history::rows_of(base).for_each(|row| drop(row.expect("rows fit the summary")));
        let rows = Vec::from_iter(base.rows(start).map(Result::unwrap));
        let versions = (0..KEYS).flat_map(|key| base.versions(&name(key), start));
        let mut versions = Vec::from_iter(versions.map(Result::unwrap));
        versions.sort_by_key(|version| version.at);
        assert!(rows.iter().map(|row| row.0).eq(versions.iter().map(|version| version.at)));
        let after = |key: &Bytes| base.attached(LEASE, key).unwrap();
        (rows, versions, std::iter::successors(after(&Bytes::new()), after).collect())
    }
}

fn name(key: u8) -> Bytes {
    vec![b'a' + key].into()
}

fn run(worker: &mut StoreWorker<Directory>, job: Job) -> Result<Done, FileError> {
    worker.begin(job);
    loop {
        if let Progress::Done(done) = worker.step()? {
            return Ok(done);
        }
    }
}

/// The files of a store with small and large rows, leases and deletions, most of them compacted.
fn compacted() -> Image {
    let mut store = Store::new();
    store.grant(&LeaseGrantRequest::new(LEASE, 60)).unwrap();
    store.put(&PutRequest { key: name(0), value: FIRST_VALUE.into(), ..<_>::default() }).unwrap();
    for number in 0..170_u8 {
        let key = name((usize::from(number) * 7 % usize::from(KEYS)) as u8);
        if number % 9 == 0 {
            store.delete_range(&DeleteRangeRequest { key, ..<_>::default() }).unwrap();
            continue;
        }
        let value = vec![number; if number % 3 == 1 { 3000 } else { 30 }].into();
        let lease = if number % 7 == 0 { LEASE } else { 0 };
        store.put(&PutRequest { key, value, lease, ..<_>::default() }).unwrap();
    }
    compact_and_flush(store)
}

fn compact_and_flush(mut store: Store) -> Image {
    store.compact(store.revision() - 5).unwrap();
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    let (mut worker, _) = StoreWorker::open(directory.clone(), SWEEPING, None).unwrap();
    let layer = store.freeze(Bytes::new()).unwrap();
    run(&mut worker, Job::Flush { generation: 1, layer }).unwrap();
    drop(worker);
    directory.inner().image()
}

fn purged(image: &Image, options: StoreWorkerOptions) -> Member {
    let mut member = Member::open(image.clone(), options);
    member.purge().unwrap();
    member
}

#[test]
fn sweeps_leave_the_same_tables_in_fewer_jobs() {
    let image = compacted();
    let [swept, usual] = [SWEEPING, ROW_BY_ROW].map(|options| purged(&image, options));
    assert_eq!((swept.tables(), swept.base.summary()), (usual.tables(), usual.base.summary()));
    assert!(swept.tables().2.len() < Member::open(image, SWEEPING).tables().2.len());
    assert!((3..usual.jobs / 2).contains(&swept.jobs), "{} and {} jobs", swept.jobs, usual.jobs);
}

#[test]
fn after_a_crash_at_any_write_either_purge_goes_on() {
    let image = compacted();
    let expected = purged(&image, ROW_BY_ROW).tables();
    for call in 0.. {
        let mut member = Member::open(image.clone(), SWEEPING);
        let calls = [(member.directory.calls() + call, Fault::Fail)].into();
        member.directory.set(Faults { calls, ..Faults::default() });
        if member.purge().is_ok() {
            assert!(call > 20, "the purge has made only {call} calls");
            break;
        }
        member.directory.end();
        member.directory.inner().crash(Crash::Scatter(call));
        let options = if call % 2 == 0 { SWEEPING } else { ROW_BY_ROW };
        let mut member = Member::open(member.directory.inner().image(), options);
        member.tables();
        member.purge().unwrap();
        assert_eq!(member.tables(), expected, "after a crash at call {call}");
    }
}

#[test]
fn a_full_disk_does_not_stop_the_purge() {
    let image = compacted();
    let mut member = Member::open(image.clone(), SWEEPING);
    member.directory.set_capacity(Some(member.directory.used()));
    member.purge().unwrap();
    assert_eq!(member.tables(), purged(&image, ROW_BY_ROW).tables());
}

#[test]
fn a_sweep_that_does_not_fit_is_no_full_disk() {
    // Each page of rows has one that stays, so a sweep needs a new page for each.
    let mut store = Store::new();
    for number in 0..1200 {
        let key = if number % 2 == 0 { name(0) } else { format!("stays {number}").into() };
        store.put(&PutRequest { key, value: vec![0; 1500].into(), ..<_>::default() }).unwrap();
    }
    let image = compact_and_flush(store);
    let reserve = storage::ReserveSize::NONE;
    let options = StoreWorkerOptions { step_rows: 100, job_steps: 1, reserve, ..SWEEPING };
    let mut member = Member::open(image, options);
    member.directory.set_capacity(Some(member.directory.used()));
    member.purge().unwrap();
    assert!(member.jobs > 3, "sweeps alone have finished the purge");
    assert_eq!(member.failed_jobs, 0);
}

#[test]
fn a_disk_with_little_free_space_is_not_swept() {
    let image = compacted();
    let mut member = Member::open(image.clone(), SWEEPING);
    member.worker.set_disk_free(Some(500_000_000));
    member.purge().unwrap();
    assert_eq!(member.jobs, purged(&image, ROW_BY_ROW).jobs);
}

#[test]
fn a_sweep_verifies_the_rows_that_it_removes() {
    let mut image = compacted();
    let file = image.get_mut("store-00000001").unwrap();
    // Free pages may hold earlier copies of the row.
    while let Some(at) = file.windows(FIRST_VALUE.len()).position(|bytes| bytes == FIRST_VALUE) {
        file[at] ^= 1;
    }
    let error = Member::open(image, SWEEPING).purge().unwrap_err();
    assert!(error.to_string().contains("does not match its checksum"), "{error}");
}
