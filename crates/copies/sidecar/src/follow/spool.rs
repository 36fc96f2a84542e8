//! A temporary file for a backup that arrives as a stream, because bbolt's format needs random
//! access.

use std::sync::Mutex;

use api::Bytes;

use crate::member::lock;

/// A temporary file. Dropping it removes the file.
pub trait Spool: backup::Source {
    /// Appends bytes.
    ///
    /// # Errors
    /// Fails with the system's description of an I/O error or a full disk.
    fn append(&self, bytes: &[u8]) -> Result<(), String>;
}

/// Creates an empty [`Spool`] for a file of about this many bytes. Fails if there is no space.
pub type NewSpool = Box<dyn Fn(u64) -> Result<Box<dyn Spool>, String> + Send + Sync>;

/// The spool of a member that has no files.
#[derive(Default)]
pub(super) struct InMemory(Mutex<Vec<u8>>);

impl InMemory {
    pub(super) fn new(bytes: u64) -> Result<Self, String> {
        let mut file = Vec::new();
        let reserved = usize::try_from(bytes).is_ok_and(|all| file.try_reserve_exact(all).is_ok());
        reserved.then(|| Self(Mutex::new(file))).ok_or_else(|| {
            "it does not fit in memory: give this member a directory, or follow a prefix".into()
        })
    }
}

impl backup::Source for InMemory {
    fn size(&self) -> u64 {
        lock(&self.0).len() as u64
    }

    fn read(&self, offset: u64, count: usize) -> Result<Bytes, String> {
        Ok(Bytes::copy_from_slice(&lock(&self.0)[offset as usize..][..count]))
    }
}

impl Spool for InMemory {
    fn append(&self, bytes: &[u8]) -> Result<(), String> {
        lock(&self.0).extend_from_slice(bytes);
        Ok(())
    }
}
