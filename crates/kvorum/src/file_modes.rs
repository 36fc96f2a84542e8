//! Takes other users' permissions from the files that an earlier version or a copy has left open.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// The permissions of the group and of all other users.
const OTHERS: u32 = 0o077;

/// Restricts the files in `dir` whose names `is_own` accepts. Other files and the directory stay as
/// they are, because it may be a volume or a home. A failure is only a warning: the file may belong
/// to another user, or its file system may have no modes.
pub(crate) fn restrict(dir: &Path, is_own: impl Fn(&str) -> bool) {
    // The caller reports a directory that cannot be read.
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| entry.file_name().to_str().is_some_and(&is_own)) {
        let path = entry.path();
        if let Err(error) = restrict_file(&path) {
            let path = path.display();
            tracing::warn!("other users may be able to read {path}: cannot set its mode: {error}");
        }
    }
}

fn restrict_file(path: &Path) -> io::Result<()> {
    let file = fs::metadata(path)?;
    let mode = file.permissions().mode();
    match file.is_file() && mode & OTHERS != 0 {
        true => fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS)),
        false => Ok(()),
    }
}
