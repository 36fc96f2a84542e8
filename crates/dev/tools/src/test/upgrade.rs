//! The long test `upgrade`: runs clusters of releases, and upgrades them member by member. Then
//! guests of the last release join current clusters.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::steps::{logged, node_tests};
use super::tools::when_changed;
use super::{Counts, Outcome, Prepared, attempt};
use crate::{root, run};

/// The commits of the releases. The first has the older handshake.
const RELEASES: [&str; 4] = ["fec41e93", "fc59a8ba", "493af0a9", "8360f6e9"];

/// The variable that names the program of a release. If it is not set, those above are built.
const PROGRAM: &str = "KVORUM_RELEASE";

/// The variable that names the npm package of the last release. If it is not set, that is built.
const PACKAGE: &str = "KVORUM_RELEASED_PACKAGE";

pub(super) fn run(prepared: &Prepared) -> Outcome {
    attempt(|| {
        let given = std::env::var_os(PROGRAM).map(|path| vec![Ok(path.into())]);
        let mut total = Counts::default();
        for program in given.unwrap_or_else(|| RELEASES.map(build).into()) {
            let mut cargo = run::cargo();
            cargo.args(["test", "--test", "program", "--", "directories::"]).env(PROGRAM, program?);
            let (counts, result) = logged("long-upgrade", &mut cargo, Counts::of_cargo);
            total += result.map(|()| counts)?;
        }
        let package = std::env::var_os(PACKAGE).map_or_else(pack, |path| Ok(path.into()))?;
        let mut node = node_tests(prepared, &[root::path("tests/server/upgrade/guests.test.mjs")]);
        let (counts, result) =
            logged("long-upgrade-guests", node.env(PACKAGE, package), Counts::of_node);
        total += counts;
        Ok((total, result))
    })
}

fn build(release: &str) -> Result<PathBuf> {
    make(release, "debug/kvorum", &["build", "--package", "kvorum"])
}

fn pack() -> Result<PathBuf> {
    let [.., last] = RELEASES;
    make(last, "npm/kvorum-0.4.0.tgz", &["xtask", "package"])
}

/// Runs cargo in the sources of a release, unless that has made this file already. All releases
/// share a target directory, so that their libraries are compiled once.
fn make(release: &str, file: &str, args: &[&str]) -> Result<PathBuf> {
    let dir = root::target().join(format!("release-{release}"));
    let target = root::target().join("releases/target");
    let kept = dir.join(Path::new(file).file_name().unwrap_or_default());
    when_changed(&format!("{release}-{}", args[0]), &[], &kept, || {
        run::step("Building", &format!("{file} of the release {release}"));
        fs::create_dir_all(&dir)?;
        let sources = dir.join("sources.tar");
        run::run(run::command("git").args(["archive", release, "--output"]).arg(&sources))?;
        // With their old times, cargo would take the sources for those that it has built last.
        run::run(run::command("tar").arg("-xmf").arg(&sources).current_dir(&dir))?;
        run::run(run::cargo().args(args).current_dir(&dir).env("CARGO_TARGET_DIR", &target))?;
        fs::copy(target.join(file), &kept)?;
        Ok(())
    })?;
    Ok(kept)
}
