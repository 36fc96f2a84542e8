//! Compares a store on a [`StoreWorker`] with its twin in memory. Jobs and crashes must not change
//! any answer. A *generation* is one store file, and a *base* is the on-disk part of the store.

use api::Bytes;
use api::kv::{DeleteRangeRequest, PutRequest, RangeRequest};
use mvcc::base::SharedBase;
use mvcc::job::{Done, Job, Source};
use mvcc::{Revision, Store, piece};
use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;
use storage::{
    Crash, Faults, FaultyDirectory, MemDirectory, Progress, StoreWorker, StoreWorkerOptions,
};

type TestDirectory = FaultyDirectory<MemDirectory>;

/// Small sizes, so that each job takes several steps.
const OPTIONS: StoreWorkerOptions = StoreWorkerOptions {
    cache_bytes: 1024 * 1024,
    step_rows: 3,
    job_steps: 2,
    reserve: storage::ReserveSize::Bytes(1 << 20),
    resumes_copy: false,
    sweeps: true,
};

/// `PROPTEST_CASES` overrides the number of cases.
fn config() -> ProptestConfig {
    let cases = std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok());
    ProptestConfig {
        failure_persistence: Some(Box::new(FileFailurePersistence::WithSource("seeds"))),
        ..ProptestConfig::with_cases(cases.unwrap_or(100))
    }
}

#[derive(Clone, Debug)]
enum Write {
    Put {
        key: u8,
        bytes: usize,
    },
    Delete {
        key: u8,
        count: u8,
    },
    /// This many puts, enough that a flush needs several transactions.
    Burst(u8),
    /// Compacts to a revision at this distance from the newest.
    Compact {
        back: i64,
    },
}

#[derive(Clone, Debug)]
enum Action {
    Write(Write),
    /// Begins one of the jobs that are possible now. The number chooses which.
    Begin(u8),
    Steps(usize),
    /// Limits the free space of the disk to this number of bytes.
    Full(u64),
    Unlimited,
    /// Shuts down cleanly, even during a job, and restarts. For the flag, see [`World::crash`].
    Close(bool),
    Crash(Crash, bool),
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let write = prop_oneof![
        6 => (0..6_u8, 0..400_usize).prop_map(|(key, bytes)| Write::Put { key, bytes }),
        2 => (0..6_u8, 100_000..500_000_usize).prop_map(|(key, bytes)| Write::Put { key, bytes }),
        2 => (0..6_u8, 1..4_u8).prop_map(|(key, count)| Write::Delete { key, count }),
        1 => (20..60_u8).prop_map(Write::Burst),
        1 => (0..6_i64).prop_map(|back| Write::Compact { back }),
    ];
    let crash = prop_oneof![
        Just(Crash::Lose),
        Just(Crash::Keep),
        (0..100_000_u64).prop_map(Crash::KeepBytes),
        any::<u64>().prop_map(Crash::Scatter),
    ];
    let action = prop_oneof![
        14 => write.prop_map(Action::Write),
        6 => any::<u8>().prop_map(Action::Begin),
        12 => (1..30_usize).prop_map(Action::Steps),
        2 => (0..1_500_000_u64).prop_map(Action::Full),
        1 => Just(Action::Unlimited),
        1 => any::<bool>().prop_map(Action::Close),
        1 => (crash, any::<bool>()).prop_map(|(crash, copy)| Action::Crash(crash, copy)),
    ];
    prop::collection::vec(action, 1..60)
}

fn write(store: &mut Store, op: &Write) {
    let name = |key: u8| Bytes::from(vec![b'a' + key]);
    match op {
        Write::Put { key, bytes } => {
            let value = Bytes::from(vec![store.revision() as u8; *bytes]);
            let put = PutRequest { key: name(*key), value, ..PutRequest::default() };
            store.put(&put).expect("write");
        }
        Write::Burst(count) => {
            for at in 0..*count {
                write(store, &Write::Put { key: at % 6, bytes: usize::from(at) });
            }
        }
        Write::Delete { key, count } => {
            let (key, range_end) = (name(*key), name(key + count));
            let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
            store.delete_range(&delete).expect("write");
        }
        Write::Compact { back } => {
            // Ignore errors: the store and its twin reject the same compactions.
            let _ = store.compact(store.revision() - back);
        }
    }
}

