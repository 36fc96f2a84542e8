//! Limits that flags can raise, and requests during a member's shutdown.

use std::time::{Duration, Instant};

use etcdpb::etcdserverpb as pb;
use etcdpb::etcdserverpb::auth_client::AuthClient;
use etcdpb::etcdserverpb::cluster_client::ClusterClient;
use etcdpb::etcdserverpb::watch_client::WatchClient;
use tokio::time::{sleep, timeout};
use tonic::{Code, Request, Status};

use crate::common::WAIT;
use crate::common::server::{Server, get, joiner, leader, members, one, put};

const MIB: usize = 1024 * 1024;

fn code_and_text<T: std::fmt::Debug>(answer: Result<T, Status>) -> (Code, String) {
    let status = answer.expect_err("it is refused");
    (status.code(), status.message().to_owned())
}

/// The largest value is forwarded by a follower, accepted by a member with a lower limit for its
/// own clients, sent to a watch, and received in a snapshot.
#[tokio::test(flavor = "multi_thread")]
async fn a_value_of_ten_megabytes_works_everywhere() {
    let mut servers = members(&["a", "b", "c"]);
    let large = ["--max-request-bytes=10485760", "--max-txn-ops=1000", "--snapshot-count=1"];
    let last = servers.pop().expect("there are three");
    servers = servers.into_iter().map(|server| server.with(&large)).collect();
    servers.push(last);
    servers.iter_mut().for_each(Server::start);
    for server in &servers {
        server.ready().await;
    }
    let follower = if leader(&servers).await == 0 { 1 } else { 0 };
    let mut kv = servers[follower].kv().max_decoding_message_size(usize::MAX);

    let create = pb::WatchCreateRequest { key: "k".into(), ..<_>::default() };
    let requests = tokio_stream::iter([pb::WatchRequest::Create(create)]);
    let requests = tokio_stream::StreamExt::chain(requests, tokio_stream::pending());
    let mut watch = WatchClient::new(servers[2].channel()).max_decoding_message_size(usize::MAX);
    let mut events = watch.watch(requests).await.expect("it watches").into_inner();
    assert!(events.message().await.expect("answers").expect("a message").created);

    let value = "v".repeat(10 * MIB - 100);
    // It takes a moment until the cluster knows that all members accept such requests.
    let since = Instant::now();
    while let Err(status) = kv.put(put("k", &value)).await {
        assert_eq!(status.message(), "etcdserver: not capable");
        assert!(since.elapsed() < WAIT, "it never gets capable");
        sleep(Duration::from_millis(50)).await;
    }
    let received = timeout(WAIT, events.message()).await.expect("in time").expect("answers");
    assert_eq!(received.expect("a message").events[0].kv.value.len(), value.len());

    let too_large = (Code::InvalidArgument, "etcdserver: request is too large".to_owned());
    assert_eq!(code_and_text(kv.put(put("k", &"v".repeat(10 * MIB))).await), too_large);
    assert_eq!(
        code_and_text(servers[2].kv().put(put("k", &value[..1536 * 1024])).await),
        too_large
    );
    let refused = code_and_text(servers[2].kv().put(put("k", &value)).await);
    assert_eq!(refused.0, Code::ResourceExhausted, "{}", refused.1);
    assert!(refused.1.ends_with("vs. 2097152)"), "{}", refused.1);

    // A member that misses many writes catches up by a snapshot.
    let away = 2;
    servers[away].kill();
    for n in 0..10 {
        kv.put(put(&format!("k{n}"), &value)).await.expect("two are a majority");
    }
    servers[away].start();
    servers[away].ready().await;
    let mut reader = servers[away].kv().max_decoding_message_size(usize::MAX);
    let read = reader.range(get("k9")).await.expect("it reads").into_inner();
    assert_eq!(read.kvs[0].value.len(), value.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_has_as_many_operations_as_the_flag_allows() {
    let mut server = members(&["a"]).remove(0).with(&["--max-txn-ops=500"]);
    server.start();
    server.ready().await;
    let txn = |count: usize| {
        let puts = (0..count).map(|n| pb::RequestOp::Put(put(&n.to_string(), "x")));
        pb::TxnRequest { success: puts.collect(), ..<_>::default() }
    };
    let since = Instant::now();
    while let Err(status) = server.kv().txn(txn(500)).await {
        assert_eq!(status.message(), "etcdserver: not capable");
        assert!(since.elapsed() < WAIT, "it never gets capable");
        sleep(Duration::from_millis(50)).await;
    }
    let message = "etcdserver: too many operations in txn request".to_owned();
    assert_eq!(code_and_text(server.kv().txn(txn(501)).await), (Code::InvalidArgument, message));
}

/// As in etcd, a learner only answers requests for its status and serializable reads.
#[tokio::test(flavor = "multi_thread")]
async fn a_learner_serves_the_same_requests_as_in_etcd() {
    let first = one().await;
    first.kv().put(put("a", "1")).await.expect("puts");
    let mut learner = joiner("b", &[&first]);
    let add = pb::MemberAddRequest {
        peer_urls: vec![learner.peer_url()],
        is_learner: true,
        ..<_>::default()
    };
    ClusterClient::new(first.channel()).member_add(add).await.expect("it is added");
    learner.start();
    learner.ready().await;

    let serializable = pb::RangeRequest { serializable: true, ..get("a") };
    let since = Instant::now();
    while learner.kv().range(serializable.clone()).await.expect("reads").into_inner().count == 0 {
        assert!(since.elapsed() < WAIT, "it never gets the log");
        sleep(Duration::from_millis(10)).await;
    }
    let message = "etcdserver: rpc not supported for learner".to_owned();
    let refused = (Code::FailedPrecondition, message);
    assert_eq!(code_and_text(learner.kv().range(get("a")).await), refused);
    assert_eq!(code_and_text(learner.kv().put(put("a", "2")).await), refused);
    let watch = WatchClient::new(learner.channel()).watch(tokio_stream::pending()).await;
    assert_eq!(code_and_text(watch), refused);
    let health = learner.get("/health").await;
    assert!(health.contains(r#""health":"true""#), "{health}");
}

/// With simple tokens, as in etcd, users have to log in again after a restart.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_ends_with_its_servers_run() {
    let mut server = one().await;
    let mut auth = AuthClient::new(server.channel());
    let (name, password) = ("root".to_owned(), "pw".to_owned());
    let add =
        pb::AuthUserAddRequest { name: name.clone(), password: password.clone(), ..<_>::default() };
    auth.user_add(add).await.expect("adds");
    auth.role_add(pb::AuthRoleAddRequest { name: name.clone() }).await.expect("adds");
    let grant = pb::AuthUserGrantRoleRequest { user: name.clone(), role: name.clone() };
    auth.user_grant_role(grant).await.expect("grants");
    auth.auth_enable(pb::AuthEnableRequest {}).await.expect("enables");
    let login = pb::AuthenticateRequest { name, password, ..<_>::default() };
    let token = auth.authenticate(login).await.expect("logs in").into_inner().token;
    let read = || {
        let mut request = Request::new(get("a"));
        request.metadata_mut().insert("token", token.parse().expect("letters"));
        request
    };
    server.kv().range(read()).await.expect("it is good");
    server.terminate();
    server.start();
    // The status also needs a login.
    let since = Instant::now();
    let refused = loop {
        match server.kv().range(read()).await {
            Err(status) if status.code() == Code::Unavailable => {
                assert!(since.elapsed() < WAIT, "it never starts: {status}");
                sleep(Duration::from_millis(20)).await;
            }
            answer => break code_and_text(answer),
        }
    };
    assert_eq!(refused, (Code::Unauthenticated, "etcdserver: invalid auth token".into()));
}

/// Clients of a stopping member get an answer or a closed connection.
#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_server_finishes_its_puts() {
    let mut servers = members(&["a", "b", "c"]);
    servers.iter_mut().for_each(Server::start);
    for server in &servers {
        server.ready().await;
    }
    for ends in ["a follower", "the leader"] {
        let leader = leader(&servers).await;
        let at = if ends == "the leader" { leader } else { (leader + 1) % 3 };
        let address = servers[at].address();
        let callers: Vec<_> = (0..8).map(|_| tokio::spawn(puts(address.clone()))).collect();
        sleep(Duration::from_millis(300)).await;
        let mut server = servers.remove(at);
        let server = tokio::task::spawn_blocking(move || {
            server.terminate();
            server
        });
        servers.insert(at, server.await.expect("it ends"));
        for caller in callers {
            let (fine, failed) = caller.await.expect("no panic");
            assert!(fine > 0 && failed.is_none(), "{ends}: {fine} puts, then {failed:?}");
        }
        servers[at].start();
        servers[at].ready().await;
    }
}

/// Puts keys on one connection until it closes. Returns the number of successful puts, and the
/// first other answer.
async fn puts(address: String) -> (usize, Option<String>) {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let body = r#"{"key":"YQ==","value":"YQ=="}"#;
    let length = body.len();
    let request = format!(
        "POST /v3/kv/put HTTP/1.1\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    let mut stream = tokio::net::TcpStream::connect(&address).await.expect("it listens");
    let mut fine = 0;
    loop {
        if stream.write_all(request.as_bytes()).await.is_err() {
            return (fine, None);
        }
        let mut answer = String::new();
        while !is_whole(&answer) {
            let mut part = [0; 4096];
            match stream.read(&mut part).await {
                Ok(0) | Err(_) if answer.is_empty() => return (fine, None),
                Ok(0) | Err(_) => return (fine, Some(format!("a part of an answer: {answer}"))),
                Ok(read) => answer += &String::from_utf8_lossy(&part[..read]),
            }
        }
        if !answer.starts_with("HTTP/1.1 200") {
            return (fine, Some(answer));
        }
        fine += 1;
    }
}

/// Whether an answer in JSON is complete.
fn is_whole(answer: &str) -> bool {
    let is_chunked = answer.contains("transfer-encoding: chunked");
    answer.ends_with(if is_chunked { "\r\n0\r\n\r\n" } else { "}" })
}
