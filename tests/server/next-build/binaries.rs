//! Members of this build and of the next one, as processes, in one cluster. Runs in the next
//! build's sources: `cargo xtask test --long next-build`.

mod common;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::Message;
use api::frame::{ClientKind, Frame, Register};
use api::kv::{PutRequest, RangeRequest};
use api::maintenance::HashKvRequest;
use api::session::{Answer, Call, ClientMessage, DoubleRequest, Request, Response, ServerMessage};
use common::server::{Server, get, members, put};
use common::{Socket, WAIT, receive, send};
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;

#[tokio::test(flavor = "multi_thread")]
async fn members_of_both_builds_work_together() {
    let current = std::env::var_os("KVORUM_THIS_BUILD").expect("xtask sets KVORUM_THIS_BUILD");
    let (current, next) = (PathBuf::from(current), PathBuf::from(env!("CARGO_BIN_EXE_kvorum")));
    let servers = members(&["a", "b", "c"]).into_iter();
    let mut servers: Vec<_> =
        servers.map(|server| server.with_program(&current, Vec::new())).collect();
    servers.iter_mut().for_each(Server::start);
    for server in &servers {
        server.ready().await;
    }
    for index in 0..3 {
        if index > 0 {
            // A request works at every member if both builds support it.
            assert_all_serve(&servers, &format!("{index} are new")).await;
            let refused = servers[0].kv().put(append("a", "lost")).await.expect_err("append");
            assert_eq!(refused.message(), "etcdserver: not capable");
            let refused = double(&servers[index - 1], "a").await.expect_err("double");
            assert_eq!(refused.text(), "etcdserver: not capable");
            assert_eq!(level(&servers[0]).await, node::LEVEL - 1);
        }
        assert!(servers[index].terminate().success());
        let server = servers.remove(index).with_program(&next, Vec::new());
        servers.insert(index, server);
        servers[index].start();
        servers[index].ready().await;
    }
    for server in &servers {
        let started = Instant::now();
        while level(server).await < node::LEVEL {
            assert!(started.elapsed() < WAIT, "the level was not raised: {}", server.printed());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    servers[0].kv().put(put("a", "1")).await.expect("put");
    for (index, value) in ["12", "123", "1234"].iter().enumerate() {
        servers[index].kv().put(append("a", &value[index + 1..])).await.expect("append");
        assert_eq!(value_of(&servers[(index + 1) % 3], "a").await, *value);
    }
    double(&servers[1], "a").await.expect("double");
    for server in &servers {
        assert_eq!(value_of(server, "a").await, "12341234");
    }
    assert_eq!(hash(&servers[0]).await, hash(&servers[1]).await);
    assert_eq!(hash(&servers[1]).await, hash(&servers[2]).await);

    // This build does not skip unknown entries: it exits with an error, and the next build can
    // still use the directory.
    assert!(servers[2].terminate().success());
    let mut old = servers.remove(2).with_program(&current, Vec::new());
    old.start();
    let (status, printed) = old.wait_for_exit();
    assert!(!status.success());
    let reached =
        format!("this cluster has reached level {}, and this version supports", node::LEVEL);
    assert!(printed.contains(&reached), "{printed}");
    let mut server = old.with_program(&next, Vec::new());
    server.start();
    server.ready().await;
    assert_eq!(value_of(&server, "a").await, "12341234");
}

async fn assert_all_serve(servers: &[Server], value: &str) {
    for server in servers {
        server.kv().put(put(&server.name, value)).await.expect("put");
    }
    for (server, other) in servers.iter().zip(servers.iter().cycle().skip(1)) {
        assert_eq!(value_of(server, &other.name).await, value);
    }
}

/// A put with the new field, which appends to the existing value.
fn append(key: &str, value: &str) -> PutRequest {
    PutRequest { append: true, ..put(key, value) }
}

async fn value_of(server: &Server, key: &str) -> String {
    let answer = server.kv().range(RangeRequest { ..get(key) }).await.expect("get").into_inner();
    String::from_utf8_lossy(&answer.kvs[0].value).into_owned()
}

async fn hash(server: &Server) -> u32 {
    let request = HashKvRequest { revision: 0 };
    // A linearizable read first, so that the member has applied all writes.
    value_of(server, "a").await;
    let mut client = MaintenanceClient::new(server.channel());
    client.hash_kv(request).await.expect("hash the store").into_inner().hash
}

/// Calls the new operation as a console does, because etcd's gRPC API has no such call.
async fn double(server: &Server, key: &str) -> api::Result<Response> {
    let url = format!("ws://{}/relay", server.address());
    let (mut socket, _): (Socket, _) = tokio_tungstenite::connect_async(url).await.expect("dial");
    let (cluster, who) = ("default".into(), ClientKind::Console);
    let register = Register { cluster, build: String::new(), who, key: None };
    send(&mut socket, Frame::Register(register).encode()).await;
    let request = Request::Double(DoubleRequest { key: key.to_owned().into() });
    let body = ClientMessage::Request(Call { id: 1, request, ..<_>::default() }).encode_to_vec();
    send(&mut socket, Frame::Client { session: 1, body: &body }.encode()).await;
    loop {
        let bytes = receive(&mut socket).await;
        if let Ok(Frame::Server { body, .. }) = Frame::decode(&bytes)
            && let Ok(ServerMessage::Response(Answer { result, .. })) = ServerMessage::decode(body)
        {
            return result;
        }
    }
}

/// The cluster's level, from a member's metrics.
async fn level(server: &Server) -> u32 {
    let page = server.get("/metrics").await;
    let level = page.lines().find_map(|line| line.strip_prefix("kvorum_cluster_level "));
    level.and_then(|level| level.trim().parse().ok()).expect("parse the metric")
}
