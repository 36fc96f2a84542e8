//! The file interface. Each host (the native server, a browser, Node) implements it.

use std::fmt;

use thiserror::Error;

/// A named file, open for reading and writing, locked against other processes.
///
/// Every method takes `&self`: a file is a handle, as in operating systems.
pub trait File {
    /// Reads from position `at` into `into`, and returns the number of bytes read. The read may be
    /// short; 0 means the end of the file.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError>;

    /// Writes all of `bytes` at position `at`, beyond the end of the file if necessary. After a
    /// crash before the next [`sync`](Self::sync), all, some or none of them may be there.
    ///
    /// # Errors
    /// Fails on an I/O error or a full disk. Any part of the bytes may have been written.
    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError>;

    /// Truncates the file, or grows it with zeros.
    ///
    /// # Errors
    /// Fails on an I/O error or a full disk.
    fn set_len(&self, length: u64) -> Result<(), FileError>;

    /// The length of the file in bytes.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn len(&self) -> Result<u64, FileError>;

    /// Whether the file has no bytes.
    ///
    /// # Errors
    /// Fails on an I/O error.
    fn is_empty(&self) -> Result<bool, FileError> {
        Ok(self.len()? == 0)
    }

    /// Returns when all written bytes and the length are durable.
    ///
    /// # Errors
    /// Fails on an I/O error. All writes since the last sync then count as lost, because a later
    /// successful sync does not prove that they are durable.
    fn sync(&self) -> Result<(), FileError>;

    /// The host's way to read this file on two threads at once, if it has one.
    fn fork_join(&self) -> Option<ForkJoin> {
        None
    }
}

/// Runs two tasks at the same time, and returns when both are done.
pub type ForkJoin = fn(&mut dyn FnMut(), &mut (dyn FnMut() + Send));

/// For hosts that choose the kind of file at run time.
impl<F: File + ?Sized> File for Box<F> {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        (**self).read_at(at, into)
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        (**self).write_at(at, bytes)
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        (**self).set_len(length)
    }

    fn len(&self) -> Result<u64, FileError> {
        (**self).len()
    }

    fn sync(&self) -> Result<(), FileError> {
        (**self).sync()
    }

    fn fork_join(&self) -> Option<ForkJoin> {
        (**self).fork_join()
    }
}

/// The kinds of errors that the owner of a file treats differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileErrorKind {
    /// There is no space on the disk, or in the browser's quota.
    NoSpace,
    /// Another process has locked the directory.
    Locked,
    /// Any other error.
    Other,
}

/// An error of the system that stores the file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct FileError {
    /// The kind of the error.
    pub kind: FileErrorKind,
    /// The system's description of the error, for users.
    pub text: String,
}

impl FileError {
    /// An error of the kind [`FileErrorKind::Other`].
    #[must_use]
    pub fn other(text: impl Into<String>) -> Self {
        Self { kind: FileErrorKind::Other, text: text.into() }
    }

    /// An error for a lack of space.
    #[must_use]
    pub fn no_space(text: impl Into<String>) -> Self {
        Self { kind: FileErrorKind::NoSpace, text: text.into() }
    }
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            FileErrorKind::NoSpace => write!(f, "no space left: {}", self.text),
            FileErrorKind::Locked | FileErrorKind::Other => f.write_str(&self.text),
        }
    }
}

/// Reads from position `at` until `into` is full.
pub(crate) fn read_exact(file: &impl File, at: u64, into: &mut [u8]) -> Result<(), FileError> {
    let mut done = 0;
    while done < into.len() {
        match file.read_at(at + done as u64, &mut into[done..])? {
            0 => return Err(FileError::other(format!("the file ended at byte {at} + {done}"))),
            read => done += read,
        }
    }
    Ok(())
}

const ZEROS_BYTES: u64 = 64 * 1024;

pub(crate) fn write_zeros(file: &impl File, from: u64, to: u64) -> Result<(), FileError> {
    let zeros = vec![0; to.saturating_sub(from).min(ZEROS_BYTES) as usize];
    let mut at = from;
    while at < to {
        let count = (to - at).min(ZEROS_BYTES);
        file.write_at(at, &zeros[..count as usize])?;
        at += count;
    }
    Ok(())
}
