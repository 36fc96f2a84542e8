//! Chaos and its file, and the route that gives each test a cluster.

use std::io::{BufRead as _, BufReader};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::Path;
use std::process::{Child, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

use super::command::{kvorum, output, script};
use crate::common::server::free_port;
use crate::common::wait::eventually;
use crate::common::wait_for_exit;
use crate::routes::transport::http;
use crate::signals;

async fn ask(method: &str, url: &str, body: &str) -> (u16, String) {
    let (address, path) = url.trim_start_matches("http://").split_once('/').expect("a path");
    let (status, text) = http(address, &format!("{method} /{path}"), "", body.as_bytes()).await;
    (status, text.split_once("\r\n\r\n").expect("a body").1.into())
}

/// `kvorum test --serve` in a process group of its own, and its URL.
fn serve() -> (Child, String) {
    signals::reset_for_children();
    let mut serve = kvorum(&["test", "--serve"]);
    serve.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut serve = serve.spawn().expect("run kvorum");
    let printed = BufReader::new(serve.stdout.take().expect("the stream is piped"));
    (serve, printed.lines().next().expect("a line").expect("text"))
}

#[test]
fn a_failing_run_of_chaos_leaves_a_file_that_repeats_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let lines = "for i in $(seq 1000); do ctl put k v >/dev/null || exit 3; done";
    let run = |flags: &[&str]| output(script(flags, lines).current_dir(&dir));
    let first =
        run(&["--chaos", "--seed=7", "--faults=lose-answer,crash", "--exclude-faults=crash"]);
    let end = "--replay kvorum-chaos-7.txt\nkvorum test: --chaos --faults lose-answer,crash \
        --exclude-faults crash --seed 7 repeats these faults\n";
    assert!(first.code == Some(3) && first.err.ends_with(end), "{first:?}");
    assert!(first.err.contains("  lose-next-answer\n") && first.err.contains("but was applied"));

    let file = dir.path().join("kvorum-chaos-7.txt");
    let text = std::fs::read_to_string(&file).expect("the file");
    let edited = format!("\u{feff}{}[gone]\n1s heal", text.replace("lose-next-answer", "no-space"));
    std::fs::write(&file, edited.replace('\n', "\r\n")).expect("write");
    let again = run(&["--replay", "kvorum-chaos-7.txt"]);
    assert!(again.code == Some(3) && again.err.contains("database space exceeded"), "{again:?}");
    assert!(again.err.contains("the faults for gone were not replayed"), "{again:?}");

    let by_time = "0s expire-lease any\n0s crash m7\n0s no-space\n1000s heal";
    std::fs::write(&file, by_time).expect("write");
    let vain = run(&["--replay", "kvorum-chaos-7.txt"]);
    assert!(vain.err.contains("has ended after 3 of its 4 faults"), "{vain:?}");
    assert!(vain.err.contains("without effect in the shared cluster: 2. expire-lease"), "{vain:?}");
}

#[test]
fn chaos_waits_for_a_client_and_suspicions_change_no_exit_code() {
    let idle = output(&mut kvorum(&["test", "--chaos", "sleep", "1"]));
    let lines: Vec<_> = idle.err.lines().collect();
    assert!(matches!(lines[..], [_, end] if end.contains("no client has made")), "{idle:?}");

    let lines = r#""$0" ctl fault lose-answer k; ctl put k 1; ctl put k 2"#;
    let lost = output(&mut script(&[], lines));
    assert!(lost.code == Some(0) && lost.err.contains("kvorum test: suspicions"), "{lost:?}");
}

#[tokio::test]
async fn a_signal_leaves_no_certificates() {
    for signal in [Signal::INT, Signal::KILL] {
        let (mut serve, url) = serve();
        let answer = ask("POST", &url, r#"{"members": 1, "tls": true}"#).await.1;
        let cluster: Value = serde_json::from_str(&answer).expect("JSON");
        let dir = Path::new(cluster["key_file"].as_str().expect("a file")).with_file_name("");
        assert!(dir.exists());
        kill_process_group(Pid::from_child(&serve), signal).expect("send a signal");
        assert_eq!(wait_for_exit(&mut serve).signal(), Some(signal.as_raw()));
        eventually("the certificates are removed", async || !dir.exists()).await;
    }
}

#[tokio::test]
async fn a_cluster_can_have_a_fixed_port_again_and_again() {
    let (port, (mut serve, url)) = (free_port(), serve());
    let (settings, flag) =
        (format!(r#"{{"members": 1, "port": {port}}}"#), format!("--port={port}"));
    let cluster: Value = serde_json::from_str(&ask("POST", &url, &settings).await.1).expect("JSON");
    assert_eq!(cluster["endpoints"][0], format!("http://127.0.0.1:{port}"));
    let (status, text) = ask("POST", &url, &settings).await;
    assert!(status == 400 && text.contains(&format!("port {port} on 127.0.0.1 cannot")), "{text}");
    let (status, text) = ask("POST", &url, r#"{"members": 2, "port": 65535}"#).await;
    assert!(status == 400 && text.contains("between 1 and 65535"), "{text}");
    ask("POST", cluster["faults"].as_str().expect("a URL"), "lose-answer k").await;
    let report = ask("DELETE", cluster["url"].as_str().expect("a URL"), "").await.1;
    assert!(report.contains("armed, and never fired:\nlose-answer \"k\"\n"), "{report}");
    drop(serve.stdin.take());
    wait_for_exit(&mut serve);
    for _ in 0..2 {
        let lines = r#"ctl put k v; "$0" ctl fault restart m1; ctl get k; echo "$ETCD_ENDPOINTS""#;
        let ended = output(&mut script(&["--members=1", &flag], lines));
        assert_eq!(ended.out, format!("OK\nm1\nk\nv\nhttp://127.0.0.1:{port}\n"), "{ended:?}");
    }
}

#[test]
fn a_named_client_finds_its_own_ports_in_the_list_of_members() {
    let lines = r#"set -e; own=$("$0" ctl fault client ann); echo "$own"; echo "$ETCD_ENDPOINTS"
        for urls in "$own" "$ETCD_ENDPOINTS"; do
            "$0" ctl --endpoints="$urls" member list | sort -t, -k3 | cut -d, -f5 | xargs | tr ' ' ,
        done"#;
    let ended = output(&mut script(&[], lines));
    let lines = Vec::from_iter(ended.out.lines());
    assert!(lines.len() == 4 && lines[..2] == lines[2..] && lines[0] != lines[1], "{ended:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_starts_a_cluster_and_another_ends_it() {
    let (mut serve, url) = serve();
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
    let keys = Path::new(field("/key_file")).with_file_name("");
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
