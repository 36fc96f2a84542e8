//! The work for watches grows with the history and the events, and not with their product. The
//! work of a step is limited, so these tests count steps.

use api::Bytes;
use api::kv::{DeleteRangeRequest, PutRequest};
use api::watch::{WatchCancelRequest, WatchCreateRequest, WatchRequest};
use mvcc::{Store, Watchers};

/// The work of one step.
const STEP_ROWS: usize = 100;
const KEYS_PER_WATCH: usize = 10;

struct World {
    store: Store,
    watchers: Watchers,
    /// The number of events that each session has received.
    events: Vec<usize>,
}

fn name(service: usize) -> String {
    format!("service/{service:05}")
}

impl World {
    /// A history in which the keys of each service are spread evenly.
    fn new(services: usize) -> Self {
        let mut store = Store::new();
        for n in 0..services * KEYS_PER_WATCH {
            let key = format!("{}/{n}", name(n % services)).into();
            store.put(&PutRequest { key, ..PutRequest::default() }).unwrap();
        }
        let watchers = Watchers::with_step_limits(&store, STEP_ROWS, STEP_ROWS);
        Self { store, watchers, events: vec![0; services + 1] }
    }

    fn watch(&mut self, session: usize, services: std::ops::Range<usize>, start_revision: i64) {
        let key = name(services.start).into();
        let range_end = name(services.end).into();
        let create = WatchCreateRequest { key, range_end, start_revision, ..<_>::default() };
        self.request(session, create.into());
    }

    fn request(&mut self, session: usize, request: WatchRequest) {
        self.watchers.request(&self.store, session as u64, &request).unwrap();
    }

    fn put(&mut self, key: String) {
        self.store.put(&PutRequest { key: key.into(), ..PutRequest::default() }).unwrap();
    }

    fn delete_all(&mut self) {
        let key = Bytes::from_static(b"s");
        let range_end = Bytes::from_static(b"t");
        self.store.delete_range(&DeleteRangeRequest { key, range_end, prev_kv: false }).unwrap();
    }

    fn step(&mut self) -> bool {
        let step = self.watchers.step(&self.store).unwrap();
        for (session, response) in step.messages {
            assert!(!response.canceled, "{response:?}");
            self.events[session as usize] += response.events.len();
        }
        step.more
    }

    /// Steps until no watch is behind. Returns the work for each row of the history.
    fn work_per_row(&mut self) -> usize {
        let steps = std::iter::repeat_with(|| self.step()).take_while(|more| *more).count();
        steps * STEP_ROWS / ((self.events.len() - 1) * KEYS_PER_WATCH)
    }
}

#[test]
fn a_large_deletion_is_read_once_for_all_watches() {
    // The second limit is that of a host with little memory, in proportion.
    for (services, max_bytes) in [(100, usize::MAX), (1000, usize::MAX), (1000, 2 << 20)] {
        let mut world = World::new(services);
        world.watchers = world.watchers.with_revision_bytes(max_bytes);
        (0..services).for_each(|n| world.watch(n, n..n + 1, 0));
        world.delete_all();
        let work = world.work_per_row();
        assert!((1..=6).contains(&work), "{work} with {services} watches");
        assert_eq!(world.events[..services], vec![KEYS_PER_WATCH; services]);
    }
}

#[test]
fn a_revision_that_does_not_fit_in_memory_is_read_by_each_watch() {
    let mut world = World::new(20);
    world.watchers = world.watchers.with_revision_bytes(2000);
    (0..20).for_each(|n| world.watch(n, n..n + 1, 0));
    world.delete_all();
    assert!(world.work_per_row() >= 20);
    assert_eq!(world.events[..20], [KEYS_PER_WATCH; 20]);
}

#[test]
fn watches_that_resume_share_the_history() {
    for services in [100, 1000] {
        // The watches begin at one revision or each at its own, and their ranges may overlap.
        for (spread, width) in [(0, 1), (7, 1), (7, 3)] {
            let mut world = World::new(services);
            (0..services).for_each(|n| world.watch(n, n..n + width, 2 + (n * spread) as i64));
            let work = world.work_per_row();
            assert!((1..=3 + 2 * width).contains(&work), "{work}: {services}, {spread}, {width}");
            for (n, events) in world.events[..services].iter().enumerate() {
                let rows = n * spread..services * KEYS_PER_WATCH;
                let expected = rows.filter(|row| (n..n + width).contains(&(row % services)));
                assert_eq!(*events, expected.count());
            }
        }
    }
}

#[test]
fn watches_that_resume_one_after_another_share_the_history() {
    let mut world = World::new(1000);
    for n in 0..1000 {
        world.watch(n, n..n + 1, 2);
        if n % 20 == 0 {
            world.step();
        }
    }
    let work = world.work_per_row();
    assert!(work <= 6, "{work}");
    assert_eq!(world.events[..1000], [KEYS_PER_WATCH; 1000]);
}

#[test]
fn a_watch_waits_neither_for_those_far_behind_nor_for_a_held_one() {
    let mut world = World::new(200);
    world.watchers.hold(0, true);
    (0..200).for_each(|n| world.watch(n, 0..200, 2));
    (0..50).for_each(|_| assert!(world.step()));
    world.watch(200, 0..200, world.store.revision());
    let steps = (1..).find(|_| world.step() && world.events[200] == 1);
    assert!(steps < Some(30), "{steps:?} steps");
    world.work_per_row();
    assert_eq!(world.events[..3], [0, 2000, 2000]);
}

#[test]
fn watches_become_synced_while_writes_go_on() {
    let mut world = World::new(1000);
    (0..1000).for_each(|n| world.watch(n, n..n + 1, 2));
    for n in 0..800 {
        world.put(format!("other/{n}"));
        world.step();
    }
    assert_eq!(world.watchers.slow_count(), 0);
}

#[test]
fn a_put_costs_each_watch_of_its_key_the_same() {
    for watches in [1000, 10_000] {
        let mut world = World::new(1);
        let create = WatchCreateRequest { key: "k".into(), ..<_>::default() };
        (0..watches).for_each(|_| world.request(0, create.clone().into()));
        world.put("k".into());
        let steps = std::iter::repeat_with(|| world.step()).take_while(|more| *more).count();
        assert!(steps <= watches / STEP_ROWS, "{steps} steps");
        assert_eq!((world.events[0], world.watchers.slow_count()), (watches, 0));
    }
}

#[test]
fn a_watch_does_not_continue_the_turn_of_an_ended_one_with_its_id() {
    let mut world = World::new(50);
    world.delete_all();
    let key = "s".into();
    let range_end = "t".into();
    let start_revision = world.store.revision();
    let all = WatchCreateRequest { key, range_end, start_revision, watch_id: 7, ..<_>::default() };
    world.request(0, all.clone().into());
    assert!(world.step());
    world.request(0, WatchCancelRequest { watch_id: 7 }.into());
    world.request(0, WatchCreateRequest { key: name(49).into(), ..all }.into());
    world.watchers.take_answers();
    world.work_per_row();
    assert_eq!(world.events[0], KEYS_PER_WATCH);
}
