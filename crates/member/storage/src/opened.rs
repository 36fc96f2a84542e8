//! Opens a member's directory: first the log, then the store file (*generation*) that the log
//! names.

use mvcc::base::SharedBase;
use thiserror::Error;
use wal::Recovered;

use crate::directory::Directory;
use crate::file::FileError;
use crate::journal::Journal;
use crate::log::{Log, LogError, LogOptions};
use crate::store_worker::{StoreWorker, StoreWorkerOptions};

/// The open directory of a member.
pub struct Opened<D: Directory> {
    /// The log, with a queue of batches to write.
    pub journal: Journal<D>,
    /// The worker that writes the store's files.
    pub store_worker: StoreWorker<D>,
    /// The contents of the log.
    pub recovered: Recovered,
    /// The part of the store that is on disk, if there is one yet.
    pub base: Option<SharedBase>,
}

/// The reason why a directory cannot be opened.
#[derive(Debug, Error)]
pub enum OpenError {
    /// The log cannot be opened.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The store cannot be opened.
    #[error(transparent)]
    Store(#[from] FileError),
    /// The log's record of the store is invalid.
    #[error("{0}")]
    InvalidGeneration(String),
}

impl<D> Opened<D>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    /// Opens a directory, which may be empty. `generation_of` extracts the number of the current
    /// generation from the recovered log.
    ///
    /// # Errors
    /// Fails on an I/O error, if a file is damaged, or if the log is lost.
    pub fn open<E: ToString>(
        directory: D,
        log: LogOptions,
        store_worker: StoreWorkerOptions,
        generation_of: impl FnOnce(&Recovered) -> Result<Option<u64>, E>,
    ) -> Result<Self, OpenError> {
        let (log, recovered) = Log::open_unless_lost(directory.clone(), log)?;
        let generation = generation_of(&recovered)
            .map_err(|error| OpenError::InvalidGeneration(error.to_string()))?;
        let (mut store_worker, base) = StoreWorker::open(directory, store_worker, generation)?;
        store_worker.log = Some(log.progress());
        Ok(Self { journal: Journal::new(log), store_worker, recovered, base })
    }

    /// Allocates the store's reserve for a full disk now, and not only with the first flush. If the
    /// store's file cannot double for it, the file takes a part of the space that is free. The
    /// directory must be able to open a file again at once.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn with_reserve(mut self) -> Result<Self, OpenError> {
        drop(self.base.take());
        self.base = self.store_worker.secure_reserve()?;
        Ok(self)
    }
}
