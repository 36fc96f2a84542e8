//! Tests leases, locks and elections through etcd's gRPC services.

use std::time::{Duration, Instant};

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::lease_client::LeaseClient;
use etcd_grpc::v3electionpb as election;
use etcd_grpc::v3electionpb::election_client::ElectionClient;
use etcd_grpc::v3lockpb::lock_client::LockClient;
use etcd_grpc::v3lockpb::{LockRequest, UnlockRequest};
use futures_util::SinkExt as _;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tonic::transport::Channel;

use crate::common::cluster::{self, Clients as _};
use crate::common::server;
use crate::common::wait::{eventually, in_time, until_ok};
use crate::from_etcd::run_line;
use crate::routes::transport::http;

/// A call that has not returned after this time counts as blocked.
const BLOCKED_FOR: Duration = Duration::from_millis(500);

async fn grant(channel: Channel, ttl: i64) -> i64 {
    let request = pb::LeaseGrantRequest::new(0, ttl);
    let granted = LeaseClient::new(channel).lease_grant(request).await;
    granted.expect("a lease").into_inner().id
}

fn locks(channel: Channel) -> LockClient<Channel> {
    LockClient::new(channel)
}

fn elections(channel: Channel) -> ElectionClient<Channel> {
    ElectionClient::new(channel)
}

