//! Random simulations of a cluster with many guests, as in a classroom: they join at once, rest,
//! and suffer incidents. The rules:
//!
//! 1. Guests join side by side, and those without a vote do not greet each other.
//! 2. After any loss or pause, each connected guest reaches the commit index with no new write.
//! 3. At rest, a guest that can get no vote needs neither frames nor ticks, and its relay keeps it.
//! 4. A member that votes, or may be given a vote, is never quiet.
//! 5. After any number of boots a returning guest catches up, unless the voter was rolled back.

mod absence;
mod incidents;

use api::ask::AskMemberRequest;
use api::cluster::{Invitation, MemberAddRequest};
use api::kv::{PutRequest, RangeRequest};
use api::limits::RELAY_CHECK_MS;
use api::maintenance::StatusRequest;
use api::report::{MemberReport, Role};
use api::session::{Call, ClientMessage, Request, ServerMessage};
use node::MembershipConfig;

use crate::cluster::{Cluster, Links, Settings};
use crate::random::Random;
use crate::trace::Kind;
use crate::vopr::{Failure, Outcome, Stats, catch_crash};
use crate::wiretap::Wiretap;

const INVITATION_KEY: u128 = 7;

/// The time for an election, and for all handshakes and appends that follow it.
const RECOVERY_MS: u64 = 15_000;

/// The time after which nothing is left to be sent.
const SETTLE_MS: u64 = 5000;

/// The time for which a cluster at rest is watched.
const REST_MS: u64 = 8000;

/// The incidents of a run. Each is followed by the checks of rules 2 to 4.
const INCIDENTS: usize = 4;

/// What a seed simulates.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The permanent members, all of which vote.
    pub voters: u64,
    /// The number of guests.
    pub guests: u64,
    /// Whether the invitation allows a vote.
    pub may_vote: bool,
    /// The milliseconds to the relay. A round trip between two members takes four times as long.
    pub latency_ms: u64,
}

impl Plan {
    fn of(seed: u64) -> Self {
        let mut random = Random::new(seed ^ 0xc1a5);
        Self {
            voters: 1 + seed % 4,
            guests: random.between(3, 10),
            may_vote: random.in_1000(600),
            latency_ms: random.pick(&[1, 12, 40]).unwrap_or(1),
        }
    }
}

/// Runs the simulation of a seed. The trace records the kinds of lines in `show`.
#[must_use]
pub fn simulate(seed: u64, show: &[Kind]) -> Outcome {
    let plan = Plan::of(seed);
    let mut simulation = GuestSimulation::new(seed, plan);
    simulation.cluster.trace.show(show.iter().copied());
    let result = catch_crash(|| {
        simulation.play().map_err(|text| Failure::Liveness(format!("{text}, with {plan:?}")))
    });
    let GuestSimulation { mut cluster, .. } = simulation;
    let stats = Stats { runs: 1, virtual_ms: cluster.now(), ..Stats::default() };
    Outcome { stats, hash: cluster.trace.hash(), result, trace: cluster.trace.take() }
}

/// A cluster with guests behind a relay.
pub struct GuestSimulation {
    /// The machines. The voters are named `1`, `2` and so on, and the guests `g0`, `g1`.
    pub cluster: Cluster,
    plan: Plan,
    random: Random,
    voters: Vec<String>,
    guests: Vec<String>,
    last_id: u64,
    /// The time of the relay's next check for members that do not answer.
    check_at: u64,
}

fn demand(holds: bool, text: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(text()) }
}

impl GuestSimulation {
    /// A simulation whose machines have not started.
    #[must_use]
    pub fn new(seed: u64, plan: Plan) -> Self {
        let latency_ms = plan.latency_ms;
        let settings = Settings { seed, links: Links::Hub, latency_ms, ..Settings::default() };
        let mut cluster = Cluster::new(settings);
        let voters: Vec<String> = (1..=plan.voters).map(|number| number.to_string()).collect();
        for name in &voters {
            cluster.add(name, name, "default", "token", &voters);
        }
        let random = Random::new(seed);
        let guests = Vec::new();
        let mut simulation =
            Self { cluster, plan, random, voters, guests, last_id: 0, check_at: 0 };
        simulation.add_guests(0..plan.guests);
        simulation
    }

