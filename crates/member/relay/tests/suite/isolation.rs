//! A misbehaving connection must not change what other clients get.
//!
//! The same inputs are run twice, once with an additional client, the *stranger*, which sends
//! invalid and forged frames. The outputs for the others must be the same in both runs, except for
//! what the stranger may send to them: that it is present, its report, and its own frames to peers.

use api::Bytes;
use api::frame::{ClientKind, Frame, MemberIdentity, Register, Route};
use api::identity::{Boot, ClusterId, Incarnation, RaftId};
use api::report::{MemberReport, Role};
use proptest::prelude::*;
use relay::{AccessPolicy, Config, Input, Output, Relay};

const STRANGER: u64 = 99;
const STRANGER_NAME: &str = "stranger";

/// An action of the stranger. It sends frames of every kind, frames that impersonate the others,
/// truncated frames, and random bytes.
#[derive(Clone, Debug)]
enum Action {
    Open,
    /// Registers with the others' cluster name, so that its later frames are not all dropped.
    Join(Vec<u8>),
    Close,
    Frame(Vec<u8>),
}

fn identity() -> impl Strategy<Value = MemberIdentity> {
    let name = prop_oneof![Just(STRANGER_NAME), Just("1")].prop_map(str::to_owned);
    let formed = prop_oneof![Just(None), Just(Some((ClusterId(2), RaftId(7))))];
    // The stranger never uses another member's incarnation (the id of its data directory): the
    // relay would take that for a reconnection, and close the older connection.
    (name, 50_u128..52, 1_u64..3, formed).prop_map(|(name, inc, counter, formed)| MemberIdentity {
        name,
        incarnation: Incarnation(inc),
        boot: Boot { counter, nonce: 5 },
        formed,
    })
}

fn register() -> impl Strategy<Value = Frame<'static>> {
    let cluster = prop_oneof![Just("a"), Just("b"), Just("")].prop_map(str::to_owned);
    let who = prop_oneof![Just(ClientKind::Console), identity().prop_map(ClientKind::Member)];
    (cluster, who).prop_map(|(cluster, who)| {
        Frame::Register(Register { cluster, build: String::new(), who, key: None })
    })
}

fn route() -> impl Strategy<Value = Route> {
    let name = || prop_oneof![Just("1"), Just("2"), Just(STRANGER_NAME)].prop_map(str::to_owned);
    let names = (name(), name()).prop_map(|(from, to)| Route::Names { from, to });
    let members = (1_u64..3, 1_u64..4, 1_u64..4).prop_map(|(cluster, from, to)| Route::Members {
        cluster: ClusterId(cluster),
        from: RaftId(from),
        from_boot: Boot { counter: 1, nonce: 1 },
        to: RaftId(to),
        to_boot: Boot { counter: 1, nonce: 1 },
        counter: 1,
    });
    prop_oneof![names, members]
}

fn any_frame() -> impl Strategy<Value = Vec<u8>> {
    let report = identity().prop_map(|p| {
        Frame::Report(MemberReport {
            name: p.name,
            cluster: p.formed.map(|(cluster, _)| cluster),
            raft: p.formed.map(|(_, raft)| raft),
            boot: p.boot,
            role: Role::Leader,
            ..MemberReport::default()
        })
    });
    let body: &'static [u8] = b"\x02body";
    let others = [1, 2].map(member_identity).map(|p| (p.name, p.boot));
    let frame = prop_oneof![
        4 => register(),
        1 => report,
        2 => route().prop_map(move |route| Frame::Peer { route, body }),
        1 => (0_u64..4).prop_map(move |session| Frame::Client { session, body }),
        1 => (0_u64..4).prop_map(move |session| Frame::Server { session, body }),
        1 => identity().prop_map(Frame::Present),
        1 => identity().prop_map(Frame::Gone),
        // The stranger claims that it runs the other members.
        1 => Just(Frame::Rebind { hosted: others.into() }),
        1 => Just(Frame::Rebound { reason: String::new() }),
    ];
    let damaged = (frame.prop_map(|f| f.encode()), any::<proptest::sample::Index>());
    prop_oneof![
        3 => damaged.clone().prop_map(|(bytes, _)| bytes),
        1 => damaged.prop_map(|(mut bytes, length)| {
            // Only truncate: changed bytes could make it a valid frame of another client.
            bytes.truncate(length.index(bytes.len() + 1));
            bytes
        }),
        1 => proptest::collection::vec(any::<u8>(), 0..40),
    ]
}

fn action() -> impl Strategy<Value = Action> {
    let kinds =
        prop_oneof![Just(ClientKind::Console), Just(ClientKind::Member(stranger_identity()))];
    let join = kinds.prop_map(|who| {
        let register = Register { cluster: "a".into(), build: String::new(), who, key: None };
        Action::Join(Frame::Register(register).encode())
    });
    let frame = any_frame().prop_map(Action::Frame);
    prop_oneof![1 => Just(Action::Open), 1 => Just(Action::Close), 3 => join, 8 => frame]
}

fn stranger_identity() -> MemberIdentity {
    MemberIdentity {
        name: STRANGER_NAME.into(),
        incarnation: Incarnation(50),
        boot: Boot { counter: 1, nonce: 5 },
        formed: None,
    }
}

fn member_identity(number: u64) -> MemberIdentity {
    MemberIdentity {
        name: number.to_string(),
        incarnation: Incarnation(number.into()),
        boot: Boot { counter: 1, nonce: 1 },
        formed: Some((ClusterId(1), RaftId(number))),
    }
}

