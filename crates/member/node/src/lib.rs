//! One running member of a cluster, without a clock, a socket or a file of its own.
//!
//! ```text
//!                      ┌─────────────────────── Node ───────────────────────┐
//!  Input ── handle ──► │ sessions ─► propose ─┐                              │
//!   tick, link, frame, │          └► read ────┤► raft_node ─► apply ─► mvcc  │ ── poll ──► Output
//!   client, persisted  │ greeting ─► peers ───┘        │                     │   send, persist,
//!                      └───────────────────────────────┴─ batches for the log┘   reply, report
//! ```
//!
//! A *host* (the code that does the I/O) passes any number of events to [`Node::handle`], then
//! calls [`Node::poll`] until that returns `None`. Events that are passed in a burst before polling
//! share one batch of log records: one sync, and one message to each peer. Times are milliseconds
//! on the host's clock.
//!
//! Every output that depends on a [`Batch`](wal::Batch) is held back until the host reports with
//! [`Input::Persisted`] that the batch is durable. If a sync fails, the host must drop the node.
//!
//! The top-level modules are parts that own their state. `node/` dispatches the inputs and forms
//! the cluster, and `running/` connects the parts once raft runs. A put passes through
//! `running/propose.rs`, `raft_node.rs` and `running/apply.rs`.

mod admission;
mod alarms;
mod applied_state;
mod auth;
mod backlog;
mod bootstrap;
mod caller;
mod cipher;
mod clock;
mod cluster_search;
mod command;
mod committed;
mod comparison;
mod config;
pub mod converted;
mod elections;
mod followed;
pub mod from_etcd;
mod glance;
mod greeting;
mod guard;
mod header_fields;
mod identity;
mod io;
mod keys;
mod leader_requests;
mod leases;
mod level;
mod local;
mod log;
mod log_tail;
mod member_list;
mod membership;
mod node;
mod outbox;
mod paged_read;
mod peers;
mod phase;
mod proposals;
mod raft_node;
mod read;
mod replicated;
mod request_id;
pub mod restored;
mod rng;
mod rosters;
mod running;
mod schedule;
mod scheduler;
mod sessions;
mod sidecar;
mod slot;
mod snapshots;
mod space;
mod status;
#[cfg(feature = "testing")]
pub mod testing;
mod unsynced;
mod voting;
mod waiting;
mod watches;
mod window;

pub use auth::{Hashing, SignedTokens};
pub use cipher::Cipher;
pub use comparison::{Outcome, Verdict};
pub use config::{
    Config, DEFAULT_TOKEN, LinkId, LinkKind, Logins, MembershipConfig, StartError, StorageLimits,
    Timing, Urls,
};
pub use glance::{FrameSummary, glance};
pub use greeting::REMOVED;
pub use identity::{DirectoryOwner, generation, owner};
pub use io::{Input, Output};
pub use level::LEVEL;
pub use node::{InitialCheck, Node};
pub use schedule::{Retention, Upkeep};
pub use status::Counts;
