//! Runs the jobs that change a store on disk, such as flushing a *layer* (changes frozen in
//! memory), in small steps: see [`mvcc::job`]. A *generation* is one store file, a *base* is a
//! reader of it, and its *summary* records its revisions and size.
//!
//! ```text
//!  DIR/store-00000003     the current generation
//!  DIR/store-00000004     the next generation, while it is being filled
//!  DIR/reserve            zeros, released on a full disk so that a flush can still succeed. Once
//!                         the current generation is large, the reserve moves into its file
//! ```
//!
//! A native server runs the worker in a thread of its own, with large steps. A single-threaded
//! host, such as a browser, runs a small step whenever it is idle.

mod checkpoint;
mod reserve;
mod sweep;

use mvcc::Revision;
use mvcc::base::{SharedBase, Summary};
use mvcc::base_writer::{self, Flush, FrozenLayer};
use mvcc::job::{Done, Job, Source};
use mvcc::piece::{self, Rows};

pub(crate) use self::reserve::RESERVE;
use self::reserve::Reserve;
use crate::backing::regions::{STEPPED_SUMMARY_BYTES, scaled};
use crate::backing::stamp::{self, LogProgress};
use crate::directory::{Directory, name_of, numbered};
use crate::file::{File, FileError, FileErrorKind};
use crate::generation::{Change, Generation, ReserveSize};

/// The files of generations are `store-00000001` and so on.
pub(crate) const KIND: &str = "store";

/// The name of a generation's file.
#[must_use]
pub fn store_file(generation: u64) -> String {
    name_of(KIND, generation)
}

/// A flush's transaction may be this many times larger than that of other jobs. Most layers then
/// fit in one transaction, which is fastest. Very large layers are still split, because redb writes
/// a whole transaction in its commit, which is a single step.
const FLUSH_FACTOR: usize = 4;

/// The options of a [`StoreWorker`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreWorkerOptions {
    /// The size of redb's page cache for each generation.
    pub cache_bytes: usize,
    /// The number of rows or versions that one step reads or writes.
    pub step_rows: usize,
    /// The number of steps in one transaction of a job.
    pub job_steps: usize,
    /// The size of the *reserve*: disk space that is allocated in advance, and released for the
    /// first job that finds the disk full. It must hold the unflushed changes, and the deletions
    /// and compactions that free space.
    pub reserve: ReserveSize,
    /// Whether a copy of the current generation goes on after a restart, for a sync in each job.
    /// If [`StoreWorker::copied`] finds one at the start, no purge may run before it ends.
    pub resumes_copy: bool,
    /// Whether a large purge [sweeps](mvcc::sweep) the tables while the disk has room. A sweep is
    /// one long step, so only a store with a thread of its own can afford it.
    pub sweeps: bool,
}

/// The state of a job after a step.
#[derive(Debug)]
pub enum Progress {
    /// The job is done.
    Done(Done),
    /// The job needs another step.
    More,
    /// The job needs a file that the host has not opened yet.
    Waiting,
}

/// Holds the generations of a store, and runs one job at a time.
pub struct StoreWorker<D: Directory> {
    directory: D,
    options: StoreWorkerOptions,
    current: Option<Store>,
    next: Option<Next>,
    work: Option<Work>,
    /// The progress of a flush that has committed some of its transactions. After a full disk, a
    /// retry of the flush resumes from here.
    partial_flush: Option<Flush>,
    reserve: Reserve<D::File>,
    /// Whether redb needs an empty commit after a full disk, to free the pages that the released
    /// reserve or a dropped reader held.
    needs_empty_commit: bool,
    /// The size of the [regions](crate::backing::regions) of new generations, if they are small.
    step: Option<u64>,
    /// The compact revision whose purge goes on row by row, because sweeps do not pay off or fit.
    unswept_target: Option<i64>,
    /// The free bytes of the disk, if the host measures them.
    disk_free: Option<u64>,
    /// The log whose progress the generations record.
    pub(crate) log: Option<LogProgress>,
}

struct Store {
    number: u64,
    generation: Generation,
    summary: Summary,
}

