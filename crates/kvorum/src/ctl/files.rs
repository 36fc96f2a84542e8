//! Creates the files and directories of backups and restores.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use ctl::File;

/// Creates a directory, or checks that it is empty.
pub(crate) fn create_dir(path: &str) -> Result<(), String> {
    let made = fs::create_dir_all(path).and_then(|()| fs::read_dir(path)?.next().transpose());
    match made {
        Ok(None) => Ok(()),
        Ok(Some(_)) => Err(format!("data-dir {path:?} not empty or could not be read")),
        Err(error) => Err(format!("cannot make the directory {path}: {error}")),
    }
}

/// Creates a file, which gets its name when it is finished.
pub(crate) fn create(path: &str) -> Result<impl File, String> {
    let (path, part) = (PathBuf::from(path), PathBuf::from(format!("{path}.part")));
    // A backup holds all data, so only its owner may read it.
    let mut owned = fs::OpenOptions::new();
    let file = owned.write(true).create(true).truncate(true).mode(0o600).open(&part);
    let file = file.map_err(|error| format!("cannot create {}: {error}", part.display()))?;
    Ok(PartialFile { file, part, path })
}

/// A file that has a temporary name until it is complete.
struct PartialFile {
    file: fs::File,
    part: PathBuf,
    path: PathBuf,
}

impl File for PartialFile {
    fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        let written = self.file.write_all(bytes);
        written.map_err(|error| format!("cannot write {}: {error}", self.part.display()))
    }

    fn finish(self) -> Result<(), String> {
        let done = self.file.sync_all().and_then(|()| fs::rename(&self.part, &self.path));
        done.map_err(|error| format!("cannot write {}: {error}", self.path.display()))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // A finished file no longer has this name, so this removes only an unfinished one.
        let _ = fs::remove_file(&self.part);
    }
}
