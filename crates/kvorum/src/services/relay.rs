//! The task that owns the [`Relay`], and the HTTP route that accepts WebSockets for it. Each socket
//! becomes a link. A binding records which cluster owns a cluster name.
//!
//! ```text
//!  links ──Frame──► inbox ──► one task: Relay ──► their queues
//!                     ▲             │ SaveBinding
//!                     └── Saved ── saver, a thread
//! ```

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Result;
use api::identity::ClusterId;
use api::limits::{LINK_QUEUE_BYTES, RELAY_CHECK_MS};
use axum::Extension;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode};
use relay::{AccessPolicy, Config, Input, Output, Relay};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};

use crate::resume::ResumeDetector;
use crate::transport::RemoteAddr;
use crate::transport::link::{Ended, Link, LinkEvent, Links};
use crate::transport::queue::{Fill, Queue};
use crate::transport::rate_limit::RateLimit;
use crate::transport::socket;
use crate::transport::stop::Stop;
use crate::transport::upgrade::upgrade;

/// The events that the inbox can hold before senders have to wait.
const INBOX_EVENTS: usize = 64;

/// The size above which the queue of a link is full. It is more than a client may request from a
/// member at once, and less than the size at which a slow link is closed.
const FULL_BYTES: usize = LINK_QUEUE_BYTES / 4 * 3;

const CHECK_INTERVAL: Duration = Duration::from_millis(RELAY_CHECK_MS);

/// The limit on open sockets for each IP address. Enough for a school class behind one NAT router.
const SOCKETS_PER_ADDRESS: usize = 256;

/// Saves durably which cluster owns a name; `None` releases the name.
pub(crate) type Save = Box<dyn FnMut(&str, Option<ClusterId>) -> Result<()> + Send>;

pub(crate) type RelayLink = Link<Event>;

#[derive(Clone)]
pub(crate) struct RelayHandle(Links<Event>);

/// An event in the inbox of the relay's task.
pub(crate) enum Event {
    Up {
        link: u64,
        policy: AccessPolicy,
        queue: Queue,
    },
    Link(LinkEvent),
    /// The result of saving a binding.
    Saver(Input),
}

impl From<LinkEvent> for Event {
    fn from(event: LinkEvent) -> Self {
        Self::Link(event)
    }
}

impl RelayHandle {
    /// Starts the relay's task. Without `save`, the owners of names are lost when the process ends.
    pub(crate) fn start(config: Config, save: Option<Save>) -> Self {
        let (inbox, events) = mpsc::channel(INBOX_EVENTS);
        let task = RelayTask {
            relay: Relay::new(config),
            queues: BTreeMap::new(),
            saver: save.map(|save| start_saver(save, inbox.downgrade())),
        };
        tokio::spawn(task.run(events));
        Self(Links::new(inbox, FULL_BYTES))
    }

    pub(crate) async fn open(&self, policy: AccessPolicy) -> Result<RelayLink, Ended> {
        self.0.open(|link, queue| Event::Up { link, policy, queue }).await
    }
}

/// The state of the HTTP route that accepts sockets for the relay.
#[derive(Clone)]
pub(crate) struct RelayRoute {
    pub(crate) relay: RelayHandle,
    /// Returns the access policy for a new socket.
    pub(crate) policy: Arc<dyn Fn() -> AccessPolicy + Send + Sync>,
    pub(crate) stop: Stop,
    pub(crate) sockets: Sockets,
}

/// Counts the sockets of each IP address. Loopback is exempt from the limit. That includes all
/// clients behind a local proxy that omits `X-Forwarded-For`.
#[derive(Clone, Default)]
pub(crate) struct Sockets {
    addresses: Arc<Mutex<BTreeMap<IpAddr, AddressUsage>>>,
    /// Whether the bytes from each address are limited as well.
    is_public: bool,
}

struct AddressUsage {
    sockets: usize,
    limit: Arc<RateLimit>,
}

/// A counted socket. Dropping it reduces the count.
struct SocketPermit {
    all: Sockets,
    from: IpAddr,
    limit: Option<Arc<RateLimit>>,
}

impl Sockets {
    /// Sockets of a public hub, which limits the bytes from each address, too.
    pub(crate) fn for_public_hub() -> Self {
        Self { is_public: true, ..Self::default() }
    }

