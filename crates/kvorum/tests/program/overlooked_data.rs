//! A server does not start empty while data lies where etcd would look for it.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use crate::common::ctl::ctl;
use crate::common::server::{self, Server, free_port};
use crate::common::wait::until_ok_blocking;

/// Starts a server without `--data-dir` in `dir`, and returns what it prints until it serves or
/// exits.
fn start_in(dir: &Path, flags: &[&str]) -> String {
    let [client, peer] = [(); 2].map(|()| format!("http://127.0.0.1:{}", free_port()));
    let mut child = Command::new(env!("CARGO_BIN_EXE_kvorum"))
        .args(["server", "--listen-client-urls", &client, "--advertise-client-urls", &client])
        .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
        .args(flags)
        .current_dir(dir)
        .stderr(File::create(dir.join("stderr")).expect("create a file"))
        .spawn()
        .expect("spawn the process");
    let printed = until_ok_blocking(|| {
        let has_exited = child.try_wait().expect("ask for the status").is_some();
        let printed = fs::read_to_string(dir.join("stderr")).expect("read the file");
        if has_exited || printed.contains("clients are served") {
            Ok(printed)
        } else {
            Err(printed)
        }
    });
    child.kill().expect("end the process");
    child.wait().expect("wait for the process");
    printed
}

fn refusal(mut server: Server) -> String {
    server.start();
    let (status, printed) = server.wait_for_exit();
    assert!(!status.success(), "{printed}");
    printed
}

#[test]
fn data_in_etcds_default_directory_needs_a_choice() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    fs::create_dir_all(dir.path().join("a.1.etcd/member/wal")).expect("create a directory");
    let printed = start_in(dir.path(), &["--name=a.1"]);
    for choice in ["add --data-dir a.1.etcd", "add --data-dir a.1.kvorum"] {
        assert!(printed.contains(choice), "{printed}");
    }
    assert!(!dir.path().join("a.1.kvorum").exists());
    // Once the member has data of its own, it needs the flag no more.
    for flags in [&["--name=b"][..], &["--name=a.1", "--data-dir=a.1.kvorum"], &["--name=a.1"]] {
        let printed = start_in(dir.path(), flags);
        assert!(printed.contains("clients are served"), "{flags:?}: {printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_in_the_wal_dir_stops_only_a_first_start() {
    let wal = tempfile::tempdir().expect("create a temp dir");
    let flag = format!("--wal-dir={}", wal.path().display());
    let mut started = server::members(&["default"]).remove(0).with(&[&flag]);
    started.start_and_wait().await;
    started.terminate();
    fs::write(wal.path().join("0000000000000000-0000000000000000.wal"), "").expect("write");
    started.start_and_wait().await;
    let printed = refusal(server::members(&["default"]).remove(0).with(&[&flag]));
    assert!(printed.contains("has the log of an etcd"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_without_keys_and_log_starts_only_if_it_is_a_backup() {
    const HASH_BYTES: usize = 32;
    let source = server::start_one().await;
    let dir = tempfile::tempdir().expect("create a temp dir");
    let file = dir.path().join("empty.db");
    ctl(&source, &["snapshot", "save", &file.display().to_string()]);
    let backup = fs::read(file).expect("read the backup");
    let with_database = |bytes: &[u8]| {
        let server = server::members(&["default"]).remove(0);
        fs::create_dir_all(server.data().join("member/snap")).expect("create a directory");
        fs::write(server.data().join("member/snap/db"), bytes).expect("write");
        server
    };
    let printed = refusal(with_database(&backup[..backup.len() - HASH_BYTES]));
    assert!(printed.contains("but not its log"), "{printed}");
    with_database(&backup).start_and_wait().await;
}
