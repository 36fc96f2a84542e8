//! `kvorum bench compare`: starts Kvorum and etcd, gives both the same work, and prints the tables
//! of docs/performance.md. Each group of rows gets new servers, whose data is removed after it.

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Command, FromArgMatches as _, ValueEnum};
use etcd_grpc::etcdserverpb as pb;
use pb::maintenance_client::MaintenanceClient;

use crate::commands::bench::control_plane::{self, ControlPlaneArgs};
use crate::commands::bench::crowds::Crowd;
use crate::commands::bench::report::Outcome;
use crate::commands::bench::resources::{VALUE_BYTES, check_count, fill};
use crate::commands::bench::server::Server;
use crate::commands::bench::table::{HEAD, Line, Pair, Unit, thousands};
use crate::commands::bench::{BenchArgs, measure};

const MIB: f64 = 1024.0 * 1024.0;
const SMALL_PUT: &str = "put --val-size 256 --key-space-size 1000";
const MANY_CALLERS: &str = "--clients 100 --conns 10";
const ALL_KEYS: &str = "range 00000000 99999999";
const QUEUED_KEYS: u64 = 100;

#[derive(Clone, Debug, Args)]
pub(crate) struct CompareArgs {
    /// The etcd program; the row `restore` needs etcdutl in the same directory
    #[arg(long, value_name = "FILE")]
    etcd: PathBuf,
    /// The rows to measure, separated by commas [default: all]
    #[arg(long, value_delimiter = ',')]
    rows: Vec<Row>,
    /// Multiply the numbers of keys and requests by this factor; use 0.01 for a quick test
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    #[command(flatten)]
    control_plane: ControlPlaneArgs,
}

/// The parts of the table that can be chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Row {
    /// Writes and watches of Kubernetes during maintenance, in a table of their own
    Kubernetes,
    /// Small puts, by one caller and by 100
    Put,
    /// Small gets
    Get,
    /// Puts of 100 kB
    LargeValues,
    /// Small puts and gets on three members
    ThreeMembers,
    /// 10,000 and 100,000 keys in one response
    Range,
    /// The first key of a queue, behind 100,000 deleted ones
    Queue,
    /// The store's file after a defragmentation
    Defrag,
    /// A deletion of 20,000 keys under 2,000 watches
    WatchedDeletion,
    /// 5,000 watches that resume 50,000 changes back
    Resume,
    /// A lock that passes through 2,000 waiters
    Handovers,
    /// A page of 500 keys, and the number of keys, in a store of 600,000
    Page,
    /// Puts and transactions in that store
    Writes,
    /// A start of that store after SIGKILL
    Restart,
    /// A backup of that store
    Save,
    /// A restore of that backup, until the first response
    Restore,
}

pub(super) async fn run(args: &CompareArgs) -> Result<()> {
    ensure!(args.scale > 0.0 && args.scale <= 10.0, "--scale must be above 0, and at most 10");
    let mut comparison = Comparison { args, started: Instant::now(), lines: Vec::new() };
    if comparison.wants(&[Row::Kubernetes]) {
        let announce = |work| drop(comparison.announce(work));
        let table = control_plane::compare(&args.control_plane, &args.etcd, args.scale, &announce);
        println!("{}\n", table.await?);
    } else if args.control_plane.is_given() {
        bail!("--objects and --api-server only affect the rows `kubernetes`; add those to --rows");
    }
    let result = comparison.run().await;
    // A failure in a late row should not lose the earlier ones.
    if !comparison.lines.is_empty() {
        println!("{HEAD}");
        comparison.lines.iter().for_each(|line| println!("{}", line.markdown()));
    }
    result
}

/// The members of Kvorum's cluster, and those of etcd's.
type Clusters = [Vec<Server>; 2];

struct Comparison<'a> {
    args: &'a CompareArgs,
    started: Instant,
    lines: Vec<Line>,
}

