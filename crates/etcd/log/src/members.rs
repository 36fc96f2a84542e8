//! The members of etcd's cluster, as its raft knows them: those of a snapshot file, changed by the
//! log entries after it.
//!
//! The bucket `members` of etcd's database cannot tell them. etcd 3.5.1 to 3.5.19 never update a
//! row there, and a restore by 3.4 keeps the rows of the backup's cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::command::Change;
use crate::{Entry, Invalid};

/// The values of raft's `ConfChangeType`. Adding a voter also serves to promote a learner.
const ADD_VOTER: u64 = 0;
const REMOVE: u64 = 1;
const UPDATE: u64 = 2;
const ADD_LEARNER: u64 = 3;

/// A member, with the names of etcd's JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Member {
    /// The member's name; empty until it has started and has published it.
    pub name: String,
    /// The member's addresses for its peers.
    #[serde(rename = "peerURLs", deserialize_with = "null_as_empty")]
    pub peer_urls: Vec<String>,
    /// Whether the member has no vote.
    pub is_learner: bool,
}

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// The members by id.
    pub current: BTreeMap<u64, Member>,
    /// The ids of removed members.
    pub removed: BTreeSet<u64>,
    /// The changes of peer URLs that the database has not applied, by the index of their entries.
    /// `current` has the URLs from before them.
    pub pending_updates: BTreeMap<u64, UrlUpdate>,
}

/// A change of a member's peer URLs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlUpdate {
    /// The member's id.
    pub id: u64,
    /// The member's new peer URLs.
    pub peer_urls: Vec<String>,
}

/// What etcd's database contributes to the members.
#[derive(Clone, Debug, Default)]
pub struct Database {
    /// The index of the last entry that the database has applied.
    pub applied: u64,
    /// The ids of the current and removed members in the database.
    pub member_ids: BTreeSet<u64>,
}

/// The context of a `ConfChange`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Context {
    #[serde(flatten)]
    member: Member,
    #[serde(default)]
    is_promote: bool,
}

impl Members {
    /// Applies entries as etcd does, which logs a change first and may reject it when it applies
    /// it.
    pub(crate) fn replay(mut self, log: &[Entry], database: &Database) -> Result<Self, Invalid> {
        let mut applied_urls = BTreeMap::new();
        for Entry { at, change } in log {
            let (kind, id, context) = match change {
                Change::Member { kind: REMOVE, id, .. } => {
                    self.removed.extend(self.current.remove(id).map(|_| *id));
                    continue;
                }
                Change::Member { kind, id, member } => (*kind, *id, member),
                Change::Name { id, name } => {
                    self.current.entry(*id).and_modify(|member| member.name.clone_from(name));
                    continue;
                }
                Change::Command(_) | Change::Nothing => continue,
            };
            let Context { member, is_promote } =
                serde_json::from_slice(context).or(Err(Invalid::Unknown(at.index)))?;
            match kind {
                ADD_VOTER if is_promote => {
                    self.current.entry(id).and_modify(|member| member.is_learner = false);
                }
                ADD_VOTER | ADD_LEARNER => {
                    let is_learner = kind == ADD_LEARNER;
                    // The limit on learners is a flag of etcd, and at least 1. So only the traces
                    // of a further learner show that etcd has accepted it.
                    let is_over_limit = is_learner
                        && self.current.values().any(|other| other.is_learner)
                        && !database.member_ids.contains(&id)
                        && !log.iter().any(|entry| entry.change.names(id));
                    let is_known = self.current.contains_key(&id) || self.removed.contains(&id);
                    if !is_over_limit && !is_known && !self.has_url_conflict(id, &member) {
                        self.current.insert(id, Member { is_learner, ..member });
                    }
                }
                UPDATE if self.has_url_conflict(id, &member) => {}
                UPDATE => {
                    let Some(updated) = self.current.get_mut(&id) else { continue };
                    let peer_urls = member.peer_urls;
                    let before = std::mem::replace(&mut updated.peer_urls, peer_urls.clone());
                    if at.index > database.applied {
                        applied_urls.entry(id).or_insert(before);
                        self.pending_updates.insert(at.index, UrlUpdate { id, peer_urls });
                    }
                }
                _ => return Err(Invalid::Unknown(at.index)),
            }
        }
        for (id, urls) in applied_urls {
            self.current.entry(id).and_modify(|member| member.peer_urls = urls);
        }
        Ok(self)
    }

    /// Whether a member other than `id` has one of the peer URLs of `member`.
    fn has_url_conflict(&self, id: u64, member: &Member) -> bool {
        let others = self.current.iter().filter(|(other, _)| **other != id);
        others.flat_map(|(_, other)| &other.peer_urls).any(|url| member.peer_urls.contains(url))
    }
}

/// Go writes an empty list as `null`.
fn null_as_empty<'de, D: serde::Deserializer<'de>>(json: D) -> Result<Vec<String>, D::Error> {
    Option::deserialize(json).map(Option::unwrap_or_default)
}
