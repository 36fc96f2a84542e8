//! Calls etcd's gRPC API at a hub, which forwards the calls to three members in the test process.

use std::collections::VecDeque;
use std::time::Duration;

use api::frame::{ClientKind, Frame, Register};
use api::session::ClientMessage;
use api::{Bytes, Message as _};
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::AlarmAction;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Streaming};

use crate::common::cluster::{self, Clients as _, NAMES};
use crate::common::server::{get, put};
use crate::common::wait::{in_time, until_ok};
use crate::common::{Hub, send, tab};

struct Watch {
    send: mpsc::Sender<pb::WatchRequest>,
    answers: Streaming<pb::WatchResponse>,
}

impl Watch {
    async fn open(channel: Channel) -> Self {
        let (send, requests) = mpsc::channel(8);
        let requests = ReceiverStream::new(requests);
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let answers = client.watch(requests).await.expect("a stream");
        Self { send, answers: answers.into_inner() }
    }

    async fn send(&self, request: impl Into<pb::WatchRequest>) {
        self.send.send(request.into()).await.expect("the stream is open");
    }

    async fn create(&self, create: pb::WatchCreateRequest) {
        self.send(create).await;
    }

    async fn next(&mut self) -> pb::WatchResponse {
        let next = in_time("an answer of the watch", self.answers.message());
        next.await.expect("no error").expect("an answer")
    }
}

fn prefix(key: &'static str, end: &'static str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest { key: key.into(), range_end: end.into(), ..Default::default() }
}

fn keys(response: &pb::WatchResponse) -> Vec<Bytes> {
    response.events.iter().map(|e| e.kv.key.clone()).collect()
}

