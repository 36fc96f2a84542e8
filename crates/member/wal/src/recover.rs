//! Recovery: replays the batches in a log's segments at startup, and distinguishes a torn write
//! from corruption.

use std::convert::Infallible;
use std::fmt;

use bytes::Bytes;
use litemap::LiteMap;

use crate::error::{Damage, RecoverError, Refusal, Refused};
use crate::format::{
    self, BATCH_BYTES, BATCH_HEADER_BYTES, BatchHeader, FORMAT_VERSION, MAGIC, NotAHeader,
    SEGMENT_HEADER_BYTES, SegmentHeader,
};
use crate::record::{FIRST_NUMBER, Record};
use crate::scan::{ReadBuffer, TailScan, find_later_batch};
use crate::tail::{Indexes, Tail};

/// The state of a log, recovered from all its batches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The newest value of each slot (a numbered register).
    pub slots: LiteMap<u8, Bytes>,
    /// The entries with their indexes, in order.
    pub entries: Vec<(u64, Bytes)>,
    /// The number of the next batch.
    pub next: u64,
    /// The segments in use. Any files after them hold no batch.
    pub segments: Vec<Segment>,
    /// The position of the next batch in the last segment.
    pub end: u64,
    /// The unfinished write that a crash left after the last complete batch.
    pub torn: Option<Torn>,
}

impl Default for Recovered {
    /// The state of a new log.
    fn default() -> Self {
        Self {
            slots: LiteMap::new(),
            entries: Vec::new(),
            next: FIRST_NUMBER,
            segments: Vec::new(),
            end: 0,
            torn: None,
        }
    }
}

/// The first batch and the highest entry of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The number of the segment's first batch, which may not be written yet.
    pub first: u64,
    /// The highest index of an entry in the segment since the last reset, or 0.
    pub highest: u64,
}

/// The incomplete end of a log. It contains no batch that is known to be synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Torn {
    /// The segment, counted from 0.
    pub segment: usize,
    /// The position at which the unfinished end begins.
    pub at: u64,
    /// The length of the torn write, up to its last non-zero byte.
    pub bytes: u64,
    /// The reason why the first batch in it is invalid.
    pub why: Damage,
}

impl fmt::Display for Torn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { segment: _, at, bytes, why } = self;
        write!(
            f,
            "the end of the log was not complete: cut {bytes} bytes of an unfinished write at byte \
             {at}: {why}; nothing of it was acknowledged"
        )
    }
}

