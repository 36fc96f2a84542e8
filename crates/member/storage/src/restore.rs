//! Writes a history into a new directory, part by part: first the store, then the log.
//!
//! ```text
//!  rows, rows, … ──► Restore ──► store-00000001, and a digest ──► begin_log ──► log-00000001
//! ```
//!
//! Only the log names the store, so after a crash at any earlier point the directory is still new.
//! The log must be opened before the store is written: without its header, a start after such a
//! crash takes the log for lost.

use bytes::Bytes;
use mvcc::base::Summary;
use mvcc::base_writer;
use mvcc::history::{self, decode_row_key};
use mvcc::{LeaseList, Revision};
use thiserror::Error;
use wal::{Batch, Record, Recovered};

use crate::IS_NATIVE;
use crate::directory::Directory;
use crate::file::{File, FileError, FileErrorKind};
use crate::generation::{Change, Generation, Run};
use crate::journal::Journal;
use crate::log::{Log, LogError};

/// The file of the first generation, which a restore writes.
pub const RESTORED_FILE: &str = "store-00000001";

/// The size at which a new log batch begins. It is low enough that one more record cannot take a
/// batch over the log's size limit.
const BATCH_BYTES: usize = 1024 * 1024;

/// A native transaction is sized for this fraction of the cache, so that its pages stay in the half
/// that redb keeps for changes. redb reads an evicted page again in the commit.
const TRANSACTION_DIVISOR: usize = 6;
/// The versions that are added to the index between two checks of the transaction's size.
const INDEXED_VERSIONS: usize = 4096;

/// The reason why a backup was not restored.
#[derive(Debug, Error)]
pub enum RestoreError {
    /// The log's file failed.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The store's file failed.
    #[error(transparent)]
    Store(FileError),
    /// The backup is not valid.
    #[error("{0}")]
    Invalid(String),
    /// The host opens files asynchronously, and has not opened the store's file yet.
    #[error("the store's file is not open yet")]
    NotOpen,
    /// The backup does not fit on the disk.
    #[error("the disk is full")]
    NoSpace,
}

impl From<FileError> for RestoreError {
    fn from(error: FileError) -> Self {
        match error.kind {
            FileErrorKind::NoSpace => Self::NoSpace,
            FileErrorKind::Locked | FileErrorKind::Other => Self::Store(error),
        }
    }
}

/// A store that is being restored. After an error it must be dropped.
pub struct Restore {
    /// The open transaction. It is the first field, so that it is dropped before its generation.
    change: Option<Change>,
    generation: Generation,
    cache_bytes: usize,
    /// The bytes of rows at the last commit.
    committed_bytes: u64,
    summary: Summary,
    run: Run,
    last: Revision,
    checksum: RowsChecksum,
}

/// The CRC-32C of the rows of a backup.
#[derive(Clone, Copy, Debug, Default)]
pub struct RowsChecksum(u32);

impl RowsChecksum {
    /// Adds the next row.
    pub fn add(&mut self, key: &[u8], value: &[u8]) {
        self.0 = crc32c::crc32c_append(crc32c::crc32c_append(self.0, key), value);
    }

    /// Whether [`Restore::finish`] of this or an earlier release returns `digest` for these rows
    /// and this compact revision.
    #[must_use]
    pub fn matches(self, digest: u64, compact_revision: i64) -> bool {
        [self, self.bumped(compact_revision)].iter().any(|own| u64::from(own.0) == digest >> 32)
    }

    /// The digest of rows with this checksum and this size. Tokens of clusters contain it, so its
    /// layout cannot change.
    fn digest(self, bytes: u64) -> u64 {
        u64::from(self.0) << 32 | bytes & u64::from(u32::MAX)
    }

    fn bumped(mut self, revision: i64) -> Self {
        self.add(&revision.to_be_bytes(), &[]);
        self
    }
}

impl Restore {
    /// Creates [`RESTORED_FILE`], or empties it. No log may name that file.
    ///
    /// # Errors
    /// Fails on an I/O error or a full disk.
    pub fn begin<D>(directory: &D, cache_bytes: usize) -> Result<Self, RestoreError>
    where
        D: Directory,
        D::File: Send + Sync + 'static,
    {
        let file = directory.open(RESTORED_FILE)?.ok_or(RestoreError::NotOpen)?;
        Self::begin_in(file, cache_bytes)
    }

