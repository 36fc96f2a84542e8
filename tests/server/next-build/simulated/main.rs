//! A rolling upgrade from this build to the next one, in one thread under virtual time. The members
//! are upgraded one by one while clients write, at times that depend on a seed. Runs in the next
//! build's sources: `cargo xtask test --long next-build`.

use std::collections::{BTreeMap, VecDeque};

use api::Message as _;
use api::kv::{PutRequest, RangeRequest, RangeResponse};
use api::session::{Answer, Call, ClientMessage, DoubleRequest, Request, Response, ServerMessage};
use api::{Error, Result};
use sim::random::Random;

/// Defines a module for one build. Each build has its own types, so they exchange only bytes.
macro_rules! build {
    ($name:ident: $api:ident, $driver:ident, $node:ident, $storage:ident) => {
        mod $name {
            use ::$api as api;
            use ::$driver as driver;
            use ::$node as node;
            use ::$storage as storage;
            include!("member.rs");
        }
    };
}

build!(this: this_api, this_driver, this_node, this_storage);
build!(next: api, driver, node, storage);

type Files = BTreeMap<String, Vec<u8>>;

/// An input for a member. A link's id is the number of the member at its other end.
enum Event<'a> {
    Tick,
    Up(u32),
    Down(u32),
    Frame(u32, &'a [u8]),
    Request(&'a [u8]),
}

/// An output of a member.
enum Effect {
    Frame(u32, Vec<u8>),
    Answer(Vec<u8>),
    Halt(String),
}

trait Member {
    fn handle(&mut self, now: u64, event: Event<'_>);
    fn poll(&mut self, now: u64) -> Option<Effect>;
    fn level(&self) -> u32;
    fn files(&self) -> Files;
}

const MEMBERS: u32 = 3;
/// The level of the next build.
const LEVEL: u32 = ::node::LEVEL;
const STEP_MS: u64 = 10;
/// Longer than any request or election takes.
const TIMEOUT_MS: u64 = 60_000;

struct Cluster {
    now: u64,
    random: Random,
    members: BTreeMap<u32, Box<dyn Member>>,
    /// Frames in flight, each with its sender and receiver.
    frames: VecDeque<(u32, u32, Vec<u8>)>,
    answers: Vec<(u64, Result<Response>)>,
    last_id: u64,
    halted: Option<String>,
}

impl Cluster {
    /// Starts a member, of the next build or of this one.
    fn start(&mut self, member: u32, next: bool, files: Files) -> std::result::Result<(), String> {
        let names: Vec<String> = (0..MEMBERS).map(|number| number.to_string()).collect();
        let name = (names[member as usize].as_str(), names.as_slice());
        let start = if next { next::start } else { this::start };
        let mut started = start(name, files, self.random.next_u64(), self.now)?;
        for (&other, running) in &mut self.members {
            running.handle(self.now, Event::Up(member));
            started.handle(self.now, Event::Up(other));
        }
        self.members.insert(member, started);
        Ok(())
    }

    /// Stops a member, and returns its files.
    fn stop(&mut self, member: u32) -> Files {
        let files = self.members.remove(&member).expect("the member runs").files();
        self.frames.retain(|(from, to, _)| ![*from, *to].contains(&member));
        for running in self.members.values_mut() {
            running.handle(self.now, Event::Down(member));
        }
        files
    }

    fn step(&mut self) {
        self.now += STEP_MS;
        for (from, to, frame) in std::mem::take(&mut self.frames) {
            if let Some(member) = self.members.get_mut(&to) {
                member.handle(self.now, Event::Frame(from, &frame));
            }
        }
        let mut halted = None;
        for (&number, member) in &mut self.members {
            member.handle(self.now, Event::Tick);
            while let Some(effect) = member.poll(self.now) {
                match effect {
                    Effect::Frame(to, frame) => self.frames.push_back((number, to, frame)),
                    Effect::Halt(reason) => halted = Some((number, reason)),
                    Effect::Answer(bytes) => {
                        let message = ServerMessage::decode(&*bytes).expect("decode the answer");
                        if let ServerMessage::Response(Answer { id, result }) = message {
                            self.answers.push((id, result));
                        }
                    }
                }
            }
        }
        if let Some((number, reason)) = halted {
            self.stop(number);
            self.halted = Some(reason);
        }
    }

    /// Steps until `condition` returns a value.
    fn until<T>(&mut self, mut condition: impl FnMut(&mut Self) -> Option<T>) -> T {
        let end = self.now + TIMEOUT_MS;
        loop {
            if let Some(found) = condition(self) {
                return found;
            }
            assert!(self.now < end, "the condition is never met");
            self.step();
        }
    }

    fn call(&mut self, member: u32, request: Request) -> Result<Response> {
        self.last_id += 1;
        let id = self.last_id;
        let bytes = ClientMessage::Request(Call { id, request, ..<_>::default() }).encode_to_vec();
        let running = self.members.get_mut(&member).expect("the member runs");
        running.handle(self.now, Event::Request(&bytes));
        self.until(|cluster| {
            let at = cluster.answers.iter().position(|(answered, _)| *answered == id)?;
            Some(cluster.answers.swap_remove(at).1)
        })
    }

    /// Retries a request until it succeeds, because there may be no leader yet.
    fn call_with_retry(&mut self, member: u32, request: &Request) -> Response {
        let end = self.now + TIMEOUT_MS;
        loop {
            match self.call(member, request.clone()) {
                Ok(response) => return response,
                Err(error) => assert!(self.now < end, "{error}"),
            }
            self.step();
        }
    }

    fn value(&mut self, member: u32) -> String {
        let read = Request::Range(RangeRequest { key: "k".into(), ..<_>::default() });
        let response =
            RangeResponse::try_from(self.call_with_retry(member, &read)).expect("a range");
        let value = response.kvs.first().map(|pair| pair.value.to_vec());
        String::from_utf8(value.unwrap_or_default()).expect("the value is UTF-8")
    }
}

fn put(value: &str, append: bool) -> Request {
    let (key, value) = ("k".into(), value.to_owned().into());
    Request::Put(PutRequest { key, value, append, ..<_>::default() })
}

fn rolling_upgrade(seed: u64) {
    let mut cluster = Cluster {
        now: 0,
        random: Random::new(seed),
        members: BTreeMap::new(),
        frames: VecDeque::new(),
        answers: Vec::new(),
        last_id: 0,
        halted: None,
    };
    for member in 0..MEMBERS {
        cluster.start(member, false, Files::new()).expect("start a new member");
    }
    let first = cluster.random.between(0, 3) as u32;
    for upgraded in 0..MEMBERS {
        for n in 0..cluster.random.between(1, 30) {
            let (member, value) = (cluster.random.between(0, 3) as u32, format!("{upgraded}.{n}"));
            cluster.call_with_retry(member, &put(&value, false));
            assert_eq!(cluster.value((member + 1) % MEMBERS), value);
        }
        if upgraded > 0 {
            // Even an upgraded member rejects the new requests.
            assert_eq!(cluster.call(first, put("lost", true)), Err(Error::NotCapable));
            assert!(cluster.members.values().all(|member| member.level() < LEVEL));
        }
        let member = (first + upgraded) % MEMBERS;
        let files = cluster.stop(member);
        for _ in 0..cluster.random.between(0, 300) {
            cluster.step();
        }
        cluster.start(member, true, files).expect("the next build opens this build's files");
    }
    cluster.until(|cluster| cluster.members.values().all(|m| m.level() == LEVEL).then_some(()));
    cluster.call_with_retry(0, &put("a", false));
    for n in 0..cluster.random.between(1, 20) {
        cluster.call_with_retry(n as u32 % MEMBERS, &put("b", true));
    }
    cluster.call_with_retry(1, &Request::Double(DoubleRequest { key: "k".into() }));
    let value = cluster.value(0);
    assert!(value.starts_with("ab") && value.len().is_multiple_of(2), "{value}");
    assert!((1..MEMBERS).all(|member| cluster.value(member) == value));

    // This build halts, either at its start or before it applies an unknown entry.
    let files = cluster.stop(first);
    let halted = match cluster.start(first, false, files.clone()) {
        Err(reason) => reason,
        Ok(()) => cluster.until(|cluster| cluster.halted.take()),
    };
    assert!(halted.starts_with(&format!("this cluster has reached level {LEVEL}")), "{halted}");
    cluster.start(first, true, files).expect("restart with the next build");
    assert_eq!(cluster.value(first), value);
}

#[test]
fn members_of_both_builds_work_together() {
    (0..50).for_each(rolling_upgrade);
}
