//! Starts servers on data directories of all earlier formats. Each `tests/directories/NAME.tar.gz`
//! was written by an earlier `kvorum server`, and `NAME.txt` records the answers of that server.
//! The current build must give the same answers, raise each cluster to its level, enrol the keys of
//! the members, and take a write.
//!
//! `KVORUM_KEEP_DIRECTORY=NAME cargo test -p kvorum --test program directories` saves a new such
//! fixture, written by the current build.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::common::ctl::{KVORUM, ctl, ctl_as, ctl_at, try_ctl};
use crate::common::server::{Server, members, start_all};
use crate::common::wait::{eventually, until_ok_blocking};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/directories");

/// The requests whose answers are recorded for a new fixture. Keys and values are in base64. `AA==`
/// is the lowest key; as a range end it means that the range is open.
const REQUESTS: &[(&str, &str)] = &[
    ("/v3/kv/range", r#"{"key":"AA==","range_end":"AA=="}"#),
    ("/v3/kv/range", r#"{"key":"AA==","range_end":"AA==","revision":"25"}"#),
    ("/v3/kv/range", r#"{"key":"AA==","range_end":"AA==","revision":"24"}"#),
    ("/v3/lease/leases", "{}"),
    ("/v3/lease/timetolive", r#"{"ID":"7","keys":true}"#),
    ("/v3/lease/timetolive", r#"{"ID":"8","keys":true}"#),
    ("/v3/maintenance/alarm", "{}"),
    ("/v3/maintenance/hashkv", r#"{"revision":"30"}"#),
    ("/v3/maintenance/hashkv", "{}"),
];

/// Writes data to a new directory.
async fn fill(server: &Server) {
    let put = |n: u32| async move {
        let (key, value) = (base64(&format!("k{}", n % 10)), base64(&format!("value {n}")));
        post(server, "/v3/kv/put", &json!({ "key": key, "value": value }).to_string()).await;
    };
    for n in 0..30 {
        put(n).await;
    }
    for (id, ttl) in [("7", "1000000"), ("8", "2000000")] {
        post(server, "/v3/lease/grant", &json!({ "ID": id, "TTL": ttl }).to_string()).await;
    }
    let leased = json!({ "key": base64("leased"), "value": base64("7"), "lease": "7" });
    let delete = json!({ "key": base64("k1") });
    let txn = json!({ "success": [{ "request_put": leased }, { "request_delete_range": delete }] });
    post(server, "/v3/kv/txn", &txn.to_string()).await;
    // Compact physically, to force the changes so far into the store's file.
    post(server, "/v3/kv/compaction", r#"{"revision":"25","physical":true}"#).await;
    for n in 30..39 {
        put(n).await;
    }
    let member = &post(server, "/v3/maintenance/status", "{}").await["header"]["member_id"];
    let alarm = json!({ "action": "ACTIVATE", "memberID": member, "alarm": "NOSPACE" });
    post(server, "/v3/maintenance/alarm", &alarm.to_string()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn directories_of_all_versions_are_served() {
    if let Ok(name) = env::var("KVORUM_KEEP_DIRECTORY") {
        save_fixture(&name).await;
    }
    let files = fs::read_dir(FIXTURES).expect("list the directory");
    let files = files.map(|file| file.expect("list the directory").path());
    let mut archives: Vec<_> =
        files.filter(|file| file.extension().is_some_and(|end| end == "gz")).collect();
    archives.sort();
    assert!(!archives.is_empty(), "no fixtures found in {FIXTURES}");
    for archive in archives {
        let mut server = members(&["default"]).remove(0);
        fs::create_dir(server.data()).expect("create a directory");
        tar(&["-xzf"], &archive, &server.data(), &[]);
        server.start_and_wait().await;
        check_answers(&server, &answers_path(&archive)).await;
        // Clear the alarm that the fixture contains, so that the server accepts writes.
        let member = &post(&server, "/v3/maintenance/status", "{}").await["header"]["member_id"];
        let alarm = json!({ "action": "DEACTIVATE", "memberID": member, "alarm": "NOSPACE" });
        post(&server, "/v3/maintenance/alarm", &alarm.to_string()).await;
        check_upgraded(&[server], &[]).await;
    }
}

/// Replays a file of alternating request and answer lines, and compares the answers.
async fn check_answers(server: &Server, file: &Path) {
    let expected = fs::read_to_string(file).expect("read the file");
    let lines: Vec<&str> = expected.lines().collect();
    assert!(!lines.is_empty());
    for request in lines.chunks(2) {
        let [request, expected] = request else { panic!("a request has no answer") };
        let (path, body) = request.split_once(' ').expect("a path and a body");
        let answer = post(server, path, body).await.to_string();
        assert_eq!(answer, *expected, "{}: {request}", file.display());
    }
}

/// The fixture `v0` is a cluster of three, from before the first release.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_an_early_version_is_upgraded_member_by_member() {
    let fixtures = Path::new(FIXTURES).join("v0");
    let mut servers = members(&["a", "b", "c"]);
    for server in &servers {
        fs::create_dir(server.data()).expect("create a directory");
        tar(&["-xzf"], &fixtures.join(format!("{}.tar.gz", server.name)), &server.data(), &[]);
    }
    start_all(&mut servers[..2]).await;
    check_answers(&servers[0], &fixtures.join("answers.txt")).await;
    // Without the third member, the cluster keeps its level, and so has no keys.
    let listed = try_ctl(&servers[0], "member list");
    assert!(listed.err.contains("these members have no key yet"), "{listed:?}");
    let removed = try_ctl(&servers[0], "member remove --without-key");
    assert!(removed.code == Some(1) && removed.err.contains("no member has a key"), "{removed:?}");

    servers[2].start_and_wait().await;
    // A hash is of the member's own store, so a linearizable read lets that catch up first.
    wait_for_read(&servers[2], &[]);
    let hash = ["endpoint", "hashkv", "--rev", "630"];
    assert!(ctl(&servers[2], &hash).contains("3519986490"));
    check_upgraded(&servers, &[]).await;
    assert!(servers[0].terminate().success());
    // Restart, to check that the member can read its upgraded directory.
    servers[0].start_and_wait().await;
    assert_eq!(ctl(&servers[0], &["get", "upgraded"]), "upgraded\nc\n");
}

/// The commits whose fixtures have the directories of a cluster of three. With each, the revision,
/// compact revision and hash that it has answered.
const RELEASES: [(&str, [u32; 3]); 9] = [
    ("e0f094e", [414, 200, 2_811_931_912]),
    ("2da540c0", [362, 200, 2_619_846_039]),
    ("3a1c10af", [360, 200, 1_977_114_246]),
    ("fec41e93", [349, 200, 2_045_005_315]),
    ("fc59a8ba", [349, 200, 1_481_509_298]),
    ("493af0a9", [349, 200, 1_375_183_363]),
    ("8360f6e9", [349, 200, 4_282_984_708]),
    ("15f7ac77", [349, 200, 91_291_159]),
    ("5bde41c4", [349, 200, 2_072_191_197]),
];

/// The first of them whose fixtures also have an encrypted archive, and a restored backup.
const FIRST_WITH_ARCHIVE: usize = 1;
const FIRST_WITH_RESTORE: usize = 2;

const AS_ROOT: [&str; 2] = ["--user", "root:secret"];

/// The releases run one after the other, because their members have the same peer URLs.
#[tokio::test(flavor = "multi_thread")]
async fn the_clusters_and_the_archives_of_releases_are_opened() {
    for (index, (release, hash)) in RELEASES.into_iter().enumerate() {
        println!("the data of {release}");
        let dir = tempfile::tempdir().expect("create a temp dir");
        tar(&["-xzf"], &Path::new(FIXTURES).join(release).join("servers.tar.gz"), dir.path(), &[]);
        let path = |name: &str| dir.path().join(name).display().to_string();
        let keys = upgrade_cluster(&dir.path().join("m"), hash).await;

        if index >= FIRST_WITH_ARCHIVE {
            let mut restored = members(&["default"]).remove(0);
            let mut restore = Command::new(KVORUM);
            restore.args(["ctl", "archive", "restore", &path("archive")]);
            restore.args(["--archive-key-file", &path("archive.key")]);
            let output = restore.arg("--data-dir").arg(restored.data()).output();
            let output = output.expect("run the command");
            assert!(output.status.success(), "{output:?}");
            restored.start();
            check_release(&restored, hash);
            assert_eq!(ctl_as(&restored, "root:secret", &ALL_KEYS), keys);
        }
        // The release has not started this directory.
        if index >= FIRST_WITH_RESTORE {
            let mut restored = members(&["default"]).remove(0).at(path("restored").into());
            restored.start();
            check_release(&restored, hash);
            check_upgraded(&[restored], &AS_ROOT).await;
        }
    }
}

/// The release has taken over an etcd with the key `before`, and has then put `after`.
#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_a_release_took_over_from_etcd_is_opened() {
    open_taken_over("fec41e93", false).await;
    // The manual of this release advises to delete `member`.
    open_taken_over("fec41e93", true).await;
    open_taken_over("fc59a8ba", false).await;
}

async fn open_taken_over(release: &str, is_member_deleted: bool) {
    let mut server = members(&["taken-over"]).remove(0);
    fs::create_dir(server.data()).expect("create a directory");
    let archive = Path::new(FIXTURES).join(release).join("taken-over.tar.gz");
    tar(&["-xzf"], &archive, &server.data(), &[]);
    if is_member_deleted {
        fs::remove_dir_all(server.data().join("member")).expect("remove the directory");
    }
    server.start_and_wait().await;
    assert!(server.data().join("member/snap/db").exists());
    assert!(!server.data().join("member/wal").exists());
    let keys = |server: &Server| ctl(server, &[&ALL_KEYS[..], &["--keys-only"]].concat());
    assert_eq!(keys(&server), "after\n\nbefore\n\n");
    ctl(&server, &["put", "new", "value"]);
    assert!(server.terminate().success());
    server.start_and_wait().await;
    assert_eq!(keys(&server), "after\n\nbefore\n\nnew\n\n");
    check_upgraded(&[server], &[]).await;
}

const ALL_KEYS: [&str; 3] = ["get", "", "--from-key"];

/// Starts the cluster in `dir`, and restarts one member after the other while it takes writes.
/// Until then they run the program in `KVORUM_RELEASE`, if that is set. Returns its keys.
async fn upgrade_cluster(dir: &Path, hash: [u32; 3]) -> String {
    let program = env::var("KVORUM_RELEASE").unwrap_or(KVORUM.into());
    let at_fixture = |(mut server, peer): (Server, u16)| {
        // The members dial the peer URLs that their directories have.
        server.peer = peer;
        server.install(&program);
        let data = dir.join(&server.name);
        server.at(data).with_short_timeouts()
    };
    let mut servers: Vec<_> =
        members(&["a", "b", "c"]).into_iter().zip(7480..).map(at_fixture).collect();
    servers.iter_mut().for_each(Server::start);
    servers.iter().for_each(|server| check_release(server, hash));
    let keys = ctl_as(&servers[0], "root:secret", &ALL_KEYS);
    for index in 0..servers.len() {
        assert!(servers[index].terminate().success());
        let (name, other) = (servers[index].name.clone(), &servers[(index + 1) % 3]);
        wait_for_login(other);
        ctl_as(other, "root:secret", &["put", "new", &name]);
        servers[index].install(KVORUM);
        servers[index].start();
        wait_for_login(&servers[index]);
        assert_eq!(
            ctl_as(&servers[index], "root:secret", &["get", "new"]),
            format!("new\n{name}\n")
        );
    }
    check_upgraded(&servers, &AS_ROOT).await;
    // A member of this version compares its data after its start.
    until_ok_blocking(|| {
        let has_compared = servers.iter().any(|server| server.printed().contains("equals that of"));
        has_compared.then_some(()).ok_or_else(|| format!("no comparison: {}", servers[0].printed()))
    });
    assert!(servers.iter().all(|server| !server.printed().contains("differs")));
    keys
}

/// Waits until each member has the current level and knows the keys of all, and writes through it.
async fn check_upgraded(servers: &[Server], login: &[&str]) {
    for server in servers {
        let has_level =
            async || server.metric("kvorum_cluster_level").await == u64::from(node::LEVEL);
        eventually("the current level", has_level).await;
        let run = |args: &[&str]| ctl_at(&server.address(), &[login, args].concat(), b"");
        // The list comes with a note that names the members without a key.
        until_ok_blocking(|| match run(&["member", "list"]) {
            listed if listed.code == Some(0) && listed.err.is_empty() => Ok(()),
            listed => Err(format!("{listed:?}")),
        });
        let put = run(&["put", "upgraded", &server.name]);
        assert_eq!(put.code, Some(0), "{put:?}");
        assert_eq!(run(&["get", "upgraded"]).out, format!("upgraded\n{}\n", server.name));
    }
}

/// Waits by a read with a login, because authentication is enabled.
fn wait_for_login(server: &Server) {
    wait_for_read(server, &AS_ROOT);
}

/// Waits until a linearizable read succeeds.
fn wait_for_read(server: &Server, login: &[&str]) {
    let read = [login, &["get", "a"]].concat();
    until_ok_blocking(|| match ctl_at(&server.address(), &read, b"").code {
        Some(0) => Ok(()),
        _ => Err(format!("the server is not ready: {}", server.printed())),
    });
}

/// Compares a server with what its release has answered.
fn check_release(server: &Server, expected: [u32; 3]) {
    wait_for_login(server);
    let root = |args: &[&str]| ctl_as(server, "root:secret", args);
    assert_eq!(root(&["user", "list"]), "ann\nroot\n");
    assert!(ctl_as(server, "ann:pw", &["user", "get", "ann"]).starts_with("User: ann\n"));
    assert!(root(&["lease", "list"]).starts_with("found 2 leases\n"));
    let hash = root(&["endpoint", "hashkv", "-w", "json"]);
    let hash = &serde_json::from_str::<Value>(&hash).expect("JSON")[0]["HashKV"];
    let found = json!([hash["header"]["revision"], hash["compact_revision"], hash["hash"]]);
    assert_eq!(found, json!(expected), "{}", server.name);
}

/// Saves a directory and the answers of its server.
async fn save_fixture(name: &str) {
    // Flush every ten entries, so that the fixture has data in the store's file as well as the log.
    let mut server = members(&["default"]).remove(0).with(&["--snapshot-count", "10"]);
    server.start_and_wait().await;
    fill(&server).await;
    let mut answers = String::new();
    for (path, body) in REQUESTS {
        answers += &format!("{path} {body}\n{}\n", post(&server, path, body).await);
    }
    assert!(server.terminate().success());
    let archive = Path::new(FIXTURES).join(format!("{name}.tar.gz"));
    fs::write(answers_path(&archive), answers).expect("write the file");
    // Exclude files without data: `reserve` only preallocates disk space.
    tar(&["--exclude=./reserve", "--exclude=./lock", "-czf"], &archive, &server.data(), &["."]);
}

fn answers_path(archive: &Path) -> PathBuf {
    archive.with_extension("").with_extension("txt")
}

fn tar(before_args: &[&str], archive: &Path, directory: &Path, after_args: &[&str]) {
    let mut tar = Command::new("tar");
    tar.args(before_args).arg(archive).arg("-C").arg(directory).args(after_args);
    assert!(tar.status().expect("run tar").success(), "{}", archive.display());
}

/// Calls the JSON gateway. Returns the answer without the fields that change over time.
async fn post(server: &Server, path: &str, body: &str) -> Value {
    let (address, length) = (server.address(), body.len());
    let mut stream = TcpStream::connect(&address).await.expect("connect");
    let request = format!(
        "POST {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.expect("write");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("read the response");
    let (_, json) = answer.split_once("\r\n\r\n").expect("a head and a body");
    let mut json: Value = serde_json::from_str(json).expect("JSON");
    for (part, field) in [("/header", "raft_term"), ("", "TTL")] {
        if let Some(part) = json.pointer_mut(part).and_then(Value::as_object_mut) {
            part.remove(field);
        }
    }
    json
}

fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}
