//! An in-memory file system for the browser's etcdctl terminal. Files last until the page is
//! closed, so that `snapshot status` and `snapshot restore` can read the result of `snapshot save`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;

/// The limit on the total size of stored files. A file beyond it is downloaded but not stored.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// Files and directories, by their paths.
#[derive(Debug, Default)]
pub(crate) struct Files {
    files: BTreeMap<String, Bytes>,
    dirs: BTreeSet<String>,
}

thread_local! {
    static FILES: RefCell<Files> = RefCell::default();
}

/// Runs `work` with access to the stored files.
pub(crate) fn with<T>(work: impl FnOnce(&mut Files) -> T) -> T {
    FILES.with_borrow_mut(work)
}

impl Files {
    pub(crate) fn read(&self, path: &str) -> Result<Bytes, String> {
        self.files.get(path).cloned().ok_or_else(|| match self.files.is_empty() {
            true => format!("open {path}: no such file: `snapshot save {path}` creates one"),
            false => {
                let names: Vec<&str> = self.files.keys().map(String::as_str).collect();
                format!("open {path}: no such file: available files: {}", names.join(", "))
            }
        })
    }

    /// Creates a directory and its parents. If it exists, it must be empty.
    pub(crate) fn create_dir(&mut self, path: &str) -> Result<(), String> {
        let inside = format!("{path}/");
        let is_used = self.files.keys().chain(&self.dirs).any(|other| other.starts_with(&inside));
        if is_used {
            return Err(format!("data-dir {path:?} not empty or could not be read"));
        }
        self.dirs.insert(path.to_owned());
        Ok(())
    }

    /// Whether `path` is inside a directory made by [`create_dir`](Self::create_dir).
    pub(crate) fn is_in_created_dir(&self, path: &str) -> bool {
        self.dirs.iter().any(|dir| path.starts_with(&format!("{dir}/")))
    }

    /// Replaces a file. The new contents are dropped if they would exceed [`BYTES_MAX`].
    pub(crate) fn write(&mut self, path: &str, bytes: Vec<u8>) {
        self.files.remove(path);
        let used: usize = self.files.values().map(Bytes::len).sum();
        if used + bytes.len() <= BYTES_MAX {
            self.files.insert(path.to_owned(), bytes.into());
        }
    }

    /// Whether a file of this size would fit if no other were stored.
    pub(crate) fn is_within_limit(bytes: usize) -> bool {
        bytes <= BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_files_can_be_read() {
        let mut files = Files::default();
        assert!(files.read("a.db").unwrap_err().contains("`snapshot save a.db` creates one"));
        files.write("a.db", vec![1, 2]);
        assert_eq!(files.read("a.db").unwrap(), vec![1, 2]);
        assert!(files.read("b.db").unwrap_err().ends_with("available files: a.db"));
        files.create_dir("new").unwrap();
        files.create_dir("new/member").unwrap();
        assert!(files.is_in_created_dir("new/member/db") && !files.is_in_created_dir("news"));
        assert!(files.create_dir("new").is_err());
    }
}
