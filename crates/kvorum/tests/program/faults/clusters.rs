//! Chaos and its file, and the route that gives each test a cluster.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use serde_json::Value;

use super::command::{kvorum, output, script};
use crate::common::wait_for_exit;
use crate::routes::transport::http;

async fn ask(method: &str, url: &str, body: &str) -> (u16, String) {
    let (address, path) = url.trim_start_matches("http://").split_once('/').expect("a path");
    let (status, text) = http(address, &format!("{method} /{path}"), "", body.as_bytes()).await;
    (status, text.split_once("\r\n\r\n").expect("a body").1.into())
}

#[test]
fn a_failing_run_of_chaos_leaves_a_file_that_repeats_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let lines = "for i in $(seq 1000); do ctl put k v >/dev/null || exit 3; done";
    let run = |flags: &[&str]| output(script(flags, lines).current_dir(&dir));
    let first =
        run(&["--chaos", "--seed=7", "--faults=lose-answer,crash", "--exclude-faults=crash"]);
    let end = "--replay kvorum-chaos-7.txt\nkvorum test: --chaos --seed 7 repeats these faults\n";
    assert!(first.code == Some(3) && first.err.ends_with(end), "{first:?}");
    assert!(first.err.contains("  lose-next-answer\n") && first.err.contains("reported as failed"));

    let file = dir.path().join("kvorum-chaos-7.txt");
    let text = std::fs::read_to_string(&file).expect("the file");
    let edited = format!("\u{feff}{}[gone]\n1s heal", text.replace("lose-next-answer", "no-space"));
    std::fs::write(&file, edited.replace('\n', "\r\n")).expect("write");
    let again = run(&["--replay", "kvorum-chaos-7.txt"]);
    assert!(again.code == Some(3) && again.err.contains("database space exceeded"), "{again:?}");
    assert!(again.err.contains("the faults for gone were not replayed"), "{again:?}");

    std::fs::write(&file, "0s expire-lease any\n0s crash m7\n100s heal").expect("write");
    let mut vain = script(&["--replay", "kvorum-chaos-7.txt"], "ctl put k v; sleep 2");
    let vain = output(vain.current_dir(&dir));
    assert!(vain.err.contains("has ended after 2 of its 3 faults"), "{vain:?}");
    assert!(vain.err.contains("without effect in the shared cluster: 2. expire-lease"), "{vain:?}");
}

#[test]
fn chaos_waits_for_a_client_and_suspicions_change_no_exit_code() {
    let idle = output(&mut kvorum(&["test", "--chaos", "sleep", "1"]));
    let lines: Vec<_> = idle.err.lines().collect();
    assert!(matches!(lines[..], [_, end] if end.contains("no client has made")), "{idle:?}");

    let lost = output(&mut script(&[], r#""$0" ctl fault lose-answer k; ctl put k v; true"#));
    assert!(lost.code == Some(0) && lost.err.contains("kvorum test: suspicions"), "{lost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_starts_a_cluster_and_another_ends_it() {
    let mut serve = kvorum(&["test", "--serve"]);
    let mut serve = serve.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("run kvorum");
    let printed = BufReader::new(serve.stdout.take().expect("the stream is piped"));
    let url = printed.lines().next().expect("a line").expect("text");
    for (settings, reason) in [
        (r#"{"member": 1}"#, "unknown field `member`"),
        (r#"{"members": 0}"#, "1 to 9 members"),
        (r#"{"flags": {"nonsense": 1}}"#, "--nonsense"),
        (r#"{"failover_timeout": "2h"}"#, "60s at most"),
        (r#"{"users": [{"name": "root", "password": "a", "prefix": "a"}]}"#, "has no prefix"),
    ] {
        let (status, text) = ask("POST", &url, settings).await;
        assert!(status == 400 && text.contains(reason), "{settings}: {text}");
    }
    assert_eq!(ask("POST", &url[..url.len() - 1], "").await.0, 404);

    let users = r#"[{"name": "ann", "password": "pw", "prefix": "ann/"}]"#;
    let settings = format!(r#"{{"members": 1, "client_certificates": true, "users": {users}}}"#);
    let cluster: Value = serde_json::from_str(&ask("POST", &url, &settings).await.1).expect("JSON");
    let field = |path: &str| cluster.pointer(path).and_then(Value::as_str).expect(path);
    let keys = std::path::Path::new(field("/key_file")).with_file_name("");
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&keys.metadata().expect("look")) & 0o77, 0);
    let put = |key, more: &[&str]| {
        let server = ["--endpoints", field("/endpoints/0"), "--cacert", field("/ca_file")];
        let line =
            [&["ctl", "put", key, "v", "--user=ann:pw", "--dial-timeout=1s"], &server[..], more];
        output(&mut kvorum(&line.concat()))
    };
    let certificate = ["--cert", field("/cert_file"), "--key", field("/key_file")];
    assert_eq!(put("ann/k", &certificate).out, "OK\n");
    assert!(put("bob/k", &certificate).err.contains("permission denied"));
    assert_eq!(put("ann/k", &[]).code, Some(2));
    assert_eq!(ask("POST", field("/faults"), "leader").await, (200, "m1".into()));

    let (status, report) = ask("DELETE", field("/url"), "").await;
    assert!(status == 200 && report.contains("m1: Put: etcdserver: permission denied"), "{report}");
    assert!(!std::fs::exists(field("/ca_file")).expect("look"));
    assert_eq!(ask("DELETE", field("/url"), "").await.0, 404);
    drop(serve.stdin.take());
    assert!(wait_for_exit(&mut serve).success());
}
