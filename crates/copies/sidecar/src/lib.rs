//! The sidecar runs in the same process as a node, and does the work that needs other systems: it
//! follows another cluster, and writes the archive. The native server and the JavaScript runtimes
//! share this code.
//!
//! ```text
//!                                      ┌─► follow ──── Upstream ──► the followed cluster
//!  node ◄── api::sidecar ──► Sidecar ──┤
//!                                      └─► archive ─── Storage ───► a bucket or a directory
//! ```
//!
//! The host passes the messages between node and sidecar, and implements `Upstream` and `Storage`.

pub mod archive;
pub mod follow;
mod member;
mod runtime;

use std::sync::Arc;

use api::Error;
use api::session::{Call, Request};
use api::sidecar::{FromSidecar, SessionCall, ToSidecar};

use crate::archive::Archiving;
use crate::follow::Replica;
use crate::member::Member;
pub use crate::runtime::now_ms;
#[cfg(not(target_arch = "wasm32"))]
pub use crate::runtime::simulate_clock;

/// The target of log messages that are meant for users. They are shown by default.
pub const USER_LOG: &str = "news";

/// The process in which a sidecar runs.
pub trait Host: Send + Sync {
    /// Passes a message to the node.
    fn send(&self, message: FromSidecar);

    /// Stops the member, because it cannot follow with its settings or its data.
    fn halt(&self, reason: String);

    /// Sets the metric for the replica's lag in revisions; `None` if the lag is unknown.
    fn set_follow_lag(&self, _revisions: Option<i64>) {}

    /// Sets the metric for the archive's progress: all changes before this Unix time are archived.
    fn set_archived_until(&self, _seconds: u64) {}
}

/// A running sidecar. Dropping it cancels all its tasks.
pub struct Sidecar {
    member: Arc<Member>,
    replica: Option<Arc<Replica>>,
    archiving: Option<Archiving>,
}

impl Sidecar {
    /// Starts the sidecar's tasks. The host must send [`SidecarTasks`](api::sidecar::SidecarTasks)
    /// to the node before this call, and before any client request.
    pub fn start(
        host: impl Host + 'static,
        follow: Option<follow::Source>,
        archive: Option<archive::Settings>,
    ) -> Self {
        let member = Arc::new(Member::new(Box::new(host)));
        let replica = follow.map(|source| follow::start(source, &member));
        let archiving = archive.map(|settings| Archiving::start(settings, &member));
        Self { member, replica, archiving }
    }

    /// Handles a message from the node.
    pub fn handle(&self, message: ToSidecar) {
        match (message, &self.replica) {
            (ToSidecar::State(state), _) => self.member.set_state(state),
            (ToSidecar::Answer(answer), _) => self.member.handle_answer(answer),
            (ToSidecar::Route(routed), Some(replica)) => replica.route(routed),
            (ToSidecar::Serve(call), _) => self.serve(call),
            (ToSidecar::Route(_) | ToSidecar::Nothing, _) => {}
        }
    }

    fn serve(&self, SessionCall { session, call: Call { id, request, .. } }: SessionCall) {
        let (member, replica) = (self.member.clone(), self.replica.clone());
        let reader = self.archiving.as_ref().map(Archiving::reader);
        self.member.spawn(async move {
            let result = match (request, replica, reader) {
                (Request::Finish(finish), Some(replica), _) => {
                    replica.finish(finish).await.map(Into::into)
                }
                (Request::Verify(_), Some(replica), _) => Ok(replica.verify().await.into()),
                (Request::ArchiveRange(range), _, Some(reader)) => {
                    reader.range(range).await.map(Into::into)
                }
                _ => Err(Error::Unimplemented("kvorum: the sidecar has no such call".into())),
            };
            member.reply(session, id, result);
        });
    }

    /// Waits until the cluster accepts writes itself. Returns at once if it is not a replica.
    pub async fn until_independent(&self) {
        if self.replica.is_some() {
            self.member.until(|state| state.follows == Some(false)).await;
        }
    }

    /// Archives the changes so far, for a cluster of one that sleeps between its uploads. Returns
    /// the archived revision. The host keeps it with the member's data, and passes it as `archived`
    /// the next time: what lies before is not compared again.
    ///
    /// # Errors
    /// Fails if the storage does, or if it has another history of this cluster.
    pub async fn upload_once(
        &self,
        settings: &archive::Settings,
        archived: i64,
    ) -> anyhow::Result<i64> {
        archive::upload_once(settings, &self.member, archived).await
    }

    /// Archives the remaining changes before the member shuts down.
    pub async fn finish(&self) {
        if let Some(archiving) = &self.archiving {
            archiving.finish().await;
        }
    }
}

impl Drop for Sidecar {
    fn drop(&mut self) {
        self.member.end_tasks();
    }
}