    /// Like [`Self::begin`], with the file open already.
    ///
    /// # Errors
    /// Fails on an I/O error or a full disk.
    pub fn begin_in<F>(file: F, cache_bytes: usize) -> Result<Self, RestoreError>
    where
        F: File + Send + Sync + 'static,
    {
        Self::begin_with(file, cache_bytes, None)
    }

    /// Like [`Self::begin_in`]. With a `step`, the file does not grow by doubling. The store must
    /// then [move](Self::move_to) before a row exceeds [`crate::STEPPED_ROW_BYTES`], or its leases
    /// and its state exceed [`crate::STEPPED_SUMMARY_BYTES`].
    ///
    /// # Errors
    /// Fails on an I/O error or a full disk.
    pub fn begin_with<F>(
        file: F,
        cache_bytes: usize,
        step: Option<u64>,
    ) -> Result<Self, RestoreError>
    where
        F: File + Send + Sync + 'static,
    {
        file.set_len(0)?;
        Ok(Self {
            change: None,
            generation: Generation::open_with(file, cache_bytes, crate::ReserveSize::NONE, step)?,
            cache_bytes,
            committed_bytes: 0,
            summary: Summary::empty(),
            run: Run::default(),
            last: Revision::default(),
            checksum: RowsChecksum::default(),
        })
    }

    /// Adds the next rows: their keys and values as etcd stores them.
    ///
    /// # Errors
    /// Fails on an I/O error, a full disk, or a row that is invalid or out of order.
    pub fn add(
        &mut self,
        rows: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> Result<(), RestoreError> {
        let mut decoded = Vec::new();
        for (key, value) in rows {
            let at = decode_row_key(&key).map_err(|damage| RestoreError::Invalid(damage.0))?;
            if at <= self.last {
                let main = at.main;
                return Err(RestoreError::Invalid(format!("revision {main} is out of order")));
            }
            self.last = at;
            self.checksum.add(&key, &value);
            decoded.push((at, value));
        }
        self.load(decoded)
    }

    /// The revision of the last row, or 0.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.last.main
    }

    /// Raises the store's revision after its last row. Its history stays readable.
    pub fn skip_to(&mut self, revision: i64) {
        self.last.main = self.last.main.max(revision);
    }

    /// Copies the rows so far to a store that has just begun, which goes on in place of this one.
    ///
    /// # Errors
    /// Fails on an I/O error or a full disk.
    pub fn move_to(mut self, new: &mut Self) -> Result<(), RestoreError> {
        let summary = history::summary(self.last.main, 0, LeaseList::default());
        self.change()?.commit(Some(&summary), true)?;
        let base = self.generation.base()?.expect("the summary was just written");
        for row in base.rows(Revision::default()) {
            new.load(vec![row.map_err(|damage| FileError::other(damage.0))?])?;
        }
        (new.last, new.checksum) = (self.last, self.checksum);
        Ok(())
    }

    fn load(&mut self, decoded: Vec<(Revision, Bytes)>) -> Result<(), RestoreError> {
        let mut change = self.change()?;
        change.writer(|writer| match IS_NATIVE {
            true => writer.load_rows(&mut self.summary, decoded, &mut self.run),
            false => base_writer::fill(writer, &mut self.summary, decoded),
        })?;
        self.commit_if_full(change)?;
        if IS_NATIVE && self.run.bytes >= self.cache_bytes / 2 {
            self.index_run()?;
        }
        Ok(())
    }

    /// Adds the versions of the run to the index.
    fn index_run(&mut self) -> Result<(), FileError> {
        for entries in std::mem::take(&mut self.run).into_sorted().chunks(INDEXED_VERSIONS) {
            let mut change = self.change()?;
            change.writer(|writer| writer.load_versions(entries))?;
            self.commit_if_full(change)?;
        }
        Ok(())
    }

