//! The member's data directory, and its two threads. The log thread appends and syncs batches of
//! records. The store thread runs jobs, which are changes to the store's file, such as a flush.
//!
//! ```text
//!  DIR/lock             locked while the member runs
//!  DIR/log-00000001 …   its log; see docs/format.md
//!  DIR/store-00000001   the part of its store that is not in memory
//!  DIR/reserve          space that the store reserves for when the disk is full
//!  DIR/member           what etcd's scripts look for: see `member_dir`
//!
//!  node ─ batch 7 ─┐
//!  node ─ batch 8 ─┼─► append, append, append ─► one sync ─► durable: 9 ─► node
//!  node ─ batch 9 ─┘        (10 and 11 arrive meanwhile, and share the next sync)
//!  node ─ job ───────► step, step, step ─► done ─────────────────────────► node
//! ```

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use node::StorageLimits;
use profiles::Server;
use storage::{
    Batch, Directory, Done, FileError, FreeSpace, IMPORTS_MARKED_FILE, IN_USE_FILE, Job, Journal,
    LogError, LogOptions, OpenError, Opened, Progress, StoreWorker, StoreWorkerOptions,
};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::timeout;
use units::progress::{Amount, Output};

use super::member_dir::{self, CLAIM, DATABASE, MemberDir};
use super::old_format::{self, PeerUrls};
use crate::directories;
use crate::file_modes;
use crate::files;
use crate::long_work;
use crate::metrics::Metrics;

/// The delay before retrying a batch that did not fit on the disk.
const FULL_DISK_RETRY: Duration = Duration::from_millis(200);
/// The interval at which an idle store thread measures the free space of its disk.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// How long [`Disk::close`] waits for the threads.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a member's directory. Creates it if it is missing.
pub(crate) fn open<D>(
    dir: &Path,
    open: impl FnOnce(&Path) -> Result<D, FileError>,
    (log_id, cache_bytes): (u64, usize),
    limits: &StorageLimits,
    peer_urls: &PeerUrls,
) -> Result<Opened<D>>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    let path = dir.display();
    let is_new = is_empty(dir);
    directories::create(dir, directories::PRIVATE)
        .with_context(|| format!("cannot create the data directory {path}"))?;
    let context = || format!("cannot use the data directory {path}");
    if is_new {
        // The program that has created the directory may not have synced it.
        dir.canonicalize().and_then(|dir| directories::sync_parent(&dir)).with_context(context)?;
    }
    let directory = open(dir).with_context(context)?;
    file_modes::restrict(dir, is_own_file);
    // The database must not lead to a generation that is removed as obsolete. A failure is
    // reported when `member` is claimed.
    let relink = |generation: Option<u64>| {
        if generation.is_some() || dir.join(DATABASE).exists() {
            drop(member_dir::relink(dir, generation));
        }
    };
    let open = |directory| open_files(directory, (log_id, cache_bytes), limits, relink);
    let opened = old_format::open(&directory, (log_id, cache_bytes), peer_urls, open);
    let opened = opened.map_err(|error| with_salvage_advice(error, dir)).with_context(context)?;
    if let Some(torn) = &opened.recovered.torn {
        tracing::warn!("{torn}");
    }
    Ok(opened)
}

/// Adds to the error of a log that the database can be saved without it.
pub(super) fn with_salvage_advice(error: anyhow::Error, dir: &Path) -> anyhow::Error {
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    let store = files.filter(|file| file.file_name().as_encoded_bytes().starts_with(b"store-"));
    let log = match (error.downcast_ref(), error.downcast_ref()) {
        (Some(OpenError::Log(error)), _) | (_, Some(migrate::MigrateError::Log(error))) => {
            Some(error)
        }
        _ => error.downcast_ref(),
    };
    match (log, store.map(|file| file.path()).min()) {
        (Some(LogError::Refused { .. } | LogError::Directory(_)), Some(store)) => anyhow!(
            "{error:#}. `kvorum ctl snapshot salvage {} FILE` makes a backup from the database \
             alone",
            store.display()
        ),
        _ => error,
    }
}

