//! The directory `member`, by which etcd's scripts tell whether a member has data, wipe it, and
//! rescue it. The member's own files are beside it, and the *claim* ties the two together.
//!
//! ```text
//!  DIR/owns-member          the claim: an id, and where the data came from
//!  DIR/member/snap/owner    the same id
//!  DIR/member/snap/db       a hard link to the current DIR/store-…
//!  DIR/member.etcd-ID/      etcd's files, from the first write after their import
//!  DIR/wiped-ID/            the member's files, after `member` was removed or replaced
//! ```
//!
//! [`start`] compares the two before a start. [`MemberDir`] keeps `member` current while the member
//! runs. A directory of an earlier release has no claim until its first start.

mod aside;
mod database;
mod etcd_files;
mod start;

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use anyhow::{Context, Result};
use api::identity::Incarnation;
use serde::{Deserialize, Serialize};
use storage::std_fs::StdDirectory;
use storage::{Batch, Record, Recovered};

pub(super) use self::aside::leftovers;
pub(super) use self::database::relink;
pub(super) use self::etcd_files::kept_in;
pub(super) use self::start::{is_restored, prepare};
use super::flags::{Location, Settings};
use crate::directories;
pub(super) use crate::restored::CLAIM;
use crate::restored::{sync_dir, write_synced};

pub(super) const MEMBER: &str = "member";
pub(super) const DATABASE: &str = "member/snap/db";
const SNAP: &str = "member/snap";
const OWNER: &str = "member/snap/owner";

/// What a data directory knows of its `member`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Claim {
    id: String,
    /// Whether the data began as that of an etcd. The manual of 0.2.0 advises to delete `member`
    /// then, so its absence may be no wipe.
    is_taken_over: bool,
    /// While `member` still has the files that were imported: their [state](etcd_files::state).
    etcd_files: Option<String>,
    /// The anchor of the log after the import, if no write had followed it.
    anchor: Option<u64>,
    /// The [`change_times`] at the last start.
    change_times: Option<[(i64, i64); 2]>,
}

impl Claim {
    /// Whether a log has nothing that the imported files lack. An earlier release, or a failure to
    /// move these files, leaves the claim as it was, so only the log can tell.
    fn is_unwritten(&self, log: &Recovered) -> bool {
        self.anchor.is_some() && self.anchor == node::from_etcd::anchor_if_unwritten(log)
    }

    /// Whether `member` was replaced by a copy since the last start, and the files beside it were
    /// not.
    fn is_member_put_back(&self, dir: &Path) -> bool {
        let Some((then, now)) = self.change_times.zip(change_times(dir)) else { return false };
        // `chown -R` changes both times. Only the birth times show a copy after that.
        let is_new = |name, then| birth_time(&dir.join(name)).map(|birth| birth > then);
        then[0] != now[0] && then[1] == now[1]
            || (is_new(OWNER, then[0]), is_new("lock", then[1])) == (Some(true), Some(false))
    }

    fn read(dir: &Path) -> Result<Option<Self>> {
        let path = dir.join(CLAIM);
        let context = || format!("cannot read {}; remove it to start without it", path.display());
        match fs::read(&path) {
            Err(error)
                if [ErrorKind::NotFound, ErrorKind::NotADirectory].contains(&error.kind()) =>
            {
                Ok(None)
            }
            bytes => serde_json::from_slice(&bytes.with_context(context)?).with_context(context),
        }
    }

    fn write(&self, dir: &Path) -> Result<()> {
        let new = dir.join(format!("{CLAIM}.new"));
        write_synced(&new, &(serde_json::to_string(self)? + "\n"))?;
        fs::rename(new, dir.join(CLAIM))?;
        sync_dir(dir)
    }
}

/// The times at which the inodes of two files last changed that no member writes: one in `member`,
/// and one beside it. No copy preserves these times.
fn change_times(dir: &Path) -> Option<[(i64, i64); 2]> {
    let time = |name| dir.join(name).metadata().ok().map(|file| (file.ctime(), file.ctime_nsec()));
    Some([time(OWNER)?, time("lock")?])
}