/// The next generation, while it is being filled.
struct Next {
    /// Between the pieces of a snapshot: the open transaction. It is dropped before its generation.
    change: Option<Change>,
    /// The bytes of a snapshot's rows at the last commit.
    committed_bytes: u64,
    store: Store,
    /// If it is a copy of the current generation: the source, and the next revision to copy.
    copy: Option<(SharedBase, Option<Revision>)>,
}

impl Next {
    fn new(store: Store, copy: Option<(SharedBase, Option<Revision>)>) -> Self {
        Self { change: None, committed_bytes: 0, store, copy }
    }

    fn change(&mut self) -> Outcome<Change> {
        self.change.take().map_or_else(|| self.store.generation.change(), Ok)
    }
}

enum Work {
    Job(Job),
    /// A layer is flushed to the current generation, then to the next one if that is a copy.
    Flush {
        flush: Flush,
        change: Change,
        to_next: bool,
    },
    Purge {
        summary: Summary,
        change: Change,
        steps: usize,
    },
    Fill {
        rows: Rows,
        change: Change,
    },
    Copy {
        change: Change,
        steps: usize,
    },
}

impl Work {
    fn fills_next(&self) -> bool {
        match self {
            Self::Job(job) => {
                matches!(job, Job::Begin { .. } | Job::Fill(_) | Job::Copy | Job::Finish { .. })
            }
            Self::Fill { .. } | Self::Copy { .. } => true,
            Self::Flush { .. } | Self::Purge { .. } => false,
        }
    }
}

type Outcome<T> = Result<T, FileError>;

