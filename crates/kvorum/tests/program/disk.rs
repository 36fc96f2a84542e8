//! Runs members on full, read-only and damaged disks. Each must report the problem, the file and
//! the remedy, and lose no other data.

use std::fs;
use std::iter::repeat_n;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use api::Bytes;
use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::AlarmAction;
use etcd_grpc::etcdserverpb::maintenance_client::MaintenanceClient;
use tonic::{Code, Status};

use crate::backup_contents::{backup_of, restore_to, row};
use crate::common::WAIT;
use crate::common::mount::Mount;
use crate::common::server::{Load, Server, assert_has_keys, get, leader, members, put, start_all};
use crate::common::wait::{check_deadline, eventually, until_ok, until_ok_every, wait_until};

const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
const RAISED: &str = "alarm NOSPACE raised for member";
const DISARMED: &str = "alarm NOSPACE disarmed for all members";

/// Puts values of this size until the disk is full. Returns the number of acknowledged puts, and
/// the error.
async fn put_until_refused(server: &Server, prefix: &str, bytes: usize) -> (usize, Status) {
    let (mut kv, value) = (server.kv(), "v".repeat(bytes));
    for n in 0.. {
        if let Err(error) = kv.put(put(&format!("{prefix}{n:04}"), &value)).await {
            return (n, error);
        }
        assert!(n < 5000, "the disk never fills");
    }
    unreachable!("the loop returns when the disk is full")
}

async fn count(server: &Server, prefix: &str, end: &str) -> i64 {
    let range =
        pb::RangeRequest { range_end: end.to_owned().into(), count_only: true, ..get(prefix) };
    server.kv().range(range).await.expect("reads still work").into_inner().count
}

async fn alarms(server: &Server) -> Vec<pb::AlarmMember> {
    alarm(server, AlarmAction::Get, <_>::default()).await.expect("list the alarms")
}

async fn alarm(
    server: &Server,
    action: AlarmAction,
    pb::AlarmMember { member_id, alarm }: pb::AlarmMember,
) -> Result<Vec<pb::AlarmMember>, Status> {
    let request = pb::AlarmRequest { action: action.into(), member_id, alarm };
    let answer = MaintenanceClient::new(server.channel()).alarm(request).await?;
    Ok(answer.into_inner().alarms)
}

/// Clears each raised alarm, as `etcdctl alarm disarm` does, and puts a key.
async fn disarm_and_put(server: &Server, key: &str, value: &str) -> Result<(), Status> {
    for raised in alarm(server, AlarmAction::Get, <_>::default()).await? {
        alarm(server, AlarmAction::Deactivate, raised).await?;
    }
    server.kv().put(put(key, value)).await.map(drop)
}

