//! Calls to members by etcd's JSON gateway. Some hosts have no gRPC, such as Cloudflare's Workers.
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
use serde_json::value::RawValue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::StreamExt as _;
use tonic::{Code, Status};

use super::address::{Address, connect};
use super::http1;

/// The time limit for finding out what a member speaks.
const PROBE_MAX: Duration = Duration::from_secs(2);
/// How HTTP/2 begins: the preface of the client, and its settings, which are empty. A server that
/// speaks it answers with its own settings.
const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const SETTINGS: u8 = 4;
/// The status of a call that no gRPC server has answered.
const NO_GRPC: &str = "grpc-status header missing";

/// A member that speaks JSON.
#[derive(Clone)]
pub(super) struct Gateway {
    address: Address,
    token: Option<String>,
}

/// An error of the gateway.
#[derive(Deserialize)]
struct Problem {
    code: i32,
    message: String,
}

/// A line of a streaming call's answer.
#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow)]
    result: Option<&'a RawValue>,
    error: Option<Problem>,
}

impl Gateway {
    /// The member at this address, if it speaks JSON and no gRPC. `status` is the result of a gRPC
    /// call. Such a member cannot have carried out the call, so that may be repeated.
    pub(super) async fn find(
        address: &Address,
        token: Option<&str>,
        status: &Status,
    ) -> Option<Self> {
        let has_grpc = match status.message().starts_with(NO_GRPC) {
            true => !matches!(status.code(), Code::Unimplemented | Code::Unknown),
            false => std::error::Error::source(status).is_none() || speaks_http2(address).await,
        };
        if has_grpc {
            return None;
        }
        let version = http1::send(address.clone(), Request::get("/version"), "");
        let answer = tokio::time::timeout(PROBE_MAX, version).await.ok()?.ok()?;
        let is_etcd = answer.status() == StatusCode::OK && is_json(&answer);
        is_etcd.then(|| Self { address: address.clone(), token: token.map(str::to_owned) })
    }

    /// Makes one call.
    pub(super) async fn call<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<M::Response, Status> {
        let (call, answer) = self.send::<M>(request).await?;
        let body = to_bytes(answer.into_body(), usize::MAX).await;
        let body = body.map_err(|error| Status::unavailable(error.to_string()))?;
        match call.is_server_streaming {
            true => line::<M>(call, &body),
            false => message::<M>(call, &body),
        }
    }

    /// Passes on all answers of a stream. The gateway takes only one request at a time, so each has
    /// a stream of its own. The client chooses the ids of watches, and so they stay apart.
    pub(super) async fn stream<M: Method>(
        &self,
        mut requests: mpsc::UnboundedReceiver<M::Request>,
        answered: &mpsc::Sender<Result<M::Response, api::Error>>,
    ) -> Result<(), Status> {
        let mut streams = JoinSet::new();
        loop {
            tokio::select! {
                Some(request) = requests.recv() => {
                    let (gateway, answered) = (self.clone(), answered.clone());
                    streams.spawn(async move { gateway.answers::<M>(&request, &answered).await });
                }
                Some(ended) = streams.join_next() => {
                    ended.map_err(|error| Status::internal(error.to_string()))??;
                }
                else => return Ok(()),
            }
        }
    }

    /// Passes on the answers to one request.
    async fn answers<M: Method>(
        &self,
        request: &M::Request,
        answered: &mpsc::Sender<Result<M::Response, api::Error>>,
    ) -> Result<(), Status> {
        let (call, answer) = self.send::<M>(request).await?;
        let (mut pieces, mut values) = (answer.into_body().into_data_stream(), Values::default());
        while let Some(piece) = pieces.next().await {
            values.add(&piece.map_err(|error| Status::unavailable(error.to_string()))?);
            while let Some(value) = values.next_whole() {
                if answered.send(Ok(line::<M>(call, &value)?)).await.is_err() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Sends a request, and returns the answer if that is not an error.
    async fn send<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<(&'static Call, Response<Body>), Status> {
        let call = gateway::calls().find(|call| call.method == M::PATH);
        let call = call.ok_or_else(|| Status::unimplemented("this call has no form in JSON"))?;
        let json = call.request.json(&request.encode_to_vec());
        let json = json.ok_or_else(|| Status::internal("the request has no form in JSON"))?;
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
        Err(match serde_json::from_slice::<Problem>(&body) {
            Ok(problem) => problem.into(),
            Err(_) => Status::unavailable(format!("the server answers with {status}")),
        })
    }
}

impl From<Problem> for Status {
    fn from(problem: Problem) -> Self {
        Self::new(Code::from_i32(problem.code), problem.message)
    }
}

fn is_json(answer: &Response<Body>) -> bool {
    let kind = answer.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    kind.is_some_and(|kind| kind.starts_with("application/json"))
}

/// Whether a server speaks HTTP/2, on which gRPC rests. One that cannot be reached counts as such.
async fn speaks_http2(address: &Address) -> bool {
    let probe = async {
        let mut stream = connect(address.clone()).await?.into_inner();
        stream.write_all(HTTP2).await?;
        let mut head = [0; 4];
        stream.read_exact(&mut head).await?;
        Ok::<_, std::io::Error>(head)
    };
    match tokio::time::timeout(PROBE_MAX, probe).await {
        Ok(Ok([.., kind])) => kind == SETTINGS,
        Ok(Err(error)) => error.kind() != std::io::ErrorKind::UnexpectedEof,
        Err(_) => true,
    }
}

/// Reads an answer.
fn message<M: Method>(call: &Call, json: &[u8]) -> Result<M::Response, Status> {
    let unreadable = |why: String| Status::internal(format!("cannot read the answer: {why}"));
    let bytes = call.response.protobuf(json).map_err(|error| unreadable(error.0))?;
    M::Response::decode(&*bytes).map_err(|error| unreadable(error.to_string()))
}

/// Reads a line of a streaming call's answer.
fn line<M: Method>(call: &Call, json: &[u8]) -> Result<M::Response, Status> {
    match serde_json::from_slice(json) {
        Ok(Line { error: Some(problem), .. }) => Err(problem.into()),
        Ok(Line { result: Some(result), .. }) => message::<M>(call, result.get().as_bytes()),
        _ => message::<M>(call, json),
    }
}
