//! Tests of a node whose syncs hang, either on all files or only on the store's file.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use api::frame::{Attached, Frame};
use api::identity::Incarnation;
use api::kv::{CompactionRequest, PutRequest, RangeRequest};
use api::maintenance::StatusRequest;
use api::session::{Request, Response};
use api::{Bytes, Error};
use node::{Config, LinkKind, Logins, StorageLimits, Timing};
use storage::{Directory, File, FileError, MemDirectory, MemFile};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;
use crate::calls::task::CallOptions;
use crate::server::disk::open_files;
use crate::transport::queue::Outgoing;

/// A generous timeout, which only a failing test reaches.
const WAIT: Duration = Duration::from_secs(120);
/// No timer decides anything in these tests. The simulator's `hung-sync` has the timeouts.
const ELECTION_MS: u64 = 300_000;

#[derive(Debug, Default)]
struct HangState {
    /// Syncs hang for files whose names have this prefix.
    prefix: Option<&'static str>,
    /// The number of syncs that are waiting.
    waiting: usize,
}

/// Wraps a directory or a file, so that its syncs can be made to hang.
#[derive(Clone, Debug)]
struct Hanging<T> {
    inner: T,
    name: String,
    hangs: Arc<(Mutex<HangState>, Condvar)>,
}

impl<T> Hanging<T> {
    fn hang(&self, prefix: Option<&'static str>) {
        self.hangs().prefix = prefix;
        self.hangs.1.notify_all();
    }

    fn hangs(&self) -> MutexGuard<'_, HangState> {
        self.hangs.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Directory for Hanging<MemDirectory> {
    type File = Hanging<MemFile>;

    fn names(&self) -> Result<Vec<String>, FileError> {
        self.inner.names()
    }

    fn open(&self, name: &str) -> Result<Option<Self::File>, FileError> {
        let hanging = |inner| Hanging { inner, name: name.into(), hangs: self.hangs.clone() };
        Ok(self.inner.open(name)?.map(hanging))
    }

    fn remove(&self, name: &str) -> Result<(), FileError> {
        self.inner.remove(name)
    }
}

impl File for Hanging<MemFile> {
    fn read_at(&self, at: u64, into: &mut [u8]) -> Result<usize, FileError> {
        self.inner.read_at(at, into)
    }

    fn write_at(&self, at: u64, bytes: &[u8]) -> Result<(), FileError> {
        self.inner.write_at(at, bytes)
    }

    fn set_len(&self, length: u64) -> Result<(), FileError> {
        self.inner.set_len(length)
    }

    fn len(&self) -> Result<u64, FileError> {
        self.inner.len()
    }

    fn sync(&self) -> Result<(), FileError> {
        let mut hangs = self.hangs();
        hangs.waiting += 1;
        let is_held = |hangs: &mut HangState| {
            hangs.prefix.is_some_and(|prefix| self.name.starts_with(prefix))
        };
        let released = self.hangs.1.wait_while(hangs, is_held);
        released.unwrap_or_else(PoisonError::into_inner).waiting -= 1;
        self.inner.sync()
    }
}

/// A cluster of one member, on a [`Hanging`] directory.
struct SingleMember {
    node: NodeHandle,
    directory: Hanging<MemDirectory>,
}

impl SingleMember {
    async fn start(limits: StorageLimits) -> Self {
        let (inner, name) = (MemDirectory::default(), String::new());
        let directory = Hanging { inner, name, hangs: Arc::default() };
        let opened = open_files(directory.clone(), (1, 1024 * 1024), &limits, drop).expect("open");
        let config = Config {
            cluster: "default".into(),
            cluster_key: None,
            token: String::new(),
            name: "a".into(),
            shown_name: String::new(),
            initial: vec!["a".into()],
            learners: Vec::new(),
            membership: <_>::default(),
            incarnation: Incarnation(1),
            nonce: 1,
            seed: 1,
            entropy: node::Entropy::seeded(1),
            level: node::LEVEL,
            build: String::new(),
            urls: <_>::default(),
            logins: Logins::new(7),
            timing: Timing { heartbeat_ms: 10, election_ms: ELECTION_MS, ..Timing::default() },
            limits,
            hosting: <_>::default(),
        };
        let node = Node::new(config, 0, &opened.recovered, opened.base).expect("start the node");
        let disk = Disk::start(opened.journal, opened.store_worker, None, Metrics::new(false));
        let disk = disk.expect("start the disk threads");
        let (node, end) =
            NodeHandle::start(node, Instant::now(), disk, Metrics::new(false), ELECTION_MS, None);
        tokio::spawn(end);
        let member = Self { node, directory };
        while member.call(put("ready")).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
        member
    }

