//! Determines whether there is a leader, for clients that require one (metadata `hasleader`, etcd's
//! `WithRequireLeader`).
//!
//! As in etcd, a call fails at once if there is no leader, but a stream only after a delay, because
//! reopening it is expensive. Unlike in etcd, the delay also applies to new streams: when a leader
//! fails, its clients reopen their watches during the election, and etcd's client gives up on a
//! watch that fails with "no leader".

use std::collections::BTreeMap;

use api::report::{MemberReport, Role};
use callers::Leaderless;

/// Tracks whether any connected member has a leader. Times are in milliseconds.
pub(crate) struct LeaderTracker {
    /// By member name: whether it is serving and has a leader; `None` before its first status
    /// report.
    members: BTreeMap<String, Option<bool>>,
    leaderless: Leaderless,
}

impl LeaderTracker {
    /// `election_ms` is the election timeout of the members.
    pub(crate) fn new(election_ms: u64) -> Self {
        Self { members: BTreeMap::new(), leaderless: Leaderless::new(election_ms) }
    }

    pub(crate) fn add_member(&mut self, now: u64, name: String) {
        self.members.entry(name).or_default();
        self.update(now);
    }

    pub(crate) fn remove_member(&mut self, now: u64, name: &str) {
        self.members.remove(name);
        self.update(now);
    }

    pub(crate) fn handle_report(&mut self, now: u64, report: &MemberReport) {
        let serves = !matches!(report.role, Role::Refused(_) | Role::Halted(_));
        self.members.insert(report.name.clone(), Some(serves && report.leader.is_some()));
        self.update(now);
    }

    pub(crate) fn clear(&mut self) {
        self.members.clear();
        self.leaderless.set_has_leader(0, true);
    }

    /// Whether all connected members report that they have no leader. False if no member is
    /// connected, because that case has a more specific error.
    pub(crate) fn is_leaderless(&self) -> bool {
        self.leaderless.refuses_from(false).is_some()
    }

    /// Whether there has been no leader for so long that streams end and new ones are refused.
    pub(crate) fn is_leaderless_too_long(&self, now: u64) -> bool {
        self.leaderless.refuses_from(true).is_some_and(|from| from <= now)
    }

    fn update(&mut self, now: u64) {
        let is_leaderless = !self.members.is_empty()
            && self.members.values().all(|has_leader| *has_leader == Some(false));
        self.leaderless.set_has_leader(now, !is_leaderless);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(name: &str, role: Role, leader: Option<&str>) -> MemberReport {
        let (name, leader) = (name.into(), leader.map(Into::into));
        MemberReport { name, role, leader, ..MemberReport::default() }
    }

    #[test]
    fn there_is_no_leader_once_all_members_report_none() {
        let mut leaders = LeaderTracker::new(1000);
        assert!(!leaders.is_leaderless(), "no member is connected");
        leaders.add_member(0, "a".into());
        leaders.add_member(0, "b".into());
        leaders.handle_report(0, &report("a", Role::Candidate, None));
        assert!(!leaders.is_leaderless(), "b has not reported yet");
        leaders.handle_report(0, &report("b", Role::Follower, Some("c")));
        assert!(!leaders.is_leaderless());
        leaders.handle_report(0, &report("b", Role::Refused("wiped".into()), Some("c")));
        assert!(leaders.is_leaderless(), "the leader of a refused member is ignored");
        leaders.handle_report(0, &report("a", Role::Leader, Some("a")));
        leaders.add_member(0, "a".into());
        assert!(!leaders.is_leaderless());
        leaders.remove_member(0, "a");
        assert!(leaders.is_leaderless());
    }

    #[test]
    fn streams_end_after_three_election_timeouts_in_a_row() {
        let mut leaders = LeaderTracker::new(1000);
        leaders.handle_report(0, &report("a", Role::Candidate, None));
        leaders.handle_report(2000, &report("a", Role::Candidate, None));
        assert!(!leaders.is_leaderless_too_long(2999) && leaders.is_leaderless_too_long(3000));
        leaders.handle_report(3000, &report("a", Role::Follower, Some("b")));
        assert!(!leaders.is_leaderless_too_long(9000));
        leaders.handle_report(9000, &report("a", Role::Follower, None));
        assert!(!leaders.is_leaderless_too_long(11_999) && leaders.is_leaderless_too_long(12_000));
    }
}
