//! The last phase of a run, after the cluster has recovered. This file has the scenario in which a
//! member restarts on a wiped or rolled back directory, and its peers must refuse it. The modules
//! `majority`, `replace`, `guests` and `full_disks` have the other scenarios.

use storage::Crash;

use super::Failure;
use super::plan::AfterRecovery;
use super::simulation::{Impostor, LEADER_TIMEOUT_MS, Simulation};
use crate::cluster::Cluster;
use crate::invariants::identity;

/// The time limit for a member's peers to connect to it, and to accept or refuse it.
pub(super) const HANDSHAKE_TIMEOUT_MS: u64 = 2500;

impl Simulation {
    /// Runs the scenario that the plan has chosen.
    pub(super) fn after_recovery(&mut self) -> Result<(), Failure> {
        let damage = match self.plan.after_recovery {
            AfterRecovery::None => return Ok(()),
            AfterRecovery::FullDisks => return self.fill_disks(),
            AfterRecovery::Replaced => return self.replace(),
            AfterRecovery::Guests => return self.guests(),
            AfterRecovery::WipedMajority => return self.wipe_majority(),
            AfterRecovery::RolledBackMajority => return self.roll_back_majority(),
            AfterRecovery::Wiped => "wiped",
            AfterRecovery::RolledBack => "rolled back",
        };
        let count = self.members.len() as u64;
        let machine = self.members[self.random.between(0, count) as usize].clone();
        let old = self.cluster.image(&machine);
        self.restart(&machine)?;
        let crash = if self.random.in_1000(500) { Crash::Lose } else { Crash::Keep };
        self.cluster.crash(&machine, crash);
        let image = self.cluster.image(&machine);
        self.impostor = Some(Impostor { machine: machine.clone(), image });
        match self.plan.after_recovery {
            AfterRecovery::RolledBack => self.cluster.set_disk(&machine, old),
            _ => self.cluster.wipe(&machine),
        }
        self.stats.count(if damage == "wiped" { "wiped directory" } else { "rolled back" }, 1);
        self.start(&machine)?;
        self.run(self.scaled_timeout(HANDSHAKE_TIMEOUT_MS))?;
        identity::check_impostor(&machine, damage, self.cluster.report(&machine))?;
        self.check_others_serve(&machine)?;
        self.restore()?;
        self.wait_for(LEADER_TIMEOUT_MS, "common leader", Cluster::has_leader)?;
        self.check_serves(&machine)?;
        self.settle()
    }

    /// Restarts a member, and waits until its peers have accepted it and it has served a write. The
    /// peers can then recognise any earlier copy of its directory as rolled back.
    fn restart(&mut self, machine: &str) -> Result<(), Failure> {
        self.cluster.crash(machine, Crash::Keep);
        self.start(machine)?;
        self.wait_for(LEADER_TIMEOUT_MS, "common leader", Cluster::has_leader)?;
        self.run(self.scaled_timeout(HANDSHAKE_TIMEOUT_MS))?;
        self.check_serves(machine)
    }

    fn check_others_serve(&mut self, impostor: &str) -> Result<(), Failure> {
        for machine in self.members.clone() {
            if machine != impostor {
                self.check_serves(&machine)?;
            }
        }
        Ok(())
    }
}