    /// Sends a request without waiting for the answer.
    fn send(&self, request: Request) -> JoinHandle<Result<Response, Error>> {
        let node = self.node.clone();
        tokio::spawn(async move { node.task.call(request, CallOptions::default()).await })
    }

    async fn call(&self, request: Request) -> Result<Response, Error> {
        timeout(WAIT, self.node.task.call(request, CallOptions::default()))
            .await
            .expect("no timeout")
    }

    /// Puts a key this many times, and reads each time to see that it took effect.
    async fn put_and_read(&self, revision: &mut i64, times: usize) {
        for _ in 0..times {
            *revision += 1;
            let Ok(Response::Put(put)) = self.call(put("again")).await else {
                panic!("put failed")
            };
            let Ok(Response::Range(read)) = self.call(read(false)).await else {
                panic!("read failed")
            };
            assert_eq!([put.header.revision, read.header.revision], [*revision; 2]);
        }
    }
}

fn put(key: &'static str) -> Request {
    let (key, value) = (Bytes::from_static(key.as_bytes()), Bytes::from_static(b"x"));
    Request::Put(PutRequest { key, value, ..PutRequest::default() })
}

fn read(serializable: bool) -> Request {
    let key = Bytes::from_static(b"ready");
    Request::Range(RangeRequest { key, serializable, ..RangeRequest::default() })
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_need_no_disk_are_answered_while_it_hangs() {
    let member = SingleMember::start(StorageLimits::NATIVE).await;
    member.directory.hang(Some(""));
    let mut puts = Vec::new();
    for _ in 0..300 {
        puts.push(member.send(put("late")));
        // With this pause, each put makes a batch of its own.
        sleep(Duration::from_millis(1)).await;
    }
    for request in [read(true), read(false), Request::Status(StatusRequest {})] {
        member.call(request).await.expect("an answer");
    }
    wait_for_report(&member.node).await;
    assert!(puts.iter().all(|put| !put.is_finished()), "a put was answered before its sync");

    member.directory.hang(None);
    for put in puts {
        timeout(WAIT, put).await.expect("no timeout").expect("no panic").expect("an answer");
    }
    let Ok(Response::Put(put)) = member.call(put("after")).await else { panic!("put failed") };
    assert_eq!(put.header.revision, 303);
}

/// Puts and reads never wait for the store's syncs: not during a flush, a purge of compacted rows,
/// or a rewrite of the file.
#[tokio::test(flavor = "multi_thread")]
async fn all_requests_are_answered_while_the_stores_file_hangs() {
    let member = SingleMember::start(StorageLimits {
        flush_rows: 10,
        rewrite_bytes: 1,
        ..StorageLimits::NATIVE
    })
    .await;
    let mut revision = 2;
    for _ in 0..20 {
        member.directory.hang(Some("store-"));
        member.put_and_read(&mut revision, 20).await;
        let hangs = async {
            while member.directory.hangs().waiting == 0 {
                sleep(Duration::from_millis(1)).await;
            }
        };
        timeout(WAIT, hangs).await.expect("a flush has started");
        member.put_and_read(&mut revision, 20).await;
        let compact = CompactionRequest { revision, physical: false };
        member.call(Request::Compact(compact)).await.expect("compact");
        member.put_and_read(&mut revision, 1).await;
        assert!(member.directory.hangs().waiting > 0, "the sync still hangs");
        member.directory.hang(None);
    }
}

/// Acts as a relay, and waits until the member sends it a status report.
async fn wait_for_report(node: &NodeHandle) {
    let mut link = node.open(LinkKind::Relay).await.expect("the node runs");
    let attached = Frame::Attached(Attached { bound: None }).encode();
    link.sender().send(attached.into()).await.expect("the node runs");
    loop {
        let next = timeout(WAIT, link.next()).await.expect("no timeout");
        let Some(Outgoing::Frame(frame)) = next else { panic!("{next:?}") };
        if matches!(Frame::decode(&frame), Ok(Frame::Report(_))) {
            return;
        }
    }
}

#[test]
fn a_turn_that_is_due_needs_no_timer() {
    let without_timer = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    without_timer.block_on(pause(Duration::ZERO));
}
