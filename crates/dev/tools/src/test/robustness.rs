//! Runs etcd's robustness tests with Kvorum in place of etcd. Clients send requests while a failure
//! is injected. Then the tests check that the recorded history is linearizable, and that watches
//! kept their guarantees.
//!
//! ```text
//! target/robustness/source   etcd's tests from their Go module, and tests/etcd/robustness
//!                  /tests    the tests, built by Go from the source
//!                  /checker  the same clients and checks for tests/mixed, built from the source
//!                  /bin      etcd, a link to Kvorum; etcdctl and etcdutl
//!                  /data     the data of the members, while they run
//!                  /failed   a history that failed: the requests of clients, the data of members
//! ```

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};

use super::count::Counts;
use super::steps::logged;
use super::{Prepared, etcd_suite, tools};
use crate::{compile, root, run};

const MODULE: &str = "go.etcd.io/etcd/tests/v3";

/// The files of this repository that extend or replace those of etcd's packages.
const OVERRIDES: [&str; 3] = ["client/kvorum.go", "failpoint/kvorum.go", "report/kvorum.go"];
/// Replacements in etcd's files, as (file, old text, new text).
const CHANGES: [(&str, &str, &str); 4] = [
    // Add watches that are behind to each member's watcher.
    (
        "client/watch.go",
        "\t\t\treturn watchUntilRevision(",
        "\t\t\tdefer watchFromBehind(ctx, c)()\n\t\t\treturn watchUntilRevision(",
    ),
    // Do not require gofail's failpoints, which Kvorum lacks, and use free ports, so that
    // concurrent runs do not collide.
    (
        "scenarios/scenarios.go",
        "e2e.WithGoFailEnabled(true)",
        "e2e.WithBasePort(failpoint.FreePorts())",
    ),
    // Rename etcd's log reader, because `report/kvorum.go` defines its own `ReadWAL`.
    ("report/wal.go", "func ReadWAL(", "func readEtcdWAL("),
    // A run that was aborted has not recorded its pending writes. Its history is then never
    // linearizable, and the search takes minutes and hides the first error.
    (
        "main_test.go",
        "\tvalidateConfig := ",
        "\tif t.Failed() {\n\t\treturn\n\t}\n\tvalidateConfig := ",
    ),
];

/// Tests with each kind of client, with one member and with three.
const ALL: &str = "^TestRobustnessExploratory$";

/// Runs eight histories, each with a random failure. The members need no cleanup: they run on
/// pseudo-terminals of the test program, and exit with it.
pub(super) fn round(prepared: &Prepared) -> (Counts, Result<()>) {
    let run = || {
        let dir = build(prepared)?;
        let (data, failed) = (dir.join("data"), dir.join("failed"));
        clear_dir(&data)?;
        clear_dir(&failed)?;
        let mut tests = run::command(dir.join("tests"));
        tests.current_dir(dir.join("source/robustness")).arg("--bin-dir").arg(dir.join("bin"));
        tests.arg("-test.v").env("TMPDIR", &data).env("RESULTS_DIR", &failed);
        tests.args(["-test.timeout=1h", "-test.run", ALL]);
        let (counts, result) = logged("long-robustness", &mut tests, of_histories);
        clear_dir(&data)?;
        // Treat zero histories as a failure, because skipped tests also exit with success.
        let none_ran = counts == Counts::default() && result.is_ok();
        Ok((counts, if none_ran { Err(anyhow!("no history was recorded")) } else { result }))
    };
    run().unwrap_or_else(|error| (Counts::default(), Err(error)))
}

/// Counts lines such as `--- PASS: TEST/CLIENTS/MEMBERS/FAILURE (9.55s)`. Lines with fewer slashes
/// belong to parent tests, and would count a history twice.
fn of_histories(log: &str) -> Counts {
    let count = |head| {
        let names = log.lines().filter_map(|line| line.trim_start().strip_prefix(head));
        names.filter(|name| name.matches('/').count() == 3).count() as u64
    };
    Counts::new(count("--- PASS: "), count("--- FAIL: "))
}

fn clear_dir(dir: &Path) -> Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir).with_context(|| format!("cannot empty {}", dir.display()))?;
    }
    fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))
}

