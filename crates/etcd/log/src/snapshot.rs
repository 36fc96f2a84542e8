//! Reads the members in a snapshot file of etcd, `member/snap/TERM-INDEX.snap`.
//!
//! ```text
//!  checksum, raft's snapshot ─┬─ metadata: index, term, the ids of voters and learners
//!                             └─ data: the v2 store, a tree in JSON
//!                                  /0/members/ID/attributes       name
//!                                  /0/members/ID/raftAttributes   peer URLs
//!                                  /0/removed_members/ID
//!                                  /1/…                           the keys of the v2 API
//! ```

use std::collections::{BTreeMap, BTreeSet};

use api::Bytes;
use serde::Deserialize;

use crate::Position;
use crate::fields::Fields;
use crate::members::{Member, Members};

/// The members at an entry of the log. The default is the state before the first entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The last entry that the snapshot includes.
    pub at: Position,
    pub(crate) members: Members,
    /// The paths of the keys that users have written by the v2 API.
    pub(crate) v2_keys: BTreeSet<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Store {
    root: Node,
}

/// A key or a directory of the v2 store.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Node {
    value: String,
    children: Option<BTreeMap<String, Self>>,
}

impl Snapshot {
    /// Decodes a snapshot file; `None` if it is damaged, or has a joint configuration, which etcd
    /// 3.4 to 3.7 never enter.
    #[must_use]
    pub fn read(file: &Bytes) -> Option<Self> {
        let file = Fields::read(file)?;
        let snapshot = file.bytes(2);
        if u64::from(crc32c::crc32c(&snapshot)) != file.number(1) {
            return None;
        }
        let snapshot = Fields::read(&snapshot)?;
        let metadata = Fields::read(&snapshot.bytes(2))?;
        let conf_state = Fields::read(&metadata.bytes(1))?;
        let (voters, learners) = (conf_state.numbers(1)?, conf_state.numbers(2)?);
        if voters.is_empty() || !conf_state.numbers(3)?.is_empty() {
            return None;
        }
        let Store { root } = serde_json::from_slice(&snapshot.bytes(1)).ok()?;
        let mut members = Members::default();
        for &id in voters.iter().chain(&learners) {
            let attributes = |key| match root.get(&["0", "members", &format!("{id:x}"), key]) {
                Some(node) => serde_json::from_str(&node.value).ok(),
                None => Some(Member::default()),
            };
            let member = Member {
                name: attributes("attributes")?.name,
                peer_urls: attributes("raftAttributes")?.peer_urls,
                is_learner: !voters.contains(&id),
            };
            members.current.insert(id, member);
        }
        let removed = root.get(&["0", "removed_members"]).and_then(|node| node.children.as_ref());
        for id in removed.into_iter().flat_map(BTreeMap::keys) {
            members.removed.insert(u64::from_str_radix(id, 16).ok()?);
        }
        let mut v2_keys = BTreeSet::new();
        root.get(&["1"]).into_iter().for_each(|keys| keys.collect_keys("", &mut v2_keys));
        let at = Position { index: metadata.number(2), term: metadata.number(3) };
        Some(Self { at, members, v2_keys })
    }
}

impl Node {
    /// Adds the paths of all keys below this directory, which has the path `path`.
    fn collect_keys(&self, path: &str, keys: &mut BTreeSet<String>) {
        for (name, child) in self.children.iter().flatten() {
            let path = format!("{path}/{name}");
            match child.children {
                Some(_) => child.collect_keys(&path, keys),
                None => drop(keys.insert(path)),
            }
        }
    }

    fn get(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |node, name| node.children.as_ref()?.get(*name))
    }
}
