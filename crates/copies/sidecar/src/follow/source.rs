//! A read replica's connection to the cluster that it follows.

use std::sync::Mutex;
use std::time::Duration;

use api::auth::{AuthStatusRequest, AuthStatusResponse, AuthenticateRequest, AuthenticateResponse};
use api::kv::{RangeRequest, RangeResponse};
use api::maintenance::{
    HashKvRequest, HashKvResponse, SnapshotResponse, StatusRequest, StatusResponse,
};
use api::session::{Request, Response};
use api::watch::{WatchCreateRequest, WatchResponse};
use api::{Bytes, Code, Error, Result, prefix_end};
use async_trait::async_trait;
use tokio::sync::watch;

use super::saved_keys::SavedFiles;
use super::spool::NewSpool;
use crate::member::{lock, typed};
use crate::runtime::timeout;

/// The timeout of a call, the same as in etcd's server.
const CALL_TIMEOUT: Duration = Duration::from_secs(7);
/// The token for an anonymous client, if the transport has a certificate. etcd takes the
/// certificate's user only for a request without a token, and no login gives this one.
const NO_USER: &str = "anonymous";

/// The transport to the followed cluster. An empty token makes an anonymous call.
#[async_trait]
pub trait Upstream: Send + Sync {
    /// Makes a call, without a time limit.
    async fn call(&self, request: Request, token: &str) -> Result<Response>;

    /// Opens a watch at once, before its first answer is awaited.
    fn watch(&self, create: WatchCreateRequest, token: &str) -> Box<dyn Answers<WatchResponse>>;

    /// Opens the stream of a backup.
    fn snapshot(&self, token: &str) -> Box<dyn Answers<SnapshotResponse>>;

    /// Sends later requests to the next member, because the current one does not answer. A
    /// transport that moves on by itself after a call was dropped needs no such notice.
    fn fail_over(&self) {}

    /// The reason why no member can be reached now, if it is known.
    fn connection_error(&self) -> Option<String> {
        None
    }
}

/// A stream of responses. Dropping it cancels the call.
#[async_trait]
pub trait Answers<T>: Send {
    /// The next response; `None` at the end of the stream. This method is cancel safe.
    async fn next(&mut self) -> Option<Result<T>>;

    /// Sends a progress request on a watch: see [`Settings::has_progress_requests`].
    fn request_progress(&mut self) {}
}

/// The cluster and keys to follow, and what the transport and the process can do.
pub struct Settings {
    /// The addresses of the followed cluster, for messages.
    pub urls: String,
    /// The prefix of the followed keys.
    pub prefix: Bytes,
    /// A user who has the role root, as `NAME:PASSWORD`.
    pub user: Option<String>,
    /// Whether the transport presents a client certificate, which may authenticate it as a user.
    pub has_certificate: bool,
    /// Whether the transport can send progress requests. If not, the watch covers all keys instead
    /// of the prefix, because only events then show the followed cluster's revision.
    pub has_progress_requests: bool,
    /// The memory that the host has for requests, and for the keys of a prefix.
    pub memory_bytes: u64,
    /// Creates the file for a backup of the followed cluster; `None` if the member has no files.
    pub new_spool: Option<NewSpool>,
    /// Where keys are saved before an import deletes them; `None` if the member has no files.
    pub saved_files: Option<Box<dyn SavedFiles>>,
    /// The data directory of this member, for messages.
    pub data_dir: Option<String>,
}

/// The followed cluster.
pub struct Source {
    upstream: Box<dyn Upstream>,
    pub(super) settings: Settings,
    /// Whether authentication is enabled in the cluster; `None` until the first check.
    auth_enabled: Mutex<Option<bool>>,
    /// The login of the replica's own user.
    pub(super) login: Option<AuthenticateRequest>,
    /// The token of that user's last login.
    token: Mutex<String>,
    /// Changes at each [`fail_over`](Self::fail_over).
    failovers: watch::Sender<()>,
}

impl Source {
    /// Checks the settings. Nothing is sent yet.
    pub fn new(upstream: impl Upstream + 'static, settings: Settings) -> Result<Self, String> {
        let login = settings.user.as_ref().map(|user| {
            let (name, password) = user.split_once(':').ok_or("give the user as NAME:PASSWORD")?;
            let (name, password) = (name.to_owned(), password.to_owned());
            Ok::<_, String>(AuthenticateRequest { name, password, ..<_>::default() })
        });
        Ok(Self {
            upstream: Box::new(upstream),
            login: login.transpose()?,
            settings,
            auth_enabled: Mutex::default(),
            token: Mutex::default(),
            failovers: <_>::default(),
        })
    }

