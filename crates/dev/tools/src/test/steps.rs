//! The steps of `cargo xtask test`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};

use super::count::{Counts, after_marker};
use super::quote::{failed, quote};
use super::{Prepared, etcd_suite, robustness, tools, watchdog};
use crate::packaging::{go, imports, site};
use crate::{compile, mutants, root, run};

/// A step that prints nothing for this long hangs.
const MAX_SILENCE: Duration = Duration::from_secs(10 * 60);

/// The requirements of steps besides Rust, in the order in which they are prepared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// Chromium and chromedriver.
    Chromium,
    Firefox,
    /// WebKitGTK, its driver, and a virtual display.
    WebKit,
    /// Node.js and the npm packages.
    Node,
    /// etcd, etcdctl and etcdutl.
    Etcd,
    /// The program that records histories, and checks them with etcd's code.
    Checker,
    /// The page, its wasm modules and the native program.
    Site,
    Package,
    /// The project of worker/cloudflare, and workerd.
    Edge,
    /// Go, Python, and a wheel with the native program.
    Fixtures,
    /// An S3 server.
    Bucket,
    /// The runner of wasm tests in a browser.
    WasmRunner,
}

impl Need {
    /// Whether it includes wasm modules, whose build takes minutes.
    pub(crate) fn has_wasm(self) -> bool {
        matches!(self, Self::Site | Self::Package | Self::Edge)
    }
}

/// When a step runs. Tests wait for much of their time, so two jobs fit on two cores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// One step at a time, while the wasm modules are built. etcd's own tests belong here, because
    /// they listen on fixed ports.
    DuringBuild,
    /// Two steps at a time.
    Parallel,
    /// One step at a time, after all builds: with `--serial`.
    Alone,
}

/// A step. It returns its counts even if it fails.
pub(crate) struct Step {
    /// The step's name, for `--only`.
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) phase: Phase,
    /// The programs that the step requires.
    pub(crate) needs: &'static [Need],
    pub(crate) run: fn(&Prepared) -> (Counts, Result<()>),
}

/// The requirements of tests in a browser.
pub(crate) const IN_BROWSERS: &[Need] = &[Need::Chromium, Need::Node, Need::Etcd, Need::Site];

/// The requirements of clusters with members of every kind.
pub(super) const MIXED: &[Need] =
    &[Need::Chromium, Need::Node, Need::Etcd, Need::Checker, Need::Site, Need::Edge];

/// The tests that only long forms run. Lines that name single tests are for `tests/lib/slow.mjs`.
const SLOW: &str = "tests/slow.txt";

