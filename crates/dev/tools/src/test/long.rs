//! `cargo xtask test --long NAME`: tests that take hours. Each consists of short rounds whose
//! results add up, so it can be spread over many invocations.

mod list;
mod results;

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};

pub(super) use self::list::LONG_TESTS;
use self::list::{LongTest, RoundKind};
use self::results::{Row, read, record, sum};
use super::count::{self, Counts};
use super::steps::{logged, node_tests, step_tests};
use super::{
    Outcome, Prepared, etcd_suite, etcd_versions, kubernetes, library, prepare, robustness, soak,
    tools,
};
use crate::digest::Digest;
use crate::{next_build, root, run, vopr};

/// The module of the long test `fault-calls`, which the step `native` skips.
pub(super) const FAULT_CALLS: &str = "faults::every_call::";
/// The file of the long test `clients`, which builds and installs its clients itself.
const CLIENTS_TEST: &str = "tests/etcd/clients/clients.test.mjs";
const HISTORIES_TEST: &str = "tests/mixed/histories.test.mjs";
const KUBECTL_TESTS: [&str; 3] = [
    "tests/etcd/kubectl/encrypted.test.mjs",
    "tests/etcd/kubectl/kubectl.test.mjs",
    "tests/etcd/kubectl/model.test.mjs",
];

/// Runs rounds for this many minutes, records them, and prints the totals. Returns whether all
/// have passed.
pub(crate) fn run(name: &str, minutes: u64) -> Result<bool> {
    let long = LONG_TESTS.iter().find(|long| long.name == name).ok_or_else(|| {
        let names: Vec<_> = LONG_TESTS.iter().map(|long| long.name).collect();
        anyhow!("there is no long test {name}; there are {}", names.join(", "))
    })?;
    let file = root::path("tests/long-runs.tsv");
    let mut row = new_row(long)?;
    let earlier = read(&file)?;
    report(long, &earlier, &row.code);
    let (started, limit) = (Instant::now(), Duration::from_secs(minutes * 60));
    let mut result = Ok(());
    let (done_before, _) = sum(&earlier, name, &row.code);
    let mut runs = VoprTotals::default();
    let prepared = prepare(long.needs());
    prepared.ensure_complete()?;
    let has_time = || started.elapsed() < limit && !long.has_one_round();
    while result.is_ok() && (row.count < long.minimum() || has_time()) {
        let (count, outcome) = round(long, &prepared, done_before + row.count, &mut runs);
        result = outcome;
        let previous = row.clone();
        row.count += count;
        row.seconds = started.elapsed().as_secs();
        row.result = if result.is_ok() { "passed" } else { "failed" }.into();
        row.result += &runs.show();
        // The file is written after every round, so that an interrupted run still counts.
        record(&file, &row, &previous)?;
        println!("{name}: {} {} in {} s, {}", row.count, long.unit, row.seconds, row.result);
    }
    report(long, &read(&file)?, &row.code);
    Ok(result.inspect_err(|error| println!("\nFAILED {name}: {error:#}")).is_ok())
}

/// Creates this run's row for the results file. Fails if the tested code is not committed.
fn new_row(long: &LongTest) -> Result<Row> {
    let git = |args: &[&str]| run::output(run::command("git").args(args));
    let mut status = vec!["status", "--porcelain", "--"];
    status.extend(long.covers);
    let changed = git(&status)?;
    if !changed.is_empty() {
        bail!("results are recorded by commit, so commit these changes first:\n{changed}");
    }
    let mut code = Digest::default();
    for dir in long.covers {
        code.add(dir, git(&["rev-parse", &format!("HEAD:{dir}")])?.trim().as_bytes());
    }
    Ok(Row {
        name: long.name.into(),
        commit: git(&["rev-parse", "--short=12", "HEAD"])?.trim().into(),
        code: code.hex(),
        count: 0,
        unit: long.unit.into(),
        seconds: 0,
        result: "passed".into(),
    })
}

