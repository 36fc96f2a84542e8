//! A directory that has lost its log is refused and left unchanged. One that never had any records
//! in its log still opens.

use std::collections::BTreeMap;

use api::Bytes;
use storage::{
    FIRST_FILE, IMPORTS_MARKED_FILE, IN_USE_FILE, Log, LogOptions, MemDirectory, OpenError, Opened,
    RESTORED_FILE, Record, Recovered, Restore, StoreWorkerOptions, begin_log,
};

type Image = BTreeMap<String, Vec<u8>>;

const CACHE_BYTES: usize = 1024 * 1024;
const LOG: LogOptions =
    LogOptions { log_id: 1, preallocate: 4096, reserve: 0, segment_bytes: 1024 * 1024 };

fn open(directory: &MemDirectory) -> Result<Opened<MemDirectory>, OpenError> {
    let options = StoreWorkerOptions {
        cache_bytes: CACHE_BYTES,
        step_rows: 1,
        job_steps: 1,
        reserve: storage::ReserveSize::NONE,
        resumes_copy: false,
        sweeps: false,
    };
    let generation = |log: &Recovered| Ok::<_, String>((!log.slots.is_empty()).then_some(1));
    Opened::open(directory.clone(), LOG, options, generation)
}

/// The files of a member: its log and its store.
fn member() -> (Vec<u8>, Vec<u8>) {
    let directory = MemDirectory::new();
    let log = Log::open(directory.clone(), LOG).unwrap();
    Restore::begin(&directory, CACHE_BYTES).unwrap().finish(0, Vec::new(), Bytes::new()).unwrap();
    begin_log(log, vec![Record::Set { slot: 1, value: "generation 1".into() }]).unwrap();
    let image = directory.image();
    (image[FIRST_FILE].clone(), image[RESTORED_FILE].clone())
}

/// A log that has only its header.
fn header() -> Vec<u8> {
    let directory = MemDirectory::new();
    Log::open(directory.clone(), LOG).unwrap();
    directory.image()[FIRST_FILE].clone()
}

fn image(files: &[(&str, &[u8])]) -> Image {
    files.iter().map(|(name, bytes)| ((*name).to_owned(), bytes.to_vec())).collect()
}

#[track_caller]
fn assert_refused(files: &Image, evidence: &str) {
    let directory = MemDirectory::with_files(files.clone());
    let error = open(&directory).err().unwrap_or_else(|| panic!("{:?} opens", files.keys()));
    let expected = format!("the files log-* are missing or empty, but {evidence} shows");
    assert!(error.to_string().starts_with(&expected), "{error}");
    assert!(directory.image() == *files, "{:?} is changed", files.keys());
}

#[test]
fn a_missing_or_empty_log_is_refused_until_it_is_put_back() {
    let (log, store) = member();
    let logs: [&[(&str, &[u8])]; 5] = [
        &[],
        &[(FIRST_FILE, &[])],
        &[(FIRST_FILE, &[0; 4096])],
        &[(FIRST_FILE, &log[..20])],
        &[("log-00000003", &[]), ("log-00000007", &[]), ("log-00000008", &[])],
    ];
    let others: [(&str, &[u8]); 5] = [
        (RESTORED_FILE, &store),
        ("store-00000005", &store),
        ("reserve", &[]),
        (IMPORTS_MARKED_FILE, &[]),
        (IN_USE_FILE, &[]),
    ];
    for log in logs {
        for other in others {
            assert_refused(&image(&[log, &[other]].concat()), other.0);
        }
    }
    let whole = MemDirectory::with_files(image(&[(FIRST_FILE, &log), (RESTORED_FILE, &store)]));
    assert!(open(&whole).unwrap().base.is_some());
}

#[test]
fn a_log_without_records_is_refused_beside_what_no_restore_writes() {
    let header = header();
    let (_, store) = member();
    assert_refused(&image(&[(FIRST_FILE, &header), ("store-00000002", &store)]), "store-00000002");
    let files = image(&[(FIRST_FILE, &header), (RESTORED_FILE, &store), ("reserve", &[])]);
    assert_refused(&files, "reserve");
}

#[test]
fn an_interrupted_first_start_or_restore_leaves_a_new_directory() {
    let header = header();
    let (_, store) = member();
    let directories: [&[(&str, &[u8])]; 6] = [
        &[("lock", &[]), (FIRST_FILE, &[])],
        &[(FIRST_FILE, &header[..20])],
        &[(FIRST_FILE, &header), (IMPORTS_MARKED_FILE, &[]), (IN_USE_FILE, &[])],
        &[(FIRST_FILE, &[]), (RESTORED_FILE, &[])],
        &[(FIRST_FILE, &header), (RESTORED_FILE, &store[..100])],
        &[(FIRST_FILE, &header), (RESTORED_FILE, &store)],
    ];
    for files in directories {
        let opened = open(&MemDirectory::with_files(image(files))).unwrap();
        assert!(opened.base.is_none() && opened.recovered.slots.is_empty());
    }
}
