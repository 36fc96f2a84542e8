//! The leases of a member that sleeps end by the wall clock: never early, and before any answer
//! that comes later. It compacts its history, and recovers from a full quota, by itself.

use std::collections::BTreeMap;

use api::Error;
use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse};
use api::identity::Incarnation;
use api::kv::{
    CompactionRequest, Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use api::lease::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest};
use api::maintenance::{AlarmRequest, DefragmentRequest};
use api::session::{
    Answer, Call, ClientMessage, Hold, Request, Response, ServerMessage, WatchCall,
};
use api::watch::{WatchCreateRequest, WatchRequest};
use node::{Config, Logins, Retention, StorageLimits, restored};
use sim::host_fault::HostFault;
use sim::random::Random;
use sim::{Cluster, Links, Settings};
use storage::{Crash, Log, LogOptions, MemDirectory, Restore};

const NAME: &str = "1";
const SEEDS: u64 = 40;
const STEPS: i64 = 200;
const QUOTA_BYTES: u64 = 25_000;
const HISTORY: Retention = Retention {
    ms: 20_000,
    revisions: 0,
    bytes: 0,
    watched_bytes: 0,
    yields_to_quota: false,
    kept_from: 0,
};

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
    let leases = vec![GrantedLease::new(7, 60)];
    store
        .cluster
        .set_disk(NAME, restored(HistoryPartResponse { leases, ..<_>::default() }).image());
    for expected in [vec![7], vec![7], vec![7], vec![]] {
        store.restart(Crash::Lose, 25_000);
        assert_eq!(store.leases(), expected);
        store.pass(100);
    }
}

#[test]
fn a_key_with_a_ttl_keeps_its_deadline_through_two_restores() {
    let settings = || Settings { sleeps: Some(HISTORY), ..Settings::default() };
    let mut store = Store::new(settings());
    store.restart(Crash::Lose, 0);
    for (id, ttl, ends_with_keys) in [(1, 10, true), (2, 100, true), (3, 10, false)] {
        store.put_with(LeaseGrantRequest { id, ttl, ends_with_keys, ..<_>::default() });
    }
    for (asleep_ms, keys, revision) in [(50_000, vec![2, 3], 5), (55_000, vec![3], 6)] {
        let Ok(Response::HistoryPart(backup)) = store.ask(HistoryPartRequest::default().into())
        else {
            panic!("there is no backup");
        };
        store.cluster.crash(NAME, Crash::Lose);
        store.cluster.set_disk(NAME, restored(backup).image());
        store.restart(Crash::Lose, asleep_ms);
        let Ok(Response::Range(all)) = store.ask(all_keys().into()) else { panic!("no answer") };
        let leases: Vec<i64> = all.kvs.iter().map(|pair| pair.lease).collect();
        assert_eq!((leases, all.header.revision), (keys, revision));
        let past = store.ask(RangeRequest { revision: 4, ..all_keys() }.into());
        assert!(matches!(past, Ok(Response::Range(past)) if past.count == 3));
    }
}

