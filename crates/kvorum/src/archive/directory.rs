//! The storage of an archive in a directory.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use api::Bytes;
use sidecar::archive::Storage;
use tokio::task::spawn_blocking;

use crate::directories;

/// The name prefix of files that are still being written.
const TEMP_PREFIX: &str = ".new-";

pub(super) struct Directory(pub(super) PathBuf);

/// Gives a complete temporary file its final name.
type Publish = fn(&Path, &Path) -> io::Result<()>;

impl Directory {
    /// Writes a file atomically and durably. Returns false if `publish` finds that it exists.
    async fn put(&self, name: &str, bytes: Bytes, publish: Publish) -> Result<bool> {
        let path = self.0.join(name);
        let context = format!("cannot write {}", path.display());
        match spawn_blocking(move || put(&path, &bytes, publish)).await? {
            Ok(is_new) => Ok(is_new),
            Err(error) => Err(with_hint(error, "ReadWritePaths=")).context(context),
        }
    }
}

#[async_trait::async_trait]
impl Storage for Directory {
    async fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        // A hard link never replaces a file. Where there are none, as on FAT, SMB and many FUSE
        // file systems, this fails, and the sidecar uses `write`.
        self.put(name, bytes, |from, to| fs::hard_link(from, to)).await
    }

    async fn write(&self, name: &str, bytes: Bytes) -> Result<()> {
        let is_written = self.put(name, bytes, |from, to| fs::rename(from, to)).await?;
        anyhow::ensure!(is_written, "{} cannot replace {name}", self.0.display());
        Ok(())
    }

    async fn read(&self, name: &str) -> Result<Bytes> {
        let path = self.0.join(name);
        let context = format!("cannot read {}", path.display());
        let read = spawn_blocking(move || fs::read(path)).await?;
        Ok(read.context(context)?.into())
    }

    async fn remove(&self, name: &str) -> Result<()> {
        let path = self.0.join(name);
        let context = format!("cannot remove {}", path.display());
        match spawn_blocking(move || remove(&path)).await? {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error).context(context),
            _ => Ok(()),
        }
    }

    async fn list(&self, subdir: &str, after: &str) -> Result<Vec<String>> {
        let (dir, subdir, after) = (self.0.clone(), subdir.to_owned(), after.to_owned());
        let mut names = Vec::new();
        let walk = move || walk(&dir, &subdir, &after, &mut names).map(|()| names);
        let names = spawn_blocking(walk).await?;
        names.with_context(|| format!("cannot read {}", self.0.display()))
    }

    async fn directories(&self) -> Result<Vec<String>> {
        let dir = self.0.clone();
        let list = move || {
            let dirs = entries(&dir)?.into_iter().filter(|entry| entry.path().is_dir());
            io::Result::Ok(dirs.filter_map(|entry| entry.file_name().into_string().ok()).collect())
        };
        let names = spawn_blocking(list).await?;
        names.with_context(|| format!("cannot read {}", self.0.display()))
    }
}

/// Names the setting of a unit that gives access, if systemd runs this process and denies it.
pub(super) fn with_hint(error: io::Error, setting: &str) -> anyhow::Error {
    let is_denied =
        matches!(error.kind(), ErrorKind::ReadOnlyFilesystem | ErrorKind::PermissionDenied);
    match is_denied && std::env::var_os("INVOCATION_ID").is_some() {
        true => {
            anyhow!("{error}; under systemd, check the file's owner, and {setting} of the unit")
        }
        false => error.into(),
    }
}

fn put(path: &Path, bytes: &[u8], publish: Publish) -> io::Result<bool> {
    let dir = path.parent().expect("an object is in a directory");
    directories::create(dir, directories::BY_UMASK)?;
    let random = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
    let temporary = dir.join(format!("{TEMP_PREFIX}{random:x}"));
    let write = || {
        // The file holds the cluster's data, so only its owner may read it.
        let mut options = File::options();
        let mut file = options.write(true).create_new(true).mode(0o600).open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        drop(file);
        let is_new = match publish(&temporary, path) {
            Ok(()) => true,
            Err(error) if error.kind() == ErrorKind::AlreadyExists => false,
            Err(error) => return Err(error),
        };
        directories::sync_parent(path).map(|()| is_new)
    };
    let written = write();
    // A leftover temporary file is harmless: its name is not that of an object.
    let _ = fs::remove_file(&temporary);
    written
}

/// Removes a file, and its directory if that is empty then.
fn remove(path: &Path) -> io::Result<()> {
    fs::remove_file(path)?;
    if let Some(dir) = path.parent() {
        let _ = fs::remove_dir(dir);
    }
    Ok(())
}

fn walk(dir: &Path, subdir: &str, after: &str, names: &mut Vec<String>) -> io::Result<()> {
    for entry in entries(&dir.join(subdir))? {
        let Ok(name) = entry.file_name().into_string() else { continue };
        let name = format!("{subdir}/{name}");
        match entry.file_type()?.is_dir() {
            true => walk(dir, &name, after, names)?,
            false if *name <= *after => {}
            // Skip empty files. The page can archive to a directory too, and leaves one if the
            // browser is killed during a write.
            false if entry.metadata().is_ok_and(|file| file.len() == 0) => {}
            false => names.push(name),
        }
    }
    Ok(())
}

/// The entries of a directory; none if it does not exist.
fn entries(dir: &Path) -> io::Result<Vec<fs::DirEntry>> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.collect(),
    }
}
