//! Servers that a benchmark starts, kills and restarts.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use etcd_grpc::etcdserverpb as pb;
use pb::kv_client::KvClient;
use tokio::time::sleep;
use tonic::transport::{Channel, Endpoint};

use crate::commands::bench::process::{self, Memory};

/// The limit on any wait for a server. It is long enough to load the largest store.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(3600);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// A quota that no benchmark reaches.
const QUOTA: &str = "--quota-backend-bytes=17179869184";
/// The lines of a failed program's output that an error quotes.
const QUOTED_LINES: usize = 5;
/// The unit in which `stat` counts the blocks of a file.
const BLOCK_BYTES: u64 = 512;

/// A member of Kvorum or etcd. Dropping this kills the server and removes its data.
pub(super) struct Server {
    /// The program of etcd; `None` for this program.
    etcd: Option<PathBuf>,
    /// Flags besides those for the name, the addresses and the directory.
    pub(super) flags: Vec<String>,
    /// The value of `--initial-cluster`.
    pub(super) initial_cluster: String,
    pub(super) url: String,
    pub(super) peer_url: String,
    name: String,
    /// Declared before `scratch`, so that the process ends before its files are removed.
    child: Option<KillOnDrop>,
    scratch: Scratch,
}

/// A directory that is removed when this is dropped. It is created in the current directory, so
/// that the user can choose the disk.
pub(super) struct Scratch(tempfile::TempDir);

impl Scratch {
    pub(super) fn new() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix(".kvorum-bench-").tempdir_in(".");
        Ok(Self(dir.context("cannot create a directory in the current one")?))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Starts a program whose messages go to a file in this directory.
    pub(super) fn spawn(&self, command: &mut Command) -> Result<Child> {
        let output = File::create(self.path("output"))?;
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(output).spawn();
        child.with_context(|| format!("{} cannot be started", command.get_program().display()))
    }

    /// The last messages of the program that was started last.
    pub(super) fn output(&self) -> String {
        let output = fs::read_to_string(self.path("output")).unwrap_or_default();
        let lines: Vec<&str> = output.lines().collect();
        lines[lines.len().saturating_sub(QUOTED_LINES)..].join("\n")
    }

    /// Runs a program to its end. Returns its peak memory in bytes, as last seen while it ran.
    async fn run(&self, command: &mut Command) -> Result<u64> {
        let (mut child, mut peak) = (KillOnDrop(self.spawn(command)?), 0);
        loop {
            if let Some(status) = child.0.try_wait()? {
                ensure!(status.success(), "{command:?} failed ({status}):\n{}", self.output());
                return Ok(peak);
            }
            peak = memory_of(&child.0).map_or(peak, |memory| memory.peak);
            sleep(5 * POLL_INTERVAL).await;
        }
    }
}

