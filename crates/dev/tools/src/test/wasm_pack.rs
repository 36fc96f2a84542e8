//! The long test `wasm-pack`: runs README's command, in Chromium and in Firefox.

use std::{env, fs};

use anyhow::Result;

use super::count::Counts;
use super::steps::logged;
use super::{Outcome, tools};
use crate::{root, run};

pub(super) fn run() -> Result<Outcome> {
    let installed = tools::from_conda("WASM_PACK_BIN", &["wasm-pack", "geckodriver"])?;
    // Only these two programs get on the PATH, because their packages bring another Rust.
    let dir = root::target().join("wasm-pack");
    fs::create_dir_all(&dir)?;
    for name in ["wasm-pack", "geckodriver"] {
        let _ = fs::remove_file(dir.join(name));
        std::os::unix::fs::symlink(installed.join(name), dir.join(name))?;
    }
    let mut test = run::command(dir.join("wasm-pack"));
    test.env("PATH", format!("{}:{}", dir.display(), env::var("PATH")?));
    test.args(["test", "--headless", "--chrome", "--firefox", "worker"]);
    Ok(logged("long-wasm-pack", &mut test, Counts::of_cargo))
}
