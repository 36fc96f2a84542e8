//! Creates the files and directories of backups and restores.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::PathBuf;

use ctl::File;

/// Creates a directory that only its owner may enter, or checks that it is empty.
pub(crate) fn create_dir(path: &str) -> Result<(), String> {
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    let first_entry = created.and_then(|()| fs::read_dir(path)?.next().transpose());
    match first_entry {
        Ok(None) => Ok(()),
        Ok(Some(_)) => Err(format!("data-dir {path:?} not empty or could not be read")),
        Err(error) => Err(format!("cannot create the directory {path}: {error}")),
    }
}

/// Creates a file under a temporary name. [`File::finish`] renames it to `path`.
pub(crate) fn create(path: &str) -> Result<impl File, String> {
    let (path, temp_path) = (PathBuf::from(path), PathBuf::from(format!("{path}.part")));
    // A backup holds all data, so only its owner may read it. A file that was left would keep its
    // mode; if it cannot be removed, creating the new one fails.
    let _ = fs::remove_file(&temp_path);
    let mut options = fs::OpenOptions::new();
    let file = options.write(true).create_new(true).mode(0o600).open(&temp_path);
    let file = file.map_err(|error| format!("cannot create {}: {error}", temp_path.display()))?;
    Ok(PartialFile { file, temp_path, path })
}

struct PartialFile {
    file: fs::File,
    temp_path: PathBuf,
    path: PathBuf,
}

impl File for PartialFile {
    fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        let written = self.file.write_all(bytes);
        written.map_err(|error| format!("cannot write {}: {error}", self.temp_path.display()))
    }

    fn finish(self) -> Result<(), String> {
        let result = self.file.sync_all().and_then(|()| fs::rename(&self.temp_path, &self.path));
        result.map_err(|error| format!("cannot write {}: {error}", self.path.display()))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        // A finished file no longer has this name, so this removes only an unfinished one.
        let _ = fs::remove_file(&self.temp_path);
    }
}
