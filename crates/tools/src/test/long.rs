//! `cargo xtask test --long NAME`: tests that take hours, and can be divided into any number of
//! runs.
//!
//! Each run adds a line to `tests/long-runs.tsv`. Its column `code` is a hash of the committed
//! files that the test covers. The counts of lines with the same `code` are added up. If one of
//! these files changes, the next run replaces the old lines of that test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};

use super::count::{self, Counts};
use super::steps::{IN_BROWSERS, Need, STEPS, logged, node_tests, test_files};
use super::{Prepared, etcd_suite, kubernetes, prepare, robustness};
use crate::digest::Digest;
use crate::{next_build, root, run, vopr};

/// A test with a long form.
pub(crate) struct Long {
    /// The test's name, for `--long`.
    pub(crate) name: &'static str,
    /// A description of the test.
    pub(crate) about: &'static str,
    /// The unit of the count.
    unit: &'static str,
    /// The directories and files that the test covers. A change of them invalidates all earlier
    /// runs.
    proves: &'static [&'static str],
    /// The work of a round, which takes a few minutes.
    how: RoundKind,
}

/// The kinds of rounds.
enum RoundKind {
    /// Property tests with new random cases.
    Cases {
        /// The package of the tests.
        package: &'static str,
        /// The integration test that contains the tests.
        tests: &'static str,
        /// Parts of the names of the tests, if the integration test has others as well.
        names: &'static [&'static str],
        /// The number of cases of each test.
        cases: u64,
    },
    /// Rounds of a test that gets their number and a seed.
    Rounds {
        /// The package of the test.
        package: &'static str,
        /// The integration test that contains the test.
        tests: &'static str,
        /// A part of the name of the test.
        name: &'static str,
        /// The number of rounds in one run of the test.
        rounds: u64,
    },
    /// A target of the fuzzer, for this many seconds. The fuzzer saves inputs with new outcomes.
    Fuzz(u64),
    /// This number of runs of the simulator, each with the next seed.
    VoprTotals(u64),
    /// All deliberate faults of the simulator's members. There is only one round.
    Mutants,
    /// The tests of this build and the next one together. There is only one round.
    NextBuild,
    /// etcd's own tests. There is only one round.
    EtcdSuite,
    /// New histories of etcd's robustness tests.
    Robustness,
    /// The Kubernetes API server and the tests of its storage. There is only one round.
    Kubernetes,
    /// Rounds of a test that reads their number from `KVORUM_ROUNDS`.
    InBrowsers { test: &'static str, rounds: u64 },
    /// All tests in the step of this name, including those that take minutes. There is only one
    /// round.
    Scenes(&'static str),
}

/// All long forms.
pub(crate) const LONGS: &[Long] = &[
    Long {
        name: "mvcc-model",
        about: "random histories of the store against its model",
        unit: "cases",
        proves: &["crates/api", "crates/mvcc"],
        how: RoundKind::Cases { package: "mvcc", tests: "model", names: &[], cases: 20_000 },
    },
    Long {
        name: "wal-crash",
        about: "random crashes of the log: what was synced is there, what was torn is cut",
        unit: "cases",
        proves: &["crates/wal", "crates/storage"],
        how: RoundKind::Cases {
            package: "storage",
            tests: "crash",
            names: &["a_crash", "a_failing_disk", "a_lying_disk"],
            cases: 20_000,
        },
    },
    Long {
        name: "vopr",
        about: "runs of whole clusters in the simulator, each from its seed",
        unit: "runs",
        proves: SIMULATED,
        how: RoundKind::VoprTotals(1000),
    },
    Long {
        name: "mutants",
        about: "members that are broken on purpose: the simulator notices each",
        unit: "broken builds",
        proves: SIMULATED,
        how: RoundKind::Mutants,
    },
    Long {
        name: "next-build",
        about: "members of this build and of one that knows more, in one cluster",
        unit: "tests",
        proves: &["crates", "tests/next-build"],
        how: RoundKind::NextBuild,
    },
    Long {
        name: "native-kill",
        about: "members killed under load on disks that lose what was not synced",
        unit: "rounds",
        proves: &[
            "crates/api",
            "crates/kvorum",
            "crates/mvcc",
            "crates/node",
            "crates/storage",
            "crates/wal",
        ],
        how: RoundKind::Rounds {
            package: "kvorum",
            tests: "kill",
            name: "killed_at_random",
            rounds: 50,
        },
    },
    Long {
        name: "browser",
        about: "every scene in browsers: frozen and hidden tabs, the largest answers, all lessons",
        unit: "tests",
        proves: &["crates", "tests/browser", "web", "worker"],
        how: RoundKind::Scenes("browser"),
    },
    Long {
        name: "firefox",
        about: "the scenes of the steps firefox and browser, all in Firefox",
        unit: "tests",
        proves: &["crates", "tests/browser", "tests/firefox", "web", "worker"],
        how: RoundKind::Scenes("firefox"),
    },
    Long {
        name: "webkit",
        about: "what people do first, in WebKit",
        unit: "tests",
        proves: &["crates", "tests/webkit", "web", "worker"],
        how: RoundKind::Scenes("webkit"),
    },
    Long {
        name: "package",
        about: "the npm package in Jest, Next.js, esbuild, older versions of Vite, each Node",
        unit: "tests",
        proves: &["crates/api", "crates/mvcc", "crates/node", "tests/package", "worker"],
        how: RoundKind::Scenes("package"),
    },
    Long {
        name: "browser-kill",
        about: "browsers that are killed under load: no acknowledged put is lost",
        unit: "rounds",
        proves: IN_A_TAB,
        how: RoundKind::InBrowsers { test: "tests/browser/killed.test.mjs", rounds: 10 },
    },
    Long {
        name: "etcd-suite",
        about: "etcd's own end-to-end tests, with Kvorum in etcd's place",
        unit: "tests",
        proves: &["crates", "tests/etcd-suite"],
        how: RoundKind::EtcdSuite,
    },
    Long {
        name: "robustness",
        about: "what clients see while members fail in many ways, by etcd's own check",
        unit: "histories",
        proves: &["crates", "tests/robustness"],
        how: RoundKind::Robustness,
    },
    Long {
        name: "kubernetes",
        about: "the real Kubernetes API server and the tests of its storage, on Kvorum",
        unit: "tests",
        proves: &["crates", "tests/kubernetes", "web", "worker"],
        how: RoundKind::Kubernetes,
    },
    fuzz("fuzz-frame", "fuzzing: frames of peers and clients, and what is in them", FRAMES),
    fuzz("fuzz-command", "fuzzing: commands, as the log's entries hold them", COMMANDS),
    fuzz("fuzz-snapshot", "fuzzing: pieces of snapshots and their summaries", SNAPSHOTS),
    fuzz("fuzz-wal", "fuzzing: files that are logs, or nearly so", LOGS),
    fuzz("fuzz-node_follower", "fuzzing: a follower, under messages that are wrong", MEMBERS),
    fuzz("fuzz-node_candidate", "fuzzing: a candidate, under messages that are wrong", MEMBERS),
    fuzz("fuzz-node_leader", "fuzzing: a leader, under messages that are wrong", MEMBERS),
    fuzz("fuzz-node_learner", "fuzzing: a learner, under messages that are wrong", MEMBERS),
];

/// A target of the fuzzer, by the name of its test without `fuzz-`.
const fn fuzz(name: &'static str, about: &'static str, proves: &'static [&'static str]) -> Long {
    Long { name, about, unit: "inputs", proves, how: RoundKind::Fuzz(60) }
}

