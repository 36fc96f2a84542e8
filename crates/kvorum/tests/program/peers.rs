//! How a server treats non-members at its peer port and at its relay, and which page it serves.
//!
//! A link is a WebSocket connection, a boot is one run of a member, and a console is a client such
//! as the page.

use std::time::Duration;

use api::frame::{ClientKind, CloseCode, Frame, Hello, MemberIdentity, PeerBody, Register, Route};
use api::identity::{Boot, ClusterId, Incarnation, RaftId};
use api::limits::FRAME_BYTES;
use api::member_keys::KeyPair;
use api::report::Role;
use futures_util::SinkExt;
use tokio_tungstenite::connect_async;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::common::server::{Server, leader, put, start_one, start_three};
use crate::common::{Socket, closed, receive, send};

async fn peer_socket(server: &Server) -> Socket {
    let url = format!("ws://127.0.0.1:{}/peer", server.peer);
    let (mut socket, _) = connect_async(url).await.expect("open the WebSocket");
    let first = receive(&mut socket).await;
    let Ok(Frame::Present(identity)) = Frame::decode(&first) else { panic!("not an identity") };
    assert_eq!(identity.name, server.name);
    socket
}

fn stranger(name: &str, nonce: u64) -> Vec<u8> {
    let formed = Some((ClusterId(7), RaftId(8)));
    let boot = Boot { counter: 1, nonce };
    let identity = MemberIdentity { name: name.into(), incarnation: Incarnation(9), boot, formed };
    Frame::Present(identity).encode()
}

