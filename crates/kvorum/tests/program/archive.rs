//! `--archive`: every moment can be had again, from a bucket or from a directory.

use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::bucket::{Bucket, SECRET};
use crate::common::WAIT;
use crate::common::etcd::run;
use crate::common::server::{self, Load, Server};

impl Bucket {
    /// Gives a server the flags and variables to archive into this bucket.
    fn archive(&self, server: Server, url: &str) -> Server {
        let server = server.with(&["--archive", url, "--archive-interval", "200ms"]);
        self.env().into_iter().fold(server, |server, (name, value)| server.with_env(name, value))
    }
}

fn ours() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_kvorum"))
}

/// Runs etcdctl's command, and returns what it prints.
fn ctl(server: &Server, args: &[&str]) -> String {
    let printed = run(ours(), &server.address(), args, b"");
    assert_eq!(printed.code, Some(0), "{args:?}: {printed:?}");
    printed.out
}

fn archive(env: &[(&'static str, String)], args: &[&str]) -> Output {
    let mut command = Command::new(ours());
    command.args(["ctl", "archive"]).args(args).envs(env.iter().cloned());
    command.output().expect("the program is built")
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&[&*output.stdout, &output.stderr].concat()).into_owned()
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later")
}

/// Waits until all that was written before this call is in the archive.
async fn archived(servers: &[&Server]) {
    let (since, written) = (Instant::now(), now());
    loop {
        for server in servers {
            let page = server.get("/metrics").await;
            let until = page
                .lines()
                .find_map(|line| line.strip_prefix("kvorum_archived_until_seconds "))
                .expect("the metric is there");
            // The metric has whole seconds, rounded down.
            if until.trim().parse::<u64>().expect("a number") > written.as_secs() {
                return;
            }
        }
        let printed: Vec<String> = servers.iter().map(|server| server.printed()).collect();
        assert!(since.elapsed() < WAIT, "nothing is archived: {}", printed.join("\n"));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A new server that begins with this data.
async fn started_from(data: &Path) -> Server {
    let mut server = server::members(&["default"]).remove(0).at(data.into());
    server.start();
    server.ready().await;
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moment_before_a_wrong_deletion_comes_back_from_a_bucket() {
    let bucket = Bucket::start(server::free_port());
    let url = "s3://bucket/some/where";
    let mut first = bucket.archive(server::members(&["default"]).remove(0), url);
    first.start();
    first.ready().await;
    for i in 0..20 {
        ctl(&first, &["put", &format!("k{i}"), "before"]);
    }
    let lease = ctl(&first, &["lease", "grant", "9000"]);
    let lease = lease.split(' ').nth(1).expect("its id");
    ctl(&first, &["put", "leased", "x", "--lease", lease]);
    archived(&[&first]).await;
    assert!(ctl(&first, &["endpoint", "status"]).contains("archived until 20"));
    let before = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
    ctl(&first, &["del", "--prefix", "k"]);
    ctl(&first, &["put", "k1", "after"]);
    archived(&[&first]).await;

    let dir = tempfile::tempdir().expect("a directory");
    let data = |name: &str| dir.path().join(name);
    let restore = |name: &str, at: &[&str]| {
        let path = data(name).display().to_string();
        let args = [&["restore", url, "--data-dir", &path], at].concat();
        let done = archive(&bucket.env(), &args);
        assert!(done.status.success(), "{}", text(&done));
        text(&done)
    };
    // The last revision before the deletion is 22: the first put made revision 2.
    let printed = restore("time", &["--at", &before]);
    assert!(printed.contains("restored revision 22, of "), "{printed}");
    restore("revision", &["--at", "22", "--bump-revision", "1000", "--mark-compacted"]);
    restore("newest", &[]);
    let (path, bump) = (data("overflow").display().to_string(), i64::MAX.to_string());
    let args = ["restore", url, "--data-dir", &path, "--bump-revision", &bump, "--mark-compacted"];
    let refused = text(&archive(&bucket.env(), &args));
    assert!(refused.contains("--bump-revision is too large"), "{refused}");

    let by_time = started_from(&data("time")).await;
    let count = |server: &Server| {
        ctl(server, &["get", "--prefix", "k", "--print-value-only"]).matches("before").count()
    };
    assert_eq!(count(&by_time), 20);
    let leases = ctl(&by_time, &["lease", "list"]);
    assert!(leases.contains(lease), "{leases}");
    let by_revision = started_from(&data("revision")).await;
    assert_eq!(count(&by_revision), 20);
    let put = ctl(&by_revision, &["put", "next", "x", "-w", "json"]);
    assert!(put.contains("\"revision\":1023"), "{put}");
    let newest = started_from(&data("newest")).await;
    assert_eq!(ctl(&newest, &["get", "--prefix", "k"]), "k1\nafter\n");
    let hash =
        |server: &Server| ctl(server, &["endpoint", "hashkv"]).replace(&server.address(), "");
    assert_eq!(hash(&newest), hash(&first), "it is the same store");

    let list = archive(&bucket.env(), &["list", url]);
    assert!(text(&list).lines().count() == 2, "one span without a gap: {}", text(&list));
    let late = archive(&bucket.env(), &["restore", url, "--at", "999", "never"]);
    assert!(text(&late).contains("ends at revision 24"), "{}", text(&late));
    assert!(!first.printed().contains(SECRET));
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_are_restored_after_all_disks_are_lost() {
    let mut bucket = Bucket::start(server::free_port());
    let url = "s3://bucket";
    let members = server::members(&["a", "b", "c"]).into_iter();
    let mut servers: Vec<Server> = members.map(|server| bucket.archive(server, url)).collect();
    servers.iter_mut().for_each(Server::start);
    for server in &servers {
        server.ready().await;
    }
    let load = Load::start(&servers, 8);
    load.more(200).await;
    archived(&servers.iter().collect::<Vec<_>>()).await;
    bucket.cut().await;
    load.more(200).await;
    let leader = server::leader(&servers).await;
    servers[leader].kill();
    load.more(200).await;
    bucket.open();
    let keys = load.stop().await;

    // These are safe soon, also while more is written.
    let others = Load::start(&servers, 8);
    let alive: Vec<&Server> = servers.iter().filter(|server| server.runs()).collect();
    archived(&alive).await;
    for server in servers.iter_mut().filter(|server| server.runs()) {
        server.kill();
    }
    others.stop().await;
    drop(servers);

    let mut servers = server::members(&["a", "b", "c"]);
    let mut at = String::from("0s");
    for server in &mut servers {
        let data = server.data().display().to_string();
        let printed =
            text(&archive(&bucket.env(), &["restore", url, "--at", &at, "--data-dir", &data]));
        // All members begin with the same revision.
        let revision =
            printed.strip_prefix("restored revision ").and_then(|rest| rest.split_once(','));
        at = revision.expect(&printed).0.to_owned();
        server.start();
    }
    for server in &servers {
        server.ready().await;
        server::all_there(server, &keys).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_stops_archives_its_last_changes() {
    let dir = tempfile::tempdir().expect("a directory");
    let url = dir.path().join("archive").display().to_string();
    let flags = ["--archive", &url, "--archive-interval", "1h"];
    let mut server = server::members(&["default"]).remove(0).with(&flags);
    server.start();
    server.ready().await;
    let since = Instant::now();
    while !server.printed().contains("the archive has a full state") {
        assert!(since.elapsed() < WAIT, "{}", server.printed());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    ctl(&server, &["put", "k", "last"]);
    server.terminate();
    let data = dir.path().join("data");
    let restored = archive(&[], &["restore", &url, "--data-dir", data.to_str().expect("a name")]);
    assert!(restored.status.success(), "{}", text(&restored));
    assert_eq!(ctl(&started_from(&data).await, &["get", "k"]), "k\nlast\n");

    // The cluster goes on from data that are older than its archive.
    let backup = dir.path().join("older");
    copy(&server.data(), &backup);
    server.start();
    server.ready().await;
    for _ in 0..3 {
        ctl(&server, &["put", "k", "lost"]);
    }
    server.terminate();
    let mut older = server.twin().at(backup).with(&flags);
    drop(server);
    older.start();
    older.ready().await;
    for _ in 0..9 {
        ctl(&older, &["put", "k", "other"]);
    }
    let since = Instant::now();
    while !older.printed().contains("goes on from older data") {
        assert!(since.elapsed() < WAIT, "{}", older.printed());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Copies a data directory.
fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("a directory");
    for entry in std::fs::read_dir(from).expect("it is there").flatten() {
        std::fs::copy(entry.path(), to.join(entry.file_name())).expect("a file");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn compacted_history_stays_until_it_is_archived() {
    let mut bucket = Bucket::start(server::free_port());
    let url = "s3://bucket/x";
    let mut server = bucket.archive(server::members(&["default"]).remove(0), url);
    server.start();
    server.ready().await;
    ctl(&server, &["put", "k", "1"]);
    archived(&[&server]).await;
    bucket.cut().await;
    // Revisions 3 and 4, of which the compaction leaves nothing.
    ctl(&server, &["put", "k", "2"]);
    ctl(&server, &["del", "k"]);
    ctl(&server, &["put", "k", "3"]);
    let address = server.address();
    let compaction = tokio::task::spawn_blocking(move || {
        run(ours(), &address, &["compact", "5", "--physical", "--command-timeout", "20s"], b"")
    });
    // This read shows that the compaction has happened.
    let is_compacted =
        || run(ours(), &server.address(), &["get", "k", "--rev", "3"], b"").code != Some(0);
    let since = Instant::now();
    while !is_compacted() {
        assert!(since.elapsed() < WAIT, "it is not compacted");
    }
    bucket.open();
    let compacted = compaction.await.expect("no panic");
    assert_eq!(compacted.code, Some(0), "{compacted:?}");
    archived(&[&server]).await;

    let list = text(&archive(&bucket.env(), &["list", url]));
    assert_eq!(list.lines().count(), 2, "one span without a gap: {list}");
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let args = ["restore", url, "--at", "3", "--data-dir", data.to_str().expect("a name")];
    let restored = archive(&bucket.env(), &args);
    assert!(restored.status.success(), "{}", text(&restored));
    assert_eq!(ctl(&started_from(&data).await, &["get", "k"]), "k\n2\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_member_restores_the_archive_only_with_the_flag() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    std::fs::write(path("key"), "0123456789abcdef0123456789abcdef\n").expect("writes");
    let (url, key) = (path("archive"), path("key"));
    let flags = ["--archive", &url, "--archive-interval", "200ms", "--archive-key-file", &key];
    let mut server = server::members(&["default"]).remove(0).with(&flags);
    server.start();
    server.ready().await;
    ctl(&server, &["put", "k", "a value that nobody reads"]);
    archived(&[&server]).await;
    server.kill();
    std::fs::remove_dir_all(server.data()).expect("it is there");

    server.start();
    let (status, printed) = server.ends();
    assert!(!status.success() && printed.contains("--archive-restore"), "{printed}");
    let mut server = server.with(&["--archive-restore"]);
    server.start();
    server.ready().await;
    assert_eq!(ctl(&server, &["get", "k"]), "k\na value that nobody reads\n");
    // This is another cluster now, which continues the archive.
    ctl(&server, &["put", "k", "b"]);
    archived(&[&server]).await;
    let list = archive(&[], &["list", &url, "--archive-key-file", &key]);
    assert_eq!(text(&list).lines().count(), 3, "two clusters: {}", text(&list));

    // A cluster with data of its own is not a continuation.
    let mut other = server::one().await;
    other.kill();
    let mut other = other.with(&flags);
    other.start();
    let since = Instant::now();
    while !other.printed().contains("has the history of another cluster") {
        assert!(since.elapsed() < WAIT, "{}", other.printed());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_frees_space_while_changes_are_archived() {
    let dir = tempfile::tempdir().expect("a directory");
    let flags = ["--archive", dir.path().to_str().expect("a name"), "--archive-interval", "200ms"];
    let mut server = server::members(&["default"]).remove(0).with(&flags);
    server.start();
    server.ready().await;
    let large = "x".repeat(1_000_000);
    for value in [&*large, "small"] {
        server.kv().put(server::put("k", value)).await.expect("it writes");
    }
    archived(&[&server]).await;
    ctl(&server, &["compact", "3"]);
    let since = Instant::now();
    loop {
        ctl(&server, &["put", "more", "changes"]);
        let status = ctl(&server, &["endpoint", "status", "-w", "json"]);
        let status: serde_json::Value = serde_json::from_str(&status).expect("it is JSON");
        if status[0]["Status"]["dbSizeInUse"].as_u64().expect("a size") < 500_000 {
            break;
        }
        assert!(since.elapsed() < 3 * WAIT, "the large value is still there: {status}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
