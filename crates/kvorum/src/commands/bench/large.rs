//! `kvorum bench large`: the time and the peak memory of the work that moves a whole store. Each
//! step removes the data that later steps do not need, and checks the keys of its result.

use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum, value_parser};
use etcd_grpc::etcdserverpb as pb;
use pb::cluster_client::ClusterClient;

use crate::commands::bench::resources::{VALUE_BYTES, check_count, check_values, fill, mib};
use crate::commands::bench::server::Server;
use crate::commands::bench::table::thousands;

/// The keys in a MiB of etcd's file: a page of 4 KiB holds three.
const KEYS_PER_MIB: u64 = 3 * 256;
/// The values that are checked after each step.
const CHECKED_VALUES: u64 = 1000;

#[derive(Clone, Debug, Args)]
pub(crate) struct LargeArgs {
    /// The size of the database in MiB, as etcd's backup
    #[arg(long, default_value_t = 8192, value_parser = value_parser!(u64).range(1..=16384))]
    mib: u64,
    /// The steps after the fill, separated by commas [default: all]
    #[arg(long, value_delimiter = ',')]
    steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Step {
    /// Kill the server, and start it again
    Restart,
    /// Save a backup, and restore it
    Restore,
    /// Start a replica
    Follow,
    /// Add a member, promote it, and remove the old one
    Replace,
}

pub(super) async fn run(args: &LargeArgs) -> Result<()> {
    let wants = |step| args.steps.is_empty() || args.steps.contains(&step);
    let keys = args.mib * KEYS_PER_MIB;
    println!("| {} keys | s | peak MiB | peak MiB of the source | disk MiB |", thousands(keys));
    println!("| --- | ---: | ---: | ---: | ---: |");

    let mut server = Server::start(None, &[]).await?;
    let started = Instant::now();
    fill(&server, keys, VALUE_BYTES, 0).await?;
    report("fill", started, &server, None, keys).await?;

    if wants(Step::Restart) {
        server.kill();
        let started = Instant::now();
        server.restart().await?;
        report("start after SIGKILL", started, &server, None, keys).await?;
    }
    if wants(Step::Restore) {
        server = save_and_restore(server, keys).await?;
    }
    if wants(Step::Follow) {
        follow(&server, keys).await?;
    }
    if wants(Step::Replace) {
        replace(server, keys).await?;
    }
    Ok(())
}

/// Returns the restored server. The data of the old one is removed before the restore.
async fn save_and_restore(old: Server, keys: u64) -> Result<Server> {
    old.reset_peak_memory();
    let started = Instant::now();
    let backup = old.save().await?;
    print_row("`snapshot save`", started, old.peak_memory(), None, backup.bytes()?);
    drop(old);

    let (mut server, started) = (Server::new(None)?, Instant::now());
    let peak = server.restore(&backup).await?;
    print_row("restore, until the first answer", started, peak, None, server.disk_usage(&[""])?);
    check(&server, keys).await?;
    Ok(server)
}

async fn follow(source: &Server, keys: u64) -> Result<()> {
    source.reset_peak_memory();
    let (mut replica, started) = (Server::new(None)?, Instant::now());
    replica.flags.push(format!("--follow={}", source.url));
    replica.spawn()?;
    replica.retry(|channel| check_count(channel, keys)).await?;
    report("follow, until the replica has all keys", started, &replica, Some(source), keys).await
}

async fn replace(mut old: Server, keys: u64) -> Result<()> {
    old.reset_peak_memory();
    let (mut new, started) = (Server::new(None)?, Instant::now());
    let peer_urls = vec![new.peer_url.clone()];
    let add = pb::MemberAddRequest { peer_urls, is_learner: true, ..<_>::default() };
    let added = ClusterClient::new(old.channel()?).member_add(add).await?.into_inner();
    let old_id = added.header.member_id;
    let id = added.members.iter().map(|member| member.id).find(|id| *id != old_id);
    let id = id.context("the new member is not listed")?;
    new.initial_cluster = format!("{},{}", old.initial_cluster, new.initial_cluster);
    new.flags.push("--initial-cluster-state=existing".into());
    new.spawn()?;
    new.retry(|channel| check_count(channel, keys)).await?;
    old.retry(|channel| async move {
        Ok(ClusterClient::new(channel).member_promote(pb::MemberPromoteRequest { id }).await?)
    })
    .await?;
    // The old member ends when it is removed, so its memory is read before that.
    let source_peak = old.peak_memory();
    new.retry(|channel| async move {
        let mut cluster = ClusterClient::new(channel);
        // The answer may be lost with the old leader, so the list decides.
        let removed = cluster.member_remove(pb::MemberRemoveRequest { id: old_id }).await;
        let list = cluster.member_list(pb::MemberListRequest { linearizable: true }).await?;
        ensure!(list.get_ref().members.len() == 1, "the old member is left: {removed:?}");
        Ok(())
    })
    .await?;
    let (peak, disk) = (new.peak_memory(), new.disk_usage(&[""])?);
    print_row("replace the member", started, peak, Some(source_peak), disk);
    drop(old);
    check(&new, keys).await
}

/// Prints the row of a step that has just ended on `server`, and checks the server's keys.
async fn report(
    step: &str,
    started: Instant,
    server: &Server,
    source: Option<&Server>,
    keys: u64,
) -> Result<()> {
    let source_peak = source.map(Server::peak_memory);
    print_row(step, started, server.peak_memory(), source_peak, server.disk_usage(&[""])?);
    check(server, keys).await
}

fn print_row(step: &str, started: Instant, peak: u64, source_peak: Option<u64>, disk: u64) {
    let (seconds, source_peak) = (started.elapsed().as_secs_f64(), source_peak.map(mib));
    let (peak, source_peak, disk) = (mib(peak), source_peak.unwrap_or_default(), mib(disk));
    println!("| {step} | {seconds:.1} | {peak} | {source_peak} | {disk} |");
}

async fn check(server: &Server, keys: u64) -> Result<()> {
    check_count(server.channel()?, keys).await?;
    check_values(server, keys, CHECKED_VALUES.min(keys)).await
}
