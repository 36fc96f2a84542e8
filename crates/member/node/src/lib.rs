//! One running member of a cluster, without a clock, a socket or a file of its own.
//!
//! ```text
//!                      ┌─────────────────────── Node ───────────────────────┐
//!  Input ── handle ──► │ sessions ─► propose ─┐                              │
//!   tick, link, frame, │          └► read ────┤► raft_node ─► apply ─► mvcc  │ ── poll ──► Output
//!   client, persisted  │ handshake ─► peers ──┘        │                     │   send, persist,
//!                      └───────────────────────────────┴─ batches for the log┘   reply, report
//! ```
//!
//! A host passes any number of events to [`Node::handle`], then calls [`Node::poll`] until that
//! returns `None`. Events that are passed in a burst before polling share one batch of log records:
//! one sync, and one message to each peer. Times are milliseconds on the host's clock.
//!
//! Every output that depends on a [`Batch`](wal::Batch) is held back until the host reports with
//! [`Input::Persisted`] that the batch is durable. If a sync fails, the host must drop the node.
//!
//! The folders follow subjects, and form layers: a module uses only those in the rows below its
//! own, and those after it in its row. `cargo xtask verify` checks that.
//!
//! | layer | modules |
//! |---|---|
//! | the order of work | `node` in every phase, `running` once raft runs |
//! | requests | `requests`, `apply`, `writes`, `reads` |
//! | upkeep | `jobs`, `snapshots`, `members`, `comparison`, `space`, `leases` |
//! | what waits | `proposals`, `waiting` |
//! | this member | `local`, `clients`, `peers`, `directories`, `identity`, `formation` |
//! | what all members share | `state`, `consensus` |
//! | the host's interface | `host`, `retention`, `auth` |
//! | plain values | `generations`, `slot`, `rng`, `clock`, `sorted` |

mod apply;
mod auth;
mod clients;
mod clock;
mod comparison;
mod consensus;
mod directories;
mod formation;
mod generations;
mod host;
mod identity;
mod jobs;
mod leases;
mod local;
mod members;
mod node;
mod peers;
mod proposals;
mod reads;
mod requests;
mod retention;
mod rng;
mod running;
mod slot;
mod snapshots;
mod sorted;
mod space;
mod state;
#[cfg(feature = "testing")]
pub mod testing;
mod waiting;
mod writes;

pub use api::noise::Entropy;
pub use auth::{Hashing, SignedTokens};
pub use comparison::{Outcome, Verdict};
pub use directories::{converted, from_etcd, restored};
pub use host::advice::Advice;
pub use host::config::{
    Config, DEFAULT_TOKEN, DeletionLimit, LinkId, LinkKind, Logins, MembershipConfig, StartError,
    StorageLimits, Timing, Urls,
};
pub use host::hosting::{Hosting, Sleep};
pub use host::io::{Control, Input, Output};
pub use host::notice::Holder;
pub use host::notice::Notice;
pub use host::status::{Counts, LeaseCounts};
pub use identity::{DirectoryOwner, generation, owner};
pub use node::{InitialCheck, Node};
pub use peers::cipher::Cipher;
pub use peers::summary::{FrameSummary, summarize};
pub use retention::Retention;
pub use rng::splitmix64;
pub use running::deadlines::SLOWEST_BYTES_PER_MS;
pub use state::level::LEVEL;
pub use state::schedule::Upkeep;
pub use writes::repeats::REPEAT_MS;
pub use writes::reserve::RESERVE_SESSION;