pub(super) struct KillOnDrop(pub(super) Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // These fail if the process has ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A backup file, which is removed when this is dropped.
pub(super) struct Backup(Scratch);

impl Backup {
    fn path(&self) -> PathBuf {
        self.0.path("backup.db")
    }

    pub(super) fn bytes(&self) -> Result<u64> {
        Ok(fs::metadata(self.path())?.len())
    }
}

impl Server {
    /// The only member of a new cluster, not started yet: `etcd` if given, or else this program.
    pub(super) fn new(etcd: Option<&Path>) -> Result<Self> {
        let (client, peer) = (free_port()?, free_port()?);
        let [url, peer_url] = [client, peer].map(|port| format!("http://127.0.0.1:{port}"));
        let name = format!("bench-{client}");
        Ok(Self {
            etcd: etcd.map(Path::to_owned),
            flags: Vec::new(),
            initial_cluster: format!("{name}={peer_url}"),
            url,
            peer_url,
            name,
            scratch: Scratch::new()?,
            child: None,
        })
    }

    /// Starts a cluster of one member, and waits until it answers.
    pub(super) async fn start(etcd: Option<&Path>, flags: &[&str]) -> Result<Self> {
        let mut server = Self::new(etcd)?;
        server.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        server.restart().await?;
        Ok(server)
    }

    /// Starts a cluster, and waits until all its members answer.
    pub(super) async fn start_cluster(etcd: Option<&Path>, members: usize) -> Result<Vec<Self>> {
        let mut servers = (0..members).map(|_| Self::new(etcd)).collect::<Result<Vec<_>>>()?;
        let all: Vec<&str> = servers.iter().map(|server| &*server.initial_cluster).collect();
        let all = all.join(",");
        for server in &mut servers {
            server.initial_cluster.clone_from(&all);
            server.spawn()?;
        }
        for server in &mut servers {
            server.wait_until_serving().await?;
        }
        Ok(servers)
    }

    /// Starts the process, without waiting for it.
    pub(super) fn spawn(&mut self) -> Result<()> {
        let mut command = match &self.etcd {
            Some(etcd) => Command::new(etcd),
            None => this_program("server")?,
        };
        self.add_identity(&mut command);
        command.args(["--listen-client-urls", &self.url, "--advertise-client-urls", &self.url]);
        command.args(["--listen-peer-urls", &self.peer_url, QUOTA]).args(&self.flags);
        self.child = Some(KillOnDrop(self.scratch.spawn(&mut command)?));
        Ok(())
    }

    /// Adds the flags that a server and a restore have in common.
    fn add_identity(&self, command: &mut Command) {
        command.arg("--data-dir").arg(self.scratch.path("data")).args(["--name", &self.name]);
        command.args(["--initial-advertise-peer-urls", &self.peer_url]);
        command.args(["--initial-cluster", &self.initial_cluster]);
    }

    /// Starts the server again. Returns the time until it answered a linearizable read.
    pub(super) async fn restart(&mut self) -> Result<Duration> {
        let started = Instant::now();
        self.spawn()?;
        self.wait_until_serving().await?;
        Ok(started.elapsed())
    }

    async fn wait_until_serving(&mut self) -> Result<()> {
        let read = pb::RangeRequest { key: "k".into(), ..<_>::default() };
        self.retry(|channel| {
            let read = read.clone();
            async move { Ok(KvClient::new(channel).range(read).await.map(drop)?) }
        })
        .await
    }

    /// Repeats a call to this server until it succeeds. Fails if the server ends.
    pub(super) async fn retry<T, F>(&mut self, mut call: impl FnMut(Channel) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let started = Instant::now();
        loop {
            let error = match call(self.channel()?).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            let child = self.child.as_mut().context("the server does not run")?;
            if let Some(status) = child.0.try_wait()? {
                bail!("the server has ended ({status}):\n{}", self.scratch.output());
            }
            let waited = started.elapsed();
            ensure!(waited < WAIT_TIMEOUT, "{} does not answer: {error}", self.url);
            // Poll less often during a long wait, which adds at most 1% to the measured time.
            sleep(POLL_INTERVAL.max(waited / 100)).await;
        }
    }

    /// Ends the server with SIGKILL.
    pub(super) fn kill(&mut self) {
        self.child = None;
    }

    /// Saves a backup with `kvorum ctl`, whichever program the server is.
    pub(super) async fn save(&self) -> Result<Backup> {
        let backup = Backup(Scratch::new()?);
        let mut command = this_program("ctl")?;
        command.args(["--endpoints", &self.url, "snapshot", "save"]).arg(backup.path());
        backup.0.run(&mut command).await?;
        Ok(backup)
    }

    /// Restores a backup for a server that has not run yet, and waits for its first answer. etcd
    /// needs `etcdutl` in the directory of its program. Returns the peak memory of either process.
    pub(super) async fn restore(&mut self, backup: &Backup) -> Result<u64> {
        let mut command = match &self.etcd {
            Some(etcd) => Command::new(etcd.with_file_name("etcdutl")),
            None => this_program("ctl")?,
        };
        self.add_identity(command.args(["snapshot", "restore"]).arg(backup.path()));
        let peak = self.scratch.run(&mut command).await?;
        self.restart().await?;
        Ok(peak.max(self.peak_memory()))
    }

    pub(super) fn channel(&self) -> Result<Channel> {
        Ok(Endpoint::from_shared(self.url.clone())?.connect_lazy())
    }

    pub(super) fn kv(&self) -> Result<KvClient<Channel>> {
        Ok(KvClient::new(self.channel()?).max_decoding_message_size(usize::MAX))
    }

    pub(super) fn is_etcd(&self) -> bool {
        self.etcd.is_some()
    }

    /// The total size of the files and directories whose names start with one of `prefixes`. A file
    /// with several names counts once.
    pub(super) fn disk_usage(&self, prefixes: &[&str]) -> Result<u64> {
        let mut lengths = BTreeMap::new();
        add_lengths(&self.scratch.path("data"), prefixes, &mut lengths)?;
        Ok(lengths.values().sum())
    }

    /// The bytes that the file system has allocated to the whole data directory. A file with
    /// several names counts once.
    pub(super) fn allocated(&self) -> Result<u64> {
        let (mut blocks, mut dirs) = (BTreeMap::new(), vec![self.scratch.path("data")]);
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(dir)? {
                let entry = entry?;
                // The server may have removed the file since it was listed.
                let Ok(metadata) = entry.metadata() else { continue };
                blocks.insert(metadata.ino(), metadata.blocks());
                dirs.extend(metadata.is_dir().then(|| entry.path()));
            }
        }
        Ok(blocks.values().sum::<u64>() * BLOCK_BYTES)
    }

    pub(super) fn memory(&self) -> Result<Memory> {
        let child = self.child.as_ref().context("the server does not run")?;
        memory_of(&child.0).context("cannot read the memory usage")
    }

    /// The peak memory in bytes since the start or the last reset; 0 on a system without `/proc`.
    pub(super) fn peak_memory(&self) -> u64 {
        self.memory().map_or(0, |memory| memory.peak)
    }

    /// The CPU time since the start; zero on a system without `/proc`.
    pub(super) fn cpu(&self) -> Duration {
        let process = self.child.as_ref().map(|child| format!("/proc/{}", child.0.id()));
        process.as_deref().and_then(process::cpu).unwrap_or_default()
    }

    pub(super) fn reset_peak_memory(&self) {
        if let Some(child) = &self.child {
            process::reset_peak(&format!("/proc/{}", child.0.id()));
        }
    }
}

