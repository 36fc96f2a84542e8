//! wasm-bindgen's test runner, built from this workspace's lock file. `cargo test --target
//! wasm32-unknown-unknown` passes each test module to it.
//!
//! It starts chromedriver, serves the test module, and prints the results. As a part of the
//! workspace, it always has the same version of wasm-bindgen as the module, and needs no
//! installation.

use std::process::ExitCode;

fn main() -> ExitCode {
    match wasm_bindgen_cli::wasm_bindgen_test_runner::run_cli_with_args(std::env::args_os()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:?}");
            ExitCode::FAILURE
        }
    }
}
