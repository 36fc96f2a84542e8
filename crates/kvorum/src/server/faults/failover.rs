//! The loss of a leader as etcd's clients meet it. etcd forwards a write once, to the leader that
//! its member believes in, so the write is lost with that leader. The node proposes such a write
//! again, and in a test the filter hides that.
//!
//! ```text
//!  fault         the member's election timeout      a new leader
//!    ├── writes time out, reads fail ──┼── calls wait ──┼── calls succeed
//! ```

use std::time::Duration;

#[derive(Default)]
pub(crate) struct Failover {
    /// The time after which a write that has met a failover fails.
    pub(super) timeout: Duration,
    /// The number of failovers that have begun.
    pub(super) count: u64,
    lost_leader: Option<String>,
    /// The members that will elect the next leader.
    majority: Vec<String>,
    /// Whether the last write for the lost leader is applied.
    was_applied: bool,
}

impl Failover {
    pub(crate) fn begin(&mut self, lost_leader: String, majority: Vec<String>, timeout: Duration) {
        let (count, lost_leader) = (self.count + 1, Some(lost_leader));
        *self = Self { timeout, count, lost_leader, majority, was_applied: false };
    }

    pub(crate) fn end(&mut self) {
        self.lost_leader = None;
    }

    /// Whether a member that believes in this leader sends its calls in vain.
    pub(crate) fn has_lost(&self, leader: Option<&str>) -> bool {
        leader.is_some() && leader == self.lost_leader.as_deref()
    }

    /// Whether the next write for the lost leader is applied. With etcd that is rare; here every
    /// other one is, so that each test meets both outcomes. A member outside the majority
    /// could apply it only after the links are healed.
    pub(super) fn applies_next(&mut self, member: &String) -> bool {
        if !self.majority.contains(member) {
            return false;
        }
        self.was_applied = !self.was_applied;
        self.was_applied
    }
}
