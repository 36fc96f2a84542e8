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
//! `node` dispatches the inputs and forms the cluster, and `running` connects the parts once raft
//! runs. The other folders have these parts, each of which owns its state:
//!
//! | folder | topic |
//! |---|---|
//! | `consensus` | raft, its log, proposals and linearizable reads |
//! | `state`, `auth` | the replicated state: members, alarms and users beside the store |
//! | `peers` | the other members: handshakes, identities and sealed frames |
//! | `formation` | the ways in which a cluster begins |
//! | `clients` | sessions, and the requests that wait for an answer |
//! | `maintenance` | flushes, snapshots, the expiry of leases, and comparisons |
//! | `local` | the clock, the outbox and the phase of this member |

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
pub use host::io::{Input, Output};
pub use host::notice::Holder;
pub use host::notice::Notice;
pub use host::status::{Counts, LeaseCounts};
pub use identity::{DirectoryOwner, generation, owner};
pub use node::{FinalFlush, InitialCheck, Node};
pub use peers::cipher::Cipher;
pub use peers::summary::{FrameSummary, summarize};
pub use retention::Retention;
pub use rng::splitmix64;
pub use state::level::LEVEL;
pub use state::schedule::Upkeep;
pub use waiting::SLOWEST_BYTES_PER_MS;
pub use writes::repeats::REPEAT_MS;
pub use writes::reserve::RESERVE_SESSION;
