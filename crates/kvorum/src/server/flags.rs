//! The flags of `kvorum server`, with etcd's names, defaults and error messages.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use api::cluster::Invitation;
use clap::{ArgAction, ValueEnum};
use node::{
    DEFAULT_TOKEN, DirectoryOwner, Logins, MembershipConfig, SignedTokens, StorageLimits, Timing,
    Urls,
};
use units::duration::parse_period;

use super::access::AccessArgs;
use super::compactor::{self, Retention};
use super::discovery::DiscoveryArgs;
use super::faults::Hook;
use super::follow::FollowArgs;
use super::jwt::Jwt;
use super::old_format::PeerUrls;
use super::requests::RequestArgs;
use super::security::TlsArgs;
use super::{CLUSTER, disk, member_dir, overlooked};
use crate::archive::ArchiveArgs;
use crate::log::LogArgs;
use crate::services::site::Site;
use crate::transport::initial_cluster::parse_members;
use crate::transport::settings::TransportArgs;
use crate::transport::url::ListenUrl;

/// The value of `--auth-token` for tokens that members keep in memory.
const SIMPLE: &str = "simple";
pub(super) const DEFAULT_NAME: &str = "default";
/// etcd's longest election timeout.
const ELECTION_MAX_MS: u64 = 50_000;
/// etcd's smallest ratio of election timeout to heartbeat.
const ETCD_ELECTION_RATIO: u64 = 5;
/// The minimum number of heartbeats in one election timeout. If the flags imply fewer, the
/// heartbeat interval is shortened.
const MIN_HEARTBEATS_PER_ELECTION: u64 = 10;

/// etcd's shortest time between two progress notifications of a watch.
const PROGRESS_MIN: Duration = Duration::from_millis(100);

const DEFAULT_CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// The smallest cache that can hold one change.
const CACHE_MIN_BYTES: u64 = 1024 * 1024;

/// Flags of `kvorum server`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Each flag has an environment variable, such as ETCD_DATA_DIR for \
                        --data-dir. With --config-file, the server reads an etcd configuration \
                        file instead of flags and variables.")]
