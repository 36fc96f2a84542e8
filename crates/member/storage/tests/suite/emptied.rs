//! A browser empties a file before it removes it, and may be killed between the two steps.

use std::collections::BTreeMap;

use api::Bytes;
use storage::{
    Batch, Log, LogError, LogOptions, MemDirectory, Opened, Record, Recovered, Restore,
    StoreWorkerOptions, begin_log,
};
use wal::Refusal;

type Image = BTreeMap<String, Vec<u8>>;

const CACHE_BYTES: usize = 1024 * 1024;
const LOG: LogOptions = LogOptions { log_id: 1, preallocate: 256, reserve: 0, segment_bytes: 200 };

/// The files of a log with 12 entries that is cut at `index`, with the segments that the cut has
/// made obsolete. Also returns the number of those.
fn cut_log(index: u64) -> (Image, usize) {
    let directory = MemDirectory::new();
    let (mut log, _) = Log::open(directory.clone(), LOG).unwrap();
    let slot = Record::Set { slot: 1, value: "slot".into() };
    let entries = (1..=12).map(|index| Record::Append { index, payload: "entry".into() });
    for record in [slot].into_iter().chain(entries).chain([Record::Cut { index }]) {
        log.append(&Batch { number: log.next(), records: vec![record] }).unwrap();
    }
    let image = directory.image();
    log.sync().unwrap();
    let obsolete = image.len() - directory.image().len();
    (image, obsolete)
}

/// Opens the log after the files in `range`, counted from the oldest, were emptied.
fn open_emptied(image: &Image, range: std::ops::Range<usize>) -> Result<Image, Refusal> {
    let mut image = image.clone();
    image.values_mut().take(range.end).skip(range.start).for_each(Vec::clear);
    let directory = MemDirectory::with_files(image.clone());
    match Log::open_unless_lost(directory.clone(), LOG) {
        Ok((_, recovered)) => {
            assert_eq!(recovered.slots[&1], "slot");
            assert_eq!(recovered.entries.last().map(|(index, _)| *index), Some(12));
            Ok(directory.image())
        }
        Err(LogError::Refused { refused, .. }) => {
            assert!(directory.image() == image, "a refused log is changed");
            Err(refused.why)
        }
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn the_oldest_segments_may_be_empty_if_no_entry_is_missing() {
    let mut most = 0;
    for index in 1..=12 {
        let (image, obsolete) = cut_log(index);
        let whole = open_emptied(&image, 0..0).unwrap();
        for count in 1..=obsolete {
            assert!(open_emptied(&image, 0..count) == Ok(whole.clone()), "{count} at {index}");
        }
        let segments = image.values().filter(|bytes| !bytes.is_empty()).count();
        for count in obsolete + 1..segments {
            let why = open_emptied(&image, 0..count).err();
            assert_eq!(why, Some(Refusal::Missing { index }), "{count} at {index}");
        }
        most = most.max(obsolete);
    }
    assert!(most >= 3, "{most} segments");
}

/// An interrupted conversion has this form, and its later files are not yet the log.
#[test]
fn an_empty_segment_between_others_is_refused() {
    let (image, _) = cut_log(12);
    assert_eq!(open_emptied(&image, 1..2).err(), Some(Refusal::SegmentHeader));
}

#[test]
fn the_generations_before_and_after_the_current_one_may_be_empty() {
    let directory = MemDirectory::new();
    let log = Log::open(directory.clone(), LOG).unwrap();
    Restore::begin(&directory, CACHE_BYTES).unwrap().finish(0, Vec::new(), Bytes::new()).unwrap();
    begin_log(log, vec![Record::Set { slot: 1, value: "generation 2".into() }]).unwrap();
    let mut image = directory.image();
    let store = image.insert("store-00000001".into(), Vec::new()).unwrap();
    image.extend([("store-00000002".into(), store), ("store-00000003".into(), Vec::new())]);
    for resumes_copy in [false, true] {
        let options = StoreWorkerOptions {
            cache_bytes: CACHE_BYTES,
            step_rows: 1,
            job_steps: 1,
            reserve: storage::ReserveSize::NONE,
            resumes_copy,
            sweeps: false,
        };
        let directory = MemDirectory::with_files(image.clone());
        let generation = |_: &Recovered| Ok::<_, String>(Some(2));
        assert!(Opened::open(directory.clone(), LOG, options, generation).unwrap().base.is_some());
        let stores = directory.image().into_keys().filter(|name| name.starts_with("store-"));
        assert_eq!(stores.collect::<Vec<_>>(), ["store-00000002"]);
    }
}
