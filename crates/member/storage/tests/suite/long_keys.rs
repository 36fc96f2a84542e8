//! A few very long keys must not make the puts of short ones expensive.

use api::Bytes;
use api::kv::{PutRequest, RangeRequest};
use mvcc::Store;
use mvcc::job::{Done, Job};
use storage::{
    Faults, FaultyDirectory, MemDirectory, Progress, ReserveSize, StoreWorker, StoreWorkerOptions,
};

/// The cache is as small as in a Durable Object.
const OPTIONS: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 2 * 1024 * 1024,
    step_rows: 200,
    job_steps: 4,
    reserve: ReserveSize::NONE,
    resumes_copy: false,
    sweeps: true,
};

const LONG_KEY_BYTES: usize = 1_000_000;
const SHORT_KEYS: u64 = 500;

fn put(store: &mut Store, key: impl Into<Bytes>) {
    store.put(&PutRequest { key: key.into(), ..PutRequest::default() }).expect("put");
}

fn flush(store: &mut Store, worker: &mut StoreWorker<FaultyDirectory<MemDirectory>>) {
    let layer = store.freeze(Bytes::new()).expect("no flush is in progress");
    worker.begin(Job::Flush { generation: 1, layer });
    loop {
        match worker.step().expect("no file fails") {
            Progress::Done(Done::Base(base)) => return store.replace_base(base),
            Progress::Done(done) => panic!("expected a base: {done:?}"),
            Progress::More | Progress::Waiting => {}
        }
    }
}

#[test]
fn puts_of_short_keys_do_not_read_long_ones() {
    let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
    let (mut worker, _) = StoreWorker::open(directory.clone(), OPTIONS, None).expect("open");
    let mut store = Store::new();
    let long = |n: u8| [vec![b'l', n], vec![b'x'; LONG_KEY_BYTES]].concat();
    let put_short = |store: &mut Store| (0..SHORT_KEYS).for_each(|n| put(store, format!("s{n}")));
    (0..20).for_each(|n| put(&mut store, long(n)));
    put_short(&mut store);
    flush(&mut store, &mut worker);

    let before = directory.read_bytes();
    put_short(&mut store);
    flush(&mut store, &mut worker);
    let per_put = (directory.read_bytes() - before) / SHORT_KEYS;
    assert!(per_put < LONG_KEY_BYTES as u64 / 20, "each put reads {per_put} bytes");

    for key in (0..20).map(|n| Bytes::from(long(n))) {
        let found = store.range(&RangeRequest { key, ..RangeRequest::default() }).expect("range");
        assert_eq!(found.count, 1);
    }
}
