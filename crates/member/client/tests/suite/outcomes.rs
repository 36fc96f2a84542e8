//! Tests what the loss of a session says about a write that was sent in it.

use api::kv::PutRequest;
use api::session::ServerMessage;
use api::{Error, Message};
use client::{Client, Input, Output, Timeouts};

/// The error of a put whose session is lost with `cause`.
fn error_of_put(cause: Error) -> Error {
    let mut client = Client::new();
    client.handle(0, Input::Up);
    let put = PutRequest { key: "k".into(), ..PutRequest::default() };
    client.call(0, &put.into(), Timeouts { total: 10, connect: 0 });
    let Some(Output::Send { session, .. }) = client.poll() else { panic!("no request") };

    let body = ServerMessage::Lost(cause).encode_to_vec();
    client.handle(1, Input::Message { session, body: &body });
    let error = std::iter::from_fn(|| client.poll()).find_map(|output| match output {
        Output::Answer { result, .. } => result.err(),
        _ => None,
    });
    error.expect("the put fails")
}

#[test]
fn a_write_that_has_found_no_member_is_not_applied() {
    let text = "no member of cluster \"a\" is connected, so nothing was sent: open the page";
    let cause = Error::Unavailable(text.into());
    assert_eq!(error_of_put(cause.clone()), cause);
    assert!(!cause.may_have_been_applied());
}

#[test]
fn after_any_other_loss_a_write_may_have_been_applied() {
    for cause in [
        Error::Unavailable("member \"1\" disconnected before it answered".into()),
        // The words of a relay of 0.6.0.
        Error::Unavailable("no member of cluster \"a\" is connected: open the page".into()),
        // These refuse one request, such as a watch, and not the others of its session.
        Error::Unavailable("kvorum: this member does not reach its cluster".into()),
        Error::NoLeader,
        Error::TooManyRequests,
    ] {
        assert!(error_of_put(cause.clone()).may_have_been_applied(), "{cause}");
    }
}
