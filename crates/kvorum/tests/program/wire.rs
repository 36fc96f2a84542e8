//! HTTP details that etcd's clients and tools rely on: host names, compression, empty responses,
//! and the pages on the peer port.

use api::Bytes;
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::metadata::MetadataMap;
use tonic::{Code, Response};

use crate::common::cluster::{self, Clients as _};
use crate::common::server::{Server, get, members, put, start_one};

/// Sends a request exactly as given. Returns the complete response.
async fn send_raw(address: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(address).await.expect("connect");
    stream.write_all(request.as_bytes()).await.expect("write");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.expect("read the response");
    String::from_utf8_lossy(&answer).into_owned()
}

async fn status(server: &Server, head: &str) -> String {
    let answer = send_raw(&server.address(), &format!("{head}\r\nConnection: close\r\n\r\n")).await;
    answer.split(' ').nth(1).expect("a status").to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_accepts_any_host_name_but_no_other_site() {
    let server = start_one().await;
    for (head, expected) in [
        ("GET /metrics HTTP/1.1\r\nHost: etcd.monitoring.svc:2379", "200"),
        ("GET /health HTTP/1.1\r\nHost: 127.0.0.1:12379", "200"),
        ("GET /health HTTP/1.0", "200"),
        ("OPTIONS / HTTP/1.0", "200"),
        ("OPTIONS * HTTP/1.1\r\nHost: a", "200"),
        ("GET /v3/kv/range HTTP/1.1\r\nHost: evil.example\r\nOrigin: http://evil.example", "421"),
        ("GET /metrics HTTP/1.1\r\nHost: evil.example\r\nSec-Fetch-Site: same-origin", "421"),
        ("OPTIONS / HTTP/1.1\r\nHost: evil.example\r\nOrigin: http://evil.example", "421"),
    ] {
        assert_eq!(status(&server, head).await, expected, "{head}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_whitelist_restricts_host_names() {
    let mut server =
        members(&["default"]).remove(0).with(&["--host-whitelist=a.example,localhost"]);
    server.start_and_wait().await;
    for (host, expected) in [("a.example:80", "200"), ("localhost", "200"), ("b.example", "421")] {
        let head = format!("GET /version HTTP/1.1\r\nHost: {host}");
        assert_eq!(status(&server, &head).await, expected, "{host}");
    }
}

fn is_compressed(metadata: &MetadataMap) -> bool {
    metadata.get("grpc-encoding").is_some_and(|encoding| encoding == "gzip")
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_are_compressed_as_requested() {
    let server = start_one().await;
    let value = "x".repeat(1000);
    let mut kv = KvClient::new(server.channel()).send_compressed(Gzip).accept_compressed(Gzip);
    let answer = kv.put(put("a", &value)).await.expect("put");
    assert!(is_compressed(answer.metadata()));
    let read = kv.range(get("a")).await.expect("range");
    assert!(is_compressed(read.metadata()) && read.get_ref().kvs[0].value == value);
    // Also test a maintenance call, because unlike KV calls it goes through the HTTP router.
    let maintenance = MaintenanceClient::new(server.channel());
    let mut maintenance = maintenance.send_compressed(Gzip).accept_compressed(Gzip);
    let status = maintenance.status(pb::StatusRequest {}).await.expect("a status");
    assert!(is_compressed(status.metadata()));

    // A small message that is too large once it is decompressed.
    let large =
        pb::PutRequest { key: "b".into(), value: Bytes::from(vec![0; 3 << 20]), ..<_>::default() };
    let refused = kv.put(large).await.expect_err("too large");
    let message = "grpc: received message after decompression larger than max 2097152";
    assert_eq!((refused.code(), refused.message()), (Code::ResourceExhausted, message));

    // An uncompressed request gets an uncompressed answer, even if the client accepts gzip.
    let mut kv = KvClient::new(server.channel()).accept_compressed(Gzip);
    let read = kv.range(get("a")).await.expect("range");
    assert!(!is_compressed(read.metadata()) && read.get_ref().kvs[0].value == value);
}

#[tokio::test(flavor = "multi_thread")]
async fn defragment_and_move_leader_have_empty_responses() {
    let cluster = cluster::start().await;
    let mut client = cluster.maintenance("m1");
    let done: Response<()> = client.defragment(pb::DefragmentRequest {}).await.expect("defragment");
    drop(done);
    let status = client.status(pb::StatusRequest {}).await.expect("a status").into_inner();
    for (path, body) in [
        ("defragment", "{}".to_owned()),
        ("transfer-leadership", format!("{{\"targetID\":\"{}\"}}", status.leader)),
    ] {
        let request = format!(
            "POST /v3/maintenance/{path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let leader = cluster.leader().await.expect("a leader");
        let answer = send_raw(&cluster.address(&leader), &request).await;
        assert!(answer.ends_with("\r\n\r\n{}"), "{path}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_peer_port_serves_versions_and_members() {
    let server = start_one().await;
    let status = server.status().await.expect("a status");
    let address = server.peer_url().replace("http://", "");
    let version = send_raw(&address, "GET /version HTTP/1.0\r\n\r\n").await;
    assert!(version.contains("{\"etcdserver\":\"3."), "{version}");
    let answer = send_raw(&address, "GET /members HTTP/1.0\r\n\r\n").await;
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
    let cluster = format!("x-etcd-cluster-id: {:x}", status.header.cluster_id);
    assert!(head.contains(&cluster), "{head}");
    let members: Value = serde_json::from_str(body).expect("JSON");
    assert_eq!(
        members,
        json!([{
            "id": status.header.member_id,
            "peerURLs": [server.peer_url()],
            "name": "default",
            "clientURLs": [format!("http://{}", server.address())],
        }])
    );
}
