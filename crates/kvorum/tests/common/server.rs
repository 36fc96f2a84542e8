//! Runs members in separate processes on loopback, with their own directories.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tonic::Code;
use tonic::transport::Channel;

pub(crate) use super::ports::free_port;
use super::wait::{check_deadline, in_time, until_ok, until_ok_every, wait_until};
use super::{LONG_ELECTION_MS, WAIT, check_no_panic, wait_for_exit};

/// How often a member is asked for its leader. Tests time what follows an election.
const READY_INTERVAL: Duration = Duration::from_millis(10);

/// A member that runs as `kvorum server`. Dropping it kills the process.
pub(crate) struct Server {
    pub(crate) name: String,
    /// The port for clients.
    pub(crate) client: u16,
    /// The port for peers.
    pub(crate) peer: u16,
    /// The value of `--initial-cluster`; empty to omit the flag.
    cluster: String,
    flags: Vec<String>,
    program: PathBuf,
    /// Arguments for a wrapper program, passed before the server's own.
    leading_args: Vec<OsString>,
    env: Vec<(&'static str, String)>,
    /// The file size limit (`ulimit -f`), in blocks of 512 or 1024 bytes depending on the shell.
    pub(crate) file_blocks: Option<u32>,
    has_long_timeouts: bool,
    may_panic: bool,
    child: Option<Child>,
    data: PathBuf,
    dir: TempDir,
}

/// Configures the members of a new cluster, without starting them.
pub(crate) fn members(names: &[&str]) -> Vec<Server> {
    let ports: Vec<(u16, u16)> = names.iter().map(|_| (free_port(), free_port())).collect();
    let urls = names.iter().zip(&ports);
    let urls: Vec<_> =
        urls.map(|(name, (_, peer))| format!("{name}=http://127.0.0.1:{peer}")).collect();
    let servers = names.iter().zip(ports).map(|(name, (client, peer))| {
        let dir = tempfile::tempdir().expect("create a temp dir");
        Server {
            name: (*name).into(),
            client,
            peer,
            cluster: urls.join(","),
            flags: Vec::new(),
            program: env!("CARGO_BIN_EXE_kvorum").into(),
            leading_args: Vec::new(),
            env: Vec::new(),
            file_blocks: None,
            has_long_timeouts: true,
            may_panic: false,
            child: None,
            data: dir.path().join("data"),
            dir,
        }
    });
    servers.collect()
}

/// Configures a server that will join the cluster of `others`. The test must call `member add`.
pub(crate) fn joiner(name: &str, others: &[&Server]) -> Server {
    let mut server = members(&[name]).remove(0).with(&["--initial-cluster-state", "existing"]);
    for other in others {
        server.cluster += &format!(",{}={}", other.name, other.peer_url());
    }
    server
}

/// Configures a server that joins by an invitation. `join` is the whole flag, `--join=LINK`.
pub(crate) fn guest(name: &str, join: &str) -> Server {
    let mut server = members(&[name]).remove(0).with(&[join]);
    server.cluster.clear();
    server
}

/// Starts a single member and waits until it serves.
pub(crate) async fn start_one() -> Server {
    let mut server = members(&["default"]).remove(0);
    server.start_and_wait().await;
    server
}

/// Starts three members and waits for a leader.
pub(crate) async fn start_three() -> Vec<Server> {
    let mut servers = members(&["a", "b", "c"]);
    start_all(&mut servers).await;
    servers
}

/// Like [`start_three`], [with short timeouts](Server::with_short_timeouts).
pub(crate) async fn start_three_with_short_timeouts() -> Vec<Server> {
    let servers = members(&["a", "b", "c"]).into_iter();
    let mut servers: Vec<_> = servers.map(Server::with_short_timeouts).collect();
    start_all(&mut servers).await;
    servers
}

/// Starts all servers, and waits until each is ready.
pub(crate) async fn start_all(servers: &mut [Server]) {
    servers.iter_mut().for_each(Server::start);
    for server in &*servers {
        server.ready().await;
    }
}

/// Waits for a leader, and returns its index.
pub(crate) async fn leader(servers: &[Server]) -> usize {
    until_ok_every(READY_INTERVAL, async || {
        for (index, server) in servers.iter().enumerate() {
            if server.child.is_none() {
                continue;
            }
            if let Some(status) = server.status().await
                && status.header.member_id == status.leader
            {
                return Ok(index);
            }
        }
        Err("no leader")
    })
    .await
}

impl Server {
    /// Adds these flags.
    pub(crate) fn with(mut self, flags: &[&str]) -> Self {
        self.flags.extend(flags.iter().map(|&flag| flag.to_owned()));
        self
    }

