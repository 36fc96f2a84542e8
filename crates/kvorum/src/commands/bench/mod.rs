//! `kvorum bench`: measures the throughput and latency of clusters that speak etcd's API.
//!
//! Each caller waits for an answer before it sends its next request. With `--against`, the two
//! clusters are measured alternately, so that other load on the machine affects both alike.

mod ceiling;
mod compare;
mod control_plane;
mod crowds;
mod kubernetes;
mod large;
mod process;
mod report;
mod resources;
mod server;
mod table;
mod work;

use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use futures_util::FutureExt as _;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinHandle;

use crate::commands::bench::process::Usage;
use crate::commands::bench::report::Outcome;
use crate::commands::bench::work::{Caller, Work};
use crate::grpc_client::connection::ConnectionArgs;

/// With `--against`, each cluster gets its requests in this many rounds.
const ROUNDS: u64 = 10;
const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";
const DEFAULT_TOTAL: u64 = 10_000;

/// Flags of `kvorum bench`, named as in etcd's benchmark tool.
#[derive(Debug, clap::Args)]
pub(crate) struct BenchArgs {
    #[command(subcommand)]
    work: Work,
    /// Members to send requests to, separated by commas
    #[arg(long, global = true, value_delimiter = ',', default_value = DEFAULT_ENDPOINT)]
    endpoints: Vec<String>,
    /// Members of another cluster to compare with, separated by commas
    #[arg(long, global = true, value_delimiter = ',', value_name = "ENDPOINTS")]
    against: Vec<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
    /// Number of connections
    #[arg(long, global = true, default_value_t = 1)]
    conns: usize,
    /// Number of callers, which share the connections
    #[arg(long, global = true, default_value_t = 1)]
    clients: usize,
    /// Total number of requests
    #[arg(long, global = true, default_value_t = DEFAULT_TOTAL)]
    total: u64,
    /// Maximum number of requests per second; 0 means no limit
    #[arg(long, global = true, default_value_t = 0)]
    rate: u64,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

impl BenchArgs {
    /// The flags for running clusters that differ from their defaults.
    fn cluster_flags(&self) -> Vec<&'static str> {
        let flags = [
            ("--endpoints", self.endpoints != [DEFAULT_ENDPOINT]),
            ("--against", !self.against.is_empty()),
            ("--cacert", self.connection.cacert.is_some()),
            ("--cert", self.connection.cert.is_some()),
            ("--key", self.connection.key.is_some()),
            ("--insecure-skip-tls-verify", self.connection.insecure_skip_tls_verify),
            ("--user", self.connection.user.is_some()),
            ("--conns", self.conns != 1),
            ("--clients", self.clients != 1),
            ("--total", self.total != DEFAULT_TOTAL),
            ("--rate", self.rate != 0),
            ("--json", self.json),
        ];
        flags.into_iter().filter_map(|(flag, is_given)| is_given.then_some(flag)).collect()
    }
}

pub(crate) async fn run(args: BenchArgs) -> Result<()> {
    let benchmark = match &args.work {
        Work::Ceiling(args) => ceiling::serve(args).boxed_local(),
        Work::Compare(args) => until_signal(compare::run(args)).boxed_local(),
        Work::Large(args) => until_signal(large::run(args)).boxed_local(),
        Work::Recovery(args) => until_signal(resources::recovery(args)).boxed_local(),
        Work::Memory(args) => until_signal(resources::memory(args)).boxed_local(),
        Work::Growth(args) => until_signal(resources::growth(args)).boxed_local(),
        _ => return measure_and_print(&args).await,
    };
    let ignored = args.cluster_flags().join(", ");
    if !ignored.is_empty() {
        eprintln!("Warning: this command starts its own servers, and ignores {ignored}");
    }
    benchmark.await
}

async fn measure_and_print(args: &BenchArgs) -> Result<()> {
    let outcomes = measure(args).await?;
    match args.json {
        true => println!("{}", report::json(&outcomes)),
        false => print!("{}", report::text(&outcomes)),
    }
    let errors: u64 = outcomes.iter().flat_map(|outcome| outcome.errors.values()).sum();
    ensure!(errors == 0, "{errors} requests failed");
    Ok(())
}

