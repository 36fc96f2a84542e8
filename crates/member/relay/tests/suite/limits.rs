//! Tests every limit of the relay at its boundary. A *room* holds the connections of one cluster
//! name, and a *console* is a client such as the page.

use std::collections::BTreeMap;

use api::Message;
use api::error::Error;
use api::frame::{ClientKind, CloseCode, Frame, MemberIdentity, Register};
use api::identity::{Boot, ClusterId, Incarnation, RaftId};
use api::limits;
use api::session::ServerMessage;
use relay::{AccessPolicy, BINDINGS, Config, Input, Output, ROOM_MEMBERS, Relay};

fn drain(relay: &mut Relay) -> Vec<Output> {
    std::iter::from_fn(|| relay.poll()).collect()
}

fn frame(relay: &mut Relay, conn: u64, frame: &Frame<'_>) -> Vec<Output> {
    relay.handle(Input::Frame { conn, bytes: frame.encode().into() });
    drain(relay)
}

fn register(relay: &mut Relay, conn: u64, cluster: &str, who: ClientKind) -> Vec<Output> {
    relay.handle(Input::Opened { conn, policy: AccessPolicy::All });
    let register = Register { cluster: cluster.into(), build: String::new(), who, key: None };
    frame(relay, conn, &Frame::Register(register))
}

fn member(number: u64) -> ClientKind {
    ClientKind::Member(MemberIdentity {
        name: number.to_string(),
        incarnation: Incarnation(number.into()),
        boot: Boot { counter: 1, nonce: 1 },
        formed: None,
    })
}

fn closed(outputs: &[Output]) -> Option<(u64, CloseCode)> {
    outputs.iter().find_map(|output| match output {
        Output::Close { conn, code, .. } => Some((*conn, *code)),
        _ => None,
    })
}

#[test]
fn connections() {
    let mut relay = Relay::new(Config::default());
    let max = limits::RELAY_CONNECTIONS as u64;
    for conn in 0..max {
        relay.handle(Input::Opened { conn, policy: AccessPolicy::All });
        assert_eq!(drain(&mut relay), []);
    }
    relay.handle(Input::Opened { conn: max, policy: AccessPolicy::All });
    assert_eq!(closed(&drain(&mut relay)), Some((max, CloseCode::Full)));
    // After one connection has closed, another can register.
    relay.handle(Input::Closed { conn: 0 });
    relay.handle(Input::Opened { conn: max + 1, policy: AccessPolicy::All });
    assert_eq!(drain(&mut relay), []);
}

#[test]
fn members_of_a_room() {
    let mut relay = Relay::new(Config::default());
    let max = ROOM_MEMBERS as u64;
    for conn in 0..max {
        assert_eq!(closed(&register(&mut relay, conn, "a", member(conn))), None);
    }
    let full = Some((max, CloseCode::Full));
    assert_eq!(closed(&register(&mut relay, max, "a", member(max))), full);
    // A member that reconnects replaces its own connection, even in a full room.
    let replaced = register(&mut relay, max + 1, "a", member(0));
    assert_eq!(closed(&replaced), Some((0, CloseCode::Replaced)));
    assert_eq!(closed(&register(&mut relay, max + 2, "b", member(max))), None);
}

#[test]
fn sessions_of_a_console() {
    let mut relay = Relay::new(Config::default());
    register(&mut relay, 1, "a", member(1));
    register(&mut relay, 2, "a", ClientKind::Console);
    let max = limits::CONSOLE_SESSIONS as u64;
    for session in 0..max {
        let sent = frame(&mut relay, 2, &Frame::Client { session, body: b"get" });
        assert!(matches!(sent[..], [Output::Send { conn: 1, .. }]));
    }
    let sent = frame(&mut relay, 2, &Frame::Client { session: max, body: b"get" });
    let [Output::Send { conn: 2, frame: bytes }] = &sent[..] else { panic!("{sent:?}") };
    let Ok(Frame::Server { session, body }) = Frame::decode(bytes) else { panic!("{bytes:?}") };
    assert_eq!(session, max);
    assert_eq!(ServerMessage::decode(body), Ok(ServerMessage::Lost(Error::TooManyRequests)));
    // An open session continues.
    let sent = frame(&mut relay, 2, &Frame::Client { session: 0, body: b"get" });
    assert!(matches!(sent[..], [Output::Send { conn: 1, .. }]));
}