    /// Leaves the election timeout at the program's default, for a test of a failover or of what
    /// else depends on it, such as the shortest lease. The test must allow for an election at any
    /// time.
    pub(crate) fn with_short_timeouts(mut self) -> Self {
        self.has_long_timeouts = false;
        self
    }

    /// Lets the test pass although the member logs a panic, as redb does on some damaged files.
    pub(crate) fn allow_panics(&mut self) {
        self.may_panic = true;
    }

    /// Runs the member with another program, passing `leading_args` before the server's own.
    pub(crate) fn with_program(
        mut self,
        program: impl Into<PathBuf>,
        leading_args: Vec<OsString>,
    ) -> Self {
        (self.program, self.leading_args) = (program.into(), leading_args);
        self
    }

    pub(crate) fn with_env(mut self, name: &'static str, value: String) -> Self {
        self.env.push((name, value));
        self
    }

    /// Replaces the program, from the next start on.
    pub(crate) fn install(&mut self, program: impl Into<PathBuf>) {
        self.program = program.into();
    }

    /// Omits `--initial-cluster`.
    pub(crate) fn without_initial_cluster(mut self) -> Self {
        self.cluster.clear();
        self
    }

    /// Uses this data directory.
    pub(crate) fn at(mut self, data: PathBuf) -> Self {
        self.data = data;
        self
    }

    /// Uses the peer port of another member.
    pub(crate) fn use_peer_port_of(&mut self, other: &Self) {
        let url = |peer: u16| format!("=http://127.0.0.1:{peer}");
        self.cluster = self.cluster.replace(&url(self.peer), &url(other.peer));
        self.peer = other.peer;
    }

    /// A server with the same name and initial cluster, but its own ports and directory.
    pub(crate) fn twin(&self) -> Self {
        let mut twin = members(&[&self.name]).remove(0);
        let url = |peer: u16| format!("=http://127.0.0.1:{peer}");
        twin.cluster = self.cluster.replace(&url(self.peer), &url(twin.peer));
        twin
    }

    /// Switches to an empty data directory, and keeps all other settings.
    pub(crate) fn in_an_empty_directory(mut self) -> Self {
        self.data = self.dir.path().join("empty");
        self
    }

    /// Uses the data directory of another member.
    pub(crate) fn in_directory(self, other: &Self) -> Self {
        self.at(other.data())
    }

    /// Bootstraps by etcd's discovery protocol, with `other` as the discovery service.
    pub(crate) fn with_discovery(mut self, other: &Self, token: &str) -> Self {
        self.cluster.clear();
        let url = format!("http://127.0.0.1:{}", other.client);
        self.with(&["--discovery-endpoints", &url, "--discovery-token", token])
    }

    /// Starts the member without waiting.
    pub(crate) fn start(&mut self) {
        assert!(self.child.is_none(), "already running");
        let log = File::options().create(true).append(true).open(self.dir.path().join("stderr"));
        let client = format!("http://127.0.0.1:{}", self.client);
        let peer = format!("http://127.0.0.1:{}", self.peer);
        let cluster_args = match &*self.cluster {
            "" => vec![],
            cluster => vec!["--initial-cluster", cluster],
        };
        let timeout = format!("--election-timeout={LONG_ELECTION_MS}");
        let child = self
            .command()
            .args(&self.leading_args)
            .args(["--log", "info", "server", "--name", &self.name])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(cluster_args)
            .arg("--data-dir")
            .arg(self.data())
            .args(self.has_long_timeouts.then_some(timeout))
            .args(&self.flags)
            .env_remove("KVORUM_LOG")
            // Use bcrypt's lowest cost, so that tests with passwords run fast.
            .env("ETCD_BCRYPT_COST", "4")
            .envs(self.env.iter().cloned())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log.expect("a file"))
            .spawn()
            .expect("spawn the process");
        self.child = Some(child);
    }

    /// Starts the member, and waits until it is [`ready`](Self::ready).
    pub(crate) async fn start_and_wait(&mut self) {
        self.start();
        self.ready().await;
    }

    fn command(&self) -> Command {
        let Some(blocks) = self.file_blocks else { return Command::new(&self.program) };
        let mut shell = Command::new("sh");
        let limit = format!("trap '' XFSZ; ulimit -f {blocks}; exec \"$0\" \"$@\"");
        shell.args(["-c", &limit]).arg(&self.program);
        shell
    }

