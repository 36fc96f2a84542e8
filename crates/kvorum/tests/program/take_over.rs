//! The members of a cluster whose data directories were taken over from the real etcd.

use std::fs;
use std::process::Command;
use std::time::Duration;

use api::identity::{Formation, Incarnation, InitialMember};
use tokio::time::timeout;
use tonic::Status;

use crate::common::etcd::find_binary;
use crate::common::server::{self, Server, get, put};
use crate::etcd_cluster::{
    add, add_peer_url, contents, join, promote, remove, retry, start, start_grown, start_static,
    wait_for_members, write_history,
};
use crate::from_etcd::{run_by_etcd, run_line};

/// Makes etcd write snapshot files all the time.
const SNAPSHOTS: &[&str] = &["--snapshot-count=4"];

/// Kills the members of etcd, and configures Kvorum with their flags and directories.
fn replace(mut members: Vec<Server>) -> Vec<Server> {
    members.iter_mut().filter(|member| member.is_running()).for_each(Server::kill);
    let by_kvorum = |member: Server| member.with_program(env!("CARGO_BIN_EXE_kvorum"), Vec::new());
    members.into_iter().map(by_kvorum).collect()
}

/// Checks that the running members have the same data and members after the take-over as before,
/// and are one cluster.
async fn assert_taken_over(members: Vec<Server>) -> Vec<Server> {
    let before = contents(&members[0]).await;
    for member in members.iter().filter(|member| member.is_running()) {
        assert_eq!(contents(member).await, before);
    }
    let list = wait_for_members(&members[0], |_| true).await;
    let mut members = replace(members);
    members.iter().for_each(erase_names_in_database);
    start(&mut members).await;
    for member in &members {
        assert_eq!(contents(member).await, before, "{}", member.name);
        wait_for_members(member, |ours| *ours == list).await;
    }
    assert_share_writes(&members).await;
    members
}

/// Leaves the bucket `members` without names, as etcd 3.5.1 to 3.5.19 do for added members.
fn erase_names_in_database(member: &Server) {
    let path = member.data().join("member/snap/db");
    let mut database = fs::read(&path).expect("read the database");
    let name = br#""name":"#;
    // Skip empty pages, of which there are megabytes.
    for page in database.chunks_mut(4096).filter(|page| **page != [0; 4096]) {
        while let Some(at) = page.windows(name.len()).position(|bytes| bytes == name) {
            page[at + 1] = b'_';
        }
    }
    fs::write(path, database).expect("write the database");
}

async fn assert_share_writes(members: &[Server]) {
    for member in members {
        retry(member, async || member.kv().put(put(&member.name, "ours")).await).await;
    }
    let first = contents(&members[0]).await;
    for member in &members[1..] {
        assert_eq!(contents(member).await, first, "{}", member.name);
    }
}

/// Checks that a running member acknowledges no write during several election timeouts.
async fn assert_takes_no_write(member: &Server) {
    let serializable = etcd_grpc::etcdserverpb::RangeRequest { serializable: true, ..get("a") };
    retry(member, async || member.kv().range(serializable.clone()).await).await;
    let write = retry(member, async || member.kv().put(put("alone", "x")).await);
    assert!(timeout(Duration::from_secs(2), write).await.is_err(), "{}", member.printed());
}

