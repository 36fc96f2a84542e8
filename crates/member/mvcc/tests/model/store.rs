//! Sends random requests to the store and the model, and compares the answers.

use api::Error;
use api::kv::{DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest};
use api::lease::LeaseGrantRequest;
use api::limits::TXN_OPS;
use api::session::Response;
use mvcc::base_writer::Omits;
use mvcc::model::Model;
use mvcc::testing::{MemWorker, read_txn, write_in_slices};
use mvcc::{Budget, HashCursor, LeaseKeysCursor, RangeCursor, Store, TxnCursor, WriteTxn, check};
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

/// A background job on the base (the part of the store on disk). It must not change any answer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BaseOp {
    Freeze,
    Refreeze(Omits),
    Flush(usize),
    Purge(usize),
}

impl BaseOp {
    pub(crate) fn apply(self, worker: &mut MemWorker, store: &mut Store) {
        match self {
            Self::Freeze => worker.freeze(store),
            Self::Refreeze(omits) => worker.refreeze(store, omits),
            Self::Flush(slice) => worker.flush(store, slice),
            Self::Purge(slice) => drop(worker.purge(store, slice)),
        }
    }
}

pub(crate) fn base_op() -> impl Strategy<Value = BaseOp> {
    prop_oneof![
        Just(BaseOp::Freeze),
        Just(BaseOp::Refreeze(Omits::Replaced)),
        Just(BaseOp::Refreeze(Omits::Deleted)),
        (1..9_usize).prop_map(BaseOp::Flush),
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
        6 => base_op().prop_map(Action::BaseOp),
    ]
}

/// False for invalid transactions, and for those that crash etcd (a golden script tests these).
fn model_supports(txn: &TxnRequest) -> bool {
    check::txn(txn, TXN_OPS).is_ok() && !may_crash_etcd(txn)
}

fn may_crash_etcd(txn: &TxnRequest) -> bool {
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
    store.grant(&LeaseGrantRequest::new(id, 10 * id)).is_ok()
}

fn revoke(store: &mut Store, id: i64) -> api::Result<i64> {
    let answer = write_in_slices(store, WriteTxn::revoke(id), 2, |_| {});
    answer.map(|response| response.header().revision)
}