/// Runs a round, and returns its count in the test's unit. `done` is the count so far; seeded tests
/// use it as their first seed, so that rounds do not repeat each other.
fn round(
    long: &LongTest,
    prepared: &Prepared,
    done: u64,
    runs: &mut VoprTotals,
) -> (u64, Result<()>) {
    let log = format!("long-{}", long.name);
    let in_node = |files: &[&str], env: Result<tools::Env>| {
        let mut node = node_tests(prepared, &Vec::from_iter(files.iter().map(|it| root::path(it))));
        env.map_or_else(
            |error| (0, Err(error)),
            |env| passed(logged(&log, node.envs(env), Counts::of_node)),
        )
    };
    match long.round {
        RoundKind::Proptest { package, tests, names, cases } => {
            let mut cargo = run::cargo();
            cargo.args(["test", "--release", "--package", package, "--test", tests, "--"]);
            cargo.args(names);
            cargo.env("PROPTEST_CASES", cases.to_string());
            let (counts, result) = logged(&log, &mut cargo, Counts::of_cargo);
            let ran = counts.passed + counts.failed > 0;
            let no_test = anyhow!("{package} has no test in `{tests}`");
            (cases * counts.passed, result.and_then(|()| if ran { Ok(()) } else { Err(no_test) }))
        }
        RoundKind::Seeded { package, tests, name, rounds } => {
            let mut cargo = run::cargo();
            cargo.args(["test", "--release", "--package", package, "--test", tests, "--", name]);
            cargo.env("KVORUM_EMBED_SITE", "none");
            cargo.env("KVORUM_TEST_ROUNDS", rounds.to_string());
            cargo.env("KVORUM_TEST_SEED", done.to_string());
            let (counts, result) = logged(&log, &mut cargo, Counts::of_cargo);
            (rounds * counts.passed, result)
        }
        RoundKind::Fuzz(seconds) | RoundKind::FuzzProgram(seconds) => {
            let target = long.name.trim_start_matches("fuzz-");
            let mut cargo = run::cargo();
            match long.round {
                RoundKind::Fuzz(_) => cargo
                    .args(["test", "--release", "--package", "sim", "--test", "fuzz"])
                    .args(["--", "--exact", target]),
                // The libraries under test are optimised in a debug build too, and a release
                // build of the program takes twenty minutes.
                _ => cargo.args(["test", "--tests", "--", &format!("::fuzz::{target}")]),
            };
            cargo.arg("--nocapture");
            cargo.env("KVORUM_FUZZ_SECONDS", seconds.to_string()).env("KVORUM_FUZZ_KEEP", "1");
            logged(&log, &mut cargo, count::fuzzed)
        }
        RoundKind::Vopr(count) | RoundKind::Operator(count) => {
            let args = ["operator", "runs", &count.to_string(), "from", &done.to_string()];
            let args =
                &args.map(String::from)[usize::from(matches!(long.round, RoundKind::Vopr(_)))..];
            let (new, result) = logged(&log, &mut vopr::command(args), VoprTotals::of_log);
            runs.hours += new.hours;
            runs.faults += new.faults;
            (new.count, result)
        }
        RoundKind::Mutants => {
            let count_detected =
                |log: &str| log.lines().filter(|l| l.contains(": noticed at ")).count();
            let tools = std::env::current_exe().unwrap_or_else(|_| "tools".into());
            let mut vopr = run::command(tools);
            let (count, result) = logged(&log, vopr.args(["vopr", "--mutants"]), count_detected);
            (count as u64, result)
        }
        RoundKind::NextBuild => passed_in(&log, next_build::tests(), Counts::of_cargo),
        RoundKind::EtcdSuite => passed(etcd_suite::all(prepared)),
        RoundKind::EtcdVersions => passed(etcd_versions::all(prepared)),
        RoundKind::FaultCalls => {
            let mut cargo = run::cargo();
            cargo.args(["test", "--bins", "--test", "program", "--", "--ignored", FAULT_CALLS]);
            passed(logged(&log, tools::with_env(&mut cargo, &prepared.env), Counts::of_cargo))
        }
        RoundKind::Upgrade => passed_in(&log, super::upgrade::tests(), Counts::of_cargo),
        RoundKind::Clients => in_node(&[CLIENTS_TEST], tools::go().map(|go| vec![("GO", go)])),
        RoundKind::Library => (1, library::check()),
        RoundKind::Soak(test) => passed(soak::run(prepared, &log, test)),
        RoundKind::Robustness => passed(robustness::round(prepared)),
        RoundKind::MixedHistories(histories) => {
            let mut node = node_tests(prepared, &[root::path(HISTORIES_TEST)]);
            node.env("KVORUM_ROUNDS", histories.to_string()).env_remove("KVORUM_SEED");
            passed(logged(&log, &mut node, Counts::of_node))
        }
        RoundKind::Kubectl => in_node(&KUBECTL_TESTS, kubernetes::release().map(Vec::from)),
        RoundKind::Kubernetes => passed(kubernetes::all(prepared)),
        RoundKind::KubernetesLoad => (1, kubernetes::load(prepared)),
        RoundKind::InBrowsers { test, rounds } => {
            let mut node = node_tests(prepared, &[root::path(test)]);
            node.env("KVORUM_ROUNDS", rounds.to_string());
            logged(&log, &mut node, rounds_of_log)
        }
        RoundKind::Step(step) => passed(step_tests(step, true, prepared)),
    }
}

