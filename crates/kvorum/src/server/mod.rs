//! `kvorum server`: runs a member that keeps its data in a directory. Like a hub, it also serves
//! the page, and a relay for members in tabs and for consoles.
//!
//! ```text
//!                 client port                                       peer port
//!             ┌── Host and Origin ──┐                            ┌─────────────┐
//!  etcdctl ──►│ services ───────────┼─► host ───► log thread     │             │
//!  browser ──►│ site, /metrics      │     ▲ │                    │             │
//!  console ──►│ /relay ─► Relay ────┼─────┘ └── links of peers ──┼─ /peer   ◄──┼── dial
//!  tab     ──►│                     │           and of relays    │ /relay   ◄──┼──
//!             └─────────────────────┘                            └─────────────┘
//! ```

mod access;
mod advice;
mod bridge_to_relay;
mod compactor;
mod discovery;
mod disk;
pub(crate) mod faults;
mod first_flush;
pub(crate) mod flags;
pub(crate) mod follow;
mod from_etcd;
pub(crate) mod host;
mod joining;
mod jwt;
mod member_dir;
pub(crate) mod offline;
mod old_format;
mod operator_log;
mod overlooked;
mod peer_http;
mod peer_links;
mod peers;
mod ports;
mod requests;
mod restore;
mod saved_files;
mod scrape;
pub(crate) mod security;
mod sidecar_host;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use api::Error;
use api::follow::is_unfed;
use api::identity::Incarnation;
use api::kv::RangeRequest;
use api::report::{MemberReport, Role};
use api::session::Request;
use api::sidecar::SidecarTasks;
use node::{Config, Hosting, Input, Node};
use relay::AccessPolicy;
use storage::{Directory, FileError, Opened};
use tokio::time::{sleep, timeout};
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use self::disk::Disk;
use self::faults::MemberFaults;
use self::flags::{Location, ServerArgs, Settings};
use self::host::{FINAL_FLUSH_TIMEOUT, NodeExit, NodeHandle};
use self::member_dir::MemberDir;
use self::ports::Routes;
use crate::calls::task::CallOptions;
use crate::log::USER_LOG;
use crate::metrics::Metrics;
use crate::services::relay::{RelayHandle, RelayRoute, Sockets};
use crate::services::site::Site;
use crate::services::{Backend, Services};
use crate::transport::settings::Transport;
use crate::transport::stop;
use crate::transport::url::ListenUrl;

/// The cluster name that a server uses at its own relay and for gRPC calls.
const CLUSTER: &str = "default";
/// How long the member may take to transfer its leadership, answer its clients and stop.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long client connections may drain before the member shuts down. A connection with only unary
/// calls ends once they are answered. Watch streams end only with the member, but their connections
/// accept no new calls by then.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(250);
/// How long connections wait for the first syncs of a single member.
const START_TIMEOUT: Duration = Duration::from_secs(5);
const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The interval for a replica that nobody feeds, which may stay so for long.
const UNFED_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The URLs at which a member has begun to serve.
pub(crate) struct Ready {
    pub(crate) client_urls: Vec<ListenUrl>,
    pub(crate) peer_urls: Vec<ListenUrl>,
}

