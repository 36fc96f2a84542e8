//! Rule 5: guests stay away while the only voter boots more often than it remembers.

use api::limits::BOOTS_KEPT;
use api::report::Role;
use storage::Crash;

use super::{Class, demand};

const VOTER: &str = "1";

impl Class {
    pub(super) fn check_absence(&mut self) -> Result<(), String> {
        // A guest may have seen a boot whose handshake the voter has not finished.
        self.cluster.crash(VOTER, Crash::Lose);
        self.cluster.start(VOTER)?;
        if self.plan.earlier == 0 {
            let ms = self.random.between(0, 10 * self.plan.latency_ms + 10);
            self.run(ms);
        } else {
            self.check_caught_up()?;
        }
        self.guests.iter().for_each(|guest| self.cluster.unlink(guest));
        for _ in 0..BOOTS_KEPT + 6 {
            self.cluster.crash(VOTER, Crash::Lose);
            self.cluster.start(VOTER)?;
            self.run(3);
        }
        self.run(100);
        self.put(VOTER)?;
        self.guests.iter().for_each(|guest| self.cluster.link(guest));
        self.check_caught_up().map_err(|text| format!("after a long absence, {text}"))?;
        for name in self.guests.clone() {
            self.put(&name)?;
        }
        self.check_rollback()
    }

    fn check_rollback(&mut self) -> Result<(), String> {
        self.cluster.crash(VOTER, Crash::Lose);
        let copy = self.cluster.image(VOTER);
        self.cluster.start(VOTER)?;
        self.run(100);
        self.put(VOTER)?;
        self.check_caught_up()?;
        self.cluster.crash(VOTER, Crash::Lose);
        self.cluster.set_disk(VOTER, copy);
        // The copy's counter passes that of the boot which the guests have seen.
        self.guests.iter().for_each(|guest| self.cluster.unlink(guest));
        for _ in 0..self.random.between(0, 4) {
            self.cluster.start(VOTER)?;
            self.run(10);
            self.cluster.crash(VOTER, Crash::Lose);
        }
        self.cluster.start(VOTER)?;
        self.guests.iter().for_each(|guest| self.cluster.link(guest));
        self.run(3000);
        let role = self.cluster.report(VOTER).map(|report| &report.role);
        demand(matches!(role, Some(Role::Refused(_))), || "a rolled-back voter goes on".into())
    }
}
