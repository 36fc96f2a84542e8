//! The directory interface. Each host (the native server, a browser, Node) implements it.

use crate::file::{File, FileError};

/// A member's directory, locked against other processes.
pub trait Directory {
    /// The type of the files in the directory.
    type File: File + std::fmt::Debug;

    /// Lists the names of the files, in any order.
    ///
    /// # Errors
    /// Fails if the directory cannot be read.
    fn names(&self) -> Result<Vec<String>, FileError>;

    /// Opens the file with this name, and creates it if it is missing. Once this returns a file,
    /// its name is durable. A file cannot be open twice.
    ///
    /// Returns `None` if the host opens files asynchronously and is still opening the file; the
    /// caller should retry later. A file that existed at startup is always returned at once.
    ///
    /// # Errors
    /// Fails if the file cannot be opened or created.
    fn open(&self, name: &str) -> Result<Option<Self::File>, FileError>;

    /// Like [`open`](Self::open), but `None` for a file that another process has removed.
    ///
    /// # Errors
    /// Fails if the file cannot be opened.
    fn reopen(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        self.open(name)
    }

    /// Removes a file. The removal is not durable: after a crash the file may exist again. A host
    /// may first empty the file, which must be durable before it empties the next one.
    ///
    /// # Errors
    /// Fails if the file cannot be removed.
    fn remove(&self, name: &str) -> Result<(), FileError>;
}

impl<D: Directory + ?Sized> Directory for std::sync::Arc<D> {
    type File = D::File;

    fn names(&self) -> Result<Vec<String>, FileError> {
        (**self).names()
    }

    fn open(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        (**self).open(name)
    }

    fn reopen(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        (**self).reopen(name)
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        (**self).remove(name)
    }
}

/// The sorted numbers of the files named `KIND-00000001` and so on.
pub(crate) fn numbered(directory: &impl Directory, kind: &str) -> Result<Vec<u64>, FileError> {
    let number = |name: &String| {
        let digits = name.strip_prefix(kind)?.strip_prefix('-')?;
        let number = digits.parse().ok()?;
        // Ignore non-canonical names, such as numbers without padding.
        (name_of(kind, number) == *name).then_some(number)
    };
    let mut numbers: Vec<u64> = directory.names()?.iter().filter_map(number).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

pub(crate) fn name_of(kind: &str, number: u64) -> String {
    format!("{kind}-{number:08}")
}
