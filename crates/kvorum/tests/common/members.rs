//! Members that run inside the test process. Like members in a browser, they reach each other by
//! WebSockets to a hub. They store their data in memory.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use api::identity::Incarnation;
use api::limits::RequestLimits;
use api::report::{MemberReport, Role};
use futures_util::{SinkExt, StreamExt};
use node::{Config, Input, LinkKind, Logins, Node, Output, StorageLimits, Timing};
use storage::{
    Journal, LogOptions, MemDirectory, Opened, Progress, StoreWorker, StoreWorkerOptions,
};
use tokio::sync::{mpsc, watch};
use tokio_tungstenite::tungstenite::Message;

use super::{Hub, Socket, WAIT};

/// The id by which the node refers to its only link (connection), the WebSocket to the hub.
const RELAY_LINK: u32 = 0;

/// The limit on one read, which members in JavaScript have, too.
pub(crate) const READ_BYTES: usize = 64 * 1024 * 1024;

const STORE_WORKER: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 1024 * 1024,
    step_rows: 1000,
    job_steps: 4,
    reserve_bytes: 0,
};

/// A member in a thread of its own.
pub(crate) struct Member {
    pub(crate) name: String,
    cluster: Vec<String>,
    port: u16,
    directory: MemDirectory,
    thread: Option<JoinHandle<()>>,
    stop: Option<mpsc::Sender<()>>,
    report: watch::Receiver<Option<MemberReport>>,
}

impl Member {
    /// Starts a member with an empty disk.
    pub(crate) fn start(hub: &Hub, name: &str, cluster: &[&str]) -> Self {
        let cluster = cluster.iter().map(|&name| name.to_owned()).collect();
        let mut member = Self {
            name: name.into(),
            cluster,
            port: hub.port,
            directory: MemDirectory::default(),
            thread: None,
            stop: None,
            report: watch::channel(None).1,
        };
        member.restart();
        member
    }

    /// Restarts the member with its disk.
    pub(crate) fn restart(&mut self) {
        assert!(self.thread.is_none(), "already running");
        let (stop, stopped) = mpsc::channel(1);
        let (reports, report) = watch::channel(None);
        let (directory, log) = (self.directory.clone(), LogOptions::new(random(), 0));
        let opened = Opened::open(directory, log, STORE_WORKER, node::generation);
        let Opened { journal, store_worker, recovered, base } =
            opened.expect("a member's directory");
        let node =
            Node::new(self.config(), 0, &recovered, base).expect("the data is from this cluster");
        let port = self.port;
        (self.stop, self.report) = (Some(stop), report);
        let host = MemberHost { node, journal, store_worker, reports, started: Instant::now() };
        self.thread = Some(std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime").block_on(host.run(port, stopped));
        }));
    }

    /// Stops the member abruptly, without a graceful shutdown.
    pub(crate) fn kill(&mut self) {
        self.stop = None;
        if let Some(thread) = self.thread.take() {
            thread.join().expect("the member does not panic");
        }
    }

    /// The latest status that the member has published, such as its role and its leader.
    pub(crate) fn report(&self) -> Option<MemberReport> {
        self.report.borrow().clone()
    }

    fn config(&self) -> Config {
        Config {
            cluster: "default".into(),
            token: String::new(),
            cluster_key: None,
            name: self.name.clone(),
            shown_name: String::new(),
            initial: self.cluster.clone(),
            learners: Vec::new(),
            membership: <_>::default(),
            incarnation: Incarnation(u128::from(random()) << 64 | u128::from(random())),
            nonce: random(),
            seed: random(),
            level: node::LEVEL,
            build: "b1".into(),
            urls: Default::default(),
            logins: Logins { bcrypt_cost: 4, ..Logins::new(random().into()) },
            timing: Timing::default(),
            limits: StorageLimits {
                requests: RequestLimits { read_bytes: READ_BYTES, ..RequestLimits::DEFAULT },
                ..StorageLimits::NATIVE
            },
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.stop = None;
    }
}

/// Starts three members of the cluster `default`, and waits for a leader.
pub(crate) async fn cluster(hub: &Hub) -> [Member; 3] {
    let names = ["1", "2", "3"];
    let members = names.map(|name| Member::start(hub, name, &names));
    leader(&members).await;
    members
}

