//! Restored, moved, forced and empty directories, which must never mix two histories.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::common::ctl::{KVORUM, ctl};
use crate::common::etcd::{find_binary, run};
use crate::common::server::{self, Server, copy_dir, get, members, put, start_all};
use crate::common::wait::eventually;

/// A backup in which the key `a` has a value.
struct Backup {
    dir: TempDir,
}

impl Backup {
    async fn with(value: &str) -> Self {
        let server = server::start_one().await;
        server.kv().put(put("a", value)).await.expect("put");
        let backup = Self { dir: tempfile::tempdir().expect("create a temp dir") };
        ctl(&server, &["snapshot", "save", &backup.file().to_string_lossy()]);
        backup
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("backup.db")
    }

    /// Restores it for a member, with the real etcdutl or with Kvorum's.
    fn restore(&self, etcdutl: Option<&Path>, server: &Server, data: &Path) {
        let mut command = Command::new(etcdutl.unwrap_or(KVORUM.as_ref()));
        command
            .args(etcdutl.is_none().then_some("ctl"))
            .args(["snapshot", "restore"])
            .arg(self.file());
        command.args(["--name", &server.name, "--initial-cluster", server.cluster()]);
        command.args(["--initial-advertise-peer-urls", &server.peer_url(), "--data-dir"]).arg(data);
        let output = command.output().expect("run the command");
        assert!(output.status.success(), "{output:?}");
    }
}

async fn value(server: &Server) -> String {
    let answer = server.kv().range(get("a")).await.expect("get").into_inner();
    String::from_utf8_lossy(&answer.kvs[0].value).into()
}

fn refusal(server: &mut Server) -> String {
    server.start();
    let (status, printed) = server.wait_for_exit();
    assert!(!status.success(), "{printed}");
    printed
}

