//! `--follow`: its flags, and the gRPC transport to the followed cluster. The replication logic is
//! in the crate `sidecar`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, anyhow};
use api::maintenance::{SnapshotRequest, SnapshotResponse};
use api::session::{Request, Response};
use api::watch::{WatchCreateRequest, WatchRequest, WatchResponse};
use async_trait::async_trait;
use ctl::{Cluster, Stream, Target, methods};
use sidecar::follow::{Answers, NewSpool, Settings, Source, Upstream};

use super::saved_files::InDirectory;
use crate::files::OpenFile;
use crate::grpc_client::members::{CallStream, Members};

const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The idle time after which a keepalive ping is sent.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// The connection is closed if a ping is not answered within this time.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(6);

/// Flags for following another cluster.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Following another cluster")]
pub(crate) struct FollowArgs {
    /// Client URLs of the cluster to follow. This server serves a copy of that cluster's data, and
    /// forwards writes to that cluster
    #[arg(
        long,
        env = "KVORUM_FOLLOW",
        hide_env_values = true,
        value_name = "URLS",
        value_delimiter = ',',
        value_parser = clap::builder::NonEmptyStringValueParser::new()
    )]
    follow: Vec<String>,
    /// Follow only the keys with this prefix
    #[arg(
        long,
        env = "KVORUM_FOLLOW_PREFIX",
        value_name = "PREFIX",
        default_value = "",
        requires = "follow"
    )]
    follow_prefix: String,
    /// A user of the followed cluster who has the role root, as NAME:PASSWORD
    #[arg(
        long,
        env = "KVORUM_FOLLOW_USER",
        hide_env_values = true,
        value_name = "USER",
        requires = "follow"
    )]
    follow_user: Option<String>,
    /// CA certificates for the followed cluster, in PEM
    #[arg(long, env = "KVORUM_FOLLOW_CACERT", value_name = "FILE", requires = "follow")]
    follow_cacert: Option<PathBuf>,
    /// The certificate for connections to the followed cluster, in PEM
    #[arg(long, env = "KVORUM_FOLLOW_CERT", value_name = "FILE", requires = "follow_key")]
    follow_cert: Option<PathBuf>,
    /// The private key of --follow-cert, in PEM
    #[arg(long, env = "KVORUM_FOLLOW_KEY", value_name = "FILE", requires = "follow_cert")]
    follow_key: Option<PathBuf>,
}

impl FollowArgs {
    /// The cluster to follow; `None` if the flags name none.
    pub(super) fn source(&self, data_dir: &Path) -> Result<Option<Source>> {
        if self.follow.is_empty() {
            return Ok(None);
        }
        let certificate = self.follow_cert.as_ref().zip(self.follow_key.as_ref());
        let target = target(self.follow.clone(), self.follow_cacert.as_ref(), certificate);
        let target = Target { flag_prefix: Some("--follow-"), ..target };
        let members = Members::at(target).map_err(|why| anyhow!("--follow: {why}"))?;
        // The path of a member in memory is a device.
        let dir = Some(data_dir).filter(|dir| dir.is_dir() || !dir.exists());
        let settings = Settings {
            urls: self
                .follow
                .iter()
                .map(|url| ctl::without_login(url))
                .collect::<Vec<_>>()
                .join(","),
            prefix: self.follow_prefix.clone().into(),
            user: self.follow_user.clone(),
            has_certificate: certificate.is_some(),
            has_progress_requests: true,
            memory_bytes: u64::MAX,
            new_spool: dir.map(Path::to_owned).map(new_spool),
            saved_files: dir.map(|dir| Box::new(InDirectory(dir.into())) as _),
            data_dir: Some(
                std::path::absolute(data_dir)?.components().as_path().display().to_string(),
            ),
        };
        Source::new(members, settings).map(Some).map_err(|why| anyhow!("--follow-user: {why}"))
    }
}

/// Creates spools in the data directory.
fn new_spool(dir: PathBuf) -> NewSpool {
    Box::new(move |bytes| Ok(Box::new(OpenFile::temporary(&dir, bytes)?)))
}

/// The connection settings for the members of another cluster.
pub(crate) fn target(
    endpoints: Vec<String>,
    authority: Option<&PathBuf>,
    certificate: Option<(&PathBuf, &PathBuf)>,
) -> Target {
    let path = |path: &PathBuf| path.display().to_string();
    Target {
        endpoints,
        dial_timeout: DIAL_TIMEOUT,
        keepalive_time: KEEPALIVE,
        keepalive_timeout: KEEPALIVE_TIMEOUT,
        tls: authority.is_some() || certificate.is_some(),
        authority: authority.map(path),
        certificate: certificate.map(|(certificate, key)| (path(certificate), path(key))),
        ..Target::default()
    }
}

#[async_trait]
impl Upstream for Members {
    async fn call(&self, request: Request, token: &str) -> api::Result<Response> {
        self.send(request, token).await
    }

    fn watch(&self, create: WatchCreateRequest, token: &str) -> Box<dyn Answers<WatchResponse>> {
        Box::new(as_user(self, token).open::<methods::Watch>(create.into()))
    }

    fn snapshot(&self, token: &str) -> Box<dyn Answers<SnapshotResponse>> {
        Box::new(as_user(self, token).open::<methods::Snapshot>(SnapshotRequest {}))
    }

    fn fail_over(&self) {
        Cluster::fail_over(self);
    }

    fn connection_error(&self) -> Option<String> {
        Cluster::connection_error(self)
    }
}

/// A client with this auth token. A token that is not a valid header value is omitted, so that the
/// call is anonymous.
fn as_user(members: &Members, token: &str) -> Members {
    let token = Some(token).filter(|token| !token.is_empty());
    members.with_token(token).unwrap_or_else(|_| members.clone())
}

#[async_trait]
impl Answers<WatchResponse> for CallStream<methods::Watch> {
    async fn next(&mut self) -> Option<api::Result<WatchResponse>> {
        Stream::next(self).await
    }

    fn request_progress(&mut self) {
        self.send(WatchRequest::Progress(<_>::default()));
    }
}

#[async_trait]
impl Answers<SnapshotResponse> for CallStream<methods::Snapshot> {
    async fn next(&mut self) -> Option<api::Result<SnapshotResponse>> {
        Stream::next(self).await
    }
}
