//! Random simulations of an operator, each determined by a seed. Among the usual faults it copies,
//! restores, forces, wipes and replaces directories, loses single files, starts members with wrong
//! flags, and follows the advice in their logs.
//!
//! ```text
//!  seed ─► a cluster ─► an act ─► does the cluster serve? ─► the next act …
//!                        │ acts.rs: what the operator does, and does wrong
//!                        │ files.rs: acts with files and old copies, and the advice after them
//!                        └ invariants.rs: checked after every step
//! ```
//!
//! Unlike [`crate::vopr`], such a run has several histories. *The cluster* is the one that the
//! operator wants; all other machines are *strays*.

mod acts;
mod files;
mod invariants;

use api::auth::AuthRoleAddRequest;
use api::history::HistoryPartResponse;
use api::kv::{CompactionRequest, PutRequest};
use api::lease::LeaseGrantRequest;
use api::session::{Call, ClientMessage, Request, Response, ServerMessage};
use node::StorageLimits;
use storage::Crash;

use self::invariants::Invariants;
use crate::cluster::{Cluster, Links, Settings};
use crate::invariants::Check;
use crate::net::Faults;
use crate::random::Random;
use crate::trace::Kind;
use crate::vopr::{Failure, Outcome, Stats, catch_crash};

/// The number of acts in a run.
const ACTS: u64 = 4;

/// The number of attempts for a request, and the time for each.
const ATTEMPTS: (u64, u64) = (30, 1000);

/// Runs the simulation of a seed. The trace records the kinds of lines in `show`.
#[must_use]
pub fn simulate(seed: u64, show: &[Kind]) -> Outcome {
    let mut operator = Operator::new(seed);
    operator.cluster.trace.show(show.iter().copied());
    let result = catch_crash(|| operator.simulate());
    let Operator { mut cluster, mut stats, .. } = operator;
    (stats.virtual_ms, stats.jobs) = (cluster.now(), cluster.trace.jobs.clone());
    Outcome { stats, hash: cluster.trace.hash(), result, trace: cluster.trace.take() }
}

struct Operator {
    cluster: Cluster,
    random: Random,
    /// The machines of the cluster. None of them may be refused, or halt.
    live: Vec<String>,
    backups: Vec<HistoryPartResponse>,
    invariants: Invariants,
    net_faults: Faults,
    last_id: u64,
    stats: Stats,
}

