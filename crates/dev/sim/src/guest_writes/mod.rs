//! Random simulations of guests that write on bad lines, while leaders change. The rules:
//!
//! 1. No write applies twice, and none applies after its caller was told that it is not applied.
//!    The [invariants](crate::invariants) check that.
//! 2. A write gets a certain outcome once its leader is in reach again, unless a snapshot or its
//!    member's restart came between. Without `interactive` it may also time out after a minute.
//! 3. A write whose caller has gone is not sent again.

mod guest;
mod incidents;

use std::collections::BTreeMap;

use api::cluster::{Invitation, MemberAddRequest};
use api::kv::{DeleteRangeRequest, PutRequest};
use api::session::{Answer, Call, ClientMessage, Request, ServerMessage};
use node::{MembershipConfig, StorageLimits};

use self::guest::Guest;
use crate::cluster::{Cluster, Settings};
use crate::hosts::Host;
use crate::invariants::strict_serializability::History;
use crate::invariants::{Check, Invariants};
use crate::net::Faults;
use crate::random::Random;
use crate::trace::Kind;
use crate::vopr::{Failure, Outcome, Stats, catch_crash};

const GUESTS: [&str; 3] = ["g0", "g1", "g2"];
const INVITATION_KEY: u128 = 7;
const INCIDENTS: usize = 12;

/// The interval at which the hosts of guests look at their connections, and clients may write.
const STEP_MS: u64 = 25;

/// The time for an election, and for all writes that have waited.
const RECOVERY_MS: u64 = 40_000;

/// A few values of this size fill the queue of a leader with [`Sizes::SmallQueue`].
const LARGE_BYTES: usize = 250_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sizes {
    Usual,
    /// A guest that was away needs a snapshot.
    ShortLog,
    /// A leader whose disk hangs drops forwarded writes.
    SmallQueue,
}

/// What a seed simulates.
#[derive(Clone, Copy, Debug)]
struct Plan {
    /// With two voters, a guest gets a vote, and may lead.
    voters: u64,
    sizes: Sizes,
    latency_ms: u64,
    /// The chance that a guest's client writes in a step, in thousandths.
    write_rate: u64,
    faults: Faults,
}

impl Plan {
    fn of(seed: u64) -> Self {
        let mut random = Random::new(seed ^ 0x0ce);
        let mut rate = || random.pick(&[0, 0, 20, 100]).unwrap_or(0);
        let (drop, double, late) = (rate(), rate(), rate());
        Self {
            voters: 1 + seed % 3,
            sizes: match seed % 8 {
                2 | 5 => Sizes::ShortLog,
                4 => Sizes::SmallQueue,
                _ => Sizes::Usual,
            },
            latency_ms: random.pick(&[1, 12, 40]).unwrap_or(1),
            write_rate: random.pick(&[20, 100]).unwrap_or(0),
            faults: Faults { drop, double, late, late_ms: 2000, across: 500 },
        }
    }

    fn limits(&self) -> StorageLimits {
        let usual = StorageLimits::NATIVE;
        match self.sizes {
            Sizes::Usual => usual,
            Sizes::ShortLog => StorageLimits { flush_entries: 20, keep_entries: 10, ..usual },
            Sizes::SmallQueue => {
                StorageLimits { log_bytes: LARGE_BYTES, guest_bytes: Some(LARGE_BYTES), ..usual }
            }
        }
    }
}

/// Runs the simulation of a seed. The trace records the kinds of lines in `show`.
#[must_use]
pub fn simulate(seed: u64, show: &[Kind]) -> Outcome {
    let mut run = Run::new(seed);
    run.cluster.trace.show(show.iter().copied());
    let result = catch_crash(|| run.play());
    let Run { mut cluster, mut stats, history, invariants, .. } = run;
    stats.virtual_ms = cluster.now();
    stats.answered = history.answered;
    stats.failed = history.failed;
    stats.committed = invariants.truth.last();
    Outcome { stats, hash: cluster.trace.hash(), result, trace: cluster.trace.take() }
}

struct Run {
    cluster: Cluster,
    plan: Plan,
    random: Random,
    voters: Vec<String>,
    guests: BTreeMap<String, Guest>,
    invariants: Invariants,
    history: History,
    is_writing: bool,
    stats: Stats,
}

impl Run {
    fn new(seed: u64) -> Self {
        let plan = Plan::of(seed);
        let settings =
            Settings { seed, latency_ms: plan.latency_ms, limits: plan.limits(), ..<_>::default() };
        let mut cluster = Cluster::new(settings);
        let voters = Vec::from_iter((1..=plan.voters).map(|number| number.to_string()));
        for name in &voters {
            cluster.add(name, name, "default", "token", &voters);
            cluster.set_host(name, Host::Server);
        }
        let mut guests = BTreeMap::new();
        for name in GUESTS {
            let host = if name == GUESTS[0] { Host::Guest } else { Host::InteractiveGuest };
            let membership = MembershipConfig {
                joins: true,
                is_permanent: false,
                invitation: Some(INVITATION_KEY),
                ..<_>::default()
            };
            cluster.add(name, name, "default", "token", &[name.into()]);
            cluster.set_membership(name, membership);
            cluster.set_host(name, host);
            guests.insert(name.into(), Guest::new(name, host));
        }
        Self {
            cluster,
            plan,
            random: Random::new(seed),
            voters,
            guests,
            invariants: Invariants::default(),
            history: History::default(),
            is_writing: false,
            stats: Stats { runs: 1, ..Stats::default() },
        }
    }

