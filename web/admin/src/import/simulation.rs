//! Imports and undoes on the real store, while another client writes and answers are lost.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use api::kv::{
    DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
};
use api::lease::{LeaseGrantRequest, LeaseGrantResponse};
use api::limits::TXN_OPS;
use api::{Bytes, Error};
use futures_util::FutureExt as _;
use kvorum_web::data::rules::export::{Life, Writer};
use kvorum_web::keys::rules::readable;
use kvorum_web::shared::rules::progress::Progress;
use mvcc::{Budget, Store, WriteTxn};

use super::batches::{Doubtful, Export};
use super::convert;
use super::journal::Journal;
use super::plan::Plan;
use super::requests::Session;

const SEEDS: u64 = 400;
/// The number of times that the user confirms, or undoes, before the faults end.
const ROUNDS_WITH_FAULTS: u32 = 4;
const IMPORTED: &str = "imported";

/// The value and the `mod_revision` of each key.
type Keys = BTreeMap<Bytes, (Bytes, i64)>;

/// The faults that may meet a request, in percent.
#[derive(Clone, Copy, Default)]
struct Faults {
    other_write: u64,
    loss: u64,
    refusal: u64,
}

struct World {
    store: RefCell<Store>,
    random: Cell<u64>,
    faults: Cell<Faults>,
    key_count: u64,
    last_lease: Cell<i64>,
    /// The keys that the page has looked up, each with its `mod_revision`.
    looked_up: RefCell<BTreeSet<(Bytes, i64)>>,
    /// The keys that were looked up before the user's last confirmation.
    previewed: RefCell<BTreeSet<(Bytes, i64)>>,
    /// The keys as they would be if the page had written nothing.
    without_import: RefCell<BTreeMap<Bytes, Bytes>>,
    /// The keys that the import has put.
    imported: RefCell<BTreeSet<Bytes>>,
    /// The keys that the undo has written.
    undone: RefCell<BTreeSet<Bytes>>,
}

fn key(number: u64) -> Bytes {
    format!("k{number:03}").into()
}

fn run<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("nothing waits in the simulation")
}

impl World {
    fn new(seed: u64, key_count: u64) -> Self {
        Self {
            store: RefCell::new(Store::new()),
            random: Cell::new(seed),
            faults: Cell::default(),
            key_count,
            last_lease: Cell::default(),
            looked_up: RefCell::default(),
            previewed: RefCell::default(),
            without_import: RefCell::default(),
            imported: RefCell::default(),
            undone: RefCell::default(),
        }
    }

    /// A number below `bound`, from a linear congruential generator.
    fn below(&self, bound: u64) -> u64 {
        self.random.set(self.random.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        (self.random.get() >> 33) % bound
    }

    fn keys(&self) -> Keys {
        let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..<_>::default() };
        let kvs = self.store.borrow().range(&all).unwrap().kvs.into_iter();
        kvs.map(|KeyValue { key, value, mod_revision, .. }| (key, (value, mod_revision))).collect()
    }

    fn put_as_other(&self, key: Bytes) {
        let value = Bytes::from(format!("other {}", self.store.borrow().revision()));
        self.without_import.borrow_mut().insert(key.clone(), value.clone());
        self.store.borrow_mut().put(&PutRequest { key, value, ..<_>::default() }).unwrap();
    }

    fn write_as_other(&self) {
        let key = key(self.below(self.key_count));
        if self.below(4) > 0 {
            return self.put_as_other(key);
        }
        self.without_import.borrow_mut().remove(&key);
        let delete = DeleteRangeRequest { key, ..<_>::default() };
        self.store.borrow_mut().delete_range(&delete).unwrap();
    }

    /// Applies a transaction of the page, and checks each write against the rules.
    fn apply(&self, txn: &TxnRequest) -> api::Result<TxnResponse> {
        let before = self.keys();
        let version = |key: &Bytes| (key.clone(), before.get(key).map_or(0, |stored| stored.1));
        let answer = self.store.borrow_mut().txn(txn)?;
        for op in txn.success.iter().filter(|_| answer.succeeded) {
            match op {
                RequestOp::Put(PutRequest { key, value, .. }) if value == IMPORTED => {
                    assert!(self.previewed.borrow().contains(&version(key)), "{key:?} has changed");
                    self.imported.borrow_mut().insert(key.clone());
                }
                RequestOp::Put(PutRequest { key, .. })
                | RequestOp::DeleteRange(DeleteRangeRequest { key, .. }) => {
                    assert_eq!(before[key].0, IMPORTED, "the undo replaces {key:?}");
                    self.undone.borrow_mut().insert(key.clone());
                }
                RequestOp::Range(RangeRequest { key, keys_only: true, .. }) => {
                    self.looked_up.borrow_mut().insert(version(key));
                }
                _ => {}
            }
        }
        Ok(answer)
    }

