//! The commands of `kvorum ctl` that run for long: they outlast tokens and restarts, and report the
//! loss of a lock.

use std::fs::{self, File};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use etcd_grpc::etcdserverpb::kv_client::KvClient;
use tempfile::NamedTempFile;

use crate::common::cluster::{self, Clients as _, NAMES};
use crate::common::ctl::{KVORUM, ctl_as, try_ctl};
use crate::common::server::{Server, get, members, put, start_one};
use crate::common::wait::{eventually, within};
use crate::common::wait_for_exit;
use crate::from_etcd::run_line;
use crate::scripts::Proxy;
use crate::signals;

/// A running command. Dropping it kills the process.
struct Running {
    child: Child,
    output: NamedTempFile,
}

impl Running {
    fn start(server: &Server, args: &[&str]) -> Self {
        signals::reset_for_children();
        let output = NamedTempFile::new().expect("create a file");
        let file = || File::options().append(true).open(output.path()).expect("open the file");
        let mut command = Command::new(KVORUM);
        command.args(["ctl", "--user=root:pw", "--endpoints", &server.address()]).args(args);
        let child = command.stdin(Stdio::null()).stdout(file()).stderr(file()).spawn();
        Self { child: child.expect("spawn the process"), output }
    }

    fn printed(&self) -> String {
        fs::read_to_string(self.output.path()).expect("read the file")
    }

    async fn prints(&self, text: &str) {
        eventually(text, async || self.printed().contains(text)).await;
    }

    fn interrupt(&mut self) -> Option<i32> {
        let kill = Command::new("kill").args(["-INT", &self.child.id().to_string()]).status();
        assert!(kill.expect("run kill").success());
        wait_for_exit(&mut self.child).code()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        crate::common::end("kvorum ctl", &mut self.child);
    }
}

fn as_root(server: &Server, line: &str) -> String {
    ctl_as(server, "root:pw", &line.split(' ').collect::<Vec<_>>())
}

async fn wait_for_keys(server: &Server, prefix: &str, count: usize) -> Vec<String> {
    let keys = || as_root(server, &format!("get --prefix --keys-only {prefix}"));
    eventually("the keys", async || keys().split_whitespace().count() == count).await;
    keys().split_whitespace().map(Into::into).collect()
}

