//! Tests that a relay tells members from strangers that register under their names.

use api::frame::{ClientKind, Frame, MemberIdentity, Register};
use api::identity::{Boot, ClusterId, Incarnation, RaftId};
use api::member_keys::{KeyPair, MemberKey, Roster};
use api::noise::{Entropy, OrderedSession, StaticKeys};
use relay::{AccessPolicy, Config, Input, Output, Relay};

const CONSOLE: u64 = 99;

/// The connection whose proof is that of a member which serves no clients through the relay.
const PRIVATE: u64 = 50;

fn hub() -> Relay {
    let bindings = [("c".to_owned(), ClusterId(7))].into();
    Relay::new(Config { bindings, entropy: Some(Entropy::seeded(5)), ..Config::default() })
}

fn pair(owner: &str) -> KeyPair {
    KeyPair::derive(1, owner.as_bytes())
}

fn input(relay: &mut Relay, input: Input) -> Vec<Output> {
    relay.handle(input);
    std::iter::from_fn(|| relay.poll()).collect()
}

fn frame(relay: &mut Relay, conn: u64, frame: &Frame<'_>) -> Vec<Output> {
    input(relay, Input::Frame { conn, bytes: frame.encode().into() })
}

/// Registers as the member `a` with the key `named`, proves the key `own`, and offers a roster with
/// `named`. Returns the connections that the relay has closed.
fn register(
    relay: &mut Relay,
    (conn, policy): (u64, AccessPolicy),
    named: &KeyPair,
    own: &KeyPair,
) -> Vec<u64> {
    let boot = Boot { counter: 1, nonce: 1 };
    let formed = Some((ClusterId(7), RaftId(1)));
    let identity = MemberIdentity { name: "a".into(), incarnation: Incarnation(1), boot, formed };
    let who = ClientKind::Member(identity);
    let key = Some(named.public());
    input(relay, Input::Opened { conn, policy });
    let register = Register { cluster: "c".into(), who, key, ..Register::default() };
    let mut outputs = frame(relay, conn, &Frame::Register(register));
    let Some(Output::Send { frame: first, .. }) = outputs.first() else { panic!("{outputs:?}") };
    let Ok(Frame::Challenge { key: relay_key, challenge, .. }) = Frame::decode(first) else {
        panic!()
    };
    let proof = own.relay_proof(relay_key, challenge, conn != PRIVATE).expect("a valid key");
    outputs.extend(frame(relay, conn, &Frame::Proof { proof: &proof, response: &[] }));
    let members = vec![MemberKey { id: RaftId(1), name: "a".into(), key }];
    frame(relay, conn, &Frame::Roster(Roster { index: conn, members }));
    let closed = |output| match output {
        Output::Close { conn, .. } => Some(conn),
        _ => None,
    };
    outputs.into_iter().filter_map(closed).collect()
}

/// The connection that gets the answer to a console's request, or the request itself.
fn served_by(relay: &mut Relay) -> u64 {
    input(relay, Input::Opened { conn: CONSOLE, policy: AccessPolicy::All });
    frame(relay, CONSOLE, &Frame::Register(Register { cluster: "c".into(), ..<_>::default() }));
    let outputs = frame(relay, CONSOLE, &Frame::Client { session: 1, body: b"password" });
    input(relay, Input::Closed { conn: CONSOLE });
    let [Output::Send { conn, .. }] = outputs[..] else { panic!("{outputs:?}") };
    conn
}

#[test]
fn only_the_owner_of_a_key_replaces_its_connection() {
    let mut relay = hub();
    let member = pair("member");
    let stranger = pair("stranger");
    let mut register =
        |conn, named, own| register(&mut relay, (conn, AccessPolicy::All), named, own);
    assert_eq!(register(1, &member, &member), [0; 0]);
    assert_eq!(register(2, &stranger, &stranger), [0; 0]);
    assert_eq!(register(3, &member, &stranger), [3]);
    assert_eq!(register(4, &member, &member), [1]);
    assert_eq!(input(&mut relay, Input::Closed { conn: 2 }), [], "the member is not gone");
}

#[test]
fn a_hub_remembers_the_keys_while_no_member_is_connected() {
    let mut relay = hub();
    let member = pair("member");
    let stranger = pair("stranger");
    register(&mut relay, (1, AccessPolicy::All), &member, &member);
    input(&mut relay, Input::Closed { conn: 1 });
    register(&mut relay, (2, AccessPolicy::All), &stranger, &stranger);
    assert_eq!(served_by(&mut relay), CONSOLE);
    register(&mut relay, (3, AccessPolicy::All), &member, &member);
    assert_eq!(served_by(&mut relay), 3);
}

