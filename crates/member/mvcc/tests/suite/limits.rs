//! Tests at the boundaries of limits. Golden scripts test request sizes and numbers of operations.

use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, PutRequest, RequestOp, TargetUnion, TxnRequest,
};
use api::lease::LeaseGrantRequest;
use api::limits::{self, RequestLimits, TXN_OPS, TXN_OPS_MAX};
use api::session::Request;
use api::watch::{WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use api::{Bytes, Error, Message};
use mvcc::{Budget, Store, Tombstones, Watchers, WriteTxn, check};

fn put(key: &str) -> PutRequest {
    PutRequest { key: Bytes::copy_from_slice(key.as_bytes()), ..PutRequest::default() }
}

#[test]
fn a_write_is_applied_even_if_its_answer_is_too_large() {
    let mut full = Store::new();
    for n in 0..100 {
        full.put(&PutRequest { value: vec![0; 1000].into(), ..put(&format!("k{n}")) }).unwrap();
    }
    let key = Bytes::from_static(b"k");
    let range_end = Bytes::from_static(b"l");
    let read =
        api::kv::RangeRequest { key: key.clone(), range_end: range_end.clone(), ..<_>::default() };
    let replace = |n| RequestOp::from(PutRequest { prev_kv: true, ..put(&format!("k{n}")) });
    for mut success in [
        vec![read.into()],
        vec![DeleteRangeRequest { key, range_end, prev_kv: true }.into()],
        (0..100).map(replace).collect(),
    ] {
        success.push(put("last").into());
        let txn = TxnRequest { success, ..<_>::default() };
        let mut unlimited = full.clone();
        unlimited.txn(&txn).unwrap();
        for (max_bytes, is_answered) in [(50_000, false), (200_000, true)] {
            let mut store = full.clone();
            let mut write = WriteTxn::txn(&full, txn.clone());
            write.limit_answer(max_bytes);
            let mut step = || write.step(&mut store, &mut Budget::new(10)).transpose();
            let answer = std::iter::repeat_with(&mut step).flatten().next().unwrap();
            assert_eq!(answer.is_ok(), is_answered, "{answer:?}");
            assert_eq!(store.hash(0), unlimited.hash(0));
        }
    }
}

#[test]
fn watches_of_a_member_are_limited() {
    const MAX_WATCHES: usize = 10_000;
    let mut store = Store::new();
    let mut watchers = Watchers::with_watch_limit(&store, MAX_WATCHES);
    let key = Bytes::from_static(b"k");
    let create = WatchRequest::Create(WatchCreateRequest { key, ..Default::default() });
    for _ in 0..MAX_WATCHES {
        watchers.request(&store, 1, &create).unwrap();
    }
    let step = watchers.step(&store).unwrap();
    assert!(step.messages.iter().all(|(_, response)| response.created && !response.canceled));
    assert_eq!(watchers.len(), MAX_WATCHES);

    watchers.request(&store, 1, &create).unwrap();
    let refused = watchers.step(&store).unwrap().messages.remove(0).1;
    assert!(refused.created && refused.canceled && refused.watch_id == -1);
    assert!(refused.cancel_reason.contains("10000 watches"), "{}", refused.cancel_reason);

    // The existing watches still work, and cancelling one makes space for another.
    store.put(&put("k")).unwrap();
    let events: usize = drain(&mut watchers, &store).iter().map(|r| r.events.len()).sum();
    assert_eq!(events, MAX_WATCHES);
    watchers.request(&store, 1, &WatchCancelRequest { watch_id: 7 }.into()).unwrap();
    watchers.request(&store, 1, &create).unwrap();
    assert_eq!(watchers.step(&store).unwrap().messages.len(), 2);
    assert_eq!(watchers.len(), MAX_WATCHES);
    watchers.end(1);
    assert!(watchers.is_empty());
}

#[test]
fn leases_of_a_cluster_are_limited() {
    let mut store = Store::new();
    let mut grant = |id| store.grant(&LeaseGrantRequest::new(id, 60)).map(drop);
    let limit = limits::LEASES as i64;
    (1..=limit).for_each(|id| grant(id).expect("grant a lease within the limit"));
    let error = grant(limit + 1).expect_err("one more lease must be refused");
    assert!(error.text().contains("attach several keys to one lease"), "{error}");
}

/// The index of a lease also has the keys that have left it, until a purge.
#[test]
fn only_the_first_keys_of_a_lease_are_looked_up_for_its_tombstones() {
    const LOOKED_UP_KEYS: u64 = 5000;
    for (attached, counted) in [(LOOKED_UP_KEYS - 1, 0), (LOOKED_UP_KEYS, 1)] {
        let mut store = Store::new();
        store.grant(&LeaseGrantRequest::new(7, 60)).unwrap();
        for key in (0..attached).map(|n| format!("k{n}")).chain(["load/deleted".into()]) {
            store.put(&PutRequest { lease: 7, ..put(&key) }).unwrap();
        }
        delete_keys(&mut store, 1);

        let mut tombstones = Tombstones::within(u64::MAX);
        tombstones.add_lease(&store, 7).unwrap();
        assert_eq!(tombstones.keys, attached + counted);
    }
}

fn drain(watchers: &mut Watchers, store: &Store) -> Vec<WatchResponse> {
    let mut responses = Vec::new();
    loop {
        let step = watchers.step(store).unwrap();
        responses.extend(step.messages.into_iter().map(|(_, response)| response));
        if !step.more {
            return responses;
        }
    }
}

/// The messages of one step are limited, even if one change concerns many watches.
#[test]
fn a_change_for_many_watches_is_delivered_in_slices() {
    let mut store = Store::new();
    let mut watchers = Watchers::with_step_limits(&store, 10, 10);
    let key = Bytes::from_static(b"a");
    let range_end = Bytes::from_static(b"z");
    let create = WatchRequest::Create(WatchCreateRequest { key, range_end, ..Default::default() });
    for session in 0..100 {
        watchers.request(&store, session, &create).unwrap();
    }
    assert_eq!(watchers.step(&store).unwrap().messages.len(), 100);
    store.put(&put("k")).unwrap();
    let mut received = 0;
    loop {
        let step = watchers.step(&store).unwrap();
        assert!(step.messages.len() <= 20, "{}", step.messages.len());
        received += step.messages.len();
        if !step.more {
            break;
        }
    }
    assert_eq!(received, 100);
}

/// A store with `keys` keys under `load/`, and watchers that read 100 rows per step.
fn store_with_keys(keys: i64) -> (Store, Watchers) {
    let mut store = Store::new();
    for n in 0..keys {
        store.put(&put(&format!("load/{n}"))).unwrap();
    }
    let watchers = Watchers::with_step_limits(&store, 10, 100);
    (store, watchers)
}

/// Deletes all keys under `load/` in one revision.
fn delete_keys(store: &mut Store, keys: i64) {
    let key = "load/".into();
    let range_end = "load0".into();
    let delete = DeleteRangeRequest { key, range_end, ..Default::default() };
    assert_eq!(store.delete_range(&delete).unwrap().deleted, keys);
}

/// A large deletion is scanned once for all watches, not once for each watch.
#[test]
fn a_large_change_costs_nothing_to_other_watches() {
    let watches = 500;
    let keys = 1000;
    let (mut store, mut watchers) = store_with_keys(keys);
    for session in 0..watches {
        let key = format!("app/{session}/").into();
        let range_end = format!("app/{session}0").into();
        let create = WatchCreateRequest { key, range_end, ..Default::default() };
        watchers.request(&store, session, &WatchRequest::Create(create)).unwrap();
    }
    assert_eq!(watchers.step(&store).unwrap().messages.len(), watches as usize);
    delete_keys(&mut store, keys);
    store.put(&put("app/7/")).unwrap();
    let mut steps = 1;
    let mut received = 0;
    loop {
        let step = watchers.step(&store).unwrap();
        received += step.messages.len();
        if !step.more {
            break;
        }
        steps += 1;
    }
    assert_eq!(received, 1);
    assert!(steps < 20, "{steps} steps, expected about ten");
}

fn watch(watchers: &mut Watchers, store: &Store, session: u64, start_revision: i64) {
    let key = Bytes::from_static(b"load/");
    let range_end = Bytes::from_static(b"load0");
    let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    watchers.request(store, session, &WatchRequest::Create(create)).unwrap();
    assert_eq!(watchers.step(store).unwrap().messages.len(), 1);
}

/// Steps until no watch is behind. Returns the largest sum of `measure` in a step, and the total.
fn drain_and_measure(
    watchers: &mut Watchers,
    store: &Store,
    measure: fn(&WatchResponse) -> usize,
) -> [usize; 2] {
    let mut peak = 0;
    let mut total = 0;
    loop {
        let step = watchers.step(store).unwrap();
        let sum: usize = step.messages.iter().map(|(_, response)| measure(response)).sum();
        (peak, total) = (sum.max(peak), total + sum);
        if !step.more {
            return [peak, total];
        }
    }
}

/// A change of many keys is delivered to many watches one after another.
#[test]
fn a_large_change_for_many_watches_is_delivered_in_slices() {
    let watches = 50;
    let keys = 90;
    let (mut store, mut watchers) = store_with_keys(keys);
    for session in 0..watches {
        watch(&mut watchers, &store, session, 0);
    }
    delete_keys(&mut store, keys);
    let [peak, total] = drain_and_measure(&mut watchers, &store, |response| response.events.len());
    assert_eq!(total, watches as usize * keys as usize);
    assert!(peak <= 2 * keys as usize, "{peak} events in a step");
}

/// With fragments, a large change is delivered in several messages.
#[test]
fn a_large_change_is_delivered_in_fragments() {
    const KEYS: i64 = 70_000;
    let (mut store, _) = store_with_keys(KEYS);
    let mut watchers = Watchers::new(&store);
    let key = "load/".into();
    let range_end = "load0".into();
    let create = WatchCreateRequest { key, range_end, fragment: true, ..Default::default() };
    watchers.request(&store, 0, &WatchRequest::Create(create)).unwrap();
    assert_eq!(watchers.step(&store).unwrap().messages.len(), 1);
    delete_keys(&mut store, KEYS);
    let mut received = 0;
    let mut fragments = 0;
    loop {
        let step = watchers.step(&store).unwrap();
        assert!(step.messages.len() <= 1, "{} at once", step.messages.len());
        for (_, response) in step.messages {
            received += response.events.len();
            fragments += 1;
            assert_eq!(response.fragment, received < KEYS as usize, "wrong `fragment` flag");
            assert!(response.events.len() < 40_000, "{} events", response.events.len());
        }
        if !step.more {
            break;
        }
    }
    assert_eq!((received, fragments), (KEYS as usize, 3));
}

/// The limit on bytes per step applies to all watches together.
#[test]
fn history_is_read_in_slices_of_bytes() {
    const VALUE: usize = 100_000;
    let mut store = Store::new();
    for n in 0..10 {
        let key = format!("load/{n}").into();
        let value = vec![7; VALUE].into();
        store.put(&PutRequest { key, value, ..PutRequest::default() }).unwrap();
    }
    let mut watchers = Watchers::new(&store);
    for session in 0..20 {
        watchers.hold(session, true);
        watch(&mut watchers, &store, session, 2);
    }
    (0..20).for_each(|session| watchers.hold(session, false));
    let bytes = |response: &WatchResponse| {
        response.events.iter().map(|event| event.kv.value.len()).sum::<usize>()
    };
    let [peak, total] = drain_and_measure(&mut watchers, &store, bytes);
    assert_eq!(total, 20 * 10 * VALUE);
    assert!(peak <= 1024 * 1024 + VALUE, "{peak} bytes in a step");
}

/// A transaction must yield even if none of its conditions or deletions finds a key.
#[test]
fn a_scan_without_matches_is_done_in_slices() {
    let absent = |n: usize| Bytes::from(format!("absent/{n}"));
    let compare = |n| Compare::new(absent(n), CompareResult::Equal, TargetUnion::Version(0));
    let delete = |n| {
        let key = absent(n);
        let range_end = Bytes::new();
        RequestOp::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
    };
    let compares = TxnRequest { compare: (0..100).map(compare).collect(), ..Default::default() };
    let deletes = TxnRequest { success: (0..100).map(delete).collect(), ..Default::default() };
    for txn in [compares, deletes] {
        let mut store = Store::new();
        let mut write_txn = WriteTxn::txn(&store, txn);
        let mut steps = 1;
        while write_txn.step(&mut store, &mut Budget::new(10)).unwrap().is_none() {
            steps += 1;
        }
        assert!(steps >= 10, "{steps} steps");
    }
}

/// A transaction at the maximum depth is accepted, and can still be decoded from the log.
#[test]
fn the_deepest_transaction_is_accepted() {
    let nest = |depth: usize| {
        let mut txn = TxnRequest { success: vec![RequestOp::Put(put("k"))], ..Default::default() };
        for _ in 1..depth {
            txn = TxnRequest { success: vec![RequestOp::Txn(txn)], ..Default::default() };
        }
        txn
    };
    let deepest = nest(limits::TXN_DEPTH);
    assert_eq!(check::txn(&deepest, TXN_OPS), Ok(()));
    let bytes = Request::Txn(deepest.clone()).encode_to_vec();
    assert_eq!(Request::decode(&*bytes), Ok(Request::Txn(deepest.clone())));
    assert!(matches!(check::txn(&nest(limits::TXN_DEPTH + 1), TXN_OPS), Err(Error::Invalid(_))));
    let mut store = Store::new();
    let response = store.txn(&deepest).unwrap();
    assert_eq!((response.header.revision, store.revision()), (2, 2));
}

/// Conditions are counted like operations: the longest list decides, at every level.
#[test]
fn conditions_of_a_transaction_are_limited() {
    let condition = Compare::new("k", CompareResult::Equal, TargetUnion::Version(0));
    let with_conditions =
        |count: usize| TxnRequest { compare: vec![condition.clone(); count], ..<_>::default() };
    assert_eq!(check::txn(&with_conditions(TXN_OPS), TXN_OPS), Ok(()));
    assert_eq!(check::txn(&with_conditions(TXN_OPS + 1), TXN_OPS), Err(Error::TooManyOps));

    let mut outer = with_conditions(100);
    outer.success = vec![RequestOp::Txn(with_conditions(TXN_OPS - 100))];
    assert_eq!(check::txn(&outer, TXN_OPS), Ok(()));
    outer.success = vec![RequestOp::Txn(with_conditions(TXN_OPS - 99))];
    assert_eq!(check::txn(&outer, TXN_OPS), Err(Error::TooManyOps));
}

/// Older builds refuse requests above the default limits, so these must be detected.
#[test]
fn requests_above_the_defaults_are_detected_exactly() {
    let put = |bytes: usize| {
        let value = vec![0; bytes].into();
        Request::Put(PutRequest { value, ..put("k") })
    };
    let overhead = check::request_bytes(&put(limits::REQUEST_BYTES)) - limits::REQUEST_BYTES;
    let largest = limits::REQUEST_BYTES - overhead;
    let defaults = RequestLimits::DEFAULT;
    assert_eq!(check::request(&put(largest), &defaults), Ok(()));
    assert_eq!(check::request(&put(largest + 1), &defaults), Err(Error::RequestTooLarge));
    assert_eq!(check::request(&put(largest + 1), &RequestLimits::MAX), Ok(()));

    let puts = |count: usize| {
        let puts = (0..count).map(|n| RequestOp::Put(self::put(&n.to_string())));
        let inner = TxnRequest { failure: puts.collect(), ..TxnRequest::default() };
        let success = vec![RequestOp::Txn(inner)];
        Request::Txn(TxnRequest { success, ..TxnRequest::default() })
    };
    assert_eq!(check::request(&puts(TXN_OPS - 1), &defaults), Ok(()));
    assert_eq!(check::request(&puts(TXN_OPS), &defaults), Err(Error::TooManyOps));
    let max_limits = RequestLimits::MAX;
    assert_eq!(check::request(&puts(TXN_OPS_MAX - 1), &max_limits), Ok(()));
    assert_eq!(check::request(&puts(TXN_OPS_MAX), &max_limits), Err(Error::TooManyOps));
}

/// A transaction with 64 nested ones, each with 64 puts and deletions in both branches. The check
/// for keys that are written twice must be fast.
#[test]
fn many_writes_are_checked_fast() {
    let child = |n: usize| {
        let ops = (0..64).map(|m| {
            let key = Bytes::from(format!("{n:04}/{m:04}"));
            if m % 2 == 0 {
                RequestOp::Put(PutRequest { key, ..Default::default() })
            } else {
                RequestOp::DeleteRange(DeleteRangeRequest { key, ..Default::default() })
            }
        });
        let success: Vec<_> = ops.collect();
        RequestOp::Txn(TxnRequest { failure: success.clone(), success, ..Default::default() })
    };
    let txn = TxnRequest { success: (0..64).map(child).collect(), ..Default::default() };
    assert_eq!(check::txn(&txn, TXN_OPS), Ok(()));
}
