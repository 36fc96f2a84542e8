//! Members of this build and of the next one, as processes, in one cluster. Runs in the next
//! build's sources: `cargo xtask test --long next-build`.

mod common;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::Message;
use api::frame::{Register, ClientKind, Frame};
use api::kv::{PutRequest, RangeRequest};
use api::maintenance::HashKvRequest;
use api::session::{Answer, Call, ClientMessage, DoubleRequest, Request, Response, ServerMessage};
use common::server::{Server, get, members, put};
use common::{Socket, WAIT, receive, send};
use etcdpb::etcdserverpb::maintenance_client::MaintenanceClient;

#[tokio::test(flavor = "multi_thread")]
async fn members_of_both_builds_work_together() {
    let this = std::env::var_os("KVORUM_THIS_BUILD").expect("xtask says where it is");
    let (this, next) = (PathBuf::from(this), PathBuf::from(env!("CARGO_BIN_EXE_kvorum")));
    let servers = members(&["a", "b", "c"]).into_iter();
    let mut servers: Vec<_> = servers.map(|server| server.run_by(&this, Vec::new())).collect();
    servers.iter_mut().for_each(Server::start);
    for server in &servers {
        server.ready().await;
    }
    for which in 0..3 {
        if which > 0 {
            // A request works if both builds know it, at whichever member it is made.
            each_serves(&servers, &format!("{which} are new")).await;
            let refused = servers[0].kv().put(append("a", "lost")).await.expect_err("a field");
            assert_eq!(refused.message(), "etcdserver: not capable");
            let refused = double(&servers[which - 1], "a").await.expect_err("an operation");
            assert_eq!(refused.text(), "etcdserver: not capable");
            assert_eq!(level(&servers[0]).await, node::LEVEL - 1);
        }
        assert!(servers[which].terminate().success());
        let server = servers.remove(which).run_by(&next, Vec::new());
        servers.insert(which, server);
        servers[which].start();
        servers[which].ready().await;
    }
    for server in &servers {
        let since = Instant::now();
        while level(server).await < node::LEVEL {
            assert!(since.elapsed() < WAIT, "all members know more: {}", server.printed());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    servers[0].kv().put(put("a", "1")).await.expect("puts");
    for (which, value) in ["12", "123", "1234"].iter().enumerate() {
        servers[which].kv().put(append("a", &value[which + 1..])).await.expect("a field");
        assert_eq!(value_of(&servers[(which + 1) % 3], "a").await, *value);
    }
    double(&servers[1], "a").await.expect("an operation");
    for server in &servers {
        assert_eq!(value_of(server, "a").await, "12341234");
    }
    assert_eq!(hash(&servers[0]).await, hash(&servers[1]).await);
    assert_eq!(hash(&servers[1]).await, hash(&servers[2]).await);

    // This build skips nothing: it ends with an error, and leaves its directory to the next one.
    assert!(servers[2].terminate().success());
    let mut old = servers.remove(2).run_by(&this, Vec::new());
    old.start();
    let (status, printed) = old.ends();
    assert!(!status.success());
    let reached = format!("this cluster has reached level {}, and this version knows", node::LEVEL);
    assert!(printed.contains(&reached), "{printed}");
    let mut server = old.run_by(&next, Vec::new());
    server.start();
    server.ready().await;
    assert_eq!(value_of(&server, "a").await, "12341234");
}

async fn each_serves(servers: &[Server], value: &str) {
    for server in servers {
        server.kv().put(put(&server.name, value)).await.expect("puts");
    }
    for (server, other) in servers.iter().zip(servers.iter().cycle().skip(1)) {
        assert_eq!(value_of(server, &other.name).await, value);
    }
}

/// A put with the new field: the value goes behind the one that is there.
fn append(key: &str, value: &str) -> PutRequest {
    PutRequest { append: true, ..put(key, value) }
}

async fn value_of(server: &Server, key: &str) -> String {
    let answer = server.kv().range(RangeRequest { ..get(key) }).await.expect("reads").into_inner();
    String::from_utf8_lossy(&answer.kvs[0].value).into_owned()
}

async fn hash(server: &Server) -> u32 {
    let request = HashKvRequest { revision: 0 };
    // A linearizable read comes before it: so all is applied.
    value_of(server, "a").await;
    let mut client = MaintenanceClient::new(server.channel());
    client.hash_kv(request).await.expect("it hashes").into_inner().hash
}

/// The new operation, as a console asks for it: etcd has no such call.
async fn double(server: &Server, key: &str) -> api::Result<Response> {
    let url = format!("ws://{}/relay", server.address());
    let (mut socket, _): (Socket, _) = tokio_tungstenite::connect_async(url).await.expect("opens");
    let (cluster, who) = ("default".into(), ClientKind::Console);
    let register = Register { cluster, build: String::new(), who };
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

/// The cluster's level, as a member knows it.
async fn level(server: &Server) -> u32 {
    let page = server.get("/metrics").await;
    let level = page.lines().find_map(|line| line.strip_prefix("kvorum_cluster_level "));
    level.and_then(|level| level.trim().parse().ok()).expect("the metric is there")
}