/// The sources that the fuzzer's targets cover, and the targets.
const FRAMES: &[&str] = &["crates/api", "crates/sim/tests/fuzz"];
const COMMANDS: &[&str] = &[
    "crates/api",
    "crates/node/src/command.rs",
    "crates/node/src/testing.rs",
    "crates/sim/tests/fuzz",
];
const SNAPSHOTS: &[&str] =
    &["crates/api", "crates/mvcc", "crates/storage", "crates/sim/tests/fuzz"];
const LOGS: &[&str] = &[
    "crates/api",
    "crates/storage/src/directory.rs",
    "crates/storage/src/file.rs",
    "crates/storage/src/log.rs",
    "crates/storage/src/memory.rs",
    "crates/wal",
    "crates/sim/tests/fuzz",
];
const MEMBERS: &[&str] = &[
    "crates/api",
    "crates/mvcc",
    "crates/node",
    "crates/storage",
    "crates/wal",
    "crates/sim/tests/fuzz",
];

/// The sources of a member in a tab.
const IN_A_TAB: &[&str] =
    &["crates/api", "crates/mvcc", "crates/node", "crates/storage", "crates/wal", "worker"];

/// The sources of the simulator, and of all crates that run in it.
const SIMULATED: &[&str] = &[
    "crates/api",
    "crates/mvcc",
    "crates/node",
    "crates/relay",
    "crates/sim",
    "crates/storage",
    "crates/wal",
];