/// Runs a benchmark that starts servers. A signal drops it, which ends them and removes their data.
async fn until_signal(benchmark: impl Future<Output = Result<()>>) -> Result<()> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = Box::pin(benchmark) => return result,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    bail!("the benchmark was interrupted")
}

/// Sends the requests of a workload. Returns the results of each cluster.
async fn measure(args: &BenchArgs) -> Result<Vec<Outcome>> {
    ensure!(args.conns > 0 && args.clients > 0, "--conns and --clients must be at least 1");
    let mut clusters = vec![Cluster::connect(args, &args.endpoints).await?];
    if !args.against.is_empty() {
        clusters.push(Cluster::connect(args, &args.against).await?);
    }
    let rounds = if clusters.len() == 1 { 1 } else { ROUNDS.min(args.total) };
    for round in 0..rounds {
        let range = args.total * round / rounds..args.total * (round + 1) / rounds;
        for cluster in &mut clusters {
            cluster.run_round(args, range.clone()).await?;
        }
    }
    Ok(clusters.into_iter().map(|cluster| cluster.outcome).collect())
}

struct Cluster {
    callers: Vec<Caller>,
    outcome: Outcome,
}

impl Cluster {
    async fn connect(args: &BenchArgs, endpoints: &[String]) -> Result<Self> {
        let connections = args.connection.connect(endpoints, args.conns).await?;
        let mut callers = Vec::new();
        for caller in 0..args.clients {
            let connection = connections[caller % connections.len()].clone();
            let caller = Caller::new(&args.work, connection, caller).await;
            callers.push(caller.context("cannot prepare the callers")?);
        }
        let name = ctl::hide_secrets(&endpoints.join(","));
        Ok(Self { callers, outcome: Outcome::new(&name) })
    }

    /// Sends the requests with these numbers.
    async fn run_round(&mut self, args: &BenchArgs, numbers: std::ops::Range<u64>) -> Result<()> {
        let next = Arc::new(AtomicU64::new(numbers.start));
        let before = Usage::read(&self.outcome.name).await;
        let started = Instant::now();
        let mut tasks = Vec::new();
        for mut caller in self.callers.drain(..) {
            let (next, numbers, rate) = (next.clone(), numbers.clone(), args.rate);
            tasks.push(tokio::spawn(async move {
                let mut results = Vec::new();
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= numbers.end {
                        return (caller, results);
                    }
                    if rate > 0 {
                        let due =
                            Duration::from_secs_f64((number - numbers.start) as f64 / rate as f64);
                        tokio::time::sleep_until((started + due).into()).await;
                    }
                    let sent_at = Instant::now();
                    let answer = caller.send(number).await;
                    results.push((caller.kind(number), answer.map(|()| sent_at.elapsed())));
                }
            }));
        }
        let progress = ProgressBar::show(self.outcome.name.clone(), next, args.total);
        for caller in tasks {
            let (caller, results) = caller.await?;
            self.callers.push(caller);
            results
                .into_iter()
                .for_each(|(kind, answer)| self.outcome.record_request(kind, answer));
        }
        drop(progress);
        self.outcome.record_round(started.elapsed(), before, Usage::read(&self.outcome.name).await);
        Ok(())
    }
}

/// A progress bar that is drawn until this is dropped, if stderr is a terminal.
struct ProgressBar(Option<JoinHandle<()>>);

impl ProgressBar {
    fn show(name: String, done: Arc<AtomicU64>, total: u64) -> Self {
        let draw = async move {
            loop {
                tokio::time::sleep(Duration::from_millis(250)).await;
                let done = done.load(Ordering::Relaxed).min(total);
                let bar = "=".repeat((done * 40 / total.max(1)) as usize);
                eprint!("\r{name} [{bar:40}] {done} of {total}");
            }
        };
        Self(std::io::stderr().is_terminal().then(|| tokio::spawn(draw)))
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        if let Some(task) = &self.0 {
            task.abort();
            eprint!("\r\x1b[K");
        }
    }
}
