//! Decides when a page tries a member whose directory has no marker.
//!
//! The Worker marks a directory after the cluster has admitted it, so a tab may end in between. But
//! an unmarked directory may also be one that was never admitted. Only the peers can tell, so the
//! page starts the member *tentatively*, and releases it if they refuse it.

use api::report::{LinkState, MemberReport};

use crate::page::rules::plan::Directories;

/// Whether a member has a directory without a marker.
pub fn is_unmarked(member: &str, directories: &Directories) -> bool {
    directories.get(member).is_some_and(|directory| directory.clusters.is_empty())
}

/// Whether the cluster lists a member that nobody reaches. A report in which a majority of the
/// initial members is down does not count, because a majority of unformed directories could form
/// another cluster.
pub fn is_unreachable<'a>(
    member: &str,
    initial: &[String],
    reports: impl IntoIterator<Item = &'a MemberReport>,
) -> bool {
    let mut is_unreachable = false;
    for report in reports.into_iter().filter(|report| report.raft.is_some()) {
        let link = report.peers.iter().find(|peer| peer.name == member).map(|peer| peer.link);
        if report.name == member || link.is_some_and(LinkState::is_reachable) {
            return false;
        }
        let unreached = report.peers.iter().filter(|peer| peer.link != LinkState::Up);
        let down = unreached.filter(|peer| initial.contains(&peer.name)).count();
        is_unreachable |= link.is_some() && down <= initial.len() / 2;
    }
    is_unreachable
}

#[cfg(test)]
mod tests {
    use api::identity::RaftId;
    use api::report::LinkState::{Down, Up};
    use api::report::PeerReport;

    use super::*;

    fn report(name: &str, links: &[(&str, LinkState)]) -> MemberReport {
        let peer = |&(name, link): &(&str, LinkState)| PeerReport { name: name.into(), link };
        let peers = links.iter().map(peer).collect();
        MemberReport { name: name.into(), raft: Some(RaftId(1)), peers, ..<_>::default() }
    }

    fn is_unreachable(member: &str, reports: &[&MemberReport]) -> bool {
        super::is_unreachable(member, &["1", "2", "3"].map(String::from), reports.iter().copied())
    }

    #[test]
    fn a_member_is_unreachable_if_it_is_listed_and_nobody_reaches_it() {
        let first = report("1", &[("2", Up), ("3", Down), ("4", Down)]);
        assert!(is_unreachable("3", &[&first]) && is_unreachable("4", &[&first]));
        assert!(is_unreachable("4", &[&first, &report("2", &[("1", Up)])]));
        assert!(!is_unreachable("5", &[&first]) && !is_unreachable("3", &[]));
        assert!(!is_unreachable("3", &[&first, &report("2", &[("3", Up)])]));
        assert!(!is_unreachable("3", &[&first, &report("3", &[])]));
    }

    #[test]
    fn a_report_does_not_count_if_a_majority_is_down() {
        let alone = report("1", &[("2", Down), ("3", Down)]);
        assert!(!is_unreachable("2", &[&alone]) && !is_unreachable("3", &[&alone]));
    }
}
