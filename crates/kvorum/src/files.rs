//! Creates and reads the files and directories of backups and restores, and files that flags name.

mod write_behind;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use api::Bytes;
use ctl::File;
use sidecar::follow::Spool;
use units::progress::size;

use self::write_behind::Syncer;
pub(crate) use self::write_behind::WriteBehind;
use crate::directories;

/// The free space on the disk of `path`, which need not exist yet; `None` if it is not known.
pub(crate) fn free_bytes(path: &Path) -> Option<u64> {
    let path = std::path::absolute(path).ok()?;
    let disk = path.ancestors().find_map(|dir| rustix::fs::statvfs(dir).ok())?;
    // Some file systems, such as ramfs, report no size at all.
    (disk.f_blocks > 0).then(|| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Fails if `dir` lacks the space for a file of this many bytes.
pub(crate) fn check_space(dir: &Path, bytes: u64) -> Result<(), String> {
    let Some(free) = free_bytes(dir).filter(|&free| free < bytes) else { return Ok(()) };
    Err(format!("it has {}, and {} has only {} free", size(bytes), dir.display(), size(free)))
}

/// The size of a file with certificates, keys or revocations.
const SETTING_BYTES: u64 = 64 * 1024 * 1024;

/// Reads a file that a flag names. A pipe, as from `<(…)` or `/dev/stdin`, is read only once: later
/// calls return the same bytes.
pub(crate) fn read_setting(path: &Path) -> io::Result<Vec<u8>> {
    static PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());
    let mut pipes = PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(bytes) = pipes.get(path) {
        return Ok(bytes.clone());
    }
    let (file, mut bytes) = (fs::File::open(path)?, Vec::new());
    if (&file).take(SETTING_BYTES + 1).read_to_end(&mut bytes)? as u64 > SETTING_BYTES {
        return Err(io::Error::other(format!("it has more than {}", size(SETTING_BYTES))));
    }
    if !file.metadata()?.is_file() {
        pipes.insert(path.to_owned(), bytes.clone());
    }
    Ok(bytes)
}

/// A file that is read in slices. A temporary one is also written.
pub(crate) struct OpenFile {
    file: fs::File,
    size: AtomicU64,
}

impl OpenFile {
    /// Opens a file. A pipe is copied to a temporary file, because it has no random access.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let mut file = fs::File::open(path)?;
        let kind = file.metadata()?;
        if kind.is_dir() {
            return Err(ErrorKind::IsADirectory.into());
        }
        if !kind.is_file() {
            let copy = tempfile::tempfile();
            let copy = copy.and_then(|mut copy| io::copy(&mut file, &mut copy).map(|_| copy));
            file = copy.map_err(|error| {
                let dir = std::env::temp_dir();
                io::Error::other(format!(
                    "its copy in {} (TMPDIR) has failed: {error}",
                    dir.display()
                ))
            })?;
        }
        Ok(Self { size: file.metadata()?.len().into(), file })
    }

    /// Creates a file without a name in `dir`, unless that lacks the space for `bytes`. The system
    /// removes it once it is closed, also after a crash.
    pub(crate) fn temporary(dir: &Path, bytes: u64) -> Result<Self, String> {
        check_space(dir, bytes)?;
        match tempfile::tempfile_in(dir) {
            Ok(file) => Ok(Self { file, size: 0.into() }),
            Err(error) => Err(format!("cannot create a file in {}: {error}", dir.display())),
        }
    }

    /// Hides the last bytes of the file.
    pub(crate) fn without_last(self, bytes: u64) -> Self {
        Self { size: self.size.into_inner().saturating_sub(bytes).into(), file: self.file }
    }

    pub(crate) fn clear(&self) -> Result<(), String> {
        self.size.store(0, Ordering::Relaxed);
        self.file.set_len(0).map_err(|error| format!("cannot empty a temporary file: {error}"))
    }
}

impl backup::Source for OpenFile {
    fn size(&self) -> u64 {
        self.size.load(Ordering::Relaxed)
    }

    fn read(&self, offset: u64, count: usize) -> Result<Bytes, String> {
        let mut bytes = vec![0; count];
        match self.file.read_exact_at(&mut bytes, offset) {
            Ok(()) => Ok(bytes.into()),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                Err("the file has become shorter".into())
            }
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Spool for OpenFile {
    fn append(&self, bytes: &[u8]) -> Result<(), String> {
        let written = self.file.write_all_at(bytes, self.size.load(Ordering::Relaxed));
        written.map_err(|error| format!("cannot write a temporary file: {error}"))?;
        self.size.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Ok(())
    }
}

/// Creates a directory that only its owner may enter, or checks that it is empty.
pub(crate) fn create_dir(path: &str) -> Result<(), String> {
    let created = directories::create(Path::new(path), directories::PRIVATE);
    let first_entry = created.and_then(|()| fs::read_dir(path)?.next().transpose());
    match first_entry {
        Ok(None) => Ok(()),
        Ok(Some(_)) => Err(format!("data-dir {path:?} not empty or could not be read")),
        Err(error) => Err(format!("cannot create the directory {path}: {error}")),
    }
}

/// Creates a file under a temporary name. [`File::finish`] renames it to `path`.
pub(crate) fn create(path: &str) -> Result<impl File + use<>, String> {
    let (path, temp_path) = (PathBuf::from(path), PathBuf::from(format!("{path}.part")));
    // A backup holds all data, so only its owner may read it. A file that was left would keep its
    // mode; if it cannot be removed, creating the new one fails.
    let _ = fs::remove_file(&temp_path);
    let mut options = fs::OpenOptions::new();
    let file = options.write(true).create_new(true).mode(0o600).open(&temp_path);
    let file = file.map_err(|error| format!("cannot create {}: {error}", temp_path.display()))?;
    Ok(PartialFile { file, temp_path, path, syncer: None, unsynced_bytes: 0 })
}

/// The bytes of a new file after which a sync begins in the background. They are few, because a
/// member's log on the same disk waits for each of these syncs.
const SYNC_BYTES: usize = 2 * 1024 * 1024;

struct PartialFile {
    file: fs::File,
    temp_path: PathBuf,
    path: PathBuf,
    /// `None` while the file is small.
    syncer: Option<Syncer<io::Error>>,
    unsynced_bytes: usize,
}

impl PartialFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.unsynced_bytes += bytes.len();
        if self.unsynced_bytes >= SYNC_BYTES {
            self.unsynced_bytes = 0;
            if self.syncer.is_none() {
                let file = self.file.try_clone()?;
                self.syncer = Some(Syncer::start(move || sync_and_evict(&file))?);
            }
            self.syncer.iter().for_each(Syncer::request);
        }
        Ok(())
    }
}

/// Syncs a file, and takes its pages out of the system's cache. A large backup would otherwise
/// displace the database of a member on the same machine.
fn sync_and_evict(file: &fs::File) -> io::Result<()> {
    file.sync_all()?;
    // The advice is optional, and macOS has no call for it.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    Ok(())
}

impl File for PartialFile {
    fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        let written = self.write(bytes);
        written.map_err(|error| format!("cannot write {}: {error}", self.temp_path.display()))
    }

    fn finish(mut self) -> Result<(), String> {
        let synced = self.syncer.take().map_or_else(|| self.file.sync_all(), Syncer::finish);
        let result = synced.and_then(|()| fs::rename(&self.temp_path, &self.path));
        result.map_err(|error| format!("cannot write {}: {error}", self.path.display()))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // A finished file no longer has this name, so this removes only an unfinished one.
        let _ = fs::remove_file(&self.temp_path);
    }
}