/// Builds the tests, and installs the programs that they start.
fn build(prepared: &Prepared) -> Result<PathBuf> {
    let dir = root::target().join("robustness");
    let tests = dir.join("tests");
    tools::when_changed("robustness", &inputs()?, &tests, || {
        run::step("Building", "etcd's robustness tests with Go, which takes a minute or two");
        let mut build = go_with_copy(&dir, &["test", "-c", "-vet=off"])?;
        run::run(build.arg("-o").arg(&tests).arg(format!("{MODULE}/robustness")))
    })?;
    etcd_suite::programs(prepared, &compile::program("kvorum")?, &dir.join("bin"))?;
    Ok(dir)
}

/// Builds the program that records and checks the histories of `tests/mixed`.
pub(super) fn checker() -> Result<PathBuf> {
    let dir = root::target().join("robustness");
    let mut input = inputs()?;
    for entry in fs::read_dir(root::path("tests/etcd/robustness/mixed"))? {
        input.extend(fs::read(entry?.path())?);
    }
    let checker = dir.join("checker");
    tools::when_changed("robustness-checker", &input, &checker, || {
        run::step("Building", "etcd's checker of histories with Go");
        run::run(go_with_copy(&dir, &["build"])?.arg("-o").arg(&checker).arg("./mixed"))
    })?;
    Ok(checker)
}

/// The bytes on which the adapted copy of etcd's tests depends.
fn inputs() -> Result<Vec<u8>> {
    let mut input = format!("{CHANGES:?}").into_bytes();
    for name in ["go.mod", "go.sum"].iter().chain(&OVERRIDES) {
        let file = root::path("tests/etcd/robustness").join(name);
        input.extend(fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?);
    }
    Ok(input)
}

/// A command of Go for tests/etcd/robustness, with etcd's tests replaced by a new copy.
fn go_with_copy(dir: &Path, args: &[&str]) -> Result<Command> {
    let (our_dir, source) = (root::path("tests/etcd/robustness"), dir.join("source"));
    copy(&our_dir, &source)?;
    let go_mod = fs::read_to_string(our_dir.join("go.mod"))?;
    let go_mod = format!("{go_mod}\nreplace {MODULE} => {}\n", source.display());
    fs::write(dir.join("go.mod"), go_mod)?;
    fs::copy(our_dir.join("go.sum"), dir.join("go.sum"))?;
    let mut go = tools::go_command(&our_dir, args)?;
    go.arg("-modfile").arg(dir.join("go.mod"));
    Ok(go)
}

/// Copies etcd's tests, and adapts them to Kvorum.
fn copy(our_dir: &Path, source: &Path) -> Result<()> {
    // `go list` names no directory for a module that has not been downloaded.
    run::run(&mut tools::go_command(our_dir, &["mod", "download", MODULE])?)?;
    let mut list = tools::go_command(our_dir, &["list", "-m", "-f", "{{.Dir}}", MODULE])?;
    let module = run::output(&mut list)?;
    clear_dir(source)?;
    run::run(run::command("cp").arg("-R").arg(format!("{}/.", module.trim())).arg(source))?;
    run::run(run::command("chmod").args(["-R", "u+w"]).arg(source))?;
    let package = source.join("robustness");
    for name in OVERRIDES {
        fs::copy(our_dir.join(name), package.join(name)).with_context(|| format!("no {name}"))?;
    }
    for (name, old, new) in CHANGES {
        let file = package.join(name);
        let text = fs::read_to_string(&file).with_context(|| format!("etcd has no {name}"))?;
        if !text.contains(old) {
            bail!("cannot replace `{old}` by `{new}`: etcd's {name} does not contain it");
        }
        fs::write(&file, text.replacen(old, new, 1))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Counts, of_histories};

    #[test]
    fn each_history_is_counted_once() {
        let log = "--- FAIL: TestA (9.1s)\n    --- PASS: TestA/Puts/Three (5.5s)\n        \
                   --- PASS: TestA/Puts/Three/KillAll (5.1s)\n    --- FAIL: TestA/Puts/One (3s)\n\
                   \x20       --- FAIL: TestA/Puts/One/Kill (2.9s)\nFAIL\n";
        assert_eq!(of_histories(log), Counts::new(1, 1));
    }
}
