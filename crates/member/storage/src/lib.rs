//! The file interface, the log, and the part of the store that is on disk.
//!
//! The host provides a [`Directory`] of [`File`]s: `std::fs` (feature `std-fs`), OPFS handles in a
//! browser, `node:fs`, or memory ([`MemDirectory`]). [`Log`] appends and syncs batches of records
//! there, and recovers them after a restart. [`StoreWorker`] writes the store's files.
//! [`FaultyDirectory`] wraps any directory and injects disk faults.
//!
//! All calls are synchronous. The crate uses no clock, and no threads outside of `std-fs`.

mod backing;
mod convert;
mod directory;
mod faulty;
mod file;
mod generation;
mod journal;
mod log;
mod lost_log;
mod memory;
mod opened;
#[cfg(feature = "std-fs")]
mod paced;
mod restore;
mod row_finder;
#[cfg(feature = "std-fs")]
pub mod std_fs;
#[cfg(feature = "std-fs")]
mod store_copy;
mod store_worker;
mod tables;
#[cfg(feature = "testing")]
pub mod testing;

pub use backing::regions::{
    SHORT_STEP_BYTES, STEP_BYTES, STEPPED_ROW_BYTES, STEPPED_SUMMARY_BYTES,
};
#[cfg(feature = "std-fs")]
pub use backing::stamp::sealed_batch;
pub use convert::convert_summary;
pub use directory::Directory;
pub use faulty::{Fault, Faults, Faulty, FaultyDirectory};
pub use file::{File, FileError, FileErrorKind, ForkJoin};
pub use generation::ReserveSize;
pub use journal::{FreeSpace, Journal};
pub use log::{FIRST_FILE, Log, LogError, LogOptions, LogUsage};
pub use lost_log::{IMPORTS_MARKED_FILE, IN_USE_FILE};
pub use memory::{Crash, MemDirectory, MemFile};
pub use mvcc::base::SharedBase;
pub use mvcc::history::rows_of;
pub use mvcc::job::{Done, Job};
pub use opened::{OpenError, Opened};
pub use restore::{RESTORED_FILE, Restore, RestoreError, RowsChecksum, begin_log};
pub use store_worker::{Progress, StoreWorker, StoreWorkerOptions, store_file};
pub use wal::{Batch, Record, Recovered};
#[cfg(feature = "std-fs")]
pub use {
    log::read_log,
    paced::{Paced, WriteSet},
    store_copy::{StoreCopy, is_superseded},
};

/// Whether this build is for a native host. A wasm module leaves out the code that only makes large
/// stores faster or smaller, because every visitor of the page loads the module.
const IS_NATIVE: bool = cfg!(feature = "std-fs");
