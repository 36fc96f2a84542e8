//! Restores backups of etcd into servers, and backups of servers into etcd.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use serde_json::Value;

use crate::common::ctl::ctl;
use crate::common::etcd::{Etcd, find_binary, run};
use crate::common::server::{self, Server};
use crate::common::wait::eventually;

/// The state that a backup must preserve: the hash, the compact revision, and the leases.
pub(crate) fn state(etcdctl: &Path, address: &str) -> String {
    let hash = run(etcdctl, address, &["endpoint", "hashkv", "-w", "json"], b"").out;
    let hash: Value = serde_json::from_str(&hash).expect("JSON");
    let leases = run(etcdctl, address, &["lease", "list"], b"").out;
    // Sort the leases, because a leader lists them by remaining TTL, which differs between servers.
    let mut leases: Vec<&str> = leases.lines().collect();
    leases.sort_unstable();
    let hash = &hash[0]["HashKV"];
    format!("{} {} {leases:?}", hash["hash"], hash["compact_revision"])
}

fn write(etcdctl: &Path, address: &str, key_prefix: &str, compact_revision: &str) {
    let ok = |args: &[&str], input: &[u8]| {
        let printed = run(etcdctl, address, args, input);
        assert_eq!(printed.code, Some(0), "{args:?}: {printed:?}");
        printed.out
    };
    for i in 0..4 {
        ok(&["put", &format!("{key_prefix}{i}"), "--"], &vec![b'x'; 300_000]);
    }
    ok(&["put", &format!("{key_prefix}1"), "new"], b"");
    let lease = ok(&["lease", "grant", "9000"], b"");
    let lease = lease.split(' ').nth(1).expect("the lease id");
    ok(&["put", &format!("{key_prefix}leased"), "x", "--lease", lease], b"");
    ok(&["del", &format!("{key_prefix}2")], b"");
    ok(&["compact", compact_revision], b"");
    ok(&["put", &format!("{key_prefix}last"), "x"], b"");
}

/// The real etcdutl, and `kvorum`, which acts as etcdutl when it is invoked under that name.
fn utls() -> [PathBuf; 2] {
    [find_binary("ETCDUTL", "etcdutl"), env!("CARGO_BIN_EXE_kvorum").into()]
}

pub(crate) fn utl(program: &Path, args: &[&str]) -> Output {
    Command::new(program).arg0("etcdutl").args(args).output().expect("etcdutl starts")
}

