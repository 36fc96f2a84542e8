//! Tests every limit of the client at its boundary. `scripts/calls.txt` tests the message size.

use api::error::Error;
use api::kv::{KeyValue, PutRequest, RangeRequest};
use api::limits::ANSWER_BYTES;
use api::session::{Answer, ClientMessage, End, Request, ServerMessage};
use api::watch::{
    Event, EventType, WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use api::{Bytes, Message};
use client::{
    CALL_BYTES, CALLS, Client, HELD_BYTES, Input, MESSAGE_BYTES, Output, STREAMS, Timeouts, WATCHES,
};

fn drain(client: &mut Client) -> Vec<Output> {
    std::iter::from_fn(|| client.poll()).collect()
}

fn connected_client() -> Client {
    let mut client = Client::new();
    client.handle(0, Input::Up);
    client
}

#[test]
fn calls() {
    let mut client = connected_client();
    let get = Request::Range(RangeRequest::default());
    let timeouts = Timeouts { total: 10, connect: 0 };
    let first = client.call(0, &get, timeouts);
    for _ in 1..CALLS {
        client.call(0, &get, timeouts);
    }
    assert!(drain(&mut client).iter().all(|out| matches!(out, Output::Send { .. })));
    let call = client.call(0, &get, timeouts);
    assert_eq!(drain(&mut client), [Output::Answer { call, result: Err(Error::TooManyRequests) }]);
    client.abandon(first);
    client.call(0, &get, timeouts);
    assert!(matches!(drain(&mut client)[..], [Output::Send { .. }]));
    client.handle(10, Input::Wake);
    assert_eq!(drain(&mut client).len(), CALLS);
    assert_eq!(client.wake_at(), None);
}

#[test]
fn bytes_of_calls() {
    let mut client = connected_client();
    let value = Bytes::from(vec![0; MESSAGE_BYTES - 64]);
    let put = Request::Put(PutRequest { key: "k".into(), value, ..PutRequest::default() });
    let timeouts = Timeouts { total: 10, connect: 0 };
    let first = client.call(0, &put, timeouts);
    let Some(Output::Send { body, .. }) = client.poll() else { panic!("no request") };
    for _ in 0..CALL_BYTES.div_ceil(body.len()) - 1 {
        client.call(0, &put, timeouts);
    }
    assert!(drain(&mut client).iter().all(|out| matches!(out, Output::Send { .. })));
    let call = client.call(0, &put, timeouts);
    assert_eq!(drain(&mut client), [Output::Answer { call, result: Err(Error::TooManyRequests) }]);
    client.abandon(first);
    assert!(matches!(drain(&mut client)[..], [Output::Send { .. }]), "the write is withdrawn");
    client.call(0, &put, timeouts);
    assert!(matches!(drain(&mut client)[..], [Output::Send { .. }]));
}

#[test]
fn watches() {
    let mut client = connected_client();
    let first = client.watch(0, WatchCreateRequest::default());
    for _ in 1..WATCHES {
        client.watch(0, WatchCreateRequest::default());
    }
    drain(&mut client);
    let watch = client.watch(0, WatchCreateRequest::default());
    let out = drain(&mut client);
    let [Output::Watch { watch: refused, response }] = &out[..] else { panic!("{out:?}") };
    assert_eq!((*refused, response.canceled), (watch, true));
    assert_eq!(response.cancel_reason, Error::TooManyRequests.text());
    client.unwatch(first);
    client.watch(0, WatchCreateRequest::default());
    // The client cancels the first watch and creates the last.
    assert!(matches!(drain(&mut client)[..], [Output::Send { .. }, Output::Send { .. }]));
}

#[test]
fn streams() {
    let mut client = connected_client();
    let first = client.open();
    for _ in 1..STREAMS {
        client.open();
    }
    assert_eq!(drain(&mut client), []);
    let stream = client.open();
    let result = Err(Error::TooManyRequests);
    assert_eq!(drain(&mut client), [Output::Stream { stream, result }]);
    client.close(first);
    drain(&mut client);
    client.open();
    assert_eq!(drain(&mut client), []);
}

/// Starts a watch, and feeds it `bytes` bytes of a single revision in fragments of 4 MB.
fn one_revision(client: &mut Client, bytes: usize) -> Vec<Output> {
    let watch_id = client.watch(0, WatchCreateRequest::default()).0;
    receive_fragments(client, watch_id, bytes)
}

/// Like [`one_revision`], on a raw stream whose caller did not ask for fragments.
fn one_revision_of_a_stream(client: &mut Client, bytes: usize) -> Vec<Output> {
    let stream = client.open();
    client.send_on(stream, WatchRequest::Create(WatchCreateRequest::default()).into());
    receive_fragments(client, 0, bytes)
}

fn receive_fragments(client: &mut Client, watch_id: i64, bytes: usize) -> Vec<Output> {
    drain(client);
    let created = WatchResponse { watch_id, created: true, ..WatchResponse::default() };
    receive(client, created);
    let fragment_bytes = 4_000_000;
    for _ in 0..bytes / fragment_bytes {
        let value = Bytes::from(vec![0; fragment_bytes]);
        let kv = KeyValue { mod_revision: 2, value, ..KeyValue::default() };
        let events = vec![Event { kind: EventType::Put.into(), kv, prev_kv: None }];
        receive(client, WatchResponse { watch_id, events, fragment: true, ..Default::default() });
    }
    drain(client)
}

fn receive(client: &mut Client, response: WatchResponse) {
    let body = ServerMessage::Watch(response).encode_to_vec();
    client.handle(0, Input::Message { session: 1, body: &body });
}

#[test]
fn bytes_of_one_revision() {
    let out = one_revision(&mut connected_client(), HELD_BYTES);
    assert!(matches!(out[..], [Output::Watch { .. }]), "expected only the `created` response");

    let out = one_revision(&mut connected_client(), HELD_BYTES + 4_000_000);
    let [_, Output::Send { body, .. }, Output::Watch { response, .. }] = &out[..] else {
        panic!("{} outputs", out.len())
    };
    let cancel = WatchRequest::from(WatchCancelRequest { watch_id: 1 });
    assert_eq!(ClientMessage::decode(&**body), Ok(ClientMessage::Watch(cancel.into())));
    assert!(response.canceled);

    let out = one_revision_of_a_stream(&mut connected_client(), ANSWER_BYTES);
    assert!(matches!(out[..], [Output::Stream { .. }]), "expected only the `created` response");

    let out = one_revision_of_a_stream(&mut connected_client(), ANSWER_BYTES + 4_000_000);
    let [_, Output::Send { body, .. }, Output::Stream { result: Err(error), .. }] = &out[..] else {
        panic!("{} outputs", out.len())
    };
    assert_eq!(ClientMessage::decode(&**body), Ok(ClientMessage::End(End {})));
    assert!(error.text().contains("33554432 bytes of events; watch with fragments"), "{error}");
}

#[test]
fn answers_in_parts() {
    let mut client = connected_client();
    let get = Request::Range(RangeRequest::default());
    let timeouts = Timeouts { total: 10, connect: 0 };
    let call = client.call(0, &get, timeouts);
    let [Output::Send { session, .. }] = drain(&mut client)[..] else { panic!("no request") };
    let answer = ServerMessage::Response(Answer { id: call.0, result: Err(Error::NoLeader) })
        .encode_to_vec();
    let (front, back) = answer.split_at(1);
    client.handle(1, Input::Piece { session: session + 1, last: true, body: &answer });
    client.handle(1, Input::Piece { session, last: false, body: front });
    assert_eq!(drain(&mut client), []);
    client.handle(1, Input::Piece { session, last: true, body: back });
    assert_eq!(drain(&mut client), [Output::Answer { call, result: Err(Error::NoLeader) }]);

    // When the connection is lost, the partial answer is discarded and the read is sent again.
    let call = client.call(2, &get, Timeouts { total: 10, connect: 10 });
    drain(&mut client);
    client.handle(3, Input::Piece { session, last: false, body: front });
    client.handle(3, Input::Down { reason: "gone" });
    client.handle(3, Input::Up);
    let [Output::Send { session, .. }] = drain(&mut client)[..] else { panic!("no retry") };
    let answer = ServerMessage::Response(Answer { id: call.0, result: Err(Error::NoLeader) })
        .encode_to_vec();
    client.handle(4, Input::Message { session, body: &answer });
    assert_eq!(drain(&mut client), [Output::Answer { call, result: Err(Error::NoLeader) }]);
}
