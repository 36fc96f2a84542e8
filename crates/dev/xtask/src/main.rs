//! `cargo xtask …`: compiles the tools and runs them.
//!
//! This launcher has no dependencies. It names no package, and so the tools share their libraries
//! with the program and the tests.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Remove the variables that cargo has set for this program, so that they do not leak into the
    // new build.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("CARGO_PKG_") {
            cargo.env_remove(name);
        }
    }
    cargo.env_remove("CARGO_MANIFEST_DIR").env_remove("CARGO_MANIFEST_PATH");
    match cargo.args(["build", "--workspace", "--bin=tools", "--example=features"]).status() {
        Ok(status) if status.success() => {}
        Ok(_) => return ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: cannot start cargo: {error}");
            return ExitCode::FAILURE;
        }
    }
    // Cargo has put the tools in the same directory as this program.
    let tools = std::env::current_exe().map(|program| program.with_file_name("tools"));
    let error = match tools {
        Ok(tools) => Command::new(tools).args(std::env::args_os().skip(1)).exec(),
        Err(error) => error,
    };
    eprintln!("error: cannot start the tools: {error}");
    ExitCode::FAILURE
}
