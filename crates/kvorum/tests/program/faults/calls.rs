//! Faults of leases, watches, tokens, connections and answers.

use std::time::Duration;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::auth_client::AuthClient;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::lease_client::LeaseClient;
use kvorum::testing::Cluster;
use tokio::time::timeout;
use tonic::transport::Channel;

use super::{Watch, assert_fails, stored, write};
use crate::common::cluster::{Clients as _, long_timeouts};
use crate::common::server::{get, put};
use crate::from_etcd::run_line;

const TIMED_OUT: &str = "etcdserver: request timed out";
const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";

#[tokio::test]
async fn an_expired_lease_takes_its_keys_from_all_members() -> Result<(), kvorum::Error> {
    let cluster = long_timeouts(Cluster::builder()).start().await?;
    let grant = pb::LeaseGrantRequest::new(0, 600);
    let granted = LeaseClient::new(cluster.channel("m2")).lease_grant(grant).await;
    let lease = granted.expect("a lease").get_ref().id;
    cluster.kv("m2").put(pb::PutRequest { lease, ..put("k", "v") }).await.expect("put");
    cluster.expire_lease(lease).await?;
    for member in ["m1", "m2", "m3"] {
        assert_eq!(stored(&cluster, member, "k").await, "");
    }
    assert_fails(cluster.expire_lease(lease).await, &format!("there is no lease {lease:#x}"));
    Ok(())
}