/// Clears the alarms until a put succeeds, as an operator would.
async fn disarm_until_put(server: &Server, key: &str, value: &str) {
    until_ok_every(Duration::from_millis(200), async || {
        let written = disarm_and_put(server, key, value).await;
        written.map_err(|error| format!("{error}: {}", server.printed()))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_is_reported_and_its_operator_can_free_it() {
    let Some(mount) = Mount::or_skip(256) else { return };
    let mut server = mount.place_data_of(members(&["default"]).remove(0));
    server.start_and_wait().await;
    server.kv().put(put("first", "1")).await.expect("put");
    let (acknowledged, error) = put_until_refused(&server, "k", 100_000).await;
    assert!(acknowledged > 100, "only {acknowledged}: {error}");
    assert_eq!((error.code(), error.message()), (Code::ResourceExhausted, NO_SPACE));
    let raised = until_ok(async || {
        alarms(&server).await.pop().ok_or_else(|| format!("no alarm: {}", server.printed()))
    });
    assert_eq!(raised.await.alarm, pb::AlarmType::NoSpace as i32);
    server.wait_until_printed("delete keys and compact").await;
    server.wait_until_printed(RAISED).await;
    assert!(!server.has_exited(), "the member must survive on the space reserved for its log");
    assert_eq!(count(&server, "k", "l").await, acknowledged as i64);

    // A restart on the full disk must succeed, although starting needs some space, too.
    server.kill();
    let logged = server.printed().len();
    server.start_and_wait().await;
    assert_eq!(count(&server, "k", "l").await, acknowledged as i64);
    // The alarm outlasts the restart, until the member disarms it after a pause.
    let has_logged = |line| server.printed()[logged..].contains(line);
    wait_until(async || has_logged(RAISED), || server.printed()).await;
    match server.kv().put(put("more", "1")).await {
        Err(error) => assert_eq!(error.message(), NO_SPACE),
        Ok(_) => wait_until(async || has_logged(DISARMED), || server.printed()).await,
    }

    let mut kv = server.kv();
    let delete = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let deleted = kv.delete_range(delete).await.expect("delete").into_inner();
    assert_eq!(deleted.deleted, acknowledged as i64);
    let revision = deleted.header.revision;
    kv.compact(pb::CompactionRequest { revision, physical: false }).await.expect("compact");
    disarm_until_put(&server, "again", "1").await;
    server.wait_until_printed(DISARMED).await;
    let value = "w".repeat(100_000);
    for n in 0..100 {
        let key = format!("w{n:03}");
        if kv.put(put(&key, &value)).await.is_err() {
            // The disk can fill up again until the changes before the deletion are flushed. Retry.
            disarm_until_put(&server, &key, &value).await;
        }
    }
    server.kill();
    server.start_and_wait().await;
    assert_eq!((count(&server, "k", "l").await, count(&server, "w", "x").await), (0, 100));
    assert_eq!(count(&server, "first", "").await, 1);
}

/// Follows docs/maintenance.md, on disks that are smaller than the usual reserve. The restored
/// store takes so much of its disk that its file cannot double.
#[tokio::test(flavor = "multi_thread")]
async fn the_cure_of_the_manual_works_on_small_disks_and_after_a_restore() {
    for (mib, restored_values) in [(36, 0), (56, 230)] {
        let Some(mount) = Mount::or_skip(mib) else { return };
        let mut server = mount.place_data_of(members(&["default"]).remove(0));
        if restored_values > 0 {
            let rows =
                || repeat_n(Bytes::from(vec![7; 100_000]), restored_values).zip(2..).map(row);
            let program = Path::new(env!("CARGO_BIN_EXE_kvorum"));
            restore_to(program, &backup_of(&<_>::default(), rows), &server, &mount.data());
        }
        server.start_and_wait().await;
        for _ in 0..2 {
            // On so small a disk, a flush that lags behind the puts raises the alarm for a moment.
            for n in 0..11 {
                disarm_until_put(&server, &format!("k-{n}"), &"v".repeat(100_000)).await;
            }
            let (_, error) = put_until_refused(&server, "k", 100_000).await;
            assert_eq!(error.message(), NO_SPACE, "{mib} MiB");
            let (key, range_end) = ("k".into(), "l".into());
            let delete = pb::DeleteRangeRequest { key, range_end, prev_kv: false };
            let deleted = server.kv().delete_range(delete).await.expect("delete").into_inner();
            let compact =
                pb::CompactionRequest { revision: deleted.header.revision, physical: true };
            server.kv().compact(compact).await.expect("compact");
            disarm_until_put(&server, "again", "1").await;
        }
    }
}

/// The tombstones of all keys would not fit, and nothing could be compacted afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_that_a_full_disk_cannot_hold_is_refused() {
    let Some(mount) = Mount::or_skip(64) else { return };
    let mut server = mount.place_data_of(members(&["default"]).remove(0));
    let rows = || repeat_n(Bytes::new(), 35_000).zip(2..).map(row);
    let program = Path::new(env!("CARGO_BIN_EXE_kvorum"));
    restore_to(program, &backup_of(&<_>::default(), rows), &server, &mount.data());
    server.start_and_wait().await;
    mount.fill();
    put_until_refused(&server, "large", 100_000).await;
    let delete = |key: &'static str, end: &'static str| pb::DeleteRangeRequest {
        key: key.into(),
        range_end: end.into(),
        prev_kv: false,
    };
    let refused = server.kv().delete_range(delete("k", "l")).await.expect_err("too many keys");
    assert!(refused.message().contains("no space to delete more than"), "{refused}");
    server.kv().delete_range(delete("k5", "k6")).await.expect("a smaller range");
}

/// No single lease is too large, but the tombstones of all would not fit on another member's disk.
#[tokio::test(flavor = "multi_thread")]
async fn leases_that_end_on_a_full_disk_leave_space_for_its_cure() {
    const LEASES: i64 = 300;
    let Some(mount) = Mount::or_skip(64) else { return };
    let mut servers = members(&["a", "b"]);
    let full = mount.place_data_of(servers.remove(1));
    servers.push(full);
    start_all(&mut servers).await;
    let server = &servers[0];
    let mut leases = pb::lease_client::LeaseClient::new(server.channel());
    for id in 1..=LEASES {
        leases.lease_grant(pb::LeaseGrantRequest::new(id, 600)).await.expect("grant");
        let leased = |n| pb::PutRequest { lease: id, ..put(&format!("k{id}/{n}"), "") }.into();
        let txn = pb::TxnRequest { success: (0..120).map(leased).collect(), ..<_>::default() };
        server.kv().txn(txn).await.expect("txn");
    }
    mount.fill();
    put_until_refused(server, "large", 100_000).await;
    let mut compactions = 0;
    for id in 1..=LEASES {
        if let Err(refused) = leases.lease_revoke(pb::LeaseRevokeRequest { id }).await {
            assert!(refused.message().contains("before the next compaction"), "{refused}");
            let revision = server.status().await.expect("a status").header.revision;
            let compact = pb::CompactionRequest { revision, physical: true };
            server.kv().compact(compact).await.expect("compact");
            leases.lease_revoke(pb::LeaseRevokeRequest { id }).await.expect("revoke");
            compactions += 1;
        }
    }
    assert!(compactions > 0);
    assert_eq!(count(server, "k", "l").await, 0);
}

/// More writes arrive at once than fit in the disk space that the log has reserved.
#[tokio::test(flavor = "multi_thread")]
async fn a_disk_filled_by_many_large_puts_can_be_freed() {
    fill_at_once(&["default"], 400).await;
}

/// The members share one disk, as those in a browser do.
#[tokio::test(flavor = "multi_thread")]
async fn the_disks_of_three_members_filled_by_many_large_puts_can_be_freed() {
    fill_at_once(&["a", "b", "c"], 1000).await;
}

async fn fill_at_once(names: &[&str], mib: u32) {
    let Some(mount) = Mount::or_skip(mib) else { return };
    let servers = members(names).into_iter().zip(names);
    let mut servers: Vec<_> =
        servers.map(|(server, name)| mount.place_data_in(name, server)).collect();
    start_all(&mut servers).await;
    // Enough concurrent writes to exceed the logs' reserves, but few enough for a slow machine.
    // A put can still time out on a busy one.
    let max_timeouts = 5;
    let has_alarm = Arc::<AtomicBool>::default();
    let callers = (0..15).map(|caller| {
        let mut kv = servers[caller % servers.len()].kv();
        let (value, has_alarm) = ("v".repeat(1_500_000), has_alarm.clone());
        tokio::spawn(async move {
            let (mut acknowledged, mut retries, mut timeouts) = (0, 0, 0);
            loop {
                let put = put(&format!("k{caller:02}/{acknowledged}"), &value);
                let may_retry = !has_alarm.load(Ordering::Relaxed) && retries < 600;
                match kv.put(put).await {
                    Ok(_) => acknowledged += 1,
                    // A member says this until it hears that the other disks are full too.
                    Err(error) if error.message().ends_with("disk is full") && may_retry => {
                        retries += 1;
                        tokio::time::sleep(Duration::from_millis(100)).await;
                    }
                    Err(error)
                        if error.message().contains("timed out") && timeouts < max_timeouts =>
                    {
                        timeouts += 1;
                    }
                    Err(error) => {
                        has_alarm.fetch_or(error.message() == NO_SPACE, Ordering::Relaxed);
                        return (acknowledged, timeouts > 0, error);
                    }
                }
            }
        })
    });
    let callers: Vec<_> = callers.collect();
    let (mut acknowledged, mut uncertain) = (0, 0);
    for caller in callers {
        let (count, has_timed_out, error) = caller.await.expect("join the task");
        // Every client must be rejected for lack of space in the end. Once the callers of the other
        // members have stopped, their disks may have room again, and the alarm ends.
        let is_alarm = error.message() == NO_SPACE;
        assert!(is_alarm || error.message().ends_with("disk is full"), "{error}");
        acknowledged += count;
        uncertain += i64::from(has_timed_out);
    }
    assert!(has_alarm.load(Ordering::Relaxed) && acknowledged > 20, "{acknowledged}");
    // A member that alone has a full disk may be left behind, and then answers no read.
    let leader = &servers[leader(&servers).await];
    // A caller's last key may exist if a put of it has timed out.
    let stored = count(leader, "k", "l").await;
    assert!((acknowledged..=acknowledged + uncertain).contains(&stored), "{stored} {acknowledged}");
    let mut kv = leader.kv();
    let delete = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let deleted = kv.delete_range(delete).await.expect("delete").into_inner();
    let revision = deleted.header.revision;
    kv.compact(pb::CompactionRequest { revision, physical: false }).await.expect("compact");
    for server in &servers {
        disarm_until_put(server, "again", "1").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_of_one_member_does_not_affect_the_others() {
    // Also try large values, of which a few fill the disk before the member can report it.
    for bytes in [100_000, 1_000_000] {
        fill_one_disk(bytes).await;
    }
}

async fn fill_one_disk(bytes: usize) {
    // The disk is large enough for the log to find it full before a flush does.
    let Some(mount) = Mount::or_skip(288) else { return };
    let mut servers = members(&["a", "b", "c"]);
    let full = mount.place_data_of(servers.remove(0));
    servers.insert(0, full);
    start_all(&mut servers).await;
    let load = Load::start(&servers, 4);
    load.wait_for_puts(200).await;
    mount.fill();
    // Write more than the full member's log has reserved. A put can fail while that member hands
    // over its leadership.
    let value = "v".repeat(bytes);
    for n in 0..30_000_000 / bytes {
        put_with_retries(&servers[1], &format!("k{:04}", n % 20), &value).await;
    }
    let keys = load.stop().await;
    assert_eq!(alarms(&servers[1]).await, []);
    let error = servers[0].kv().put(put("more", "1")).await.expect_err("its disk is full");
    assert_eq!(error.code(), Code::Unavailable, "{error}");
    assert!(error.message().contains("this member's disk is full"), "{error}");
    assert_ne!(leader(&servers).await, 0, "the member with the full disk must not lead");
    let backup =
        MaintenanceClient::new(servers[0].channel()).snapshot(pb::SnapshotRequest {}).await;
    let error =
        backup.expect("a stream").into_inner().message().await.expect_err("its data is old");
    assert_eq!(error.code(), Code::FailedPrecondition, "{error}");
    let mut read = tonic::Request::new(pb::RangeRequest { serializable: true, ..get("k") });
    read.metadata_mut().insert("hasleader", "true".parse().expect("ASCII"));
    let error = servers[0].kv().range(read).await.expect_err("it cannot follow its leader");
    assert_eq!(error.message(), "etcdserver: no leader");
    mount.clear();
    for server in &servers {
        put_with_retries(server, "again", "1").await;
        assert_has_keys(server, &keys).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_room_for_a_snapshot_says_so_and_catches_up_later() {
    let Some(mount) = Mount::or_skip(48) else { return };
    let mut servers = members(&["a", "b", "c"]);
    let small = mount.place_data_of(servers.remove(2));
    servers.push(small);
    start_all(&mut servers).await;
    servers[2].kill();
    // The leader keeps less than this in its log.
    for n in 0..72 {
        put_with_retries(&servers[0], &format!("k{n}"), &"v".repeat(1_000_000)).await;
    }
    let compact = async |server: &Server, revision| {
        let compaction = pb::CompactionRequest { revision, physical: true };
        server.kv().compact(compaction).await.expect("compact");
    };
    let leader = leader(&servers[..2]).await;
    compact(&servers[leader], 2).await;
    fs::create_dir(mount.data().join("wiped-1")).expect("create a folder");
    servers[2].start();
    servers[2].wait_until_printed("no space for the leader's snapshot: it needs about").await;
    servers[2].wait_until_printed("wiped-1 has").await;
    // The status has this only for a few seconds after each refusal of the snapshot.
    let errors = async || servers[2].status().await.expect("a status").errors.concat();
    eventually("the status", async || errors().await.contains("a snapshot needs about")).await;
    assert!(!servers[leader].printed().contains("sending a snapshot"));

    let delete = pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let deleted = servers[0].kv().delete_range(delete).await.expect("delete").into_inner();
    compact(&servers[leader], deleted.header.revision).await;
    put_with_retries(&servers[2], "again", "1").await;
    servers[2].wait_until_printed("received a snapshot").await;
    servers[leader].wait_until_printed("sent a snapshot").await;
}

async fn put_with_retries(server: &Server, key: &str, value: &str) {
    until_ok_every(Duration::from_millis(200), async || {
        let written = server.kv().put(put(key, value)).await;
        written.map_err(|error| format!("{error}: {}", server.printed()))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_directory_is_reported() {
    let Some(mount) = Mount::or_skip(16) else { return };
    let mut server = mount.place_data_of(members(&["default"]).remove(0));
    server.start_and_wait().await;
    server.kv().put(put("a", "1")).await.expect("put");
    server.kill();
    mount.set_read_only(true);
    let probe = fs::write(mount.data().join("probe"), "").expect_err("the disk is read-only");
    server.start();
    let (status, printed) = server.wait_for_exit();
    assert_eq!(status.code(), Some(1), "{printed}");
    let data = server.data().display().to_string();
    for message in [data.as_str(), &probe.to_string(), "must be able to write"] {
        assert!(printed.contains(message), "{message:?} is not in {printed}");
    }
    mount.set_read_only(false);
    server.start_and_wait().await;
    let read = server.kv().range(get("a")).await.expect("range").into_inner();
    assert_eq!(read.kvs[0].value, "1");
}

/// Starts a member that must exit without changing `file`. Returns its error message.
fn assert_start_fails(server: &mut Server, file: &Path) -> String {
    let before = fs::read(file).expect("read the file");
    server.start();
    let (status, printed) = server.wait_for_exit();
    assert_eq!(status.code(), Some(1), "{printed}");
    let last = printed.lines().rfind(|line| line.starts_with("kvorum: ")).expect("an error line");
    assert!(fs::read(file).expect("read the file") == before, "the file must not change");
    assert!(last.contains(&server.data().display().to_string()), "{last}");
    last.to_owned()
}

/// Restores the undamaged contents of `file`, and checks that the member starts with all keys.
async fn repair_and_check(server: &mut Server, file: &Path, good: &[u8], keys: &[String]) {
    fs::write(file, good).expect("write the file");
    server.start_and_wait().await;
    assert_has_keys(server, keys).await;
}

fn flip_bit(file: &Path, offset: usize) {
    let mut bytes = fs::read(file).expect("read the file");
    bytes[offset] ^= 0x10;
    fs::write(file, bytes).expect("write the file");
}

/// Starts a cluster, writes keys until most are flushed to the store's file, and stops the last
/// member. Returns the members and the keys.
async fn flushed_cluster(names: &[&str]) -> (Vec<Server>, Vec<String>) {
    let mut servers = members(names);
    servers = servers.into_iter().map(|s| s.with(&["--snapshot-count", "50"])).collect();
    start_all(&mut servers).await;
    let load = Load::start(&servers, 8);
    load.wait_for_puts(1500).await;
    let keys = load.stop().await;
    let last = servers.last_mut().expect("at least one server");
    let store = last.data().join("store-00000001");
    let is_flushed = async || fs::metadata(&store).is_ok_and(|meta| meta.len() >= 500_000);
    eventually("a flush to the store's file", is_flushed).await;
    assert_eq!(last.terminate().code(), Some(0));
    last.allow_panics();
    (servers, keys)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_log_is_reported_and_the_others_continue() {
    let (mut servers, keys) = flushed_cluster(&["a", "b", "c"]).await;
    let log = servers[2].data().join("log-00000001");
    let good = fs::read(&log).expect("read the file");
    let end = good.iter().rposition(|byte| *byte != 0).expect("the log is not empty");
    // Do not damage the end of the log: the member would take that for a torn write, and cut it.
    for offset in [20, end / 2] {
        flip_bit(&log, offset);
        let printed = assert_start_fails(&mut servers[2], &log);
        assert!(printed.contains("log-00000001") && printed.contains("damaged"), "{printed}");
        assert!(printed.contains("replace this member"), "{printed}");
        fs::write(&log, &good).expect("write the file");
    }
    // Raise the format version in the log's header, and recompute the header's checksum.
    let mut newer = good.clone();
    newer[8] = 2;
    let checksum = crc32c(&newer[..44]).to_le_bytes();
    newer[44..48].copy_from_slice(&checksum);
    fs::write(&log, &newer).expect("write the file");
    let printed = assert_start_fails(&mut servers[2], &log);
    assert!(printed.contains("it has format 2, this program supports up to 1"), "{printed}");
    assert!(printed.contains("or a newer one; nothing was changed"), "{printed}");

    servers[0].kv().put(put("a", "1")).await.expect("the other members still serve");
    assert_has_keys(&servers[0], &keys).await;
    repair_and_check(&mut servers[2], &log, &good, &keys).await;
}

/// Simulates a torn write: an append spans two pages, and only the second reaches the disk.
#[tokio::test(flavor = "multi_thread")]
async fn an_incomplete_end_of_the_log_is_reported_and_cut() {
    let (mut servers, keys) = flushed_cluster(&["a"]).await;
    let log = servers[0].data().join("log-00000001");
    let last = fs::read(&log).expect("read the file").iter().rposition(|byte| *byte != 0);
    let file = fs::File::options().write(true).open(&log).expect("open");
    file.write_all_at(&[7; 100], last.expect("the log is not empty") as u64 + 4096).expect("write");
    servers[0].start_and_wait().await;
    let printed = servers[0].printed();
    assert!(printed.contains("the end of the log was not complete: cut "), "{printed}");
    assert_has_keys(&servers[0], &keys).await;
}

/// The store's file has two checksummed copies of the header of redb, the storage engine.
#[tokio::test(flavor = "multi_thread")]
async fn one_copy_of_the_stores_header_is_enough() {
    let (mut servers, keys) = flushed_cluster(&["a", "b", "c"]).await;
    let store = servers[2].data().join("store-00000001");
    let good = fs::read(&store).expect("read the file");
    flip_bit(&store, 100);
    flip_bit(&store, 8192 + 100);
    let printed = assert_start_fails(&mut servers[2], &store);
    assert!(printed.contains("no valid header"), "{printed}");
    assert!(printed.contains("replace this member"), "{printed}");
    for offset in [100, 8192 + 100] {
        fs::write(&store, &good).expect("write the file");
        flip_bit(&store, offset);
        servers[2].start_and_wait().await;
        assert_has_keys(&servers[2], &keys).await;
        servers[2].kill();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_of_a_later_version_is_refused() {
    let (mut servers, keys) = flushed_cluster(&["a"]).await;
    let store = servers[0].data().join("store-00000001");
    let good = fs::read(&store).expect("read the file");
    let mut newer = good.clone();
    for copy in newer[..2 * 8192].chunks_mut(8192) {
        copy[4104] = 2;
        let checksum = crc32c(&copy[..4116]).to_le_bytes();
        copy[4116..4120].copy_from_slice(&checksum);
    }
    fs::write(&store, &newer).expect("write the file");
    let printed = assert_start_fails(&mut servers[0], &store);
    assert!(
        printed.contains("the store's file has format 2, this program supports up to 1"),
        "{printed}"
    );
    assert!(printed.contains("or a newer one; nothing was changed"), "{printed}");
    repair_and_check(&mut servers[0], &store, &good, &keys).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_rows_are_never_returned() {
    let (mut servers, keys) = flushed_cluster(&["a"]).await;
    let mut server = servers.remove(0);
    let store = server.data().join("store-00000001");
    let images: Vec<_> = fs::read_dir(server.data())
        .expect("list the directory")
        .map(|entry| entry.expect("list the directory").path())
        .filter(|path| path.is_file())
        .map(|path| (path.clone(), fs::read(path).expect("read the file")))
        .collect();
    let good = fs::read(&store).expect("read the file");
    // The offsets of all copies of a row's value in the file, including stale ones.
    let copies = |key: &str| {
        let value = [&[0x2a, key.len() as u8], key.as_bytes()].concat();
        let found = good.windows(value.len()).enumerate().filter(|(_, window)| *window == value);
        found.map(|(offset, _)| offset + 2).collect::<Vec<usize>>()
    };
    for offsets in ["load/0/3", "load/3/50", "load/7/99"].map(copies) {
        images.iter().for_each(|(path, bytes)| fs::write(path, bytes).expect("write the file"));
        assert!(!offsets.is_empty(), "the row was not found in the file");
        offsets.iter().for_each(|offset| flip_bit(&store, *offset));
        server.start();
        let printed =
            read_until_damage_is_reported(&mut server, &keys).await.expect("the fault is detected");
        assert!(
            printed.contains("damaged") && printed.contains("replace this member"),
            "{printed}"
        );
    }
}

/// Reads all keys. Returns the member's report of the damage, or `None` if all keys were correct.
async fn read_until_damage_is_reported(server: &mut Server, keys: &[String]) -> Option<String> {
    let before = server.printed().len();
    let started = Instant::now();
    let range = pb::RangeRequest { range_end: "load0".into(), serializable: true, ..get("load/") };
    loop {
        let mut kv = server.kv().max_decoding_message_size(usize::MAX);
        match kv.range(range.clone()).await {
            Ok(answer) => {
                let found = answer.into_inner().kvs;
                // A complete answer must be correct. It can come from replaying the log.
                if found.len() >= keys.len() {
                    assert!(found.iter().all(|pair| pair.key == pair.value), "wrong data");
                    server.kill();
                    return None;
                }
            }
            Err(error) if error.message().contains("replace this member") => {
                server.kill();
                return Some(error.message().to_owned());
            }
            Err(_) => {}
        }
        if server.has_exited() {
            let (_, printed) = server.wait_for_exit();
            return Some(printed[before..].to_owned());
        }
        let log = &server.printed()[before..];
        check_deadline(started, WAIT, format!("neither all keys nor a report of damage: {log}"));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A simple CRC-32C, to recompute the checksums of patched headers.
fn crc32c(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(!0, |crc, byte| {
        (0..8).fold(crc ^ u32::from(*byte), |crc, _| {
            if crc & 1 == 1 { (crc >> 1) ^ 0x82f6_3b78 } else { crc >> 1 }
        })
    })
}

#[test]
fn the_checksum_is_crc32c() {
    assert_eq!(crc32c(b"123456789"), 0xe306_9283);
}
