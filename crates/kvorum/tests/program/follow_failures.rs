//! Replicas of a real etcd that is restored, frozen or gone, or whose users change. And replicas
//! that nobody feeds, or that follow a replica.

use api::cluster::{Invitation, MemberAddRequest};
use etcd_grpc::etcdserverpb::cluster_client::ClusterClient;

use crate::common::ctl::try_ctl;
use crate::common::etcd::{CommandOutput, find_binary};
use crate::common::server::{self, Server, free_port, put, start_all};
use crate::common::wait::{until_ok, until_ok_blocking, wait_until};
use crate::follow::{etcd, replica, value, wait_until_loaded};
use crate::from_etcd::{run_by_etcd, run_line};
use crate::tls::Authority;

const USERS: [&str; 4] =
    ["user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable"];

/// Repeats a command until it prints these words, and returns its output.
fn until_it_says(server: &Server, line: &str, words: &str) -> CommandOutput {
    until_ok_blocking(|| match try_ctl(server, line) {
        printed if printed.out.contains(words) || printed.err.contains(words) => Ok(printed),
        printed => Err(format!("{line}: {printed:?}\n{}", server.printed())),
    })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_replica_keeps_its_data_if_etcd_has_another_history() {
    let mut first = etcd().await;
    for n in 0..5 {
        first.kv().put(put("a", &n.to_string())).await.expect("put");
    }
    let mut ours = replica(&first, &[]);
    ours.start_and_wait().await;
    until_it_says(&ours, "endpoint status", "equal at revision 6 by HashKV");
    assert_eq!(try_ctl(&ours, "follow verify").code, Some(0));
    ours.kill();
    // Replace etcd with an empty cluster that has the same id and address.
    first.kill();
    let mut second = first.in_an_empty_directory();
    second.start_and_wait().await;
    second.kv().put(put("a", "x")).await.expect("put");
    ours.start();
    let status = until_it_says(&ours, "endpoint status", "differs at revision 6");
    assert!(status.out.contains(&format!("`mv {} ", ours.data().display())), "{status:?}");
    assert_eq!(try_ctl(&ours, "follow verify").code, Some(1));
    let refused = try_ctl(&ours, "get a --consistency=s --command-timeout=1s");
    assert!(refused.code != Some(0) && refused.err.contains("differs"), "{refused:?}");

    let finished = try_ctl(&ours, "follow finish --force");
    assert!(finished.out.contains("after revision 6") && finished.out.contains("Nothing fences"));
    assert_eq!(value(&ours, "a").await, "4");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_backup_has_the_current_users_or_says_that_it_has_not() {
    let (etcdctl, mut etcd) = (find_binary("ETCDCTL", "etcdctl"), etcd().await);
    USERS.iter().for_each(|line| drop(run_line(&etcdctl, &etcd.address(), line)));
    let dir = tempfile::tempdir().expect("create a temp dir");
    let archive = dir.path().join("archive").display().to_string();
    let mut ours = replica(&etcd, &["--follow-user", "root:secret", "--archive", &archive]);
    ours.start();
    until_it_says(&ours, "--user root:secret follow verify", "equal");
    until_it_says(&ours, "--user root:secret endpoint status", "archived until");
    run_line(&etcdctl, &etcd.address(), "--user root:secret user delete ann");
    let file = dir.path().join("backup.db");
    let save = format!("--user root:secret snapshot save {}", file.display());
    let saved = try_ctl(&ours, &save);
    assert!(saved.code == Some(0) && !saved.err.contains("Warning"), "{saved:?}");
    let bytes = api::Bytes::from(std::fs::read(&file).expect("read the backup"));
    let backup = backup::Import::open(std::sync::Arc::new(bytes)).expect("a backup");
    assert_eq!(backup.auth().expect("users").users.len(), 1);

    let restored = dir.path().join("restored.db").display().to_string();
    let restored = crate::archive::archive(&[], &["restore", &archive, &restored]);
    let printed = String::from_utf8_lossy(&restored.stderr);
    assert!(printed.contains("users and roles may be older"), "{restored:?}");

    // Without etcd, only the replica's own user can save its data, and make it a cluster.
    etcd.kill();
    until_it_says(&ours, &save, "users and roles may be older");
    assert_ne!(try_ctl(&ours, "follow finish --force").code, Some(0));
    let guess = try_ctl(&ours, "--user root:guess --command-timeout=1s follow finish --force");
    assert_ne!(guess.code, Some(0));
    until_it_says(&ours, "--user root:secret follow finish --force", "Nothing fences");
    assert_eq!(try_ctl(&ours, "--user root:secret user list").out, "root\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_replica_leaves_a_frozen_member_and_only_one_replica_finishes() {
    let mut etcds: Vec<_> =
        server::members(&["a", "b", "c"]).into_iter().map(run_by_etcd).collect();
    start_all(&mut etcds).await;
    etcds[0].kv().put(put("a", "1")).await.expect("put");
    etcds[0].signal("STOP");
    let all: Vec<_> = etcds.iter().map(Server::address).collect();
    let follower = || server::members(&["default"]).remove(0).with(&["--follow", &all.join(",")]);
    let mut replicas = [follower(), follower()];
    start_all(&mut replicas).await;
    for replica in &replicas {
        wait_until_loaded(replica).await;
    }
    // Freeze the member that the replicas have gone on with.
    etcds[0].signal("CONT");
    etcds[1].signal("STOP");
    until_it_says(&etcds[2], "put a 2", "OK");
    until_it_says(&replicas[0], "get a", "a\n2\n");
    etcds[1].signal("CONT");

    until_it_says(&replicas[0], "follow finish", "accepts writes from now on");
    until_it_says(&replicas[1], "follow finish", "another replica");
    until_it_says(&replicas[1], "endpoint status", "has the alarm CORRUPT");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn an_anonymous_client_never_acts_as_the_user_of_the_replicas_certificate() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    Authority::new(dir.path(), "ca").sign("root", 1);
    let [ca, cert, key] =
        ["ca.pem", "root.pem", "root.key"].map(|name| dir.path().join(name).display().to_string());
    let etcd = run_by_etcd(server::members(&["default"]).remove(0));
    let url = format!("https://127.0.0.1:{}", free_port());
    let urls = format!("--listen-client-urls=http://{},{url}", etcd.address());
    let mut etcd = etcd.with(&[&urls, "--client-cert-auth", "--trusted-ca-file", &ca]);
    etcd = etcd.with(&["--cert-file", &cert, "--key-file", &key]);
    etcd.start_and_wait().await;
    let mut ours = server::members(&["default"]).remove(0).with(&["--follow", &url]);
    ours = ours.with(&["--follow-cacert", &ca, "--follow-cert", &cert, "--follow-key", &key]);
    ours.start_and_wait().await;
    wait_until_loaded(&ours).await;
    ours.kv().put(put("a", "1")).await.expect("put");

    // The replica learns only with its next probe that authentication is enabled.
    let etcdctl = find_binary("ETCDCTL", "etcdctl");
    USERS.iter().for_each(|line| drop(run_line(&etcdctl, &etcd.address(), line)));
    let refused = ours.kv().put(put("a", "2")).await.expect_err("an anonymous put");
    assert_eq!(refused.message(), "etcdserver: user name is empty");
    until_it_says(&ours, "--user root:secret get a", "a\n1\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn an_etcd_with_a_bumped_revision_is_followed_and_restored() {
    let (etcdctl, mut first) = (find_binary("ETCDCTL", "etcdctl"), etcd().await);
    first.kv().put(put("a", "1")).await.expect("put");
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = |name: &str| dir.path().join(name).display().to_string();
    run_line(&etcdctl, &first.address(), &format!("snapshot save {}", path("old.db")));
    first.kill();
    let restored = std::process::Command::new(find_binary("ETCDUTL", "etcdutl"))
        .args(["snapshot", "restore", &path("old.db"), "--data-dir", &path("bumped")])
        .args(["--bump-revision", "1000", "--mark-compacted"])
        .output();
    assert!(restored.expect("run etcdutl").status.success());
    let mut bumped = first.at(path("bumped").into());
    bumped.start_and_wait().await;
    bumped.kv().put(put("b", "2")).await.expect("put");

    let mut ours = replica(&bumped, &[]);
    ours.start_and_wait().await;
    until_it_says(&ours, "endpoint status", "equal at revision 1003 by keys");
    // After a restart only the hashes differ, which is no reason to stop serving.
    ours.kill();
    ours.start_and_wait().await;
    until_it_says(&ours, "follow verify", "equal at revision 1003 by keys");

    run_line(&etcdctl, &bumped.address(), &format!("snapshot save {}", path("new.db")));
    let restore = format!("snapshot restore {} --data-dir {}", path("new.db"), path("ours"));
    assert_eq!(try_ctl(&ours, &restore).code, Some(0));
    let mut copy = server::members(&["default"]).remove(0).at(path("ours").into());
    copy.start_and_wait().await;
    assert_eq!(value(&copy, "b").await, "2");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn the_status_names_what_keeps_a_replica_from_following() {
    let (etcdctl, etcd) = (find_binary("ETCDCTL", "etcdctl"), etcd().await);
    // The interrupted import leaves this key, which is outside the later prefix.
    etcd.kv().put(put("pa", "1")).await.expect("put");
    for n in 0..6 {
        etcd.kv().put(put(&format!("p/{n}"), &"x".repeat(900_000))).await.expect("put");
    }
    let mut full = replica(&etcd, &["--follow-prefix=p", "--quota-backend-bytes=2000000"]);
    full.start();
    until_it_says(&full, "endpoint status", "raise --quota-backend-bytes");
    full.kill();
    let mut roomy = replica(&etcd, &["--follow-prefix=p/"]).in_directory(&full);
    roomy.start();
    until_it_says(&roomy, "endpoint status", "raise --quota-backend-bytes");
    until_it_says(&roomy, "alarm disarm", "NOSPACE");
    until_it_says(&roomy, "endpoint status", "equal at revision 8");
    roomy.kill();

    let mut wider = replica(&etcd, &[]).in_directory(&full);
    wider.start();
    let (status, printed) = wider.wait_for_exit();
    assert!(!status.success() && printed.contains("another --follow-prefix"), "{printed}");

    USERS.iter().for_each(|line| drop(run_line(&etcdctl, &etcd.address(), line)));
    let mut anonymous = replica(&etcd, &[]);
    anonymous.start();
    until_it_says(&anonymous, "--user root:secret endpoint status", "set KVORUM_FOLLOW_USER");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_saves_the_keys_that_a_restore_has_lost_before_it_deletes_them() {
    let mut source = server::start_one().await;
    let dir = tempfile::tempdir().expect("create a temp dir");
    let both = ["kept", "changed"].map(|key| put(key, "1").into()).into();
    source.kv().txn(api::kv::TxnRequest { success: both, ..<_>::default() }).await.expect("txn");
    source.terminate();
    server::copy_dir(&source.data(), &dir.path().join("old"));
    source.start_and_wait().await;
    let lease = try_ctl(&source, "lease grant 1000").out;
    let lease = lease.split(' ').nth(1).expect("an id");
    // These values need several parts of the history.
    let large = "x".repeat(900_000);
    for (key, value) in
        [("lost", "older"), ("large", &large), ("larger", &large), ("changed", "good")]
    {
        source.kv().put(put(key, value)).await.expect("put");
    }
    until_it_says(&source, &format!("put lost precious --lease={lease}"), "OK");
    let mut ours = replica(&source, &[]);
    ours.start();
    until_it_says(&ours, "get lost", "precious");
    ours.terminate();

    source.terminate();
    let mut source = source.at(dir.path().join("old"));
    source.start_and_wait().await;
    for _ in 0..9 {
        source.kv().put(put("new", "1")).await.expect("put");
    }
    // An application creates a key again that the restore has lost.
    source.kv().put(put("larger", "default")).await.expect("put");
    // Another key gets a version that could have followed the replica's.
    for value in ["2", "3"] {
        source.kv().put(put("changed", value)).await.expect("put");
    }
    until_it_says(&source, "compact 14 --physical", "compacted");
    // A directory in the place of the unfinished file makes the saving fail.
    let file = ours.data().join("deleted-keys-7.db");
    std::fs::create_dir(file.with_extension("db.part")).expect("create a directory");
    ours.start();
    until_it_says(&ours, "endpoint status", "cannot save the keys");
    until_it_says(&ours, "get lost --consistency=s", "precious");
    ours.terminate();
    std::fs::remove_dir(file.with_extension("db.part")).expect("remove the directory");
    ours.start();
    until_it_says(&ours, "get new", "new\n1\n");
    assert_eq!(value(&ours, "lost").await, "");
    assert!(ours.printed().contains(&format!("in the backup {}", file.display())));

    let data = dir.path().join("saved");
    let restore = format!("snapshot restore {} --data-dir {}", file.display(), data.display());
    assert_eq!(try_ctl(&ours, &restore).code, Some(0));
    let mut saved = server::members(&["default"]).remove(0).at(data);
    saved.start_and_wait().await;
    assert_eq!(
        try_ctl(&saved, "get a z --keys-only").out,
        "changed\n\nlarge\n\nlarger\n\nlost\n\n"
    );
    assert_eq!(value(&saved, "changed").await, "good");
    assert_eq!(value(&saved, "larger").await, large);
    let lost = try_ctl(&saved, "get lost -w fields").out;
    assert!(lost.contains("precious") && lost.contains("\"Lease\" : 0"), "{lost}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_to_a_replica_ends_with_its_lease() {
    let source = server::start_one().await;
    let mut ours = replica(&source, &[]);
    ours.start();
    wait_until_loaded(&ours).await;
    let invitation = Some(Invitation { lease: 7, ..<_>::default() });
    let add = MemberAddRequest { invitation, ..<_>::default() };
    let refusal = ClusterClient::new(ours.channel()).member_add(add).await.expect_err("no lease");
    assert!(refusal.message().contains("has not copied that lease"), "{refusal}");

    let granted = try_ctl(&source, "lease grant 1000").out;
    let id = granted.split(' ').nth(1).expect("an id");
    let lease = i64::from_str_radix(id, 16).expect("a number");
    let invitation = Some(Invitation { lease, ..<_>::default() });
    let add = MemberAddRequest { invitation, ..<_>::default() };
    // The replica refuses this until it has copied the lease.
    until_ok(async || ClusterClient::new(ours.channel()).member_add(add.clone()).await).await;
    assert!(try_ctl(&ours, "member list").out.contains("invited"));
    until_it_says(&source, &format!("lease revoke {id}"), "revoked");
    let has_ended = async || {
        let list = try_ctl(&ours, "member list").out;
        list.contains("started") && !list.contains("invited")
    };
    wait_until(has_ended, || ours.printed()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_without_the_flag_is_unhealthy_and_says_why() {
    let source = server::start_one().await;
    source.kv().put(put("a", "1")).await.expect("put");
    let mut fed = replica(&source, &[]);
    fed.start();
    until_it_says(&fed, "get a", "a\n1\n");
    assert_eq!(fed.metric("kvorum_follow_unfed").await, 0);
    fed.kill();

    let mut unfed = server::members(&["default"]).remove(0).in_directory(&fed);
    unfed.start();
    until_it_says(&unfed, "endpoint status", "is fed by nobody");
    // Until the member leads, its health has another reason.
    let says_why = async || unfed.get("/health").await.contains("runs without --follow");
    wait_until(says_why, || unfed.printed()).await;
    assert_eq!(unfed.metric("kvorum_follow_unfed").await, 1);
    assert_eq!(try_ctl(&unfed, "get a --consistency=s").out, "a\n1\n");
    unfed.wait_until_printed("refuses linearizable reads").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_of_replicas_finishes_from_its_beginning() {
    let first = server::start_one().await;
    first.kv().put(put("a", "1")).await.expect("put");
    let mut second = replica(&first, &[]);
    second.start();
    until_it_says(&second, "get a", "a\n1\n");
    let mut third = replica(&second, &[]);
    third.start();
    until_it_says(&third, "get a", "a\n1\n");
    let refused = try_ctl(&third, "follow finish");
    assert!(refused.err.contains("is a replica itself"), "{refused:?}");
    assert_eq!(try_ctl(&second, "alarm list").out, "");

    for (old, new) in [(&first, &second), (&second, &third)] {
        until_it_says(new, "follow finish", "now rejects writes");
        let refused = old.kv().put(put("late", "x")).await.expect_err("the fence holds");
        assert_eq!(refused.message(), "etcdserver: corrupt cluster");
    }
}
