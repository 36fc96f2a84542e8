//! Leases, locks and elections at three servers, with etcd's gRPC services.

use std::time::Duration;

use etcdpb::etcdserverpb as pb;
use etcdpb::etcdserverpb::lease_client::LeaseClient;
use etcdpb::v3electionpb as election;
use etcdpb::v3electionpb::election_client::ElectionClient;
use etcdpb::v3lockpb::lock_client::LockClient;
use etcdpb::v3lockpb::{LockRequest, UnlockRequest};
use tokio::time::timeout;
use tonic::transport::Channel;

use crate::common::server::{self, Server};

const WAIT: Duration = Duration::from_secs(20);
/// Long enough to see that a call waits.
const MOMENT: Duration = Duration::from_millis(500);

async fn grant(server: &Server, ttl: i64) -> i64 {
    let request = pb::LeaseGrantRequest { ttl, id: 0 };
    let granted = LeaseClient::new(server.channel()).lease_grant(request).await;
    granted.expect("a lease").into_inner().id
}

fn locks(server: &Server) -> LockClient<Channel> {
    LockClient::new(server.channel())
}

fn elections(server: &Server) -> ElectionClient<Channel> {
    ElectionClient::new(server.channel())
}

#[tokio::test(flavor = "multi_thread")]
async fn any_member_keeps_a_lease_alive() {
    let servers = server::three().await;
    let leader = server::leader(&servers).await;
    let lease = grant(&servers[leader], 2).await;
    let put = pb::PutRequest { key: "k".into(), lease, ..Default::default() };
    servers[leader].kv().put(put).await.expect("it is put");
    // A stream at a follower renews the lease for three times its TTL.
    let (sender, printed) = tokio::sync::mpsc::channel(1);
    let requests = tokio_stream::wrappers::ReceiverStream::new(printed);
    let mut client = LeaseClient::new(servers[(leader + 1) % 3].channel());
    let answers = client.lease_keep_alive(requests);
    let (answers, sent) =
        tokio::join!(answers, sender.send(pb::LeaseKeepAliveRequest { id: lease }));
    sent.expect("it listens");
    let mut answers = answers.expect("a stream").into_inner();
    for _ in 0..6 {
        let answer = answers.message().await.expect("it lives").expect("the stream goes on");
        assert_eq!((answer.id, answer.ttl), (lease, 2));
        tokio::time::sleep(Duration::from_secs(1)).await;
        sender.send(pb::LeaseKeepAliveRequest { id: lease }).await.expect("it listens");
    }
    // Without renewals the lease expires.
    let get = || pb::RangeRequest { key: "k".into(), ..Default::default() };
    let count = async || servers[0].kv().range(get()).await.expect("it reads").into_inner().count;
    assert_eq!(count().await, 1);
    timeout(WAIT, async {
        while count().await > 0 {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    })
    .await
    .expect("the key goes with its lease");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_outlives_the_member_that_served_it() {
    let mut servers = server::three().await;
    let [first, second] = [grant(&servers[0], 60).await, grant(&servers[0], 60).await];
    let lock = |lease| LockRequest { name: "l".into(), lease };
    let held = locks(&servers[0]).lock(lock(first)).await.expect("nobody has it").into_inner();
    assert_eq!(held.key, format!("l/{first:x}"));
    // The owner of a lock can take it again.
    let again = locks(&servers[1]).lock(lock(first)).await.expect("it is ours").into_inner();
    assert_eq!(again.key, held.key);

    let mut client = locks(&servers[2]);
    let mut waiting = tokio::spawn(async move { client.lock(lock(second)).await });
    assert!(timeout(MOMENT, &mut waiting).await.is_err(), "the lock is held");
    servers[2].kill();
    waiting.await.expect("no panic").expect_err("its member is gone");
    let mut client = locks(&servers[1]);
    let mut waiting = tokio::spawn(async move { client.lock(lock(second)).await });
    assert!(timeout(MOMENT, &mut waiting).await.is_err(), "the lock is still held");
    locks(&servers[0]).unlock(UnlockRequest { key: held.key }).await.expect("it is ours");
    let held = timeout(WAIT, waiting).await.expect("it is free").expect("no panic");
    assert_eq!(held.expect("it is free").into_inner().key, format!("l/{second:x}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_leader_resigns_the_next_candidate_leads() {
    let server = server::one().await;
    let [first, second] = [grant(&server, 60).await, grant(&server, 60).await];
    let campaign = |lease, value: &'static str| election::CampaignRequest {
        name: "e".into(),
        lease,
        value: value.into(),
    };
    let name = || election::LeaderRequest { name: "e".into() };
    let none = elections(&server).leader(name()).await.expect_err("nobody stands");
    assert_eq!(none.message(), "election: no leader");
    let mut seen = elections(&server).observe(name()).await.expect("a stream").into_inner();
    let mut next = async || {
        let received = timeout(WAIT, seen.message()).await.expect("it is told in time");
        let kv = received.expect("the stream goes on").expect("likewise").kv.expect("a leader");
        String::from_utf8_lossy(&kv.value).into_owned()
    };

    let leader = elections(&server).campaign(campaign(first, "one")).await.expect("it is elected");
    let leader = leader.into_inner().leader;
    assert_eq!(next().await, "one");
    let mut client = elections(&server);
    let mut waiting = tokio::spawn(async move { client.campaign(campaign(second, "two")).await });
    assert!(timeout(MOMENT, &mut waiting).await.is_err(), "there is a leader");
    let proclaim = election::ProclaimRequest { leader: leader.clone(), value: "uno".into() };
    elections(&server).proclaim(proclaim.clone()).await.expect("it leads");
    assert_eq!(next().await, "uno");
    elections(&server).resign(election::ResignRequest { leader }).await.expect("it leads");
    timeout(WAIT, waiting).await.expect("its turn").expect("no panic").expect("it is elected");
    assert_eq!(next().await, "two");
    let error = elections(&server).proclaim(proclaim).await.expect_err("it does not lead");
    assert_eq!(error.message(), "election: not leader");
}
