//! The long test `upgrade`: runs clusters of the last release, and upgrades them member by member.
//! Then guests of that release join current clusters.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::steps::{logged, node_tests};
use super::tools::when_changed;
use super::{Counts, Outcome, Prepared, attempt};
use crate::{root, run};

/// The commit of the last release.
const RELEASE: &str = "5bde41c4";
const RELEASE_VERSION: &str = "0.6.0";

/// The variable that names the program of the last release. If it is not set, that is built.
const PROGRAM: &str = "KVORUM_RELEASE";

/// The variable that names the npm package of the last release. If it is not set, that is built.
const PACKAGE: &str = "KVORUM_RELEASED_PACKAGE";

pub(super) fn run(prepared: &Prepared) -> Outcome {
    attempt(|| {
        let program = std::env::var_os(PROGRAM).map_or_else(build, |path| Ok(path.into()))?;
        let mut cargo = run::cargo();
        cargo.args(["test", "--test", "program", "--", "directories::"]).env(PROGRAM, program);
        let (mut total, result) = logged("long-upgrade", &mut cargo, Counts::of_cargo);
        result?;
        let package = std::env::var_os(PACKAGE).map_or_else(pack, |path| Ok(path.into()))?;
        let mut node = node_tests(prepared, &[root::path("tests/server/upgrade/guests.test.mjs")]);
        let (counts, result) =
            logged("long-upgrade-guests", node.env(PACKAGE, package), Counts::of_node);
        total += counts;
        Ok((total, result))
    })
}

fn build() -> Result<PathBuf> {
    make("debug/kvorum", &["build", "--package", "kvorum"])
}

fn pack() -> Result<PathBuf> {
    make(&format!("npm/kvorum-{RELEASE_VERSION}.tgz"), &["xtask", "package"])
}

/// Runs cargo in the sources of the release, unless that has made this file already.
fn make(file: &str, args: &[&str]) -> Result<PathBuf> {
    let dir = root::target().join(format!("release-{RELEASE}"));
    let target = dir.join("target");
    let kept = dir.join(Path::new(file).file_name().unwrap_or_default());
    when_changed(&format!("{RELEASE}-{}", args[0]), &[], &kept, || {
        run::step("Building", &format!("{file} of the release {RELEASE_VERSION}"));
        fs::create_dir_all(&dir)?;
        let sources = dir.join("sources.tar");
        run::run(run::command("git").args(["archive", RELEASE, "--output"]).arg(&sources))?;
        run::run(run::command("tar").arg("-xf").arg(&sources).current_dir(&dir))?;
        run::run(run::cargo().args(args).current_dir(&dir).env("CARGO_TARGET_DIR", &target))?;
        fs::copy(target.join(file), &kept)?;
        Ok(())
    })?;
    Ok(kept)
}
