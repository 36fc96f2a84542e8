//! The ways in which a cluster begins. Each ends with a list of initial members in the log.
//!
//! Members with empty directories first [search](cluster_search) for a cluster that exists
//! already. If there is none, they agree on the list by a ballot: see [`bootstrap`]. Members accept
//! each other only if their logs have the same [`beginning`].

pub(crate) mod beginning;
pub(crate) mod bootstrap;
pub(crate) mod cluster_search;