impl<D> StoreWorker<D>
where
    D: Directory,
    D::File: Send + Sync + 'static,
{
    /// Opens the current generation, if the log names one, and a copy that is to be resumed.
    /// Removes all others.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the generation's file is missing or damaged.
    pub fn open(
        directory: D,
        options: StoreWorkerOptions,
        current: Option<u64>,
    ) -> Outcome<(Self, Option<SharedBase>)> {
        let numbers = numbered(&directory, KIND)?;
        let mut store_worker = Self {
            directory,
            options,
            current: None,
            next: None,
            work: None,
            partial_flush: None,
            reserve: Reserve::new(),
            needs_empty_commit: false,
            step: None,
            unswept_target: None,
            disk_free: None,
            log: None,
        };
        let mut base = None;
        if let Some(number) = current {
            let name = name_of(KIND, number);
            if !numbers.contains(&number) {
                return Err(FileError::other(format!(
                    "the log names {name} as the store's file, and it is missing. Restore the \
                     file, or replace this member"
                )));
            }
            let file = store_worker.directory.open(&name)?;
            let file = file.ok_or_else(|| {
                FileError::other(format!("{name}: the host has not opened this file"))
            })?;
            let generation = Generation::open(file, options.cache_bytes, options.reserve)?;
            let found = generation.base()?.ok_or_else(|| {
                FileError::other(format!(
                    "{name} is empty or incomplete. Restore the file, or replace this member"
                ))
            })?;
            let summary = found.summary().clone();
            store_worker.current = Some(Store { number, generation, summary });
            base = Some(found);
            if options.resumes_copy && numbers.contains(&(number + 1)) {
                store_worker.next = store_worker.open_copy(number + 1);
            }
        }
        // A crash leaves at most the next generation behind. The first snapshot becomes the second.
        if let Some(&later) = numbers.last().filter(|last| **last > current.unwrap_or(1) + 1) {
            return Err(FileError::other(format!(
                "the files log-* are older than {}. Nothing was removed. Put back the files of the \
                 member's last run, or replace this member",
                name_of(KIND, later)
            )));
        }
        let kept = [current, store_worker.next.as_ref().map(|next| next.store.number)];
        for number in numbers.into_iter().filter(|number| !kept.contains(&Some(*number))) {
            // A crash left this generation behind, either incomplete or obsolete.
            store_worker.directory.remove(&name_of(KIND, number))?;
        }
        Ok((store_worker, base))
    }

    /// Lets the files of new generations grow by `step` bytes at a time, instead of doubling:
    /// [`STEP_BYTES`](crate::STEP_BYTES) or [`SHORT_STEP_BYTES`](crate::SHORT_STEP_BYTES).
    pub fn grow_in_steps(&mut self, step: u64) {
        self.step = Some(step);
    }

    /// Begins a job. The previous job must be done.
    pub fn begin(&mut self, job: Job) {
        debug_assert!(self.work.is_none(), "one job at a time");
        self.reserve.has_progressed = false;
        self.work = Some(Work::Job(job));
    }

    /// Whether a job is in progress.
    pub fn is_busy(&self) -> bool {
        self.work.is_some()
    }

    /// The numbers of the current generation and of the next one.
    pub fn generations(&self) -> (Option<u64>, Option<u64>) {
        let next = self.next.as_ref().map(|next| next.store.number);
        (self.current.as_ref().map(|store| store.number), next)
    }

    /// Closes the current generation, and marks its file as one that has all changes of the log.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the generation still has a reader.
    pub fn seal(mut self) -> Outcome<()> {
        (self.work, self.next) = (None, None);
        let Some((store, log)) = self.current.take().zip(self.log.take()) else { return Ok(()) };
        store.generation.close()?;
        let file = self.directory.reopen(&name_of(KIND, store.number))?;
        file.map_or(Ok(()), |file| stamp::seal(file, &log))
    }

    /// While the current generation is being copied: the bytes of rows in the copy, and in all.
    pub fn copied(&self) -> Option<(u64, u64)> {
        let copy = self.next.as_ref().filter(|next| next.copy.is_some())?;
        Some((copy.store.summary.bytes, self.current.as_ref()?.summary.bytes))
    }

    /// Runs one step of the job.
    ///
    /// # Errors
    /// Fails on an I/O error. The contents of the disk are then unknown, and the member must stop.
    pub fn step(&mut self) -> Outcome<Progress> {
        let Some(work) = self.work.take() else { return Ok(Progress::Waiting) };
        // Stamp only with a job, when the node has accepted that the log and the store fit.
        if let Some(log) = &self.log {
            let stores = self.current.iter().chain(self.next.iter().map(|next| &next.store));
            stores.for_each(|store| store.generation.stamp_with(log));
        }
        let fills_next = work.fills_next();
        let layer = match &work {
            Work::Flush { flush, .. } => Some(flush.layer().clone()),
            _ => None,
        };
        let stepped = match work {
            Work::Job(job) => self.start(job),
            Work::Flush { flush, change, to_next } => self.flush_some(flush, change, to_next),
            Work::Purge { summary, change, steps } => self.purge_some(summary, change, steps),
            Work::Fill { rows, change } => self.fill_some(rows, change),
            Work::Copy { change, steps } => self.copy_some(change, steps),
        };
        match stepped {
            Err(error) if error.kind == FileErrorKind::NoSpace => {
                self.work = None;
                if self.target(fills_next).is_ok_and(|store| store.generation.is_outgrown()) {
                    return self.leave_small_regions(fills_next, layer);
                }
                // Keep the reserve if the job wrote the next generation: removing that frees space.
                let base = if fills_next { None } else { self.release_reserve()? };
                if let Some(next) = self.next.take_if(|_| fills_next) {
                    // Remove it, because after the rollback its rows no longer match its summary.
                    self.remove(Some(next.store))?;
                }
                Ok(Progress::Done(Done::NoSpace { why: error.text, base }))
            }
            stepped => stepped,
        }
    }

    /// Handles a value that is too large for its generation. One that has no readers begins anew.
    /// For any other, the node asks for a copy.
    fn leave_small_regions(
        &mut self,
        is_next: bool,
        layer: Option<FrozenLayer>,
    ) -> Outcome<Progress> {
        self.step = None;
        let why = "a very large value needs a new file".to_owned();
        if is_next {
            let next = self.next()?;
            let (generation, is_copy) = (next.store.number, next.copy.is_some());
            let refused = self.refuse(why)?;
            if !is_copy {
                return Ok(refused);
            }
            return match self.start_next(generation, Source::Local) {
                Err(error) if error.kind != FileErrorKind::NoSpace => Err(error),
                // Without a next generation, the next job reports the lack of space.
                _ => Ok(Progress::Done(Done::Copied { all: false })),
            };
        }
        let current = self.current()?;
        let (generation, is_new) = (current.number, current.generation.base()?.is_none());
        let Some(layer) = layer.filter(|_| is_new) else {
            return Ok(Progress::Done(Done::NoSpace { why, base: None }));
        };
        (self.current, self.partial_flush) = (None, None);
        Ok(self.continue_with(Work::Job(Job::Flush { generation, layer })))
    }

    fn start(&mut self, job: Job) -> Outcome<Progress> {
        match job {
            Job::Flush { generation, layer } => {
                if self.current.is_none() {
                    let retry = Job::Flush { generation, layer: layer.clone() };
                    let Some(store) = self.create_generation(generation)? else {
                        return Ok(self.wait(retry));
                    };
                    self.current = Some(store);
                }
                self.free_unused_pages()?;
                self.reserve_ahead(&layer)?;
                let flush = self
                    .partial_flush
                    .clone()
                    .filter(|flush| flush.layer().shares_changes_with(&layer));
                self.flush_layer(flush.unwrap_or_else(|| Flush::new(layer)), false)
            }
            Job::Purge => {
                self.free_unused_pages()?;
                self.confine_change()?;
                if !self.current()?.summary.needs_purge() || self.try_sweep()? {
                    return self.done_with_base();
                }
                let store = self.current()?;
                let (summary, change) = (store.summary.clone(), store.generation.change()?);
                Ok(self.continue_with(Work::Purge { summary, change, steps: 0 }))
            }
            Job::Begin { generation, from } => self.start_next(generation, from),
            Job::Fill(piece) => {
                let next = self.next()?;
                let rows = match piece::decode_piece(&piece) {
                    Ok(rows) => rows,
                    Err(damage) => return self.refuse(damage.0),
                };
                let change = next.change()?;
                Ok(self.continue_with(Work::Fill { rows, change }))
            }
            Job::Copy => {
                if self.options.resumes_copy {
                    self.renew_source()?;
                }
                let change = self.next()?.store.generation.change()?;
                Ok(self.continue_with(Work::Copy { change, steps: 0 }))
            }
            Job::Finish { summary } => self.finish(summary),
            Job::Switch => {
                let next = self.next.take().ok_or_else(no_next)?;
                let old = self.current.replace(next.store);
                // Restart any partial flush: its rows were written only to the old generation.
                self.partial_flush = None;
                let removed = self.remove(old)?;
                self.reserve.forget_file();
                self.refill_reserve()?;
                Ok(removed)
            }
            Job::Abandon => {
                let next = self.next.take();
                self.remove(next.map(|next| next.store))
            }
        }
    }

    /// After a full disk, makes redb free the unused pages of the current generation.
    fn free_unused_pages(&mut self) -> Outcome<()> {
        if self.needs_empty_commit {
            self.confine_change()?;
            self.current()?.generation.free_unused_pages()?;
            self.needs_empty_commit = false;
        }
        Ok(())
    }

    fn start_next(&mut self, generation: u64, from: Source) -> Outcome<Progress> {
        // The summary is written last, when it is too late for a copy to begin anew.
        let bytes = || self.current.as_ref().map_or(0, |store| store.summary.write().len());
        self.step = self.step.filter(|step| bytes() <= scaled(STEPPED_SUMMARY_BYTES, *step) / 2);
        let Some(store) = self.create_generation(generation)? else {
            return Ok(self.wait(Job::Begin { generation, from }));
        };
        let copy = match from {
            Source::Peer => None,
            Source::Local => {
                let base = self.current()?.generation.base()?;
                base.map(|base| (base, Some(Revision::first(0))))
            }
        };
        self.next = Some(Next::new(store, copy));
        Ok(Progress::Done(Done::Ready))
    }

    /// Creates a generation, if the host has opened its file.
    fn create_generation(&self, number: u64) -> Outcome<Option<Store>> {
        let name = name_of(KIND, number);
        let Some(file) = self.directory.open(&name)? else { return Ok(None) };
        file.set_len(0)?;
        let StoreWorkerOptions { cache_bytes, reserve, .. } = self.options;
        match Generation::open_with(file, cache_bytes, reserve, self.step) {
            Ok(generation) => Ok(Some(Store { number, generation, summary: Summary::empty() })),
            Err(error) => {
                self.directory.remove(&name)?;
                Err(error)
            }
        }
    }

    fn flush_layer(&mut self, flush: Flush, to_next: bool) -> Outcome<Progress> {
        if !to_next {
            self.confine_change()?;
        }
        let store = self.target(to_next)?;
        let change = store.generation.change()?;
        Ok(self.continue_with(Work::Flush { flush, change, to_next }))
    }

    fn flush_some(
        &mut self,
        mut flush: Flush,
        mut change: Change,
        to_next: bool,
    ) -> Outcome<Progress> {
        let erases = flush.layer().erases();
        // Smaller steps would not make the transactions of an erasure smaller.
        let rows = if erases { self.options.step_rows } else { self.step_rows() };
        let done = flush.is_done();
        if !done && (erases || change.changes() < FLUSH_FACTOR * self.options.job_steps * rows) {
            let was_indivisible = flush.is_indivisible();
            let written = change.writer(|writer| flush.step(writer, rows));
            if to_next && written.is_err() {
                return self.copy_failed(written);
            }
            written?;
            // The rows of failed flushes go by a commit of their own, so a retry has their pages.
            if flush.is_indivisible() == was_indivisible || change.changes() == 0 {
                return Ok(self.continue_with(Work::Flush { flush, change, to_next }));
            }
        }
        // An erasure frees pages as a purge does, so it may take the last ones too.
        let takes_all = erases && self.reserve.is_exhausted();
        let store = self.target(to_next)?;
        let summary = flush.summary(&store.summary);
        // Store the summary only with a layer's last transaction, so that readers never see a
        // half-flushed layer. A copy gets its summary in `finish`.
        let is_last = done && !to_next;
        change.set_flushed(flush.layer());
        let last_summary = Some(&summary).filter(|_| is_last);
        let committed = match takes_all && !(done && flush.layer().has_values()) {
            true => change.commit_leaving(0, last_summary, is_last),
            false => change.commit(last_summary, is_last),
        };
        if to_next && committed.is_err() {
            return self.copy_failed(committed);
        }
        committed?;
        if !done {
            self.reserve.has_progressed = true;
            self.partial_flush = Some(flush.clone()).filter(|_| !to_next);
            return self.flush_layer(flush, to_next);
        }
        store.summary = summary;
        self.partial_flush = None;
        let is_copied = self.next.as_ref().is_some_and(|next| next.copy.is_some());
        match to_next || !is_copied || self.options.resumes_copy {
            true => self.done_with_base(),
            false => self.flush_layer(Flush::new(flush.layer().clone()), true),
        }
    }

    /// Handles a failed write to the copy, after the layer was flushed to the current generation.
    /// If the disk is full, only the copy is removed.
    fn copy_failed(&mut self, failed: Outcome<()>) -> Outcome<Progress> {
        match failed {
            Err(error) if error.kind == FileErrorKind::NoSpace => {
                let next = self.next.take();
                self.remove(next.map(|next| next.store))?;
                self.done_with_base()
            }
            Err(error) => Err(error),
            Ok(()) => self.done_with_base(),
        }
    }

    fn purge_some(
        &mut self,
        mut summary: Summary,
        mut change: Change,
        steps: usize,
    ) -> Outcome<Progress> {
        if steps < self.options.job_steps && summary.needs_purge() {
            let rows = self.step_rows();
            change.writer(|writer| base_writer::purge(writer, &mut summary, rows))?;
            return Ok(self.continue_with(Work::Purge { summary, change, steps: steps + 1 }));
        }
        match self.reserve.is_exhausted() {
            // Only a purge frees pages, so it may take the last ones.
            true => change.commit_leaving(0, Some(&summary), true)?,
            false => change.commit(Some(&summary), true)?,
        }
        self.current()?.summary = summary;
        let done = self.done_with_base();
        // The freed pages are usable only in a later job, when the older reader is gone.
        self.reserve.record_purge();
        done
    }

    fn fill_some(&mut self, mut rows: Rows, mut change: Change) -> Outcome<Progress> {
        let StoreWorkerOptions { step_rows: count, cache_bytes, .. } = self.options;
        let next = self.next()?;
        let summary = &mut next.store.summary;
        if rows.len() > 0 {
            let slice: Vec<_> = rows.by_ref().take(count).collect();
            change.writer(|writer| base_writer::fill(writer, summary, slice))?;
            return Ok(self.continue_with(Work::Fill { rows, change }));
        }
        // Commit only occasionally. A crash loses nothing, because the leader keeps its log until
        // it has sent the whole snapshot.
        if change.is_full(summary.bytes - next.committed_bytes, cache_bytes) {
            next.committed_bytes = summary.bytes;
            change.commit(None, true)?;
        } else {
            next.change = Some(change);
        }
        Ok(Progress::Done(Done::Ready))
    }

    fn copy_some(&mut self, mut change: Change, steps: usize) -> Outcome<Progress> {
        let Self { options, next, .. } = self;
        let next = next.as_mut().ok_or_else(no_next)?;
        let Some((source, cursor)) = &mut next.copy else { return Err(no_next()) };
        if let Some(from) = cursor.filter(|_| steps < options.job_steps) {
            let slice = piece::read_rows(&**source, from, options.step_rows);
            let (rows, rest) = slice.map_err(|damage| FileError::other(damage.0))?;
            *cursor = rest;
            let summary = &mut next.store.summary;
            change.writer(|writer| base_writer::fill(writer, summary, rows))?;
            return Ok(self.continue_with(Work::Copy { change, steps: steps + 1 }));
        }
        let all = cursor.is_none();
        if options.resumes_copy {
            let rest = cursor.unwrap_or(Revision::first(source.summary().revision + 1));
            checkpoint::save(&mut change, rest, next.store.summary.bytes)?;
        }
        change.commit(None, options.resumes_copy)?;
        Ok(Progress::Done(Done::Copied { all }))
    }

    fn finish(&mut self, summary: Option<Summary>) -> Outcome<Progress> {
        let summary = match summary {
            Some(summary) => summary,
            None => self.current()?.summary.clone(),
        };
        let next = self.next()?;
        let (found, expected) = (next.store.summary.bytes, summary.bytes);
        if found != expected {
            return self.refuse(format!("it has {found} bytes of rows instead of {expected}"));
        }
        next.copy = None;
        next.change()?.commit(Some(&summary), true)?;
        next.store.summary = summary;
        let base = self.next()?.store.generation.base()?;
        Ok(Progress::Done(Done::Finished(base.ok_or_else(no_next)?)))
    }

    /// Removes the next generation, because the rows for it are invalid.
    fn refuse(&mut self, reason: String) -> Outcome<Progress> {
        let next = self.next.take();
        self.remove(next.map(|next| next.store))?;
        Ok(Progress::Done(Done::Refused(reason)))
    }

    fn remove(&mut self, store: Option<Store>) -> Outcome<Progress> {
        if let Some(Store { number, generation, .. }) = store {
            drop(generation);
            self.directory.remove(&name_of(KIND, number))?;
        }
        Ok(Progress::Done(Done::Settled))
    }

    fn continue_with(&mut self, work: Work) -> Progress {
        self.work = Some(work);
        Progress::More
    }

    fn wait(&mut self, job: Job) -> Progress {
        self.work = Some(Work::Job(job));
        Progress::Waiting
    }

    fn done_with_base(&mut self) -> Outcome<Progress> {
        self.reserve.failures = 0;
        self.refill_reserve()?;
        let base = self.current()?.generation.base()?;
        let base = base.ok_or_else(|| FileError::other("the store's file lost its summary"))?;
        // The summary is the same, but this one shares its memory with the base.
        self.current()?.summary = base.summary().clone();
        Ok(Progress::Done(Done::Base(base)))
    }

    fn current(&mut self) -> Outcome<&mut Store> {
        self.current.as_mut().ok_or_else(|| FileError::other("there is no current generation"))
    }

    fn next(&mut self) -> Outcome<&mut Next> {
        self.next.as_mut().ok_or_else(no_next)
    }

    fn target(&mut self, next: bool) -> Outcome<&mut Store> {
        match next {
            true => Ok(&mut self.next()?.store),
            false => self.current(),
        }
    }
}

/// The error for a missing next generation. The only possible reason is that it was removed because
/// the disk was full.
fn no_next() -> FileError {
    FileError::no_space("the next generation was removed because the disk was full")
}