fn all(revision: i64) -> RangeRequest {
    let zero = Bytes::from_static(b"\0");
    RangeRequest { key: zero.clone(), range_end: zero, revision, ..RangeRequest::default() }
}

fn assert_same(store: &Store, twin: &Store) -> Result<(), TestCaseError> {
    prop_assert_eq!(store.hash(0), twin.hash(0));
    for revision in 1..=twin.revision() {
        prop_assert_eq!(store.range(&all(revision)), twin.range(&all(revision)));
    }
    Ok(())
}

/// The number of writes in a base, which this test stores as its applied state.
fn writes_in(base: &SharedBase) -> usize {
    let count = base.summary().applied_state.as_ref().try_into().expect("four bytes");
    u32::from_le_bytes(count) as usize
}

/// The generation that is to replace the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Filling(u64),
    Finished(u64),
    Switching(u64),
}

/// A store with a [`StoreWorker`], and its twin in memory.
struct World {
    directory: TestDirectory,
    options: StoreWorkerOptions,
    store_worker: StoreWorker<TestDirectory>,
    store: Store,
    twin: Store,
    writes: Vec<Write>,
    /// The current generation, as the log would name it.
    generation: Option<u64>,
    next: Option<Next>,
    /// A flush to retry, because it found the disk full.
    retry: Option<Job>,
    running: Option<Job>,
    /// The number of writes in a durable base.
    durable_writes: usize,
}

impl World {
    fn new() -> Self {
        Self::with(OPTIONS)
    }

    fn with(options: StoreWorkerOptions) -> Self {
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        let (store_worker, _) =
            StoreWorker::open(directory.clone(), options, None).expect("open an empty directory");
        Self {
            directory,
            options,
            store_worker,
            store: Store::new(),
            twin: Store::new(),
            writes: Vec::new(),
            generation: None,
            next: None,
            retry: None,
            running: None,
            durable_writes: 0,
        }
    }

    fn apply(&mut self, action: &Action) -> Result<(), TestCaseError> {
        match action {
            Action::Write(op) => {
                write(&mut self.store, op);
                write(&mut self.twin, op);
                self.writes.push(op.clone());
            }
            Action::Begin(choice) if self.running.is_none() => {
                if let Some(job) = self.job(*choice) {
                    self.begin(job);
                }
            }
            Action::Begin(_) => {}
            Action::Steps(count) => {
                for _ in 0..*count {
                    self.step()?;
                }
            }
            Action::Full(free_space) => {
                let used = self.directory.used();
                self.directory.set_capacity(Some(used + free_space));
            }
            Action::Unlimited => self.directory.set_capacity(None),
            Action::Close(opens_copy) => {
                // Drop the store and the worker, which closes the file.
                self.store = Store::new();
                self.store_worker = Self::new().store_worker;
                self.one_header_is_enough()?;
                self.crash(Crash::Keep, *opens_copy)?;
            }
            Action::Crash(crash, opens_copy) => self.crash(*crash, *opens_copy)?,
        }
        Ok(())
    }

    fn job(&mut self, choice: u8) -> Option<Job> {
        // A complete copy replaces the current generation before any other job.
        if let Some(Next::Finished(_)) = self.next {
            return Some(Job::Switch);
        }
        match (choice % 5, self.generation, self.next) {
            (0, Some(current), None) => {
                Some(Job::Begin { generation: current + 1, from: Source::Local })
            }
            // A purge is allowed only while no copy is in progress.
            (1, Some(_), None) => Some(Job::Purge),
            (0, _, Some(_)) if choice > 200 => Some(Job::Abandon),
            (0 | 1, _, Some(_)) => Some(Job::Copy),
            _ => self.retry.take().or_else(|| {
                let count = Bytes::copy_from_slice(&(self.writes.len() as u32).to_le_bytes());
                let layer = self.store.freeze(count)?;
                Some(Job::Flush { generation: self.generation.unwrap_or(1), layer })
            }),
        }
    }

