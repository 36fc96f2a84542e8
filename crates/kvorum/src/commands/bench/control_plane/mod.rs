//! The table of `kvorum bench compare` for Kubernetes: what the writers and watches of a control
//! plane notice of the maintenance of its database. The two programs take these steps in turn:
//!
//! ```text
//!  fill ─► SIGKILL, start ─► writes alone ─► backup ─► compaction ─► defragmentation
//!                            └───────────── with writers and watches ──────────────┘
//! ```

mod api_server;
mod direct;
mod https;
mod load;
mod objects;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use api::Bytes;
use async_trait::async_trait;
use clap::Args;
use etcd_grpc::etcdserverpb as pb;
use pb::maintenance_client::MaintenanceClient;
use tokio::time::{sleep, timeout};

use self::api_server::ApiServer;
use self::direct::Direct;
use self::load::{Events, Impact, Progress, Writer};
use self::objects::{Object, Templates, with_prefix};
use crate::commands::bench::process;
use crate::commands::bench::report::quantile_ms;
use crate::commands::bench::server::{Server, WAIT_TIMEOUT};
use crate::commands::bench::table::{Line, Unit, short_table, thousands};

const MIB: f64 = 1024.0 * 1024.0;
/// The versions of each object in the history.
const VERSIONS: u64 = 8;
/// The rounds of each program without maintenance.
const ROUNDS: u64 = 4;
/// The pause after a round, so that its last flush does not slow the other program.
const ROUND_PAUSE: Duration = Duration::from_millis(250);
/// The keys in a page of the check.
const PAGE_KEYS: i64 = 10_000;
/// A server is at rest once it has not defragmented for this long.
const REST: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone, Debug, Args)]
pub(super) struct ControlPlaneArgs {
    /// For the rows `kubernetes`: copy the objects of this backup instead of a built-in Pod
    #[arg(long, value_name = "BACKUP")]
    objects: Option<PathBuf>,
    /// For the rows `kubernetes`: go through this kube-apiserver, with 2 GiB of history
    #[arg(long, value_name = "FILE", conflicts_with = "objects")]
    api_server: Option<PathBuf>,
}

impl ControlPlaneArgs {
    pub(super) fn is_given(&self) -> bool {
        self.objects.is_some() || self.api_server.is_some()
    }
}

/// A way to write and watch objects.
#[async_trait]
trait Access: Send + Sync {
    /// Writes the history.
    async fn fill(&mut self) -> Result<Filled>;

    /// Prepares for writers and watches, after the database has started again.
    async fn reconnect(&mut self, server: &Server) -> Result<()>;

    /// The prefixes that hold all objects of the fill, and no others.
    fn prefixes(&self) -> Vec<Bytes>;

    /// The number of writes to measure without maintenance.
    fn steady_writes(&self) -> u64;

    fn writer(&self) -> Box<dyn Writer>;

    /// Watches all later changes of the updated objects.
    async fn watch(&self) -> Result<Events>;
}

struct Filled {
    /// The objects that the writers go on to update.
    updated: Vec<Object>,
    resting: Vec<Object>,
    /// The bytes of all versions of all values.
    history_bytes: u64,
}

/// The figures of one program, in the order of the table: the work, its unit, and the result.
type Figures = Vec<(String, Unit, f64)>;

/// Measures Kvorum and etcd. Returns the table in Markdown.
pub(super) async fn compare(
    args: &ControlPlaneArgs,
    etcd: &Path,
    scale: f64,
    announce: &dyn Fn(String),
) -> Result<String> {
    let templates = args.objects.as_deref().map_or_else(Templates::built_in, Templates::of_backup);
    let templates = Arc::new(templates?);
    // etcd is filled last, so a wrong path would otherwise be noticed only after minutes.
    drop(Server::start(Some(etcd), &[]).await.context("--etcd")?);
    let prepare = async |program: &'static str, etcd| {
        announce(format!("Kubernetes on {program}: fill"));
        let server = Server::start(etcd, &[]).await?;
        let mut access: Box<dyn Access> = match &args.api_server {
            Some(path) => Box::new(ApiServer::start(path, scale, &server).await?),
            None => Box::new(Direct::new(templates.clone(), scale, &server)?),
        };
        let filled = access.fill().await.context("cannot fill the database")?;
        let objects = thousands((filled.updated.len() + filled.resting.len()) as u64);
        let history = thousands((filled.history_bytes as f64 / MIB).round() as u64);
        let title = format!("{objects} objects, {history} MiB of history");
        let (figures, start) = <_>::default();
        let mut run =
            Run { program, access, server, filled, announce, figures, start, failures: 0 };
        run.restart().await?;
        anyhow::Ok((title, run))
    };
    let (title, mut ours) = prepare("Kvorum", None).await.context("Kubernetes on Kvorum")?;
    let (_, mut theirs) = prepare("etcd", Some(etcd)).await.context("Kubernetes on etcd")?;
    write_in_rounds([&mut ours, &mut theirs]).await?;
    let ours = ours.maintain().await.context("Kubernetes on Kvorum")?;
    let theirs = theirs.maintain().await.context("Kubernetes on etcd")?;
    let lines = ours.into_iter().zip(theirs).map(|((work, unit, ours), (_, _, theirs))| Line {
        work,
        unit,
        result: [ours, theirs],
        ..Line::default()
    });
    Ok(short_table(&title, lines))
}

