//! Calls members through etcd's JSON gateway, for platforms without gRPC such as Cloudflare
//! Workers.
//!
//! ```text
//!  request ─► protobuf ─► JSON ─► POST /v3/… ─► JSON ─► protobuf ─► response
//! ```

use std::time::Duration;

use api::Message;
use axum::body::{Body, to_bytes};
use ctl::Method;
use gateway::{Call, Values};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{Request, Response, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tonic::{Code, Status};

use super::address::{Address, connect};
use super::http1;

/// The timeout for detecting a server's protocol.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The client's HTTP/2 preface, followed by an empty SETTINGS frame. An HTTP/2 server replies with
/// its own SETTINGS frame.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const SETTINGS_FRAME: u8 = 4;
/// tonic's error message for a response that did not come from a gRPC server.
const NO_GRPC: &str = "grpc-status header missing";

/// A client for the JSON gateway of one member.
#[derive(Clone)]
pub(super) struct Gateway {
    address: Address,
    token: Option<String>,
}

#[derive(Deserialize)]
struct ErrorBody {
    code: i32,
    message: String,
}

/// A line of a streaming call's answer.
#[derive(Deserialize)]
struct Line {
    result: Option<Value>,
    error: Option<ErrorBody>,
}

impl Gateway {
    /// Returns a client if the server supports JSON but not gRPC, given the `status` of a failed
    /// gRPC call. Such a server cannot have executed that call, so it is safe to repeat.
    pub(super) async fn find(address: &Address, status: &Status) -> Option<Self> {
        let has_grpc = match status.message().starts_with(NO_GRPC) {
            true => !matches!(status.code(), Code::Unimplemented | Code::Unknown),
            false => std::error::Error::source(status).is_none() || speaks_http2(address).await,
        };
        if has_grpc {
            return None;
        }
        let version = http1::send(address.clone(), Request::get("/version"), "");
        let answer = tokio::time::timeout(PROBE_TIMEOUT, version).await.ok()?.ok()?;
        let is_etcd = answer.status() == StatusCode::OK && is_json(&answer);
        is_etcd.then(|| Self { address: address.clone(), token: None })
    }

    pub(super) fn with_token(self, token: Option<&str>) -> Self {
        Self { token: token.map(str::to_owned), ..self }
    }

    pub(super) async fn call<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<M::Response, Status> {
        let (call, answer) = self.send::<M>(request).await?;
        let body = to_bytes(answer.into_body(), usize::MAX).await;
        let body = body.map_err(|error| Status::unavailable(error.to_string()))?;
        match call.is_server_streaming {
            true => decode_line::<M>(call, &body),
            false => decode_message::<M>(call, &body),
        }
    }

    /// Emulates a bidirectional stream. The gateway accepts one request at a time, so each request
    /// gets its own HTTP call. The client chooses the watch ids, so they do not collide.
    pub(super) async fn stream<M: Method>(
        &self,
        mut requests: mpsc::UnboundedReceiver<M::Request>,
        answer_sender: &mpsc::Sender<Result<M::Response, api::Error>>,
    ) -> Result<(), Status> {
        let mut streams = JoinSet::new();
        loop {
            tokio::select! {
                Some(request) = requests.recv() => {
                    let (gateway, sender) = (self.clone(), answer_sender.clone());
                    streams.spawn(async move { gateway.forward::<M>(&request, &sender).await });
                }
                Some(result) = streams.join_next() => {
                    result.map_err(|error| Status::internal(error.to_string()))??;
                }
                else => return Ok(()),
            }
        }
    }

    /// Sends one request of a stream, and forwards its responses.
    async fn forward<M: Method>(
        &self,
        request: &M::Request,
        answer_sender: &mpsc::Sender<Result<M::Response, api::Error>>,
    ) -> Result<(), Status> {
        let (call, answer) = self.send::<M>(request).await?;
        let (mut chunks, mut values) = (answer.into_body().into_data_stream(), Values::default());
        while let Some(chunk) = chunks.next().await {
            values.add(&chunk.map_err(|error| Status::unavailable(error.to_string()))?);
            while let Some(value) = values.next_value() {
                if answer_sender.send(Ok(decode_line::<M>(call, &value)?)).await.is_err() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Sends a request. An HTTP error is converted to a gRPC status.
    async fn send<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<(&'static Call, Response<Body>), Status> {
        let call = gateway::calls().find(|call| call.method == M::PATH);
        let call = call.ok_or_else(|| {
            Status::unimplemented("this call is not supported by the JSON gateway")
        })?;
        let json = call.request.json(&request.encode_to_vec());
        let json = json.ok_or_else(|| Status::internal("cannot encode the request as JSON"))?;
        let mut head = Request::post(call.path).header(CONTENT_TYPE, "application/json");
        if let Some(token) = &self.token {
            head = head.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let answer = http1::send(self.address.clone(), head, json).await;
        let answer = answer.map_err(Status::unavailable)?;
        if answer.status().is_success() {
            return Ok((call, answer));
        }
        let status = answer.status();
        let body = to_bytes(answer.into_body(), gateway::VALUE_BYTES).await.unwrap_or_default();
        Err(match serde_json::from_slice::<ErrorBody>(&body) {
            Ok(error) => error.into(),
            Err(_) => Status::unavailable(format!("the server answers with {status}")),
        })
    }
}

impl From<ErrorBody> for Status {
    fn from(error: ErrorBody) -> Self {
        Self::new(Code::from_i32(error.code), error.message)
    }
}

fn is_json(answer: &Response<Body>) -> bool {
    let kind = answer.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    kind.is_some_and(|kind| kind.starts_with("application/json"))
}

/// Whether a server supports HTTP/2, which gRPC needs. Also true if the server is unreachable, so
/// that an outage does not cause a fallback to JSON.
async fn speaks_http2(address: &Address) -> bool {
    let probe = async {
        let mut stream = connect(address.clone()).await?.into_inner();
        stream.write_all(HTTP2_PREFACE).await?;
        let mut head = [0; 4];
        stream.read_exact(&mut head).await?;
        Ok::<_, std::io::Error>(head)
    };
    match tokio::time::timeout(PROBE_TIMEOUT, probe).await {
        Ok(Ok([.., kind])) => kind == SETTINGS_FRAME,
        Ok(Err(error)) => error.kind() != std::io::ErrorKind::UnexpectedEof,
        Err(_) => true,
    }
}

fn decode_message<M: Method>(call: &Call, json: &[u8]) -> Result<M::Response, Status> {
    let decode_error = |why: String| Status::internal(format!("cannot read the answer: {why}"));
    let bytes = call.response.protobuf(json).map_err(|error| decode_error(error.0))?;
    M::Response::decode(&*bytes).map_err(|error| decode_error(error.to_string()))
}

/// Decodes one line of a streaming response.
fn decode_line<M: Method>(call: &Call, json: &[u8]) -> Result<M::Response, Status> {
    match serde_json::from_slice(json) {
        Ok(Line { error: Some(error), .. }) => Err(error.into()),
        Ok(Line { result: Some(result), .. }) => {
            decode_message::<M>(call, result.to_string().as_bytes())
        }
        _ => decode_message::<M>(call, json),
    }
}

#[cfg(test)]
mod tests {
    use ctl::methods::Watch;
    use tonic::Code;

    use super::decode_line;

    #[test]
    fn a_line_of_a_stream_has_a_result_or_an_error() {
        let call = gateway::call("/v3/watch").expect("the gateway has watches");
        let decode = |line: &str| decode_line::<Watch>(call, line.as_bytes());
        let result = r#"{"header":{"cluster_id":18446744073709551615},"watch_id":"7"}"#;
        for line in [result, &format!(r#"{{"result":{result}}}"#)] {
            let response = decode(line).expect("a response");
            assert_eq!((response.header.cluster_id, response.watch_id), (u64::MAX, 7));
        }
        let error = decode(r#"{"error":{"code":14,"message":"no leader"}}"#).expect_err("an error");
        assert_eq!((error.code(), error.message()), (Code::Unavailable, "no leader"));
    }
}
