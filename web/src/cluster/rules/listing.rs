//! Derives who belongs to a cluster from the status reports of its members.

use api::report::{MemberReport, Role};

use crate::cluster::rules::native;
use crate::page::rules::route;

/// The report of the leader with the newest term.
pub fn leader<'a>(reports: &[&'a MemberReport]) -> Option<&'a MemberReport> {
    let leaders = reports.iter().filter(|report| report.role == Role::Leader);
    leaders.max_by_key(|report| report.term).copied()
}

/// The report that knows best who votes: the leader's, or that of the member that has applied most.
pub fn best_informed<'a>(reports: &[&'a MemberReport]) -> Option<&'a MemberReport> {
    let serving = reports.iter().filter(|report| route::serves(report));
    leader(reports).or_else(|| serving.max_by_key(|report| report.applied).copied())
}

/// The names of the members according to the leader, or else to those that know one; none if no
/// member does.
pub fn names(reports: &[&MemberReport]) -> Vec<String> {
    let follows = |report: &&MemberReport| route::serves(report) && report.leader.is_some();
    match leader(reports) {
        Some(leader) => native::names([leader].into_iter()),
        None => native::names(reports.iter().copied().filter(follows)),
    }
}

#[cfg(test)]
mod tests {
    use api::report::{LinkState, PeerReport};

    use super::*;

    fn report(name: &str, role: Role, peers: &[&str]) -> MemberReport {
        let peer = |name: &&str| PeerReport { name: (*name).into(), link: LinkState::Up };
        let (name, peers) = (name.into(), peers.iter().map(peer).collect());
        MemberReport { name, role, peers, leader: Some("1".into()), ..<_>::default() }
    }

    #[test]
    fn a_removed_member_does_not_list_itself() {
        let stale = report("3", Role::Follower, &["1", "2"]);
        assert_eq!(names(&[&stale, &report("1", Role::Leader, &["2"])]), ["1", "2"]);
        let refused = report("3", Role::Refused("".into()), &["1", "2"]);
        assert_eq!(names(&[&refused, &report("2", Role::Follower, &["1"])]), ["1", "2"]);
    }

    #[test]
    fn guests_are_known_without_a_leader() {
        let alone = MemberReport { leader: None, ..report("2", Role::Candidate, &["1", "ada"]) };
        assert!(names(&[&alone]).is_empty());
        assert_eq!(best_informed(&[&alone]), Some(&alone));
    }
}
