//! Lets a request wait until this member has reached a revision, or another state.

use std::sync::Arc;
use std::time::Duration;

use api::sidecar::MemberState;
use api::{Error, Result};
use tokio::sync::Notify;

use super::status::Status;
use crate::member::Member;
use crate::runtime::timeout;

/// How long a request waits for this member's state, for example to reach a revision.
const WAIT_TIMEOUT: Duration = Duration::from_secs(7);

/// Waits with a time limit, and tells the replicator that somebody is waiting.
pub(super) struct Waits {
    member: Arc<Member>,
    status: Arc<Status>,
    /// Makes the replicator (the task that watches the followed cluster) send a progress request,
    /// because a client is waiting for a revision.
    progress_wanted: Notify,
}

impl Waits {
    pub(super) fn new(member: Arc<Member>, status: Arc<Status>) -> Self {
        Self { member, status, progress_wanted: Notify::new() }
    }

    pub(super) async fn for_revision(&self, revision: i64) -> Result<()> {
        if self.member.reached() < revision {
            self.progress_wanted.notify_one();
        }
        self.for_state(|state| state.reached >= revision || state.follows == Some(false)).await
    }

    /// Waits until the member's state meets a condition, for at most [`WAIT_TIMEOUT`].
    pub(super) async fn for_state(
        &self,
        condition: impl FnMut(&MemberState) -> bool,
    ) -> Result<()> {
        let met = timeout(WAIT_TIMEOUT, self.member.until(condition)).await;
        met.ok_or_else(|| {
            Error::Unavailable(format!("kvorum: this server {}", self.status.progress()))
        })
    }

    /// Returns once a client waits for a revision that this member has not reached.
    pub(super) async fn progress_wanted(&self) {
        self.progress_wanted.notified().await;
    }
}