/// Waits for a `Refused` frame and the matching WebSocket close. Returns the code and the reason.
async fn refusal(socket: &mut Socket) -> (u16, String) {
    loop {
        let bytes = receive(socket).await;
        if let Ok(Frame::Refused { code, reason, .. }) = Frame::decode(&bytes) {
            assert_eq!(closed(socket).await.0, code as u16);
            return (code as u16, reason);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_frame_closes_only_its_link() {
    let servers = start_three().await;
    let target = &servers[leader(&servers).await];
    let relay_frame = Frame::Rebound { reason: String::new() }.encode();
    let mut too_large = vec![0; FRAME_BYTES + 1];
    too_large[0] = api::frame::VERSION;
    let route = Route::Names { from: "b".into(), to: "a".into() };
    let bad_body = Frame::Peer { route, body: b"\xff\xff\xff" }.encode();
    let cases = [
        ([&[api::frame::VERSION], b"garbage".as_slice()].concat(), CloseCode::Malformed),
        (Vec::new(), CloseCode::Malformed),
        (relay_frame, CloseCode::Malformed),
        (bad_body, CloseCode::Malformed),
        (too_large, CloseCode::TooLarge),
        (vec![9, 0, 0], CloseCode::Reload),
        (stranger("nobody", 1), CloseCode::Foreign),
    ];
    for (bytes, code) in cases {
        let len = bytes.len();
        let mut socket = peer_socket(target).await;
        send(&mut socket, bytes).await;
        let (received, reason) = refusal(&mut socket).await;
        assert_eq!(received, code as u16, "{len} bytes: {reason}");
        assert!(!reason.is_empty());
    }
    let mut text = peer_socket(target).await;
    text.send(Message::text("hello")).await.expect("the socket is open");
    assert_eq!(refusal(&mut text).await.0, CloseCode::Malformed as u16);

    let term = target.status().await.expect("a status").raft_term;
    assert_eq!(term, 1, "the bad frames must not cause an election");
    target.kv().put(put("a", "1")).await.expect("the cluster still serves");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_a_release_before_0_6_0_is_told_what_to_do() {
    let servers = start_three().await;
    let mut socket = peer_socket(&servers[0]).await;
    let me = MemberIdentity { name: "b".into(), ..<_>::default() };
    send(&mut socket, Frame::Present(me.clone()).encode()).await;
    let key = Some(KeyPair::derive(1, b"b").public());
    let hello = Hello { me, key, handshake: 1, knows_quiet: true, ..<_>::default() };
    let body = &PeerBody::Hello(hello).encode();
    let route = Route::Names { from: "b".into(), to: "a".into() };
    send(&mut socket, Frame::Peer { route, body }.encode()).await;
    let (_, reason) = refusal(&mut socket).await;
    assert!(reason.starts_with("member \"b\" runs a release before 0.6.0: upgrade"), "{reason}");
    servers[0].wait_until_printed(&reason).await;
    servers[0].kv().put(put("a", "1")).await.expect("the cluster still serves");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_link_of_the_same_boot_replaces_the_older() {
    let servers = start_three().await;
    // A client that merely claims a member's name gets no vote, and does not disconnect the member.
    let mut older = peer_socket(&servers[0]).await;
    send(&mut older, stranger("b", 1)).await;
    // The answer shows that the server has read this identity before the other one.
    receive(&mut older).await;
    let mut newer = peer_socket(&servers[0]).await;
    send(&mut newer, stranger("b", 1)).await;
    assert_eq!(closed(&mut older).await.0, CloseCode::Replaced as u16);
    drop(newer);
    tokio::time::sleep(Duration::from_millis(300)).await;
    servers[0].kv().put(put("a", "1")).await.expect("the cluster still serves");
    assert_eq!(servers[0].status().await.expect("a status").raft_term, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_peer_port_refuses_web_sites() {
    let server = start_one().await;
    let refused = async |path: &str, origin: Option<&str>| {
        let url = format!("ws://127.0.0.1:{}{path}", server.peer);
        let mut request = url.into_client_request().expect("a URL");
        if let Some(origin) = origin {
            request.headers_mut().insert("origin", origin.parse().expect("a header"));
        }
        match connect_async(request).await {
            Ok(_) => None,
            Err(Error::Http(answer)) => Some(answer.status().as_u16()),
            Err(error) => panic!("{error}"),
        }
    };
    assert_eq!(refused("/peer", None).await, None);
    assert_eq!(refused("/elsewhere", None).await, Some(404));
    let own = format!("http://127.0.0.1:{}", server.peer);
    assert_eq!(refused("/peer", Some(&own)).await, Some(403));
    for path in ["/peer", "/relay"] {
        assert_eq!(refused(path, Some("http://evil.example")).await, Some(403));
    }
}

fn register(kind: ClientKind) -> Vec<u8> {
    Frame::Register(Register {
        cluster: "default".into(),
        build: String::new(),
        who: kind,
        key: None,
    })
    .encode()
}

async fn relay_socket(server: &Server) -> Socket {
    let url = format!("ws://{}/relay", server.address());
    connect_async(url).await.expect("open the WebSocket").0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_servers_relay_admits_consoles_but_no_uninvited_members() {
    let server = start_one().await;
    let mut console = relay_socket(&server).await;
    send(&mut console, register(ClientKind::Console)).await;
    let (mut is_present, mut is_leader) = (false, false);
    while !(is_present && is_leader) {
        let bytes = receive(&mut console).await;
        match Frame::decode(&bytes).expect("a frame") {
            Frame::Present(identity) => is_present = identity.name == "default",
            Frame::Report(report) => is_leader = report.role == Role::Leader,
            _ => {}
        }
    }
    let mut page = relay_socket(&server).await;
    let boot = Boot { counter: 1, nonce: 1 };
    let incarnation = Incarnation(1);
    let identity = MemberIdentity { name: "1".into(), incarnation, boot, formed: None };
    send(&mut page, register(ClientKind::Member(identity))).await;
    let (code, reason) = refusal(&mut page).await;
    assert_eq!(code, CloseCode::Uninvited as u16);
    assert!(reason.contains("no open invitation"), "{reason}");
    server.kv().put(put("a", "1")).await.expect("put");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_disables_members_in_its_page() {
    let site = tempfile::tempdir().expect("create a temp dir");
    std::fs::write(site.path().join("index.html"), "<!doctype html>").expect("write the file");
    std::fs::write(site.path().join("build.json"), "{\"build\":\"b1\"}").expect("write the file");
    let flag = site.path().display().to_string();
    let mut server =
        crate::common::server::members(&["default"]).remove(0).with(&["--site", &flag]);
    server.start_and_wait().await;
    let answer = server.get("/build.json").await;
    let (_, body) = answer.split_once("\r\n\r\n").expect("a body");
    let file: serde_json::Value = serde_json::from_str(body).expect("JSON");
    assert_eq!(file, serde_json::json!({ "build": "b1", "members": false }));
    assert!(server.get("/").await.contains("<!doctype html>"));
}