#[tokio::test(flavor = "multi_thread")]
async fn any_member_keeps_a_lease_alive() {
    const TTL: i64 = 600;
    let cluster = cluster::start().await;
    let leader = cluster.leader().await.expect("a leader");
    let follower = cluster.follower().await.expect("a follower");
    let id = grant(cluster.channel(&leader), TTL).await;
    let remaining = async || {
        let mut client = LeaseClient::new(cluster.channel(&leader));
        let answer =
            client.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: false }).await;
        answer.expect("the time to live").into_inner().ttl
    };
    eventually("the lease to age", async || remaining().await <= TTL - 4).await;

    let sent_at = Instant::now();
    let renewal = tokio_stream::iter([pb::LeaseKeepAliveRequest { id }]);
    let answers = LeaseClient::new(cluster.channel(&follower)).lease_keep_alive(renewal).await;
    let mut answers = answers.expect("a stream").into_inner();
    let answer =
        in_time("the renewal", answers.message()).await.expect("receive").expect("an answer");
    assert_eq!((answer.id, answer.ttl), (id, TTL));
    // The lease's age counts from the renewal now. Rounding takes up to two seconds.
    let age = TTL - remaining().await;
    assert!(age <= sent_at.elapsed().as_secs() as i64 + 2, "{age} s");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_without_renewals_expires_with_its_keys() {
    let cluster = cluster::start_with_short_timeouts().await;
    // On a busy machine the lease may expire before the put.
    until_ok(async || {
        let grant = pb::LeaseGrantRequest::new(0, 2);
        let lease =
            LeaseClient::new(cluster.channel("m1")).lease_grant(grant).await?.into_inner().id;
        cluster.kv("m1").put(pb::PutRequest { lease, ..server::put("k", "v") }).await
    })
    .await;
    eventually("the key to expire", async || {
        cluster.kv("m2").range(server::get("k")).await.is_ok_and(|read| read.get_ref().count == 0)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_outlives_the_member_that_served_it() {
    let cluster = cluster::start().await;
    let [first, second] =
        [grant(cluster.channel("m1"), 60).await, grant(cluster.channel("m1"), 60).await];
    let lock = |lease| LockRequest { name: "l".into(), lease };
    let held = locks(cluster.channel("m1")).lock(lock(first)).await.expect("lock").into_inner();
    assert_eq!(held.key, format!("l/{first:x}"));
    // The owner of a lock can take it again.
    let again = locks(cluster.channel("m2")).lock(lock(first)).await.expect("lock").into_inner();
    assert_eq!(again.key, held.key);

    let mut client = locks(cluster.channel("m3"));
    let mut waiting = tokio::spawn(async move { client.lock(lock(second)).await });
    assert!(timeout(BLOCKED_FOR, &mut waiting).await.is_err(), "must block while the lock is held");
    cluster.crash("m3").await.expect("crash");
    waiting.await.expect("no panic").expect_err("the member was killed");
    let mut client = locks(cluster.channel("m2"));
    let mut waiting = tokio::spawn(async move { client.lock(lock(second)).await });
    assert!(timeout(BLOCKED_FOR, &mut waiting).await.is_err(), "must still block");
    locks(cluster.channel("m1")).unlock(UnlockRequest { key: held.key }).await.expect("unlock");
    let held = in_time("the waiting call", waiting).await.expect("no panic");
    assert_eq!(held.expect("the lock is released").into_inner().key, format!("l/{second:x}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_leader_resigns_the_next_candidate_leads() {
    let server = server::start_one().await;
    let [first, second] = [grant(server.channel(), 60).await, grant(server.channel(), 60).await];
    let campaign = |lease, value: &'static str| election::CampaignRequest {
        name: "e".into(),
        lease,
        value: value.into(),
    };
    let name = || election::LeaderRequest { name: "e".into() };
    let none = elections(server.channel()).leader(name()).await.expect_err("no candidate");
    assert_eq!(none.message(), "election: no leader");
    let mut observed =
        elections(server.channel()).observe(name()).await.expect("a stream").into_inner();
    let mut next = async || {
        let received = in_time("an observed leader", observed.message()).await;
        let kv = received.expect("the stream is open").expect("a response").kv.expect("a leader");
        String::from_utf8_lossy(&kv.value).into_owned()
    };

    let leader =
        elections(server.channel()).campaign(campaign(first, "one")).await.expect("campaign");
    let leader = leader.into_inner().leader;
    assert_eq!(next().await, "one");
    let mut client = elections(server.channel());
    let mut waiting = tokio::spawn(async move { client.campaign(campaign(second, "two")).await });
    assert!(timeout(BLOCKED_FOR, &mut waiting).await.is_err(), "must block while another leads");
    let proclaim = election::ProclaimRequest { leader: leader.clone(), value: "uno".into() };
    elections(server.channel()).proclaim(proclaim.clone()).await.expect("proclaim");
    assert_eq!(next().await, "uno");
    elections(server.channel()).resign(election::ResignRequest { leader }).await.expect("resign");
    in_time("the waiting call", waiting).await.expect("no panic").expect("campaign");
    assert_eq!(next().await, "two");
    let error = elections(server.channel()).proclaim(proclaim).await.expect_err("not the leader");
    assert_eq!(error.message(), "election: not leader");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_observer_gets_each_of_many_proclamations_with_its_own_revision() {
    const VALUES: usize = 50;
    let server = server::start_one().await;
    let (client, lease) = (elections(server.channel()), grant(server.channel(), 600).await);
    let campaign = election::CampaignRequest { name: "e".into(), lease, value: "first".into() };
    let leader = client.clone().campaign(campaign).await.expect("campaign").into_inner().leader;
    let name = election::LeaderRequest { name: "e".into() };
    let mut observed = client.clone().observe(name).await.expect("a stream").into_inner();
    in_time("an observed leader", observed.message()).await.expect("the first value");
    for value in 0..VALUES {
        let (mut client, leader) = (client.clone(), leader.clone());
        let proclaim = election::ProclaimRequest { leader, value: value.to_string().into() };
        tokio::spawn(async move { client.proclaim(proclaim).await });
    }
    for _ in 0..VALUES {
        let received = in_time("an observed leader", observed.message()).await;
        let response = received.expect("the stream is open").expect("a response");
        assert_eq!(response.header.revision, response.kv.expect("a leader").mod_revision);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_waiters_of_a_lock_share_one_watch_and_take_turns() {
    const WAITERS: usize = 50;
    let server = server::start_one().await;
    let lock = async || LockRequest { name: "l".into(), lease: grant(server.channel(), 600).await };
    let mut key = locks(server.channel()).lock(lock().await).await.expect("lock").into_inner().key;
    let (mut waiters, puts) = (Vec::new(), async || server.metric("etcd_mvcc_put_total").await);
    for queued in 2..WAITERS as u64 + 2 {
        let (mut client, request) = (locks(server.channel()), lock().await);
        waiters.push(tokio::spawn(async move { client.lock(request).await }));
        eventually("the waiter's key is put", async || puts().await == queued).await;
    }
    // The first waiter follows the watch for all, so another has to take over.
    waiters.remove(0).abort();
    for waiter in waiters {
        assert!(!waiter.is_finished(), "two callers have the lock");
        locks(server.channel()).unlock(UnlockRequest { key }).await.expect("unlock");
        let held = in_time("the lock", waiter).await.expect("no panic");
        key = held.expect("lock").into_inner().key;
    }
    let metric = async |name| server.metric(&format!("etcd_debugging_mvcc_{name}_total")).await;
    eventually("the watch has ended", async || metric("watcher").await == 0).await;
    let events = metric("events").await as usize;
    assert!((WAITERS..=3 * WAITERS).contains(&events), "{events} events");
}

/// Renewals that waited for each other would need one message of the follower each.
#[tokio::test(flavor = "multi_thread")]
async fn renewals_are_batched_and_answered_in_order() {
    const RENEWALS: usize = 5000;
    let cluster = cluster::start().await;
    let leader = cluster.leader().await.expect("a leader");
    let follower = cluster.follower().await.expect("a follower");
    let leases =
        [grant(cluster.channel(&leader), 60).await, 77, grant(cluster.channel(&leader), 90).await];
    let requests = (0..RENEWALS).map(move |n| pb::LeaseKeepAliveRequest { id: leases[n % 3] });
    let sent_bytes = async || {
        let (_, page) = http(&cluster.address(&leader), "GET /metrics", "", b"").await;
        let lines = page.lines().filter(|line| line.starts_with("etcd_network_peer_sent_bytes"));
        lines.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum::<usize>()
    };
    for member in [&leader, &follower] {
        let (mut client, before) = (LeaseClient::new(cluster.channel(member)), sent_bytes().await);
        let answers = client.lease_keep_alive(tokio_stream::iter(requests.clone())).await;
        let mut answers = answers.expect("a stream").into_inner();
        for n in 0..RENEWALS {
            let answer = answers.message().await.expect("receive").expect("an answer");
            assert_eq!((answer.id, answer.ttl), (leases[n % 3], [60, 0, 90][n % 3]));
        }
        assert!(answers.message().await.expect("receive").is_none());
        // A round of heartbeats for each renewal would be over 50 bytes each.
        let sent = sent_bytes().await - before;
        assert!(*member != leader || (1..RENEWALS * 20).contains(&sent), "{sent} bytes");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_outlasts_its_token_and_leaves_no_key_if_it_goes_away() {
    let mut server = server::members(&["a"]).remove(0).with(&["--auth-token-ttl=2"]);
    server.start_and_wait().await;
    let [first, second, third] = [
        grant(server.channel(), 600).await,
        grant(server.channel(), 600).await,
        grant(server.channel(), 600).await,
    ];
    let held = locks(server.channel()).lock(LockRequest { name: "l".into(), lease: first }).await;
    let held = String::from_utf8(held.expect("lock").into_inner().key.into()).expect("text");
    let ctl = |line: &str| {
        let line = format!("--user=root:pw {line}");
        run_line(env!("CARGO_BIN_EXE_kvorum").as_ref(), &server.address(), &line)
    };
    for line in ["user add root:pw", "user grant-role root root", "auth enable"] {
        ctl(line);
    }
    let log_in = async || {
        let (name, password) = ("root".into(), "pw".into());
        let login = pb::AuthenticateRequest { name, password, ..<_>::default() };
        let answer = pb::auth_client::AuthClient::new(server.channel()).authenticate(login).await;
        answer.expect("log in").into_inner().token
    };
    let queued = async |count| {
        let keys = || ctl("get --prefix --keys-only l/").split_whitespace().count();
        eventually("the queue", async || keys() == count).await;
    };

    // These wait by WebSocket, with a binary message, and a token in each place that etcd reads.
    let mut sockets = Vec::new();
    for (lease, header, form) in
        [(second, "cookie", "a=b; token="), (third, "sec-websocket-protocol", "Bearer,")]
    {
        let url = format!("ws://{}/v3/lock/lock", server.address());
        let mut request = url.into_client_request().expect("a URL");
        let value = format!("{form}{}", log_in().await);
        request.headers_mut().insert(header, value.parse().expect("a header"));
        let (mut socket, _) = tokio_tungstenite::connect_async(request).await.expect("connect");
        let json = format!(r#"{{"name":"bA==","lease":"{lease}"}}"#);
        socket.send(Message::binary(json)).await.expect("send");
        sockets.push(socket);
        queued(1 + sockets.len()).await;
    }
    tokio::time::sleep(Duration::from_secs(4)).await;
    drop(sockets.remove(0));
    queued(2).await;
    ctl(&format!("del {held}"));
    let answer = crate::gateway::next(&mut sockets[0]).await.expect("an answer");
    assert!(answer["key"].is_string(), "{answer}");
}
