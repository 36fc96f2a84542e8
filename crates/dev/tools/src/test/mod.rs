//! `cargo xtask test`: runs the tests that need more than Rust, step by step.
//!
//! ```text
//! needs      tools, prepared before the first step; errors say how to install them
//! steps      those that need no wasm run while it is built, and then two at a time; the run goes
//!            on if one fails; logs in target/test-logs
//! failures   printed again at the end
//! summary    N passed, N failed
//! ```

mod count;
mod etcd_suite;
mod etcd_versions;
mod figures;
mod kubernetes;
mod library;
mod long;
mod products;
mod quote;
mod robustness;
mod soak;
mod steps;
pub(crate) mod tools;
mod upgrade;
mod watchdog;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitCode};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use anyhow::{Result, anyhow, bail};
use clap::Args;

use self::count::Counts;
pub(crate) use self::figures::figures;
use self::products::{PRODUCTS, Product};
use self::steps::{Need, Phase, STEPS, Step};
use self::tools::Env;
use crate::compile::Kind;
use crate::packaging::{self, package};
use crate::{build, edge, run};

/// Options of `cargo xtask test`.
#[derive(Args)]
pub(crate) struct Options {
    /// Run one step only.
    #[arg(long, value_name = "NAME", conflicts_with = "long")]
    only: Option<String>,
    /// Run one long test, all tests of a product, or with `release` those of all products. The
    /// results are recorded in tests/long-runs.tsv.
    #[arg(long, value_name = "NAME")]
    long: Option<String>,
    /// How long each long test with several rounds runs.
    #[arg(long, value_name = "MINUTES", default_value_t = 10, requires = "long")]
    minutes: u64,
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
    /// Prepares further needs.
    fn add<'a>(&mut self, needs: impl IntoIterator<Item = &'a Need>) {
        // Sort, so that a missing tool is reported before long builds: `Need` lists tools first.
        let mut needs: Vec<Need> = needs.into_iter().copied().collect();
        needs.sort();
        needs.dedup();
        for need in needs {
            if let Err(error) = prepare_one(need, self) {
                println!("MISSING {need:?}: {error:#}");
                self.missing.insert(need, format!("{error:#}"));
            }
        }
    }

    /// Fails if something could not be prepared.
    fn ensure_complete(&self) -> Result<()> {
        match self.missing.values().next() {
            Some(missing) => bail!("could not run: {missing}"),
            None => Ok(()),
        }
    }
}

type Steps = Vec<&'static Step>;

/// The counts of a step, and its error if it has failed.
type Outcome = (Counts, Result<()>);

