//! Establishes the members of the cluster to which etcd's data directory belongs.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail, ensure};
use backup::Import;
use etcd_log::{Database, Log, Members, Snapshot};
use node::Config;
use node::from_etcd::{EtcdCluster, EtcdMember};

use super::{OTHER_WAYS, read_files};
use crate::server::member_dir::MEMBER;

/// Reads the members and the keys of the v2 API, as of the end of etcd's log.
pub(super) fn read(dir: &Path, database: &Import) -> Result<(Members, BTreeSet<String>)> {
    let database = Database { applied: database.applied()?.0, member_ids: database.member_ids()? };
    read_with(&dir.join(MEMBER), &database)
}

/// Replays the log from the newest snapshot file that it names, as etcd does at its start. A file
/// that the log does not name is left over from a crash.
fn read_with(member: &Path, database: &Database) -> Result<(Members, BTreeSet<String>)> {
    let (snap_dir, wal_dir) = (member.join("snap"), member.join("wal"));
    let files = fs::read_dir(&snap_dir);
    let files = files.with_context(|| format!("cannot read {}", snap_dir.display()))?;
    let paths = files.flatten().map(|file| file.path());
    let paths = paths.filter(|path| path.extension().is_some_and(|end| end == "snap"));
    let mut snapshots: Vec<_> =
        paths.filter_map(|path| Snapshot::read(&fs::read(path).ok()?.into())).collect();
    snapshots.sort_by_key(|snapshot| snapshot.at.index);
    let (snapshot, log) = loop {
        let snapshot = snapshots.pop().unwrap_or_default();
        let log = read_files(&wal_dir, snapshot.at.index)?.unwrap_or_default();
        if snapshot.at.index == 0 || log.has_snapshot(snapshot.at) {
            break (snapshot, log);
        }
    };
    let v2_keys = log.v2_keys(&snapshot);
    log.members(snapshot, database).map(|members| (members, v2_keys)).map_err(|why| {
        anyhow!(
            "the members of this etcd cluster cannot be established: {why} in {}, and {} has no \
             intact .snap file that includes them. {OTHER_WAYS}",
            wal_dir.display(),
            snap_dir.display()
        )
    })
}

/// The cluster that this member continues in. Fails if it could never serve in it.
pub(super) fn cluster(log: &Log, members: &Members, config: &Config) -> Result<EtcdCluster> {
    ensure!(
        !members.removed.contains(&log.member),
        "this member was removed from its etcd cluster: give it an empty directory, and add it \
         again"
    );
    let is_forced = config.membership.force_new_cluster;
    let list = members.current.iter().map(|(&id, member)| EtcdMember {
        id,
        name: match member.name.is_empty() && id == log.member && is_forced {
            true => config.name.clone(),
            false => member.name.clone(),
        },
        peer_urls: member.peer_urls.clone(),
        is_learner: member.is_learner,
    });
    let list: Vec<_> = list.collect();
    let (started, unstarted): (Vec<_>, Vec<_>) = list.iter().partition(|m| m.is_started());
    ensure!(
        started.iter().any(|member| member.id == log.member),
        "etcd was stopped here before this member had joined its cluster: start the other members, \
         and then this one with an empty directory and --initial-cluster-state existing. \
         {OTHER_WAYS}"
    );
    let mut names = BTreeSet::new();
    if let Some(EtcdMember { name, .. }) = started.iter().find(|m| !names.insert(&m.name)) {
        bail!(
            "two members of this etcd cluster have the name {name:?}: start the cluster as etcd \
             with another --name for one of them, stop it, and start this server again. \
             {OTHER_WAYS}"
        );
    }
    let voters = |members: &[&EtcdMember]| members.iter().filter(|m| !m.is_learner).count();
    ensure!(
        is_forced || voters(&started) > voters(&unstarted),
        "this etcd cluster has no majority without members that were added and have not started: \
         {}. Start them as etcd first, or start only this member, with --force-new-cluster. \
         {OTHER_WAYS}",
        unstarted.iter().map(|member| describe(member)).collect::<Vec<_>>().join(", ")
    );
    for member in unstarted {
        tracing::warn!(
            "member {} was added to the cluster of etcd and has not started{}: start it with an \
             empty directory, or remove it",
            describe(member),
            if member.is_learner { "" } else { ", but counts for the majority" }
        );
    }
    Ok(EtcdCluster { id: log.cluster, me: log.member, members: list })
}

fn describe(member: &EtcdMember) -> String {
    format!("{:x} ({})", member.id, member.peer_urls.join(","))
}

/// Warns if a directory was converted without some of etcd's voters, as earlier versions did with
/// those that have no name in etcd's database. `converted` has etcd's ids of the initial members,
/// and `etcd_files` is what was etcd's `member`.
pub(crate) fn warn_of_omitted_voters(etcd_files: &Path, converted: &[u64]) {
    // The directory does not need etcd's files any more, so they may be incomplete.
    let Ok((members, _)) = read_with(etcd_files, &Database::default()) else { return };
    let omitted = members.current.iter().filter(|(id, member)| {
        !member.is_learner && !member.name.is_empty() && !converted.contains(id)
    });
    let omitted: Vec<_> = omitted.map(|(_, member)| member.name.as_str()).collect();
    if !omitted.is_empty() {
        tracing::warn!(
            "an earlier version took this directory over from etcd without the members {}. If they \
             run with etcd's directories, they may accept writes as a separate cluster: compare \
             `member list` on all of them, keep the cluster with the right data, and add the \
             others to it with empty directories. Deleting the folder `member.etcd-…` ends this \
             warning",
            omitted.join(", ")
        );
    }
}
