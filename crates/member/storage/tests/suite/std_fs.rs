//! The log and the store on files of the operating system.

use std::fs;
use std::path::PathBuf;

use api::kv::{KeyValue, PutRequest, RangeRequest};
use bytes::Bytes;
use mvcc::history::history_row;
use mvcc::{Budget, RangeCursor, Revision, Store};
use storage::std_fs::{StdDirectory, StdFile};
use storage::{
    Directory as _, FIRST_FILE, File as _, FileErrorKind, Log, LogOptions, Restore, StoreWorker,
    StoreWorkerOptions,
};
use wal::{Batch, Record};

struct Temporary(PathBuf);

impl Temporary {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("kvorum-{name}-{}", std::process::id()));
        fs::create_dir_all(&path).expect("the temporary directory can be written");
        Self(path)
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // Ignore errors: a leftover directory is harmless.
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn batch(number: u64) -> Batch {
    let payload = Bytes::from(format!("entry {number}"));
    Batch { number, records: vec![Record::Append { index: number, payload }] }
}

#[test]
fn a_log_is_recovered() {
    let directory = Temporary::new("log");
    let open = || StdDirectory::open(&directory.0).expect("a directory");
    let options = LogOptions { segment_bytes: 1000, ..LogOptions::new(1, 1024) };
    for start in 0..3_u64 {
        let (mut log, recovered) = Log::open(open(), options).expect("a log");
        assert_eq!(recovered.next, start * 10 + 1);
        for number in recovered.next..recovered.next + 10 {
            log.append(&batch(number)).expect("append");
        }
        assert_eq!(log.sync(), Ok(start * 10 + 10));
    }
    let mut names = open().names().expect("list the files");
    names.sort();
    assert_eq!(names, ["log-00000001", "log-00000002", "log-00000003"]);
    // Flip a bit in a synced segment.
    let path = directory.0.join(FIRST_FILE);
    let mut bytes = fs::read(&path).expect("a file");
    bytes[100] ^= 4;
    fs::write(&path, &bytes).expect("a file");
    let error = Log::open(open(), options).expect_err("corrupt").to_string();
    assert!(error.starts_with("log-00000001: log refused at byte 48"), "{error}");
    assert!(error.contains("shows that it was synced"), "{error}");
    assert_eq!(fs::read(&path).expect("a file"), bytes);
}

#[test]
fn a_claim_of_the_npm_package_is_explained() {
    let directory = Temporary::new("claim");
    fs::create_dir(directory.0.join("lock")).expect("create the folder");
    let error = StdDirectory::open(&directory.0).expect_err("the directory is claimed");
    assert!(error.text.contains("stop that process"), "{error}");
}

#[test]
fn a_directory_has_one_owner() {
    let directory = Temporary::new("owner");
    let first = StdDirectory::open(&directory.0).expect("a directory");
    let error = StdDirectory::open(&directory.0).expect_err("the directory is locked");
    assert_eq!(error.kind, FileErrorKind::Locked);
    assert!(error.text.ends_with("is in use by another process"), "{error}");
    drop(first);
    let again = StdDirectory::open(&directory.0).expect("the lock was released");
    again.open("some").expect("a file");
    assert_eq!(again.names().expect("list the files"), ["some"]);
    again.remove("some").expect("remove the file");
    again.remove("some").expect("a missing file is not an error");
}

#[test]
fn a_removed_segment_stays_whole_in_a_copy_that_links_it() {
    let temporary = Temporary::new("linked");
    let directory = StdDirectory::open(&temporary.0).expect("open");
    let [linked, copy, other] = ["log-1", "copy", "log-2"].map(|name| temporary.0.join(name));
    for path in [&linked, &other] {
        fs::write(path, b"entries").expect("write");
    }
    fs::hard_link(&linked, &copy).expect("link");
    let removed = fs::File::open(&other).expect("open");
    ["log-1", "log-2"].into_iter().for_each(|name| directory.remove(name).expect("remove"));
    // Segments are freed in order. On a nearly full disk they are only closed.
    for _ in (0..200).take_while(|_| removed.metadata().is_ok_and(|it| it.len() > 0)) {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }
    assert_eq!(fs::read(copy).expect("read"), b"entries");
}

#[test]
fn errors_name_the_file() {
    let directory = Temporary::new("errors");
    let missing = directory.0.join("missing/log");
    let error = StdFile::open(&missing).expect_err("no directory");
    assert_eq!(error.kind, FileErrorKind::Other);
    assert!(error.text.contains("missing/log cannot be opened"), "{error}");
}

#[test]
fn reads_and_lengths() {
    let directory = Temporary::new("reads");
    let file = StdFile::open(directory.0.join("file")).expect("a file");
    file.write_at(5, b"hello").expect("write");
    assert_eq!(file.len(), Ok(10));
    let mut bytes = [9; 8];
    assert_eq!(file.read_at(4, &mut bytes), Ok(6));
    assert_eq!(&bytes[..6], b"\0hello");
    assert_eq!(file.read_at(10, &mut bytes), Ok(0));
    file.set_len(7).expect("truncate");
    assert_eq!(file.len(), Ok(7));
    file.sync().expect("sync");
}

#[test]
fn a_large_range_is_the_same_on_two_threads() {
    let path = Temporary::new("range");
    let directory = StdDirectory::open(&path.0).expect("a directory");
    let mut restore = Restore::begin(&directory, 1 << 20).expect("a store");
    let rows = (2..9000).map(|main: i64| {
        let key = format!("{:04}", if main < 3000 { main } else { main * 7919 % 5000 }).into();
        let mut pair = KeyValue { key, mod_revision: main, ..<_>::default() };
        // The others are deletions. A few values are far larger than those before them.
        if main % 11 != 0 {
            let value = vec![main as u8; if main % 997 == 0 { 600_000 } else { 900 }].into();
            pair = KeyValue { value, create_revision: main, version: 1, ..pair };
        }
        history_row(Revision::first(main), &pair)
    });
    restore.add(rows.map(|row| (row.key, row.value))).expect("rows");
    restore.finish(0, Vec::new(), Bytes::new()).expect("a store");
    let options = StoreWorkerOptions {
        cache_bytes: 1 << 20,
        step_rows: 1,
        job_steps: 1,
        reserve: storage::ReserveSize::NONE,
        resumes_copy: false,
        sweeps: false,
    };
    let base =
        StoreWorker::open(directory, options, Some(1)).expect("the store").1.expect("a base");
    let mut rows = [(Revision::first(2), None), (Revision::first(9000), None)];
    base.rows_in_parallel(&mut rows, usize::MAX);
    assert_eq!(rows.map(|(_, row)| row), [base.row(Revision::first(2)).expect("a row"), None]);

    let mut store = Store::with_base(base);
    for key in (0..5000).step_by(13) {
        let put = PutRequest { key: format!("{key:04}").into(), ..<_>::default() };
        store.put(&put).expect("a put");
    }
    for (limit, revision) in [(0, 0), (2500, 0), (0, 4000)] {
        let key = "0".into();
        let range_end = "9".into();
        let request = RangeRequest { key, range_end, limit, revision, ..<_>::default() };
        let mut cursor = RangeCursor::new(&store, request.clone()).expect("a cursor");
        let step = || cursor.step(&store, &mut Budget::new(5000)).expect("a step");
        let answer = std::iter::repeat_with(step).flatten().next().expect("an answer");
        // A read of a single step uses one thread.
        assert!(answer.kvs.len() > 2000 && Ok(answer) == store.range(&request), "{request:?}");
    }
}
