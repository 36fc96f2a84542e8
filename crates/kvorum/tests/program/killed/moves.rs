//! Moves from a cluster of the real etcd without a stop: `--follow`, then `follow finish`.

use std::path::Path;

use tonic::Status;

use crate::common::etcd::run;
use crate::common::server::{self, Load, Server, assert_has_keys, put};
use crate::etcd_cluster::{
    contents, retry, start_grown, start_static, wait_for_members, write_history,
};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_static_cluster_is_followed_and_moved() {
    follow_and_move(start_static(&["a", "b", "c"], &[]).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_grown_cluster_is_followed_and_moved() {
    follow_and_move(start_grown(&[]).await).await;
}

async fn follow_and_move(mut etcd: Vec<Server>) {
    write_history(&etcd[0], "loaded").await;
    let endpoints = etcd.iter().map(Server::address).collect::<Vec<_>>().join(",");
    let mut ours = server::members(&["replica"]).remove(0).with(&["--follow", &endpoints]);
    ours.start();
    wait_until_equal(&ours, &etcd[0]).await;
    write_history(&ours, "forwarded").await;
    wait_until_equal(&ours, &etcd[0]).await;

    // The replica misses a compaction, and then writes while its first endpoint is down.
    ours.kill();
    write_history(&etcd[1], "compacted").await;
    ours.start();
    wait_until_equal(&ours, &etcd[1]).await;
    let load = Load::start(&etcd[1..], 3);
    load.wait_for_puts(50).await;
    etcd[0].kill();
    load.wait_for_puts(50).await;
    ours.kill();
    load.wait_for_puts(50).await;
    ours.start();
    etcd[0].start();
    load.wait_for_puts(50).await;
    let mut keys = load.stop().await;
    for member in &etcd {
        wait_until_equal(&ours, member).await;
    }

    let load = Load::start(std::slice::from_ref(&ours), 3);
    load.wait_for_puts(30).await;
    let kvorum = Path::new(env!("CARGO_BIN_EXE_kvorum"));
    let printed = run(kvorum, &ours.address(), &["follow", "finish"], b"");
    assert_eq!(printed.code, Some(0), "{printed:?}\n{}", ours.printed());
    for member in &etcd {
        let refused = member.kv().put(put("late", "x")).await.expect_err("etcd rejects writes");
        assert_eq!(refused.message(), "etcdserver: corrupt cluster");
    }
    etcd.iter_mut().for_each(Server::kill);
    load.wait_for_puts(30).await;
    keys.extend(load.stop().await);
    assert_has_keys(&ours, &keys).await;
    let list = wait_for_members(&ours, |_| true).await;
    assert_eq!(list, [("replica".into(), vec![ours.peer_url()], false)]);
}

/// Waits until both have the same keys, leases and HashKV. A replica learns of leases and
/// compactions some time after the keys.
async fn wait_until_equal(ours: &Server, etcd: &Server) {
    retry(ours, async || match (contents(ours).await, contents(etcd).await) {
        (ours, theirs) if ours == theirs => Ok(()),
        (ours, theirs) => Err(Status::unknown(format!("{ours:?}\ndiffers from\n{theirs:?}"))),
    })
    .await;
}
