//! One member serves gRPC, JSON and `kvorum ctl`.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use futures_util::{StreamExt as _, stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::common::ctl::ctl_at;
use crate::common::server::{Server, get, members, put, start_one};
use crate::common::wait::in_time;

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_writes_only_if_its_comparison_holds() {
    let server = start_one().await;
    let mut kv = server.kv();
    kv.put(put("a", "1")).await.expect("put");
    let compare =
        pb::Compare::new("a", pb::CompareResult::Equal, pb::TargetUnion::Value("1".into()));
    let txn = pb::TxnRequest {
        compare: vec![compare],
        success: vec![put("a", "2").into()],
        failure: vec![],
    };
    assert!(kv.txn(txn.clone()).await.expect("txn").into_inner().succeeded);
    assert!(!kv.txn(txn).await.expect("txn").into_inner().succeeded);
    let read = kv.range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, "2");
    assert_eq!(read.header.revision, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_reports_a_write() {
    let server = start_one().await;
    let create = pb::WatchCreateRequest { key: "a".into(), ..<_>::default() };
    let requests = stream::iter([pb::WatchRequest::from(create)]).chain(stream::pending());
    let opened = WatchClient::new(server.channel()).watch(requests).await;
    let mut answers = opened.expect("a stream").into_inner();
    let mut next = async || {
        in_time("an answer of the watch", answers.message())
            .await
            .expect("no error")
            .expect("an answer")
    };
    assert!(next().await.created);
    server.kv().put(put("a", "1")).await.expect("put");
    assert_eq!(next().await.events[0].kv.value, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gateway_answers_in_json() {
    let server = start_one().await;
    server.kv().put(put("foo", "bar")).await.expect("put");
    let (host, body) = (server.address(), r#"{"key":"Zm9v"}"#);
    let request = format!(
        "POST /v3/kv/range HTTP/1.1\r\nConnection: close\r\nHost: {host}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(host).await.expect("connect");
    stream.write_all(request.as_bytes()).await.expect("write");
    let mut answer = String::new();
    in_time("the response", stream.read_to_string(&mut answer)).await.expect("read the response");
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains(r#""value":"YmFy""#), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn ctl_writes_reads_and_deletes() {
    let server = start_one().await;
    assert_eq!(ctl(&server, &["put", "a", "1"]), "OK\n");
    assert_eq!(ctl(&server, &["get", "a"]), "a\n1\n");
    assert_eq!(ctl(&server, &["del", "a"]), "1\n");
    assert_eq!(ctl(&server, &["get", "a"]), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_backup_has_the_data_of_its_time() {
    let server = start_one().await;
    let dir = tempfile::tempdir().expect("create a temp dir");
    let file = dir.path().join("backup.db").display().to_string();
    server.kv().put(put("a", "saved")).await.expect("put");
    ctl(&server, &["snapshot", "save", &file]);
    server.kv().put(put("a", "later")).await.expect("put");

    let mut restored = members(&["default"]).remove(0);
    let data = restored.data().display().to_string();
    ctl(&server, &["snapshot", "restore", &file, "--data-dir", &data]);
    restored.start_and_wait().await;
    let read = restored.kv().range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, "saved");
}

/// Runs a command that must succeed. Its usual timeouts of a few seconds would be too short.
fn ctl(server: &Server, args: &[&str]) -> String {
    let args = [&["--dial-timeout=60s", "--command-timeout=60s"], args].concat();
    let printed = ctl_at(&server.address(), &args, b"");
    assert_eq!(printed.code, Some(0), "{args:?}: {printed:?}");
    printed.out
}
