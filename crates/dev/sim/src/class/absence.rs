//! Rule 5: guests stay away while the only voter boots more often than it remembers.

use api::limits::BOOTS_KEPT;
use api::report::Role;
use storage::Crash;

use super::GuestSimulation;

const VOTER: &str = "1";

impl GuestSimulation {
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
        // The copy keeps its first few boots for the guests, whose nonces would give it away.
        let lost_boots = self.random.pick(&[1, 10, 10]).unwrap_or(1);
        self.cluster.start(VOTER)?;
        self.boot_alone(lost_boots - 1)?;
        self.guests.iter().for_each(|guest| self.cluster.link(guest));
        self.run(100);
        // An earlier release keeps no boots for its guests, so only the copy's log tells it apart.
        let has_run_earlier_release = self.random.in_1000(300);
        // Without a put, the copy repeats the lost entries, and only its boots tell it apart.
        if has_run_earlier_release || self.random.in_1000(300) {
            self.put(VOTER)?;
        }
        self.check_caught_up()?;
        self.cluster.crash(VOTER, Crash::Lose);
        self.cluster.set_disk(VOTER, copy);
        let many = BOOTS_KEPT + 12;
        if has_run_earlier_release {
            self.boot_alone(many)?;
            self.cluster.crash(VOTER, Crash::Lose);
            self.cluster.untrack_boots(VOTER);
            // Each of these boots begins a term, whose first entry may contradict the lost ones.
            for _ in 0..3 {
                self.boot_alone(1)?;
                self.wait("the copy does not lead", |simulation| simulation.leads(VOTER))?;
                self.run(100);
            }
        } else {
            let boots = self.random.pick(&[1, 3, many, many]).unwrap_or(1);
            self.boot_alone(boots)?;
        }
        self.guests.iter().for_each(|guest| self.cluster.link(guest));
        self.wait("a rolled-back voter goes on", |simulation| {
            // If the copy has other entries in the same term, only the guests' data differs.
            let have_stopped = || simulation.guests.iter().all(|it| simulation.is_refused(it, ""));
            simulation.is_refused(VOTER, "older") || has_run_earlier_release && have_stopped()
        })
    }

    fn is_refused(&self, name: &str, reason: &str) -> bool {
        let role = self.cluster.report(name).map(|report| &report.role);
        matches!(role, Some(Role::Refused(why)) if why.text.contains(reason))
    }
}
