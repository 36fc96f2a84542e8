//! The write-ahead log with a queue in front of it. Batches (records that are written as one unit)
//! wait in the queue for the next sync, or until the disk has space.

use std::collections::VecDeque;

use wal::Batch;

use crate::directory::Directory;
use crate::log::{Log, LogError};

/// A log and a queue of unwritten batches. Queueing is safe because raft sends no message that
/// depends on a batch until the batch is synced.
#[derive(Debug)]
pub struct Journal<D: Directory> {
    log: Log<D>,
    pending: VecDeque<Batch>,
    /// The last value that [`Self::free_space`] returned.
    reported: FreeSpace,
}

/// The free space of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FreeSpace {
    /// The number of bytes that are guaranteed to fit.
    pub bytes: u64,
    /// Whether only the reserve is left: the space that the log keeps for when the disk is full.
    pub low: bool,
}

/// The free space while the whole reserve is available.
const UNLIMITED: FreeSpace = FreeSpace { bytes: u64::MAX, low: false };

impl<D: Directory> Journal<D> {
    /// A journal for an open log.
    #[must_use]
    pub fn new(log: Log<D>) -> Self {
        Self { log, pending: VecDeque::new(), reported: UNLIMITED }
    }

    /// Adds a batch. It is written now, or once the disk has space.
    ///
    /// # Errors
    /// Fails on an I/O error, which stops the log, or if the batch is invalid.
    pub fn append(&mut self, batch: Batch) -> Result<(), LogError> {
        self.push(batch);
        self.write()
    }

    /// Queues a batch for the next [`Self::sync`]. A single-threaded caller uses this to send the
    /// same entries to its peers before it blocks on the write.
    pub fn push(&mut self, batch: Batch) {
        self.pending.push_back(batch);
    }

    fn write(&mut self) -> Result<(), LogError> {
        while let Some(batch) = self.pending.front() {
            match self.log.append(batch) {
                Ok(()) => drop(self.pending.pop_front()),
                Err(LogError::NoSpace(_)) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Writes all batches that fit on the disk, makes them durable, and returns the number of the
    /// last durable batch.
    ///
    /// # Errors
    /// Fails on an I/O error, which stops the log, or if a batch is invalid.
    pub fn sync(&mut self) -> Result<u64, LogError> {
        self.write()?;
        self.log.check_free_space()?;
        self.log.sync()
    }

    /// Whether the disk is low on space, so that the caller must retry [`Self::sync`] periodically
    /// even without new batches. Otherwise a member that stopped appending for lack of space would
    /// never learn that space is available again.
    #[must_use]
    pub fn needs_retry(&self) -> bool {
        !self.pending.is_empty() || self.log.is_low()
    }

    /// Changes the log's reserve by `bytes`. [`Self::free_space`] tells whether the disk has it.
    ///
    /// # Errors
    /// Fails on an I/O error, which stops the log, or if a queued batch is invalid.
    pub fn resize_reserve(&mut self, bytes: i64) -> Result<(), LogError> {
        self.write()?;
        self.log.resize_reserve(bytes)
    }

    /// The free space of the log, if it has changed since the last call.
    pub fn free_space(&mut self) -> Option<FreeSpace> {
        let free_space = match (self.pending.is_empty(), self.log.is_low()) {
            (false, _) => FreeSpace { bytes: 0, low: true },
            (true, true) => FreeSpace { bytes: self.log.free_space(), low: true },
            (true, false) => UNLIMITED,
        };
        let changed = free_space != self.reported;
        self.reported = free_space;
        changed.then_some(free_space)
    }

    /// The log.
    #[must_use]
    pub fn log(&self) -> &Log<D> {
        &self.log
    }
}
