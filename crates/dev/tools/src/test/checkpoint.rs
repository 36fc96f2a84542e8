//! The logs of the files that have passed in an unfinished long test. After an interruption, or the
//! repair of one test file, the next run need not repeat the others.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::digest::Digest;
use crate::{root, run};

/// What all test files depend on, as pathspecs of git: the product, and the shared helpers.
const INPUTS: &str = "Cargo.* crates examples index.html web worker tests/lib \
                      tests/package-lock.json :!*.test.mjs :!crates/*/tests/* \
                      :!crates/dev/tools/src/test";

/// The directory of a long test's logs. It is removed when the test has passed.
pub(super) fn dir(test: &str) -> PathBuf {
    root::target().join("checkpoints").join(test)
}

/// The place for the log of a file. It changes with the file, its helpers, and the product.
pub(super) fn log(test: &str, file: &Path) -> Result<PathBuf> {
    let mut git = run::command("git");
    git.args(["ls-files", "--stage", "--"]).args(INPUTS.split(' ')).args(file.parent());
    Ok(dir(test).join(Digest::default().add(&run::output(&mut git)?, &fs::read(file)?).hex()))
}
