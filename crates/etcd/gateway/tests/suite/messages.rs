//! Checks the translation between JSON and protobuf against the message types of the crate `api`.

use api::Message;
use api::kv::{PutRequest, RangeResponse, RequestOp, TxnRequest};

fn nested(depth: usize) -> String {
    let (open, close) = (r#"{"success":[{"request_txn":"#, "}]}");
    open.repeat(depth) + "{}" + &close.repeat(depth)
}

#[test]
fn requests_decode_as_messages_of_api() {
    let call = gateway::call("/v3/kv/txn").expect("the path is known");
    assert_eq!(call.method, "/etcdserverpb.KV/Txn");
    let json = r#"{"failure":[{"request_put":{"key":"a2V5","value":"dmFsdWU=","lease":"7"}}]}"#;
    let bytes = call.request.protobuf(json.as_bytes()).expect("parse the JSON");
    let put =
        PutRequest { key: "key".into(), value: "value".into(), lease: 7, ..Default::default() };
    let txn = TxnRequest { failure: vec![RequestOp::Put(put)], ..Default::default() };
    assert_eq!(TxnRequest::decode(&*bytes), Ok(txn));
}

#[test]
fn the_deepest_transaction_that_can_be_read_can_be_decoded() {
    let call = gateway::call("/v3/kv/txn").expect("the path is known");
    let deepest = (0..).take_while(|&n| call.request.protobuf(nested(n).as_bytes()).is_ok());
    let deepest = deepest.last().expect("depth 0 is accepted");
    assert!(deepest > api::limits::TXN_DEPTH, "{deepest}");
    let bytes = call.request.protobuf(nested(deepest).as_bytes()).expect("parse the JSON");
    TxnRequest::decode(&*bytes).expect("decode the protobuf");
    for depth in [deepest + 1, 100_000] {
        let error = call.request.protobuf(nested(depth).as_bytes()).expect_err("too deep");
        assert_eq!(error.0, api::lists::too_deep().text());
    }
    let unknown = r#"{"x":"#.repeat(100_000);
    assert!(call.request.protobuf(unknown.as_bytes()).is_err());
}

#[test]
fn invalid_responses_are_rejected() {
    let range = gateway::call("/v3beta/kv/range").expect("the old prefix is accepted").response;
    let encoded = RangeResponse { count: 300, more: true, ..Default::default() }.encode_to_vec();
    assert_eq!(range.json(&encoded).as_deref(), Some(r#"{"header":{},"more":true,"count":"300"}"#));
    assert_eq!(range.json(&encoded[..encoded.len() - 1]), None);
    assert_eq!(range.json(&[0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01]), None);
}

#[test]
fn values_are_split_at_any_chunk_size() {
    let text = "{\"a\":\"}\\\"{\"}\n[1] {\"b\":{}} oops\n{\"c\"";
    for size in 1..text.len() {
        let (mut values, mut found) = (gateway::Values::default(), Vec::new());
        for piece in text.as_bytes().chunks(size) {
            values.add(piece);
            while let Some(value) = values.next_value() {
                found.push(String::from_utf8(value).expect("valid UTF-8"));
            }
        }
        found.extend(values.rest().map(|rest| String::from_utf8(rest).expect("valid UTF-8")));
        let found: Vec<_> = found.iter().map(|value| value.trim()).collect();
        assert_eq!(found, ["{\"a\":\"}\\\"{\"}", "[1]", "{\"b\":{}}", "oops", "{\"c\""], "{size}");
    }
}

#[test]
fn many_values_in_one_chunk_are_split() {
    // In quadratic time this would not end.
    let mut values = gateway::Values::default();
    values.add(("\n".repeat(1_000_000) + &"{}".repeat(1_000_000)).as_bytes());
    assert_eq!(std::iter::from_fn(|| values.next_value()).count(), 1_000_000);
}
