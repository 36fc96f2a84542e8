//! Runs etcd's end-to-end tests with Kvorum in place of etcd, and with the real etcdctl.
//!
//! ```text
//! target/etcd-suite/bin        etcd, a link to Kvorum; etcdctl and etcdutl
//!                  /fixtures   the certificates of etcd's tests
//!                  /common     common.test, built by Go from tests/etcd/suite, and run here
//!                  /e2e        e2e.test, built and run in the same way
//! ```
//!
//! `tests/etcd/suite/left-out.tsv` lists the tests that are excluded, with the reasons.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};

use super::Prepared;
use super::count::Counts;
use super::steps::logged;
use super::tools;
use crate::compile::Kind;
use crate::{build, dist, root, run};

const PACKAGES: [&str; 2] = ["common", "e2e"];
/// The tests that skip themselves with any server. Further ones count as unable to run.
const SELF_SKIPPED: u64 = 12;
const TIMEOUT: &str = "-test.timeout=180s";
/// The suite's complaint after a test that has passed, but did not wait for the end of its server.
/// The real etcd gets it, too.
const LEAK_REPORT: &str = "PASS\nUnexpected goroutines running after all test(s).";

/// Runs all tests that are not in `left-out.tsv`. Uses a release build, because a debug build
/// misses some of their deadlines.
pub(super) fn all(prepared: &Prepared) -> (Counts, Result<()>) {
    let file = root::path("tests/etcd/suite/left-out.tsv");
    let Ok(left_out) = fs::read_to_string(&file) else {
        return (Counts::default(), Err(anyhow!("cannot read {}", file.display())));
    };
    let left_out: Vec<&str> = left_out.lines().filter_map(|line| line.split('\t').next()).collect();
    let mut counts = Counts::default();
    let dir = match build_release().and_then(|kvorum| build(prepared, &kvorum)) {
        Ok(dir) => dir,
        Err(error) => return (counts, Err(error)),
    };
    let mut failures = Vec::new();
    for package in PACKAGES {
        let (home, test_binary) = (dir.join(package), format!("./{package}.test"));
        let list =
            run::output(run::command(&test_binary).args(["-test.list", "."]).current_dir(&home));
        let list = match list {
            Ok(list) => list,
            Err(error) => return (counts, Err(error)),
        };
        // Each test runs in a separate process, so that a panic does not end others.
        for test in list.lines().filter(|test| test.starts_with("Test") && !left_out.contains(test))
        {
            let mut command = run::command(&test_binary);
            command.current_dir(&home).arg("--bin-dir").arg(dir.join("bin"));
            command.args(["-test.v", TIMEOUT, "-test.run", &format!("^{test}$")]);
            let outcome = |log: &str| {
                (log.contains(&format!("--- PASS: {test} ")), log.contains(LEAK_REPORT))
            };
            match logged(&format!("etcd-suite/{test}"), &mut command, outcome) {
                ((true, _), Ok(())) => counts.passed += 1,
                ((false, _), Ok(())) => counts.skipped += 1,
                ((true, true), Err(_)) => counts.passed += 1,
                (_, Err(error)) => {
                    // Kill leftover servers: a test that timed out leaves them on the ports that
                    // the next test needs.
                    let _ = run::command("pkill").arg("--full").arg(dir.join("bin/etcd")).status();
                    counts.failed += 1;
                    failures.push(format!("{test}: {error:#}"));
                }
            }
        }
    }
    counts.skipped = counts.skipped.saturating_sub(SELF_SKIPPED);
    let result = if failures.is_empty() { Ok(()) } else { Err(anyhow!(failures.join("\n"))) };
    (counts, result)
}

/// Builds the program as it is released.
pub(super) fn build_release() -> Result<PathBuf> {
    dist::program(&build::site(Kind::Release)?)
}

/// Builds the tests, and creates the files that they need.
fn build(prepared: &Prepared, kvorum: &PathBuf) -> Result<PathBuf> {
    let (dir, source) = (root::target().join("etcd-suite"), root::path("tests/etcd/suite"));
    let sums = fs::read(source.join("go.sum")).context("tests/etcd/suite/go.sum")?;
    let last_binary = dir.join(format!("{0}/{0}.test", PACKAGES[1]));
    tools::when_changed("etcd-suite", &sums, &last_binary, || {
        run::step("Building", "etcd's own tests with Go");
        let go = |args: &[&str]| tools::go_command(&source, args);
        let module = "go.etcd.io/etcd/tests/v3";
        for package in PACKAGES {
            let (home, path) = (dir.join(package), format!("{module}/{package}"));
            fs::create_dir_all(&home)?;
            let mut build = go(&["test", "-c", "-vet=off", "-tags", "e2e", "-o"])?;
            run::run(build.arg(home.join(format!("{package}.test"))).arg(path))?;
        }
        let module_dir = run::output(&mut go(&["list", "-m", "-f", "{{.Dir}}", module])?)?;
        copy(&Path::new(module_dir.trim()).join("fixtures"), &dir.join("fixtures"))
    })?;
    programs(prepared, kvorum, &dir.join("bin"))?;
    Ok(dir)
}

/// Installs the programs that etcd's tests start: Kvorum as `etcd`, and the real tools.
pub(super) fn programs(prepared: &Prepared, kvorum: &PathBuf, bin: &Path) -> Result<()> {
    fs::create_dir_all(bin)?;
    let tool = |variable| prepared.env.iter().find(|(name, _)| *name == variable);
    for (name, program) in [
        ("etcd", Some(kvorum)),
        ("etcdctl", tool("ETCDCTL").map(|(_, path)| path)),
        ("etcdutl", tool("ETCDUTL").map(|(_, path)| path)),
    ] {
        let Some(program) = program else { bail!("there is no {name}") };
        let link = bin.join(name);
        if link.is_symlink() {
            fs::remove_file(&link)?;
        }
        symlink(program, &link).with_context(|| format!("cannot link {}", link.display()))?;
    }
    Ok(())
}

/// Copies the missing files of a directory. Existing files cannot be overwritten, because copies
/// from Go's module cache are read-only.
fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from).with_context(|| format!("cannot list {}", from.display()))? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if !to.exists() {
            fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}