/// The first line of the file, which names the columns.
const HEAD: &str = "name\tcommit\tcode\tcount\tunit\tseconds\tresult";

/// A line of the file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Row {
    name: String,
    commit: String,
    code: String,
    count: u64,
    unit: String,
    seconds: u64,
    result: String,
}

impl Row {
    /// Whether `old` is a result of the same test for other code.
    fn replaces(&self, old: &Self) -> bool {
        self.name == old.name && self.code != old.code
    }
}

/// Runs rounds for this many minutes, records them, and prints the totals.
pub(crate) fn run(name: &str, minutes: u64) -> Result<ExitCode> {
    let long = LONGS.iter().find(|long| long.name == name).ok_or_else(|| {
        let names: Vec<_> = LONGS.iter().map(|long| long.name).collect();
        anyhow!("there is no long form {name}; there are {}", names.join(", "))
    })?;
    let file = root::path("tests/long-runs.tsv");
    let mut row = start(long)?;
    let mut earlier = read(&file)?;
    earlier.retain(|old| !row.replaces(old));
    report(long, &earlier, &row.code);
    let (begun, limit) = (Instant::now(), Duration::from_secs(minutes * 60));
    let mut result = Ok(());
    let (before, _) = sum(&earlier, name, &row.code);
    let mut runs = VoprTotals::default();
    let prepared = prepare(long.needs());
    prepared.complete()?;
    while result.is_ok() && (row.count == 0 || (begun.elapsed() < limit && !long.is_once())) {
        let (count, outcome) = round(long, &prepared, before + row.count, &mut runs);
        result = outcome;
        row.count += count;
        row.seconds = begun.elapsed().as_secs();
        row.result = if result.is_ok() { "passed" } else { "failed" }.into();
        row.result += &runs.show();
        // The file is written after every round, so that an interrupted run still counts.
        write(&file, earlier.iter().chain([&row]))?;
        println!("{name}: {} {} in {} s, {}", row.count, long.unit, row.seconds, row.result);
    }
    report(long, &read(&file)?, &row.code);
    if let Err(error) = result {
        println!("\nFAILED {name}: {error:#}");
        return Ok(ExitCode::FAILURE);
    }
    Ok(ExitCode::SUCCESS)
}

