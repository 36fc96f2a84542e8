//! Restores a backup into a new directory.

use bytes::Bytes;
use mvcc::history::{self, decode_row_key};
use mvcc::job::{Done, FIRST_GENERATION, Job, Source};
use thiserror::Error;
use wal::{Batch, Record};

use crate::directory::Directory;
use crate::file::FileError;
use crate::log::LogError;
use crate::opened::Opened;
use crate::store_worker::Progress;

/// Bytes of rows that one job writes.
const PIECE_BYTES: usize = 1024 * 1024;

/// The size at which a new log batch (records that are appended as one unit) begins. It is low
/// enough that one more record cannot take a batch over the log's size limit.
const BATCH_BYTES: usize = 1024 * 1024;

/// The contents of a backup.
pub struct History<R> {
    /// The keys and values of the backup's rows, as etcd stores them, in order.
    pub rows: R,
    /// The compact revision; 0 if the store was never compacted.
    pub compact_revision: i64,
    /// The id of each lease, and its granted TTL in seconds.
    pub leases: Vec<(i64, i64)>,
}

/// The reason why a backup was not restored.
#[derive(Debug, Error)]
pub enum RestoreError {
    /// The log's file failed.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The store's file failed.
    #[error(transparent)]
    Store(#[from] FileError),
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

/// Writes a backup to the first generation (store file) of a new directory, then the initial log.
///
/// `log_records` receives a digest of the backup and returns the log's records. The records after
/// the last entry must name the generation, because the next start removes any other store file.
/// `applied_state` is the member's encoded state, which is saved with the store.
///
/// # Errors
/// Fails on an I/O error, a full disk, or an invalid backup.
pub fn restore<D, R, E>(
    opened: Opened<D>,
    backup: History<R>,
    applied_state: Bytes,
    log_records: impl FnOnce(u64) -> Vec<Record>,
) -> Result<(), RestoreError>
where
    D: Directory,
    D::File: Send + Sync + 'static,
    R: IntoIterator<Item = Result<(Bytes, Bytes), E>>,
    E: ToString,
{
    let Opened { mut journal, mut store_worker, recovered, .. } = opened;
    let mut run = |job| {
        store_worker.begin(job);
        loop {
            match store_worker.step()? {
                Progress::Done(Done::Refused(reason)) => return Err(RestoreError::Invalid(reason)),
                Progress::Done(Done::NoSpace { .. }) => return Err(RestoreError::NoSpace),
                Progress::Done(_) => return Ok(()),
                Progress::More => {}
                // Fail instead of waiting: an asynchronous open cannot finish during this loop.
                Progress::Waiting => return Err(RestoreError::NotOpen),
            }
        }
    };
    let invalid = |reason: &dyn ToString| RestoreError::Invalid(reason.to_string());
    run(Job::Begin { generation: FIRST_GENERATION, from: Source::Peer })?;
    let (mut rows, mut piece_bytes, mut bytes, mut revision) = (Vec::new(), 0, 0, 0);
    let mut checksum = 0;
    for row in backup.rows {
        let (key, value) = row.map_err(|error| invalid(&error))?;
        let at = decode_row_key(&key).map_err(|damage| invalid(&damage.0))?;
        let row_bytes = key.len() + value.len();
        (bytes, revision) = (bytes + row_bytes as u64, at.main);
        checksum = crc32c::crc32c_append(crc32c::crc32c_append(checksum, &key), &value);
        rows.push((at, value));
        piece_bytes += row_bytes;
        if piece_bytes >= PIECE_BYTES {
            run(Job::Fill(history::piece(std::mem::take(&mut rows))))?;
            piece_bytes = 0;
        }
    }
    run(Job::Fill(history::piece(rows)))?;
    let mut summary = history::summary(revision, backup.compact_revision, backup.leases);
    (summary.bytes, summary.applied_state) = (bytes, applied_state);
    run(Job::Finish { summary: Some(summary) })?;
    let digest = u64::from(checksum) << 32 | bytes & u64::from(u32::MAX);
    let mut last_batch = recovered.next;
    for (number, records) in (recovered.next..).zip(batches(log_records(digest))) {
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
    let (mut batches, mut bytes) = (vec![Vec::new()], 0);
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
