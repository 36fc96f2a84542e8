//! Tabs with control planes, on three simulated members. Each session is a console of the hub.

use std::collections::{BTreeMap, BTreeSet};

use api::history::HistoryPartResponse;
use api::kv::{KeyValue, PutRequest, RangeRequest, RangeResponse};
use api::session::{Call, ClientMessage, Request, Response, ServerMessage};
use api::{Error, Message};
use kvorum_control_plane::{CommandId, ControlPlane, Output};
use serde_json::Value;
use sim::random::Random;
use sim::{Cluster, Settings};
use storage::Crash;

pub(crate) const MEMBERS: [&str; 3] = ["1", "2", "3"];
const STEP_MS: u64 = 10;
/// 2026-12-26T23:07:40Z
const START_MS: u64 = 1_798_326_460_000;

pub(crate) struct World {
    pub(crate) cluster: Cluster,
    now: u64,
    tabs: Vec<Tab>,
    random: Random,
    /// The number of the next messages from etcd that are lost.
    losses: u64,
    /// The answers to the test's own calls.
    answers: Vec<Response>,
}

struct Tab {
    name: u64,
    plane: ControlPlane,
    sessions: BTreeSet<u64>,
    inbox: Vec<(u64, ServerMessage)>,
    printed: BTreeMap<CommandId, String>,
    /// The time until which its browser does not let it run.
    sleeps_until: u64,
}

fn start_cluster(seed: u64, backup: Option<(&HistoryPartResponse, i64)>) -> Cluster {
    let mut cluster = Cluster::new(Settings { seed, ..Settings::default() });
    for name in MEMBERS {
        cluster.add(name, name, "default", "token", &MEMBERS.map(String::from));
        if let Some((backup, bump)) = backup {
            cluster.restore_backup(name, backup, bump);
        }
        cluster.start(name).unwrap();
    }
    assert!(cluster.run_to(10_000, Cluster::has_leader));
    cluster
}

impl Tab {
    fn console(&self, session: u64) -> String {
        format!("{}/{session}", self.name)
    }

    fn turn(&mut self, now: u64, cluster: &mut Cluster) {
        for (session, message) in std::mem::take(&mut self.inbox) {
            self.plane.receive(now, session, &message.encode_to_vec());
        }
        if self.plane.wake_at() <= now {
            self.plane.tick(now);
        }
        while let Some(output) = self.plane.poll() {
            match output {
                Output::Send { session, body } => {
                    if self.sessions.insert(session) {
                        cluster.open_console(&self.console(session), "default");
                    }
                    let message = ClientMessage::decode(&*body).unwrap();
                    cluster.send_message(&self.console(session), &message);
                    if matches!(message, ClientMessage::End(_)) {
                        cluster.drop_console(&self.console(session));
                        self.sessions.remove(&session);
                    }
                }
                Output::Exit { command, outcome } => {
                    assert!(!outcome.has_failed || !outcome.stderr.is_empty());
                    self.printed.insert(command, outcome.stdout + &outcome.stderr);
                }
            }
        }
    }

    fn disconnect(&mut self, cluster: &mut Cluster) {
        for session in std::mem::take(&mut self.sessions) {
            cluster.drop_console(&self.console(session));
            self.inbox.push((session, ServerMessage::Lost(Error::Stopped)));
        }
    }
}

impl World {
    pub(crate) fn new(seed: u64, tabs: usize) -> Self {
        let (cluster, random) = (start_cluster(seed, None), Random::new(seed));
        let (now, answers) = (START_MS, Vec::new());
        let mut world = Self { cluster, now, tabs: Vec::new(), random, losses: 0, answers };
        (0..tabs).for_each(|_| world.open());
        world.settle();
        world
    }

    fn open(&mut self) {
        let name = self.random.next_u64();
        let (plane, (sessions, inbox, printed)) =
            (ControlPlane::new(self.now, name), <_>::default());
        self.tabs.push(Tab { name, plane, sessions, inbox, printed, sleeps_until: 0 });
    }

    pub(crate) fn close(&mut self, tab: usize) {
        self.tabs.remove(tab).disconnect(&mut self.cluster);
    }

    pub(crate) fn wait(&mut self, milliseconds: u64) {
        for _ in 0..milliseconds.div_ceil(STEP_MS) {
            self.now += STEP_MS;
            self.cluster.run_until(self.cluster.now() + STEP_MS);
            for (console, message) in std::mem::take(&mut self.cluster.replies) {
                self.deliver(&console, message);
            }
            for tab in self.tabs.iter_mut().filter(|tab| tab.sleeps_until <= self.now) {
                tab.turn(self.now, &mut self.cluster);
            }
            if self.now.is_multiple_of(200) {
                let awake = self.tabs.iter().filter(|tab| tab.sleeps_until <= self.now);
                let leaders = awake.filter(|tab| tab.plane.view()["manager"] == "leads");
                assert!(leaders.count() <= 1, "two tabs lead");
            }
        }
    }

