// One build's member, with its disk in memory. Taken in once for each build, whose `api`, `node`
// and `storage` are there by these names.

use self::api::Message as _;
use self::api::frame::Frame;
use self::api::identity::Incarnation;
use self::api::session::ClientMessage;
use self::node::{Config, Input, LinkKind, Logins, Node, Output, StorageLimits, Timing};
use self::storage::{
    Journal, LogOptions, MemDirectory, Opened, Progress, StoreWorker, StoreWorkerOptions,
};
use super::{Effect, Event, Files};

/// Small, so that logs are cut and stores are moved often.
const LIMITS: StorageLimits =
    StorageLimits { flush_entries: 10, keep_entries: 5, ..StorageLimits::NATIVE };
const LOG: LogOptions =
    LogOptions { log_id: 1, preallocate: 4096, reserve: 2048, segment_bytes: 16 * 1024 };
const STORE: StoreWorkerOptions =
    StoreWorkerOptions { cache_bytes: 256 * 1024, step_rows: 16, job_steps: 3, reserve_bytes: 0 };

pub(crate) struct Member {
    node: Node,
    journal: Journal<MemDirectory>,
    store_worker: StoreWorker<MemDirectory>,
    directory: MemDirectory,
    level: u32,
}

/// Starts a member on what its directory holds.
pub(crate) fn start(
    (name, all): (&str, &[String]),
    files: Files,
    nonce: u64,
    now: u64,
) -> Result<Box<dyn super::Member>, String> {
    let directory = MemDirectory::with_files(files);
    let opened = Opened::open(directory.clone(), LOG, STORE, node::generation);
    let Opened { journal, store_worker, recovered, base } =
        opened.map_err(|error| error.to_string())?;
    let config = Config {
        cluster: "default".into(),
        token: String::new(),
        cluster_key: None,
        name: name.into(),
        initial: all.to_vec(),
        learners: Vec::new(),
        changes: <_>::default(),
        incarnation: Incarnation(u128::from(nonce)),
        nonce,
        seed: nonce,
        level: node::LEVEL,
        build: String::new(),
        urls: <_>::default(),
        logins: Logins::new(nonce.into()),
        timing: Timing::default(),
        limits: LIMITS,
    };
    let node = Node::new(config, now, &recovered, base).map_err(|error| error.to_string())?;
    Ok(Box::new(Member { node, journal, store_worker, directory, level: 0 }))
}

impl super::Member for Member {
    fn handle(&mut self, now: u64, event: Event<'_>) {
        let input = match event {
            Event::Tick => Input::Tick,
            Event::Up(link) => Input::LinkUp { link, kind: LinkKind::Peer },
            Event::Down(link) => Input::LinkDown { link },
            Event::Frame(link, bytes) => Input::Frame { link, bytes },
            Event::Ask(bytes) => {
                let message = ClientMessage::decode(bytes).expect("a message");
                Input::Client { session: 1, message }
            }
        };
        self.node.handle(now, input);
    }

    fn poll(&mut self, now: u64) -> Option<Effect> {
        while let Some(output) = self.node.poll() {
            match output {
                Output::Send { link, frame } => {
                    Frame::decode(&frame).expect("what it sends it can read");
                    return Some(Effect::Frame(link, frame));
                }
                Output::Persist(batch) => {
                    self.journal.append(batch).expect("memory takes it");
                    let number = self.journal.sync().expect("memory takes it");
                    self.node.handle(now, Input::Persisted { number });
                }
                Output::Job(job) => {
                    self.store_worker.begin(job);
                    let done = loop {
                        if let Progress::Done(done) =
                            self.store_worker.step().expect("memory takes it")
                        {
                            break done;
                        }
                    };
                    self.node.handle(now, Input::Done(done));
                }
                Output::Reply { message, .. } => {
                    return Some(Effect::Answer(message.encode_to_vec()));
                }
                Output::Report(report) => self.level = report.level,
                Output::Halt(reason) => return Some(Effect::Halt(reason)),
                _ => {}
            }
        }
        None
    }

    fn level(&self) -> u32 {
        self.level
    }

    fn files(&self) -> Files {
        self.directory.image()
    }
}
