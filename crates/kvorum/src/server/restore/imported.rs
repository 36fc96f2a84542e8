//! Tells the `member` that a directory has imported from one that an operator has put there since.
//! The first must never stop a start, and the second must never be ignored. This is for directories
//! that have not [claimed](crate::server::member_dir) their `member` yet.
//!
//! ```text
//!  DIR/member/imported   the directory that has imported this backup, and the state of its file
//!  DIR/imports-marked    says that such a backup has that mark, or is older than the first start
//! ```
//!
//! Without the mark, a second restore of the same backup would look like the first. Directories of
//! earlier releases have neither file, and are judged by the rows of the backup. The data of an
//! etcd that was taken over is known by its cluster id, and gets no mark.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use api::identity::Incarnation;
use backup::Import;
use node::DirectoryOwner;
use storage::std_fs::FILE_MODE;
use storage::{IMPORTS_MARKED_FILE, RowsChecksum};

use super::DATABASE;
use crate::restored::write_synced;
use crate::server::from_etcd;

const MARK: &str = "member/imported";
/// The contents of that file in a directory of an earlier release that had no `member` then.
const UPGRADED: &str = "upgraded\n";

/// Fails if etcd's database in `dir` is not the one that the directory has imported.
pub(super) fn check(dir: &Path, owner: &DirectoryOwner) -> Result<()> {
    let found = fs::read_to_string(dir.join(MARK)).unwrap_or_default();
    if !dir.join(DATABASE).exists() || found == mark_of(dir, owner.incarnation) {
        return Ok(());
    }
    let database = from_etcd::read_database(&dir.join(DATABASE)).ok();
    if let Some(cluster) =
        node::from_etcd::etcd_cluster_in(&owner.token).filter(|_| !owner.has_joined)
    {
        // The directory does not need etcd's files any more, so they may be incomplete.
        let is_taken_over = database.is_none_or(|database| {
            let log = from_etcd::read_log(dir, &database);
            !database.has_hash()
                && log.map_or(true, |log| log.is_some_and(|log| log.cluster == cluster))
        });
        ensure!(is_taken_over, conflict(dir));
        return Ok(());
    }
    let digest = node::restored::digest_in(&owner.token);
    let has_same_rows = || {
        digest.zip(database.as_ref()).is_some_and(|(digest, database)| has_rows(database, digest))
    };
    let is_used_or_damaged = database
        .as_ref()
        .is_none_or(|database| !database.has_hash() && database.has_served().unwrap_or(true));
    let is_imported = if found.starts_with(&format!("{:x} ", owner.incarnation.0)) {
        // A copy of the directory changes the times of both files, a new database only its own.
        let is_mark_original = found.ends_with(&format!(" {}\n", nanos(&dir.join(MARK))));
        is_used_or_damaged || !is_mark_original && has_same_rows()
    } else {
        match fs::read_to_string(dir.join(IMPORTS_MARKED_FILE)).as_deref() {
            Ok(UPGRADED) => precedes_first_start(dir) && has_same_rows(),
            Ok(_) => false,
            // A directory that has joined a cluster has that cluster's token, not its backup's.
            Err(_) if owner.has_joined && precedes_first_start(dir) => true,
            Err(_) => digest.is_some() && is_used_or_damaged || has_same_rows(),
        }
    };
    ensure!(is_imported, conflict(dir));
    if found.is_empty() && !precedes_first_start(dir) {
        tracing::warn!(
            "{} is newer than this member's first start, and is not imported again. If it was \
             restored anew to go back to that backup, move `member` into an empty data directory",
            dir.join(DATABASE).display()
        );
    }
    mark(dir, owner.incarnation);
    Ok(())
}

/// Fails if `member` is inside of `member`, where `mv new/member DIR/member` puts it.
pub(super) fn check_not_nested(dir: &Path) -> Result<()> {
    let nested = dir.join("member/member");
    ensure!(
        !nested.exists(),
        "{} is one level too deep. To start from it, move it into an empty data directory; \
         otherwise remove it",
        nested.display()
    );
    Ok(())
}

pub(super) fn conflict(dir: &Path) -> String {
    format!(
        "{} has both a restored backup or etcd's data, in `member`, and the data of a member that \
         has run there without it. To start from `member`, move it into an empty data directory; \
         to keep the data, remove `member`",
        dir.display()
    )
}

/// Marks the backup in `member` as imported. If that cannot be written, it is judged by its rows.
pub(super) fn mark(dir: &Path, incarnation: Incarnation) {
    if write_synced(&dir.join(MARK), &mark_of(dir, incarnation)).is_err() {
        return drop(fs::remove_file(dir.join(IMPORTS_MARKED_FILE)));
    }
    // If this fails, the check is only more lenient.
    if let (Ok(file), Some(time)) = (fs::File::open(dir.join(MARK)), modified(&dir.join(DATABASE)))
    {
        let _ = file.set_modified(time);
    }
    write_expectation(dir, "");
}

/// Marks a `member` that holds no import. Release 0.2.0 and members in Node would otherwise take
/// its database for a backup, and refuse the directory.
pub(crate) fn mark_as_own(dir: &Path, Incarnation(incarnation): Incarnation) -> Result<()> {
    let mark = format!("{incarnation:x} 0 0\n");
    match fs::read_to_string(dir.join(MARK)).is_ok_and(|found| found == mark) {
        true => Ok(()),
        false => write_synced(&dir.join(MARK), &mark),
    }
}

/// Records that a directory without `member` imports no backup from now on.
pub(crate) fn expect_marks(dir: &Path, is_new: bool) {
    if !dir.join(IMPORTS_MARKED_FILE).exists() {
        write_expectation(dir, if is_new { "" } else { UPGRADED });
    }
}

fn write_expectation(dir: &Path, text: &str) {
    let mut options = fs::File::options();
    options.write(true).create(true).truncate(true).mode(FILE_MODE);
    // Without the file, the check is only more lenient.
    let _ = options
        .open(dir.join(IMPORTS_MARKED_FILE))
        .and_then(|mut file| file.write_all(text.as_bytes()));
}

fn mark_of(dir: &Path, Incarnation(incarnation): Incarnation) -> String {
    let path = dir.join(DATABASE);
    let bytes = path.metadata().map_or(0, |file| file.len());
    format!("{incarnation:x} {bytes} {}\n", nanos(&path))
}

/// The time at which a file was modified, in nanoseconds of Unix time.
fn nanos(path: &Path) -> u128 {
    let time = modified(path).and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
    time.unwrap_or_default().as_nanos()
}

fn has_rows(database: &Import, digest: u64) -> bool {
    let mut rows = RowsChecksum::default();
    for part in database.parts(false) {
        let Ok(part) = part else { return false };
        part.iter().for_each(|row| rows.add(&row.key, &row.value));
    }
    database.metadata().is_ok_and(|metadata| rows.matches(digest, metadata.compact_revision))
}

/// Whether the database was written before the first start, which has created the file `lock`.
fn precedes_first_start(dir: &Path) -> bool {
    let times = modified(&dir.join(DATABASE)).zip(modified(&dir.join("lock")));
    times.is_some_and(|(database, lock)| database <= lock)
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|file| file.modified()).ok()
}