#[test]
fn a_servers_relay_takes_the_keys_only_from_that_server() {
    let mut relay = hub();
    let member = pair("member");
    let stranger = pair("stranger");
    register(&mut relay, (1, AccessPolicy::OfServer), &stranger, &stranger);
    register(&mut relay, (2, AccessPolicy::All), &member, &member);
    assert_eq!(served_by(&mut relay), 2);
}

#[test]
fn the_proof_of_a_private_member_replaces_a_connection_but_gets_no_requests() {
    let mut relay = hub();
    let member = pair("member");
    register(&mut relay, (1, AccessPolicy::All), &member, &member);
    assert_eq!(register(&mut relay, (PRIVATE, AccessPolicy::All), &member, &member), [1]);
    assert_eq!(served_by(&mut relay), CONSOLE);
}

#[test]
fn a_connection_under_another_name_replaces_none() {
    let mut relay = hub();
    let formed = Some((ClusterId(7), RaftId(1)));
    for conn in [1, 2] {
        let identity = MemberIdentity { name: conn.to_string(), formed, ..<_>::default() };
        let who = ClientKind::Member(identity);
        let register = Register { cluster: "c".into(), who, ..Register::default() };
        input(&mut relay, Input::Opened { conn, policy: AccessPolicy::All });
        let outputs = frame(&mut relay, conn, &Frame::Register(register));
        assert!(outputs.iter().all(|output| matches!(output, Output::Send { .. })), "{outputs:?}");
    }
}

/// Registers the member `a` on connection 1 by Noise. Before its proof, it gets no request.
fn session_with_member(relay: &mut Relay) -> OrderedSession {
    session_after_resumes(relay, 0)
}

/// Like [`session_with_member`], but the relay resumes so often between challenge and proof.
fn session_after_resumes(relay: &mut Relay, resumes: usize) -> OrderedSession {
    let own = pair("member");
    let entropy = Entropy::seeded(1);
    let who = ClientKind::Member(MemberIdentity { name: "a".into(), ..<_>::default() });
    input(relay, Input::Opened { conn: 1, policy: AccessPolicy::All });
    let register = Register { cluster: "c".into(), who, key: Some(own.public()), ..<_>::default() };
    let outputs = frame(relay, 1, &Frame::Register(register));
    let Some(Output::Send { frame: first, .. }) = outputs.first() else { panic!("{outputs:?}") };
    let Ok(Frame::Challenge { key, challenge, initiation }) = Frame::decode(first) else {
        panic!()
    };
    assert_eq!(served_by(relay), CONSOLE);
    (0..resumes).for_each(|_| relay.handle(Input::Resumed));
    let keys = StaticKeys::new(&own, key).expect("a valid key");
    let received = keys.receive(&entropy, &OrderedSession::prologue(challenge), initiation);
    let (session, response) = received.and_then(|(it, _)| it.respond(&[1])).expect("respond");
    assert_eq!(frame(relay, 1, &Frame::Proof { proof: &[], response: &response }), []);
    OrderedSession::new(session)
}

#[test]
fn whoever_passes_on_a_proof_neither_reads_requests_nor_answers_them() {
    let mut relay = hub();
    let mut session = session_with_member(&mut relay);
    input(&mut relay, Input::Opened { conn: 2, policy: AccessPolicy::All });
    frame(&mut relay, 2, &Frame::Register(Register { cluster: "c".into(), ..<_>::default() }));
    let request = Frame::Client { session: 1, body: b"password" };
    let [Output::Send { conn: 1, frame: sent }] = &frame(&mut relay, 2, &request)[..] else {
        panic!()
    };
    let Ok(Frame::Encrypted { nonce, sealed }) = Frame::decode(sent) else { panic!("{sent:?}") };
    assert_eq!(session.open(nonce, sealed), Some(request.encode()));

    let answer = Frame::Server { session: 1, body: b"token" };
    let outputs =
        input(&mut relay, Input::Frame { conn: 1, bytes: session.seal(&answer.encode()).into() });
    assert_eq!(outputs, [Output::Send { conn: 2, frame: answer.encode().into() }]);
    let outputs = frame(&mut relay, 1, &answer);
    assert!(outputs.iter().any(|output| matches!(output, Output::Close { conn: 1, .. })));
    assert!(!outputs.contains(&Output::Send { conn: 2, frame: answer.encode().into() }));
}

