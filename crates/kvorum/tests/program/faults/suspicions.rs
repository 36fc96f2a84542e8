//! The suspicions of a test cluster.

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::lease_client::LeaseClient;
use kvorum::testing::Cluster;

use super::{Watch, write};
use crate::common::cluster::{Clients as _, long_timeouts};
use crate::common::server::{get, put};
use crate::common::wait::eventually;
use crate::routes::transport::http;

/// The lines of the suspicions, without their times.
fn lines(cluster: &Cluster) -> Vec<String> {
    let text = cluster.suspicions();
    let is_time = |sign: char| sign.is_ascii_digit() || " :.".contains(sign);
    text.lines().map(|line| line.trim_start_matches(is_time).into()).collect()
}

#[tokio::test]
async fn a_lost_answer_is_listed_with_the_next_write_of_its_key() -> Result<(), kvorum::Error> {
    let cluster = long_timeouts(Cluster::builder()).start().await?;
    cluster.lose_answer("k").await?;
    write(&cluster, "m1", "k", "1").await.expect_err("the answer is lost");
    let applied = r#"applied, but reported as failed: the write of "k" at revision 2"#;
    assert_eq!(cluster.suspicions(), "");
    for key in ["other", "k", "k"] {
        assert_eq!(write(&cluster, "m2", key, "2").await, Ok(()));
    }
    assert_eq!(lines(&cluster), [applied, r#"the next write: "k" at revision 4"#]);
    Ok(())
}

#[tokio::test]
async fn neither_a_clean_up_nor_the_same_put_again_is_suspected() -> Result<(), kvorum::Error> {
    let cluster = Cluster::builder().members(1).start().await?;
    let (mut kv, mut leases) = (cluster.kv("m1"), LeaseClient::new(cluster.channel("m1")));
    for key in ["repeated", "deleted"] {
        cluster.lose_answer(key).await?;
        kv.put(put(key, "v")).await.expect_err("the answer is lost");
    }
    kv.put(put("repeated", "v")).await.expect("put");
    for lease in [0xa, 0xb] {
        leases.lease_grant(pb::LeaseGrantRequest::new(lease, 600)).await.expect("a lease");
        kv.put(pb::PutRequest { lease, ..put(&format!("lock/{lease:x}"), "") }).await.expect("put");
    }
    let delete = |key: &'static str, end: &'static str| pb::DeleteRangeRequest {
        key: key.into(),
        range_end: end.into(),
        prev_kv: false,
    };
    cluster.expire_lease(0xa).await?;
    kv.delete_range(delete("deleted", "")).await.expect("delete");
    leases.lease_revoke(pb::LeaseRevokeRequest { id: 0xa }).await.expect_err("it has expired");
    cluster.expire_lease(0xb).await?;
    kv.put(put("deleted", "by the next test")).await.expect("put");
    kv.delete_range(delete("\0", "\0")).await.expect("delete");
    assert_eq!(cluster.suspicions(), "");
    Ok(())
}

#[tokio::test]
async fn an_expiry_prefers_a_lock_of_one_key_and_then_any_key() -> Result<(), kvorum::Error> {
    let cluster = Cluster::builder().members(1).start().await?;
    let (mut kv, mut leases) = (cluster.kv("m1"), LeaseClient::new(cluster.channel("m1")));
    for lease in 1..=9 {
        leases.lease_grant(pb::LeaseGrantRequest::new(lease, 600)).await.expect("a lease");
    }
    for (lease, key) in [(1, "a"), (2, "b")] {
        kv.put(pb::PutRequest { lease, ..put(key, "") }).await.expect("put");
    }
    let absent = api::kv::TargetUnion::Lease(0);
    let compare = vec![pb::Compare::new("lock", api::kv::CompareResult::Equal, absent)];
    let success = vec![pb::RequestOp::Put(pb::PutRequest { lease: 7, ..put("lock", "") })];
    kv.txn(pb::TxnRequest { compare, success, failure: vec![] }).await.expect("txn");
    let address = cluster.faults_url().trim_start_matches("http://").trim_end_matches("/faults");
    for (choice, end) in
        [("holder", "with \"lock\""), ("holder", "\""), ("any", "\""), ("any", "without keys")]
    {
        http(address, "POST /faults", "", format!("expire-lease {choice}").as_bytes()).await;
        assert!(cluster.timeline().trim_end().ends_with(end), "{}", cluster.timeline());
    }
    Ok(())
}

#[tokio::test]
async fn unguarded_writes_between_the_loss_of_a_lock_and_its_release_are_listed()
-> Result<(), kvorum::Error> {
    let cluster = Cluster::builder().members(1).start().await?;
    let (mut kv, mut leases) = (cluster.kv("m1"), LeaseClient::new(cluster.channel("m1")));
    for lease in [0xa, 0xb, 0xc] {
        leases.lease_grant(pb::LeaseGrantRequest::new(lease, 600)).await.expect("a lease");
        kv.put(pb::PutRequest { lease, ..put(&format!("lock/{lease:x}"), "") }).await.expect("put");
    }
    kv.put(put("while held", "")).await.expect("put");
    // The second lease only waits for the lock.
    cluster.expire_lease(0xb).await?;
    cluster.expire_lease(0xa).await?;
    let compare =
        pb::Compare::new("lock/c", api::kv::CompareResult::Equal, api::kv::TargetUnion::Lease(0xc));
    let success = vec![pb::RequestOp::Put(put("guarded", ""))];
    kv.txn(pb::TxnRequest { compare: vec![compare], success, failure: vec![] }).await.expect("txn");
    kv.put(put("report", "")).await.expect("put");
    assert_eq!(cluster.suspicions(), "");
    for key in ["lock/a", "lock/b", "lock/c"] {
        kv.delete_range(pb::DeleteRangeRequest { key: key.into(), ..<_>::default() })
            .await
            .expect("delete");
    }
    let expected = [
        r#"unguarded writes after a lost lock: "lock/a" at revision 7"#,
        r#"a write without a condition: "report" at revision 9"#,
        "only now its holder releases the lock",
    ];
    assert_eq!(lines(&cluster), expected);
    assert!(cluster.timeline().contains(r#"expire-lease 000000000000000a, with "lock/a""#));
    Ok(())
}

#[tokio::test]
async fn a_holder_is_found_after_a_lease_has_expired_unobserved() -> Result<(), kvorum::Error> {
    let cluster = Cluster::builder().members(1).start().await?;
    let (mut kv, mut leases) = (cluster.kv("m1"), LeaseClient::new(cluster.channel("m1")));
    for (lease, ttl) in [(0xa, 2), (0xb, 600), (0xc, 600), (0xd, 600)] {
        leases.lease_grant(pb::LeaseGrantRequest::new(lease, ttl)).await.expect("a lease");
        kv.put(pb::PutRequest { lease, ..put(&format!("lock/{lease:x}"), "") }).await.expect("put");
    }
    let is_gone = async || kv.range(get("lock/a")).await.expect("get").into_inner().count == 0;
    eventually("the first lease expires", is_gone).await;
    let address = cluster.faults_url().trim_start_matches("http://").trim_end_matches("/faults");
    for key in ["lock/b", "lock/c"] {
        http(address, "POST /faults", "", b"expire-lease holder").await;
        assert!(cluster.timeline().contains(key), "{}", cluster.timeline());
    }
    Ok(())
}

#[tokio::test]
async fn a_compacted_watch_is_listed_unless_a_read_comes_next() -> Result<(), kvorum::Error> {
    let cluster = Cluster::builder().members(1).start().await?;
    let compact_a_watch = async || {
        let mut watch = Watch::open(cluster.channel("m1"), 0).await;
        cluster.compact().await.expect("compact");
        assert!(watch.next().await.expect("an answer").canceled);
    };
    compact_a_watch().await;
    assert_eq!(lines(&cluster)[1], "its keys were not read");
    cluster.kv("m1").range(get("k")).await.expect("range");
    assert_eq!(cluster.suspicions(), "");
    compact_a_watch().await;
    Watch::open(cluster.channel("m1"), 5).await;
    cluster.kv("m1").range(get("k")).await.expect("range");
    let compacted = r#"no read after a compacted watch: the keys from "\0" at revision 5"#;
    assert_eq!(lines(&cluster), [compacted, "its keys were watched again instead"]);
    Ok(())
}
