//! Imports and undoes on the real store, while another client writes and answers are lost.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use api::kv::{
    DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
};
use api::limits::TXN_OPS;
use api::{Bytes, Error};
use futures_util::FutureExt as _;
use kvorum_web::shared::rules::progress::Progress;
use mvcc::Store;

use super::batches::Export;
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
        let lines = (0..self.key_count).map(|number| format!("k{number:03}={IMPORTED}\n"));
        convert("a.env", lines.collect::<String>().as_bytes(), "").unwrap().lines
    }

    fn preview(&self) -> Plan {
        run(Plan::new(self, &self.file(), "a.env".into())).unwrap()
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