    /// Sets [`Settings::new_spool`] and [`Settings::saved_files`], for a host that opens its files
    /// later.
    pub fn use_files(&mut self, new_spool: NewSpool, saved_files: Box<dyn SavedFiles>) {
        self.settings.new_spool = Some(new_spool);
        self.settings.saved_files = Some(saved_files);
    }

    /// Whether all keys of a range are followed.
    pub(super) fn covers(&self, key: &Bytes, range_end: &Bytes) -> bool {
        let end = prefix_end(&self.settings.prefix);
        let is_within = range_end.is_empty() || **range_end != [0] && *range_end <= end;
        self.settings.prefix.is_empty() || key.starts_with(&self.settings.prefix) && is_within
    }

    fn token(&self) -> String {
        lock(&self.token).clone()
    }

    /// Opens a watch as the replica's own user.
    pub(super) fn watch(&self, create: WatchCreateRequest) -> Box<dyn Answers<WatchResponse>> {
        self.upstream.watch(create, &self.token())
    }

    /// Opens the stream of a backup as the replica's own user.
    pub(super) fn snapshot(&self) -> Box<dyn Answers<SnapshotResponse>> {
        self.upstream.snapshot(&self.token())
    }

    /// Makes a call as the replica's own user, who logs in again if the token has expired.
    pub(super) async fn call<A: TryFrom<Response>>(
        &self,
        request: impl Into<Request>,
    ) -> Result<A> {
        let request = request.into();
        let mut answer = self.call_with_timeout(request.clone(), &self.token()).await;
        if let Err(Error::InvalidAuthToken | Error::UserEmpty | Error::AuthOldRevision) = answer
            && let Some(login) = self.login.clone()
        {
            let login: AuthenticateResponse =
                typed(self.call_with_timeout(login.into(), "").await?)?;
            *lock(&self.token) = login.token;
            answer = self.call_with_timeout(request, &self.token()).await;
        }
        typed(answer.map_err(transient)?)
    }

    /// Asks for the hash of the history. This takes as long as reading all of it.
    pub(super) async fn hash(&self, revision: i64, limit: Duration) -> Result<HashKvResponse> {
        let token = self.token();
        let answer = timeout(limit, self.upstream.call(HashKvRequest { revision }.into(), &token));
        typed(answer.await.ok_or_else(|| self.no_answer())?.map_err(transient)?)
    }

    pub(super) async fn status(&self) -> Result<StatusResponse> {
        self.call(StatusRequest {}).await
    }

    /// Sends a client's request, with the client's own token. It never runs as the user of the
    /// replica's certificate.
    pub(super) async fn send(&self, request: Request, token: &str) -> Result<Response> {
        let is_login = matches!(request, Request::Authenticate(_));
        let enables_auth = is_login || matches!(request, Request::AuthEnable(_));
        let answer = match token.trim().is_empty() && !is_login && self.settings.has_certificate {
            false => self.call_with_timeout(request, token).await,
            true => match self.call_with_timeout(request.clone(), NO_USER).await {
                // etcd 3.4 refuses an unknown token even while authentication is disabled.
                Err(Error::InvalidAuthToken) if !self.ask_auth_enabled().await? => {
                    self.call_with_timeout(request, "").await
                }
                Err(Error::InvalidAuthToken) => Err(Error::UserEmpty),
                answer => answer,
            },
        };
        if answer.as_ref().map_or_else(|error| *error == Error::UserEmpty, |_| enables_auth) {
            *lock(&self.auth_enabled) = Some(true);
        }
        answer
    }

    /// The newest revision of the followed cluster.
    pub(super) async fn newest(&self) -> Result<i64> {
        Ok(self.call::<RangeResponse>(smallest_key()).await?.header.revision)
    }

    /// The id of a member that has just applied all committed changes.
    pub(super) async fn current_member(&self) -> Result<u64> {
        Ok(self.call::<RangeResponse>(smallest_key()).await?.header.member_id)
    }

    /// Like [`newest`](Self::newest), but fails if an anonymous client may not read.
    pub(super) async fn newest_for_anybody(&self) -> Result<i64> {
        Ok(self.send(smallest_key().into(), "").await?.header().revision)
    }

    /// Whether the followed cluster has compacted the history beyond a revision.
    pub(super) async fn is_compacted(&self, revision: i64) -> Result<bool> {
        match self.call::<RangeResponse>(RangeRequest { revision, ..smallest_key() }).await {
            Err(Error::Compacted) => Ok(true),
            answer => answer.map(|_| false),
        }
    }