    fn play(&mut self) -> Result<(), Failure> {
        for name in self.voters.clone() {
            self.start(&name)?;
        }
        self.wait("no first leader", |run| run.cluster.has_leader())?;
        self.request("1", self.invitation());
        for name in GUESTS {
            self.start(name)?;
        }
        self.wait("a guest has not joined", |run| run.guests.values().all(Guest::is_connected))?;
        self.is_writing = true;
        self.cluster.net.faults = self.plan.faults;
        for _ in 0..INCIDENTS {
            let pause_ms = self.random.between(0, 4000);
            self.run(pause_ms)?;
            self.suffer_incident()?;
        }
        self.is_writing = false;
        self.cluster.net.faults = Faults::default();
        self.wait("a write has no certain outcome", |run| run.guests.values().all(Guest::is_idle))?;
        // A write that was refused must not apply late.
        Ok(self.run(3000)?)
    }

    fn invitation(&self) -> Request {
        let key = INVITATION_KEY.to_be_bytes().to_vec().into();
        let invitation = Invitation { key, uses: 9, votes: true, ..<_>::default() };
        MemberAddRequest { invitation: Some(invitation), ..<_>::default() }.into()
    }

    fn start(&mut self, name: &str) -> Result<(), Failure> {
        self.cluster.start(name).map_err(Failure::Liveness)?;
        if let Some(guest) = self.guests.get_mut(name) {
            guest.start(&mut self.cluster);
            self.history.lost(name);
        }
        Ok(())
    }

    fn request(&mut self, client: &str, request: Request) -> u64 {
        let id = self.history.invoke(client, request.clone(), &self.invariants.truth);
        self.cluster.send_message(client, &ClientMessage::Request(Call::new(id, request)));
        id
    }

    /// Makes a unique put of this size at a guest, or a deletion, which passes puts.
    fn write(&mut self, name: &str, bytes: usize) -> u64 {
        let id = self.history.next();
        let request = match bytes {
            0 => {
                let range_end = format!("k{id}").into();
                DeleteRangeRequest { key: "k".into(), range_end, prev_kv: false }.into()
            }
            _ => {
                let mut value = id.to_be_bytes().to_vec();
                value.resize(value.len() + bytes, 7);
                PutRequest { key: "k".into(), value: value.into(), ..<_>::default() }.into()
            }
        };
        if let Some(guest) = self.guests.get_mut(name) {
            guest.record_write(id, self.cluster.now());
        }
        self.request(name, request)
    }

    fn wait(&mut self, failure: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Failure> {
        let deadline = self.cluster.now() + RECOVERY_MS;
        while !is_done(self) {
            if self.cluster.now() > deadline {
                return Err(Failure::Liveness(format!("{failure}, with {:?}", self.plan)));
            }
            self.run(STEP_MS)?;
        }
        Ok(())
    }

    fn run(&mut self, ms: u64) -> Check {
        for _ in 0..ms.div_ceil(STEP_MS) {
            let until = self.cluster.now() + STEP_MS;
            while self.cluster.step(until) {
                self.check_step()?;
            }
            self.cluster.run_until(until);
            for name in GUESTS {
                if !self.cluster.is_running(name) || self.cluster.is_frozen(name) {
                    continue;
                }
                if let Some(guest) = self.guests.get_mut(name) {
                    guest.update_contact(&mut self.cluster);
                }
                if self.is_writing && self.random.in_1000(self.plan.write_rate) {
                    let bytes = self.random.pick(&[0, 10, 10, 500]).unwrap_or(0);
                    self.write(name, bytes);
                }
                self.check_step()?;
            }
        }
        Ok(())
    }

    fn check_step(&mut self) -> Check {
        self.stats.steps += 1;
        self.invariants.check_cluster(&mut self.cluster, &self.history, None)?;
        self.guests.values_mut().for_each(|guest| guest.record_snapshots(&mut self.cluster));
        for (client, message) in std::mem::take(&mut self.cluster.replies) {
            let ServerMessage::Response(answer) = message else { continue };
            if let Some(guest) = self.guests.get_mut(&client) {
                guest.check_answer(&answer, &mut self.cluster, &mut self.stats)?;
            }
            let Answer { id, result } = answer;
            if self.history.is_pending(id) {
                self.history.answered(&client, id, result, &self.invariants.truth)?;
            }
        }
        Ok(())
    }
}