#[test]
fn a_request_waits_only_for_the_overdue_leases_that_it_could_see() {
    const KEYS: i64 = 2000;
    let (limits, sleeps) = (StorageLimits::LOW_MEMORY, Some(HISTORY));
    let mut store = Store::new(Settings { limits, sleeps, sync_ms: 5, ..<_>::default() });
    store.restart(Crash::Lose, 0);
    for id in 1..=KEYS {
        store.put_with(LeaseGrantRequest { id, ttl: 1000, ends_with_keys: true, ..<_>::default() });
    }
    store.restart(Crash::Lose, 2_000_000);
    // This read has to wait for all leases, and the requests behind it do not.
    store.send(all_keys().into());
    let key = |back: i64| key_of(KEYS - back);
    let get = |back| RangeRequest { key: key(back), ..<_>::default() };
    let put = |back| PutRequest { key: key(back), ..<_>::default() };
    let few = RangeRequest { range_end: key(1), ..get(9) };
    for range in [get(0), few] {
        assert!(matches!(store.ask(range.into()), Ok(Response::Range(it)) if it.count == 0));
    }
    let replaced = store.ask(PutRequest { prev_kv: true, ..put(10) }.into());
    assert!(matches!(replaced, Ok(Response::Put(it)) if it.prev_kv.is_none()));
    let attached = store.ask(PutRequest { lease: KEYS - 11, ..put(10) }.into());
    assert_eq!(attached.err(), Some(Error::LeaseNotFound));
    let deleted = store.ask(DeleteRangeRequest { key: key(12), ..<_>::default() }.into());
    assert!(matches!(deleted, Ok(Response::DeleteRange(it)) if it.deleted == 0));
    let renewed = store.ask(LeaseKeepAliveRequest { id: KEYS - 13 }.into());
    assert!(matches!(renewed, Ok(Response::LeaseKeepAlive(it)) if it.ttl == 0));
    // Without a target, this asks whether the key's version is 0.
    let compare = vec![Compare { key: key(14), ..<_>::default() }];
    let inner = TxnRequest { success: vec![RequestOp::Range(get(15))], ..<_>::default() };
    let txn = TxnRequest { compare, success: vec![RequestOp::Txn(inner)], ..<_>::default() };
    let Ok(Response::Txn(txn)) = store.ask(txn.into()) else { panic!("no answer") };
    assert!(txn.succeeded && !format!("{txn:?}").contains("count: 1"), "{txn:?}");

    let left = store.cluster.node(NAME).unwrap().counts().leases;
    assert!(left > 0, "the requests have waited for all leases");
    assert!(matches!(store.ask(all_keys().into()), Ok(Response::Range(it)) if it.count == 1));
}

#[test]
fn scheduled_compactions_leave_the_history_that_the_host_keeps() {
    for retention in [HISTORY, Retention { revisions: 5, ..<_>::default() }] {
        for (kept_from, expected) in [(10, None), (0, Some(Error::Compacted))] {
            let sleeps = Some(Retention { kept_from, ..retention });
            let mut store = Store::new(Settings { sleeps, ..Settings::default() });
            store.restart(Crash::Lose, 0);
            (0..30).for_each(|_| drop(store.put("a")));
            store.pass(5 * HISTORY.ms);
            let read = store.ask(RangeRequest { revision: 9, ..all_keys() }.into());
            assert_eq!((read.err(), store.wake_at()), (expected, u64::MAX));
        }
    }
}

#[test]
fn a_listing_holds_history_until_it_ends_or_is_idle() {
    let bytes = Retention { bytes: 5000, ..<_>::default() };
    let age = Retention { ms: 1000, ..<_>::default() };
    for retention in [bytes, age, Retention { revisions: 5, ..<_>::default() }] {
        for is_finished in [true, false] {
            let mut store = Store::new(Settings { sleeps: Some(retention), ..<_>::default() });
            store.restart(Crash::Lose, 0);
            store.put("a").and_then(|_| store.put("b")).unwrap();
            let read_after_writes = |store: &mut Store, key: &'static str, revision| {
                (0..if revision > 0 { 30 } else { 0 }).for_each(|_| drop(store.put("a")));
                store.pass(3000);
                let range =
                    RangeRequest { key: key.into(), range_end: "c".into(), ..<_>::default() };
                store.ask(RangeRequest { revision, limit: 1, ..range }.into()).err()
            };
            // Two listings read the same keys, and each has its own hold.
            for (key, revision) in [("a", -1), ("a", -1), ("a\0", 3), ("b", 3)] {
                assert_eq!(read_after_writes(&mut store, key, revision), None);
            }
            match is_finished {
                true => assert_eq!(read_after_writes(&mut store, "a\0", 3), None),
                false => store.pass(300_000),
            }
            assert_eq!(read_after_writes(&mut store, "b", 3), Some(Error::Compacted));
        }
    }
}

