//! A server whose files `log-*` were removed or emptied does not start, and keeps its other files.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::common::ctl::ctl;
use crate::common::server::{Server, members, put, start_one};
use crate::common::wait::eventually;

const LOG: &str = "log-00000001";
const REFUSAL: &str = "the files log-* are missing or empty";

/// The files of a directory, with the contents of its stores.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = fs::read_dir(dir).expect("list the directory").map(|entry| {
        let entry = entry.expect("list the directory");
        let is_store = entry.file_name().to_string_lossy().starts_with("store-");
        (entry.path(), if is_store { fs::read(entry.path()).expect("read") } else { Vec::new() })
    });
    files.collect()
}

/// Stops a server that has the key `a`, and starts it without its log, with an empty one, and with
/// the log put back.
async fn check_refusals(mut server: Server) {
    let value = ctl(&server, &["get", "a"]);
    assert!(server.terminate().success() && !value.is_empty());
    let (data, aside) = (server.data(), server.data().join("aside"));
    fs::rename(data.join(LOG), &aside).expect("move the log");
    for has_empty_log in [false, true] {
        if has_empty_log {
            fs::write(data.join(LOG), "").expect("write the file");
        }
        let (before, printed_before) = (files(&data), server.printed().matches(REFUSAL).count());
        server.start();
        let (status, printed) = server.wait_for_exit();
        assert!(!status.success(), "{printed}");
        assert!(server.printed().matches(REFUSAL).count() > printed_before, "{printed}");
        assert!(printed.contains(&*data.to_string_lossy()), "{printed}");
        assert!(files(&data) == before, "the files are changed");
    }
    fs::rename(aside, data.join(LOG)).expect("put the log back");
    server.start_and_wait().await;
    assert_eq!(ctl(&server, &["get", "a"]), value);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_kept() {
    let mut server = members(&["a"]).remove(0).with(&["--snapshot-count=10"]);
    server.start_and_wait().await;
    for number in 0..30 {
        server.kv().put(put("a", &number.to_string())).await.expect("put");
    }
    eventually("a flush", async || server.data().join("reserve").exists()).await;
    check_refusals(server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_database_does_not_start_empty() {
    let server = start_one().await;
    ctl(&server, &["put", "a", "only in the log"]);
    check_refusals(server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_in_the_directory_does_not_replace_the_database() {
    let source = start_one().await;
    ctl(&source, &["put", "a", "saved"]);
    let mut server = members(&["default"]).remove(0);
    let database = server.data().join("member/snap/db");
    fs::create_dir_all(server.data().join("member/snap")).expect("create a directory");
    ctl(&source, &["snapshot", "save", &database.to_string_lossy()]);
    server.start_and_wait().await;
    ctl(&server, &["put", "a", "newer than the backup"]);
    check_refusals(server).await;
}

#[tokio::test]
async fn the_library_refuses_the_directory_too() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let start = || kvorum::Server::builder().data_dir(dir.path()).start();
    start().await.expect("start").shutdown().await.expect("shut down");
    fs::remove_file(dir.path().join(LOG)).expect("remove the log");
    let Err(error) = start().await else { panic!("the member has started") };
    assert!(error.to_string().contains(REFUSAL), "{error}");
}