pub(crate) struct ServerArgs {
    /// Human-readable name of this member
    #[arg(long, default_value = DEFAULT_NAME)]
    name: String,
    /// Where the member keeps its data; created if missing [default: NAME.kvorum]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Where etcd has kept its log. Kvorum keeps its own in --data-dir, and refuses a first start
    /// that would overlook this one
    #[arg(long, value_name = "DIR")]
    wal_dir: Option<PathBuf>,
    /// URLs to listen on for clients, separated by commas [default: http://localhost:2379]
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_client_urls: Vec<ListenUrl>,
    /// URLs at which clients reach this member [default: http://localhost:2379]
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    advertise_client_urls: Vec<ListenUrl>,
    /// URLs to listen on for peers, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        value_name = "URLS",
        default_value = "http://localhost:2380"
    )]
    listen_peer_urls: Vec<ListenUrl>,
    /// URLs at which peers reach this member [default: http://localhost:2380, or none with --join,
    /// because the member is then behind the relay]
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    initial_advertise_peer_urls: Vec<ListenUrl>,
    /// All initial members, including this one, as NAME=URL,NAME=URL. List a member once for each
    /// of its URLs. Write NAME=relay for a member behind a relay, such as a browser tab [default:
    /// NAME=INITIAL_ADVERTISE_PEER_URLS]
    #[arg(long, value_name = "MEMBERS")]
    initial_cluster: Option<String>,
    /// Relays to members that cannot be reached directly, as http://HOST:PORT. Every hub and every
    /// server includes a relay, so NAME=relay members can also connect to this server
    #[arg(long, env = "KVORUM_RELAY", value_delimiter = ',', value_name = "URLS",
        value_parser = parse_relay)]
    relay: Vec<ListenUrl>,
    /// Join a cluster with an invitation link from `kvorum ctl member invite`
    #[arg(long, env = "KVORUM_JOIN", hide_env_values = true, value_name = "LINK",
        value_parser = parse_invitation, conflicts_with_all = ["initial_cluster", "relay"])]
    join: Option<InvitationLink>,
    /// `new` forms a cluster; `existing` joins a running cluster after `member add`
    #[arg(long, value_enum, default_value = "new")]
    initial_cluster_state: ClusterState,
    /// Refuse membership changes that could cost the cluster its majority
    #[arg(long, value_name = "BOOL", default_value_t = true, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    strict_reconfig_check: bool,
    /// Form a cluster of one from this member's data, and permanently remove all other members; use
    /// it when the majority is lost
    #[arg(long, value_name = "BOOL", default_value_t = false, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    force_new_cluster: bool,
    /// Set to `write-only-skip-check` to take over an etcd data directory that has keys of the v2
    /// API. The v2 keys are not imported
    #[arg(long, value_name = "STAGE")]
    v2_deprecation: Option<String>,
    /// Distinguishes clusters whose members have the same names
    #[arg(long, default_value = DEFAULT_TOKEN)]
    initial_cluster_token: String,
    /// Milliseconds between the leader's heartbeats; capped at a tenth of the election timeout
    #[arg(long, value_name = "MS", default_value_t = 100)]
    heartbeat_interval: u64,
    /// Milliseconds without a heartbeat before a member starts an election
    #[arg(long, value_name = "MS", default_value_t = 1000)]
    election_timeout: u64,
    /// How often to send progress notifications to idle watches that request them; 0 means 10m
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "10m",
        value_parser = parse_period
    )]
    watch_progress_notify_interval: Duration,
    /// How often the members compare their data; 0 means never. If the data differs, the leader
    /// raises the CORRUPT alarm
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_period)]
    corrupt_check_time: Duration,
    /// Like --corrupt-check-time, but only if there has been a compaction since the last check
    /// [default: never; 1m with --feature-gates=CompactHashCheck=true]
    #[arg(long, value_name = "DURATION", value_parser = parse_period)]
    compact_hash_check_time: Option<Duration>,
    /// At startup, compare this member's data with the other members' before serving clients, like
    /// --feature-gates=InitialCorruptCheck=true
    #[arg(long, value_name = "BOOL", default_value_t = false, num_args = 0..=1,
        require_equals = true, default_missing_value = "true", action = ArgAction::Set)]
    compare_before_serving: bool,
    /// Flush changes from memory to the database after at most this many committed entries
    #[arg(long, value_name = "ENTRIES",
        default_value_t = StorageLimits::NATIVE.flush_entries)]
    snapshot_count: u64,
    /// Refuse writes when all versions of all keys exceed this many bytes; 0 means 2 GiB, and a
    /// negative number means no limit
    #[arg(long, value_name = "BYTES", default_value_t = 0, allow_negative_numbers = true)]
    quota_backend_bytes: i64,
    /// The cost of bcrypt for new passwords; each step doubles the time
    #[arg(long, env = "ETCD_BCRYPT_COST", value_name = "COST", default_value_t = 10,
        value_parser = clap::value_parser!(u32).range(4..=31))]
    bcrypt_cost: u32,
    /// Seconds after which an unused auth token expires
    #[arg(long, env = "ETCD_AUTH_TOKEN_TTL", value_name = "SECONDS", default_value_t = 300)]
    auth_token_ttl: u32,
    /// The kind of token that users get when they log in: `simple`, which members keep in memory,
    /// or a signed token, such as jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=5m
    #[arg(long, value_name = "TOKEN", default_value = SIMPLE)]
    auth_token: String,
    /// Size of the database's page cache in memory, in bytes
    #[arg(long, env = "KVORUM_BACKEND_CACHE_BYTES", value_name = "BYTES",
        default_value_t = DEFAULT_CACHE_BYTES)]
    backend_cache_bytes: u64,
    /// Serve the web UI from this directory instead of the built-in files; `none` turns it off
    #[arg(long, value_name = "DIR")]
    pub(crate) site: Option<Site>,
    /// How much history to keep: a time such as 5m, a number of hours, or a number of revisions; 0
    /// keeps all
    #[arg(long, value_name = "RETENTION", default_value = "0")]
    auto_compaction_retention: String,
    /// What --auto-compaction-retention counts
    #[arg(long, value_enum, value_name = "MODE", default_value = "periodic")]
    auto_compaction_mode: compactor::Mode,
    #[command(flatten)]
    pub(crate) access: AccessArgs,
    /// URLs to listen on for HTTP clients; with this flag, --listen-client-urls serves only gRPC
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_client_http_urls: Vec<ListenUrl>,
    /// Additional URLs at which to serve /metrics and the health checks
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_metrics_urls: Vec<ListenUrl>,
    #[command(flatten)]
    pub(crate) archive: ArchiveArgs,
    #[command(flatten)]
    requests: RequestArgs,
    #[command(flatten)]
    pub(super) transport: TransportArgs,
    /// Serve the JSON API at /v3
    #[arg(long, value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set)]
    pub(super) enable_grpc_gateway: bool,
    /// The level of detail of /metrics; `extensive` also measures how long gRPC calls take
    #[arg(long, value_enum, default_value = "basic")]
    metrics: MetricsLevel,
    #[command(flatten)]
    discovery: DiscoveryArgs,
    #[command(flatten)]
    pub(super) follow: FollowArgs,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(flatten)]
    pub(crate) tls: TlsArgs,
    /// Only a cluster of `crate::testing` sets this.
    #[arg(skip)]
    pub(crate) faults: Option<Hook>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum MetricsLevel {
    Basic,
    Extensive,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ClusterState {
    /// Forms a new cluster.
    New,
    /// Joins a running cluster.
    Existing,
}

/// Where the files of a member are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Location {
    Memory,
    Directory,
    /// In the data directory, where this start has made them from what `member` holds.
    Imported,
}

