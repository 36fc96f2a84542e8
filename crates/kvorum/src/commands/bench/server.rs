//! Servers that a benchmark starts, kills and restarts.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use etcdpb::etcdserverpb as pb;
use pb::kv_client::KvClient;
use tonic::transport::{Channel, Endpoint};

use crate::commands::bench::process::{Memory, memory};

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// A quota that no benchmark reaches.
const QUOTA: &str = "--quota-backend-bytes=17179869184";

/// A cluster of one member. Dropping this kills the server and removes its data.
pub(super) struct Server {
    command: Command,
    child: Option<Child>,
    url: String,
    dir: PathBuf,
}

impl Server {
    /// Starts `etcd` if given, or else this program, and waits until it answers. The data directory
    /// is created in the current directory, so that the user can choose the disk.
    pub(super) async fn start(etcd: Option<&Path>, flags: &[&str]) -> Result<Self> {
        let (client, peer) = (free_port()?, free_port()?);
        let [url, peer_url] = [client, peer].map(|port| format!("http://127.0.0.1:{port}"));
        let dir = std::env::current_dir()?.join(format!(".kvorum-bench-{client}"));
        let mut command = match etcd {
            Some(etcd) => Command::new(etcd),
            None => Command::new(std::env::current_exe()?),
        };
        command.args(etcd.is_none().then_some("server"));
        command.arg("--data-dir").arg(&dir).args(["--name=bench", QUOTA]).args(flags);
        command.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
        command.args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url]);
        command.args(["--initial-cluster", &format!("bench={peer_url}")]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut server = Self { command, child: None, url, dir };
        server.restart().await?;
        Ok(server)
    }

    /// Starts the server again. Returns the time until it answered a linearizable read.
    pub(super) async fn restart(&mut self) -> Result<Duration> {
        let started = Instant::now();
        let program = self.command.get_program().to_owned();
        let child = self.command.spawn();
        let child = child.with_context(|| format!("{} cannot be started", program.display()))?;
        self.child = Some(child);
        loop {
            let read = pb::RangeRequest { key: "k".into(), ..<_>::default() };
            match self.kv()?.range(read).await {
                Ok(_) => return Ok(started.elapsed()),
                Err(error) => {
                    let why = || format!("{} does not serve: {error}", program.display());
                    ensure!(started.elapsed() < START_TIMEOUT, why());
                    tokio::time::sleep(Duration::from_millis(2)).await;
                }
            }
        }
    }

    /// Ends the server with SIGKILL.
    pub(super) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // This fails if the server has ended by itself.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    pub(super) fn kv(&self) -> Result<KvClient<Channel>> {
        let channel = Endpoint::from_shared(self.url.clone())?.connect_lazy();
        Ok(KvClient::new(channel).max_decoding_message_size(usize::MAX))
    }

    /// The total size of the files and directories whose names start with one of `prefixes`.
    pub(super) fn disk_usage(&self, prefixes: &[&str]) -> Result<u64> {
        total_size(&self.dir, prefixes)
    }

    pub(super) fn memory(&self) -> Result<Memory> {
        let id = self.child.as_ref().context("the server does not run")?.id();
        memory(&format!("/proc/{id}")).context("cannot read the memory usage")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        if let Err(error) = fs::remove_dir_all(&self.dir) {
            eprintln!("cannot remove {}: {error}", self.dir.display());
        }
    }
}

fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

fn total_size(dir: &Path, prefixes: &[&str]) -> Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_match = prefixes.iter().any(|prefix| name.starts_with(prefix));
        bytes += match entry.file_type()?.is_dir() {
            true => total_size(&entry.path(), if is_match { &[""] } else { prefixes })?,
            false if is_match => entry.metadata()?.len(),
            false => 0,
        };
    }
    Ok(bytes)
}
