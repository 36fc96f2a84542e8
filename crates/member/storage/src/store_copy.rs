//! Reads a store's file without its log, and without changing it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use mvcc::base::SharedBase;

use crate::backing::stamp;
use crate::file::{File, FileError};
use crate::generation::Generation;

const CACHE_BYTES: usize = 16 * 1024 * 1024;
const PAGE: u64 = 4096;

/// A store's file that is open for reading.
pub struct StoreCopy {
    /// The contents as of the file's last complete flush.
    pub base: SharedBase,
    /// Whether its member has flushed its whole log at a clean stop, and has not run since.
    pub is_complete: bool,
    _generation: Generation,
}

impl StoreCopy {
    /// Opens a file of `length` bytes. `read` fills a buffer from a position in it.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the file is damaged or no flush to it was completed.
    pub fn open(
        length: u64,
        read: impl Fn(u64, &mut [u8]) -> Result<(), FileError> + Send + Sync + 'static,
    ) -> Result<Self, FileError> {
        let changes = Changes { length, original_length: length, pages: BTreeMap::new() };
        let file = CopyOnWrite { read, changes: Mutex::new(changes) };
        let is_complete = stamp::is_sealed(&file);
        let generation = Generation::open(file, CACHE_BYTES, crate::ReserveSize::NONE)?;
        let base = generation.base()?.ok_or_else(|| FileError::other("it is incomplete"))?;
        Ok(Self { base, is_complete, _generation: generation })
    }
}

/// Whether `old` is a store file of the log `log_id`, and a release that writes no stamps has gone
/// on with the file `current` since.
pub fn is_superseded(old: &impl File, current: &impl File, log_id: u64) -> bool {
    stamp::newest(old).is_some_and(|stamp| stamp.log_id == log_id)
        && stamp::current(current).is_none()
}

/// A file whose writes stay in memory. redb writes a few pages whenever it opens or closes one.
struct CopyOnWrite<R> {
    read: R,
    changes: Mutex<Changes>,
}

struct Changes {
    length: u64,
    /// The part of the original that no truncation has cut off.
    original_length: u64,
    /// The pages that were written, by their positions.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl<R: Fn(u64, &mut [u8]) -> Result<(), FileError>> CopyOnWrite<R> {
    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads from the original, and zeros beyond its end.
    fn read_original(&self, end: u64, at: u64, into: &mut [u8]) -> Result<(), FileError> {
        let count = end.saturating_sub(at).min(into.len() as u64);
        let (original, beyond) = into.split_at_mut(count as usize);
        beyond.fill(0);
        if original.is_empty() { Ok(()) } else { (self.read)(at, original) }
    }
}

impl<R: Fn(u64, &mut [u8]) -> Result<(), FileError>> File for CopyOnWrite<R> {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        let changes = self.changes();
        let end = changes.length.min(at + into.len() as u64).max(at);
        let (end, page) = match changes.pages.range(at - at % PAGE..).next() {
            Some((&start, page)) if start <= at => (end.min(start + PAGE), Some(page)),
            Some((&start, _)) => (end.min(start), None),
            None => (end, None),
        };
        let into = &mut into[..(end - at) as usize];
        match page {
            Some(page) => into.copy_from_slice(&page[(at % PAGE) as usize..][..into.len()]),
            None => self.read_original(changes.original_length, at, into)?,
        }
        Ok(into.len())
    }

    fn write_at(&self, mut at: u64, mut bytes: &[u8]) -> Result<(), FileError> {
        let mut changes = self.changes();
        changes.length = changes.length.max(at + bytes.len() as u64);
        while !bytes.is_empty() {
            let (start, offset) = (at - at % PAGE, (at % PAGE) as usize);
            let mut page = changes.pages.remove(&start).unwrap_or_default();
            if page.is_empty() {
                page.resize(PAGE as usize, 0);
                self.read_original(changes.original_length, start, &mut page)?;
            }
            let (part, rest) = bytes.split_at(bytes.len().min(page.len() - offset));
            page[offset..][..part.len()].copy_from_slice(part);
            changes.pages.insert(start, page);
            (at, bytes) = (at + part.len() as u64, rest);
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        let mut changes = self.changes();
        (changes.length, changes.original_length) = (length, changes.original_length.min(length));
        changes.pages.retain(|start, _| *start < length);
        Ok(())
    }

    fn len(&self) -> Result<u64, FileError> {
        Ok(self.changes().length)
    }

    fn sync(&self) -> Result<(), FileError> {
        Ok(())
    }
}