/// Reads a log. `lengths` are the lengths of its segments, oldest first. `read` fills a buffer from
/// a position in one of them.
///
/// The [`Tail`] is `None` if nothing was ever synced, not even a header. The caller then begins a
/// new log in the first segment. A torn write is reported, not repaired. Before the next write, the
/// caller must overwrite [`Torn::bytes`] bytes at [`Torn::at`] with zeros, and sync the files,
/// because the recovered data may so far be only in the page cache.
///
/// ```text
///   header ─► batch 1 ─► … ─► batch n-1 ─► no valid batch n
///                                              │ is there another segment?
///                      it begins with n ───────┼──────────► continue there
///                      it begins later ────────┼──────────► refused: n was synced
///                                              │ no: search the rest of the file
///                      the header of a next segment ────────────► refused: that is lost
///                      a later batch proves that n was synced ──► refused
///                      only zeros ──────────────────────────────► the end
///                      anything else ───────────────────────────► the end is torn
/// ```
///
/// # Errors
/// Fails if a segment cannot be read, or the segments are not a log that this program can continue.
/// The error names the position, the problem and the remedy.
pub fn recover<E>(
    lengths: &[u64],
    mut read: impl FnMut(usize, u64, &mut [u8]) -> Result<(), E>,
) -> Result<(Recovered, Option<Tail>), RecoverError<E>> {
    let mut recovered = Recovered::default();
    let mut last_tail: Option<Tail> = None;
    let mut headers = Vec::new();
    for (segment, length) in lengths.iter().enumerate() {
        let mut reader = ReadBuffer::new(*length, |at, into: &mut [u8]| read(segment, at, into));
        let log_id = headers.last().map(|(header, _): &(SegmentHeader, u32)| header.log_id);
        match read_segment_header(&mut reader, segment, log_id)? {
            HeaderRead::Valid(header, checksum) if headers.len() == segment => {
                headers.push((header, checksum));
            }
            // A valid header after an invalid one is corruption, not a torn write: a segment is
            // begun only when all earlier ones are synced.
            HeaderRead::Valid(..) => {
                let why = Refusal::SegmentHeader;
                return Err(Refused { segment: headers.len(), at: 0, why }.into());
            }
            HeaderRead::Torn(torn) => recovered.torn = recovered.torn.or(torn),
        }
    }
    for (segment, segment_header) in headers.iter().enumerate() {
        let length = lengths[segment];
        let mut reader = ReadBuffer::new(length, |at, into: &mut [u8]| read(segment, at, into));
        let has_first_segment = headers[0].0.first_batch == FIRST_NUMBER;
        let mut replay = Replay { segment, highest: 0, recovered: &mut recovered };
        let mut tail = replay.begin_segment(last_tail.as_ref(), *segment_header)?;
        let damage = loop {
            match replay.read_batch(&mut reader, &tail)? {
                Ok(batch) => tail = replay.replay(&tail, batch)?,
                Err(damage) => break damage,
            }
        };
        if segment == 0 && !has_first_segment && tail.is_segment_empty() {
            let why = Refusal::Lost { number: tail.next, damage };
            return Err(Refused { segment, at: tail.position, why }.into());
        }
        let highest = replay.highest;
        recovered.segments.push(Segment { first: segment_header.0.first_batch, highest });
        match headers.get(segment + 1) {
            Some((next, _)) if next.first_batch > tail.next => {
                let number = tail.next;
                let later = next.first_batch;
                let why = Refusal::Damaged { number, damage, later, later_at: 0 };
                return Err(Refused { segment, at: tail.position, why }.into());
            }
            Some(_) => {}
            None => {
                let next = reader.get(tail.position, SEGMENT_HEADER_BYTES);
                if *next.map_err(RecoverError::Read)? == tail.next_segment().0 {
                    let at = tail.position;
                    let why = Refusal::Continued;
                    return Err(Refused { segment, at, why }.into());
                }
                let tail_scan =
                    find_later_batch(&mut reader, tail.log_id, tail.position, tail.next)
                        .map_err(RecoverError::Read)?;
                let torn = find_torn_end(segment, &tail, damage, &tail_scan)?;
                recovered.torn = torn.or(recovered.torn);
            }
        }
        last_tail = Some(tail);
    }
    if let Some(tail) = &last_tail {
        recovered.next = tail.next;
        recovered.end = tail.position;
        check_entries(tail, &recovered)?;
    }
    Ok((recovered, last_tail))
}

/// Checks that no entry from the log's first index on is missing. The chain of batches does not
/// reveal it if the oldest segment was deleted too early.
fn check_entries(tail: &Tail, recovered: &Recovered) -> Result<(), Refused> {
    let Indexes { first, next } = tail.indexes;
    let mut present = recovered.entries.iter().map(|(index, _)| *index);
    let missing = (first..next).find(|index| present.next() != Some(*index));
    let Some(index) = missing else { return Ok(()) };
    let segment = recovered.segments.len() - 1;
    let why = Refusal::Missing { index };
    Err(Refused { segment, at: tail.position, why })
}

/// [`recover`] for one segment in memory.
pub fn recover_bytes(bytes: &[u8]) -> Result<(Recovered, Option<Tail>), Refused> {
    recover_segments(&[bytes])
}

/// [`recover`] for segments in memory.
pub fn recover_segments(segments: &[&[u8]]) -> Result<(Recovered, Option<Tail>), Refused> {
    let read = |segment: usize, at: u64, into: &mut [u8]| {
        let at = at as usize;
        into.copy_from_slice(&segments[segment][at..at + into.len()]);
        Ok::<(), Infallible>(())
    };
    let lengths: Vec<u64> = segments.iter().map(|segment| segment.len() as u64).collect();
    recover(&lengths, read).map_err(|error| match error {
        RecoverError::Refused(refused) => refused,
        RecoverError::Read(never) => match never {},
    })
}

/// For fuzz tests: recovers any bytes, and asserts that the entries are consistent and no larger
/// than the input.
pub fn fuzz_recover(segments: &[&[u8]]) {
    let Ok((recovered, tail)) = recover_segments(segments) else { return };
    assert!(recovered.entries.windows(2).all(|pair| pair[0].0 + 1 == pair[1].0));
    let payload_bytes: usize = recovered.entries.iter().map(|(_, payload)| payload.len()).sum();
    assert!(payload_bytes <= segments.iter().map(|segment| segment.len()).sum());
    let Some(tail) = tail else { return };
    let last = recovered.segments.len() - 1;
    assert!(tail.position <= segments[last].len() as u64);
    let first = recovered.entries.first();
    let last = recovered.entries.last();
    assert!(first.is_none_or(|(first, _)| *first == tail.first_index()));
    assert!(last.is_none_or(|(last, _)| *last == tail.last_index()));
}