/// Runs the steps and prints the summary.
pub(crate) fn test(options: &Options) -> Result<ExitCode> {
    if options.list {
        list();
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(name) = &options.long {
        let passed = match &products::named(name)[..] {
            [] => long::run(name, options.minutes)?,
            products => run_products(products, options.minutes),
        };
        return Ok(if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    let steps = select_steps(options.only.as_deref())?;
    let mut total = Counts::default();
    let mut failures = Vec::new();
    let mut add = |name: &str, (counts, result): Outcome| {
        total += counts;
        failures.extend(result.err().map(|error| format!("{name}: {error:#}")));
    };
    if let Some(log) = &options.cargo_test_log {
        let (counts, result) = cargo_test(log, options.cargo_test_code);
        println!("{:12} {} passed, {} failed", "cargo test", counts.passed, counts.failed);
        add("cargo test", (counts, result));
    }
    let start = Instant::now();
    for (name, outcome) in run_phases(&steps, options.serial) {
        add(name, outcome);
    }
    for failure in &failures {
        println!("\nFAILED {failure}");
    }
    println!("\nsteps: {}, in {} s", steps.len(), start.elapsed().as_secs());
    if options.cargo_test_log.is_none() {
        println!("not run: the tests that need only Rust; `cargo test` runs them");
    }
    println!("{} passed, {} failed", total.passed, total.failed);
    Ok(if failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs all tests of these products, also after a failure. Returns whether all have passed.
fn run_products(products: &[&Product], minutes: u64) -> bool {
    let is_chosen = |step: &&Step| products.iter().any(|it| it.steps.contains(&step.name));
    let steps: Steps = STEPS.iter().filter(is_chosen).collect();
    let of_steps =
        run_phases(&steps, false).into_iter().map(|(name, it)| (name, it.1.map(|()| true)));
    let long = products.iter().flat_map(|product| product.long);
    let results: Vec<_> =
        of_steps.chain(long.map(|name| (*name, long::run(name, minutes)))).collect();
    println!();
    for (name, result) in &results {
        match result {
            Ok(passed) => println!("{name:14} {}", if *passed { "passed" } else { "FAILED" }),
            Err(error) => println!("{name:14} FAILED: {error:#}"),
        }
    }
    results.iter().all(|(_, result)| matches!(result, Ok(true)))
}

/// Prepares what the steps need, runs them, and returns the outcome of each.
fn run_phases(steps: &[&'static Step], is_serial: bool) -> Vec<(&'static str, Outcome)> {
    let steps_in = |phase| -> Steps {
        let phase_of = |step: &Step| if is_serial { Phase::Alone } else { step.phase };
        steps.iter().copied().filter(|step| phase_of(step) == phase).collect()
    };
    let needs = steps.iter().flat_map(|step| step.needs);
    let (wasm, tools): (Vec<&Need>, Vec<&Need>) = needs.partition(|need| need.has_wasm());
    let mut prepared = prepare(tools);
    let early = steps_in(Phase::DuringBuild);
    let build = if early.is_empty() || wasm.is_empty() { None } else { start_wasm_build() };
    let mut outcomes = run_steps(&early, 1, &prepared);
    // A build that has failed fails again below, where it is reported.
    let _ = build.map(|mut build| build.wait());
    prepared.add(wasm);
    outcomes.extend(run_steps(&steps_in(Phase::Parallel), 2, &prepared));
    outcomes.extend(run_steps(&steps_in(Phase::Alone), 1, &prepared));
    outcomes
}

/// Starts to build the package, which has all wasm modules, with a lower priority than the tests.
fn start_wasm_build() -> Option<Child> {
    run::command("nice").arg(run::workspace_bin("tools").ok()?).arg("package").spawn().ok()
}

/// Runs `jobs` steps at a time.
fn run_steps(steps: &[&Step], jobs: usize, prepared: &Prepared) -> Vec<(&'static str, Outcome)> {
    let next = AtomicUsize::new(0);
    let job = || -> Vec<_> {
        let taken = std::iter::from_fn(|| steps.get(next.fetch_add(1, Ordering::Relaxed)));
        taken.map(|step| (step.name, run_step(step, prepared))).collect()
    };
    thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|_| scope.spawn(job)).collect();
        threads.into_iter().flat_map(|job| job.join().expect("a step has panicked")).collect()
    })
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
    for long in long::LONG_TESTS {
        println!("{:12} {} (--long)", long.name, long.about);
    }
    for Product { name, steps, long } in PRODUCTS {
        println!("{name:12} all of {} (--long)", [*steps, *long].concat().join(", "));
    }
    println!("{:12} all of these products (--long)", products::RELEASE);
}

fn select_steps(only: Option<&str>) -> Result<Vec<&'static Step>> {
    let steps: Vec<_> = STEPS.iter().filter(|s| only.is_none_or(|name| name == s.name)).collect();
    if steps.is_empty() {
        let names: Vec<_> = STEPS.iter().map(|step| step.name).collect();
        bail!("there is no step {}; there are {}", only.unwrap_or_default(), names.join(", "));
    }
    Ok(steps)
}

/// Prepares everything that the steps need, and reports early if something is missing.
fn prepare<'a>(needs: impl IntoIterator<Item = &'a Need>) -> Prepared {
    let mut prepared = Prepared { site: None, env: Env::new(), missing: BTreeMap::new() };
    prepared.add(needs);
    prepared
}

fn prepare_one(need: Need, prepared: &mut Prepared) -> Result<()> {
    let env = match need {
        Need::Chromium => tools::chromium()?,
        Need::Firefox => tools::firefox()?,
        Need::WebKit => tools::webkit()?,
        Need::Node => tools::node()?,
        Need::Etcd => tools::etcd()?,
        Need::Checker => vec![("KVORUM_CHECKER", robustness::checker()?)],
        Need::WasmRunner => tools::wasm_runner()?,
        Need::Edge => {
            vec![
                ("WORKERD", edge::workerd()?),
                ("KVORUM_EDGE", packaging::edge::build(Kind::Release)?),
            ]
        }
        Need::Fixtures => tools::fixtures()?,
        Need::Bucket => vec![("KVORUM_BUCKET", run::workspace_bin("examples/bucket")?)],
        Need::Package => vec![("KVORUM_PACKAGE", package::package()?)],
        Need::Site => {
            // The page is built as for a release. The program is a debug build, because a release
            // build takes longer than many of the steps.
            let site = build::site(Kind::Release)?;
            let env =
                vec![("KVORUM_BIN", run::workspace_bin("kvorum")?), ("KVORUM_SITE", site.clone())];
            prepared.site = Some(site);
            env
        }
    };
    prepared.env.extend(env);
    Ok(())
}

/// Runs a step and prints a line about it. A failure counts as at least one failed test.
fn run_step(step: &Step, prepared: &Prepared) -> Outcome {
    let start = Instant::now();
    run::step("Testing", &format!("{}: {}", step.name, step.about));
    let missing: Vec<_> =
        step.needs.iter().filter_map(|need| prepared.missing.get(need).cloned()).collect();
    let (counts, result) = if missing.is_empty() {
        (step.run)(prepared)
    } else {
        (Counts::default(), Err(anyhow!("could not run: {}", missing.join("\n"))))
    };
    let (counts, result) = reconcile(counts, result);
    println!(
        "{:12} {} passed, {} failed ({} s)",
        step.name,
        counts.passed,
        counts.failed,
        start.elapsed().as_secs()
    );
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

    use super::{
        Counts, Phase, STEPS, Step, cargo_test, prepare, reconcile, run_steps, select_steps,
    };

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
    fn steps_during_the_build_need_no_wasm_and_include_those_with_fixed_ports() {
        for step in STEPS {
            let is_early = step.phase == Phase::DuringBuild;
            assert!(!is_early || !step.needs.iter().any(|need| need.has_wasm()), "{}", step.name);
            assert!(is_early || !["etcd-suite", "robustness"].contains(&step.name));
        }
    }

    #[test]
    fn two_jobs_run_each_step_once() {
        let step = |name, run| Step { name, about: "", phase: Phase::Parallel, needs: &[], run };
        let passes = |name| step(name, |_| (Counts::ONE, Ok(())));
        let steps = [passes("a"), step("b", |_| (Counts::ONE, Err(anyhow!("no")))), passes("c")];
        let outcomes = run_steps(&steps.each_ref(), 2, &prepare([]));
        let mut passed = Vec::from_iter(outcomes.iter().map(|(name, it)| (*name, it.1.is_ok())));
        passed.sort_unstable();
        assert_eq!(passed, [("a", true), ("b", false), ("c", true)]);
    }

    #[test]
    fn a_step_can_be_chosen_by_name() {
        assert_eq!(select_steps(Some("native")).unwrap().len(), 1);
        assert!(select_steps(None).unwrap().len() > 1);
        assert!(select_steps(Some("nativ")).is_err());
    }
}
