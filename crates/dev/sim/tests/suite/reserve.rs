//! The driver's rule for the reserve of a small log, on a disk that fills up.

use api::Error;
use api::identity::Incarnation;
use api::kv::PutRequest;
use api::limits::RequestLimits;
use api::session::{Call, ServerMessage};
use driver::Driver;
use node::{Config, Input, Logins, Output, StorageLimits};
use storage::{
    Faults, FaultyDirectory, LogOptions, MemDirectory, Opened, ReserveSize, StoreWorkerOptions,
};

const KB: usize = 1024;

/// The time for which the reserve keeps the space of a request.
const REQUEST_LIFE_MS: u64 = 8000;

const LOG: LogOptions =
    LogOptions { log_id: 1, preallocate: 4096, reserve: 16 * 1024, segment_bytes: 1 << 30 };

const STORE: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 256 * KB,
    step_rows: 16,
    job_steps: 3,
    reserve: ReserveSize::NONE,
    resumes_copy: false,
    sweeps: false,
};

#[test]
fn the_reserve_grows_to_the_largest_request_that_can_be_valid() {
    let mut member = Member::start();
    for (request, largest) in [
        (100 * KB, 100 * KB),
        (50 * KB, 100 * KB),
        (200 * KB, 200 * KB),
        (usize::MAX, RequestLimits::DEFAULT.bytes),
    ] {
        assert!(!member.announce(request));
        assert!(member.has_reserve_for(largest), "after {request} bytes");
    }
}

#[test]
fn the_reserve_stays_while_the_disk_has_room() {
    let mut member = Member::start();
    assert!(!member.announce(100 * KB));
    member.retry_at(10 * REQUEST_LIFE_MS);
    assert_eq!(member.put(1), Ok(()));

    member.leave_free(0);
    assert!(!member.announce(100 * KB), "the space is still allocated");
}

#[test]
fn a_request_that_does_not_fit_is_refused_before_it_blocks_the_log() {
    let mut member = Member::start();
    member.leave_free(64 * KB);
    assert!(member.announce(200 * KB));
    assert_eq!(member.put(200 * KB), Err(Error::NoSpace));
    assert!(!member.driver.has_unsynced());
}

#[test]
fn a_full_disk_halves_the_reserve_once_for_each_life_of_a_request() {
    let mut member = Member::start();
    member.leave_free(64 * KB);
    assert!(member.announce(200 * KB));

    assert!(member.retry_at(REQUEST_LIFE_MS), "the request may still be proposed");
    assert!(member.retry_at(REQUEST_LIFE_MS + 1), "100 KB do not fit");
    assert!(member.retry_at(2 * REQUEST_LIFE_MS + 1), "the last halving is too recent");
    assert!(!member.retry_at(2 * REQUEST_LIFE_MS + 2), "50 KB fit");
    assert!(member.has_reserve_for(50 * KB));
}

#[test]
fn only_a_request_that_needs_more_than_half_delays_the_halving() {
    for (request, stays_full) in [(50 * KB, false), (50 * KB + 1, true)] {
        let mut member = Member::start();
        member.leave_free(64 * KB);
        assert!(member.announce(100 * KB));

        member.now = REQUEST_LIFE_MS;
        member.announce(request);
        assert_eq!(member.retry_at(REQUEST_LIFE_MS + 1), stays_full, "{request} bytes");
    }
}

/// The only member of a cluster, whose reserve follows the requests.
struct Member {
    driver: Driver<FaultyDirectory<MemDirectory>>,
    directory: FaultyDirectory<MemDirectory>,
    now: u64,
}

impl Member {
    fn start() -> Self {
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        let opened = Opened::open(directory.clone(), LOG, STORE, node::generation).unwrap();
        let mut driver = Driver::start(config(), 0, opened).unwrap();
        driver.reserve_by_requests();

        let mut member = Self { driver, directory, now: 0 };
        member.drain();
        assert_eq!(member.put(1), Ok(()));
        member
    }

    fn leave_free(&self, bytes: usize) {
        self.directory.set_capacity(Some(self.directory.used() + bytes as u64));
    }

    /// Announces a request. Returns whether the disk lacks the space for it.
    fn announce(&mut self, bytes: usize) -> bool {
        self.driver.reserve_for(self.now, bytes).unwrap()
    }

    /// Syncs, as a host does on a full disk. Returns whether the disk is still full.
    fn retry_at(&mut self, now: u64) -> bool {
        self.now = now;
        self.driver.persist(now).unwrap();
        self.drain();
        self.driver.journal.needs_retry()
    }

    /// Whether the log has allocated the space for such a request, and no more than that.
    fn has_reserve_for(&self, request_bytes: usize) -> bool {
        let wanted = LOG.reserve + request_bytes as u64;
        (wanted..wanted + LOG.preallocate).contains(&self.driver.journal.log().free_space())
    }

    fn put(&mut self, bytes: usize) -> api::Result<()> {
        let put = PutRequest { key: "a".into(), value: vec![1; bytes].into(), ..<_>::default() };
        let message = Call::new(1, put.into()).into();
        self.driver.node.handle(self.now, Input::Client { session: 1, message });

        // A refusal waits for the alarm, which a tick raises.
        for _ in 0..20 {
            if let Some(outcome) = self.drain() {
                return outcome;
            }
            self.now = self.driver.node.wake_at();
            self.driver.node.handle(self.now, Input::Tick);
        }
        panic!("the put is not answered");
    }

    /// Runs the member until it waits. Returns the outcome of a request, if one is answered.
    fn drain(&mut self) -> Option<api::Result<()>> {
        let mut outcome = None;
        while let Some(output) = self.driver.poll_blocking(self.now).unwrap() {
            if let Output::Reply { message: ServerMessage::Response(answer), .. } = output {
                outcome = Some(answer.result.map(drop));
            }
        }
        outcome
    }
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
        entropy: node::Entropy::seeded(1),
        level: node::LEVEL,
        build: String::new(),
        urls: <_>::default(),
        logins: Logins::new(1),
        timing: <_>::default(),
        limits: StorageLimits::WORKER,
        hosting: <_>::default(),
    }
}