/// Compares the leases and their keys.
fn leases_agree(store: &Store, model: &Model) -> Result<(), TestCaseError> {
    prop_assert!(store.leases().eq(model.leases.iter().map(|id| (*id, 10 * id))));
    for &id in &model.leases {
        let keys = LeaseKeysCursor::new(id).step(store, &mut Budget::new(usize::MAX));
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
        // The twin gets the same requests but no background jobs, and must end with the same hash.
        let mut twin = Store::new();
        let mut worker = MemWorker::default();
        for action in &actions {
            if store.needs_count() {
                store.count_step(&mut Budget::new(1)).unwrap();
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
                Action::Txn(txn) if model_supports(txn) => {
                    let read = check::is_read_only(txn).then(|| read_txn(&store, txn));
                    let answer = store.txn(txn);
                    prop_assert_eq!(&answer, &model.txn(txn));
                    if let Some(read) = read {
                        prop_assert_eq!(&answer, &read);
                    }
                    let _ = twin.txn(txn);
                }
                // The model cannot run this transaction, but the store must not panic.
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
                Action::BaseOp(base_op) => base_op.apply(&mut worker, &mut store),
            }
            leases_agree(&store, &model)?;
            prop_assert_eq!(store.revision(), model.revision());
            prop_assert_eq!(store.compact_revision(), model.compacted);
        }
        all_states_agree(&store, &model)?;
        prop_assert_eq!(store.hash(0), twin.hash(0));
        worker.flush_and_purge(&mut store);
        MemWorker::default().flush_and_purge(&mut twin);
        all_states_agree(&store, &model)?;
        prop_assert_eq!(store.hash(0), twin.hash(0));
        prop_assert_eq!(store.bytes(), twin.bytes());
        // Reopen the base, as after a restart: the contents must be the same.
        let reopened = Store::with_base(store.base().unwrap().clone());
        all_states_agree(&reopened, &model)?;
        leases_agree(&reopened, &model)?;
        prop_assert_eq!(reopened.hash(0), twin.hash(0));
        prop_assert_eq!(reopened.compact_revision(), twin.compact_revision());
    }

    /// Writes, flushes and compactions between the slices (steps) do not change the hash.
    #[test]
    fn a_hash_in_slices_equals_one_at_once(
        actions in prop::collection::vec(action(), 1..60),
        start_turn in 0..40_usize,
        rows in 1..6_usize,
    ) {
        let mut store = Store::new();
        let mut worker = MemWorker::default();
        let mut hashing = None;
        let mut hashed_revision = 0;
        for (turn, action) in actions.iter().enumerate() {
            match action {
            Action::Compact(revision) => drop(store.compact(*revision)),
            action => apply(action, &mut store, &mut worker),
            }
            if turn == start_turn {
                hashed_revision = store.revision();
                hashing = HashCursor::new(&store, hashed_revision).ok();
            }
            let Some(cursor) = &mut hashing else { continue };
            match cursor.step(&store, &mut Budget::new(rows)) {
                Ok(None) => {}
                Ok(Some(hash)) => {
                    prop_assert_eq!(Ok(hash), store.hash(hashed_revision));
                    hashing = None;
                }
                Err(error) => {
                    prop_assert_eq!(store.hash(hashed_revision), Err(error));
                    hashing = None;
                }
            }
        }
    }

    /// The hash does not include versions that a compaction removes. So members that compact at
    /// different times have the same hash once they have compacted at the same revision.
    #[test]
    fn compaction_in_steps_equals_one_at_once(
        actions in prop::collection::vec(action(), 1..40),
        steps in prop::collection::vec(0..40_i64, 0..4),
    ) {
        let mut store = Store::new();
        let requests = actions.iter().filter(|action| !matches!(action, Action::BaseOp(_)));
        requests.for_each(|action| apply(action, &mut store, &mut MemWorker::default()));
        let last = store.revision();
        let mut stepped = store.clone();
        let mut worker = MemWorker::default();
        for step in steps {
            let _ = stepped.compact(step.min(last - 1));
            worker.flush_and_purge(&mut stepped);
        }
        store.compact(last).unwrap();
        stepped.compact(last).unwrap();
        prop_assert_eq!(store.hash(0), stepped.hash(0));
        MemWorker::default().flush_and_purge(&mut store);
        worker.flush_and_purge(&mut stepped);
        prop_assert_eq!(store.hash(0), stepped.hash(0));
        prop_assert_eq!(store.bytes(), stepped.bytes());
    }

    /// Writes and flushes between the slices do not change the answer.
    #[test]
    fn a_range_in_slices_equals_one_at_once(
        before in prop::collection::vec(action(), 1..30),
        meanwhile in prop::collection::vec(action(), 0..10),
        request in requests::range(),
        slice in 1..4_usize,
    ) {
        let mut store = Store::new();
        let mut worker = MemWorker::default();
        before.iter().for_each(|action| apply(action, &mut store, &mut worker));
        let expected = store.range(&request);
        let Ok(mut cursor) = RangeCursor::new(&store, request) else {
            prop_assert!(expected.is_err());
            return Ok(());
        };
        let mut meanwhile = meanwhile.iter();
        let sliced = loop {
            if let Some(response) = cursor.step(&store, &mut Budget::new(slice)).unwrap() {
                break response;
            }
            meanwhile.next().into_iter().for_each(|action| apply(action, &mut store, &mut worker));
        };
        prop_assert_eq!(Ok(sliced), expected);
    }

    /// The whole answer of a read-only transaction shows one revision.
    #[test]
    fn a_transaction_in_slices_equals_one_at_once(
        before in prop::collection::vec(action(), 1..30),
        meanwhile in prop::collection::vec(action(), 0..10),
        ranges in prop::collection::vec(requests::range(), 0..4),
        slice in 1..4_usize,
    ) {
        let mut store = Store::new();
        let mut worker = MemWorker::default();
        before.iter().for_each(|action| apply(action, &mut store, &mut worker));
        let success = ranges.into_iter().map(RequestOp::Range).collect();
        let txn = TxnRequest { success, ..TxnRequest::default() };
        let expected = store.clone().txn(&txn);
        let mut cursor = TxnCursor::new(&store, txn);
        let mut meanwhile = meanwhile.iter();
        let sliced = loop {
            if let Some(response) = cursor.step(&store, &mut Budget::new(slice)).transpose() {
                break response;
            }
            meanwhile.next().into_iter().for_each(|action| apply(action, &mut store, &mut worker));
        };
        prop_assert_eq!(sliced, expected);
    }

    /// No reader sees a part of a write in progress, whatever is flushed meanwhile, and a write
    /// that fails changes nothing.
    #[test]
    fn a_write_in_slices_equals_one_at_once(
        before in prop::collection::vec(action(), 1..30),
        compact in 0..20_i64,
        meanwhile in prop::collection::vec(base_op(), 0..20),
        write in prop_oneof![
            1 => requests::delete_range().prop_map(RequestOp::DeleteRange),
            3 => requests::txn().prop_map(RequestOp::Txn),
        ],
        slice in 1..4_usize,
    ) {
        let mut store = Store::new();
        let mut worker = MemWorker::default();
        before.iter().for_each(|action| apply(action, &mut store, &mut worker));
        let _ = store.compact(compact);
        let mut twin = store.clone();
        let (write_txn, expected) = match write {
            RequestOp::DeleteRange(delete) => {
                let expected = twin.delete_range(&delete).map(Response::DeleteRange);
                (WriteTxn::delete_range(delete), expected)
            }
            RequestOp::Txn(txn) => {
                let expected = twin.txn(&txn).map(Response::Txn);
                (WriteTxn::txn(&store, txn), expected)
            }
            other => unreachable!("{other:?}"),
        };
        let revision = store.revision();
        let state = all_keys(&store);
        let hash = store.hash(0);
        let mut meanwhile = meanwhile.iter();
        let answer = write_in_slices(&mut store, write_txn, slice, |store| {
            meanwhile.next().into_iter().for_each(|base_op| base_op.apply(&mut worker, store));
            assert_eq!((store.revision(), all_keys(store)), (revision, state.clone()));
            assert_eq!(store.hash(0), hash);
        });
        prop_assert_eq!(answer, expected);
        prop_assert_eq!(store.revision(), twin.revision());
        prop_assert_eq!(all_keys(&store), all_keys(&twin));
        prop_assert_eq!(store.hash(0), twin.hash(0));
        worker.flush_and_purge(&mut store);
        MemWorker::default().flush_and_purge(&mut twin.clone());
        prop_assert_eq!(all_keys(&store), all_keys(&twin));
        prop_assert_eq!(store.hash(0), twin.hash(0));
    }
}

