//! Requests that are small on the wire and large in memory. They are refused before they are
//! decoded, or wait for each other.

use api::frame::{CloseCode, VERSION};
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use futures_util::future::join_all;

use crate::common::server::{Server, get, members, put, start_one};
use crate::common::tab::{self, READ_BYTES};
use crate::common::{Hub, closed, send};
use crate::consoles::console;
use crate::routes::transport::{ask_relay, grpc, http};

const TXN: &str = "/etcdserverpb.KV/Txn";
const EMPTY_OP: &[u8] = b"\x12\x00";
const TOO_MANY_OPS: &str = "etcdserver: too many operations in txn request";

fn field(tag: u8, value: &[u8]) -> Vec<u8> {
    let mut out = vec![tag << 3 | 2];
    prost::encoding::encode_varint(value.len() as u64, &mut out);
    [&out, value].concat()
}

/// Asserts that the server serves, and has never used this much memory. Only Linux tells that.
async fn assert_stayed_below(server: &Server, megabytes: u64) {
    server.kv().put(put("a", "1")).await.expect("the server still serves");
    if cfg!(target_os = "linux") {
        let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid()));
        let status = status.expect("read the status");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("the peak");
        let peak: u64 = peak.trim_end_matches("kB").trim().parse().expect("a number");
        assert!(peak / 1000 < megabytes, "the server has used {peak} kB");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_operations_are_refused_before_they_are_decoded() {
    let server = start_one().await;
    let (address, channel) = (server.address(), server.channel());
    // Each of these would take 128 MB.
    let txn = EMPTY_OP.repeat(1_000_000);
    for outcome in join_all((0..8).map(|_| grpc(&channel, TXN, None, &txn))).await {
        assert_eq!(outcome, Err(TOO_MANY_OPS.into()));
    }
    let call = |txn: &[u8]| field(1, &[&b"\x08\x01"[..], &field(2, &field(4, txn))].concat());
    assert_eq!(ask_relay(&address, &call(&txn)).await, Err(TOO_MANY_OPS.into()));
    let refusal = ask_relay(&address, &call(&txn.repeat(3))).await;
    assert_eq!(refusal, Err("etcdserver: request is too large".into()));

    let json = format!(r#"{{"success":[{}{{}}]}}"#, "{},".repeat(100_000));
    let (status, text) = http(&address, "POST /v3/kv/txn", "", json.as_bytes()).await;
    assert!(status == 400 && text.contains(TOO_MANY_OPS), "{text}");

    // A console's `Rebind` has a list of members, and a `Report` one of peers.
    for frame in
        [field(11, &b"\x0a\x00".repeat(3_000_000)), field(5, &b"\x62\x00".repeat(3_000_000))]
    {
        let mut socket = console(&address).await;
        send(&mut socket, [vec![VERSION], frame].concat()).await;
        assert_eq!(closed(&mut socket).await.0, CloseCode::Malformed as u16);
    }
    assert_stayed_below(&server, 250).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_densest_valid_transactions_are_served_one_after_the_other() {
    let mut server = members(&["default"]).remove(0);
    server.start_and_wait().await;
    // Three levels of 42 are within `--max-txn-ops`. That makes 300,000 operations of 4 bytes, none
    // of which is run, because they are in the branch for failure.
    let nest = |tags: &[u8], inner: &[u8]| -> Vec<u8> {
        tags.iter().flat_map(|tag| field(*tag, &field(4, inner)).repeat(42)).collect()
    };
    let txn = nest(&[3], &nest(&[2, 3], &nest(&[2, 3], b"")));
    let channels: Vec<_> = (0..8).map(|_| server.channel()).collect();
    for outcome in join_all(channels.iter().map(|channel| grpc(channel, TXN, None, &txn))).await {
        outcome.expect("etcd accepts this transaction");
    }
    assert_stayed_below(&server, 250).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_little_memory_refuses_large_reads() {
    let hub = Hub::start().await;
    tab::start(&hub).await;
    let mut kv = KvClient::new(hub.channel().await);
    // A pair counts as its key, its value and 32 bytes.
    let value = "x".repeat(READ_BYTES / 64 - 33);
    kv.put(put("a", &value)).await.expect("put");
    let reads = |read: pb::RangeRequest, count| pb::TxnRequest {
        success: vec![read.into(); count],
        ..<_>::default()
    };
    // The member makes this answer, which is then too large for its link.
    let refusal = kv.txn(reads(get("a"), 64)).await.expect_err("a read at the limit");
    assert!(refusal.message().contains("a link carries at most"), "{refusal}");
    let refusal = kv.txn(reads(get("a"), 65)).await.expect_err("a read above the limit");
    assert!(refusal.message().contains("no memory"), "{refusal}");
    // A sort by value reads the values, but only the answer counts.
    let sort_target = pb::SortTarget::Value.into();
    let sorted = pb::RangeRequest { keys_only: true, sort_target, ..get("a") };
    kv.txn(reads(sorted, 65)).await.expect("a small answer");
}
