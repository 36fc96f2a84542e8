//! A replica and the etcd that it follows are killed under load.

use std::path::Path;

use crate::common::etcd::{find_binary, run};
use crate::common::server::{Load, Server, assert_has_keys, get, put};
use crate::common::wait::wait_until;
use crate::follow::{etcd, replica, value, wait_until_equal, wait_until_loaded};
use crate::from_etcd::run_line;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_replica_copies_the_history_of_etcd_and_takes_over() {
    let etcdctl = find_binary("ETCDCTL", "etcdctl");
    let mut etcd = etcd().await;
    let at_etcd = |line: &str| run_line(&etcdctl, &etcd.address(), line);
    for line in ["put a 1", "put b 1", "put a 2", "del b", "put c 1", "compact 4", "put b 2"] {
        at_etcd(line);
    }
    let lease = at_etcd("lease grant 9000");
    let lease = lease.split(' ').nth(1).expect("the lease id").to_owned();
    at_etcd(&format!("put leased x --lease={lease}"));

    let mut ours = replica(&etcd, &[]);
    ours.start_and_wait().await;
    wait_until_loaded(&ours).await;
    wait_until_equal(&etcdctl, &etcd, &ours).await;

    // A read on either side sees an earlier write on the other. The replica forwards its writes.
    for n in 0..20 {
        let (writer, reader) = if n % 2 == 0 { (&ours, &etcd) } else { (&etcd, &ours) };
        writer.kv().put(put("turn", &n.to_string())).await.expect("put");
        assert_eq!(value(reader, "turn").await, n.to_string());
    }
    // Poll until the reported lag is zero, because it is updated only once a second.
    let status = || run_line(&etcdctl, &ours.address(), "endpoint status");
    wait_until(async || status().contains(" 0 revisions behind"), || ours.printed()).await;

    // The replica catches up although etcd has compacted while the replica was down.
    ours.kill();
    for line in ["del a", "put c 2", "put c 3", "del turn", "put d 1", "put d 2"] {
        at_etcd(line);
    }
    let last_revision =
        etcd.kv().put(put("e", "1")).await.expect("put").into_inner().header.revision;
    at_etcd(&format!("compact {}", last_revision - 1));
    ours.start_and_wait().await;
    wait_until_loaded(&ours).await;
    wait_until_equal(&etcdctl, &etcd, &ours).await;
    assert_eq!((value(&ours, "a").await, value(&ours, "d").await), (String::new(), "2".into()));

    // Nothing is lost while etcd is killed under load.
    let load = Load::start(std::slice::from_ref(&ours), 6);
    for _ in 0..3 {
        load.wait_for_puts(200).await;
        etcd.kill();
        etcd.start();
    }
    load.wait_for_puts(200).await;
    let (keys, revision) = (load.stop().await, current_revision(&ours).await);
    assert_has_keys(&ours, &keys).await;
    wait_until_equal(&etcdctl, &etcd, &ours).await;

    // The replica takes over from etcd without its clients noticing.
    let mut watch = std::process::Command::new(&etcdctl);
    watch.args(["--endpoints", &ours.address(), "watch", "moved", "--rev", &revision.to_string()]);
    let watch = watch.stdout(std::process::Stdio::piped()).spawn().expect("etcdctl starts");
    let load = Load::start(std::slice::from_ref(&ours), 3);
    load.wait_for_puts(50).await;
    let printed =
        run(Path::new(env!("CARGO_BIN_EXE_kvorum")), &ours.address(), &["follow", "finish"], b"");
    assert!(
        printed.code == Some(0) && printed.out.contains("accepts writes from now on"),
        "{printed:?}"
    );
    let refused = etcd.kv().put(put("late", "x")).await.expect_err("etcd rejects writes");
    assert_eq!(refused.message(), "etcdserver: corrupt cluster");
    load.wait_for_puts(50).await;
    // Restart with the same flags while the old cluster is still running.
    ours.kill();
    ours.start();
    load.wait_for_puts(50).await;
    etcd.kill();
    assert_has_keys(&ours, &load.stop().await).await;
    ours.kv().put(put("moved", "yes")).await.expect("put");
    assert_eq!(crate::common::etcd::lines_of(watch, 3), ["PUT", "moved", "yes"]);
    assert!(run_line(&etcdctl, &ours.address(), "lease list").contains(&lease));

    // A leftover `--follow` does no harm once etcd is gone.
    ours.kill();
    ours.start_and_wait().await;
    assert_eq!(value(&ours, "moved").await, "yes");
    ours.kv().put(put("moved", "again")).await.expect("put");
}

async fn current_revision(server: &Server) -> i64 {
    server.kv().range(get("a")).await.expect("range").into_inner().header.revision
}