enum HeaderRead {
    /// A valid header, and its checksum.
    Valid(SegmentHeader, u32),
    /// An incomplete header; `None` if the file is empty or all zeros.
    Torn(Option<Torn>),
}

/// Reads the header of a segment. `log_id` is that of the earlier segments.
fn read_segment_header<E, R: FnMut(u64, &mut [u8]) -> Result<(), E>>(
    reader: &mut ReadBuffer<R>,
    segment: usize,
    log_id: Option<u64>,
) -> Result<HeaderRead, RecoverError<E>> {
    let refused = |at, why| Err(Refused { segment, at, why }.into());
    let bytes = reader.get(0, SEGMENT_HEADER_BYTES).map_err(RecoverError::Read)?;
    let mut header_bytes = [0; SEGMENT_HEADER_BYTES];
    header_bytes[..bytes.len()].copy_from_slice(&bytes);
    if let Some((header, checksum)) = SegmentHeader::decode(&header_bytes) {
        if header.version != FORMAT_VERSION || header.reserved != 0 {
            let found = header.version.max(FORMAT_VERSION + 1);
            return refused(8, Refusal::Version { found });
        }
        return Ok(HeaderRead::Valid(header, checksum));
    }
    // The first file may not be a log at all. Accept it only if it looks like a torn header, where
    // each byte of the magic number is either correct or zero.
    let is_plausible = |(found, magic): (&u8, u8)| *found == magic || *found == 0;
    if log_id.is_none() && !header_bytes.iter().zip(MAGIC).all(is_plausible) {
        return refused(0, Refusal::Foreign);
    }
    // A header is synced before anything is written after it. So if data of this log follows, the
    // header is corrupt, not torn.
    let after = SEGMENT_HEADER_BYTES as u64;
    let tail_scan =
        find_later_batch(reader, log_id.unwrap_or(0), after, 0).map_err(RecoverError::Read)?;
    if tail_scan.later.is_some() || (log_id.is_none() && tail_scan.bytes > 0) {
        return refused(0, Refusal::SegmentHeader);
    }
    let last = header_bytes.iter().rposition(|byte| *byte != 0).map(|last| last as u64 + 1);
    let bytes = if tail_scan.bytes > 0 { after + tail_scan.bytes } else { last.unwrap_or(0) };
    let why = Damage::SegmentHeader;
    Ok(HeaderRead::Torn((bytes > 0).then_some(Torn { segment, at: 0, bytes, why })))
}

/// A batch that has valid checksums and follows the previous batch.
struct ValidBatch {
    header: BatchHeader,
    checksum: u32,
    body: Bytes,
}

/// Reads the batches of one segment, and applies them to the recovered state.
struct Replay<'a> {
    segment: usize,
    /// The highest index of an entry so far.
    highest: u64,
    recovered: &'a mut Recovered,
}

