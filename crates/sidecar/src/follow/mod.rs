//! A read replica: this cluster imports the data of another cluster, such as an etcd, and then
//! replicates each of its changes under the same revision.
//!
//! ```text
//!                  backup, then a watch                    Request::Follow
//!  followed ─────────────────────────────► feed ─────────────────────────────► log ─► each member
//!  cluster  ◄── writes, logins ──┐         (at the leader)                                 │
//!           ◄── newest revision? ┴─ router ◄── requests of clients ──► reads, watches ─────┘
//! ```
//!
//! A write is answered once it has been replicated to this member. A linearizable read first asks
//! the followed cluster for its revision, and waits until this member has reached it.
//!
//! The followed cluster is not trusted: its members may lag, be old, or be restored from a backup.
//! `feed` and `import` check what it sends before they apply it, and `compare` checks the result.

mod batcher;
mod compare;
mod feed;
mod finish;
mod import;
mod leader;
mod load;
mod local;
mod operator;
mod prefix;
mod replica;
mod router;
mod source;
mod spool;
mod status;
mod unversioned;
mod users;

use std::sync::Arc;

pub(crate) use self::replica::Replica;
pub use self::source::{Answers, Settings, Source, Upstream};
pub use self::spool::{NewSpool, Spool};
use crate::member::Member;

/// Spawns the task that follows `source`. The task ends when this cluster stops following.
pub(crate) fn start(source: Source, member: &Arc<Member>) -> Arc<Replica> {
    let replica = Arc::new(Replica::new(source, member.clone()));
    let running = replica.clone();
    member.spawn(async move {
        let member = &running.member;
        // Other members, and replicas of this one, tell by this line that this member follows.
        running.update_status(|_| {});
        tokio::select! {
            biased;
            () = member.until(|state| state.follows == Some(false)) => tracing::info!(
                target: crate::USER_LOG,
                "this cluster has stopped following another one: --follow has no effect any more"
            ),
            reason = running.until_prefix_conflicts() => member.host.halt(reason),
            never = running.probe_source() => match never {},
            never = running.watch_leader() => match never {},
            never = running.compare_after_imports() => match never {},
            never = running.poll_users() => match never {},
            reason = running.feed() => member.host.halt(reason),
        }
        member.update_status(|lines| (lines.follow, lines.is_unfed) = (String::new(), false));
        member.host.set_follow_lag(None);
    });
    replica
}
