//! An in-memory file system for the terminal. Files last until the page is closed or its user
//! logs out, so that `snapshot status` and `snapshot restore` can read the result of `snapshot
//! save`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Context;

use api::Bytes;

/// The limit on the total size of stored files. A file beyond it is downloaded but not stored.
const BYTES_MAX: usize = 256 * 1024 * 1024;
/// The home directory, in which the terminal starts.
pub(crate) const HOME: &str = "/root";
/// The directories that every machine has, even without a file in them.
const DIRECTORIES: [&str; 9] =
    ["", "/etc", "/etc/kubernetes/manifests", "/home", "/opt", HOME, "/tmp", "/var", "/var/lib"];

/// Files, by their absolute paths. A directory exists while there is a file in it.
#[derive(Debug, Default)]
pub(crate) struct Files {
    files: BTreeMap<String, Bytes>,
}

thread_local! {
    static FILES: RefCell<Files> = RefCell::default();
    /// The absolute path of the working directory.
    static WORKING: RefCell<String> = RefCell::new(HOME.into());
}

/// The working directory, as `pwd` prints it.
pub(crate) fn working_directory() -> String {
    WORKING.with_borrow(|path| if path.is_empty() { "/".into() } else { path.clone() })
}

/// Changes the working directory, and returns the earlier one.
pub(crate) fn enter(path: &str) -> String {
    let earlier = working_directory();
    WORKING.set(absolute(path));
    earlier
}

/// Runs a command in the home directory, wherever the user's own commands run meanwhile.
pub(crate) async fn at_home<T>(command: impl Future<Output = T>) -> T {
    let mut command = pin!(command);
    let poll = |context: &mut Context<'_>| {
        let earlier = enter(HOME);
        let progress = command.as_mut().poll(context);
        enter(&earlier);
        progress
    };
    poll_fn(poll).await
}

/// Runs `work` with access to the stored files.
pub(crate) fn with<T>(work: impl FnOnce(&mut Files) -> T) -> T {
    FILES.with_borrow_mut(work)
}

/// The absolute path, without `.`, `..` and a slash at its end. That of the root is empty.
pub(crate) fn absolute(path: &str) -> String {
    let relative = path.strip_prefix('~').filter(|rest| rest.is_empty() || rest.starts_with('/'));
    let base = match relative {
        Some(_) => HOME.into(),
        None if path.starts_with('/') => String::new(),
        None => working_directory(),
    };
    let mut absolute = String::new();
    for name in base.split('/').chain(relative.unwrap_or(path).split('/')) {
        match name {
            "" | "." => {}
            ".." => absolute.truncate(absolute.rfind('/').unwrap_or(0)),
            name => absolute.extend(["/", name]),
        }
    }
    absolute
}

impl Files {
    pub(crate) fn get(&self, path: &str) -> Option<Bytes> {
        self.files.get(&absolute(path)).cloned()
    }

    /// Reads a file. The error is Go's, with the files that the user may have meant.
    pub(crate) fn read(&self, path: &str) -> Result<Bytes, String> {
        self.get(path).ok_or_else(|| {
            let is_backup = |name: &&String| !name.starts_with("/etc/") && !name.contains("/snap/");
            let backups: Vec<&str> = self.files.keys().filter(is_backup).map(|n| &**n).collect();
            let hint = match backups.is_empty() {
                true => format!("`snapshot save {path}` creates it"),
                false => format!("the saved files are {}", backups.join(", ")),
            };
            format!("open {path}: no such file or directory\nHint: {hint}.")
        })
    }

    /// The names in a directory. Those of directories end with a slash.
    pub(crate) fn list(&self, path: &str) -> Vec<&str> {
        let inside = absolute(path) + "/";
        let paths = self.files.keys().filter_map(|other| other.strip_prefix(&inside));
        let mut names: Vec<_> = paths.filter_map(|rest| rest.split_inclusive('/').next()).collect();
        names.dedup();
        names
    }

    pub(crate) fn is_directory(&self, path: &str) -> bool {
        DIRECTORIES.contains(&&*absolute(path)) || !self.list(path).is_empty()
    }

    /// Fails if no file can be created at a path.
    pub(crate) fn check_creatable(&self, path: &str) -> Result<(), String> {
        let absolute = absolute(path);
        let mut parents = absolute.match_indices('/').map(|(end, _)| &absolute[..end]);
        if path.ends_with('/') || self.is_directory(path) {
            Err(format!("{path} is a directory: name a file"))
        } else if let Some(file) = parents.find(|parent| self.files.contains_key(*parent)) {
            Err(format!("open {path}: {file} is not a directory"))
        } else {
            Ok(())
        }
    }

    /// All files, by their absolute paths.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&String, &Bytes)> {
        self.files.iter()
    }

    /// Fails if this is a file, or a directory with files.
    pub(crate) fn check_empty(&self, path: &str) -> Result<(), String> {
        if self.list(path).is_empty() && self.get(path).is_none() {
            return Ok(());
        }
        Err(format!(
            "data-dir {path:?} not empty or could not be read\nHint: a restore creates its \
             directory. Name a new one, such as {}-new.",
            absolute(path)
        ))
    }

    /// Replaces a file. Returns false, and stores nothing, if it would exceed [`BYTES_MAX`].
    pub(crate) fn write(&mut self, path: &str, bytes: Vec<u8>) -> bool {
        self.files.remove(&absolute(path));
        let used: usize = self.files.values().map(Bytes::len).sum();
        let fits = Self::is_within_limit(used + bytes.len());
        if fits {
            self.files.insert(absolute(path), bytes.into());
        }
        fits
    }

    /// Removes a file, or a directory with all that is in it.
    pub(crate) fn remove(&mut self, path: &str) {
        let inside = absolute(path) + "/";
        self.files.retain(|other, _| !format!("{other}/").starts_with(&inside));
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
    fn written_files_can_be_read_by_any_of_their_paths() {
        let mut files = Files::default();
        assert!(files.read("a.db").unwrap_err().contains("`snapshot save a.db` creates it"));
        files.write("a.db", vec![1, 2]);
        for path in ["a.db", "./a.db", "~/a.db", "/root//a.db", "/opt/../root/a.db"] {
            assert_eq!(files.read(path).unwrap(), vec![1, 2], "{path}");
        }
        assert!(files.read("b.db").unwrap_err().ends_with("the saved files are /root/a.db."));
        files.write("new/member/db", Vec::new());
        assert!(files.check_empty("new/").is_err() && files.check_empty("ne").is_ok());
        assert_eq!(files.list(""), ["a.db", "new/"]);
        let creatable =
            ["/opt/b.db", "/opt", "b/", "a.db/b.db"].map(|p| files.check_creatable(p).is_ok());
        assert_eq!(creatable, [true, false, false, false]);
        files.remove("new");
        assert_eq!(files.list("/root"), ["a.db"]);
    }
}
