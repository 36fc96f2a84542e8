//! A directory and files of the operating system.

use std::fs::{self, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

use rayon_core::{ThreadPool, ThreadPoolBuilder};

use crate::directory::Directory;
use crate::file::{File, FileError, FileErrorKind, ForkJoin};
use crate::paced::Paced;
use crate::{log, store_worker};

/// The name of the file whose lock protects the directory.
const LOCK: &str = "lock";

/// With this much free space, nothing waits for the space of a removed segment of the log.
const AMPLE_BYTES: u64 = 1024 * 1024 * 1024;

/// A removed segment is freed by so many bytes at a time, with this pause. That outpaces a log.
const FREED_BYTES: u64 = 1024 * 1024;
const FREEING_PAUSE: Duration = Duration::from_millis(4);

/// The removed segments that may wait for that. Further ones are freed at once.
const WAITING_SEGMENTS: usize = 32;

/// The mode of new files. They hold all values, so only their owner may read them.
pub const FILE_MODE: u32 = 0o600;

/// A directory of the operating system, locked: two processes cannot have it open at once.
#[derive(Debug)]
pub struct StdDirectory {
    path: PathBuf,
    _lock: fs::File,
}

impl StdDirectory {
    /// Opens the directory at `path`, which has to exist.
    ///
    /// # Errors
    /// Fails if the lock file cannot be opened, or another process holds the lock.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, FileError> {
        let path = path.as_ref().to_path_buf();
        let lock = path.join(LOCK);
        // The npm package makes it a folder where it cannot lock files.
        if lock.is_dir() {
            return Err(FileError::other(format!(
                "{} cannot be opened: it is the claim of a member in Node, Deno or Bun; stop that \
                 process, and remove this folder if it remains",
                lock.display()
            )));
        }
        let failed = |error: io::Error| to_file_error(&lock, "cannot be opened", &error);
        let file = open_file(&lock).map_err(failed)?;
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                let text = format!("{} is in use by another process", path.display());
                FileError { kind: FileErrorKind::Locked, text }
            }
            TryLockError::Error(error) => failed(error),
        })?;
        Ok(Self { path, _lock: file })
    }
}

impl Directory for StdDirectory {
    type File = Paced<StdFile>;

    fn names(&self) -> Result<Vec<String>, FileError> {
        let failed = |error: io::Error| to_file_error(&self.path, "cannot be listed", &error);
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(failed)? {
            // Skip names that are not valid Unicode: this program creates none.
            names.extend(entry.map_err(failed)?.file_name().into_string().ok());
        }
        names.retain(|name| name != LOCK);
        Ok(names)
    }

    fn open(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        let is_store = name.starts_with(store_worker::KIND);
        Ok(Some(Paced::new(StdFile::open(self.path.join(name))?, is_store)))
    }

    fn reopen(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        let path = self.path.join(name);
        match fs::OpenOptions::new().read(true).write(true).open(&path) {
            Ok(file) => {
                Ok(Some(Paced::new(StdFile { file, path }, name.starts_with(store_worker::KIND))))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(to_file_error(&path, "cannot be opened", &error)),
        }
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        let path = self.path.join(name);
        let defers = name.starts_with(log::KIND)
            && fs4::available_space(&self.path).is_ok_and(|free| free >= AMPLE_BYTES);
        let handle = defers.then(|| fs::OpenOptions::new().write(true).open(&path));
        let removed = fs::remove_file(&path);
        if let Some(Ok(handle)) = handle {
            free_later(handle, self.path.clone());
        }
        match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(to_file_error(&path, "cannot be removed", &error))
            }
            _ => Ok(()),
        }
    }
}

/// Frees a removed file of a directory in another thread, in steps. The system frees a file when
/// its last handle closes, and the next sync of the log then waits for that: ext4 commits and
/// discards the freed blocks with it. A flush removes several segments at once.
fn free_later(file: fs::File, directory: PathBuf) {
    static QUEUE: LazyLock<mpsc::SyncSender<(fs::File, PathBuf)>> = LazyLock::new(|| {
        let (sender, files) = mpsc::sync_channel::<(fs::File, PathBuf)>(WAITING_SEGMENTS);
        let free_all = || files.into_iter().for_each(|(file, dir)| drop(shrink(&file, &dir)));
        // Without the thread, sending fails.
        let _ = std::thread::Builder::new().name("remove".into()).spawn(free_all);
        sender
    });
    // If this fails, the handle closes here.
    let _ = QUEUE.try_send((file, directory));
}

