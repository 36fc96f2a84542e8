//! Reads a file in pieces, and searches the bytes after the last valid batch.

use bytes::Bytes;

use crate::format::{ALIGNMENT, BATCH_HEADER_BYTES, BatchHeader};

/// The number of bytes that are read at once.
const READ_BYTES: usize = 256 * 1024;

/// Reads a file in larger pieces than requested.
pub(crate) struct Window<R> {
    read: R,
    length: u64,
    at: u64,
    bytes: Bytes,
}

impl<E, R: FnMut(u64, &mut [u8]) -> Result<(), E>> Window<R> {
    pub(crate) fn new(length: u64, read: R) -> Self {
        Self { read, length, at: 0, bytes: Bytes::new() }
    }

    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// The `count` bytes at `at`, or fewer where the file ends. Allocates at most the larger of
    /// `READ_BYTES` and `count`, and no more than the size of the file.
    pub(crate) fn get(&mut self, at: u64, count: usize) -> Result<Bytes, E> {
        let count = self.within(at, count);
        let held = at
            .checked_sub(self.at)
            .and_then(|skip| usize::try_from(skip).ok())
            .filter(|skip| skip.checked_add(count).is_some_and(|end| end <= self.bytes.len()));
        if let Some(skip) = held {
            return Ok(self.bytes.slice(skip..skip + count));
        }
        let mut piece = vec![0; self.within(at, count.max(READ_BYTES))];
        (self.read)(at, &mut piece)?;
        self.at = at;
        self.bytes = Bytes::from(piece);
        Ok(self.bytes.slice(..count))
    }

    fn within(&self, at: u64, count: usize) -> usize {
        usize::try_from(self.length.saturating_sub(at)).map_or(count, |left| left.min(count))
    }
}

/// The result of a search after the last valid batch.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct TailScan {
    /// The number of bytes from there up to the last one that is not zero.
    pub(crate) bytes: u64,
    /// The position and the number of a batch that proves that batch `next` was synced.
    pub(crate) later: Option<(u64, u64)>,
}

/// Searches for a batch between `from` and the end of the file. A valid header is proof enough,
/// because its checksum covers the log's random id.
pub(crate) fn find_later_batch<E, R: FnMut(u64, &mut [u8]) -> Result<(), E>>(
    window: &mut Window<R>,
    log_id: u64,
    from: u64,
    next: u64,
) -> Result<TailScan, E> {
    let mut behind = TailScan::default();
    let mut at = from;
    while at < window.length() {
        // A header may begin in this piece and end in the next one.
        let piece = window.get(at, READ_BYTES + BATCH_HEADER_BYTES)?;
        if let Some(last) = piece.iter().rposition(|byte| *byte != 0) {
            behind.bytes = at + last as u64 + 1 - from;
            behind.later = behind.later.or_else(|| {
                find_later(&piece, log_id, next).map(|(skip, number)| (at + skip as u64, number))
            });
        }
        at += READ_BYTES as u64;
    }
    Ok(behind)
}

fn find_later(piece: &[u8], log_id: u64, next: u64) -> Option<(usize, u64)> {
    let starts = (0..piece.len()).step_by(ALIGNMENT);
    starts.into_iter().find_map(|start| {
        let (header, _) = BatchHeader::decode(log_id, &piece[start..]).ok()?;
        (header.synced >= next).then_some((start, header.number))
    })
}