/// Serves until `end_of_run` completes, and returns its result. Fails if the member halts. `open`
/// opens the log and the store, and `ready` is called once the member can serve writes.
/// `end_of_run` is called just before the ports begin to serve.
pub(crate) async fn run<D, T, F>(
    mut args: ServerArgs,
    open: impl FnOnce(&mut Settings) -> Result<Opened<D>>,
    ready: impl FnOnce(Ready) + Send + 'static,
    end_of_run: impl FnOnce() -> F,
) -> Result<T>
where
    F: Future<Output = Result<T>>,
    D: Directory + Clone + Send + 'static,
    D::File: Send + Sync + 'static,
{
    member_dir::prepare(&args.data_dir())?;
    args.check_no_data_is_overlooked()?;
    args.discover().await?;
    let mut settings = args.settings()?;
    let is_alone =
        (args.archive.is_set() && settings.is_new()).then_some(settings.initial.len() == 1);
    let dir = &settings.data_dir;
    let since_ms = if is_alone == Some(false) { member_dir::blank_since_ms(dir) } else { None };
    let archive = args.archive.open(dir, is_alone, since_ms, member_dir::wipe_blank).await?;
    if is_alone.is_some() {
        // A restore may have replaced `member`.
        member_dir::prepare(&settings.data_dir)?;
    }
    let site = Site::or_embedded(args.site.as_ref());
    let build = site.build()?;
    let (client_ports, peer_port) = ports::bind_all(&args, &mut settings).await?;
    let heartbeat = Duration::from_millis(settings.timing.heartbeat_ms);
    let metrics = Metrics::new(settings.measures_calls)
        .with_heartbeat(heartbeat)
        .with_slow_apply(args.log.slow_apply());
    let follow = args.follow.source(&settings.data_dir)?;
    let sidecar_tasks = SidecarTasks { follows: follow.is_some(), archives: archive.is_some() };
    let faults = args.faults.as_ref().map(|hook| hook.faults.clone());
    let opened = open(&mut settings)?;
    settings.adopt(node::owner(&opened.recovered)?)?;
    joining::adopt_listing(&mut settings, peer_port.tls.as_deref()).await;
    let (node, mut end) = start_member(&settings, opened, sidecar_tasks, metrics.clone(), faults)?;
    if let Some(hook) = args.faults.take() {
        // This fails if the cluster is stopping.
        let _ = hook.started.send(node.clone());
    }
    let (sidecar, mut halted) = sidecar_host::start(&node, follow, archive);

    let addresses = args.access.addresses(client_ports.urls.clone());
    let page = addresses.page();
    let config = relay::Config {
        build: build.clone(),
        page: page.clone(),
        only: Some(CLUSTER.into()),
        entropy: Some(entropy()),
        ..Default::default()
    };
    let relay = RelayHandle::start(config, None);
    let (stopper, stop) = stop::stop("the member is stopping");
    // Client ports close before the member shuts down, so that it never has to reject a call.
    let (mut client_stopper, client_stop) = stop::stop("the member is stopping");
    let relay_route = |policy| {
        let sockets = Sockets::default();
        RelayRoute { relay: relay.clone(), policy, stop: stop.clone(), sockets }
    };
    let (peers, is_mixed) = (node.peers(), settings.is_mixed());
    // Any connection to the peer port is trusted as a member.
    let peer_relay = relay_route(Arc::new(|| AccessPolicy::OfServer));
    let client_relay = relay_route(Arc::new(move || {
        match peers.borrow().as_ref().map_or(is_mixed, |peers| peers.has_relayed) {
            true => AccessPolicy::OfServer,
            false => AccessPolicy::Consoles,
        }
    }));
    let services =
        Services::new(Backend::Node { cluster: CLUSTER, task: node.task.clone() }, &page)
            .with_request_bytes(settings.limits.requests.bytes)
            .logging_calls_slower_than(args.log.slow_request())
            .with_json_api(args.enable_grpc_gateway)
            .with_own_urls(node.faults.clone().map(MemberFaults::into_own_urls))
            .counted_by(metrics.clone());
    let routes = Routes { services, addresses, site, build, relay: client_relay, metrics };
    let joins = settings.membership.joins || settings.membership.invitation.is_some();
    if settings.initial.len() == 1 && !joins {
        await_own_start(&node).await;
    }
    let end_of_run = end_of_run();
    let health =
        client_ports.serve(routes, Transport::Clients(args.transport), &node, client_stop).await;
    tokio::spawn(bridge_to_relay::bridge_to_relay(node.clone(), relay.clone()));
    tokio::spawn(advice::watch(node.clone(), advice::awaited(&settings)));
    if let Some(retention) = settings.retention {
        let (sidecar, node) = (sidecar.clone(), node.clone());
        tokio::spawn(async move {
            // A replica compacts whenever the followed cluster does, so wait until following ends.
            sidecar.until_independent().await;
            compactor::run(retention, node.report(), node.task).await;
        });
    }
    peer_port.serve(&settings, peer_relay, &node, &stop);
    // Drop the local `Stop` handle, or `stopper` would wait for it at shutdown.
    drop(stop);
    tracing::info!(target: USER_LOG, "clients are served at {page}");
    let peer_urls = settings.initial.get(&settings.name).cloned().unwrap_or_default();
    let urls = Ready { client_urls: settings.advertise_client.clone(), peer_urls };
    tokio::spawn(report_ready(node.clone(), health, move || ready(urls)));

    let result = tokio::select! {
        Some(reason) = halted.recv() => {
            client_stopper.stop_within(DRAIN_TIMEOUT).await;
            leave(&node, end).await.and(Err(anyhow!(reason)))
        }
        result = end_of_run => match result {
            Ok(result) => {
                client_stopper.stop_within(DRAIN_TIMEOUT).await;
                sidecar.finish().await;
                leave(&node, end).await.map(|()| result)
            }
            Err(error) => Err(error),
        },
        ended = &mut end => ended
            .unwrap_or_else(|_| Err(anyhow!("the member's task has failed")))
            .and(Err(anyhow!("the member has stopped unexpectedly")))
            .with_context(|| format!("the data directory {}", settings.data_dir.display())),
    };
    tokio::join!(client_stopper.stop(), stopper.stop());
    result
}