    /// Adds the guests with these numbers, and checks only them from now on. The former ones stay
    /// as they are.
    pub fn add_guests(&mut self, numbers: std::ops::Range<u64>) {
        self.guests = numbers.map(|number| format!("g{number}")).collect();
        for name in &self.guests {
            self.cluster.add(name, name, "default", "token", std::slice::from_ref(name));
            let membership = MembershipConfig {
                joins: true,
                is_permanent: false,
                invitation: Some(INVITATION_KEY),
                ..MembershipConfig::default()
            };
            self.cluster.set_membership(name, membership);
        }
    }

    fn play(&mut self) -> Result<(), String> {
        self.form()?;
        let took_ms = self.join()?;
        // The first guest needs about ten round trips, and each further one a commit.
        let round_trip_ms = 4 * self.plan.latency_ms + 10;
        let limit_ms = (12 + 2 * self.plan.guests) * round_trip_ms + 300;
        demand(took_ms <= limit_ms, || format!("the joins are serial: {took_ms} ms"))?;
        self.check_rest()?;
        self.check_greetings()?;
        for _ in 0..INCIDENTS {
            self.suffer_incident()?;
            self.check_caught_up()?;
            self.check_rest()?;
        }
        self.check_asking()?;
        if self.plan.voters == 1 { self.check_absence() } else { Ok(()) }
    }

    /// Starts the voters, and makes the invitation.
    ///
    /// # Errors
    /// Fails if they elect no leader.
    pub fn form(&mut self) -> Result<(), String> {
        for name in &self.voters {
            self.cluster.start(name)?;
        }
        self.wait("no first leader", |simulation| simulation.cluster.has_leader())?;
        let key = INVITATION_KEY.to_be_bytes().to_vec().into();
        let invitation = Invitation { key, uses: 99, votes: self.plan.may_vote, ..<_>::default() };
        self.call("1", MemberAddRequest { invitation: Some(invitation), ..<_>::default() }.into())
    }

    /// Starts all guests at once, and returns the milliseconds until each is a member with the log.
    ///
    /// # Errors
    /// Fails if one does not get there.
    pub fn join(&mut self) -> Result<u64, String> {
        let began = self.cluster.now();
        for name in &self.guests {
            self.cluster.start(name)?;
        }
        let has_joined = |simulation: &Self, name: &String| {
            simulation.cluster.node(name).is_some_and(|node| node.counts().applied > 0)
                && simulation.cluster.report(name).is_some_and(|it| it.guests.contains(name))
        };
        self.wait("a guest has not joined", |simulation| {
            simulation.guests.iter().all(|name| has_joined(simulation, name))
        })?;
        Ok(self.cluster.now() - began)
    }

    /// Rule 1. Those who can get a vote may have had one.
    fn check_greetings(&self) -> Result<(), String> {
        let most = self.plan.voters + u64::from(self.has_spare_vote());
        for name in self.guests.iter().filter(|name| !self.votes(name)) {
            let peers = self.cluster.node(name).map_or(0, |node| node.accepted_boots().len());
            demand(peers as u64 <= most, || format!("{name} has greeted other guests"))?;
        }
        Ok(())
    }

    /// A guest reaches another one when a client asks for that.
    fn check_asking(&mut self) -> Result<(), String> {
        let guests = self.guests.clone();
        let member_id = self.cluster.raft_id(&guests[1]).unwrap_or_default();
        let request = AskMemberRequest::new(member_id, &StatusRequest::default().into());
        self.call(&guests[0], request.into())
    }

    /// Rule 2.
    fn check_caught_up(&mut self) -> Result<(), String> {
        self.wait("a guest stays behind", |simulation| {
            let applied = |name| simulation.cluster.node(name).map(|node| node.counts().applied);
            let all = || simulation.voters.iter().chain(&simulation.guests);
            simulation.cluster.has_leader()
                && all().all(|name| applied(name) == applied(&simulation.voters[0]))
        })
    }

