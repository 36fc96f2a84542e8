//! The loss of a leader as etcd's clients meet it. etcd forwards a write once, to the leader that
//! its member believes in, so the write is lost with that leader. The node proposes such a write
//! again, and in a test the filter hides that.
//!
//! ```text
//!  fault         the member's election timeout      a new leader
//!    ├── writes time out, reads fail ──┼── calls wait ──┼── calls succeed
//! ```

use crate::Time;

#[derive(Default)]
pub(crate) struct Leadership {
    /// The number of failovers that have begun.
    pub(crate) failovers: u64,
    /// Grows when a fault or a transfer of leadership begins, and when it ends.
    pub(crate) disturbances: u64,
    /// Whether a fault is being carried out.
    pub(crate) is_injecting: bool,
    lost: Option<Lost>,
    /// The leader that transfers its leadership, and the time at which it would give up.
    transfer: Option<(String, Time)>,
}

struct Lost {
    leader: String,
    has_crashed: bool,
    /// The members that will elect the next leader.
    majority: Vec<String>,
    /// Whether the last write for the lost leader is applied.
    was_applied: bool,
}

impl Leadership {
    pub(crate) fn begin_failover(&mut self, leader: String, has_crashed: bool, rest: Vec<String>) {
        if !self.has_lost(Some(&leader)) {
            self.failovers += 1;
            self.lost = Some(Lost { leader, has_crashed, majority: rest, was_applied: false });
        }
    }

    pub(crate) fn end_failover(&mut self) {
        self.lost = None;
    }

    /// Records that a fault begins or ends.
    pub(crate) fn record_fault(&mut self, is_injecting: bool) {
        (self.is_injecting, self.disturbances) = (is_injecting, self.disturbances + 1);
    }

    /// Records that a leader begins to transfer its leadership, or with `None` that this has ended.
    pub(crate) fn record_transfer(&mut self, transfer: Option<(String, Time)>) {
        (self.transfer, self.disturbances) = (transfer, self.disturbances + 1);
    }

    /// Whether this leader takes no proposals, because it transfers its leadership.
    pub(crate) fn is_leaving(&self, now: Time, leader: Option<&str>) -> bool {
        self.transfer.as_ref().is_some_and(|(from, until)| leader == Some(from) && now < *until)
    }

    /// Whether a member that believes in this leader sends its calls in vain.
    pub(crate) fn has_lost(&self, leader: Option<&str>) -> bool {
        self.lost.as_ref().is_some_and(|lost| leader == Some(&lost.leader))
    }

    /// Whether the lost leader refuses connections. Otherwise it leaves them without an answer.
    pub(crate) fn has_crashed(&self) -> bool {
        self.lost.as_ref().is_some_and(|lost| lost.has_crashed)
    }

    /// Whether the next write for the lost leader is applied. With etcd that is rare; here every
    /// other one is, so that each test meets both outcomes. A member outside the majority
    /// could apply it only after the links are healed.
    pub(crate) fn applies_next(&mut self, member: &String) -> bool {
        let lost = self.lost.as_mut().filter(|lost| lost.majority.contains(member));
        lost.is_some_and(|lost| {
            lost.was_applied = !lost.was_applied;
            lost.was_applied
        })
    }
}