/// A restart also ends all tokens.
#[tokio::test(flavor = "multi_thread")]
async fn commands_go_on_after_a_restart() {
    let mut server = members(&["a"]).remove(0).with_short_timeouts();
    server.start_and_wait().await;
    for line in ["user add root:pw", "user grant-role root root", "auth enable", "put w first"] {
        as_root(&server, line);
    }
    let lease = as_root(&server, "lease grant 4").split(' ').nth(1).expect("an id").to_owned();
    let renewer = Running::start(&server, &["lease", "keep-alive", &lease]);
    let watcher = Running::start(&server, &["watch", "w", "--rev=1"]);
    let observer = Running::start(&server, &["elect", "-l", "e"]);
    let mut holder = Running::start(&server, &["lock", "l", "--ttl=30"]);
    let mut leader = Running::start(&server, &["elect", "e", "one"]);
    holder.prints("l/").await;
    observer.prints("one").await;
    watcher.prints("first").await;
    let waiter = Running::start(&server, &["lock", "l", "--ttl=30", "echo", "my turn"]);
    let candidate = Running::start(&server, &["elect", "e", "two"]);
    wait_for_keys(&server, "l/", 2).await;
    wait_for_keys(&server, "e/", 2).await;

    server.kill();
    let renewals = renewer.printed().matches("keepalived").count();
    server.start();
    eventually("the restart", async || try_ctl(&server, "--user=root:pw get w").code == Some(0))
        .await;
    as_root(&server, "put w second");
    watcher.prints("second").await;
    let lines = watcher.printed();
    let events: Vec<_> = lines.lines().filter(|line| !line.starts_with("Warning")).collect();
    assert_eq!(events, ["PUT", "w", "first", "PUT", "w", "second"]);
    eventually("a renewal", async || {
        renewer.printed().matches("keepalived").count() > renewals + 1
    })
    .await;
    assert!(!waiter.printed().contains("my turn") && !candidate.printed().contains("two"));
    assert_eq!((holder.interrupt(), leader.interrupt()), (Some(0), Some(0)));
    waiter.prints("my turn").await;
    candidate.prints("two").await;
    observer.prints("two").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_lock_stops_its_command() {
    let mut server = members(&["default"]).remove(0).with_short_timeouts();
    server.start_and_wait().await;
    let script = "(sleep 60 & echo $! started); sleep 60";
    for reason in ["its key is deleted", "no member has renewed its lease for 3 s"] {
        let mut holder =
            Running::start(&server, &["lock", "l", "--ttl=3", "--", "sh", "-c", script]);
        holder.prints("started").await;
        let key = wait_for_keys(&server, "l/", 1).await.remove(0);
        match reason.contains("deleted") {
            true => drop(as_root(&server, &format!("del {key}"))),
            false => server.signal("STOP"),
        }
        // Even an orphan of the command is stopped at once, before the lease is revoked.
        let stat = format!("/proc/{}/stat", holder.printed().split(' ').next().expect("an id"));
        let runs = || fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z"));
        eventually("the end of the command", async || !runs()).await;
        if cfg!(not(target_os = "linux")) {
            holder.prints(reason).await;
        }
        server.signal("CONT");
        assert_eq!(wait_for_exit(&mut holder.child).code(), Some(1));
        assert!(holder.printed().contains(reason), "{}", holder.printed());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_that_is_lost_just_before_its_command_ends_is_reported() {
    let server = start_one().await;
    // The holder is stopped, so it finds the deletion and the command's end at the same time.
    let delete = format!("'{KVORUM}' ctl --endpoints {} del $ETCD_LOCK_KEY", server.address());
    let script = format!("kill -STOP $PPID; {delete}; (sleep 0.1; kill -CONT $PPID) &");
    let mut holder = Running::start(&server, &["lock", "l", "--", "sh", "-c", &script]);
    assert_eq!(wait_for_exit(&mut holder.child).code(), Some(1));
    assert!(holder.printed().contains("its key is deleted"), "{}", holder.printed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiter_that_is_interrupted_leaves_no_key() {
    let server = start_one().await;
    let holder = Running::start(&server, &["lock", "l"]);
    holder.prints("l/").await;
    let mut waiter = Running::start(&server, &["lock", "l", "--ttl=600"]);
    wait_for_keys(&server, "l/", 2).await;
    assert_eq!((waiter.interrupt(), &*waiter.printed()), (Some(1), "Error: context canceled\n"));
    assert_eq!(as_root(&server, "get --prefix --keys-only l/").split_whitespace().count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_endpoint_is_passed_over() {
    let cluster = cluster::start().await;
    let (follower, mut members) = (cluster.follower().await.expect("a follower"), NAMES);
    members.sort_by_key(|member| *member != follower);
    let endpoints = members.map(|member| cluster.address(member)).join(",");
    let (_proxy, proxied) = Proxy::listening(&endpoints).await;
    let mut kv = KvClient::new(proxied.connect_lazy());
    kv.put(put("k", "1")).await.expect("put");
    cluster.freeze(&follower).await.expect("freeze");
    run_line(KVORUM.as_ref(), &endpoints, "put k 2");
    // The proxy's keepalive would notice it only after 16 s.
    let read = within(Duration::from_secs(12), "the read", kv.range(get("k"))).await;
    assert_eq!(read.expect("range").get_ref().kvs[0].value, "2");
    kv.put(put("k", "3")).await.expect("put");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_says_that_no_member_answers() {
    let mut server = start_one().await;
    as_root(&server, "put w first");
    let watcher = Running::start(&server, &["watch", "w", "--rev=1"]);
    watcher.prints("first").await;
    server.kill();
    watcher.prints("cannot be reached").await;
}
