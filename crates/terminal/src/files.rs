//! An in-memory file system for the browser's etcdctl terminal. Files last until the page is
//! closed, so that `snapshot status` and `snapshot restore` can read the result of `snapshot save`.

use std::cell::RefCell;
use std::collections::BTreeMap;

use api::Bytes;

/// The limit on the total size of stored files. A file beyond it is downloaded but not stored.
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// Files, by their paths.
#[derive(Debug, Default)]
pub(crate) struct Files {
    files: BTreeMap<String, Bytes>,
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

    /// Fails if a file lies in this directory.
    pub(crate) fn check_empty(&self, path: &str) -> Result<(), String> {
        let inside = format!("{path}/");
        match self.files.keys().any(|other| other.starts_with(&inside)) {
            true => Err(format!("data-dir {path:?} not empty or could not be read")),
            false => Ok(()),
        }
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
        files.write("new/member/db", Vec::new());
        assert!(files.check_empty("new").is_err() && files.check_empty("ne").is_ok());
    }
}
