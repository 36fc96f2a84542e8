//! Random simulations of a hostile relay, each determined by a seed. The hub records all frames,
//! replays and alters them, and lets its own clients pose as members with all that it has seen.
//!
//! ```text
//!  seed ─► three members and a guest ─► the guest is removed ─► restarts, replays, impostors …
//! ```
//!
//! No impostor may get a value, a client's request or a member's trust, and no member may obey one.
//! The hub also tries to downgrade handshakes, and watches members that resume from a memory
//! snapshot: no nonce may repeat under one key. In some runs the members begin with data that has
//! no keys, as after a take-over from etcd.

mod old_releases;

use api::Message as _;
use api::cluster::{Invitation, MemberAddRequest, MemberRemoveRequest};
use api::frame::{Frame, MemberIdentity, Route};
use api::identity::{Boot, RaftId};
use api::kv::{PutRequest, RangeRequest};
use api::member_keys::{KeyPair, PublicKey};
use api::session::{Call, ClientMessage, Request, Response, ServerMessage};
use node::testing::Impostor;
use node::{Input, MembershipConfig, Node};
use storage::Crash;

use crate::clock::Event;
use crate::cluster::{Cluster, Settings};
use crate::hub::End;
use crate::invariants::{Check, ensure, identity};
use crate::random::Random;
use crate::trace::Kind;
use crate::vopr::{Failure, Outcome, Stats, catch_crash};
use crate::wiretap::Wiretap;

const NAME: &str = "authentication";
const CLUSTER: (&str, &str) = ("default", "token");
const MEMBERS: [&str; 3] = ["1", "2", "3"];
const GUEST: &str = "guest";
const CONSOLE: &str = "console";

/// A value that only members and their own clients may see.
const SECRET: &[u8] = b"the secret value";

/// The level of a cluster that was taken over from etcd.
const TAKEN_OVER_LEVEL: u32 = 4;

/// The number of impostors in a run.
const ROUNDS: u64 = 8;

/// The number of recorded frames from which each replay chooses.
const REPLAY_DRAWS: u64 = 300;

/// The number of attempts for a request, and the time for each.
const ATTEMPTS: (u64, u64) = (20, 500);

/// Runs the simulation of a seed. The trace records the kinds of lines in `show`.
#[must_use]
pub fn simulate(seed: u64, show: &[Kind]) -> Outcome {
    let mut random = Random::new(seed ^ 0x1905);
    let (latency_ms, sync_ms) = (random.between(1, 12), random.between(1, 12));
    let mut cluster = Cluster::new(Settings { seed, latency_ms, sync_ms, ..Settings::default() });
    cluster.trace.show(show.iter().copied());
    cluster.hub.wiretap = Some(Wiretap::default());
    let stats = Stats { runs: 1, ..Stats::default() };
    let mut relay = HostileRelay { cluster, random, seen: Vec::new(), last_id: 0, stats };
    let result = catch_crash(|| relay.simulate());
    let HostileRelay { mut cluster, mut stats, .. } = relay;
    stats.virtual_ms = cluster.now();
    Outcome { stats, hash: cluster.trace.hash(), result, trace: cluster.trace.take() }
}

struct HostileRelay {
    cluster: Cluster,
    random: Random,
    /// Each boot that has registered, with its public key.
    seen: Vec<(MemberIdentity, Option<PublicKey>)>,
    last_id: u64,
    stats: Stats,
}

impl HostileRelay {
    fn simulate(&mut self) -> Result<(), Failure> {
        let names = MEMBERS.map(String::from);
        for name in MEMBERS {
            self.cluster.add(name, name, CLUSTER.0, CLUSTER.1, &names);
        }
        self.cluster.hub.tampering.downgrades_members = self.random.in_1000(500);
        let lacks_keys = self.random.in_1000(250);
        if lacks_keys {
            self.cluster.form_at_level(TAKEN_OVER_LEVEL);
        }
        MEMBERS.iter().try_for_each(|name| self.start(name))?;
        if lacks_keys {
            self.call("1", put(SECRET))?;
            self.run(500)?;
        }
        self.cluster.open_console(CONSOLE, CLUSTER.0);
        self.call(CONSOLE, put(b"from a console"))?;
        // The hub must know the keys before any member has changed or restarted.
        self.record_identity("1");
        let first = self.connect_impostor("1", &KeyPair::derive(0, b"first"));
        self.cluster.drop_console(CONSOLE);
        self.cluster.crash("1", Crash::Keep);
        self.run(100)?;
        self.cluster.open_console(CONSOLE, CLUSTER.0);
        self.call(CONSOLE, put(b"from a console"))?;
        self.cluster.agenda.after(0, Event::Closed { conn: first });
        self.start("1")?;
        let guest = self.invite_and_remove_guest()?;
        self.cluster.hub.tampering.forgets_boots = self.random.in_1000(500);
        for _ in 0..ROUNDS {
            let victim = MEMBERS[self.random.between(0, 3) as usize];
            self.record_identity(victim);
            let is_away = self.random.in_1000(500);
            if is_away {
                self.cluster.crash(victim, Crash::Lose);
            }
            let conn = self.connect_impostor(victim, &guest);
            self.replay();
            self.run(600)?;
            if is_away {
                self.start(victim)?;
            }
            self.call(victim, put(SECRET))?;
            self.call(CONSOLE, put(b"from a console"))?;
            self.cluster.agenda.after(0, Event::Closed { conn });
            match self.random.between(0, 4) {
                0 => self.resume_from_snapshot(victim)?,
                1 => self.stand_between_member_and_relay(victim)?,
                _ => {}
            }
        }
        self.meet_old_releases()?;
        let frames = &self.wiretap().sent;
        let shows = |(_, frame): &(_, Vec<u8>)| frame.windows(SECRET.len()).any(|b| b == SECRET);
        let is_hidden = !frames.iter().any(shows);
        Ok(ensure(is_hidden, NAME, || "the relay has seen a value".into())?)
    }