fn passed((counts, result): Outcome) -> (u64, Result<()>) {
    (counts.passed, result)
}

/// Runs the tests of a command, if it could be prepared.
fn passed_in(log: &str, tests: Result<Command>, count: fn(&str) -> Counts) -> (u64, Result<()>) {
    tests.map_or_else(|error| (0, Err(error)), |mut it| passed(logged(log, &mut it, count)))
}

/// Counts lines such as `# round 3: …`, which a test prints after each round.
fn rounds_of_log(log: &str) -> u64 {
    log.lines()
        .filter(|line| line.trim_start_matches(['#', '\\', ' ']).starts_with("round "))
        .count() as u64
}

/// The result of runs of the simulator.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct VoprTotals {
    count: u64,
    /// Hours of virtual time.
    hours: f64,
    faults: u64,
}

impl VoprTotals {
    /// Parses the last line of the simulator, `N runs, N virtual hours, N faults injected`. If a
    /// run has failed, nothing counts.
    fn of_log(log: &str) -> Self {
        let line = log.lines().rev().find(|line| line.ends_with(" faults injected"));
        let failed = log.lines().any(|line| line.starts_with("FAILED"));
        let fields: Vec<&str> = line.filter(|_| !failed).unwrap_or_default().split(' ').collect();
        let [count, "runs,", hours, "virtual", "hours,", faults, "faults", "injected"] = fields[..]
        else {
            return Self::default();
        };
        Self {
            count: count.parse().unwrap_or(0),
            hours: hours.parse().unwrap_or(0.0),
            faults: faults.parse().unwrap_or(0),
        }
    }

    /// The text for the column `result`.
    fn show(&self) -> String {
        match self.faults {
            0 => String::new(),
            faults => format!(", {:.1} virtual hours, {faults} faults injected", self.hours),
        }
    }
}

/// Prints the totals for the sources with the hash `code`.
fn report(long: &LongTest, rows: &[Row], code: &str) {
    let (count, seconds) = sum(rows, long.name, code);
    println!("{}: {count} {} in {seconds} s in total for code {code}", long.name, long.unit);
}

#[cfg(test)]
mod tests {
    use super::{VoprTotals, rounds_of_log};

    #[test]
    fn results_are_parsed_from_the_last_line() {
        let log = "seed 9: 10 runs\n20 runs, 1.5 virtual hours, 300 faults injected\n";
        let runs = VoprTotals { count: 20, hours: 1.5, faults: 300 };
        assert_eq!(VoprTotals::of_log(log), runs);
        assert_eq!(runs.show(), ", 1.5 virtual hours, 300 faults injected");
        assert_eq!(
            VoprTotals::of_log(&format!("{log}FAILED seed 7: liveness\n")),
            VoprTotals::default()
        );
        assert_eq!(VoprTotals::of_log("thread main panicked"), VoprTotals::default());
    }

    #[test]
    fn rounds_are_counted_by_their_lines() {
        let log = "# \\# round 1: all there\n# round 2: all there\n# 2 rounds\nok 1 - a round\n";
        assert_eq!(rounds_of_log(log), 2);
    }
}
