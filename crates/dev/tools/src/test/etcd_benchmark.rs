//! Runs etcd's own `benchmark` tool against Kvorum and etcd, and prints their rates as a table.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::thread::sleep;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::{Prepared, etcd_suite, tools};
use crate::packaging::bindgen::remove_dir;
use crate::{root, run};

const ROUNDS: usize = 3;
const START_TRIES: usize = 100;
const START_PAUSE: Duration = Duration::from_millis(200);

const ONE: &str = "--conns 1 --clients 1";
const MANY: &str = "--conns 10 --clients 100";

/// The rows of the table: the work, the callers, and the command of the tool.
const WORKS: [(&str, &str, &str); 9] = [
    ("put, 1 caller", ONE, "put --val-size 256 --total 2000"),
    ("range, 1 caller", ONE, "range key --total 4000"),
    ("put", MANY, "put --val-size 256 --key-space-size 1000 --total 20000"),
    ("range", MANY, "range key --total 30000"),
    ("txn-put, 10 puts", MANY, "txn-put --val-size 256 --txn-ops 10 --key-space-size 1000"),
    ("stm", MANY, "stm --keys 1000 --val-size 256 --total 5000"),
    ("lease-keepalive", MANY, "lease-keepalive --total 30000"),
    ("put of 100 kB, 8 callers", "--conns 8 --clients 8", "put --val-size 100000 --total 1000"),
    (
        "events of 1,000 watches on 10 streams",
        "--conns 10 --clients 10",
        "watch --precise --streams 10 --watch-per-stream 100 --put-total 300",
    ),
];

/// A server with its data. Dropping it kills the process.
struct Server {
    child: Child,
    url: String,
}

impl Drop for Server {
    fn drop(&mut self) {
        // These fail if the process has ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Fails if a request fails. The rates are only printed.
pub(super) fn compare(prepared: &Prepared) -> Result<()> {
    let tool = |name| {
        let found = prepared.env.iter().find(|(variable, _)| *variable == name);
        found.map(|(_, path)| path).context("etcd is not prepared")
    };
    let (benchmark, mut kvorum) = (build()?, run::command(etcd_suite::build_release()?));
    kvorum.arg("server");
    let data = root::target().join("etcd-benchmark/data");
    remove_dir(&data)?;
    let servers = [
        start(kvorum, &data.join("kvorum"), tool("ETCDCTL")?)?,
        start(run::command(tool("ETCD")?), &data.join("etcd"), tool("ETCDCTL")?)?,
    ];
    println!("| per second | Kvorum | etcd | ratio |\n| --- | ---: | ---: | ---: |");
    for (work, callers, command) in WORKS {
        let mut rates = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (server, rates) in servers.iter().zip(&mut rates) {
                let mut load = run::command(&benchmark);
                load.args(["--endpoints", &server.url]).args(callers.split(' '));
                rates.push(rate(&report(load.args(command.split(' ')))?).context(work)?);
            }
        }
        let [ours, theirs] = rates.map(median);
        println!("| {work} | {ours:.0} | {theirs:.0} | {:.2} |", ours / theirs);
    }
    drop(servers);
    remove_dir(&data)
}

fn build() -> Result<PathBuf> {
    let (source, dir) = (root::path("tests/etcd/benchmark"), root::target().join("etcd-benchmark"));
    let sums = fs::read(source.join("go.sum")).context("tests/etcd/benchmark/go.sum")?;
    let benchmark = dir.join("benchmark");
    tools::when_changed("etcd-benchmark", &sums, &benchmark, || {
        run::step("Building", "etcd's benchmark tool with Go");
        fs::create_dir_all(&dir)?;
        run::run(tools::go_command(&source, &["build", "-o"])?.arg(&dir).arg("tool"))
    })?;
    Ok(benchmark)
}

/// Starts the only member of a new cluster, and puts the key that the ranges read.
fn start(mut command: Command, dir: &Path, etcdctl: &Path) -> Result<Server> {
    let ports = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    let [url, peer_url] = ports.map(|port| port.local_addr().map(|at| format!("http://{at}")));
    let (url, peer_url) = (url?, peer_url?);
    fs::create_dir_all(dir)?;
    command.args(["--name=one", "--data-dir"]).arg(dir.join("data"));
    command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    command.args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url]);
    command.arg(format!("--initial-cluster=one={peer_url}"));
    let log = dir.join("log");
    let server = Server { child: command.stderr(File::create(&log)?).spawn()?, url };
    for _ in 0..START_TRIES {
        let mut put = run::command(etcdctl);
        put.args(["--endpoints", &server.url, "put", "key", &"v".repeat(256)]);
        if put.output()?.status.success() {
            return Ok(server);
        }
        sleep(START_PAUSE);
    }
    bail!("a server takes no put; see {}", log.display())
}

/// Runs the tool. Its log, which has a line for each connection, is shown only if it fails.
fn report(load: &mut Command) -> Result<String> {
    let Output { status, stdout, stderr } = load.output()?;
    let log = String::from_utf8_lossy(&stderr);
    ensure!(status.success(), "`{}` failed ({status}):\n{log}", run::line(load));
    Ok(String::from_utf8_lossy(&stdout).into_owned())
}

/// The rate in the tool's last summary.
fn rate(report: &str) -> Result<f64> {
    ensure!(!report.contains("Error distribution"), "requests have failed:\n{report}");
    let last = report.lines().rev().find_map(|line| line.trim().strip_prefix("Requests/sec:"));
    last.and_then(|rate| rate.trim().parse().ok()).with_context(|| format!("no rate in:\n{report}"))
}

fn median(mut rates: Vec<f64>) -> f64 {
    rates.sort_by(f64::total_cmp);
    rates[rates.len() / 2]
}

#[cfg(test)]
mod tests {
    use super::rate;

    #[test]
    fn a_report_gives_its_last_rate_unless_requests_have_failed() {
        let report = "Summary:\n  Requests/sec:\t10.5\nSummary:\n  Requests/sec:\t2000.25\n";
        assert_eq!(rate(report).unwrap().to_string(), "2000.25");
        assert!(rate(&format!("{report}\nError distribution:\n  [3]\ttimed out\n")).is_err());
        assert!(rate("").is_err());
    }
}