    fn deliver(&mut self, console: &str, message: ServerMessage) {
        match (console.split_once('/'), message) {
            (None, ServerMessage::Response(answer)) => self.answers.push(answer.result.unwrap()),
            (Some(_), ServerMessage::Response(_)) if self.losses > 0 => self.losses -= 1,
            (Some((name, session)), message) => {
                let tab = self.tabs.iter_mut().find(|tab| tab.name.to_string() == name);
                tab.map(|tab| tab.inbox.push((session.parse().unwrap(), message))).unwrap_or(());
            }
            _ => {}
        }
    }

    /// Waits for as long as the controllers need.
    pub(crate) fn settle(&mut self) {
        self.wait(8000);
    }

    pub(crate) fn start(&mut self, tab: usize, line: &str, documents: Vec<Value>) -> CommandId {
        self.tabs[tab].plane.run(self.now, line.split(' ').map(Into::into).collect(), documents)
    }

    /// Runs a command line in the first tab, and returns all that it prints.
    pub(crate) fn run(&mut self, line: &str, documents: Vec<Value>) -> String {
        let command = self.start(0, line, documents);
        while !self.tabs[0].printed.contains_key(&command) {
            self.wait(STEP_MS);
        }
        self.tabs[0].printed[&command].clone()
    }

    pub(crate) fn kubectl(&mut self, arguments: &str) -> String {
        self.run(&format!("kubectl {arguments}"), Vec::new())
    }

    pub(crate) fn restart_api_server(&mut self, tab: usize) {
        self.tabs[tab].plane.restart_api_server(self.now);
    }

    pub(crate) fn view(&self, tab: usize) -> Value {
        self.tabs[tab].plane.view()
    }

    pub(crate) fn fact(&self, tab: usize, name: &str) -> String {
        let view = self.view(tab);
        let fact = view["facts"].as_array().unwrap().iter().find(|fact| fact[0] == name);
        fact.map_or("none", |fact| fact[1].as_str().unwrap()).into()
    }

    pub(crate) fn backup(&self) -> HistoryPartResponse {
        self.cluster.node(MEMBERS[0]).unwrap().backup()
    }

    /// Replaces the cluster by a restored one, under the running control planes.
    pub(crate) fn restore(&mut self, backup: &HistoryPartResponse, bump: i64) {
        self.tabs.iter_mut().for_each(|tab| tab.disconnect(&mut self.cluster));
        self.cluster = start_cluster(self.random.next_u64(), Some((backup, bump)));
        self.settle();
    }

    pub(crate) fn inject_fault(&mut self, random: &mut Random) {
        let member = MEMBERS[random.between(0, 3) as usize];
        let tab = random.between(0, self.tabs.len() as u64) as usize;
        match random.between(0, 14) {
            0 | 1 if self.cluster.is_running(member) => self.cluster.crash(member, Crash::Keep),
            2 => self.cluster.freeze(member),
            3 => self.cluster.unlink(member),
            4 => self.tabs[tab].disconnect(&mut self.cluster),
            5 => self.tabs[tab].sleeps_until = self.now + random.between(0, 15_000),
            6 => self.restart_api_server(tab),
            7 => self.losses = 3,
            8 => {
                self.close(tab);
                self.open();
            }
            _ => self.heal(),
        }
    }

    pub(crate) fn heal(&mut self) {
        for member in MEMBERS {
            self.cluster.thaw(member);
            self.cluster.link(member);
            if !self.cluster.is_running(member) {
                self.cluster.start(member).unwrap();
            }
        }
    }

    fn call(&mut self, request: Request) -> Response {
        assert!(self.cluster.send_message("1", &ClientMessage::Request(Call::new(1, request))));
        while self.answers.is_empty() {
            self.wait(STEP_MS);
        }
        self.answers.remove(0)
    }

    pub(crate) fn range(&mut self, prefix: &str) -> Vec<KeyValue> {
        let range_end = api::prefix_end(prefix.as_bytes());
        let range = RangeRequest { key: prefix.to_owned().into(), range_end, ..<_>::default() };
        RangeResponse::try_from(self.call(range.into())).unwrap().kvs
    }

    pub(crate) fn objects(&mut self, prefix: &str) -> Vec<k8s::Object> {
        self.range(prefix).iter().map(|pair| k8s::Object::read(&pair.value, 0).unwrap()).collect()
    }

    pub(crate) fn put(&mut self, key: &'static str, value: &[u8]) {
        let put = PutRequest { key: key.into(), value: value.to_vec().into(), ..<_>::default() };
        self.call(put.into());
    }

    pub(crate) fn revision(&mut self) -> i64 {
        self.call(RangeRequest { key: "a".into(), ..<_>::default() }.into()).header().revision
    }
}