#[test]
fn a_paused_watch_holds_history_until_it_is_idle_or_too_far_behind() {
    let bytes = Retention { bytes: 5000, ..<_>::default() };
    let age = Retention { ms: 1000, ..<_>::default() };
    for retention in [bytes, age, Retention { revisions: 5, ..<_>::default() }] {
        // The puts of 1000 bytes, the time between two renewals, and whether the watch gets all.
        for (puts, pause_ms, is_kept) in [(30, 290_000, true), (30, 310_000, false), (70, 0, false)]
        {
            let sleeps = Some(Retention { watched_bytes: 50_000, ..retention });
            let mut store = Store::new(Settings { sleeps, ..<_>::default() });
            store.restart(Crash::Lose, 0);
            store.put("b").unwrap();
            let request =
                WatchRequest::Create(WatchCreateRequest { key: "a".into(), ..<_>::default() });
            store.cluster.send_message(
                NAME,
                &ClientMessage::Watch(WatchCall { request, credentials: None }),
            );
            store.hold(true);
            (0..puts).for_each(|_| drop(store.put("a")));
            for _ in 0..2 {
                store.pass(3000 + pause_ms);
                store.put("b").unwrap();
                store.hold(true);
            }
            store.cluster.replies.clear();
            store.hold(false);
            let events = store.cluster.replies.iter().map(|(_, message)| match message {
                ServerMessage::Watch(response) => response.events.len(),
                _ => 0,
            });
            assert_eq!(events.sum::<usize>(), if is_kept { puts } else { 0 }, "{retention:?}");
            // A watch that has caught up holds nothing.
            store.pass(3000);
            let read = store.ask(RangeRequest { revision: 3, ..all_keys() }.into());
            assert_eq!(read.err(), Some(Error::Compacted));
        }
    }
}