/// Waits until one member leads and the others follow it. Returns its index.
pub(crate) async fn leader(members: &[Member]) -> usize {
    let started = Instant::now();
    loop {
        let reports: Vec<_> =
            members.iter().filter(|member| member.thread.is_some()).map(Member::report).collect();
        let leader_index = members.iter().position(|member| {
            member.thread.is_some() && member.report().is_some_and(|r| r.role == Role::Leader)
        });
        if let Some(leader_index) = leader_index
            && reports.iter().all(|report| {
                report
                    .as_ref()
                    .is_some_and(|r| r.leader.as_ref() == Some(&members[leader_index].name))
            })
        {
            return leader_index;
        }
        assert!(started.elapsed() < WAIT, "no leader: {reports:#?}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(Instant::now())
}

/// Drives a node, which does no I/O itself, and gives it a clock, a socket and storage.
struct MemberHost {
    node: Node,
    journal: Journal<MemDirectory>,
    store_worker: StoreWorker<MemDirectory>,
    reports: watch::Sender<Option<MemberReport>>,
    started: Instant,
}

impl MemberHost {
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).expect("milliseconds fit in u64")
    }

    /// Runs the member, and reconnects its socket if necessary.
    async fn run(mut self, port: u16, mut stopped: mpsc::Receiver<()>) {
        let url = format!("ws://127.0.0.1:{port}/relay");
        loop {
            if let Ok((mut socket, _)) = tokio_tungstenite::connect_async(&url).await {
                self.node
                    .handle(self.now(), Input::LinkUp { link: RELAY_LINK, kind: LinkKind::Relay });
                if self.exchange(&mut socket, &mut stopped).await {
                    return;
                }
                self.node.handle(self.now(), Input::LinkDown { link: RELAY_LINK });
            }
            self.drain();
            tokio::select! {
                _ = stopped.recv() => return,
                () = tokio::time::sleep(Duration::from_millis(50)) => {}
            }
            self.node.handle(self.now(), Input::Tick);
        }
    }

    /// Exchanges frames with the hub. Returns true if the member is stopped, and false if the
    /// socket closes.
    async fn exchange(&mut self, socket: &mut Socket, stopped: &mut mpsc::Receiver<()>) -> bool {
        loop {
            for frame in self.drain() {
                if socket.feed(Message::binary(frame)).await.is_err() {
                    return false;
                }
            }
            if socket.flush().await.is_err() {
                return false;
            }
            let wait = Duration::from_millis(self.node.wake_at().saturating_sub(self.now()));
            tokio::select! {
                _ = stopped.recv() => return true,
                () = tokio::time::sleep(wait) => self.node.handle(self.now(), Input::Tick),
                message = socket.next() => match message {
                    Some(Ok(Message::Binary(bytes))) => {
                        let frame = Input::Frame { link: RELAY_LINK, bytes: &bytes };
                        self.node.handle(self.now(), frame);
                    }
                    Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                    _ => return false,
                }
            }
        }
    }

    /// Handles the outputs of the node. Returns the frames to send.
    fn drain(&mut self) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        loop {
            let (mut has_unsynced, mut has_job) = (false, false);
            while let Some(output) = self.node.poll() {
                match output {
                    Output::Send { frame, .. } => frames.push(frame),
                    Output::Persist(batch) => {
                        self.journal.append(batch).expect("append to the log");
                        has_unsynced = true;
                    }
                    Output::Job(job) => {
                        self.store_worker.begin(job);
                        has_job = true;
                    }
                    Output::Hash(mut hashing) => {
                        while !hashing.step(u64::MAX) {}
                        self.node.handle(self.now(), Input::Hashed(hashing));
                    }
                    Output::Report(report) => {
                        self.reports.send_replace(Some(report));
                    }
                    Output::Halt(reason) => panic!("the member halted: {reason}"),
                    Output::Reply { .. }
                    | Output::Close { .. }
                    | Output::Sidecar(_)
                    | Output::Formed(_)
                    | Output::Peers { .. }
                    | Output::Left => {}
                }
            }
            if !has_unsynced && !has_job {
                return frames;
            }
            if has_unsynced {
                let number = self.journal.sync().expect("sync");
                self.node.handle(self.now(), Input::Persisted { number });
            }
            while has_job {
                if let Progress::Done(done) = self.store_worker.step().expect("step the job") {
                    self.node.handle(self.now(), Input::Done(done));
                    has_job = false;
                }
            }
        }
    }
}
