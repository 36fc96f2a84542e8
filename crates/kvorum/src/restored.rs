//! A data directory that is restored from a backup or an archive, before its member's first start.
//!
//! ```text
//!  DIR/member.new/…              while the restore runs; renamed to `member` once it is complete
//!  DIR/member/store-00000001     the store; the first start moves it to DIR, and begins the log
//!  DIR/member/snap/db            a line of text: scripts see data, and etcd refuses to start
//!  DIR/member/digest             the digest of its rows, until the log has begun
//!  DIR/member/members            the restore's --name and --initial-cluster, a line each
//!  DIR/member/archive            the id of the archived cluster, if it comes from an archive
//! ```
//!
//! All is in `member`, because etcd's users move that directory to its final place.

use std::fs::{self, Permissions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use anyhow::{Context, Result, anyhow, bail, ensure};
use api::Bytes;
use api::history::HistoryRow;
use backup::{Import, Metadata};
use storage::std_fs::{FILE_MODE, StdDirectory, StdFile};
use storage::{RESTORED_FILE, Restore};
use units::progress::size;

use crate::files::{self, WriteBehind};
use crate::member_database::RESTORED_PLACEHOLDER;

const STAGING_DIR: &str = "member.new";
const MEMBER_DIR: &str = "member";
/// The file by which a data directory claims its `member`.
pub(crate) const CLAIM: &str = "owns-member";
const DIGEST_FILE: &str = "digest";
const MEMBERS_FILE: &str = "members";
const ORIGIN_FILE: &str = "archive";

/// The text in the store of a restore until its first start, and its position, which the store's
/// header does not use. Such a store must never get the log of another member.
const UNSTARTED: (&[u8], u64) = (b"restored, and not started", 6144);

/// The size of the store's cache during a restore.
const CACHE_BYTES: usize = 64 * 1024 * 1024;
/// The number of parts that may wait for the thread that writes the store.
const QUEUED_PARTS: usize = 2;
/// A store takes at most this many times the size of its backup.
const STORE_FACTOR_MAX: u64 = 4;
/// The index and partly filled pages usually add at least this fraction of the rows.
const STORE_OVERHEAD_DIVISOR: u64 = 4;

/// A directory that is being restored. A thread writes the store, while the caller reads the next
/// rows. If this is dropped before it is finished, what it has written is removed.
pub(crate) struct Restoring {
    dir: PathBuf,
    writer: Option<(SyncSender<Step>, JoinHandle<Result<()>>)>,
}

enum Step {
    Restart,
    Rows(Vec<HistoryRow>),
    Finish(Metadata),
}

impl Restoring {
    /// Creates `dir`. If it exists, it must be empty, but for the rest of an interrupted restore,
    /// or the files of a member whose `member` was wiped. The first start moves those aside.
    pub(crate) fn create(dir: &Path) -> Result<Self> {
        let create =
            |dir: &Path| files::create_dir(&dir.to_string_lossy()).map_err(anyhow::Error::msg);
        let staging = dir.join(STAGING_DIR);
        if staging.exists() {
            // The lock shows whether that restore still runs.
            drop(StdDirectory::open(&staging)?);
            fs::remove_dir_all(&staging)?;
        }
        match dir.join(CLAIM).exists() && !dir.join(MEMBER_DIR).exists() {
            // The lock shows whether that member still runs.
            true => drop(StdDirectory::open(dir)?),
            false => create(dir)?,
        }
        // The owner of a mounted directory may be another user. The files are private anyway.
        let _ = fs::set_permissions(dir, Permissions::from_mode(0o700));
        create(&staging)?;
        let (directory, (steps, queue)) =
            (StdDirectory::open(&staging)?, sync_channel(QUEUED_PARTS));
        let write = move || {
            let _locked = directory;
            write_store(&staging, &queue)
        };
        let thread = std::thread::Builder::new().name("restore".into()).spawn(write)?;
        Ok(Self { dir: dir.to_owned(), writer: Some((steps, thread)) })
    }

    /// Records the id of the archived cluster that is restored.
    pub(crate) fn set_origin(&self, cluster: &str) -> Result<()> {
        write_synced(&self.dir.join(STAGING_DIR).join(ORIGIN_FILE), cluster)
    }

    /// Records the name of the member, and all members of its cluster.
    pub(crate) fn set_members(&self, name: &str, initial_cluster: &str) -> Result<()> {
        let path = self.dir.join(STAGING_DIR).join(MEMBERS_FILE);
        write_synced(&path, &format!("{name}\n{initial_cluster}\n"))
    }

    /// Discards the rows that were added.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.send(Step::Restart)
    }

    pub(crate) fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()> {
        self.send(Step::Rows(rows))
    }

    /// Completes the directory, and makes it durable.
    pub(crate) fn finish(mut self, metadata: Metadata) -> Result<()> {
        self.send(Step::Finish(metadata))?;
        self.join()?;
        let staging = self.dir.join(STAGING_DIR);
        write_mark(&staging.join(RESTORED_FILE), UNSTARTED.0)?;
        let snap = staging.join("snap");
        files::create_dir(&snap.to_string_lossy()).map_err(anyhow::Error::msg)?;
        // A link to the store would invite a copy onto the database of a member that has run, whose
        // log would then be applied to it.
        write_synced(&snap.join("db"), RESTORED_PLACEHOLDER)?;
        sync_dir(&snap)?;
        sync_dir(&staging)?;
        fs::rename(staging, self.dir.join(MEMBER_DIR))?;
        sync_dir(&self.dir)
    }

    fn send(&mut self, step: Step) -> Result<()> {
        if self.writer.as_ref().is_some_and(|(steps, _)| steps.send(step).is_ok()) {
            return Ok(());
        }
        self.join()?;
        bail!("the restore has ended")
    }

    fn join(&mut self) -> Result<()> {
        let Some((steps, thread)) = self.writer.take() else { return Ok(()) };
        drop(steps);
        let written = thread.join().unwrap_or_else(|_| Err(anyhow!("its thread has panicked")));
        written.with_context(|| format!("cannot restore to {}", self.dir.display()))
    }
}

