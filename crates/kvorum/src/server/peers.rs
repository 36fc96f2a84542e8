//! The links that this member dials: to relays, and directly to its peers. Of two members, the one
//! with the smaller name dials the other. If that one does not come for a while, the other one
//! dials: it may not be reachable itself, or its directory may be a copy, so that its peers dial
//! the original.
//!
//! While some members are behind relays, or are invited to one, each voting server connects to the
//! relays of all others. So a tab reaches all servers through the relay of one.
//!
//! ```text
//!  missed ──► dial ──► connected ──► serve ──► ended ─┐     pause: 50 ms, doubled up to 2.5 s,
//!     ▲                                               │     partly random, so that members that
//!     └───────────────────── pause ◄──────────────────┘     lost each other do not dial in step
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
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
use crate::net::listen::Caller;
use crate::net::relay;
use crate::net::socket::{Ended, config, serve};
use crate::net::stop::Stop;
use crate::net::tls::{self, Stream, Tls};
use crate::net::upgrade::upgrade;
use crate::net::url::ListenUrl;

/// The path on the peer port that peers connect to.
const PEER_PATH: &str = "/peer";
/// The path of a relay, at a hub and on both ports of a server.
const RELAY_PATH: &str = "/relay";
/// The most connections of peers at once. Nine members need eight. The others are for peers whose
/// loss has not been noticed yet.
const CONNECTIONS: usize = 64;
/// How long a dialed connection may take until it is a WebSocket.
const HANDSHAKE_MAX: Duration = Duration::from_secs(3);
/// The pause after a first failure.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_millis(2500);
/// How long a peer is out of reach before this member dials it, although it is the peer that should
/// dial.
const MISSED: Duration = Duration::from_secs(5);
/// After a link that lasted at least this long, the pauses start again with the shortest one.
const GOOD_LINK: Duration = Duration::from_secs(5);

/// What the route for peers needs.
#[derive(Clone)]
struct PeerRoute {
    node: NodeHandle,
    permits: Arc<Semaphore>,
    stop: Stop,
}

/// The routes of the peer port. They refuse requests of web sites.
pub(crate) fn router(node: NodeHandle, relay: relay::RelayRoute, stop: Stop) -> Router {
    let http = peer_http::router(node.task.clone());
    let entrance = PeerRoute { node, permits: Arc::new(Semaphore::new(CONNECTIONS)), stop };
    let not_found = async || {
        let text = "members meet at /peer; clients have their own port\n";
        (StatusCode::NOT_FOUND, text)
    };
    Router::new()
        .route(PEER_PATH, any(accept))
        .with_state(entrance)
        .route(RELAY_PATH, any(relay::enter).with_state(relay))
        .merge(http)
        .fallback(not_found)
        .layer(middleware::from_fn(no_site))
}

async fn no_site(request: Request, next: Next) -> Response {
    if request.headers().contains_key(ORIGIN) {
        let text = "web sites have no business among members\n";
        return (StatusCode::FORBIDDEN, text).into_response();
    }
    next.run(request).await
}

/// Accepts a peer that dials this member.
async fn accept(
    State(PeerRoute { node, permits, stop }): State<PeerRoute>,
    Extension(Caller(from)): Extension<Caller>,
    request: Request,
) -> Response {
    let Ok(permit) = permits.try_acquire_owned() else {
        let text = format!("{CONNECTIONS} peers are connected already\n");
        tracing::warn!("{from} is turned away: {text}");
        return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
    };
    upgrade(request, async move |socket| {
        // This fails only if the process is ending.
        let Ok(link) = node.open(LinkKind::Peer).await else { return };
        match serve(socket, link, <_>::default(), stop).await {
            Ended::Stopped | Ended::Replaced => {}
            Ended::Lost(reason) => tracing::info!("peer at {from}: {reason}"),
            Ended::Refused(reason) => tracing::warn!("peer at {from}: {reason}"),
        }
        drop(permit);
    })
}

/// The other end of a link that this member dials.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Dialed {
    /// A peer. If `first`, this member is the one that should dial. If `joins`, this member dials
    /// until it has joined the cluster, because its peers do not know its address yet.
    Peer { name: String, first: bool, joins: bool },
    /// The relay of the server with this name.
    RelayOf(String),
    /// A relay that the flags name.
    Relay,
}

impl Dialed {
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

impl fmt::Display for Dialed {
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

/// Keeps links to the other members: at first to those in `known`, and once the cluster has formed,
/// to its current members.
pub(crate) async fn dial_members(
    me: LocalMember,
    known: Peers,
    tls: Option<Arc<Tls>>,
    node: NodeHandle,
    mut stop: Stop,
) {
    let mut members = node.peers();
    let mut wanted = links(&me, &known);
    let mut dialed: BTreeMap<Dialed, (Vec<ListenUrl>, AbortHandle)> = BTreeMap::new();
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
            () = stop.ordered() => return,
        }
        if let Some(now) = members.borrow_and_update().as_ref() {
            wanted = links(&me, now);
        }
    }
}

