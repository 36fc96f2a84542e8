//! The long test `upgrade`: runs a cluster of the last release, and upgrades it member by member.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use super::tools::when_changed;
use crate::{root, run};

/// The commit of the last release.
const RELEASE: &str = "fc59a8ba";

/// The variable that names the program of that release. If it is not set, the program is built.
const PROGRAM: &str = "KVORUM_RELEASE";

/// The command that runs the test.
pub(super) fn tests() -> Result<Command> {
    let program = std::env::var_os(PROGRAM).map_or_else(build, |path| Ok(path.into()))?;
    let mut cargo = run::cargo();
    cargo.args(["test", "--test", "program", "--", "directories::"]).env(PROGRAM, program);
    Ok(cargo)
}

fn build() -> Result<PathBuf> {
    let dir = root::target().join(format!("release-{RELEASE}"));
    let program = dir.join("target/debug/kvorum");
    when_changed("release", RELEASE.as_bytes(), &program, || {
        run::step("Building", &format!("the release {RELEASE}"));
        fs::create_dir_all(&dir)?;
        let sources = dir.join("sources.tar");
        run::run(run::command("git").args(["archive", RELEASE, "--output"]).arg(&sources))?;
        run::run(run::command("tar").arg("-xf").arg(&sources).current_dir(&dir))?;
        let mut cargo = run::cargo();
        cargo.args(["build", "--package", "kvorum"]).current_dir(&dir);
        run::run(cargo.env("CARGO_TARGET_DIR", dir.join("target")))
    })?;
    Ok(program)
}