#[test]
fn copies_that_resume_during_a_challenge_share_no_nonce() {
    // Both copies have the same keys. The second resume makes their random numbers differ.
    let [one, other] = [1, 2].map(|resumes| {
        let mut relay = hub();
        let mut session = session_after_resumes(&mut relay, resumes);
        input(&mut relay, Input::Opened { conn: 2, policy: AccessPolicy::All });
        frame(&mut relay, 2, &Frame::Register(Register { cluster: "c".into(), ..<_>::default() }));
        let request = Frame::Client { session: 1, body: b"password" };
        let outputs = frame(&mut relay, 2, &request);
        let [Output::Send { conn: 1, frame: sent }] = &outputs[..] else { panic!("{outputs:?}") };
        let Ok(Frame::Encrypted { nonce, sealed }) = Frame::decode(sent) else { panic!() };
        assert_eq!(session.open(nonce, sealed), Some(request.encode()));
        nonce
    });
    assert_ne!(one, other);
}

#[test]
fn a_request_that_encryption_would_make_too_large_ends_only_its_session() {
    let mut relay = hub();
    session_with_member(&mut relay);
    input(&mut relay, Input::Opened { conn: 2, policy: AccessPolicy::All });
    frame(&mut relay, 2, &Frame::Register(Register { cluster: "c".into(), ..<_>::default() }));
    let body = vec![0; api::limits::FRAME_BYTES - 100];
    let outputs = frame(&mut relay, 2, &Frame::Client { session: 1, body: &body });
    let is_small =
        |output: &Output| matches!(output, Output::Send { frame, .. } if frame.len() < 200);
    assert!(outputs.len() == 2 && outputs.iter().all(is_small));
}

#[test]
fn an_applicant_is_unheard_and_hears_nothing_until_it_is_admitted() {
    let mut relay = hub();
    let member = pair("member");
    let guest = pair("guest");
    register(&mut relay, (1, AccessPolicy::All), &member, &member);
    let policy = AccessPolicy::Gated { admits_console: false };
    let is_closed = |outputs: Vec<Output>| matches!(outputs[..], [_, Output::Close { .. }]);
    let apply = |relay: &mut Relay, conn| {
        input(relay, Input::Opened { conn, policy });
        let who = ClientKind::Member(MemberIdentity { name: "g".into(), ..<_>::default() });
        let key = Some(guest.public());
        let register = Register { cluster: "c".into(), who, key, ..<_>::default() };
        match &frame(relay, conn, &Frame::Register(register))[..] {
            [Output::Send { frame, .. }] => frame.clone(),
            outputs => panic!("{outputs:?}"),
        }
    };
    let first = apply(&mut relay, 2);
    assert_eq!(input(&mut relay, Input::Admitted { conn: 2 }), [], "it has proven no key");
    let Ok(Frame::Challenge { key, challenge, initiation }) = Frame::decode(&first) else {
        panic!()
    };
    let keys = StaticKeys::new(&guest, key).expect("a valid key");
    let entropy = Entropy::seeded(1);
    let received = keys.receive(&entropy, &OrderedSession::prologue(challenge), initiation);
    let (_, response) = received.and_then(|(it, _)| it.respond(b"\x01proof")).expect("respond");
    let proof = Frame::Proof { proof: &[], response: &response };
    assert_eq!(frame(&mut relay, 2, &proof), []);
    let ticket = [&guest.public().0[..], &challenge.to_be_bytes(), b"proof"].concat();
    assert_eq!(relay.ticket(2), Some(&*ticket));

    let request = Frame::Client { session: 1, body: b"" };
    for (conn, refused) in (3..).zip([proof, request, Frame::Rebind { hosted: Vec::new() }]) {
        apply(&mut relay, conn);
        assert!(is_closed(frame(&mut relay, conn, &refused)), "{refused:?}");
    }
    let admission = input(&mut relay, Input::Admitted { conn: 2 });
    assert!(admission.iter().any(|output| matches!(output, Output::Send { conn: 1, .. })));
    let rejection = input(&mut relay, Input::Rejected { conn: 2 });
    assert!(rejection.iter().any(|output| matches!(output, Output::Close { conn: 2, .. })));
}
