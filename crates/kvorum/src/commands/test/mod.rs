//! `kvorum test`: runs a command beside clusters that fail on request.

mod process;
mod report;
mod signals;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use rustix::process::{Resource, getrlimit};
use tokio::task::spawn_blocking;

use self::process::Ended;
use self::report::Report;
use self::signals::Signals;
use super::args::with_original_bytes;
use crate::testing::clusters::Clusters;
use crate::testing::plan::Plans;
use crate::testing::{Cluster, ClusterBuilder, Kinds, MEMBERS};
use crate::transport::descriptors;

/// The variables that the command gets.
const ENDPOINTS_VARIABLE: &str = "ETCD_ENDPOINTS";
pub(super) const FAULTS_VARIABLE: &str = "KVORUM_FAULTS";
const CLUSTERS_VARIABLE: &str = "KVORUM_CLUSTERS";

/// The exit code if the cluster cannot start, as that of `env` and `timeout`.
pub(super) const FAILED: u8 = 125;

/// Flags of `kvorum test`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Your command finds the members in the environment variable ETCD_ENDPOINTS. \
        To inject a fault, run `kvorum ctl fault` or send an HTTP request to the URL in \
        KVORUM_FAULTS. `kvorum ctl fault --help` lists the faults. Each POST to the URL in \
        KVORUM_CLUSTERS starts another cluster."
)]
pub(crate) struct TestArgs {
    /// The number of members, which are named m1, m2 and so on
    #[arg(long, value_name = "N", default_value_t = MEMBERS)]
    members: usize,
    /// The port at which m1 serves clients; m2 gets the next one, and so on [default: free ports]
    #[arg(long, value_name = "PORT", conflicts_with = "serve")]
    port: Option<u16>,
    /// A flag of `kvorum server` for all members, such as election-timeout=500
    #[arg(long, value_name = "NAME=VALUE", value_parser = name_and_value)]
    #[arg(allow_hyphen_values = true)]
    flag: Vec<(String, String)>,
    /// Replace a lost leader as Kvorum's servers do, instead of imitating etcd's failover errors
    #[arg(long, conflicts_with = "failover_timeout")]
    quick_failover: bool,
    /// The timeout of a write that was sent to a lost leader [default: 7s]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    failover_timeout: Option<Duration>,
    /// Inject random faults, and print their timeline at the end
    #[arg(long)]
    chaos: bool,
    /// The random seed for --chaos [default: a new one, which is printed]
    #[arg(long, value_name = "N", requires = "chaos")]
    seed: Option<u64>,
    /// The faults that --chaos injects, such as crash,compact. `routine` means those that fail no
    /// call by themselves, and `all` every fault except rewind [default: all]
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', requires = "chaos")]
    faults: Vec<String>,
    /// The faults that --chaos leaves out
    #[arg(long, value_name = "FAULTS", value_delimiter = ',', requires = "chaos")]
    exclude_faults: Vec<String>,
    /// Let --chaos begin among the first calls of each cluster, so that it reaches short tests
    #[arg(long, requires = "chaos")]
    early: bool,
    /// The file in which a failed --chaos run records its faults [default: kvorum-chaos-SEED.txt]
    #[arg(long, value_name = "FILE", requires = "chaos")]
    record: Option<PathBuf>,
    /// Replay the faults that a --chaos run recorded in this file
    #[arg(long, value_name = "FILE", conflicts_with = "chaos")]
    replay: Option<PathBuf>,
    /// Instead of running a command, print KVORUM_CLUSTERS and serve that URL until standard input
    /// is closed
    #[arg(long, conflicts_with_all = ["command", "chaos", "replay"])]
    serve: bool,
    /// The command and its arguments
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

/// Runs the command, and returns the exit code.
pub(super) async fn run(args: TestArgs) -> Result<u8> {
    let open_files = getrlimit(Resource::Nofile);
    descriptors::raise_limit();
    let plans = args.plans()?.map(Arc::new);
    let clusters = Clusters::listen(args.builder(), plans.clone()).await?;
    if args.serve {
        return serve(clusters).await;
    }
    let builder = args.builder().chaos(plans.as_ref().map(|plans| plans.of("")));
    let cluster = args.port.into_iter().fold(builder, ClusterBuilder::port).start().await?;
    if let Some(Plans::Seeded { seed, .. }) = plans.as_deref() {
        print_notice(&format!("chaos with --seed {seed}\n"));
    }
    // The first one marks the processes of this command, because no other has the cluster's port.
    let variables = [
        (FAULTS_VARIABLE, cluster.faults_url().to_owned()),
        (ENDPOINTS_VARIABLE, cluster.endpoints().join(",")),
        (CLUSTERS_VARIABLE, clusters.url.clone()),
    ];
    let chaos_flags = args.chaos_flags();
    let ended = process::run(with_original_bytes(args.command), &variables, open_files).await?;
    let mut summaries = vec![(String::new(), cluster.summary())];
    summaries.extend(clusters.shutdown().await);
    if !matches!(ended, Ended::NotStarted(_)) {
        let (plans, has_failed) = (plans.as_deref(), ended != Ended::Code(0));
        Report { summaries, plans, has_failed, chaos_flags, record: args.record }.print();
    }
    cluster.shutdown().await?;
    Ok(ended.imitate())
}

async fn serve(clusters: Clusters) -> Result<u8> {
    let mut signals = Signals::before_start().context("cannot listen to signals")?;
    writeln!(io::stdout(), "{}", clusters.url).context("cannot print the URL")?;
    let ended = tokio::select! {
        // An error ends standard input, too.
        _ = spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())) => Ended::Code(0),
        signal = signals.next() => Ended::Signal(signal.as_raw()),
    };
    clusters.shutdown().await;
    Ok(ended.imitate())
}

/// Prints to standard error, which may be closed.
fn print_notice(text: &str) {
    let _ = write!(io::stderr(), "kvorum test: {text}");
}

impl TestArgs {
    fn builder(&self) -> ClusterBuilder {
        let builder = Cluster::builder().members(self.members);
        let builder = self.flag.iter().fold(builder, |all, (name, value)| all.flag(name, value));
        match self.failover_timeout {
            Some(timeout) => builder.failover_timeout(timeout),
            None if self.quick_failover => builder.quick_failover(),
            None => builder,
        }
    }

    /// The flags that determine the faults, apart from the seed.
    fn chaos_flags(&self) -> String {
        let list = |flag, all: &[String]| all.first().map(|_| format!("{flag} {}", all.join(",")));
        let flags = [
            (self.members != MEMBERS).then(|| format!("--members {}", self.members)),
            Some("--chaos".into()),
            list("--faults", &self.faults),
            list("--exclude-faults", &self.exclude_faults),
            self.early.then(|| "--early".into()),
        ];
        Vec::from_iter(flags.into_iter().flatten()).join(" ")
    }

    fn plans(&self) -> Result<Option<Plans>> {
        if !self.chaos {
            return self.replay.as_deref().map(Plans::read).transpose();
        }
        // A seed of 32 bits is short enough to type.
        let new_seed = || getrandom::u32().map_err(|error| anyhow!("no random seed: {error}"));
        let seed = self.seed.map_or_else(|| new_seed().map(u64::from), Ok)?;
        let kinds = Kinds::new(&self.faults, &self.exclude_faults, self.members)?;
        Ok(Some(Plans::Seeded { seed, kinds, is_early: self.early }))
    }
}

fn name_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.into(), value.into()))
}

fn duration(text: &str) -> Result<Duration, String> {
    units::duration::parse_duration(text).map_err(|error| error.to_string())
}
