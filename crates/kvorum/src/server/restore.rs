//! Initializes a member from etcd's files in its data directory: either a restored backup, or the
//! data of an etcd member that has run there.
//!
//! ```text
//!  DIR/member/snap/db   from `etcdutl snapshot restore`, or of etcd itself
//!       │ first start                 └── with DIR/member/wal: see `from_etcd`
//!       ▼
//!  this member's store file, and a log that begins after it
//! ```
//!
//! As in etcd, each member of a new cluster begins with the same backup.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use backup::Import;
use node::Config;
use storage::Opened;
use storage::std_fs::StdDirectory;

use super::flags::Settings;
use super::{config, disk, from_etcd};

const DATABASE: &str = "member/snap/db";

/// Imports etcd's files, unless there are none or they were imported before.
pub(super) fn restore(settings: &mut Settings, log_id: u64) -> Result<()> {
    let dir = settings.data_dir.clone();
    if !disk::has_etcd_files(&dir) {
        return Ok(());
    }
    let (cache_bytes, limits) = (settings.cache_bytes, settings.limits);
    let open = || {
        let directory = Arc::new(StdDirectory::open(&dir)?);
        disk::open_files(directory, log_id, cache_bytes, &limits)
    };
    // Skip the import if it has completed before. Its last step writes a slot (a metadata record)
    // to the log, so a log without slots means that a crash interrupted it.
    if !disk::is_empty(&dir) {
        let has_etcd_run_since = has_etcd_run_since(&dir);
        let recovered = open()?.recovered;
        if let Some(converted) = node::from_etcd::converted_members(&recovered) {
            if has_etcd_run_since {
                tracing::warn!(
                    "etcd seems to have run in {} after it was taken over, and this member does \
                     not have its newer writes. To take it over anew, copy `member` into an empty \
                     data directory, on all members",
                    dir.display()
                );
            }
            from_etcd::warn_of_omitted_voters(&dir, &converted);
        }
        if !recovered.slots.is_empty() {
            return Ok(());
        }
    }
    let path = dir.join(DATABASE);
    let _locked = lock(&path)?;
    let database = from_etcd::read_database(&path)?;
    let context = || format!("cannot restore {}", path.display());
    if let Some(log) = from_etcd::read_log(&dir, &database)? {
        let (opened, config) = (open()?, config(settings)?);
        return from_etcd::take_over(&dir, database, &log, opened, &config).with_context(context);
    }
    settings.check_first_start()?;
    tracing::info!("restoring {DATABASE}");
    if database.rows().next().is_none() {
        tracing::warn!(
            "{} has no keys, so this member starts empty. If etcd ran here with --wal-dir, its \
             log may have some: put `member` into an empty data directory, and that log into \
             `member/wal`",
            path.display()
        );
    }
    restore_backup(open()?, &database, &config(settings)?).with_context(context)
}

/// Whether etcd's database was written clearly later than all of this member's own files.
fn has_etcd_run_since(dir: &Path) -> bool {
    let modified =
        |path: &Path| path.metadata().ok().filter(std::fs::Metadata::is_file)?.modified().ok();
    let own =
        dir.read_dir().into_iter().flatten().flatten().filter_map(|file| modified(&file.path()));
    let later = own
        .max()
        .zip(modified(&dir.join(DATABASE)))
        .and_then(|(own, etcd)| etcd.duration_since(own).ok());
    later.is_some_and(|later| later.as_secs() >= 1)
}

/// Locks etcd's database as etcd does while it runs.
fn lock(path: &Path) -> Result<File> {
    let file = File::open(path).with_context(|| {
        format!(
            "{} cannot be read, and without it etcd's data is incomplete; give this member a \
             directory with all of etcd's files, or an empty one",
            path.display()
        )
    })?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!(
            "{} is in use: stop the etcd that runs there, then start this server again",
            path.display()
        ),
        Err(TryLockError::Error(error)) => {
            Err(anyhow!(error).context(format!("{} cannot be locked", path.display())))
        }
    }
}

/// Makes the store from a backup, and a log that begins after it.
fn restore_backup(
    opened: Opened<Arc<StdDirectory>>,
    backup: &Import,
    config: &Config,
) -> Result<()> {
    let applied_state = node::restored::applied_state(backup.auth()?);
    let records = |digest| node::restored::records(config, digest);
    Ok(storage::restore(opened, from_etcd::history(backup)?, applied_state, records)?)
}