/// The validated flags.
#[derive(Debug)]
pub(crate) struct Settings {
    /// The member's name among its peers.
    pub(crate) name: String,
    /// The value of `--name` if it differs from the name in the data directory; otherwise empty.
    /// Clients see this name instead.
    pub(crate) shown_name: String,
    pub(crate) data_dir: PathBuf,
    /// Where the member's files are, once they are open.
    pub(super) location: Location,
    /// Whether a take-over may leave keys of etcd's v2 API behind.
    pub(super) skips_v2_keys: bool,
    pub(crate) listen_client: Vec<ListenUrl>,
    pub(crate) listen_http: Vec<ListenUrl>,
    pub(crate) listen_metrics: Vec<ListenUrl>,
    /// Whether to measure how long gRPC calls take.
    pub(crate) measures_calls: bool,
    pub(crate) compares_before_serving: bool,
    pub(crate) advertise_client: Vec<ListenUrl>,
    pub(crate) listen_peer: Vec<ListenUrl>,
    /// The peer URLs of all initial members, including this one. A member behind a relay has none.
    pub(crate) initial: PeerUrls,
    /// Whether the flags name this member's peer URLs.
    pub(super) advertises_peer_urls: bool,
    /// What the data directory says of its member, once it is open.
    pub(super) owner: DirectoryOwner,
    /// Why the flags cannot form or join a cluster. Ignored if the member is already in a cluster.
    first_start_error: Option<anyhow::Error>,
    pub(crate) relays: Vec<ListenUrl>,
    /// How the member takes part in membership changes.
    pub(crate) membership: MembershipConfig,
    /// The token that distinguishes clusters whose members have the same names.
    pub(crate) token: String,
    /// The cluster's name at a hub, and its key if it is private.
    pub(crate) cluster: String,
    pub(crate) cluster_key: Option<u128>,
    /// The intervals of heartbeats, elections and progress notifications.
    pub(crate) timing: Timing,
    pub(crate) bcrypt_cost: u32,
    pub(crate) auth_token_ttl: u32,
    /// The signer of auth tokens, with `--auth-token=jwt`.
    pub(crate) signed_tokens: Option<Arc<Jwt>>,
    /// How much history is kept, if not all.
    pub(crate) retention: Option<Retention>,
    /// The limits of the log, of the data in memory and of the store.
    pub(crate) limits: StorageLimits,
    /// Bytes of memory for pages of the store.
    pub(crate) cache_bytes: usize,
}

