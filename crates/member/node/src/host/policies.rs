//! The three ways in which a member that [sleeps](crate::Sleep) differs from others. Code
//! asks for the one on which it depends.

use crate::retention::Retention;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topology {
    /// The member has peers, or may get some.
    Cluster,
    /// The member is the only one, and can never get peers.
    Standalone,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeaseClock {
    /// The leader's timers end leases, and stand still while it does not run.
    Timers,
    /// The log has their deadlines: see [`crate::state::schedule`].
    Wall,
}

#[derive(Clone, Copy)]
pub(crate) struct Policies {
    pub(crate) topology: Topology,
    pub(crate) lease_clock: LeaseClock,
    /// The history to keep, if the member has no operator. It then compacts, makes room and
    /// disarms alarms by itself.
    pub(crate) retention: Option<Retention>,
}

impl Policies {
    pub(crate) const USUAL: Self =
        Self { topology: Topology::Cluster, lease_clock: LeaseClock::Timers, retention: None };

    pub(crate) fn sleeping(retention: Retention) -> Self {
        Self {
            topology: Topology::Standalone,
            lease_clock: LeaseClock::Wall,
            retention: Some(retention),
        }
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.topology == Topology::Standalone
    }

    pub(crate) fn has_wall_leases(&self) -> bool {
        self.lease_clock == LeaseClock::Wall
    }

    pub(crate) fn has_operator(&self) -> bool {
        self.retention.is_none()
    }
}
