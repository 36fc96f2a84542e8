//! Decides which members a page starts, and when it may start a new cluster.
//!
//! The hub binds each cluster name to one cluster id, the name's *owner*. A page starts a member
//! only if the member's data directory in this browser fits that binding.

use std::collections::BTreeSet;

use litemap::LiteMap;

use api::identity::ClusterId;
use api::report::MemberReport;

use crate::page::rules::address::MEMBERS;
use crate::shared::rules::text;

/// The directories in this browser for one cluster name, by member.
pub type Directories = LiteMap<String, Directory>;

/// A member's directory, as described by the names of its files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    /// The cluster ids from the directory's marker files: none before the cluster has formed, and
    /// one afterwards.
    pub clusters: Vec<ClusterId>,
}

/// The owner of a cluster's name, as reported by the hub.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Binding {
    /// The hub was not reached yet.
    #[default]
    Unknown,
    /// The name is free.
    Free,
    /// This cluster owns the name.
    Bound(ClusterId),
}

/// Whether the cluster has a member with a certain name, according to other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// No member has reported yet.
    Unknown,
    /// The cluster has no such member yet, because an initial member was absent when the cluster
    /// formed. It is admitted when it starts.
    Free,
    /// The cluster has such a member.
    Taken,
}

/// Looks for a member in the status reports of other members.
pub fn membership<'a>(
    member: &str,
    reports: impl IntoIterator<Item = &'a MemberReport>,
) -> Membership {
    let mut membership = Membership::Unknown;
    for report in reports.into_iter().filter(|report| report.raft.is_some()) {
        if report.name == member || report.peers.iter().any(|peer| peer.name == member) {
            return Membership::Taken;
        }
        membership = Membership::Free;
    }
    membership
}

/// The decision about a member whose lock this page holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Start the member.
    Start,
    /// Keep the lock, and decide when the hub has answered.
    AwaitHub,
    /// Release the lock, because the cluster's data is not in this browser.
    Release,
}

/// Whether any directory in this browser belongs to the cluster.
pub fn holds_part_of(directories: &Directories, cluster: ClusterId) -> bool {
    directories.values().any(|d| d.clusters.contains(&cluster))
}

/// Whether a member's data is or was in this browser. An initial member without a directory counts
/// if this browser has the directory of any other initial member.
pub fn belongs_here(
    member: &str,
    initial: &[String],
    cluster: ClusterId,
    directories: &Directories,
) -> bool {
    let holds = |name: &str| directories.get(name).is_some_and(|d| d.clusters.contains(&cluster));
    let is_initial = || initial.iter().any(|name| name == member);
    holds(member) || (is_initial() && initial.iter().any(|name| holds(name)))
}

/// Whether this browser holds a majority of the members of a cluster that owned the name earlier.
pub fn has_older_cluster(directories: &Directories, binding: Binding) -> bool {
    let Binding::Bound(bound) = binding else { return false };
    let clusters = || directories.values().flat_map(|directory| &directory.clusters);
    let held = |cluster| clusters().filter(|held| **held == cluster).count();
    clusters().any(|cluster| *cluster != bound && held(*cluster) > MEMBERS.len() / 2)
}

/// Whether a member has data of another cluster, while this browser has no directory of the name's
/// owner. Such a member would find no peers.
pub fn is_of_other_cluster(member: &str, binding: Binding, directories: &Directories) -> bool {
    let Binding::Bound(bound) = binding else { return false };
    let formed = directories.get(member).is_some_and(|directory| !directory.clusters.is_empty());
    formed && !holds_part_of(directories, bound)
}

