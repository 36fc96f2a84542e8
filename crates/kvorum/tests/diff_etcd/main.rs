//! Differential test: sends random programs (sequences of requests) to the real etcd and to Kvorum,
//! and compares all answers except for ids and times.
//!
//! ```text
//! cargo xtask diff-etcd --ops 100000 --seed 7
//! cargo xtask diff-etcd --script FILE        runs the script that a failure has printed
//! ```

#[path = "../common/mod.rs"]
mod common;
mod program;
mod shrink;
mod side;

use std::collections::BTreeSet;
use std::time::Instant;

use common::etcd::{Etcd, find_binary};
use common::server::{Server, members};
use program::{LEASES, Step};
use serde_json::{Value, json};
use shrink::shrink;
use side::Side;
use tempfile::TempDir;

const STEPS_PER_PROGRAM: usize = 200;
/// The test stops after this many distinct differences.
const MAX_DIFFERENCES: usize = 8;

/// The two servers under comparison. They run all programs, and are emptied before each.
struct Pair {
    etcd: Side,
    kvorum: Side,
    /// The store's revision when the program began.
    base_revision: i64,
    processes: (Etcd, Server, TempDir),
}

/// The differing answers of the two servers, and the index of the step that caused them.
struct Difference {
    step: usize,
    etcd: Value,
    kvorum: Value,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn random_programs_get_the_same_answers_as_from_etcd() {
    let number = |name: &str, default: u64| match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")),
        Err(_) => default,
    };
    let (ops, seed) = (number("KVORUM_DIFF_OPS", 3_000), number("KVORUM_DIFF_SEED", 1));
    let script = std::env::var("KVORUM_DIFF_SCRIPT").ok().map(|file| {
        let text = std::fs::read_to_string(&file).unwrap_or_else(|e| panic!("{file}: {e}"));
        text.lines().filter_map(Step::parse).collect::<Vec<Step>>()
    });
    let programs = match &script {
        Some(_) => 1,
        None => ops.div_ceil(STEPS_PER_PROGRAM as u64),
    };
    let started = Instant::now();
    let mut pair = Pair::start().await;
    let (mut found, mut seen_paths) = (Vec::new(), BTreeSet::new());
    for n in 0..programs {
        let program =
            script.clone().unwrap_or_else(|| program::generate(seed + n, STEPS_PER_PROGRAM));
        let Err(difference) = pair.run(&program).await else { continue };
        // Report only the first difference per request path: later ones likely share its cause.
        if seen_paths.insert(path(&program, &difference).to_owned()) {
            let report = pair.explain(program, difference).await;
            println!("program {}:\n{report}", seed + n);
            found.push(report);
        }
        if found.len() == MAX_DIFFERENCES {
            break;
        }
    }
    println!("{programs} programs from seed {seed} in {:?}", started.elapsed());
    assert!(found.is_empty(), "{} differences:\n{}", found.len(), found.join("\n"));
}

/// The path of the request with the difference.
fn path<'a>(program: &'a [Step], difference: &Difference) -> &'a str {
    program.get(difference.step).map_or("", |step| &step.path)
}

impl Pair {
    /// Starts both servers, with their data in memory if possible.
    async fn start() -> Self {
        let dir = || match TempDir::new_in("/dev/shm") {
            Ok(dir) => dir,
            Err(_) => tempfile::tempdir().expect("create a temp dir"),
        };
        let etcd =
            Etcd::start_in(dir(), &find_binary("ETCD", "etcd"), &find_binary("ETCDCTL", "etcdctl"));
        let dir = dir();
        // The shortest lease, which is compared, depends on the election timeout.
        let mut server =
            members(&["default"]).remove(0).with_short_timeouts().at(dir.path().join("data"));
        server.start_and_wait().await;
        let (real, ours) = (Side::new(&etcd.address), Side::new(&server.address()));
        Self { etcd: real, kvorum: ours, base_revision: 1, processes: (etcd, server, dir) }
    }

    /// Runs a program up to the first difference.
    async fn run(&mut self, program: &[Step]) -> Result<(), Difference> {
        if !self.clear().await {
            *self = Self::start().await;
        }
        for (index, step) in program.iter().enumerate() {
            // Let the watches catch up before a cancel or a compaction. Otherwise it would depend
            // on timing which events they still deliver.
            let is_cancel = step.message.get("cancel_request").is_some();
            if is_cancel || step.path == "/v3/kv/compaction" {
                self.compare_watches(index).await?;
            }
            let answers = tokio::join!(
                self.etcd.send_step(step, self.base_revision),
                self.kvorum.send_step(step, self.base_revision)
            );
            // Do not compare a hash that etcd cached at an earlier compaction. Such an answer is
            // recognized by its different `compact_revision`.
            let is_cached = step.path == "/v3/maintenance/hashkv"
                && answers.0["compact_revision"] != answers.1["compact_revision"];
            if !is_cached {
                self.compare(index, answers)?;
            }
        }
        self.compare_watches(program.len()).await
    }

    fn compare(&mut self, step: usize, answers: (Value, Value)) -> Result<(), Difference> {
        let (etcd, kvorum) = answers;
        if etcd == kvorum || self.processes.0.has_exited() {
            return Ok(());
        }
        Err(Difference { step, etcd, kvorum })
    }

    async fn compare_watches(&mut self, step: usize) -> Result<(), Difference> {
        if !self.etcd.has_watches() && !self.kvorum.has_watches() {
            return Ok(());
        }
        let answers = tokio::join!(self.etcd.drain_watches(), self.kvorum.drain_watches());
        self.compare(step, answers)
    }

    /// Empties both stores. Returns whether they end up at the same revision.
    async fn clear(&mut self) -> bool {
        if self.processes.0.has_exited() {
            println!("etcd has ended, and is started again");
            return false;
        }
        let delete_all = Step::new("/v3/kv/deleterange", json!({"key": "\0", "range_end": "\0"}));
        let leases = LEASES.map(|id| Step::new("/v3/lease/revoke", json!({"ID": id})));
        let steps: Vec<Step> = leases.chain([delete_all]).collect();
        let mut revisions = [0; 2];
        for (side, base_revision) in
            [&mut self.etcd, &mut self.kvorum].into_iter().zip(&mut revisions)
        {
            side.close_watches();
            for step in &steps {
                let answer = side.send_step(step, 1).await;
                *base_revision =
                    answer["header"]["revision"].as_str().map_or(0, |r| r.parse().unwrap_or(0));
            }
            let compaction = json!({"revision": *base_revision, "physical": true});
            side.send_step(&Step::new("/v3/kv/compaction", compaction), 1).await;
        }
        self.base_revision = revisions[0];
        revisions[0] > 0 && revisions[0] == revisions[1]
    }

    /// Shrinks a failing program. Returns its script, followed by the two differing answers.
    async fn explain(&mut self, mut program: Vec<Step>, mut latest: Difference) -> String {
        program.truncate(latest.step + 1);
        let failing_path = path(&program, &latest).to_owned();
        let program = shrink(program, async |program| match self.run(program).await {
            Err(difference) if path(program, &difference) == failing_path => {
                latest = difference;
                true
            }
            _ => false,
        });
        let program = program.await;
        let lines: Vec<String> = program.iter().map(Step::to_string).collect();
        format!("{}\n  etcd   {}\n  kvorum {}", lines.join("\n"), latest.etcd, latest.kvorum)
    }
}