/// All steps. They begin in this order: the longest parallel ones first, so that both jobs end at
/// about the same time.
pub(crate) const STEPS: &[Step] = &[
    Step {
        name: "native",
        about: "the Rust tests that need the real etcd, which `cargo test` ignores",
        phase: Phase::DuringBuild,
        needs: &[Need::Etcd],
        run: native,
    },
    Step {
        name: "etcd-suite",
        about: "some of etcd's own tests, with Kvorum instead of etcd",
        phase: Phase::DuringBuild,
        needs: &[Need::Etcd],
        run: etcd_suite::short,
    },
    Step {
        name: "robustness",
        about: "etcd's robustness tests, with members that are killed and partitioned",
        phase: Phase::DuringBuild,
        needs: &[Need::Etcd],
        run: robustness::short,
    },
    Step {
        name: "fixtures",
        about: "the Go module in an empty project, and the wheel in a new virtual environment",
        phase: Phase::DuringBuild,
        needs: &[Need::Node, Need::Etcd, Need::Fixtures],
        run: |prepared| step_tests("fixtures", false, prepared),
    },
    Step {
        name: "unit",
        about: "the page's scripts that need no browser",
        phase: Phase::DuringBuild,
        needs: &[Need::Node],
        run: |prepared| step_tests("unit", false, prepared),
    },
    Step {
        name: "browser",
        about: "clusters in tabs, driven by Playwright and the real etcdctl",
        phase: Phase::Parallel,
        needs: IN_BROWSERS,
        run: |prepared| step_tests("browser", false, prepared),
    },
    Step {
        name: "package",
        about: "the npm package, installed from its tarball in an empty directory",
        phase: Phase::Parallel,
        needs: &[
            Need::Chromium,
            Need::Node,
            Need::Etcd,
            Need::Site,
            Need::Package,
            Need::Edge,
            Need::Bucket,
        ],
        run: |prepared| step_tests("package", false, prepared),
    },
    // It is apart from `wasm`, because each would wait for the other's lock on cargo's directory.
    Step {
        name: "dev-site",
        about: "each wasm module of the development build, which `cargo xtask up` serves",
        phase: Phase::Parallel,
        needs: &[Need::Chromium, Need::Node],
        run: dev_site,
    },
    Step {
        name: "edge",
        about: "stores and clusters of Durable Objects under workerd",
        phase: Phase::Parallel,
        needs: &[
            Need::Chromium,
            Need::Node,
            Need::Etcd,
            Need::Site,
            Need::Edge,
            Need::Bucket,
            Need::Package,
        ],
        run: |prepared| step_tests("edge", false, prepared),
    },
    Step {
        name: "go-modules",
        about: "the Go module with the members inside, by `go get` in an empty project",
        phase: Phase::Parallel,
        needs: &[Need::Node, Need::Etcd],
        run: go_modules,
    },
    Step {
        name: "wasm",
        about: "the store, the log and the node inside a browser's Worker",
        phase: Phase::Parallel,
        needs: &[Need::Chromium, Need::WasmRunner],
        run: wasm,
    },
    Step {
        name: "mutants",
        about: "the simulator detects deliberate bugs in a copy of the core",
        phase: Phase::Parallel,
        needs: &[],
        run: |_| {
            let (detected, result) = mutants::run_recorded();
            (Counts::new(detected, result.is_err().into()), result)
        },
    },
    Step {
        name: "node",
        about: "clusters in Node and Deno, on real files, driven by the real etcdctl",
        phase: Phase::Parallel,
        needs: &[Need::Node, Need::Etcd, Need::Site],
        run: |prepared| step_tests("node", false, prepared),
    },
    Step {
        name: "mixed",
        about: "members of every kind in one cluster",
        phase: Phase::Parallel,
        needs: MIXED,
        run: |prepared| step_tests("mixed", false, prepared),
    },
    Step {
        name: "imports",
        about: "the node's wasm imports what worker/imports.txt lists",
        phase: Phase::Parallel,
        needs: &[Need::Site],
        run: |prepared| check(|| imports::check(site(prepared)?)),
    },
    Step {
        name: "size",
        about: "the first load is within its budget",
        phase: Phase::Parallel,
        needs: &[Need::Site],
        run: |prepared| check(|| site::sizes(site(prepared)?)?.check()),
    },
];

fn site(prepared: &Prepared) -> Result<&Path> {
    prepared.site.as_deref().context("the site is not built")
}

/// Runs a check that is not a test suite.
fn check(check: impl FnOnce() -> Result<()>) -> (Counts, Result<()>) {
    match check() {
        Ok(()) => (Counts::ONE, Ok(())),
        Err(error) => (Counts::default(), Err(error)),
    }
}

fn native(prepared: &Prepared) -> (Counts, Result<()>) {
    let mut cargo = run::cargo();
    cargo.args(["test", "--tests", "--no-fail-fast", "--", "--ignored"]);
    cargo.args(["--skip", super::long::FAULT_CALLS]);
    logged_step("native", tools::with_env(&mut cargo, &prepared.env), Counts::of_cargo)
}