    fn file(&self) -> String {
        // Two of three keys expire.
        let line = |number: u64| {
            let kv = KeyValue { key: key(number), value: IMPORTED.into(), ..<_>::default() };
            readable::entry(&kv, Life::new((number % 3).cast_signed(), Some(60)))
        };
        let lines: String = (0..self.key_count).map(line).collect();
        convert("a.yaml", lines.as_bytes(), "").unwrap().lines
    }

    fn preview(&self) -> Plan {
        run(Plan::new(self, &self.file(), "a.yaml".into(), Doubtful::LeftOut)).unwrap()
    }

    /// Each key with the TTL of its lease.
    fn ttls(&self) -> Vec<(Bytes, Option<i64>)> {
        let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..<_>::default() };
        let store = self.store.borrow();
        store
            .range(&all)
            .unwrap()
            .kvs
            .into_iter()
            .map(|kv| (kv.key, store.lease(kv.lease)))
            .collect()
    }

    fn end_lease(&self, id: i64) {
        let (mut revoke, mut store) = (WriteTxn::revoke(id), self.store.borrow_mut());
        while let Ok(None) = revoke.step(&mut store, &mut Budget::new(100)) {}
    }

    fn confirm(&self, plan: &mut Plan, journal: &mut Journal) -> Progress {
        self.previewed.replace(self.looked_up.borrow().clone());
        let file = self.file();
        let checked = run(plan.check(self, &file, journal));
        let result = checked.and_then(|()| run(plan.put(self, &file, journal)));
        plan.outcome(&result, journal)
    }
}

impl Session for World {
    async fn txn(&self, txn: TxnRequest) -> api::Result<TxnResponse> {
        let Faults { other_write, loss, refusal } = self.faults.get();
        let meets = |percent| self.below(100) < percent;
        if meets(other_write) {
            self.write_as_other();
        }
        if meets(refusal) {
            return Err(Error::PermissionDenied);
        } else if !meets(loss) {
            return self.apply(&txn);
        } else if meets(50) {
            drop(self.apply(&txn));
        }
        Err(Error::TimeoutConnectionLost)
    }

    async fn grant(&self, grant: LeaseGrantRequest) -> api::Result<LeaseGrantResponse> {
        self.last_lease.set(self.last_lease.get() + 1);
        let granted = self
            .store
            .borrow_mut()
            .grant(&LeaseGrantRequest::new(self.last_lease.get(), grant.ttl));
        if self.below(100) < self.faults.get().loss {
            Err(Error::TimeoutConnectionLost)
        } else {
            granted
        }
    }

    async fn pause(&self) {}

    fn is_canceled(&self) -> bool {
        false
    }

    fn show(&self, _: String) {}
}

/// The store of a world, for files with other keys than its own.
struct Unchecked<'a>(&'a World);

impl Session for Unchecked<'_> {
    async fn txn(&self, txn: TxnRequest) -> api::Result<TxnResponse> {
        self.0.store.borrow_mut().txn(&txn)
    }

    async fn grant(&self, grant: LeaseGrantRequest) -> api::Result<LeaseGrantResponse> {
        self.0.grant(grant).await
    }

    async fn pause(&self) {}

    fn is_canceled(&self) -> bool {
        false
    }

    fn show(&self, _: String) {}
}

impl Export for String {
    async fn read(&self, offset: u64) -> Result<Vec<u8>, Self> {
        Ok(self.as_bytes()[offset as usize..].iter().take(1000).copied().collect())
    }
}

/// Confirms until the import is done, or the user gives up. Returns the outcomes.
fn import(world: &World, journal: &mut Journal) -> Vec<Progress> {
    let (mut plan, mut outcomes) = (world.preview(), Vec::new());
    for round in 0.. {
        if round == ROUNDS_WITH_FAULTS {
            world.faults.take();
        }
        let count_before = world.imported.borrow().len();
        let outcome = world.confirm(&mut plan, journal);
        let count = world.imported.borrow().len();
        match &outcome {
            Progress::Done(_) => assert_eq!(count as u64, world.key_count),
            Progress::Failed(text) if text.contains("Nothing was put") => {
                assert_eq!(count, count_before, "{text}");
            }
            // After an unknown outcome, the count leaves out keys that others have changed since.
            Progress::Failed(_) if outcomes.iter().any(|it| matches!(it, Progress::Unknown(_))) => {
            }
            Progress::Failed(text) => assert!(text.contains(&format!(" {count} of ")), "{text}"),
            _ => {}
        }
        outcomes.push(outcome);
        if matches!(outcomes.last(), Some(Progress::Done(_))) || world.below(5) == 0 {
            break;
        }
        assert!(round < ROUNDS_WITH_FAULTS + 2, "the import must end: {outcomes:?}");
    }
    outcomes
}

