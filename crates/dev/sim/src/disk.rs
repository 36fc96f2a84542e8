//! A member's directory in memory, with simulated faults.

use std::collections::BTreeMap;

use storage::{
    Crash, Directory as _, Fault, Faults, FaultyDirectory, File as _, LogOptions, MemDirectory,
    Opened, StoreWorkerOptions,
};

/// Small sizes, so that a disk takes little memory, and files often grow and become full.
pub(crate) const LOG: LogOptions =
    LogOptions { log_id: 0, preallocate: 4096, reserve: 2048, segment_bytes: 16 * 1024 };

/// Small sizes, so that every store job, such as a flush, takes several steps.
const STORE_WORKER: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 256 * 1024,
    step_rows: 16,
    job_steps: 3,
    reserve: storage::ReserveSize::Bytes(64 * 1024),
    resumes_copy: false,
    sweeps: false,
};

/// How a host keeps its files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Files {
    pub(crate) log: LogOptions,
    pub(crate) store: StoreWorkerOptions,
    /// Whether the host can tell how much of its disk is free.
    pub(crate) is_measured: bool,
    /// Whether the host allocates the reserve when it starts.
    pub(crate) secures_reserve: bool,
    /// Whether the log's reserve [follows the requests](driver::Driver::reserve_by_requests).
    pub(crate) reserves_by_requests: bool,
}

pub(crate) type DiskDirectory = FaultyDirectory<MemDirectory>;

/// The contents of a directory, by file name.
pub type Image = BTreeMap<String, Vec<u8>>;

/// A member's directory, in which faults can be injected.
#[derive(Clone, Debug)]
pub struct Disk {
    directory: DiskDirectory,
    /// The faults that [`Self::clear_faults`] does not clear.
    permanent_faults: Faults,
    pub(crate) files: Files,
}

impl Disk {
    /// A disk with the files of an [`Self::image`]. If `lies` is set, it reports syncs that it has
    /// not done.
    #[must_use]
    pub fn new(image: Image, lies: bool) -> Self {
        let permanent_faults = Faults { lies, ..Faults::default() };
        let directory =
            FaultyDirectory::new(MemDirectory::with_files(image), permanent_faults.clone());
        let files = Files {
            log: LOG,
            store: STORE_WORKER,
            is_measured: true,
            secures_reserve: false,
            reserves_by_requests: false,
        };
        Self { directory, permanent_faults, files }
    }

    /// A copy of the directory's files, including unsynced data.
    #[must_use]
    pub fn image(&self) -> Image {
        self.directory.inner().image()
    }

    /// Revokes the handles of the running process, so that it can no longer write.
    pub(crate) fn end(&mut self) {
        self.directory.end();
        let faults = self.directory.faults();
        self.directory = FaultyDirectory::new(self.directory.inner().clone(), faults);
    }

    /// Crashes the process that uses the directory, or the whole machine.
    pub fn crash(&self, crash: Crash) {
        self.directory.inner().crash(crash);
    }

    /// Lets `after` more file operations succeed, and fails the next one.
    pub fn fail(&self, after: u64, fault: Fault) {
        let mut faults = self.permanent_faults.clone();
        faults.calls.insert(self.directory.calls() + after, fault);
        self.directory.set(faults);
    }

    /// Limits the free space to this many bytes.
    pub fn fill(&self, free_bytes: u64) {
        let used: usize = self.image().values().map(Vec::len).sum();
        self.directory.set_capacity(Some(used as u64 + free_bytes));
    }

    /// Sets [`Faults::capacity`] and [`Faults::rounds_up`].
    pub(crate) fn set_size(&self, bytes: u64, rounds_up: bool) {
        self.directory.set(Faults { capacity: Some(bytes), rounds_up, ..Faults::default() });
    }

    /// The size of each file.
    pub(crate) fn sizes(&self) -> BTreeMap<String, u64> {
        let size = |name: &str| self.directory.inner().file(name)?.len().ok();
        let names = self.directory.names().into_iter().flatten();
        names.filter_map(|name| size(&name).map(|size| (name, size))).collect()
    }

    /// The free bytes, if the size of the disk is limited, and the host can measure it.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let capacity = self.directory.faults().capacity.filter(|_| self.files.is_measured)?;
        Some(capacity.saturating_sub(self.directory.used()))
    }

    /// Sets whether the disk reports syncs that it has not done.
    pub(crate) fn set_lying(&mut self, lies: bool) {
        self.permanent_faults.lies = lies;
        self.directory.set(Faults { lies, ..self.directory.faults() });
    }

    /// Clears the injected faults.
    pub fn clear_faults(&self) {
        self.directory.set(self.permanent_faults.clone());
    }

    /// Flips one bit of a file.
    pub fn flip_bit(&self, file: &str, offset: u64, bit: u8) {
        if let Some(file) = self.directory.inner().file(file) {
            file.flip(offset, bit);
        }
    }

    /// The oldest file of the log, and the number of its bytes that are in use.
    #[must_use]
    pub fn oldest_log(&self) -> Option<(String, u64)> {
        let mut names = self.directory.names().ok()?;
        names.retain(|name| name.starts_with("log-"));
        let name = names.into_iter().min()?;
        let bytes = self.directory.inner().file(&name)?.bytes();
        let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
        Some((name, used))
    }

    /// Opens the log and the store, and recovers their contents.
    pub(crate) fn open(&self, log_id: u64, sleeps: bool) -> Result<Opened<DiskDirectory>, String> {
        let log = LogOptions { log_id, ..self.files.log };
        let store = StoreWorkerOptions { resumes_copy: sleeps, ..self.files.store };
        let opened = Opened::open(self.directory.clone(), log, store, node::generation);
        let opened =
            if self.files.secures_reserve { opened.and_then(Opened::with_reserve) } else { opened };
        opened.map_err(|error| error.to_string())
    }
}
