//! `--follow`: a Kvorum server as a replica, which continuously copies the data of a real etcd.

use std::path::Path;
use std::time::Duration;

use crate::backup::state;
use crate::common::etcd::{find_binary, run};
use crate::common::server::{self, Server, get, put};
use crate::common::wait::{until_ok, until_ok_every, wait_until};
use crate::from_etcd::{run_by_etcd, run_line};

pub(crate) async fn etcd() -> Server {
    let mut etcd = run_by_etcd(server::members(&["default"]).remove(0));
    etcd.start_and_wait().await;
    etcd
}

/// Configures a replica of `source`, with additional flags.
pub(crate) fn replica(source: &Server, flags: &[&str]) -> Server {
    server::members(&["default"]).remove(0).with(&["--follow", &source.address()]).with(flags)
}

pub(crate) async fn value(server: &Server, key: &str) -> String {
    let answer = server.kv().range(get(key)).await.expect("range").into_inner();
    answer.kvs.first().map_or_else(String::new, |pair| String::from_utf8_lossy(&pair.value).into())
}

/// Waits until both servers have the same history, leases and compact revision.
pub(crate) async fn wait_until_equal(etcdctl: &Path, one: &Server, other: &Server) {
    until_ok_every(Duration::from_millis(100), async || {
        let states = [one, other].map(|server| state(etcdctl, &server.address()));
        match states[0] == states[1] {
            true => Ok(()),
            false => Err(format!("they differ: {states:?}\n{}", other.printed())),
        }
    })
    .await;
}

/// Waits until a read succeeds. A replica rejects reads until it has loaded all data.
pub(crate) async fn wait_until_loaded(server: &Server) {
    until_ok(async || {
        let read = server.kv().range(get("a")).await;
        read.map_err(|error| format!("{error}\n{}", server.printed()))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_replica_lets_etcd_check_logins() {
    let (etcdctl, etcd) = (find_binary("ETCDCTL", "etcdctl"), etcd().await);
    for line in [
        "put a 1",
        "put b 1",
        "role add reader",
        "role grant-permission reader read a",
        "user add root:secret",
        "user add ann:secret",
        "user grant-role ann reader",
        "user grant-role root root",
        "auth enable",
    ] {
        run_line(&etcdctl, &etcd.address(), line);
    }
    let mut ours = replica(&etcd, &["--follow-user", "root:secret"]);
    ours.start();
    let as_ann = |args: &[&str]| {
        run(&etcdctl, &ours.address(), &[&["--user", "ann:secret"], args].concat(), b"")
    };
    until_ok(async || match as_ann(&["get", "a"]) {
        read if read.code == Some(0) => Ok(()),
        read => Err(format!("{read:?}\n{}", ours.printed())),
    })
    .await;
    for consistency in ["--consistency=l", "--consistency=s"] {
        assert_eq!(as_ann(&["get", "a", consistency]).out, "a\n1\n");
        assert!(as_ann(&["get", "b", consistency]).err.contains("permission denied"));
        let anonymous = run(&etcdctl, &ours.address(), &["get", "a", consistency], b"");
        assert!(anonymous.err.contains("user name is empty"), "{anonymous:?}");
    }
    assert!(as_ann(&["put", "a", "2"]).err.contains("permission denied"));
    let dir = tempfile::tempdir().expect("create a temp dir");
    let backup = dir.path().join("backup.db").display().to_string();
    let refused = as_ann(&["snapshot", "save", &backup]);
    assert!(refused.err.contains("permission denied"), "{refused:?}");

    let root = ["--user", "root:secret"];
    let revoke = [&root[..], &["user", "revoke-role", "ann", "reader"]].concat();
    assert_eq!(run(&etcdctl, &etcd.address(), &revoke, b"").code, Some(0));
    assert!(as_ann(&["get", "a"]).err.contains("permission denied"));
    let finish = [&root[..], &["follow", "finish"]].concat();
    let printed = run(Path::new(env!("CARGO_BIN_EXE_kvorum")), &ours.address(), &finish, b"");
    assert_eq!(printed.code, Some(0), "{printed:?}");
    assert!(
        as_ann(&["get", "a"]).err.contains("permission denied"),
        "the replica must deny it too"
    );
    let read = [&root[..], &["get", "a"]].concat();
    assert_eq!(run(&etcdctl, &ours.address(), &read, b"").out, "a\n1\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_replica_may_follow_only_some_keys() {
    let (etcdctl, mut etcd) = (find_binary("ETCDCTL", "etcdctl"), etcd().await);
    for line in ["put a/1 x", "put b/1 x", "put a/2 x", "put b/2 x"] {
        run_line(&etcdctl, &etcd.address(), line);
    }
    let mut ours = replica(&etcd, &["--follow-prefix", "a/"]);
    ours.start_and_wait().await;
    wait_until_loaded(&ours).await;
    let at_replica = |line: &str| run_line(&etcdctl, &ours.address(), line);
    let at_etcd = |line: &str| run_line(&etcdctl, &etcd.address(), line);
    for line in ["get a/ --prefix -w json", "get b/ --prefix", "get a --from-key"] {
        let (ours, theirs) = (at_replica(line), at_etcd(line));
        // Compare only what follows the header, which has a different member id and term.
        let without_ids =
            |text: &str| text.split_once("\"kvs\"").map_or(text.into(), |parts| parts.1.to_owned());
        assert_eq!(without_ids(&ours), without_ids(&theirs), "{line}");
    }
    // Changes outside the prefix advance the replica's revision, too.
    at_etcd("put b/3 x");
    at_replica("put b/4 x");
    assert_eq!(value(&ours, "b/3").await, "x");
    at_etcd("put a/3 x");
    assert!(at_replica("get a/3 -w fields").contains("\"ModRevision\" : 8"));
    assert!(at_replica("get a/ --prefix --consistency=s").ends_with("a/3\nx\n"));
    let refused = run(&etcdctl, &ours.address(), &["watch", "b/"], b"");
    assert!(refused.err.contains("follows only the keys") || refused.out.contains("follows only"));

    // While etcd is down, the replica starts and serves serializable reads.
    etcd.kill();
    ours.kill();
    ours.start();
    let read = ["get", "a/3", "--consistency=s", "--print-value-only"];
    let is_loaded = async || run(&etcdctl, &ours.address(), &read, b"").out == "x\n";
    wait_until(is_loaded, || ours.printed()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_replica_that_cannot_load_its_data_still_forwards_writes_and_shows_its_alarm() {
    let (etcdctl, etcd) = (find_binary("ETCDCTL", "etcdctl"), etcd().await);
    for n in 0..8 {
        etcd.kv().put(put(&format!("k{n}"), &"x".repeat(1 << 20))).await.expect("put");
    }
    let mut ours = replica(&etcd, &["--quota-backend-bytes=2000000"]);
    ours.start();
    let alarms = || run(&etcdctl, &ours.address(), &["alarm", "list"], b"").out;
    wait_until(async || alarms().contains("NOSPACE"), || ours.printed()).await;
    run_line(&etcdctl, &ours.address(), "put a 1");
    assert_eq!(value(&etcd, "a").await, "1");
}
