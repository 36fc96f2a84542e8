//! Changes of the cluster's members.
//!
//! The leader checks and proposes them in [`reconfigure`], for operators, for the [`claims`] of
//! newcomers, and by the rules of [`voting`]. Every member applies the committed [`changes`], and
//! shows clients the resulting [`list`]. When all members run a newer version, the leader completes
//! the [`upgrade`].

pub(crate) mod changes;
pub(crate) mod claims;
pub(crate) mod list;
pub(crate) mod reconfigure;
pub(crate) mod upgrade;
pub(crate) mod voting;
