//! Accepts links (WebSocket connections) from peers, and dials peers and relays. Of two members,
//! the one with the smaller name dials. If no link is up after a while, the other member dials as a
//! fallback: it may not be reachable from outside, or it may run on a copy of a data directory
//! while its peers still dial the original's address. A member without a cluster hardly waits with
//! that, and tells its node of each failure: the node forms no cluster before it has tried to reach
//! every initial member.
//!
//! While any member is behind a relay, or an invitation is open, each voting server also connects
//! to the relays of all other servers. A tab can then reach every server through a single relay.
//!
//! ```text
//!  dial ──► connected ──► serve ──► ended ─┐     backoff: 50 ms, doubling up to 2.5 s, with
//!   ▲                                      │     jitter, so that two members do not redial
//!   └─────────────── backoff ◄─────────────┘     each other in lockstep
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use api::cluster::RELAY_URL_SUFFIX;
use api::frame::CloseCode;
use api::report::{LinkState, MemberReport};
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use axum::{Extension, Router};
use http::StatusCode;
use http::header::ORIGIN;
use node::LinkKind;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::host::{NodeHandle, Peers};
use super::peer_http;
use crate::services::relay;
use crate::transport::RemoteAddr;
use crate::transport::meter::Metered;
use crate::transport::socket::{Ended, config, serve};
use crate::transport::stop::Stop;
use crate::transport::tls::{self, Stream, Tls};
use crate::transport::upgrade::upgrade;
use crate::transport::url::ListenUrl;

const PEER_PATH: &str = "/peer";
/// The path of a relay, at a hub and on both ports of a server.
const RELAY_PATH: &str = "/relay";
/// The limit on concurrent incoming links. Nine members need eight; the rest is headroom for dead
/// connections that have not timed out yet.
const MAX_CONNECTIONS: usize = 64;
/// The timeout for connecting, including the WebSocket handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_millis(2500);
/// How long a peer that should dial must be disconnected before this member dials instead.
const FALLBACK_DIAL_DELAY: Duration = Duration::from_secs(5);
/// That delay, and the longest backoff, before this member has a cluster. Together they are less
/// than the time for which a majority waits for the other initial members.
const FORMING_DIAL_DELAY: Duration = Duration::from_millis(500);
/// A link that lasted this long resets the backoff.
const STABLE_LINK: Duration = Duration::from_secs(5);

#[derive(Clone)]
struct PeerRoute {
    node: NodeHandle,
    permits: Arc<Semaphore>,
    stop: Stop,
}

/// The routes of the peer port. They reject requests from browsers.
pub(crate) fn router(node: NodeHandle, relay: relay::RelayRoute, stop: Stop) -> Router {
    let http = peer_http::router(node.clone());
    let route = PeerRoute { node, permits: Arc::new(Semaphore::new(MAX_CONNECTIONS)), stop };
    let not_found = async || {
        let text = "this is the peer port (/peer); clients use the client port\n";
        (StatusCode::NOT_FOUND, text)
    };
    Router::new()
        .route(PEER_PATH, any(accept))
        .with_state(route)
        .route(RELAY_PATH, any(relay::accept_socket).with_state(relay))
        .merge(http)
        .fallback(not_found)
        .layer(middleware::from_fn(reject_browsers))
}

async fn reject_browsers(request: Request, next: Next) -> Response {
    if request.headers().contains_key(ORIGIN) {
        let text = "the peer port does not accept browsers\n";
        return (StatusCode::FORBIDDEN, text).into_response();
    }
    next.run(request).await
}

/// Accepts a peer that dials this member.
async fn accept(
    State(PeerRoute { node, permits, stop }): State<PeerRoute>,
    Extension(RemoteAddr(from)): Extension<RemoteAddr>,
    request: Request,
) -> Response {
    let Ok(permit) = permits.try_acquire_owned() else {
        let text = format!("{MAX_CONNECTIONS} peers are connected already\n");
        tracing::warn!("{from} is rejected: {text}");
        return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
    };
    upgrade(request, async move |socket| {
        // This fails only if the process is ending.
        let Ok(link) = node.open(LinkKind::Peer).await else { return };
        match serve(socket, link, <_>::default(), stop).await {
            Ended::Stopped | Ended::Replaced => {}
            Ended::Lost(reason) => tracing::info!("peer at {from}: {reason}"),
            Ended::Refused(reason) => tracing::warn!("peer at {from}: {reason}"),
            Ended::RefusedByPeer(refusal) => tracing::warn!("peer at {from}: {refusal}"),
        }
        drop(permit);
    })
}

/// The other end of a link that this member dials.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum DialTarget {
    /// A peer. `dials_first` is set if this member has the smaller name. `joins` is set if this
    /// member is joining a running cluster: until it has joined it always dials, because its peers
    /// do not have its address yet.
    Peer { name: String, dials_first: bool, joins: bool },
    /// The relay of the server with this name.
    RelayOf(String),
    /// A relay that the flags name.
    Relay,
}

