//! The replicated state: what follows from the committed log, alike on every member.
//!
//! [`replicated`] holds the store with its keys and leases, and beside it the [`membership`], the
//! [`alarms`], the users, the feature [`level`] and the cluster that a replica follows. Only
//! committed entries change it. With each flush of the store, [`applied_state`] saves the other
//! parts, so that a start or a snapshot continues from one index.

pub(crate) mod alarms;
pub(crate) mod applied_state;
pub(crate) mod command;
pub(crate) mod deadline;
pub(crate) mod followed;
pub(crate) mod level;
pub(crate) mod log_tail;
pub(crate) mod membership;
pub(crate) mod replicated;
pub(crate) mod schedule;
pub(crate) mod voting;
