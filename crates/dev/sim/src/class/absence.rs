//! Rule 5: guests stay away while the only voter boots more often than it remembers.

use api::limits::BOOTS_KEPT;
use api::report::Role;
use storage::Crash;

use super::{Class, demand};

const VOTER: &str = "1";

impl Class {
    pub(super) fn check_absence(&mut self) -> Result<(), String> {
        // A guest may see a boot whose handshake the voter does not finish.
        let boots = self.random.pick(&[1, 10]).unwrap_or(1);
        self.boot_alone(boots)?;
        self.guests.iter().for_each(|guest| self.cluster.link(guest));
        let ms = self.random.between(4 * self.plan.latency_ms, 12 * self.plan.latency_ms + 10);
        self.run(ms);
        self.boot_alone(BOOTS_KEPT + 6)?;
        self.run(100);
        self.put(VOTER)?;
        self.guests.iter().for_each(|guest| self.cluster.link(guest));
        self.check_caught_up().map_err(|text| format!("after a long absence, {text}"))?;
        for name in self.guests.clone() {
            self.put(&name)?;
        }
        self.check_rollback()
    }

    /// Disconnects the guests, and restarts the voter so many times.
    fn boot_alone(&mut self, count: usize) -> Result<(), String> {
        self.guests.iter().for_each(|guest| self.cluster.unlink(guest));
        for _ in 0..count {
            self.cluster.crash(VOTER, Crash::Lose);
            self.cluster.start(VOTER)?;
            self.run(3);
        }
        Ok(())
    }

    fn check_rollback(&mut self) -> Result<(), String> {
        self.cluster.crash(VOTER, Crash::Lose);
        let copy = self.cluster.image(VOTER);
        self.cluster.start(VOTER)?;
        self.run(100);
        // Without a put, the copy repeats the lost entries, and only its boots tell it apart.
        if self.random.in_1000(500) {
            self.put(VOTER)?;
        }
        self.check_caught_up()?;
        self.cluster.crash(VOTER, Crash::Lose);
        self.cluster.set_disk(VOTER, copy);
        let boots = self.random.pick(&[1, 3, BOOTS_KEPT + 6]).unwrap_or(1);
        self.boot_alone(boots)?;
        self.guests.iter().for_each(|guest| self.cluster.link(guest));
        self.run(3000);
        let role = self.cluster.report(VOTER).map(|report| &report.role);
        let is_refused = matches!(role, Some(Role::Refused(why)) if why.contains("copy"));
        demand(is_refused, || "a rolled-back voter goes on".into())
    }
}
