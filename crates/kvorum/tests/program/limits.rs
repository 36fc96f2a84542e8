//! Limits that flags can raise, and the requests that learners, restarted servers and stopping
//! servers accept.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::auth_client::AuthClient;
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;
use etcd_grpc::etcdserverpb::watch_client::WatchClient;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tonic::{Code, Request, Status};

use crate::common::WAIT;
use crate::common::server::{get, joiner, leader, members, put, start_all, start_one};
use crate::common::wait::{eventually, in_time, until_ok, within};

const MIB: usize = 1024 * 1024;

fn code_and_text<T: std::fmt::Debug>(answer: Result<T, Status>) -> (Code, String) {
    let status = answer.expect_err("the request is refused");
    (status.code(), status.message().to_owned())
}

/// A value of the maximum size is forwarded by a follower, sent to a watch, and transferred in a
/// snapshot. It also replicates to a member that has a lower `--max-request-bytes`.
#[tokio::test(flavor = "multi_thread")]
async fn a_value_of_ten_megabytes_works_everywhere() {
    let mut servers = members(&["a", "b", "c"]);
    let large = ["--max-request-bytes=10485760", "--max-txn-ops=1000", "--snapshot-count=1"];
    let last = servers.pop().expect("three servers");
    servers = servers.into_iter().map(|server| server.with(&large)).collect();
    servers.push(last);
    start_all(&mut servers).await;
    let follower = if leader(&servers).await == 0 { 1 } else { 0 };
    let mut kv = servers[follower].kv().max_decoding_message_size(usize::MAX);

    let create = pb::WatchCreateRequest { key: "k".into(), ..<_>::default() };
    let requests = tokio_stream::iter([pb::WatchRequest::Create(create)]);
    let requests = tokio_stream::StreamExt::chain(requests, tokio_stream::pending());
    let mut watch = WatchClient::new(servers[2].channel()).max_decoding_message_size(usize::MAX);
    let mut events = watch.watch(requests).await.expect("open the watch").into_inner();
    assert!(events.message().await.expect("receive").expect("a message").created);

    let value = "v".repeat(10 * MIB - 100);
    // Retry, because large requests are rejected until all members have announced their support.
    kv.put(put("k", &value)).await.expect("put");
    let received = in_time("a message of the stream", events.message()).await.expect("receive");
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
    let lagging = 2;
    servers[lagging].kill();
    for n in 0..10 {
        // The killed member may have led, and on a busy machine such a put may cause an election.
        until_ok(async || kv.put(put(&format!("k{n}"), &value)).await).await;
    }
    servers[lagging].start_and_wait().await;
    let mut reader = servers[lagging].kv().max_decoding_message_size(usize::MAX);
    // The transfer of 100 MB may take longer than a request waits.
    let caught_up = async {
        while reader.range(get("none")).await.is_err() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    within(3 * WAIT, "the member to catch up", caught_up).await;
    let read = until_ok(async || reader.range(get("k9")).await).await.into_inner();
    assert_eq!(read.kvs[0].value.len(), value.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_has_as_many_operations_as_the_flag_allows() {
    let mut server = members(&["a"]).remove(0).with(&["--max-txn-ops=500"]);
    server.start_and_wait().await;
    let txn = |count: usize| {
        let puts = (0..count).map(|n| pb::RequestOp::Put(put(&n.to_string(), "x")));
        pb::TxnRequest { success: puts.collect(), ..<_>::default() }
    };
    server.kv().txn(txn(500)).await.expect("txn");
    let message = "etcdserver: too many operations in txn request".to_owned();
    assert_eq!(code_and_text(server.kv().txn(txn(501)).await), (Code::InvalidArgument, message));
}

/// As in etcd, a learner only answers requests for its status and serializable reads.
#[tokio::test(flavor = "multi_thread")]
async fn a_learner_serves_the_same_requests_as_in_etcd() {
    let first = start_one().await;
    first.kv().put(put("a", "1")).await.expect("put");
    let mut learner = joiner("b", &[&first]);
    let add = pb::MemberAddRequest {
        peer_urls: vec![learner.peer_url()],
        is_learner: true,
        ..<_>::default()
    };
    ClusterClient::new(first.channel()).member_add(add).await.expect("add the member");
    learner.start_and_wait().await;

    let serializable = pb::RangeRequest { serializable: true, ..get("a") };
    eventually("the learner to catch up", async || {
        learner.kv().range(serializable.clone()).await.expect("range").into_inner().count != 0
    })
    .await;
    let message = "etcdserver: rpc not supported for learner".to_owned();
    let refused = (Code::FailedPrecondition, message);
    assert_eq!(code_and_text(learner.kv().range(get("a")).await), refused);
    assert_eq!(code_and_text(learner.kv().put(put("a", "2")).await), refused);
    let watch = WatchClient::new(learner.channel()).watch(tokio_stream::pending()).await;
    assert_eq!(code_and_text(watch), refused);
    let health = learner.get("/health").await;
    assert!(health.contains(r#""health":"true""#), "{health}");
}

/// As in etcd, tokens of the default type `simple` do not survive a restart.
#[tokio::test(flavor = "multi_thread")]
async fn a_token_is_invalid_after_a_restart() {
    let mut server = start_one().await;
    let mut auth = AuthClient::new(server.channel());
    let (name, password) = ("root".to_owned(), "pw".to_owned());
    let add =
        pb::AuthUserAddRequest { name: name.clone(), password: password.clone(), ..<_>::default() };
    auth.user_add(add).await.expect("add the user");
    auth.role_add(pb::AuthRoleAddRequest { name: name.clone() }).await.expect("add the role");
    let grant = pb::AuthUserGrantRoleRequest { user: name.clone(), role: name.clone() };
    auth.user_grant_role(grant).await.expect("grant the role");
    auth.auth_enable(pb::AuthEnableRequest {}).await.expect("enable auth");
    let login = pb::AuthenticateRequest { name, password, ..<_>::default() };
    let token = auth.authenticate(login).await.expect("log in").into_inner().token;
    let read = || {
        let mut request = Request::new(get("a"));
        request.metadata_mut().insert("token", token.parse().expect("an ASCII token"));
        request
    };
    server.kv().range(read()).await.expect("the token is valid");
    server.terminate();
    server.start();
    // `ready` cannot be used here, because its status request would need a login.
    let refused = until_ok(async || match server.kv().range(read()).await {
        Err(status) if status.code() == Code::Unavailable => {
            Err(format!("the server does not start: {status}"))
        }
        answer => Ok(code_and_text(answer)),
    })
    .await;
    assert_eq!(refused, (Code::Unauthenticated, "etcdserver: invalid auth token".into()));
}

/// Clients of a stopping member get an answer or a closed connection.
#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_server_finishes_its_puts() {
    let mut servers = members(&["a", "b", "c"]);
    start_all(&mut servers).await;
    for role in ["a follower", "the leader"] {
        let leader = leader(&servers).await;
        let index = if role == "the leader" { leader } else { (leader + 1) % 3 };
        let address = servers[index].address();
        let served = Arc::<AtomicUsize>::default();
        let callers: Vec<_> =
            (0..8).map(|_| tokio::spawn(puts(address.clone(), served.clone()))).collect();
        let are_busy = async || {
            served.load(Ordering::Relaxed) == callers.len()
                || callers.iter().any(JoinHandle::is_finished)
        };
        eventually("a put of each client", are_busy).await;
        let mut server = servers.remove(index);
        let server = tokio::task::spawn_blocking(move || {
            server.terminate();
            server
        });
        servers.insert(index, server.await.expect("join the task"));
        for caller in callers {
            let (succeeded, failed) = caller.await.expect("no panic");
            assert!(succeeded > 0 && failed.is_none(), "{role}: {succeeded} puts, then {failed:?}");
        }
        servers[index].start_and_wait().await;
    }
}

/// Puts keys on one connection until it closes. Returns the number of successful puts, and the
/// first failed or truncated response. `served` counts the callers that have had a success.
async fn puts(address: String, served: Arc<AtomicUsize>) -> (usize, Option<String>) {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let body = r#"{"key":"YQ==","value":"YQ=="}"#;
    let length = body.len();
    let request = format!(
        "POST /v3/kv/put HTTP/1.1\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    let mut stream = tokio::net::TcpStream::connect(&address).await.expect("connect");
    let mut succeeded = 0;
    loop {
        if stream.write_all(request.as_bytes()).await.is_err() {
            return (succeeded, None);
        }
        let mut answer = String::new();
        while !is_complete(&answer) {
            let mut part = [0; 4096];
            match stream.read(&mut part).await {
                Ok(0) | Err(_) if answer.is_empty() => return (succeeded, None),
                Ok(0) | Err(_) => {
                    return (succeeded, Some(format!("a part of an answer: {answer}")));
                }
                Ok(read) => answer += &String::from_utf8_lossy(&part[..read]),
            }
        }
        if !answer.starts_with("HTTP/1.1 200") {
            return (succeeded, Some(answer));
        }
        succeeded += 1;
        if succeeded == 1 {
            served.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Whether an HTTP response with a JSON body has been received completely.
fn is_complete(answer: &str) -> bool {
    let is_chunked = answer.contains("transfer-encoding: chunked");
    answer.ends_with(if is_chunked { "\r\n0\r\n\r\n" } else { "}" })
}
