//! Tests that a member which is turned away gets one answer, and nothing else.

use api::frame::{ClientKind, CloseCode, Frame, MemberIdentity, Register, Route};
use api::identity::{ClusterId, RaftId};
use api::limits::MEMBER_NAME_CHARS;
use api::member_keys::PublicKey;
use relay::{AccessPolicy, Config, Input, Output, Relay};

const OTHER: u64 = 1;
const OWN: u64 = 2;
const REMOVED: u64 = 3;
const CLUSTER: ClusterId = ClusterId(7);

#[test]
fn only_the_answer_of_the_member_that_was_asked_is_passed_on() {
    let mut relay = with_inquiry();
    let route = Route::Names { from: "gone".into(), to: "own".into() };
    assert_eq!(frame(&mut relay, REMOVED, &Frame::Peer { route, body: b"hello" }), []);
    let answer = Frame::InquiryAnswer { conn: REMOVED, notice: b"notice" };
    assert_eq!(frame(&mut relay, REMOVED, &answer), []);
    assert_eq!(frame(&mut relay, OTHER, &answer), []);
    let outputs = frame(&mut relay, OWN, &answer);
    let notice = Output::Send { conn: REMOVED, frame: b"notice".to_vec().into() };
    assert_eq!(outputs[..2], [sent(REMOVED, &Frame::Present(identity("own", CLUSTER))), notice]);
    assert_eq!(only_refusal(&outputs[2..]), CloseCode::Uninvited);
    assert_eq!(frame(&mut relay, OWN, &answer), []);
}

#[test]
fn without_a_notice_a_member_hears_only_the_refusal() {
    let empty = Frame::InquiryAnswer { conn: REMOVED, notice: b"" }.encode().into();
    for (end, code) in [
        (Input::Frame { conn: OWN, bytes: empty }, CloseCode::Uninvited),
        (Input::CheckLiveness, CloseCode::Full),
        (Input::Rejected { conn: REMOVED }, CloseCode::Full),
    ] {
        assert_eq!(only_refusal(&input(&mut with_inquiry(), end)), code);
    }
}

#[test]
fn no_inquiry_is_made_for_a_stranger_or_at_a_full_queue() {
    let long = "n".repeat(MEMBER_NAME_CHARS + 1);
    for (member, is_full, code) in [
        (identity("gone", ClusterId(8)), false, CloseCode::Uninvited),
        (identity(&long, CLUSTER), false, CloseCode::Malformed),
        (identity("gone", CLUSTER), true, CloseCode::Full),
    ] {
        let mut relay = server();
        if is_full {
            input(&mut relay, Input::Full { conn: OWN });
        }
        let outputs = register(&mut relay, (REMOVED, AccessPolicy::Consoles), member);
        assert_eq!(only_refusal(&outputs), code);
    }
}

/// The relay of a server, with that server's member and another one.
fn server() -> Relay {
    let bindings = [("c".to_owned(), CLUSTER)].into();
    let mut relay = Relay::new(Config { bindings, ..Config::default() });
    register(&mut relay, (OTHER, AccessPolicy::OfServer), identity("other", CLUSTER));
    register(&mut relay, (OWN, AccessPolicy::All), identity("own", CLUSTER));
    relay
}

fn with_inquiry() -> Relay {
    let (mut relay, member) = (server(), identity("gone", CLUSTER));
    let outputs = register(&mut relay, (REMOVED, AccessPolicy::Consoles), member.clone());
    let inquiry = Frame::Inquiry { conn: REMOVED, member, key: PublicKey([1; 32]) };
    assert_eq!(outputs, [sent(OWN, &inquiry)]);
    relay
}

fn identity(name: &str, cluster: ClusterId) -> MemberIdentity {
    let formed = Some((cluster, RaftId(name.len() as u64)));
    MemberIdentity { name: name.into(), formed, ..MemberIdentity::default() }
}

fn register(
    relay: &mut Relay,
    (conn, policy): (u64, AccessPolicy),
    member: MemberIdentity,
) -> Vec<Output> {
    input(relay, Input::Opened { conn, policy });
    let (who, key) = (ClientKind::Member(member), Some(PublicKey([1; 32])));
    let register = Register { cluster: "c".into(), who, key, ..Register::default() };
    frame(relay, conn, &Frame::Register(register))
}

fn only_refusal(outputs: &[Output]) -> CloseCode {
    let [Output::Send { conn: REMOVED, .. }, Output::Close { conn: REMOVED, code, .. }] = outputs
    else {
        panic!("{outputs:?}")
    };
    *code
}

fn sent(conn: u64, frame: &Frame<'_>) -> Output {
    Output::Send { conn, frame: frame.encode().into() }
}

fn frame(relay: &mut Relay, conn: u64, frame: &Frame<'_>) -> Vec<Output> {
    input(relay, Input::Frame { conn, bytes: frame.encode().into() })
}

fn input(relay: &mut Relay, input: Input) -> Vec<Output> {
    relay.handle(input);
    std::iter::from_fn(|| relay.poll()).collect()
}
