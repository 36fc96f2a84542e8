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

mod auth;
mod clients;
mod config;
mod consensus;
mod formation;
mod io;
mod local;
mod maintenance;
mod node;
mod peers;
mod running;
mod state;
#[cfg(feature = "testing")]
pub mod testing;

pub use api::noise::Entropy;
pub use auth::{Hashing, SignedTokens};
pub use clients::waiting::SLOWEST_BYTES_PER_MS;
pub use config::{
    Config, DEFAULT_TOKEN, DeletionLimit, LinkId, LinkKind, Logins, MembershipConfig, StartError,
    StorageLimits, Timing, Urls,
};
pub use formation::{converted, from_etcd, restored};
pub use io::{Input, Output};
pub use local::advice::Advice;
pub use local::notice::Notice;
pub use local::rng::splitmix64;
pub use local::status::{Counts, LeaseCounts};
pub use maintenance::comparison::{Outcome, Verdict};
pub use maintenance::holds::Holder;
pub use maintenance::schedule::{Retention, Upkeep};
pub use node::{FinalFlush, InitialCheck, Node};
pub use peers::cipher::Cipher;
pub use peers::identity::{DirectoryOwner, generation, owner};
pub use peers::summary::{FrameSummary, summarize};
pub use running::RESERVE_SESSION;
pub use running::repeats::REPEAT_MS;
pub use state::level::LEVEL;

/// A hash that stands for a key, which may be large.
fn fingerprint(key: &[u8]) -> u64 {
    key.iter().fold(0, |hash, byte| splitmix64(&mut (hash ^ u64::from(*byte))))
}