/// Undoes until that is done. Returns the outcomes.
fn undo(world: &World, journal: &mut Journal) -> Vec<Progress> {
    let mut outcomes = Vec::new();
    while journal.can_undo() {
        if outcomes.len() == ROUNDS_WITH_FAULTS as usize {
            world.faults.take();
        }
        assert!(outcomes.len() <= ROUNDS_WITH_FAULTS as usize, "the undo must end: {outcomes:?}");
        outcomes.push(run(journal.undo(world)));
    }
    outcomes
}

#[test]
fn an_import_and_its_undo_replace_no_change_of_another_client() {
    let mut kinds = BTreeSet::new();
    for seed in 0..SEEDS {
        println!("seed {seed}");
        let key_count = if seed % 10 == 0 { 2 * TXN_OPS as u64 + 9 } else { 1 + seed % 5 };
        let (world, mut journal) = (World::new(seed, key_count), Journal::default());
        (0..world.below(2 * key_count)).for_each(|_| world.write_as_other());
        let pick = |choices: [u64; 3]| choices[world.below(3) as usize];
        let (other_write, loss) = (pick([0, 10, 40]), pick([0, 30, 75]));
        let faults = Faults { other_write, loss, refusal: pick([0, 0, 10]) };
        world.faults.set(faults);
        let imports = import(&world, &mut journal);
        world.faults.set(faults);
        let undos = undo(&world, &mut journal);
        let values = world.keys().into_iter().map(|(key, (value, _))| (key, value));
        assert_eq!(BTreeMap::from_iter(values), *world.without_import.borrow());
        for (action, outcomes) in [("import", imports), ("undo", undos)] {
            let kind = |outcome: &Progress| format!("{action} {:.4}", format!("{outcome:?}"));
            kinds.extend(outcomes.iter().map(kind));
        }
    }
    assert_eq!(kinds.len(), 6, "each action must be done, refused and unknown: {kinds:?}");
}

const LOCK: &str = "nightly/694d7a3c5e1b2f05";
/// The keys `color`, `login` and [`LOCK`], as 0.6.0 has exported them.
const EXPORT_OF_0_6: &str = include_str!("export-0.6.jsonl");

/// A permanent key, one with a ttl, a lock and a store's presence, as an export and as YAML.
fn exports() -> [String; 2] {
    let mut writer = Writer::default();
    let mut lines = writer.head("c", "1", 5);
    let mut yaml = format!("# Cluster c (1) at revision 5\n{}", readable::LEGEND);
    for (key, lease, ttl) in [
        ("color", 0, 0),
        ("login", 7, 57),
        (LOCK, 0x694d_7a3c_5e1b_2f05, 9),
        ("online", i64::from_be_bytes(*b"presence"), 86_000),
    ] {
        let (kv, life) =
            (KeyValue { key: key.into(), ..<_>::default() }, Life::new(lease, Some(ttl)));
        lines += &writer.pair(&kv, life);
        yaml += &readable::entry(&kv, life);
    }
    [lines + &writer.end(), yaml]
}