/// Waits until a member that needs no other has started raft. A client that was started together
/// with the server then waits in the port's backlog, as at etcd, instead of being refused.
async fn await_own_start(node: &NodeHandle) {
    let has_started = |report: &Option<MemberReport>| {
        report.as_ref().is_some_and(|report| !matches!(report.role, Role::Waiting { .. }))
    };
    // After a timeout, the member's errors tell its clients what it waits for.
    let _ = timeout(START_TIMEOUT, node.report().wait_for(has_started)).await;
}

/// Waits until the member can serve writes, and reports that to the log, the health service and
/// `ready`. It probes with a linearizable read, which like a write needs a leader and a majority.
async fn report_ready(node: NodeHandle, health: HealthReporter, ready: impl FnOnce()) {
    let has_leader = |report: &Option<MemberReport>| {
        report.as_ref().is_some_and(|report| report.leader.is_some())
    };
    let read = RangeRequest { key: "health".into(), limit: 1, ..RangeRequest::default() };
    let mut ready = Some(ready);
    loop {
        if node.report().wait_for(has_leader).await.is_err() {
            return;
        }
        match node.task.call(Request::Range(read.clone()), CallOptions::internal()).await {
            Ok(_) => break,
            Err(Error::Stopped) => return,
            Err(error) if is_unfed(&error) => {
                // The start is complete: whoever waits for it would otherwise restart the server.
                if let Some(ready) = ready.take() {
                    tracing::warn!("{}", error.text().trim_start_matches("kvorum: "));
                    ready();
                }
                sleep(UNFED_POLL_INTERVAL).await;
            }
            Err(_) => sleep(READY_POLL_INTERVAL).await,
        }
    }
    health.set_service_status("", ServingStatus::Serving).await;
    tracing::info!(target: USER_LOG, "ready to serve client requests");
    if let Some(ready) = ready {
        ready();
    }
}

/// Opens the log and the store in the data directory, after it has imported etcd's files there.
pub(crate) fn open_directory<D>(
    settings: &mut Settings,
    open: impl FnOnce(&Path) -> Result<D, FileError>,
) -> Result<Opened<D>>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    let is_new = disk::is_empty(&settings.data_dir);
    settings.location = Location::Directory;
    restore::restore(settings, random()?)
        .map_err(|error| disk::with_salvage_advice(error, &settings.data_dir))?;
    settings.limits = disk::fit_limits(settings.limits, &settings.data_dir);
    let options = (random()?, settings.cache_bytes);
    let opened =
        disk::open(&settings.data_dir, open, options, &settings.limits, &settings.initial)?;
    if settings.location != Location::Imported {
        restore::adopt_earlier(settings, &opened.recovered)?;
    }
    if !member_dir::has_import(&settings.data_dir) {
        restore::expect_marks(&settings.data_dir, is_new);
    }
    Ok(opened)
}

