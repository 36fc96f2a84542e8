//! The long test `wasm-pack`: runs README's command, in Chromium and in Firefox.

use anyhow::Result;

use super::count::Counts;
use super::steps::logged;
use super::{Outcome, Prepared, tools};
use crate::run;

const COMMAND: &str = r#""$WASM_PACK_BIN/wasm-pack" test --headless --chrome --firefox \
    --chromedriver "$CHROMEDRIVER" --geckodriver "$WASM_PACK_BIN/geckodriver" worker"#;

pub(super) fn install() -> Result<tools::Env> {
    Ok(vec![("WASM_PACK_BIN", tools::from_conda("WASM_PACK_BIN", &["wasm-pack", "geckodriver"])?)])
}

pub(super) fn run(prepared: &Prepared) -> Outcome {
    let mut shell = run::command("sh");
    shell.args(["-c", COMMAND]).envs(prepared.env.clone());
    logged("long-wasm-pack", &mut shell, Counts::of_cargo)
}
