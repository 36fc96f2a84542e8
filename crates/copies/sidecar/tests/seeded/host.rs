//! A cluster of one member: a node with its files in memory, and its sidecar.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::identity::Incarnation;
use api::maintenance::{StatusRequest, StatusResponse};
use api::session::{Call, Request, Response, ServerMessage};
use api::sidecar::{FromSidecar, SidecarTasks};
use api::{Error, Result};
use driver::Driver;
use node::{Config, Input, Logins, Output, StorageLimits};
use sidecar::follow::Source;
use sidecar::{Sidecar, archive};
use storage::{Crash, LogOptions, MemDirectory, Opened, StoreWorkerOptions};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

/// The time since 1970 at which each test begins.
const START: Duration = Duration::from_secs(1_800_000_000);

/// Runs a test with paused time.
pub(crate) fn run<T>(test: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().expect("a runtime").block_on(async {
        sidecar::simulate_clock(START);
        test.await
    })
}

/// The seeds of a test: `KVORUM_TEST_ROUNDS` or else `usual`, from `KVORUM_TEST_SEED` or else 0.
pub(crate) fn seeds(usual: u64) -> std::ops::Range<u64> {
    let number = |name| std::env::var(name).ok().map(|text| text.parse().expect("a number"));
    let first = number("KVORUM_TEST_SEED").unwrap_or(0);
    first..first + number("KVORUM_TEST_ROUNDS").unwrap_or(usual)
}

/// The generator SplitMix64.
pub(crate) struct Rng(pub(crate) u64);

impl Rng {
    pub(crate) fn next(&mut self) -> u64 {
        node::splitmix64(&mut self.0)
    }

    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.next() % limit
    }

    pub(crate) fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }
}

/// The facts that the sidecar has reported to its host.
#[derive(Clone, Default)]
pub(crate) struct Reported {
    pub(crate) halt: Option<String>,
    pub(crate) archived_until_seconds: u64,
    pub(crate) archived_revision: i64,
}

enum Event {
    Sidecar(FromSidecar),
    Client(Request, oneshot::Sender<Result<Response>>),
}

struct SidecarHost {
    events: mpsc::UnboundedSender<Event>,
    reported: Arc<Mutex<Reported>>,
}

impl sidecar::Host for SidecarHost {
    fn send(&self, message: FromSidecar) {
        if let FromSidecar::Archived(archived) = &message {
            self.reported.lock().unwrap().archived_revision = archived.revision;
        }
        let _ = self.events.send(Event::Sidecar(message));
    }

    fn halt(&self, reason: String) {
        self.reported.lock().unwrap().halt = Some(reason);
    }

    fn set_archived_until(&self, seconds: u64) {
        self.reported.lock().unwrap().archived_until_seconds = seconds;
    }
}

/// A running member. Dropping it kills it.
pub(crate) struct Member {
    pub(crate) directory: MemDirectory,
    pub(crate) sidecar: Arc<Sidecar>,
    events: mpsc::UnboundedSender<Event>,
    reported: Arc<Mutex<Reported>>,
    task: JoinHandle<()>,
}

impl Member {
    pub(crate) fn start(
        directory: MemDirectory,
        rng: &mut Rng,
        follow: Option<Source>,
        archive: Option<archive::Settings>,
    ) -> Self {
        let tasks = SidecarTasks { follows: follow.is_some(), archives: archive.is_some() };
        Self::start_with(directory, config(rng), rng, tasks, follow, archive)
    }

    /// Starts a member that archives only by [`Sidecar::upload_once`].
    pub(crate) fn sleeper(directory: MemDirectory, rng: &mut Rng) -> Self {
        Self::sleeper_of(directory, rng, node::DEFAULT_TOKEN)
    }

    /// Starts a sleeper of the cluster with this token.
    pub(crate) fn sleeper_of(directory: MemDirectory, rng: &mut Rng, token: &str) -> Self {
        let tasks = SidecarTasks { follows: false, archives: true };
        let config = Config { token: token.into(), ..config(rng) };
        Self::start_with(directory, config, rng, tasks, None, None)
    }

