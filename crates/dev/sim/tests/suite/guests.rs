//! Guests (members that are not permanent) join, vote, disappear and return for minutes of virtual
//! time, and the servers restart one at a time. The cluster must work whenever its servers alone
//! would have a majority. `SEEDS=N MINUTES=N` runs longer.

use std::env;

use api::cluster::{Invitation, MemberAddRequest, MemberListRequest};
use api::identity::Incarnation;
use api::kv::PutRequest;
use api::lease::LeaseGrantRequest;
use api::member_keys::PublicKey;
use api::session::{Call, ClientMessage, Request, Response, ServerMessage};
use node::{MembershipConfig, StorageLimits};
use sim::random::Random;
use sim::{Cluster, Links, Settings};
use storage::Crash;

const GUESTS: u64 = 5;
const INVITATION_KEY: u128 = 7;

/// The time limit for a majority to elect a leader and serve. It allows for a member that waits two
/// election timeouts before it campaigns.
const REQUEST_TIMEOUT_MS: u64 = 7000;

/// The longest pause between two rounds of crashes and restarts.
const PAUSE_MS: u64 = 20_000;

struct Fixture {
    cluster: Cluster,
    servers: Vec<String>,
    guests: Vec<String>,
    last_id: u64,
}

impl Fixture {
    fn new(seed: u64, servers: u64, limits: StorageLimits) -> Self {
        let names = |from: u64, count: u64| (from..from + count).map(|n| n.to_string()).collect();
        let (servers, guests): (Vec<String>, Vec<String>) = (names(1, servers), names(10, GUESTS));
        let settings = Settings { seed, limits, links: Links::Hub, ..Settings::default() };
        let mut cluster = Cluster::new(settings);
        for name in &servers {
            cluster.add(name, name, "default", "token", &servers);
            cluster.start(name).expect("start the node");
        }
        for name in &guests {
            cluster.add(name, name, "default", "token", std::slice::from_ref(name));
            let guest_options = MembershipConfig {
                joins: true,
                is_permanent: false,
                invitation: Some(INVITATION_KEY),
                ..MembershipConfig::default()
            };
            cluster.set_membership(name, guest_options);
        }
        let mut fixture = Self { cluster, servers, guests, last_id: 0 };
        let key = INVITATION_KEY.to_be_bytes().to_vec().into();
        let invitation = Some(Invitation { key, uses: 99, votes: true, ..<_>::default() });
        let add = MemberAddRequest { invitation, ..<_>::default() }.into();
        assert!(fixture.succeeds("1", &add), "seed {seed}: cannot create the invitation");
        fixture
    }

    /// One server, and all guests.
    fn joined(limits: StorageLimits) -> Self {
        let mut fixture = Self::new(1, 1, limits);
        for guest in fixture.guests.clone() {
            fixture.cluster.start(&guest).expect("start the node");
            assert!(fixture.succeeds(&guest, &put_of(1)));
        }
        fixture
    }

    /// Retries a request to a member until it succeeds or times out.
    fn succeeds(&mut self, machine: &str, request: &Request) -> bool {
        let until = self.cluster.now() + REQUEST_TIMEOUT_MS;
        while self.cluster.now() < until {
            self.last_id += 1;
            let call = Call::new(self.last_id, request.clone());
            self.cluster.replies.clear();
            self.cluster.send_message(machine, &ClientMessage::Request(call));
            let deadline = self.cluster.now() + 500;
            while self.cluster.now() < deadline && self.cluster.step(deadline) {
                let done = |(_, message): &(String, ServerMessage)| match message {
                    ServerMessage::Response(answer) => {
                        answer.id == self.last_id && answer.result.is_ok()
                    }
                    _ => false,
                };
                if self.cluster.replies.iter().any(done) {
                    return true;
                }
            }
            self.cluster.run_until(deadline);
        }
        false
    }

    /// The response to a request that must succeed.
    fn response(&mut self, machine: &str, request: &Request) -> Response {
        assert!(self.succeeds(machine, request), "{request:?}");
        let response = self.cluster.replies.iter().find_map(|(_, message)| match message {
            ServerMessage::Response(answer) if answer.id == self.last_id => {
                answer.result.clone().ok()
            }
            _ => None,
        });
        response.expect("the request has succeeded")
    }