impl Drop for Restoring {
    fn drop(&mut self) {
        // The caller has its own error already. A finished directory no longer has this name.
        let _ = self.join();
        let _ = fs::remove_dir_all(self.dir.join(STAGING_DIR));
    }
}

/// The store of a restore, while it is being written.
pub(crate) struct NewStore {
    store: Restore,
    file: WriteBehind<StdFile>,
    /// The path of the file, while it is one that grows in steps.
    stepped: Option<PathBuf>,
}

impl NewStore {
    /// Creates the store's file in `dir`, or empties it. The caller must hold the directory's lock.
    pub(crate) fn begin(dir: &Path) -> Result<Self> {
        Self::create(dir.join(RESTORED_FILE), true)
    }

    fn create(path: PathBuf, in_steps: bool) -> Result<Self> {
        let file = WriteBehind::new(StdFile::open(&path)?)?;
        let store = Restore::begin_with(
            file.clone(),
            CACHE_BYTES,
            in_steps.then_some(storage::STEP_BYTES),
        )?;
        Ok(Self { store, file, stepped: in_steps.then_some(path) })
    }

    /// Replaces a file that grows in steps by one that holds values of any size.
    fn allow_large_values(&mut self) -> Result<()> {
        let Some(path) = self.stepped.take() else { return Ok(()) };
        fs::remove_file(&path).with_context(|| format!("cannot replace {}", path.display()))?;
        let old = std::mem::replace(self, Self::create(path, false)?);
        Ok(old.store.move_to(&mut self.store)?)
    }

    pub(crate) fn add(&mut self, rows: Vec<HistoryRow>) -> Result<()> {
        if rows.iter().any(|row| row.value.len() > storage::STEPPED_ROW_BYTES) {
            self.allow_large_values()?;
        }
        Ok(self.store.add(rows.into_iter().map(|row| (row.key, row.value)))?)
    }

    /// Completes the store, and makes it durable. Returns the digest of its rows.
    pub(crate) fn finish(mut self, metadata: &Metadata, applied_state: Bytes) -> Result<u64> {
        // The encoding of a lease is less than twice its size in memory.
        let bytes = 2 * (size_of_val(&metadata.leases[..]) + applied_state.len());
        if bytes > storage::STEPPED_SUMMARY_BYTES {
            self.allow_large_values()?;
        }
        let leases = metadata.leases.iter().map(|lease| (lease.id, lease.ttl)).collect();
        let digest = self.store.finish(metadata.compact_revision, leases, applied_state)?;
        self.file.finish()?;
        Ok(digest)
    }
}

fn write_store(path: &Path, steps: &Receiver<Step>) -> Result<()> {
    let mut store = NewStore::begin(path)?;
    for step in steps {
        match step {
            Step::Restart => {
                drop(store);
                store = NewStore::begin(path)?;
            }
            Step::Rows(rows) => store.add(rows)?,
            Step::Finish(metadata) => {
                let applied_state = node::restored::applied_state(metadata.auth.clone());
                let digest = store.finish(&metadata, applied_state)?;
                return write_synced(&path.join(DIGEST_FILE), &format!("{digest:016x}\n"));
            }
        }
    }
    Ok(())
}

fn write_mark(store: &Path, mark: &[u8]) -> Result<()> {
    let file = fs::File::options().write(true).open(store);
    let written =
        file.and_then(|file| file.write_all_at(mark, UNSTARTED.1).and_then(|()| file.sync_all()));
    written.with_context(|| format!("cannot write {}", store.display()))
}

