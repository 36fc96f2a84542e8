//! Requests over HTTP/1 to a member, each on a connection of its own.

use std::sync::Arc;

use axum::body::Body;
use http::header::HOST;
use http::request::Builder;
use hyper::client::conn::http1::handshake;
use hyper::rt::{Read, Write};
use hyper::{Request, Response};

use super::address::{Address, connect};

/// Sends a request. Returns once the response headers have arrived.
pub(crate) async fn send(
    mut address: Address,
    request: Builder,
    body: impl Into<Body>,
) -> Result<Response<Body>, String> {
    let (Address::Tcp { tls, .. } | Address::Unix { tls, .. }) = &mut address;
    if let Some((_, config)) = tls {
        Arc::make_mut(config).alpn_protocols = vec![b"http/1.1".into()];
    }
    let host = address.url().trim_start_matches("http://").to_owned();
    let request =
        request.header(HOST, host).body(body.into()).map_err(|error| error.to_string())?;
    let stream = connect(address).await.map_err(|error| error.to_string())?;
    send_over(stream, request).await
}

/// Like [`send`], over a connection that is open.
pub(crate) async fn send_over(
    stream: impl Read + Write + Unpin + Send + 'static,
    request: Request<Body>,
) -> Result<Response<Body>, String> {
    let (mut sender, connection) = handshake(stream).await.map_err(|error| error.to_string())?;
    // Drive the connection. Its error can be ignored, because reading the answer then fails too.
    tokio::spawn(async { drop(connection.await) });
    let response = sender.send_request(request).await.map_err(|error| error.to_string())?;
    Ok(response.map(Body::new))
}
