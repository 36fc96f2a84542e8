//! Kills three members at random times under load. Their disks lose unsynced data. All answers to
//! clients are then compared with the remaining data.
//!
//! ```text
//!  clients ─requests, answers─► record ─┐
//!  watch ───every revision──────────────┴─► checker: does one order explain all answers?
//!  kills ─► a, b, c ◄─ this program, as `kvorum server` on files that lose unsynced data
//! ```
//!
//! The members run this test binary instead of `kvorum`, so that the product needs no code for
//! lossy disks. Two tests make the disks ignore syncs, to prove that the checks detect lost writes.

mod callers;
#[path = "../common/mod.rs"]
mod common;
mod history;
mod lossy;

use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime};

use api::kv::RangeRequest;
use callers::{Callers, Random};
use common::server::{Server, members, start_all};
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use history::CheckedHistory;
use lossy::LossyDirectory;
use tokio::time::sleep;

/// If this environment variable is set, the binary runs as a member. Its value is the number of
/// syncs that the disk performs before it starts to ignore them.
const SYNCS_VAR: &str = "KVORUM_TEST_SYNCS";
/// The environment variable that sets how often members are killed, and its default.
const ROUNDS: (&str, u64) = ("KVORUM_TEST_ROUNDS", 20);
const SEED_VAR: &str = "KVORUM_TEST_SEED";
const CALLERS: u64 = 12;
/// The longest allowed wait for the next write after killed members have been restarted.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How a member refuses to restart if nothing of its log was synced.
const LOST_LOG: &str = "the files log-* are missing or empty";
/// How the checks report that acknowledged writes are gone.
const LOST_WRITES: [&str; 3] = ["was acknowledged, and", "strict_serializability", "a watch saw"];

