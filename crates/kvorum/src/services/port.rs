//! Accepts connections, and serves them.
//!
//! One port serves HTTP/1 for the page and WebSockets, and HTTP/2 for gRPC. Calls of the KV service
//! bypass the router, and run on the connection's own task.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use anyhow::anyhow;
use axum::Router;
use futures_util::future::Either;
use http::{Request, Response, Version};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use hyper_util::server::conn::auto::Builder;
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};
use tonic::body::Body;
use tower::ServiceExt as _;

use super::{ClientName, Kv};
use crate::metrics::Metrics;
use crate::transport::authority::AnyAuthority;
use crate::transport::bind::Listener;
use crate::transport::cork::Cork;
use crate::transport::descriptors::Share;
use crate::transport::executor::{self, Calls};
use crate::transport::meter::Metered;
use crate::transport::origin::Encrypted;
use crate::transport::settings::{HANDSHAKE_TIMEOUT, Transport, configure_tcp};
use crate::transport::stop::Stop;
use crate::transport::tls::{Stream, Tls};
use crate::transport::{ACCEPT_BACKOFF, RemoteAddr};

/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: [u8; 1] = [22];

/// The services and settings of a port.
#[derive(Clone)]
pub(crate) struct Port {
    /// The kind of port, for log messages: `client` or `peer`.
    pub(crate) kind: &'static str,
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) transport: Transport,
    pub(crate) connections: Share,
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
        request: Request<Incoming>,
    ) -> impl Future<Output = Result<Response<Body>, Infallible>> + Send + use<> {
        let measurement = self.metrics.as_ref().and_then(|metrics| metrics.measure(&request));
        let answer = match &self.kv {
            Some(kv) if Kv::serves(&request) => Either::Left(kv.answer(request)),
            _ => {
                let router = self.router.clone();
                let request = match &measurement {
                    Some(measurement) => measurement.count_request(request),
                    None => request.map(axum::body::Body::new),
                };
                Either::Right(Box::pin(async {
                    executor::move_to_own_task().await;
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

/// An accepted connection, apart from its stream.
struct Connection {
    from: SocketAddr,
    port: Port,
    permit: OwnedSemaphorePermit,
    stop: Stop,
}

/// Accepts connections until the server stops. Running calls may then finish.
pub(crate) async fn accept(listener: Listener, port: Port, mut stop: Stop) {
    let (Listener::Tcp { tls, .. } | Listener::Unix { tls, .. }) = listener;
    let port = Port { tls: port.tls.filter(|_| tls), ..port };
    let stop_of_connections = stop.clone();
    // Without a permit the stream is dropped, which closes it.
    let admit = |from| {
        let permit = port.connections.take(port.kind)?;
        Some(Connection { from, port: port.clone(), permit, stop: stop_of_connections.clone() })
    };
    let accept_one = async || {
        match &listener {
            Listener::Tcp { socket, plain, .. } => {
                let (stream, from) = socket.accept().await?;
                // A wildcard reports its IPv4 clients with mapped IPv6 addresses.
                let from = SocketAddr::new(from.ip().to_canonical(), from.port());
                admit(from).map(|connection| tokio::spawn(connection.serve_tcp(stream, *plain)));
            }
            Listener::Unix { socket, .. } => {
                let stream = socket.accept().await?;
                // The clients of a Unix socket are local, so they count as loopback.
                let from = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
                admit(from).map(|connection| tokio::spawn(connection.handshake(stream, false)));
            }
        }
        Ok::<_, std::io::Error>(())
    };
    loop {
        tokio::select! {
            accepted = accept_one() => if let Err(error) = accepted {
                tracing::warn!("cannot accept a connection: {error}");
                sleep(ACCEPT_BACKOFF).await;
            },
            () = stop.signaled() => break,
        }
    }
    // The process waits for `stop` to be dropped, so the file of a Unix socket is removed first.
    drop(listener);
}

impl Connection {
    /// Serves a TCP connection. If the port accepts both clear text and TLS, the first byte shows
    /// which the client uses.
    async fn serve_tcp(mut self, stream: TcpStream, plain: bool) {
        configure_tcp(&stream);
        if plain && self.port.tls.is_some() {
            let mut first = [0];
            let is_strict = matches!(self.port.transport, Transport::Strict);
            tokio::select! {
                peeked = stream.peek(&mut first) => if !matches!(peeked, Ok(1)) { return },
                () = sleep(HANDSHAKE_TIMEOUT), if is_strict => return,
                () = self.stop.signaled() => return,
            }
            self.port.tls.take_if(|_| first != TLS_HANDSHAKE);
        }
        self.handshake(stream, true).await;
    }

    /// Serves a connection, after a TLS handshake if the port has TLS.
    async fn handshake(mut self, stream: impl Stream + 'static, has_ip: bool) {
        let Some(tls) = self.port.tls.clone() else { return self.serve(stream, None).await };
        let accept = tls.accept(stream, has_ip.then(|| self.from.ip()));
        let accepted = tokio::select! {
            result = timeout(HANDSHAKE_TIMEOUT, accept) => result,
            () = self.stop.signaled() => return,
        };
        match accepted.unwrap_or_else(|_| Err(anyhow!("the handshake timed out"))) {
            Ok((stream, name)) => {
                self.serve(stream, Some(name.map(|name| ClientName(name.into())))).await;
            }
            Err(error) => {
                let (from, kind, error) = (self.from, self.port.kind, format!("{error:#}"));
                tracing::warn!(%from, error, "rejected connection on {kind} endpoint");
            }
        }
    }

    /// Serves a connection. `tls` is `None` in clear text. With TLS, it holds the common name from
    /// the client's certificate, if there is one.
    async fn serve(self, stream: impl Stream + 'static, tls: Option<Option<ClientName>>) {
        let Self { from, port, permit, mut stop } = self;
        let mut calls = Calls::default();
        let mut builder = Builder::new(calls.executor());
        port.transport.configure(&mut builder);
        let cork = Cork::new(Metered::new(stream, permit, port.metrics.as_ref()));
        let service = service_fn(|mut request: Request<Incoming>| {
            if request.version() == Version::HTTP_2 {
                cork.enable();
            }
            request.extensions_mut().insert(RemoteAddr(from));
            if let Some(name) = &tls {
                request.extensions_mut().insert(Encrypted);
                if let Some(name) = name {
                    request.extensions_mut().insert(name.clone());
                }
            }
            port.answer(request)
        });
        let stream = AnyAuthority::new(cork.clone());
        let connection = builder.serve_connection_with_upgrades(TokioIo::new(stream), service);
        let mut connection = std::pin::pin!(connection);
        let ended = tokio::select! {
            ended = cork.run(calls.run(connection.as_mut())) => Some(ended),
            () = stop.signaled() => None,
        };
        let ended = match ended {
            Some(ended) => ended,
            None => {
                connection.as_mut().graceful_shutdown();
                cork.run(calls.run(connection)).await
            }
        };
        if let Err(error) = ended {
            tracing::debug!("connection ended: {error}");
        }
    }
}