    fn start_with(
        directory: MemDirectory,
        config: Config,
        rng: &mut Rng,
        tasks: SidecarTasks,
        follow: Option<Source>,
        archive: Option<archive::Settings>,
    ) -> Self {
        let log = LogOptions::new(rng.next(), 64 * 1024);
        let store = StoreWorkerOptions {
            cache_bytes: 1 << 20,
            step_rows: 200,
            job_steps: 4,
            reserve: storage::ReserveSize::NONE,
            resumes_copy: false,
            sweeps: false,
        };
        let opened = Opened::open(directory.clone(), log, store, node::generation).expect("open");
        let mut driver = Driver::start(config, 0, opened).expect("start");
        driver.node.handle(0, Input::Sidecar(tasks.into()));
        let ((events, inbox), reported) = (mpsc::unbounded_channel(), Arc::default());
        let host = SidecarHost { events: events.clone(), reported: Arc::clone(&reported) };
        let sidecar = Arc::new(Sidecar::start(host, follow, archive));
        Self {
            directory,
            sidecar: sidecar.clone(),
            events,
            reported,
            task: tokio::spawn(serve(driver, sidecar, inbox)),
        }
    }

    /// Kills the member as a power cut does, and returns its files.
    pub(crate) async fn crash(mut self) -> MemDirectory {
        // Copy the files first, because the store writes to its file when it is dropped.
        self.directory.crash(Crash::Lose);
        let directory = MemDirectory::with_files(self.directory.image());
        self.task.abort();
        let end = (&mut self.task).await;
        assert!(end.is_err_and(|end| end.is_cancelled()), "the member has failed");
        directory
    }

    /// Makes a call as an anonymous client.
    pub(crate) async fn call<A: TryFrom<Response>>(
        &self,
        request: impl Into<Request>,
    ) -> Result<A> {
        let (reply, answer) = oneshot::channel();
        self.events.send(Event::Client(request.into(), reply)).map_err(|_| Error::Stopped)?;
        let response = answer.await.map_err(|_| Error::Stopped)??;
        Ok(A::try_from(response).ok().expect("the response has the type of its request"))
    }

    /// The lines that `endpoint status` shows.
    pub(crate) async fn status(&self) -> String {
        let status = self.call::<StatusResponse>(StatusRequest {}).await;
        status.map_or_else(|error| error.to_string(), |status| status.errors.join("\n"))
    }

    pub(crate) fn reported(&self) -> Reported {
        self.reported.lock().unwrap().clone()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn config(rng: &mut Rng) -> Config {
    Config {
        cluster: "seeded".into(),
        token: node::DEFAULT_TOKEN.into(),
        cluster_key: None,
        name: "a".into(),
        shown_name: String::new(),
        initial: vec!["a".into()],
        learners: Vec::new(),
        membership: <_>::default(),
        incarnation: Incarnation(rng.next().into()),
        nonce: rng.next(),
        seed: rng.next(),
        entropy: node::Entropy::seeded(1),
        level: node::LEVEL,
        build: String::new(),
        urls: <_>::default(),
        logins: Logins::new(rng.next().into()),
        timing: <_>::default(),
        // Flush often, so that compactions remove rows.
        limits: StorageLimits { flush_rows: 20, ..StorageLimits::WORKER },
        hosting: <_>::default(),
    }
}

/// Passes inputs to the node, and carries out its outputs at once.
async fn serve(
    mut driver: Driver<MemDirectory>,
    sidecar: Arc<Sidecar>,
    mut inbox: mpsc::UnboundedReceiver<Event>,
) {
    let (started, mut id, mut callers) = (Instant::now(), 0, BTreeMap::new());
    let mut input = Input::Tick;
    loop {
        let now = started.elapsed().as_millis() as u64;
        driver.node.handle(now, input);
        while let Some(output) = driver.poll_blocking(now).expect("the disk works") {
            match output {
                Output::Sidecar(message) => sidecar.handle(message),
                Output::Reply { message: ServerMessage::Response(answer), .. } => {
                    let reply: Option<oneshot::Sender<_>> = callers.remove(&answer.id);
                    if let Some(reply) = reply {
                        drop(reply.send(answer.result));
                    }
                }
                Output::Halt(reason) => panic!("the node has halted: {reason}"),
                _ => {}
            }
        }
        let wake_at = started + Duration::from_millis(driver.node.wake_at().max(now + 1));
        input = tokio::select! {
            biased;
            Some(event) = inbox.recv() => match event {
                Event::Sidecar(message) => Input::Sidecar(message),
                Event::Client(request, reply) => {
                    id += 1;
                    callers.insert(id, reply);
                    Input::Client { session: 1, message: Call::new(id, request).into() }
                }
            },
            () = sleep_until(wake_at) => Input::Tick,
        };
    }
}