#[test]
fn history_is_compacted_by_its_number_of_revisions() {
    let sleeps = Some(Retention { revisions: 20, ..Retention::default() });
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

#[test]
fn a_lease_that_ends_with_its_keys_ends_with_the_last_and_no_other_does() {
    for seed in 0..SEEDS {
        let mut random = Random::new(seed);
        let flush_entries = random.between(3, 60);
        let limits = StorageLimits { flush_entries, keep_entries: 0, ..StorageLimits::LOW_MEMORY };
        let mut store =
            Store::new(Settings { seed, limits, sleeps: Some(HISTORY), ..<_>::default() });
        store.restart(Crash::Lose, 0);
        // Leases with an even id end with their keys.
        let (mut lease_of, mut expected) = (BTreeMap::new(), Vec::new());
        for id in 1..=60 {
            let first = random.between(0, 5);
            let keys = first..first + random.between(1, 3);
            let name = |key: u64| api::Bytes::from(key.to_string());
            let (key, range_end) = (name(keys.start), name(keys.end));
            let delete = DeleteRangeRequest { key: key.clone(), range_end, prev_kv: false };
            match random.between(0, 6) {
                0 => store.restart(Crash::Lose, 0),
                1 => {
                    store.ask(delete.into()).unwrap();
                    lease_of.retain(|key, _| !keys.contains(key));
                }
                2 => {
                    // This transaction fails after its deletion, which is rolled back.
                    let delete = DeleteRangeRequest { range_end: "\0".into(), ..delete };
                    let put = PutRequest { key, ignore_value: true, ..<_>::default() };
                    let success = vec![RequestOp::DeleteRange(delete), RequestOp::Put(put)];
                    store.ask(TxnRequest { success, ..<_>::default() }.into()).unwrap_err();
                }
                _ => {
                    let grant = LeaseGrantRequest {
                        id,
                        ttl: 1000,
                        ends_with_keys: id % 2 == 0,
                        ..<_>::default()
                    };
                    store.ask(grant.into()).unwrap();
                    let put = |key| PutRequest { key: name(key), lease: id, ..<_>::default() };
                    let success = keys.clone().map(put).map(RequestOp::Put).collect();
                    store.ask(TxnRequest { success, ..<_>::default() }.into()).unwrap();
                    lease_of.extend(keys.map(|key| (key, id)));
                    expected.push(id);
                }
            }
            expected.retain(|id| id % 2 == 1 || lease_of.values().any(|lease| lease == id));
            let mut leases = store.leases();
            leases.sort_unstable();
            assert_eq!(leases, expected, "seed {seed}, step {id}");
        }
    }
}

#[test]
fn a_member_that_does_not_sleep_keeps_a_lease_without_keys() {
    let mut store = Store::new(Settings::default());
    store.restart(Crash::Lose, 0);
    store.pass(3000);
    store
        .ask(LeaseGrantRequest { id: 7, ttl: 60, ends_with_keys: true, ..<_>::default() }.into())
        .unwrap();
    for lease in [7, 0] {
        store.ask(PutRequest { key: "a".into(), lease, ..<_>::default() }.into()).unwrap();
    }
    assert_eq!(store.leases(), [7]);
}

#[test]
fn a_full_store_takes_puts_again_once_it_has_compacted_its_history() {
    let mut store = Store::with_quota(HISTORY);
    assert_eq!((0..100).find_map(|_| store.put("a").err()), Some(Error::NoSpace));
    store.restart(Crash::Lose, 1000);
    assert_eq!((store.put("a").err(), store.alarms()), (Some(Error::NoSpace), 1));
    store.pass(3 * HISTORY.ms);
    assert_eq!((store.alarms(), store.put("a").err()), (0, None));
}

#[test]
fn a_full_store_takes_the_first_put_after_its_quota_is_raised() {
    let mut store = Store::with_quota(HISTORY);
    assert_eq!((0..100).find_map(|_| store.put("a").err()), Some(Error::NoSpace));
    store.cluster.crash(NAME, Crash::Lose);
    let limits = StorageLimits { quota_bytes: 2 * QUOTA_BYTES, ..StorageLimits::LOW_MEMORY };
    let image = store.cluster.image(NAME);
    let mut store = Store::new(Settings { limits, sleeps: Some(HISTORY), ..<_>::default() });
    store.cluster.set_disk(NAME, image);
    store.restart(Crash::Lose, 0);
    assert_eq!(store.put("a").err(), None);
}

#[test]
fn a_store_that_yields_to_its_quota_gives_up_history_and_no_key() {
    let mut store = Store::with_quota(Retention { yields_to_quota: true, ..<_>::default() });
    assert_eq!((0..200).find_map(|_| store.put("a").err()), None);
    let mut read = |revision| {
        store.ask(RangeRequest { key: "a".into(), revision, ..<_>::default() }.into()).err()
    };
    assert_eq!([read(2), read(195)], [Some(Error::Compacted), None]);
    let taken = (0..100).take_while(|key| store.put(&key.to_string()).is_ok()).count();
    assert!((20..25).contains(&taken), "{taken} keys fit");
    store.pass(10_000);
    assert_eq!((store.put("b").err(), store.wake_at()), (Some(Error::NoSpace), u64::MAX));
}

#[test]
fn a_put_that_never_fits_does_not_close_a_store_that_yields_to_its_quota() {
    let mut store = Store::with_quota(Retention { yields_to_quota: true, ..<_>::default() });
    let mut put = |key: &str, bytes| {
        let (key, value) = (key.to_owned().into(), vec![7; bytes].into());
        let error = store.ask(PutRequest { key, value, ..<_>::default() }.into()).err();
        store.pass(1000);
        error
    };
    assert_eq!(put("most", QUOTA_BYTES as usize - 1200), None);
    assert_eq!([put("large", 5000), put("small", 1)], [Some(Error::NoSpace), None]);
}

#[test]
fn a_defragmentation_goes_on_after_each_crash() {
    let sleeps = Some(Retention::default());
    let limits = StorageLimits { flush_entries: 20, keep_entries: 0, ..StorageLimits::LOW_MEMORY };
    let mut store = Store::new(Settings { limits, sleeps, ..<_>::default() });
    store.restart(Crash::Lose, 0);
    for key in 0..600 {
        store.put(&(key % 500).to_string()).unwrap();
    }
    store.ask(CompactionRequest { revision: 601, physical: true }.into()).unwrap();
    let all = Request::from(RangeRequest { keys_only: true, ..all_keys() });
    let keys = |store: &mut Store| match store.ask(all.clone()) {
        Ok(Response::Range(range)) => range.kvs,
        other => panic!("{other:?}"),
    };
    let before = keys(&mut store);
    store.send(DefragmentRequest::default().into());
    let upkeep = |store: &Store| store.cluster.node(NAME).unwrap().upkeep();
    let mut crashes = 0;
    loop {
        for _ in 0..25 {
            store.cluster.step(store.cluster.now() + 100);
        }
        if !upkeep(&store).is_busy {
            break;
        }
        store.restart(Crash::Lose, 0);
        crashes += 1;
        assert!(crashes < 100, "it makes no progress");
    }
    assert!(crashes > 1, "it was finished after {crashes} crashes");
    assert!(store.cluster.image(NAME).contains_key("store-00000002"));
    assert_eq!(keys(&mut store), before);
}

fn key_of(lease: i64) -> api::Bytes {
    format!("{lease:05}").into()
}

fn all_keys() -> RangeRequest {
    RangeRequest { key: "\0".into(), range_end: "\0".into(), ..<_>::default() }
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
                let grant = LeaseGrantRequest::new(step, ttl.cast_signed());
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

    fn with_quota(retention: Retention) -> Self {
        let limits = StorageLimits { quota_bytes: QUOTA_BYTES, ..StorageLimits::LOW_MEMORY };
        let mut store = Self::new(Settings { limits, sleeps: Some(retention), ..<_>::default() });
        store.restart(Crash::Lose, 0);
        store
    }

    fn put(&mut self, key: &str) -> api::Result<Response> {
        let (key, value) = (key.to_owned().into(), vec![7; 1000].into());
        self.ask(PutRequest { key, value, ..<_>::default() }.into())
    }

    /// Pauses or resumes the client's watches.
    fn hold(&mut self, is_held: bool) {
        self.cluster.send_message(NAME, &ClientMessage::Hold(Hold { is_held }));
        self.pass(100);
    }

    /// Grants a lease, and puts its key.
    fn put_with(&mut self, grant: LeaseGrantRequest) {
        self.ask(grant.into()).unwrap();
        let put = PutRequest { key: key_of(grant.id), lease: grant.id, ..<_>::default() };
        self.ask(put.into()).unwrap();
    }

    fn alarms(&mut self) -> usize {
        match self.ask(AlarmRequest::default().into()) {
            Ok(Response::Alarm(response)) => response.alarms.len(),
            other => panic!("{other:?}"),
        }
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

/// A directory that is restored from a backup of one part.
fn restored(backup: HistoryPartResponse) -> MemDirectory {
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
        entropy: node::Entropy::seeded(1),
        level: node::LEVEL,
        build: String::new(),
        urls: <_>::default(),
        logins: Logins::new(1),
        timing: <_>::default(),
        limits: StorageLimits::LOW_MEMORY,
        hosting: <_>::default(),
    };
    let directory = MemDirectory::new();
    let mut store = Restore::begin(&directory, 1 << 20).unwrap();
    store.add(backup.rows.into_iter().map(|row| (row.key, row.value))).unwrap();
    let (leases, state) = restored::leases_and_state(backup.leases, <_>::default(), true);
    let digest = store.finish_with(0, leases, state).unwrap();
    let log = Log::open(directory.clone(), LogOptions::new(1, 0)).unwrap();
    storage::begin_log(log, restored::records(&config, digest)).unwrap();
    directory
}
