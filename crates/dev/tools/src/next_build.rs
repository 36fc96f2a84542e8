//! Tests mixed-version clusters with two builds: the current sources, and the *next build*, which
//! is the same sources with `tests/server/next-build/sources.patch`. The patch adds a field and an
//! operation, and raises the feature level (the version that members agree on), as a later release
//! would.
//!
//! ```text
//!  these sources ──copy, patch──► target/next-build ──► program
//!        └──────► program ──────► tests run both ◄─────────┘
//! ```

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::copies::{SourceCopy, modified};
use crate::{compile, root, run};

const PATCH: &str = "tests/server/next-build/sources.patch";

/// The tests of the next build, and their paths in the copy.
const TESTS: [(&str, &str); 3] = [
    ("tests/server/next-build/binaries.rs", "crates/kvorum/tests/next_build.rs"),
    ("tests/server/next-build/simulated/main.rs", "crates/dev/sim/tests/next_build/main.rs"),
    ("tests/server/next-build/simulated/member.rs", "crates/dev/sim/tests/next_build/member.rs"),
];

/// Prepares the next build's sources, and returns the command that runs the tests.
pub(crate) fn tests() -> Result<Command> {
    let copy = SourceCopy::new("next-build", "0.0.0-next.")?;
    for (test, file) in TESTS {
        copy.write(file, &fs::read(root::path(test))?, modified(test)?)?;
    }
    patch(&root::target().join("next-build"), &[])?;
    let text = fs::read_to_string(root::path(PATCH))?;
    for file in text.lines().filter_map(|line| line.strip_prefix("+++ b/")) {
        copy.write(file, copy.read(file)?.as_bytes(), modified(file)?.max(modified(PATCH)?))?;
    }
    // Copy the current program, because the next build overwrites it.
    let program = root::target().join("next-build/kvorum");
    fs::copy(compile::program("kvorum")?, &program).context("cannot copy the program")?;
    let mut cargo = copy.cargo();
    cargo.args(["test", "--test", "next_build"]);
    cargo.arg("--no-fail-fast").env("KVORUM_THIS_BUILD", program);
    Ok(cargo)
}

/// Applies the patch to the sources in a directory.
fn patch(dir: &Path, options: &[&str]) -> Result<()> {
    let mut git = run::command("git");
    git.args(["apply", "-C1"]).args(options).arg(root::path(PATCH)).current_dir(dir);
    // Hide the surrounding repository from git, so that the patch's paths are relative to `dir`.
    git.env("GIT_CEILING_DIRECTORIES", root::target());
    run::run(&mut git).with_context(|| format!("{PATCH} has to be brought up to date"))
}

#[cfg(test)]
mod tests {
    use super::patch;
    use crate::root;

    #[test]
    fn the_patch_applies_to_the_sources() {
        patch(root::dir(), &["--check"]).unwrap();
    }
}
