//! What runbooks do with the directory `member`: copy its database, wipe it, move it, and put it
//! back.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::archive::started_from;
use crate::common::ctl::{ctl, ctl_at};
use crate::common::etcd::CommandOutput;
use crate::common::server::{Server, copy_dir, members, put, start_one};
use crate::from_etcd::run_by_etcd;

const DATABASE: &str = "member/snap/db";
const MAY_BE_MISSING: &str = "Later writes, also those of leases and users";

/// Runs a shell command in a server's data directory.
fn sh(server: &Server, line: &str) {
    let status = Command::new("sh").args(["-c", line]).current_dir(server.data()).status();
    assert!(status.expect("run sh").success(), "{line}");
}

/// A path beside a server's data directory.
fn beside(server: &Server, name: &str) -> PathBuf {
    server.data().with_file_name(name)
}

fn snapshot(args: &[&str], paths: &[&Path]) -> CommandOutput {
    let paths = paths.iter().map(|path| path.to_str().expect("a UTF-8 path"));
    let args: Vec<_> = ["snapshot"].iter().chain(args).copied().chain(paths).collect();
    ctl_at("127.0.0.1:1", &args, b"")
}

/// Restores a database without a checksum, and returns what the command has said.
fn restore(database: &Path, to: &Path) -> String {
    let printed = snapshot(&["restore", "--skip-hash-check", "--data-dir"], &[to, database]);
    assert_eq!(printed.code, Some(0), "{printed:?}");
    printed.err
}