async fn wait_until_printed(members: &[Server], text: &str) {
    let is_printed = || members.iter().any(|member| member.printed().contains(text));
    retry(&members[0], async || is_printed().then_some(()).ok_or(Status::not_found(text))).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_static_cluster_gets_the_ids_that_released_versions_gave_it() {
    let members = start_static(&["a", "b", "c"], &[]).await;
    write_history(&members[0], "k").await;
    let mut formation = Formation::default();
    for member in &members {
        let header = member.status().await.expect("a status").header;
        let incarnation = u128::from(header.cluster_id) << 64 | u128::from(header.member_id);
        let (name, incarnation) = (member.name.clone(), Incarnation(incarnation));
        formation.members.push(InitialMember { name, incarnation, ..<_>::default() });
        formation.token = format!("etcd {:x}", header.cluster_id);
    }
    let members = assert_taken_over(members).await;
    let header = members[0].status().await.expect("a status").header;
    assert_eq!(header.cluster_id, formation.cluster_id().0);
    assert_eq!(header.member_id, formation.raft_id(&formation.members[0]).0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_grown_cluster_has_the_members_of_its_log() {
    let members = start_grown(&[]).await;
    write_history(&members[0], "k").await;
    let mut members = assert_taken_over(members).await;
    members[0].kill();
    assert_share_writes(&members[1..]).await;
    members[0].start_and_wait().await;
    assert!(!members[0].printed().contains("an earlier version"), "{}", members[0].printed());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_cluster_without_its_first_member_has_the_members_of_its_snapshot() {
    let mut members = start_grown(SNAPSHOTS).await;
    let mut first = members.remove(0);
    first.kill();
    remove(&members[0], &first).await;
    join(&mut members, "d", false, SNAPSHOTS).await;
    add_peer_url(&members[0], &members[1]).await;
    write_history(&members[0], "k").await;
    // Snapshot files that the log does not name must be ignored, like damaged ones.
    let snapshots = |member: &Server| member.data().join("member/snap");
    for file in fs::read_dir(snapshots(&first)).expect("list the directory").flatten() {
        let name = format!("f{}", file.file_name().display());
        if file.path().extension().is_some_and(|end| end == "snap") {
            fs::copy(file.path(), snapshots(&members[2]).join(name)).expect("copy the file");
        }
    }
    let damaged = snapshots(&members[0]).join("00000000000000ff-000000000000ffff.snap");
    fs::write(damaged, "damaged").expect("write the file");
    let _members = assert_taken_over(members).await;

    // The first member was stopped before its removal, so it still counts itself as a voter.
    let mut removed = replace(vec![first]);
    removed[0].start();
    assert_takes_no_write(&removed[0]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_member_that_was_stopped_earlier_catches_up_on_keys_and_peer_urls() {
    let mut members = start_static(&["a", "b", "c"], &[]).await;
    members[2].kill();
    retry(&members[0], async || members[0].kv().put(put("k", "x")).await).await;
    write_history(&members[0], "k").await;
    add_peer_url(&members[0], &members[1]).await;
    assert_taken_over(members).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_voter_that_has_never_started_counts_for_the_majority_and_may_join() {
    let members = start_static(&["a", "b", "c"], &[]).await;
    let (mut d, _) = add(&members, "d", false).await;
    write_history(&members[0], "k").await;
    let list = wait_for_members(&members[0], |list| list.len() == 4).await;
    for member in &members {
        contents(member).await;
    }
    let mut members = replace(members);
    members[..2].iter_mut().for_each(Server::start);
    assert_takes_no_write(&members[0]).await;
    assert!(members[0].printed().contains("counts for the majority"), "{}", members[0].printed());
    start(&mut members[2..]).await;
    wait_for_members(&members[0], |ours| *ours == list).await;
    d.start();
    members.push(d);
    assert_share_writes(&members).await;
    members[0].kill();
    assert_share_writes(&members[1..]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_cluster_whose_majority_needs_an_unstarted_member_is_refused() {
    let members = start_static(&["a"], &[]).await;
    write_history(&members[0], "k").await;
    let before = contents(&members[0]).await;
    add(&members, "b", false).await;
    let mut a = replace(members).remove(0);
    a.start();
    let (status, printed) = a.wait_for_exit();
    assert!(!status.success(), "{printed}");
    for advice in ["has no majority", "--force-new-cluster", "--follow", "snapshot save"] {
        assert!(printed.contains(advice), "{printed}");
    }
    let mut a = a.with(&["--force-new-cluster"]);
    a.start();
    assert_eq!(contents(&a).await, before);
    wait_for_members(&a, |list| list.len() == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_member_that_has_missed_a_promotion_is_refused() {
    let mut members = start_static(&["a", "b", "c"], &[]).await;
    let d = join(&mut members, "d", true, &[]).await;
    contents(&members[2]).await;
    members[2].kill();
    promote(&members[0], d).await;
    write_history(&members[0], "k").await;
    let mut stale = replace(vec![members.remove(2)]);
    stale[0].start();
    let members = assert_taken_over(members).await;
    wait_until_printed(&stale, "etcd's data named different members").await;
    assert_takes_no_write(&stale[0]).await;
    assert_share_writes(&members).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_member_that_etcd_has_forced_into_a_new_cluster_is_alone() {
    let mut members = start_grown(SNAPSHOTS).await;
    write_history(&members[1], "k").await;
    members[0].kill();
    members[2].kill();
    members[1].terminate();
    let mut alone = vec![members.remove(1).with(&["--force-new-cluster"])];
    start(&mut alone).await;
    wait_for_members(&alone[0], |list| list.len() == 1).await;
    alone[0].kill();
    // A twin has the name of the member, but not the flag.
    let mut twin = alone[0].twin().in_directory(&alone[0]);
    twin.start();
    let list = wait_for_members(&twin, |_| true).await;
    assert_eq!(list, [("b".into(), vec![alone[0].peer_url()], false)]);
    assert_share_writes(&[twin]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_restored_cluster_has_no_members_of_its_backup() {
    let old = start_static(&["old-1", "old-2"], &[]).await;
    write_history(&old[0], "k").await;
    let dir = tempfile::tempdir().expect("create a temp dir");
    let backup = dir.path().join("backup.db");
    let save = format!("snapshot save {}", backup.display());
    run_line(&find_binary("ETCDCTL", "etcdctl"), &old[0].address(), &save);
    drop(old);
    let new = run_by_etcd(server::members(&["new"]).remove(0));
    let mut restore = Command::new(find_binary("ETCDUTL", "etcdutl"));
    restore.args(["snapshot", "restore"]).arg(backup).arg("--data-dir").arg(new.data());
    restore.args(["--name", "new", "--initial-cluster", new.cluster()]);
    let output = restore.args(["--initial-advertise-peer-urls", &new.peer_url()]).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    let mut members = vec![new];
    start(&mut members).await;
    write_history(&members[0], "later").await;
    assert_taken_over(members).await;
}