/// Measures the writes without maintenance. The programs alternate, so that a change of the
/// machine's speed affects both. The CPU time includes what a server does between its rounds.
async fn write_in_rounds(runs: [&mut Run<'_>; 2]) -> Result<()> {
    let name = "no maintenance";
    let mut sides = runs.map(|run| (run.server.cpu(), Impact::default(), run));
    for _ in 0..ROUNDS {
        for (_, impact, run) in &mut sides {
            let writes = run.access.steady_writes().div_ceil(ROUNDS);
            let steady = async |_: &Server, progress: &Progress| {
                progress.wait_for(writes).await;
                Ok(())
            };
            let round = run.measure(name, steady).await;
            impact.add(round.with_context(|| format!("Kubernetes on {}", run.program))?.0);
            sleep(ROUND_PAUSE).await;
        }
    }
    for (before, impact, run) in sides {
        let cpu = run.server.cpu().saturating_sub(before).as_secs_f64() / impact.writes as f64;
        run.add_impact(name, impact);
        run.add(&format!("{name}: CPU for a write"), Unit::Microseconds, cpu * 1e6);
    }
    Ok(())
}

/// The steps of one program.
struct Run<'a> {
    program: &'static str,
    access: Box<dyn Access>,
    server: Server,
    filled: Filled,
    announce: &'a dyn Fn(String),
    figures: Figures,
    /// The time of the start after SIGKILL.
    start: Duration,
    failures: u64,
}

