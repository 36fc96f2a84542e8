//! Takes a backup of etcd out of a file of zip, gzip or tar, in one pass and in constant memory.
//!
//! ```text
//!  zip ──────────► entries ─┐
//!  gzip ─┬─► tar ─► entries ─┼─► the one that begins as a backup does ──► Sink
//!  tar ──┼───┘               │
//!        └───────────────────┘
//! ```
//!
//! The pages of a backup are read in any order, so its reader keeps the result in a temporary file.

mod gzip;
mod others;
mod tar_headers;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::io::{self, BufReader, Read, Seek, SeekFrom};

use api::Bytes;
use backup::Source;
use units::progress::{Amount, size};

use crate::gzip::Members;
use crate::others::Others;
use crate::tar_headers::{LimitedHeaders, TarPosition};

/// The most bytes that a file may unpack to. etcd advises databases of at most 8 GiB.
pub const MAX_BYTES: u64 = 16 << 30;

/// The bytes that a file may have beyond twice the size of its database. bbolt grows a file ahead
/// of its pages.
const SPARE_BYTES: u64 = 64 << 20;

/// The size of a read, and of a part of the result.
const CHUNK_BYTES: usize = 1 << 20;

/// The first bytes of a file. They include both meta pages of a backup.
const HEAD_BYTES: usize = 128 << 10;

/// The most entries of a zip file in which a backup is looked for.
const MAX_ENTRIES: usize = 100_000;

/// The first bytes of a file, by which its format is recognised.
const MAGIC_BYTES: usize = 512;

const TAR_BLOCK_BYTES: u64 = 512;

/// The record that ends a zip file: its first bytes, and its length without the comment.
const ZIP_END: (&[u8], usize) = (b"PK\x05\x06", 22);

/// The receiver of the unpacked backup.
pub trait Sink {
    /// Announces the backup, which has at least this many bytes.
    fn begin(&mut self, bytes: u64) -> Result<(), String>;

    /// Takes the next bytes. `read` is the share of the packed file that has been read.
    fn write(&mut self, bytes: &[u8], read: Amount) -> Result<(), String>;
}

#[derive(Clone, Copy)]
enum Format {
    Zip,
    Gzip,
    Tar,
}

impl Format {
    fn of(head: &[u8]) -> Option<Self> {
        match head {
            _ if backup::has_bbolt_magic(head) => None,
            [b'P', b'K', 3, 4, ..] => Some(Self::Zip),
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            _ => (head.get(257..262) == Some(b"ustar")).then_some(Self::Tar),
        }
    }

    fn of_file(file: &dyn Source) -> Option<Self> {
        Self::of(&file.read(0, file.size().min(MAGIC_BYTES as u64) as usize).ok()?)
    }
}

/// Whether [`unpack`] knows the format of a file.
pub fn is_packed(file: &dyn Source) -> bool {
    Format::of_file(file).is_some()
}

/// Passes the only backup in a file to `sink`. Returns a warning for the user if it has passed
/// over files that may be backups in an unknown form.
///
/// # Errors
/// Fails if the file is damaged, is too large, or has no backup or several. What the sink has got
/// by then must not be used.
pub fn unpack(file: &dyn Source, sink: &mut dyn Sink) -> Result<Option<String>, String> {
    let position = Cell::new(0);
    let reader = BufReader::with_capacity(CHUNK_BYTES, FileReader { file, position: &position });
    let read = (&position, file.size());
    let mut unpacker = Unpacker { sink, read, found: None, others: Others::default() };
    match Format::of_file(file) {
        Some(Format::Zip) => unpacker.zip(reader).and_then(|()| check_zip_end(file))?,
        Some(Format::Gzip) => unpacker.gzip(reader)?,
        Some(Format::Tar) => unpacker.tar(reader)?,
        None => {}
    }
    unpacker.found.map(|backup| unpacker.others.warning(&backup)).ok_or_else(|| {
        "it has no backup of etcd in it; `etcdctl snapshot save FILE` writes one".into()
    })
}

struct Unpacker<'a> {
    sink: &'a mut dyn Sink,
    /// The position in the packed file, and its size.
    read: (&'a Cell<u64>, u64),
    /// The name of the backup, once one is found.
    found: Option<String>,
    others: Others,
}

