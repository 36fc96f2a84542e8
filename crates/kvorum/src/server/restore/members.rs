//! Chooses the members with which a restored directory forms its cluster. As in etcd they are those
//! of the restore, and the flags `--initial-…` of the start do not count. They do count if the
//! restore has named no members.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use super::DATABASE;
use crate::restored;
use crate::server::flags::{DEFAULT_NAME, Settings};
use crate::server::old_format::PeerUrls;
use crate::server::{from_etcd, member_dir};
use crate::transport::initial_cluster::parse_members;

/// What a restore records if it has no `--initial-cluster`.
const DEFAULT_CLUSTER: &str = "default=http://localhost:2380";

/// Replaces the settings that the restore has decided. `name` is the member's name, if an earlier
/// start has recorded one.
pub(super) fn adopt(settings: &mut Settings, name: Option<String>) -> Result<()> {
    ensure!(
        settings.membership.invitation.is_none(),
        "{} was restored from a backup, so it begins a new cluster, and cannot join one. Start it \
         without --join, or join with an empty directory",
        settings.data_dir.display()
    );
    let (is_forced, flags_name_others) =
        (settings.membership.force_new_cluster, settings.initial.len() > 1);
    let stored = read(&settings.data_dir, flags_name_others || is_forced)?;
    let is_default = |members: &PeerUrls| {
        parse_members(DEFAULT_CLUSTER).is_ok_and(|default| default == *members)
    };
    match stored {
        Some((stored_name, members)) if !is_default(&members) => {
            use_stored(settings, name.unwrap_or(stored_name), members);
        }
        Some(_) if !flags_name_others => settings.ignore_first_start_flags(),
        _ if is_forced => settings.ignore_first_start_flags(),
        _ => {
            settings.check_first_start()?;
            // With only a relay to ask, the member cannot know the others, and has to join them.
            settings.membership.joins &= !flags_name_others;
            if flags_name_others {
                tracing::warn!(
                    "the restore of this directory has named no members, so it forms a cluster \
                     with those of --initial-cluster, which need the same backup. To run it alone, \
                     start it with --force-new-cluster"
                );
            }
        }
    }
    if is_forced {
        let name = settings.name.clone();
        settings.initial.retain(|member, _| *member == name);
    }
    Ok(())
}

fn use_stored(settings: &mut Settings, stored_name: String, mut members: PeerUrls) {
    // Until their first start the directories of a cluster are equal, so one may be copied to all.
    let is_listed = settings.name != DEFAULT_NAME && members.contains_key(&settings.name);
    let name = if is_listed { settings.name.clone() } else { stored_name };
    if members.len() == 1 && settings.advertises_peer_urls {
        // No peer knows the address yet, so the directory may have moved.
        members =
            [(name.clone(), settings.initial.remove(&settings.name).unwrap_or_default())].into();
    }
    if settings.initial.len() > 1 && settings.initial != members {
        let names: Vec<_> = members.keys().map(String::as_str).collect();
        tracing::warn!(
            "--initial-cluster is ignored: the restore of this directory has named its members, {}",
            names.join(", ")
        );
    }
    if ![&*name, DEFAULT_NAME].contains(&&*settings.name) {
        settings.shown_name = settings.name.clone();
    }
    (settings.name, settings.initial) = (name, members);
    settings.ignore_first_start_flags();
}

/// The name of the member, and all members, as Kvorum's restore or etcdutl has recorded them.
fn read(dir: &Path, may_be_unknown: bool) -> Result<Option<(String, PeerUrls)>> {
    let members = match restored::members(dir)? {
        None if member_dir::has_other_files(dir) && dir.join(DATABASE).exists() => {
            let database = from_etcd::read_database(&dir.join(DATABASE))?;
            let members = from_etcd::restored_members(dir)?;
            ensure!(
                members.is_some() || may_be_unknown || database.member_ids()?.len() <= 1,
                "{} was restored for a cluster of several members, but lacks the log that names \
                 them. If it was restored with --wal-dir, copy the log files to `member/wal`; or \
                 give all members in --initial-cluster",
                dir.display()
            );
            members
        }
        members => members,
    };
    let Some((name, members)) = members else { return Ok(None) };
    let context =
        || format!("cannot use the members that the restore of {} has named", dir.display());
    Ok(Some((name, parse_members(&members).with_context(context)?)))
}
