//! Runs the Rust tests that drive the program in real time, which `cargo test` leaves out.

use std::process::Command;

use anyhow::Result;

use super::count::Counts;
use super::quote::{failed, quote_test};
use super::report::{Report, TimedOut};
use super::steps::logged_step;
use super::{Prepared, timeouts, tools};
use crate::{root, run};

/// The test programs of `kvorum` that `cargo test` and `--all-targets` do not select.
pub(crate) const TARGETS: [&str; 3] = ["--test=program", "--test=kill", "--test=diff_etcd"];

/// Begins the names of the tests that a usual run leaves to the long test `fault-calls`.
pub(super) const FAULT_CALLS: &str = "faults::every_call::etcd_and_a_test_cluster_";

/// The module of `program` whose timeouts are findings, and so get no second run.
const UNREPEATED: &str = "killed::";

/// The packages with the Go tests that `program` runs.
const GO_TESTS: [&str; 2] = ["./server/client-bugs", "./server/faults"];

/// Compiles all that the tests run, so that no compiler competes with them.
pub(super) fn build() -> Result<tools::Env> {
    run::run(run::cargo().args(["test", "--no-run"]).args(TARGETS))?;
    let dir = root::target().join("go-tests");
    let mut go = tools::go_command(&root::path("tests"), &["test", "-c", "-vet=off", "-o"])?;
    run::run(go.arg(dir.join("")).args(GO_TESTS))?;
    Ok(vec![("KVORUM_GO_TESTS", dir)])
}

/// Runs the test program `program`.
pub(super) fn program(prepared: &Prepared) -> Report {
    let mut all = command(prepared, &TARGETS[..1]);
    all.args(["--test-threads=4", "--skip", FAULT_CALLS]);
    let (log, result) = logged_step("native", &mut all, str::to_owned);
    let counts = Counts::of_cargo(&log);
    if result.is_ok() || !may_repeat(&log) {
        return (counts, result).into();
    }
    let timed_out = failed(&log).into_iter().map(|test| {
        let mut command = command(prepared, &TARGETS[..1]);
        command.args(["--exact", test.name]);
        let (error, log) = (format!("\n{}", quote_test(&test)), format!("native/{}", test.name));
        TimedOut { name: test.name.into(), error, command, log, count: Counts::of_cargo }
    });
    let counts = Counts { failed: 0, ..counts };
    Report { counts, timed_out: timed_out.collect(), ..Report::default() }
}

/// Runs the test programs that check histories. No failure of theirs is an accident.
pub(super) fn checkers(prepared: &Prepared) -> Report {
    logged_step("checkers", &mut command(prepared, &TARGETS[1..]), Counts::of_cargo).into()
}

fn command(prepared: &Prepared, targets: &[&str]) -> Command {
    let mut cargo = run::cargo();
    cargo.args(["test", "--no-fail-fast"]).args(targets).args(["--", "--include-ignored"]);
    tools::with_env(&mut cargo, &prepared.env);
    cargo
}

/// Whether the failed tests in this log get a second run.
fn may_repeat(log: &str) -> bool {
    let failed = failed(log);
    // A program that has crashed or hung prints no count.
    Counts::of_cargo(log).failed == failed.len() as u64
        && timeouts::only_in_cargo(log)
        && !failed.iter().any(|test| test.name.starts_with(UNREPEATED))
}

#[cfg(test)]
mod tests {
    use super::may_repeat;

    #[test]
    fn a_kill_test_or_a_failure_without_output_is_not_repeated() {
        let log = |name: &str, count: u32| {
            format!(
                "---- {name} stdout ----\nthread panicked at a.rs:\nTIMED OUT: a\n\nfailures:\n\
                 test result: FAILED. 3 passed; {count} failed\n"
            )
        };
        assert!(may_repeat(&log("cluster::a", 1)));
        assert!(!may_repeat(&log("killed::a", 1)) && !may_repeat(&log("cluster::a", 2)));
    }
}
