//! Health checks, metrics and other HTTP requests to a server.

use std::path::Path;

use api::Message as _;
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

use crate::common::ctl::ctl;
use crate::common::etcd::{Etcd, find_binary};
use crate::common::server::{
    Server, free_port, get, members, put, start_three, start_three_with_short_timeouts,
};
use crate::common::wait::eventually;
use crate::scripts::Proxy;

/// The metrics that etcd's dashboards and alerts use, except for those about peers.
const DASHBOARD_METRICS: &[&str] = &[
    "etcd_debugging_lease_granted_total",
    "etcd_debugging_mvcc_keys_total",
    "etcd_debugging_mvcc_watch_stream_total",
    "etcd_debugging_mvcc_watcher_total",
    "etcd_disk_backend_commit_duration_seconds_bucket",
    "etcd_disk_backend_defrag_duration_seconds_bucket",
    "etcd_disk_backend_snapshot_duration_seconds_bucket",
    "etcd_disk_wal_fsync_duration_seconds_bucket",
    "etcd_mvcc_db_total_size_in_bytes",
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "etcd_mvcc_delete_total",
    "etcd_mvcc_put_total",
    "etcd_mvcc_range_total",
    "etcd_mvcc_txn_total",
    "etcd_network_client_grpc_received_bytes_total",
    "etcd_network_client_grpc_sent_bytes_total",
    "etcd_server_has_leader",
    "etcd_server_health_failures",
    "etcd_server_health_success",
    "etcd_server_heartbeat_send_failures_total",
    "etcd_server_id",
    "etcd_server_is_leader",
    "etcd_server_is_learner",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_proposals_applied_total",
    "etcd_server_proposals_committed_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "etcd_server_quota_backend_bytes",
    "etcd_server_slow_apply_total",
    "etcd_server_slow_read_indexes_total",
    "etcd_server_version",
    "grpc_server_handled_total",
    "grpc_server_msg_received_total",
    "grpc_server_msg_sent_total",
    "grpc_server_started_total",
    "process_open_fds",
    "process_resident_memory_bytes",
];

