//! `member/snap/db`: a hard link to the member's current store file, so that every way to copy it
//! gets the data. Only a file system without hard links gets a symbolic one.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::{DATABASE, SNAP, etcd_files, owner};
use crate::files::OpenFile;
use crate::member_database::{PLACEHOLDER, header};
use crate::restored::{sync_dir, write_synced};

/// Links the database to a generation, or makes it a placeholder. It does nothing in a `member`
/// that was wiped meanwhile, or still has the database of an etcd.
pub(in crate::server) fn relink(dir: &Path, generation: Option<u64>) -> Result<()> {
    if owner(dir).is_none() || etcd_files::has_database(dir) && !etcd_files::is_kept(dir) {
        return Ok(());
    }
    let (database, new) = (dir.join(DATABASE), dir.join(SNAP).join("db.new"));
    let store = generation.map(|number| dir.join(storage::store_file(number)));
    let inode = |path: &Path| path.metadata().map(|file| (file.dev(), file.ino())).ok();
    let is_current = match &store {
        // A missing store file stops the start, and the database may be its last copy.
        Some(store) => inode(store).is_none_or(|store| Some(store) == inode(&database)),
        None => first_bytes(&database).as_deref() == Some(PLACEHOLDER.as_bytes()),
    };
    if is_current {
        return Ok(());
    }
    // If this fails, so does the next step.
    let _ = fs::remove_file(&new);
    let created = match &store {
        Some(store) => fs::hard_link(store, &new)
            .or_else(|_| symlink(store.canonicalize()?, &new))
            .with_context(|| format!("cannot link it to {}", store.display())),
        None => write_synced(&new, PLACEHOLDER),
    };
    if created.is_err() && is_own(dir) {
        // No database is better than one that becomes old.
        let _ = fs::remove_file(&database);
    }
    created?;
    fs::rename(new, database)?;
    sync_dir(&dir.join(SNAP))
}

fn first_bytes(path: &Path) -> Option<api::Bytes> {
    header(&OpenFile::open(path).ok()?)
}

/// Whether the database is what [`relink`] has made, or a copy that was made with the directory.
pub(super) fn is_own(dir: &Path) -> bool {
    let is_store = |path: &Path| {
        path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"store-"))
    };
    let database = dir.join(DATABASE);
    let mut files = fs::read_dir(dir).into_iter().flatten().flatten().map(|file| file.path());
    let is_copy = |own: api::Bytes| {
        own == PLACEHOLDER
            || files.any(|file| is_store(&file) && first_bytes(&file) == Some(own.clone()))
    };
    !etcd_files::has_database(dir)
        && (fs::read_link(&database).is_ok_and(|target| is_store(&target))
            || first_bytes(&database).is_some_and(is_copy))
}

/// Fails if the database has data that the member's own files do not have.
pub(super) fn check(dir: &Path) -> Result<()> {
    let is_empty = !dir.join(DATABASE).metadata().is_ok_and(|file| file.len() > 0);
    ensure!(
        is_empty || is_own(dir),
        "{DATABASE} is not the same as a file store-* beside `member`, so one of the two was \
         replaced or removed. Nothing was changed. To start from the file store-*, move {DATABASE} \
         away. To start from {DATABASE} instead, {}",
        restore_advice(dir)
    );
    Ok(())
}

pub(super) fn restore_advice(dir: &Path) -> String {
    format!(
        "begin a new cluster with `kvorum ctl snapshot restore {} --skip-hash-check --data-dir NEW`",
        dir.join(DATABASE).display()
    )
}
