//! Tests the hub's relay with raw frames from fake members and consoles.

use std::time::{Duration, Instant};

use api::frame::{Attached, ClientKind, CloseCode, Frame, MemberIdentity, Register};
use api::identity::{Boot, ClusterId, Incarnation, RaftId};
use api::limits::{FRAME_BYTES, LINK_QUEUE_BYTES};
use futures_util::{SinkExt, StreamExt};
use tokio::io::AsyncWriteExt as _;
use tokio_tungstenite::tungstenite::Message;

use crate::common::{Hub, Socket, closed, receive, send};
use crate::consoles::dropped_as_slow;

fn member(name: &str, incarnation: u128, cluster: Option<u64>) -> MemberIdentity {
    let formed = cluster.map(|id| (ClusterId(id), RaftId(incarnation as u64)));
    let boot = Boot { counter: 1, nonce: 7 };
    MemberIdentity { name: name.into(), incarnation: Incarnation(incarnation), boot, formed }
}

fn register(kind: ClientKind) -> Vec<u8> {
    let build = if kind == ClientKind::Console { "" } else { "b1" };
    Frame::Register(Register {
        cluster: "default".into(),
        build: build.into(),
        who: kind,
        key: None,
    })
    .encode()
}

/// Registers at the relay. Returns the socket and the relay's answer.
async fn attached(hub: &Hub, kind: ClientKind) -> (Socket, Attached) {
    let mut socket = hub.socket().await;
    send(&mut socket, register(kind)).await;
    let bytes = receive(&mut socket).await;
    match Frame::decode(&bytes) {
        Ok(Frame::Attached(attached)) => (socket, attached),
        other => panic!("not admitted: {other:?}"),
    }
}

/// Expects a `Refused` frame and the matching WebSocket close. Returns the code and the reason.
async fn refusal(socket: &mut Socket) -> (u16, String) {
    let bytes = receive(socket).await;
    let Ok(Frame::Refused { code, reason, .. }) = Frame::decode(&bytes) else {
        panic!("expected a refusal");
    };
    let (close, message) = closed(socket).await;
    assert_eq!(close, code as u16);
    assert!(reason.starts_with(&message), "{reason} / {message}");
    (close, reason)
}

#[tokio::test]
async fn a_bad_frame_closes_only_its_connection() {
    let hub = Hub::start().await;
    let (mut one, _) = attached(&hub, ClientKind::Member(member("1", 1, None))).await;
    let (mut two, _) = attached(&hub, ClientKind::Member(member("2", 2, None))).await;
    assert!(matches!(Frame::decode(&receive(&mut two).await), Ok(Frame::Present(_))));
    assert!(matches!(Frame::decode(&receive(&mut one).await), Ok(Frame::Present(_))));

    let mut unregistered = Frame::Peer {
        route: api::frame::Route::Names { from: "3".into(), to: "1".into() },
        body: b"hello",
    }
    .encode();
    let mut too_large = vec![0; FRAME_BYTES + 1];
    too_large[0] = api::frame::VERSION;
    let unknown_version = vec![9, 0, 0];
    unregistered.push(0);
    let cases = [
        ([&[api::frame::VERSION], b"garbage".as_slice()].concat(), CloseCode::Malformed),
        (Vec::new(), CloseCode::Malformed),
        (unregistered, CloseCode::Malformed),
        (too_large, CloseCode::TooLarge),
        (unknown_version, CloseCode::Reload),
    ];
    for (bytes, code) in cases {
        let len = bytes.len();
        let mut bad = hub.socket().await;
        send(&mut bad, bytes).await;
        let (received, reason) = refusal(&mut bad).await;
        assert_eq!(received, code as u16, "{len} bytes: {reason}");
        assert!(!reason.is_empty());
    }
    let mut text = hub.socket().await;
    text.send(Message::text("hello")).await.expect("the socket is open");
    assert_eq!(refusal(&mut text).await.0, CloseCode::Malformed as u16);

    // Other clients are not affected: the next frame that member 2 receives is from member 1.
    let route = api::frame::Route::Names { from: "1".into(), to: "2".into() };
    let frame = Frame::Peer { route, body: b"still here" }.encode();
    send(&mut one, frame.clone()).await;
    assert_eq!(receive(&mut two).await, frame);
}

