//! The results of a run. A test in real time that has only timed out gets one more run, when
//! nothing else is running. If it then passes, the summary names it as flaky.

use std::ops::AddAssign;
use std::process::{Command, ExitCode};

use anyhow::Error;

use super::Outcome;
use super::count::Counts;
use super::steps::logged_step;
use crate::run;

/// More timeouts than this in one run are no accident, and are not repeated.
const MAX_REPEATS: usize = 10;

/// Begins the line about a test that has passed at its second run.
pub(super) const FLAKY: &str = "FLAKY (timed out, and then passed alone) ";

#[derive(Default)]
pub(crate) struct Report {
    pub(super) counts: Counts,
    /// What has failed, with the output that explains it.
    pub(super) failures: Vec<String>,
    /// Tests that wait for their second run. They are in no count yet.
    pub(super) timed_out: Vec<TimedOut>,
    /// Tests that have passed at their second run.
    pub(super) flaky: Vec<String>,
}

/// A test of Rust, or a file of Node, whose only failures were timeouts.
pub(super) struct TimedOut {
    /// The names of the tests that have timed out.
    pub(super) name: String,
    /// The failure of the first run.
    pub(super) error: String,
    /// The command of the second run, the name of its log, and how to count its tests.
    pub(super) command: Command,
    pub(super) log: String,
    pub(super) count: fn(&str) -> Counts,
}

impl Report {
    /// The report of something that could not run.
    pub(super) fn of_error(error: Error) -> Self {
        (Counts::default(), Err(error)).into()
    }

    pub(super) fn has_passed(&self) -> bool {
        self.failures.is_empty() && self.timed_out.is_empty()
    }

    /// Makes the report of a step or a long test fail if no test ran, and names its failures.
    pub(super) fn named(mut self, name: &str) -> Self {
        if self.has_passed() && self.counts.passed == 0 {
            self.fail("no test ran".into());
        }
        for failure in &mut self.failures {
            failure.insert_str(0, &format!("{name}: "));
        }
        self
    }

    /// Adds a failure that no test runner has counted.
    pub(super) fn fail(&mut self, failure: String) {
        self.counts.failed += 1;
        self.failures.push(failure);
    }

    /// Gives each test that has timed out its second run, one after the other.
    pub(super) fn repeat_timeouts(&mut self) {
        let timed_out = std::mem::take(&mut self.timed_out);
        let is_accident = timed_out.len() <= MAX_REPEATS;
        for TimedOut { name, error, mut command, log, count } in timed_out {
            if !is_accident {
                self.fail(format!("{name}: one of more than {MAX_REPEATS} timeouts: {error}"));
                continue;
            }
            println!("\nTIMED OUT {name}: {error}");
            run::step("Repeating", &format!("{name}, alone"));
            let second = Self::from(logged_step(&format!("{log}.again"), &mut command, count));
            let second = second.named(&format!("{name}, at its second run"));
            self.flaky.extend(second.has_passed().then_some(name));
            *self += second;
        }
    }

    /// Prints the failures, these remarks, the flaky tests, and as the last line the counts.
    pub(super) fn summarize(&self, remarks: &[String]) -> ExitCode {
        for failure in &self.failures {
            println!("\nFAILED {failure}");
        }
        println!();
        for remark in remarks {
            println!("{remark}");
        }
        for name in &self.flaky {
            println!("{FLAKY}{name}");
        }
        println!("{}", self.counts);
        if self.has_passed() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}

/// Makes counts and a result consistent: if either shows a failure, both do.
impl From<Outcome> for Report {
    fn from((mut counts, result): Outcome) -> Self {
        let failure = match result {
            Ok(()) => (counts.failed > 0).then(|| format!("{} tests failed", counts.failed)),
            Err(error) => Some(format!("{error:#}")),
        };
        counts.failed = counts.failed.max(failure.is_some().into());
        Self { counts, failures: Vec::from_iter(failure), ..Self::default() }
    }
}

impl AddAssign for Report {
    fn add_assign(&mut self, other: Self) {
        self.counts += other.counts;
        self.failures.extend(other.failures);
        self.timed_out.extend(other.timed_out);
        self.flaky.extend(other.flaky);
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::{Counts, MAX_REPEATS, Report, TimedOut, run};

    #[test]
    fn no_output_is_a_failure() {
        let report = |counts, result| Report::from((counts, result)).named("a");
        assert_eq!(report(Counts::default(), Ok(())).failures, ["a: no test ran"]);
        assert!(!report(Counts::new(3, 1), Ok(())).has_passed());
        assert_eq!(report(Counts::new(3, 0), Err(anyhow!("crash"))).counts, Counts::new(3, 1));
        assert!(report(Counts::ONE, Ok(())).has_passed());
    }

    /// The report after this many timeouts, whose second runs print this result.
    fn repeated(timeouts: usize, result: &str) -> Report {
        let timed_out = |_| {
            let mut command = run::command("echo");
            command.args(["test result:", result]);
            let (name, error, log) = ("a".into(), "late".into(), "self-test-repeats".into());
            TimedOut { name, error, command, log, count: Counts::of_cargo }
        };
        let timed_out = (0..timeouts).map(timed_out).collect();
        let mut report = Report { timed_out, ..Report::default() };
        assert!(!report.has_passed());
        report.repeat_timeouts();
        report
    }

    #[test]
    fn a_timeout_is_flaky_only_if_its_second_run_passes() {
        let report = repeated(MAX_REPEATS, "ok. 1 passed; 0 failed");
        assert!(report.has_passed());
        assert_eq!((report.flaky.len(), report.counts.passed), (MAX_REPEATS, MAX_REPEATS as u64));
        for (timeouts, result) in [
            (1, "FAILED. 0 passed; 1 failed"),
            (1, "ok. 0 passed; 0 failed"),
            (MAX_REPEATS + 1, "ok. 1 passed; 0 failed"),
        ] {
            let report = repeated(timeouts, result);
            assert!(!report.has_passed() && report.flaky.is_empty(), "{result}");
            assert_eq!(report.counts, Counts::new(0, timeouts as u64));
        }
    }
}
