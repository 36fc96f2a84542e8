//! The files of etcd that a member has imported from `member`. Once they are out of date they are
//! kept under another name, where neither etcd nor a script finds them.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::database::{first_bytes, is_own, is_placeholder};
use super::{Claim, DATABASE, MEMBER, SNAP, create_dir, owner};
use crate::restored::sync_dir;
use crate::server::from_etcd;

/// How far etcd's database and log have got, which changes when etcd runs on them or they are
/// replaced; `None` if they cannot be read.
pub(super) fn state(dir: &Path) -> Option<String> {
    let database = from_etcd::read_database(&dir.join(DATABASE)).ok()?;
    Some(match from_etcd::read_log(dir, &database).ok()? {
        Some(log) => format!("{:x} {}", log.cluster, log.last_index()),
        None => {
            // A second restore of the same backup lacks the mark of the import.
            let is_marked = dir.join(MEMBER).join("imported").exists();
            format!("backup {:x} {is_marked}", database.status(|_| {}).ok()?.hash)
        }
    })
}

pub(super) fn has_database(dir: &Path) -> bool {
    from_etcd::read_database(&dir.join(DATABASE)).is_ok()
}

/// Whether `member` has a backup on which etcd has never run.
pub(super) fn is_restored(dir: &Path) -> bool {
    let database = from_etcd::read_database(&dir.join(DATABASE));
    database.is_ok_and(|database| database.has_hash() || database.has_served() == Ok(false))
}

/// The folder for etcd's files. It is inside of `member` if that is a file system of its own.
fn folder(dir: &Path, id: &str) -> PathBuf {
    let device = |path: &Path| path.metadata().map(|file| file.dev()).ok();
    let is_mounted = device(&dir.join(MEMBER)).is_some_and(|member| Some(member) != device(dir));
    dir.join(if is_mounted { MEMBER } else { "" }).join(format!("member.etcd-{id}"))
}

/// The directory that has etcd's files, if they still exist.
pub(in crate::server) fn kept_in(dir: &Path) -> PathBuf {
    let kept = Claim::read(dir).ok().flatten().map(|claim| folder(dir, &claim.id));
    kept.filter(|folder| folder.exists()).unwrap_or_else(|| dir.join(MEMBER))
}

/// Whether the database in `member` is among the kept files, too.
pub(super) fn is_kept(dir: &Path) -> bool {
    let kept = owner(dir).and_then(|id| first_bytes(&folder(dir, &id).join("snap/db")));
    kept.is_some() && kept == first_bytes(&dir.join(DATABASE))
}

/// Gives etcd's database a second name. It keeps its first one until the member's database takes
/// that, because without one etcd would start empty.
pub(super) fn keep_database(dir: &Path, id: &str) -> Result<()> {
    let (from, folder) = (dir.join(DATABASE), folder(dir, id));
    let is_etcds =
        from.metadata().is_ok_and(|file| file.len() > 0) && !is_own(dir) && !is_placeholder(dir);
    if !is_etcds || is_kept(dir) {
        return Ok(());
    }
    let to = folder.join("snap/db");
    ensure!(!to.exists(), "{} has another database", to.display());
    create_dir(&folder.join("snap"))?;
    let kept = fs::hard_link(&from, &to).or_else(|_| fs::rename(&from, &to));
    kept.with_context(|| format!("cannot move {} to {}", from.display(), to.display()))?;
    tracing::warn!(
        "etcd's files lack this member's writes, and are now in {}. Unless etcd has taken writes \
         after they were imported, you can delete them",
        folder.display()
    );
    [&folder.join("snap"), &folder, dir].into_iter().try_for_each(sync_dir)
}

/// Moves etcd's log and its snapshot files.
pub(super) fn keep_rest(dir: &Path, id: &str) -> Result<()> {
    let snap = fs::read_dir(dir.join(SNAP))?.flatten().map(|file| file.file_name());
    let snap = snap.filter(|name| !["db", "db.new", "owner"].iter().any(|own| name == own));
    let mut paths: Vec<_> = snap.map(|name| Path::new("snap").join(name)).collect();
    paths.push("wal".into());
    let (member, folder) = (dir.join(MEMBER), folder(dir, id));
    for path in paths.iter().filter(|path| member.join(path).exists()) {
        create_dir(&folder.join("snap"))?;
        let moved = fs::rename(member.join(path), folder.join(path));
        moved.with_context(|| format!("cannot move {} to {}", path.display(), folder.display()))?;
    }
    Ok(())
}
