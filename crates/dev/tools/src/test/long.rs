//! `cargo xtask test --long NAME`: tests that take too long for each change.

mod list;
pub(super) mod round;

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

pub(super) use self::list::{LONG_TESTS, LongTest};
use super::prepare;
use super::report::Report;
use crate::compile::Kind;
use crate::{run, vopr};

/// Runs the long tests with these names, with new seeds, also after a failure.
pub(super) fn run(names: &[String], minutes: u64) -> Result<ExitCode> {
    let tests: Vec<_> = names.iter().map(|name| find(name)).collect::<Result<_>>()?;
    let mut report = Report::default();
    for long in tests {
        // JavaScript's numbers have fewer bits than the seeds of the simulator.
        report += run_one(long, vopr::random_seed() >> 20, Duration::from_secs(minutes * 60));
    }
    Ok(report.summarize(&[]))
}

pub(super) fn find(name: &str) -> Result<&'static LongTest> {
    let found = LONG_TESTS.iter().find(|long| long.name == name);
    found.with_context(|| format!("there is no long test {name}; --list names them"))
}

/// Runs one round. A test with several rounds goes on for `duration`, unless one fails.
pub(super) fn run_one(long: &LongTest, first_seed: u64, duration: Duration) -> Report {
    let LongTest { name, unit, about, round } = long;
    run::step("Testing", &format!("{name}: {about} (logs are in target/test-logs)"));
    let prepared = prepare(round.needs(), Kind::Release);
    if let Err(error) = prepared.ensure_complete() {
        return Report::of_error(error).named(name);
    }
    let (start, mut report) = (Instant::now(), Report::default());
    loop {
        report += round.run(name, &prepared, first_seed, duration).named(name);
        report.repeat_timeouts();
        let result = if report.has_passed() { "passed" } else { "failed" };
        let (count, seconds) = (report.counts.passed, start.elapsed().as_secs());
        println!("{name}: {result}; {count} {unit} in {seconds} s");
        if !report.has_passed() || !round.repeats() || start.elapsed() >= duration {
            return report;
        }
    }
}