impl Unpacker<'_> {
    fn zip(&mut self, file: impl Read + Seek) -> Result<(), String> {
        let mut archive = zip::ZipArchive::new(file).map_err(damaged)?;
        if archive.len() > MAX_ENTRIES {
            return Err(format!("it has more than {MAX_ENTRIES} files in it: unpack it first"));
        } else if archive.offset() > 0 {
            // Only the last of several joined archives is listed.
            return Err("it has several archives, one after the other: split it first".into());
        } else if archive.has_duplicate_names() {
            // Only the last of them is listed.
            return Err("it has several files with the same name: unpack one first".into());
        }
        for index in 0..archive.len() {
            let entry = archive.by_index(index).map_err(|error| match error {
                zip::result::ZipError::Io(error) => damaged(error),
                error => format!("{error}: unpack it first"),
            })?;
            let name = String::from_utf8_lossy(entry.name_raw()).into_owned();
            self.entry(&name, entry.size(), entry)?;
        }
        Ok(())
    }

    fn gzip(&mut self, file: impl io::BufRead) -> Result<(), String> {
        let mut plain = Members::new(file).take(MAX_BYTES + 1);
        let head = read_up_to(&mut plain, HEAD_BYTES)?;
        let Some(Format::Tar) = Format::of(&head) else {
            return self.entry("", 0, head.chain(plain));
        };
        self.tar(head.chain(&mut plain))?;
        check_size(MAX_BYTES + 1 - plain.limit())
    }

    fn tar(&mut self, file: impl Read) -> Result<(), String> {
        let position = TarPosition::default();
        let mut archive = tar::Archive::new(LimitedHeaders { file, position: &position });
        let mut end = 0;
        // Another archive may be appended, with a newer backup.
        archive.set_ignore_zeros(true);
        for entry in archive.entries().map_err(damaged)? {
            let mut entry = entry.map_err(damaged)?;
            let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            // Even an entry that is skipped has to be read.
            check_size(entry.raw_file_position().saturating_add(entry.size()))?;
            let stored = stored_bytes(&mut entry).map_err(damaged)?;
            position.allow_data(stored);
            end = position.bytes_read() + stored;
            self.entry(&name, entry.size(), entry)?;
        }
        // Without the zeros that end an archive, later entries may be missing.
        let length = position.bytes_read();
        if length < end + TAR_BLOCK_BYTES { Err(damaged("it is cut off")) } else { Ok(()) }
    }

    /// Copies an entry if it is a backup. `length` is 0 if it is not known.
    fn entry(&mut self, name: &str, length: u64, mut entry: impl Read) -> Result<(), String> {
        let mut chunk = read_up_to(&mut entry, MAGIC_BYTES)?;
        if !backup::has_bbolt_magic(&chunk) {
            return self.others.add(name, length, &chunk, entry);
        }
        if let Some(first) = self.found.replace(name.into()) {
            return Err(format!(
                "it has several backups, {first:?} and {name:?}: unpack one first"
            ));
        }
        chunk.extend(read_up_to(&mut entry, HEAD_BYTES)?);
        let declared = backup::database_size(&Bytes::copy_from_slice(&chunk));
        let declared = declared.ok_or("the backup in it is damaged: page 0 cannot be read")?;
        check_size(declared.max(length))?;
        self.sink.begin(declared.max(length))?;
        let mut written = 0;
        while !chunk.is_empty() {
            // A backup that is appended begins after whole pages, or after their checksum.
            let spare = chunk.get(declared.saturating_sub(written) as usize..).unwrap_or_default();
            if declared < written + chunk.len() as u64
                && spare.chunks(32).any(backup::has_bbolt_magic)
            {
                return Err("it has several backups, one after the other: split it first".into());
            }
            written += chunk.len() as u64;
            check_size(written)?;
            if written > 2 * declared + SPARE_BYTES {
                let declared = size(declared);
                return Err(format!("it unpacks to far more than its database of {declared}"));
            }
            self.sink.write(&chunk, Amount::Bytes(self.read.0.get(), self.read.1))?;
            chunk = read_up_to(&mut entry, CHUNK_BYTES)?;
        }
        if written < length { Err(damaged("it is cut off")) } else { Ok(()) }
    }
}

/// The bytes of an entry's data in a tar file. The holes of a sparse file take none.
fn stored_bytes(entry: &mut tar::Entry<'_, impl Read>) -> io::Result<u64> {
    if !entry.header().entry_type().is_gnu_sparse() {
        return Ok(entry.size());
    }
    // A record of pax may replace the size in the header. No program combines the two formats.
    match entry.pax_extensions()? {
        Some(_) => Err(io::Error::other("a sparse file in it has headers of both GNU and pax")),
        None => entry.header().entry_size(),
    }
}

/// Refuses data after the end of a zip file, which may be a newer backup. Zeros are padding.
fn check_zip_end(file: &dyn Source) -> Result<(), String> {
    let length = file.size().min(HEAD_BYTES as u64);
    let tail = file.read(file.size() - length, length as usize).map_err(damaged)?;
    let is_end = |(at, record): (usize, &[u8])| {
        let comment = usize::from(u16::from_le_bytes([record[20], record[21]]));
        let mut rest = tail.iter().skip(at + ZIP_END.1 + comment);
        record.starts_with(ZIP_END.0) && rest.all(|byte| *byte == 0)
    };
    match tail.windows(ZIP_END.1).enumerate().any(is_end) {
        true => Ok(()),
        false => Err("it has more data after the end of the zip file: split it first".into()),
    }
}

fn check_size(bytes: u64) -> Result<(), String> {
    match bytes <= MAX_BYTES {
        true => Ok(()),
        false => {
            Err(format!("it unpacks to more than {} GiB, which is the limit", MAX_BYTES >> 30))
        }
    }
}

fn read_up_to(reader: &mut impl Read, count: usize) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::with_capacity(count);
    reader.take(count as u64).read_to_end(&mut bytes).map_err(damaged)?;
    Ok(bytes)
}

fn damaged(error: impl std::fmt::Display) -> String {
    format!("it cannot be unpacked, and may be cut off or damaged: {error}")
}

/// Reads a file as a stream.
struct FileReader<'a> {
    file: &'a dyn Source,
    position: &'a Cell<u64>,
}

impl Read for FileReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let position = self.position.get();
        let count = self.file.size().saturating_sub(position).min(buffer.len() as u64) as usize;
        if count > 0 {
            let bytes = self.file.read(position, count).map_err(io::Error::other)?;
            buffer[..count].copy_from_slice(&bytes);
            self.position.set(position + count as u64);
        }
        Ok(count)
    }
}

impl Seek for FileReader<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(offset) => self.file.size().checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.get().checked_add_signed(offset),
        };
        let position = position.ok_or(io::ErrorKind::InvalidInput)?;
        self.position.set(position);
        Ok(position)
    }
}
