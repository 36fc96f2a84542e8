//! Creates directories durably. A power failure can lose a directory with all that was synced in
//! it, until its parent is synced.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// The mode of a directory that only its owner may enter, as etcd's data directory.
pub(crate) const PRIVATE: u32 = 0o700;
/// The mode of a directory whose permissions the umask decides.
pub(crate) const BY_UMASK: u32 = 0o777;

/// Creates a directory and its missing parents, and syncs each of them into its parent.
pub(crate) fn create(dir: &Path, mode: u32) -> io::Result<()> {
    create_with(dir, mode, sync_parent)
}

/// Makes the name of a file or a directory durable.
pub(crate) fn sync_parent(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let Some(parent) = path.parent() else { return Ok(()) };
    let Err(error) = File::open(parent).and_then(|parent| parent.sync_all()) else { return Ok(()) };
    match error.kind() {
        // Some network file systems have no such call: their server makes a name durable.
        ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
        // A user who may only add to a directory has no means to sync it.
        ErrorKind::PermissionDenied => Ok(()),
        kind => Err(io::Error::new(kind, format!("cannot sync {}: {error}", parent.display()))),
    }
}

fn create_with(
    dir: &Path,
    mode: u32,
    sync_parent: impl FnMut(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<_> = dir.ancestors().take_while(is_missing).collect();
    DirBuilder::new().recursive(true).mode(mode).create(dir)?;
    missing.into_iter().try_for_each(sync_parent)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn each_new_directory_is_synced_into_its_parent() {
        let root = tempfile::tempdir().unwrap();
        let synced_by = |dir: &str| {
            let mut synced = Vec::new();
            let record = |new: &Path| {
                assert_eq!(new.metadata()?.permissions().mode() & 0o777, PRIVATE);
                synced.push(new.strip_prefix(root.path()).unwrap().display().to_string());
                sync_parent(new)
            };
            create_with(&root.path().join(dir), PRIVATE, record).unwrap();
            synced
        };
        assert_eq!(synced_by("a/b/c"), ["a/b/c", "a/b", "a"]);
        assert_eq!(synced_by("a/d"), ["a/d"]);
        assert!(synced_by("a/b").is_empty());
    }
}
