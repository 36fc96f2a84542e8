//! Each file of a directory is missing, empty, older than the others, or from another directory.
//! The start then finds all data, or is refused and removes nothing.

use std::collections::BTreeMap;

use api::Bytes;
use api::kv::PutRequest;
use mvcc::Store;
use mvcc::job::Source;
use storage::{
    Batch, Done, Job, LogOptions, MemDirectory, OpenError, Opened, Progress, Record, Recovered,
    StoreWorkerOptions,
};

type Image = BTreeMap<String, Vec<u8>>;

const GENERATION_SLOT: u8 = 5;

fn open(directory: &MemDirectory, log_id: u64) -> Result<Opened<MemDirectory>, OpenError> {
    let log = LogOptions { log_id, preallocate: 4096, reserve: 1024, segment_bytes: 4096 };
    let store = StoreWorkerOptions {
        cache_bytes: 1024 * 1024,
        step_rows: 100,
        job_steps: 10,
        reserve: storage::ReserveSize::NONE,
        resumes_copy: false,
        sweeps: false,
    };
    let generation = |log: &Recovered| {
        Ok::<_, String>(log.slots.get(&GENERATION_SLOT).map(|number| number[0].into()))
    };
    Opened::open(directory.clone(), log, store, generation)
}

/// A member that records the state of its directory after each step.
struct Member {
    directory: MemDirectory,
    opened: Opened<MemDirectory>,
    store: Store,
    images: Vec<Image>,
}

impl Member {
    /// Writes several segments, and flushes twice.
    fn after_a_run(log_id: u64) -> Self {
        let directory = MemDirectory::new();
        let opened = open(&directory, log_id).unwrap();
        let mut member = Self { directory, opened, store: Store::new(), images: Vec::new() };
        member.log(Record::Set { slot: 1, value: "identity".into() });
        (1..=5).for_each(|index| member.put(index));
        member.flush(1);
        member.log(Record::Set { slot: GENERATION_SLOT, value: vec![1].into() });
        (6..=10).for_each(|index| member.put(index));
        member.flush(1);
        member
    }

    fn log(&mut self, record: Record) {
        let journal = &mut self.opened.journal;
        journal.append(Batch { number: journal.log().next(), records: vec![record] }).unwrap();
        journal.sync().unwrap();
        self.images.push(self.directory.image());
    }

    fn put(&mut self, index: u64) {
        self.log(Record::Append { index, payload: vec![1; 1500].into() });
        self.store.put(&PutRequest { key: "k".into(), ..<_>::default() }).unwrap();
    }

    fn run(&mut self, job: Job) -> Done {
        self.opened.store_worker.begin(job);
        loop {
            if let Progress::Done(done) = self.opened.store_worker.step().unwrap() {
                return done;
            }
        }
    }

    fn flush(&mut self, generation: u64) {
        let layer = self.store.freeze(Bytes::new()).unwrap();
        let Done::Base(base) = self.run(Job::Flush { generation, layer }) else { panic!() };
        self.store.replace_base(base);
    }

    fn defragment(&mut self) {
        self.run(Job::Begin { generation: 2, from: Source::Local });
        while !matches!(self.run(Job::Copy), Done::Copied { all: true }) {}
        self.run(Job::Finish { summary: None });
        self.log(Record::Set { slot: GENERATION_SLOT, value: vec![2].into() });
        self.run(Job::Switch);
        self.flush(2);
    }
}

/// Starts on `files`. Returns the error, or `None` if the log has all its entries.
#[track_caller]
fn refusal(files: &Image, case: &str) -> Option<String> {
    let directory = MemDirectory::with_files(files.clone());
    let error = match open(&directory, 9) {
        Ok(opened) => {
            assert_eq!(opened.recovered.entries.len(), 10, "{case}");
            return None;
        }
        Err(error) => error.to_string(),
    };
    let left = directory.image();
    for (name, bytes) in files.iter().filter(|(_, bytes)| !bytes.is_empty()) {
        assert!(left.get(name) == Some(bytes), "{case}: {name} is changed by: {error}");
    }
    Some(error)
}

#[test]
fn no_missing_empty_or_old_file_loses_data_in_silence() {
    for is_defragmented in [false, true] {
        let mut member = Member::after_a_run(1);
        if is_defragmented {
            member.defragment();
        }
        let whole = member.directory.image();
        assert!(whole.len() >= 5 && refusal(&whole, "nothing").is_none());
        for name in whole.keys() {
            let older = member.images.iter().filter_map(|image| image.get(name).cloned());
            for bytes in older.chain([Vec::new()]).map(Some).chain([None]) {
                let mut files = whole.clone();
                match bytes {
                    Some(bytes) => files.insert(name.clone(), bytes),
                    None => files.remove(name),
                };
                refusal(&files, name);
            }
        }
    }
}

#[test]
fn an_older_log_removes_no_store() {
    let mut member = Member::after_a_run(1);
    member.defragment();
    let store = ("store-00000002".to_owned(), member.directory.image()["store-00000002"].clone());
    for image in &member.images[..member.images.len() - 1] {
        let mut files = image.clone();
        files.retain(|name, _| name.starts_with("log-"));
        files.extend([store.clone()]);
        let error = refusal(&files, "all segments").expect("a refusal");
        assert!(error.starts_with("the files log-* are older than store-00000002"), "{error}");
    }
}

#[test]
fn the_loss_of_the_newest_segment_is_noticed_without_a_store() {
    let mut files = Member::after_a_run(1).images.remove(5);
    files.retain(|name, bytes| name.starts_with("log-") && !bytes.is_empty());
    files.pop_last();
    let error = refusal(&files, "the newest segment").expect("a refusal");
    assert!(error.contains("the log's next file is missing"), "{error}");
}

#[test]
fn the_store_of_another_directory_is_refused() {
    let [mut files, mut other] = [1, 2].map(|id| Member::after_a_run(id).directory.image());
    files.extend(other.remove_entry("store-00000001"));
    let error = refusal(&files, "another store").expect("a refusal");
    assert!(error.contains("belong to another directory"), "{error}");
}