impl ServerArgs {
    /// Discovers the other initial members, if the flags ask for it and this is the first start.
    pub(crate) async fn discover(&mut self) -> Result<()> {
        let Some(token) = self.discovery.token().map(str::to_owned) else { return Ok(()) };
        if is_new(&self.data_dir()) {
            let own = format_members(&self.name, &self.peer_urls());
            self.initial_cluster = Some(self.discovery.find(&token, &own).await?);
        }
        self.initial_cluster_token = token;
        Ok(())
    }

    /// Refuses a first start that would leave out data which etcd finds with the same flags.
    pub(super) fn check_no_data_is_overlooked(&self) -> Result<()> {
        let own = self.data_dir();
        if self.data_dir.is_none() {
            overlooked::check_default_dir(&self.name, &own)?;
        }
        self.wal_dir.as_ref().map_or(Ok(()), |wal_dir| overlooked::check_wal_dir(wal_dir, &own))
    }

    pub(super) fn data_dir(&self) -> PathBuf {
        data_dir(self.data_dir.as_deref(), &self.name)
    }

    /// Checks the flags against each other.
    pub(crate) fn settings(&self) -> Result<Settings> {
        let local = |port| ListenUrl::plain("localhost", port);
        let listen_client = or_default(&self.listen_client_urls, local(2379));
        if !self.listen_client_urls.is_empty() && self.advertise_client_urls.is_empty() {
            bail!(
                "--advertise-client-urls is required when --listen-client-urls is set explicitly"
            );
        }
        let (initial, checked) = self.initial()?;
        let mut first_start_error = checked.err();
        // Fail now only if the directory is new. One with data, Kvorum's or etcd's, may record its
        // own membership, which overrides the flags.
        if let Some(error) = first_start_error.take_if(|_| is_new(&self.data_dir())) {
            return Err(error);
        }
        let is_dialed = initial.get(&self.name).is_some_and(|urls| !urls.is_empty());
        if self.listen_metrics_urls.iter().any(|url| url.tls) && !self.tls.has_certificate() {
            bail!(
                "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure \
                 url"
            );
        }
        Ok(Settings {
            name: self.name.clone(),
            shown_name: String::new(),
            data_dir: self.data_dir(),
            location: Location::Memory,
            skips_v2_keys: self.v2_deprecation.as_deref().is_some_and(|stage| {
                ["write-only-skip-check", "write-only-drop-data", "gone"].contains(&stage)
            }),
            listen_client,
            listen_http: self.listen_client_http_urls.clone(),
            listen_metrics: self.listen_metrics_urls.clone(),
            compares_before_serving: self.compare_before_serving,
            measures_calls: self.metrics == MetricsLevel::Extensive,
            advertise_client: or_default(&self.advertise_client_urls, local(2379)),
            listen_peer: if is_dialed { self.listen_peer_urls.clone() } else { Vec::new() },
            initial,
            advertises_peer_urls: !self.initial_advertise_peer_urls.is_empty(),
            owner: DirectoryOwner::default(),
            first_start_error,
            relays: match &self.join {
                Some(link) => vec![link.hub.clone()],
                None => self.relay.clone(),
            },
            membership: MembershipConfig {
                invitation: self.join.as_ref().map(|link| link.key),
                is_permanent: true,
                is_ephemeral: false,
                joins: self.join.is_some() || self.initial_cluster_state == ClusterState::Existing,
                strict: self.strict_reconfig_check,
                force_new_cluster: self.force_new_cluster,
                max_learners: self.requests.max_learners,
            },
            token: self.initial_cluster_token.clone(),
            cluster: self.join.as_ref().map_or_else(|| CLUSTER.into(), |link| link.cluster.clone()),
            cluster_key: self.join.as_ref().and_then(|link| link.cluster_key),
            timing: self.timing()?,
            bcrypt_cost: self.bcrypt_cost,
            auth_token_ttl: self.auth_token_ttl,
            signed_tokens: self.signed_tokens()?,
            retention: Retention::new(self.auto_compaction_mode, &self.auto_compaction_retention)?,
            limits: self.limits()?,
            cache_bytes: usize::try_from(self.backend_cache_bytes.max(CACHE_MIN_BYTES))?,
        })
    }

