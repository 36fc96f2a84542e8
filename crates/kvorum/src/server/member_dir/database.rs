//! `member/snap/db`: a hard link to the member's current store file, so that every way to copy it
//! gets the data. Only a file system without hard links gets a symbolic one.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use storage::Directory as _;
use storage::std_fs::StdDirectory;

use super::{CLAIM, DATABASE, SNAP, etcd_files, owner};
use crate::files::OpenFile;
use crate::member_database::{PLACEHOLDER, RESTORED_PLACEHOLDER, header, revision};
use crate::restored::{is_unstarted, sync_dir, write_synced};

/// The beginning of the name of a database that an earlier release has not kept current.
pub(super) const OUTDATED: &str = "outdated-db";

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
        None => is_placeholder(dir),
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

pub(super) fn is_placeholder(dir: &Path) -> bool {
    first_bytes(&dir.join(DATABASE))
        .is_some_and(|text| text == PLACEHOLDER || text == RESTORED_PLACEHOLDER)
}

pub(super) fn first_bytes(path: &Path) -> Option<api::Bytes> {
    header(&OpenFile::open(path).ok()?)
}

fn is_store(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"store-"))
}

/// Whether the database is what [`relink`] has made, or a copy that was made with the directory.
pub(super) fn is_own(dir: &Path) -> bool {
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

/// Fails if the log would add later writes to a copy of `member` that was put back.
pub(super) fn check_put_back(dir: &Path, directory: &StdDirectory) -> Result<()> {
    let (log, _) = storage::read_log(directory)?;
    if !dir.join(DATABASE).exists() {
        // A copy from before the member's first entry has no database.
        ensure!(
            log.entries.is_empty() && node::generation(&log)?.is_none(),
            "`member` seems to be a copy that was put back. It has no data, but the files log-* \
             beside it do. To go on with those, remove the file {CLAIM}. To go back to earlier \
             data, restore a backup"
        );
        return Ok(());
    }
    let sealed = directory.open(DATABASE)?.and_then(|file| storage::sealed_batch(&file));
    ensure!(
        sealed == Some(log.next - 1),
        "`member` seems to be a copy that was put back, and the files log-* beside it may have \
         later writes. To go on with those, remove the file {CLAIM}, and move {DATABASE} away. {}",
        way_back(dir)
    );
    Ok(())
}

/// The advice for an operator who wants the data of the database, and no later writes.
fn way_back(dir: &Path) -> String {
    if is_placeholder(dir) {
        return format!("{DATABASE} has no data: to go back to earlier data, restore a backup");
    }
    format!(
        "To go back to the data of {DATABASE}, run `kvorum ctl snapshot restore {} \
         --skip-hash-check --data-dir NEW`, and start on NEW. That begins a new cluster, so \
         restore all its members from this file",
        dir.join(DATABASE).display()
    )
}

/// Whether the database is that of a clean stop, and the log names a later generation. An old copy
/// of the directory was then unpacked over the member's files.
fn is_of_earlier_run(dir: &Path, directory: &StdDirectory) -> Result<bool> {
    let stores = fs::read_dir(dir)?.flatten().filter(|file| is_store(&file.path())).count();
    if stores < 2 || directory.open(DATABASE)?.and_then(|it| storage::sealed_batch(&it)).is_none() {
        return Ok(false);
    }
    let store = node::generation(&storage::read_log(directory)?.0)?.map(storage::store_file);
    Ok(store.and_then(|store| first_bytes(&dir.join(store))) != first_bytes(&dir.join(DATABASE)))
}

/// Fails if the database has data that the member's own files do not have.
pub(super) fn check(dir: &Path, directory: &StdDirectory) -> Result<()> {
    let database = dir.join(DATABASE);
    let mut files = fs::read_dir(dir)?.flatten().map(|file| file.path());
    if let Some(store) =
        files.find(|file| super::is_claimed(dir) && is_store(file) && is_unstarted(file))
    {
        bail!(
            "the store of a restored backup was copied onto {}, and does not belong to the log \
             beside it. To start from that backup, remove `member`, and restore it here",
            store.display()
        );
    }
    if !database.metadata().is_ok_and(|file| file.len() > 0)
        || is_own(dir) && !is_of_earlier_run(dir, directory)?
    {
        return Ok(());
    }
    // A crash has interrupted the first start of a restored directory.
    if is_placeholder(dir) && !super::is_claimed(dir) {
        return Ok(());
    }
    let (log, log_id) = storage::read_log(directory)?;
    let (store, advice) = (node::generation(&log)?.map(storage::store_file), restore_advice(dir));
    let Some((store, log_id)) = store.zip(log_id) else {
        bail!(
            "{DATABASE} does not belong to the files log-* beside `member`, which name no \
             database. Nothing was changed. Put back the files of the member's last run, or move \
             {DATABASE} away to start from the log alone. Otherwise {advice}"
        );
    };
    if !dir.join(&store).exists() {
        bail!(
            "{store} is missing. Nothing was changed. Unless {DATABASE} was replaced, it is the \
             same file: run `ln {} {}`, and start again. Otherwise {advice}",
            database.display(),
            dir.join(&store).display()
        );
    }
    if first_bytes(&database) == first_bytes(&dir.join(&store)) {
        bail!(
            "another file was copied onto {DATABASE}, and through that link it has \
             overwritten {store}. Put back a copy of the whole directory, or {advice}"
        );
    }
    let files = directory.open(DATABASE)?.zip(directory.open(&store)?);
    let is_older = || {
        let revisions = revision(&database).zip(revision(&dir.join(&store)));
        revisions.is_some_and(|(old, current)| old <= current)
    };
    ensure!(
        files.is_some_and(|(old, current)| storage::is_superseded(&old, &current, log_id))
            && is_older(),
        "{DATABASE} is not the same as {store}, so one of the two was replaced. Nothing was \
         changed. To go on with {store} and the log, move {DATABASE} away. {}",
        way_back(dir)
    );
    let outdated = dir.join(format!("{OUTDATED}-{:08x}", crate::server::random()? as u32));
    fs::rename(&database, &outdated).context("cannot move an outdated database away")?;
    tracing::warn!(
        "an earlier release has run here, and has left {DATABASE} behind. That outdated copy is \
         now {}, which you can delete once the member runs",
        outdated.display()
    );
    Ok(())
}

/// The ways on without a usable directory.
pub(super) fn restore_advice(dir: &Path) -> String {
    format!(
        "replace this member, if its cluster runs without it. Only if the whole cluster is lost, \
         begin a new one with `kvorum ctl snapshot restore {} --skip-hash-check --data-dir NEW`",
        dir.join(DATABASE).display()
    )
}
