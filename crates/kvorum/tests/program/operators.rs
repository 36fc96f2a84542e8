//! What the log and the metrics show of slow calls, keys and fragmentation.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;

use crate::common::server::{members, put};
use crate::common::wait::eventually;
use crate::routes::transport::http;

#[tokio::test(flavor = "multi_thread")]
async fn slow_calls_are_logged_with_their_caller_and_key() {
    let flags = ["--warning-unary-request-duration=1ns", "--warning-apply-duration=1ns"];
    let mut server = members(&["a"]).remove(0).with(&flags).with(&["--log-format=json"]);
    server.start_and_wait().await;
    // The lines of one second are limited, so the calls are repeated.
    eventually("a line for each call", async || {
        server.kv().put(put("by\ngrpc", "a secret")).await.expect("put");
        http(&server.address(), "POST /v3/kv/range", "", br#"{"key":"anNvbg=="}"#).await;
        let log = server.printed();
        let lines: Vec<serde_json::Value> = log.lines().flat_map(serde_json::from_str).collect();
        let has = |method: &str, content: &str| {
            lines.iter().any(|line| {
                line["msg"] == "request stats"
                    && line["response type"] == format!("/etcdserverpb.KV/{method}")
                    && line["request content"] == content
                    && line["remote"].as_str().is_some_and(|from| from.starts_with("127.0.0.1:"))
                    && line["time spent"].is_string()
            })
        };
        has("Put", r#"key:"by\ngrpc""#) && has("Range", r#"key:"json""#)
    })
    .await;
    let log = server.printed();
    assert!(log.contains("apply request took too long") && !log.contains("a secret"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_what_a_defragmentation_would_free_is_not_in_use() {
    const KEYS: u64 = 2000;
    let mut server = members(&["a"]).remove(0).with(&["--snapshot-count=1"]);
    server.start_and_wait().await;
    let (mut kv, value) = (server.kv(), "v".repeat(2100));
    for batch in 0..KEYS / 100 {
        let puts = (0..100).map(|n| put(&format!("k/{n}/{batch}"), &value).into());
        kv.txn(pb::TxnRequest { success: puts.collect(), ..<_>::default() }).await.expect("txn");
    }
    eventually("the keys", async || server.metric("etcd_debugging_mvcc_keys_total").await == KEYS)
        .await;
    let is_fragmented = async || {
        let status = server.status().await.expect("a status");
        status.db_size_in_use < status.db_size / 2
    };
    let mut maintenance = MaintenanceClient::new(server.channel());
    maintenance.defragment(pb::DefragmentRequest {}).await.expect("defragment");
    assert!(!is_fragmented().await);

    let all = pb::DeleteRangeRequest { key: "k/".into(), range_end: "k0".into(), prev_kv: false };
    let revision = kv.delete_range(all).await.expect("delete").get_ref().header.revision;
    kv.compact(pb::CompactionRequest { revision, physical: true }).await.expect("compact");
    eventually("fragmentation", &is_fragmented).await;
    maintenance.defragment(pb::DefragmentRequest {}).await.expect("defragment");
    assert!(!is_fragmented().await);
}
