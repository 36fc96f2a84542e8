//! Starts servers on data directories of all earlier formats. Each `tests/directories/NAME.tar.gz`
//! was written by an earlier `kvorum server`, and the file next to it has the answers of that
//! server. They must not change.
//!
//! `KVORUM_KEEP_DIRECTORY=NAME cargo test -p kvorum --test program directories` adds a directory
//! of this build.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::common::server::{Server, members};

const KEPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/directories");

/// The requests to a new directory. Keys and values are in base64. `AA==` is the lowest key; as an
/// end it means no end.
const QUESTIONS: &[(&str, &str)] = &[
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
        ask(server, "/v3/kv/put", &json!({ "key": key, "value": value }).to_string()).await;
    };
    for n in 0..30 {
        put(n).await;
    }
    for (id, ttl) in [("7", "1000000"), ("8", "2000000")] {
        ask(server, "/v3/lease/grant", &json!({ "ID": id, "TTL": ttl }).to_string()).await;
    }
    let leased = json!({ "key": base64("leased"), "value": base64("7"), "lease": "7" });
    let delete = json!({ "key": base64("k1") });
    let both =
        json!({ "success": [{ "request_put": leased }, { "request_delete_range": delete }] });
    ask(server, "/v3/kv/txn", &both.to_string()).await;
    // The answer comes only when the changes are in the store, and not only in the log.
    ask(server, "/v3/kv/compaction", r#"{"revision":"25","physical":true}"#).await;
    for n in 30..39 {
        put(n).await;
    }
    let member = &ask(server, "/v3/maintenance/status", "{}").await["header"]["member_id"];
    let alarm = json!({ "action": "ACTIVATE", "memberID": member, "alarm": "NOSPACE" });
    ask(server, "/v3/maintenance/alarm", &alarm.to_string()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn directories_of_all_versions_are_served() {
    if let Ok(name) = env::var("KVORUM_KEEP_DIRECTORY") {
        keep(&name).await;
    }
    let files = fs::read_dir(KEPT).expect("there are some");
    let files = files.map(|file| file.expect("it can be listed").path());
    let mut archives: Vec<_> =
        files.filter(|file| file.extension().is_some_and(|end| end == "gz")).collect();
    archives.sort();
    assert!(!archives.is_empty(), "no directory is kept in {KEPT}");
    for archive in archives {
        let mut server = members(&["default"]).remove(0);
        fs::create_dir(server.data()).expect("it is new");
        tar(&["-xzf"], &archive, &server.data(), &[]);
        server.start();
        server.ready().await;
        check_answers(&server, &answers_of(&archive)).await;
        // The server also accepts writes.
        let member = &ask(&server, "/v3/maintenance/status", "{}").await["header"]["member_id"];
        let alarm = json!({ "action": "DEACTIVATE", "memberID": member, "alarm": "NOSPACE" });
        ask(&server, "/v3/maintenance/alarm", &alarm.to_string()).await;
        let key = base64("new");
        ask(&server, "/v3/kv/put", &json!({ "key": key }).to_string()).await;
        let read = ask(&server, "/v3/kv/range", &json!({ "key": key }).to_string()).await;
        assert_eq!(read["count"], "1", "{}", archive.display());
    }
}

/// Sends the requests in a file, where each answer is in the line after its request.
async fn check_answers(server: &Server, file: &Path) {
    let known = fs::read_to_string(file).expect("the answers are there");
    let lines: Vec<&str> = known.lines().collect();
    assert!(!lines.is_empty());
    for question in lines.chunks(2) {
        let [question, known] = question else { panic!("a question has an answer") };
        let (path, body) = question.split_once(' ').expect("a path and a body");
        let answer = ask(server, path, body).await.to_string();
        assert_eq!(answer, *known, "{}: {question}", file.display());
    }
}

/// `v0` has two of three members of a version from before the first release.
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_an_early_version_is_upgraded_member_by_member() {
    let kept = Path::new(KEPT).join("v0");
    let mut servers = members(&["a", "b", "c"]);
    for server in &mut servers[..2] {
        fs::create_dir(server.data()).expect("it is new");
        tar(&["-xzf"], &kept.join(format!("{}.tar.gz", server.name)), &server.data(), &[]);
        // The first member has no majority, and waits for the second.
        server.start();
    }
    servers[0].ready().await;
    check_answers(&servers[0], &kept.join("answers.txt")).await;
    let key = base64("new");
    ask(&servers[0], "/v3/kv/put", &json!({ "key": key }).to_string()).await;
    assert!(servers[0].terminate().success());
    // The directory has now the current format.
    servers[0].start();
    servers[0].ready().await;
    let read = ask(&servers[0], "/v3/kv/range", &json!({ "key": key }).to_string()).await;
    assert_eq!(read["count"], "1");
}

/// Saves a directory and the answers of its server.
async fn keep(name: &str) {
    // All but the last ten entries are flushed to the store.
    let mut server = members(&["default"]).remove(0).with(&["--snapshot-count", "10"]);
    server.start();
    server.ready().await;
    fill(&server).await;
    let mut answers = String::new();
    for (path, body) in QUESTIONS {
        answers += &format!("{path} {body}\n{}\n", ask(&server, path, body).await);
    }
    assert!(server.terminate().success());
    let archive = Path::new(KEPT).join(format!("{name}.tar.gz"));
    fs::write(answers_of(&archive), answers).expect("it can be written");
    // The reserve contains no data.
    tar(&["--exclude=./reserve", "--exclude=./lock", "-czf"], &archive, &server.data(), &["."]);
}

fn answers_of(archive: &Path) -> PathBuf {
    archive.with_extension("").with_extension("txt")
}

fn tar(first: &[&str], archive: &Path, directory: &Path, last: &[&str]) {
    let mut tar = Command::new("tar");
    tar.args(first).arg(archive).arg("-C").arg(directory).args(last);
    assert!(tar.status().expect("there is a tar").success(), "{}", archive.display());
}

/// The answer to a call, without values that change with time.
async fn ask(server: &Server, path: &str, body: &str) -> Value {
    let (address, length) = (server.address(), body.len());
    let mut stream = TcpStream::connect(&address).await.expect("it listens");
    let request = format!(
        "POST {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("it answers");
    let (_, json) = answer.split_once("\r\n\r\n").expect("a head and a body");
    let mut json: Value = serde_json::from_str(json).expect("JSON");
    for (part, changes) in [("/header", "raft_term"), ("", "TTL")] {
        if let Some(part) = json.pointer_mut(part).and_then(Value::as_object_mut) {
            part.remove(changes);
        }
    }
    json
}

fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}