#[test]
fn bound_names() {
    let bindings: BTreeMap<_, _> =
        (0..BINDINGS as u64).map(|i| (i.to_string(), ClusterId(i + 1))).collect();
    let mut relay = Relay::new(Config { bindings: bindings.clone(), ..Config::default() });
    assert_eq!(closed(&register(&mut relay, 1, "0", member(1))), None);
    let full = Some((2, CloseCode::Full));
    assert_eq!(closed(&register(&mut relay, 2, "new", member(1))), full);

    // A public hub releases the name of a disconnected cluster.
    let config = Config { bindings: bindings.clone(), public: true, ..Config::default() };
    let mut relay = Relay::new(config);
    assert_eq!(closed(&register(&mut relay, 1, "0", member(1))), None);
    let sent = register(&mut relay, 2, "new", member(1));
    let saves = |output: &Output| match output {
        Output::SaveBinding { name, cluster } => Some((name.clone(), cluster.is_some())),
        _ => None,
    };
    assert_eq!(sent.iter().find_map(saves), Some(("1".into(), false)));

    let mut fewer = bindings;
    fewer.pop_first();
    let mut relay = Relay::new(Config { bindings: fewer, ..Config::default() });
    assert_eq!(closed(&register(&mut relay, 2, "new", member(1))), None);
}

#[test]
fn the_result_of_an_eviction_does_not_confirm_a_new_binding() {
    let evictions = [
        Input::Saved { name: "0".into() },
        Input::NotSaved { name: "0".into(), reason: "the disk is full".into() },
    ];
    for eviction in evictions {
        let bindings = (0..BINDINGS as u64).map(|i| (i.to_string(), ClusterId(i + 1))).collect();
        let mut relay = Relay::new(Config { bindings, public: true, ..Config::default() });
        let sent = register(&mut relay, 1, "new", member(1));
        assert!(sent.contains(&Output::SaveBinding { name: "0".into(), cluster: None }));
        // The evicted cluster returns while its eviction is being saved.
        let ClientKind::Member(unformed) = member(1) else { unreachable!() };
        let formed = MemberIdentity { formed: Some((ClusterId(1), RaftId(1))), ..unformed };
        let sent = register(&mut relay, 2, "0", ClientKind::Member(formed));
        let bind = Output::SaveBinding { name: "0".into(), cluster: Some(ClusterId(1)) };
        assert_eq!(sent.last(), Some(&bind));

        relay.handle(eviction);
        assert_eq!((drain(&mut relay), relay.bound("0")), (vec![], None));
        relay.handle(Input::Saved { name: "0".into() });
        assert!(matches!(drain(&mut relay)[..], [Output::Send { conn: 2, .. }]));
        assert_eq!(relay.bound("0"), Some(ClusterId(1)));
    }
}

#[test]
fn a_public_hub_rebinds_a_name_for_the_page_that_runs_its_members() {
    let bindings = BTreeMap::from([("a".into(), ClusterId(7))]);
    let mut relay = Relay::new(Config { bindings, public: true, ..Config::default() });
    let ClientKind::Member(unformed) = member(1) else { unreachable!() };
    let member = MemberIdentity { formed: Some((ClusterId(7), RaftId(1))), ..unformed };
    let hosted = vec![(member.name.clone(), member.boot)];
    // Connect a console and then a member, both with the same page secret. The rebind is refused
    // until the member is connected.
    for (conn, who) in [(1, ClientKind::Console), (2, ClientKind::Member(member))] {
        if conn == 2 {
            let sent = frame(&mut relay, 1, &Frame::Rebind { hosted: hosted.clone() });
            let [Output::Send { conn: 1, frame: bytes }] = &sent[..] else { panic!("{sent:?}") };
            let Ok(Frame::Rebound { reason }) = Frame::decode(bytes) else { panic!("{bytes:?}") };
            assert!(reason.contains("public"), "{reason}");
        }
        relay.handle(Input::Opened { conn, policy: AccessPolicy::Page(5) });
        let register = Register { cluster: "a".into(), build: String::new(), who, key: None };
        frame(&mut relay, conn, &Frame::Register(register));
    }
    let sent = frame(&mut relay, 1, &Frame::Rebind { hosted });
    assert_eq!(sent, [Output::SaveBinding { name: "a".into(), cluster: None }]);
}

#[test]
fn an_answer_in_pieces_reaches_its_console() {
    let mut relay = Relay::new(Config::default());
    register(&mut relay, 1, "a", member(1));
    register(&mut relay, 2, "a", ClientKind::Console);
    let sent = frame(&mut relay, 2, &Frame::Client { session: 7, body: b"get" });
    let [Output::Send { conn: 1, frame: bytes }] = &sent[..] else { panic!("{sent:?}") };
    let Ok(Frame::Client { session, .. }) = Frame::decode(bytes) else { panic!("{bytes:?}") };
    // A piece (one frame of a long answer) must not end the session, even if it starts with the
    // same byte as an encoded `ServerMessage::Lost`.
    for (last, body) in [(false, b"\x1aone"), (true, b"\x1atwo")] {
        let passed = frame(&mut relay, 1, &Frame::Piece { session, last, body });
        let expected = Frame::Piece { session: 7, last, body }.encode();
        assert_eq!(passed, [Output::Send { conn: 2, frame: expected.into() }]);
    }
    // Consoles cannot send pieces.
    let piece = Frame::Piece { session: 7, last: true, body: b"" };
    assert_eq!(closed(&frame(&mut relay, 2, &piece)), Some((2, CloseCode::Malformed)));
}
