//! Determines whether there is a leader, for clients that require one (metadata `hasleader`, etcd's
//! `WithRequireLeader`).
//!
//! As in etcd, a call fails at once if there is no leader, but a stream only after a while, because
//! it is expensive to open again. Unlike in etcd, this includes new streams. When a leader is lost,
//! clients reopen its watches during the election, and etcd's client gives up a watch that fails
//! with "no leader".

use std::collections::BTreeMap;

use api::report::{MemberReport, Role};

/// The number of election timeouts without a leader after which streams end.
const PATIENCE: u64 = 3;

/// What the connected members report about a leader. Times are in milliseconds.
pub(crate) struct Leaders {
    /// Whether each member, by its name, knows a leader and serves; `None` before its first report.
    members: BTreeMap<String, Option<bool>>,
    /// The time since which no member has known a leader.
    none_since: Option<u64>,
    election_ms: u64,
}

impl Leaders {
    /// Starts without members. `election_ms` is their election timeout.
    pub(crate) fn new(election_ms: u64) -> Self {
        Self { members: BTreeMap::new(), none_since: None, election_ms }
    }

    /// Adds a connected member.
    pub(crate) fn present(&mut self, now: u64, name: String) {
        self.members.entry(name).or_default();
        self.count(now);
    }

    /// Removes a disconnected member.
    pub(crate) fn gone(&mut self, now: u64, name: &str) {
        self.members.remove(name);
        self.count(now);
    }

    /// Handles a report of a member.
    pub(crate) fn reported(&mut self, now: u64, report: &MemberReport) {
        let serves = !matches!(report.role, Role::Refused(_) | Role::Halted(_));
        self.members.insert(report.name.clone(), Some(serves && report.leader.is_some()));
        self.count(now);
    }

    /// Forgets all members.
    pub(crate) fn forget(&mut self) {
        self.members.clear();
        self.none_since = None;
    }

    /// Whether all connected members have reported that they know no leader. This is false without
    /// any members, for which there is a better error.
    pub(crate) fn is_none(&self) -> bool {
        self.none_since.is_some()
    }

    /// Whether there has been no leader for so long that streams end and new ones are refused.
    pub(crate) fn is_leaderless_too_long(&self, now: u64) -> bool {
        self.none_since.is_some_and(|since| since + PATIENCE * self.election_ms <= now)
    }

    fn count(&mut self, now: u64) {
        let none = !self.members.is_empty() && self.members.values().all(|led| *led == Some(false));
        self.none_since = none.then(|| self.none_since.unwrap_or(now));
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
        let mut leaders = Leaders::new(1000);
        assert!(!leaders.is_none(), "no member is connected");
        leaders.present(0, "a".into());
        leaders.present(0, "b".into());
        leaders.reported(0, &report("a", Role::Candidate, None));
        assert!(!leaders.is_none(), "b has not reported yet");
        leaders.reported(0, &report("b", Role::Follower, Some("c")));
        assert!(!leaders.is_none());
        leaders.reported(0, &report("b", Role::Refused("wiped".into()), Some("c")));
        assert!(leaders.is_none(), "the leader that b knows does not count");
        leaders.reported(0, &report("a", Role::Leader, Some("a")));
        leaders.present(0, "a".into());
        assert!(!leaders.is_none());
        leaders.gone(0, "a");
        assert!(leaders.is_none());
    }

    #[test]
    fn streams_end_after_three_election_timeouts_in_a_row() {
        let mut leaders = Leaders::new(1000);
        leaders.reported(0, &report("a", Role::Candidate, None));
        leaders.reported(2000, &report("a", Role::Candidate, None));
        assert!(!leaders.is_leaderless_too_long(2999) && leaders.is_leaderless_too_long(3000));
        leaders.reported(3000, &report("a", Role::Follower, Some("b")));
        assert!(!leaders.is_leaderless_too_long(9000));
        leaders.reported(9000, &report("a", Role::Follower, None));
        assert!(!leaders.is_leaderless_too_long(11_999) && leaders.is_leaderless_too_long(12_000));
    }
}
