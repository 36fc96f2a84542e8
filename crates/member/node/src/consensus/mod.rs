//! Raft and its log. This folder treats the commands in the entries as bytes.
//!
//! ```text
//!  a command ─► admission ────┐                  ┌─► committed entries, confirmed reads
//!  a ReadIndex request ───────┼─► raft_node ─► log
//!  a peer's message ─► guard ─┘                  └─► batches for the disk (`unsynced`)
//! ```
//!
//! Only [`raft_node`] calls the crate `raft`. It sends a message that depends on the log only once
//! that is durable. Each command carries the [id](request_id) by which the member that has proposed
//! it finds the caller.

pub(crate) mod admission;
pub(crate) mod catch_up;
pub(crate) mod guard;
pub(crate) mod log;
pub(crate) mod raft_node;
pub(crate) mod request_id;
pub(crate) mod unsynced;
