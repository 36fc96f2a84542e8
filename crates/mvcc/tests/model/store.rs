//! Sends random requests to the store and the model, and compares the answers.

use api::Error;
use api::kv::{DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest};
use api::lease::LeaseGrantRequest;
use api::limits::TXN_OPS;
use api::session::Response;
use mvcc::model::Model;
use mvcc::testing::{MemWorker, read_txn, write_in_slices};
use mvcc::{Attached, Budget, Hashing, RangeCursor, Store, TxnReading, WriteTxn, check};
use proptest::prelude::*;

use crate::requests;

#[derive(Clone, Debug)]
enum Action {
    Put(PutRequest),
    DeleteRange(DeleteRangeRequest),
    Txn(TxnRequest),
    Range(RangeRequest),
    Compact(i64),
    Grant(i64),
    Revoke(i64),
    BaseOp(BaseOp),
}

/// The work of a host on the base. It must not change any answer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BaseOp {
    Freeze,
    Arrive(usize),
    Purge(usize),
}

impl BaseOp {
    pub(crate) fn act(self, worker: &mut MemWorker, store: &mut Store) {
        match self {
            Self::Freeze => worker.freeze(store),
            Self::Arrive(slice) => worker.arrive(store, slice),
            Self::Purge(slice) => drop(worker.purge(store, slice)),
        }
    }
}

pub(crate) fn below() -> impl Strategy<Value = BaseOp> {
    prop_oneof![
        Just(BaseOp::Freeze),
        (1..9_usize).prop_map(BaseOp::Arrive),
        (1..9_usize).prop_map(BaseOp::Purge),
    ]
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        4 => requests::put().prop_map(Action::Put),
        2 => requests::delete_range().prop_map(Action::DeleteRange),
        3 => requests::txn().prop_map(Action::Txn),
        4 => requests::range().prop_map(Action::Range),
        1 => (-1..20_i64).prop_map(Action::Compact),
        3 => (1..4_i64).prop_map(Action::Grant),
        1 => (1..4_i64).prop_map(Action::Revoke),
        6 => below().prop_map(Action::BaseOp),
    ]
}

/// Excludes transactions that pass etcd's checks and then crash etcd. A golden script tests them.
fn model_can(txn: &TxnRequest) -> bool {
    check::txn(txn, TXN_OPS).is_ok() && !txn_mixes_end_and_keep(txn)
}