/// The time at which a file was created, if its file system records that.
fn birth_time(path: &Path) -> Option<(i64, i64)> {
    let time = path.metadata().ok()?.created().ok()?.duration_since(UNIX_EPOCH).ok()?;
    Some((time.as_secs().try_into().ok()?, time.subsec_nanos().into()))
}

/// The id in `member`, if a member of Kvorum has made it its own.
fn owner(dir: &Path) -> Option<String> {
    let text = fs::read_to_string(dir.join(OWNER)).ok()?;
    let id = text.trim();
    u64::from_str_radix(id, 16).is_ok().then(|| id.to_owned())
}

/// Whether `member` has a restored backup or etcd's data, or a part of these.
pub(super) fn has_import(dir: &Path) -> bool {
    let has = |name: &&str| dir.join(MEMBER).join(name).exists();
    ["digest", storage::RESTORED_FILE, MEMBER].iter().any(has) || has_other_files(dir)
}

/// Whether `member` has files in etcd's places that neither a member nor a restore of Kvorum has
/// put there.
pub(super) fn has_other_files(dir: &Path) -> bool {
    let mut snap = fs::read_dir(dir.join(SNAP)).into_iter().flatten().flatten();
    let is_other = |file: fs::DirEntry| match file.file_name().to_str() {
        Some("db") => !database::is_placeholder(dir),
        name => !matches!(name, Some("owner" | "db.new")),
    };
    owner(dir).is_none() && (dir.join(MEMBER).join("wal").exists() || snap.any(is_other))
}

/// Whether a member has started in this directory, but has only waited for its cluster to form.
pub(super) fn is_blank(dir: &Path) -> bool {
    let read = || Some(storage::read_log(&StdDirectory::open(dir).ok()?).ok()?.0);
    // The other conditions spare a member with data a second reading of its log.
    owner(dir).is_some()
        && !dir.join(DATABASE).exists()
        && !has_import(dir)
        && read().is_some_and(|log| node::restored::is_blank(&log))
}

/// The time of the first start in a [blank](is_blank) directory, which has written its `owner`.
pub(super) fn blank_since_ms(dir: &Path) -> Option<u64> {
    let written = dir.join(OWNER).metadata().ok()?.modified().ok().filter(|_| is_blank(dir))?;
    written.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
}

/// Removes the `member` of a [blank](is_blank) directory, so that a restore can take its place.
pub(super) fn wipe_blank(dir: &Path) -> Result<()> {
    if !is_blank(dir) {
        return Ok(());
    }
    let member = dir.join(MEMBER);
    fs::remove_dir_all(&member).with_context(|| format!("cannot remove {}", member.display()))
}

pub(super) fn is_claimed(dir: &Path) -> bool {
    dir.join(CLAIM).exists()
}

fn create_dir(path: &Path) -> Result<()> {
    let created = directories::create(path, directories::PRIVATE);
    created.with_context(|| format!("cannot create {}", path.display()))
}

/// What `member` holds while the member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Content {
    /// No database, because the member has no data yet.
    Nothing,
    /// The files that were imported. They are current until the first write.
    EtcdFiles,
    Database,
    /// It could not be written, and is left alone until the next start.
    Unknown,
}

/// The `member` of a running member. Its failures are only warnings: the data is not in there.
pub(crate) struct MemberDir {
    dir: PathBuf,
    claim: Claim,
    incarnation: Incarnation,
    generation: Option<u64>,
    content: Content,
}