    /// Counts a new socket from this address; `None` if the address has too many.
    fn acquire(&self, from: IpAddr) -> Option<SocketPermit> {
        let mut addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        // An address is kept until it may send a full burst again, so that reconnecting does not
        // reset its limit.
        addresses.retain(|_, address| address.sockets > 0 || !address.limit.is_idle());
        let new = || AddressUsage { sockets: 0, limit: Arc::new(RateLimit::new()) };
        let address = addresses.entry(from).or_insert_with(new);
        if address.sockets >= SOCKETS_PER_ADDRESS && !from.is_loopback() {
            return None;
        }
        address.sockets += 1;
        let is_limited = self.is_public && !from.is_loopback();
        let limit = is_limited.then(|| address.limit.clone());
        Some(SocketPermit { all: self.clone(), from, limit })
    }
}

impl Drop for SocketPermit {
    fn drop(&mut self) {
        let mut addresses = self.all.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(address) = addresses.get_mut(&self.from) {
            address.sockets -= 1;
        }
    }
}

/// The address of the client. Behind a proxy on this machine it is the last one in
/// `X-Forwarded-For`, which the proxy itself has added.
fn client_ip(from: IpAddr, headers: &HeaderMap) -> IpAddr {
    let forwarded = headers.get_all("x-forwarded-for").iter().next_back();
    let forwarded = forwarded.and_then(|names| names.to_str().ok()?.rsplit(',').next());
    let forwarded_ip = forwarded.and_then(|name| name.trim().parse().ok());
    forwarded_ip.filter(|_| from.is_loopback()).unwrap_or(from)
}

/// Accepts a socket and connects it to the relay.
pub(crate) async fn accept_socket(
    State(route): State<RelayRoute>,
    Extension(RemoteAddr(from)): Extension<RemoteAddr>,
    request: Request,
) -> Response {
    let RelayRoute { relay, policy, stop, sockets } = route;
    let from = client_ip(from.ip(), request.headers());
    let Some(permit) = sockets.acquire(from) else {
        let text = format!("{from} has {SOCKETS_PER_ADDRESS} open sockets already\n");
        return (StatusCode::TOO_MANY_REQUESTS, text).into_response();
    };
    let policy = match (policy(), request.uri().query().and_then(page_secret)) {
        (AccessPolicy::All, Some(page)) => AccessPolicy::Page(page),
        (policy, _) => policy,
    };
    let query = request.uri().query().unwrap_or_default();
    let [keepalive, bundles, rests] = ["keepalive", "bundles", "rests"]
        .map(|name| query.split('&').any(|parameter| parameter == name));
    upgrade(request, async move |socket| {
        // This fails only if the process is stopping.
        if let Ok(link) = relay.open(policy).await {
            let limit = permit.limit.as_deref();
            let options = socket::Options { limit, keepalive: keepalive || rests, bundles, rests };
            let ended = socket::serve(socket, link, options, stop).await;
            tracing::info!("a socket at the relay has ended: {ended:?}");
        }
        drop(permit);
    })
}

/// The secret that all connections of a page share, from `page=HEX` in the query.
fn page_secret(query: &str) -> Option<u128> {
    let secret = query.split('&').find_map(|pair| pair.strip_prefix("page="))?;
    u128::from_str_radix(secret, 16).ok()
}

struct Binding {
    name: String,
    cluster: Option<ClusterId>,
}

/// Starts a thread that saves bindings, because syncing them takes long.
fn start_saver(mut save: Save, inbox: mpsc::WeakSender<Event>) -> mpsc::UnboundedSender<Binding> {
    let (saver, mut bindings) = mpsc::unbounded_channel::<Binding>();
    std::thread::spawn(move || {
        while let Some(Binding { name, cluster }) = bindings.blocking_recv() {
            let result = match save(&name, cluster) {
                Ok(()) => Input::Saved { name },
                Err(error) => {
                    tracing::error!("{error:#}");
                    Input::NotSaved { name, reason: format!("{error:#}") }
                }
            };
            let Some(inbox) = inbox.upgrade() else { break };
            if inbox.blocking_send(Event::Saver(result)).is_err() {
                break;
            }
        }
    });
    saver
}

/// The interval of [`Input::CheckSessions`]: ten heartbeats, with the default timing.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(1);

struct RelayTask {
    relay: Relay,
    queues: BTreeMap<u64, Queue>,
    saver: Option<mpsc::UnboundedSender<Binding>>,
}

