//! `cargo xtask diff-etcd`: sends random sequences of requests (*programs*) to the real etcd and to
//! Kvorum, and compares the answers.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;

use crate::run;
use crate::test::tools;
use crate::vopr::random_seed;

/// Options of `cargo xtask diff-etcd`.
#[derive(Args)]
pub(crate) struct Options {
    /// Number of requests to compare.
    #[arg(long, default_value_t = 20_000)]
    ops: u64,
    /// The seed of the first program; random by default.
    #[arg(long)]
    seed: Option<u64>,
    /// Run only the program in this file, in the form that is printed for a difference.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["ops", "seed"])]
    script: Option<PathBuf>,
}

/// Runs the comparison, and prints the differences. Fails if there are any.
pub(crate) fn diff_etcd(options: &Options) -> Result<()> {
    let etcd = tools::etcd()?;
    let mut cargo = run::cargo();
    cargo.args(["test", "--test", "diff_etcd", "--"]);
    cargo.args(["--ignored", "--nocapture", "random_programs"]);
    cargo.env("KVORUM_DIFF_OPS", options.ops.to_string());
    cargo.env("KVORUM_DIFF_SEED", options.seed.unwrap_or_else(random_seed).to_string());
    if let Some(script) = &options.script {
        cargo.env("KVORUM_DIFF_SCRIPT", std::path::absolute(script)?);
    }
    run::run(tools::with_env(&mut cargo, &etcd))
}
