//! A member's disk in memory, whose power can fail.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use storage::{Crash, Directory, File, FileError, MemDirectory, MemFile};

/// A directory or a file, for one boot of its member. The threads of a member outlive its crash for
/// a moment, and must not touch what the next boot uses.
#[derive(Clone, Debug)]
pub(super) struct Powered<T> {
    inner: T,
    has_power: Arc<RwLock<bool>>,
}

impl Powered<MemDirectory> {
    pub(super) fn new(directory: MemDirectory) -> Self {
        Self { inner: directory, has_power: Arc::new(RwLock::new(true)) }
    }

    /// The contents of all files at one moment.
    pub(super) fn image(&self) -> BTreeMap<String, Vec<u8>> {
        let _no_operation = self.has_power.write().unwrap_or_else(PoisonError::into_inner);
        self.inner.image()
    }

    /// Loses all that is not synced. Every later operation fails.
    pub(super) fn lose_power(&self) {
        *self.has_power.write().unwrap_or_else(PoisonError::into_inner) = false;
        self.inner.crash(Crash::Lose);
    }
}

impl<T> Powered<T> {
    fn with<R>(&self, operation: impl FnOnce(&T) -> Result<R, FileError>) -> Result<R, FileError> {
        // The lock is held during the operation, so that `lose_power` waits for its end.
        let has_power = self.has_power.read().unwrap_or_else(PoisonError::into_inner);
        match *has_power {
            true => operation(&self.inner),
            false => Err(FileError::other("the member has crashed")),
        }
    }
}

impl Directory for Powered<MemDirectory> {
    type File = Powered<MemFile>;

    fn names(&self) -> Result<Vec<String>, FileError> {
        self.with(MemDirectory::names)
    }

    fn open(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        let file = self.with(|directory| directory.open(name))?;
        Ok(file.map(|inner| Powered { inner, has_power: self.has_power.clone() }))
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        self.with(|directory| directory.remove(name))
    }
}

impl File for Powered<MemFile> {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        self.with(|file| file.read_at(at, into))
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        self.with(|file| file.write_at(at, bytes))
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        self.with(|file| file.set_len(length))
    }

    fn len(&self) -> Result<u64, FileError> {
        self.with(MemFile::len)
    }

    fn sync(&self) -> Result<(), FileError> {
        self.with(MemFile::sync)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_synced_writes_outlast_a_power_failure() {
        let directory = MemDirectory::new();
        let disk = Powered::new(directory.clone());
        let file = disk.open("log").expect("open").expect("a file");
        file.write_at(0, b"synced").and_then(|()| file.sync()).expect("write");
        file.write_at(6, b", not synced").expect("write");
        disk.lose_power();
        file.write_at(0, b"late").expect_err("the power is off");
        assert_eq!(directory.image()["log"], b"synced");
    }
}
