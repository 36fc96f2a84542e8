//! The *stamp* after each copy of a store file's header. It says how far the log had got when the
//! header was written, and whether the file has all changes of the log.
//!
//! ```text
//!  count of the header, 8 bytes │ log id, 8 │ durable batch, 8 │ sealed, 1 │ CRC-32C of all before
//! ```
//!
//! Earlier releases neither read nor write it. A stamp that they leave behind is still a lower
//! bound of the log, and its count shows that its seal no longer holds.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::{Backing, COPY_BYTES, STRIDE};
use crate::file::{self, File, FileError};

const CHECKSUM_AT: usize = 25;

/// The id of a log and its last durable batch, shared between the log and the store's worker.
#[derive(Clone, Debug)]
pub(crate) struct LogProgress {
    log_id: u64,
    durable: Arc<AtomicU64>,
}

impl LogProgress {
    pub(crate) fn new(log_id: u64) -> Self {
        Self { log_id, durable: Arc::default() }
    }

    pub(crate) fn set_durable(&self, batch: u64) {
        self.durable.store(batch, Ordering::Relaxed);
    }

    pub(super) fn encode(&self, count: u64, is_sealed: bool) -> Vec<u8> {
        let numbers = [count, self.log_id, self.durable.load(Ordering::Relaxed)];
        let mut bytes = numbers.map(u64::to_le_bytes).as_flattened().to_vec();
        bytes.push(is_sealed.into());
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }
}

pub(crate) struct Stamp {
    count: u64,
    pub(crate) log_id: u64,
    pub(crate) batch: u64,
    #[cfg_attr(not(feature = "std-fs"), expect(dead_code, reason = "only servers read seals"))]
    is_sealed: bool,
}

/// The newer of a file's two stamps, if it has an intact one.
pub(crate) fn newest(file: &impl File) -> Option<Stamp> {
    let read = |copy: u64| {
        let mut bytes = [0; CHECKSUM_AT + 4];
        file::read_exact(file, copy * STRIDE + COPY_BYTES as u64, &mut bytes).ok()?;
        let (fields, checksum) = bytes.split_at(CHECKSUM_AT);
        let (&[count, log_id, batch], &[sealed]) = fields.as_chunks() else { return None };
        let [count, log_id, batch] = [count, log_id, batch].map(u64::from_le_bytes);
        let is_intact = crc32c::crc32c(fields).to_le_bytes() == *checksum;
        is_intact.then_some(Stamp { count, log_id, batch, is_sealed: sealed == 1 })
    };
    match (read(0), read(1)) {
        (Some(first), Some(second)) if first.count < second.count => Some(second),
        (first, second) => first.or(second),
    }
}

/// Marks a closed file as one that has all changes of its log. That holds until it is opened again.
pub(crate) fn seal(file: impl File, log: &LogProgress) -> Result<(), FileError> {
    let backing = Backing::new(file)?;
    backing.file_state.stamp_with(log);
    backing.write_header(0, &[], true)?;
    backing.sync()
}

/// Whether nothing has opened a file since it was [sealed](seal).
#[cfg(feature = "std-fs")]
pub(crate) fn is_sealed(file: &impl File) -> bool {
    current(file).is_some_and(|stamp| stamp.is_sealed)
}

/// The last batch of the log, if a store's file is as a clean stop has left it.
#[cfg(feature = "std-fs")]
pub fn sealed_batch(file: &impl File) -> Option<u64> {
    current(file).filter(|stamp| stamp.is_sealed).map(|stamp| stamp.batch)
}

/// The stamp of a file's header; `None` if the header was last written without one.
#[cfg(feature = "std-fs")]
pub(crate) fn current(file: &impl File) -> Option<Stamp> {
    let count = super::read_header(file).ok()?.count;
    newest(file).filter(|stamp| stamp.count == count)
}
