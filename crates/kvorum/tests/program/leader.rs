//! Clients that require a leader (`hasleader`, etcd's `WithRequireLeader`) while there is none.

use std::time::{Duration, Instant};

use etcdpb::etcdserverpb as pb;
use etcdpb::etcdserverpb::kv_client::KvClient;
use etcdpb::etcdserverpb::maintenance_client::MaintenanceClient;
use etcdpb::etcdserverpb::watch_client::WatchClient;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt;
use tonic::transport::Channel;
use tonic::{Code, IntoStreamingRequest, Request, Status, Streaming};

use crate::common::server::{get, put, three};
use crate::common::{Hub, WAIT, members};

type Answers = Streaming<pb::WatchResponse>;

fn wants_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().expect("a value"));
    request
}

fn is_no_leader(status: &Status) -> bool {
    (status.code(), status.message()) == (Code::Unavailable, "etcdserver: no leader")
}

/// A serializable read.
fn stale() -> pb::RangeRequest {
    pb::RangeRequest { serializable: true, ..get("a") }
}

/// Watches the key `a`. `leader` sets whether the watch requires a leader.
async fn watch(channel: &Channel, leader: bool) -> Result<Answers, Status> {
    let create = pb::WatchCreateRequest { key: "a".into(), ..Default::default() };
    let requests = tokio_stream::iter([pb::WatchRequest::Create(create)]);
    // The client sends no more requests, but keeps the stream open.
    let requests = requests.chain(tokio_stream::pending());
    let request = match leader {
        true => wants_leader(requests),
        false => requests.into_streaming_request(),
    };
    let mut answers = WatchClient::new(channel.clone()).watch(request).await?.into_inner();
    assert!(next(&mut answers).await?.created);
    Ok(answers)
}

async fn next(answers: &mut Answers) -> Result<pb::WatchResponse, Status> {
    let next = timeout(WAIT, answers.message()).await.expect("in time");
    Ok(next?.expect("no end without a word"))
}

/// The clients of a cluster that loses its leader.
struct Callers {
    channel: Channel,
    wanting: Answers,
    content: Answers,
}

impl Callers {
    async fn start(channel: Channel) -> Self {
        let mut kv = KvClient::new(channel.clone());
        kv.put(wants_leader(put("a", "1"))).await.expect("there is a leader");
        let wanting = watch(&channel, true).await.expect("there is a leader");
        let content = watch(&channel, false).await.expect("opens");
        Self { channel, wanting, content }
    }

    /// Checks the clients while there is no leader.
    async fn without_a_leader(&mut self) {
        let mut kv = KvClient::new(self.channel.clone());
        let since = Instant::now();
        loop {
            match kv.range(wants_leader(stale())).await {
                Err(error) if is_no_leader(&error) => break,
                // The members may not have noticed it yet.
                answer => assert!(since.elapsed() < WAIT, "{answer:?}"),
            }
            sleep(Duration::from_millis(10)).await;
        }
        let since = Instant::now();
        let error = kv.put(wants_leader(put("a", "2"))).await.expect_err("nobody can");
        assert!(is_no_leader(&error), "{error}");
        let mut maintenance = MaintenanceClient::new(self.channel.clone());
        let error = maintenance.status(wants_leader(pb::StatusRequest {})).await;
        assert!(is_no_leader(&error.expect_err("as for all calls")));
        let mut late = watch(&self.channel, true).await.expect("there may be one soon");
        assert!(since.elapsed() < Duration::from_secs(2), "{:?}", since.elapsed());
        let read = kv.range(stale()).await.expect("needs no leader").into_inner();
        assert_eq!(read.kvs[0].value, "1");

        // This takes three election timeouts, of which the first may have begun earlier.
        let error = next(&mut self.wanting).await.expect_err("it wants a leader");
        assert!(is_no_leader(&error), "{error}");
        let took = since.elapsed();
        assert!(took > Duration::from_millis(1500) && took < Duration::from_secs(10), "{took:?}");
        let error = next(&mut late).await.expect_err("it has waited for one, too");
        assert!(is_no_leader(&error), "{error}");
        let error = watch(&self.channel, true).await.expect_err("there has been none for long");
        assert!(is_no_leader(&error), "{error}");
    }

    /// Checks the clients once there is a leader again.
    async fn with_a_leader(mut self) {
        let mut kv = KvClient::new(self.channel.clone());
        let since = Instant::now();
        while let Err(error) = kv.put(wants_leader(put("a", "3"))).await {
            assert!(since.elapsed() < WAIT, "{error}");
            sleep(Duration::from_millis(10)).await;
        }
        watch(&self.channel, true).await.expect("there is a leader");
        // The other stream has remained open.
        let seen = next(&mut self.content).await.expect("it is still there");
        let pair = &seen.events[0].kv;
        assert_eq!(pair.value, "3");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn at_a_server() {
    let mut servers = three().await;
    let mut callers = Callers::start(servers[0].channel()).await;
    servers[1].kill();
    servers[2].kill();
    callers.without_a_leader().await;
    servers[1].start();
    callers.with_a_leader().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn at_a_hub() {
    let hub = Hub::start().await;
    let mut members = members::cluster(&hub).await;
    let url = format!("http://{}", hub.address());
    let channel = Channel::from_shared(url).expect("a URL").connect_lazy();
    let leader = members::leader(&members).await;
    let mut callers = Callers::start(channel).await;
    // The leader serves the streams, and continues to run.
    for (index, member) in members.iter_mut().enumerate() {
        if index != leader {
            member.kill();
        }
    }
    callers.without_a_leader().await;
    members[(leader + 1) % 3].restart();
    callers.with_a_leader().await;
}

/// Reopens a watch as etcd's client does: at once after each temporary error, but not after "no
/// leader".
async fn watch_on(channel: Channel) -> Result<pb::WatchResponse, Status> {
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
    let mut members = members::cluster(&hub).await;
    let url = format!("http://{}", hub.address());
    let channel = Channel::from_shared(url).expect("a URL").connect_lazy();
    for value in ["1", "2", "3"] {
        let leader = members::leader(&members).await;
        let watching = tokio::spawn(watch_on(channel.clone()));
        sleep(Duration::from_millis(100)).await;
        // This member serves the watch.
        members[leader].kill();
        members::leader(&members).await;
        // The request may not have arrived yet.
        sleep(Duration::from_millis(100)).await;
        KvClient::new(channel.clone()).put(put("a", value)).await.expect("there is a leader");
        let seen = watching.await.expect("no panic").expect("the watch goes on");
        assert_eq!(seen.events[0].kv.value, value);
        members[leader].restart();
    }
}