/// Whether a file is the store of a restore that no member has started from.
pub(crate) fn is_unstarted(store: &Path) -> bool {
    let mut found = vec![0; UNSTARTED.0.len()];
    let read = fs::File::open(store).and_then(|file| file.read_exact_at(&mut found, UNSTARTED.1));
    read.is_ok() && found == UNSTARTED.0
}

/// Records that the member in `dir` has started from its restored store, if it has one.
pub(crate) fn mark_as_started(dir: &Path) -> Result<()> {
    let store = dir.join(RESTORED_FILE);
    if is_unstarted(&store) { write_mark(&store, &vec![0; UNSTARTED.0.len()]) } else { Ok(()) }
}

pub(crate) fn write_synced(path: &Path, text: &str) -> Result<()> {
    let mut options = fs::File::options();
    let written = options
        .write(true)
        .create(true)
        .truncate(true)
        .mode(FILE_MODE)
        .open(path)
        .and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
    written.with_context(|| format!("cannot write {}", path.display()))
}

pub(crate) fn sync_dir(dir: &Path) -> Result<()> {
    let synced = fs::File::open(dir).and_then(|dir| dir.sync_all());
    synced.with_context(|| format!("cannot sync {}", dir.display()))
}

/// Refuses a database whose rows cannot fit into the free space of `dir`.
pub(crate) fn check_space(dir: &Path, database: &Import) -> Result<()> {
    let is_short = |free: &u64| *free / STORE_FACTOR_MAX < database.file_size();
    let Some(free) = files::free_bytes(dir).filter(is_short) else { return Ok(()) };
    // Most of a database may be free pages, so measure its rows.
    let mut needed = 0;
    for rows in database.parts(false) {
        needed += rows?.iter().map(|row| (row.key.len() + row.value.len()) as u64).sum::<u64>();
    }
    needed += needed / STORE_OVERHEAD_DIVISOR;
    ensure!(
        needed < free,
        "a store with these keys needs at least {}, and {} has only {} free: make space, or \
         choose another disk",
        size(needed),
        dir.display(),
        size(free)
    );
    Ok(())
}

/// The id of the archived cluster that the directory was restored from.
pub(crate) fn origin(dir: &Path) -> Option<String> {
    fs::read_to_string(dir.join(MEMBER_DIR).join(ORIGIN_FILE)).ok()
}

/// What [`Restoring::set_members`] has recorded, if the restore has named members.
pub(crate) fn members(dir: &Path) -> Result<Option<(String, String)>> {
    let path = dir.join(MEMBER_DIR).join(MEMBERS_FILE);
    let context = || format!("cannot read {}", path.display());
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.with_context(context)?,
    };
    let (name, members) = text.trim_end().split_once('\n').with_context(context)?;
    Ok(Some((name.trim_end().into(), members.into())))
}

/// Fails if a restore into the directory was interrupted, or still runs.
pub(crate) fn check_finished(dir: &Path) -> Result<()> {
    ensure!(
        !dir.join(STAGING_DIR).exists(),
        "a restore into {} has not finished: wait for it, or run it again",
        dir.display()
    );
    Ok(())
}

/// A restored directory whose member has not begun its log yet.
pub(crate) struct Restored {
    dir: PathBuf,
    pub(crate) digest: u64,
}

impl Restored {
    pub(crate) fn find(dir: &Path) -> Result<Option<Self>> {
        let path = dir.join(MEMBER_DIR).join(DIGEST_FILE);
        let context = || format!("cannot read {}", path.display());
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.with_context(context)?,
        };
        let digest = u64::from_str_radix(text.trim(), 16).with_context(context)?;
        Ok(Some(Self { dir: dir.to_owned(), digest }))
    }

    /// Whether the store is still where the restore has written it.
    pub(crate) fn has_store(&self) -> bool {
        self.dir.join(MEMBER_DIR).join(RESTORED_FILE).exists()
    }

    /// Moves the store to the member's files, unless an interrupted start has done so.
    pub(crate) fn move_store(&self) -> Result<()> {
        let member = self.dir.join(MEMBER_DIR);
        let (from, to) = (member.join(RESTORED_FILE), self.dir.join(RESTORED_FILE));
        let context = || format!("cannot move {} to {}", from.display(), to.display());
        match fs::rename(&from, &to) {
            Err(error) if error.kind() == ErrorKind::NotFound && to.exists() => {}
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                fs::copy(&from, &to).with_context(context)?;
                fs::File::open(&to).and_then(|file| file.sync_all()).with_context(context)?;
                sync_dir(&self.dir)?;
                fs::remove_file(&from).with_context(context)?;
            }
            moved => moved.with_context(context)?,
        }
        sync_dir(&self.dir)?;
        sync_dir(&member)
    }

    /// Records that the log has begun, after which the store is no longer that of the digest.
    pub(crate) fn close(self) -> Result<()> {
        let member = self.dir.join(MEMBER_DIR);
        let path = member.join(DIGEST_FILE);
        fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
        sync_dir(&member)
    }
}
