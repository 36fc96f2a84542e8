//! Files that last only as long as the module.
//!
//! A file is a list of blocks, so it grows without being copied, and its zeros take no memory. That
//! matters in wasm, whose memory never shrinks.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use storage::{Directory, File, FileError};

const BLOCK_BYTES: usize = 16 * 1024;
/// The longest file. A member may have two stores at once, in the 4 GiB that wasm can address.
const FILE_BYTES_MAX: u64 = i32::MAX as u64;

/// A directory in memory. A clone is another handle to the same directory.
#[derive(Clone, Default)]
pub(crate) struct SparseDirectory(Arc<Mutex<Vec<(String, SparseFile)>>>);

impl Directory for SparseDirectory {
    type File = SparseFile;

    fn names(&self) -> Result<Vec<String>, FileError> {
        Ok(lock(&self.0).iter().map(|(name, _)| name.clone()).collect())
    }

    fn open(&self, name: &str) -> Result<Option<SparseFile>, FileError> {
        let mut files = lock(&self.0);
        if let Some((_, file)) = files.iter().find(|(other, _)| other == name) {
            return Ok(Some(file.clone()));
        }
        let file = SparseFile::default();
        files.push((name.into(), file.clone()));
        Ok(Some(file))
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        lock(&self.0).retain(|(other, _)| other != name);
        Ok(())
    }
}

/// A file in memory. A clone is another handle to the same file.
#[derive(Clone, Debug, Default)]
pub struct SparseFile(Arc<Mutex<Contents>>);

#[derive(Debug, Default)]
struct Contents {
    length: usize,
    /// `None` stands for zeros. Invariant: all bytes from `length` on are zero.
    blocks: Vec<Option<Box<[u8]>>>,
}

impl Contents {
    fn resize(&mut self, length: usize) {
        debug_assert!(self.is_zero_after_end());
        self.blocks.resize_with(length.div_ceil(BLOCK_BYTES), || None);
        if length < self.length
            && let Some(Some(block)) = self.blocks.get_mut(length / BLOCK_BYTES)
        {
            block[length % BLOCK_BYTES..].fill(0);
        }
        self.length = length;
    }

    fn is_zero_after_end(&self) -> bool {
        let last = self.blocks.get(self.length / BLOCK_BYTES).and_then(Option::as_ref);
        last.is_none_or(|block| is_zero(&block[self.length % BLOCK_BYTES..]))
    }
}

impl File for SparseFile {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        let contents = lock(&self.0);
        let at = at.min(contents.length as u64) as usize;
        let count = into.len().min(contents.length - at);
        for (number, in_block, in_buffer) in split(at, count) {
            match &contents.blocks[number] {
                Some(block) => into[in_buffer].copy_from_slice(&block[in_block]),
                None => into[in_buffer].fill(0),
            }
        }
        Ok(count)
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        let end = checked_length(at.saturating_add(bytes.len() as u64))?;
        let mut contents = lock(&self.0);
        if end > contents.length && !bytes.is_empty() {
            contents.resize(end);
        }
        for (number, in_block, in_buffer) in split(end - bytes.len(), bytes.len()) {
            let (block, bytes) = (&mut contents.blocks[number], &bytes[in_buffer]);
            if block.is_some() || !is_zero(bytes) {
                let block = block.get_or_insert_with(|| vec![0; BLOCK_BYTES].into());
                block[in_block].copy_from_slice(bytes);
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        lock(&self.0).resize(checked_length(length)?);
        Ok(())
    }

    fn len(&self) -> Result<u64, FileError> {
        Ok(lock(&self.0).length as u64)
    }

    fn sync(&self) -> Result<(), FileError> {
        Ok(())
    }
}

/// Splits `count` bytes at an offset of a file. Yields the number of each block, the range in that
/// block, and the range in the bytes.
fn split(at: usize, count: usize) -> impl Iterator<Item = (usize, Range<usize>, Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let (number, from) = ((at + done) / BLOCK_BYTES, (at + done) % BLOCK_BYTES);
        let length = (count - done).min(BLOCK_BYTES - from);
        done += length;
        (length > 0).then(|| (number, from..from + length, done - length..done))
    })
}

fn is_zero(bytes: &[u8]) -> bool {
    let (words, rest) = bytes.as_chunks();
    words.iter().all(|word| u64::from_ne_bytes(*word) == 0) && rest.iter().all(|byte| *byte == 0)
}

fn checked_length(length: u64) -> Result<usize, FileError> {
    match length <= FILE_BYTES_MAX {
        true => Ok(length as usize),
        false => Err(FileError::no_space("a file in memory is limited to 2 GiB")),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code panics while it holds the lock.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use storage::{FileErrorKind, MemFile};

    use super::*;

    fn read(file: &impl File, at: u64, count: usize) -> Vec<u8> {
        let mut bytes = vec![9; count];
        let count = file.read_at(at, &mut bytes).unwrap();
        bytes[..count].to_vec()
    }

    #[test]
    fn a_file_has_the_same_bytes_as_a_contiguous_one() {
        let (file, model) = (SparseFile::default(), MemFile::new());
        let mut state = 1_u64;
        let mut below = |end: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % end
        };
        for step in 0..3000 {
            // Most offsets and lengths are at the edge of a block.
            let mut number = || (below(9) * BLOCK_BYTES / 2 + below(5)).saturating_sub(2);
            let (at, count) = (number() as u64, number());
            match below(4) {
                0 => assert_eq!(file.set_len(at), model.set_len(at)),
                1 => assert!(read(&file, at, count) == read(&model, at, count), "step {step}"),
                _ => {
                    let mut bytes = vec![below(3) as u8; count];
                    bytes.iter_mut().rev().take(below(2)).for_each(|last| *last = 7);
                    assert_eq!(file.write_at(at, &bytes), model.write_at(at, &bytes));
                }
            }
            assert!(read(&file, 0, 9 * BLOCK_BYTES) == model.bytes(), "step {step}");
        }
    }

    #[test]
    fn zeros_take_no_memory_and_a_file_has_a_limit() {
        let file = SparseFile::default();
        file.set_len(FILE_BYTES_MAX).unwrap();
        file.write_at(5, &vec![0; 3 * BLOCK_BYTES]).unwrap();
        file.write_at(FILE_BYTES_MAX - 1, &[1]).unwrap();
        assert_eq!(lock(&file.0).blocks.iter().flatten().count(), 1);
        for refused in [file.write_at(FILE_BYTES_MAX, &[1]), file.set_len(u64::MAX)] {
            assert_eq!(refused.unwrap_err().kind, FileErrorKind::NoSpace);
        }
    }

    #[test]
    fn a_removed_file_stays_readable_and_its_name_is_free() {
        let directory = SparseDirectory::default();
        let open = || directory.open("a").unwrap().unwrap();
        open().write_at(0, b"old").unwrap();
        let old = open();
        assert_eq!(directory.names().unwrap(), ["a"]);
        directory.remove("a").unwrap();
        assert!(directory.names().unwrap().is_empty());
        assert_eq!((read(&old, 0, 9), read(&open(), 0, 9)), (b"old".to_vec(), Vec::new()));
    }
}
