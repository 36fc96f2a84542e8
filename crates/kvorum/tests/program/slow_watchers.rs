//! Watchers that stop reading, at a server, through a proxy and through a hub.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use tokio_stream::StreamExt as _;
use tonic::Streaming;
use tonic::transport::Channel;

use crate::common::Hub;
use crate::common::server::{put, start_one};
use crate::common::tab;
use crate::common::wait::{eventually, in_time};
use crate::scripts::Proxy;

/// Far more bytes than the queues and windows on the way hold.
const PUTS: i64 = 60;
const VALUE_BYTES: usize = 1_000_000;

async fn watch(channel: Channel) -> Streaming<pb::WatchResponse> {
    let create = pb::WatchCreateRequest { key: "k".into(), ..<_>::default() };
    let requests = tokio_stream::once(create.into()).chain(tokio_stream::pending());
    let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut answers = client.watch(requests).await.expect("open the watch").into_inner();
    assert!(answers.message().await.expect("receive").expect("a response").created);
    answers
}

/// Reads events without gaps. Returns the revision of the compaction that has ended the watch, or 0
/// after the last put.
async fn read(mut answers: Streaming<pb::WatchResponse>) -> i64 {
    let mut version = 0;
    while version < PUTS {
        let response = in_time("a message of the stream", answers.message()).await;
        let response = response.expect("the stream has no error").expect("the stream is open");
        if response.canceled {
            return response.compact_revision;
        }
        for event in response.events {
            version += 1;
            assert_eq!(event.kv.version, version);
        }
    }
    0
}

/// Each watcher has a connection of its own. The one that hears of the compaction proves that its
/// events have waited in the history, and not in a queue.
async fn check(connect: impl AsyncFn() -> Channel) {
    let mut kv = KvClient::new(connect().await);
    eventually("a leader", async || kv.put(put("other", "")).await.is_ok()).await;
    let [quick, slow, too_slow] =
        [watch(connect().await).await, watch(connect().await).await, watch(connect().await).await];
    let (quick, value, mut revision) = (tokio::spawn(read(quick)), "v".repeat(VALUE_BYTES), 0);
    for _ in 0..PUTS {
        revision = kv.put(put("k", &value)).await.expect("put").get_ref().header.revision;
    }
    assert_eq!(quick.await.expect("no panic"), 0, "a slow watcher holds no other up");
    assert_eq!(read(slow).await, 0);
    kv.compact(pb::CompactionRequest { revision, physical: false }).await.expect("compact");
    assert_eq!(read(too_slow).await, revision);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_watcher_of_a_server_goes_on_from_the_history() {
    let server = start_one().await;
    check(async || server.channel()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_watcher_of_a_proxy_goes_on_from_the_history() {
    let server = start_one().await;
    let (_proxy, address) = Proxy::listening(&server.address()).await;
    check(async || address.connect_lazy()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_watcher_of_a_hub_goes_on_from_the_history() {
    let hub = Hub::start().await;
    tab::start(&hub).await;
    check(async || hub.channel().await).await;
}