    fn begin(&mut self, job: Job) {
        match (&job, self.next) {
            (Job::Begin { generation, .. }, _) => self.next = Some(Next::Filling(*generation)),
            // From here on, a restart opens the new generation: the log would already name it.
            (Job::Switch, Some(Next::Finished(next))) => self.next = Some(Next::Switching(next)),
            _ => {}
        }
        self.running = Some(job.clone());
        self.store_worker.begin(job);
    }

    fn step(&mut self) -> Result<(), TestCaseError> {
        if self.running.is_none() {
            return Ok(());
        }
        let progress = self.store_worker.step();
        let progress = progress.map_err(|error| TestCaseError::fail(error.to_string()))?;
        let Progress::Done(done) = progress else { return Ok(()) };
        let job = self.running.take();
        match done {
            Done::Base(base) => {
                self.generation = self.generation.or(Some(1));
                prop_assert!(writes_in(&base) >= self.durable_writes);
                self.durable_writes = writes_in(&base);
                self.store.replace_base(base);
            }
            Done::Copied { all: true } => self.begin(Job::Finish { summary: None }),
            Done::Finished(base) => {
                let Some(Next::Filling(next)) = self.next else { panic!("no copy in progress") };
                self.next = Some(Next::Finished(next));
                prop_assert_eq!(base.summary(), self.store.base().expect("a base").summary());
                self.store.replace_base(base);
            }
            Done::Settled => {
                if let Some(Next::Switching(next)) = self.next.take() {
                    self.generation = Some(next);
                }
            }
            Done::NoSpace { base, .. } => {
                if let Some(base) = base {
                    let before = self.store.base().expect("a base").summary();
                    prop_assert_eq!(base.summary(), before);
                    self.store.replace_base(base);
                }
                match job {
                    Some(job @ Job::Flush { .. }) => self.retry = Some(job),
                    Some(Job::Purge) | None => {}
                    // The worker has removed the generation that was being filled.
                    Some(_) => self.next = None,
                }
            }
            Done::Refused(reason) => prop_assert!(false, "{}", reason),
            Done::Ready | Done::Copied { all: false } => {}
        }
        Ok(())
    }

    /// Checks that no durable write is lost if either of the file's two header copies is damaged.
    fn one_header_is_enough(&self) -> Result<(), TestCaseError> {
        let Some(generation) = self.generation else { return Ok(()) };
        let name = format!("store-{generation:08}");
        for copy in [100, 8192 + 100] {
            let directory = MemDirectory::with_files(self.directory.inner().image());
            directory.file(&name).expect("the file exists").flip(copy, 1);
            let opened = std::panic::catch_unwind(|| {
                let directory = FaultyDirectory::new(directory, Faults::default());
                let opened = StoreWorker::open(directory, OPTIONS, Some(generation));
                opened.map(|(_, base)| base.map(|base| writes_in(&base)))
            });
            let count = opened.ok().and_then(Result::ok).flatten();
            prop_assert!(
                count >= Some(self.durable_writes),
                "only {:?} of {} durable writes survived",
                count,
                self.durable_writes
            );
        }
        Ok(())
    }

