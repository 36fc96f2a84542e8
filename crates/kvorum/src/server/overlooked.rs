//! Refuses a first start while etcd's data lies where etcd would look for it, and this member
//! would not.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use super::flags::has_data;
use super::from_etcd::WAL_DIR;
use super::{disk, member_dir};

/// Checks etcd's default directory, for a member `name` that has no `--data-dir`, and so uses
/// `own`.
pub(super) fn check_default_dir(name: &str, own: &Path) -> Result<()> {
    let etcds = own.with_extension("etcd");
    ensure!(
        has_data(Some(own), Some(name)) || !has_data(Some(&etcds), Some(name)),
        "{etcds} has the data of member {name}, but without --data-dir this server would start \
         empty in {own}. Nothing was changed. To continue with that data, add --data-dir {etcds}. \
         To start empty, add --data-dir {own}",
        etcds = etcds.display(),
        own = own.display()
    );
    Ok(())
}

/// Checks `--wal-dir`. Even a database that looks unused may lack writes that are in that log.
pub(super) fn check_wal_dir(wal_dir: &Path, data_dir: &Path) -> Result<()> {
    let is_unread = has_etcd_log(wal_dir)
        && disk::is_empty(data_dir)
        && !member_dir::is_restored(data_dir)
        && !has_etcd_log(&data_dir.join(WAL_DIR));
    ensure!(
        !is_unread,
        "--wal-dir {} has the log of an etcd, which a take-over reads only from {}. Nothing was \
         changed. To continue with etcd's data, name its directory in --data-dir, and copy the log \
         files to `{WAL_DIR}` in there. To start without that log, leave out --wal-dir",
        wal_dir.display(),
        data_dir.join(WAL_DIR).display()
    );
    tracing::warn!("--wal-dir has no effect: the log is in {}", data_dir.display());
    Ok(())
}

pub(super) fn has_etcd_log(dir: &Path) -> bool {
    let mut files = fs::read_dir(dir).into_iter().flatten().flatten();
    files.any(|file| file.path().extension().is_some_and(|extension| extension == "wal"))
}
