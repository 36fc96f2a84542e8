//! The state of a read replica, and how far it is behind the cluster that it follows.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::follow::{FollowRequest, FollowResponse};
use api::sidecar::MemberState;
use api::{Bytes, Error, Result};
use tokio::sync::{Notify, Semaphore, oneshot};

use super::source::Source;
use crate::member::{Member, lock};
use crate::runtime::{sleep, timeout};

/// How long a request waits for this member's state, for example to reach a revision.
const WAIT_TIMEOUT: Duration = Duration::from_secs(7);
/// The limit on the total size of the client requests that are being routed (forwarded to the
/// followed cluster, or held until this member can serve them).
const ROUTED_BYTES: u64 = 64 * 1024 * 1024;
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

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
    /// The lag as text, for error messages.
    lag: Mutex<String>,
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
            lag: Mutex::new("is not connected yet".into()),
        }
    }

    /// Proposes changes of the followed cluster to this cluster's raft log.
    pub(super) async fn propose(&self, request: FollowRequest) -> Result<FollowResponse> {
        self.member.call(request).await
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
        met.ok_or_else(|| Error::Unavailable(format!("kvorum: this server {}", lock(&self.lag))))
    }

    /// The newest revision of the followed cluster. Concurrent callers share a request, but only if
    /// it started after their call: an earlier request could miss a write that they have seen.
    pub(super) async fn newest(&self) -> Result<i64> {
        let begun = self.revision_requests.load(Ordering::SeqCst);
        let mut newest = self.newest.lock().await;
        if newest.0 <= begun {
            let number = self.revision_requests.fetch_add(1, Ordering::SeqCst) + 1;
            *newest = (number, self.source.newest().await);
        }
        newest.1.clone()
    }

    /// Measures how far behind this member is, for the metrics and the status.
    pub(super) async fn measure_lag(&self) -> Infallible {
        loop {
            let behind = async {
                self.source.fetch_auth_enabled().await?;
                Ok::<_, Error>((self.newest().await? - self.reached()).max(0))
            };
            let behind = behind.await;
            let lag = match &behind {
                Ok(behind) => format!("is {behind} revisions behind"),
                Err(error) => format!("does not know how far behind it is: {error}"),
            };
            let line = format!("follows {}: {lag}", self.source.settings.urls);
            self.member.update_status(|lines| lines.follow = line);
            self.member.host.set_follow_lag(behind.ok());
            *lock(&self.lag) = lag;
            sleep(MEASURE_INTERVAL).await;
        }
    }
}
