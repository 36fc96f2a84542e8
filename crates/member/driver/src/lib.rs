//! The loop of a member that has one thread: its node, with the log, the store's jobs and the
//! hashing of passwords.
//!
//! ```text
//!  Input ─► node ─► poll ─┬─► Task::Output: frames, replies and reports, for the host
//!            ▲            ├─► Task::Sync ─► sync ─────┐
//!            │            └─► Task::Work ─► step_job ─┤
//!            └──────────────── next_result ◄──────────┘
//! ```
//!
//! The driver has no clock. Its host decides when each step runs, and may stop between any two.
//! [`Driver::persist`] and [`Driver::work`] join a step with the delivery of its results. The
//! simulator takes the same steps one by one, and puts its delays and crashes between them.

mod reserve;

use std::collections::VecDeque;
use std::error::Error;

use node::{Config, Hashing, Input, Node, Output, StartError};
use storage::{
    Batch, Directory, FileError, FreeSpace, Journal, LogError, Opened, Progress, StoreWorker,
};

use self::reserve::Reserve;

/// Password hashing rounds per step. A hash takes about a thousand rounds.
const HASH_ROUNDS: u64 = 100;

/// What a host has to do next.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "it is only returned, like `Output`")]
pub enum Task {
    /// Carry out this output. It is never a batch, a job or a password.
    Output(Output),
    /// A batch is queued: call [`Driver::persist`] soon.
    Sync,
    /// A job or a password is queued: call [`Driver::work`] until that is done.
    Work,
}

/// The state of the background work after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// There is no more work, until the next [`Task::Work`].
    Done,
    /// There is more work.
    More,
    /// The job needs a file that the host has not opened yet.
    Waiting,
}

/// A node with its files. After an error of the disk, the host must drop it.
pub struct Driver<D: Directory> {
    /// The host passes its own inputs to the node directly.
    pub node: Node,
    /// The log, with the batches that wait for the next sync.
    pub journal: Journal<D>,
    /// The worker that runs the store's jobs.
    pub store_worker: StoreWorker<D>,
    /// The queue of passwords to hash.
    hashings: VecDeque<Hashing>,
    /// The number of the last batch that was queued.
    queued_batch: u64,
    /// The number of the last batch that is durable.
    synced_batch: u64,
    /// The result of the last sync or job, until the node gets it.
    result: Option<Input<'static>>,
    finished_jobs: u32,
    /// Set if the log's reserve follows the size of the requests.
    reserve: Option<Reserve>,
}

