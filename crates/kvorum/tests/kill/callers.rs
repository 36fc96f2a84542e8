//! The load on the cluster: callers (clients) that send random requests, and a watch that receives
//! all events.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use api::Bytes;
use api::kv::{
    Compare, CompareResult, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TargetUnion,
    TxnRequest,
};
use api::session::{Request, Response};
use api::watch::Event;
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::transport::Channel;

use crate::common::server::Server;
use crate::history::Record;

/// The number of keys, which all clients share.
const KEYS: u64 = 12;
/// After this timeout, the outcome of a write is unknown.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The time without progress after which the test fails.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// Random numbers from a seed.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % end
    }
}

/// All clients, and the watch.
pub(crate) struct Callers {
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    record: Record,
    /// The events that the watch has received: one entry per revision, starting at revision 2.
    watched_events: Arc<Mutex<Vec<Vec<Event>>>>,
    tasks: Vec<JoinHandle<()>>,
    watch: JoinHandle<Result<(), String>>,
}

impl Callers {
    /// Starts `count` clients, each with connections to all members, and a watch.
    pub(crate) fn start(servers: &[Server], count: u64, seed: u64) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let acknowledged = Arc::<AtomicU64>::default();
        let (record, watched_events) = (Record::default(), Arc::<Mutex<Vec<_>>>::default());
        let channels: Vec<Channel> = servers.iter().map(Server::channel).collect();
        let caller = |number: u64| {
            let caller = Caller {
                name: format!("c{number}"),
                clients: channels.iter().cloned().map(KvClient::new).collect(),
                random: Random(seed.wrapping_add(number)),
                record: record.clone(),
                acknowledged: acknowledged.clone(),
            };
            tokio::spawn(caller.call(stop.clone()))
        };
        let tasks = (0..count).map(caller).collect();
        let watch = tokio::spawn(watch(channels, watched_events.clone()));
        Self { stop, acknowledged, record, watched_events, tasks, watch }
    }

    /// Waits for this many more acknowledged writes. Returns how long it took.
    pub(crate) async fn wait_for_writes(&self, count: u64) -> Result<Duration, String> {
        let acknowledged = || self.acknowledged.load(Ordering::Relaxed);
        let (started, target) = (Instant::now(), acknowledged() + count);
        while acknowledged() < target {
            if started.elapsed() > STALL_TIMEOUT {
                return Err(format!("no write is acknowledged for {STALL_TIMEOUT:?}"));
            }
            sleep(Duration::from_millis(1)).await;
        }
        Ok(started.elapsed())
    }

    /// The last revision that the watch has received.
    pub(crate) fn watched_revision(&self) -> i64 {
        self.watched_events.lock().unwrap_or_else(PoisonError::into_inner).len() as i64 + 1
    }

    /// Stops the watch once it has reached `revision`. Returns the clients' record and the events.
    pub(crate) async fn stop(self, revision: i64) -> Result<(Record, Vec<Vec<Event>>), String> {
        let started = Instant::now();
        while self.watched_revision() < revision && !self.watch.is_finished() {
            if started.elapsed() > STALL_TIMEOUT {
                return Err(format!("a watch saw {}, and not {revision}", self.watched_revision()));
            }
            sleep(Duration::from_millis(10)).await;
        }
        if self.watch.is_finished() {
            self.watch.await.expect("no panic")?;
        } else {
            self.watch.abort();
        }
        let watched_events = std::mem::take(
            &mut *self.watched_events.lock().unwrap_or_else(PoisonError::into_inner),
        );
        Ok((self.record, watched_events))
    }

    /// Stops the clients, and leaves the watch running.
    pub(crate) async fn stop_clients(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks.drain(..) {
            task.await.expect("no panic");
        }
    }
}

struct Caller {
    name: String,
    clients: Vec<KvClient<Channel>>,
    random: Random,
    record: Record,
    acknowledged: Arc<AtomicU64>,
}

impl Caller {
    async fn call(mut self, stop: Arc<AtomicBool>) {
        let mut endpoint = self.random.below(self.clients.len() as u64) as usize;
        for n in 0.. {
            if stop.load(Ordering::Relaxed) {
                return;
            }
            let (value, request) = self.request(n);
            let is_write = value.is_some();
            self.record.sent(&self.name, value, request.clone());
            let kv = &mut self.clients[endpoint];
            match timeout(REQUEST_TIMEOUT, send(kv, request)).await {
                Ok(Ok(response)) => {
                    self.record.answered(&self.name, response);
                    self.acknowledged.fetch_add(is_write.into(), Ordering::Relaxed);
                }
                Ok(Err(_)) | Err(_) => {
                    self.record.failed(&self.name);
                    endpoint = (endpoint + 1) % self.clients.len();
                    sleep(Duration::from_millis(5)).await;
                }
            }
        }
    }

