//! `kvorum::testing::Cluster` and `kvorum test`. No test here waits after a fault, because a fault
//! returns when it has taken effect.

mod calls;
mod chaos;
mod client_bugs;
mod clusters;
mod command;
mod every_call;
mod failover;
mod members;
mod process;
mod suspicions;
mod table;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use kvorum::testing::Cluster;
use tokio_stream::StreamExt as _;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

use crate::common::cluster::Clients as _;
use crate::common::server::{get, put};
use crate::common::wait::in_time;

/// Puts a key, and fails at once if the member has no leader. Returns the text of an error.
async fn write(cluster: &Cluster, member: &str, key: &str, value: &str) -> Result<(), String> {
    let mut request = tonic::Request::new(put(key, value));
    request.metadata_mut().insert("hasleader", "true".parse().expect("a value"));
    cluster.kv(member).put(request).await.map(drop).map_err(|status| status.message().into())
}

/// The value in a member's own store; empty if it lacks the key.
async fn stored(cluster: &Cluster, member: &str, key: &str) -> api::Bytes {
    let read = pb::RangeRequest { serializable: true, ..get(key) };
    let mut answer = cluster.kv(member).range(read).await.expect("range").into_inner();
    answer.kvs.pop().map(|pair| pair.value).unwrap_or_default()
}

struct Watch(Streaming<pb::WatchResponse>);

impl Watch {
    /// Watches all keys from a revision on, or from now on for 0.
    async fn open(channel: Channel, start_revision: i64) -> Self {
        let (key, range_end) = ("\0".into(), "\0".into());
        let create = pb::WatchCreateRequest { key, range_end, start_revision, ..<_>::default() };
        let requests = tokio_stream::iter([pb::WatchRequest::Create(create)]);
        let answers =
            WatchClient::new(channel).watch(requests.chain(tokio_stream::pending())).await;
        let mut watch = Self(answers.expect("a stream").into_inner());
        assert!(watch.next().await.expect("the watch is created").created);
        watch
    }

    async fn next(&mut self) -> Result<pb::WatchResponse, Status> {
        let next = in_time("a message of the stream", self.0.message()).await;
        Ok(next?.expect("the stream ends only with an error"))
    }
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, kvorum::Error>, reason: &str) {
    let error = result.expect_err(reason).to_string();
    assert!(error.contains(reason), "{error}");
}