/// The complete response to an HTTP/1 request.
async fn request(address: &str, head: &str, body: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.expect("connect");
    let length = body.len();
    let head = format!(
        "{head}\r\nHost: {address}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.write_all(&[head.as_bytes(), body].concat()).await.expect("write");
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.expect("read the response");
    answer
}

async fn page(address: &str, path: &str) -> String {
    // Use HTTP/1.0, to avoid chunked encoding in the response.
    let answer = request(address, &format!("GET {path} HTTP/1.0"), b"").await;
    String::from_utf8_lossy(&answer).into_owned()
}

fn names(page: &str) -> Vec<&str> {
    page.lines().map(|line| line.split(['{', ' ']).next().unwrap_or_default()).collect()
}

async fn ready(mut server: Server) -> Server {
    server.start_and_wait().await;
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_and_health_may_have_their_own_port() {
    let [http, metrics] = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let flags = [
        format!("--listen-client-http-urls=http://{http}"),
        format!("--listen-metrics-urls=http://{metrics}"),
    ];
    let server = members(&["default"]).remove(0).with(&[&flags[0], &flags[1]]);
    let server = ready(server).await;
    server.kv().put(put("a", "b")).await.expect("gRPC is served");
    let refused = server.get("/health").await;
    assert!(refused.contains("404") && refused.contains("only gRPC is served here"), "{refused}");
    for (address, path, expected) in [
        (&http, "/health", "{\"health\":\"true\",\"reason\":\"\"}"),
        (&http, "/livez", "\r\n\r\nok\n"),
        (&http, "/livez/serializable_read?verbose", "[+]serializable_read ok\nok\n"),
        (&http, "/livez/linearizable_read", "404"),
        (&metrics, "/readyz?verbose&exclude=serializable_read", "[+]linearizable_read ok\n[+]non"),
        (&metrics, "/readyz/data_corruption", "\r\n\r\nok\n"),
        (&metrics, "/metrics", "etcd_mvcc_put_total 1\n"),
        (&metrics, "/v3/kv/range", "404"),
        (&http, "/v2/machines", "the v2 API of etcd is not served"),
    ] {
        let answer = page(address, path).await;
        assert!(answer.contains(expected), "{path}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn probes_without_a_login_see_alarms_and_a_lost_majority() {
    let mut servers = start_three_with_short_timeouts().await;
    let mut maintenance = MaintenanceClient::new(servers[0].channel());
    for alarm in [pb::AlarmType::NoSpace, pb::AlarmType::Corrupt] {
        let (action, alarm) = (pb::AlarmAction::Activate.into(), alarm.into());
        maintenance.alarm(pb::AlarmRequest { action, member_id: 77, alarm }).await.expect("raise");
    }
    ctl(&servers[0], &["user", "add", "root:secret"]);
    ctl(&servers[0], &["auth", "enable"]);
    let member = servers[0].address();
    let (_proxy, proxy) = Proxy::start(Path::new(env!("CARGO_BIN_EXE_kvorum")), &member);
    eventually("the proxy", async || TcpStream::connect(&proxy).await.is_ok()).await;
    let without_alarms = "/health?exclude=NOSPACE&exclude=CORRUPT";
    for (path, expected) in [
        ("/health", "ALARM NOSPACE"),
        ("/health?exclude=NOSPACE", "ALARM CORRUPT"),
        ("/readyz", "alarm activated: CORRUPT"),
        (without_alarms, "200 OK"),
    ] {
        for address in [&member, &proxy] {
            let answer = page(address, path).await;
            assert!(answer.contains(expected), "{path}: {answer}");
        }
    }
    // The token of the probes reads no keys, and nothing else of the status.
    let token = api::session::Credentials::probe().token;
    let call = async |path: &str, body: &str| {
        let head = format!("POST /v3/{path} HTTP/1.0\r\nAuthorization: {token}");
        String::from_utf8(request(&member, &head, body.as_bytes()).await).expect("UTF-8")
    };
    assert!(call("kv/range", r#"{"key":"YQ=="}"#).await.contains("permission denied"));
    let status = call("maintenance/status", "{}").await;
    assert!(status.contains("alarm:") && !status.contains("revision") && !status.contains("Quota"));

    servers[1..].iter_mut().for_each(Server::kill);
    let has_no_leader = async || page(&member, without_alarms).await.contains("RAFT NO LEADER");
    eventually("the loss of the leader", has_no_leader).await;
    assert!(page(&member, "/livez").await.contains("200 OK"));
}

#[tokio::test(flavor = "multi_thread")]
async fn health_checks_work_by_grpc_and_http() {
    let server = ready(members(&["default"]).remove(0)).await;
    let mut health = HealthClient::new(server.channel());
    // Poll, because a background task sets the status only after its own first read succeeds.
    eventually("the status SERVING", async || {
        let answer = health.check(HealthCheckRequest::default()).await.expect("health check");
        answer.into_inner().status() == ServingStatus::Serving
    })
    .await;

    server.kv().put(put("a", "from gRPC")).await.expect("put");
    let message = get("a").encode_to_vec();
    let length = u32::try_from(message.len()).expect("the length fits in u32").to_be_bytes();
    let head = "POST /etcdserverpb.KV/Range HTTP/1.1\r\nContent-Type: application/grpc-web+proto";
    let answer = request(&server.address(), head, &[&[0], &length[..], &message].concat()).await;
    let text = String::from_utf8_lossy(&answer);
    assert!(text.contains("application/grpc-web+proto") && text.contains("from gRPC"), "{text}");
    assert!(text.contains("grpc-status:0"), "the trailers are in the body: {text}");
}

/// The value of a series in the metrics.
fn value(page: &str, series: &str) -> f64 {
    let found = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    let value = found.unwrap_or_else(|| panic!("there is no {series} in\n{page}"));
    value.trim().parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_for_alerts_exist_from_the_start() {
    let server = members(&["default"]).remove(0).with(&["--quota-backend-bytes=-1"]);
    let server = ready(server).await;
    let page = page(&server.address(), "/metrics").await;
    let names = names(&page);
    for name in DASHBOARD_METRICS {
        assert!(names.contains(name), "{name} is missing");
    }
    let put = |name: &str, code: &str| {
        let code = if code.is_empty() { String::new() } else { format!("grpc_code=\"{code}\",") };
        let labels = "grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"";
        format!("{name}{{{code}{labels}}}")
    };
    for series in [
        put("grpc_server_handled_total", "Unavailable"),
        put("grpc_server_msg_sent_total", ""),
        "etcd_server_slow_apply_total".into(),
        "etcd_debugging_mvcc_keys_total".into(),
    ] {
        assert_eq!(value(&page, &series), 0.0, "{series}");
    }
    let (size, quota) = ("etcd_mvcc_db_total_size_in_bytes", "etcd_server_quota_backend_bytes");
    assert!(
        value(&page, size) / value(&page, quota) < 0.01,
        "a disabled quota must be reported as huge"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn client_calls_are_counted() {
    let server = ready(members(&["default"]).remove(0)).await;
    for key in ["a", "b", "c"] {
        server.kv().put(put(key, "x")).await.expect("put");
    }
    server
        .kv()
        .delete_range(pb::DeleteRangeRequest { key: "a".into(), ..<_>::default() })
        .await
        .expect("delete");
    let mut maintenance = MaintenanceClient::new(server.channel());
    let mut snapshot =
        maintenance.snapshot(pb::SnapshotRequest {}).await.expect("a stream").into_inner();
    while snapshot.message().await.expect("receive").is_some() {}
    let create = || {
        let watch = pb::WatchCreateRequest { key: "a".into(), ..<_>::default() };
        pb::WatchRequest::Create(watch)
    };
    let mut client = pb::watch_client::WatchClient::new(server.channel());
    let requests = tokio_stream::iter([create(), create()]);
    let mut stream = client.watch(requests).await.expect("a stream").into_inner();
    stream.message().await.expect("receive");
    stream.message().await.expect("receive");

    let page = page(&server.address(), "/metrics").await;
    let watch =
        "{grpc_method=\"Watch\",grpc_service=\"etcdserverpb.Watch\",grpc_type=\"bidi_stream\"}";
    for (series, count) in [
        ("etcd_debugging_mvcc_keys_total", 2.0),
        ("etcd_debugging_mvcc_watch_stream_total", 1.0),
        ("etcd_disk_backend_snapshot_duration_seconds_count", 1.0),
        (&format!("grpc_server_msg_received_total{watch}"), 2.0),
        (&format!("grpc_server_msg_sent_total{watch}"), 2.0),
    ] {
        assert_eq!(value(&page, series), count, "{series}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn traffic_to_peers_is_counted_by_their_ids() {
    let mut servers = start_three().await;
    let id = servers[2].status().await.expect("a status").header.member_id;
    let series = |name: &str, label: &str| format!("etcd_network_{name}{{{label}=\"{id:x}\"}}");
    let address = servers[0].address();
    let (pings, failures) = (
        series("peer_round_trip_time_seconds_count", "To"),
        series("peer_sent_failures_total", "To"),
    );
    let now = async |series: &str| value(&page(&address, "/metrics").await, series);
    eventually("a ping is recorded", async || now(&pings).await > 0.0).await;
    assert!(now(&series("peer_sent_bytes_total", "To")).await > 0.0);
    assert!(now(&series("peer_received_bytes_total", "From")).await > 0.0);
    let before = now(&failures).await;
    servers[2].kill();
    eventually("the dead socket is detected", async || now(&failures).await > before).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_events_stalled_watches_and_expired_leases() {
    let server = ready(members(&["default"]).remove(0).with_short_timeouts()).await;
    let is = async |name: &str, count| {
        server.metric(&format!("etcd_debugging_{name}_total")).await == count
    };
    let watch = pb::WatchCreateRequest { key: "a".into(), ..<_>::default() };
    let requests = tokio_stream::iter([pb::WatchRequest::Create(watch)]);
    let mut client = pb::watch_client::WatchClient::new(server.channel());
    let mut stream = client.watch(requests).await.expect("a stream").into_inner();
    stream.message().await.expect("receive");
    server.kv().put(put("a", "b")).await.expect("put");
    eventually("the event is counted", async || is("mvcc_events", 1).await).await;
    assert!(is("mvcc_slow_watcher", 0).await);

    ctl(&server, &["lease", "grant", "1"]);
    let large = "x".repeat(1 << 20);
    eventually("the watch that nobody reads falls behind", async || {
        server.kv().put(put("a", &large)).await.expect("put");
        is("mvcc_slow_watcher", 1).await
    })
    .await;
    drop(stream);
    eventually("it has ended", async || is("mvcc_slow_watcher", 0).await).await;
    eventually("the lease expires", async || is("server_lease_expired", 1).await).await;
    eventually("it is revoked", async || is("lease_revoked", 1).await).await;
    assert!(is("lease_granted", 1).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn metrics_have_the_names_that_dashboards_use() {
    let ctl = find_binary("ETCDCTL", "etcdctl");
    let real = Etcd::start(&find_binary("ETCD", "etcd"), Path::new(&ctl));
    let server = ready(members(&["default"]).remove(0)).await;
    server.kv().put(put("a", "b")).await.expect("put");
    let watch = pb::WatchCreateRequest { key: "a".into(), ..<_>::default() };
    let requests = tokio_stream::iter([pb::WatchRequest::Create(watch)]);
    let mut client = pb::watch_client::WatchClient::new(server.channel());
    let mut stream = client.watch(requests).await.expect("a stream").into_inner();
    stream.message().await.expect("receive");
    drop(stream);

    let (ours, theirs) =
        (page(&server.address(), "/metrics").await, page(&real.address, "/metrics").await);
    let (our_names, their_names) = (names(&ours), names(&theirs));
    for name in DASHBOARD_METRICS {
        assert!(their_names.contains(name), "etcd has no {name}");
        assert!(our_names.contains(name), "{name} is missing");
    }
    let manual = include_str!("../../../../docs/metrics.md");
    let missing =
        manual.split("\n## ").find(|part| part.starts_with("Missing")).expect("a section");
    let rows = missing.lines().filter_map(|line| line.split(" | ").next()?.strip_prefix("| "));
    let listed: Vec<_> = rows.flat_map(|names| names.split('`').skip(1).step_by(2)).collect();
    for kind in theirs.lines().filter_map(|line| line.strip_prefix("# TYPE ")) {
        let name = kind.split(' ').next().expect("a name");
        let matches =
            |it: &&str| it.strip_suffix('…').map_or(*it == name, |it| name.starts_with(it));
        let is_there = ours.contains(&format!("# TYPE {kind}\n"));
        assert!(
            is_there != listed.iter().any(matches),
            "{kind}: it must be served, or listed as missing"
        );
    }
    let put = "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"Put\",\
               grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"} 1";
    assert!(ours.contains(put), "{ours}");
}