impl Run<'_> {
    fn announce(&self, step: &str) {
        (self.announce)(format!("Kubernetes on {}: {step}", self.program));
    }

    async fn restart(&mut self) -> Result<()> {
        self.announce("start after SIGKILL");
        self.server.kill();
        self.start = self.server.restart().await?;
        self.check_objects().await.context("after SIGKILL")?;
        self.access.reconnect(&self.server).await
    }

    async fn maintain(mut self) -> Result<Figures> {
        // Up to here both programs have had the same writes. Later, the faster one gets more.
        let (revision, full_bytes) = (revision(&self.server).await?, self.server.allocated()?);

        let (seconds, backup) = self.under_load("backup", async |it, _| it.save().await).await?;
        self.add("backup: time", Unit::Seconds, seconds);
        self.add("backup: size", Unit::Mib, backup.bytes()? as f64 / MIB);
        drop(backup);

        let compaction = async |server: &Server, _: &Progress| compact(server, revision).await;
        let (seconds, ()) = self.under_load("compaction", compaction).await?;
        self.add("compaction: time", Unit::Seconds, seconds);

        self.drop_history().await?;
        let (seconds, ()) = self.under_load("defrag", async |it, _| defragment(it).await).await?;
        self.add("defrag: time", Unit::Seconds, seconds);
        let peak = self.server.peak_memory();

        self.drop_history().await?;
        defragment(&self.server).await?;
        self.check_objects().await.context("after the maintenance")?;
        self.add("peak memory", Unit::Mib, peak as f64 / MIB);
        self.add("on disk, with the history", Unit::Mib, full_bytes as f64 / MIB);
        self.add("on disk, without it", Unit::Mib, self.server.allocated()? as f64 / MIB);
        self.add("start after SIGKILL", Unit::Seconds, self.start.as_secs_f64());
        self.add("failed requests", Unit::Count, self.failures as f64);
        Ok(self.figures)
    }

    /// Adds the figures of the writers and watches during `work`. Returns its seconds and result.
    async fn under_load<T>(
        &mut self,
        name: &str,
        work: impl AsyncFnOnce(&Server, &Progress) -> Result<T>,
    ) -> Result<(f64, T)> {
        let (impact, result) = self.measure(name, work).await?;
        let seconds = impact.seconds;
        self.add_impact(name, impact);
        Ok((seconds, result))
    }

    /// Runs the writers and watches during `work`.
    async fn measure<T>(
        &mut self,
        name: &str,
        work: impl AsyncFnOnce(&Server, &Progress) -> Result<T>,
    ) -> Result<(Impact, T)> {
        self.announce(name);
        let (access, server) = (&self.access, &self.server);
        let work = async |progress: &Progress| {
            let result = timeout(WAIT_TIMEOUT, work(server, progress)).await;
            result.with_context(|| format!("it has not ended after {WAIT_TIMEOUT:?}"))?
        };
        let events = access.watch().await?;
        let measured = load::during(&mut self.filled.updated, || access.writer(), events, work);
        measured.await.with_context(|| format!("the step `{name}`"))
    }

    fn add_impact(&mut self, name: &str, impact: Impact) {
        let Impact { seconds, answered, mut latencies, mut delays, failures, .. } = impact;
        latencies.sort_unstable();
        delays.sort_unstable();
        self.add(&format!("{name}: writes"), Unit::PerSecond, f64::from(answered) / seconds);
        for (figure, times, quantile) in [
            ("time of writes, p99.9", &latencies, 0.999),
            ("slowest write", &latencies, 1.0),
            ("delay of watches, p99", &delays, 0.99),
        ] {
            let ms = quantile_ms(times, quantile);
            self.add(&format!("{name}: {figure}"), Unit::Milliseconds, ms);
        }
        self.failures += failures;
    }

    fn add(&mut self, work: &str, unit: Unit, result: f64) {
        self.figures.push((work.to_owned(), unit, result));
    }

    /// Compacts all history, so that both programs have the same data again. Kvorum may then
    /// defragment by itself, which must end before the next step.
    async fn drop_history(&self) -> Result<()> {
        self.announce("compaction without writers");
        compact(&self.server, revision(&self.server).await?).await?;
        let (started, mut busy_at) = (Instant::now(), Instant::now());
        while busy_at.elapsed() < REST {
            sleep(POLL_INTERVAL).await;
            // etcd never defragments by itself, and version 3.4 may lack the metric.
            if self.server.is_etcd() {
                continue;
            }
            let name = "etcd_disk_defrag_inflight";
            let running = process::metric(self.server.url.trim_start_matches("http://"), name);
            if running.await.with_context(|| format!("cannot read the metric {name}"))? > 0.0 {
                busy_at = Instant::now();
            }
            ensure!(started.elapsed() < WAIT_TIMEOUT, "a defragmentation does not end");
        }
        Ok(())
    }

    /// Fails unless the database has exactly the objects, each at its last acknowledged revision.
    async fn check_objects(&self) -> Result<()> {
        let (mut kv, mut found) = (self.server.kv()?, BTreeMap::new());
        for prefix in self.access.prefixes() {
            let all = with_prefix(&prefix);
            let mut next = Some(pb::RangeRequest { keys_only: true, limit: PAGE_KEYS, ..all });
            while let Some(page) = next {
                let answer = kv.range(page.clone()).await?.into_inner();
                next = api::paging::next_page(page, &answer);
                found.extend(answer.kvs.into_iter().map(|pair| (pair.key, pair.mod_revision)));
            }
        }
        let Filled { updated, resting, .. } = &self.filled;
        let (count, expected) = (found.len(), updated.len() + resting.len());
        ensure!(count == expected, "the database has {count} objects instead of {expected}");
        for Object { key, revision, .. } in updated.iter().chain(resting) {
            let (stored, key) = (found.get(key).copied().unwrap_or_default(), key.escape_ascii());
            ensure!(stored == *revision, "{key} has revision {stored} instead of {revision}");
        }
        Ok(())
    }
}

async fn revision(server: &Server) -> Result<i64> {
    let status = MaintenanceClient::new(server.channel()?).status(pb::StatusRequest {}).await?;
    Ok(status.into_inner().header.revision)
}

/// Both programs answer a physical compaction once its rows are deleted. The call has no deadline,
/// unlike that of a command line, so its answer marks the end of the work.
async fn compact(server: &Server, revision: i64) -> Result<()> {
    server.kv()?.compact(pb::CompactionRequest { revision, physical: true }).await?;
    Ok(())
}

async fn defragment(server: &Server) -> Result<()> {
    MaintenanceClient::new(server.channel()?).defragment(pb::DefragmentRequest {}).await?;
    Ok(())
}