    /// Creates an invitation with a deadline, and gives it to all guests.
    fn invite_for(&mut self, key: u128, seconds: i64) {
        let grant = LeaseGrantRequest::of_invitation(seconds).into();
        let Response::LeaseGrant(lease) = self.response("1", &grant) else { panic!("no lease") };
        let (bytes, lease) = (key.to_be_bytes().to_vec().into(), lease.id);
        let invitation = Some(Invitation { key: bytes, uses: 99, lease, ..<_>::default() });
        self.response("1", &MemberAddRequest { invitation, ..<_>::default() }.into());
        for name in &self.guests {
            let options = MembershipConfig {
                joins: true,
                is_permanent: false,
                invitation: Some(key),
                ..MembershipConfig::default()
            };
            self.cluster.set_membership(name, options);
        }
    }

    fn running(&self, names: &[String]) -> Vec<String> {
        names.iter().filter(|name| self.cluster.is_running(name)).cloned().collect()
    }
}

#[test]
fn guests_that_leave_do_not_cost_the_majority() {
    let number = |name: &str, default: u64| {
        env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(default)
    };
    let minutes = number("MINUTES", 3);
    for seed in 0..number("SEEDS", 5) {
        let mut random = Random::new(seed);
        let mut fixture = Fixture::new(seed, 1 + seed % 5, StorageLimits::NATIVE);
        let mut most_voters = 0;
        while fixture.cluster.now() < minutes * 60_000 {
            let pause = random.between(1, PAUSE_MS);
            fixture.cluster.run_until(fixture.cluster.now() + pause);
            for guest in fixture.guests.clone() {
                match (fixture.cluster.is_running(&guest), random.in_1000(400)) {
                    (true, true) => fixture.cluster.crash(&guest, Crash::Lose),
                    (false, true) => fixture.cluster.start(&guest).expect("start the node"),
                    _ => {}
                }
            }
            let up = fixture.running(&fixture.servers.clone());
            let spare_servers = up.len() - (fixture.servers.len() / 2 + 1);
            let server = &fixture.servers[random.between(0, fixture.servers.len() as u64) as usize];
            match fixture.cluster.is_running(server) {
                true if spare_servers > 0 => fixture.cluster.crash(&server.clone(), Crash::Lose),
                true => {}
                false => fixture.cluster.start(&server.clone()).expect("start the node"),
            }
            let up = fixture.running(&fixture.servers.clone());
            let put = PutRequest { key: "k".into(), ..PutRequest::default() }.into();
            let (now, guests) = (fixture.cluster.now(), fixture.running(&fixture.guests.clone()));
            assert!(
                fixture.succeeds(&up[0], &put),
                "seed {seed}, {now} ms: a put failed with {} of {} servers up, guests {guests:?}",
                up.len(),
                fixture.servers.len(),
            );
            let report = fixture.cluster.report(&up[0]).expect("the node runs");
            most_voters = most_voters.max(report.peers.len() + 1 - report.observers.len());
        }
        // One guest gets a vote if the number of servers is even, and none otherwise: only then
        // does the extra voter leave the quorum size unchanged.
        let expected = fixture.servers.len() + usize::from(fixture.servers.len().is_multiple_of(2));
        assert_eq!(most_voters, expected, "seed {seed}: wrong peak number of voters");
    }
}

fn put_of(bytes: usize) -> Request {
    PutRequest { key: "k".into(), value: vec![7; bytes].into(), ..<_>::default() }.into()
}

#[test]
fn guests_get_a_large_entry_by_turns() {
    let limits = StorageLimits { guest_bytes: Some(1_000_000), ..StorageLimits::NATIVE };
    let mut fixture = Fixture::joined(limits);
    assert!(fixture.succeeds("1", &put_of(400_000)));
    let Fixture { mut cluster, guests, .. } = fixture;
    let holders = |cluster: &Cluster| {
        let nodes = guests.iter().filter_map(|guest| cluster.node(guest));
        nodes.filter(|node| node.counts().store_bytes > 400_000).count()
    };
    assert!(cluster.run_to(cluster.now() + 1000, |cluster| holders(cluster) >= 2));
    cluster.run_until(cluster.now() + 20);
    assert!(holders(&cluster) < guests.len());
    assert!(cluster.run_to(cluster.now() + 3000, |cluster| holders(cluster) == guests.len()));
}

#[test]
fn only_the_leader_keeps_greeting_a_guest_that_waits() {
    let Fixture { mut cluster, .. } = Fixture::new(1, 3, StorageLimits::NATIVE);
    ["2", "3"].into_iter().for_each(|server| cluster.crash(server, Crash::Lose));
    cluster.run_until(cluster.now() + 5000);
    cluster.start("10").expect("start the node");
    cluster.run_until(cluster.now() + 5000);
    cluster.trace.show([sim::trace::Kind::Hello]);
    cluster.trace.take();
    cluster.run_until(cluster.now() + 10_000);
    let frames = cluster.trace.take().len();
    assert!((1..10).contains(&frames), "{frames} frames");
    cluster.start("2").expect("start the node");
    assert!(cluster.run_to(cluster.now() + 10_000, |cluster| cluster.raft_id("10").is_some()));
}

