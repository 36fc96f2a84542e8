//! Upgrades HTTP requests to WebSockets.

use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use hyper::upgrade::{self, Upgraded};
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::meter::Metered;
use super::socket;

/// A WebSocket that was opened by an HTTP request.
pub(crate) type Accepted = WebSocketStream<Metered<TokioIo<Upgraded>>>;

/// Answers a request for a WebSocket. `serve` gets the socket once the answer has been sent.
pub(crate) fn upgrade<F>(
    mut request: Request,
    serve: impl FnOnce(Accepted) -> F + Send + 'static,
) -> Response
where
    F: Future<Output = ()> + Send + 'static,
{
    let response = match create_response_with_body(&request, Body::empty) {
        Ok(response) => response,
        Err(error) => {
            let text = format!("this path accepts only WebSockets: {error}\n");
            return (StatusCode::BAD_REQUEST, text).into_response();
        }
    };
    let upgraded = upgrade::on(&mut request);
    tokio::spawn(async move {
        // This fails if the client has disconnected before the answer.
        if let Ok(upgraded) = upgraded.await {
            let (stream, config) =
                (Metered::socket(TokioIo::new(upgraded)), Some(socket::config()));
            serve(WebSocketStream::from_raw_socket(stream, Role::Server, config).await).await;
        }
    });
    response
}
