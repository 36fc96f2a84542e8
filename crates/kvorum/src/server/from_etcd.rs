//! Takes over the data directory of an etcd that has served and stopped.
//!
//! ```text
//!  DIR/member/snap/db     up to entry 120     ──► the store's first generation
//!  DIR/member/wal/*.wal   entries 91 … 130    ──► 121 … 130 in this member's log
//! ```
//!
//! etcd's files stay as they are. After a crash, the last writes that etcd acknowledged are only in
//! its log, and the node applies them like its own. The members are those of etcd, whatever the
//! flags say: as in etcd, those flags count only for a new cluster.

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
use storage::Opened;
use storage::std_fs::StdDirectory;

use super::restore;

const LOG: &str = "member/wal";

/// Reads the part of etcd's log that follows its database. `None` if the database is a backup with
/// which no etcd has served.
pub(super) fn read_log(dir: &Path, database: &Import) -> Result<Option<Log>> {
    let log = read_files(&dir.join(LOG), database.applied()?.0)?;
    if !database.has_served()? && log.as_ref().is_none_or(Log::is_fresh) {
        return Ok(None);
    }
    log.map(Some).with_context(|| {
        format!(
            "{} holds the data of an etcd that has served, and not its log, which may have more \
             than its database. If etcd had it elsewhere, by --wal-dir, copy those files to {}",
            dir.display(),
            dir.join(LOG).display()
        )
    })
}

/// Reads the files of a log; `None` if there are none.
fn read_files(dir: &Path, applied: u64) -> Result<Option<Log>> {
    if !dir.exists() {
        return Ok(None);
    }
    let cannot = || format!("cannot read {}", dir.display());
    let names = fs::read_dir(dir).with_context(cannot)?.flatten();
    let names = names.filter_map(|entry| entry.file_name().into_string().ok());
    let files = etcd_log::files(names, applied).map_err(|why| unreadable(dir, &why))?;
    let mut log = Log::default();
    for name in &files {
        let file = fs::read(dir.join(name)).with_context(cannot)?;
        let is_last = files.last() == Some(name);
        log.read(name, file.into(), is_last).map_err(|why| unreadable(dir, &why))?;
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
        // etcd received a snapshot from its leader, and stopped before it replaced its database
        // with it.
        database = restore::read(&dir.join(format!("member/snap/{snapshot:016x}.snap.db")))?;
    }
    let (applied, stored_term) = database.applied()?;
    let term = log.term_of(applied).unwrap_or(stored_term);
    let state = EtcdState { applied: (applied, term), commit: log.commit, term: log.term };
    let entries = log.behind(applied).map_err(|why| unreadable(&dir.join(LOG), &why))?;
    let cluster = cluster(log, members(&database, &entries)?, &config.name)?;
    let applied_state = cluster.applied_state(state, database.auth()?, database.alarms()?);
    let count = entries.len();
    let entries = entries.into_iter().map(entry).collect();
    let records = |_| cluster.records(config, state, entries);
    storage::restore(opened, restore::history(&database)?, applied_state, records)?;
    tracing::warn!(
        "this member goes on from the data of etcd in {}: its database, and {count} entries of its \
         log. These files stay as they are. Do not start etcd here again: it would know nothing of \
         what is written from now on",
        dir.join("member").display()
    );
    Ok(())
}

fn unreadable(dir: &Path, why: &Invalid) -> anyhow::Error {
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
    /// Empty until it has started.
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

/// The members by their ids, as in the database, with the later changes from the log.
fn members(database: &Import, log: &[Entry]) -> Result<BTreeMap<u64, Member>> {
    let mut members = BTreeMap::new();
    for (id, member) in database.members()? {
        let id = str::from_utf8(&id).ok().and_then(|id| u64::from_str_radix(id, 16).ok());
        members.insert(id.context("a member of etcd has no id")?, Member::read(&member)?);
    }
    for entry in log {
        let Change::Member { kind, id, member } = &entry.change else { continue };
        if *kind == 1 {
            members.remove(id);
            continue;
        }
        let member = Member::read(member)?;
        match (members.get_mut(id), kind) {
            (Some(known), _) if member.is_promote => known.is_learner = false,
            (Some(known), 2) => known.peer_urls = member.peer_urls,
            // The database may already have what the log adds.
            (Some(_), _) | (None, 2) => {}
            (None, _) => drop(members.insert(*id, member)),
        }
    }
    Ok(members)
}

/// The cluster as it continues. `name` is for this member, if etcd has not stored its name yet.
fn cluster(log: &Log, members: BTreeMap<u64, Member>, name: &str) -> Result<EtcdCluster> {
    let mut cluster = EtcdCluster { id: log.cluster, me: log.member, members: Vec::new() };
    for (id, member) in members {
        let name = match member.name.is_empty() && id == log.member {
            true => name.to_owned(),
            false => member.name,
        };
        if name.is_empty() {
            tracing::warn!(
                "member {id:x} was added to the cluster of etcd and has never started: add it anew"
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
            "this member was removed from its etcd cluster: give it an empty directory, and add it \
             anew"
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
