//! The program `wasm-bindgen`, built from this workspace's lock file. The long test `examples` puts
//! it on the PATH, where Trunk and wasm-pack look before they download or compile their own.

use std::process::ExitCode;

fn main() -> ExitCode {
    match wasm_bindgen_cli::wasm_bindgen::run_cli_with_args(std::env::args_os()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:?}");
            ExitCode::FAILURE
        }
    }
}