impl Operator {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed ^ 0x09e7);
        // Some runs cut their logs early, so that new members need snapshots.
        let limits = match random.in_1000(500) {
            true => StorageLimits {
                flush_entries: 20,
                keep_entries: 5,
                read_keys: 40,
                ..StorageLimits::NATIVE
            },
            false => StorageLimits::NATIVE,
        };
        let settings = Settings {
            seed,
            latency_ms: random.between(1, 12),
            sync_ms: random.between(1, 12),
            links: if random.in_1000(250) { Links::Hub } else { Links::Direct },
            check_ms: (if random.in_1000(300) { 3000 } else { 0 }, 0),
            has_addresses: true,
            limits,
            ..Settings::default()
        };
        let mut rate = || random.between(0, 100).saturating_sub(50);
        let net_faults =
            Faults { drop: rate(), double: rate(), late: rate(), across: 500, late_ms: 500 };
        Self {
            cluster: Cluster::new(settings),
            random,
            live: Vec::new(),
            backups: Vec::new(),
            invariants: Invariants::default(),
            net_faults,
            last_id: 0,
            stats: Stats { runs: 1, ..Stats::default() },
        }
    }

    fn simulate(&mut self) -> Result<(), Failure> {
        let count = if self.random.in_1000(250) { 5 } else { 3 };
        let names: Vec<_> =
            ["a", "b", "c", "d", "e"][..count].iter().map(ToString::to_string).collect();
        for name in &names {
            let machine = self.new_machine(name, &names);
            self.cluster.set_address(&machine, name);
            self.start(&machine)?;
            self.live.push(machine);
        }
        self.check_serves()?;
        for _ in 0..ACTS {
            self.cluster.net.faults = self.net_faults;
            self.save_backup()?;
            self.act()?;
            self.check_serves()?;
        }
        Ok(())
    }

    /// Adds a machine with an empty directory, at an address that no member has.
    fn new_machine(&mut self, member: &str, initial: &[String]) -> String {
        let machine = format!("{member}.{}", self.cluster.machines.len());
        self.cluster.add(&machine, member, "default", "token", initial);
        machine
    }

    fn start(&mut self, machine: &str) -> Result<(), Failure> {
        if self.cluster.is_running(machine) {
            return Ok(());
        }
        self.cluster
            .start(machine)
            .map_err(|why| Failure::Liveness(format!("{machine} does not start: {why}")))
    }

    fn member_of(&self, machine: &str) -> String {
        self.cluster.machines[machine].member.clone()
    }

    /// The names of the cluster's members.
    fn members(&self) -> Vec<String> {
        self.live.iter().map(|machine| self.member_of(machine)).collect()
    }

    fn choose<T: Clone>(random: &mut Random, items: &[T]) -> T {
        items[random.between(0, items.len() as u64) as usize].clone()
    }

    fn any_live(&mut self) -> String {
        Self::choose(&mut self.random, &self.live)
    }

    fn crash(&mut self, machine: &str) {
        let crash = if self.random.in_1000(500) { Crash::Lose } else { Crash::Keep };
        self.cluster.crash(machine, crash);
    }

    /// Lets time pass, while clients write to all machines, and a member may crash and restart.
    fn pause(&mut self, max_ms: u64) -> Result<(), Failure> {
        let end = self.cluster.now() + self.random.between(0, max_ms);
        while self.cluster.now() < end {
            let machine = Self::choose(&mut self.random, &self.cluster.machines());
            let write = self.write(&machine);
            self.send(&machine, write);
            let may_crash = self.live.contains(&machine) && self.cluster.is_running(&machine);
            if may_crash && self.random.in_1000(20) {
                self.stats.count("crash", 1);
                self.crash(&machine);
                self.start(&machine)?;
            }
            let ms = self.random.between(1, 200);
            self.run_until(self.cluster.now() + ms, |_| false)?;
        }
        Ok(())
    }

    /// A change of keys, leases or roles that no other history has.
    fn write(&mut self, machine: &str) -> Request {
        let unique = format!("{machine}-{}", self.last_id);
        match self.random.between(0, 20) {
            0 | 1 => LeaseGrantRequest::new(self.last_id.cast_signed() + 1, 100_000).into(),
            2 | 3 => AuthRoleAddRequest { name: unique }.into(),
            4 => {
                let revision = self.cluster.report(machine).map_or(1, |report| report.revision);
                CompactionRequest { revision, physical: false }.into()
            }
            key => {
                PutRequest { key: key.to_string().into(), value: unique.into(), ..<_>::default() }
                    .into()
            }
        }
    }

    fn send(&mut self, machine: &str, request: Request) -> u64 {
        self.last_id += 1;
        self.cluster.replies.clear();
        self.cluster
            .send_message(machine, &ClientMessage::Request(Call::new(self.last_id, request)));
        self.last_id
    }

    /// Sends a request once. Returns its answer, if that comes in time.
    fn request(
        &mut self,
        machine: &str,
        request: Request,
    ) -> Result<Option<api::Result<Response>>, Failure> {
        let id = self.send(machine, request);
        let answer = |cluster: &Cluster| {
            cluster.replies.iter().find_map(|(_, message)| match message {
                ServerMessage::Response(answer) if answer.id == id => Some(answer.result.clone()),
                _ => None,
            })
        };
        let until = self.cluster.now() + ATTEMPTS.1;
        self.run_until(until, |cluster| answer(cluster).is_some_and(|result| result.is_ok()))?;
        let result = answer(&self.cluster);
        self.stats.answered += u64::from(result.is_some());
        Ok(result)
    }

    /// Repeats a request until it succeeds, or fails with `already_done`.
    fn insist(
        &mut self,
        machine: &str,
        request: &Request,
        already_done: Option<&api::Error>,
    ) -> Result<(), Failure> {
        let mut last = None;
        for _ in 0..ATTEMPTS.0 {
            last = self.request(machine, request.clone())?;
            if last.as_ref().is_some_and(|result| {
                result.as_ref().err().is_none_or(|error| Some(error) == already_done)
            }) {
                return Ok(());
            }
        }
        Err(Failure::Liveness(format!("{machine} keeps refusing {request:?}: {last:?}")))
    }

    /// Ends the faults, and checks that all members take writes.
    fn check_serves(&mut self) -> Result<(), Failure> {
        self.cluster.net.faults = Faults::default();
        let put = Request::Put(PutRequest { key: "probe".into(), ..<_>::default() });
        for machine in self.live.clone() {
            self.start(&machine)?;
        }
        self.live.clone().iter().try_for_each(|machine| self.insist(machine, &put, None))
    }

    fn run_until(&mut self, until: u64, done: impl Fn(&Cluster) -> bool) -> Check {
        loop {
            self.invariants.check(&mut self.cluster, &self.live)?;
            if done(&self.cluster) {
                return Ok(());
            }
            if !self.cluster.step(until) {
                self.cluster.run_until(until);
                return Ok(());
            }
            self.stats.steps += 1;
        }
    }
}
