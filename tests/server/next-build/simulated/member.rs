// A member with its disk in memory. This file is included once for each build, and uses that
// build's crates under the names `api`, `driver`, `node` and `storage`.

use self::api::Message as _;
use self::api::frame::Frame;
use self::api::identity::Incarnation;
use self::api::session::ClientMessage;
use self::driver::Driver;
use self::node::{Config, Input, LinkKind, Logins, Output, StorageLimits, Timing};
use self::storage::{LogOptions, MemDirectory, Opened, StoreWorkerOptions};
use super::{Effect, Event, Files};

/// Small, so that the log is truncated and the store is flushed often.
const LIMITS: StorageLimits =
    StorageLimits { flush_entries: 10, keep_entries: 5, ..StorageLimits::NATIVE };
const LOG: LogOptions =
    LogOptions { log_id: 1, preallocate: 4096, reserve: 2048, segment_bytes: 16 * 1024 };
const STORE: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 256 * 1024,
    step_rows: 16,
    job_steps: 3,
    reserve: storage::ReserveSize::NONE,
    resumes_copy: false,
    sweeps: false,
};

pub(crate) struct Member {
    driver: Driver<MemDirectory>,
    directory: MemDirectory,
    level: u32,
}

/// Starts a member on a directory with these files.
pub(crate) fn start(
    (name, all): (&str, &[String]),
    files: Files,
    nonce: u64,
    now: u64,
) -> Result<Box<dyn super::Member>, String> {
    let directory = MemDirectory::with_files(files);
    let opened = Opened::open(directory.clone(), LOG, STORE, node::generation);
    let opened = opened.map_err(|error| error.to_string())?;
    let config = Config {
        cluster: "default".into(),
        token: String::new(),
        cluster_key: None,
        name: name.into(),
        shown_name: String::new(),
        initial: all.to_vec(),
        learners: Vec::new(),
        membership: <_>::default(),
        incarnation: Incarnation(u128::from(nonce)),
        nonce,
        seed: nonce,
        entropy: node::Entropy::seeded(nonce),
        level: node::LEVEL,
        build: String::new(),
        urls: <_>::default(),
        logins: Logins::new(nonce.into()),
        timing: Timing::default(),
        limits: LIMITS,
        hosting: <_>::default(),
    };
    let driver = Driver::start(config, now, opened).map_err(|error| error.to_string())?;
    Ok(Box::new(Member { driver, directory, level: 0 }))
}

impl super::Member for Member {
    fn handle(&mut self, now: u64, event: Event<'_>) {
        let input = match event {
            Event::Tick => Input::Tick,
            Event::Up(link) => Input::LinkUp { link, kind: LinkKind::Peer },
            Event::Down(link) => Input::LinkDown { link },
            Event::Frame(link, bytes) => Input::Frame { link, bytes },
            Event::Request(bytes) => {
                let message = ClientMessage::decode(bytes).expect("decode the request");
                Input::Client { session: 1, message }
            }
        };
        self.driver.node.handle(now, input);
    }

    fn poll(&mut self, now: u64) -> Option<Effect> {
        while let Some(output) = self.driver.poll_blocking(now).expect("the disk works") {
            match output {
                Output::Send { link, frame } => {
                    Frame::decode(&frame).expect("decode the sent frame");
                    return Some(Effect::Frame(link, frame));
                }
                Output::Reply { message, .. } => {
                    return Some(Effect::Answer(message.encode_to_vec()));
                }
                Output::Report(report) => self.level = report.level,
                Output::Halt(reason) => return Some(Effect::Halt(reason.text)),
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
