//! `snapshot restore` and the first start on its directory, off the usual path.

use std::fs;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::common::ctl::ctl_at;
use crate::common::etcd::CommandOutput;
use crate::common::server::{self, Server};

/// The endpoint of commands that need none.
const NO_SERVER: &str = "127.0.0.1:1";

/// A backup of a few megabytes with the key `a`.
struct Backup {
    dir: TempDir,
    file: PathBuf,
}

impl Backup {
    async fn save() -> Self {
        let server = server::start_one().await;
        for value in ["x".repeat(1_000_000), "y".repeat(1_000_000), "saved".into()] {
            server.kv().put(server::put("a", &value)).await.expect("put");
        }
        let dir = tempfile::tempdir().expect("create a temp dir");
        let file = dir.path().join("backup.db");
        let saved = ctl_at(&server.address(), &["snapshot", "save", &file.to_string_lossy()], b"");
        assert_eq!(saved.code, Some(0), "{saved:?}");
        Self { dir, file }
    }

    fn try_restore(&self, name: &str) -> (PathBuf, CommandOutput) {
        let data = self.dir.path().join(name);
        let (file, to) = (self.file.to_string_lossy(), data.to_string_lossy());
        let printed = ctl_at(NO_SERVER, &["snapshot", "restore", &file, "--data-dir", &to], b"");
        (data, printed)
    }

    fn restore(&self, name: &str) -> PathBuf {
        let (data, printed) = self.try_restore(name);
        assert!(printed.code == Some(0) && printed.err.contains("at revision 4"), "{printed:?}");
        data
    }
}

fn server_at(data: &Path) -> Server {
    server::members(&["default"]).remove(0).at(data.to_owned())
}

async fn value_at(data: &Path) -> String {
    let mut server = server_at(data);
    server.start_and_wait().await;
    ctl_at(&server.address(), &["get", "a", "--print-value-only"], b"").out
}

fn refusal_at(data: &Path) -> String {
    let mut server = server_at(data);
    server.start();
    let (status, printed) = server.wait_for_exit();
    assert!(!status.success(), "{printed}");
    printed
}

#[tokio::test(flavor = "multi_thread")]
async fn member_can_be_moved_but_not_into_that_of_another_member() {
    let backup = Backup::save().await;
    let moved = backup.dir.path().join("moved");
    fs::create_dir(&moved).expect("create a directory");
    fs::rename(backup.restore("first").join("member"), moved.join("member")).expect("move");
    assert_eq!(value_at(&moved).await, "saved\n");

    server::copy_dir(&backup.restore("second"), &moved);
    let refusal = refusal_at(&moved);
    assert!(refusal.contains("a restored backup was copied into"), "{refusal}");

    // A directory of an earlier release cannot tell that `member` was its own.
    fs::remove_file(moved.join("owns-member")).expect("remove");
    fs::remove_dir_all(moved.join("member/snap")).expect("remove");
    let refusal = refusal_at(&moved);
    assert!(refusal.contains("has both a restored backup"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_in_a_restore_or_its_first_start_loses_nothing() {
    let backup = Backup::save().await;
    let data = backup.restore("data");
    fs::rename(data.join("member"), data.join("member.new")).expect("take back the last step");
    let refusal = refusal_at(&data);
    assert!(refusal.contains("has not finished"), "{refusal}");

    // The restore is repeated, and the first start has moved the store but not begun the log.
    backup.restore("data");
    let digest = fs::read(data.join("member/digest")).expect("read");
    fs::rename(data.join("member/store-00000001"), data.join("store-00000001")).expect("move");
    fs::write(data.join("log-00000001"), "").expect("write");
    assert_eq!(value_at(&data).await, "saved\n");

    // It has begun the log, but not removed the digest.
    fs::write(data.join("member/digest"), digest).expect("write");
    assert_eq!(value_at(&data).await, "saved\n");
    assert!(!data.join("member/digest").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_may_come_through_a_pipe_and_a_damaged_one_leaves_nothing() {
    let backup = Backup::save().await;
    let (mut bytes, piped) =
        (fs::read(&backup.file).expect("read"), backup.dir.path().join("piped"));
    let args = ["snapshot", "restore", "/dev/stdin", "--data-dir", &piped.to_string_lossy()];
    let printed = ctl_at(NO_SERVER, &args, &bytes);
    assert_eq!(printed.code, Some(0), "{printed:?}");
    assert_eq!(value_at(&piped).await, "saved\n");

    fs::write(&backup.file, &bytes[..bytes.len() - 5000]).expect("write");
    let (_, printed) = backup.try_restore("cut");
    assert!(printed.err.contains("the file is cut off"), "{printed:?}");

    bytes[1_500_000] ^= 1;
    fs::write(&backup.file, bytes).expect("write");
    let (data, printed) = backup.try_restore("damaged");
    assert!(printed.err.contains("checksum does not match"), "{printed:?}");
    assert_eq!(data.read_dir().expect("list").count(), 0);
}
