//! Buffered reads of a log file, and the search beyond its last valid batch. The search tells a
//! torn write from corruption: a later batch may record that the damage was synced.

use bytes::Bytes;

use crate::format::{ALIGNMENT, BATCH_HEADER_BYTES, BatchHeader};

const READ_BYTES: usize = 256 * 1024;

/// A read-ahead buffer over a file. `bytes` holds the file's content from position `at` on.
pub(crate) struct ReadBuffer<R> {
    read: R,
    length: u64,
    at: u64,
    bytes: Bytes,
}

impl<E, R: FnMut(u64, &mut [u8]) -> Result<(), E>> ReadBuffer<R> {
    pub(crate) fn new(length: u64, read: R) -> Self {
        Self { read, length, at: 0, bytes: Bytes::new() }
    }

    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// The `count` bytes at `at`, or fewer where the file ends. Allocates at most the larger of
    /// `READ_BYTES` and `count`, and no more than the size of the file.
    pub(crate) fn get(&mut self, at: u64, count: usize) -> Result<Bytes, E> {
        let count = self.clamp_to_file(at, count);
        let offset = at
            .checked_sub(self.at)
            .and_then(|skip| usize::try_from(skip).ok())
            .filter(|skip| skip.checked_add(count).is_some_and(|end| end <= self.bytes.len()));
        if let Some(skip) = offset {
            return Ok(self.bytes.slice(skip..skip + count));
        }
        let mut piece = vec![0; self.clamp_to_file(at, count.max(READ_BYTES))];
        (self.read)(at, &mut piece)?;
        self.at = at;
        self.bytes = Bytes::from(piece);
        Ok(self.bytes.slice(..count))
    }

    fn clamp_to_file(&self, at: u64, count: usize) -> usize {
        usize::try_from(self.length.saturating_sub(at)).map_or(count, |left| left.min(count))
    }
}

/// The result of a search after the last valid batch.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TailScan {
    /// The number of bytes from the start of the search up to the last non-zero byte.
    pub(crate) bytes: u64,
    /// The position and the number of a batch that proves that batch `next` was synced.
    pub(crate) later: Option<(u64, u64)>,
}

/// Searches from `from` to the end of the file for a batch that proves that batch `next` was
/// synced. A valid header is proof enough, because its checksum covers the log's random id.
pub(crate) fn find_later_batch<E, R: FnMut(u64, &mut [u8]) -> Result<(), E>>(
    reader: &mut ReadBuffer<R>,
    log_id: u64,
    from: u64,
    next: u64,
) -> Result<TailScan, E> {
    let mut scan = TailScan::default();
    let mut at = from;
    while at < reader.length() {
        // Read one header's length more, because a header may straddle two pieces.
        let piece = reader.get(at, READ_BYTES + BATCH_HEADER_BYTES)?;
        if let Some(last) = piece.iter().rposition(|byte| *byte != 0) {
            scan.bytes = at + last as u64 + 1 - from;
            scan.later = scan.later.or_else(|| {
                find_later(&piece, log_id, next).map(|(skip, number)| (at + skip as u64, number))
            });
        }
        at += READ_BYTES as u64;
    }
    Ok(scan)
}

fn find_later(piece: &[u8], log_id: u64, next: u64) -> Option<(usize, u64)> {
    (0..piece.len()).step_by(ALIGNMENT).find_map(|start| {
        let (header, _) = BatchHeader::decode(log_id, &piece[start..]).ok()?;
        (header.synced >= next).then_some((start, header.number))
    })
}
