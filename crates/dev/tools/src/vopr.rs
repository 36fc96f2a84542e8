//! `cargo xtask vopr`: runs clusters in the simulator (`crates/dev/sim`). The name is that of
//! TigerBeetle's simulator.

use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use clap::Args;

use crate::{compile, mutants, run};

/// The seeds to simulate.
#[derive(Args)]
pub(crate) struct Options {
    /// Run this seed and print its trace. With --minutes, begin with this seed.
    seed: Option<u64>,
    /// Run one seed after the other for this long.
    #[arg(long, value_name = "MINUTES")]
    minutes: Option<u64>,
    /// Simulate an operator, who copies, restores, forces and replaces directories.
    #[arg(long)]
    operator: bool,
    /// Simulate a relay that replays and forges handshakes.
    #[arg(long, conflicts_with = "operator")]
    impostors: bool,
    /// Simulate a member that catches up behind a slow line.
    #[arg(long, conflicts_with_all = ["operator", "impostors"])]
    slow_lines: bool,
    /// Simulate a single member whose disk or quota fills up.
    #[arg(long, conflicts_with_all = ["operator", "impostors", "slow_lines"])]
    upkeep: bool,
    /// Simulate guests that join at once, rest and return.
    #[arg(long, conflicts_with_all = ["operator", "impostors", "slow_lines", "upkeep"])]
    class: bool,
    /// Simulate guests that write on bad lines.
    #[arg(long, conflicts_with_all = ["operator", "impostors", "slow_lines", "upkeep", "class"])]
    guest_writes: bool,
    /// Simulate a guest that returns after its removal.
    #[arg(long, conflicts_with_all = [
        "operator", "impostors", "slow_lines", "upkeep", "class", "guest_writes",
    ])]
    removal: bool,
    /// Inject known bugs (mutants), and check that the simulator detects each. With a word, inject
    /// only those whose name contains it.
    #[arg(long, value_name = "WORD", num_args = 0..=1, default_missing_value = "")]
    mutants: Option<String>,
    /// Do not record the seeds that have detected the mutants.
    #[arg(long, requires = "mutants")]
    keep_seeds: bool,
}

/// The default duration, in minutes.
const MINUTES: u64 = 1;

/// Runs the simulator, and returns its exit code.
pub(crate) fn vopr(options: &Options) -> Result<ExitCode> {
    if let Some(word) = &options.mutants {
        mutants::run(word, options.keep_seeds)?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut args = match (options.seed, options.minutes) {
        (Some(seed), None) => vec!["one".into(), seed.to_string()],
        (seed, minutes) => {
            let seed = seed.unwrap_or_else(random_seed).to_string();
            let minutes = minutes.unwrap_or(MINUTES).to_string();
            vec!["minutes".into(), minutes, "from".into(), seed]
        }
    };
    if options.operator {
        args.insert(0, "operator".into());
    }
    if options.impostors {
        args.insert(0, "impostors".into());
    }
    if options.slow_lines {
        args.insert(0, "slow-lines".into());
    }
    if options.upkeep {
        args.insert(0, "upkeep".into());
    }
    if options.class {
        args.insert(0, "class".into());
    }
    if options.guest_writes {
        args.insert(0, "guest-writes".into());
    }
    if options.removal {
        args.insert(0, "removal".into());
    }
    let mut vopr = run::command(compile::program("vopr")?);
    let status = vopr.args(args).status().context("cannot start the simulator")?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// A first seed that no earlier run has reached.
pub(crate) fn random_seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.as_secs() << 20
}