fn keys(server: &Server) -> String {
    let keys = ctl(server, &["get", "", "--from-key", "--keys-only"]);
    keys.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Starts a server, and returns its keys after a clean stop.
async fn keys_after_start(server: &mut Server) -> String {
    server.start_and_wait().await;
    let keys = keys(server);
    assert!(server.terminate().success());
    keys
}

/// The last line of a start that must fail.
fn refusal(server: &mut Server) -> String {
    server.start();
    let (status, printed) = server.wait_for_exit();
    assert!(!status.success(), "{printed}");
    printed.lines().last().unwrap_or_default().into()
}

/// A stopped server with the key `a`.
async fn stopped() -> Server {
    let mut server = start_one().await;
    ctl(&server, &["put", "a", "1"]);
    assert!(server.terminate().success());
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn the_database_of_a_stopped_member_restores_everything() {
    let mut server = start_one().await;
    for line in ["put a 1", "put a 2", "compaction 3 --physical", "defrag", "put b 1", "role add r"]
    {
        ctl(&server, &line.split(' ').collect::<Vec<_>>());
    }
    ctl(&server, &["lease", "grant", "9000"]);
    let state = |server: &Server| {
        let hash = ctl(server, &["endpoint", "hashkv"]).split_once(", ").map(|it| it.1.to_owned());
        (hash, ctl(server, &["lease", "list"]), ctl(server, &["role", "list"]))
    };
    let before = state(&server);
    assert!(server.terminate().success());
    sh(&server, "tar -cf ../member.tar member && tar -xf ../member.tar -C ..");
    let (copy, restored) = (beside(&server, DATABASE), beside(&server, "restored"));
    let bytes = fs::read(&copy).expect("read");
    let strict = snapshot(&["restore", "--data-dir"], &[&restored, &copy]);
    assert!(strict.err.contains("snapshot missing hash"), "{strict:?}");
    let said = restore(&copy, &restored);
    assert!(!said.contains("Warning"), "{said}");
    assert!(fs::read(&copy).expect("read") == bytes, "the copy is changed");
    assert_eq!(state(&started_from(&restored).await), before);

    // The next start ends that, because its writes go to the log first.
    server.start_and_wait().await;
    ctl(&server, &["put", "c", "1"]);
    server.kill();
    let said = restore(&server.data().join(DATABASE), &beside(&server, "crashed"));
    assert!(said.contains("ends at revision 4") && said.contains(MAY_BE_MISSING), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_crashes_before_its_first_flush_has_an_empty_database() {
    let mut server = start_one().await;
    ctl(&server, &["put", "a", "1"]);
    server.kill();
    let said = restore(&server.data().join(DATABASE), &beside(&server, "restored"));
    assert!(said.contains(MAY_BE_MISSING), "{said}");
    assert_eq!(keys_after_start(&mut server).await, "a");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_that_a_lost_log_names_saves_the_database() {
    let mut server = stopped().await;
    sh(&server, "rm log-*");
    let refusal = refusal(&mut server);
    let named = refusal.split_once("snapshot salvage ").and_then(|it| it.1.split_once(" FILE"));
    let (database, file) = (Path::new(named.expect(&refusal).0), beside(&server, "backup.db"));
    let saved = snapshot(&["salvage"], &[database, &file]);
    assert!(saved.out.contains("the writes up to revision 2, and lacks"), "{saved:?}");
    assert!(snapshot(&["salvage"], &[&file, database]).err.contains("exists"));
    let restored = beside(&server, "restored");
    assert_eq!(snapshot(&["restore", "--data-dir"], &[&restored, &file]).code, Some(0));
    assert_eq!(keys(&started_from(&restored).await), "a");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_member_starts_empty_until_member_is_back() {
    let mut server = stopped().await;
    sh(&server, "mv member first");
    server.start_and_wait().await;
    assert!(server.printed().contains("`member` is gone"), "{}", server.printed());
    ctl(&server, &["put", "b", "1"]);
    assert_eq!(keys(&server), "b");
    server.kill();
    sh(&server, "mv member second && mv first member");
    assert_eq!(keys_after_start(&mut server).await, "a");
    sh(&server, "rm -r member/*");
    assert_eq!(keys_after_start(&mut server).await, "");
    sh(&server, "rm -r member && mv second member");
    assert_eq!(keys_after_start(&mut server).await, "b");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_takes_the_place_of_a_wiped_member() {
    let mut server = stopped().await;
    sh(&server, "cp member/snap/db ../copy.db");
    let copy = beside(&server, "copy.db");
    for is_in_place in [true, false] {
        server.start_and_wait().await;
        ctl(&server, &["put", "later", "1"]);
        server.kill();
        sh(&server, "rm -r member");
        restore(&copy, &if is_in_place { server.data() } else { beside(&server, "new") });
        sh(&server, "test -d member || mv ../new/member .");
        assert_eq!(keys_after_start(&mut server).await, "a");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_the_whole_directory_start_and_those_of_member_do_not() {
    let server = stopped().await;
    let at = |name| members(&["default"]).remove(0).at(beside(&server, name));
    copy_dir(&server.data(), &beside(&server, "cp"));
    sh(&server, "mkdir ../tar ../part && tar -c . | tar -x -C ../tar && cp -r member ../part");
    for name in ["cp", "tar"] {
        let mut copy = at(name);
        assert_eq!(keys_after_start(&mut copy).await, "a");
        sh(&copy, "test member/snap/db -ef store-00000001");
    }
    let refusal = refusal(&mut at("part"));
    assert!(refusal.contains("without the files log-*") && refusal.contains("--skip-hash-check"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_member_that_is_put_back_never_gives_later_data() {
    for put_back in ["rm -r member && cp -a ../old member", "cp -a ../old/. member"] {
        let mut server = stopped().await;
        sh(&server, &format!("cp -a member ../old && {put_back}"));
        server.start_and_wait().await;
        ctl(&server, &["put", "b", "1"]);
        server.kill();
        sh(&server, put_back);
        let refusal = refusal(&mut server);
        let named = refusal.split_once("snapshot restore ").and_then(|it| it.1.split_once(' '));
        restore(Path::new(named.expect(&refusal).0), &beside(&server, "new"));
        assert_eq!(keys(&started_from(&beside(&server, "new")).await), "a");
        sh(&server, "rm owns-member member/snap/db");
        assert_eq!(keys_after_start(&mut server).await, "a b");
    }
    // A copy from before the first flush has a placeholder, and an even earlier one has nothing.
    let placeholder = "echo 'This member of Kvorum has not written its database yet. Its data is \
                       in the files log-*.' >../old/snap/db";
    for database in [placeholder, "true"] {
        let mut server = start_one().await;
        assert_eq!(keys(&server), "");
        sh(&server, &format!("cp -a member ../old && rm ../old/snap/db && {database}"));
        ctl(&server, &["put", "b", "1"]);
        server.kill();
        sh(&server, "rm -r member && mv ../old member");
        assert!(refusal(&mut server).contains("has no data"));
        let chown = "chown -R $(id -u) .";
        if server.data().metadata().and_then(|dir| dir.created()).is_ok() {
            sh(&server, chown);
            assert!(refusal(&mut server).contains("has no data"));
        }
        sh(&server, "rm -f owns-member member/snap/db");
        server.start_and_wait().await;
        server.kill();
        sh(&server, chown);
        assert_eq!(keys_after_start(&mut server).await, "b");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_over_a_defragmented_directory_is_refused() {
    let mut server = stopped().await;
    // The log of such a copy has no effect once the member has begun later segments.
    sh(&server, "tar -cf ../old.tar --exclude 'log-*' .");
    server.start_and_wait().await;
    ctl(&server, &["put", "b", "1"]);
    ctl(&server, &["defrag"]);
    assert!(server.terminate().success());
    sh(&server, "tar -xf ../old.tar");
    assert!(refusal(&mut server).contains("To go back to the data of member/snap/db"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_database_is_neither_ignored_nor_lost() {
    let mut server = stopped().await;
    sh(&server, "cp -a member ../old");
    server.start_and_wait().await;
    ctl(&server, &["put", "b", "1"]);
    ctl(&server, &["snapshot", "save", &beside(&server, "backup.db").to_string_lossy()]);
    assert!(server.terminate().success());
    sh(&server, "rm -r member && cp -a ../old member");
    assert!(refusal(&mut server).contains("a copy that was put back"));
    sh(&server, "cmp member/snap/db ../old/snap/db && rm owns-member member/snap/db");
    assert_eq!(keys_after_start(&mut server).await, "a b");

    sh(&server, "rm store-00000001");
    let missing = refusal(&mut server);
    sh(&server, missing.split('`').find(|it| it.starts_with("ln ")).expect(&missing));
    assert_eq!(keys_after_start(&mut server).await, "a b");
    // Without the claim, a backup in the place of the database is still noticed.
    sh(&server, "rm owns-member member/snap/db && cp ../backup.db member/snap/db");
    assert!(refusal(&mut server).contains("is not the same as store-00000001"));
    sh(&server, "rm member/snap/db");
    assert_eq!(keys_after_start(&mut server).await, "a b");
    // A copy onto the link overwrites the store, as it overwrites the database of an etcd.
    sh(&server, "cp ../backup.db member/snap/db");
    assert!(refusal(&mut server).contains("has overwritten store-00000001"));
    sh(&server, "cmp member/snap/db ../backup.db");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_an_earlier_release_has_left_behind_is_replaced() {
    let mut server = stopped().await;
    sh(&server, "cp member/snap/db ../old.db");
    server.start_and_wait().await;
    ctl(&server, &["put", "b", "1"]);
    assert!(server.terminate().success());
    // An earlier release writes no stamps, and does not link the database.
    let store = fs::File::options().write(true).open(server.data().join("store-00000001"));
    let store = store.expect("open the store");
    for stamp in [4120, 8192 + 4120] {
        store.write_all_at(&[0; 29], stamp).expect("erase a stamp");
    }
    sh(&server, "mv ../old.db member/snap/db && mv store-00000001 .. && touch store-00000001");
    assert!(refusal(&mut server).contains("is not the same as"), "an empty store is not newer");
    sh(&server, "mv ../store-00000001 .");
    assert_eq!(keys_after_start(&mut server).await, "a b");
    sh(&server, "test member/snap/db -ef store-00000001 -a -s outdated-db-*");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_directory_has_a_database_before_its_first_start() {
    let mut server = stopped().await;
    let mut restored = members(&["default"]).remove(0).at(beside(&server, "restored"));
    restore(&server.data().join(DATABASE), &restored.data());
    sh(&restored, "cp member/store-00000001 ../store && mkdir -p ../part/member");
    sh(&restored, "cp -r member/snap ../part/member");
    let mut part = members(&["default"]).remove(0).at(beside(&server, "part"));
    assert!(refusal(&mut part).contains("is only a placeholder"));
    sh(&part, "rm -r member && touch members-3");
    assert!(refusal(&mut part).contains("npx kvorum"));
    sh(&restored, "mv member/snap/db ../text && cp ../data/member/snap/db member/snap");
    assert!(refusal(&mut restored).contains("both a restored backup and other data"));
    sh(&restored, "cmp member/snap/db ../data/member/snap/db && cp ../text member/snap/db");
    assert_eq!(keys_after_start(&mut restored).await, "a");
    sh(&restored, "test member/snap/db -ef store-00000001 -a ! -e member.etcd-*");
    // The file of a restore cannot replace the database of another member.
    sh(&server, "mv ../text member/snap/db");
    assert!(refusal(&mut server).contains("is not the same as"));
    sh(&server, "ln -f store-00000001 member/snap/db && cp ../store member/snap/db");
    assert!(refusal(&mut server).contains("the store of a restored backup was copied onto"));
    assert_eq!(keys_after_start(&mut restored).await, "a");
}

/// Kvorum and the real etcd, for one directory. etcd has put the key `old`, and is stopped.
async fn after_etcd() -> (Server, Server) {
    let mut etcd = run_by_etcd(members(&["default"]).remove(0));
    etcd.start_and_wait().await;
    etcd.kv().put(put("old", "1")).await.expect("put");
    etcd.terminate();
    (members(&["default"]).remove(0).in_directory(&etcd), etcd)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn etcd_can_return_until_the_first_write() {
    let (mut ours, mut etcd) = after_etcd().await;
    for _ in 0..2 {
        assert_eq!(keys_after_start(&mut ours).await, "old");
    }
    etcd.start_and_wait().await;
    etcd.kv().put(put("second", "1")).await.expect("put");
    etcd.terminate();
    ours.start_and_wait().await;
    ctl(&ours, &["put", "third", "1"]);
    ours.kill();
    sh(&ours, "test -d member.etcd-*/wal -a -f member.etcd-*/snap/db -a ! -e member/wal");
    refusal(&mut etcd);
    assert_eq!(keys_after_start(&mut ours).await, "old second third");
    let restored = beside(&etcd, "restored");
    restore(&ours.data().join(DATABASE), &restored);
    assert_eq!(keys(&started_from(&restored).await), "old second third");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_deletion_of_member_after_a_take_over_costs_no_data() {
    let (mut ours, _etcd) = after_etcd().await;
    for keys in ["old", "new old"] {
        assert_eq!(keys_after_start(&mut ours).await, keys);
        sh(&ours, "rm -r member");
        let refusal = refusal(&mut ours);
        assert!(refusal.contains("remove the file owns-member. To start empty"), "{refusal}");
        sh(&ours, "rm owns-member");
        ours.start_and_wait().await;
        ctl(&ours, &["put", "new", "1"]);
        ours.kill();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn etcd_never_starts_on_the_directory_of_a_member() {
    let mut ours = start_one().await;
    ctl(&ours, &["put", "a", "1"]);
    ours.kill();
    // The first time, the member has not flushed yet.
    for _ in 0..2 {
        refusal(&mut run_by_etcd(members(&["default"]).remove(0)).in_directory(&ours));
        assert_eq!(keys_after_start(&mut ours).await, "a");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn etcd_never_shares_a_restored_directory() {
    let (server, mut ours) = (stopped().await, members(&["default"]).remove(0));
    restore(&server.data().join(DATABASE), &ours.data());
    let mut etcd = run_by_etcd(members(&["default"]).remove(0)).in_directory(&ours);
    refusal(&mut etcd);
    // The restores of earlier releases have no database there.
    sh(&ours, "rm -r member/snap");
    etcd.start_and_wait().await;
    etcd.terminate();
    assert!(refusal(&mut ours).contains("both a restored backup and other data"));
    sh(&ours, "mv member/snap member/wal ..");
    assert_eq!(keys_after_start(&mut ours).await, "a");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn writes_count_even_if_they_have_left_the_files_of_etcd_in_place() {
    let (mut ours, mut etcd) = after_etcd().await;
    assert_eq!(keys_after_start(&mut ours).await, "old");
    sh(&ours, "cp -a member owns-member ..");
    ours.start_and_wait().await;
    ctl(&ours, &["put", "new", "1"]);
    ours.kill();
    // An earlier release takes writes, and changes neither `member` nor the claim.
    let undo = "rm -r member member.etcd-* && cp -a ../member ../owns-member .";
    sh(&ours, undo);
    assert_eq!(keys_after_start(&mut ours).await, "new old");
    sh(&ours, "test member/snap/db -ef store-00000001");
    sh(&ours, undo);
    etcd.start_and_wait().await;
    etcd.terminate();
    assert!(refusal(&mut ours).contains("each lacks writes of the other"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_stops_creates_no_files() {
    let mut server = start_one().await;
    ctl(&server, &["put", "a", "1"]);
    // On a busy machine, the answer may not wait for the database.
    sh(&server, "for _ in 1 2 3 4 5 6 7 8 9; do [ member/snap/db -ef store-* ] || sleep 1; done");
    sh(&server, "rm -r ./*");
    assert!(server.terminate().success());
    sh(&server, "! ls | grep .");
}