    /// Crashes and restarts the machine. If a copy is complete, the log may name either generation;
    /// `opens_copy` chooses the copy.
    fn crash(&mut self, crash: Crash, opens_copy: bool) -> Result<(), TestCaseError> {
        if let Some(Next::Switching(next)) = self.next {
            self.generation = Some(next);
        } else if let Some(Next::Finished(next)) = self.next.filter(|_| opens_copy) {
            self.generation = Some(next);
        }
        self.directory.end();
        self.directory.inner().crash(crash);
        self.directory = FaultyDirectory::new(self.directory.inner().clone(), Faults::default());
        let opened = StoreWorker::open(self.directory.clone(), self.options, self.generation);
        let (store_worker, base) =
            opened.map_err(|error| TestCaseError::fail(error.to_string()))?;
        self.store_worker = store_worker;
        let copy = self.store_worker.copied().and(self.generation);
        self.next = copy.map(|current| Next::Filling(current + 1));
        (self.retry, self.running) = (None, None);
        let mut flushed = 0;
        self.store = Store::new();
        if let Some(base) = base {
            flushed = writes_in(&base);
            self.store = Store::with_base(base);
        }
        prop_assert!(
            flushed >= self.durable_writes,
            "only {} of {} durable writes survived",
            flushed,
            self.durable_writes
        );
        // Replay the later writes, as a member would from its log.
        for op in &self.writes[flushed..] {
            write(&mut self.store, op);
        }
        assert_same(&self.store, &self.twin)
    }
}

#[test]
fn a_copy_is_finished_although_a_crash_follows_each_job() -> Result<(), TestCaseError> {
    const FLUSH: Action = Action::Begin(2);
    const COPY: Action = Action::Begin(0);
    const RUN: Action = Action::Steps(1000);
    let mut world = World::with(StoreWorkerOptions { resumes_copy: true, ..OPTIONS });
    for action in [Action::Write(Write::Burst(59)), FLUSH, RUN, COPY, RUN] {
        world.apply(&action)?;
    }
    let mut crashes = 0;
    while world.generation == Some(1) {
        let put = Action::Write(Write::Put { key: 0, bytes: 100 });
        for action in [put, FLUSH, RUN, COPY, RUN, Action::Crash(Crash::Lose, true)] {
            world.apply(&action)?;
        }
        crashes += 1;
        prop_assert!(crashes < 20, "the copy makes no progress");
    }
    prop_assert!(crashes > 5, "the copy has needed only {} jobs", crashes);
    Ok(())
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn jobs_do_not_change_what_reads_return(actions in actions(), is_server in any::<bool>()) {
        let options = StoreWorkerOptions { resumes_copy: !is_server, sweeps: is_server, ..OPTIONS };
        let mut world = World::with(options);
        for action in &actions {
            world.apply(action)?;
        }
        assert_same(&world.store, &world.twin)?;
        world.apply(&Action::Crash(Crash::Lose, true))?;
    }

    /// A snapshot in pieces gives the same store.
    #[test]
    fn a_snapshot_is_received_whole(actions in actions(), bytes in 1..2000_usize) {
        let mut world = World::new();
        let not_full = |action: &&Action| !matches!(action, Action::Full(_));
        for action in actions.iter().filter(not_full) {
            world.apply(action)?;
        }
        let Some(base) = world.store.base().cloned() else { return Ok(()) };
        let directory = FaultyDirectory::new(MemDirectory::new(), Faults::default());
        let opened = StoreWorker::open(directory.clone(), OPTIONS, None);
        let (mut store_worker, _) = opened.expect("empty");
        let mut run = |job| {
            store_worker.begin(job);
            loop {
                if let Progress::Done(done) = store_worker.step().expect("a step") {
                    return done;
                }
            }
        };
        run(Job::Begin { generation: 1, from: Source::Peer });
        let mut next = Some(Revision::first(0));
        while let Some(from) = next {
            let piece = piece::read_piece(&*base, from, bytes).expect("read a piece");
            next = piece.next;
            let done = run(Job::Fill(piece.rows));
            prop_assert!(matches!(done, Done::Ready), "{:?}", done);
        }
        let summary = base.summary().clone();
        let done = run(Job::Finish { summary: Some(summary.clone()) });
        let Done::Finished(arrived) = done else { return Err(TestCaseError::fail("no base")) };
        prop_assert_eq!(arrived.summary(), &summary);
        assert_same(&Store::with_base(arrived), &Store::with_base(base.clone()))?;

        // An incomplete snapshot is refused.
        run(Job::Switch);
        run(Job::Begin { generation: 2, from: Source::Peer });
        let done = run(Job::Finish { summary: Some(summary.clone()) });
        prop_assert_eq!(matches!(done, Done::Refused(_)), summary.bytes > 0);
    }
}

