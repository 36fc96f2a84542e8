//! The files in the data directory in which a replica saves keys before it deletes them.

use std::fs;
use std::path::PathBuf;

use sidecar::follow::{NewFile, SavedFiles};

use crate::files;
use crate::restored::sync_dir;

pub(super) struct InDirectory(pub(super) PathBuf);

impl SavedFiles for InDirectory {
    fn names(&self) -> Result<Vec<String>, String> {
        let entries = fs::read_dir(&self.0).map_err(|error| error.to_string())?;
        Ok(entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect())
    }

    fn size(&self, name: &str) -> Result<u64, String> {
        self.0.join(name).metadata().map(|file| file.len()).map_err(|error| error.to_string())
    }

    fn create(&self, name: &str, bytes: u64) -> Result<Box<dyn NewFile>, String> {
        files::check_space(&self.0, bytes)?;
        let file = files::create(&self.location(name))?;
        Ok(Box::new(Unfinished { file, dir: self.0.clone() }))
    }

    fn remove(&self, name: &str) -> Result<(), String> {
        fs::remove_file(self.0.join(name)).map_err(|error| error.to_string())
    }

    fn location(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

struct Unfinished<F> {
    file: F,
    dir: PathBuf,
}

impl<F: ctl::File + Send> NewFile for Unfinished<F> {
    fn append(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.file.append(bytes)
    }

    fn finish(self: Box<Self>) -> Result<(), String> {
        self.file.finish()?;
        sync_dir(&self.dir).map_err(|error| format!("{error:#}"))
    }
}