    /// Waits until the member answers a linearizable read, and so has applied all earlier writes. A
    /// refusal counts as an answer: a learner, for example, serves no such read.
    pub(crate) async fn ready(&self) {
        self.wait_for_leader().await;
        until_ok_every(READY_INTERVAL, async || match self.kv().range(get("ready")).await {
            Err(error) if error.code() == Code::Unavailable => {
                Err(format!("the server is not ready: {error}: {}", self.printed()))
            }
            _ => Ok(()),
        })
        .await;
    }

    /// Waits until the member knows a leader, for a member that will serve no read.
    pub(crate) async fn wait_for_leader(&self) {
        until_ok_every(READY_INTERVAL, async || {
            let status = self.status().await.filter(|status| status.leader != 0);
            status.ok_or_else(|| format!("the server has no leader: {}", self.printed()))
        })
        .await;
    }

    /// Waits until the port for clients accepts connections.
    pub(crate) async fn wait_until_listening(&self) {
        wait_until(async || TcpStream::connect(self.address()).await.is_ok(), || self.printed())
            .await;
    }

    /// Waits until the member refuses reads with an error that has this text.
    pub(crate) async fn wait_until_refusing(&self, text: &str) {
        until_ok(async || match self.kv().range(get("ready")).await {
            Err(error) if error.message().contains(text) => Ok(()),
            other => Err(format!("no refusal with {text:?}: {other:?}: {}", self.printed())),
        })
        .await;
    }

    /// Waits until the process has printed this text. Use it only if the text is what is tested.
    pub(crate) async fn wait_until_printed(&self, text: &str) {
        wait_until(async || self.printed().contains(text), || self.printed()).await;
    }

    pub(crate) async fn status(&self) -> Option<pb::StatusResponse> {
        let mut client = MaintenanceClient::new(self.channel());
        let status = client.status(pb::StatusRequest {}).await;
        status.ok().map(tonic::Response::into_inner)
    }

    /// Kills the process with SIGKILL, so that it cannot clean up.
    pub(crate) fn kill(&mut self) {
        let mut child = self.child.take().expect("the server is running");
        if let Some(status) = child.try_wait().expect("poll the process") {
            eprintln!("CRASHED: the member {} has ended before its kill ({status})", self.name);
        }
        child.kill().expect("kill the process");
        child.wait().expect("wait for the process");
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub(crate) fn terminate(&mut self) -> ExitStatus {
        self.signal("TERM");
        self.wait_for_exit().0
    }

    /// Sends a signal, such as `STOP`.
    pub(crate) fn signal(&self, name: &str) {
        let pid = self.child.as_ref().expect("the server is running").id().to_string();
        let kill = Command::new("kill").args(["-s", name, &pid]).status();
        assert!(kill.expect("run kill").success());
    }

    /// Waits until the process exits by itself. Returns its status and log.
    pub(crate) fn wait_for_exit(&mut self) -> (ExitStatus, String) {
        // After a timeout, `drop` needs the child to kill it.
        let status = wait_for_exit(self.child.as_mut().expect("the server is running"));
        self.child = None;
        (status, self.printed())
    }

    pub(crate) fn has_exited(&mut self) -> bool {
        let child = self.child.as_mut().expect("the server was started");
        child.try_wait().expect("poll the process").is_some()
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.as_ref().expect("the server is running").id()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// The stderr of all runs so far; empty if the member was never started.
    pub(crate) fn printed(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("stderr")).unwrap_or_default()
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.data.clone()
    }

    /// The value of `--initial-cluster`.
    pub(crate) fn cluster(&self) -> &str {
        &self.cluster
    }

    pub(crate) fn peer_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.peer)
    }

    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.client)
    }

    pub(crate) fn channel(&self) -> Channel {
        let url = format!("http://{}", self.address());
        Channel::from_shared(url).expect("a URL").connect_lazy()
    }

    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel())
    }

    /// The complete response to a GET request for this path.
    pub(crate) async fn get(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(self.address()).await.expect("connect");
        let host = self.address();
        let request = format!("GET {path} HTTP/1.1\r\nConnection: close\r\nHost: {host}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.expect("write");
        let mut answer = Vec::new();
        in_time("the response", stream.read_to_end(&mut answer)).await.expect("read the response");
        String::from_utf8_lossy(&answer).into_owned()
    }

    /// How often the member has synced its log since it was last started.
    pub(crate) async fn syncs(&self) -> u64 {
        self.metric("etcd_disk_wal_fsync_duration_seconds_count").await
    }

    /// The value of a metric that is a whole number.
    pub(crate) async fn metric(&self, name: &str) -> u64 {
        let page = self.get("/metrics").await;
        let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        value.and_then(|value| value.trim().parse().ok()).expect("the metric exists")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            super::end(&format!("the member {}", self.name), &mut child);
        }
        if !self.may_panic || std::thread::panicking() {
            check_no_panic(&format!("the member {}", self.name), &self.printed());
        }
    }
}