/// Fits the limits to the space that a member can have: what is free, and what its files take.
pub(super) fn fit_limits(limits: StorageLimits, dir: &Path) -> StorageLimits {
    let Some(free) = files::free_bytes(dir) else { return limits };
    let bytes_of = |is_counted: fn(&str) -> bool| -> u64 {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let counted = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_counted));
        counted.filter_map(|entry| Some(entry.metadata().ok()?.len())).sum()
    };
    let store_bytes = bytes_of(|name| name.starts_with("store-"));
    limits.for_disk(free.saturating_add(bytes_of(is_own_file)), store_bytes)
}

/// Opens the log and the store in a member's directory. `on_generation` gets the generation that
/// the log names, before the others are removed.
pub(crate) fn open_files<D>(
    directory: D,
    (log_id, cache_bytes): (u64, usize),
    limits: &StorageLimits,
    on_generation: impl Fn(Option<u64>),
) -> Result<Opened<D>>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    let log = Server::log(log_id, limits);
    let store_worker = Server::store(cache_bytes, limits);
    // Catch panics, because redb (the store's database engine) panics on some damaged files.
    let open = AssertUnwindSafe(|| {
        let generation = |log: &_| node::generation(log).inspect(|number| on_generation(*number));
        Opened::open(directory, log, store_worker, generation)?.with_reserve()
    });
    let opened = catch_unwind(open).map_err(|_| {
        anyhow!(
            "the store's file is damaged; keep a copy of this directory and replace this member"
        )
    })?;
    Ok(opened?)
}

/// Opens the log and the store in a directory in memory, where they need no reserves.
pub(super) fn open_memory<D>(directory: D, log_id: u64, cache_bytes: usize) -> Result<Opened<D>>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    let usual = Server::store(cache_bytes, &StorageLimits::NATIVE);
    let store_worker = StoreWorkerOptions { reserve: storage::ReserveSize::NONE, ..usual };
    let log = LogOptions::new(log_id, 0);
    Ok(Opened::open(directory, log, store_worker, node::generation)?)
}

/// Whether a member has a file of this name.
fn is_own_file(name: &str) -> bool {
    ["lock", CLAIM].contains(&name) || is_data_file(name)
}

/// Whether a file of this name has a member's data, or shows that there was some.
pub(super) fn is_data_file(name: &str) -> bool {
    // A rotated log file has a date after its hyphen.
    let is_number = |rest: &str| !rest.contains('-');
    ["log", "reserve", IMPORTS_MARKED_FILE, IN_USE_FILE].contains(&name)
        || ["log-", "store-"].iter().filter_map(|prefix| name.strip_prefix(prefix)).any(is_number)
}

/// Whether a directory holds neither a log, nor what remains of a member that has lost its log.
pub(super) fn is_empty(dir: &Path) -> bool {
    let Ok(entries) = fs::read_dir(dir) else { return true };
    !entries.flatten().any(|entry| entry.file_name().to_str().is_some_and(is_data_file))
}

/// An event from the disk's threads for the node.
pub(crate) enum DiskEvent {
    /// Batches up to this one are durable.
    Durable(u64),
    FreeSpace(FreeSpace),
    /// The free bytes of the disk.
    DiskFree(u64),
    /// The result of a job.
    Done(Done),
}

/// The work of the store thread.
#[expect(clippy::large_enum_variant, reason = "all but the last message are jobs")]
enum StoreWork {
    Job(Job),
    /// Marks the store's file as one that has the whole log, and ends the thread.
    Seal,
}

/// The directory `member`, which both threads update. A member in memory has none.
#[derive(Clone)]
struct SharedMemberDir(Option<Arc<Mutex<MemberDir>>>);