fn wasm(prepared: &Prepared) -> (Counts, Result<()>) {
    let mut cargo = run::cargo();
    match compile::test_args() {
        Ok(args) => cargo.args(["test", "--no-fail-fast", "--target", compile::WASM]).args(args),
        Err(error) => return (Counts::default(), Err(error)),
    };
    cargo.env("WASM_BINDGEN_TEST_WEBDRIVER_JSON", root::path("tests/webdriver.json"));
    // Raise the timeouts (in seconds), because a debug build in a browser is slow on two busy
    // cores.
    cargo.env("WASM_BINDGEN_TEST_TIMEOUT", "300").env("WASM_BINDGEN_TEST_DRIVER_TIMEOUT", "30");
    logged_step("wasm", tools::with_env(&mut cargo, &prepared.env), Counts::of_cargo)
}

/// Builds a development site that no other step uses, and tests it.
fn dev_site(prepared: &Prepared) -> (Counts, Result<()>) {
    let build = || -> Result<Command> {
        let dir = root::target().join("site-dev-tested");
        site::build(compile::Kind::Tested, &dir)?;
        let mut node = node_tests(prepared, &step_files("dev-site", false)?);
        node.env("KVORUM_SITE", dir).env("KVORUM_BIN", run::workspace_bin("kvorum")?);
        Ok(node)
    };
    match build() {
        Ok(mut node) => logged_step("dev-site", &mut node, Counts::of_node),
        Err(error) => (Counts::default(), Err(error)),
    }
}

/// Builds the Go modules, which no other step uses, and tests them.
fn go_modules(prepared: &Prepared) -> (Counts, Result<()>) {
    let build = || -> Result<Command> {
        let mut node = node_tests(prepared, &step_files("go-modules", false)?);
        node.env("KVORUM_GO_PROXY", go::build()?).env("GO", tools::go()?);
        Ok(node)
    };
    match build() {
        Ok(mut node) => logged_step("go-modules", &mut node, Counts::of_node),
        Err(error) => (Counts::default(), Err(error)),
    }
}

/// Runs the JavaScript tests of a step. With `long`, the slow ones run too.
pub(super) fn step_tests(name: &str, long: bool, prepared: &Prepared) -> (Counts, Result<()>) {
    let files = match step_files(name, long) {
        Ok(files) => files,
        Err(error) => return (Counts::default(), Err(error)),
    };
    let mut node = node_tests(prepared, &files);
    node.env("KVORUM_BROWSER", name).env("KVORUM_LONG", if long { "1" } else { "0" });
    match long {
        true => logged(&format!("long-{name}"), &mut node, Counts::of_node),
        false => logged_step(name, &mut node, Counts::of_node),
    }
}

/// The test files of a step. Firefox also runs the files of `tests/page`.
fn step_files(name: &str, long: bool) -> Result<Vec<PathBuf>> {
    let dir = match name {
        "browser" => "page".into(),
        "dev-site" | "firefox" | "unit" | "webkit" => format!("page/{name}"),
        "edge" => "stores".into(),
        "node" => "package/node".into(),
        "fixtures" | "go-modules" => format!("server/{name}"),
        _ => name.to_owned(),
    };
    let mut files = test_files(&root::path("tests").join(dir))?;
    if name == "firefox" {
        files.extend(test_files(&root::path("tests/page"))?);
    }
    if !long {
        let slow = slow_files(&fs::read_to_string(root::path(SLOW)).context(SLOW)?)?;
        files.retain(|file| !slow.contains(file));
    }
    Ok(files)
}

/// The files that the list of slow tests names as a whole. Fails if any file in it is missing.
fn slow_files(list: &str) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for line in list.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let name = line.split_once(": ").map_or(line, |(name, _)| name);
        let file = root::path("tests").join(name);
        ensure!(file.is_file(), "{SLOW}: there is no tests/{name}");
        files.extend((name == line).then_some(file));
    }
    Ok(files)
}

