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

/// Whether the cluster lists a member that nobody reaches. A report counts only if it misses less
/// than a majority of the initial members, because a majority of unformed directories could form
/// another cluster.
pub fn is_missed<'a>(
    member: &str,
    initial: &[String],
    reports: impl IntoIterator<Item = &'a MemberReport>,
) -> bool {
    let mut is_missed = false;
    for report in reports.into_iter().filter(|report| report.raft.is_some()) {
        let link = report.peers.iter().find(|peer| peer.name == member).map(|peer| peer.link);
        if report.name == member || link == Some(LinkState::Up) {
            return false;
        }
        let unreached = report.peers.iter().filter(|peer| peer.link != LinkState::Up);
        let missed = unreached.filter(|peer| initial.contains(&peer.name)).count();
        is_missed |= link.is_some() && missed <= initial.len() / 2;
    }
    is_missed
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

    fn is_missed(member: &str, reports: &[&MemberReport]) -> bool {
        super::is_missed(member, &["1", "2", "3"].map(String::from), reports.iter().copied())
    }

    #[test]
    fn a_member_is_missed_if_it_is_listed_and_nobody_reaches_it() {
        let misses = report("1", &[("2", Up), ("3", Down), ("4", Down)]);
        assert!(is_missed("3", &[&misses]) && is_missed("4", &[&misses]));
        assert!(is_missed("4", &[&misses, &report("2", &[("1", Up)])]));
        assert!(!is_missed("5", &[&misses]) && !is_missed("3", &[]));
        assert!(!is_missed("3", &[&misses, &report("2", &[("3", Up)])]));
        assert!(!is_missed("3", &[&misses, &report("3", &[])]));
    }

    #[test]
    fn a_majority_of_unmarked_directories_never_starts() {
        let alone = report("1", &[("2", Down), ("3", Down)]);
        assert!(!is_missed("2", &[&alone]) && !is_missed("3", &[&alone]));
    }
}
