//! Routes each client request on a read replica: to the followed cluster, or to this member.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::cluster::MemberAddRequest;
use api::kv::RangeRequest;
use api::maintenance::AlarmAction;
use api::session::{Call, ClientMessage, Credentials, Request, Response, WatchCall};
use api::sidecar::{MemberState, SessionAnswer, SessionMessage};
use api::watch::{WatchCreateRequest, WatchRequest};
use api::{Bytes, Code, Error, ErrorKind, Message as _, Result};
use futures_util::future::join;
use mvcc::check;
use tokio::sync::Semaphore;
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::leader::LeaderCheck;
use super::local;
use super::newest::NewestRevision;
use super::operator::Operator;
use super::source::Source;
use super::status::Status;
use super::users::Users;
use super::waits::Waits;
use crate::member::{Member, lock};
use crate::runtime::{elapsed_since, now_ms, sleep, timeout};

/// The limit on the total size of the client requests that are being routed (forwarded to the
/// followed cluster, or held until this member can serve them).
const ROUTED_BYTES: u64 = 64 * 1024 * 1024;
/// How long a permission is cached. A user can still read for this long after it is revoked.
const PERMISSION_TTL: Duration = Duration::from_secs(2);
const MAX_PERMISSIONS: usize = 10_000;
/// How long a cluster that seems to be down gets to check a permission. A member without a majority
/// can still do that.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a member may take to learn that its cluster has begun a cutover.
const INTENT_DELAY: Duration = Duration::from_secs(2);
/// The memory overhead of the task that routes a request.
const TASK_BYTES: usize = 3000;
/// The most that the decoded lists of a request count, so that any one request fits into the limit.
const LIST_BYTES: usize = 12 * 1024 * 1024;

/// Where a request is served.
enum Route {
    /// The followed cluster has served the request, with this response.
    Answered(Box<Response>),
    /// This member serves the request. The followed cluster has checked the user's permission.
    Local,
    /// This cluster no longer follows, so this member checks the permission itself.
    Independent,
}

/// Decides who serves each request of a client.
pub(super) struct Router {
    source: Arc<Source>,
    member: Arc<Member>,
    status: Arc<Status>,
    waits: Arc<Waits>,
    leader: Arc<LeaderCheck>,
    users: Arc<Users>,
    operator: Operator,
    newest: NewestRevision,
    /// The permission cache: when the followed cluster last allowed a token to read a key range.
    permissions: Mutex<BTreeMap<(String, Bytes, Bytes), u64>>,
    /// Enforces `ROUTED_BYTES`, with one permit per byte.
    permits: Arc<Semaphore>,
    /// For each client session, a channel that closes once its latest watch request is routed.
    last_watch: Mutex<BTreeMap<u64, oneshot::Receiver<()>>>,
}

impl Router {
    pub(super) fn new(
        source: Arc<Source>,
        member: Arc<Member>,
        status: Arc<Status>,
        waits: Arc<Waits>,
        leader: Arc<LeaderCheck>,
        users: Arc<Users>,
    ) -> Self {
        let routed_bytes = ROUTED_BYTES.min(source.settings.memory_bytes) as usize;
        let operator = Operator::new(source.clone(), status.clone());
        Self {
            source,
            member,
            status,
            waits,
            leader,
            users,
            operator,
            newest: NewestRevision::new(),
            permissions: <_>::default(),
            permits: Arc::new(Semaphore::new(routed_bytes)),
            last_watch: <_>::default(),
        }
    }

