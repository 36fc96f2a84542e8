//! Migrates the data directory of a stopped etcd member.
//!
//! ```text
//!  DIR/member/snap/db     up to entry 120     ──► this member's store file
//!  DIR/member/wal/*.wal   entries 91 … 130    ──► 121 … 130 in this member's log
//! ```
//!
//! etcd's files are not modified. After a crash, the last acknowledged writes are only in etcd's
//! WAL, and the node applies them like its own entries. The membership comes from etcd's data: as
//! in etcd, the `--initial-…` flags apply only to a new cluster.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use backup::Import;
use etcd_log::{Change, Entry, Invalid, Log};
use node::Config;
use node::from_etcd::{EtcdCluster, EtcdCommand, EtcdEntry, EtcdMember, EtcdState};
use serde::Deserialize;
use storage::std_fs::StdDirectory;
use storage::{History, Opened};

const WAL_DIR: &str = "member/wal";

/// A key and its value in etcd's database.
type Row = Result<(api::Bytes, api::Bytes), backup::Invalid>;

pub(super) fn read_database(path: &Path) -> Result<Import> {
    let context = || format!("cannot read {}", path.display());
    Import::open(fs::read(path).with_context(context)?.into()).with_context(context)
}

/// The contents of a database, in the form that `storage::restore` needs.
pub(super) fn history(
    database: &Import,
) -> Result<History<impl Iterator<Item = Row>>, backup::Invalid> {
    let rows = database.rows().map(|row| row.map(|row| (row.key, row.value)));
    let leases = database.leases()?.into_iter().map(|lease| (lease.id, lease.ttl)).collect();
    Ok(History { rows, compact_revision: database.compact_revision()?, leases })
}

/// Reads the part of etcd's WAL that follows its database. `None` if the database is a restored
/// backup on which etcd has never run.
pub(super) fn read_log(dir: &Path, database: &Import) -> Result<Option<Log>> {
    let log = read_files(&dir.join(WAL_DIR), database.applied()?.0)?;
    if !database.has_served()? && log.as_ref().is_none_or(Log::is_fresh) {
        return Ok(None);
    }
    log.map(Some).with_context(|| {
        format!(
            "{} holds the database of an etcd but not its log, which may have newer writes. If \
             etcd ran with --wal-dir, copy the log files to {}",
            dir.display(),
            dir.join(WAL_DIR).display()
        )
    })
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
        let file = fs::read(dir.join(name)).with_context(context)?;
        let is_last = files.last() == Some(name);
        log.read(name, file.into(), is_last).map_err(|why| log_error(dir, &why))?;
    }
    Ok((!files.is_empty()).then_some(log))
}

/// Makes the store from etcd's database, and a log that continues etcd's.
pub(super) fn take_over(
    dir: &Path,
    mut database: Import,
    log: &Log,
    opened: Opened<Arc<StdDirectory>>,
    config: &Config,
) -> Result<()> {
    let snapshot = log.snapshot().index;
    if snapshot > database.applied()?.0 {
        // etcd received a snapshot from its leader, but stopped before installing it. Use that
        // snapshot instead of the outdated database.
        database = read_database(&dir.join(format!("member/snap/{snapshot:016x}.snap.db")))?;
    }
    let (applied, stored_term) = database.applied()?;
    let term = log.term_of(applied).unwrap_or(stored_term);
    let state = EtcdState { applied: (applied, term), commit: log.commit, term: log.term };
    let entries = log.entries_after(applied).map_err(|why| log_error(&dir.join(WAL_DIR), &why))?;
    let cluster = cluster(log, members(&database, &entries)?, &config.name)?;
    let applied_state = cluster.applied_state(state, database.auth()?, database.alarms()?);
    let count = entries.len();
    let entries = entries.into_iter().map(entry).collect();
    let records = |_| cluster.records(config, state, entries);
    storage::restore(opened, history(&database)?, applied_state, records)?;
    tracing::warn!(
        "this member continues from etcd's data in {}: its database, and {count} entries of its \
         log. These files are not modified. Do not start etcd here again: it would miss all writes \
         from now on",
        dir.join("member").display()
    );
    Ok(())
}

fn log_error(dir: &Path, why: &Invalid) -> anyhow::Error {
    anyhow!(
        "the log of etcd in {} cannot be read: {why}. If that etcd still starts there, take a \
         backup of it with `etcdctl snapshot save FILE`, restore it with `etcdutl snapshot restore \
         FILE --data-dir DIR`, and start from DIR",
        dir.display()
    )
}

/// A member, as etcd writes it in JSON.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Member {
    /// Empty until the member has started for the first time.
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    is_learner: bool,
    /// Only in the log: whether the entry promotes a learner.
    is_promote: bool,
}

impl Member {
    fn read(json: &[u8]) -> Result<Self> {
        serde_json::from_slice(json).context("a member in the data of etcd cannot be read")
    }
}

/// The members by id: those in the database, updated by the membership changes in `log`.
fn members(database: &Import, log: &[Entry]) -> Result<BTreeMap<u64, Member>> {
    let mut members = BTreeMap::new();
    for (id, member) in database.members()? {
        let id = str::from_utf8(&id).ok().and_then(|id| u64::from_str_radix(id, 16).ok());
        members.insert(id.context("a member of etcd has no id")?, Member::read(&member)?);
    }
    for entry in log {
        let Change::Member { kind, id, member } = &entry.change else { continue };
        // raft's `ConfChangeType`: 1 removes a member, 2 updates it, and the others add it.
        if *kind == 1 {
            members.remove(id);
            continue;
        }
        let member = Member::read(member)?;
        match (members.get_mut(id), kind) {
            (Some(existing), _) if member.is_promote => existing.is_learner = false,
            (Some(existing), 2) => existing.peer_urls = member.peer_urls,
            // Ignore adding a member that the database already has, and updating an unknown one.
            (Some(_), _) | (None, 2) => {}
            (None, _) => drop(members.insert(*id, member)),
        }
    }
    Ok(members)
}

/// The cluster after the migration. `name` is used for this member if etcd has not stored one.
fn cluster(log: &Log, members: BTreeMap<u64, Member>, name: &str) -> Result<EtcdCluster> {
    let mut cluster = EtcdCluster { id: log.cluster, me: log.member, members: Vec::new() };
    for (id, member) in members {
        let name = match member.name.is_empty() && id == log.member {
            true => name.to_owned(),
            false => member.name,
        };
        if name.is_empty() {
            tracing::warn!(
                "member {id:x} was added to the cluster of etcd and has never started: add it \
                 again"
            );
            continue;
        }
        if cluster.members.iter().any(|other| other.name == name) {
            bail!(
                "two members of this etcd cluster have the name {name:?}: start one of them as \
                 etcd with another --name, stop it, and start this server again"
            );
        }
        let (peer_urls, is_learner) = (member.peer_urls.unwrap_or_default(), member.is_learner);
        cluster.members.push(EtcdMember { id, name, peer_urls, is_learner });
    }
    match cluster.members.iter().any(|member| member.id == log.member) {
        true => Ok(cluster),
        false => bail!(
            "this member was removed from its etcd cluster: give it an empty directory, and add \
             it again"
        ),
    }
}

fn entry(entry: Entry) -> EtcdEntry {
    let command = match entry.change {
        Change::Command(command) => Some(EtcdCommand {
            request: command.request,
            user: command.user,
            auth_revision: command.auth_revision,
        }),
        Change::Member { .. } | Change::Nothing => None,
    };
    EtcdEntry { index: entry.at.index, term: entry.at.term, command }
}
