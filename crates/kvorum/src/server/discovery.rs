//! etcd's v3 discovery (`--discovery-endpoints`): the initial members register in another etcd
//! cluster, the discovery service, where a key holds their expected number. Keys and errors are the
//! same as in etcd, so the discovery service may be etcd. The members must all run Kvorum.
//!
//! ```text
//! /_etcd/registry/TOKEN/_config/size     3
//! /_etcd/registry/TOKEN/members/ID       name=http://HOST:2380
//! ```

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use clap::ArgAction;
use etcd_grpc::etcdserverpb as pb;
use pb::kv_client::KvClient;
use ring::digest::{SHA256, digest};
use tonic::Status;
use tracing::{info, warn};

use crate::grpc_client::connection::{Connection, ConnectionArgs};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The delay before a retry if the discovery service fails.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Flags for discovery.
#[derive(Debug, clap::Args)]
pub(crate) struct DiscoveryArgs {
    /// The discovery service: an etcd in which the initial members register, instead of
    /// --initial-cluster
    #[arg(long, value_delimiter = ',', value_name = "ENDPOINTS", requires = "discovery_token",
        conflicts_with_all = ["initial_cluster", "join"])]
    discovery_endpoints: Vec<String>,
    /// The name of this cluster in the discovery service
    #[arg(long, requires = "discovery_endpoints")]
    discovery_token: Option<String>,
    /// CA certificates for the discovery service, in PEM
    #[arg(long, value_name = "FILE")]
    discovery_cacert: Option<String>,
    /// The client certificate for the discovery service, in PEM
    #[arg(long, value_name = "FILE", requires = "discovery_key")]
    discovery_cert: Option<String>,
    /// The private key of --discovery-cert, in PEM
    #[arg(long, value_name = "FILE", requires = "discovery_cert")]
    discovery_key: Option<String>,
    /// Set to false to use TLS for endpoints without a scheme
    #[arg(long, value_name = "BOOL", default_value_t = true, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    discovery_insecure_transport: bool,
    /// Accept any certificate of the discovery service
    #[arg(long, value_name = "BOOL", default_value_t = false, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    discovery_insecure_skip_tls_verify: bool,
    /// The user, as NAME:PASSWORD, or the name alone
    #[arg(long, value_name = "USER")]
    discovery_user: Option<String>,
    /// The password, if --discovery-user has only the name
    #[arg(long, value_name = "PASSWORD", requires = "discovery_user")]
    discovery_password: Option<String>,
}

/// Why a member could not be registered, and whether to try again.
enum Failure {
    Retry(String),
    Fatal(anyhow::Error),
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::Retry(status.message().to_owned())
    }
}

impl DiscoveryArgs {
    /// The cluster's name in the registry, if members are to be discovered.
    pub(super) fn token(&self) -> Option<&str> {
        self.discovery_token.as_deref()
    }

    /// Registers this member, as `NAME=URL,NAME=URL`, and waits until all initial members are
    /// registered. Returns them in the form of `--initial-cluster`.
    pub(super) async fn find(&self, token: &str, member: &str) -> Result<String> {
        loop {
            match self.register(token, member).await {
                Ok(members) => {
                    info!(members, "the initial members have found each other");
                    return Ok(members);
                }
                Err(Failure::Fatal(error)) => return Err(error),
                Err(Failure::Retry(why)) => {
                    warn!(why, "the initial members cannot find each other yet");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    async fn register(&self, token: &str, member: &str) -> Result<String, Failure> {
        let registry = format!("/_etcd/registry/{token}");
        let id = digest(&SHA256, member.as_bytes());
        let id: String = id.as_ref()[..8].iter().map(|byte| format!("{byte:02x}")).collect();
        let own_key = format!("{registry}/members/{id}");
        let mut kv = self.connect().await.map_err(|why| Failure::Retry(format!("{why:#}")))?;
        let key = format!("{registry}/_config/size");
        let size = pb::RangeRequest { key: key.into(), ..<_>::default() };
        let size = kv.range(size).await?.into_inner().kvs;
        let size = parse_size(size.first().map(|kv| &*kv.value)).map_err(Failure::Fatal)?;
        let is_own = |kv: &pb::KeyValue| kv.key == own_key.as_bytes();
        let mut members = registered(&mut kv, &registry).await?;
        if members.len() < size && !members.iter().any(is_own) {
            let (key, value) = (own_key.clone().into(), member.to_owned().into());
            kv.put(pb::PutRequest { key, value, ..<_>::default() }).await?;
            members = registered(&mut kv, &registry).await?;
        }
        // Only the first `size` members are in the cluster.
        if !members.iter().take(size).any(is_own) {
            return Err(Failure::Fatal(anyhow::anyhow!("discovery: cluster is full")));
        }
        while members.len() < size {
            info!(found = members.len(), size, "waiting for the other initial members");
            tokio::time::sleep(POLL_INTERVAL).await;
            members = registered(&mut kv, &registry).await?;
        }
        let text = |kv: &pb::KeyValue| String::from_utf8_lossy(&kv.value).trim().to_owned();
        Ok(members.iter().take(size).map(text).collect::<Vec<_>>().join(","))
    }

    async fn connect(&self) -> Result<KvClient<Connection>> {
        let user = self.discovery_user.clone();
        let connection = ConnectionArgs {
            cacert: self.discovery_cacert.clone(),
            cert: self.discovery_cert.clone(),
            key: self.discovery_key.clone(),
            flag_prefix: "--discovery-",
            insecure_skip_tls_verify: self.discovery_insecure_skip_tls_verify,
            requires_tls: !self.discovery_insecure_transport,
            user: match &self.discovery_password {
                Some(password) => user.map(|user| format!("{user}:{password}")),
                None => user,
            },
        };
        let mut last_error = None;
        for endpoint in &self.discovery_endpoints {
            match connection.connect(std::slice::from_ref(endpoint), 1).await {
                Ok(connections) => {
                    return Ok(KvClient::new(connections.into_iter().next().expect("count is 1")));
                }
                Err(error) => last_error = Some(error),
            }
        }
        last_error.map_or_else(|| bail!("--discovery-endpoints is empty"), Err)
    }
}

fn parse_size(value: Option<&[u8]>) -> Result<usize> {
    let Some(value) = value else { bail!("discovery: size key not found") };
    let size = str::from_utf8(value).ok().and_then(|text| text.trim().parse().ok());
    ensure!(size.is_some_and(|size| size > 0), "discovery: size key is bad");
    Ok(size.unwrap_or_default())
}

/// The registered members, in the order of their registration.
async fn registered(
    kv: &mut KvClient<Connection>,
    registry: &str,
) -> Result<Vec<pb::KeyValue>, Status> {
    // The prefix range ends at `0`, which follows `/` in ASCII.
    let [key, range_end] = ["/", "0"].map(|end| format!("{registry}/members{end}").into());
    let request = pb::RangeRequest { key, range_end, ..<_>::default() };
    let mut found = kv.range(request).await?.into_inner().kvs;
    found.sort_unstable_by_key(|kv| kv.create_revision);
    Ok(found)
}
