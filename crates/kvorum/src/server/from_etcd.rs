//! Migrates the data directory of a stopped etcd member.
//!
//! ```text
//!  DIR/member/snap/db     up to entry 120     ──► this member's store file
//!  DIR/member/wal/*.wal   entries 91 … 130    ──► 121 … 130 in this member's log
//!  DIR/member/snap/*.snap members at 100      ──► with the changes in 101 … 130, the members
//! ```
//!
//! The import only reads etcd's files. After a crash, the last acknowledged writes are only in
//! etcd's WAL, and the node applies them like its own entries. The membership comes from etcd's
//! data: as in etcd, the `--initial-…` flags apply only to a new cluster.

mod members;

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use backup::Import;
use etcd_log::{Change, Entry, Invalid, Log, Members, UrlUpdate};
use node::Config;
use node::from_etcd::{EtcdChange, EtcdCommand, EtcdEntry, EtcdState};

use super::flags::Settings;
use super::overlooked::has_etcd_log;
use super::restore::NewMember;
use crate::files::OpenFile;

pub(super) use members::warn_of_omitted_voters;

pub(super) const WAL_DIR: &str = "member/wal";

/// The advice for a directory that cannot be taken over.
const OTHER_WAYS: &str = "If that etcd cluster still runs, a server with an empty directory can \
    also move it: start it with `--follow URL`, and run `kvorum ctl follow finish`. Or take a \
    backup with `etcdctl snapshot save FILE`, restore it with `etcdutl snapshot restore FILE \
    --data-dir DIR`, and start from DIR";

pub(super) fn read_database(path: &Path) -> Result<Import> {
    let context = || format!("cannot read {}", path.display());
    Import::open(Arc::new(OpenFile::open(path).with_context(context)?)).with_context(context)
}

/// Reads the part of etcd's WAL that follows its database. `None` if the database is a restored
/// backup on which etcd has never run.
pub(super) fn read_log(dir: &Path, database: &Import) -> Result<Option<Log>> {
    let log = read_files(&dir.join(WAL_DIR), database.applied()?.0)?;
    if !database.has_served()? && log.as_ref().is_none_or(Log::is_fresh) {
        return Ok(None);
    }
    log.map(Some).with_context(|| missing_log(dir))
}

/// Refuses a database without keys that has no log, and is no backup. etcd may have stopped before
/// it wrote its first keys to it.
pub(super) fn check_not_left_empty(dir: &Path, database: &Import) -> Result<()> {
    let has_no_keys = || database.parts(false).all(|rows| rows.is_ok_and(|rows| rows.is_empty()));
    ensure!(
        database.has_hash() || has_etcd_log(&dir.join(WAL_DIR)) || !has_no_keys(),
        "{}. To start empty, move `member` away",
        missing_log(dir)
    );
    Ok(())
}

fn missing_log(dir: &Path) -> String {
    format!(
        "{} holds the database of an etcd but not its log, which may have newer writes. If etcd \
         ran with --wal-dir, copy the log files to {}",
        dir.display(),
        dir.join(WAL_DIR).display()
    )
}

/// The name of the member that etcdutl has restored, and its `--initial-cluster`. `None` if there
/// is no log.
pub(super) fn restored_members(dir: &Path) -> Result<Option<(String, String)>> {
    let Some(log) = read_files(&dir.join(WAL_DIR), 0)? else { return Ok(None) };
    // Only the entries have the names: the snapshot file gets them at etcd's first start.
    let members = log.members(<_>::default(), &<_>::default());
    let members = members.map_err(|why| log_error(&dir.join(WAL_DIR), &why))?.current;
    let urls = members
        .values()
        .flat_map(|member| member.peer_urls.iter().map(|url| format!("{}={url}", member.name)));
    let urls = urls.collect::<Vec<_>>().join(",");
    let me = members.get(&log.member).with_context(|| {
        format!("the log in {} does not name its own member", dir.join(WAL_DIR).display())
    })?;
    Ok(Some((me.name.clone(), urls)))
}

/// Reads the files of a log; `None` if there are none.
fn read_files(dir: &Path, applied: u64) -> Result<Option<Log>> {
    if !dir.exists() {
        return Ok(None);
    }
    let context = || format!("cannot read {}", dir.display());
    let names = fs::read_dir(dir).with_context(context)?.flatten();
    let names = names.filter_map(|entry| entry.file_name().into_string().ok());
    let files = etcd_log::files(names, applied).map_err(|why| log_error(dir, &why))?;
    let mut log = Log::default();
    for name in &files {
        let file = read_records(&dir.join(name)).with_context(context)?;
        let is_last = files.last() == Some(name);
        log.read(name, file.into(), is_last).map_err(|why| log_error(dir, &why))?;
    }
    Ok((!files.is_empty()).then_some(log))
}