    fn signed_tokens(&self) -> Result<Option<Arc<Jwt>>> {
        let (kind, options) = self.auth_token.split_once(',').unwrap_or((&self.auth_token, ""));
        match kind {
            SIMPLE | "" => Ok(None),
            "jwt" => Ok(Some(Arc::new(Jwt::new(options).context("--auth-token")?))),
            _ => bail!("--auth-token: expected simple or jwt, not {kind:?}"),
        }
    }

    fn limits(&self) -> Result<StorageLimits> {
        if self.snapshot_count == 0 {
            bail!("--snapshot-count must be >0 (set to 0)");
        }
        let quota_bytes = match self.quota_backend_bytes {
            0 => StorageLimits::NATIVE.quota_bytes,
            bytes => u64::try_from(bytes).unwrap_or(u64::MAX),
        };
        let (flush_entries, requests) = (self.snapshot_count, self.requests.limits());
        Ok(StorageLimits { flush_entries, quota_bytes, requests, ..StorageLimits::NATIVE })
    }

    fn timing(&self) -> Result<Timing> {
        let (heartbeat_ms, election_ms) = (self.heartbeat_interval, self.election_timeout);
        if heartbeat_ms == 0 {
            bail!("--heartbeat-interval must be >0 (set to 0ms)");
        }
        if election_ms == 0 {
            bail!("--election-timeout must be >0 (set to 0ms)");
        }
        if heartbeat_ms.saturating_mul(ETCD_ELECTION_RATIO) > election_ms {
            bail!(
                "--election-timeout[{election_ms}ms] should be at least as \
                 {ETCD_ELECTION_RATIO} times as --heartbeat-interval[{heartbeat_ms}ms]"
            );
        }
        if election_ms > ELECTION_MAX_MS {
            bail!(
                "--election-timeout[{election_ms}ms] is too long, and should be set less than \
                 {ELECTION_MAX_MS}ms"
            );
        }
        let max_heartbeat_ms = (election_ms / MIN_HEARTBEATS_PER_ELECTION).max(1);
        let progress_ms = match self.watch_progress_notify_interval {
            Duration::ZERO => Timing::default().progress_ms,
            interval => u64::try_from(interval.max(PROGRESS_MIN).as_millis())?,
        };
        let millis = |time: Duration| u64::try_from(time.as_micros().div_ceil(1000));
        Ok(Timing {
            heartbeat_ms: heartbeat_ms.min(max_heartbeat_ms),
            election_ms,
            progress_ms,
            corrupt_check_ms: millis(self.corrupt_check_time)?,
            compact_hash_check_ms: millis(self.compact_hash_check_time.unwrap_or_default())?,
        })
    }

    fn peer_urls(&self) -> Vec<ListenUrl> {
        match self.join {
            Some(_) => self.initial_advertise_peer_urls.clone(),
            None => {
                or_default(&self.initial_advertise_peer_urls, ListenUrl::plain("localhost", 2380))
            }
        }
    }

    /// The initial members, and the result of [`Self::check_initial`]. If that fails, this member
    /// is still included, with its advertised URLs.
    fn initial(&self) -> Result<(PeerUrls, Result<()>)> {
        let advertised = self.peer_urls();
        // Without `--initial-cluster`, as with `--join`, the list has only this member.
        let mut members = match &self.initial_cluster {
            Some(text) => parse_members(text)?,
            None => BTreeMap::from([(self.name.clone(), advertised.clone())]),
        };
        let checked = self.check_initial(&members, &advertised);
        if checked.is_err() {
            members.insert(self.name.clone(), advertised);
        }
        Ok((members, checked))
    }