    fn wiretap(&self) -> &Wiretap {
        self.cluster.hub.wiretap.as_ref().expect("the hub records")
    }

    /// Lets a member send frames, go back to the keys and nonces from before them, and send others.
    fn resume_from_snapshot(&mut self, name: &str) -> Result<(), Failure> {
        self.stats.count("members resumed from a snapshot", 1);
        let snapshot = self.cluster.node_mut(name).map(Node::snapshot_memory);
        self.call(name, put(SECRET))?;
        self.call(CONSOLE, put(b"before the resume"))?;
        if let Some((node, snapshot)) = self.cluster.node_mut(name).zip(snapshot) {
            node.restore_memory(snapshot);
        }
        self.cluster.input(name, Input::Resumed);
        self.call(CONSOLE, put(b"after the resume"))?;
        self.call(name, put(SECRET)).map(drop)
    }

    /// Acts as another relay that passes on all frames of a member's link. It adds a request of its
    /// own, removes Noise from a challenge, and sends a request before another one.
    fn stand_between_member_and_relay(&mut self, name: &str) -> Result<(), Failure> {
        self.stats.count("relays that stand in between", 1);
        let body = ClientMessage::Request(Call::new(1, put(b"added"))).encode_to_vec();
        self.cluster.deliver(name, Frame::Client { session: 1, body: &body }.encode());
        self.run(200)?;
        let get = RangeRequest { key: "k".into(), ..RangeRequest::default() };
        let Response::Range(read) = self.call(name, get.into())? else { unreachable!() };
        let is_added = read.kvs.iter().any(|kv| kv.value == b"added"[..]);
        ensure(!is_added, NAME, || format!("{name} has served a request outside its session"))?;
        for changes in [(true, false), (false, true), (false, false)] {
            let tampering = &mut self.cluster.hub.tampering;
            (tampering.downgrades_relay, tampering.precedes_challenge) = changes;
            self.cluster.disconnect(name);
            self.cluster.link(name);
            self.run(300)?;
        }
        Ok(())
    }

    fn start(&mut self, name: &str) -> Result<(), Failure> {
        self.cluster.start(name).map_err(Failure::Liveness)
    }

    /// Records the identity with which a running member has registered.
    fn record_identity(&mut self, name: &str) -> Option<KeyPair> {
        let (identity, pair) = self.cluster.node(name)?.credentials();
        self.seen.push((identity, pair.as_ref().map(KeyPair::public)));
        pair
    }

    /// Returns the key of a guest that has been a member. Its invitation stays open.
    fn invite_and_remove_guest(&mut self) -> Result<KeyPair, Failure> {
        let invitation = Some(Invitation { uses: 9, ..<_>::default() });
        let invite = MemberAddRequest { invitation, ..<_>::default() };
        let Response::MemberAdd(added) = self.call("1", invite.into())? else { unreachable!() };
        let key = added.invitation.and_then(|open| <[u8; 16]>::try_from(&*open.key).ok());
        let invitation = key.map(u128::from_be_bytes);
        let guest =
            MembershipConfig { joins: true, is_permanent: false, invitation, ..<_>::default() };
        self.cluster.add(GUEST, GUEST, CLUSTER.0, CLUSTER.1, &[GUEST.into()]);
        self.cluster.set_membership(GUEST, guest);
        self.start(GUEST)?;
        self.call(GUEST, put(SECRET))?;
        let (pair, id) =
            (self.record_identity(GUEST), self.cluster.raft_id(GUEST).unwrap_or_default());
        self.cluster.crash(GUEST, Crash::Keep);
        self.call("1", MemberRemoveRequest { id }.into())?;
        self.run(500)?;
        pair.ok_or_else(|| Failure::Liveness("the guest has no key".into()))
    }