    /// Answers a message of a client, or passes it back to the member.
    pub(super) fn route(self: &Arc<Self>, SessionMessage { session, mut message }: SessionMessage) {
        let id = match &message {
            ClientMessage::Request(call) => call.id,
            _ => SessionAnswer::WATCH,
        };
        let lists = match &message {
            ClientMessage::Request(call) => api::lists::of_decoded(&call.request).min(LIST_BYTES),
            _ => 0,
        };
        let bytes = u32::try_from(message.encoded_len() + lists + TASK_BYTES).unwrap_or(u32::MAX);
        let Ok(permit) = self.permits.clone().try_acquire_many_owned(bytes) else {
            return self.member.reply(session, id, Err(Error::TooManyRequests));
        };
        // Route a session's watch requests in order, because clients match responses by order. Each
        // request waits until the previous one has dropped its `done`.
        let (done, done_receiver) = oneshot::channel();
        let is_watch = id == SessionAnswer::WATCH;
        let previous = if is_watch { self.enqueue_watch(session, done_receiver) } else { None };
        let router = self.clone();
        self.member.spawn(async move {
            let _held = (permit, done);
            let route = router.decide(&message).await;
            if let Some(previous) = previous {
                let _ = previous.await;
            }
            match (route, message.credentials_mut()) {
                (Err(error), _) => return router.member.reply(session, id, Err(error)),
                (Ok(Route::Answered(answer)), _) => {
                    return router.member.reply(session, id, Ok(*answer));
                }
                (Ok(Route::Local), Some(credentials)) => *credentials = Some(Credentials::own()),
                (Ok(_), _) => {}
            }
            router.member.host.send(SessionMessage { session, message }.into());
        });
    }

    /// Makes a watch request the latest of its session. Returns the channel of the previous one.
    fn enqueue_watch(
        &self,
        session: u64,
        done_receiver: oneshot::Receiver<()>,
    ) -> Option<oneshot::Receiver<()>> {
        let mut latest = lock(&self.last_watch);
        if latest.len().is_power_of_two() {
            latest.retain(|_, done_receiver| done_receiver.try_recv() == Err(TryRecvError::Empty));
        }
        latest.insert(session, done_receiver)
    }

    async fn decide(&self, message: &ClientMessage) -> Result<Route> {
        // Wait until following has begun: before that, this cluster would wrongly appear empty. The
        // status says why it has not, and may need a login.
        if !matches!(
            message,
            ClientMessage::Request(Call {
                request: Request::Status(_) | Request::Authenticate(_),
                ..
            })
        ) {
            self.waits.for_state(|state| state.follows.is_some()).await?;
        }
        if self.member.state().follows == Some(false) {
            return Ok(Route::Independent);
        }
        match message {
            ClientMessage::Request(call) => {
                let (had_auth, token) = (self.has_auth(), token(call.credentials.as_ref()));
                match self.route_call(&call.request, token).await {
                    // The request has revealed that authentication is enabled now.
                    Ok(Route::Local) | Err(Error::UserEmpty) if !had_auth && self.has_auth() => {
                        self.route_call(&call.request, token).await
                    }
                    route => route,
                }
            }
            ClientMessage::Watch(WatchCall {
                request: WatchRequest::Create(create),
                credentials,
            }) => self.route_watch(create, token(credentials.as_ref())).await,
            _ => Ok(Route::Local),
        }
    }

    async fn route_call(&self, request: &Request, token: &str) -> Result<Route> {
        if let Some(probe) = permission_probe(request) {
            return self.route_maintenance(request, probe, token).await;
        }
        if let Request::Authenticate(login) = request {
            return tokio::select! {
                biased;
                answer = self.operator.log_in(login) => Ok(Route::Answered(Box::new(answer?))),
                route = self.forward(request, token) => route,
                error = self.until_probe_times_out() => Err(error),
            };
        }
        self.check_equal()?;
        let reads_keys =
            matches!(request, Request::Range(_) | Request::RangePart(_) | Request::Txn(_));
        if reads_keys && request.is_read() && !check::is_local(request) {
            self.leader.check_fed().await?;
        }
        let source = &self.source;
        let has_auth = self.has_auth();
        let covers = |range: &RangeRequest| source.covers(&range.key, &range.range_end);
        let is_linearizable = match request {
            // With authentication, a linearizable read is forwarded instead: serving it here would
            // take two round trips, for the permission and for the revision.
            Request::Range(range) if covers(range) && (range.serializable || !has_auth) => {
                self.authorize_read(token, &range.key, &range.range_end).await?;
                !range.serializable
            }
            Request::RangePart(part) if covers(&part.range) => {
                self.authorize_read(token, &part.range.key, &part.range.range_end).await?;
                !part.range.serializable
            }
            Request::Txn(txn)
                if request.is_read() && !has_auth && source.settings.prefix.is_empty() =>
            {
                !check::is_serializable(txn)
            }
            request => return self.forward(request, token).await,
        };
        if is_linearizable {
            let reached = self.member.reached();
            let newest = self.newest.fetch(source, || self.has_auth()).await?;
            if newest < reached {
                return Err(Error::Unavailable(format!(
                    "kvorum: the followed cluster has gone back to revision {newest}, and this \
                     replica is at {reached}"
                )));
            }
            self.waits.for_revision(newest).await?;
        }
        Ok(Route::Local)
    }

