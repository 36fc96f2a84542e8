//! A client for one side of the comparison, etcd or Kvorum. It sends the steps (requests) of a test
//! program, and normalizes the answers.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf, BufMut, Bytes};
use http::uri::PathAndQuery;
use prost::Message;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Status};

use crate::common::WAIT;
use crate::common::wait::{in_time, timed_out};
use crate::program::{RANGE_STREAM, Step, visit};

const WATCH: &str = "/v3/watch";
/// How often to repeat a progress request, because etcd drops it while a watch is catching up.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(20);
/// The key that is put to advance the revision.
const FILLER_KEY: &str = "~";

/// The connection to a server, and the watch stream of the current program.
pub(crate) struct Side {
    channel: Channel,
    stream: Option<Watches>,
}

struct Watches {
    requests: mpsc::UnboundedSender<Vec<u8>>,
    answers: mpsc::UnboundedReceiver<Result<Bytes, Status>>,
    /// The events of each watch since the last comparison.
    events: BTreeMap<String, Vec<Value>>,
    /// The ids of the watches that have not been canceled.
    live: Vec<String>,
    /// The highest start revision of any watch.
    max_start_revision: i64,
}

impl Side {
    pub(crate) fn new(address: &str) -> Self {
        let url = format!("http://{address}");
        let channel = Channel::from_shared(url).expect("a URL").connect_lazy();
        Self { channel, stream: None }
    }

    /// Ends the watches of the last program.
    pub(crate) fn close_watches(&mut self) {
        self.stream = None;
    }

    pub(crate) fn has_watches(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| !stream.live.is_empty())
    }

    /// Sends a step, and returns the normalized answer.
    pub(crate) async fn send_step(&mut self, step: &Step, base_revision: i64) -> Value {
        let (path, is_stream) = match step.path.as_str() {
            RANGE_STREAM => ("/v3/kv/range", true),
            path => (path, false),
        };
        let Some(call) = gateway::call(path) else { return json!("there is no such path") };
        let request = match call.request.protobuf(step.json(base_revision).as_bytes()) {
            Ok(request) => request,
            Err(error) => return json!(error.0),
        };
        if path == WATCH {
            return self.watch(&step.message, base_revision, request).await;
        }
        let method = if is_stream { "/etcdserverpb.KV/RangeStream" } else { call.method };
        let answers = match in_time(method, self.call(method, request)).await {
            Ok(answers) => answers,
            Err(status) => {
                return json!({"code": status.code() as i32, "message": status.message()});
            }
        };
        let answer = if is_stream { join_parts(&answers) } else { answers.concat() };
        normalize(&call.response.json(&answer).unwrap_or_else(|| "null".into()))
    }

    /// Sends one request, and returns all messages of the response.
    async fn call(&self, method: &'static str, request: Vec<u8>) -> Result<Vec<Bytes>, Status> {
        let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let path = PathAndQuery::from_static(method);
        let answers = grpc.server_streaming(Request::new(request), path, Raw).await?;
        let (mut answers, mut all) = (answers.into_inner(), Vec::new());
        while let Some(answer) = answers.message().await? {
            all.push(answer);
        }
        Ok(all)
    }

    /// Starts or cancels a watch. Returns the answer.
    async fn watch(&mut self, message: &Value, base_revision: i64, request: Vec<u8>) -> Value {
        let stream = self.stream.get_or_insert_with(|| Watches::open(self.channel.clone()));
        let start = message["create_request"]["start_revision"].as_i64().unwrap_or_default();
        stream.max_start_revision = stream.max_start_revision.max(start + base_revision - 1);
        let canceled = message["cancel_request"]["watch_id"].as_i64().map(|id| id.to_string());
        // Do not cancel an unknown watch: the server would send no answer to wait for.
        if canceled.as_ref().is_some_and(|id| !stream.live.contains(id)) {
            return json!("no such watch");
        }
        let _ = stream.requests.send(request);
        let Some(id) = canceled else {
            return stream.receive_until(|answer| answer["created"] == true).await;
        };
        stream.live.retain(|live| *live != id);
        let is_cancellation = |answer: &Value| {
            answer["canceled"] == true && answer["watch_id"].as_str().unwrap_or("0") == id
        };
        stream.receive_until(is_cancellation).await
    }

    /// Waits until all watches have caught up. Returns their events since the last call.
    pub(crate) async fn drain_watches(&mut self) -> Value {
        let filler = Step::new("/v3/kv/put", json!({"key": FILLER_KEY}));
        let max_start_revision = self.stream.as_ref().map_or(0, |stream| stream.max_start_revision);
        let mut revision = 0;
        // Advance the store past the start revisions of all watches, because a stream reports no
        // progress while one of its watches starts in the future.
        while revision <= max_start_revision {
            let put = self.send_step(&filler, 1).await;
            revision = number(&put["header"]["revision"]).max(revision + 1);
        }
        let Some(stream) = &mut self.stream else { return json!({}) };
        let request = gateway::call(WATCH).expect("the gateway has the watch path").request;
        let progress = request.protobuf(br#"{"progress_request":{}}"#).expect("a valid request");
        let started = std::time::Instant::now();
        while started.elapsed() < WAIT {
            let _ = stream.requests.send(progress.clone());
            let is_caught_up = |answer: &Value| {
                answer["watch_id"] == "-1" && number(&answer["header"]["revision"]) >= revision
            };
            if timeout(PROGRESS_INTERVAL, stream.receive_until(is_caught_up)).await.is_ok() {
                stream.events.retain(|_, events| !events.is_empty());
                return json!(std::mem::take(&mut stream.events));
            }
        }
        timed_out("the watches do not catch up")
    }
}