/// The inputs of the well-behaved clients, step by step: two members of cluster `a`, and a console.
fn well_behaved_inputs() -> Vec<Vec<Input>> {
    let frame = |conn, frame: Frame<'_>| Input::Frame { conn, bytes: frame.encode().into() };
    let register = |conn, who| {
        let register = Register { cluster: "a".into(), build: String::new(), who, key: None };
        vec![
            Input::Opened { conn, policy: AccessPolicy::All },
            frame(conn, Frame::Register(register)),
        ]
    };
    let peer = |from, to| {
        let boot = Boot { counter: 1, nonce: 1 };
        let cluster = ClusterId(1);
        let from_boot = boot;
        let to_boot = boot;
        let from = RaftId(from);
        let to = RaftId(to);
        let route = Route::Members { cluster, from, from_boot, to, to_boot, counter: 1 };
        Frame::Peer { route, body: b"append" }
    };
    vec![
        register(1, ClientKind::Member(member_identity(1))),
        register(2, ClientKind::Member(member_identity(2))),
        register(3, ClientKind::Console),
        vec![frame(1, peer(1, 2))],
        vec![frame(3, Frame::Client { session: 1, body: b"get" })],
        vec![frame(1, Frame::Server { session: 1, body: b"answer" })],
        vec![Input::Closed { conn: 1 }],
        vec![frame(3, Frame::Client { session: 1, body: b"get" })],
        vec![frame(2, Frame::Server { session: 1, body: b"answer" })],
        vec![Input::Closed { conn: 3 }],
    ]
}

/// Collects the outputs for the others, except for those about the stranger.
fn drain(relay: &mut Relay, outputs: &mut Vec<Output>) {
    while let Some(output) = relay.poll() {
        match output {
            Output::Send { conn, ref frame } if conn != STRANGER && !is_about_stranger(frame) => {
                outputs.push(output);
            }
            Output::Close { conn, .. } if conn != STRANGER => outputs.push(output),
            Output::SaveBinding { ref name, .. } => {
                assert_ne!(name, "a", "the stranger changed the others' binding");
            }
            _ => {}
        }
    }
}

fn is_about_stranger(frame: &Bytes) -> bool {
    let is_stranger = |name: &str, boot: Boot| name == STRANGER_NAME || boot.nonce == 5;
    match Frame::decode(frame).expect("the relay sends valid frames") {
        Frame::Present(p) | Frame::Gone(p) => is_stranger(&p.name, p.boot),
        Frame::Report(r) => is_stranger(&r.name, r.boot),
        // Ignores the stranger's sessions with the members, and its frames to them under its own
        // name.
        Frame::Client { body, .. } => body != b"get",
        Frame::Peer { route: Route::Names { .. }, .. } => true,
        _ => false,
    }
}

fn run(actions: &[Vec<Action>]) -> Vec<Output> {
    let bindings = [("a".to_owned(), ClusterId(1))].into();
    let mut relay = Relay::new(Config { bindings, ..Config::default() });
    let mut outputs = Vec::new();
    for (step, inputs) in well_behaved_inputs().into_iter().enumerate() {
        for input in inputs {
            relay.handle(with_request_session(input, &outputs));
            drain(&mut relay, &mut outputs);
        }
        for action in actions.get(step).into_iter().flatten() {
            let frame =
                |bytes: &Vec<u8>| Input::Frame { conn: STRANGER, bytes: bytes.clone().into() };
            match action {
                Action::Open => {
                    relay.handle(Input::Opened { conn: STRANGER, policy: AccessPolicy::All });
                }
                Action::Close => relay.handle(Input::Closed { conn: STRANGER }),
                Action::Frame(bytes) => relay.handle(frame(bytes)),
                Action::Join(bytes) => {
                    relay.handle(Input::Closed { conn: STRANGER });
                    relay.handle(Input::Opened { conn: STRANGER, policy: AccessPolicy::All });
                    relay.handle(frame(bytes));
                }
            }
            drain(&mut relay, &mut outputs);
        }
    }
    outputs
}

/// Sets the session number of a member's answer to that of the last request.
fn with_request_session(input: Input, outputs: &[Output]) -> Input {
    let Input::Frame { conn, bytes } = &input else { return input };
    let Ok(Frame::Server { body, .. }) = Frame::decode(bytes) else { return input };
    let requested = outputs.iter().rev().find_map(|output| match output {
        Output::Send { conn: to, frame } if to == conn => match Frame::decode(frame) {
            Ok(Frame::Client { session, .. }) => Some(session),
            _ => None,
        },
        _ => None,
    });
    let session = requested.expect("the member received a request");
    Input::Frame { conn: *conn, bytes: Frame::Server { session, body }.encode().into() }
}

/// Sets session numbers to 0, because they depend on how many sessions the stranger has opened.
fn without_session_numbers(outputs: Vec<Output>) -> Vec<Output> {
    let normalize = |output| match output {
        Output::Send { conn, frame } => match Frame::decode(&frame) {
            Ok(Frame::Client { body, .. }) => {
                let frame = Frame::Client { session: 0, body }.encode().into();
                Output::Send { conn, frame }
            }
            _ => Output::Send { conn, frame },
        },
        other => other,
    };
    outputs.into_iter().map(normalize).collect()
}

proptest! {
    #[test]
    fn a_misbehaving_connection_does_not_affect_others(
        actions in proptest::collection::vec(proptest::collection::vec(action(), 0..5), 0..10)
    ) {
        prop_assert_eq!(without_session_numbers(run(&actions)), without_session_numbers(run(&[])));
    }
}
