//! Keeps members with empty directories from forming a cluster that exists already. Without this, a
//! majority that has lost its disks would serve an empty cluster, and refuse the members with data.
//!
//! ```text
//!  an initial member …            an empty member …
//!  is connected, and is new       may form the cluster with it
//!  has a cluster                  forms no other cluster, until that member is back without one
//!  is restored from a backup      forms no cluster, until that member is back with no data
//!  is not connected               may form the cluster without it, once a new dial has failed
//! ```
//!
//! A member that has joined later counts, too, if it dials. Members behind a relay need no dial,
//! because the relay announces them. A restored directory does not search: it replaces its former
//! cluster on purpose.

use api::identity::{ClusterId, Formation};
use api::limits::MEMBERS;
use litemap::LiteMap;

use crate::clock::Time;

/// What an empty member has found out about the other initial members.
#[derive(Default)]
pub(crate) struct ClusterSearch {
    /// The members that have answered that they have a cluster.
    found: LiteMap<String, ClusterId>,
    /// The members that have answered that they are restored, and have no cluster yet.
    restored: Vec<String>,
    /// The members that the host dials, each with the beginning of the last dial that has ended.
    dials: LiteMap<String, Option<Time>>,
    /// The number of connected members without a cluster.
    connected: usize,
    /// The time at which that number last grew. The network may have just recovered then, so the
    /// failure of an earlier dial proves nothing.
    met_at: Time,
}

impl ClusterSearch {
    pub(crate) fn expect_dial(&mut self, name: String) {
        self.dials.insert(name, None);
    }

    pub(crate) fn dial_ended(&mut self, name: &str, began_at: Time) {
        if let Some(last) = self.dials.get_mut(name) {
            *last = Some(began_at);
        }
    }

    /// Records the cluster of a peer, or that it has none.
    pub(crate) fn answered(&mut self, name: &str, cluster: Option<ClusterId>) {
        match cluster.filter(|_| self.found.len() < MEMBERS || self.found.contains_key(name)) {
            Some(cluster) => self.found.insert(name.into(), cluster),
            None => self.found.remove(name),
        };
    }

    /// Records whether an initial member has a restored directory that awaits its cluster.
    pub(crate) fn set_restored(&mut self, name: &str, is_restored: bool) {
        self.restored.retain(|restored| restored != name);
        self.restored.extend(is_restored.then(|| name.into()));
    }

    /// The message for the user, if a peer's data keeps this member from forming a cluster.
    pub(crate) fn warning(&self) -> Option<String> {
        let (name, data) = match (self.restored.first(), self.found.first()) {
            (Some(name), _) => (name, "was restored from a backup: restore it here, too".into()),
            (_, Some((name, id))) => (name, format!("has the data of cluster {id}: join that one")),
            _ => return None,
        };
        Some(format!(
            "this member is empty, and forms no new cluster, because member {name} {data}. If \
             that data is not wanted, stop member {name}, and then restart the empty members"
        ))
    }

    pub(crate) fn set_connected(&mut self, connected: usize, now: Time) {
        if connected > std::mem::replace(&mut self.connected, connected) {
            self.met_at = now;
        }
    }

    pub(crate) fn has_found_cluster(&self) -> bool {
        !self.found.is_empty()
    }

    /// Whether this member may vote for a list. `is_reached` says whether a member has a link.
    pub(crate) fn allows(&self, list: &Formation, is_reached: impl Fn(&str) -> bool) -> bool {
        let has_tried =
            |name: &str| self.dials.get(name).is_none_or(|began_at| *began_at >= Some(self.met_at));
        // A member that has formed with this very list may have crashed before it told the others.
        self.found.values().all(|cluster| *cluster == list.cluster_id())
            && self.restored.is_empty()
            && list.absent.iter().all(|absent| has_tried(&absent.name) || is_reached(&absent.name))
    }
}

#[cfg(test)]
mod tests {
    use api::identity::InitialMember;

    use super::*;

    fn list_without(name: &str) -> Formation {
        let absent = vec![InitialMember { name: name.into(), ..<_>::default() }];
        Formation { absent, ..Formation::default() }
    }

    #[test]
    fn only_a_dial_since_the_last_meeting_counts() {
        let mut search = ClusterSearch::default();
        let list = list_without("a");
        search.expect_dial("a".into());
        search.dial_ended("a", Time::at(9));
        search.set_connected(1, Time::at(10));
        assert!(!search.allows(&list, |_| false));
        assert!(search.allows(&list, |name| name == "a"));
        search.dial_ended("a", Time::at(10));
        search.set_connected(1, Time::at(20));
        assert!(search.allows(&list, |_| false));
    }

    #[test]
    fn an_existing_cluster_allows_only_its_own_list() {
        let mut search = ClusterSearch::default();
        let list = list_without("a");
        search.answered("a", Some(list.cluster_id()));
        assert!(search.allows(&list, |_| false));
        search.answered("a", Some(ClusterId(7)));
        assert!(!search.allows(&list, |_| true));
        search.answered("a", None);
        assert!(search.allows(&list, |_| false));
    }
}
