//! Reads the records in one file of etcd's log.
//!
//! ```text
//!  8 bytes              bytes of the record   0 to 7 bytes
//! ┌───────────────────┬─────────────────────┬────────────────┐
//! │ 0x80 + padding    │ type, crc, data     │ zeros, up to a │
//! │ 7 bytes of length │                     │ multiple of 8  │
//! └───────────────────┴─────────────────────┴────────────────┘
//! ```
//!
//! `crc` is a running checksum of all data so far. The first record of a file has no data; it only
//! carries the checksum over from the previous file.

use api::Bytes;

use crate::fields::Fields;

/// The size of a sector. If a crash interrupts the write of a record, some of its sectors are zero.
pub(crate) const SECTOR: usize = 512;
const HEADER_BYTES: usize = 8;

pub(crate) const METADATA: u64 = 1;
pub(crate) const ENTRY: u64 = 2;
pub(crate) const STATE: u64 = 3;
const CHECKSUM: u64 = 4;
pub(crate) const SNAPSHOT: u64 = 5;

/// The bytes that follow a record's header, with the padding; 0 at the end of the records.
#[must_use]
pub fn frame_bytes(header: [u8; 8]) -> u64 {
    let (bytes, padding) = split_header(u64::from_le_bytes(header));
    (bytes as u64).saturating_add(padding as u64)
}

/// The lengths of a record and of its padding.
fn split_header(header: u64) -> (usize, usize) {
    let padding = if header >> 63 == 1 { (header >> 56) as usize & 7 } else { 0 };
    (usize::try_from(header << 8 >> 8).unwrap_or(usize::MAX), padding)
}

/// The reason why there is no next record.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// The file has only zeros after the last record.
    Clean,
    /// The last record is incomplete.
    Torn,
    /// The next record is damaged.
    Damaged,
}

/// The records of one file.
pub(crate) struct Frames {
    file: Bytes,
    pub(crate) offset: usize,
    /// The checksum so far; 0 before the first file.
    pub(crate) checksum: u32,
}

impl Frames {
    /// Starts to read a file, with the checksum at the end of the previous file.
    pub(crate) fn new(file: Bytes, checksum: u32) -> Self {
        Self { file, offset: 0, checksum }
    }

    /// The type and the data of the next record. Records with only a checksum are skipped.
    pub(crate) fn next(&mut self) -> Result<(u64, Bytes), End> {
        loop {
            let rest = self.file.slice(self.offset..);
            let Some(length) = rest.first_chunk().map(|length| u64::from_le_bytes(*length)) else {
                return Err(if rest.is_empty() { End::Clean } else { End::Torn });
            };
            if length == 0 {
                return Err(End::Clean);
            }
            let (bytes, padding) = split_header(length);
            let end = bytes.saturating_add(HEADER_BYTES + padding);
            if end > rest.len() {
                return Err(End::Torn);
            }
            let Some((kind, data)) = self.record(&rest.slice(HEADER_BYTES..HEADER_BYTES + bytes))
            else {
                let is_torn = self.has_empty_sector(end);
                return Err(if is_torn { End::Torn } else { End::Damaged });
            };
            self.offset += end;
            if kind != CHECKSUM {
                return Ok((kind, data));
            }
        }
    }

    /// Decodes a record; `None` if its checksum is wrong.
    fn record(&mut self, record: &Bytes) -> Option<(u64, Bytes)> {
        let record = Fields::read(record)?;
        let (kind, data) = (record.number(1), record.bytes(3));
        let stored = u32::try_from(record.number(2)).ok()?;
        // Reading may start at a later file, whose preceding checksum is unknown. So accept the
        // first stored checksum unverified, and continue from it.
        let is_first = kind == CHECKSUM && self.checksum == 0;
        let checksum = crc32c::crc32c_append(self.checksum, &data);
        if checksum != stored && !is_first {
            return None;
        }
        self.checksum = stored;
        Some((kind, data))
    }

    /// Whether the next record has a sector of zeros, which indicates a torn write. `end` is the
    /// offset of the record's end from its start.
    fn has_empty_sector(&self, end: usize) -> bool {
        let (mut from, end) = (self.offset + HEADER_BYTES, self.offset + end);
        while from < end {
            let to = (from / SECTOR * SECTOR + SECTOR).min(end);
            if self.file[from..to].iter().all(|byte| *byte == 0) {
                return true;
            }
            from = to;
        }
        false
    }
}
