//! Recovery time, memory and disk growth, measured on servers that the benchmark starts itself.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use etcd_grpc::etcdserverpb as pb;
use pb::kv_client::KvClient;
use tonic::transport::Channel;

use crate::commands::bench::ProgressBar;
use crate::commands::bench::process::Memory;
use crate::commands::bench::server::Server;

const MIB: f64 = 1024.0 * 1024.0;
/// etcd's default limit on the operations in a transaction.
const PUTS_PER_TXN: u64 = 128;
/// Transactions in flight at once.
const CALLERS: u64 = 8;
/// The number of timed restarts for each number of keys.
const RESTARTS: usize = 5;
pub(super) const VALUE_BYTES: usize = 1000;
/// Random reads after a restart.
const READS: u64 = 20_000;
const GROWTH_KEYS: u64 = 20_000;

#[derive(Clone, Debug, Args)]
pub(crate) struct RecoveryArgs {
    /// Numbers of keys to measure with, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "10000,100000,1000000")]
    keys: Vec<u64>,
    /// An etcd program to compare with
    #[arg(long, value_name = "FILE")]
    etcd: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct MemoryArgs {
    /// MiB of keys and values to put
    #[arg(long, default_value_t = 2048)]
    mib: u64,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct GrowthArgs {
    /// How many times to put all keys
    #[arg(long, default_value_t = 20)]
    rounds: u64,
}

/// Measures how long a killed server takes to answer again.
pub(super) async fn recovery(args: &RecoveryArgs) -> Result<()> {
    println!("| | keys | log MiB | database MiB | best ms | median ms | worst ms |");
    println!("| --- | ---: | ---: | ---: | ---: | ---: | ---: |");
    let etcd = args.etcd.as_deref().map(Some);
    for keys in &args.keys {
        for etcd_path in [None].into_iter().chain(etcd) {
            let mut server = Server::start(etcd_path, &[]).await?;
            fill(&server, *keys, 256, 0).await?;
            let mut times = Vec::new();
            for _ in 0..RESTARTS {
                server.kill();
                times.push(server.restart().await?);
            }
            times.sort_unstable();
            let ms = [0, RESTARTS / 2, RESTARTS - 1].map(|index| times[index].as_millis());
            let [best, median, worst] = ms;
            let log = mib(server.disk_usage(&["log", "wal"])?);
            let store = mib(server.disk_usage(&["store", "snap"])?);
            let name = etcd_path.map_or("Kvorum", |_| "etcd");
            println!("| {name} | {keys} | {log} | {store} | {best} | {median} | {worst} |");
        }
    }
    Ok(())
}

/// Measures the memory of a server whose data is many times larger than its cache.
pub(super) async fn memory(args: &MemoryArgs) -> Result<()> {
    let keys = args.mib * 1024 * 1024 / (VALUE_BYTES as u64 + 8);
    let mut server = Server::start(None, &[]).await?;
    let elapsed = fill(&server, keys, VALUE_BYTES, 0).await?;
    println!("{keys} keys, {} MiB of keys and values, put in {elapsed:.1?}", args.mib);
    println!("| | current MiB | peak MiB |\n| --- | ---: | ---: |");
    let show = |when: &str, memory: Memory| {
        println!("| {when} | {} | {} |", mib(memory.current), mib(memory.peak));
    };
    show("after the puts", server.memory()?);
    server.kill();
    let elapsed = server.restart().await?;
    show("after a start", server.memory()?);
    let started = Instant::now();
    check_values(&server, keys, READS).await?;
    show("after the reads", server.memory()?);
    let disk = mib(server.disk_usage(&[""])?);
    println!(
        "\nstarted again in {elapsed:.0?}; {READS} reads by one caller in {:.1?}",
        started.elapsed()
    );
    println!("{disk} MiB on disk");
    Ok(())
}

/// Measures how a server's files grow while the same keys are put again and again.
pub(super) async fn growth(args: &GrowthArgs) -> Result<()> {
    let server = Server::start(None, &[]).await?;
    let round_bytes = GROWTH_KEYS * (VALUE_BYTES as u64 + 8);
    println!("{GROWTH_KEYS} keys, {} MiB, put again in each round", mib(round_bytes));
    println!("| round | written MiB | log MiB | database MiB |\n| --- | ---: | ---: | ---: |");
    for round in 1..=args.rounds {
        fill(&server, GROWTH_KEYS, VALUE_BYTES, round).await?;
        let is_compacted = round % 5 == 0;
        if is_compacted {
            let read = pb::RangeRequest { key: key(0).into(), ..<_>::default() };
            let header = server.kv()?.range(read).await?.into_inner().header;
            let request = pb::CompactionRequest { revision: header.revision, physical: true };
            server.kv()?.compact(request).await?;
            // Wait for the background rewrite that frees the space.
            tokio::time::sleep(Duration::from_secs(3)).await;
        }
        let (log, store) = (mib(server.disk_usage(&["log"])?), mib(server.disk_usage(&["store"])?));
        let note = if is_compacted { ", compacted" } else { "" };
        println!("| {round}{note} | {} | {log} | {store} |", mib(round_bytes * round));
    }
    Ok(())
}

/// Reads `reads` of the keys that [`fill`] has put in round 0, and checks their values.
pub(super) async fn check_values(server: &Server, keys: u64, reads: u64) -> Result<()> {
    let mut kv = server.kv()?;
    for n in 0..reads {
        // Use a large stride, so that the reads are spread over the whole store.
        let n = (n * 7_919_u64.wrapping_mul(104_729)) % keys;
        let read = pb::RangeRequest { key: key(n).into(), serializable: true, ..<_>::default() };
        let found = kv.range(read).await?.into_inner().kvs;
        let is_intact = found.len() == 1 && found[0].value == value(n, 0, VALUE_BYTES);
        ensure!(is_intact, "key {n} has the wrong value");
    }
    Ok(())
}

/// Fails unless a server has this number of keys in its own store.
pub(super) async fn check_count(channel: Channel, keys: u64) -> Result<()> {
    let (key, range_end) = ("\0".into(), "\0".into());
    let all = pb::RangeRequest { key, range_end, ..<_>::default() };
    let read = pb::RangeRequest { count_only: true, serializable: true, ..all };
    let count = KvClient::new(channel).range(read).await?.into_inner().count;
    ensure!(u64::try_from(count) == Ok(keys), "the server has {count} keys instead of {keys}");
    Ok(())
}

pub(super) fn mib(bytes: u64) -> String {
    format!("{:.0}", bytes as f64 / MIB)
}

fn key(n: u64) -> Vec<u8> {
    format!("{n:08}").into_bytes()
}

fn value(n: u64, round: u64, bytes: usize) -> Vec<u8> {
    // Pseudorandom bytes, which a file system cannot compress.
    let mut state = n.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ round;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 56) as u8
    };
    (0..bytes).map(|_| next()).collect()
}

/// Puts keys 0 to `keys` - 1. Returns how long that took.
pub(super) async fn fill(server: &Server, keys: u64, bytes: usize, round: u64) -> Result<Duration> {
    let started = Instant::now();
    let (mut callers, done) = (Vec::new(), Arc::new(AtomicU64::new(0)));
    let _progress = ProgressBar::show("keys".into(), done.clone(), keys);
    for caller in 0..CALLERS {
        let (mut kv, done) = (server.kv()?, done.clone());
        callers.push(tokio::spawn(async move {
            let mut from = caller * PUTS_PER_TXN;
            while from < keys {
                let put = |n: u64| {
                    let (key, value) = (key(n).into(), value(n, round, bytes).into());
                    pb::RequestOp::Put(pb::PutRequest { key, value, ..<_>::default() })
                };
                let success = (from..(from + PUTS_PER_TXN).min(keys)).map(put).collect();
                kv.txn(pb::TxnRequest { success, ..<_>::default() }).await?;
                done.fetch_add(PUTS_PER_TXN, Ordering::Relaxed);
                from += CALLERS * PUTS_PER_TXN;
            }
            Ok::<_, tonic::Status>(())
        }));
    }
    for caller in callers {
        caller.await??;
    }
    Ok(started.elapsed())
}