impl DialTarget {
    fn kind(&self) -> LinkKind {
        match self {
            Self::Peer { .. } => LinkKind::Peer,
            Self::RelayOf(_) | Self::Relay => LinkKind::Relay,
        }
    }

    fn path(&self) -> &'static str {
        match self {
            Self::Peer { .. } => PEER_PATH,
            Self::RelayOf(_) | Self::Relay => RELAY_PATH,
        }
    }
}

impl fmt::Display for DialTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Peer { name, .. } => write!(f, "member {name}"),
            Self::RelayOf(name) => write!(f, "the relay of member {name}"),
            Self::Relay => f.write_str("the relay"),
        }
    }
}

/// This member, which dials the others.
pub(crate) struct LocalMember {
    pub(crate) name: String,
    /// Whether it joins a running cluster.
    pub(crate) joins: bool,
}

/// Keeps links to the `initial` peers, and once the cluster has formed, to its current members.
pub(crate) async fn dial_members(
    me: LocalMember,
    initial: Peers,
    tls: Option<Arc<Tls>>,
    node: NodeHandle,
    mut stop: Stop,
) {
    let mut members = node.peers();
    let mut wanted = links(&me, &initial);
    let mut dialed: BTreeMap<DialTarget, (Vec<ListenUrl>, AbortHandle)> = BTreeMap::new();
    loop {
        dialed.retain(|to, (urls, task)| {
            let keep = wanted.get(to) == Some(urls);
            if !keep {
                task.abort();
            }
            keep
        });
        for (to, urls) in &wanted {
            if !dialed.contains_key(to) {
                let task = dial(to.clone(), urls.clone(), tls.clone(), node.clone(), stop.clone());
                let task = tokio::spawn(task).abort_handle();
                dialed.insert(to.clone(), (urls.clone(), task));
            }
        }
        tokio::select! {
            changed = members.changed() => if changed.is_err() { return },
            () = stop.signaled() => return,
        }
        if let Some(current) = members.borrow_and_update().as_ref() {
            wanted = links(&me, current);
        }
    }
}

/// The names of the peers that have an address to dial.
pub(crate) fn dialed_names(me: &LocalMember, peers: &Peers) -> Vec<String> {
    let names = links(me, peers).into_keys().filter_map(|target| match target {
        DialTarget::Peer { name, .. } => Some(name),
        DialTarget::RelayOf(_) | DialTarget::Relay => None,
    });
    names.collect()
}

/// The links to be kept, each with the addresses to try.
fn links(me: &LocalMember, peers: &Peers) -> BTreeMap<DialTarget, Vec<ListenUrl>> {
    let mut links = BTreeMap::new();
    for (name, urls) in &peers.urls {
        let urls = urls.iter().filter(|url| !url.ends_with(RELAY_URL_SUFFIX));
        let urls: Vec<ListenUrl> = urls.filter_map(|url| url.parse().ok()).collect();
        if urls.is_empty() {
            continue;
        }
        if peers.connects_to_relays {
            links.insert(DialTarget::RelayOf(name.clone()), urls.clone());
        }
        let (dials_first, joins) = (me.name < *name, me.joins);
        links.insert(DialTarget::Peer { name: name.clone(), dials_first, joins }, urls);
    }
    links
}

/// Keeps a link to a relay that the flags name. A member that `is_forced` waits until its new
/// cluster needs a relay: the old one may still run there, and its clients would reach this member.
pub(crate) async fn dial_relay(
    url: ListenUrl,
    is_forced: bool,
    tls: Option<Arc<Tls>>,
    node: NodeHandle,
    mut stop: Stop,
) {
    if is_forced {
        tracing::info!(
            "this member was started with --force-new-cluster, so it connects to the relay at \
             {url} only for members that are invited or added since"
        );
        let mut peers = node.peers();
        let is_needed =
            |peers: &Option<Peers>| peers.as_ref().is_some_and(|peers| peers.has_relayed);
        tokio::select! {
            needed = async { peers.wait_for(is_needed).await.is_ok() } => if !needed { return },
            () = stop.signaled() => return,
        }
    }
    dial(DialTarget::Relay, vec![url], tls, node, stop).await;
}