#[tokio::test]
async fn open_watches_fall_behind_a_compaction() -> Result<(), kvorum::Error> {
    let cluster = long_timeouts(Cluster::builder()).start().await?;
    for member in ["m1", "m2", "m3"] {
        let mut watch = Watch::open(cluster.channel(member), 0).await;
        assert_eq!(write(&cluster, member, "k", member).await, Ok(()));
        let seen = watch.next().await.expect("an event").header.revision;
        cluster.compact().await?;
        let end = watch.next().await.expect("the stream stays open");
        assert!(end.canceled && end.events.is_empty(), "{end:?}");
        assert_eq!(end.compact_revision, seen + 2);

        // The history is really gone, and the member itself says the same.
        let mut resumed = Watch::open(cluster.channel(member), seen + 1).await;
        assert_eq!(resumed.next().await.expect("an answer"), end);
    }
    let next = cluster.kv("m1").range(get("k")).await.expect("range").get_ref().header.revision + 3;
    let mut later = Watch::open(cluster.channel("m1"), next).await;
    cluster.compact().await?;
    assert_eq!(write(&cluster, "m1", "k", "later").await, Ok(()));
    assert_eq!(later.next().await.expect("an event").events[0].kv.mod_revision, next);

    cluster.no_space().await?;
    let mut watch = Watch::open(cluster.channel("m1"), 0).await;
    cluster.compact().await?;
    assert!(watch.next().await.expect("an answer").compact_revision > 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_end_and_faults_need_no_login() -> Result<(), kvorum::Error> {
    let cluster = long_timeouts(Cluster::builder()).flag("bcrypt-cost", "4").start().await?;
    for line in ["user add root:pw", "user grant-role root root", "auth enable"] {
        run_line(env!("CARGO_BIN_EXE_kvorum").as_ref(), cluster.endpoint("m1")?, line);
    }
    let log_in = async || {
        let (name, password) = ("root".into(), "pw".into());
        let login = pb::AuthenticateRequest { name, password, ..<_>::default() };
        let answer = AuthClient::new(cluster.channel("m2")).authenticate(login).await;
        answer.expect("log in").into_inner().token
    };
    let read = async |token: &str| {
        let mut request = tonic::Request::new(get("k"));
        request.metadata_mut().insert("token", token.parse().expect("a token"));
        let answer = cluster.kv("m3").range(request).await;
        answer.map(drop).map_err(|status| status.message().to_owned())
    };
    for _ in 0..2 {
        let token = log_in().await;
        assert_eq!(read(&token).await, Ok(()));
        cluster.end_tokens().await?;
        assert_eq!(read(&token).await, Err("etcdserver: invalid auth token".into()));
    }
    cluster.compact().await?;
    cluster.no_space().await?;
    assert_fails(cluster.expire_lease(7).await, "there is no lease");
    cluster.crash("leader").await?;
    cluster.recover().await?;
    assert_eq!(read(&log_in().await).await, Ok(()));
    Ok(())
}

#[tokio::test]
async fn connections_are_dropped_at_one_member_or_at_all() -> Result<(), kvorum::Error> {
    let cluster = long_timeouts(Cluster::builder()).start().await?;
    let mut first = Watch::open(cluster.channel("m1"), 0).await;
    let mut second = Watch::open(cluster.channel("m2"), 0).await;
    assert_eq!(cluster.drop_connections(Some("m1")).await?.as_deref(), Some("m1"));
    assert_eq!(write(&cluster, "m1", "k", "v").await, Ok(()));
    first.next().await.expect_err("the connection has ended");
    assert_eq!(second.next().await.expect("an event").events.len(), 1);
    cluster.crash("m3").await?;
    assert_eq!(cluster.drop_connections(None).await?, None);
    second.next().await.expect_err("the connection has ended");
    Ok(())
}

#[tokio::test]
async fn only_the_next_write_of_a_key_loses_its_answer() -> Result<(), kvorum::Error> {
    let cluster = long_timeouts(Cluster::builder()).start().await?;
    cluster.lose_answer("k").await?;
    assert_eq!(write(&cluster, "m1", "other", "v").await, Ok(()));
    let refused = cluster.kv("m1").put(pb::PutRequest { lease: 7, ..put("k", "v") }).await;
    assert_eq!(refused.expect_err("no lease").message(), "etcdserver: requested lease not found");
    assert_eq!(write(&cluster, "m3", "k", "applied").await, Err(TIMED_OUT.into()));
    assert_eq!(stored(&cluster, "m3", "k").await, "applied");
    assert_eq!(write(&cluster, "m3", "k", "again").await, Ok(()));

    cluster.no_space().await?;
    for _ in 0..2 {
        assert_eq!(write(&cluster, "m2", "k", "v").await, Err(NO_SPACE.into()));
    }
    let timeline = cluster.timeline();
    let lines: Vec<_> = timeline.lines().map(|line| line[12..].trim()).collect();
    let expected = [
        "lose-answer k",
        "m1: Put: etcdserver: requested lease not found",
        &format!("m3: Put: {TIMED_OUT}, but was applied"),
        "no-space",
        &format!("m2: Put: {NO_SPACE} (2 times)"),
    ];
    assert_eq!(lines, expected);
    Ok(())
}

#[tokio::test]
async fn a_client_is_cut_off_until_it_is_healed() -> Result<(), kvorum::Error> {
    let cluster = long_timeouts(Cluster::builder()).start().await?;
    assert_fails(cluster.cut_client(None).await, "no client is connected");
    assert_fails(cluster.cut_client(Some("ann")).await, "no client has the name");
    let url = cluster.endpoints_for("ann").await?.remove(1);
    cluster.restart("m2").await?;
    let ann = KvClient::new(Channel::from_shared(url).expect("a URL").connect_lazy());
    for (name, mut client) in [(None, cluster.kv("m1")), (Some("ann"), ann)] {
        client.range(get("k")).await.expect("range");
        cluster.cut_client(name).await?;
        let mut read = std::pin::pin!(client.range(get("k")));
        assert!(timeout(Duration::from_millis(300), &mut read).await.is_err());
        assert_eq!(write(&cluster, "m2", "k", "v").await, Ok(()));
        cluster.heal().await?;
        assert_eq!(read.await.expect("range").get_ref().count, 1);
    }
    Ok(())
}

#[tokio::test]
async fn the_cluster_goes_back_to_its_start_or_to_a_saved_state() -> Result<(), kvorum::Error> {
    let cluster = Cluster::start().await?;
    assert_eq!(write(&cluster, "m1", "k", "first").await, Ok(()));
    cluster.rewind().await?;
    assert_eq!(stored(&cluster, "m1", "k").await, "");
    cluster.crash("follower").await?;
    let leader = cluster.leader().await?;
    assert_eq!(write(&cluster, &leader, "k", "saved").await, Ok(()));
    cluster.save().await?;
    for _ in 0..2 {
        assert_eq!(write(&cluster, &leader, "k", "later").await, Ok(()));
        cluster.rewind().await?;
        for member in ["m1", "m2", "m3"] {
            let answer = cluster.kv(member).range(get("k")).await.expect("range").into_inner();
            assert_eq!((answer.header.revision, &*answer.kvs[0].value), (2, &b"saved"[..]));
        }
    }
    Ok(())
}
