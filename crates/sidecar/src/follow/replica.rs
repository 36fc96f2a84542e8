//! The state of a read replica, which its tasks share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::follow::{FollowRequest, FollowResponse, OutOfBand};
use api::sidecar::MemberState;
use api::{Bytes, Error, Result};
use tokio::sync::{Notify, Semaphore, oneshot, watch};

use super::batcher::cut_slices;
use super::operator::OperatorToken;
use super::source::Source;
use super::status::Status;
use crate::member::{Member, lock};
use crate::runtime::timeout;

/// How long a request waits for this member's state, for example to reach a revision.
const WAIT_TIMEOUT: Duration = Duration::from_secs(7);
/// The limit on the total size of the client requests that are being routed (forwarded to the
/// followed cluster, or held until this member can serve them).
const ROUTED_BYTES: u64 = 64 * 1024 * 1024;

/// A member whose cluster follows another one.
pub(crate) struct Replica {
    pub(super) source: Source,
    pub(super) member: Arc<Member>,
    /// The number of requests for the followed cluster's revision that have been started.
    revision_requests: AtomicU64,
    /// The sequence number and result of the last revision request that finished.
    newest: tokio::sync::Mutex<(u64, Result<i64>)>,
    /// The permission cache: when the followed cluster last allowed a token to read a key range.
    pub(super) permissions: Mutex<BTreeMap<(String, Bytes, Bytes), u64>>,
    /// Enforces `ROUTED_BYTES`, with one permit per byte.
    pub(super) permits: Arc<Semaphore>,
    /// For each client session, a channel that closes once its latest watch request is routed.
    pub(super) last_watch: Mutex<BTreeMap<u64, oneshot::Receiver<()>>>,
    /// Makes the feed (the task that watches the followed cluster) send a progress request, because
    /// a client is waiting for a revision.
    pub(super) progress_wanted: Notify,
    /// Starts a comparison with the followed cluster, after an import.
    pub(super) comparison_wanted: Notify,
    /// The auth revision of the users that this process has last loaded from a backup.
    pub(super) loaded_users: tokio::sync::Mutex<Option<u64>>,
    /// Whether the followed cluster is known to hash a row that no replica has.
    pub(super) has_bump: AtomicBool,
    /// Held while `follow finish` runs at this member.
    pub(super) cutover: tokio::sync::Mutex<()>,
    /// Whether the followed cluster has not answered the last probe.
    pub(super) is_source_down: watch::Sender<bool>,
    pub(super) operator_token: OperatorToken,
    pub(super) status: Mutex<Status>,
}

impl Replica {
    pub(super) fn new(source: Source, member: Arc<Member>) -> Self {
        let routed_bytes = ROUTED_BYTES.min(source.settings.memory_bytes) as usize;
        Self {
            source,
            member,
            revision_requests: AtomicU64::new(0),
            newest: tokio::sync::Mutex::new((0, Ok(0))),
            permissions: <_>::default(),
            permits: Arc::new(Semaphore::new(routed_bytes)),
            last_watch: <_>::default(),
            progress_wanted: Notify::new(),
            comparison_wanted: Notify::new(),
            loaded_users: <_>::default(),
            has_bump: <_>::default(),
            cutover: <_>::default(),
            is_source_down: <_>::default(),
            operator_token: <_>::default(),
            status: <_>::default(),
        }
    }

    /// Proposes changes of the followed cluster to this cluster's raft log.
    pub(super) async fn propose(&self, mut request: FollowRequest) -> Result<FollowResponse> {
        for slice in cut_slices(&mut request) {
            self.member.call::<FollowResponse>(slice).await?;
        }
        self.member.call(request).await
    }

    /// Proposes a request that does not come from the feed, and may overlap with an import.
    pub(super) async fn propose_out_of_band(
        &self,
        state: OutOfBand,
        request: FollowRequest,
    ) -> Result<FollowResponse> {
        let cluster = self.member.state().followed;
        self.propose(FollowRequest { cluster, out_of_band: Some(state.into()), ..request }).await
    }

    /// The revision that this member has reached; 0 while it lacks a part of the history.
    pub(super) fn reached(&self) -> i64 {
        self.member.state().reached
    }

    /// Whether authentication is enabled. Also checks the replicated state, because this member may
    /// be cut off from the followed cluster while the leader is not.
    pub(super) fn has_auth(&self) -> bool {
        let state = self.member.state();
        state.has_auth || self.source.auth_enabled().unwrap_or(state.reached == 0)
    }

    pub(super) async fn wait_for_revision(&self, revision: i64) -> Result<()> {
        if self.reached() < revision {
            self.progress_wanted.notify_one();
        }
        self.wait_for(|state| state.reached >= revision || state.follows == Some(false)).await
    }

    /// Waits until the member's state meets a condition, for at most [`WAIT_TIMEOUT`].
    pub(super) async fn wait_for(&self, condition: impl FnMut(&MemberState) -> bool) -> Result<()> {
        let met = timeout(WAIT_TIMEOUT, self.member.until(condition)).await;
        met.ok_or_else(|| {
            Error::Unavailable(format!("kvorum: this server {}", lock(&self.status).progress()))
        })
    }

    /// The newest revision of the followed cluster, for a client's read. Concurrent callers share a
    /// request, but only if it started after their call: an earlier request could miss a write that
    /// they have seen.
    pub(super) async fn newest(&self) -> Result<i64> {
        let begun = self.revision_requests.load(Ordering::SeqCst);
        let mut newest = self.newest.lock().await;
        if newest.0 <= begun {
            let number = self.revision_requests.fetch_add(1, Ordering::SeqCst) + 1;
            let revision = match self.has_auth() {
                true => self.source.newest().await,
                // Ask without a user, to notice if authentication was enabled a moment ago.
                false => self.source.newest_for_anybody().await,
            };
            *newest = (number, revision);
        }
        newest.1.clone()
    }
}