#[test]
fn no_file_makes_a_key_permanent_that_is_known_to_expire() {
    let converted = |file: &str| convert("a", file.as_bytes(), "").unwrap().lines;
    let [lines, yaml] = exports();
    let old_yaml = format!("# Cluster c (1) at revision 5\ncolor: a\nlogin: b\n{LOCK}: ''\n");
    let etcdctl = r#"{"header":{"cluster_id":1,"revision":5},
        "kvs":[{"key":"Y29sb3I="},{"key":"bG9naW4=","lease":7587}]}"#;
    let all = [("color", None), ("login", Some(57)), (LOCK, Some(9)), ("online", Some(15))];
    let old = [("color", None), ("login", None), (LOCK, None)];
    for (entrance, file, choice, keys, words) in [
        ("an export", lines.clone(), Doubtful::LeftOut, &all[..], "4 keys imported."),
        ("a dropped export", converted(&lines), Doubtful::LeftOut, &all[..], "4 keys imported."),
        ("YAML", converted(&yaml), Doubtful::LeftOut, &all[..], "4 keys imported."),
        ("0.6.0", EXPORT_OF_0_6.into(), Doubtful::LeftOut, &old[..2], "expires. 1 key left out"),
        ("0.6.0, dropped", converted(EXPORT_OF_0_6), Doubtful::LeftOut, &old[..2], LOCK),
        ("0.6.0, YAML", converted(&old_yaml), Doubtful::LeftOut, &old[..2], LOCK),
        ("0.6.0, all keys", EXPORT_OF_0_6.into(), Doubtful::Permanent, &old[..], "made permanent"),
        ("etcdctl", converted(etcdctl), Doubtful::LeftOut, &old[..1], "1 key left out"),
    ] {
        let (world, mut journal) = (World::new(0, 0), Journal::default());
        let mut plan = run(Plan::new(&Unchecked(&world), &file, "a".into(), choice)).unwrap();
        assert_eq!(plan.is_harmless(), keys == all, "{entrance}");
        let result = run(plan.put(&Unchecked(&world), &file, &mut journal));
        let Progress::Done(outcome) = plan.outcome(&result, &journal) else { panic!("{result:?}") };
        assert!(outcome.contains(words), "{entrance}: {outcome}");
        let keys = Vec::from_iter(keys.iter().map(|&(key, ttl)| (Bytes::from(key), ttl)));
        assert_eq!(world.ttls(), keys, "{entrance}");
    }
}

#[test]
fn keys_share_their_lease_again_unless_it_has_ended_during_the_import() {
    let (world, mut journal) = (World::new(0, 2 * TXN_OPS as u64), Journal::default());
    let mut plan = world.preview();
    // This stops the import before its second transaction.
    world.put_as_other(key(world.key_count - 1));
    world.previewed.replace(world.looked_up.borrow().clone());
    assert!(run(plan.put(&world, &world.file(), &mut journal)).is_err());
    assert_eq!(world.last_lease.get(), 2);
    world.end_lease(1);
    assert!(matches!(world.confirm(&mut plan, &mut journal), Progress::Done(_)));
    assert_eq!(world.last_lease.get(), 4);
    assert!(world.ttls().contains(&(key(world.key_count - 3), Some(60))));
}

#[test]
fn a_change_after_the_preview_is_named_and_needs_another_confirmation() {
    let (world, mut journal) = (World::new(0, 2), Journal::default());
    world.put_as_other(key(1));
    let mut plan = world.preview();
    assert_eq!(plan.describe_overwritten("it"), "1 key of it would be overwritten: k001.");
    assert!(!plan.is_harmless() && plan.require_new_cluster().is_err());
    world.put_as_other(key(1));
    let why = "“k001” has changed since the preview. Nothing was put.";
    assert_eq!(world.confirm(&mut plan, &mut journal), Progress::Failed(why.into()));
    assert!(world.imported.borrow().is_empty() && !journal.can_undo());
    assert_eq!(world.confirm(&mut plan, &mut journal), Progress::Done("2 keys imported.".into()));
}

#[test]
fn keys_that_could_not_be_looked_up_are_not_put_unseen() {
    let (world, mut journal) = (World::new(0, 1), Journal::default());
    world.put_as_other(key(0));
    world.faults.set(Faults { refusal: 100, ..Faults::default() });
    let mut plan = world.preview();
    assert!(plan.describe_overwritten("it").starts_with("It is unknown") && !plan.is_harmless());
    world.faults.take();
    assert!(world.confirm(&mut plan, &mut journal).failed().is_some());
    assert!(plan.describe_overwritten("it").ends_with("overwritten: k000."));
}

#[test]
fn an_undo_says_what_it_has_done_and_names_what_it_has_skipped() {
    let (world, mut journal) = (World::new(0, 4), Journal::default());
    world.put_as_other(key(0));
    world.confirm(&mut world.preview(), &mut journal);
    world.put_as_other(key(3));
    let text = "1 key restored. 2 keys deleted, which the import had created. 1 key skipped \
                (changed since the import, or with an expired lease): k003.";
    assert_eq!(undo(&world, &mut journal), [Progress::Done(text.into())]);
}

#[test]
fn an_undo_writes_nothing_once_the_old_values_are_compacted() {
    let (world, mut journal) = (World::new(0, 2 * TXN_OPS as u64), Journal::default());
    world.put_as_other(key(world.key_count - 1));
    world.confirm(&mut world.preview(), &mut journal);
    let revision = world.store.borrow().revision();
    world.store.borrow_mut().compact(revision).unwrap();
    assert!(run(journal.undo(&world)).failed().unwrap().contains("compacted"));
    assert!(world.undone.borrow().is_empty());
}