    fn commit_if_full(&mut self, change: Change) -> Result<(), FileError> {
        let limit = self.cache_bytes / if IS_NATIVE { TRANSACTION_DIVISOR } else { 1 };
        if !change.is_full(self.summary.bytes - self.committed_bytes, limit) {
            self.change = Some(change);
            return Ok(());
        }
        self.committed_bytes = self.summary.bytes;
        change.commit(None, true)
    }

    /// Completes the store, and closes its file. Returns the *digest* by which members compare
    /// their backups. Its upper half is the [checksum](RowsChecksum) of the rows, and also of the
    /// revision if that is above the last row's. Its lower half is the size of the rows in bytes,
    /// modulo 2³². It detects a mistake, but not a forgery.
    ///
    /// `compact_revision` is 0 if the history was never compacted. `leases` are ids with their
    /// granted TTLs in seconds. `applied_state` is the member's encoded state.
    ///
    /// # Errors
    /// Fails on an I/O error, a full disk, or an invalid lease.
    pub fn finish(
        self,
        compact_revision: i64,
        leases: Vec<(i64, i64)>,
        applied_state: Bytes,
    ) -> Result<u64, RestoreError> {
        let leases = LeaseList::new(&leases.into_iter().collect());
        self.finish_with(compact_revision, leases, applied_state)
    }

    /// Like [`Self::finish`], with the leases as they are saved.
    ///
    /// # Errors
    /// Fails on an I/O error or a full disk.
    pub fn finish_with(
        mut self,
        compact_revision: i64,
        leases: LeaseList,
        applied_state: Bytes,
    ) -> Result<u64, RestoreError> {
        if IS_NATIVE {
            self.index_run()?;
        }
        let bytes = self.summary.bytes;
        let summary = history::summary(self.last.main, compact_revision, leases);
        // Members whose revisions were bumped by different numbers must not form a cluster.
        if summary.revision > self.last.main.max(1) {
            self.checksum = self.checksum.bumped(summary.revision);
        }
        self.change()?.commit(Some(&Summary { bytes, applied_state, ..summary }), true)?;
        // Read the summary back, as a member will at its start.
        self.generation.base()?;
        Ok(self.checksum.digest(bytes))
    }

    fn change(&mut self) -> Result<Change, FileError> {
        self.change.take().map_or_else(|| self.generation.change(), Ok)
    }
}

/// Writes the first records to an empty log, which completes a restore. The records after the last
/// entry must name the generation, because the next start removes any other store file.
///
/// # Errors
/// Fails on an I/O error or a full disk.
pub fn begin_log<D: Directory>(
    (log, recovered): (Log<D>, Recovered),
    records: Vec<Record>,
) -> Result<(), RestoreError> {
    let mut journal = Journal::new(log);
    let mut last_batch = recovered.next;
    for (number, records) in (recovered.next..).zip(batches(records)) {
        journal.append(Batch { number, records })?;
        last_batch = number;
    }
    // Check that the last batch is durable: on a full disk the journal queues it without an error.
    match journal.sync()? < last_batch {
        true => Err(RestoreError::NoSpace),
        false => Ok(()),
    }
}

/// Divides the log's records into batches. Records after the last entry are in the same batch as
/// that entry.
fn batches(records: Vec<Record>) -> Vec<Vec<Record>> {
    let mut batches = vec![Vec::new()];
    let mut bytes = 0;
    for record in records {
        if bytes >= BATCH_BYTES && matches!(record, Record::Append { .. }) {
            batches.push(Vec::new());
            bytes = 0;
        }
        bytes += record.encoded_bytes();
        batches.last_mut().expect("`batches` is never empty").push(record);
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_the_store_is_written_with_the_last_entry() {
        let entry = |index| Record::Append { index, payload: vec![0; BATCH_BYTES / 2].into() };
        let slot = |slot| Record::Set { slot, value: vec![0; BATCH_BYTES].into() };
        let records = vec![Record::Reset { index: 1 }, entry(1), entry(2), entry(3), entry(4)];
        let batches = batches([records, vec![slot(1), slot(5)]].concat());
        assert_eq!(batches.iter().map(Vec::len).collect::<Vec<_>>(), [3, 4]);
        assert_eq!(batches[1][3], slot(5));
    }
}
