//! Calls the followed cluster through etcd's JSON gateway. This file converts the messages, and
//! `upstream.js` sends them.

use std::vec;

use api::maintenance::SnapshotResponse;
use api::session::{Request, Response};
use api::watch::{WatchCreateRequest, WatchRequest, WatchResponse};
use api::{Bytes, Code, Error, Message, Result};
use async_trait::async_trait;
use gateway::Call;
use js_sys::Promise;
use send_wrapper::SendWrapper;
use sidecar::follow::Answers;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::JsFuture;

use crate::storage::strings;

// `upstream.js` describes these classes.
#[wasm_bindgen]
extern "C" {
    pub(crate) type Upstream;

    #[wasm_bindgen(method, getter)]
    pub(crate) fn urls(this: &Upstream) -> Vec<String>;

    #[wasm_bindgen(method)]
    fn open(this: &Upstream, path: &str, json: &str, token: &str) -> Exchange;

    type Exchange;

    #[wasm_bindgen(method)]
    fn take(this: &Exchange) -> Promise;

    #[wasm_bindgen(method)]
    fn close(this: &Exchange);

    type Failure;

    #[wasm_bindgen(method, getter)]
    fn code(this: &Failure) -> u32;

    #[wasm_bindgen(method, getter)]
    fn message(this: &Failure) -> String;
}

pub(crate) struct JsUpstream(pub(crate) SendWrapper<Upstream>);

impl JsUpstream {
    /// Sends a request to the gRPC method `name`; `None` if the gateway has no such method.
    fn open(&self, name: &str, message: &[u8], token: &str) -> Option<Stream> {
        let call = gateway::calls().find(|call| {
            call.method
                .rsplit_once('/')
                .is_some_and(|(_, method)| method.eq_ignore_ascii_case(name))
        })?;
        let exchange =
            SendWrapper::new(self.0.open(call.path, &call.request.json(message)?, token));
        Some(Stream { call, exchange, buffered: <_>::default(), pending_take: None })
    }
}

#[async_trait]
impl sidecar::follow::Upstream for JsUpstream {
    async fn call(&self, request: Request, token: &str) -> Result<Response> {
        let (name, message) = request.to_named();
        let Some(mut stream) = self.open(name, &message, token) else {
            return Err(Error::Unimplemented("kvorum: send this to the followed cluster".into()));
        };
        let answer = stream.next_message().await?.and_then(|bytes| Response::named(name, bytes));
        // Reading to the end lets the next call use the same connection.
        let _ = stream.next_message().await;
        answer.ok_or_else(|| unreadable("it is empty"))
    }

    fn watch(&self, create: WatchCreateRequest, token: &str) -> Box<dyn Answers<WatchResponse>> {
        let request = WatchRequest::from(create).encode_to_vec();
        Box::new(self.open("Watch", &request, token).expect("the gateway has this call"))
    }

    fn snapshot(&self, token: &str) -> Box<dyn Answers<SnapshotResponse>> {
        Box::new(self.open("Snapshot", &[], token).expect("the gateway has this call"))
    }
}

/// The answers to one request.
struct Stream {
    call: &'static Call,
    exchange: SendWrapper<Exchange>,
    /// Answers in JSON that were not returned yet.
    buffered: vec::IntoIter<String>,
    /// The pending `Exchange::take`. It is stored so that a cancelled read loses no answers.
    pending_take: Option<SendWrapper<JsFuture>>,
}

impl Stream {
    /// The next answer in protobuf; `None` at the end.
    async fn next_message(&mut self) -> Result<Option<Bytes>> {
        if self.buffered.len() == 0 {
            let take = || SendWrapper::new(JsFuture::from(Exchange::take(&self.exchange)));
            let answers = self.pending_take.get_or_insert_with(take).await;
            self.pending_take = None;
            let answers = answers.map_err(|failure| {
                let failure: Failure = failure.unchecked_into();
                Error::of(Code::of(failure.code()), failure.message())
            })?;
            self.buffered = strings(&answers).into_iter();
        }
        let Some(json) = self.buffered.next() else { return Ok(None) };
        let message = self.call.response.protobuf(json.as_bytes());
        Ok(Some(message.map_err(|reason| unreadable(&reason.0))?.into()))
    }
}

#[async_trait]
impl<T: Message + Default> Answers<T> for Stream {
    async fn next(&mut self) -> Option<Result<T>> {
        let message = self.next_message().await.transpose()?;
        Some(
            message.and_then(|bytes| {
                T::decode(bytes).map_err(|reason| unreadable(&reason.to_string()))
            }),
        )
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.exchange.close();
    }
}

fn unreadable(reason: &str) -> Error {
    Error::Unavailable(format!(
        "kvorum: the answer of the followed cluster cannot be read: {reason}"
    ))
}
