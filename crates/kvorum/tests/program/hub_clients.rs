//! The errors that gRPC clients get from a hub that has no members.

use api::Bytes;
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use tonic::{Code, Request};

use crate::common::Hub;

#[tokio::test]
async fn without_a_member_a_call_fails_at_once_with_advice() {
    let hub = Hub::start().await;
    let channel = hub.channel().await;
    let put = pb::PutRequest { key: "k".into(), ..Default::default() };
    let error = KvClient::new(channel.clone()).put(put).await.expect_err("no member is connected");
    assert_eq!(error.code(), Code::Unavailable);
    assert!(error.message().contains(&format!("http://{}/", hub.address())), "{error}");
    assert!(!api::Error::Unavailable(error.message().into()).may_have_been_applied(), "{error}");

    let mut other = Request::new(pb::StatusRequest {});
    other.metadata_mut().insert("kvorum-cluster", "blue".parse().expect("a name"));
    let error = MaintenanceClient::new(channel.clone())
        .status(other)
        .await
        .expect_err("no member is connected");
    assert_eq!(error.code(), Code::Unavailable);
    assert!(error.message().contains("blue"), "{error}");

    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let requests = tokio_stream::iter([pb::WatchRequest::Create(create)]);
    let mut answers =
        WatchClient::new(channel).watch(requests).await.expect("a stream").into_inner();
    let error = answers.message().await.expect_err("no member is connected");
    assert_eq!(error.code(), Code::Unavailable);
}

#[tokio::test]
async fn unsupported_calls_are_named() {
    let hub = Hub::start().await;
    let channel = hub.channel().await;
    let path = http::uri::PathAndQuery::from_static("/etcdserverpb.Other/Ask");
    let codec = tonic_prost::ProstCodec::<pb::HashRequest, pb::HashResponse>::default();
    let mut client = tonic::client::Grpc::new(channel);
    client.ready().await.expect("the channel is ready");
    let error = client
        .unary(Request::new(pb::HashRequest {}), path, codec)
        .await
        .expect_err("unknown method");
    assert_eq!(error.code(), Code::Unimplemented);
    assert!(error.message().contains("etcdserverpb.Other/Ask"), "{error}");
}

#[tokio::test]
async fn a_message_beyond_the_limit_gets_etcds_error() {
    let hub = Hub::start().await;
    let value = Bytes::from(vec![0; 2 * 1024 * 1024]);
    let put = pb::PutRequest { key: "k".into(), value, ..Default::default() };
    let error = KvClient::new(hub.channel().await).put(put).await.expect_err("too large");
    assert_eq!(error.code(), Code::ResourceExhausted);
    let message = "grpc: received message larger than max (2097160 vs. 2097152)";
    assert_eq!(error.message(), message);
}
