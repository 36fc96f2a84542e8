//! Checks progress while faults last, like the liveness mode of TigerBeetle's simulator. A random
//! majority of the voters, the *core*, gets working links and disks, which may be slow and small.
//! The faults of all other members stay, and they get more. Clients of the core rewrite a few keys
//! and compact, so their puts must succeed, and neither the quota nor a disk may run out.

use api::kv::{CompactionRequest, PutRequest};
use api::session::Request;
use storage::Crash;

use super::Failure;
use super::simulation::Simulation;
use crate::machine::SyncMode;
use crate::net::Faults;

/// The longest sync of a disk that counts as working.
const SLOWEST_SYNC_MS: u64 = 2000;

/// Likewise, if syncs block their hosts. A put then waits for several, one after the other, and
/// would time out.
const SLOWEST_BLOCKING_MS: u64 = 1200;

/// The time in which the core has to accept [`ROUND_PUTS`] puts. It allows for several elections on
/// the slowest disks.
const ROUND_MS: u64 = 60_000;
const ROUND_PUTS: u64 = 12;

/// The number of rounds. Together they write several times the quota.
const ROUNDS: u64 = 25;

/// The time after which no further round begins.
const PHASE_MS: u64 = 60_000;

const CLIENTS: usize = 4;
const VALUE_BYTES: usize = 3000;

/// The quota, in runs that have one. It holds the keys and the history of several rounds.
pub(super) const QUOTA_BYTES: u64 = 400_000;

impl Simulation {
    pub(super) fn check_liveness(&mut self) -> Result<(), Failure> {
        let mut core = self.members.clone();
        let voters = (self.plan.members - self.plan.learners) as usize;
        core[..voters].rotate_left(self.random.between(0, voters as u64) as usize);
        let others = core.split_off(voters / 2 + 1);
        self.cluster.trace.remark(self.cluster.now(), &format!("the core is {core:?}"));
        self.repair_core(&core)?;
        // Earlier faults may have raised an alarm, which a member outside the core cannot end.
        self.write_round(&core, true)?;
        self.choose_disks(&core);
        let end = self.cluster.now() + PHASE_MS;
        for round in 0..ROUNDS {
            if self.cluster.now() >= end {
                break;
            }
            for machine in others.iter().filter(|_| round < ROUNDS / 4) {
                self.disturb(machine)?;
            }
            self.write_round(&core, false)?;
        }
        self.stats.count("faults that last", 1);
        for machine in &self.members {
            self.cluster.with_machine(machine, |it| it.sync_mode = SyncMode::Overlapping);
        }
        Ok(())
    }

    fn repair_core(&mut self, core: &[String]) -> Result<(), Failure> {
        (self.has_faults, self.crash_trigger, self.flapping) = (false, None, None);
        self.cluster.net.faults = Faults::default();
        self.cluster.net.clear();
        if !self.cluster.is_hub_running() {
            self.cluster.start_hub();
        }
        self.restore()?;
        core.iter().for_each(|machine| self.repair(machine));
        self.run(self.scaled_timeout(super::simulation::LEAVE_TIMEOUT_MS))?;
        Ok(core.iter().try_for_each(|machine| self.start(machine))?)
    }

    /// Gives the disks of the core their sizes, and in some runs makes the disks slow: all alike,
    /// or each in its own way.
    fn choose_disks(&mut self, core: &[String]) {
        for machine in core {
            self.cluster.fill_disk(machine, self.random.between(2_000_000, 4_000_000));
        }
        if self.random.in_1000(500) {
            return;
        }
        let common = self.random.in_1000(500).then(|| self.random.between(0, SLOWEST_SYNC_MS));
        let blocks = common.is_some_and(|ms| ms < SLOWEST_BLOCKING_MS) && self.random.in_1000(300);
        let mode = if blocks { SyncMode::Blocking } else { SyncMode::Serial };
        for machine in &self.members {
            let ms = 1 + common.unwrap_or_else(|| self.random.between(0, SLOWEST_SYNC_MS));
            let remark = format!("syncs of {ms} ms, {mode:?}: {machine}");
            self.cluster.trace.remark(self.cluster.now(), &remark);
            self.cluster.with_machine(machine, |it| (it.sync_ms, it.sync_mode) = (Some(ms), mode));
        }
    }

    /// Perhaps stops or starts a member outside the core, or gives it a fault.
    fn disturb(&mut self, machine: &str) -> Result<(), Failure> {
        if self.random.in_1000(400) {
            self.start(machine)?;
        } else if self.random.in_1000(200) {
            self.record_fault("crash, unsynced lost", machine);
            self.cluster.crash(machine, Crash::Lose);
        }
        if self.random.in_1000(300) {
            self.record_fault("small disk", machine);
            self.cluster.fill_disk(machine, self.random.between(0, 400_000));
        }
        if self.random.in_1000(150) {
            self.add_lasting_fault(machine);
        }
        Ok(self.check_step()?)
    }

    /// Puts through the core until enough puts have succeeded, and compacts.
    fn write_round(&mut self, core: &[String], disarms: bool) -> Result<(), Failure> {
        let (began, mut pending, mut puts) = (self.cluster.now(), Vec::new(), 0);
        let mut has_compacted = false;
        while puts < ROUND_PUTS {
            if self.cluster.now() > began + ROUND_MS {
                // Raft keeps a leader that hears a majority, also if the writes exceed its link.
                if let Some(leader) = self.leader().filter(|it| self.cluster.net.is_throttled(it)) {
                    self.cluster.net.throttle(&leader, None);
                    return self.write_round(core, disarms);
                }
                let text = format!("the core {core:?} has stalled: {puts} puts since {began}");
                return Err(Failure::Liveness(text));
            }
            let pause = self.random.between(1, 2 * self.plan.pause_ms);
            self.run(pause)?;
            let answered = pending.extract_if(.., |id| !self.history.is_pending(*id));
            puts += answered.filter(|id| self.history.error_of(*id).is_none()).count() as u64;
            let machine = &core[self.random.between(0, core.len() as u64) as usize];
            let now = self.cluster.now();
            self.run(self.cluster.machines[machine].blocked_until(now).saturating_sub(now))?;
            if !self.accepts_requests(machine) || pending.len() >= CLIENTS {
                continue;
            }
            let model = self.invariants.truth.model();
            let (alarms, revision) = (model.alarms(), model.revision());
            if !alarms.is_empty() && !disarms {
                let text = format!("the core {core:?} has run out of space: {alarms:?}");
                return Err(Failure::Liveness(text));
            } else if !alarms.is_empty() {
                for request in self.requests_to_free_space() {
                    // A request that fails is repeated while the alarm lasts.
                    let _ = self.request_and_wait(machine, request)?;
                }
            } else if !std::mem::replace(&mut has_compacted, true) {
                self.request(machine, CompactionRequest { revision, physical: false }.into());
            } else {
                let put = self.large_put();
                pending.push(self.request(machine, put));
            }
            self.check_step()?;
        }
        Ok(())
    }

    pub(super) fn large_put(&mut self) -> Request {
        let value = format!("v{:.<VALUE_BYTES$}", self.history.next()).into();
        PutRequest { key: self.key(), value, ..PutRequest::default() }.into()
    }
}
