//! The leases of a member that sleeps end by the wall clock: never early, and before any answer
//! that comes later. Its history is compacted by itself.

use std::collections::BTreeMap;

use api::Error;
use api::identity::Incarnation;
use api::kv::{PutRequest, RangeRequest};
use api::lease::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest};
use api::session::{Answer, Call, ClientMessage, Request, Response, ServerMessage};
use node::{Config, Logins, Retention, StorageLimits, restored};
use sim::host_fault::HostFault;
use sim::random::Random;
use sim::{Cluster, Links, Settings};
use storage::{Crash, Log, LogOptions, MemDirectory, Restore};

const NAME: &str = "1";
const SEEDS: u64 = 40;
const STEPS: i64 = 200;
const HISTORY: Retention = Retention { ms: 20_000, revisions: 0 };

#[test]
fn leases_end_by_the_wall_clock() {
    for seed in 0..SEEDS {
        assert_eq!(run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn a_deadline_that_is_not_durable_is_detected() {
    for fault in [HostFault::NoSync, HostFault::EntryForgotten] {
        let is_early = |seed| run(seed, Some(fault)).is_err_and(|why| why.contains("early"));
        assert!((0..SEEDS).any(is_early), "{fault:?}");
    }
}

#[test]
fn a_lease_from_a_backup_gets_its_ttl_once() {
    let mut store = Store::new(Settings { sleeps: Some(HISTORY), ..Settings::default() });
    store.cluster.set_disk(NAME, restored_with_lease(7, 60).image());
    for expected in [vec![7], vec![7], vec![7], vec![]] {
        store.restart(Crash::Lose, 25_000);
        assert_eq!(store.leases(), expected);
        store.pass(100);
    }
}

#[test]
fn history_is_compacted_by_its_number_of_revisions() {
    let sleeps = Some(Retention { ms: 0, revisions: 20 });
    let mut store = Store::new(Settings { sleeps, ..Settings::default() });
    store.restart(Crash::Lose, 0);
    for revision in 2..100 {
        store.ask(PutRequest { key: "a".into(), ..<_>::default() }.into()).unwrap();
        store.pass(100);
        let mut read = |revision| {
            store.ask(RangeRequest { key: "a".into(), revision, ..<_>::default() }.into()).err()
        };
        assert_eq!(read((revision - 20).max(1)), None);
        assert!(revision < 24 || read(revision - 23) == Some(Error::Compacted), "{revision}");
    }
    assert_eq!(store.wake_at(), u64::MAX);
}

/// What a client knows of a lease, in wall time.
struct Lease {
    ttl_ms: u64,
    /// The deadline is not before this, because of a request that was answered.
    earliest: u64,
    /// The deadline is not after this, even if all unanswered requests have had their effect.
    latest: u64,
    /// The highest time that the clock has shown since the last answered request.
    highest: u64,
}

fn run(seed: u64, host_fault: Option<HostFault>) -> Result<(), String> {
    let mut random = Random::new(seed);
    let flush_entries = random.between(3, 60);
    let limits = StorageLimits { flush_entries, keep_entries: 0, ..StorageLimits::LOW_MEMORY };
    let sleeps = Some(HISTORY);
    let mut store =
        Store::new(Settings { seed, sync_ms: 5, limits, sleeps, host_fault, ..<_>::default() });
    store.restart(Crash::Lose, 0);
    let mut leases = BTreeMap::new();
    for step in 1..=STEPS {
        let chosen = leases.keys().nth(random.between(0, leases.len() as u64) as usize).copied();
        match (random.between(0, 8), chosen) {
            (0, _) => store.pass(random.between(0, 3000)),
            (1, _) if store.try_restart(Crash::Lose, random.between(0, 4000)) => {}
            (1, _) => return Err("it does not start".into()),
            (2, _) => store.step_back(random.between(0, 5000)),
            (3, _) => check(&mut store, &mut leases)?,
            (4..=6, Some(id)) => {
                let lease: &mut Lease = leases.get_mut(&id).unwrap();
                if random.in_1000(300) {
                    // The renewal is not durable yet when the deadline passes.
                    store.pass(lease.earliest.saturating_sub(store.wall() + 2));
                }
                renew(&mut store, &mut random, lease, LeaseKeepAliveRequest { id }.into())?;
            }
            _ => {
                let ttl = random.between(2, 20);
                let mut lease = Lease { ttl_ms: 1000 * ttl, earliest: 0, latest: 0, highest: 0 };
                let grant = LeaseGrantRequest { id: step, ttl: ttl.cast_signed() };
                renew(&mut store, &mut random, &mut lease, grant.into())?;
                leases.insert(step, lease);
                store.send(PutRequest { key: "a".into(), lease: step, ..<_>::default() }.into());
            }
        }
        leases.values_mut().for_each(|lease| lease.highest = lease.highest.max(store.wall()));
    }
    check(&mut store, &mut leases)?;
    store.pass(1_000_000);
    (store.wake_at() == u64::MAX).then_some(()).ok_or("it does not come to rest".into())
}

/// Grants or renews a lease. The member may crash before it answers.
fn renew(
    store: &mut Store,
    random: &mut Random,
    lease: &mut Lease,
    request: Request,
) -> Result<(), String> {
    let sent_at = store.wall();
    let answer = if random.in_1000(200) {
        store.send(request);
        store.pass(random.between(0, 7));
        let crash = if random.in_1000(500) { Crash::Lose } else { Crash::Keep };
        store.try_restart(crash, 0).then_some(()).ok_or("it does not start")?;
        store.answer()
    } else {
        Some(store.ask(request))
    };
    lease.latest = lease.latest.max(store.wall() + lease.ttl_ms);
    match answer {
        Some(Ok(Response::LeaseKeepAlive(renewed))) if renewed.ttl == 0 => lease.latest = 0,
        Some(Ok(_)) => {
            (lease.earliest, lease.highest) = (lease.earliest.max(sent_at + lease.ttl_ms), 0);
        }
        Some(Err(error)) => return Err(error.to_string()),
        None => {}
    }
    Ok(())
}

/// Compares the member's leases with what the client knows, and forgets those that have ended.
fn check(store: &mut Store, leases: &mut BTreeMap<i64, Lease>) -> Result<(), String> {
    let asked_at = store.wall();
    let alive = store.leases();
    for (id, lease) in leases.iter() {
        match alive.contains(id) {
            true if lease.latest <= asked_at => return Err(format!("lease {id} ends late")),
            false if lease.highest.max(store.wall()) < lease.earliest => {
                return Err(format!("lease {id} has ended early"));
            }
            _ => {}
        }
    }
    leases.retain(|id, _| alive.contains(id));
    Ok(())
}

/// A member that sleeps, with its client.
struct Store {
    cluster: Cluster,
    /// The milliseconds by which its clock is ahead of the virtual time.
    ahead_ms: u64,
    last_id: u64,
}

impl Store {
    fn new(settings: Settings) -> Self {
        let mut cluster = Cluster::new(Settings { links: Links::Direct, ..settings });
        cluster.add(NAME, NAME, "default", "token", &[NAME.into()]);
        let ahead_ms = 1_800_000_000_000;
        cluster.advance_clock(NAME, ahead_ms);
        Self { cluster, ahead_ms, last_id: 0 }
    }

    fn wall(&self) -> u64 {
        self.cluster.now() + self.ahead_ms
    }

    fn wake_at(&self) -> u64 {
        self.cluster.node(NAME).unwrap().wake_at()
    }

    fn pass(&mut self, ms: u64) {
        self.cluster.run_until(self.cluster.now() + ms);
    }

    fn step_back(&mut self, ms: u64) {
        self.ahead_ms -= ms;
        self.cluster.rewind_clock(NAME, ms);
    }

    fn restart(&mut self, crash: Crash, asleep_ms: u64) {
        assert!(self.try_restart(crash, asleep_ms));
    }

    fn try_restart(&mut self, crash: Crash, asleep_ms: u64) -> bool {
        self.cluster.crash(NAME, crash);
        self.pass(asleep_ms);
        self.cluster.start(NAME).is_ok()
    }

    fn send(&mut self, request: Request) {
        self.last_id += 1;
        self.cluster.replies.clear();
        let message = ClientMessage::Request(Call::new(self.last_id, request));
        assert!(self.cluster.send_message(NAME, &message));
    }

    /// The answer to the last request, if it has come.
    fn answer(&self) -> Option<api::Result<Response>> {
        self.cluster.replies.iter().find_map(|(_, message)| match message {
            ServerMessage::Response(Answer { id, result }) if *id == self.last_id => {
                Some(result.clone())
            }
            _ => None,
        })
    }

    fn ask(&mut self, request: Request) -> api::Result<Response> {
        self.send(request);
        let until = self.cluster.now() + 10_000;
        while self.answer().is_none() && self.cluster.step(until) {}
        self.answer().expect("the request is answered")
    }

    fn leases(&mut self) -> Vec<i64> {
        match self.ask(LeaseLeasesRequest::default().into()) {
            Ok(Response::LeaseLeases(list)) => list.leases.iter().map(|lease| lease.id).collect(),
            other => panic!("{other:?}"),
        }
    }
}

/// A directory that is restored from a backup with one lease.
fn restored_with_lease(id: i64, ttl: i64) -> MemDirectory {
    let config = Config {
        cluster: "default".into(),
        token: "token".into(),
        cluster_key: None,
        name: NAME.into(),
        shown_name: String::new(),
        initial: vec![NAME.into()],
        learners: Vec::new(),
        membership: <_>::default(),
        incarnation: Incarnation(1),
        nonce: 1,
        seed: 1,
        level: node::LEVEL,
        build: String::new(),
        urls: <_>::default(),
        logins: Logins::new(1),
        timing: <_>::default(),
        limits: StorageLimits::LOW_MEMORY,
    };
    let directory = MemDirectory::new();
    let store = Restore::begin(&directory, 1 << 20).unwrap();
    let digest = store.finish(0, vec![(id, ttl)], restored::applied_state(<_>::default())).unwrap();
    let log = Log::open(directory.clone(), LogOptions::new(1, 0)).unwrap();
    storage::begin_log(log, restored::records(&config, digest)).unwrap();
    directory
}