/// A command that runs Node's test runner on these files.
pub(crate) fn node_tests(prepared: &Prepared, files: &[PathBuf]) -> Command {
    let node = prepared.env.iter().find(|(name, _)| *name == "NODE").map(|(_, node)| node);
    let mut command = run::command(node.map_or(Path::new("node"), PathBuf::as_path));
    // One file at a time, because several browsers on two cores would time out.
    command.args(["--test", "--test-concurrency=1", "--test-reporter=tap"]).args(files);
    tools::with_env(&mut command, &prepared.env);
    command
}

/// The test files of a directory: `*.test.mjs`. They are passed one by one, because Node versions
/// differ in how they treat a directory argument.
pub(super) fn test_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("cannot list {}", dir.display()))? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with(".test.mjs") {
            files.push(path);
        }
    }
    if files.is_empty() {
        bail!("there is no *.test.mjs in {}", dir.display());
    }
    files.sort();
    Ok(files)
}

/// Runs a command, and writes its output to the step's log. Returns the result of `count` on that
/// log, and, if the command fails, an error that quotes the failed tests.
pub(crate) fn logged<C>(
    name: &str,
    command: &mut Command,
    count: impl Fn(&str) -> C,
) -> (C, Result<()>) {
    logged_within(Duration::MAX, name, command, count)
}

/// Like [`logged`], for the tests of a usual run: they are ended if they hang.
fn logged_step<C>(name: &str, command: &mut Command, count: impl Fn(&str) -> C) -> (C, Result<()>) {
    logged_within(MAX_SILENCE, name, command, count)
}

fn logged_within<C>(
    max_silence: Duration,
    name: &str,
    command: &mut Command,
    count: impl Fn(&str) -> C,
) -> (C, Result<()>) {
    let path = root::target().join("test-logs").join(format!("{name}.log"));
    let result = run_into(command, &path, max_silence);
    evaluate(&path, result, count)
}

/// Like [`logged`], for a command that has already written its log and ended with `result`.
pub(super) fn evaluate<C>(
    path: &Path,
    result: Result<()>,
    count: impl Fn(&str) -> C,
) -> (C, Result<()>) {
    let log = fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let log = log.unwrap_or_default();
    let counts = count(&log);
    for test in failed(&log) {
        run::step("Failed", test.name);
    }
    for text in after_marker(&log, "SKIPPED: ") {
        run::step("Skipped", text);
    }
    let result = result
        .map_err(|error| anyhow!("{error:#}\n{}\n  (full log: {})", quote(&log), path.display()));
    (counts, result)
}

fn run_into(command: &mut Command, log: &Path, max_silence: Duration) -> Result<()> {
    fs::create_dir_all(log.parent().unwrap_or(log))?;
    let file = File::create(log).with_context(|| format!("cannot write {}", log.display()))?;
    watchdog::run(command.stdout(file.try_clone()?).stderr(file.try_clone()?), &file, max_silence)
}

#[cfg(test)]
mod tests {
    use super::{Counts, STEPS, logged, slow_files, step_files, test_files};
    use crate::run;

    #[test]
    fn names_are_unique() {
        let mut names: Vec<_> = STEPS.iter().map(|step| step.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), STEPS.len());
    }

    #[test]
    fn a_failing_program_is_counted_and_quoted() {
        let script = "echo 'test result: FAILED. 2 passed; 1 failed; 0 ignored'; exit 1";
        let mut command = run::command("sh");
        let (counts, result) = logged("self-test", command.args(["-c", script]), Counts::of_cargo);
        assert_eq!(counts, Counts::new(2, 1));
        assert!(result.unwrap_err().to_string().contains("| test result: FAILED"));
    }

    #[test]
    fn only_long_forms_run_slow_files() {
        let count = |long| step_files("browser", long).unwrap().len();
        assert!(count(false) < count(true));
        assert!(slow_files("# why\npage/keys.test.mjs: a test\n").unwrap().is_empty());
        assert!(slow_files("page/missing.test.mjs: a test").is_err());
    }

    #[test]
    fn a_directory_without_tests_is_an_error() {
        assert!(test_files(&crate::root::path("crates")).is_err());
    }
}