impl Watches {
    fn open(channel: Channel) -> Self {
        let (requests, to_send) = mpsc::unbounded_channel();
        let (sender, answers) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            let mut grpc = Grpc::new(channel).max_decoding_message_size(usize::MAX);
            let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
            let requests = Request::new(UnboundedReceiverStream::new(to_send));
            let opened = match grpc.ready().await {
                Ok(()) => grpc.streaming(requests, path, Raw).await,
                Err(error) => Err(Status::unavailable(error.to_string())),
            };
            let mut stream = match opened {
                Ok(stream) => stream.into_inner(),
                Err(status) => return drop(sender.send(Err(status))),
            };
            while let Some(answer) = stream.message().await.transpose() {
                let is_last = answer.is_err();
                if sender.send(answer).is_err() || is_last {
                    return;
                }
            }
        });
        Self { requests, answers, events: BTreeMap::new(), live: Vec::new(), max_start_revision: 0 }
    }

    /// Records answers until `matches` accepts one, and returns that answer.
    async fn receive_until(&mut self, matches: impl Fn(&Value) -> bool) -> Value {
        loop {
            let answer = match in_time("an answer on the stream", self.answers.recv()).await {
                Some(Ok(answer)) => answer,
                Some(Err(status)) => return json!(format!("the stream ends: {status}")),
                None => return json!("no answer on the stream"),
            };
            let schema = gateway::call(WATCH).expect("the gateway has the watch path").response;
            let answer = normalize(&schema.json(&answer).unwrap_or_else(|| "null".into()));
            self.record(&answer);
            if matches(&answer) {
                return answer;
            }
        }
    }

    /// Records the events in an answer by watch, because the servers may batch them differently.
    fn record(&mut self, answer: &Value) {
        let id = answer["watch_id"].as_str().unwrap_or("0").to_owned();
        let is_canceled = answer["canceled"] == true;
        if answer["created"] == true && !is_canceled {
            self.live.push(id.clone());
        }
        let events = self.events.entry(id.clone()).or_default();
        events.extend(answer["events"].as_array().into_iter().flatten().cloned());
        if is_canceled && self.live.contains(&id) {
            events.push(json!({"ends": [answer["compact_revision"], answer["cancel_reason"]]}));
            self.live.retain(|live| *live != id);
            // The server has ended the watch. Cancel it anyway, as etcd's clients do, or the stream
            // gets no more progress notifications.
            let cancel = json!({"cancel_request": {"watch_id": id}}).to_string();
            let schema = gateway::call(WATCH).expect("the gateway has the watch path").request;
            let _ =
                self.requests.send(schema.protobuf(cancel.as_bytes()).expect("a valid request"));
        }
    }
}

fn number(value: &Value) -> i64 {
    value.as_str().and_then(|text| text.parse().ok()).unwrap_or_default()
}

/// Joins the parts of a streamed range into one encoded response.
fn join_parts(parts: &[Bytes]) -> Vec<u8> {
    let mut joined = api::kv::RangeResponse::default();
    for part in parts {
        let part = api::kv::RangeStreamResponse::decode(part.clone());
        let Ok(Some(part)) = part.map(|part| part.range_response) else { continue };
        joined.kvs.extend(part.kvs);
        (joined.header, joined.more, joined.count) = (part.header, part.more, part.count);
    }
    joined.encode_to_vec()
}

/// Removes ids and times from an answer, decodes its bytes as text, and sorts the lists that etcd
/// returns in random order.
fn normalize(json: &str) -> Value {
    let mut answer: Value = serde_json::from_str(json).unwrap_or_default();
    let is_ttl_response = answer.get("grantedTTL").is_some();
    visit(&mut answer, &mut |name, value| match name {
        "cluster_id" | "member_id" | "raft_term" => *value = Value::Null,
        "TTL" if is_ttl_response => *value = Value::Null,
        "key" | "value" => *value = text(value),
        // With `keys_only`, etcd leaves out the lease, which its documentation does not.
        "kvs" => {
            let kvs = value.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut);
            kvs.filter(|kv| !kv.contains_key("value")).for_each(|kv| drop(kv.remove("lease")));
        }
        "keys" | "leases" => {
            let values = value.as_array_mut().expect("an array");
            if name == "keys" {
                values.iter_mut().for_each(|value| *value = text(value));
            }
            values.sort_by_key(Value::to_string);
        }
        _ => {}
    });
    answer
}

fn text(base64: &Value) -> Value {
    let bytes = base64.as_str().and_then(|text| STANDARD.decode(text).ok());
    bytes.unwrap_or_default().into_iter().map(char::from).collect::<String>().into()
}

/// A codec that passes encoded messages through unchanged.
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, message: Vec<u8>, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(bytes.copy_to_bytes(bytes.remaining())))
    }
}
