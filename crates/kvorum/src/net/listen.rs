//! Listening sockets, and the connections that they accept.
//!
//! One port serves HTTP/1 for the page and WebSockets, and HTTP/2 for gRPC. Calls of the KV service
//! bypass the router, and run on the connection's own task.

use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use axum::{Extension, Router};
use futures_util::future::Either;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::net::{TcpListener, TcpStream, UnixStream, lookup_host};
use tokio::time::{sleep, timeout};
use tonic::body::Body;
use tower::{Layer, ServiceExt as _};

use super::calls::{self, Calls};
use super::meter::Metered;
use super::origin::Encrypted;
use super::stop::Stop;
use super::tls::{Stream, Tls};
use super::unix::UnixSocket;
use crate::metrics::Metrics;
use crate::net::url::ListenUrl;
use crate::services::{ClientName, Kv};

/// The timeout for the headers of a request, and for the TLS handshake.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit on concurrent calls on an HTTP/2 connection. It is high because etcd has none, and
/// etcd's clients send all calls over one connection.
pub(crate) const STREAMS_MAX: u32 = 100_000;
/// The flow control window of a call, in bytes. It exceeds the default limit on the size of a
/// request.
const STREAM_WINDOW: u32 = 2 * 1024 * 1024;
/// The flow control window of a connection for all of its calls, in bytes.
const CONNECTION_WINDOW: u32 = 8 * 1024 * 1024;
/// The interval of HTTP/2 pings, which detect clients that have disappeared.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: [u8; 1] = [22];
/// The pause after a failed accept, because the process may have too many open files.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The address of the client that has sent a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RemoteAddr(pub(crate) SocketAddr);

/// A listening socket. `plain` and `tls` are the protocols that it accepts.
pub(crate) enum Listener {
    /// A TCP port, for clear text, TLS or both.
    Tcp { socket: TcpListener, plain: bool, tls: bool },
    /// A Unix socket, for clear text or TLS.
    Unix { socket: UnixSocket, tls: bool },
}

/// The services and settings of a port.
#[derive(Clone)]
pub(crate) struct Port {
    /// The kind of port, for log messages: `client` or `peer`.
    pub(crate) kind: &'static str,
    pub(crate) tls: Option<Arc<Tls>>,
    /// The most concurrent calls on one connection.
    pub(crate) streams: u32,
    pub(crate) metrics: Option<Metrics>,
    /// etcd's KV service, if the port has it.
    pub(crate) kv: Option<Kv>,
    /// The handler of all other requests.
    pub(crate) router: Router,
}

