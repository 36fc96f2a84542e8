//! `kvorum::Server`: members inside this process.

use std::io::Write as _;
use std::process::Command;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use futures_util::future::try_join_all;
use kvorum::Server;
use tonic::transport::Channel;

use crate::common::etcd::run;
use crate::common::server::{free_port, get, put};
use crate::common::wait::eventually;

fn channel(server: &Server) -> Channel {
    Channel::from_shared(server.client_url().to_owned()).expect("a URL").connect_lazy()
}

async fn write(server: &Server, value: &str) -> i64 {
    let answer = KvClient::new(channel(server)).put(put("k", value)).await;
    answer.expect("put").get_ref().header.revision
}

async fn read(server: &Server) -> api::Bytes {
    let answer = KvClient::new(channel(server)).range(get("k")).await;
    answer.expect("range").into_inner().kvs.remove(0).value
}

fn listens(url: &str) -> bool {
    std::net::TcpStream::connect(url.trim_start_matches("http://")).is_ok()
}

#[tokio::test]
async fn members_run_side_by_side_and_list_their_ports() {
    let servers = try_join_all((0..20).map(|_| Server::builder().start())).await.expect("start");
    for server in &servers {
        assert_eq!(write(server, "v").await, 2, "each has a store of its own");
        let list =
            ClusterClient::new(channel(server)).member_list(pb::MemberListRequest::default()).await;
        let member = list.expect("a list").into_inner().members.remove(0);
        assert_eq!(member.client_urls, [server.client_url()]);
        assert_eq!(member.peer_urls, [server.peer_url().expect("a peer URL")]);
    }
    try_join_all(servers.into_iter().map(Server::shutdown)).await.expect("shut down");
}

#[tokio::test]
async fn a_directory_and_a_port_are_free_after_a_shutdown() {
    let (dir, url) =
        (tempfile::tempdir().expect("a directory"), format!("http://127.0.0.1:{}", free_port()));
    let builder = Server::builder().data_dir(dir.path().join("data")).client_url(&url);
    let server = builder.clone().start().await.expect("start");
    write(&server, "kept").await;
    for (other, reason) in [
        (Server::builder().client_url(&url), "is in use"),
        (Server::builder().data_dir(dir.path().join("data")), "cannot use the data directory"),
        (Server::builder().flag("max-txn-ops", "many"), "--max-txn-ops"),
        (Server::builder().flag("nonsense", "1"), "--nonsense"),
    ] {
        let error = other.start().await.expect_err(reason).to_string();
        assert!(error.contains(reason), "{error}");
    }
    server.shutdown().await.expect("shut down");
    let server = builder.start().await.expect("start again");
    assert_eq!(read(&server).await, "kept");
    drop(server);
    eventually("the end of a dropped member", async || !listens(&url)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_members_form_a_cluster_over_tls() {
    let dir = tempfile::tempdir().expect("a directory");
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".into()]).expect("a certificate");
    let (certificate, key) = (dir.path().join("cert.pem"), dir.path().join("key.pem"));
    std::fs::write(&certificate, made.cert.pem()).expect("write");
    std::fs::write(&key, made.signing_key.serialize_pem()).expect("write");
    let peers = ["a", "b", "c"].map(|name| (name, format!("https://127.0.0.1:{}", free_port())));
    let start = |(name, url): &(&str, String)| {
        let builder = Server::builder().name(name).peer_url(url).initial_cluster(peers.clone());
        let builder = builder.client_url("https://127.0.0.1:0").client_tls(&certificate, &key);
        builder.peer_tls(&certificate, &key, &certificate).start()
    };
    let mut servers = try_join_all(peers.iter().map(start)).await.expect("start");
    let ctl = |server: &Server, line: &[&str]| {
        let args = [&["--cacert", certificate.to_str().expect("a path")], line].concat();
        run(env!("CARGO_BIN_EXE_kvorum").as_ref(), server.client_url(), &args, b"").out
    };
    assert_eq!(ctl(&servers[0], &["put", "k", "shared"]), "OK\n");
    assert_eq!(ctl(&servers[2], &["get", "k"]), "k\nshared\n");
    while let Some(server) = servers.pop() {
        server.shutdown().await.expect("shut down");
    }
}

/// Runs a test of this file again, with variables that would keep `kvorum server` from starting.
#[test]
fn variables_are_not_read() {
    let mut test = Command::new(std::env::current_exe().expect("this program"));
    test.args(["--exact", "library::a_directory_and_a_port_are_free_after_a_shutdown"]);
    let output = test.env("ETCD_BCRYPT_COST", "x").env("KVORUM_JOIN", "x").output().expect("run");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains(" 1 passed"), "{printed}");
}

/// The example of the crate's documentation, which rustdoc only compiles.
#[tokio::test]
async fn a_member_in_memory_is_healthy_when_it_has_started() {
    let server = Server::builder().in_memory().start().await.expect("start");
    let address = server.client_url().trim_start_matches("http://");
    let mut connection = std::net::TcpStream::connect(address).expect("connect");
    write!(connection, "GET /health HTTP/1.0\r\nHost: {address}\r\n\r\n").expect("write");
    let answer = std::io::read_to_string(connection).expect("read");
    assert!(answer.contains(r#""health":"true""#), "{answer}");
    server.shutdown().await.expect("shut down");
}
