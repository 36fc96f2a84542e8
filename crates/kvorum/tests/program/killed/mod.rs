//! Kills members under load. A lost write is never chance, so the runner does not repeat a test of
//! this module.

mod follow;
mod from_etcd;
mod membership;
mod moves;

use crate::archive::{archive, text, wait_until_archived};
use crate::bucket::Bucket;
use crate::common::server::{
    Load, Server, assert_has_keys, free_port, leader, members, start_all,
    start_three_with_short_timeouts,
};
use crate::common::wait::until_ok;

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_killed_under_load_is_replaced_and_catches_up() {
    let mut servers = start_three_with_short_timeouts().await;
    let load = Load::start(&servers, 8);
    load.wait_for_puts(200).await;
    let lost = leader(&servers).await;
    servers[lost].kill();
    // The old leader may have acknowledged a few more puts, but so many need a new one.
    load.wait_for_puts(200).await;
    servers[lost].start();
    load.wait_for_puts(200).await;
    servers[lost].ready().await;
    let keys = load.stop().await;
    for server in &servers {
        assert_has_keys(server, &keys).await;
    }
    wait_until_caught_up(&servers).await;
}

/// Waits until all members have applied the same entries.
async fn wait_until_caught_up(servers: &[Server]) {
    until_ok(async || {
        let mut applied = Vec::new();
        for server in servers {
            applied.push(server.status().await.expect("a status").raft_applied_index);
        }
        match applied.iter().all(|index| *index == applied[0]) {
            true => Ok(()),
            false => Err(format!("{applied:?}")),
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_are_restored_after_all_disks_are_lost() {
    let mut bucket = Bucket::start(free_port());
    let url = "s3://bucket";
    let new = members(&["a", "b", "c"]).into_iter().map(Server::with_short_timeouts);
    let mut servers: Vec<Server> = new.map(|server| bucket.archive(server, url)).collect();
    start_all(&mut servers).await;
    let load = Load::start(&servers, 8);
    load.wait_for_puts(200).await;
    wait_until_archived(&servers.iter().collect::<Vec<_>>()).await;
    bucket.stop().await;
    load.wait_for_puts(200).await;
    let leader = leader(&servers).await;
    servers[leader].kill();
    load.wait_for_puts(200).await;
    bucket.listen();
    let keys = load.stop().await;

    // Keep writing, to check that the archive catches up even under load.
    let more_load = Load::start(&servers, 8);
    let alive: Vec<&Server> = servers.iter().filter(|server| server.is_running()).collect();
    wait_until_archived(&alive).await;
    for server in servers.iter_mut().filter(|server| server.is_running()) {
        server.kill();
    }
    more_load.stop().await;
    drop(servers);

    let mut servers = members(&["a", "b", "c"]);
    let mut at = String::from("0s");
    for server in &mut servers {
        let data = server.data().display().to_string();
        let printed =
            text(&archive(&bucket.env(), &["restore", url, "--at", &at, "--data-dir", &data]));
        // Restore the other members at the same revision as the first.
        let revision =
            printed.strip_prefix("restored revision ").and_then(|rest| rest.split_once(','));
        at = revision.expect(&printed).0.to_owned();
        server.start();
    }
    for server in &servers {
        server.ready().await;
        assert_has_keys(server, &keys).await;
    }
}
