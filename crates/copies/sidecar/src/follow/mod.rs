//! A read replica: this cluster imports the data of another cluster, such as an etcd, and then
//! replicates each of its changes under the same revision.
//!
//! ```text
//!                  backup, then a watch                    Request::Follow
//!  followed ──────────────────────────► replicator ──────────────────────────► log ─► each member
//!  cluster  ◄── writes, logins ──┐         (at the leader)                                 │
//!           ◄── newest revision? ┴─ router ◄── requests of clients ──► reads, watches ─────┘
//! ```
//!
//! A write is answered once it has been replicated to this member. A linearizable read first asks
//! the followed cluster for its revision, and waits until this member has reached it.
//!
//! The followed cluster is not trusted: its members may lag, be old, or be restored from a backup.
//! `replicator` and `import` check what it sends before they apply it, and `compare` checks the
//! result.

mod batcher;
mod compare;
mod finish;
mod import;
mod leader;
mod load;
mod local;
mod newest;
mod operator;
mod prefix;
mod replica;
mod replicator;
mod router;
mod saved_keys;
mod source;
mod spool;
mod status;
mod unversioned;
mod users;
mod waits;

use std::sync::Arc;

pub(crate) use self::replica::Replica;
pub use self::saved_keys::{NewFile, SavedFiles};
pub use self::source::{Answers, Settings, Source, Upstream};
pub use self::spool::{NewSpool, Spool};
use crate::member::Member;

/// Spawns the task that follows `source`. The task ends when this cluster stops following.
pub(crate) fn start(source: Source, member: &Arc<Member>) -> Arc<Replica> {
    let replica = Arc::new(Replica::new(source, member.clone()));
    let running = replica.clone();
    member.spawn(async move { running.run().await });
    replica
}
