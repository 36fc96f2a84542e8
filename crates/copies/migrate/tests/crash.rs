//! A conversion can be interrupted at any point. The next start completes it without losing data.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use api::Bytes;
use migrate::migrate;
use mvcc::base::Summary;
use mvcc::{KeyRange, Revision};
use storage::{
    Batch, Crash, Directory, Fault, Faults, FaultyDirectory, File, Log, LogOptions, MemDirectory,
    OpenError, Opened, StoreWorkerOptions,
};
use wal::Record;

const OLD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/directories/v0/a.tar.gz");

/// Small segments, so that the new log has several files.
const LOG: LogOptions =
    LogOptions { log_id: 7, preallocate: 4096, reserve: 0, segment_bytes: 40_000 };
const CACHE_BYTES: usize = 1024 * 1024;

#[derive(Debug, PartialEq)]
struct Contents {
    slots: Vec<(u8, Bytes)>,
    entries: Vec<(u64, Bytes)>,
    summary: Summary,
    rows: Vec<(Revision, Bytes)>,
    keys: usize,
}

/// The files of a member from an early version.
fn old_files() -> BTreeMap<String, Vec<u8>> {
    let dir = tempfile::tempdir().expect("a directory");
    let unpacked = Command::new("tar").args(["-xzf", OLD, "-C"]).arg(dir.path()).status();
    assert!(unpacked.expect("run tar").success());
    let files = fs::read_dir(dir.path()).expect("list the directory").map(|file| {
        let file = file.expect("read a directory entry");
        let mut bytes = fs::read(file.path()).expect("read the file");
        if file.file_name().to_str().is_some_and(|name| name.starts_with("log-")) {
            // Drop the preallocated zeros after the last record, to keep the file small.
            let end = bytes.iter().rposition(|byte| *byte != 0).expect("the log is not empty");
            bytes.truncate((end + 1).next_multiple_of(8));
        }
        (file.file_name().into_string().expect("a UTF-8 name"), bytes)
    });
    files.collect()
}

fn open<D>(directory: &D) -> Result<Contents, OpenError>
where
    D: Directory + Clone,
    D::File: File + Send + Sync + 'static,
{
    let worker = StoreWorkerOptions {
        cache_bytes: CACHE_BYTES,
        step_rows: 1000,
        job_steps: 4,
        reserve: storage::ReserveSize::NONE,
        resumes_copy: false,
        sweeps: false,
    };
    let opened = Opened::open(directory.clone(), LOG, worker, node::generation)?;
    let base = opened.base.expect("the log names a store");
    let rows = base.rows(Revision::first(0)).map(|row| row.expect("read a row"));
    let lowest = Bytes::from_static(&[0]);
    let all = KeyRange::new(&lowest, &lowest);
    Ok(Contents {
        slots: opened.recovered.slots.iter().map(|(slot, value)| (*slot, value.clone())).collect(),
        entries: opened.recovered.entries,
        summary: base.summary().clone(),
        rows: rows.collect(),
        keys: base.versions_in(&all, Revision::last(i64::MAX)).count(),
    })
}

fn urls(name: &str) -> Vec<String> {
    vec![format!("http://{name}:2380")]
}

/// Starts as a server does: opens the directory, and converts it if that fails.
fn start(directory: &MemDirectory) -> Contents {
    open(directory).unwrap_or_else(|error| {
        let converted = migrate(directory, LOG, CACHE_BYTES, urls);
        assert!(converted.expect("migrate without faults"), "{error}");
        open(directory).expect("open the converted directory")
    })
}

