//! A cluster of several members with sidecars, and links between them. A member can be frozen:
//! it then handles nothing, and what is sent to it waits.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::identity::Incarnation;
use api::session::{Call, Request, Response, ServerMessage};
use api::sidecar::{FromSidecar, SidecarTasks};
use api::{Error, Result};
use driver::Driver;
use node::{Config, Input, LinkKind, Logins, Output, StorageLimits};
use sidecar::Sidecar;
use sidecar::archive::Settings;
use sidecar::follow::Source;
use storage::{Crash, LogOptions, MemDirectory, Opened, StoreWorkerOptions};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use crate::host::Rng;

/// An input for a node. The link to a member has that member's index as its id.
enum Event {
    Input(Input<'static>),
    Frame(u32, Vec<u8>),
    Client(Request, oneshot::Sender<Result<Response>>),
}

type Events = mpsc::UnboundedSender<Event>;

/// The connection from a sidecar to its node, with the last archived revision and status line.
#[derive(Clone)]
struct SidecarHost(Events, Arc<Mutex<(i64, String)>>);

impl sidecar::Host for SidecarHost {
    fn send(&self, message: FromSidecar) {
        match &message {
            FromSidecar::Archived(archived) => self.1.lock().unwrap().0 = archived.revision,
            FromSidecar::Status(lines) => self.1.lock().unwrap().1.clone_from(&lines.archive),
            _ => {}
        }
        let _ = self.0.send(Event::Input(Input::Sidecar(message)));
    }

    fn halt(&self, reason: String) {
        panic!("the sidecar has halted: {reason}");
    }
}

pub(crate) struct Member {
    pub(crate) is_frozen: watch::Sender<bool>,
    directory: MemDirectory,
    host: SidecarHost,
    task: JoinHandle<()>,
}

/// Starts a member in each directory. `tasks` gets the member's index and its `is_frozen`.
pub(crate) fn start(
    directories: Vec<MemDirectory>,
    rng: &mut Rng,
    tasks: impl Fn(usize, watch::Sender<bool>) -> (Option<Source>, Option<Settings>),
) -> Vec<Member> {
    let (all, inboxes): (Vec<Events>, Vec<_>) =
        directories.iter().map(|_| mpsc::unbounded_channel()).unzip();
    for (own, events) in all.iter().enumerate() {
        for link in (0..all.len()).filter(|&link| link != own) {
            let _ = events
                .send(Event::Input(Input::LinkUp { link: link as u32, kind: LinkKind::Peer }));
        }
    }
    let start_one = |(own, (directory, inbox)): (usize, (MemDirectory, _))| {
        let log = LogOptions::new(rng.next(), 64 * 1024);
        let store = StoreWorkerOptions {
            cache_bytes: 1 << 20,
            step_rows: 200,
            job_steps: 4,
            reserve: storage::ReserveSize::NONE,
            resumes_copy: false,
            sweeps: false,
        };
        let opened = Opened::open(directory.clone(), log, store, node::generation).unwrap();
        let config = config(own, all.len(), rng);
        let mut driver = Driver::start(config, 0, opened).unwrap();
        let (host, is_frozen) =
            (SidecarHost(all[own].clone(), Arc::default()), watch::Sender::new(false));
        let (follow, archive) = tasks(own, is_frozen.clone());
        // The node must know of the archive before its first turn, in which it could purge.
        let tasks = SidecarTasks { follows: follow.is_some(), archives: archive.is_some() };
        driver.node.handle(0, Input::Sidecar(tasks.into()));
        let sidecar = Sidecar::start(host.clone(), follow, archive);
        let links = (own as u32, all.clone());
        let task = tokio::spawn(serve(driver, sidecar, inbox, links, is_frozen.subscribe()));
        Member { is_frozen, directory, host, task }
    };
    directories.into_iter().zip(inboxes).enumerate().map(start_one).collect()
}

impl Member {
    /// Kills the member as a power cut does, and returns its files.
    pub(crate) async fn crash(self) -> MemDirectory {
        self.directory.crash(Crash::Lose);
        let directory = MemDirectory::with_files(self.directory.image());
        self.task.abort();
        assert!(self.task.await.is_err_and(|end| end.is_cancelled()), "the member has failed");
        directory
    }

    pub(crate) async fn call(&self, request: impl Into<Request>) -> Result<Response> {
        let (reply, answer) = oneshot::channel();
        self.host.0.send(Event::Client(request.into(), reply)).map_err(|_| Error::Stopped)?;
        answer.await.map_err(|_| Error::Stopped)?
    }

    /// The revision up to which the sidecar lets the node purge.
    pub(crate) fn archived_revision(&self) -> i64 {
        self.host.1.lock().unwrap().0
    }

    /// The line about the archive in `endpoint status`.
    pub(crate) fn status(&self) -> String {
        self.host.1.lock().unwrap().1.clone()
    }
}

fn config(own: usize, count: usize, rng: &mut Rng) -> Config {
    Config {
        cluster: "seeded".into(),
        token: node::DEFAULT_TOKEN.into(),
        cluster_key: None,
        name: format!("m{own}"),
        shown_name: String::new(),
        initial: (0..count).map(|index| format!("m{index}")).collect(),
        learners: Vec::new(),
        membership: <_>::default(),
        incarnation: Incarnation(rng.next().into()),
        nonce: rng.next(),
        seed: rng.next(),
        entropy: node::Entropy::seeded(own as u64),
        level: node::LEVEL,
        build: String::new(),
        urls: <_>::default(),
        logins: Logins::new(rng.next().into()),
        timing: <_>::default(),
        limits: StorageLimits::WORKER,
        hosting: <_>::default(),
    }
}

/// Passes inputs to the node, and carries out its outputs at once.
async fn serve(
    mut driver: Driver<MemDirectory>,
    sidecar: Sidecar,
    mut inbox: mpsc::UnboundedReceiver<Event>,
    (own, peers): (u32, Vec<Events>),
    mut is_frozen: watch::Receiver<bool>,
) {
    let (started, mut id) = (Instant::now(), 0);
    let mut callers: BTreeMap<u64, oneshot::Sender<_>> = BTreeMap::new();
    let mut event = Event::Input(Input::Tick);
    loop {
        is_frozen.wait_for(|is_frozen| !is_frozen).await.unwrap();
        let now = started.elapsed().as_millis() as u64;
        match event {
            Event::Input(input) => driver.node.handle(now, input),
            Event::Frame(link, bytes) => {
                driver.node.handle(now, Input::Frame { link, bytes: &bytes });
            }
            Event::Client(request, reply) => {
                id += 1;
                callers.insert(id, reply);
                driver.node.handle(
                    now,
                    Input::Client { session: 1, message: Call::new(id, request).into() },
                );
            }
        }
        while let Some(output) = driver.poll_blocking(now).expect("the disk works") {
            match output {
                Output::Send { link, frame } => {
                    drop(peers[link as usize].send(Event::Frame(own, frame)));
                }
                Output::Sidecar(message) => sidecar.handle(message),
                Output::Reply { message: ServerMessage::Response(answer), .. } => {
                    if let Some(reply) = callers.remove(&answer.id) {
                        drop(reply.send(answer.result));
                    }
                }
                Output::Halt(reason) => panic!("{reason}"),
                Output::Close { reason, .. } => panic!("{reason}"),
                _ => {}
            }
        }
        let wake_at = started + Duration::from_millis(driver.node.wake_at().max(now + 1));
        event = tokio::select! {
            biased;
            Some(event) = inbox.recv() => event,
            () = sleep_until(wake_at) => Event::Input(Input::Tick),
        };
    }
}
