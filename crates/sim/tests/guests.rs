//! Guests (members that are not permanent) join, vote, disappear and return for minutes of virtual
//! time, and the servers restart one at a time. The cluster must work whenever its servers alone
//! would have a majority. `SEEDS=N MINUTES=N` runs longer.

use std::env;

use api::cluster::{Invitation, MemberAddRequest};
use api::kv::PutRequest;
use api::session::{Call, ClientMessage, Request, ServerMessage};
use node::Changes;
use sim::random::Random;
use sim::{Cluster, Links, Settings};
use storage::Crash;

const GUESTS: u64 = 5;
const KEY: u128 = 7;

/// The time in which a majority must elect a leader and serve. A member may wait for two election
/// timeouts.
const SERVES_MS: u64 = 7000;

/// The longest pause between two rounds of crashes and restarts.
const PAUSE_MS: u64 = 20_000;

struct Party {
    cluster: Cluster,
    servers: Vec<String>,
    guests: Vec<String>,
    asked: u64,
}

impl Party {
    fn new(seed: u64, servers: u64) -> Self {
        let names = |from: u64, count: u64| (from..from + count).map(|it| it.to_string()).collect();
        let (servers, guests): (Vec<String>, Vec<String>) = (names(1, servers), names(10, GUESTS));
        let settings = Settings { seed, links: Links::Hub, ..Settings::default() };
        let mut cluster = Cluster::new(settings);
        for name in &servers {
            cluster.add(name, name, "default", "token", &servers);
            cluster.start(name).expect("start the node");
        }
        for name in &guests {
            cluster.add(name, name, "default", "token", std::slice::from_ref(name));
            let (joins, is_permanent, invitation) = (true, false, Some(KEY));
            let changes = Changes { joins, is_permanent, invitation, ..Changes::default() };
            cluster.set_changes(name, changes);
        }
        Self { cluster, servers, guests, asked: 0 }
    }

    /// Retries a request to a member until it succeeds or times out.
    fn succeeds(&mut self, machine: &str, request: &Request) -> bool {
        let until = self.cluster.now() + SERVES_MS;
        while self.cluster.now() < until {
            self.asked += 1;
            let call = Call::new(self.asked, request.clone());
            self.cluster.replies.clear();
            self.cluster.send_message(machine, &ClientMessage::Request(call));
            let soon = self.cluster.now() + 500;
            while self.cluster.now() < soon && self.cluster.step(soon) {
                let done = |(_, message): &(String, ServerMessage)| match message {
                    ServerMessage::Response(answer) => {
                        answer.id == self.asked && answer.result.is_ok()
                    }
                    _ => false,
                };
                if self.cluster.replies.iter().any(done) {
                    return true;
                }
            }
            self.cluster.run_until(soon);
        }
        false
    }

    fn runs(&self, names: &[String]) -> Vec<String> {
        names.iter().filter(|name| self.cluster.is_running(name)).cloned().collect()
    }
}

#[test]
fn guests_that_leave_do_not_cost_the_majority() {
    let number = |name: &str, usual: u64| {
        env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(usual)
    };
    let minutes = number("MINUTES", 3);
    for seed in 0..number("SEEDS", 5) {
        let mut random = Random::new(seed);
        let mut party = Party::new(seed, 1 + seed % 5);
        let invitation = Invitation {
            key: KEY.to_be_bytes().to_vec().into(),
            uses: 99,
            votes: true,
            ..Invitation::default()
        };
        let add = MemberAddRequest { invitation: Some(invitation), ..<_>::default() }.into();
        assert!(party.succeeds("1", &add), "seed {seed}: the invitation fails");
        let mut most_voters = 0;
        while party.cluster.now() < minutes * 60_000 {
            let pause = random.between(1, PAUSE_MS);
            party.cluster.run_until(party.cluster.now() + pause);
            for guest in party.guests.clone() {
                match (party.cluster.is_running(&guest), random.in_1000(400)) {
                    (true, true) => party.cluster.crash(&guest, Crash::Lose),
                    (false, true) => party.cluster.start(&guest).expect("start the node"),
                    _ => {}
                }
            }
            let here = party.runs(&party.servers.clone());
            let spare = here.len() - (party.servers.len() / 2 + 1);
            let server = &party.servers[random.between(0, party.servers.len() as u64) as usize];
            match party.cluster.is_running(server) {
                true if spare > 0 => party.cluster.crash(&server.clone(), Crash::Lose),
                true => {}
                false => party.cluster.start(&server.clone()).expect("start the node"),
            }
            let here = party.runs(&party.servers.clone());
            let put = PutRequest { key: "k".into(), ..PutRequest::default() }.into();
            let (now, guests) = (party.cluster.now(), party.runs(&party.guests.clone()));
            assert!(
                party.succeeds(&here[0], &put),
                "seed {seed}, {now} ms: {} of {} servers and the guests {guests:?} do not serve",
                here.len(),
                party.servers.len(),
            );
            let report = party.cluster.report(&here[0]).expect("the node runs");
            most_voters = most_voters.max(report.peers.len() + 1 - report.observers.len());
        }
        let expected = party.servers.len() + usize::from(party.servers.len().is_multiple_of(2));
        assert_eq!(most_voters, expected, "seed {seed}: the highest number of voters");
    }
}
