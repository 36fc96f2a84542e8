//! `cargo xtask test`: runs the tests that need more than Rust, step by step.
//!
//! ```text
//! needs      tools, prepared before the first step; errors say how to install them
//! steps      two at a time; the run goes on if one fails; logs in target/test-logs
//! failures   printed again at the end
//! summary    N passed, N failed, N skipped
//! ```

mod checkpoint;
mod count;
mod etcd_benchmark;
mod etcd_suite;
mod etcd_versions;
mod examples;
mod figures;
mod kubernetes;
mod library;
mod long;
mod quote;
mod robustness;
mod soak;
mod steps;
pub(crate) mod tools;
mod upgrade;
mod wasm_pack;
mod watchdog;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Result, anyhow, bail};
use clap::Args;

use self::count::Counts;
pub(crate) use self::figures::figures;
use self::steps::{Need, STEPS, Step};
use self::tools::Env;
use crate::compile::{self, Kind};
use crate::packaging::bundle::Form;
use crate::packaging::{self, generated, go, package, site};
use crate::{edge, processor_time, root, run};

/// The steps that run at a time. A third one on two cores starves the members in browsers, whose
/// requests then time out.
const JOBS: usize = 2;

/// What a run of all steps says first, before it installs anything.
const NOTICE: &str = "\
`cargo xtask test` runs the tests that need more than Rust. `cargo test` runs all others.
On two cores it can take half an hour the first time. It installs what is missing of these:
  with apt-get, if it is root    Chromium and its driver, Node.js, npm, Go, Python
                                 (otherwise it says how to install them)
  with rustup                    the target wasm32-unknown-unknown
  with npm, in the repository    Playwright, Deno, Bun, workerd and other packages for the tests
  with Go, in target             etcd and its tests (the sources go to Go's module cache)
`--list` shows the steps; `--only STEP` runs one, and installs only what that needs.
";

/// Options of `cargo xtask test`.
#[derive(Args)]
pub(crate) struct Options {
    /// Run only these steps, separated by commas.
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with = "long")]
    only: Vec<String>,
    /// Run one long test, those of a product, all with `release`, or with `stale` those whose code
    /// has changed, the stalest first. The results are recorded in tests/long-runs.tsv.
    #[arg(long, value_name = "NAME")]
    long: Option<String>,
    /// How long each long test with several rounds runs; with `stale`, the time for all together.
    #[arg(long, value_name = "MINUTES", default_value_t = 10, requires = "long")]
    minutes: u32,
    /// Only install and build what the steps need.
    #[arg(long, conflicts_with = "long")]
    no_run: bool,
    /// Run the steps one after the other, for a machine that is slow or busy.
    #[arg(long, conflicts_with = "long")]
    serial: bool,
    /// List the steps and the long tests.
    #[arg(long)]
    list: bool,
    /// The output of an earlier `cargo test`, whose results are added to the summary.
    #[arg(long, value_name = "FILE", hide = true, conflicts_with = "long")]
    cargo_test_log: Option<PathBuf>,
    /// The exit code of that command. A test program that crashes prints no result.
    #[arg(long, value_name = "CODE", hide = true, default_value_t = 0)]
    cargo_test_code: u8,
}

/// The tools and builds that were prepared for the steps.
pub(crate) struct Prepared {
    /// The built site, if a step needs it.
    site: Option<PathBuf>,
    /// The paths of tools, as environment variables for the tests.
    env: Env,
    /// Needs that could not be prepared, with the reasons.
    missing: BTreeMap<Need, String>,
}

impl Prepared {
    /// Fails if something could not be prepared.
    fn ensure_complete(&self) -> Result<()> {
        match self.missing.values().next() {
            Some(missing) => bail!("could not run: {missing}"),
            None => Ok(()),
        }
    }
}

/// The counts of a step, and its error if it has failed.
type Outcome = (Counts, Result<()>);

