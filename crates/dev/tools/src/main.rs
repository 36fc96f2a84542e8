//! The commands of `cargo xtask`, which build, run, test and check Kvorum. They need only Rust to
//! be installed.

mod build;
mod compile;
mod copies;
mod diff_etcd;
mod digest;
mod dist;
mod early_page;
mod edge;
mod markdown;
mod mutants;
mod next_build;
mod packaging;
mod processor_time;
mod root;
mod run;
mod serve;
mod test;
mod up;
mod verify;
mod vopr;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};

/// Build, run, test and check Kvorum.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Build the page, the wasm module that runs a member, and the native program.
    Build(build::Options),
    /// Build the page into a directory, for the program's build script. It needs no Node.
    #[command(hide = true)]
    Site {
        /// The directory.
        dir: PathBuf,
    },
    /// Build the npm package `kvorum` into target/npm.
    Package,
    /// Build the Go modules into target/go, in the layout of a Go proxy.
    GoModules,
    /// Build the files of a release into target/dist.
    Dist,
    /// Build, then serve the page, gRPC and the relay until Ctrl-C.
    Up(up::Options),
    /// Build, then serve a cluster of Durable Objects until Ctrl-C, as Cloudflare would.
    Edge(edge::Options),
    /// Run the tests that need real time, Go, Node or a browser. `cargo test` runs the others.
    Test(test::Options),
    /// Run all tests that a release needs, on one commit. This takes hours, and an idle machine.
    Prove(test::release::Options),
    /// Run whole clusters in the simulator, from a seed: exits with 127 after a crash, 128 if a
    /// cluster did not recover, 129 if an invariant was violated, 130 if a long run has missed one
    /// of the rare states.
    Vopr(vopr::Options),
    /// Send the same random requests to the real etcd and to Kvorum, and compare the answers.
    DiffEtcd(diff_etcd::Options),
    /// Benchmark puts in browsers, Node and Durable Objects, beside raw writes to their storage.
    Figures {
        /// Run only tests/figures/NAME.test.mjs.
        name: Option<String>,
    },
    /// Check format, lints, docs, dependency rules and licences, without changing the sources.
    Verify,
    /// Format the code, and apply clippy's suggestions.
    Fix,
    /// Does nothing, so that only these tools are built.
    #[command(hide = true)]
    Setup,
}

fn main() -> ExitCode {
    // Returning the error from `main` would print it with a backtrace.
    run_command(&Args::parse().command).unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

fn run_command(command: &Command) -> Result<ExitCode> {
    match command {
        Command::Build(options) => drop(build::build(*options)?),
        Command::Site { dir } => {
            let form = packaging::bundle::Form::Plain;
            packaging::site::build(compile::Kind::Release, form, dir, None)?;
        }
        Command::Package => drop(packaging::package::package(compile::Kind::Release)?),
        Command::GoModules => drop(packaging::go::build()?),
        Command::Dist => dist::dist()?,
        Command::Up(options) => up::up(options)?,
        Command::Edge(options) => edge::edge(options)?,
        Command::Test(options) => return test::test(options),
        Command::Prove(options) => return test::release::prove(options),
        Command::Vopr(options) => return vopr::vopr(options),
        Command::DiffEtcd(options) => diff_etcd::diff_etcd(options)?,
        Command::Figures { name } => return test::figures(name.as_deref()),
        Command::Verify => return verify::verify(),
        Command::Fix => return verify::fix(),
        Command::Setup => {}
    }
    Ok(ExitCode::SUCCESS)
}
