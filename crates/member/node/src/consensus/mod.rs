//! Raft, and the paths of writes and reads through it.
//!
//! ```text
//!  a write ─► proposals ─► admission ─┐                  ┌─► committed ─► applied by `running`
//!  a read ──► read_index ─────────────┼─► raft_node ─► log
//!  a peer's message ─► guard ─────────┘                  └─► batches for the disk (`unsynced`)
//! ```
//!
//! Only [`raft_node`] calls the crate `raft`. It sends a message that depends on the log only once
//! that is durable. Each entry holds one [`command`], which carries the [id](request_id) by which
//! the member that has proposed it finds the caller.

pub(crate) mod admission;
pub(crate) mod catch_up;
pub(crate) mod guard;
pub(crate) mod log;
pub(crate) mod raft_node;
pub(crate) mod request_id;
pub(crate) mod unsynced;
