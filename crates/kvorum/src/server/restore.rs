//! Starts a member from the files of etcd in its directory: a backup, or the data of an etcd that
//! has served.
//!
//! ```text
//!  DIR/member/snap/db   from `etcdutl snapshot restore`, or of etcd itself
//!       │ first start                 └── with DIR/member/wal: see `from_etcd`
//!       ▼
//!  the store's first generation, and a log that begins after it
//! ```
//!
//! As in etcd, each member of a new cluster begins with the same backup.

use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use backup::Import;
use node::Config;
use storage::std_fs::StdDirectory;
use storage::{History, Opened};

use super::flags::Settings;
use super::{config, disk, from_etcd};

const ETCDS: &str = "member";
const DATABASE: &str = "member/snap/db";

/// Whether a directory has files of etcd.
pub(super) fn is_due(dir: &Path) -> bool {
    dir.join(ETCDS).exists()
}

/// Restores the data in the files of etcd, unless there are none or that was done before.
pub(super) fn restore(settings: &mut Settings, log_id: u64) -> Result<()> {
    let dir = settings.data_dir.clone();
    if !is_due(&dir) {
        return Ok(());
    }
    let (cache_bytes, limits) = (settings.cache_bytes, settings.limits);
    let open = || {
        let directory = Arc::new(StdDirectory::open(&dir)?);
        disk::open_files(directory, log_id, cache_bytes, &limits)
    };
    // The last step of a restore names the store in the log. If the log names none, a crash has
    // interrupted the restore.
    if !disk::is_empty(&dir) && !open()?.recovered.slots.is_empty() {
        return Ok(());
    }
    let path = dir.join(DATABASE);
    let _locked = lock(&path)?;
    let database = read(&path)?;
    let cannot = || format!("cannot restore {}", path.display());
    if let Some(log) = from_etcd::read_log(&dir, &database)? {
        let (opened, config) = (open()?, config(settings)?);
        return from_etcd::take_over(&dir, database, &log, opened, &config).with_context(cannot);
    }
    settings.check_first_start()?;
    tracing::info!("restoring {DATABASE}");
    fill(open()?, &database, &config(settings)?).with_context(cannot)
}

/// Locks etcd's database as etcd does while it runs.
fn lock(path: &Path) -> Result<File> {
    let file = File::open(path).with_context(|| {
        format!(
            "{} cannot be read, and without it the data of etcd are not whole; give this member a \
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

/// Reads a database of etcd.
pub(super) fn read(path: &Path) -> Result<Import> {
    let cannot = || format!("cannot read {}", path.display());
    Import::open(fs::read(path).with_context(cannot)?.into()).with_context(cannot)
}

/// The contents of a database, in the form that the store takes.
pub(super) fn history(
    database: &Import,
) -> Result<History<impl Iterator<Item = Row>>, backup::Invalid> {
    let rows = database.rows().map(|row| row.map(|row| (row.key, row.value)));
    let leases = database.leases()?.into_iter().map(|lease| (lease.id, lease.ttl)).collect();
    Ok(History { rows, compact_revision: database.compact_revision()?, leases })
}

/// Key and value, as etcd stores them.
type Row = Result<(api::Bytes, api::Bytes), backup::Invalid>;

/// Makes the store from a backup, and a log that begins after it.
fn fill(opened: Opened<Arc<StdDirectory>>, backup: &Import, config: &Config) -> Result<()> {
    let applied_state = node::restored::applied_state(backup.auth()?);
    let records = |digest| node::restored::records(config, digest);
    Ok(storage::restore(opened, history(backup)?, applied_state, records)?)
}