impl<D> Driver<D>
where
    D: Directory,
    D::File: Send + Sync + 'static,
{
    /// Starts a node on an open directory.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, or does not fit the directory.
    pub fn start(mut config: Config, now: u64, opened: Opened<D>) -> Result<Self, StartError> {
        let Opened { journal, store_worker, recovered, base } = opened;
        if let Some(sleep) = &mut config.hosting.sleep {
            sleep.has_copy = store_worker.copied().is_some();
        }
        let last_batch = recovered.next - 1;
        Ok(Self {
            node: Node::new(config, now, &recovered, base)?,
            journal,
            store_worker,
            hashings: VecDeque::new(),
            queued_batch: last_batch,
            synced_batch: last_batch,
            result: None,
            finished_jobs: 0,
            reserve: None,
        })
    }

    /// Polls the node. Call it until it returns `None` before waiting for more events.
    #[inline]
    pub fn poll(&mut self) -> Option<Task> {
        let output = self.node.poll()?;
        Some(self.dispatch(output))
    }

    /// Writes and syncs all queued batches with one flush, and tells the node. On a full disk the
    /// journal [needs a retry](Journal::needs_retry), and the host calls this again later.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn persist(&mut self, now: u64) -> Result<(), LogError> {
        if self.has_unsynced() || self.journal.needs_retry() {
            self.sync(now)?;
            self.deliver_results(now);
        }
        Ok(())
    }

    /// Runs one step of the store's job and one of a password, and tells the node what is done.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn work(&mut self, now: u64) -> Result<Work, FileError> {
        let job = self.step_job()?;
        self.deliver_results(now);
        Ok(if self.step_hashing(now) { Work::More } else { job })
    }

    /// Like [`Self::poll`] for a host that may block: all syncs and jobs run at once.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn poll_blocking(&mut self, now: u64) -> Result<Option<Output>, Box<dyn Error>> {
        loop {
            match self.poll() {
                Some(Task::Sync) => self.persist(now)?,
                Some(Task::Work) => while self.work(now)? != Work::Done {},
                Some(Task::Output(output)) => return Ok(Some(output)),
                None => return Ok(None),
            }
        }
    }

    /// Whether a batch is not durable yet.
    pub fn has_unsynced(&self) -> bool {
        self.queued_batch > self.synced_batch
    }

    /// Whether a job or a password is in progress.
    pub fn has_work(&self) -> bool {
        self.store_worker.is_busy() || !self.hashings.is_empty()
    }

    /// The number of jobs that have succeeded since the start. No kill undoes such a job.
    pub fn finished_jobs(&self) -> u32 {
        self.finished_jobs
    }

    /// Queues an output of the node if it is the driver's, and otherwise gives it back. A batch is
    /// written only by the sync, so that its entries go to the peers before the disk blocks.
    #[inline]
    pub fn dispatch(&mut self, output: Output) -> Task {
        match output {
            Output::Persist(batch) => {
                self.queued_batch = batch.number;
                self.journal.push(batch);
                Task::Sync
            }
            Output::Job(job) => {
                self.store_worker.begin(job);
                Task::Work
            }
            Output::Hash(hashing) => {
                self.hashings.push_back(hashing);
                Task::Work
            }
            output => Task::Output(output),
        }
    }

    /// Queues a batch and writes it ahead of its sync, as the log's thread in a server does.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn write(&mut self, batch: Batch) -> Result<(), LogError> {
        self.queued_batch = batch.number;
        self.journal.append(batch)
    }

    /// Makes all batches durable that fit on the disk, and returns the number of the last one. Take
    /// [the results](Self::next_result) before the next step.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn sync(&mut self, now: u64) -> Result<u64, LogError> {
        self.narrow_reserve(now)?;
        let number = self.journal.sync()?;
        self.synced_batch = number;
        self.result = Some(Input::Persisted { number });
        Ok(number)
    }

    /// Runs one step of the store's job. Take [the results](Self::next_result) before the next one.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn step_job(&mut self) -> Result<Work, FileError> {
        if !self.store_worker.is_busy() {
            return Ok(Work::Done);
        }
        match self.store_worker.step()? {
            Progress::Done(done) => {
                self.finished_jobs = self.finished_jobs.wrapping_add(u32::from(done.is_success()));
                self.result = Some(Input::Done(done));
                Ok(Work::Done)
            }
            Progress::More => Ok(Work::More),
            Progress::Waiting => Ok(Work::Waiting),
        }
    }

    /// Hashes some rounds of a password, and gives it to the node once it is done. Returns whether
    /// any rounds or passwords are left.
    pub fn step_hashing(&mut self, now: u64) -> bool {
        if let Some(hashing) = self.hashings.pop_front_if(|hashing| hashing.step(HASH_ROUNDS)) {
            self.node.handle(now, Input::Hashed(hashing));
        }
        !self.hashings.is_empty()
    }

    /// The next input with which the node learns of the last step. The free space after a sync
    /// comes first, because the node takes more writes once a batch is durable.
    pub fn next_result(&mut self) -> Option<Input<'static>> {
        if let Some(Input::Persisted { .. }) = self.result
            && let Some(FreeSpace { bytes, low }) = self.journal.free_space()
        {
            return Some(Input::FreeSpace { bytes, low });
        }
        self.result.take()
    }

    /// Gives the node all results of the last step.
    pub fn deliver_results(&mut self, now: u64) {
        while let Some(result) = self.next_result() {
            self.node.handle(now, result);
        }
    }

    /// Reports the free space of the log to the node, if it has changed.
    pub fn report_space(&mut self, now: u64) {
        if let Some(FreeSpace { bytes, low }) = self.journal.free_space() {
            self.node.handle(now, Input::FreeSpace { bytes, low });
        }
    }
}
