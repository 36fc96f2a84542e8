//! Fuzzing of the JSON gateway. The first byte of an input selects the call, and the rest is the
//! body of the request.

use gateway::{Call, Values};

use crate::harness::Reader;

/// Requests with fields of all types.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let bodies = [
        ("kv/put", r#"{"key":"YQ==","value":"-_8","lease":"7","prevKv":true,"x":[{"y":null}]}"#),
        ("kv/range", r#"{"key":"YQ","limit":1.5e1,"sort_order":"DESCEND","sort_target":2}"#),
        (
            "kv/txn",
            r#"{"compare":[{"key":"YQ==","target":"MOD","mod_revision":"-1"}],"success":[
            {"request_txn":{"failure":[{"request_put":{"key":"YQ=="}},{}]}}]}"#,
        ),
        ("watch", "{\"create_request\":{\"filters\":[0,\"NODELETE\"]}}\n{\"progress_request\":{}}"),
        ("auth/user/add", r#"{"name":"a\n\u00e9\ud83d\ude00\"","options":{"no_password":true}}"#),
        ("cluster/member/update", r#"{"ID":"18446744073709551615","peerURLs":["a","b"]}"#),
    ];
    let seed = |(path, body): (&str, &str)| {
        let index = gateway::calls().position(|call| call.path == format!("/v3/{path}"));
        [&[index.expect("a known path") as u8], body.as_bytes()].concat()
    };
    bodies.map(seed).into()
}

/// Translates a body to protobuf, as one value and as a stream of values.
pub(crate) fn run(input: &[u8]) -> String {
    let mut reader = Reader(input);
    let index = usize::from(reader.byte()) % gateway::calls().count();
    let (call, body) = (gateway::calls().nth(index).expect("a call"), reader.0);
    assert_eq!(split(body, 3), split(body, usize::MAX), "the size of the pieces must not matter");
    for value in split(body, usize::MAX) {
        translate(call, &value);
    }
    // The answers of a followed cluster are outside bytes, too.
    let _ = call.response.json(body);
    translate(call, body)
}

/// The values in a body that arrives in pieces of this size.
fn split(body: &[u8], piece_bytes: usize) -> Vec<Vec<u8>> {
    let (mut values, mut found) = (Values::default(), Vec::new());
    for piece in body.chunks(piece_bytes) {
        values.add(piece);
        found.extend(std::iter::from_fn(|| values.next_value()));
    }
    found.extend(values.rest());
    found
}

fn translate(call: &Call, json: &[u8]) -> String {
    match call.request.protobuf(json) {
        Ok(protobuf) => {
            let written = call.request.json(&protobuf).expect("the gateway writes valid protobuf");
            let again = call.request.protobuf(written.as_bytes()).expect("it writes valid JSON");
            assert_eq!(call.request.json(&again).as_ref(), Some(&written));
            written.chars().filter(|c| "{[".contains(*c)).take(40).collect()
        }
        // Keep only the beginning of an error, because its end quotes the input.
        Err(error) => format!("{error:?}").chars().take(48).collect(),
    }
}