    /// Finds the compact revision by bisection: the first revision from `low` to `high` that can be
    /// read, or else `high`. A watch would name it, but if nothing is compacted, etcd decodes the
    /// whole history for that watch, and holds up all writes meanwhile.
    pub(super) async fn first_readable(&self, mut low: i64, mut high: i64) -> Result<i64> {
        if !self.is_compacted(low).await? {
            return Ok(low);
        }
        while low + 1 < high {
            let middle = low.midpoint(high);
            match self.is_compacted(middle).await? {
                true => low = middle,
                false => high = middle,
            }
        }
        Ok(high)
    }

    /// The cached result of [`fetch_auth_enabled`](Self::fetch_auth_enabled).
    pub(super) fn auth_enabled(&self) -> Option<bool> {
        *lock(&self.auth_enabled)
    }

    /// The status of authentication; `None` for etcd 3.4, which lacks this call.
    pub(super) async fn auth_status(&self) -> Result<Option<AuthStatusResponse>> {
        match self.call(AuthStatusRequest {}).await {
            Err(error) if matches!(error.code(), Code::Unimplemented | Code::NotFound) => Ok(None),
            status => status.map(Some),
        }
    }

    /// Finds out whether authentication is enabled, if possible by a read: etcd writes each
    /// `AuthStatus` to its log.
    pub(super) async fn fetch_auth_enabled(&self) -> Result<bool> {
        let read = RangeRequest { serializable: true, ..smallest_key() };
        let token = if self.settings.has_certificate { NO_USER } else { "" };
        let enabled = match self.call_with_timeout(read.into(), token).await {
            Err(Error::UserEmpty | Error::PermissionDenied) => true,
            Err(Error::InvalidAuthToken) => self.ask_auth_enabled().await?,
            answer => answer.map(|_| false).map_err(transient)?,
        };
        *lock(&self.auth_enabled) = Some(enabled);
        Ok(enabled)
    }

    async fn ask_auth_enabled(&self) -> Result<bool> {
        match self.auth_status().await {
            Ok(Some(status)) => Ok(status.enabled),
            Err(Error::UserEmpty | Error::PermissionDenied) => Ok(true),
            Err(error) => Err(error),
            Ok(None) => {
                match self.call_with_timeout(AuthenticateRequest::default().into(), "").await {
                    Err(Error::AuthNotEnabled) => Ok(false),
                    Ok(_) | Err(Error::AuthFailed) => Ok(true),
                    Err(error) => Err(error),
                }
            }
        }
    }

    /// Leaves a member that is frozen, or has no majority. Reads that wait for it are repeated.
    pub(super) fn fail_over(&self) {
        self.upstream.fail_over();
        self.failovers.send_replace(());
    }

    /// A receiver that changes at the next [`fail_over`](Self::fail_over).
    pub(super) fn failovers(&self) -> watch::Receiver<()> {
        self.failovers.subscribe()
    }

    async fn call_with_timeout(&self, request: Request, token: &str) -> Result<Response> {
        let call = async {
            if !request.is_read() {
                return self.upstream.call(request, token).await;
            }
            let mut failovers = self.failovers();
            loop {
                tokio::select! {
                    biased;
                    answer = self.upstream.call(request.clone(), token) => return answer,
                    _ = failovers.changed() => {}
                }
            }
        };
        timeout(CALL_TIMEOUT, call).await.ok_or_else(|| self.no_answer())?.map_err(normalized)
    }

    pub(super) fn no_answer(&self) -> Error {
        let reason =
            self.upstream.connection_error().unwrap_or_else(|| "the request timed out".into());
        let urls = &self.settings.urls;
        Error::Unavailable(format!(
            "kvorum: the followed cluster at {urls} does not answer: {reason}"
        ))
    }
}

/// Translates the errors of authentication, which the Maintenance service of etcd 3.4 and 3.5
/// returns with its internal texts.
pub(super) fn normalized(error: Error) -> Error {
    match error.text() {
        "auth: invalid auth token" => Error::InvalidAuthToken,
        "auth: user name is empty" => Error::UserEmpty,
        "auth: permission denied" => Error::PermissionDenied,
        "auth: revision in header is old" => Error::AuthOldRevision,
        _ => error,
    }
}

/// Marks a refusal by one member, such as a learner, as one to retry. Only the replica's own
/// refusals stop it.
pub(super) fn transient(error: Error) -> Error {
    match error {
        Error::Other(Code::FailedPrecondition, text) => Error::Unavailable(text),
        error => error,
    }
}

/// A cheap read of an unlikely key, to get the revision from the header of its answer.
fn smallest_key() -> RangeRequest {
    RangeRequest { key: Bytes::from_static(&[0]), count_only: true, ..<_>::default() }
}
