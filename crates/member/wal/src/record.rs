//! Batches, their records, and the encoding of records.

use bytes::{BufMut, Bytes};

use crate::error::Refusal;

/// The number of a log's first batch. Each later batch has the next number, across files and
/// restarts.
pub const FIRST_NUMBER: u64 = 1;

/// One change of the log, as a part of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Sets the entry at `index` to `payload`, and removes older entries at `index` and above.
    /// Consecutive entries of one batch are consecutive records.
    Append {
        /// The index of the entry: at least 1, and at most one above the last entry.
        index: u64,
        /// The content of the entry. The log does not read it.
        payload: Bytes,
    },
    /// Removes all entries below `index`.
    Cut {
        /// The index of the first entry to keep: at least 1, not below that of an earlier cut, and
        /// at most one above the last entry.
        index: u64,
    },
    /// Removes all entries; the next entry has `index`. It is written after installing a snapshot,
    /// which replaces the entries before `index` and may conflict with later ones.
    Reset {
        /// The index of the next entry: at least 1, and not below that of an earlier cut.
        index: u64,
    },
    /// Sets a slot, a numbered register that is stored in the log beside the entries.
    Set {
        /// The number of the slot. The caller defines its meaning.
        slot: u8,
        /// The content of the slot. The log does not read it.
        value: Bytes,
    },
}

/// The unit of persistence: after a crash a batch is there as a whole or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The sequence number, which continues from [`Recovered::next`](crate::Recovered::next) after
    /// a start. The log refuses any other number, and so detects lost and duplicate batches.
    pub number: u64,
    /// The records, in order. A batch may have none.
    pub records: Vec<Record>,
}

// The record kinds on disk. The number of a kind is never reused.
const APPEND: u8 = 1;
const SET: u8 = 2;
const CUT: u8 = 3;
const RESET: u8 = 4;

/// Bytes of a record's kind and length.
const PREFIX_BYTES: usize = 5;
const INDEX_BYTES: usize = 8;
const SLOT_BYTES: usize = 1;

impl Record {
    /// The size of the record in the log, in bytes.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        PREFIX_BYTES
            + match self {
                Self::Append { payload, .. } => INDEX_BYTES + payload.len(),
                Self::Set { value, .. } => SLOT_BYTES + value.len(),
                Self::Cut { .. } | Self::Reset { .. } => INDEX_BYTES,
            }
    }

    /// Appends the encoded record. The caller has checked that the batch is within
    /// [`BATCH_BYTES`](crate::BATCH_BYTES), so all lengths fit into four bytes.
    pub(crate) fn encode(&self, into: &mut Vec<u8>) {
        let length = (self.encoded_bytes() - PREFIX_BYTES) as u32;
        match self {
            Self::Append { index, payload } => {
                into.put_u8(APPEND);
                into.put_u32_le(length);
                into.put_u64_le(*index);
                into.put_slice(payload);
            }
            Self::Set { slot, value } => {
                into.put_u8(SET);
                into.put_u32_le(length);
                into.put_u8(*slot);
                into.put_slice(value);
            }
            Self::Cut { index } => {
                into.put_u8(CUT);
                into.put_u32_le(length);
                into.put_u64_le(*index);
            }
            Self::Reset { index } => {
                into.put_u8(RESET);
                into.put_u32_le(length);
                into.put_u64_le(*index);
            }
        }
    }

    /// Decodes one record at the front of `body`. The checksum of the batch is already verified, so
    /// an invalid record means an unknown format, not corruption.
    pub(crate) fn decode(body: &mut Bytes) -> Result<Self, Refusal> {
        let malformed = || Refusal::Malformed;
        if body.len() < PREFIX_BYTES {
            return Err(malformed());
        }
        let prefix = body.split_to(PREFIX_BYTES);
        let length = u32::from_le_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize;
        if body.len() < length {
            return Err(malformed());
        }
        let mut rest = body.split_to(length);
        let mut index = || {
            let index = split_checked(&mut rest, INDEX_BYTES).ok_or_else(malformed)?;
            Ok(u64::from_le_bytes(index.as_ref().try_into().map_err(|_| malformed())?))
        };
        match prefix[0] {
            APPEND => Ok(Self::Append { index: index()?, payload: rest }),
            kind @ (CUT | RESET) => match (index()?, rest.is_empty()) {
                (index, true) if kind == CUT => Ok(Self::Cut { index }),
                (index, true) => Ok(Self::Reset { index }),
                _ => Err(malformed()),
            },
            SET => {
                let slot = split_checked(&mut rest, SLOT_BYTES).ok_or_else(malformed)?;
                Ok(Self::Set { slot: slot[0], value: rest })
            }
            kind => Err(Refusal::UnknownRecord { kind }),
        }
    }
}

impl Batch {
    /// The size of the batch in the log in bytes, with header and padding. It must stay within
    /// [`BATCH_BYTES`](crate::BATCH_BYTES).
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        crate::format::batch_bytes(self.records.iter().map(Record::encoded_bytes).sum())
    }
}

/// Like `Bytes::split_to`, but returns `None` instead of panicking.
fn split_checked(bytes: &mut Bytes, count: usize) -> Option<Bytes> {
    (bytes.len() >= count).then(|| bytes.split_to(count))
}