/// The row of this run before its first round.
fn start(long: &Long) -> Result<Row> {
    let git = |args: &[&str]| run::output(run::command("git").args(args));
    let mut status = vec!["status", "--porcelain", "--"];
    status.extend(long.proves);
    let changed = git(&status)?;
    if !changed.is_empty() {
        bail!("commit first: a run vouches for committed code, and this is not:\n{changed}");
    }
    let mut code = Digest::default();
    for dir in long.proves {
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

/// Runs a round. Proptest generates new cases each time. It saves the seed of a failed case beside
/// the test, and later runs of any form try it first.
fn round(long: &Long, prepared: &Prepared, done: u64, runs: &mut VoprTotals) -> (u64, Result<()>) {
    let log = format!("long-{}", long.name);
    match long.how {
        RoundKind::Cases { package, tests, names, cases } => {
            let mut cargo = run::cargo();
            cargo.args(["test", "--release", "--package", package, "--test", tests, "--"]);
            cargo.args(names);
            cargo.env("PROPTEST_CASES", cases.to_string());
            let (counts, result) = logged(&log, &mut cargo, Counts::of_cargo);
            let ran = counts.passed + counts.failed > 0;
            let none = anyhow!("{package} has no test in `{tests}`");
            (cases * counts.passed, result.and_then(|()| if ran { Ok(()) } else { Err(none) }))
        }
        RoundKind::Rounds { package, tests, name, rounds } => {
            let mut cargo = run::cargo();
            cargo.args(["test", "--release", "--package", package, "--test", tests, "--", name]);
            cargo.env("KVORUM_EMBED_SITE", "none");
            cargo.env("KVORUM_TEST_ROUNDS", rounds.to_string());
            cargo.env("KVORUM_TEST_SEED", done.to_string());
            let (counts, result) = logged(&log, &mut cargo, Counts::of_cargo);
            (rounds * counts.passed, result)
        }
        RoundKind::Fuzz(seconds) => {
            let target = long.name.trim_start_matches("fuzz-");
            let mut cargo = run::cargo();
            cargo.args(["test", "--release", "--package", "sim", "--test", "fuzz", "--"]);
            cargo.args(["--nocapture", "--exact", target]);
            cargo.env("KVORUM_FUZZ_SECONDS", seconds.to_string()).env("KVORUM_FUZZ_KEEP", "1");
            logged(&log, &mut cargo, count::fuzzed)
        }
        RoundKind::VoprTotals(count) => {
            let args = ["runs", &count.to_string(), "from", &done.to_string()].map(String::from);
            let (new, result) = logged(&log, &mut vopr::command(&args), VoprTotals::of_log);
            runs.hours += new.hours;
            runs.faults += new.faults;
            (new.count, result)
        }
        RoundKind::Mutants => {
            let noticed = |log: &str| log.lines().filter(|l| l.contains(": noticed at ")).count();
            let tools = std::env::current_exe().unwrap_or_else(|_| "tools".into());
            let mut vopr = run::command(tools);
            let (count, result) = logged(&log, vopr.args(["vopr", "--mutants"]), noticed);
            (count as u64, result)
        }
        RoundKind::NextBuild => match next_build::tests() {
            Ok(mut cargo) => {
                let (counts, result) = logged(&log, &mut cargo, Counts::of_cargo);
                (counts.passed, result)
            }
            Err(error) => (0, Err(error)),
        },
        RoundKind::EtcdSuite => {
            let (counts, result) = etcd_suite::all(prepared);
            (counts.passed, result)
        }
        RoundKind::Robustness => {
            let (counts, result) = robustness::round(prepared);
            (counts.passed, result)
        }
        RoundKind::Kubernetes => {
            let (counts, result) = kubernetes::all(prepared);
            (counts.passed, result)
        }
        RoundKind::InBrowsers { test, rounds } => {
            let mut node = node_tests(prepared, &[root::path(test)]);
            node.env("KVORUM_ROUNDS", rounds.to_string());
            logged(&log, &mut node, rounds_of_log)
        }
        RoundKind::Scenes(step) => match scene_files(step) {
            Ok(files) => {
                let mut node = node_tests(prepared, &files);
                node.env("KVORUM_LONG", "1").env("KVORUM_BROWSER", step);
                let (counts, result) = logged(&log, &mut node, Counts::of_node);
                (counts.passed, result)
            }
            Err(error) => (0, Err(error)),
        },
    }
}

/// The test files of a step. Firefox also runs those that are written for Chromium.
fn scene_files(step: &str) -> Result<Vec<PathBuf>> {
    let mut files = test_files(&root::path(&format!("tests/{step}")))?;
    if step == "firefox" {
        files.extend(test_files(&root::path("tests/browser"))?);
    }
    Ok(files)
}

/// Counts lines such as `# round 3: …`, which a test prints after each round.
fn rounds_of_log(log: &str) -> u64 {
    log.lines()
        .filter(|line| line.trim_start_matches(['#', '\\', ' ']).starts_with("round "))
        .count() as u64
}

impl Long {
    /// Whether another round would only repeat the first.
    fn is_once(&self) -> bool {
        matches!(
            self.how,
            RoundKind::EtcdSuite
                | RoundKind::Kubernetes
                | RoundKind::Mutants
                | RoundKind::NextBuild
                | RoundKind::Scenes(_)
        )
    }

    fn needs(&self) -> &'static [Need] {
        match self.how {
            RoundKind::InBrowsers { .. } | RoundKind::Kubernetes => IN_BROWSERS,
            RoundKind::Scenes("webkit") => &[Need::WebKit, Need::Node, Need::Etcd, Need::Site],
            RoundKind::Scenes(name) => {
                STEPS.iter().find(|step| step.name == name).map_or(&[], |step| step.needs)
            }
            RoundKind::EtcdSuite | RoundKind::Robustness => &[Need::Etcd],
            _ => &[],
        }
    }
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
        let words: Vec<&str> = line.filter(|_| !failed).unwrap_or_default().split(' ').collect();
        let [count, "runs,", hours, "virtual", "hours,", faults, "faults", "injected"] = words[..]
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

/// Prints the totals for the current code.
fn report(long: &Long, rows: &[Row], code: &str) {
    let (count, seconds) = sum(rows, long.name, code);
    println!("{}: {count} {} in {seconds} s stand for code {code}", long.name, long.unit);
}

/// The count and the seconds of all successful runs for this code.
fn sum(rows: &[Row], name: &str, code: &str) -> (u64, u64) {
    rows.iter()
        .filter(|row| row.name == name && row.code == code && row.result.starts_with("passed"))
        .fold((0, 0), |(count, seconds), row| (count + row.count, seconds + row.seconds))
}

fn read(file: &Path) -> Result<Vec<Row>> {
    if !file.exists() {
        return Ok(Vec::new());
    }
    let text = fs::read_to_string(file)?;
    let rows = text.lines().skip(1).filter(|line| !line.is_empty());
    rows.map(|line| parse(line).with_context(|| format!("tests/long-runs.tsv: {line}"))).collect()
}

fn parse(line: &str) -> Result<Row> {
    let fields: Vec<&str> = line.split('\t').collect();
    let [name, commit, code, count, unit, seconds, result] = fields[..] else {
        bail!("a line has seven fields");
    };
    Ok(Row {
        name: name.into(),
        commit: commit.into(),
        code: code.into(),
        count: count.parse()?,
        unit: unit.into(),
        seconds: seconds.parse()?,
        result: result.into(),
    })
}

/// Replaces the file atomically, so that an interruption leaves the old one.
fn write<'a>(file: &PathBuf, rows: impl Iterator<Item = &'a Row>) -> Result<()> {
    let mut text = format!("{HEAD}\n");
    for row in rows {
        let Row { name, commit, code, count, unit, seconds, result } = row;
        text += &format!("{name}\t{commit}\t{code}\t{count}\t{unit}\t{seconds}\t{result}\n");
    }
    let fresh = file.with_extension("tsv.new");
    fs::write(&fresh, text).with_context(|| format!("cannot write {}", fresh.display()))?;
    fs::rename(&fresh, file).with_context(|| format!("cannot write {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::{LONGS, RoundKind, Row, VoprTotals, parse, read, rounds_of_log, sum, write};

    fn row(code: &str, count: u64, result: &str) -> Row {
        parse(&format!("mvcc-model\tc0ffee\t{code}\t{count}\tcases\t60\t{result}")).unwrap()
    }

    #[test]
    fn only_results_of_the_same_code_are_added_up() {
        let rows = [
            row("old", 7, "passed"),
            row("new", 1, "passed"),
            row("new", 2, "passed"),
            row("new", 4, "failed"),
        ];
        assert_eq!(sum(&rows, "mvcc-model", "new"), (3, 120));
        assert_eq!(sum(&rows, "wal-crash", "new"), (0, 0));
        assert!(rows[1].replaces(&rows[0]) && !rows[1].replaces(&rows[3]));
    }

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
        let rows = [row("new", 5, &format!("passed{}", runs.show()))];
        assert_eq!(sum(&rows, "mvcc-model", "new"), (5, 60));
    }

    #[test]
    fn every_fuzz_target_has_a_test() {
        let tests = include_str!("../../../sim/tests/fuzz/main.rs");
        for long in LONGS.iter().filter(|long| matches!(long.how, RoundKind::Fuzz(_))) {
            let name = long.name.trim_start_matches("fuzz-");
            assert!(tests.contains(&format!("fn {name}()")), "{name}");
        }
    }

    #[test]
    fn rounds_are_counted_by_their_lines() {
        let log = "# \\# round 1: all there\n# round 2: all there\n# 2 rounds\nok 1 - a round\n";
        assert_eq!(rounds_of_log(log), 2);
    }

    #[test]
    fn the_results_file_keeps_every_row() {
        let dir = crate::root::target().join("self-test");
        std::fs::create_dir_all(&dir).unwrap();
        let file = dir.join("long-runs.tsv");
        let rows = vec![row("a", 1, "passed"), row("b", 2, "failed")];
        write(&file, rows.iter()).unwrap();
        assert_eq!(read(&file).unwrap(), rows);
        assert!(parse("too\tfew").is_err());
    }
}
