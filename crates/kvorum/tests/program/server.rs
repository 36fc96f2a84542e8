//! Runs `kvorum server`, kills it and restarts it.

use std::fs;
use std::process::Command;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;
use tonic::Code;

use crate::common::WAIT;
use crate::common::cluster::{self, Clients as _, NAMES};
use crate::common::server::{
    Load, Server, assert_has_keys, copy_dir, get, leader, members, put, start_one, start_three,
    start_three_with_short_timeouts,
};
use crate::common::wait::{timed_out, until_ok, wait_until};

#[tokio::test(flavor = "multi_thread")]
async fn writes_share_syncs() {
    let server = start_one().await;
    let mut kv = server.kv();
    let before = server.syncs().await;
    for n in 0..50 {
        kv.put(put("one", &n.to_string())).await.expect("put");
    }
    let sequential = server.syncs().await - before;
    assert!((50..=55).contains(&sequential), "{sequential} syncs for 50 sequential puts");

    let load = Load::start(std::slice::from_ref(&server), 100);
    load.wait_for_puts(1000).await;
    let (puts, before) = (load.count(), server.syncs().await);
    load.wait_for_puts(3000).await;
    let (puts, syncs) = (load.count() - puts, server.syncs().await - before);
    let keys = load.stop().await;
    assert!(syncs * 4 < puts, "{syncs} syncs for {puts} puts");
    assert_has_keys(&server, &keys).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_leader_transfers_leadership() {
    let mut servers = start_three().await;
    let load = Load::start(&servers, 4);
    load.wait_for_puts(100).await;
    let old_leader = leader(&servers).await;
    assert_eq!(servers[old_leader].terminate().code(), Some(0));
    let next = leader(&servers).await;
    assert_ne!(next, old_leader);
    load.wait_for_puts(100).await;
    let keys = load.stop().await;
    assert_has_keys(&servers[next], &keys).await;
    // A transfer makes the successor the leader of the very next term.
    let handed_over = servers.iter().any(|server| server.printed().contains("is Leader term=2"));
    assert!(handed_over, "no member became the leader of term 2");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_directory_is_refused() {
    let mut servers = start_three().await;
    servers[0].kv().put(put("a", "1")).await.expect("put");
    servers[2].kill();
    fs::remove_dir_all(servers[2].data()).expect("remove the directory");
    assert_refused_by_peers(&mut servers[2], "its original data is missing").await;
    servers[1].kv().put(put("a", "2")).await.expect("the other members still serve");
}

/// The error for a copied or rolled-back directory.
const STALE_DIRECTORY: &str =
    "its directory is a copy or an older state of one that has run since; use that one";

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_directory_is_refused() {
    check_copy_is_refused(0).await;
}

/// Of two members, the one whose name sorts first opens the connection. So `a` and `b` dial the
/// address of the original `c`, and never that of its copy.
#[tokio::test(flavor = "multi_thread")]
async fn a_copied_directory_is_refused_even_if_nobody_dials_it() {
    check_copy_is_refused(2).await;
}

async fn check_copy_is_refused(original: usize) {
    let mut servers = start_three_with_short_timeouts().await;
    servers[1].kv().put(put("a", "1")).await.expect("put");
    servers[original].kill();
    let mut twin = servers[original].twin();
    copy_dir(&servers[original].data(), &twin.data());
    start_and_meet_peers(&mut servers[original]).await;
    assert_refused_by_peers(&mut twin, STALE_DIRECTORY).await;
    // The original is not affected. While it is down, the copy still does not count as the member.
    servers[original].kv().put(put("a", "2")).await.expect("put");
    servers[original].kill();
    twin.kill();
    assert_refused_by_peers(&mut twin, STALE_DIRECTORY).await;
    servers[2 - original].kill();
    let read = servers[1].kv().range(get("a")).await.expect_err("one of three is not a majority");
    assert_eq!(read.code(), Code::Unavailable, "{read}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolled_back_directory_is_refused() {
    let mut servers = start_three().await;
    let older = tempfile::tempdir().expect("create a temp dir");
    servers[2].kill();
    copy_dir(&servers[2].data(), older.path());
    start_and_meet_peers(&mut servers[2]).await;
    servers[2].kv().put(put("a", "1")).await.expect("put");
    servers[2].kill();

    let newer = servers[2].data().with_extension("newer");
    fs::rename(servers[2].data(), &newer).expect("rename");
    copy_dir(older.path(), &servers[2].data());
    assert_refused_by_peers(&mut servers[2], STALE_DIRECTORY).await;
    servers[1].kv().put(put("b", "1")).await.expect("the other members still serve");

    // Follow the error's advice: put the most recently used directory back.
    servers[2].kill();
    fs::remove_dir_all(servers[2].data()).expect("remove the directory");
    fs::rename(&newer, servers[2].data()).expect("rename");
    servers[2].start_and_wait().await;
    let read = servers[2].kv().range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, "1");
}

/// Starts a member, and waits for its handshakes with both peers. Only a peer that has seen this
/// boot can tell the directory from an older copy.
async fn start_and_meet_peers(server: &mut Server) {
    server.start_and_wait().await;
    let is_active =
        |line: &&str| line.starts_with("etcd_network_active_peers") && line.ends_with(" 1");
    let has_both = async || server.get("/metrics").await.lines().filter(is_active).count() == 2;
    wait_until(has_both, || server.printed()).await;
}

/// Starts a member that its peers must refuse: it keeps running, logs `message`, and never serves.
async fn assert_refused_by_peers(server: &mut Server, message: &str) {
    let before = server.printed().len();
    server.start();
    let error = until_ok(async || {
        let error = server.kv().range(get("a")).await.expect_err("a refused member does not serve");
        assert_eq!(error.code(), Code::Unavailable, "{error}");
        match error.message().contains("refused") {
            true => Ok(error),
            false => Err(format!("{error}: {}", server.printed())),
        }
    })
    .await;
    assert!(error.message().contains(message), "{error}");
    wait_until(async || server.printed()[before..].contains(message), || server.printed()).await;
    assert!(server.is_running());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forming_member_reports_whom_it_waits_for() {
    let mut servers = members(&["a", "b", "c"]);
    servers[0].start();
    servers[1].start();
    until_ok(async || {
        let error =
            servers[0].kv().put(put("a", "1")).await.expect_err("the cluster has not formed");
        assert_eq!(error.code(), Code::Unavailable);
        error.message().contains("waiting for member c").then_some(()).ok_or(error)
    })
    .await;
    servers[2].start();
    servers[0].ready().await;
    servers[0].kv().put(put("a", "1")).await.expect("put");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_an_unexpected_name_is_reported() {
    let mut known = members(&["a", "b"]);
    let mut other = members(&["a", "x"]);
    // Run `x` at the address where `a` expects `b`.
    other[1].use_peer_port_of(&known[1]);
    known[0].start();
    other[1].start();
    let message = "member \"x\" is not one of the initial members of member \"a\"";
    let printed = || format!("{:?}", [known[0].printed(), other[1].printed()]);
    wait_until(async || known[0].printed().contains(message), printed).await;
    assert!(known[0].printed().contains("WARN"), "{}", known[0].printed());
}

/// Starts a member that must exit with an error. Returns its log.
fn assert_start_fails(server: &mut Server) -> String {
    server.start();
    let (status, printed) = server.wait_for_exit();
    assert_eq!(status.code(), Some(1), "{printed}");
    printed
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_of_another_member_is_refused() {
    let mut server = start_one().await;
    server.kv().put(put("a", "1")).await.expect("put");
    let data = server.data().display().to_string();
    let mut second = members(&["default"]).remove(0).in_directory(&server);
    let printed = assert_start_fails(&mut second);
    assert!(printed.contains(&format!("{data} is in use by another process")), "{printed}");
    assert!(printed.contains("another directory with --data-dir"), "{printed}");

    server.kill();
    let path = server.data().join("log-00000001");
    let good = fs::read(&path).expect("read the file");
    let mut damaged = good.clone();
    // Damage the log's first write. Later writes prove that it was synced, and so not merely torn.
    damaged[40 + 50] ^= 1;
    fs::write(&path, &damaged).expect("write the file");
    let printed = assert_start_fails(&mut server);
    assert!(printed.contains("damaged") && printed.contains("replace this member"), "{printed}");
    assert_eq!(fs::read(&path).expect("read the file"), damaged, "the file must not change");

    fs::write(&path, b"something else, by somebody else, which is longer").expect("write the file");
    let printed = assert_start_fails(&mut server);
    assert!(printed.contains("not a Kvorum log"), "{printed}");

    fs::write(&path, &good).expect("write the file");
    server.start_and_wait().await;
    let read = server.kv().range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_directories_are_refused() {
    let mut etcd = members(&["a"]).remove(0);
    fs::create_dir_all(etcd.data().join("member/wal")).expect("create a directory");
    let printed = assert_start_fails(&mut etcd);
    assert!(printed.contains("etcd's data is incomplete"), "{printed}");

    let mut file = members(&["a"]).remove(0);
    fs::write(file.data(), "").expect("write the file");
    let printed = assert_start_fails(&mut file);
    assert!(printed.contains("cannot create the data directory"), "{printed}");

    let mut server = start_one().await;
    let mut other = members(&["a"]).remove(0);
    other.client = server.client;
    let printed = assert_start_fails(&mut other);
    assert!(printed.contains("is in use") && printed.contains("--listen-client-urls"), "{printed}");
    let mut other = members(&["a"]).remove(0).with(&["--election-timeout", "100"]);
    let printed = assert_start_fails(&mut other);
    assert!(printed.contains("should be at least as 5 times as"), "{printed}");
    server.kill();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_cannot_be_written_stops_the_member() {
    let mut server = members(&["default"]).remove(0);
    // The first start creates the database and its reserve.
    server.start_and_wait().await;
    assert!(server.terminate().success());
    // The file size limit allows the log's initial preallocation, but not twice as much.
    server.file_blocks = Some(12_000);
    server.start_and_wait().await;
    let mut kv = server.kv();
    let value = "x".repeat(100_000);
    let mut acknowledged = 0;
    while kv.put(put(&format!("k{acknowledged:03}"), &value)).await.is_ok() {
        acknowledged += 1;
        assert!(acknowledged < 100, "the file size limit has no effect");
    }
    let (status, printed) = server.wait_for_exit();
    assert_eq!(status.code(), Some(1), "{printed}");
    assert!(
        printed.contains("the log stopped") && printed.contains("cannot be written"),
        "{printed}"
    );

    server.file_blocks = None;
    server.start_and_wait().await;
    let mut kv = server.kv();
    let request = pb::RangeRequest { range_end: "l".into(), count_only: true, ..get("k") };
    let count = kv.range(request).await.expect("range").into_inner().count;
    assert!(acknowledged > 5 && count >= acknowledged, "{count} of {acknowledged}");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_member_reports_the_addresses_of_all() {
    let cluster = cluster::start().await;
    let mut expected = cluster.endpoints().to_vec();
    expected.sort_unstable();
    for member in NAMES {
        let request = pb::MemberListRequest { linearizable: false };
        let mut client = ClusterClient::new(cluster.channel(member));
        let list = client.member_list(request).await.expect("list members").into_inner();
        let mut urls: Vec<String> = list.members.into_iter().flat_map(|m| m.client_urls).collect();
        urls.sort_unstable();
        assert_eq!(urls, expected);
    }
}

/// Without compression the server sends such an answer in pieces, and with it in one.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_answer_is_equal_with_and_without_compression() {
    let server = start_one().await;
    let value = |n: usize| n.to_string().repeat(50_000);
    for n in 0..30 {
        server.kv().put(put(&format!("k{n:02}"), &value(n))).await.expect("put");
    }
    let range = pb::RangeRequest { range_end: "l".into(), limit: 25, ..get("k") };
    let plain = server.kv().range(range.clone()).await.expect("range").into_inner();
    assert_eq!((plain.kvs.len(), plain.more, plain.count), (25, true, 30));
    assert!(plain.kvs.iter().enumerate().all(|(n, kv)| kv.value == value(n)));
    let gzip = tonic::codec::CompressionEncoding::Gzip;
    let mut kv = server.kv().send_compressed(gzip).accept_compressed(gzip);
    assert!(kv.range(range).await.expect("range").into_inner() == plain);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_benchmark_sends_the_requests_of_kubernetes() {
    let server = start_one().await;
    let endpoint = format!("--endpoints=127.0.0.1:{}", server.client);
    let load = ["--objects=1200", "--lists-every=20", "--total=60", "--clients=3", "--json"];
    let bench = Command::new(env!("CARGO_BIN_EXE_kvorum"))
        .args(["bench", "kubernetes", &endpoint])
        .args(load)
        .output()
        .expect("run the command");
    assert!(bench.status.success(), "{}", String::from_utf8_lossy(&bench.stderr));
    let printed: serde_json::Value = serde_json::from_slice(&bench.stdout).expect("valid JSON");
    assert_eq!(printed[0]["requests"], 60);
    assert!(
        printed[0]["list_p50_ms"].as_f64() > Some(0.0) && printed[0]["update_p99_ms"].is_number()
    );
    let all = pb::RangeRequest {
        key: "/registry/pods/".into(),
        range_end: "/registry/pods0".into(),
        count_only: true,
        ..<_>::default()
    };
    let read = server.kv().range(all).await.expect("range").into_inner();
    // 12 transactions have created all objects, and 57 updates followed.
    assert_eq!((read.count, read.header.revision), (1200, 1 + 12 + 57));
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn systemd_is_notified_when_a_member_is_ready() {
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    let name = format!("kvorum-test-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).expect("a socket name");
    let socket = UnixDatagram::bind_addr(&address).expect("bind the socket");
    socket.set_read_timeout(Some(WAIT)).expect("set the timeout");
    let server = members(&["default"]).remove(0);
    let mut server = server.with_env("NOTIFY_SOCKET", format!("@{name}"));
    server.start();
    let mut received = [0; 64];
    let length = socket.recv(&mut received).unwrap_or_else(|error| match error.kind() {
        std::io::ErrorKind::WouldBlock => timed_out("waiting for the notification"),
        _ => panic!("{error}"),
    });
    assert_eq!(&received[..length], b"READY=1");
}
