//! A disk that loses everything that was not synced.
//!
//! SIGKILL alone loses no data, because unsynced writes survive in the kernel's page cache. This
//! disk buffers them in the process instead. If the process is killed during a sync, any subset of
//! the pages may have been written, as after a power failure.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use storage::std_fs::{StdDirectory, StdFile};
use storage::{Directory, File, FileError, Paced};

const PAGE_BYTES: u64 = 4096;

/// A directory whose files and removals are buffered in memory until they are synced.
#[derive(Clone, Debug)]
pub(crate) struct LossyDirectory {
    inner: Arc<StdDirectory>,
    /// Removed files whose removal is not durable yet.
    removed: Arc<Mutex<BTreeSet<String>>>,
    /// The number of syncs that still work. Later ones report success and do nothing.
    syncs_left: Arc<AtomicU64>,
}

impl LossyDirectory {
    /// Opens the directory at `path`. Only the first `syncs` syncs work, counted over all files.
    pub(crate) fn open(path: &Path, syncs: u64) -> Result<Self, FileError> {
        let inner = Arc::new(StdDirectory::open(path)?);
        Ok(Self { inner, removed: Arc::default(), syncs_left: Arc::new(syncs.into()) })
    }
}

impl Directory for LossyDirectory {
    type File = LossyFile;

    fn names(&self) -> Result<Vec<String>, FileError> {
        let mut names = self.inner.names()?;
        let removed = lock(&self.removed);
        names.retain(|name| !removed.contains(name));
        Ok(names)
    }

    fn open(&self, name: &str) -> Result<Option<LossyFile>, FileError> {
        // Carry out the pending removals now, because opening a file syncs the directory.
        for name in std::mem::take(&mut *lock(&self.removed)) {
            self.inner.remove(&name)?;
        }
        let Some(inner) = self.inner.open(name)? else { return Ok(None) };
        let length = inner.len()?;
        let unsynced = UnsyncedWrites { pages: BTreeMap::new(), length, valid_length: length };
        Ok(Some(LossyFile {
            inner,
            unsynced: Mutex::new(unsynced),
            syncs_left: self.syncs_left.clone(),
        }))
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        lock(&self.removed).insert(name.into());
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) struct LossyFile {
    inner: Paced<StdFile>,
    unsynced: Mutex<UnsyncedWrites>,
    syncs_left: Arc<AtomicU64>,
}

/// The unsynced changes of a file.
#[derive(Debug)]
struct UnsyncedWrites {
    /// The changed pages, by number.
    pages: BTreeMap<u64, Vec<u8>>,
    length: u64,
    /// How many bytes of the file on disk are still valid, after unsynced truncations.
    valid_length: u64,
}

impl LossyFile {
    /// Reads bytes of one page.
    fn read(
        &self,
        unsynced: &UnsyncedWrites,
        offset: u64,
        buffer: &mut [u8],
    ) -> Result<(), FileError> {
        if let Some(page) = unsynced.pages.get(&(offset / PAGE_BYTES)) {
            let from = (offset % PAGE_BYTES) as usize;
            buffer.copy_from_slice(&page[from..from + buffer.len()]);
            return Ok(());
        }
        buffer.fill(0);
        let on_disk =
            unsynced.valid_length.saturating_sub(offset).min(buffer.len() as u64) as usize;
        let mut done = 0;
        while done < on_disk {
            match self.inner.read_at(offset + done as u64, &mut buffer[done..on_disk])? {
                0 => break,
                read => done += read,
            }
        }
        Ok(())
    }

