//! The state that a member keeps for its clients, none of which is replicated.
//!
//! A request arrives in one of the [`sessions`], and takes a [`route`]. A [`caller`] says where its
//! answer goes. The [`backlog`] keeps a slow client from delaying raft's messages on the same link.

pub(crate) mod backlog;
pub(crate) mod caller;
pub(crate) mod header_fields;
pub(crate) mod route;
pub(crate) mod sessions;
pub(crate) mod sidecar;
