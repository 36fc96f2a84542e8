//! A read is judged by its answer: it is refused only if that is too large.

use std::cmp::Ordering;

use api::kv::{
    DeleteRangeRequest, KeyValue, PutRequest, RangeRequest, RangeResponse, RequestOp, ResponseOp,
    SortOrder, SortTarget, TxnRequest, TxnResponse,
};
use api::session::Response;
use api::{Bytes, Result};
use mvcc::testing::MemWorker;
use mvcc::{Budget, RangeCursor, Store, TxnCursor, WriteTxn};
use proptest::prelude::*;

const TARGETS: [SortTarget; 5] =
    [SortTarget::Key, SortTarget::Version, SortTarget::Create, SortTarget::Mod, SortTarget::Value];
const ORDERS: [SortOrder; 3] = [SortOrder::None, SortOrder::Ascend, SortOrder::Descend];

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() }
}

fn sorted(target: SortTarget, order: SortOrder, limit: i64) -> RangeRequest {
    let key = "k".into();
    let range_end = "l".into();
    let sort_target = target.into();
    let sort_order = order.into();
    RangeRequest { key, range_end, sort_target, sort_order, limit, ..RangeRequest::default() }
}

fn count_all(store: &mut Store) {
    while store.needs_count() {
        store.count_step(&mut Budget::new(1000)).unwrap();
    }
}

/// A store with this many keys, whose values have this size and differ only at their ends.
fn filled(keys: usize, value_bytes: usize) -> Store {
    let mut store = Store::new();
    for n in 0..keys {
        let value = format!("{:0value_bytes$}", n * 7919 % keys);
        store.put(&put(format!("k{n:05}"), value)).unwrap();
    }
    count_all(&mut store);
    store
}

/// Steps with a budget of `keys` until there is a result. Returns it, and the number of steps.
fn run<T>(keys: usize, mut step: impl FnMut(&mut Budget) -> Result<Option<T>>) -> (Result<T>, u32) {
    let mut results =
        (1..1_000_000).filter_map(|steps| Some((step(&mut Budget::new(keys)).transpose()?, steps)));
    results.next().expect("the read makes no progress")
}

fn read(store: &Store, request: RangeRequest, max_bytes: usize) -> (Result<RangeResponse>, u32) {
    let mut cursor = RangeCursor::new(store, request).unwrap().with_answer_limit(max_bytes);
    run(100, |budget| cursor.step(store, budget))
}

/// The answer as etcd makes it: read everything, filter, sort, truncate.
fn expected(store: &Store, request: &RangeRequest) -> RangeResponse {
    let RangeRequest { key, range_end, revision, .. } = request.clone();
    let everything = RangeRequest { key, range_end, revision, ..RangeRequest::default() };
    let mut answer = store.range(&everything).unwrap();
    answer.kvs.retain(|kv| {
        let is_old_enough =
            request.max_create_revision == 0 || kv.create_revision <= request.max_create_revision;
        !request.count_only && kv.mod_revision >= request.min_mod_revision && is_old_enough
    });
    let compare = |a: &KeyValue, b: &KeyValue| -> Ordering {
        match request.sort_target() {
            SortTarget::Key => a.key.cmp(&b.key),
            SortTarget::Version => a.version.cmp(&b.version),
            SortTarget::Create => a.create_revision.cmp(&b.create_revision),
            SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
            SortTarget::Value => a.value.cmp(&b.value),
        }
    };
    let descends = request.sort_order() == SortOrder::Descend;
    answer.kvs.sort_by(|a, b| if descends { compare(b, a) } else { compare(a, b) });
    if request.limit > 0 {
        answer.more = answer.kvs.len() as i64 > request.limit;
        answer.kvs.truncate(request.limit.try_into().unwrap_or(usize::MAX));
    }
    answer.kvs.iter_mut().filter(|_| request.keys_only).for_each(|kv| kv.value.clear());
    answer
}

fn size(answer: &RangeResponse) -> usize {
    answer.kvs.iter().map(|kv| kv.key.len() + kv.value.len() + 32).sum()
}