/// The links to be kept, each with the addresses to try.
fn links(me: &LocalMember, peers: &Peers) -> BTreeMap<Dialed, Vec<ListenUrl>> {
    let mut links = BTreeMap::new();
    for (name, urls) in &peers.urls {
        let urls: Vec<ListenUrl> = urls.iter().filter_map(|url| url.parse().ok()).collect();
        if urls.is_empty() {
            continue;
        }
        if peers.attends_relays {
            links.insert(Dialed::RelayOf(name.clone()), urls.clone());
        }
        let (first, joins) = (me.name < *name, me.joins);
        links.insert(Dialed::Peer { name: name.clone(), first, joins }, urls);
    }
    links
}

/// Keeps a link to one peer or relay.
pub(crate) async fn dial(
    to: Dialed,
    urls: Vec<ListenUrl>,
    tls: Option<Arc<Tls>>,
    node: NodeHandle,
    mut stop: Stop,
) {
    let mut pause = PAUSE_MIN;
    let mut last = String::new();
    loop {
        // The name of the peer, if it should dial and this member only does so when it misses it.
        let second = match &to {
            Dialed::Peer { name, first: false, joins }
                if !joins || node.peers().borrow().is_some() =>
            {
                Some(name)
            }
            _ => None,
        };
        if let Some(name) = second {
            tokio::select! {
                () = missed(name, &node) => {}
                () = stop.ordered() => return,
            }
        }
        for url in &urls {
            let since = Instant::now();
            let ended = dial_once(&to, url, tls.as_deref(), &node, &mut stop).await;
            let served = ended.is_ok();
            if let Dialed::Peer { name, .. } = &to
                && !served
            {
                node.metrics.peer_failed(name);
            }
            match ended {
                Ok(Ended::Stopped) => return,
                // This member has a link to that relay already, by another address. One is enough.
                Ok(Ended::Replaced) if to.kind() == LinkKind::Relay => return,
                Ok(Ended::Replaced) => {}
                Ok(Ended::Lost(reason)) => {
                    tracing::info!("link to {to} at {url}: {reason}");
                }
                Ok(Ended::Refused(reason)) => warn(&mut last, &to, url, reason),
                Err(error) => warn(&mut last, &to, url, format!("cannot be reached: {error:#}")),
            }
            if since.elapsed() >= GOOD_LINK {
                pause = PAUSE_MIN;
                last.clear();
            }
            if served && second.is_some() {
                // The peer may have dialed meanwhile: see first whether it is still missed.
                break;
            }
        }
        tokio::select! {
            () = sleep(jittered(pause)) => {}
            () = stop.ordered() => return,
        }
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Waits until a peer has been out of reach for some time, or the node has ended.
async fn missed(name: &str, node: &NodeHandle) {
    let mut report = node.report();
    let is_down = |report: &Option<MemberReport>| {
        let peers = report.iter().flat_map(|report| &report.peers);
        peers.into_iter().any(|peer| peer.name == name && peer.link == LinkState::Down)
    };
    while report.wait_for(is_down).await.is_ok() {
        let came = report.wait_for(|report| !is_down(report));
        if timeout(MISSED, came).await.is_err() {
            return;
        }
    }
}

/// Logs why a link failed, unless the last warning said the same.
fn warn(last: &mut String, to: &Dialed, url: &ListenUrl, reason: String) {
    if *last != reason {
        tracing::warn!("{to} at {url}: {reason}");
        *last = reason;
    }
}

/// Serves one connection to its end.
async fn dial_once(
    to: &Dialed,
    url: &ListenUrl,
    tls: Option<&Tls>,
    node: &NodeHandle,
    stop: &mut Stop,
) -> Result<Ended> {
    let connected = tokio::select! {
        connected = timeout(HANDSHAKE_MAX, connect(url, to.path(), tls)) => connected,
        () = stop.ordered() => return Ok(Ended::Stopped),
    };
    let socket = connected.context("no answer in time")??;
    let Ok(link) = node.open(to.kind()).await else { return Ok(Ended::Stopped) };
    // `serve` gets the order to stop itself, and then closes the socket.
    Ok(serve(socket, link, <_>::default(), stop.clone()).await)
}

async fn connect(
    url: &ListenUrl,
    path: &str,
    tls: Option<&Tls>,
) -> Result<WebSocketStream<Box<dyn Stream>>> {
    let stream = tls::connect(url, tls).await?;
    // A Unix socket has no host name for the request.
    let address = if url.is_file { "ws://localhost".into() } else { url.to_string() };
    let address = address.replacen("http", "ws", 1) + path;
    let (socket, _) = client_async_with_config(address, stream, Some(config())).await?;
    Ok(socket)
}

/// A random time between half of `pause` and all of it.
fn jittered(pause: Duration) -> Duration {
    let random = RandomState::new().hash_one(pause) % 1024;
    pause / 2 + pause / 2 * u32::try_from(random).unwrap_or(0) / 1024
}