/// Opens the log and the store in a directory in memory.
pub(crate) fn open_memory<D>(directory: D, settings: &mut Settings) -> Result<Opened<D>>
where
    D: Directory + Clone,
    D::File: Send + Sync + 'static,
{
    disk::open_memory(directory, random()?, settings.cache_bytes)
}

/// Starts the node on its log and its store.
fn start_member<D>(
    settings: &Settings,
    opened: Opened<D>,
    sidecar_tasks: SidecarTasks,
    metrics: Metrics,
    faults: Option<MemberFaults>,
) -> Result<(NodeHandle, NodeExit)>
where
    D: Directory + Clone + Send + 'static,
    D::File: Send + Sync + 'static,
{
    let started = Instant::now();
    let config = config(settings)?;
    let Opened { journal, store_worker, recovered, base } = opened;
    let mut node = Node::new(config, 0, &recovered, base).with_context(|| {
        format!("cannot use the data directory {}", settings.data_dir.display())
    })?;
    node.handle(0, Input::Sidecar(sidecar_tasks.into()));
    let member_dir = MemberDir::claim(settings, &recovered, node.incarnation())?;
    drop(recovered);
    let disk = Disk::start(journal, store_worker, member_dir, metrics.clone())?;
    Ok(NodeHandle::start(node, started, disk, metrics, settings.timing.election_ms, faults))
}

fn config(settings: &Settings) -> Result<Config> {
    let (me, peers) = ports::initial_peers(settings);
    Ok(Config {
        cluster: settings.cluster.clone(),
        token: settings.token.clone(),
        cluster_key: settings.cluster_key,
        name: settings.name.clone(),
        shown_name: settings.shown_name.clone(),
        initial: settings.initial.keys().cloned().collect(),
        learners: Vec::new(),
        membership: settings.membership,
        incarnation: Incarnation(random_u128()?),
        nonce: random()?,
        seed: random()?,
        entropy: entropy(),
        level: node::LEVEL,
        build: String::new(),
        urls: settings.urls().into_iter().collect(),
        logins: settings.logins(random_u128()?),
        timing: settings.timing,
        limits: settings.limits,
        hosting: Hosting {
            voids_earlier_logins: true,
            compares_before_serving: settings.compares_before_serving,
            dials: peers::dialed_names(&me, &peers),
            ..Hosting::default()
        },
    })
}

/// Lets the member transfer its leadership, and waits until it has shut down.
async fn leave(node: &NodeHandle, end: NodeExit) -> Result<()> {
    // The timeout also covers the request, because the inbox may be full if the disk hangs.
    let left = async {
        node.leave().await;
        end.await
    };
    match timeout(LEAVE_TIMEOUT + FINAL_FLUSH_TIMEOUT, left).await {
        Ok(Ok(ended)) => ended,
        Ok(Err(_)) => Err(anyhow!("the member's task has failed")),
        // Exiting is safe: the peers detect it, and all acknowledged writes are durable.
        Err(_) => Ok(()),
    }
}

/// The random bytes for handshakes. Each draw asks the system.
pub(crate) fn entropy() -> node::Entropy {
    node::Entropy::new(|| {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).expect("the system gives random bytes");
        bytes
    })
}

pub(crate) fn random_u128() -> Result<u128> {
    Ok(u128::from(random()?) << 64 | u128::from(random()?))
}

fn random() -> Result<u64> {
    getrandom::u64().map_err(|error| anyhow!("cannot get random bytes from the system: {error}"))
}