impl MemberDir {
    /// Claims `member` for the member that has opened the directory; `None` for one in memory.
    pub(super) fn claim(
        settings: &Settings,
        recovered: &Recovered,
        incarnation: Incarnation,
    ) -> Result<Option<Self>> {
        if settings.location == Location::Memory {
            return Ok(None);
        }
        let (dir, generation) = (settings.data_dir.clone(), node::generation(recovered)?);
        let (found, identity) = (Claim::read(&dir)?, &settings.owner);
        if found.is_none() {
            crate::restored::mark_as_started(&dir)?;
        }
        // An earlier release may have taken any number of writes since its import.
        let is_unchanged = settings.location == Location::Imported || !identity.has_formed;
        let claim = match &found {
            Some(claim) => claim.clone(),
            None => Claim {
                id: owner(&dir).unwrap_or(format!("{:016x}", super::random()?)),
                is_taken_over: node::from_etcd::etcd_cluster_in(&identity.token).is_some()
                    && !identity.has_joined,
                etcd_files: has_import(&dir).then(|| etcd_files::state(&dir).unwrap_or_default()),
                anchor: node::from_etcd::anchor_if_unwritten(recovered).filter(|_| is_unchanged),
                change_times: None,
            },
        };
        let content = match () {
            () if claim.etcd_files.is_some()
                && claim.is_unwritten(recovered)
                && has_import(&dir) =>
            {
                Content::EtcdFiles
            }
            () if generation.is_some() || !recovered.entries.is_empty() => Content::Database,
            () => Content::Nothing,
        };
        let mut member = Self { dir, claim, incarnation, generation, content };
        // The claim tells the next start that the database of an etcd in `member` is expected.
        let mut claimed = match found.is_none() && member.claim.etcd_files.is_some() {
            true => member.claim.write(&member.dir),
            false => Ok(()),
        };
        if content != Content::EtcdFiles {
            claimed = claimed.and_then(|()| member.make_own());
        }
        member.report(claimed);
        Ok(Some(member))
    }

    /// Prepares `member` for a batch of the log. A write reaches a majority only after these
    /// members have put etcd's files away, so etcd never starts without it.
    pub(super) fn before_append(&mut self, batch: &Batch) {
        let is_entry = |record: &Record| !matches!(record, Record::Set { .. });
        let updated = match self.content {
            Content::Nothing if batch.records.iter().any(is_entry) => {
                self.content = Content::Database;
                relink(&self.dir, self.generation)
            }
            Content::EtcdFiles if node::from_etcd::has_new_write(batch) => {
                self.content = Content::Database;
                self.make_own()
            }
            _ => Ok(()),
        };
        self.report(updated);
    }

    /// Links the database to a generation. The one before it must not be removed yet.
    pub(super) fn use_generation(&mut self, generation: Option<u64>) {
        if std::mem::replace(&mut self.generation, generation) != generation
            && matches!(self.content, Content::Nothing | Content::Database)
        {
            self.content = Content::Database;
            let linked = relink(&self.dir, generation);
            self.report(linked);
        }
    }

    /// The data directory.
    pub(super) fn path(&self) -> PathBuf {
        self.dir.clone()
    }

    /// Marks `member` as this directory's, and replaces etcd's files in it. The next start repeats
    /// what a crash has interrupted.
    fn make_own(&mut self) -> Result<()> {
        let Self { dir, claim, .. } = self;
        if owner(dir).as_ref() != Some(&claim.id) {
            create_dir(&dir.join(SNAP))?;
            write_synced(&dir.join(OWNER), &format!("{}\n", claim.id))?;
            [SNAP, MEMBER, "."].iter().try_for_each(|path| sync_dir(&dir.join(path)))?;
        }
        super::restore::mark_as_own(dir, self.incarnation)?;
        etcd_files::keep_database(dir, &claim.id)?;
        if self.content == Content::Database {
            relink(dir, self.generation)?;
        }
        etcd_files::keep_rest(dir, &claim.id)?;
        claim.etcd_files = None;
        let is_written = Claim::read(dir)?.as_ref() == Some(claim);
        let times = std::mem::replace(&mut claim.change_times, change_times(dir));
        match is_written {
            true if times == claim.change_times => Ok(()),
            // On a full disk, the member can do without the new times.
            true => claim.write(dir).or(Ok(())),
            false => claim.write(dir),
        }
    }

    fn report(&mut self, result: Result<()>) {
        if let Err(error) = result {
            self.content = Content::Unknown;
            let path = self.dir.join(DATABASE);
            tracing::warn!(
                "{} is not this member's database, so neither copy it nor start etcd on it: \
                 {error:#}",
                path.display()
            );
        }
    }
}