impl SharedMemberDir {
    fn with<T>(&self, f: impl FnOnce(&mut MemberDir) -> T) -> Option<T> {
        Some(f(&mut self.0.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

/// A handle to the disk's threads.
pub(crate) struct Disk {
    durable_at_start: u64,
    batches: Sender<Batch>,
    jobs: Sender<StoreWork>,
    dir: Option<PathBuf>,
    events: UnboundedReceiver<Result<DiskEvent>>,
}

impl Disk {
    /// Starts the threads. They end when this is dropped, or with the first error.
    pub(crate) fn start<D>(
        journal: Journal<D>,
        mut store_worker: StoreWorker<D>,
        member_dir: Option<MemberDir>,
        metrics: Metrics,
    ) -> Result<Self>
    where
        D: Directory + Send + 'static,
        D::File: Send + Sync + 'static,
    {
        store_worker.grow_in_steps(storage::STEP_BYTES);
        let durable_at_start = journal.log().durable();
        let (batches, queue) = mpsc::channel();
        let (jobs, job_queue) = mpsc::channel();
        let (sender, events) = unbounded_channel();
        let (log_sender, log_metrics) = (sender.clone(), metrics.clone());
        let dir = member_dir.as_ref().map(MemberDir::path);
        let member_dir = SharedMemberDir(member_dir.map(|dir| Arc::new(Mutex::new(dir))));
        let log_dir = member_dir.clone();
        spawn("log", sender.clone(), move || {
            run_log(journal, &queue, &log_sender, &log_dir, &log_metrics)
        })?;
        let store_sender = sender.clone();
        spawn("store", sender, move || {
            run_store(store_worker, &job_queue, &store_sender, &member_dir, &metrics)
        })?;
        Ok(Self { durable_at_start, batches, jobs, dir, events })
    }

    /// The number of the last batch that was durable when the threads started.
    pub(crate) fn durable_at_start(&self) -> u64 {
        self.durable_at_start
    }

    /// Writes a batch. The caller limits the number of batches that wait.
    pub(crate) fn write(&self, batch: Batch) {
        // This fails if the thread has ended, and `next` returns the reason.
        let _ = self.batches.send(batch);
    }

    pub(crate) fn start_job(&self, job: Job) {
        let _ = self.jobs.send(StoreWork::Job(job));
    }

    /// The data directory; `None` for a member in memory.
    pub(crate) fn dir(&self) -> Option<&PathBuf> {
        self.dir.as_ref()
    }

    /// Marks the store's file as one that has the whole log. The file must have no readers.
    pub(crate) fn seal(&self) {
        let _ = self.jobs.send(StoreWork::Seal);
    }

    /// Waits until the threads have closed their files, but at most for [`CLOSE_TIMEOUT`]: a hung
    /// disk must not keep the process from exiting.
    pub(crate) async fn close(self) {
        let Self { batches, jobs, mut events, .. } = self;
        drop((batches, jobs));
        let ended = async { while events.recv().await.is_some() {} };
        let _ = timeout(CLOSE_TIMEOUT, ended).await;
    }

    /// The next event. Fails if a thread has failed.
    pub(crate) async fn next(&mut self) -> Result<DiskEvent> {
        self.events.recv().await.context("the disk's threads have ended")?
    }
}

/// Starts a thread. If its work fails, the node's task gets the error.
fn spawn(
    name: &str,
    sender: UnboundedSender<Result<DiskEvent>>,
    work: impl FnOnce() -> Result<()> + Send + 'static,
) -> Result<()> {
    let thread = name.to_owned();
    let run = move || {
        let ended = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| {
            Err(anyhow!(
                "the member's {thread} thread panicked; see the message above. If this happens \
                 again, keep a copy of this directory and replace this member"
            ))
        });
        if let Err(error) = ended {
            // This fails if the node's task has ended.
            let _ = sender.send(Err(error));
        }
    };
    std::thread::Builder::new().name(name.into()).spawn(run)?;
    Ok(())
}

fn run_log<D: Directory>(
    mut journal: Journal<D>,
    queue: &Receiver<Batch>,
    sender: &UnboundedSender<Result<DiskEvent>>,
    member_dir: &SharedMemberDir,
    metrics: &Metrics,
) -> Result<()> {
    let announced = |batch| {
        member_dir.with(|dir| dir.before_append(&batch));
        batch
    };
    loop {
        match next_batch(queue, journal.needs_retry()) {
            Ok(batch) => journal.append(announced(batch))?,
            Err(RecvTimeoutError::Timeout) => {}
            // The node has ended.
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
        while let Ok(batch) = queue.try_recv() {
            journal.append(announced(batch))?;
        }
        // Report the free space before the sync, because batches that arrive meanwhile need space,
        // too.
        let space_event = journal.free_space().map(DiskEvent::FreeSpace);
        if space_event.is_some_and(|event| sender.send(Ok(event)).is_err()) {
            return Ok(());
        }
        let started = Instant::now();
        let before = journal.log().durable();
        let number = journal.sync()?;
        if number > before {
            metrics.observe_sync(started.elapsed());
        }
        let free_space = journal.free_space().map(DiskEvent::FreeSpace);
        for event in free_space.into_iter().chain([DiskEvent::Durable(number)]) {
            if sender.send(Ok(event)).is_err() {
                return Ok(());
            }
        }
    }
}

/// The next batch. If batches wait for space in the log, this times out, so that they are tried
/// again.
fn next_batch(
    queue: &Receiver<Batch>,
    is_waiting_for_space: bool,
) -> Result<Batch, RecvTimeoutError> {
    match is_waiting_for_space {
        true => queue.recv_timeout(FULL_DISK_RETRY),
        false => queue.recv().map_err(|_| RecvTimeoutError::Disconnected),
    }
}

fn run_store<D>(
    mut store_worker: StoreWorker<D>,
    job_queue: &Receiver<StoreWork>,
    sender: &UnboundedSender<Result<DiskEvent>>,
    member_dir: &SharedMemberDir,
    metrics: &Metrics,
) -> Result<()>
where
    D: Directory,
    D::File: Send + Sync + 'static,
{
    let mut copying = None;
    let dir = member_dir.with(|dir| dir.path());
    let measure = || {
        let free = dir.as_deref().and_then(files::free_bytes);
        // This fails if the node has ended, and then the queue ends too.
        let _ = free.map(|bytes| sender.send(Ok(DiskEvent::DiskFree(bytes))));
        free
    };
    store_worker.set_disk_free(measure());
    loop {
        let job = match job_queue.recv_timeout(MEASURE_INTERVAL) {
            Ok(StoreWork::Job(job)) => job,
            Ok(StoreWork::Seal) => return Ok(store_worker.seal()?),
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
            Err(RecvTimeoutError::Timeout) => {
                store_worker.set_disk_free(measure());
                continue;
            }
        };
        if matches!(job, Job::Switch) {
            member_dir.with(|dir| dir.use_generation(store_worker.generations().1));
        }
        store_worker.begin(job);
        let done = loop {
            let started = Instant::now();
            let progress = store_worker.step()?;
            metrics.observe_store_step(started.elapsed());
            if let Progress::Done(done) = progress {
                break done;
            }
        };
        if matches!(done, Done::Base(_)) {
            member_dir.with(|dir| dir.use_generation(store_worker.generations().0));
        }
        store_worker.set_disk_free(measure());
        let copied = store_worker.copied();
        metrics.set_defrag_progress(copied.unwrap_or_default());
        copying = copied.map(|(done, total)| {
            let begin = || long_work::Progress::new("defragmenting", Output::Log);
            let mut progress = copying.take().unwrap_or_else(begin);
            progress.show(Amount::Bytes(done, total));
            progress
        });
        if sender.send(Ok(DiskEvent::Done(done))).is_err() {
            return Ok(());
        }
    }
}