impl Comparison<'_> {
    async fn run(&mut self) -> Result<()> {
        if self.wants(&[Row::Put, Row::Get]) {
            self.small_requests().await?;
        }
        if self.wants(&[Row::LargeValues]) {
            let put = "put --val-size 100000 --key-space-size 1000 --clients 8 --conns 8";
            let clusters = self.start(1, 0).await?;
            self.rate(&clusters, "put of 100 kB, 8 callers", put, 8000).await?;
        }
        if self.wants(&[Row::ThreeMembers]) {
            self.three_members().await?;
        }
        if self.wants(&[Row::Range]) {
            self.ranges().await?;
        }
        if self.wants(&[Row::Queue]) {
            self.queue().await?;
        }
        if self.wants(&[Row::Defrag]) {
            self.defragment().await?;
        }
        for (row, crowd) in [
            (Row::WatchedDeletion, Crowd::Deletion(self.scaled(2000))),
            (Row::Resume, Crowd::Resumption(self.scaled(5000))),
            (Row::Handovers, Crowd::Handovers(self.scaled(2000))),
        ] {
            if self.wants(&[row]) {
                self.crowd(crowd).await?;
            }
        }
        if self.wants(&[Row::Page, Row::Writes, Row::Restart, Row::Save, Row::Restore]) {
            self.large_store().await?;
        }
        Ok(())
    }

    async fn small_requests(&mut self) -> Result<()> {
        let clusters = self.start(1, 1).await?;
        if self.wants(&[Row::Put]) {
            self.rate(&clusters, "put, 1 caller", SMALL_PUT, 10_000).await?;
            let put = format!("{SMALL_PUT} {MANY_CALLERS}");
            self.rate(&clusters, "put, 100 callers", &put, 100_000).await?;
        }
        if self.wants(&[Row::Get]) {
            // Give the key a small value, whether the puts have run or not.
            send(&clusters, "put --val-size 256", 1).await?;
            let get = format!("range 00000000 {MANY_CALLERS}");
            self.rate(&clusters, "get, 100 callers", &get, 100_000).await?;
            let get = format!("{get} --consistency s");
            self.rate(&clusters, "serializable get, 100 callers", &get, 100_000).await?;
        }
        Ok(())
    }

    async fn three_members(&mut self) -> Result<()> {
        let clusters = self.start(3, 0).await?;
        self.rate(&clusters, "three members: put, 1 caller", SMALL_PUT, 5000).await?;
        let put = format!("{SMALL_PUT} {MANY_CALLERS}");
        self.rate(&clusters, "three members: put, 100 callers", &put, 50_000).await?;
        send(&clusters, "put --val-size 256", 1).await?;
        let get = format!("range 00000000 {MANY_CALLERS}");
        self.rate(&clusters, "three members: get, 100 callers", &get, 50_000).await
    }

    async fn ranges(&mut self) -> Result<()> {
        let (keys, some) = (self.scaled(100_000), self.scaled(10_000));
        let clusters = self.start(1, keys).await?;
        let work = format!("{} keys: {} at once", thousands(keys), thousands(some));
        self.latency(&clusters, &work, &format!("{ALL_KEYS} --limit {some}"), 100).await?;
        let work = format!("{} keys: all at once", thousands(keys));
        self.latency(&clusters, &work, ALL_KEYS, 20).await
    }

    async fn queue(&mut self) -> Result<()> {
        let deleted = self.scaled(100_000);
        let clusters = self.start(1, deleted + QUEUED_KEYS).await?;
        for cluster in &clusters {
            let (key, range_end) = ("00000000".into(), format!("{deleted:08}").into());
            let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
            let count = cluster[0].kv()?.delete_range(delete).await?.into_inner().deleted;
            ensure!(count as u64 == deleted, "{count} keys were deleted instead of {deleted}");
        }
        let work = format!("the first key behind {} deleted ones", thousands(deleted));
        self.latency(&clusters, &work, &format!("{ALL_KEYS} --limit 1"), 100).await
    }

    async fn defragment(&mut self) -> Result<()> {
        let keys = self.scaled(120_000);
        let clusters = self.start(1, keys).await?;
        let work = self.announce(format!("{} keys: file after `defrag`", thousands(keys)));
        let mut result = Pair::default();
        for (mib, cluster) in result.iter_mut().zip(&clusters) {
            // A compaction makes Kvorum move the keys that are still in memory to the file.
            let mut client = MaintenanceClient::new(cluster[0].channel()?);
            let revision = client.status(pb::StatusRequest {}).await?.into_inner().header.revision;
            cluster[0].kv()?.compact(pb::CompactionRequest { revision, physical: true }).await?;
            client.defragment(pb::DefragmentRequest {}).await?;
            *mib = client.status(pb::StatusRequest {}).await?.into_inner().db_size as f64 / MIB;
        }
        self.lines.push(Line { work, unit: Unit::Mib, result, ..Line::default() });
        Ok(())
    }

    /// Adds a line with the time and the CPU time of the whole work.
    async fn crowd(&mut self, crowd: Crowd) -> Result<()> {
        let clusters = self.start(1, 0).await?;
        let work = self.announce(crowd.name());
        let costs = [crowd.run(&clusters[0][0]).await?, crowd.run(&clusters[1][0]).await?];
        let result = costs.each_ref().map(|cost| cost.time.as_secs_f64() * 1e3);
        let cpu_us = Some(costs.map(|cost| cost.cpu.as_secs_f64() * 1e6));
        let (unit, peak_mib) = (Unit::Milliseconds, Some(peak_mib(&clusters)));
        self.lines.push(Line { work, unit, result, p99_ms: None, cpu_us, peak_mib });
        Ok(())
    }

    async fn large_store(&mut self) -> Result<()> {
        let keys = self.scaled(600_000);
        let mut clusters = self.start(1, keys).await?;
        let name = |work: &str| format!("{} keys: {work}", thousands(keys));
        if self.wants(&[Row::Page]) {
            let page = format!("{ALL_KEYS} --limit 500");
            self.latency(&clusters, &name("a page of 500"), &page, 50).await?;
            let count = format!("{ALL_KEYS} --count-only");
            self.latency(&clusters, &name("their number"), &count, 50).await?;
        }
        if self.wants(&[Row::Writes]) {
            let values = format!("--val-size {VALUE_BYTES} --key-space-size {keys}");
            let put = format!("put {values} {MANY_CALLERS}");
            self.rate(&clusters, &name("put, 100 callers"), &put, 100_000).await?;
            // The keys are in order, because a transaction must not put one key twice.
            let ops = keys.min(100);
            let txn = format!("txn-put {values} --sequential-keys --txn-ops {ops} --clients 8");
            self.rate(&clusters, &name("transaction of 100 puts, 8 callers"), &txn, 2000).await?;
        }
        if self.wants(&[Row::Restart]) {
            let work = self.announce(name("start after SIGKILL"));
            let mut result = Pair::default();
            for (seconds, cluster) in result.iter_mut().zip(&mut clusters) {
                cluster[0].kill();
                *seconds = cluster[0].restart().await?.as_secs_f64();
            }
            let peak_mib = Some(peak_mib(&clusters));
            self.lines.push(Line { work, unit: Unit::Seconds, result, peak_mib, ..<_>::default() });
        }
        if self.wants(&[Row::Save, Row::Restore]) {
            self.save_and_restore(clusters, keys).await?;
        }
        Ok(())
    }

    /// Each program restores its own backup. The old server's data is removed before that.
    async fn save_and_restore(&mut self, clusters: Clusters, keys: u64) -> Result<()> {
        let line = || Line { unit: Unit::Seconds, ..Line::default() };
        let (mut save, mut restore, mut sizes) = (line(), line(), Pair::default());
        for (side, (cluster, etcd)) in clusters.into_iter().zip(self.programs()).enumerate() {
            let program = ["Kvorum", "etcd"][side];
            self.announce(format!("`snapshot save`, {program}"));
            cluster[0].reset_peak_memory();
            let started = Instant::now();
            let backup = cluster[0].save().await?;
            save.result[side] = started.elapsed().as_secs_f64();
            save.peak_mib.get_or_insert_default()[side] = cluster[0].peak_memory() as f64 / MIB;
            sizes[side] = backup.bytes()? as f64 / MIB;
            drop(cluster);
            if self.wants(&[Row::Restore]) {
                self.announce(format!("restore, {program}"));
                let (mut server, started) = (Server::new(etcd.as_deref())?, Instant::now());
                let peak = server.restore(&backup).await?;
                restore.result[side] = started.elapsed().as_secs_f64();
                restore.peak_mib.get_or_insert_default()[side] = peak as f64 / MIB;
                check_count(server.channel()?, keys).await?;
            }
        }
        let sizes = sizes.map(|mib| thousands(mib.round() as u64)).join(" / ");
        if self.wants(&[Row::Save]) {
            self.lines.push(Line { work: format!("`snapshot save` of {sizes} MiB"), ..save });
        }
        if self.wants(&[Row::Restore]) {
            let work = "restore of that backup, until the first answer".to_owned();
            self.lines.push(Line { work, ..restore });
        }
        Ok(())
    }

    /// Adds a line with the rate of a workload, of `total` requests at full scale.
    async fn rate(
        &mut self,
        clusters: &Clusters,
        work: &str,
        flags: &str,
        total: u64,
    ) -> Result<()> {
        let work = self.announce(work.to_owned());
        let (mut line, _) = send(clusters, flags, self.scaled(total)).await?;
        // CPU time and memory are read from one process only.
        if clusters[0].len() > 1 {
            (line.cpu_us, line.peak_mib) = (None, None);
        }
        self.lines.push(Line { work, ..line });
        Ok(())
    }

    /// Adds a line with the median time of `total` requests, whatever the scale.
    async fn latency(
        &mut self,
        clusters: &Clusters,
        work: &str,
        flags: &str,
        total: u64,
    ) -> Result<()> {
        let work = self.announce(work.to_owned());
        let (line, result) = send(clusters, flags, total).await?;
        self.lines.push(Line {
            work,
            unit: Unit::MedianMilliseconds,
            result,
            p99_ms: None,
            ..line
        });
        Ok(())
    }

    /// Starts a cluster of each program, and puts `keys` keys.
    async fn start(&self, members: usize, keys: u64) -> Result<Clusters> {
        self.announce(format!("starting new servers with {} keys", thousands(keys)));
        let mut clusters = Clusters::default();
        for (cluster, etcd) in clusters.iter_mut().zip(self.programs()) {
            *cluster = Server::start_cluster(etcd.as_deref(), members).await?;
        }
        for cluster in &clusters {
            fill(&cluster[0], keys, VALUE_BYTES, 0).await?;
        }
        Ok(clusters)
    }

    fn programs(&self) -> [Option<PathBuf>; 2] {
        [None, Some(self.args.etcd.clone())]
    }

    fn wants(&self, rows: &[Row]) -> bool {
        self.args.rows.is_empty() || rows.iter().any(|row| self.args.rows.contains(row))
    }

    fn scaled(&self, count: u64) -> u64 {
        ((count as f64 * self.args.scale).round() as u64).max(1)
    }

    /// Shows which work begins, and returns its name.
    fn announce(&self, work: String) -> String {
        eprintln!("{:4} s  {work}", self.started.elapsed().as_secs());
        work
    }
}