fn txn_mixes_end_and_keep(txn: &TxnRequest) -> bool {
    let text = format!("{txn:?}");
    text.contains(r#"range_end: b"\0""#)
        && (text.contains("ignore_value: true") || text.contains("ignore_lease: true"))
}

/// Compares every key at every revision that may be read.
fn all_states_agree(store: &Store, model: &Model) -> Result<(), TestCaseError> {
    for revision in 1..=model.revision() + 1 {
        let all = RangeRequest {
            key: b"\0".as_slice().into(),
            range_end: b"\0".as_slice().into(),
            revision,
            ..RangeRequest::default()
        };
        prop_assert_eq!(store.range(&all), model.range(&all));
    }
    Ok(())
}

/// Grants a lease. Returns false if it exists already.
fn grant(store: &mut Store, id: i64) -> bool {
    store.grant(&LeaseGrantRequest { id, ttl: 10 * id }).is_ok()
}

fn revoke(store: &mut Store, id: i64) -> api::Result<i64> {
    let answer = write_in_slices(store, WriteTxn::revoke(id), 2, |_| {});
    answer.map(|response| response.header().revision)
}

/// Compares the leases and their keys.
fn leases_agree(store: &Store, model: &Model) -> Result<(), TestCaseError> {
    prop_assert!(store.leases().eq(model.leases.iter().map(|id| (*id, 10 * id))));
    for &id in &model.leases {
        let keys = Attached::new(id).step(store, &mut Budget::new(usize::MAX));
        prop_assert_eq!(keys, Ok(Some(model.attached(id))));
    }
    Ok(())
}

proptest! {
    #[test]
    fn the_store_answers_as_the_model(actions in prop::collection::vec(action(), 1..40)) {
        let mut store = Store::new();
        store.split_counts_above(2);
        let mut model = Model::default();
        let mut twin = Store::new();
        let mut worker = MemWorker::default();
        for action in &actions {
            if store.wants_count() {
                store.count_on(&mut Budget::new(1)).expect("it is whole");
            }
            match action {
                Action::Put(put) => {
                    prop_assert_eq!(store.put(put), model.put(put));
                    let _ = twin.put(put);
                }
                Action::DeleteRange(delete) => {
                    prop_assert_eq!(store.delete_range(delete), Ok(model.delete_range(delete)));
                    let _ = twin.delete_range(delete);
                }
                Action::Txn(txn) if model_can(txn) => {
                    let read = check::is_read_only(txn).then(|| read_txn(&store, txn));
                    let answer = store.txn(txn);
                    prop_assert_eq!(&answer, &model.txn(txn));
                    if let Some(read) = read {
                        prop_assert_eq!(&answer, &read);
                    }
                    let _ = twin.txn(txn);
                }
                // A transaction like this is refused before it gets into the log, but must not harm
                // the store.
                Action::Txn(txn) => {
                    let _ = store.clone().txn(txn);
                }
                Action::Range(range) => {
                    prop_assert_eq!(store.range(range), model.range(range));
                }
                Action::Compact(revision) => {
                    prop_assert_eq!(store.compact(*revision), model.compact(*revision));
                    let _ = twin.compact(*revision);
                }
                Action::Grant(id) => {
                    prop_assert_eq!(grant(&mut store, *id), model.leases.insert(*id));
                    grant(&mut twin, *id);
                }
                Action::Revoke(id) => {
                    prop_assert_eq!(revoke(&mut store, *id), model.revoke(*id));
                    let _ = revoke(&mut twin, *id);
                }
                Action::BaseOp(below) => below.act(&mut worker, &mut store),
            }
            leases_agree(&store, &model)?;
            prop_assert_eq!(store.revision(), model.revision());
            prop_assert_eq!(store.compact_revision(), model.compacted);
        }
        all_states_agree(&store, &model)?;
        prop_assert_eq!(store.hash(0), twin.hash(0));
        worker.settle(&mut store);
        MemWorker::default().settle(&mut twin);
        all_states_agree(&store, &model)?;
        prop_assert_eq!(store.hash(0), twin.hash(0));
        prop_assert_eq!(store.bytes(), twin.bytes());
        // A new store on the same base has the same contents.
        let again = Store::on(store.base().expect("it has settled").clone());
        all_states_agree(&again, &model)?;
        leases_agree(&again, &model)?;
        prop_assert_eq!(again.hash(0), twin.hash(0));
        prop_assert_eq!(again.compact_revision(), twin.compact_revision());
    }

    /// Writes, flushes and compactions between the slices do not change the hash.
    #[test]
    fn a_hash_in_slices_equals_a_whole_one(
        actions in prop::collection::vec(action(), 1..60),
        begin in 0..40_usize,
        rows in 1..6_usize,
    ) {
        let (mut store, mut worker, mut hashing) = (Store::new(), MemWorker::default(), None);
        let mut begun = 0;
        for (turn, action) in actions.iter().enumerate() {
            match action {
                Action::Put(put) => drop(store.put(put)),
                Action::DeleteRange(delete) => drop(store.delete_range(delete)),
                Action::Txn(txn) => drop(store.txn(txn)),
                Action::Compact(revision) => drop(store.compact(*revision)),
                Action::BaseOp(below) => below.act(&mut worker, &mut store),
                Action::Grant(id) => drop(grant(&mut store, *id)),
                Action::Revoke(id) => drop(revoke(&mut store, *id)),
                Action::Range(_) => {}
            }
            if turn == begin {
                begun = store.revision();
                hashing = Hashing::new(&store, begun).ok();
            }
            let Some(slices) = &mut hashing else { continue };
            match slices.step(&store, &mut Budget::new(rows)) {
                Ok(None) => {}
                Ok(Some(hash)) => {
                    prop_assert_eq!(Ok(hash), store.hash(begun));
                    hashing = None;
                }
                Err(error) => {
                    prop_assert_eq!(store.hash(begun), Err(error));
                    hashing = None;
                }
            }
        }
    }

    /// The hash does not include versions that a compaction removes. So members that compact at
    /// different times have the same hash once they have compacted at the same revision.
    #[test]
    fn compaction_in_steps_equals_a_whole_one(
        actions in prop::collection::vec(action(), 1..40),
        steps in prop::collection::vec(0..40_i64, 0..4),
    ) {
        let mut store = Store::new();
        for action in &actions {
            match action {
                Action::Put(put) => drop(store.put(put)),
                Action::DeleteRange(delete) => drop(store.delete_range(delete)),
                Action::Txn(txn) => drop(store.txn(txn)),
                Action::Grant(id) => drop(grant(&mut store, *id)),
                Action::Revoke(id) => drop(revoke(&mut store, *id)),
                Action::Range(_) | Action::Compact(_) | Action::BaseOp(_) => {}
            }
        }
        let last = store.revision();
        let mut stepped = store.clone();
        let mut worker = MemWorker::default();
        for step in steps {
            let _ = stepped.compact(step.min(last - 1));
            worker.settle(&mut stepped);
        }
        store.compact(last).unwrap();
        stepped.compact(last).unwrap();
        prop_assert_eq!(store.hash(0), stepped.hash(0));
        MemWorker::default().settle(&mut store);
        worker.settle(&mut stepped);
        prop_assert_eq!(store.hash(0), stepped.hash(0));
        prop_assert_eq!(store.bytes(), stepped.bytes());
    }

    /// Writes and flushes between the slices do not change the answer.
    #[test]
    fn a_range_in_slices_equals_a_whole_one(
        before in prop::collection::vec(action(), 1..30),
        meanwhile in prop::collection::vec(action(), 0..10),
        request in requests::range(),
        slice in 1..4_usize,
    ) {
        let (mut store, mut worker) = (Store::new(), MemWorker::default());
        before.iter().for_each(|action| act(action, &mut store, &mut worker));
        let whole = store.range(&request);
        let Ok(mut reading) = RangeCursor::new(&store, request) else {
            prop_assert!(whole.is_err());
            return Ok(());
        };
        let mut meanwhile = meanwhile.iter();
        let sliced = loop {
            if let Some(response) = reading.step(&store, &mut Budget::new(slice)).unwrap() {
                break response;
            }
            meanwhile.next().into_iter().for_each(|action| act(action, &mut store, &mut worker));
        };
        prop_assert_eq!(Ok(sliced), whole);
    }

    /// The whole answer of a read-only transaction shows one revision.
    #[test]
    fn a_transaction_in_slices_equals_a_whole_one(
        before in prop::collection::vec(action(), 1..30),
        meanwhile in prop::collection::vec(action(), 0..10),
        ranges in prop::collection::vec(requests::range(), 0..4),
        slice in 1..4_usize,
    ) {
        let (mut store, mut worker) = (Store::new(), MemWorker::default());
        before.iter().for_each(|action| act(action, &mut store, &mut worker));
        let success = ranges.into_iter().map(RequestOp::Range).collect();
        let txn = TxnRequest { success, ..TxnRequest::default() };
        let whole = store.clone().txn(&txn);
        let mut reading = TxnReading::new(&store, txn);
        let mut meanwhile = meanwhile.iter();
        let sliced = loop {
            if let Some(response) = reading.step(&store, &mut Budget::new(slice)).transpose() {
                break response;
            }
            meanwhile.next().into_iter().for_each(|action| act(action, &mut store, &mut worker));
        };
        prop_assert_eq!(sliced, whole);
    }

    /// No reader sees a part of a write in progress, whatever is flushed meanwhile, and a write
    /// that fails changes nothing.
    #[test]
    fn a_write_in_slices_equals_a_whole_one(
        before in prop::collection::vec(action(), 1..30),
        compact in 0..20_i64,
        meanwhile in prop::collection::vec(below(), 0..20),
        write in prop_oneof![
            1 => requests::delete_range().prop_map(RequestOp::DeleteRange),
            3 => requests::txn().prop_map(RequestOp::Txn),
        ],
        slice in 1..4_usize,
    ) {
        let (mut store, mut worker) = (Store::new(), MemWorker::default());
        before.iter().for_each(|action| act(action, &mut store, &mut worker));
        let _ = store.compact(compact);
        let mut twin = store.clone();
        let (writing, whole) = match write {
            RequestOp::DeleteRange(delete) => {
                let whole = twin.delete_range(&delete).map(Response::DeleteRange);
                (WriteTxn::delete_range(delete), whole)
            }
            RequestOp::Txn(txn) => {
                let whole = twin.txn(&txn).map(Response::Txn);
                (WriteTxn::txn(&store, txn), whole)
            }
            other => unreachable!("{other:?}"),
        };
        let (revision, state, hash) = (store.revision(), everything(&store), store.hash(0));
        let mut meanwhile = meanwhile.iter();
        let answer = write_in_slices(&mut store, writing, slice, |store| {
            meanwhile.next().into_iter().for_each(|below| below.act(&mut worker, store));
            assert_eq!((store.revision(), everything(store)), (revision, state.clone()));
            assert_eq!(store.hash(0), hash);
        });
        prop_assert_eq!(answer, whole);
        prop_assert_eq!(store.revision(), twin.revision());
        prop_assert_eq!(everything(&store), everything(&twin));
        prop_assert_eq!(store.hash(0), twin.hash(0));
        worker.settle(&mut store);
        MemWorker::default().settle(&mut twin.clone());
        prop_assert_eq!(everything(&store), everything(&twin));
        prop_assert_eq!(store.hash(0), twin.hash(0));
    }
}

/// All current keys and their number.
fn everything(store: &Store) -> RangeResponse {
    let all = || b"\0".as_slice().into();
    let all = RangeRequest { key: all(), range_end: all(), ..RangeRequest::default() };
    store.range(&all).expect("it can be read")
}

/// Applies a change to the store. Reads and compactions are ignored.
fn act(action: &Action, store: &mut Store, worker: &mut MemWorker) {
    match action {
        Action::Put(put) => drop(store.put(put)),
        Action::DeleteRange(delete) => drop(store.delete_range(delete)),
        Action::Txn(txn) => drop(store.txn(txn)),
        Action::BaseOp(below) => below.act(worker, store),
        Action::Grant(id) => drop(grant(store, *id)),
        Action::Revoke(id) => drop(revoke(store, *id)),
        Action::Range(_) | Action::Compact(_) => {}
    }
}

/// If the revision of a read-only transaction is compacted while it runs, it begins again, so that
/// its whole answer shows one revision.
#[test]
fn a_transaction_restarts_after_a_compaction() {
    // The compaction may come at any point.
    let whole = (1..).find(|keys| compacted_after(*keys)).expect("it ends");
    assert!(whole > 4, "{whole} are too few to stop between its parts");
}

/// Whether the transaction completes after this number of keys.
fn compacted_after(keys: usize) -> bool {
    let mut store = Store::new();
    let put = |store: &mut Store, key: &'static str, value: &'static str| {
        let (key, value) = (key.into(), value.into());
        store.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    };
    put(&mut store, "a", "1");
    put(&mut store, "b", "1");
    let get = |key: &'static str| {
        RequestOp::Range(RangeRequest { key: key.into(), ..RangeRequest::default() })
    };
    let txn = TxnRequest { success: vec![get("a"), get("b")], ..TxnRequest::default() };
    let mut reading = TxnReading::new(&store, txn.clone());
    if reading.step(&store, &mut Budget::new(keys)).unwrap().is_some() {
        return true;
    }
    put(&mut store, "a", "2");
    put(&mut store, "b", "2");
    store.compact(store.revision()).unwrap();
    let answer = loop {
        if let Some(answer) = reading.step(&store, &mut Budget::new(1)).unwrap() {
            break answer;
        }
    };
    assert_eq!(answer, store.txn(&txn).unwrap());
    false
}

/// A revision that a transaction names is either read correctly or refused.
#[test]
fn a_transaction_at_a_compacted_revision_is_refused() {
    let (mut store, mut worker) = (Store::new(), MemWorker::default());
    for value in ["1", "2", "3"] {
        let (key, value) = ("a".into(), value.into());
        store.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    let get = |revision| {
        RequestOp::Range(RangeRequest { key: "a".into(), revision, ..RangeRequest::default() })
    };
    let txn = TxnRequest { success: vec![get(0), get(2)], ..TxnRequest::default() };
    let mut reading = TxnReading::new(&store, txn);
    assert_eq!(reading.step(&store, &mut Budget::new(1)), Ok(None));
    store.compact(3).unwrap();
    worker.freeze(&mut store);
    worker.arrive(&mut store, 9);
    worker.purge(&mut store, 9);
    let refused = (0..100).find_map(|_| reading.step(&store, &mut Budget::new(1)).transpose());
    assert_eq!(refused, Some(Err(Error::Compacted)));
}