/// Keeps a link to one peer or relay.
async fn dial(
    to: DialTarget,
    urls: Vec<ListenUrl>,
    tls: Option<Arc<Tls>>,
    node: NodeHandle,
    mut stop: Stop,
) {
    let mut backoff = BACKOFF_MIN;
    let mut last_warning = String::new();
    let mut network = node.faults.as_ref().map(|faults| faults.cluster.network.subscribe());
    loop {
        // Set if the peer should dial, so that this member dials only as a fallback.
        let fallback_peer = match &to {
            DialTarget::Peer { name, dials_first: false, joins }
                if !joins || node.peers().borrow().is_some() =>
            {
                Some(name)
            }
            _ => None,
        };
        if let Some(name) = fallback_peer {
            tokio::select! {
                () = wait_until_unreachable(name, &node) => {}
                () = stop.signaled() => return,
            }
        }
        let began = Instant::now();
        for url in &urls {
            let started = Instant::now();
            let ended = dial_once(&to, url, tls.as_deref(), &node, &mut stop).await;
            let was_connected = ended.is_ok();
            if let DialTarget::Peer { name, .. } = &to
                && !was_connected
            {
                node.metrics.peer_failed(name);
            }
            match ended {
                Ok(Ended::Stopped) => return,
                // Stop dialing: this member is already connected to that relay at another URL.
                Ok(Ended::Replaced) if to.kind() == LinkKind::Relay => return,
                Ok(Ended::Replaced) => {}
                Ok(Ended::Lost(reason)) => {
                    tracing::info!("link to {to} at {url}: {reason}");
                }
                Ok(Ended::Refused(reason)) => warn_once(&mut last_warning, &to, url, reason),
                Ok(Ended::RefusedByPeer(refusal)) => {
                    // A server may refuse for a moment, until it has applied the invitation.
                    if refusal.code == CloseCode::Uninvited && backoff == BACKOFF_MAX {
                        node.uninvited(&refusal.reason.text).await;
                    }
                    warn_once(&mut last_warning, &to, url, refusal.to_string());
                }
                Err(error) => {
                    warn_once(&mut last_warning, &to, url, format!("cannot be reached: {error:#}"));
                }
            }
            if started.elapsed() >= STABLE_LINK {
                backoff = BACKOFF_MIN;
                last_warning.clear();
            }
            if was_connected && fallback_peer.is_some() {
                // The peer may have dialed meanwhile, so check its link again first.
                break;
            }
        }
        if let DialTarget::Peer { name, joins: false, .. } = &to
            && node.peers().borrow().is_none()
        {
            node.dial_ended(name, began).await;
            backoff = backoff.min(FORMING_DIAL_DELAY);
        }
        tokio::select! {
            () = sleep(jittered(backoff)) => {}
            // In a test cluster, a member that is back need not wait for the backoff.
            Some(()) = async { network.as_mut()?.changed().await.ok() } => {}
            () = stop.signaled() => return,
        }
        backoff = (backoff * 2).min(BACKOFF_MAX);
    }
}

/// Waits until a peer has been out of reach for some time, or the node has ended.
async fn wait_until_unreachable(name: &str, node: &NodeHandle) {
    let mut report = node.report();
    let is_down = |report: &Option<MemberReport>| {
        let peers = report.iter().flat_map(|report| &report.peers);
        peers.into_iter().any(|peer| peer.name == name && peer.link == LinkState::Down)
    };
    while report.wait_for(is_down).await.is_ok() {
        let is_formed = node.peers().borrow().is_some();
        let delay = if is_formed { FALLBACK_DIAL_DELAY } else { FORMING_DIAL_DELAY };
        let reconnected = report.wait_for(|report| !is_down(report));
        if timeout(delay, reconnected).await.is_err() {
            return;
        }
    }
}

/// Logs why a link failed, unless the reason is the same as last time.
fn warn_once(last_warning: &mut String, to: &DialTarget, url: &ListenUrl, reason: String) {
    if *last_warning != reason {
        tracing::warn!("{to} at {url}: {reason}");
        *last_warning = reason;
    }
}

/// Serves one connection to its end.
async fn dial_once(
    to: &DialTarget,
    url: &ListenUrl,
    tls: Option<&Tls>,
    node: &NodeHandle,
    stop: &mut Stop,
) -> Result<Ended> {
    let connected = tokio::select! {
        connected = timeout(HANDSHAKE_TIMEOUT, connect(url, to, tls)) => connected,
        () = stop.signaled() => return Ok(Ended::Stopped),
    };
    let socket = connected.context("the handshake timed out")??;
    let Ok(link) = node.open(to.kind()).await else { return Ok(Ended::Stopped) };
    // `serve` handles the stop signal itself, and closes the socket.
    Ok(serve(socket, link, <_>::default(), stop.clone()).await)
}

async fn connect(
    url: &ListenUrl,
    to: &DialTarget,
    tls: Option<&Tls>,
) -> Result<WebSocketStream<Metered<Box<dyn Stream>>>> {
    let stream = tls::connect(url, tls, !matches!(to, DialTarget::Relay)).await?;
    // A Unix socket has no host name for the request.
    let address = if url.is_unix { "ws://localhost".into() } else { url.to_string() };
    let address = address.replacen("http", "ws", 1) + to.path();
    let (socket, _) =
        client_async_with_config(address, Metered::socket(stream), Some(config())).await?;
    Ok(socket)
}

/// A random time between half of `backoff` and all of it.
fn jittered(backoff: Duration) -> Duration {
    let random = RandomState::new().hash_one(backoff) % 1024;
    backoff / 2 + backoff / 2 * u32::try_from(random).unwrap_or(0) / 1024
}