/// Decides whether a member starts.
///
/// If the browser has no directory of the name's owner, no member starts, because it would belong
/// to another cluster. If the browser has the directories of only some initial members, the others
/// start too, so that the user sees why their peers refuse them.
///
/// `membership` is given only for the member that the page's URL names. If it is
/// [`Membership::Free`], the member starts even without a directory.
pub fn verdict(
    member: &str,
    initial: &[String],
    binding: Binding,
    directories: &Directories,
    membership: Option<Membership>,
) -> Verdict {
    match binding {
        Binding::Bound(cluster) if belongs_here(member, initial, cluster, directories) => {
            Verdict::Start
        }
        Binding::Bound(_) if membership == Some(Membership::Free) => Verdict::Start,
        Binding::Bound(_) => Verdict::Release,
        Binding::Free => Verdict::Start,
        Binding::Unknown => match directories.get(member) {
            Some(directory) if !directory.clusters.is_empty() => Verdict::Start,
            _ => Verdict::AwaitHub,
        },
    }
}

/// The reason why no new cluster may take the name now: other tabs of this browser run members
/// whose data would be lost. The hub cannot check this, because it sees only connected members.
pub fn rebind_obstacle(active: &BTreeSet<String>, own: &BTreeSet<String>) -> Option<String> {
    let others: Vec<String> = active.difference(own).cloned().collect();
    let (tabs, stop) = match others.len() {
        0 => return None,
        1 => ("in another tab", "Stop it there first, or close that tab."),
        _ => ("in other tabs", "Stop them there first, or close those tabs."),
    };
    let members = text::members(&others);
    Some(format!(
        "A part of this cluster runs elsewhere: {members}, {tabs} of this browser. {stop}"
    ))
}

/// Whether a name is one that a page gives to the members that it adds. They are not guests.
pub fn is_added(name: &str) -> bool {
    matches!(name.as_bytes(), [b'1'..=b'9'])
}

/// The name for a member that a page adds.
pub fn free_name(taken: &[String]) -> Option<String> {
    ('1'..='9').map(String::from).find(|name| !taken.contains(name))
}

#[cfg(test)]
mod tests {
    use api::identity::RaftId;
    use api::report::{LinkState, PeerReport};

    use super::*;

    const OURS: ClusterId = ClusterId(7);
    const OTHER: ClusterId = ClusterId(8);

    fn formed(members: &[(&str, ClusterId)]) -> Directories {
        let directory = |id| Directory { clusters: vec![id] };
        members.iter().map(|(name, id)| ((*name).into(), directory(*id))).collect()
    }

    fn verdict(member: &str, binding: Binding, directories: &Directories) -> Verdict {
        super::verdict(member, &MEMBERS.map(String::from), binding, directories, None)
    }

    #[test]
    fn an_invited_browser_runs_only_its_own_member() {
        let (bound, local) = (Binding::Bound(OURS), formed(&[("ann", OURS)]));
        assert_eq!(verdict("ann", bound, &local), Verdict::Start);
        assert_eq!(verdict("1", bound, &local), Verdict::Release);
        assert_eq!(verdict("ann", bound, &formed(&[("1", OURS)])), Verdict::Release);
    }

    #[test]
    fn a_free_name_starts_the_members_here() {
        assert_eq!(verdict("1", Binding::Free, &Directories::new()), Verdict::Start);
        assert_eq!(verdict("1", Binding::Free, &formed(&[("2", OTHER)])), Verdict::Start);
    }

    #[test]
    fn a_browser_without_the_clusters_data_starts_nothing() {
        let bound = Binding::Bound(OURS);
        assert_eq!(verdict("1", bound, &Directories::new()), Verdict::Release);
        assert_eq!(verdict("1", bound, &formed(&[("1", OTHER)])), Verdict::Release);
        let unformed = Directories::from_iter([("1".into(), Directory::default())]);
        assert_eq!(verdict("1", bound, &unformed), Verdict::Release);
    }