impl Replay<'_> {
    fn refused(&self, at: u64, why: Refusal) -> Refused {
        Refused { segment: self.segment, at, why }
    }

    /// The tail after the segment's header, if the segment continues the log.
    fn begin_segment(
        &self,
        last_tail: Option<&Tail>,
        (header, checksum): (SegmentHeader, u32),
    ) -> Result<Tail, Refused> {
        // Expect all entries from index 1 on, until a `Cut` record raises the first index.
        let mut indexes = Indexes { first: header.next_index.min(1), next: header.next_index };
        if let Some(last_tail) = last_tail {
            let found = header.first_batch;
            let expected = last_tail.next;
            let same = header.log_id == last_tail.log_id
                && header.previous == last_tail.previous
                && header.next_index == last_tail.indexes.next;
            if found != expected || !same {
                return Err(self.refused(24, Refusal::Segment { found, expected }));
            }
            indexes = last_tail.indexes;
        }
        let position = SEGMENT_HEADER_BYTES as u64;
        let SegmentHeader { log_id, first_batch: next, .. } = header;
        Ok(Tail { log_id, position, next, previous: checksum, indexes })
    }

    fn read_batch<E, R: FnMut(u64, &mut [u8]) -> Result<(), E>>(
        &self,
        reader: &mut ReadBuffer<R>,
        tail: &Tail,
    ) -> Result<Result<ValidBatch, Damage>, RecoverError<E>> {
        let header_bytes =
            reader.get(tail.position, BATCH_HEADER_BYTES).map_err(RecoverError::Read)?;
        let (header, checksum) = match BatchHeader::decode(tail.log_id, &header_bytes) {
            Ok(header) => header,
            Err(_) if header_bytes.len() < BATCH_HEADER_BYTES => {
                return Ok(Err(Damage::Incomplete));
            }
            Err(NotAHeader::Magic) => return Ok(Err(Damage::NoBatch)),
            Err(NotAHeader::Checksum) => return Ok(Err(Damage::HeaderChecksum)),
        };
        if header.number != tail.next {
            return Ok(Err(Damage::Number { found: header.number }));
        }
        if header.previous != tail.previous {
            return Ok(Err(Damage::Chain));
        }
        let bytes = format::batch_bytes(header.body_bytes as usize);
        if bytes > BATCH_BYTES {
            return Err(self.refused(tail.position, Refusal::TooLarge { bytes }).into());
        }
        let encoded = reader.get(tail.position, bytes).map_err(RecoverError::Read)?;
        if encoded.len() < bytes {
            return Ok(Err(Damage::Incomplete));
        }
        let body = encoded.slice(BATCH_HEADER_BYTES..);
        if crc32c::crc32c(&body) != header.body_checksum {
            return Ok(Err(Damage::BodyChecksum));
        }
        Ok(Ok(ValidBatch { header, checksum, body: body.slice(..header.body_bytes as usize) }))
    }

    /// Applies the records of a batch. Returns the tail after it.
    fn replay(&mut self, tail: &Tail, batch: ValidBatch) -> Result<Tail, Refused> {
        let ValidBatch { header, checksum, mut body } = batch;
        let mut indexes = tail.indexes;
        let records_at = tail.position + BATCH_HEADER_BYTES as u64;
        let mut records = 0;
        while !body.is_empty() {
            let at = records_at + u64::from(header.body_bytes) - body.len() as u64;
            let record = Record::decode(&mut body).map_err(|why| self.refused(at, why))?;
            indexes = self.apply(indexes, record).map_err(|why| self.refused(at, why))?;
            records += 1;
        }
        if records != header.records {
            return Err(self.refused(tail.position, Refusal::Malformed));
        }
        Ok(tail.advance(format::batch_bytes(header.body_bytes as usize), checksum, indexes))
    }

    fn apply(&mut self, indexes: Indexes, record: Record) -> Result<Indexes, Refusal> {
        let Indexes { first, .. } = indexes;
        let hole = |index| Refusal::Hole { index, first, last: indexes.last() };
        let entries = &mut self.recovered.entries;
        match record {
            Record::Set { slot, value } => {
                // Copy the value, so that it does not keep the whole read buffer in memory.
                self.recovered.slots.insert(slot, Bytes::copy_from_slice(&value));
                Ok(indexes)
            }
            Record::Append { index, payload } => {
                let after = indexes.append(index).ok_or_else(|| hole(index))?;
                entries.truncate(entries.partition_point(|(existing, _)| *existing < index));
                entries.push((index, payload));
                self.highest = self.highest.max(index);
                Ok(after)
            }
            Record::Cut { index } => {
                let after = indexes.cut(index).ok_or_else(|| hole(index))?;
                let removed = entries.partition_point(|(existing, _)| *existing < index);
                entries.drain(..removed);
                Ok(after)
            }
            Record::Reset { index } => {
                let after = indexes.reset(index).ok_or_else(|| hole(index))?;
                entries.clear();
                self.highest = 0;
                self.recovered.segments.iter_mut().for_each(|segment| segment.highest = 0);
                Ok(after)
            }
        }
    }
}

/// Decides whether the log ends at the tail. Returns an error if a later batch proves that more was
/// synced, and otherwise the incomplete write that a crash has left there, if any.
fn find_torn_end(
    segment: usize,
    tail: &Tail,
    damage: Damage,
    tail_scan: &TailScan,
) -> Result<Option<Torn>, Refused> {
    let at = tail.position;
    if let Some((later_at, later)) = tail_scan.later {
        let why = Refusal::Damaged { number: tail.next, damage, later, later_at };
        return Err(Refused { segment, at, why });
    }
    Ok((tail_scan.bytes > 0).then_some(Torn { segment, at, bytes: tail_scan.bytes, why: damage }))
}