    /// Rules 3 and 4, while the voters' clients read. Then a guest reads, and another one writes.
    fn check_rest(&mut self) -> Result<(), String> {
        self.run(SETTLE_MS);
        let connections = self.cluster.hub.ends.clone();
        self.cluster.touched.clear();
        self.cluster.hub.wiretap = Some(Wiretap::default());
        self.run(REST_MS);
        self.call("1", RangeRequest { key: "k".into(), ..<_>::default() }.into())?;
        let sent = self.cluster.hub.wiretap.take().unwrap_or_default().sent;
        for name in self.voters.iter().chain(&self.guests).filter(|name| !self.leads(name)) {
            if self.guests.contains(name) && !self.has_spare_vote() {
                demand(!self.cluster.touched.contains(name), || format!("{name} does not rest"))?;
            } else {
                let frames = sent.iter().filter(|(to, _)| to == name).count() as u64;
                demand(frames >= REST_MS / 200, || format!("{name} must not be quiet"))?;
            }
        }
        let reader = self.pick_guest();
        self.call(&reader, RangeRequest { key: "k".into(), ..<_>::default() }.into())?;
        self.run(SETTLE_MS);
        demand(self.cluster.hub.ends == connections, || "the relay has closed a link".into())?;
        let writer = self.pick_guest();
        self.put(&writer)?;
        self.run(8 * self.plan.latency_ms + 10);
        let revision = |name| self.cluster.node(name).map(|node| node.counts().applied);
        let has_all = self.guests.iter().all(|name| revision(name) >= revision(&writer));
        demand(has_all, || "a write is late at a quiet guest".into())
    }

    /// Whether the voters are of an even number, so that one guest gets a vote.
    fn has_spare_vote(&self) -> bool {
        self.plan.may_vote && self.plan.voters.is_multiple_of(2)
    }

    fn pick_guest(&mut self) -> String {
        self.random.pick(&self.guests).unwrap_or_default()
    }

    fn votes(&self, name: &String) -> bool {
        self.cluster.report(name).is_some_and(|report| !report.observers.contains(name))
    }

    fn leads(&self, name: &str) -> bool {
        self.cluster.report(name).is_some_and(|it: &MemberReport| it.role == Role::Leader)
    }

    fn put(&mut self, machine: &str) -> Result<(), String> {
        self.call(machine, PutRequest { key: "k".into(), ..<_>::default() }.into())
    }

    fn send(&mut self, machine: &str, request: Request) {
        self.last_id += 1;
        let call = Call::new(self.last_id, request);
        self.cluster.send_message(machine, &ClientMessage::Request(call));
    }

    fn call(&mut self, machine: &str, request: Request) -> Result<(), String> {
        self.cluster.replies.clear();
        self.send(machine, request);
        let result = |simulation: &Self| {
            simulation.cluster.replies.iter().find_map(|(_, message)| match message {
                ServerMessage::Response(it) if it.id == simulation.last_id => {
                    Some(it.result.clone())
                }
                _ => None,
            })
        };
        self.wait("a request has no answer", |simulation| result(simulation).is_some())?;
        let error = result(self).and_then(Result::err);
        error.map_or(Ok(()), |error| Err(format!("a request at {machine} has failed: {error}")))
    }

    fn wait(&mut self, failure: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), String> {
        let deadline = self.cluster.now() + RECOVERY_MS;
        while !is_done(self) {
            demand(self.cluster.now() < deadline, || failure.into())?;
            self.run(5);
        }
        Ok(())
    }

    /// Lets time pass, while the relay checks its members as a server's does.
    fn run(&mut self, ms: u64) {
        let end = self.cluster.now() + ms;
        while self.check_at <= end {
            self.cluster.run_until(self.check_at);
            self.cluster.hub_input(relay::Input::CheckLiveness);
            self.check_at = self.cluster.now() + RELAY_CHECK_MS;
        }
        self.cluster.run_until(end);
    }
}
