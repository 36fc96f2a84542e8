//! `cargo xtask …`: compiles the tools and runs them.
//!
//! Cargo recompiles a library for each different set of packages in a command, because the
//! library's features depend on the set. So only two sets are used: the program and the tools, for
//! building and running, and the whole workspace with its tests, for checking. This launcher
//! chooses the set. It has no dependencies, so it compiles fast.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

/// Commands that need the tests, or check the whole workspace.
const CHECKS: [&str; 5] = ["diff-etcd", "figures", "fix", "test", "verify"];

/// The arguments that build the program and the tools.
const PRODUCT: [&str; 5] = ["build", "--package", "kvorum", "--package", "tools"];

/// The arguments that build what `cargo test` builds. Two examples are programs that tests need.
const WORKSPACE: [&str; 4] = ["build", "--bins", "--tests", "--examples"];

/// What a run of all steps says first, before it compiles or installs anything.
const TEST_NOTICE: &str = "\
`cargo xtask test` runs the tests that need more than Rust. `cargo test` runs all others.
On two cores it can take an hour the first time, and much less after that.
It installs what is missing of these:
  with apt-get, if it is root    Chromium and its driver, Node.js, npm, Go, Python
                                 (otherwise it says how to install them)
  with rustup                    the target wasm32-unknown-unknown
  with npm, in the repository    Playwright, Deno, Bun, workerd and other packages for the tests
  with Go, in target             etcd and its tests (the sources go to Go's module cache)
`--list` shows the steps; `--only STEP` runs one, and installs only what that needs.
";

/// With these options, `test` does not run all steps.
const NOT_ALL_STEPS: [&str; 5] = ["--only", "--long", "--list", "--help", "-h"];

fn main() -> ExitCode {
    let args: Vec<_> = std::env::args_os().skip(1).collect();
    let is_check = args.first().is_some_and(|word| CHECKS.iter().any(|check| word == check));
    if runs_all_steps(&args) {
        eprintln!("{TEST_NOTICE}");
    }
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Remove the variables that cargo has set for this program, so that they do not leak into the
    // new build.
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("CARGO_PKG_") {
            cargo.env_remove(name);
        }
    }
    cargo.env_remove("CARGO_MANIFEST_DIR").env_remove("CARGO_MANIFEST_PATH");
    let built = cargo.args(if is_check { &WORKSPACE[..] } else { &PRODUCT[..] }).status();
    match built {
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
        Ok(tools) => Command::new(tools).args(args).exec(),
        Err(error) => error,
    };
    eprintln!("error: cannot start the tools: {error}");
    ExitCode::FAILURE
}

fn runs_all_steps(args: &[OsString]) -> bool {
    let selects = |arg: &OsString| {
        NOT_ALL_STEPS.iter().any(|option| arg.to_string_lossy().starts_with(option))
    };
    args.first().is_some_and(|word| word == "test") && !args.iter().any(selects)
}