#[test]
fn the_quota_of_a_guest_raises_no_alarm() {
    let mut fixture = Fixture::joined(StorageLimits { quota_bytes: 5000, ..StorageLimits::NATIVE });
    assert!(!fixture.succeeds("10", &put_of(6000)));
    assert!(fixture.succeeds("1", &put_of(1)));
}

#[test]
fn a_ticket_counts_only_for_its_own_key_and_challenge() {
    let fixture = Fixture::new(1, 1, StorageLimits::NATIVE);
    let admits = |invitation: u128, key: u8, challenge: u64| {
        let proven = PublicKey([1; 32]);
        let proof = Invitation::proof(&invitation.to_be_bytes(), 1, Incarnation(0), proven);
        let ticket = [&[key; 32][..], &challenge.to_be_bytes(), &proof].concat();
        fixture.cluster.node("1").expect("it runs").admits(&ticket)
    };
    assert!(admits(INVITATION_KEY, 1, 1));
    assert!(!admits(INVITATION_KEY + 1, 1, 1));
    assert!(!admits(INVITATION_KEY, 2, 1) && !admits(INVITATION_KEY, 1, 2));
}

#[test]
fn an_invitation_ends_at_its_time_although_its_lease_begins_anew() {
    const KEY: u128 = INVITATION_KEY + 1;
    for seed in 0..6 {
        let mut fixture = Fixture::new(seed, 1 + seed % 2 * 2, StorageLimits::NATIVE);
        fixture.invite_for(KEY, 60);
        let deadline = fixture.cluster.now() + 61_000;
        let restart_at = |fixture: &mut Fixture, time: u64| {
            fixture.servers.iter().for_each(|name| fixture.cluster.crash(name, Crash::Lose));
            fixture.cluster.run_until(time);
            fixture.servers.iter().for_each(|name| fixture.cluster.start(name).expect("start"));
        };
        restart_at(&mut fixture, deadline - 30_000);
        fixture.cluster.start("10").expect("start the node");
        assert!(fixture.succeeds("10", &put_of(1)), "seed {seed}: the invitation has ended early");

        restart_at(&mut fixture, deadline);
        fixture.cluster.start("11").expect("start the node");
        assert!(!fixture.succeeds("11", &put_of(1)), "seed {seed}: a late guest was admitted");
        for name in fixture.servers.clone() {
            let list = MemberListRequest { linearizable: true }.into();
            let Response::MemberList(list) = fixture.response(&name, &list) else { panic!() };
            assert!(list.invitations.iter().all(|open| open.lease == 0), "seed {seed}: {list:?}");
            assert!(list.members.iter().all(|member| member.name != "11"), "seed {seed}");
        }
    }
}

#[test]
fn a_member_without_a_leader_rejects_the_ticket_of_an_overdue_invitation() {
    const KEY: u128 = INVITATION_KEY + 1;
    let mut fixture = Fixture::new(1, 3, StorageLimits::NATIVE);
    fixture.invite_for(KEY, 20);
    ["2", "3"].iter().for_each(|name| fixture.cluster.crash(name, Crash::Lose));
    let proof = Invitation::proof(&KEY.to_be_bytes(), 1, Incarnation(0), PublicKey([1; 32]));
    let ticket = [&[1; 32][..], &1_u64.to_be_bytes(), &proof].concat();
    assert!(fixture.cluster.node("1").expect("it runs").admits(&ticket));
    fixture.cluster.run_until(fixture.cluster.now() + 22_000);
    assert!(!fixture.cluster.node("1").expect("it runs").admits(&ticket));
}

#[test]
fn a_guest_that_comes_between_the_deadline_and_the_revocation_is_refused() {
    for seed in 0..6 {
        let mut fixture = Fixture::new(seed, 1, StorageLimits::NATIVE);
        // The invitation is made within this second, and so ends 20 s after the next one begins.
        let second = fixture.cluster.now().next_multiple_of(1000);
        fixture.cluster.run_until(second + 100);
        fixture.invite_for(INVITATION_KEY + 1, 20);
        // After this restart, the tick that revokes it comes 90 ms after the deadline.
        fixture.cluster.crash("1", Crash::Lose);
        fixture.cluster.run_until(second + 5090);
        fixture.cluster.start("1").expect("start the node");
        fixture.cluster.run_until(second + 21_000);
        fixture.cluster.start("10").expect("start the node");
        assert!(!fixture.succeeds("10", &put_of(1)), "seed {seed}: a late guest was admitted");
    }
}