impl World {
    /// Begins a job and runs it to its end. Returns the number of steps.
    fn complete(&mut self, choice: u8) -> usize {
        self.apply(&Action::Begin(choice)).expect("begin the job");
        let mut steps = 0;
        while self.running.is_some() {
            self.step().expect("a step");
            steps += 1;
        }
        steps
    }
}

/// A flush of several transactions repeatedly finds no disk space.
#[test]
fn a_flush_without_disk_space_continues_in_its_generation() {
    let burst = Write::Burst(200);
    let mut world = World::new();
    let large = Write::Put { key: 5, bytes: 3_000_000 };
    let [_, whole_burst] = [Write::Put { key: 0, bytes: 10 }, burst.clone()].map(|op| {
        world.apply(&Action::Write(op)).expect("write");
        world.complete(4)
    });
    for op in [burst, large] {
        world.apply(&Action::Write(op)).expect("write");
    }
    world.apply(&Action::Full(0)).expect("a full disk");
    // The worker releases the reserve and continues up to the large value. Later attempts fail
    // there at once.
    let tries = [0; 4].map(|_| world.complete(4));
    assert!(world.retry.is_some(), "the large value must not fit");
    assert_eq!(world.durable_writes, 2, "none of the layer may be visible");
    let longest = tries.into_iter().max().expect("four attempts");
    assert!(tries[3] == tries[2] && tries[2] < longest, "the flush restarted: {tries:?}");

    // Free the disk, and replace the generation with a copy. The copy lacks the partly flushed
    // layer, so the flush must start over.
    world.apply(&Action::Unlimited).expect("lift the limit");
    world.complete(0);
    while world.next == Some(Next::Filling(2)) {
        world.complete(0);
    }
    world.complete(0);
    assert_eq!(world.generation, Some(2), "the copy must be current");
    assert!(world.complete(4) >= whole_burst, "the flush must restart in the copy");
    assert_eq!(world.durable_writes, 4, "all writes must be durable");
    assert_same(&world.store, &world.twin).expect("the stores match");
    world.apply(&Action::Crash(Crash::Lose, true)).expect("the stores match after a crash");
}

/// Flips the bits of a small store's file. Each value that is read must be correct, or refused.
#[test]
fn a_flipped_bit_is_never_read_as_other_data() {
    let mut world = World::new();
    for key in 0..6 {
        world.apply(&Action::Write(Write::Put { key, bytes: 30 })).expect("write");
    }
    world.apply(&Action::Begin(4)).expect("begin a flush");
    world.apply(&Action::Steps(100)).expect("steps");
    assert_eq!(world.durable_writes, 6);
    let image = world.directory.inner().image();
    let expected = world.twin.range(&all(0));
    let name = "store-00000001";
    let mut detected = 0;
    // Flip one bit in every 97th byte only, to save time: most of the file is unused.
    for at in (0..image[name].len()).step_by(97) {
        let directory = MemDirectory::with_files(image.clone());
        directory.file(name).expect("the file exists").flip(at as u64, (at % 8) as u8);
        let read = std::panic::catch_unwind(|| {
            let directory = FaultyDirectory::new(directory, Faults::default());
            let (store_worker, base) = StoreWorker::open(directory, OPTIONS, Some(1)).ok()?;
            let found = Store::with_base(base?).range(&all(0)).ok();
            drop(store_worker);
            found
        });
        match read {
            Ok(Some(found)) => assert_eq!(Ok(found), expected, "byte {at}"),
            Ok(None) | Err(_) => detected += 1,
        }
    }
    assert!(detected > 3, "only {detected} flips were detected");
}