#[test]
fn a_conversion_survives_a_crash_at_any_point() {
    let files = old_files();
    let expected = start(&MemDirectory::with_files(files.clone()));
    assert_eq!((expected.summary.compact_revision, expected.slots.len()), (300, 5));
    assert!(expected.entries.len() > 100 && expected.rows.len() > 100 && expected.keys > 100);
    let mut call = 0;
    loop {
        let mut has_failed = false;
        for crash in [Crash::Keep, Crash::Lose, Crash::Scatter(call)] {
            let memory = MemDirectory::with_files(files.clone());
            let faults = Faults { calls: [(call, Fault::Fail)].into(), ..Faults::default() };
            let faulty = FaultyDirectory::new(memory.clone(), faults);
            has_failed = migrate(&faulty, LOG, CACHE_BYTES, urls).is_err();
            drop(faulty);
            memory.crash(crash);
            assert_eq!(start(&memory), expected, "call {call}, {crash:?}");
            // Crash again: the start has removed the old files, but a crash may undo that.
            memory.crash(crash);
            assert_eq!(start(&memory), expected, "call {call}, {crash:?} twice");
        }
        if !has_failed {
            break;
        }
        call += 1;
    }
    assert!(call > 10, "{call} calls");
}

#[test]
fn an_emptied_segment_is_not_taken_for_the_gap_of_a_conversion() {
    let mut files = old_files();
    let expected = start(&MemDirectory::with_files(files.clone()));
    let log = files.insert("log-00000001".into(), Vec::new()).expect("the old log");
    files.insert("log-00000002".into(), log);
    let directory = MemDirectory::with_files(files);
    assert!(migrate(&directory, LOG, CACHE_BYTES, urls).expect("migrate"));
    assert_eq!(start(&directory), expected);
}

#[test]
fn a_full_disk_leaves_the_old_files() {
    let files = old_files();
    let memory = MemDirectory::with_files(files.clone());
    let faults = Faults { capacity: Some(1), ..Faults::default() };
    let full = FaultyDirectory::new(memory.clone(), faults);
    let error = migrate(&full, LOG, CACHE_BYTES, urls).expect_err("the disk is full");
    assert!(error.to_string().contains("no space left"), "{error}");
    let image = memory.image();
    assert!(files.iter().all(|(name, bytes)| image.get(name) == Some(bytes)));
    assert_eq!(start(&memory).summary.compact_revision, 300);
}

#[test]
fn a_directory_in_the_current_format_is_left_alone() {
    let directory = MemDirectory::with_files(old_files());
    assert!(open(&directory).is_err_and(|error| error.to_string().contains("early version")));
    start(&directory);
    let before = directory.image();
    assert!(!migrate(&directory, LOG, CACHE_BYTES, urls).expect("migrate"));
    assert_eq!(directory.image(), before);
    assert!(!migrate(&MemDirectory::new(), LOG, CACHE_BYTES, urls).expect("migrate"));
}

/// The member has no store file yet, so only its log is converted.
#[test]
fn a_member_without_a_store_is_converted() {
    let (_, old) = Log::open(MemDirectory::with_files(old_files()), LOG).expect("open the old log");
    let directory = MemDirectory::new();
    let (mut log, start) = Log::open(directory.clone(), LOG).expect("create a log");
    let set = |slot| Record::Set { slot, value: old.slots[&slot].clone() };
    log.append(&Batch { number: start.next, records: vec![set(1), set(2)] }).expect("append");
    log.sync().expect("sync the log");
    drop(log);
    assert!(migrate(&directory, LOG, CACHE_BYTES, urls).expect("migrate"));
    let (_, recovered) = Log::open(directory, LOG).expect("open the new log");
    let owner = node::owner(&recovered).expect("the current format").expect("an identity");
    assert_eq!((&*owner.name, node::generation(&recovered)), ("a", Ok(None)));
}

#[test]
fn the_initial_members_get_their_addresses() {
    let contents = start(&MemDirectory::with_files(old_files()));
    let (_, identity) = &contents.slots[0];
    let text = String::from_utf8_lossy(identity);
    assert!(["a", "b", "c"].iter().all(|name| text.contains(&urls(name)[0])), "{text}");
}

#[test]
fn a_directory_that_has_lost_its_log_is_not_changed() {
    let mut files = old_files();
    files.retain(|name, _| !name.starts_with("log-"));
    let directory = MemDirectory::with_files(files.clone());
    let error = migrate(&directory, LOG, CACHE_BYTES, urls).expect_err("the log is lost");
    assert!(error.to_string().contains("log-* are missing or empty"), "{error}");
    assert!(directory.image() == files);
}