/// Transactions of up to three puts of different keys, or a deletion. Some keys are long, and
/// many values are equal or begin alike.
fn write() -> impl Strategy<Value = Vec<RequestOp>> {
    let key =
        |n: usize| format!("k{n:02}{}", "-".repeat(if n.is_multiple_of(7) { 150 } else { 0 }));
    let value = (prop::sample::select(vec![0, 63, 64, 65, 400]), "[a-c]{0,2}")
        .prop_map(|(length, end)| "b".repeat(length) + &end);
    let puts = prop::collection::btree_map(0..40_usize, value, 1..4).prop_map(move |puts| {
        puts.into_iter().map(|(n, value)| put(key(n), value).into()).collect()
    });
    let delete = (0..40_usize, 1..6_usize).prop_map(move |(n, keys)| {
        let (key, range_end) = (key(n).into(), key(n + keys).into());
        vec![DeleteRangeRequest { key, range_end, prev_kv: false }.into()]
    });
    prop_oneof![8 => puts, 1 => delete]
}

prop_compose! {
    fn request()(
        target in prop::sample::select(&TARGETS[..]),
        order in prop::sample::select(&ORDERS[..]),
        limit in prop_oneof![6 => 0..12_i64, 1 => Just(i64::MAX), 1 => Just(-1)],
        key in prop::sample::select(vec!["\0", "k", "k1", "k15"]),
        range_end in prop::sample::select(vec!["\0", "l", "k3", "k12", ""]),
        revision in prop_oneof![Just(0), 1..40_i64],
        min_mod_revision in prop_oneof![2 => Just(0), 1 => 1..40_i64],
        max_create_revision in prop_oneof![2 => Just(0), 1 => 1..40_i64],
        keys_only in any::<bool>(),
        count_only in prop::bool::weighted(0.05),
    ) -> RangeRequest {
        RangeRequest {
            key: key.into(), range_end: range_end.into(), revision, min_mod_revision,
            max_create_revision, keys_only, count_only, ..sorted(target, order, limit)
        }
    }
}

proptest! {
    /// An answer that fits exactly is given, and one byte less of room refuses it.
    #[test]
    fn a_read_is_refused_only_for_its_answer(
        writes in prop::collection::vec(write(), 1..50),
        flush_at in 0..50_usize,
        requests in prop::collection::vec(request(), 8),
        keys in prop_oneof![1..4_usize, Just(1000)],
    ) {
        let mut store = Store::new();
        store.split_counts_above(4);
        for (n, success) in writes.into_iter().enumerate() {
            store.txn(&TxnRequest { success, ..TxnRequest::default() }).unwrap();
            count_all(&mut store);
            if n == flush_at {
                MemWorker::default().flush_and_purge(&mut store);
            }
        }
        for mut request in requests {
            request.revision = request.revision.min(store.revision());
            let answer = expected(&store, &request);
            check_alone(&store, &request, &answer, keys);
            check_in_transactions(&store, &request, &answer, keys);
        }
    }
}

fn check_alone(store: &Store, request: &RangeRequest, answer: &RangeResponse, keys: usize) {
    let within = |max_bytes| {
        let cursor = RangeCursor::new(store, request.clone()).unwrap();
        let mut cursor = cursor.with_answer_limit(max_bytes);
        run(keys, |budget| cursor.step(store, budget)).0
    };
    assert_eq!(store.range(request).as_ref(), Ok(answer), "{request:?}");
    assert_eq!(within(size(answer)).as_ref(), Ok(answer), "{request:?}");
    if let Some(less) = size(answer).checked_sub(1) {
        for max_bytes in [less, less / 3] {
            assert!(within(max_bytes).unwrap_err().text().contains("read in parts"));
        }
    }
}

fn check_in_transactions(store: &Store, range: &RangeRequest, answer: &RangeResponse, keys: usize) {
    let twice = vec![ResponseOp::Range(answer.clone()); 2];
    let mut txn = TxnRequest { success: vec![range.clone().into(); 2], ..TxnRequest::default() };
    let exact = 2 * size(answer);
    let less = (2 * size(answer)).saturating_sub(1);
    for max_bytes in [exact, less] {
        let mut cursor = TxnCursor::new(store, txn.clone()).with_answer_limit(max_bytes);
        let responses = run(keys, |budget| cursor.step(store, budget)).0.map(|txn| txn.responses);
        assert_eq!(responses.ok(), (max_bytes == exact).then(|| twice.clone()), "{range:?}");
    }

    txn.success.push(put("written", "").into());
    let mut unlimited = store.clone();
    unlimited.txn(&txn).unwrap();
    for max_bytes in [exact, less, less / 3] {
        let (mut store, mut write) = (store.clone(), WriteTxn::txn(store, txn.clone()));
        write.limit_answer(max_bytes);
        match run(keys, |budget| write.step(&mut store, budget)).0 {
            Ok(Response::Txn(TxnResponse { responses, .. })) => assert_eq!(responses[..2], twice),
            other => assert!(max_bytes < exact, "{other:?}"),
        }
        assert_eq!(store.hash(0), unlimited.hash(0));
    }
}