impl RelayTask {
    async fn run(mut self, mut events: mpsc::Receiver<Event>) {
        let (mut check, mut resume) = (interval(CHECK_INTERVAL), ResumeDetector::new());
        // Do not catch up on ticks missed during a suspend: members need a full interval to answer.
        check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut session_check = interval(SESSION_CHECK_INTERVAL);
        session_check.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let event = tokio::select! {
                event = events.recv() => event,
                _ = check.tick() => {
                    self.handle(Input::CheckLiveness);
                    continue;
                }
                _ = session_check.tick() => {
                    self.handle(Input::CheckSessions);
                    continue;
                }
            };
            let Some(event) = event else { return };
            if resume.has_resumed() {
                self.handle(Input::Resumed);
            }
            match event {
                Event::Up { link, policy, queue } => {
                    self.queues.insert(link, queue);
                    self.handle(Input::Opened { conn: link, policy });
                }
                Event::Link(LinkEvent::Frame { link, bytes }) => {
                    self.handle(Input::Frame { conn: link, bytes });
                }
                Event::Link(LinkEvent::Writable { link }) => {
                    if self.queues.get(&link).is_some_and(Queue::is_writable) {
                        self.handle(Input::Writable { conn: link });
                    }
                }
                Event::Link(LinkEvent::Down { link }) => {
                    self.queues.remove(&link);
                    self.handle(Input::Closed { conn: link });
                }
                Event::Link(LinkEvent::Pong { .. }) => {}
                Event::Saver(result) => self.handle(result),
            }
        }
    }

    fn handle(&mut self, input: Input) {
        let mut inputs = vec![input];
        // Sending a frame may show that a link is full or slow. The relay gets that as another
        // input, after the current one.
        while let Some(input) = inputs.pop() {
            self.relay.handle(input);
            while let Some(output) = self.relay.poll() {
                inputs.extend(self.handle_output(output));
            }
        }
    }

    /// Handles an output of the relay. Returns a follow-up input if a link is full or slow, or if a
    /// binding needs no saving.
    fn handle_output(&mut self, output: Output) -> Option<Input> {
        match output {
            Output::Send { conn, frame } => match self.queues.get(&conn)?.send(frame) {
                Fill::Unchanged => None,
                Fill::Full => Some(Input::Full { conn }),
                Fill::Slow => Some(Input::Slow { conn }),
            },
            Output::Close { conn, code, reason } => {
                tracing::info!(conn, ?code, reason, "link closed");
                if let Some(queue) = self.queues.remove(&conn) {
                    queue.close(code, reason);
                }
                None
            }
            Output::SaveBinding { name, cluster } => {
                let Some(saver) = &self.saver else { return Some(Input::Saved { name }) };
                // This cannot fail, because the saver ends only with this task.
                let _ = saver.send(Binding { name, cluster });
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_are_limited_for_each_address_but_not_for_this_machine() {
        let (sockets, remote) = (Sockets::default(), IpAddr::from([192, 0, 2, 1]));
        let mut acquired: Vec<_> =
            (0..SOCKETS_PER_ADDRESS).map(|_| sockets.acquire(remote)).collect();
        assert!(acquired.iter().all(Option::is_some) && sockets.acquire(remote).is_none());
        assert!(sockets.acquire(IpAddr::from([192, 0, 2, 2])).is_some(), "another address");
        acquired.pop();
        assert!(sockets.acquire(remote).is_some(), "a socket was closed");
        let local = IpAddr::from([127, 0, 0, 1]);
        let all: Vec<_> = (0..=SOCKETS_PER_ADDRESS).map(|_| sockets.acquire(local)).collect();
        assert!(all.iter().all(Option::is_some));
    }

    #[test]
    fn a_proxy_on_this_machine_reports_the_clients_address() {
        let [local, remote, other] =
            [[127, 0, 0, 1], [192, 0, 2, 1], [192, 0, 2, 2]].map(IpAddr::from);
        let headers = |names: &'static str| {
            HeaderMap::from_iter([("x-forwarded-for".parse().unwrap(), names.parse().unwrap())])
        };
        assert_eq!(
            client_ip(local, &headers("192.0.2.2, 192.0.2.1")),
            remote,
            "the last address is the one from the proxy"
        );
        assert_eq!(
            client_ip(other, &headers("192.0.2.1")),
            other,
            "any client can forge this header"
        );
        assert_eq!(client_ip(local, &headers("nobody")), local);
        assert_eq!(client_ip(local, &HeaderMap::new()), local);
    }
}