/// All current keys and their number.
fn all_keys(store: &Store) -> RangeResponse {
    let all = || b"\0".as_slice().into();
    let all = RangeRequest { key: all(), range_end: all(), ..RangeRequest::default() };
    store.range(&all).unwrap()
}

/// Applies a change to the store. Reads and compactions are ignored.
fn apply(action: &Action, store: &mut Store, worker: &mut MemWorker) {
    match action {
        Action::Put(put) => drop(store.put(put)),
        Action::DeleteRange(delete) => drop(store.delete_range(delete)),
        Action::Txn(txn) => drop(store.txn(txn)),
        Action::BaseOp(base_op) => base_op.apply(worker, store),
        Action::Grant(id) => drop(grant(store, *id)),
        Action::Revoke(id) => drop(revoke(store, *id)),
        Action::Range(_) | Action::Compact(_) => {}
    }
}

/// If the revision of a read-only transaction is compacted while it runs, it begins again, so that
/// its whole answer shows one revision.
#[test]
fn a_transaction_restarts_after_a_compaction() {
    // Try each budget, so that the compaction interrupts the transaction at every possible point.
    let needed = (1..).find(|keys| completes_within(*keys)).unwrap();
    assert!(needed > 4, "a budget of {needed} is too small to pause between the reads");
}

/// Runs a transaction with a budget of `keys`. Returns true if it completes. Otherwise compacts
/// the store, and checks the answer of the restarted transaction.
fn completes_within(keys: usize) -> bool {
    let mut store = Store::new();
    let put = |store: &mut Store, key: &'static str, value: &'static str| {
        let key = key.into();
        let value = value.into();
        store.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    };
    put(&mut store, "a", "1");
    put(&mut store, "b", "1");
    let get = |key: &'static str| {
        RequestOp::Range(RangeRequest { key: key.into(), ..RangeRequest::default() })
    };
    let txn = TxnRequest { success: vec![get("a"), get("b")], ..TxnRequest::default() };
    let mut cursor = TxnCursor::new(&store, txn.clone());
    if cursor.step(&store, &mut Budget::new(keys)).unwrap().is_some() {
        return true;
    }
    put(&mut store, "a", "2");
    put(&mut store, "b", "2");
    store.compact(store.revision()).unwrap();
    let answer = loop {
        if let Some(answer) = cursor.step(&store, &mut Budget::new(1)).unwrap() {
            break answer;
        }
    };
    assert_eq!(answer, store.txn(&txn).unwrap());
    false
}

/// A read at an explicit revision is refused if that revision is compacted meanwhile.
#[test]
fn a_transaction_at_a_compacted_revision_is_refused() {
    let mut store = Store::new();
    let mut worker = MemWorker::default();
    for value in ["1", "2", "3"] {
        let key = "a".into();
        let value = value.into();
        store.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    let get = |revision| {
        RequestOp::Range(RangeRequest { key: "a".into(), revision, ..RangeRequest::default() })
    };
    let txn = TxnRequest { success: vec![get(0), get(2)], ..TxnRequest::default() };
    let mut cursor = TxnCursor::new(&store, txn);
    assert_eq!(cursor.step(&store, &mut Budget::new(1)), Ok(None));
    store.compact(3).unwrap();
    worker.freeze(&mut store);
    worker.flush(&mut store, 9);
    worker.purge(&mut store, 9);
    let refused = (0..100).find_map(|_| cursor.step(&store, &mut Budget::new(1)).transpose());
    assert_eq!(refused, Some(Err(Error::Compacted)));
}