    /// Generates a request. For a write, also returns the unique value that identifies it.
    fn request(&mut self, n: u64) -> (Option<Bytes>, Request) {
        let padding = self.padding_len();
        let value: Bytes = format!("{}-{n}{}", self.name, "-".repeat(padding)).into();
        let (key, other) = (self.key(), self.key());
        let put = |key: Bytes| PutRequest { key, value: value.clone(), ..PutRequest::default() };
        let read = |key| RangeRequest { key, ..RangeRequest::default() };
        let request = match self.random.below(100) {
            0..45 => {
                let prev_kv = self.random.below(4) == 0;
                Request::Put(PutRequest { prev_kv, ..put(key) })
            }
            45..60 => Request::Txn(TxnRequest {
                compare: vec![self.compare(key.clone())],
                success: vec![RequestOp::Put(put(key)), RequestOp::Range(read(other.clone()))],
                failure: vec![RequestOp::Range(read(other.clone())), RequestOp::Put(put(other))],
            }),
            60..70 => {
                let range_end = if self.random.below(3) == 0 { "k2".into() } else { Bytes::new() };
                let delete = DeleteRangeRequest { key, range_end, prev_kv: true };
                // Also put the unique value, so that the watch's events identify this request.
                let put_unique = RequestOp::Put(put("unique".into()));
                let success = vec![RequestOp::DeleteRange(delete), put_unique];
                Request::Txn(TxnRequest { success, ..TxnRequest::default() })
            }
            70..90 => return (None, Request::Range(read(key))),
            roll => {
                let serializable = roll < 97;
                let range_end = "l".into();
                return (
                    None,
                    Request::Range(RangeRequest { range_end, serializable, ..read("k".into()) }),
                );
            }
        };
        (Some(value), request)
    }

    fn compare(&mut self, key: Bytes) -> Compare {
        let number = self.random.below(3) as i64;
        let (operand, result) = match self.random.below(3) {
            0 => (TargetUnion::Version(number), CompareResult::Greater),
            1 => (TargetUnion::CreateRevision(0), CompareResult::Equal),
            _ => (TargetUnion::ModRevision(number * 100), CompareResult::Less),
        };
        Compare::new(key, result, operand)
    }

    fn key(&mut self) -> Bytes {
        format!("k{}", self.random.below(KEYS)).into()
    }

    /// Picks how many bytes to add to a value: usually none, sometimes several disk pages.
    fn padding_len(&mut self) -> usize {
        match self.random.below(20) {
            0 => self.random.below(20_000) as usize,
            _ => 0,
        }
    }
}

async fn send(kv: &mut KvClient<Channel>, request: Request) -> Result<Response, Status> {
    Ok(match request {
        Request::Put(put) => kv.put(put).await?.into_inner().into(),
        Request::Range(range) => kv.range(range).await?.into_inner().into(),
        Request::Txn(txn) => kv.txn(txn).await?.into_inner().into(),
        other => unreachable!("never generated: {other:?}"),
    })
}

/// Watches all keys from the first revision on, at any member that answers.
async fn watch(
    channels: Vec<Channel>,
    watched_events: Arc<Mutex<Vec<Vec<Event>>>>,
) -> Result<(), String> {
    for endpoint in (0..channels.len()).cycle() {
        let next =
            || watched_events.lock().unwrap_or_else(PoisonError::into_inner).len() as i64 + 2;
        let create = pb::WatchCreateRequest {
            key: vec![0].into(),
            range_end: vec![0].into(),
            start_revision: next(),
            ..pb::WatchCreateRequest::default()
        };
        let create = pb::WatchRequest::Create(create);
        let requests = tokio_stream::StreamExt::chain(
            tokio_stream::once(create),
            tokio_stream::pending::<pb::WatchRequest>(),
        );
        let mut client = WatchClient::new(channels[endpoint].clone());
        let opened = timeout(REQUEST_TIMEOUT, client.watch(requests)).await;
        if let Ok(Ok(answers)) = opened {
            let mut answers = answers.into_inner();
            // On a timeout, move on to the next member: one without a leader sends no events.
            while let Ok(Ok(Some(answer))) = timeout(REQUEST_TIMEOUT, answers.message()).await {
                if answer.canceled {
                    return Err(format!("a watch from {} was ended: {answer:?}", next()));
                }
                record_events(answer, &watched_events)?;
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

fn record_events(
    answer: pb::WatchResponse,
    watched_events: &Mutex<Vec<Vec<Event>>>,
) -> Result<(), String> {
    let mut watched_events = watched_events.lock().unwrap_or_else(PoisonError::into_inner);
    for event in answer.events {
        let revision = event.kv.mod_revision;
        let last_revision = watched_events.len() as i64 + 1;
        match watched_events.last_mut().filter(|_| revision == last_revision) {
            Some(events) => events.push(event),
            None if revision == last_revision + 1 => watched_events.push(vec![event]),
            None => return Err(format!("a watch saw {revision} after {last_revision}")),
        }
    }
    Ok(())
}

/// Makes the server run this test binary, with a disk that ignores all but the first `syncs` syncs.
pub(crate) fn lossy(server: Server, syncs: u64) -> Server {
    let program = std::env::current_exe().expect("the path of this binary");
    server.with_program(program, Vec::new()).with_env(crate::SYNCS_VAR, syncs.to_string())
}
