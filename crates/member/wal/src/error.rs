//! Why the log refuses a batch, or recovery refuses a segment.

use thiserror::Error;

use crate::format::{BATCH_BYTES, FORMAT_VERSION};

/// The reason why the log refuses a batch. Nothing of the batch was written.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BatchError {
    /// The number is not the next one: an earlier batch is missing, or this one came twice.
    #[error("the log's next batch is number {expected}, not {found}")]
    Number {
        /// The number of the log's next batch.
        expected: u64,
        /// The number of the refused batch.
        found: u64,
    },
    /// The batch exceeds the size limit.
    #[error("a batch of {bytes} bytes is larger than the log's limit of {BATCH_BYTES} bytes")]
    TooLarge {
        /// The size of the batch in the log.
        bytes: usize,
    },
    /// The batch would leave a gap between entries, replace entries before the first entry, or cut
    /// (remove a prefix of) the log below an earlier cut.
    #[error("entry {index} does not follow the log's entries {first} to {last}")]
    Index {
        /// The entry that does not fit.
        index: u64,
        /// The log's first entry; 0 if it has none.
        first: u64,
        /// The log's last entry; 0 if it has none.
        last: u64,
    },
}

/// The reason why there is no valid batch at a position. At the end of a log this is an incomplete
/// write before a crash; anywhere else it is corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Damage {
    /// The bytes do not begin with the magic number of a batch.
    #[error("no batch begins here")]
    NoBatch,
    /// The file ends within the batch.
    #[error("the file ends within the batch")]
    Incomplete,
    /// The batch's header does not match its checksum.
    #[error("the batch's header does not match its checksum")]
    HeaderChecksum,
    /// The batch's records do not match their checksum.
    #[error("the batch's records do not match their checksum")]
    BodyChecksum,
    /// The batch belongs to this log, but has the wrong number.
    #[error("batch {found} is here")]
    Number {
        /// The number of the batch that was found.
        found: u64,
    },
    /// The batch has the right number, but its `previous` checksum does not match.
    #[error("the batch does not continue the chain of checksums")]
    Chain,
    /// The segment's header was not completely written.
    #[error("the segment's header is not complete")]
    SegmentHeader,
}

/// The reason why files are refused as a log. Nothing in them was changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("log refused at byte {at}: {why}")]
pub struct Refused {
    /// The segment, counted from 0.
    pub segment: usize,
    /// The position in the segment, in bytes.
    pub at: u64,
    /// The problem at that position.
    pub why: Refusal,
}

/// A problem that makes a segment unusable.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    /// The file does not belong to a log.
    #[error("this is not a Kvorum log. Check the path; nothing was changed")]
    Foreign,
    /// The segment's header is damaged, and data follows it.
    #[error("the segment's header is damaged, and data follows it. {REPLACE}")]
    SegmentHeader,
    /// The segment continues another log, or another state of this one.
    #[error(
        "this segment begins with batch {found}, but the log continues with batch {expected}: a \
         file is missing, or files of different states are mixed. {REPLACE}"
    )]
    Segment {
        /// The first batch of the segment.
        found: u64,
        /// The next batch after the previous segment.
        expected: u64,
    },
    /// A later version of Kvorum wrote the segment.
    #[error(
        "it has format {found}, this program supports up to {FORMAT_VERSION}. Start it with the \
         version of Kvorum that wrote it, or a newer one; nothing was changed"
    )]
    Version {
        /// The format of the segment.
        found: u32,
    },
    /// The program does not know this kind of record.
    #[error(
        "a record of kind {kind} is not known to this program. Start it with the version of \
         Kvorum that wrote it, or a newer one; nothing was changed"
    )]
    UnknownRecord {
        /// The unknown kind of record.
        kind: u8,
    },
    /// A record is invalid, although its checksum matches.
    #[error("a record is malformed although its checksum matches. {REPLACE}")]
    Malformed,
    /// A batch exceeds the size limit.
    #[error("a batch of {bytes} bytes is larger than the limit of {BATCH_BYTES} bytes. {REPLACE}")]
    TooLarge {
        /// The size according to the batch's header.
        bytes: usize,
    },
    /// A synced batch is damaged. A later batch proves that it was synced.
    #[error(
        "batch {number} is damaged ({damage}), although batch {later} at byte {later_at} shows \
         that it was synced. {REPLACE}"
    )]
    Damaged {
        /// The number of the damaged batch.
        number: u64,
        /// The reason why the bytes at its position are not a valid batch.
        damage: Damage,
        /// The number of the later batch.
        later: u64,
        /// The position of the later batch.
        later_at: u64,
    },
    /// The oldest segment has no valid batch, although the segments before it were deleted.
    #[error(
        "batch {number} is missing ({damage}), and the segments before it are removed. {REPLACE}"
    )]
    Lost {
        /// The number of the missing batch.
        number: u64,
        /// The reason why the bytes at its position are not a valid batch.
        damage: Damage,
    },
    /// A segment is missing, and its entries with it.
    #[error(
        "entry {index} is missing: a log file was removed. Restore that file if you can. {REPLACE}"
    )]
    Missing {
        /// The index of the first missing entry.
        index: u64,
    },
    /// The last segment says that the log goes on in another one.
    #[error("the log's next file is missing or empty. Restore that file if you can. {REPLACE}")]
    Continued,
    /// An entry does not follow the entries before it.
    #[error("entry {index} does not follow the entries {first} to {last} before it. {REPLACE}")]
    Hole {
        /// The entry that does not fit.
        index: u64,
        /// The first entry before the invalid one; 0 if there is none.
        first: u64,
        /// The last entry before the invalid one; 0 if there is none.
        last: u64,
    },
}

const REPLACE: &str = "Nothing was changed. The other members hold the data: keep a copy of \
                       this directory and replace this member";

/// The reason why a log could not be read.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecoverError<E> {
    /// A file could not be read.
    #[error("{0}")]
    Read(E),
    /// The files are readable, but not a log that this program can continue.
    #[error(transparent)]
    Refused(#[from] Refused),
}