/// Returns the former leader, which is left.
pub(crate) async fn crash_followers(cluster: &kvorum::testing::Cluster) -> String {
    let leader = cluster.leader().await.expect("a leader");
    for member in NAMES.into_iter().filter(|member| *member != leader) {
        cluster.crash(member).await.expect("crash");
    }
    leader
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_written_read_and_deleted() {
    let hub = Hub::start().await;
    let cluster = cluster::behind(&hub).await;
    let mut kv = KvClient::new(hub.channel().await);
    let first = kv.put(put("a", "1")).await.expect("put").into_inner();
    let header = first.header;
    assert_eq!(header.revision, 2);
    assert_eq!(header.cluster_id, cluster.status("m1").await.header.cluster_id);
    let second = pb::PutRequest { prev_kv: true, ..put("a", "2") };
    let second = kv.put(second).await.expect("put").into_inner();
    assert_eq!(second.prev_kv.expect("a previous value").value, "1");
    let read = kv.range(get("a")).await.expect("range").into_inner();
    let [pair] = read.kvs.as_slice() else { panic!("one key: {read:?}") };
    assert_eq!((pair.version, pair.create_revision, pair.mod_revision), (2, 2, 3));
    let old = pb::RangeRequest { revision: 2, ..get("a") };
    let old = kv.range(old).await.expect("range").into_inner();
    assert_eq!(old.kvs[0].value, "1");

    let value = pb::TargetUnion::Value("2".into());
    let compare = pb::Compare::new("a", pb::CompareResult::Equal, value);
    let delete = pb::DeleteRangeRequest { key: "a".into(), ..Default::default() };
    let op = pb::RequestOp::DeleteRange(delete);
    let txn = pb::TxnRequest { compare: vec![compare], success: vec![op], failure: vec![] };
    let done = kv.txn(txn.clone()).await.expect("txn").into_inner();
    assert!(done.succeeded && done.responses.len() == 1);
    assert!(!kv.txn(txn).await.expect("txn").into_inner().succeeded);
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_gets_etcds_errors() {
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let mut kv = KvClient::new(hub.channel().await);
    let error = kv.put(put("", "x")).await.expect_err("no key");
    let received = (error.code(), error.message());
    assert_eq!(received, (Code::InvalidArgument, "etcdserver: key is not provided"));
    let future = pb::RangeRequest { revision: 99, ..get("a") };
    let error = kv.range(future).await.expect_err("a future revision");
    let message = "etcdserver: mvcc: required revision is a future revision";
    assert_eq!((error.code(), error.message()), (Code::OutOfRange, message));
    let large = pb::PutRequest { value: vec![0; 1536 * 1024].into(), ..put("a", "") };
    let error = kv.put(large).await.expect_err("too large");
    let received = (error.code(), error.message());
    assert_eq!(received, (Code::InvalidArgument, "etcdserver: request is too large"));
    let sorted = pb::RangeRequest { sort_order: 7, ..get("a") };
    let error = kv.range(sorted).await.expect_err("no such order");
    assert_eq!(error.message(), "etcdserver: invalid sort option");
    let almost_too_large = pb::PutRequest { value: vec![0; 1535 * 1024].into(), ..put("a", "") };
    kv.put(almost_too_large).await.expect("put");
}

#[tokio::test(flavor = "multi_thread")]
async fn many_watches_share_a_stream() {
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let channel = hub.channel().await;
    let mut kv = KvClient::new(channel.clone());
    kv.put(put("b/0", "old")).await.expect("put");

    let mut watch = Watch::open(channel.clone()).await;
    watch.create(prefix("a/", "a0")).await;
    let created = watch.next().await;
    assert_eq!((created.created, created.watch_id), (true, 0));
    watch.create(pb::WatchCreateRequest { start_revision: 2, ..prefix("b/", "b0") }).await;
    let created = watch.next().await;
    assert_eq!((created.created, created.watch_id), (true, 1));
    let old = watch.next().await;
    assert_eq!((old.watch_id, keys(&old)), (1, vec!["b/0".into()]));

    kv.put(put("a/1", "x")).await.expect("put");
    let seen = watch.next().await;
    assert_eq!((seen.watch_id, keys(&seen)), (0, vec!["a/1".into()]));
    watch.send(pb::WatchProgressRequest {}).await;
    let progress = watch.next().await;
    let revision = progress.header.revision;
    assert_eq!((progress.watch_id, revision, progress.events.len()), (-1, 3, 0));

    watch.create(pb::WatchCreateRequest { watch_id: 1, ..prefix("c", "d") }).await;
    let duplicate = watch.next().await;
    assert!(duplicate.created && duplicate.canceled && duplicate.watch_id == -1, "{duplicate:?}");
    watch.send(pb::WatchCancelRequest { watch_id: 0 }).await;
    let canceled = watch.next().await;
    assert_eq!((canceled.canceled, canceled.watch_id), (true, 0));

    // Each stream numbers its watches separately, so id 0 is assigned again.
    let mut other = Watch::open(channel).await;
    other.create(prefix("a/", "a0")).await;
    assert_eq!(other.next().await.watch_id, 0);
    kv.put(put("b/1", "y")).await.expect("put");
    kv.put(put("a/2", "z")).await.expect("put");
    assert_eq!(keys(&watch.next().await), ["b/1"]);
    assert_eq!(keys(&other.next().await), ["a/2"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_answers_pass_the_hub() {
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let channel = hub.channel().await;
    let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
    for n in 0..6 {
        let value = vec![b'a' + n; 1024 * 1024];
        let put = pb::PutRequest { value: value.into(), ..put(&format!("l/{n:02}"), "") };
        kv.put(put).await.expect("put");
    }
    let all = pb::RangeRequest { range_end: "l0".into(), ..get("l/") };
    let all = kv.range(all).await.expect("range").into_inner();
    assert_eq!((all.count, all.kvs.len()), (6, 6));
    for (n, pair) in all.kvs.iter().enumerate() {
        assert!(pair.value.len() == 1024 * 1024 && usize::from(pair.value[0] - b'a') == n);
    }
    let mut watch = Watch::open(channel).await;
    watch.create(pb::WatchCreateRequest { start_revision: 2, ..prefix("l/", "l0") }).await;
    assert!(watch.next().await.created);
    let mut seen = Vec::new();
    while seen.len() < 6 {
        seen.extend(keys(&watch.next().await));
    }
    let expected: Vec<Bytes> = (0..6).map(|n| format!("l/{n:02}").into()).collect();
    assert_eq!(seen, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn members_and_their_state_are_shown() {
    let hub = Hub::start().await;
    let cluster = cluster::behind(&hub).await;
    let channel = hub.channel().await;
    let request = pb::MemberListRequest { linearizable: true };
    let list =
        ClusterClient::new(channel.clone()).member_list(request).await.expect("list members");
    let list = list.into_inner().members;
    let mut names: Vec<&str> = list.iter().map(|member| member.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, NAMES);
    let status = MaintenanceClient::new(channel).status(pb::StatusRequest {}).await;
    let status = status.expect("a status").into_inner();
    let leader = cluster.leader().await.expect("a leader");
    assert_eq!(status.leader, cluster.status(&leader).await.header.member_id);
    assert!(status.raft_term > 0 && status.raft_applied_index > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_an_address_is_listed_with_that_of_the_hub() {
    let hub = Hub::start().await;
    tab::start(&hub).await;
    let list =
        ClusterClient::new(hub.channel().await).member_list(pb::MemberListRequest::default()).await;
    let members = list.expect("list members").into_inner().members;
    assert_eq!(members[0].client_urls, [format!("http://{}", hub.address())]);
}

#[tokio::test(flavor = "multi_thread")]
async fn health_checks_are_answered_as_by_etcd() {
    let hub = Hub::start().await;
    let answer = hub.get("/health", &[]).await;
    assert!(answer.starts_with("HTTP/1.1 503"), "{answer}");
    assert!(answer.contains("\"health\":\"false\",\"reason\":\"RANGE ERROR:"), "{answer}");
    let answer = hub.get("/debug/vars", &[]).await;
    assert!(answer.ends_with("{\"raft.status\":null}"), "{answer}");
    let _members = cluster::behind(&hub).await;
    for path in ["/health", "/health?serializable=true", "/health?exclude=NOSPACE"] {
        let answer = hub.get(path, &[]).await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{path}: {answer}");
        assert!(answer.contains("content-type: application/json"), "{answer}");
        assert!(answer.ends_with("{\"health\":\"true\",\"reason\":\"\"}"), "{answer}");
    }
    let answer = hub.get("/version", &[]).await;
    let versions = "{\"etcdserver\":\"3.7.3\",\"etcdcluster\":\"3.7.0\",\"storage\":\"3.7.0\"}";
    assert!(answer.ends_with(versions), "{answer}");
    let answer = hub.get("/debug/vars", &[]).await;
    assert!(answer.contains("{\"raft.status\":{\"applied\":"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn health_reports_problems_and_writes_nothing() {
    let hub = Hub::start().await;
    let cluster = cluster::behind_with_short_timeouts(&hub).await;
    let mut maintenance = MaintenanceClient::new(hub.channel().await);
    let mut status =
        async || maintenance.status(pb::StatusRequest {}).await.expect("a status").into_inner();
    let before = status().await;
    for _ in 0..3 {
        assert!(hub.get("/health", &[]).await.starts_with("HTTP/1.1 200"));
    }
    // A health check must not append to the log, because any web site can make a browser send one.
    assert_eq!(status().await.raft_index, before.raft_index);

    let mut alarm = pb::AlarmRequest { member_id: before.leader, ..Default::default() };
    alarm.set_alarm(pb::AlarmType::NoSpace);
    for (action, message) in [
        (AlarmAction::Activate, "{\"health\":\"false\",\"reason\":\"ALARM NOSPACE\"}"),
        (AlarmAction::Deactivate, "{\"health\":\"true\",\"reason\":\"\"}"),
    ] {
        alarm.set_action(action);
        MaintenanceClient::new(hub.channel().await).alarm(alarm).await.expect("alarm");
        let answer = hub.get("/health", &[]).await;
        assert!(answer.ends_with(message), "{answer}");
        let answer = hub.get("/health?exclude=NOSPACE", &[]).await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    // Without a quorum the remaining member is alive, but the cluster is not healthy.
    crash_followers(&cluster).await;
    let answer = hub.get("/health", &[]).await;
    assert!(answer.starts_with("HTTP/1.1 503"), "{answer}");
    let answer = hub.get("/health", &[]).await;
    assert!(answer.ends_with("{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}"), "{answer}");
    let answer = hub.get("/health?serializable=true", &[]).await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_leader_is_replaced_and_rejoins() {
    let hub = Hub::start().await;
    let cluster = cluster::behind_with_short_timeouts(&hub).await;
    let mut kv = KvClient::new(hub.channel().await);
    kv.put(put("a", "1")).await.expect("put");
    let lost = cluster.crash("leader").await.expect("crash");
    until_ok(async || kv.put(put("a", "2")).await).await;
    cluster.restart(&lost).await.expect("restart");
    let read = kv.range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quorum_requests_time_out_as_in_etcd() {
    let hub = Hub::start().await;
    let cluster = cluster::behind_with_short_timeouts(&hub).await;
    let channel = hub.channel().await;
    let mut kv = KvClient::new(channel.clone());
    kv.put(put("a", "1")).await.expect("put");
    let survivor = crash_followers(&cluster).await;
    let error = kv.put(put("a", "2")).await.expect_err("no quorum");
    assert_eq!(error.code(), Code::Unavailable);
    assert!(error.message().starts_with("etcdserver: "), "{error}");
    let stale = pb::RangeRequest { serializable: true, ..get("a") };
    let stale = kv.range(stale).await.expect("range").into_inner();
    assert_eq!(stale.kvs[0].value, "1");

    // If the member disconnects while a put is in flight, the client gets an error at once.
    let waiting = tokio::spawn(async move { kv.put(put("a", "3")).await });
    tokio::time::sleep(Duration::from_millis(200)).await;
    cluster.crash(&survivor).await.expect("crash");
    let error = waiting.await.expect("no panic").expect_err("the member is gone");
    assert_eq!(error.code(), Code::Unavailable);
    assert!(!error.message().contains("timed out"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_hub_ends_its_watches() {
    let mut hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let mut watch = Watch::open(hub.channel().await).await;
    watch.create(prefix("a/", "a0")).await;
    assert!(watch.next().await.created);
    let stopping = std::thread::spawn(move || hub.terminate());
    // The stream must end with an error, because etcd's clients reopen a watch only in that case.
    let error = watch.answers.message().await.expect_err("the hub stops");
    assert_eq!((error.code(), error.message()), (Code::Unavailable, "etcdserver: server stopped"));
    assert!(stopping.join().expect("no panic").success());
}

#[tokio::test(flavor = "multi_thread")]
async fn members_reconnect_to_a_restarted_hub() {
    let mut hub = Hub::start().await;
    let cluster = cluster::behind(&hub).await;
    let mut kv = KvClient::new(hub.channel().await);
    kv.put(put("a", "1")).await.expect("put");
    hub.kill_and_restart().await;
    cluster.leader().await.expect("a leader");
    let mut kv = KvClient::new(hub.channel().await);
    let read = until_ok(async || kv.range(get("a")).await).await.into_inner();
    assert_eq!(read.kvs[0].value, "1");
    kv.put(put("a", "2")).await.expect("put");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_call_leaves_nothing_behind() {
    let hub = Hub::start().await;
    let cluster = cluster::behind_with_short_timeouts(&hub).await;
    let channel = hub.channel().await;
    let mut kv = KvClient::new(channel.clone());
    crash_followers(&cluster).await;
    for _ in 0..3 {
        let call = kv.put(put("a", "2"));
        assert!(tokio::time::timeout(Duration::from_millis(50), call).await.is_err());
    }
    cluster.recover().await.expect("recover");
    kv.range(get("a")).await.expect("the service still answers");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_nested_too_deeply_harms_no_member() {
    let hub = Hub::start().await;
    let _members = cluster::behind(&hub).await;
    let mut console = hub.socket().await;
    let register = Frame::Register(Register {
        cluster: "default".into(),
        build: String::new(),
        who: ClientKind::Console,
        key: None,
    });
    send(&mut console, register.encode()).await;
    // The message is encoded by hand, from the inside out, because prost's encoder would overflow
    // the stack. Each level wraps a transaction in protobuf tag 4 (`request_txn`) and tag 2
    // (`success`). The outermost pair doubles as the tags of `Request::Txn` and `Call::request`,
    // and tag 1 wraps that call in a `ClientMessage`.
    const DEPTH: usize = 100_000;
    let mut body = VecDeque::new();
    for field in [4, 2].repeat(DEPTH).into_iter().chain([1]) {
        let mut prefix = vec![field << 3 | 2];
        prost::encoding::encode_varint(body.len() as u64, &mut prefix);
        prefix.into_iter().rev().for_each(|byte| body.push_front(byte));
    }
    let body = Vec::from(body);
    let error = ClientMessage::decode(body.as_slice()).expect_err("the nesting is too deep");
    assert!(error.to_string().contains("recursion limit"), "{error}");
    let session = 5;
    send(&mut console, Frame::Client { session, body: &body }.encode()).await;
    tokio::time::sleep(Duration::from_millis(500)).await;
    let mut kv = KvClient::new(hub.channel().await);
    kv.put(put("a", "1")).await.expect("the members still serve");
}