    #[test]
    fn an_initial_member_that_was_absent_starts_in_any_browser() {
        let peer = |name: &str| PeerReport { name: name.into(), link: LinkState::Up };
        let formed = |name: &str, peers: &[&str]| MemberReport {
            name: name.into(),
            raft: Some(RaftId(1)),
            peers: peers.iter().copied().map(peer).collect(),
            ..MemberReport::default()
        };
        let unformed = MemberReport { name: "3".into(), ..MemberReport::default() };
        assert_eq!(membership("3", []), Membership::Unknown);
        assert_eq!(membership("3", [&unformed]), Membership::Unknown);
        assert_eq!(membership("3", [&formed("1", &["2"]), &unformed]), Membership::Free);
        assert_eq!(membership("2", [&formed("1", &["2"])]), Membership::Taken);
        assert_eq!(membership("1", [&formed("1", &["2"])]), Membership::Taken);

        let verdict = |membership| {
            let (initial, bound) = (MEMBERS.map(String::from), Binding::Bound(OURS));
            super::verdict("3", &initial, bound, &Directories::new(), Some(membership))
        };
        assert_eq!(verdict(Membership::Free), Verdict::Start);
        assert_eq!(verdict(Membership::Taken), Verdict::Release);
        assert_eq!(verdict(Membership::Unknown), Verdict::Release);
    }

    #[test]
    fn a_browser_with_some_of_the_members_starts_the_missing_ones() {
        let local = formed(&[("1", OURS), ("2", OURS)]);
        for member in ["1", "2", "3"] {
            assert_eq!(verdict(member, Binding::Bound(OURS), &local), Verdict::Start);
        }
    }

    #[test]
    fn an_older_cluster_can_return_if_a_majority_of_it_is_here() {
        let older = |members: &[(&str, ClusterId)]| {
            has_older_cluster(&formed(members), Binding::Bound(OURS))
        };
        assert!(older(&[("1", OTHER), ("3", OTHER)]));
        assert!(!older(&[("1", OTHER)]));
        assert!(!older(&[("1", OTHER), ("2", ClusterId(9)), ("3", OURS)]));
        assert!(!older(&[("1", OURS), ("2", OURS), ("3", OURS)]));
        assert!(!has_older_cluster(&formed(&[("1", OTHER), ("2", OTHER)]), Binding::Free));
    }

    #[test]
    fn only_members_of_another_formed_cluster_are_foreign() {
        let bound = Binding::Bound(OURS);
        assert!(is_of_other_cluster("1", bound, &formed(&[("1", OTHER), ("2", OTHER)])));
        assert!(!is_of_other_cluster("3", bound, &formed(&[("1", OTHER)])));
        assert!(
            !is_of_other_cluster("1", bound, &formed(&[("1", OTHER), ("2", OURS)])),
            "its peers refuse it instead"
        );
        let forming = Directories::from_iter([("1".into(), Directory::default())]);
        assert!(!is_of_other_cluster("1", bound, &forming), "its cluster is still forming");
        assert!(!is_of_other_cluster("1", Binding::Free, &formed(&[("1", OTHER)])));
        assert!(!is_of_other_cluster("1", Binding::Unknown, &formed(&[("1", OTHER)])));
    }

    #[test]
    fn members_in_other_tabs_prevent_a_new_cluster() {
        let names = |names: &[&str]| names.iter().map(|name| String::from(*name)).collect();
        let why = |active: &[&str], own: &[&str]| rebind_obstacle(&names(active), &names(own));
        assert_eq!(why(&[], &[]), None);
        assert_eq!(why(&["1", "2"], &["1", "2", "3"]), None);
        let one = "A part of this cluster runs elsewhere: member 3, in another tab of this \
            browser. Stop it there first, or close that tab.";
        assert_eq!(why(&["1", "3"], &["1"]).as_deref(), Some(one));
        let two = "A part of this cluster runs elsewhere: members 1 and 3, in other tabs of this \
            browser. Stop them there first, or close those tabs.";
        assert_eq!(why(&["1", "2", "3"], &["2"]).as_deref(), Some(two));
    }

    #[test]
    fn without_a_hub_only_formed_members_start() {
        let local = formed(&[("1", OURS)]);
        assert_eq!(verdict("1", Binding::Unknown, &local), Verdict::Start);
        assert_eq!(verdict("2", Binding::Unknown, &local), Verdict::AwaitHub);
    }
}
