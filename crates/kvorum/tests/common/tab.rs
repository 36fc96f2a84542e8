//! A member at a relay, with what sets a member in a browser apart from a server: it has no
//! address, and little memory for reads.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use api::frame::MemberIdentity;
use api::identity::Incarnation;
use api::limits::RequestLimits;
use api::member_keys::KeyPair;
use driver::Driver;
use futures_util::{SinkExt, StreamExt};
use node::{Config, Input, LinkKind, Logins, MembershipConfig, Output, StorageLimits, Timing};
use storage::{LogOptions, MemDirectory, Opened, StoreWorkerOptions};
use tokio_tungstenite::tungstenite::Message;

use super::wait::eventually;
use super::{Hub, Socket};

/// The id by which the node refers to its only link, the WebSocket to the hub.
const RELAY_LINK: u32 = 0;

/// The limit on one read, which members in JavaScript have, too.
pub(crate) const READ_BYTES: usize = 64 * 1024 * 1024;

const STORE_WORKER: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 1024 * 1024,
    step_rows: 1000,
    job_steps: 4,
    reserve: storage::ReserveSize::NONE,
    resumes_copy: false,
    sweeps: false,
};

/// Starts a cluster of one member, and waits until it serves. It ends with the hub.
pub(crate) async fn start(hub: &Hub) {
    spawn(config(), hub.socket().await);
    eventually("the member", async || hub.get("/health", &[]).await.starts_with("HTTP/1.1 200"))
        .await;
}

/// Starts a guest, and waits until it has joined. It ends with its socket.
pub(crate) async fn join(socket: Socket, name: &str, invitation: u128) -> Running {
    let (random, invitation) = (name.bytes().map(u64::from).sum::<u64>(), Some(invitation));
    let config = Config {
        token: node::DEFAULT_TOKEN.into(),
        name: name.into(),
        initial: vec![name.into()],
        membership: MembershipConfig {
            joins: true,
            invitation,
            is_permanent: false,
            ..<_>::default()
        },
        incarnation: Incarnation(random.into()),
        nonce: random,
        build: String::new(),
        ..config()
    };
    let guest = spawn(config, socket);
    eventually("the guest joins", async || guest.identity().formed.is_some()).await;
    guest
}

/// What a test knows of a member that it has started.
pub(crate) struct Running {
    pub(crate) key: KeyPair,
    seen: Arc<Mutex<Seen>>,
}

#[derive(Default)]
struct Seen {
    identity: MemberIdentity,
    revision: i64,
    sent: Vec<Vec<u8>>,
    received: Vec<Vec<u8>>,
}

impl Running {
    fn seen<T>(&self, read: impl FnOnce(&Seen) -> T) -> T {
        read(&self.seen.lock().expect("the member has not panicked"))
    }

    pub(crate) fn identity(&self) -> MemberIdentity {
        self.seen(|seen| seen.identity.clone())
    }

    pub(crate) fn revision(&self) -> i64 {
        self.seen(|seen| seen.revision)
    }

    /// The frames that a guest has sent.
    pub(crate) fn sent(&self) -> Vec<Vec<u8>> {
        self.seen(|seen| seen.sent.clone())
    }

    /// The frames that a guest has received.
    pub(crate) fn received(&self) -> Vec<Vec<u8>> {
        self.seen(|seen| seen.received.clone())
    }
}

fn spawn(config: Config, socket: Socket) -> Running {
    let (is_guest, seen) = (config.membership.joins, Arc::<Mutex<Seen>>::default());
    let log = LogOptions::new(1, 0);
    let opened = Opened::open(MemDirectory::new(), log, STORE_WORKER, node::generation);
    let opened = opened.expect("open the directory");
    let driver = Driver::start(config, 0, opened).expect("the directory is empty");
    let key = driver.node.credentials().1.unwrap_or_else(|| KeyPair::new([0; 32]));
    let (started, watched) = (Instant::now(), is_guest.then(|| seen.clone()));
    tokio::spawn(Tab { driver, started, watched }.run(socket));
    Running { key, seen }
}

fn config() -> Config {
    Config {
        cluster: "default".into(),
        token: String::new(),
        cluster_key: None,
        name: "1".into(),
        shown_name: String::new(),
        initial: vec!["1".into()],
        learners: Vec::new(),
        membership: <_>::default(),
        incarnation: Incarnation(1),
        nonce: 1,
        seed: 1,
        entropy: node::Entropy::new(|| {
            let mut bytes = [0; 32];
            getrandom::fill(&mut bytes).expect("random bytes");
            bytes
        }),
        level: node::LEVEL,
        build: "b1".into(),
        urls: Default::default(),
        logins: Logins { bcrypt_cost: 4, ..Logins::new(1) },
        timing: Timing::default(),
        limits: StorageLimits {
            requests: RequestLimits { read_bytes: READ_BYTES, ..RequestLimits::DEFAULT },
            ..StorageLimits::NATIVE
        },
        hosting: <_>::default(),
    }
}

/// Gives a node, which does no I/O itself, a clock and a socket.
struct Tab {
    driver: Driver<MemDirectory>,
    started: Instant,
    watched: Option<Arc<Mutex<Seen>>>,
}

impl Tab {
    fn now(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).expect("milliseconds fit in u64")
    }

    fn record(&self, update: impl FnOnce(&mut Seen)) {
        if let Some(mut seen) = self.watched.as_ref().and_then(|seen| seen.lock().ok()) {
            seen.identity = self.driver.node.credentials().0;
            seen.revision = self.driver.node.raft_view().map_or(0, |view| view.revision);
            update(&mut seen);
        }
    }

    /// Exchanges frames with the relay until the socket closes.
    async fn run(mut self, mut socket: Socket) -> Option<()> {
        self.driver
            .node
            .handle(self.now(), Input::LinkUp { link: RELAY_LINK, kind: LinkKind::Relay });
        loop {
            for frame in self.drain() {
                self.record(|seen| seen.sent.push(frame.clone()));
                socket.send(Message::binary(frame)).await.ok()?;
            }
            let wait = Duration::from_millis(self.driver.node.wake_at().saturating_sub(self.now()));
            tokio::select! {
                () = tokio::time::sleep(wait) => self.driver.node.handle(self.now(), Input::Tick),
                message = socket.next() => if let Message::Binary(bytes) = message?.ok()? {
                    self.record(|seen| seen.received.push(bytes.to_vec()));
                    let frame = Input::Frame { link: RELAY_LINK, bytes: &bytes };
                    self.driver.node.handle(self.now(), frame);
                },
            }
        }
    }

    /// Handles the outputs of the node. Returns the frames to send.
    fn drain(&mut self) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        while let Some(output) = self.driver.poll_blocking(self.now()).expect("the disk works") {
            match output {
                Output::Send { frame, .. } => frames.push(frame),
                Output::Halt(reason) if reason.is_removal() => {}
                Output::Halt(reason) => panic!("the member halted: {reason}"),
                _ => {}
            }
        }
        frames
    }
}
