//! The phases of a node.

use api::Reason;

use crate::clock::Time;

/// The life cycle of a node.
///
/// ```text
///  Starting ──► Forming ──► Running ──► Leaving ──► Left ──► Flushing ──► Flushed
///      └── formed before ──────▲
///  any phase ──► Refused (may be temporary), or Halted
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The log has not yet recorded this start durably. Until then, the member sends nothing to
    /// other members.
    Starting,
    /// The initial members have not yet agreed on the member list, or this member waits to join.
    Forming,
    /// raft runs.
    Running,
    /// As in `Running`, but the member leaves once it does not lead and no client waits for an
    /// answer, or at the latest at these times.
    Leaving {
        /// The time at which the member leaves even if it still leads.
        transfer_deadline: Time,
        /// The time at which the member leaves even if clients still wait.
        drain_deadline: Time,
    },
    /// The member has shut down gracefully.
    Left,
    /// The member has left, and flushes its store for the last time.
    Flushing,
    /// That flush is over.
    Flushed,
    /// Refused by a peer or a relay, for this reason.
    Refused(Reason),
    /// Stopped permanently by an error, for this reason.
    Halted(Reason),
}