#[tokio::test]
async fn the_largest_frame_passes() {
    let hub = Hub::start().await;
    let (mut one, _) = attached(&hub, ClientKind::Member(member("1", 1, None))).await;
    let (mut two, _) = attached(&hub, ClientKind::Member(member("2", 2, None))).await;
    receive(&mut two).await;
    let route = || api::frame::Route::Names { from: "1".into(), to: "2".into() };
    let body = vec![7; FRAME_BYTES];
    let header_len = Frame::Peer { route: route(), body: &body }.encode().len() - FRAME_BYTES;
    let frame = Frame::Peer { route: route(), body: &body[header_len..] }.encode();
    assert_eq!(frame.len(), FRAME_BYTES);
    send(&mut one, frame.clone()).await;
    assert_eq!(receive(&mut two).await, frame);
}

#[tokio::test]
async fn a_names_binding_to_its_cluster_survives_a_killed_hub() {
    let mut hub = Hub::start().await;
    let (_, received) = attached(&hub, ClientKind::Console).await;
    assert_eq!(received.bound, None);
    let (mut one, received) = attached(&hub, ClientKind::Member(member("1", 1, Some(0xabc)))).await;
    assert_eq!(received.bound, Some(ClusterId(0xabc)));

    // The name `default` is now bound to this cluster id. The hub must have synced that to disk.
    hub.kill_and_restart().await;
    if one.send(Message::Ping(Vec::new().into())).await.is_ok() {
        // Wait until the old connection is gone.
        while let Some(Ok(_)) = one.next().await {}
    }
    let (_, received) = attached(&hub, ClientKind::Console).await;
    assert_eq!(received.bound, Some(ClusterId(0xabc)));
    let mut foreign = hub.socket().await;
    send(&mut foreign, register(ClientKind::Member(member("1", 9, Some(0xdef))))).await;
    assert_eq!(refusal(&mut foreign).await.0, CloseCode::Foreign as u16);
}

/// Connects as a console, and asks the relay to release the cluster's name. The console claims to
/// run the member `hosted`, and proves that with the secret `?page=…` in `query`.
async fn rebind(hub: &Hub, query: &str, hosted: &MemberIdentity) -> Result<(), String> {
    let mut console = hub.socket_at(query).await;
    send(&mut console, register(ClientKind::Console)).await;
    let hosted = vec![(hosted.name.clone(), hosted.boot)];
    send(&mut console, Frame::Rebind { hosted }.encode()).await;
    loop {
        if let Ok(Frame::Rebound { reason }) = Frame::decode(&receive(&mut console).await) {
            return if reason.is_empty() { Ok(()) } else { Err(reason) };
        }
    }
}

#[tokio::test]
async fn a_page_can_rebind_only_a_cluster_that_it_hosts() {
    let hub = Hub::start().await;
    let one = member("1", 1, Some(0xabc));
    let mut socket = hub.socket_at("?page=1f").await;
    send(&mut socket, register(ClientKind::Member(one.clone()))).await;
    assert!(matches!(Frame::decode(&receive(&mut socket).await), Ok(Frame::Attached(_))));
    for stranger in ["", "?page=", "?page=2f"] {
        let refused =
            rebind(&hub, stranger, &one).await.expect_err("another page hosts the member");
        assert!(refused.contains("runs elsewhere"), "{refused}");
    }
    assert_eq!(rebind(&hub, "?page=1f", &one).await, Ok(()));
    assert_eq!(closed(&mut socket).await.0, CloseCode::Rebound as u16);
}

/// Waits until the relay reports that this member is gone.
async fn wait_until_gone(socket: &mut Socket, name: &str) {
    loop {
        if let Ok(Frame::Gone(identity)) = Frame::decode(&receive(socket).await) {
            assert_eq!(identity.name, name);
            return;
        }
    }
}

#[tokio::test]
async fn a_dead_socket_is_detected() {
    let hub = Hub::start().await;
    let (mut one, _) = attached(&hub, ClientKind::Member(member("1", 1, None))).await;
    // The socket stays open, but nobody reads it or answers the hub's pings.
    let (_two, _) = attached(&hub, ClientKind::Member(member("2", 2, None))).await;
    let started = Instant::now();
    wait_until_gone(&mut one, "2").await;
    let elapsed = started.elapsed();
    assert!(elapsed > Duration::from_secs(5), "{elapsed:?}");
}