    /// Checks that `members` lists this member with exactly its advertised URLs. A member that
    /// joins a running cluster also needs another listed member or a relay.
    fn check_initial(&self, members: &PeerUrls, advertised: &[ListenUrl]) -> Result<()> {
        let Some(listed) = members.get(&self.name) else {
            bail!("couldn't find local name {:?} in the initial cluster configuration", self.name);
        };
        let joins = self.initial_cluster_state == ClusterState::Existing && self.join.is_none();
        if joins && members.len() == 1 && self.relay.is_empty() {
            bail!(
                "cannot fetch cluster info from peer urls: --initial-cluster names no member but \
                 {:?}. With --initial-cluster-state existing it has to list the running members \
                 too, as `etcdctl member add` prints it; a new cluster needs \
                 --initial-cluster-state new",
                self.name
            );
        }
        if listed.is_empty() {
            return Ok(());
        }
        let missing: Vec<&ListenUrl> =
            listed.iter().filter(|url| !has_url(advertised, url)).collect();
        if !missing.is_empty() {
            bail!(
                "--initial-cluster has {} but missing from --initial-advertise-peer-urls={}",
                format_members(&self.name, missing),
                join(advertised)
            );
        }
        let missing: Vec<&ListenUrl> =
            advertised.iter().filter(|url| !has_url(listed, url)).collect();
        if !missing.is_empty() {
            bail!(
                "--initial-advertise-peer-urls has {} but missing from --initial-cluster={}",
                format_members(&self.name, missing),
                format_members(&self.name, listed)
            );
        }
        Ok(())
    }
}

impl Settings {
    /// Whether this member has no data yet, and may form a cluster.
    pub(super) fn is_new(&self) -> bool {
        !self.membership.joins && (is_new(&self.data_dir) || member_dir::is_blank(&self.data_dir))
    }

    /// Replaces port 0 in the advertised URLs by the port at which the member listens.
    pub(super) fn fill_in_ports(&mut self, client: &[ListenUrl], peer: &[ListenUrl]) {
        let own = self.initial.get_mut(&self.name).map_or(&mut [][..], Vec::as_mut_slice);
        for (advertised, bound) in [(&mut *self.advertise_client, client), (own, peer)] {
            for url in advertised.iter_mut().filter(|url| url.port == 0) {
                let bound = bound.iter().find(|bound| bound.scheme() == url.scheme());
                url.port = bound.map_or(0, |bound| bound.port);
            }
        }
    }

    /// Refuses flags that cannot form or join a cluster.
    pub(super) fn check_first_start(&mut self) -> Result<()> {
        self.first_start_error.take().map_or(Ok(()), Err)
    }

    /// Lets a restored directory form its cluster, even if the flags ask it to join one.
    pub(super) fn ignore_first_start_flags(&mut self) {
        (self.first_start_error, self.membership.joins) = (None, false);
    }

    /// Adopts the name that is stored in the data directory. Once a member has formed or joined a
    /// cluster, it keeps its name and the initial members, regardless of the flags.
    pub(super) fn adopt(&mut self, owner: Option<DirectoryOwner>) -> Result<()> {
        let Some(owner) = owner.filter(|owner| owner.has_formed) else {
            return self.check_first_start();
        };
        self.owner = owner.clone();
        if owner.name != self.name {
            tracing::info!(
                "this is the data directory of member {:?}: its peers keep using that name, and \
                 clients see {:?}",
                owner.name,
                self.name
            );
            self.shown_name.clone_from(&self.name);
            let urls = self.initial.remove(&self.name).unwrap_or_default();
            self.initial.insert(owner.name.clone(), urls);
            self.name = owner.name;
        }
        Ok(())
    }

