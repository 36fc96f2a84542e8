//! Compares `member` with the files beside it, before a start reads either.
//!
//! | `member` | the start |
//! |---|---|
//! | is that of these files | goes on, unless it is an older copy, or its database was replaced |
//! | is that of files that were moved aside | brings these back |
//! | has the imported files, unchanged | goes on |
//! | is gone, or has other data | moves the files aside, and begins anew |
//! | the same after a take-over | is refused, unless `member` is known to be newer |

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use storage::RESTORED_FILE;
use storage::std_fs::StdDirectory;

use super::{
    CLAIM, Claim, DATABASE, MEMBER, aside, database, etcd_files, has_import, is_claimed, owner,
};
use crate::restored;
use crate::server::disk;

/// Makes `member` and the other files of a data directory agree, or fails without a change.
pub(in crate::server) fn prepare(dir: &Path) -> Result<()> {
    let prepare = || {
        check_not_placeholder_only(dir)?;
        check_not_of_npm_package(dir)?;
        if Claim::read(dir)?.is_none() && owner(dir).is_none() {
            return Ok(());
        }
        let locked = StdDirectory::open(dir)?;
        let claim = Claim::read(dir)?;
        let by_database =
            || claim.as_ref().filter(|_| database::is_own(dir)).map(|it| it.id.clone());
        match (owner(dir).or_else(by_database), claim) {
            (Some(id), claim) => check_own(dir, &locked, &id, claim.as_ref()),
            (None, Some(claim)) => check_other(dir, &locked, &claim),
            (None, None) => Ok(()),
        }
    };
    prepare().with_context(|| format!("cannot use the data directory {}", dir.display()))
}

/// Fails if the database is a placeholder that was copied here without the data.
fn check_not_placeholder_only(dir: &Path) -> Result<()> {
    if !database::is_placeholder(dir) || owner(dir).is_some() || is_restored(dir) {
        return Ok(());
    }
    let replaces_own = is_claimed(dir) && !database::is_own(dir);
    ensure!(
        !disk::is_empty(dir) && !replaces_own,
        "{DATABASE} is only a placeholder, and the files with the data are not here. Nothing was \
         changed. Bring the whole `member` of a restore, or the whole directory of a member. To \
         start empty, remove `member`"
    );
    Ok(())
}

/// Fails if a new member would start beside the data of the npm package's members.
fn check_not_of_npm_package(dir: &Path) -> Result<()> {
    let is_marker = |name: &String| {
        name.starts_with("joined-")
            || name.strip_prefix("members-").is_some_and(|count| count.parse::<u8>().is_ok())
    };
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    match files.filter_map(|file| file.file_name().into_string().ok()).find(is_marker) {
        Some(name) if disk::is_empty(dir) => bail!(
            "its file {name} shows that it has the members of `npx kvorum` or `open()`, each in a \
             folder. Start those on it, or choose another directory"
        ),
        _ => Ok(()),
    }
}

/// Whether `member` is from a restore by Kvorum, and has not been imported yet.
pub(in crate::server) fn is_restored(dir: &Path) -> bool {
    dir.join(MEMBER).join("digest").exists()
}

/// Checks a `member` that the files with this id have made their own.
fn check_own(dir: &Path, directory: &StdDirectory, id: &str, claim: Option<&Claim>) -> Result<()> {
    ensure!(
        !dir.join(MEMBER).join(RESTORED_FILE).exists(),
        "a restored backup was copied into the `member` of a member that has run here. To start \
         from the backup, remove `member`, and restore it again. To keep the data, remove \
         member/{RESTORED_FILE} and member/digest; but if the copy has written to {DATABASE}, it \
         has overwritten the member's database through that link"
    );
    let other = claim.filter(|claim| claim.id != id);
    if aside::has(dir, id) {
        if let Some(other) = other {
            aside::move_aside(dir, &other.id, "an earlier `member` is back")?;
        }
        aside::bring_back(dir, id)?;
    } else if other.is_some() || disk::is_empty(dir) && dir.join(DATABASE).exists() {
        bail!(
            "`member` is here without the files log-* that were beside it, which have the member's \
             identity and its newest writes. Nothing was changed. Put back the whole data \
             directory that it came from. If that is lost, {}",
            database::restore_advice(dir)
        );
    }
    if Claim::read(dir)?.is_some_and(|claim| claim.is_member_put_back(dir)) {
        database::check_put_back(dir, directory)?;
    }
    // An interrupted start or first write has yet to put etcd's database away.
    let is_etcds = Claim::read(dir)?.is_some_and(|claim| claim.etcd_files.is_some());
    if is_etcds && etcd_files::has_database(dir) { Ok(()) } else { database::check(dir, directory) }
}

/// Handles a `member` that is gone, or has data that no member of Kvorum has made its own.
fn check_other(dir: &Path, directory: &StdDirectory, claim: &Claim) -> Result<()> {
    let is_restored = is_restored(dir);
    let has_import = has_import(dir);
    let is_newer = match &claim.etcd_files {
        _ if is_restored || !has_import => is_restored,
        Some(imported) => match etcd_files::state(dir) {
            // A member that has taken no write has nothing that `member` lacks.
            Some(state) if state != *imported => {
                claim.is_unwritten(&storage::read_log(directory)?.0) || etcd_files::is_restored(dir)
            }
            _ => return Ok(()),
        },
        None => etcd_files::is_restored(dir),
    };
    restored::check_finished(dir)?;
    ensure!(
        is_newer || !has_import || claim.etcd_files.is_none(),
        "etcd has run on `member` again, and this member has taken writes too, so each lacks \
         writes of the other. Nothing was changed. To keep the member's data, remove the file \
         {CLAIM}, and move `member` away. To continue from etcd's, move `member` into an empty \
         data directory"
    );
    if claim.is_taken_over && !is_newer {
        let (found, other_way) = match has_import {
            true => (
                "has the data of an etcd again",
                "continue from that, move `member` into an empty data directory",
            ),
            false => ("is gone", "start empty, move the whole data directory away"),
        };
        bail!(
            "this member has taken over from etcd, and its `member` {found}. Nothing was changed. \
             To keep the member's data, remove the file {CLAIM}{}. To {other_way}",
            if has_import { ", and move `member` away" } else { "" }
        );
    }
    let reason = if has_import { "`member` has other data" } else { "`member` is gone" };
    aside::move_aside(dir, &claim.id, reason)
}