fn shrink(file: &fs::File, directory: &Path) -> io::Result<()> {
    let metadata = file.metadata()?;
    // A copy of the directory may have a hard link to the file.
    if metadata.nlink() > 0 {
        return Ok(());
    }
    // A crash must not bring back a part of the file.
    fs::File::open(directory)?.sync_all()?;
    for steps in (0..metadata.len().div_ceil(FREED_BYTES)).rev() {
        std::thread::sleep(FREEING_PAUSE);
        file.set_len(steps * FREED_BYTES)?;
    }
    Ok(())
}

/// A file of the operating system.
#[derive(Debug)]
pub struct StdFile {
    file: fs::File,
    path: PathBuf,
}

fn open_file(path: &Path) -> io::Result<fs::File> {
    let mut options = fs::OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false).mode(FILE_MODE).open(path)
}

impl StdFile {
    /// Opens the file at `path`, which is created if it is missing. Its directory has to exist.
    ///
    /// # Errors
    /// Fails if the file cannot be opened or created.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, FileError> {
        let path = path.as_ref().to_path_buf();
        let failed = |error: io::Error| to_file_error(&path, "cannot be opened", &error);
        let fresh = !path.try_exists().map_err(failed)?;
        let file = open_file(&path).map_err(failed)?;
        if fresh {
            sync_directory(&path).map_err(failed)?;
        }
        Ok(Self { file, path })
    }

    fn to_file_error(&self, problem: &str, error: &io::Error) -> FileError {
        to_file_error(&self.path, problem, error)
    }
}

/// Syncs the directory of a new file, which makes the file's name durable.
fn sync_directory(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    fs::File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

/// Grows a file and allocates its blocks. If only the length were set, a later write could find the
/// disk full.
fn grow(file: &fs::File, length: u64) -> io::Result<()> {
    match fs4::FileExt::allocate(file, length) {
        Err(error) if error.kind() == ErrorKind::Unsupported => file.set_len(length),
        grown => grown,
    }
}

fn to_file_error(path: &Path, problem: &str, error: &io::Error) -> FileError {
    let kind = match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => FileErrorKind::NoSpace,
        _ => FileErrorKind::Other,
    };
    let advice = match error.kind() {
        ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied => {
            "; the user that runs this must be able to write there"
        }
        _ => "",
    };
    FileError { kind, text: format!("{} {problem}: {error}{advice}", path.display()) }
}

impl File for StdFile {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        loop {
            match self.file.read_at(into, at) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => return read.map_err(|error| self.to_file_error("cannot be read", &error)),
            }
        }
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        let written = self.file.write_all_at(bytes, at);
        written.map_err(|error| self.to_file_error("cannot be written", &error))
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        let resized = match length > self.len()? {
            true => grow(&self.file, length),
            false => self.file.set_len(length),
        };
        resized.map_err(|error| self.to_file_error("cannot be resized", &error))
    }

    fn len(&self) -> Result<u64, FileError> {
        let metadata = self.file.metadata();
        Ok(metadata.map_err(|error| self.to_file_error("cannot be measured", &error))?.len())
    }

    fn sync(&self) -> Result<(), FileError> {
        self.file.sync_data().map_err(|error| self.to_file_error("cannot be synced", &error))
    }

    fn fork_join(&self) -> Option<ForkJoin> {
        Some(fork_join)
    }
}

fn fork_join(first: &mut dyn FnMut(), second: &mut (dyn FnMut() + Send)) {
    /// The second thread of all large reads; `None` if the system has only one processor.
    static READER: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
        std::thread::available_parallelism().ok().filter(|count| count.get() > 1)?;
        ThreadPoolBuilder::new().num_threads(1).thread_name(|_| "read".into()).build().ok()
    });
    let Some(reader) = &*READER else {
        first();
        return second();
    };
    reader.in_place_scope(|scope| {
        scope.spawn(|_| second());
        first();
    });
}