/// Runs `kvorum bench FLAGS` against both clusters. Returns a line with their rates, and their
/// median times in milliseconds.
async fn send(clusters: &Clusters, flags: &str, total: u64) -> Result<(Line, Pair)> {
    let [kvorum, etcd] = clusters.each_ref().map(|cluster| {
        cluster[0].reset_peak_memory();
        cluster.iter().map(|server| &*server.url).collect::<Vec<_>>().join(",")
    });
    let flags = format!("bench {flags} --total {total} --endpoints {kvorum} --against {etcd}");
    let command = BenchArgs::augment_args(Command::new("bench"));
    let args = BenchArgs::from_arg_matches(&command.try_get_matches_from(flags.split(' '))?)?;
    let outcomes = measure(&args).await?;
    for (outcome, program) in outcomes.iter().zip(["Kvorum", "etcd"]) {
        if let Some((error, count)) = outcome.errors.first_key_value() {
            bail!("{count} requests to {program} failed: {error}");
        }
    }
    let outcomes = outcomes.first_chunk::<2>().context("a cluster has no results")?.each_ref();
    let line = Line {
        result: outcomes.map(Outcome::rate),
        p99_ms: Some(outcomes.map(|outcome| outcome.quantile_ms(0.99))),
        cpu_us: outcomes[0].cpu_us().zip(outcomes[1].cpu_us()).map(Pair::from),
        peak_mib: Some(peak_mib(clusters)),
        ..Line::default()
    };
    Ok((line, outcomes.map(|outcome| outcome.quantile_ms(0.5))))
}

fn peak_mib(clusters: &Clusters) -> Pair {
    clusters.each_ref().map(|cluster| cluster[0].peak_memory() as f64 / MIB)
}
