//! Paces the writes to a store's file, which shares its disk with the log. A sync of the log waits
//! for all that the disk was given before, so one sync of a whole flush would stall all puts. The
//! pages are therefore collected, sorted, and written in slices with a sync after each.
//!
//! ```text
//!  pages in any order ──► WriteSet ──► 4 MiB, sync │ 4 MiB, sync │ the rest, sync
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::file::{File, FileError, ForkJoin};

/// The bytes that are written between two syncs.
const SLICE_BYTES: usize = 4 * 1024 * 1024;
/// The size at which a run of adjacent writes ends.
const RUN_BYTES: usize = 512 * 1024;
/// The size at which a set of writes is full. It holds the pages of a flush.
const SET_BYTES: usize = 32 * 1024 * 1024;

/// Writes to a file that do not overlap, by their offsets.
#[derive(Default)]
pub struct WriteSet {
    writes: BTreeMap<u64, Vec<u8>>,
    bytes: usize,
}

impl WriteSet {
    /// The bytes of all writes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds a write. Returns false instead if the set is full, or has a part of these bytes.
    #[must_use]
    pub fn add(&mut self, at: u64, bytes: &[u8]) -> bool {
        if let Some(old) = self.writes.get_mut(&at).and_then(|old| old.get_mut(..bytes.len())) {
            old.copy_from_slice(bytes);
        } else if self.bytes >= SET_BYTES || self.overlaps(at, bytes.len()) {
            return false;
        } else if !bytes.is_empty() {
            self.bytes += bytes.len();
            self.writes.insert(at, bytes.to_vec());
        }
        true
    }

    /// Reads the bytes of an earlier write. Returns whether one write has all of them, or `None` if
    /// no write has any.
    pub fn read(&self, at: u64, into: &mut [u8]) -> Option<bool> {
        let whole = self.writes.get(&at).and_then(|bytes| bytes.get(..into.len()));
        let Some(whole) = whole else { return self.overlaps(at, into.len()).then_some(false) };
        into.copy_from_slice(whole);
        Some(true)
    }

    /// Passes the writes to `write` in the order of their offsets, adjacent ones as one.
    ///
    /// # Errors
    /// Fails if `write` does.
    pub fn for_each_run(
        &self,
        mut write: impl FnMut(u64, &[u8]) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        let (mut writes, mut run) = (self.writes.iter().peekable(), Vec::new());
        while let Some((&start, first)) = writes.next() {
            run.clone_from(first);
            while let Some((_, next)) =
                writes.next_if(|(at, _)| **at == start + run.len() as u64 && run.len() < RUN_BYTES)
            {
                run.extend_from_slice(next);
            }
            write(start, &run)?;
        }
        Ok(())
    }

    fn overlaps(&self, at: u64, count: usize) -> bool {
        let last = self.writes.range(..at + count as u64).next_back();
        last.is_some_and(|(start, bytes)| start + bytes.len() as u64 > at)
    }
}

/// A file whose writes may be paced.
pub struct Paced<F: File> {
    file: F,
    is_paced: bool,
    /// Readers take only this lock, which is never held while the disk works.
    unwritten: Mutex<Unwritten>,
    /// The lock of the writing thread. It has the bytes since the last sync, or the first error.
    unsynced: Mutex<Result<usize, FileError>>,
}

#[derive(Default)]
struct Unwritten {
    pending: WriteSet,
    writing: Arc<WriteSet>,
}

impl<F: File> Paced<F> {
    /// Wraps a file. Unless it `is_paced`, all calls go straight to it.
    pub fn new(file: F, is_paced: bool) -> Self {
        Self { file, is_paced, unwritten: Mutex::default(), unsynced: Mutex::new(Ok(0)) }
    }

    fn unwritten(&self) -> MutexGuard<'_, Unwritten> {
        self.unwritten.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes all pending bytes. With `syncs` they are durable then.
    fn write_pending(&self, syncs: bool) -> Result<(), FileError> {
        let mut state = self.unsynced.lock().unwrap_or_else(PoisonError::into_inner);
        let mut unsynced = state.clone()?;
        let writes = {
            let mut unwritten = self.unwritten();
            unwritten.writing = Arc::new(std::mem::take(&mut unwritten.pending));
            unwritten.writing.clone()
        };
        let written = writes.for_each_run(|at, run| {
            if unsynced >= SLICE_BYTES {
                self.file.sync()?;
                unsynced = 0;
            }
            unsynced += run.len();
            self.file.write_at(at, run)
        });
        if let Err(error) = written {
            *state = Err(error.clone());
            return Err(error);
        }
        self.unwritten().writing = Arc::default();
        *state = Ok(if syncs { 0 } else { unsynced });
        if syncs { self.file.sync() } else { Ok(()) }
    }
}

impl<F: File> Drop for Paced<F> {
    fn drop(&mut self) {
        // A caller that has to know of an error syncs first.
        let _ = self.write_pending(false);
    }
}

impl<F: File + fmt::Debug> fmt::Debug for Paced<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.fmt(f)
    }
}

impl<F: File> File for Paced<F> {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        let found = {
            let unwritten = self.unwritten();
            unwritten.pending.read(at, into).or_else(|| unwritten.writing.read(at, into))
        };
        match found {
            Some(true) => return Ok(into.len()),
            Some(false) => self.write_pending(false)?,
            None => {}
        }
        self.file.read_at(at, into)
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        if !self.is_paced {
            return self.file.write_at(at, bytes);
        }
        while !self.unwritten().pending.add(at, bytes) {
            self.write_pending(false)?;
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        self.write_pending(false)?;
        self.file.set_len(length)
    }

    fn len(&self) -> Result<u64, FileError> {
        self.write_pending(false)?;
        self.file.len()
    }

    fn sync(&self) -> Result<(), FileError> {
        if self.is_paced { self.write_pending(true) } else { self.file.sync() }
    }

    fn fork_join(&self) -> Option<ForkJoin> {
        self.file.fork_join()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::write_and_read_at_random;
    use crate::{Crash, Directory as _, Faults, FaultyDirectory, MemDirectory, MemFile};

    #[test]
    fn reads_see_all_writes_and_a_sync_makes_them_durable() {
        let disk = MemFile::new();
        let file = Paced::new(disk.clone(), true);
        let expected = write_and_read_at_random(&file);
        file.sync().unwrap();
        disk.crash(Crash::Lose);
        assert!(disk.bytes() == expected);
    }

    #[test]
    fn a_large_flush_is_synced_in_slices() {
        let disk = MemFile::new();
        let file = Paced::new(disk.clone(), true);
        for page in (0..3 * SLICE_BYTES as u64 / 4096).rev() {
            file.write_at(page * 4096, &[1; 4096]).unwrap();
        }
        assert_eq!(disk.unsynced_bytes(), 0);
        file.sync().unwrap();
        assert_eq!((disk.syncs(), disk.unsynced_bytes()), (3, 0));
    }

    #[test]
    fn no_sync_succeeds_after_a_write_has_failed() {
        let faults = Faults { capacity: Some(1000), ..Faults::default() };
        let directory = FaultyDirectory::new(MemDirectory::new(), faults);
        let file = Paced::new(directory.open("file").unwrap().unwrap(), true);
        file.write_at(0, &[1; 2000]).unwrap();
        assert!(file.sync().is_err() && file.sync().is_err());
    }
}
