//! Clients that require a leader (`hasleader`, etcd's `WithRequireLeader`) while there is none.

use std::time::{Duration, Instant};

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use tokio::time::sleep;
use tokio_stream::StreamExt;
use tonic::transport::Channel;
use tonic::{Code, IntoStreamingRequest, Request, Status, Streaming};

use crate::cluster::crash_followers;
use crate::common::Hub;
use crate::common::cluster::{self, Clients as _};
use crate::common::server::{get, put};
use crate::common::wait::{eventually, in_time, until_ok, until_ok_every};

type Answers = Streaming<pb::WatchResponse>;

fn require_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().expect("a value"));
    request
}

fn is_no_leader(status: &Status) -> bool {
    (status.code(), status.message()) == (Code::Unavailable, "etcdserver: no leader")
}

/// A serializable read.
fn serializable_read() -> pb::RangeRequest {
    pb::RangeRequest { serializable: true, ..get("a") }
}

/// Opens a watch on the key `a`.
async fn watch(channel: &Channel, requires_leader: bool) -> Result<Answers, Status> {
    let create = pb::WatchCreateRequest { key: "a".into(), ..Default::default() };
    let requests = tokio_stream::iter([pb::WatchRequest::Create(create)]);
    let requests = requests.chain(tokio_stream::pending());
    let request = match requires_leader {
        true => require_leader(requests),
        false => requests.into_streaming_request(),
    };
    let mut answers = WatchClient::new(channel.clone()).watch(request).await?.into_inner();
    assert!(next(&mut answers).await?.created);
    Ok(answers)
}

async fn next(answers: &mut Answers) -> Result<pb::WatchResponse, Status> {
    let next = in_time("a message of the stream", answers.message()).await;
    Ok(next?.expect("the stream ends only with an error"))
}

/// The clients of a cluster that loses its leader.
struct Clients {
    channel: Channel,
    /// A watch that requires a leader.
    strict_watch: Answers,
    plain_watch: Answers,
}

impl Clients {
    async fn start(channel: Channel) -> Self {
        let mut kv = KvClient::new(channel.clone());
        kv.put(require_leader(put("a", "1"))).await.expect("there is a leader");
        let strict_watch = watch(&channel, true).await.expect("there is a leader");
        let plain_watch = watch(&channel, false).await.expect("open");
        Self { channel, strict_watch, plain_watch }
    }

    /// Checks the clients while there is no leader.
    async fn without_a_leader(&mut self) {
        let mut kv = KvClient::new(self.channel.clone());
        until_ok_every(Duration::from_millis(10), async || {
            match kv.range(require_leader(serializable_read())).await {
                Err(error) if is_no_leader(&error) => Ok(()),
                // Retry: the member may not have noticed the loss of the leader yet.
                answer => Err(format!("{answer:?}")),
            }
        })
        .await;
        let started = Instant::now();
        let error = kv.put(require_leader(put("a", "2"))).await.expect_err("no leader");
        assert!(is_no_leader(&error), "{error}");
        let mut maintenance = MaintenanceClient::new(self.channel.clone());
        let error = maintenance.status(require_leader(pb::StatusRequest {})).await;
        assert!(is_no_leader(&error.expect_err("no leader")));
        let mut late =
            watch(&self.channel, true).await.expect("a new watch first waits for a leader");
        let read = kv.range(serializable_read()).await.expect("needs no leader").into_inner();
        assert_eq!(read.kvs[0].value, "1");

        // Watches end after three election timeouts without a leader. The first may have begun
        // before `started`, so the lower bound is less than that.
        let error = next(&mut self.strict_watch).await.expect_err("no leader");
        assert!(is_no_leader(&error), "{error}");
        let elapsed = started.elapsed();
        assert!(elapsed > Duration::from_millis(1500), "{elapsed:?}");
        let error = next(&mut late).await.expect_err("no leader");
        assert!(is_no_leader(&error), "{error}");
        let error = watch(&self.channel, true).await.expect_err("no leader for a long time");
        assert!(is_no_leader(&error), "{error}");
    }

    /// Checks the clients once there is a leader again.
    async fn with_a_leader(mut self) {
        let mut kv = KvClient::new(self.channel.clone());
        until_ok(async || kv.put(require_leader(put("a", "3"))).await).await;
        watch(&self.channel, true).await.expect("there is a leader");
        // The watch that requires no leader has stayed open.
        let seen = next(&mut self.plain_watch).await.expect("the watch is still open");
        let pair = &seen.events[0].kv;
        assert_eq!(pair.value, "3");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_rejects_clients_that_require_a_leader() {
    let cluster = cluster::start_with_short_timeouts().await;
    let mut clients =
        Clients::start(cluster.channel(&cluster.leader().await.expect("a leader"))).await;
    crash_followers(&cluster).await;
    clients.without_a_leader().await;
    cluster.recover().await.expect("recover");
    clients.with_a_leader().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_rejects_clients_that_require_a_leader() {
    let hub = Hub::start().await;
    let cluster = cluster::behind_with_short_timeouts(&hub).await;
    let mut clients = Clients::start(hub.channel().await).await;
    // The old leader keeps running, because it serves the watch streams.
    crash_followers(&cluster).await;
    clients.without_a_leader().await;
    cluster.recover().await.expect("recover");
    clients.with_a_leader().await;
}

/// Reopens a watch as etcd's client does: at once after each temporary error, but not after "no
/// leader".
async fn watch_with_retry(channel: Channel) -> Result<pb::WatchResponse, Status> {
    loop {
        let result = match watch(&channel, true).await {
            Ok(mut answers) => next(&mut answers).await,
            Err(error) => Err(error),
        };
        match result {
            Err(error) if error.code() == Code::Unavailable && !is_no_leader(&error) => {}
            result => return result,
        }
        sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_continues_when_its_leader_stops() {
    let hub = Hub::start().await;
    let cluster = cluster::behind_with_short_timeouts(&hub).await;
    let url = format!("http://{}", hub.address());
    let channel = Channel::from_shared(url).expect("a URL").connect_lazy();
    for value in ["1", "2", "3"] {
        let watching = tokio::spawn(watch_with_retry(channel.clone()));
        sleep(Duration::from_millis(100)).await;
        // Kill the leader, which is also the member that serves the watch.
        let leader = cluster.crash("leader").await.expect("crash");
        // The client sees only a put that comes after it has reopened its watch.
        eventually("an event", async || {
            let _ = KvClient::new(channel.clone()).put(put("a", value)).await;
            watching.is_finished()
        })
        .await;
        let seen = watching.await.expect("no panic").expect("the watch continues");
        assert_eq!(seen.events[0].kv.value, value);
        cluster.restart(&leader).await.expect("restart");
    }
}