async fn form_one_cluster(etcdutl: Option<&Path>) {
    let (backup, mut servers) = (Backup::with("saved").await, members(&["a", "b", "c"]));
    // One member always has Kvorum's own directory.
    for (server, etcdutl) in servers.iter().zip([etcdutl, etcdutl, None]) {
        backup.restore(etcdutl, server, &server.data());
    }
    let mut servers = [
        servers.remove(0).without_initial_cluster(),
        servers.remove(0).with(&["--initial-cluster-state=existing", "--initial-cluster-token=x"]),
        servers.remove(0).without_initial_cluster().with(&["--initial-cluster-state=existing"]),
    ];
    // A member still knows the others after a start at which they were not there.
    servers[0].start();
    servers[0].wait_until_refusing("waiting for member b and c").await;
    servers[0].kill();
    start_all(&mut servers).await;
    servers[0].kv().put(put("a", "new")).await.expect("put");
    for server in &servers {
        assert_eq!(value(server).await, "new", "{}", server.name);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_members_form_one_cluster_whatever_their_flags() {
    form_one_cluster(None).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd"]
async fn members_that_etcdutl_has_restored_form_one_cluster() {
    form_one_cluster(Some(&find_binary("ETCDUTL", "etcdutl"))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_restored_alone_ignores_the_flags_of_its_old_cluster() {
    let (backup, mut alone) = (Backup::with("saved").await, members(&["a"]).remove(0));
    backup.restore(None, &alone, &alone.data());
    let old = members(&["a", "b", "c"]).remove(0).with(&["--initial-cluster-state=existing"]);
    let mut old = old.in_directory(&alone);
    old.start_and_wait().await;
    assert_eq!(ctl(&old, &["member", "list"]).lines().count(), 1);
    old.kill();
    alone.start_and_wait().await;
    assert_eq!(value(&alone).await, "saved");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_directory_does_not_join_another_history() {
    let (backup, cluster) = (Backup::with("saved").await, server::start_one().await);
    cluster.kv().put(put("a", "current")).await.expect("put");
    let mut joiner = server::joiner("b", &[&cluster]);
    ctl(&cluster, &["member", "add", "b", "--peer-urls", &joiner.peer_url()]);
    backup.restore(None, &joiner, &joiner.data());
    joiner.start();
    let reason = "restored from a backup, and the cluster was not. To replace a member, remove it";
    eventually("the refusal", async || joiner.printed().contains(reason)).await;
    joiner.kill();
    let mut joiner = joiner.in_an_empty_directory();
    joiner.start_and_wait().await;
    eventually("the cluster's data", async || joiner.kv().range(get("a")).await.is_ok()).await;
    assert_eq!(value(&joiner).await, "current");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd"]
async fn only_the_member_that_was_imported_may_stay_in_a_directory_without_a_claim() {
    let etcdutl = find_binary("ETCDUTL", "etcdutl");
    let (backup, other) = (Backup::with("saved").await, Backup::with("other").await);
    let mut server = members(&["a"]).remove(0);
    let (member, scratch) = (server.data().join("member"), backup.dir.path().join("scratch"));
    let move_in = |backup: &Backup, server: &Server, to: &Path| {
        let _ = fs::remove_dir_all(to);
        backup.restore(Some(&etcdutl), server, &scratch);
        fs::rename(scratch.join("member"), to).expect("move");
        let _ = fs::remove_file(server.data().join("owns-member"));
    };
    // The directory has never imported anything.
    server.start_and_wait().await;
    server.kill();
    move_in(&backup, &server, &member);
    assert!(refusal(&mut server).contains("has both a restored backup"));

    fs::remove_dir_all(server.data()).expect("remove");
    fs::create_dir(server.data()).expect("create");
    move_in(&backup, &server, &member);
    for _ in 0..2 {
        server.start_and_wait().await;
        server.kill();
    }
    // An earlier release has left no marks, and a copy has other times.
    let forget = || {
        for file in ["member/imported", "imports-marked", "lock", "owns-member"] {
            let _ = fs::remove_file(member.with_file_name(file));
        }
        let lock = fs::File::create(member.with_file_name("lock")).expect("create");
        lock.set_modified(std::time::UNIX_EPOCH).expect("set the time");
    };
    forget();
    server.start_and_wait().await;
    assert_eq!(value(&server).await, "saved");
    server.kill();

    let refusals = |server: &mut Server| refusal(server).matches("has both a restored").count();
    move_in(&backup, &server, &member.join("member"));
    assert!(refusal(&mut server).contains("one level too deep"));
    move_in(&backup, &server, &member);
    assert_eq!(refusals(&mut server), 2, "the same backup, restored again");
    move_in(&other, &server, &member);
    forget();
    assert_eq!(refusals(&mut server), 3, "another backup, in a directory of an earlier release");
    fs::File::create(member.with_file_name("lock"))
        .expect("create")
        .set_modified(std::time::SystemTime::now())
        .expect("set");
    assert_eq!(refusals(&mut server), 4, "the same, in a copy that is newer than the restore");

    fs::remove_dir_all(server.data()).expect("remove");
    fs::create_dir(server.data()).expect("create");
    move_in(&backup, &server, &member);
    server.start_and_wait().await;
    server.kill();
    fs::remove_file(server.data().join("owns-member")).expect("remove");
    backup.restore(Some(&etcdutl), &server, &scratch);
    fs::copy(scratch.join("member/snap/db"), member.join("snap/db")).expect("copy");
    assert_eq!(refusals(&mut server), 5, "the same backup, copied over the one with the mark");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_copy_dials_neither_peers_nor_relays() {
    let mut servers = members(&["a", "b"]);
    start_all(&mut servers).await;
    servers.iter_mut().for_each(Server::kill);
    let former = std::net::TcpListener::bind(("127.0.0.1", servers[1].peer)).expect("listen");
    former.set_nonblocking(true).expect("set the mode");
    let relay = format!("--relay={}", servers[1].peer_url());
    let mut forced = servers[0].twin().with(&["--force-new-cluster", &relay]);
    copy_dir(&servers[0].data(), &forced.data());
    let mut again = servers[0].twin().in_directory(&forced).with(&[&relay]);
    for copy in [&mut forced, &mut again] {
        copy.start_and_wait().await;
        eventually("a cluster of one", async || {
            ctl(copy, &["member", "list"]).lines().count() == 1
        })
        .await;
        copy.kv().put(put("a", "copy")).await.expect("put");
        copy.kill();
    }
    assert!(former.accept().is_err(), "the copy has dialed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_differs_stops_and_the_periodic_check_raises_the_alarm() {
    let (right, wrong) = (Backup::with("right").await, Backup::with("wrong").await);
    let checks = |server: Server| server.with(&["--corrupt-check-time=500ms"]);
    let mut servers: Vec<_> = members(&["a", "b", "c"]).into_iter().map(checks).collect();
    for (server, backup) in servers.iter().zip([&wrong, &right, &right]) {
        backup.restore(None, server, &server.data());
    }
    // With the digest of the right backup, nothing but a comparison can tell the difference.
    let digest = |server: &Server| server.data().join("member/digest");
    fs::copy(digest(&servers[1]), digest(&servers[0])).expect("copy");
    servers.iter_mut().for_each(Server::start);
    let [a, b, _] = &mut servers[..] else { unreachable!() };
    let stopped = "differs from that of b, c. A majority of the voters agrees on other data";
    eventually("the member to stop", async || a.printed().contains(stopped)).await;
    let error = a.kv().range(get("a")).await.expect_err("it serves no reads");
    assert!(error.message().contains(stopped), "{error}");
    let alarms = || run(KVORUM.as_ref(), &b.address(), &["alarm", "list"], b"").out;
    eventually("the alarm", async || alarms().contains("alarm:CORRUPT")).await;
    assert_eq!(
        (a.metric("kvorum_data_differs").await, b.metric("kvorum_data_differs").await),
        (1, 0)
    );

    // The manual's cure.
    let list = ctl(b, &["member", "list"]);
    let id =
        list.lines().find(|line| line.contains(", a, ")).expect("a is listed").split(',').next();
    let remove = ["member", "remove", id.expect("an id")];
    eventually("the removal", async || {
        run(KVORUM.as_ref(), &b.address(), &remove, b"").code == Some(0)
    })
    .await;
    ctl(b, &["alarm", "disarm"]);
    assert_eq!(value(b).await, "right");
    b.kv().put(put("a", "new")).await.expect("put");
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_members_form_no_cluster_beside_one_with_data() {
    let mut old = server::start_three().await;
    old[1..].iter_mut().for_each(Server::kill);
    // The new machines have other ports, so the survivor's own dials do not reach them.
    let mut new = members(&["a", "b", "c"]);
    let cluster = new[0].cluster().replace(&new[0].peer_url(), &old[0].peer_url());
    let with_cluster =
        |server: Server| server.without_initial_cluster().with(&["--initial-cluster", &cluster]);
    let mut new: Vec<_> = new.drain(1..).map(with_cluster).collect();
    new.iter_mut().for_each(Server::start);
    for server in &new {
        server.wait_until_printed("its original data is missing").await;
        assert!(server.status().await.is_none(), "{}", server.printed());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn with_the_gate_a_member_compares_its_data_before_it_serves() {
    let gate = |server: Server| server.with(&["--feature-gates=InitialCorruptCheck=true"]);
    let mut servers: Vec<_> = members(&["a", "b"]).into_iter().map(gate).collect();
    start_all(&mut servers).await;
    servers[0].kv().put(put("a", "kept")).await.expect("put");
    assert!(!servers[1].printed().contains("InitialCorruptCheck"), "a new member has no data");
    servers[1].kill();
    servers[1].start_and_wait().await;
    assert_eq!(value(&servers[1]).await, "kept");
    servers[1].wait_until_printed("InitialCorruptCheck: clients wait").await;
    servers[1].wait_until_printed("the data at revision 2 equals that of a").await;
}