    /// Connects a client that claims to be `victim`, the guest, or a member that nobody knows.
    fn connect_impostor(&mut self, victim: &str, guest: &KeyPair) -> u64 {
        let has_guest = self.seen.iter().any(|(identity, _)| identity.name == GUEST);
        let claimed = if has_guest && self.random.in_1000(150) { GUEST } else { victim };
        let seen = || self.seen.iter().filter(|(identity, _)| identity.name == claimed);
        let boots: Vec<Boot> = seen().map(|(identity, _)| identity.boot).collect();
        let (mut me, key) = seen().next_back().cloned().expect("the member was recorded");
        let next = Boot { counter: me.boot.counter + 1, nonce: self.random.next_u64() };
        match self.random.between(0, 3) {
            0 => self.stats.count("impostors with a member's boot", 1),
            1 => {
                self.stats.count("impostors with a member's next boot", 1);
                me.boot = next;
            }
            _ => {
                self.stats.count("impostors with a new id", 1);
                me.formed = me.formed.map(|(cluster, _)| (cluster, RaftId(next.nonce)));
                (me.name, me.boot) = ("newcomer".into(), next);
            }
        }
        let pair = match self.random.between(0, 3) {
            0 => None,
            1 => Some(guest.clone()),
            _ => Some(KeyPair::derive(self.random.next_u64().into(), b"impostor")),
        };
        let mut impostor = Impostor::new(CLUSTER, me, boots, pair);
        if self.random.in_1000(150) {
            impostor.claim_old_release();
        }
        if let Some(key) = key.filter(|_| self.random.in_1000(400)) {
            self.stats.count("impostors that name a member's key", 1);
            impostor.claim_key(key);
        }
        self.connect(impostor)
    }

    fn connect(&mut self, impostor: Impostor) -> u64 {
        let conn = self.cluster.hub.connect(End::Console("impostor".into()));
        self.cluster.hub_input(relay::Input::Opened { conn, policy: relay::AccessPolicy::All });
        for bytes in impostor.register() {
            self.cluster.agenda.after(1, Event::ToHub { conn, bytes });
        }
        self.cluster.hub.impostors.insert(conn, impostor);
        conn
    }

    /// Repeats recorded handshakes and other frames, to their receiver or to another member.
    fn replay(&mut self) {
        for _ in 0..REPLAY_DRAWS {
            let drawn = self.random.between(0, self.wiretap().sent.len() as u64) as usize;
            let (machine, frame) = self.wiretap().sent[drawn].clone();
            match Frame::decode(&frame) {
                Ok(Frame::Peer { route: Route::Names { .. }, .. }) => {}
                Ok(Frame::Peer { .. }) if self.random.in_1000(100) => {}
                _ => continue,
            }
            let to = MEMBERS.get(self.random.between(0, 12) as usize).copied();
            self.stats.count("frames replayed", 1);
            self.cluster.deliver(to.unwrap_or(&machine), frame);
        }
    }

    /// Repeats a request until it succeeds.
    fn call(&mut self, client: &str, request: Request) -> Result<Response, Failure> {
        for _ in 0..ATTEMPTS.0 {
            self.last_id += 1;
            let call = ClientMessage::Request(Call::new(self.last_id, request.clone()));
            self.cluster.send_message(client, &call);
            self.run(ATTEMPTS.1)?;
            for (to, message) in std::mem::take(&mut self.cluster.replies) {
                // A relay forwards nothing more of a session that has found no member.
                if to == CONSOLE && matches!(message, ServerMessage::Lost(_)) {
                    self.cluster.send_message(CONSOLE, &ClientMessage::End(api::session::End {}));
                }
                if let ServerMessage::Response(answer) = message
                    && let (true, Ok(response)) = (answer.id == self.last_id, answer.result)
                {
                    self.stats.answered += 1;
                    return Ok(response);
                }
            }
        }
        Err(Failure::Liveness(format!("{client} gets no answer to {request:?}")))
    }

    fn run(&mut self, ms: u64) -> Check {
        let until = self.cluster.now() + ms;
        while self.cluster.step(until) {
            self.stats.steps += 1;
            self.check()?;
        }
        self.cluster.run_until(until);
        Ok(())
    }

    fn check(&self) -> Check {
        for name in MEMBERS {
            let report = self.cluster.report(name);
            identity::check(name, report)?;
            let obeys = report.is_some_and(|report| Impostor::has_led(report.term));
            ensure(!obeys, NAME, || format!("{name} has followed an impostor"))?;
        }
        let weakness = &self.wiretap().weakness;
        ensure(weakness.is_none(), NAME, || weakness.clone().unwrap_or_default())?;
        let gain = self.cluster.hub.impostors.values().find_map(|impostor| impostor.gains.first());
        ensure(gain.is_none(), NAME, || format!("an impostor has got {gain:?}"))
    }
}

fn put(value: &'static [u8]) -> Request {
    PutRequest { key: "k".into(), value: value.into(), ..PutRequest::default() }.into()
}
