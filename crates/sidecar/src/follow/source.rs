//! A read replica's connection to the cluster that it follows.

use std::sync::Mutex;
use std::time::Duration;

use api::auth::{AuthStatusRequest, AuthStatusResponse, AuthenticateRequest, AuthenticateResponse};
use api::kv::{RangeRequest, RangeResponse};
use api::maintenance::{SnapshotResponse, StatusRequest, StatusResponse};
use api::session::{Request, Response};
use api::watch::{WatchCreateRequest, WatchResponse};
use api::{Bytes, Code, Error, Result, prefix_end};
use async_trait::async_trait;

use crate::member::{lock, typed};
use crate::runtime::timeout;

/// The timeout of a call, the same as in etcd's server.
const CALL_TIMEOUT: Duration = Duration::from_secs(7);

/// The transport to the followed cluster. An empty token makes an anonymous call.
#[async_trait]
pub trait Upstream: Send + Sync {
    /// Makes a call, without a time limit.
    async fn call(&self, request: Request, token: &str) -> Result<Response>;

    /// Opens a watch at once, before its first answer is awaited.
    fn watch(&self, create: WatchCreateRequest, token: &str) -> Box<dyn Answers<WatchResponse>>;

    /// Opens the stream of a backup.
    fn snapshot(&self, token: &str) -> Box<dyn Answers<SnapshotResponse>>;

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
    /// The limit on the followed cluster's data that an import may hold in memory.
    pub memory_bytes: u64,
}

/// The followed cluster.
pub struct Source {
    upstream: Box<dyn Upstream>,
    pub(super) settings: Settings,
    /// Whether authentication is enabled in the cluster; `None` until the first check.
    auth_enabled: Mutex<Option<bool>>,
    /// The login of the replica's own user.
    login: Option<AuthenticateRequest>,
    /// The token of that user's last login.
    token: Mutex<String>,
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
        })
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
        typed(answer?)
    }

    pub(super) async fn status(&self) -> Result<StatusResponse> {
        self.call(StatusRequest {}).await
    }

    /// Sends a client's request, with the client's own token.
    pub(super) async fn send(&self, request: Request, token: &str) -> Result<Response> {
        let is_login = matches!(request, Request::Authenticate(_));
        if token.is_empty()
            && !is_login
            && self.settings.has_certificate
            && self.auth_enabled() != Some(false)
        {
            // Reject an anonymous client, which would otherwise act as the certificate's user.
            return Err(Error::UserEmpty);
        }
        self.call_with_timeout(request, token).await
    }

    /// The newest revision of the followed cluster.
    pub(super) async fn newest(&self) -> Result<i64> {
        Ok(self.call::<RangeResponse>(smallest_key()).await?.header.revision)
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

    pub(super) async fn fetch_auth_enabled(&self) -> Result<bool> {
        let enabled = match self.settings.has_certificate {
            true => match self.auth_status().await? {
                Some(status) => status.enabled,
                None => {
                    match self.call_with_timeout(AuthenticateRequest::default().into(), "").await {
                        Err(Error::AuthNotEnabled) => false,
                        Ok(_) | Err(Error::AuthFailed) => true,
                        Err(error) => return Err(error),
                    }
                }
            },
            // Without a certificate, an anonymous read is a cheaper probe: it is denied exactly if
            // authentication is enabled.
            false => {
                let read = RangeRequest { serializable: true, ..smallest_key() };
                match self.call_with_timeout(read.into(), "").await {
                    Err(Error::UserEmpty | Error::PermissionDenied) => true,
                    answer => answer.map(|_| false)?,
                }
            }
        };
        *lock(&self.auth_enabled) = Some(enabled);
        Ok(enabled)
    }

    async fn call_with_timeout(&self, request: Request, token: &str) -> Result<Response> {
        timeout(CALL_TIMEOUT, self.upstream.call(request, token)).await.unwrap_or_else(|| {
            let reason =
                self.upstream.connection_error().unwrap_or_else(|| "the request timed out".into());
            let urls = &self.settings.urls;
            Err(Error::Unavailable(format!(
                "kvorum: the followed cluster at {urls} does not answer: {reason}"
            )))
        })
    }
}

/// A cheap read of an unlikely key, to get the revision from the header of its answer.
fn smallest_key() -> RangeRequest {
    RangeRequest { key: Bytes::from_static(&[0]), count_only: true, ..<_>::default() }
}
