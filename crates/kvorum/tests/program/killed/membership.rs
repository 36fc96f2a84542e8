//! A member is killed under load while its cluster grows and shrinks.

use crate::common::server::{Load, assert_has_keys, joiner, leader, put, start_one};
use crate::membership::{add_when_healthy, assert_same_hash, list, remove};

#[tokio::test(flavor = "multi_thread")]
async fn one_server_grows_to_three_and_shrinks_to_one_while_it_serves() {
    let first = start_one().await;
    let load = Load::start(std::slice::from_ref(&first), 4);
    let mut second = joiner("b", &[&first]);
    second.start();
    load.wait_for_puts(100).await;
    let id = add_when_healthy(&first, &second).await;
    second.ready().await;
    assert_same_hash(&[&first, &second]).await;
    load.wait_for_puts(100).await;

    let mut third = joiner("c", &[&first, &second]);
    add_when_healthy(&second, &third).await;
    third.start_and_wait().await;
    assert_same_hash(&[&third, &first, &second]).await;
    let members = list(&third).await;
    assert_eq!(members.len(), 3);
    assert!(members.iter().all(|m| !m.name.is_empty() && !m.is_learner), "{members:?}");

    // All three members vote, so the cluster survives the loss of one.
    load.wait_for_puts(100).await;
    second.kill();
    load.wait_for_puts(100).await;
    second.start_and_wait().await;

    remove(&first, id).await.expect("remove the member");
    let (status, printed) = second.wait_for_exit();
    assert!(status.success(), "a supervisor must not restart a removed member");
    assert!(printed.contains("permanently removed from the cluster"), "{printed}");
    load.wait_for_puts(100).await;
    let keys = load.stop().await;

    // Remove the first member. This must work even if it is the leader.
    let servers = [first, third];
    let [first_id, third_id] = ["default", "c"].map(|name| {
        members.iter().find(|member| member.name == name).expect("the member is listed").id
    });
    leader(&servers).await;
    let [mut first, third] = servers;
    remove(&third, first_id).await.expect("remove the member");
    first.wait_for_exit();
    third.kv().put(put("last", "one")).await.expect("put");
    assert_has_keys(&third, &keys).await;
    let refused = remove(&third, third_id).await.expect_err("the last member cannot be removed");
    let message = "etcdserver: re-configuration failed due to not enough started members";
    assert_eq!(refused.message(), message);
}
