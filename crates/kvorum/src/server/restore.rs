//! Initializes a member from the directory `member` in its data directory: either a restored
//! backup, or the data of an etcd member that has run there.
//!
//! ```text
//!  DIR/member/snap/db   from etcd's `etcdutl snapshot restore`, or of etcd itself
//!       │ first start                 └── with DIR/member/wal: see `from_etcd`
//!       ▼
//!  this member's store file, and a log that begins after it
//!       ▲
//!  DIR/member/store-00000001   from Kvorum's own restores: see `restored`
//! ```
//!
//! As in etcd, each member of a new cluster begins with the same backup.

mod imported;
mod members;

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail, ensure};
use api::Bytes;
use backup::Import;
use storage::std_fs::StdDirectory;
use storage::{Directory as _, Log, LogOptions, RESTORED_FILE, Record, Recovered};
use units::progress::{Amount, Output};

pub(super) use self::imported::{expect_marks, mark_as_own};
use super::flags::{Location, Settings};
use super::member_dir::{self, DATABASE};
use super::{config, disk, from_etcd};
use crate::long_work::Progress;
use crate::restored::{self, NewStore, Restored};

/// Imports what is in `member`, unless there is nothing or it was imported before. Fails if the
/// directory holds other data, too.
pub(super) fn restore(settings: &mut Settings, log_id: u64) -> Result<()> {
    let dir = settings.data_dir.clone();
    if disk::is_empty(&dir) {
        restored::check_finished(&dir)?;
    }
    if !member_dir::has_import(&dir) {
        return Ok(());
    }
    imported::check_not_nested(&dir)?;
    let options = LogOptions::new(log_id, settings.limits.log_reserve_bytes());
    let open = || {
        NewMember::open(&dir, options)
            .with_context(|| format!("cannot use the data directory {}", dir.display()))
    };
    // The last step of an import writes a slot (a metadata record) to the log, so a log without
    // slots means that a crash interrupted it.
    if !disk::is_empty(&dir) {
        let has_etcd_run_since = has_etcd_run_since(&dir);
        let (_log, recovered) = open()?.log;
        if !recovered.slots.is_empty() {
            return resume(&dir, &recovered, has_etcd_run_since);
        }
    }
    settings.location = Location::Imported;
    match Restored::find(&dir)? {
        Some(restored) => {
            ensure!(
                !member_dir::has_other_files(&dir),
                "`member` in {} has both a restored backup and other data, in member/snap or \
                 member/wal. Nothing was changed. To start from the backup, move these two away. \
                 To start from the other data, move member/{RESTORED_FILE}, member/digest and \
                 member/members away",
                dir.display()
            );
            members::adopt(settings, None)?;
            let member = open()?;
            restored.move_store()?;
            member.begin_log(node::restored::records(&config(settings)?, restored.digest))?;
            restored.close()
        }
        None => import(settings, open),
    }
}

/// Checks `member` in a directory whose log has begun.
fn resume(dir: &Path, recovered: &Recovered, has_etcd_run_since: bool) -> Result<()> {
    if let Some(restored) = Restored::find(dir)? {
        ensure!(!restored.has_store(), imported::conflict(dir));
        return restored.close();
    }
    if member_dir::is_claimed(dir) {
        return Ok(());
    }
    // A directory of an early version is checked once it has been converted.
    let Ok(Some(owner)) = node::owner(recovered) else { return Ok(()) };
    imported::check(dir, &owner)?;
    if has_etcd_run_since {
        tracing::warn!(
            "etcd seems to have run in {} after it was taken over, and this member does not have \
             its newer writes. They stay in etcd's files, which move to the folder \
             `member.etcd-…`. To take them over anew, copy that folder into an empty data \
             directory as `member`, on all members",
            dir.display()
        );
    }
    Ok(())
}

/// Applies what an import at an earlier start has decided.
pub(super) fn adopt_earlier(settings: &mut Settings, recovered: &Recovered) -> Result<()> {
    let Some(owner) = node::owner(recovered)? else { return Ok(()) };
    if let Some(converted) = node::from_etcd::converted_members(recovered) {
        from_etcd::warn_of_omitted_voters(&member_dir::kept_in(&settings.data_dir), &converted);
    }
    match !owner.has_formed && node::restored::digest_in(&owner.token).is_some() {
        true => members::adopt(settings, Some(owner.name)),
        false => Ok(()),
    }
}

/// Makes the store and the log from etcd's files.
fn import(settings: &mut Settings, open: impl Fn() -> Result<NewMember>) -> Result<()> {
    let dir = settings.data_dir.clone();
    let path = dir.join(DATABASE);
    let _locked = lock(&path)?;
    let database = from_etcd::read_database(&path)?;
    let context = || format!("cannot restore {}", path.display());
    if let Some(log) = from_etcd::read_log(&dir, &database)? {
        let (member, config) = (open()?, config(settings)?);
        return from_etcd::take_over(settings, database, &log, member, &config)
            .with_context(context);
    }
    from_etcd::check_not_left_empty(&dir, &database)?;
    members::adopt(settings, None)?;
    tracing::info!("restoring {DATABASE}");
    let (member, applied_state) = (open()?, node::restored::applied_state(database.auth()?));
    let digest = member.write_store(&database, applied_state, "restoring").with_context(context)?;
    let config = config(settings)?;
    member.begin_log(node::restored::records(&config, digest)).with_context(context)?;
    imported::mark(&dir, config.incarnation);
    Ok(())
}

/// The directory of a member that may not have begun its log yet.
pub(super) struct NewMember {
    path: PathBuf,
    directory: Arc<StdDirectory>,
    log: (Log<Arc<StdDirectory>>, Recovered),
}

impl NewMember {
    fn open(path: &Path, options: LogOptions) -> Result<Self> {
        let directory = Arc::new(StdDirectory::open(path)?);
        // No member has used a restored store while its digest exists.
        let log = match Restored::find(path)?.is_some_and(|restored| !restored.has_store()) {
            true => Log::open(directory.clone(), options)?,
            false => Log::open_unless_lost(directory.clone(), options)?,
        };
        Ok(Self { path: path.to_owned(), directory, log })
    }

    /// Makes the store from a database of etcd, and returns the digest of its rows.
    pub(super) fn write_store(
        &self,
        database: &Import,
        applied_state: Bytes,
        activity: &str,
    ) -> Result<u64> {
        let write = || {
            // Free the space of an interrupted attempt first.
            self.directory.remove(RESTORED_FILE)?;
            restored::check_space(&self.path, database)?;
            let mut store = NewStore::begin(&self.path)?;
            let (mut parts, mut progress) =
                (database.parts(false), Progress::new(activity, Output::Log));
            while let Some(rows) = parts.next() {
                store.add(rows?)?;
                let (done, total) = parts.progress();
                progress.show(Amount::Bytes(done, total));
            }
            store.finish(&database.metadata()?, applied_state)
        };
        // If the incomplete file cannot be removed, the next start removes it.
        write().inspect_err(|_| drop(self.directory.remove(RESTORED_FILE)))
    }

    pub(super) fn begin_log(self, records: Vec<Record>) -> Result<()> {
        Ok(storage::begin_log(self.log, records)?)
    }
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
