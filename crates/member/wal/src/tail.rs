//! The end of a log: validates and encodes the next batch, or the header of the next segment.

use crate::error::BatchError;
use crate::format::{
    BATCH_BYTES, BATCH_HEADER_BYTES, BatchHeader, SEGMENT_HEADER_BYTES, SegmentHeader,
};
use crate::record::{Batch, FIRST_NUMBER, Record};

/// The end of a log: the position of the next batch, and the indexes of the entries before it.
///
/// A tail is immutable: encoding a batch returns the next tail, so a failed write changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tail {
    pub(crate) log_id: u64,
    /// The position of the next batch in the last segment. Invariant: a multiple of `ALIGNMENT`.
    pub(crate) position: u64,
    /// The number of the next batch.
    pub(crate) next: u64,
    /// The checksum of the header written last, which is a segment's or a batch's.
    pub(crate) previous: u32,
    pub(crate) indexes: Indexes,
}

impl Tail {
    /// Begins a log. Returns the header of its first segment, which must be synced before anything
    /// else is written, and the tail after the header.
    #[must_use]
    pub fn begin(log_id: u64) -> ([u8; SEGMENT_HEADER_BYTES], Self) {
        let empty = Self {
            log_id,
            position: 0,
            next: FIRST_NUMBER,
            previous: 0,
            indexes: Indexes::default(),
        };
        empty.next_segment()
    }

    /// Begins the next segment. Returns its header, which may be written only once all earlier
    /// batches are synced, and the tail after the header. Once the header is synced, a copy of it
    /// at this tail's position lets recovery notice the loss of the next segment.
    #[must_use]
    pub fn next_segment(&self) -> ([u8; SEGMENT_HEADER_BYTES], Self) {
        let next_index = self.indexes.next;
        let header = SegmentHeader::new(self.log_id, self.next, next_index, self.previous);
        let (bytes, previous) = header.encode();
        let position = SEGMENT_HEADER_BYTES as u64;
        (bytes, Self { position, previous, ..self.clone() })
    }

    /// Whether the last segment holds no batch yet.
    #[must_use]
    pub fn is_segment_empty(&self) -> bool {
        self.position == SEGMENT_HEADER_BYTES as u64
    }

    /// The lowest index that an entry may have; 0 for a log that has no index yet.
    #[must_use]
    pub fn first_index(&self) -> u64 {
        self.indexes.first
    }

    /// The index of the last entry; one below [`Self::first_index`] if all entries were removed.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.indexes.last()
    }

    /// The position of the next batch in the last segment.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }

    /// The random id of the log.
    #[must_use]
    pub fn log_id(&self) -> u64 {
        self.log_id
    }

    /// The number of the next batch.
    #[must_use]
    pub fn next(&self) -> u64 {
        self.next
    }

    /// Checks `batch` and appends its encoding to `into`. The bytes belong at
    /// [`position`](Self::position) in the file. `synced` is the number of the last batch that is
    /// known to be durable (0 for none). With it, recovery can distinguish an incomplete write from
    /// corruption.
    ///
    /// # Errors
    /// Fails if the batch cannot follow this tail. `into` is then unchanged.
    pub fn encode(
        &self,
        batch: &Batch,
        synced: u64,
        into: &mut Vec<u8>,
    ) -> Result<Self, BatchError> {
        debug_assert!(synced < self.next);
        debug_assert!(self.position.is_multiple_of(crate::format::ALIGNMENT as u64));
        let indexes = self.check(batch)?;
        let bytes = batch.encoded_bytes();
        let start = into.len();
        into.reserve(bytes);
        into.resize(start + BATCH_HEADER_BYTES, 0);
        for record in &batch.records {
            record.encode(into);
        }
        // Both casts are safe: the batch is within BATCH_BYTES, and has fewer records than bytes.
        let body_bytes = (into.len() - start - BATCH_HEADER_BYTES) as u32;
        let records = batch.records.len() as u32;
        into.resize(start + bytes, 0);
        let header = BatchHeader {
            body_bytes,
            number: batch.number,
            synced,
            records,
            previous: self.previous,
            body_checksum: crc32c::crc32c(&into[start + BATCH_HEADER_BYTES..]),
        };
        let header = header.encode(self.log_id);
        into[start..start + BATCH_HEADER_BYTES].copy_from_slice(&header);
        let previous = u32::from_le_bytes([header[36], header[37], header[38], header[39]]);
        Ok(self.advance(bytes, previous, indexes))
    }

    pub(crate) fn advance(&self, bytes: usize, previous: u32, indexes: Indexes) -> Self {
        debug_assert!(
            bytes.is_multiple_of(crate::format::ALIGNMENT) && indexes.first <= indexes.next
        );
        Self {
            log_id: self.log_id,
            position: self.position + bytes as u64,
            next: self.next + 1,
            previous,
            indexes,
        }
    }

    fn check(&self, batch: &Batch) -> Result<Indexes, BatchError> {
        if batch.number != self.next {
            return Err(BatchError::Number { expected: self.next, found: batch.number });
        }
        let bytes = batch.encoded_bytes();
        if bytes > BATCH_BYTES {
            return Err(BatchError::TooLarge { bytes });
        }
        let mut indexes = self.indexes;
        for record in &batch.records {
            let (index, after) = match record {
                Record::Append { index, .. } => (*index, indexes.append(*index)),
                Record::Cut { index } => (*index, indexes.cut(*index)),
                Record::Reset { index } => (*index, indexes.reset(*index)),
                Record::Set { .. } => continue,
            };
            let first = indexes.first;
            let last = indexes.last();
            indexes = after.ok_or(BatchError::Index { index, first, last })?;
        }
        Ok(indexes)
    }
}

/// The range of entry indexes in a log. Both are 0 while it has none.
///
/// The first entry may have any index, because a log may begin after a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Indexes {
    /// The index of the first entry, or that of the last cut or reset.
    pub(crate) first: u64,
    /// The index of the next entry. Invariant: first <= next.
    pub(crate) next: u64,
}

impl Indexes {
    pub(crate) fn last(self) -> u64 {
        self.next.saturating_sub(1)
    }

    /// The range after an entry is written at `index`; `None` if the index is invalid.
    pub(crate) fn append(self, index: u64) -> Option<Self> {
        let next = index.checked_add(1).filter(|_| index > 0)?;
        if self.next == 0 {
            return Some(Self { first: index, next });
        }
        (self.first <= index && index <= self.next).then_some(Self { next, ..self })
    }

    /// The range after the entries below `index` are cut; `None` if the index is invalid.
    pub(crate) fn cut(self, index: u64) -> Option<Self> {
        let next = self.next.max(1);
        (index > 0 && self.first <= index && index <= next).then_some(Self { first: index, next })
    }

    /// The range after a reset to `index`; `None` if the index is invalid.
    pub(crate) fn reset(self, index: u64) -> Option<Self> {
        (index > 0 && self.first <= index).then_some(Self { first: index, next: index })
    }
}
