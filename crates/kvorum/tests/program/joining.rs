//! Names and addresses of new members that are spelled differently, corrected, or used again.

use crate::common::ctl::{ctl, try_ctl};
use crate::common::server::{Server, joiner, members, start_all, start_one};
use crate::common::wait::eventually;

async fn wait_until_listed(at: &Server, names: &[&str]) {
    let has_all = |list: String| names.iter().all(|name| list.contains(&format!(" {name}, ")));
    eventually("the members", async || has_all(try_ctl(at, "member list").out)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_joins_by_the_address_of_the_host_name_that_was_added() {
    let first = start_one().await;
    let mut second = joiner("b", &[&first]);
    let by_name = second.peer_url().replace("127.0.0.1", "localhost");
    ctl(&first, &["member", "add", "b", "--peer-urls", &by_name]);
    // The list that `member add` prints has the host name, too.
    let cluster = second.cluster().replace(&second.peer_url(), &by_name);
    second = second.with(&["--initial-cluster", &cluster]);
    second.start_and_wait().await;
    let mut third = joiner("c", &[&first]);
    let add =
        format!("member add c --peer-urls {}", third.peer_url().replace("127.0.0.1", "localhost"));
    eventually("the addition", async || try_ctl(&first, &add).code == Some(0)).await;
    third.start_and_wait().await;
    wait_until_listed(&first, &["b", "c"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_former_name_of_a_member_can_be_used_again() {
    let mut old = members(&["a"]).remove(0);
    old.start_and_wait().await;
    ctl(&old, &["put", "k", "v"]);
    old.kill();
    let mut moved = members(&["d"]).remove(0).in_directory(&old);
    moved.start_and_wait().await;
    let mut new = joiner("a", &[&moved]);
    ctl(&moved, &["member", "add", "a", "--peer-urls", &new.peer_url()]);
    for _ in 0..2 {
        new.start_and_wait().await;
        wait_until_listed(&new, &["a", "d"]).await;
        assert_eq!(ctl(&new, &["get", "k"]), "k\nv\n");
        new.kill();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_and_a_token_can_be_corrected_until_the_cluster_has_formed() {
    let mut servers = members(&["a", "b"]);
    let misnamed = members(&["typo", "b"]).remove(0).in_directory(&servers[0]);
    let other_token = servers[1].twin().in_directory(&servers[1]);
    for mut wrong in [misnamed, other_token.with(&["--initial-cluster-token=typo"])] {
        wrong.start();
        wrong.wait_until_refusing("the cluster has not formed").await;
    }
    start_all(&mut servers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_not_added_says_what_it_waits_for() {
    let first = start_one().await;
    let mut second = joiner("b", &[&first]);
    second.start();
    second.wait_until_printed(&format!("with the peer URLs {:?}", second.peer_url())).await;
    ctl(&first, &["member", "add", "b", "--peer-urls", &second.peer_url()]);
    second.ready().await;
}
