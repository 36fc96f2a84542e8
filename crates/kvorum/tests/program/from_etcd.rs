//! Starts servers on the data directories of the real etcd.

use std::path::Path;
use std::process::Command;

use etcd_grpc::etcdserverpb::kv_client::KvClient;
use tonic::transport::Channel;

use crate::backup::state;
use crate::common::etcd::{Etcd, find_binary, run};
use crate::common::server::{self, Server, put};

/// The commands that prepare etcd's data.
const WRITES: &[&str] = &[
    "put a first",
    "put a second",
    "put b x",
    "lease grant 9000",
    "del b",
    "compact 3",
    "role add reader",
    "role grant-permission reader read a z",
    "user add root:secret",
    "user add ann:secret",
    "user grant-role ann reader",
    "user grant-role root root",
    "role add gone",
    "role delete gone",
];

/// Runs an etcdctl command line that must succeed, and returns its output.
pub(crate) fn run_line(etcdctl: &Path, address: &str, line: &str) -> String {
    let args: Vec<&str> = line.split(' ').collect();
    let printed = run(etcdctl, address, &args, b"");
    assert_eq!(printed.code, Some(0), "{line}: {printed:?}");
    printed.out
}

/// All keys, history, leases, users and roles.
fn dump(etcdctl: &Path, address: &str) -> Vec<String> {
    let commands =
        ["get --from-key a -w fields", "user list", "user get ann", "role list", "role get reader"];
    let answers = commands.iter().map(|line| {
        let answer = run_line(etcdctl, address, line);
        // Drop the ids and the raft term, which differ between the servers.
        let is_comparable = |line: &&str| !line.contains("ID\"") && !line.contains("RaftTerm");
        answer.lines().filter(is_comparable).collect::<Vec<_>>().join("\n")
    });
    answers.chain([state(etcdctl, address)]).collect()
}

fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.expect("run cp").success());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_server_continues_where_etcd_was_killed() {
    continues_after(Etcd::kill).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_server_continues_where_etcd_was_stopped() {
    continues_after(Etcd::stop).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_log_that_ends_before_the_database_is_reported() {
    let (etcd, etcdctl) = (find_binary("ETCD", "etcd"), find_binary("ETCDCTL", "etcdctl"));
    let first = Etcd::start(&etcd, &etcdctl);
    run_line(&etcdctl, &first.address, &format!("put a {}", "x".repeat(50_000)));
    let dir = first.stop();
    let log = dir.path().join("data/member/wal/0000000000000000-0000000000000000.wal");
    let log = std::fs::OpenOptions::new().write(true).open(log).expect("open the log");
    log.set_len(20_000).expect("cut the log");
    let mut ours = server::members(&["default"]).remove(0).at(dir.path().join("data"));
    ours.start_and_wait().await;
    assert!(ours.printed().contains("the newest writes may be missing"), "{}", ours.printed());
}

async fn continues_after(stop_etcd: fn(Etcd) -> tempfile::TempDir) {
    let (etcd, etcdctl) = (find_binary("ETCD", "etcd"), find_binary("ETCDCTL", "etcdctl"));
    let first = Etcd::start(&etcd, &etcdctl);
    let server = || server::members(&["default"]).remove(0);
    let mut early = server().at(first.data());
    early.start();
    let (status, printed) = early.wait_for_exit();
    assert!(!status.success() && printed.contains("stop the etcd that runs there"), "{printed}");

    WRITES.iter().for_each(|line| drop(run_line(&etcdctl, &first.address, line)));
    let url = format!("http://{}", first.address);
    let mut kv = KvClient::new(Channel::from_shared(url).expect("a URL").connect_lazy());
    // etcd commits its database only every 100 ms, so after a kill the last of these puts exist
    // only in its write-ahead log.
    let mut last_revision = 0;
    for i in 0..100 {
        let answer = kv.put(put(&format!("last{i}"), "x")).await.expect("put").into_inner();
        last_revision = answer.header.revision;
    }
    let dir = stop_etcd(first);
    let copied = tempfile::tempdir().expect("create a temp dir");
    copy(&dir.path().join("data"), copied.path());
    let before = checksums(&dir.path().join("data/member"));

    let mut ours = server().at(dir.path().join("data"));
    ours.start_and_wait().await;
    assert!(ours.printed().contains("Until the first write"), "{}", ours.printed());
    let theirs = Etcd::start_in(copied, &etcd, &etcdctl);
    let restored = dump(&etcdctl, &ours.address());
    assert_eq!(restored, dump(&etcdctl, &theirs.address));
    assert!(restored[0].contains(&format!("\"Revision\" : {last_revision}")), "{}", restored[0]);

    // Later writes must go to Kvorum's own files, and leave etcd's untouched, under another name.
    assert_eq!(checksums(&dir.path().join("data/member")), before, "etcd's files must not change");
    run_line(&etcdctl, &ours.address(), "put new x");
    ours.kill();
    ours.start_and_wait().await;
    assert!(run_line(&etcdctl, &ours.address(), "get new").contains('x'));
    let folders = ours.data().read_dir().expect("list the directory").flatten();
    let mut kept = folders.filter(|it| it.file_name().to_string_lossy().starts_with("member.etcd"));
    assert_eq!(checksums(&kept.next().expect("etcd's files").path()), before);
}

/// Runs the real etcd in place of `kvorum`, with the ports and the directory of this server.
pub(crate) fn run_by_etcd(server: Server) -> Server {
    let etcd = find_binary("ETCD", "etcd").into_os_string();
    // etcd waits for its election timeout even before its first election.
    let server = server.with_short_timeouts();
    // `shift 3` drops the arguments `--log info server`, which etcd does not accept.
    server.with_program("sh", vec!["-c".into(), "shift 3; exec \"$0\" \"$@\"".into(), etcd])
}

/// The name and checksum of every file under `dir`.
pub(crate) fn checksums(dir: &Path) -> String {
    let mut sums = Command::new("sh");
    sums.args(["-c", "find . -type f | sort | xargs cksum"]).current_dir(dir);
    String::from_utf8(sums.output().expect("run the command").stdout).expect("text")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_server_warns_if_etcd_has_run_after_the_take_over_of_an_earlier_release() {
    let mut etcd = run_by_etcd(server::members(&["default"]).remove(0));
    etcd.start_and_wait().await;
    etcd.kv().put(put("a", "1")).await.expect("put");
    etcd.terminate();
    let mut ours = server::members(&["default"]).remove(0).in_directory(&etcd);
    for _ in 0..2 {
        ours.start_and_wait().await;
        ours.terminate();
    }
    assert!(!ours.printed().contains("etcd seems to have run"), "{}", ours.printed());
    tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
    etcd.start_and_wait().await;
    etcd.kv().put(put("a", "2")).await.expect("put");
    etcd.terminate();
    std::fs::remove_file(ours.data().join("owns-member")).expect("remove the claim");
    ours.start_and_wait().await;
    assert!(ours.printed().contains("etcd seems to have run"), "{}", ours.printed());
}