impl Port {
    /// Handles a request. The returned future does not capture the request, so that it stays small:
    /// hyper moves it in memory.
    fn answer(
        &self,
        remote: RemoteAddr,
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<Body>, Infallible>> + Send + use<> {
        let measurement = self.metrics.as_ref().and_then(|metrics| metrics.measure(&request));
        let answer = match &self.kv {
            Some(kv) if Kv::serves(&request) => Either::Left(kv.answer(request)),
            _ => {
                let router = Extension(remote).layer(self.router.clone());
                let request = match &measurement {
                    Some(measurement) => measurement.count_request(request),
                    None => request.map(axum::body::Body::new),
                };
                Either::Right(Box::pin(async {
                    calls::move_to_own_task().await;
                    Ok(router.oneshot(request).await?.map(Body::new))
                }))
            }
        };
        async move {
            let response = answer.await?;
            Ok(match measurement {
                Some(measurement) => measurement.record_response(response),
                None => response,
            })
        }
    }
}

/// Listens at the URLs; `flag` names their flag in errors. Returns each URL with its actual port.
/// An address that is listed with both `http` and `https` accepts both clear text and TLS.
pub(crate) async fn bind(
    flag: &str,
    urls: &[ListenUrl],
) -> Result<(Vec<ListenUrl>, Vec<Listener>)> {
    let mut bound: Vec<ListenUrl> = Vec::new();
    let mut listeners: Vec<Listener> = Vec::new();
    for url in urls {
        // Bind each address only once. URLs with port 0 are never the same: each gets its own port.
        let is_same = |other: &ListenUrl| {
            (&other.host, other.port) == (&url.host, url.port) && (url.port != 0 || url.is_unix)
        };
        if bound.iter().any(is_same) {
            bound.push(url.clone());
            continue;
        }
        if url.is_unix {
            let socket = UnixSocket::bind(url.host.as_ref()).await;
            let socket =
                socket.with_context(|| format!("cannot listen on {} ({flag})", url.host))?;
            listeners.push(Listener::Unix { socket, tls: url.tls });
            bound.push(url.clone());
            continue;
        }
        let ip = resolve(flag, url).await?;
        let socket = TcpListener::bind(SocketAddr::new(ip, url.port))
            .await
            .map_err(|error| bind_error(flag, &error, url))?;
        let port = socket.local_addr()?.port();
        let accepts = |tls| url.tls == tls || urls.iter().any(|u| is_same(u) && u.tls == tls);
        let listener = |socket| Listener::Tcp { socket, plain: accepts(false), tls: accepts(true) };
        listeners.push(listener(socket));
        bound.push(ListenUrl { port, ..url.clone() });
        if ip == Ipv4Addr::LOCALHOST {
            listeners.extend(bind_v6_loopback(port).await.map(listener));
        }
    }
    Ok((bound, listeners))
}

/// Also listens on `::1`, if possible, because browsers may resolve `localhost` to it.
async fn bind_v6_loopback(port: u16) -> Option<TcpListener> {
    TcpListener::bind((Ipv6Addr::LOCALHOST, port)).await.ok()
}

async fn resolve(flag: &str, url: &ListenUrl) -> Result<IpAddr> {
    if let Some(ip) = url.ip() {
        return Ok(ip);
    }
    let found = lookup_host((url.host.as_str(), url.port))
        .await
        .with_context(|| format!("cannot find {} of {flag}", url.host))?;
    let addresses: Vec<IpAddr> = found.map(|address| address.ip()).collect();
    let v4 = addresses.iter().find(|ip| ip.is_ipv4());
    v4.or(addresses.first())
        .copied()
        .ok_or_else(|| anyhow!("{} of {flag} has no address", url.host))
}

fn bind_error(flag: &str, error: &io::Error, url: &ListenUrl) -> anyhow::Error {
    let (host, port) = (&url.host, url.port);
    match error.kind() {
        ErrorKind::AddrInUse => anyhow!(
            "port {port} on {host} is in use; stop that process or choose another port with \
             {flag} http://{host}:PORT"
        ),
        _ => anyhow!("cannot listen on {host} port {port} ({flag}): {error}"),
    }
}

/// Accepts connections until the server stops. Running calls may then finish.
pub(crate) async fn accept(listener: Listener, port: Port, mut stop: Stop) {
    let (socket, plain, tls) = match listener {
        Listener::Tcp { socket, plain, tls } => (socket, plain, tls),
        Listener::Unix { socket, tls } => {
            let port = Port { tls: port.tls.filter(|_| tls), ..port };
            // The process waits for `stop` to be dropped, so the socket's file is removed first.
            return accept_unix(socket, port, &mut stop).await;
        }
    };
    let port = Port { tls: port.tls.filter(|_| tls), ..port };
    loop {
        let accepted = tokio::select! {
            accepted = socket.accept() => accepted,
            () = stop.signaled() => return,
        };
        match accepted {
            Ok((stream, from)) => {
                tokio::spawn(serve_tcp(stream, from, plain, port.clone(), stop.clone()));
            }
            Err(error) => {
                tracing::warn!("cannot accept a connection: {error}");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn accept_unix(socket: UnixSocket, port: Port, stop: &mut Stop) {
    // Clients of a Unix socket have no IP address. They are local, so treat them as loopback.
    let from = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    loop {
        let accepted = tokio::select! {
            accepted = socket.accept() => accepted,
            () = stop.signaled() => return,
        };
        match accepted {
            Ok(stream) => {
                tokio::spawn(serve_unix(stream, from, port.clone(), stop.clone()));
            }
            Err(error) => {
                tracing::warn!("cannot accept a connection: {error}");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

/// Serves a TCP connection. Its first byte shows whether the client uses TLS.
async fn serve_tcp(stream: TcpStream, from: SocketAddr, plain: bool, port: Port, mut stop: Stop) {
    // Send small frames without delay. This fails only if the connection is closed.
    let _ = stream.set_nodelay(true);
    let Some(tls) = port.tls.clone() else { return serve(stream, from, None, port, stop).await };
    let negotiated = tokio::select! {
        result = timeout(HEADER_TIMEOUT, negotiate_tls(stream, from, plain, &tls)) => result,
        () = stop.signaled() => return,
    };
    let reason = match negotiated {
        Ok(Ok(Negotiated::Plain(stream))) => return serve(stream, from, None, port, stop).await,
        Ok(Ok(Negotiated::Tls(stream, name))) => {
            let tls = Some(name.map(|name| ClientName(name.into())));
            return serve(stream, from, tls, port, stop).await;
        }
        Ok(Err(error)) => format!("{error:#}"),
        Err(_) => "the handshake timed out".into(),
    };
    tracing::warn!(%from, error = reason, "rejected connection on {} endpoint", port.kind);
}

/// Serves a connection to a Unix socket, with TLS if its URL is `unixs://`.
async fn serve_unix(stream: UnixStream, from: SocketAddr, port: Port, stop: Stop) {
    let Some(tls) = port.tls.clone() else { return serve(stream, from, None, port, stop).await };
    match tls.accept(stream, None).await {
        Ok((stream, name)) => {
            let tls = Some(name.map(|name| ClientName(name.into())));
            serve(stream, from, tls, port, stop).await;
        }
        Err(error) => {
            let (kind, error) = (port.kind, format!("{error:#}"));
            tracing::warn!(%from, error, "rejected connection on {kind} endpoint");
        }
    }
}

enum Negotiated<S> {
    Plain(TcpStream),
    Tls(S, Option<String>),
}

async fn negotiate_tls(
    stream: TcpStream,
    from: SocketAddr,
    plain: bool,
    tls: &Tls,
) -> Result<Negotiated<impl Stream + 'static>> {
    let mut first = [0];
    if plain && stream.peek(&mut first).await? == 1 && first != TLS_HANDSHAKE {
        return Ok(Negotiated::Plain(stream));
    }
    let (stream, name) = tls.accept(stream, Some(from.ip())).await?;
    Ok(Negotiated::Tls(stream, name))
}

/// Serves a connection. `tls` is `None` in clear text. With TLS, it holds the common name from the
/// client's certificate, if there is one.
async fn serve(
    stream: impl Stream + 'static,
    from: SocketAddr,
    tls: Option<Option<ClientName>>,
    port: Port,
    mut stop: Stop,
) {
    let mut calls = Calls::default();
    let mut builder = Builder::new(calls.executor());
    builder.http1().timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(port.streams)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .keep_alive_interval(KEEP_ALIVE);
    let service = service_fn(|mut request: Request<Incoming>| {
        if let Some(name) = &tls {
            request.extensions_mut().insert(Encrypted);
            if let Some(name) = name {
                request.extensions_mut().insert(name.clone());
            }
        }
        port.answer(RemoteAddr(from), request)
    });
    let stream = Metered::new(stream, port.metrics.as_ref());
    let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let ended = tokio::select! {
        ended = calls.run(connection.as_mut()) => Some(ended),
        () = stop.signaled() => None,
    };
    let ended = match ended {
        Some(ended) => ended,
        None => {
            connection.as_mut().graceful_shutdown();
            calls.run(connection).await
        }
    };
    if let Err(error) = ended {
        tracing::debug!("connection ended: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::{ListenUrl, Listener, bind};

    /// Binds these hosts, with or without TLS, to one port. Returns whether each IPv4 listener
    /// accepts clear text and TLS.
    async fn protocols(hosts: &[(&str, bool)]) -> Vec<(bool, bool)> {
        let free = std::net::TcpListener::bind("0.0.0.0:0").unwrap().local_addr().unwrap().port();
        let url = |&(host, tls): &(&str, bool)| ListenUrl { tls, ..ListenUrl::plain(host, free) };
        let urls: Vec<_> = hosts.iter().map(url).collect();
        let (_, listeners) = bind("--listen-client-urls", &urls).await.unwrap();
        let protocols = listeners.iter().filter_map(|listener| match listener {
            Listener::Tcp { socket, plain, tls } => {
                socket.local_addr().unwrap().is_ipv4().then_some((*plain, *tls))
            }
            Listener::Unix { .. } => None,
        });
        protocols.collect()
    }

    #[tokio::test]
    async fn an_address_accepts_only_the_schemes_of_its_own_urls() {
        let (local, other) = ("127.0.0.1", "127.0.0.2");
        assert_eq!(protocols(&[(local, true), (local, true)]).await, [(false, true)]);
        assert_eq!(protocols(&[(local, false), (local, false)]).await, [(true, false)]);
        // Only Linux has more than one loopback address by default.
        if cfg!(target_os = "linux") {
            let hosts = [(other, true), (local, false), (local, true)];
            assert_eq!(protocols(&hosts).await, [(false, true), (true, true)]);
        }
    }
}