/// Saves a backup and restores it into `data`. Both etcdutls must report the same status and hash.
fn restore(etcdutl: &Path, etcdctl: &Path, address: &str, name: &str, cluster: &str, data: &Path) {
    let file = data.with_extension("backup");
    let path = file.to_str().expect("a UTF-8 path");
    let printed = run(etcdctl, address, &["snapshot", "save", path], b"");
    assert_eq!(printed.code, Some(0), "{printed:?}");
    let url = cluster.split(',').find_map(|member| member.strip_prefix(&format!("{name}=")));
    let data = data.to_str().expect("a UTF-8 path");
    let restored = utl(
        etcdutl,
        &[
            &["snapshot", "restore", path, "--name", name, "--initial-cluster", cluster][..],
            &["--initial-advertise-peer-urls", url.expect("the peer URL"), "--data-dir", data],
        ]
        .concat(),
    );
    assert!(restored.status.success(), "{restored:?}");
    for format in ["simple", "fields", "json", "table", "protobuf"] {
        for args in
            [&["snapshot", "status", path][..], &["hashkv", path], &["hashkv", path, "--rev=5"]]
        {
            let args = [args, &["-w", format]].concat();
            let printed = utls().map(|program| utl(&program, &args));
            let printed =
                printed.map(|printed| (printed.status.code(), String::from_utf8(printed.stdout)));
            assert_eq!(printed[0], printed[1], "{args:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_backup_moves_from_etcd_to_servers_and_back() {
    let (etcd, etcdctl) = (find_binary("ETCD", "etcd"), find_binary("ETCDCTL", "etcdctl"));
    let first = Etcd::start(&etcd, &etcdctl);
    write(&etcdctl, &first.address, "a", "4");

    let mut servers = server::members(&["a", "b", "c"]);
    let utls = utls();
    for (server, etcdutl) in servers.iter().zip(utls.iter().cycle()) {
        let _ = fs::remove_dir_all(server.data());
        restore(etcdutl, &etcdctl, &first.address, &server.name, server.cluster(), &server.data());
    }
    // Simulate a crash at the beginning of a restore, which leaves an empty log file behind.
    fs::write(servers[0].data().join("log-00000001"), "").expect("write the file");
    servers.iter_mut().for_each(Server::start);
    for server in &servers {
        server.ready().await;
        assert_eq!(state(&etcdctl, &server.address()), state(&etcdctl, &first.address));
    }
    write(&etcdctl, &servers[1].address(), "b", "12");

    // On a restart, the member must keep its new writes instead of importing the backup again.
    servers[0].kill();
    servers[0].start_and_wait().await;
    let is_current = |index: usize| {
        state(&etcdctl, &servers[index].address()) == state(&etcdctl, &servers[1].address())
    };
    eventually("the followers to catch up", async || is_current(0) && is_current(2)).await;

    let dir = tempfile::tempdir().expect("create a temp dir");
    let data: PathBuf = dir.path().join("data");
    restore(
        &utls[0],
        &etcdctl,
        &servers[2].address(),
        "default",
        "default=http://127.0.0.1:1",
        &data,
    );
    let backup = fs::read(data.with_extension("backup")).expect("read the file");
    assert!(
        !String::from_utf8_lossy(&backup).contains("clusterVersion"),
        "this key crashes etcd 3.6"
    );
    let last = Etcd::start_in(dir, &etcd, &etcdctl);
    assert_eq!(state(&etcdctl, &last.address), state(&etcdctl, &servers[2].address()));
}

/// Rewrites a backup as a machine with larger pages would write it. bbolt numbers the pages, and
/// each page begins at its number times the page size.
fn with_pages_of(size: usize, backup: &[u8]) -> Vec<u8> {
    const PAGE: usize = 4096;
    let overflow_pages =
        |page: &[u8]| u32::from_le_bytes(page[12..16].try_into().expect("four bytes"));
    let database = &backup[..backup.len() / PAGE * PAGE];
    let mut larger = vec![0; database.len() / PAGE * size];
    let mut id = 0;
    while id * PAGE < database.len() {
        // Copy each page together with its overflow pages, whose number is in its header.
        let bytes = (overflow_pages(&database[id * PAGE..]) as usize + 1) * PAGE;
        larger[id * size..][..bytes].copy_from_slice(&database[id * PAGE..][..bytes]);
        id += bytes / PAGE;
    }
    // Patch the page size and the FNV-1a checksum of both meta pages, then append the SHA-256.
    for page_offset in [0, size] {
        let meta = &mut larger[page_offset + 16..][..64];
        meta[8..12]
            .copy_from_slice(&u32::try_from(size).expect("the size fits in u32").to_le_bytes());
        let checksum = meta[..56].iter().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
        meta[56..].copy_from_slice(&checksum.to_le_bytes());
    }
    let hash = ring::digest::digest(&ring::digest::SHA256, &larger);
    [&larger, hash.as_ref()].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_of_machines_with_larger_pages_are_read() {
    let ours = Path::new(env!("CARGO_BIN_EXE_kvorum"));
    let ctl = |server: &Server, args: &[&str]| {
        let printed = run(ours, &server.address(), args, b"");
        assert_eq!(printed.code, Some(0), "{args:?}: {printed:?}");
        printed.out
    };
    let first = server::start_one().await;
    // The keys fill more than a page, and one value is longer than any page.
    for i in 0..60 {
        ctl(&first, &["put", &format!("k{i}"), &"x".repeat(100)]);
    }
    ctl(&first, &["put", "large", &"x".repeat(100_000)]);
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = |name: &str| dir.path().join(name).display().to_string();
    ctl(&first, &["snapshot", "save", &path("4096")]);
    let backup = fs::read(path("4096")).expect("read the file");

    let status = |name: &str| {
        let printed = utl(ours, &["snapshot", "status", &path(name), "-w", "json"]);
        assert!(printed.status.success(), "{name}: {printed:?}");
        serde_json::from_slice::<Value>(&printed.stdout).expect("JSON")
    };
    for size in [16 << 10, 64 << 10] {
        let (name, mut larger) = (size.to_string(), with_pages_of(size, &backup));
        fs::write(path(&name), &larger).expect("write the file");
        for field in ["hash", "revision", "totalKey"] {
            assert_eq!(status(&name)[field], status("4096")[field], "{size}: {field}");
        }
        assert_eq!(status(&name)["totalSize"], larger.len() - 32, "{size}");
        // Zero the first meta page. The reader must fall back to the second.
        larger[..size].fill(0);
        fs::write(path("torn"), &larger).expect("write the file");
        assert_eq!(status("torn"), status(&name), "{size}");
    }

    // Start a server from the file with 16 KiB pages: first as etcd's database, then by a restore.
    for is_restored in [false, true] {
        let mut second = server::members(&["default"]).remove(0);
        let (data, url) = (second.data(), second.peer_url());
        if is_restored {
            let data = data.display().to_string();
            let all = ["snapshot", "restore", &path("16384"), "--data-dir", &data];
            let cluster = ["--initial-cluster", second.cluster()];
            let peer = ["--initial-advertise-peer-urls", &url];
            let restored = utl(ours, &[&all[..], &cluster, &peer].concat());
            assert!(restored.status.success(), "{restored:?}");
        } else {
            fs::create_dir_all(data.join("member/snap")).expect("create a directory");
            fs::copy(path("16384"), data.join("member/snap/db")).expect("copy the file");
        }
        second.start_and_wait().await;
        let large = ctl(&second, &["get", "large", "--print-value-only"]);
        assert_eq!(large.trim_end().len(), 100_000);
    }
}

/// A backup streams the history in parts. If it has sent a key's put, a concurrent compaction must
/// not drop the key's tombstone, or the restore would bring the key back. The backup also outlasts
/// a defragmentation and its login.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_no_key_that_was_deleted_before_it() {
    let server = server::start_one().await;
    let mut kv = server.kv();
    kv.put(server::put("a", "deleted")).await.expect("put");
    let large = "x".repeat(1_000_000);
    for i in 0..20 {
        kv.put(server::put(&format!("k{i}"), &large)).await.expect("put");
    }
    let delete = pb::DeleteRangeRequest { key: "a".into(), ..<_>::default() };
    kv.delete_range(delete).await.expect("delete");
    let last_revision =
        kv.put(server::put("b", "")).await.expect("put").into_inner().header.revision;
    let mut backup = MaintenanceClient::new(server.channel())
        .snapshot(pb::SnapshotRequest {})
        .await
        .expect("start the snapshot")
        .into_inner();
    let mut file = backup.message().await.expect("receive").expect("a part").blob.to_vec();
    kv.put(server::put("a", "after the backup")).await.expect("put");
    let compaction = pb::CompactionRequest { revision: last_revision + 1, physical: false };
    kv.compact(compaction).await.expect("compact");
    for line in ["defrag", "user add root:secret", "auth enable"] {
        ctl(&server, &line.split(' ').collect::<Vec<_>>());
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
    while let Some(part) = backup.message().await.expect("receive") {
        file.extend_from_slice(&part.blob);
    }
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = dir.path().join("backup.db");
    fs::write(&path, file).expect("write the file");
    let data = dir.path().join("data");
    let (path, to) = (path.to_string_lossy(), data.to_string_lossy());
    let printed = run(
        Path::new(env!("CARGO_BIN_EXE_kvorum")),
        "",
        &["snapshot", "restore", &path, "--data-dir", &to],
        b"",
    );
    assert_eq!(printed.code, Some(0), "{printed:?}");
    let mut restored = server::members(&["default"]).remove(0).at(data);
    restored.start_and_wait().await;
    let all = pb::RangeRequest { range_end: "b".into(), ..server::get("a") };
    let remaining = restored.kv().range(all).await.expect("range").into_inner();
    assert_eq!(remaining.count, 0, "{:?}", remaining.kvs);
}