    fn write_back(&self, unsynced: &mut UnsyncedWrites) -> Result<(), FileError> {
        if self.inner.len()? > unsynced.valid_length {
            self.inner.set_len(unsynced.valid_length)?;
        }
        self.inner.set_len(unsynced.length)?;
        let mut pages: Vec<_> = std::mem::take(&mut unsynced.pages).into_iter().collect();
        // Scramble the order, so that a kill during the sync leaves an arbitrary subset of pages.
        pages.sort_by_key(|(number, _)| number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        for (number, page) in pages {
            let offset = number * PAGE_BYTES;
            let count = unsynced.length.saturating_sub(offset).min(PAGE_BYTES) as usize;
            self.inner.write_at(offset, &page[..count])?;
        }
        unsynced.valid_length = unsynced.length;
        self.inner.sync()
    }
}

/// Splits `count` bytes at `offset` at page boundaries. Yields each file offset and buffer range.
fn parts(offset: u64, count: usize) -> impl Iterator<Item = (u64, std::ops::Range<usize>)> {
    let mut done = 0;
    std::iter::from_fn(move || {
        let part_offset = offset + done as u64;
        let size = ((PAGE_BYTES - part_offset % PAGE_BYTES) as usize).min(count - done);
        let part = done..done + size;
        done = part.end;
        (size > 0).then_some((part_offset, part))
    })
}

impl File for LossyFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<usize, FileError> {
        let unsynced = lock(&self.unsynced);
        let count = unsynced.length.saturating_sub(offset).min(buffer.len() as u64) as usize;
        for (offset, part) in parts(offset, count) {
            self.read(&unsynced, offset, &mut buffer[part])?;
        }
        Ok(count)
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), FileError> {
        let mut unsynced = lock(&self.unsynced);
        for (offset, part) in parts(offset, bytes.len()) {
            let (number, from) = (offset / PAGE_BYTES, (offset % PAGE_BYTES) as usize);
            let mut page = vec![0; PAGE_BYTES as usize];
            if part.len() < page.len() {
                self.read(&unsynced, number * PAGE_BYTES, &mut page)?;
            }
            page[from..from + part.len()].copy_from_slice(&bytes[part]);
            unsynced.pages.insert(number, page);
        }
        unsynced.length = unsynced.length.max(offset + bytes.len() as u64);
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        let mut unsynced = lock(&self.unsynced);
        unsynced.pages.retain(|number, _| number * PAGE_BYTES < length);
        if let Some(page) = unsynced.pages.get_mut(&(length / PAGE_BYTES)) {
            page[(length % PAGE_BYTES) as usize..].fill(0);
        }
        unsynced.valid_length = unsynced.valid_length.min(length);
        unsynced.length = length;
        Ok(())
    }

    fn len(&self) -> Result<u64, FileError> {
        Ok(lock(&self.unsynced).length)
    }

    fn sync(&self) -> Result<(), FileError> {
        let mut unsynced = lock(&self.unsynced);
        let left = self
            .syncs_left
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        match left {
            Ok(_) => self.write_back(&mut unsynced),
            Err(_) => Ok(()),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Checks that a file loses unsynced data and nothing else.
pub(crate) fn check() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let open = |syncs| {
        let directory = LossyDirectory::open(dir.path(), syncs).expect("open");
        let file = directory.open("file").expect("open").expect("the file exists");
        (directory, file)
    };
    let contents = |file: &LossyFile| {
        let mut bytes = vec![0; file.len().expect("the length") as usize];
        assert_eq!(file.read_at(0, &mut bytes), Ok(bytes.len()));
        bytes
    };
    let (directory, file) = open(1);
    file.write_at(0, &[1; 10_000]).expect("write");
    file.set_len(5000).expect("set the length");
    file.set_len(6000).expect("set the length");
    let synced = [vec![1; 5000], vec![0; 1000]].concat();
    assert_eq!(contents(&file), synced);
    file.sync().expect("sync");
    file.write_at(5999, &[2; 4000]).expect("write");
    file.set_len(7000).expect("set the length");
    assert_eq!(contents(&file)[5998..], [vec![0], vec![2; 1001]].concat());
    file.sync().expect("sync");
    directory.remove("file").expect("remove the file");
    assert!(directory.names().expect("list the directory").is_empty());
    drop((directory, file));
    let (_directory, file) = open(0);
    assert_eq!(contents(&file), synced);
}