/// A step reads a megabyte, so a read of all these values would take at least 20 steps.
#[test]
fn only_a_sort_by_value_reads_values_beyond_the_answer() {
    let store = filled(400, 50_000);
    for target in TARGETS {
        let request = RangeRequest { min_mod_revision: 9, ..sorted(target, SortOrder::Descend, 3) };
        let (answer, steps) = read(&store, request.clone(), 200_000);
        assert!(answer == Ok(expected(&store, &request)));
        assert_eq!(steps >= 19, target == SortTarget::Value, "{steps} steps by {target:?}");
    }
}

/// A scan of the range would take 200 steps.
#[test]
fn a_descending_page_costs_about_its_keys() {
    let store = filled(20_000, 8);
    for range_end in ["\0", "l", "k10000"] {
        let page = sorted(SortTarget::Key, SortOrder::Descend, 300);
        let page = RangeRequest { range_end: range_end.into(), ..page };
        let (answer, steps) = read(&store, page.clone(), 20_000);
        assert!(answer == Ok(expected(&store, &page)));
        assert!((6..15).contains(&steps), "{steps} steps");
    }
}

#[test]
fn a_limit_far_above_what_fits_is_refused_early() {
    let store = filled(20_000, 8);
    for (target, limit) in TARGETS.into_iter().flat_map(|target| [(target, 0), (target, 15_000)]) {
        let (answer, steps) = read(&store, sorted(target, SortOrder::Descend, limit), 10_000);
        assert!(answer.is_err() && steps < 10, "{steps} steps by {target:?}");
    }
}

/// The debug output has all that a cursor holds, with a character for each byte of these values.
#[test]
fn keys_are_sorted_by_values_that_do_not_fit() {
    let store = filled(100, 20_000);
    let request =
        RangeRequest { keys_only: true, ..sorted(SortTarget::Value, SortOrder::Ascend, 90) };
    let mut cursor = RangeCursor::new(&store, request.clone()).unwrap().with_answer_limit(50_000);
    let (answer, _) = run(50, |budget| {
        assert!(format!("{cursor:?}").len() < 150_000, "the cursor holds too many values");
        cursor.step(&store, budget)
    });
    assert_eq!(answer, Ok(expected(&store, &request)));
}

#[test]
fn a_read_keeps_its_limit_when_a_compaction_restarts_it() {
    let mut store = filled(100, 100);
    let request = sorted(SortTarget::Mod, SortOrder::Descend, 50);
    let txn = TxnRequest { success: vec![request.clone().into()], ..TxnRequest::default() };
    let mut range = RangeCursor::new(&store, request).unwrap().with_answer_limit(5000);
    let mut txn = TxnCursor::new(&store, txn).with_answer_limit(5000);
    store.put(&put("other", "")).unwrap();
    store.compact(store.revision()).unwrap();
    assert!(run(10, |budget| range.step(&store, budget)).0.is_err());
    assert!(run(10, |budget| txn.step(&store, budget)).0.is_err());
}

#[test]
fn each_part_is_sorted_by_itself() {
    let store = filled(30, 60_000);
    for target in [SortTarget::Key, SortTarget::Mod, SortTarget::Value] {
        let request = sorted(target, SortOrder::None, 0);
        let mut cursor = RangeCursor::part(&store, request.clone()).unwrap();
        let (part, _) = run(7, |budget| cursor.step(&store, budget));
        let range_end = cursor.take_next();
        assert_eq!(range_end, "k00018");
        assert!(part == Ok(expected(&store, &RangeRequest { range_end, ..request })));
    }
}