pub(crate) fn put(key: &str, value: &str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..Default::default()
    }
}

pub(crate) fn get(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}

/// Background clients that put unique keys in a loop, and fail over to the next member on errors.
pub(crate) struct Load {
    stop: watch::Sender<bool>,
    callers: Vec<JoinHandle<Vec<String>>>,
    acknowledged: Arc<AtomicU64>,
}

impl Load {
    /// Starts this many clients, each with a connection to every member.
    pub(crate) fn start(servers: &[Server], callers: usize) -> Self {
        let (stop, stopped) = watch::channel(false);
        let acknowledged = Arc::<AtomicU64>::default();
        let caller = |number: usize| {
            let clients: Vec<_> = servers.iter().map(Server::kv).collect();
            let (stopped, count) = (stopped.clone(), acknowledged.clone());
            tokio::spawn(put_loop(number, clients, stopped, count))
        };
        let callers = (0..callers).map(caller).collect();
        Self { stop, callers, acknowledged }
    }

    /// The number of acknowledged puts.
    pub(crate) fn count(&self) -> u64 {
        self.acknowledged.load(Ordering::Relaxed)
    }

    /// Waits for this many more acknowledged puts. Returns how long it took.
    pub(crate) async fn wait_for_puts(&self, count: u64) -> Duration {
        let (started, target) = (Instant::now(), self.count() + count);
        // A busy machine may need longer than `WAIT` for all of them, so only a standstill fails.
        let (mut seen, mut seen_at) = (self.count(), started);
        while seen < target {
            check_deadline(seen_at, WAIT, "no put succeeds any more");
            tokio::time::sleep(Duration::from_millis(2)).await;
            if self.count() > seen {
                (seen, seen_at) = (self.count(), Instant::now());
            }
        }
        started.elapsed()
    }

    /// Stops the clients. Returns all acknowledged keys.
    pub(crate) async fn stop(self) -> Vec<String> {
        self.stop.send_replace(true);
        let mut keys = Vec::new();
        for caller in self.callers {
            keys.extend(caller.await.expect("no panic"));
        }
        keys
    }
}

async fn put_loop(
    number: usize,
    mut clients: Vec<KvClient<Channel>>,
    stopped: watch::Receiver<bool>,
    count: Arc<AtomicU64>,
) -> Vec<String> {
    let mut keys = Vec::new();
    let mut endpoint = number % clients.len();
    for n in 0.. {
        if *stopped.borrow() {
            break;
        }
        let key = format!("load/{number}/{n}");
        let put = clients[endpoint].put(put(&key, &key));
        // Record only acknowledged puts: after an error or a timeout, the outcome is unknown.
        match tokio::time::timeout(Duration::from_secs(2), put).await {
            Ok(Ok(_)) => {
                keys.push(key);
                count.fetch_add(1, Ordering::Relaxed);
            }
            Ok(Err(_)) | Err(_) => {
                endpoint = (endpoint + 1) % clients.len();
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    }
    keys
}

/// Asserts that a member has all of these keys, which a [`Load`] has written.
pub(crate) async fn assert_has_keys(server: &Server, keys: &[String]) {
    let mut kv = server.kv().max_decoding_message_size(usize::MAX);
    let request = pb::RangeRequest { range_end: "load0".into(), ..get("load/") };
    let answer = kv.range(request).await.expect("range").into_inner();
    let present: BTreeSet<&[u8]> = answer.kvs.iter().map(|pair| pair.key.as_ref()).collect();
    let lost: Vec<_> = keys.iter().filter(|key| !present.contains(key.as_bytes())).collect();
    assert!(
        lost.is_empty(),
        "{} of {} acknowledged puts are lost: {lost:?}",
        lost.len(),
        keys.len()
    );
    assert!(answer.kvs.iter().all(|pair| pair.key == pair.value), "a value differs from its key");
}

/// Copies a data directory as `cp -r` does, which makes two files of a hard link.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-r").arg(from.join(".")).arg(to).status();
    assert!(copied.expect("run cp").success());
}
