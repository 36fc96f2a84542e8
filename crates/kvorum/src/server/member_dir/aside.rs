//! Moves the files of a wiped member into a folder, and back. The claim leaves last and returns
//! first, so the next start completes what a crash has interrupted.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use super::database::OUTDATED;
use super::{CLAIM, create_dir};
use crate::restored::sync_dir;
use crate::server::disk::is_data_file;

fn folder(dir: &Path, id: &str) -> PathBuf {
    dir.join(format!("wiped-{id}"))
}

/// Whether files with this id were moved aside.
pub(super) fn has(dir: &Path, id: &str) -> bool {
    folder(dir, id).exists()
}

/// The former data in a data directory that no member uses, with the size of each folder or file.
pub(in crate::server) fn leftovers(dir: &Path) -> Vec<(PathBuf, u64)> {
    let is_left = |entry: &fs::DirEntry| {
        let name = entry.file_name();
        ["wiped-", "member.etcd-", OUTDATED].iter().any(|it| name.to_string_lossy().starts_with(it))
    };
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter(is_left).map(|entry| (entry.path(), bytes_of(&entry))).collect()
}

fn bytes_of(entry: &fs::DirEntry) -> u64 {
    match entry.metadata() {
        Ok(file) if !file.is_dir() => file.len(),
        _ => {
            fs::read_dir(entry.path()).into_iter().flatten().flatten().map(|it| bytes_of(&it)).sum()
        }
    }
}

pub(super) fn move_aside(dir: &Path, id: &str, reason: &str) -> Result<()> {
    let folder = folder(dir, id);
    create_dir(&folder)?;
    move_files(dir, &folder, is_data_file)?;
    move_files(dir, &folder, |name| name == CLAIM)?;
    tracing::warn!(
        "{reason}, so this member starts without its former data, which is now in {}. To undo \
         that, stop the member, and put its former `member` back, or start from that folder after \
         removing its file {CLAIM}. Otherwise delete the folder",
        folder.display()
    );
    Ok(())
}

pub(super) fn bring_back(dir: &Path, id: &str) -> Result<()> {
    let folder = folder(dir, id);
    move_files(&folder, dir, |name| name == CLAIM)?;
    move_files(&folder, dir, is_data_file)?;
    // A start from the folder leaves more files in it. It then stays, under another name.
    if fs::remove_dir(&folder).is_err() {
        fs::rename(&folder, folder.with_extension("rest"))?;
    }
    tracing::warn!("`member` is back, and so is the data that was in {}", folder.display());
    sync_dir(dir)
}

/// Moves files, unless one of them would replace another.
fn move_files(from: &Path, to: &Path, is_moved: impl Fn(&str) -> bool) -> Result<()> {
    let entries = fs::read_dir(from).with_context(|| format!("cannot list {}", from.display()))?;
    let mut names = entries.map(|entry| Ok(entry?.file_name())).collect::<Result<Vec<_>>>()?;
    names.retain(|name| name.to_str().is_some_and(&is_moved));
    for name in &names {
        let (from, to) = (from.join(name), to.join(name));
        let (a, b) = (from.display(), to.display());
        ensure!(!to.exists(), "both {a} and {b} exist: move the folder `wiped-…` away");
    }
    for name in names {
        let path = from.join(&name);
        let moved = fs::rename(&path, to.join(name));
        moved.with_context(|| format!("cannot move {} to {}", path.display(), to.display()))?;
    }
    sync_dir(to).and_then(|()| sync_dir(from))
}