/// Runs the steps and prints the summary.
pub(crate) fn test(options: &Options) -> Result<ExitCode> {
    if options.list {
        list();
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(name) = &options.long {
        let passed = long::run(name, options.minutes.into())?;
        return Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    let steps = select_steps(&options.only)?;
    if options.only.is_empty() && options.cargo_test_log.is_none() {
        eprintln!("{NOTICE}");
    }
    let prepared = prepare(steps.iter().flat_map(|step| step.needs), Kind::Local);
    if options.no_run {
        return prepared.ensure_complete().map(|()| ExitCode::SUCCESS);
    }
    let mut total = Counts::default();
    let mut failures = Vec::new();
    let mut add = |name: &str, (counts, result): Outcome| {
        total += counts;
        failures.extend(result.err().map(|error| format!("{name}: {error:#}")));
    };
    if let Some(log) = &options.cargo_test_log {
        let (counts, result) = cargo_test(log, options.cargo_test_code);
        println!("{:12} {counts}", "cargo test");
        add("cargo test", (counts, result));
    }
    let start = Instant::now();
    let jobs = if options.serial { 1 } else { JOBS };
    for (name, outcome) in run::in_parallel(&steps, jobs, |it| (it.name, run_step(it, &prepared))) {
        add(name, outcome);
    }
    if options.only.is_empty() {
        long::print_stale();
    }
    for failure in &failures {
        println!("\nFAILED {failure}");
    }
    println!("\nsteps: {}, in {} s", steps.len(), start.elapsed().as_secs());
    if options.cargo_test_log.is_none() {
        println!("not run: the tests that need only Rust; `cargo test` runs them");
    }
    println!("{total}");
    Ok(if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The outcome of tests whose preparation may fail.
fn attempt(tests: impl FnOnce() -> Result<Outcome>) -> Outcome {
    tests().unwrap_or_else(|error| (Counts::default(), Err(error)))
}

/// The outcome of a `cargo test` that has written this log and ended with this code.
fn cargo_test(log: &Path, code: u8) -> Outcome {
    let result = if code == 0 { Ok(()) } else { Err(anyhow!("it ended with the code {code}")) };
    let (counts, result) = steps::evaluate(log, result, Counts::of_cargo);
    reconcile(counts, result)
}

fn list() {
    for step in STEPS {
        println!("{:12} {}", step.name, step.about);
    }
    long::print_list();
}

/// The steps with these names, or all if there is no name.
fn select_steps(only: &[String]) -> Result<Vec<&'static Step>> {
    let names = Vec::from_iter(STEPS.iter().map(|step| step.name));
    if let Some(unknown) = only.iter().find(|name| !names.contains(&name.as_str())) {
        bail!("there is no step {unknown}; there are {}", names.join(", "));
    }
    let is_chosen = |step: &&Step| only.is_empty() || only.iter().any(|name| name == step.name);
    Ok(STEPS.iter().filter(is_chosen).collect())
}

/// Prepares everything that the steps need, and reports early if something is missing.
fn prepare<'a>(needs: impl IntoIterator<Item = &'a Need>, kind: Kind) -> Prepared {
    let mut prepared = Prepared { site: None, env: Env::new(), missing: BTreeMap::new() };
    // A missing tool is reported before long builds, because `Need` lists tools first.
    for &need in BTreeSet::from_iter(needs) {
        let name = format!("{need:?}");
        if let Err(error) = run::timed("Preparing", &name, || provide(need, kind, &mut prepared)) {
            println!("MISSING {name}: {error:#}");
            prepared.missing.insert(need, format!("{error:#}"));
        }
    }
    prepared
}

fn provide(need: Need, kind: Kind, prepared: &mut Prepared) -> Result<()> {
    let env = match need {
        Need::Chromium => tools::chromium()?,
        Need::Firefox => tools::firefox()?,
        Need::WebKit => tools::webkit()?,
        Need::Node => tools::node()?,
        Need::Etcd => tools::etcd()?,
        Need::Kubernetes => kubernetes::release()?.into(),
        Need::WasmPack => wasm_pack::install()?,
        Need::Trunk => examples::install()?,
        Need::Checker => vec![("KVORUM_CHECKER", robustness::checker()?)],
        Need::GoProxy => vec![("GO", tools::go()?), ("KVORUM_GO_PROXY", go::build()?)],
        Need::WasmTests => {
            run::run(steps::wasm_tests()?.arg("--no-run"))?;
            let runner = compile::program("examples/wasm-test-runner")?;
            vec![("CARGO_TARGET_WASM32_UNKNOWN_UNKNOWN_RUNNER", runner)]
        }
        Need::Edge => {
            vec![
                ("WORKERD", edge::workerd()?),
                ("KVORUM_EDGE", packaging::edge::build(kind, Form::Plain)?),
                ("KVORUM_BUNDLED_EDGE", packaging::edge::build(kind, Form::Bundled)?),
            ]
        }
        Need::Fixtures => tools::fixtures()?,
        Need::Bucket => vec![("KVORUM_BUCKET", compile::program("examples/bucket")?)],
        Need::Package => vec![("KVORUM_PACKAGE", package::package(kind)?)],
        Need::Site => {
            let build = |form: Form| {
                let dir = root::target().join(kind.dir(&form.dir("site")));
                generated::save(&site::build(kind, form, &dir, None)?).map(|()| dir)
            };
            // Most tests use the plain form, because they can edit its scripts.
            let (dir, bundled) = (build(Form::Plain)?, build(Form::Bundled)?);
            prepared.site = Some(bundled.clone());
            // The program is a debug build, because a release takes longer than most steps.
            let (program, tools) = (compile::program("kvorum")?, compile::program("tools")?);
            vec![
                ("KVORUM_BIN", program),
                ("KVORUM_TOOLS", tools),
                ("KVORUM_SITE", dir),
                ("KVORUM_BUNDLED_SITE", bundled),
            ]
        }
    };
    prepared.env.extend(env);
    Ok(())
}

/// Runs a step and prints a line about it. A failure counts as at least one failed test.
fn run_step(step: &Step, prepared: &Prepared) -> Outcome {
    let start = Instant::now();
    let used_before = processor_time::metered();
    run::step("Testing", &format!("{}: {}", step.name, step.about));
    let missing: Vec<_> =
        step.needs.iter().filter_map(|need| prepared.missing.get(need).cloned()).collect();
    let (counts, result) = if missing.is_empty() {
        (step.run)(prepared)
    } else {
        (Counts::default(), Err(anyhow!("could not run: {}", missing.join("\n"))))
    };
    let (counts, result) = reconcile(counts, result);
    let used = run::processor_note(processor_time::metered() - used_before);
    println!("{:12} {counts} in {} s{used}", step.name, start.elapsed().as_secs());
    (counts, result)
}

/// Makes a step's counts and its result consistent. The step fails if it returned an error, ran no
/// test, or had a failed test.
fn reconcile(mut counts: Counts, result: Result<()>) -> Outcome {
    let result = match result {
        Ok(()) if counts.failed > 0 => Err(anyhow!("{} tests failed", counts.failed)),
        Ok(()) if counts.passed == 0 => Err(anyhow!("no test ran")),
        result => result,
    };
    if result.is_err() {
        counts.failed = counts.failed.max(1);
    }
    (counts, result)
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::{Counts, STEPS, cargo_test, reconcile, root, select_steps};

    #[test]
    fn no_output_is_a_failure() {
        assert!(reconcile(Counts::default(), Ok(())).1.is_err());
        assert!(reconcile(Counts::new(3, 1), Ok(())).1.is_err());
        let (counts, result) = reconcile(Counts::new(3, 0), Err(anyhow!("crash")));
        assert_eq!((counts.failed, result.is_err()), (1, true));
        assert!(reconcile(Counts::ONE, Ok(())).1.is_ok());
    }

    #[test]
    fn a_crash_in_cargo_test_is_a_failure() {
        let log = std::env::temp_dir().join(format!("cargo-test-{}.log", std::process::id()));
        std::fs::write(&log, "test result: ok. 3 passed; 0 failed\n").unwrap();
        let [passed, crashed] = [0, 101].map(|code| cargo_test(&log, code));
        std::fs::remove_file(&log).unwrap();
        assert_eq!((passed.0, passed.1.is_ok()), (Counts::new(3, 0), true));
        assert_eq!((crashed.0, crashed.1.is_ok()), (Counts::new(3, 1), false));
        assert!(cargo_test(&log, 0).1.is_err(), "without a log, no test ran");
    }

    #[test]
    fn parallel_jobs_run_each_item_once() {
        assert_eq!(crate::run::in_parallel(&[1, 2, 3], 2, |item| item * 2), [2, 4, 6]);
    }

    #[test]
    fn a_step_can_be_chosen_by_name() {
        assert_eq!(select_steps(&["native".into(), "wasm".into()]).unwrap().len(), 2);
        assert_eq!(select_steps(&[]).unwrap().len(), STEPS.len());
        assert!(select_steps(&["native".into(), "was".into()]).is_err());
    }

    #[test]
    fn the_jobs_on_github_run_each_step_once() {
        let workflow = std::fs::read_to_string(root::path(".github/workflows/ci.yml")).unwrap();
        let lists = workflow.lines().filter_map(|line| Some(line.split_once("--only ")?.1));
        let mut run = Vec::from_iter(lists.flat_map(|list| list.split(',')));
        let mut all = Vec::from_iter(STEPS.iter().map(|step| step.name));
        run.sort_unstable();
        all.sort_unstable();
        assert_eq!(run, all);
    }
}