#[tokio::test]
async fn sockets_that_read_or_write_at_400_kbit_are_kept() {
    let hub = Hub::start().await;
    let (mut writer, _) = attached(&hub, ClientKind::Member(member("1", 1, None))).await;
    let (mut reader, _) = attached(&hub, ClientKind::Member(member("2", 2, None))).await;
    let frame = |bytes| {
        let route = api::frame::Route::Names { from: "1".into(), to: "2".into() };
        Frame::Peer { route, body: &vec![7; bytes] }.encode()
    };
    // More than the system's buffers hold.
    for _ in 0..800 {
        send(&mut writer, frame(25_000)).await;
    }
    let large = frame(600_000);
    // A binary message with a length of 64 bits, and a mask of zeros.
    let message =
        [&[0x82, 0xff][..], &(large.len() as u64).to_be_bytes(), &[0; 4], &large].concat();
    for part in message.chunks(25_000) {
        writer.get_mut().write_all(part).await.expect("the writer stays connected");
        receive(&mut reader).await;
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    while receive(&mut reader).await != large {}
}

#[tokio::test]
async fn a_socket_that_reads_too_slowly_is_closed() {
    let hub = Hub::start().await;
    let (mut one, _) = attached(&hub, ClientKind::Member(member("1", 1, None))).await;
    let (mut two, _) = attached(&hub, ClientKind::Member(member("2", 2, None))).await;
    let route = api::frame::Route::Names { from: "1".into(), to: "2".into() };
    let frame = Frame::Peer { route, body: &vec![7; 256 * 1024] }.encode();
    // Member 2 reads an eighth, and so answers pings: only its full queue can end its link.
    for sent in 1..=3 * LINK_QUEUE_BYTES / 2 / frame.len() {
        send(&mut one, frame.clone()).await;
        if sent % 8 == 0 {
            receive(&mut two).await;
        }
    }
    tokio::join!(wait_until_gone(&mut one, "2"), dropped_as_slow(&mut two));
}

#[tokio::test]
async fn a_message_that_is_too_large_is_refused() {
    let hub = Hub::start().await;
    let mut socket = hub.socket().await;
    // The header of a binary message is enough: the hub does not wait for the rest.
    let header = [&[0x82, 0xff][..], &(16 * FRAME_BYTES as u64).to_be_bytes(), &[0; 4]].concat();
    socket.get_mut().write_all(&header).await.expect("write");
    assert_eq!(closed(&mut socket).await.0, CloseCode::TooLarge as u16);
}

fn bundle(frames: &[Vec<u8>]) -> Vec<u8> {
    let with_length = |frame: &Vec<u8>| [&(frame.len() as u32).to_be_bytes()[..], frame].concat();
    [0].into_iter().chain(frames.iter().flat_map(with_length)).collect()
}

#[tokio::test]
async fn only_a_socket_that_asks_for_bundles_sends_and_gets_them() {
    let hub = Hub::start().await;
    let (mut plain, _) = attached(&hub, ClientKind::Member(member("1", 1, None))).await;
    let mut asking = hub.socket_at("?bundles").await;
    assert_eq!(receive(&mut asking).await, bundle(&[]), "the relay offers bundles");
    let greeting = |body: u8| {
        let route = api::frame::Route::Names { from: "2".into(), to: "1".into() };
        Frame::Peer { route, body: &[body] }.encode()
    };
    let second = register(ClientKind::Member(member("2", 2, None)));
    let whole = bundle(&[second, greeting(1), greeting(2)]);
    send(&mut asking, whole.clone()).await;
    assert!(matches!(Frame::decode(&receive(&mut plain).await), Ok(Frame::Present(_))));
    assert_eq!(receive(&mut plain).await, greeting(1));
    assert_eq!(receive(&mut plain).await, greeting(2));

    send(&mut asking, whole[..whole.len() - 1].to_vec()).await;
    assert_eq!(closed(&mut asking).await.0, CloseCode::Malformed as u16);
    send(&mut plain, bundle(&[greeting(3)])).await;
    assert_eq!(closed(&mut plain).await.0, CloseCode::Reload as u16, "0 is no version of frames");
}