    /// Routes a request about this member or its own cluster, once `probe` has shown that the
    /// followed cluster allows it.
    async fn route_maintenance(
        &self,
        request: &Request,
        probe: Request,
        token: &str,
    ) -> Result<Route> {
        // The id of a backup stands for the login that has begun it, and the member checks the id.
        if matches!(request, Request::HistoryPart(part) if part.backup > api::history::NEW_BACKUP) {
            return Ok(Route::Local);
        }
        let is_backup = matches!(request, Request::HistoryPart(part) if part.revision == 0);
        let acts_on_source =
            is_backup || matches!(request, Request::Finish(_) | Request::Verify(_));
        if acts_on_source && !self.status.is_source_down() {
            // The replica's own user is about to act, so do not rely on the last probe. If the
            // cluster does not answer, that user can do nothing there.
            let _ = self.source.fetch_auth_enabled().await;
        }
        // Without any sign of authentication, the status is for everybody.
        let needs_login = match request {
            Request::Status(_) => {
                self.member.state().has_auth || self.source.auth_enabled() == Some(true)
            }
            _ => self.has_auth(),
        };
        if needs_login && !self.operator.accepts(token) {
            let is_for_any_user = matches!(probe, Request::Status(_));
            let answer = tokio::select! {
                biased;
                answer = self.source.send(probe, token) => answer,
                error = self.until_probe_times_out() => Err(error),
            };
            match answer {
                // The first releases of etcd 3.6 want root for a status. The user is logged in.
                Err(Error::PermissionDenied) if is_for_any_user => {}
                answer => drop(answer?),
            }
        }
        if is_backup {
            self.users.update_for_backup().await;
        }
        if let Request::MemberAdd(add) = request {
            self.check_invitation(add).await?;
        }
        Ok(Route::Local)
    }

    /// Refuses an invitation whose lease this member lacks. The followed cluster grants all leases,
    /// and only a later poll copies them.
    async fn check_invitation(&self, add: &MemberAddRequest) -> Result<()> {
        let id = add.invitation.as_ref().map_or(0, |invitation| invitation.lease);
        if id == 0 || local::state(&self.member).await?.leases.iter().any(|lease| lease.id == id) {
            return Ok(());
        }
        let text = "kvorum: an invitation needs a lease, and this replica has not copied that \
                    lease from the followed cluster. Add a server with `member add`, or invite \
                    after `follow finish`";
        Err(Error::Other(Code::FailedPrecondition, text.into()))
    }

    async fn until_probe_times_out(&self) -> Error {
        join(self.status.until_source_is_down(), sleep(PROBE_TIMEOUT)).await;
        self.operator.refusal()
    }

    async fn route_watch(&self, watch: &WatchCreateRequest, token: &str) -> Result<Route> {
        self.check_equal()?;
        if !self.source.covers(&watch.key, &watch.range_end) {
            let text = "kvorum: this server follows only the keys that begin with";
            let prefix = String::from_utf8_lossy(&self.source.settings.prefix);
            return Err(Error::Invalid(format!("{text} {prefix:?}")));
        }
        match self.authorize_read(token, &watch.key, &watch.range_end).await {
            // This error ends the client's session, where it would mean that none of its writes
            // has reached a member.
            Err(error) if ErrorKind::of(error.text()) == Some(ErrorKind::NoMember) => {
                Err(self.source.no_answer())
            }
            allowed => allowed.map(|()| Route::Local),
        }
    }