    /// The settings for logins. `secret` is new in each run.
    pub(crate) fn logins(&self, secret: u128) -> Logins {
        let token_ms = u64::from(self.auth_token_ttl) * 1000;
        let signed = self.signed_tokens.clone().map(|jwt| jwt as Arc<dyn SignedTokens>);
        Logins { secret, bcrypt_cost: self.bcrypt_cost, token_ms, signed }
    }

    /// Whether some initial members are behind relays.
    pub(crate) fn is_mixed(&self) -> bool {
        self.initial.values().any(Vec::is_empty)
    }

    /// The URLs of the initial members, as far as the flags name them.
    pub(crate) fn urls(&self) -> BTreeMap<String, Urls> {
        let texts = |urls: &[ListenUrl]| urls.iter().map(ToString::to_string).collect();
        let members = self.initial.iter().map(|(name, peer)| {
            let client = match *name == self.name {
                true => texts(&self.advertise_client),
                false => Vec::new(),
            };
            (name.clone(), Urls { peer: texts(peer), client })
        });
        members.collect()
    }
}

fn data_dir(flag: Option<&Path>, name: &str) -> PathBuf {
    flag.map_or_else(|| format!("{name}.kvorum").into(), Path::to_owned)
}

/// Whether the member with these values of `--data-dir` and `--name` has data, its own or etcd's.
pub(crate) fn has_data(dir: Option<&Path>, name: Option<&str>) -> bool {
    !is_new(&data_dir(dir, name.unwrap_or(DEFAULT_NAME)))
}

/// Whether a directory has no data, neither of a member nor for an import.
fn is_new(dir: &Path) -> bool {
    disk::is_empty(dir) && !member_dir::has_import(dir)
}

/// Whether one of the URLs leads to the same socket as `url`.
pub(super) fn has_url(urls: &[ListenUrl], url: &ListenUrl) -> bool {
    urls.contains(url) || urls.iter().any(|other| other.resolves_like(url))
}

fn or_default(urls: &[ListenUrl], default: ListenUrl) -> Vec<ListenUrl> {
    match urls {
        [] => vec![default],
        urls => urls.to_vec(),
    }
}

/// Parses the address of a relay: an HTTP or WebSocket URL, with or without `/relay`.
fn parse_relay(text: &str) -> Result<ListenUrl, String> {
    let url = text.strip_suffix('/').unwrap_or(text);
    let url = url.strip_suffix("/relay").unwrap_or(url);
    match url.strip_prefix("ws") {
        Some(rest) => format!("http{rest}").parse(),
        None => url.parse(),
    }
}

#[derive(Clone, Debug)]
struct InvitationLink {
    hub: ListenUrl,
    /// The cluster's name at the hub.
    cluster: String,
    /// The secret of the invitation.
    key: u128,
    /// The key of the cluster, if it is private.
    cluster_key: Option<u128>,
}

fn parse_invitation(link: &str) -> Result<InvitationLink, String> {
    let (page, params) = link.split_once(['?', '#']).ok_or("this is not an invitation link")?;
    let value = |name: &str| {
        let mut pairs = params.split(['&', '#']).filter_map(|pair| pair.split_once('='));
        pairs.find_map(|(key, value)| (key == name).then_some(value))
    };
    let keys = value("join").and_then(Invitation::read);
    let (key, cluster_key) = keys.ok_or("this invitation is incomplete: copy the whole link")?;
    // The page may be on another host than its hub.
    let hub = parse_relay(value("hub").unwrap_or(page))?;
    Ok(InvitationLink {
        hub,
        cluster: value("cluster").unwrap_or(CLUSTER).into(),
        key,
        cluster_key,
    })
}

/// Formats a member's URLs as `NAME=URL,NAME=URL`.
fn format_members<'a>(name: &str, urls: impl IntoIterator<Item = &'a ListenUrl>) -> String {
    let urls = urls.into_iter().map(|url| format!("{name}={url}"));
    urls.collect::<Vec<_>>().join(",")
}

fn join(urls: &[ListenUrl]) -> String {
    urls.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests;