type Test = (&'static str, fn());

const TESTS: [Test; 4] = [
    ("the_disk_loses_what_was_not_synced", lossy::check),
    ("killed_at_random_under_load_members_lose_nothing", killed_at_random),
    ("ignored_syncs_are_detected", || assert_loss_detected(0, &[LOST_LOG])),
    ("syncs_ignored_after_a_while_are_detected", || assert_loss_detected(30, &LOST_WRITES)),
];

fn main() -> ExitCode {
    if let Ok(syncs) = std::env::var(SYNCS_VAR) {
        let syncs = syncs.parse().expect("a number of syncs");
        return kvorum::run(|path| LossyDirectory::open(path, syncs));
    }
    // Like the standard test harness, accept name filters, `--list` and `--ignored`.
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (flags, names): (Vec<_>, Vec<_>) = args.into_iter().partition(|w| w.starts_with("--"));
    let chosen = |test: &&Test| names.is_empty() || names.iter().any(|part| test.0.contains(part));
    let mut chosen: Vec<&Test> = TESTS.iter().filter(chosen).collect();
    if flags.iter().any(|flag| flag == "--ignored") {
        chosen.clear();
    }
    if flags.iter().any(|flag| flag == "--list") {
        chosen.iter().for_each(|(name, _)| println!("{name}: test"));
        return ExitCode::SUCCESS;
    }
    println!("\nrunning {} tests", chosen.len());
    let mut failed = 0;
    for (name, test) in &chosen {
        let passed = std::panic::catch_unwind(test).is_ok();
        println!("test {name} ... {}", if passed { "ok" } else { "FAILED" });
        failed += usize::from(!passed);
    }
    let (result, passed) = (if failed == 0 { "ok" } else { "FAILED" }, chosen.len() - failed);
    println!("\ntest result: {result}. {passed} passed; {failed} failed; 0 ignored");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn killed_at_random() {
    let rounds = env_number(ROUNDS.0).unwrap_or(ROUNDS.1);
    let seed = env_number(SEED_VAR).unwrap_or_else(|| {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        now.expect("the clock is after 1970").as_nanos() as u64
    });
    println!("{rounds} rounds, {SEED_VAR}={seed}");
    let started = Instant::now();
    let history =
        block_on(run_cluster(rounds, u64::MAX, seed)).unwrap_or_else(|failure| panic!("{failure}"));
    let (answered, revision) = (history.answered, history.revision());
    println!("{answered} answers up to revision {revision} in {:?}", started.elapsed());
    assert!(answered > 20 * rounds, "too few requests were answered");
}

/// Checks that a run fails with one of the `symptoms` if only the first `syncs` syncs work.
fn assert_loss_detected(syncs: u64, symptoms: &[&str]) {
    let failure = block_on(run_cluster(1, syncs, 7)).err().expect("the checks must fail");
    println!("detected: {failure}");
    assert!(symptoms.iter().any(|text| failure.contains(text)), "unexpected failure: {failure}");
}

fn env_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.expect("a runtime").block_on(work)
}

/// Runs a cluster and kills its members `rounds` times. An error is a violated guarantee.
async fn run_cluster(rounds: u64, syncs: u64, seed: u64) -> Result<CheckedHistory, String> {
    let servers = members(&["a", "b", "c"]).into_iter();
    // A low snapshot count makes members flush, truncate their logs, and catch up by snapshot.
    let flags = ["--snapshot-count", "100"];
    let mut servers: Vec<Server> = servers
        .map(|server| callers::lossy(server.with_short_timeouts().with(&flags), syncs))
        .collect();
    if syncs != u64::MAX {
        // raft may panic at a log that has lost what it had acknowledged.
        servers.iter_mut().for_each(Server::allow_panics);
    }
    start_all(&mut servers).await;
    let mut callers = Callers::start(&servers, CALLERS, seed);
    let mut random = Random(seed);
    for round in 0..rounds {
        // A run of one round tests that a loss is detected, so let many writes happen first.
        let min_writes = if rounds == 1 { 500 } else { 1 };
        callers.wait_for_writes(min_writes + random.below(150)).await?;
        // Usually kill one member, sometimes two or all. A run of one round always kills all.
        let (chosen, spared) = (random.below(3), random.below(3));
        let victims: Vec<usize> = match random.below(6) {
            0 | 1 if rounds > 1 => (0..3).filter(|index| *index as u64 != spared).collect(),
            2..5 if rounds > 1 => vec![chosen as usize],
            _ => vec![0, 1, 2],
        };
        victims.iter().for_each(|&index| servers[index].kill());
        sleep(Duration::from_millis(random.below(400))).await;
        victims.iter().for_each(|&index| servers[index].start());
        let pause =
            callers.wait_for_writes(1).await.map_err(|error| with_logs(&error, &servers))?;
        if pause > PAUSE_MAX {
            return Err(format!("round {round}: no write for {pause:?}"));
        }
        if random.below(3) == 0 {
            compact(&servers[chosen as usize], callers.watched_revision() - 20).await;
        }
    }
    callers.stop_clients().await;
    let settled = settle(&servers).await.map_err(|error| with_logs(&error, &servers));
    let (record, watched_events) = callers.stop(*settled.as_ref().unwrap_or(&0)).await?;
    let history = record.check(watched_events)?;
    settled?;
    for server in &servers {
        check_contents(server, &history).await?;
    }
    for revision in [history.revision(), history.revision() - 10] {
        let mut hashes = Vec::new();
        for server in &servers {
            hashes.push(hash(server, revision).await?);
        }
        if hashes.iter().any(|hash| *hash != hashes[0]) {
            return Err(format!("hashes at revision {revision} differ: {hashes:?}"));
        }
    }
    Ok(history)
}

fn with_logs(error: &str, servers: &[Server]) -> String {
    let printed = servers.iter().map(|server| {
        let printed = server.printed();
        let lines: Vec<&str> = printed.lines().rev().take(8).collect();
        format!("\n{}: {}", server.name, lines.into_iter().rev().collect::<Vec<_>>().join("\n   "))
    });
    format!("{error}{}", printed.collect::<String>())
}

/// Compacts up to `revision`, which the watch must have passed. Ignores errors, because the member
/// may be down.
async fn compact(server: &Server, revision: i64) {
    if revision > 1 {
        let request = pb::CompactionRequest { revision, ..pb::CompactionRequest::default() };
        let _ = server.kv().compact(request).await;
    }
}

/// Waits until all members have the same revision, and returns it.
async fn settle(servers: &[Server]) -> Result<i64, String> {
    let started = Instant::now();
    loop {
        let mut revisions = Vec::new();
        for server in servers {
            // Use a linearizable read, so that the member first applies all committed writes.
            let read = RangeRequest { key: "k".into(), ..RangeRequest::default() };
            let answer = server.kv().range(read).await.ok();
            revisions.extend(answer.map(|answer| answer.into_inner().header.revision));
        }
        if revisions.len() == servers.len() && revisions.iter().all(|r| *r == revisions[0]) {
            return Ok(revisions[0]);
        }
        if started.elapsed() > common::WAIT {
            return Err(format!("the members' revisions do not converge: {revisions:?}"));
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Checks that a member's keys match the model at the last revision.
async fn check_contents(server: &Server, history: &CheckedHistory) -> Result<(), String> {
    let all = RangeRequest { key: vec![0].into(), range_end: vec![0].into(), ..Default::default() };
    let request = RangeRequest { serializable: true, ..all.clone() };
    let mut kv = server.kv().max_decoding_message_size(usize::MAX);
    let answer = kv.range(request).await.map_err(|error| error.to_string())?.into_inner();
    let revision = answer.header.revision;
    if revision < history.revision() {
        return Err(format!(
            "revision {} was acknowledged, and {} is at {revision}",
            history.revision(),
            server.name
        ));
    }
    let expected = history.read(all);
    let found = answer.kvs;
    if found != expected.kvs {
        return Err(format!("{} holds {found:?}, not {:?}", server.name, expected.kvs));
    }
    Ok(())
}

/// Returns the hash of a member's store at a revision, and the store's compact revision.
async fn hash(server: &Server, revision: i64) -> Result<(u32, i64), String> {
    let mut client = MaintenanceClient::new(server.channel());
    let answer = client.hash_kv(pb::HashKvRequest { revision }).await;
    let answer = answer.map_err(|error| format!("{}: {error}", server.name))?.into_inner();
    Ok((answer.hash, answer.compact_revision))
}