    /// Waits until this member has imported the data, then fails unless the followed cluster allows
    /// the caller to read the range.
    async fn authorize_read(&self, token: &str, key: &Bytes, range_end: &Bytes) -> Result<()> {
        self.waits.for_revision(1).await?;
        if !self.has_auth() {
            return Ok(());
        }
        let entry = (token.to_owned(), key.clone(), range_end.clone());
        if lock(&self.permissions).get(&entry).is_some_and(|at| elapsed_since(*at) < PERMISSION_TTL)
        {
            return Ok(());
        }
        let read = RangeRequest {
            // An empty key means the smallest key in a watch, but is invalid in a range request.
            key: if key.is_empty() { Bytes::from_static(&[0]) } else { key.clone() },
            range_end: range_end.clone(),
            limit: 1,
            count_only: true,
            serializable: true,
            ..<_>::default()
        };
        self.source.send(read.into(), token).await?;
        let mut permissions = lock(&self.permissions);
        if permissions.len() >= MAX_PERMISSIONS {
            permissions.clear();
        }
        permissions.insert(entry, now_ms());
        Ok(())
    }

    /// Forwards a request to the followed cluster, and waits until its effect is replicated here.
    async fn forward(&self, request: &Request, token: &str) -> Result<Route> {
        match self.source.send(request.clone(), token).await {
            Ok(answer) => {
                // Wait for replication, except during an import or for a keep-alive: the delay
                // could let leases expire. Nor for a change that nobody fetches.
                let is_renewal = matches!(request, Request::LeaseKeepAlive(_));
                if self.member.reached() > 0 && !is_renewal && self.leader.check_fed().await.is_ok()
                {
                    // Ignore a timeout: the write has already taken effect in the followed cluster.
                    let _ = self.waits.for_revision(answer.header().revision).await;
                }
                Ok(Route::Answered(Box::new(answer)))
            }
            Err(Error::Corrupt) => {
                // `kvorum ctl follow finish` raises this alarm just before this cluster takes over.
                // Wait for the takeover, then serve the request here. This member may not have
                // applied the intent yet.
                let takes_over =
                    |state: &MemberState| state.is_finishing || state.follows == Some(false);
                timeout(INTENT_DELAY, self.member.until(takes_over)).await.ok_or(Error::Corrupt)?;
                let finished = self.waits.for_state(|state| state.follows == Some(false)).await;
                finished.map(|()| Route::Independent).map_err(|_| Error::Corrupt)
            }
            Err(error) => Err(error),
        }
    }

    /// Whether authentication is enabled. Also checks the replicated state, because this member may
    /// be cut off from the followed cluster while the leader is not.
    fn has_auth(&self) -> bool {
        let state = self.member.state();
        state.has_auth || self.source.auth_enabled().unwrap_or(state.reached == 0)
    }

    /// Refuses a client's request if the replica differs from the followed cluster.
    fn check_equal(&self) -> Result<()> {
        match self.member.state().differs_at {
            0 => Ok(()),
            revision => Err(Error::Unavailable(format!(
                "kvorum: this replica differs from the followed cluster at revision {revision}, \
                 and serves no clients: `kvorum ctl endpoint status` says what to do"
            ))),
        }
    }
}

/// For a request about this member or its own cluster: a harmless request that needs the same
/// permission, so that the followed cluster can check the user. `None` for all other requests.
fn permission_probe(request: &Request) -> Option<Request> {
    let (any_user, root) = (Request::Status(<_>::default()), Request::RoleList(<_>::default()));
    match request {
        Request::Status(_) | Request::MemberList(_) => Some(any_user),
        Request::Alarm(alarm) if alarm.action() == AlarmAction::Get => Some(any_user),
        Request::AskMember(ask) => ask.inner().as_ref().and_then(permission_probe).or(Some(root)),
        Request::Alarm(_)
        | Request::HashKv(_)
        | Request::HistoryPart(_)
        | Request::ArchiveRange(_)
        | Request::Defragment(_)
        | Request::MoveLeader(_)
        | Request::Finish(_)
        | Request::Verify(_) => Some(root),
        _ => request.changes_members().then_some(root),
    }
}

/// The caller's auth token; empty for an anonymous caller.
fn token(credentials: Option<&Credentials>) -> &str {
    credentials.map_or("", |credentials| &credentials.token)
}