/// Reads a file of the log without the zeros after its records: etcd preallocates 64 MB.
fn read_records(path: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut records) = (BufReader::new(fs::File::open(path)?), Vec::new());
    loop {
        let start = records.len();
        file.by_ref().take(8).read_to_end(&mut records)?;
        match records[start..].try_into().map_or(0, etcd_log::frame_bytes) {
            0 => return Ok(records),
            bytes => file.by_ref().take(bytes).read_to_end(&mut records)?,
        };
    }
}

/// Makes the store from etcd's database, and a log that continues etcd's.
pub(super) fn take_over(
    settings: &Settings,
    mut database: Import,
    log: &Log,
    member: NewMember,
    config: &Config,
) -> Result<()> {
    let (dir, snapshot) = (&settings.data_dir, log.snapshot().index);
    if snapshot > database.applied()?.0 {
        // etcd received a snapshot from its leader, but stopped before installing it. Use that
        // snapshot instead of the outdated database.
        database = read_database(&dir.join(format!("member/snap/{snapshot:016x}.snap.db")))?;
    }
    let (applied, stored_term) = database.applied()?;
    if log.last_index() < applied {
        // etcd may apply an entry before it has synced it, so this is not always damage.
        tracing::warn!(
            "etcd's log ends at entry {}, before its database at {applied}. If `member/wal` is an \
             incomplete copy, the newest writes may be missing: copy `member` again, into an empty \
             data directory",
            log.last_index()
        );
    }
    let term = log.term_of(applied).unwrap_or(stored_term);
    let state = EtcdState { applied: (applied, term), commit: log.commit, term: log.term };
    let entries = log.entries_after(applied).map_err(|why| log_error(&dir.join(WAL_DIR), &why))?;
    let (members, v2_keys) = members::read(dir, &database)?;
    check_v2_keys(&v2_keys, settings.skips_v2_keys)?;
    let cluster = members::cluster(log, &members, config)?;
    let applied_state = cluster.applied_state(state, database.auth()?, database.alarms()?);
    let count = entries.len();
    let entries = entries.into_iter().map(|logged| entry(logged, &members)).collect();
    member.write_store(&database, applied_state, "taking over etcd's data")?;
    member.begin_log(cluster.records(config, state, entries))?;
    tracing::warn!(
        "this member continues from etcd's data in {}: its database, and {count} entries of its \
         log. The IDs of the cluster and its members change, and logins end. Until the first \
         write, which moves its files away, etcd can be started again, on all members",
        dir.join("member").display()
    );
    Ok(())
}

/// Refuses keys of the v2 API, as etcd 3.7 does, unless they may be left behind.
fn check_v2_keys(keys: &BTreeSet<String>, may_skip: bool) -> Result<()> {
    let Some(first) = keys.first() else { return Ok(()) };
    let found = format!("{} keys of the v2 API, such as {first:?}", keys.len());
    ensure!(
        may_skip,
        "detected disallowed custom content in v2store: etcd has {found}, and Kvorum serves only \
         v3. Start etcd again and move them to v3, or leave them behind with \
         --v2-deprecation=write-only-skip-check"
    );
    tracing::warn!("{found}, are left behind in etcd's files");
    Ok(())
}

fn log_error(dir: &Path, why: &Invalid) -> anyhow::Error {
    anyhow!("the log of etcd in {} cannot be read: {why}. {OTHER_WAYS}", dir.display())
}

fn entry(entry: Entry, members: &Members) -> EtcdEntry {
    let change = match (entry.change, members.pending_updates.get(&entry.at.index)) {
        (Change::Command(command), _) => EtcdChange::Command(EtcdCommand {
            request: command.request,
            user: command.user,
            auth_revision: command.auth_revision,
        }),
        (_, Some(UrlUpdate { id, peer_urls })) => {
            EtcdChange::PeerUrls { member: *id, peer_urls: peer_urls.clone() }
        }
        _ => EtcdChange::Nothing,
    };
    EtcdEntry { index: entry.at.index, term: entry.at.term, change }
}
