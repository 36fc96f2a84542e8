//! The examples of docs/chaos.md in Rust, Go and Python, and the comparison with etcd.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::Command;

use etcd_grpc::etcdserverpb as pb;
use etcd_grpc::etcdserverpb::kv_client::KvClient;
use etcd_grpc::etcdserverpb::lease_client::LeaseClient;
use etcd_grpc::v3lockpb::LockRequest;
use etcd_grpc::v3lockpb::lock_client::LockClient;
use kvorum::testing::Cluster;
use tonic::transport::Channel;

use super::command::{kvorum, output};
use crate::common::etcd::{CommandOutput, find_binary};
use crate::common::server::{get, put};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// A lock that its owner believes to hold.
struct Lock {
    key: api::Bytes,
    lease: i64,
    kv: KvClient<Channel>,
}

async fn lock(cluster: &Cluster) -> Result<Lock> {
    let channel = Channel::from_shared(cluster.endpoints()[0].clone())?.connect().await?;
    let grant = pb::LeaseGrantRequest::new(0, 600);
    let lease = LeaseClient::new(channel.clone()).lease_grant(grant).await?.get_ref().id;
    let request = LockRequest { name: "lock".into(), lease };
    let key = LockClient::new(channel.clone()).lock(request).await?.into_inner().key;
    Ok(Lock { key, lease, kv: KvClient::new(channel) })
}

async fn wrong(lock: &mut Lock, value: &str) -> Result<()> {
    lock.kv.put(put("report", value)).await?;
    Ok(())
}

async fn right(lock: &mut Lock, value: &str) -> Result<()> {
    let lease = api::kv::TargetUnion::Lease(lock.lease);
    let is_held = pb::Compare::new(lock.key.clone(), api::kv::CompareResult::Equal, lease);
    let success = vec![pb::RequestOp::Put(put("report", value))];
    let txn = pb::TxnRequest { compare: vec![is_held], success, failure: vec![] };
    match lock.kv.txn(txn).await?.get_ref().succeeded {
        true => Ok(()),
        false => Err("the lock is lost".into()),
    }
}

/// Returns what the report says in the end.
async fn lose_a_lock(write: impl AsyncFn(&mut Lock, &str) -> Result<()>) -> Result<api::Bytes> {
    let cluster = Cluster::start().await?;
    let mut first = lock(&cluster).await?;
    cluster.expire_lease(first.lease).await?;
    let mut second = lock(&cluster).await?;
    write(&mut second, "by the owner").await?;
    let _ = write(&mut first, "by the former owner").await;
    Ok(second.kv.range(get("report")).await?.into_inner().kvs.remove(0).value)
}

#[tokio::test]
async fn in_rust_a_lock_must_be_fenced() -> Result<()> {
    assert_eq!(lose_a_lock(wrong).await?, "by the former owner");
    assert_eq!(lose_a_lock(right).await?, "by the owner");
    Ok(())
}

#[test]
#[ignore = "needs Go: cargo xtask test"]
fn in_go_a_watch_must_list_again() {
    let run = |test| output(&mut go_test("client-bugs", test));
    assert_only_the_wrong_client_fails(run("Wrong"), "the cache lacks b", run("Right"));
}

#[test]
#[ignore = "needs Go: cargo xtask test"]
fn the_go_client_elects_two_leaders() {
    let ran = output(&mut go_test("client-bugs", "OneLeader"));
    assert!(ran.code == Some(1) && ran.out.contains("two leaders:"), "{ran:?}");
}

#[test]
#[ignore = "needs Python: cargo xtask test"]
fn in_python_a_counter_must_not_retry_blindly() {
    let run = |test| {
        let mut python =
            kvorum(&["test", "--", "python3", "-B", "server/client-bugs/test_counter.py", test]);
        output(python.current_dir(tests()))
    };
    assert_only_the_wrong_client_fails(run("Test.test_wrong"), "2 != 1", run("Test.test_right"));
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn the_go_client_sees_the_same_errors_as_with_etcd() {
    let ran = output(go_test("faults", "SameErrors").env("ETCD", find_binary("ETCD", "etcd")));
    // The differences come first, because a report quotes only the ends of a long output.
    let differences: Vec<_> = ran.out.lines().filter(|line| line.contains(", and not ")).collect();
    let has_passed = ran.code == Some(0) && ran.out.contains("--- PASS");
    assert!(has_passed, "{differences:#?}\n{}{}", ran.out, ran.err);
    println!("{}", ran.out);
}

#[test]
fn the_manual_quotes_the_test_of_two_leaders() {
    let read = |path: &str| std::fs::read_to_string(tests().join(path)).expect("read the file");
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let page = read("../docs/chaos.md");
    let (_, page) = page.split_once("\n## Four bugs of clients\n").expect("the section exists");
    let (_, code) = page.split_once("```go\n").expect("the page quotes the test of two leaders");
    let (code, _) = code.split_once("```").expect("the quotation ends");
    let source = read("server/client-bugs/election_test.go");
    assert!(words(&source).contains(&words(code)), "{code}");
}

#[track_caller]
fn assert_only_the_wrong_client_fails(wrong: CommandOutput, reason: &str, right: CommandOutput) {
    assert!(wrong.code == Some(1) && format!("{wrong:?}").contains(reason), "{wrong:?}");
    assert!(right.code == Some(0) && !right.out.contains("no tests to run"), "{right:?}");
}

/// `kvorum test` around a test of this Go package, which `cargo xtask test` has compiled.
fn go_test(package: &str, test: &str) -> Command {
    let dir =
        std::env::var("KVORUM_GO_TESTS").expect("run this by `cargo xtask test --only native`");
    let program = format!("{dir}/{package}.test");
    let flags = ["-test.v", "-test.timeout=5m", "-test.run", test];
    let mut command = kvorum(&[&["test", "--", &program], &flags[..]].concat());
    command.current_dir(tests().join("server").join(package));
    command
}

fn tests() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests")
}
