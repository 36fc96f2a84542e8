//! Decides when this member raises its NOSPACE alarm. [`super::disarming`] decides when it ends.
//!
//! ```text
//!           a write is refused, or
//!           the disk stops the cluster          a leader is known
//!  Settled ───────────────────────────► Wanted ──────────────────► Proposed
//!     ▲                                  │ ▲──── no answer in time ───┤
//!     └── the alarm is raised, or its cause has gone ─────────────────┘
//! ```

use crate::clock::Time;

/// The time after which the alarm is proposed again if it was not applied.
pub(crate) const RETRY_MS: u64 = 2000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Disk,
    Quota,
}

/// What the member's disk means for the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Situation {
    /// The disk has room.
    HasSpace,
    /// It is low, and a connected majority has room.
    LeftBehind,
    /// It is low, and a majority has room only with voters that are down. They count as having
    /// room, because an alarm would outlast their return.
    Uncertain,
    /// It is low, and no majority has room.
    Stopped,
}

/// The facts on which the next step depends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts {
    pub(crate) situation: Situation,
    pub(crate) is_raised: bool,
    pub(crate) has_leader: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Alarm {
    /// Nothing is due, whether the alarm is raised or not.
    #[default]
    Settled,
    Wanted(Cause),
    Proposed(Cause, Time),
}

impl Alarm {
    /// Whether the alarm is still to be raised. Writes that need space are refused meanwhile.
    pub(crate) fn is_pending(&self) -> bool {
        *self != Self::Settled
    }

    /// Asks for the alarm after a refused write. For the quota it is raised even if there is space
    /// again by then.
    pub(crate) fn request(&mut self, cause: Cause) {
        if !self.is_pending() {
            *self = Self::Wanted(cause);
        }
    }

    /// Takes the transition that is due. Returns the cause if the alarm has to be proposed now.
    pub(crate) fn advance(&mut self, facts: Facts, now: Time) -> Option<Cause> {
        // A member that is left behind would never apply its alarm, and would keep raising it.
        let is_behind = matches!(facts.situation, Situation::LeftBehind | Situation::Uncertain);
        if facts.is_raised || is_behind {
            *self = Self::Settled;
            return None;
        }
        let cause = match *self {
            Self::Proposed(_, at) if now < at + RETRY_MS => return None,
            Self::Wanted(cause) | Self::Proposed(cause, _) => cause,
            Self::Settled => Cause::Disk,
        };
        *self = match (cause, facts.situation) {
            (Cause::Disk, Situation::HasSpace) => Self::Settled,
            _ if facts.has_leader => Self::Proposed(cause, now),
            _ => Self::Wanted(cause),
        };
        matches!(self, Self::Proposed(..)).then_some(cause)
    }
}