fn this_program(subcommand: &str) -> Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(subcommand);
    Ok(command)
}

fn memory_of(child: &Child) -> Option<Memory> {
    process::memory(&format!("/proc/{}", child.id()))
}

pub(super) fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

/// Adds the length of each file that [`Server::disk_usage`] counts, by its inode.
fn add_lengths(dir: &Path, prefixes: &[&str], lengths: &mut BTreeMap<u64, u64>) -> Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_match = prefixes.iter().any(|prefix| name.starts_with(prefix));
        if entry.file_type()?.is_dir() {
            add_lengths(&entry.path(), if is_match { &[""] } else { prefixes }, lengths)?;
        } else if is_match {
            // The server may have removed the file since it was listed.
            lengths.extend(entry.metadata().map(|metadata| (metadata.ino(), metadata.len())));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_two_names_counts_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name| dir.path().join(name);
        fs::create_dir(path("snap")).unwrap();
        fs::write(path("store-1"), [0; 100]).unwrap();
        fs::write(path("log-1"), [0; 10]).unwrap();
        fs::hard_link(path("store-1"), path("snap/db")).unwrap();
        let mut lengths = BTreeMap::new();
        add_lengths(dir.path(), &["store", "snap"], &mut lengths).unwrap();
        assert_eq!(lengths.values().sum::<u64>(), 100);
    }
}
