//! `kvorum test`, its HTTP route, and `kvorum ctl fault`.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Command, Stdio};

use kvorum::testing::Cluster;

use crate::common::Hub;
use crate::common::ctl::KVORUM;
use crate::common::etcd::CommandOutput;
use crate::common::server::start_one;
use crate::routes::transport::http;

pub(super) fn kvorum(args: &[&str]) -> Command {
    let mut command = Command::new(KVORUM);
    command.args(args).env_remove("KVORUM_LOG").env_remove("KVORUM_FAULTS").stdin(Stdio::null());
    command
}

pub(super) fn output(command: &mut Command) -> CommandOutput {
    let output = command.output().expect("run kvorum");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    CommandOutput {
        code: output.status.code(),
        out: text(&output.stdout),
        err: text(&output.stderr),
    }
}

/// `kvorum test` with a shell script, in which `ctl` is `kvorum ctl` for the cluster.
pub(super) fn script(flags: &[&str], script: &str) -> Command {
    let script = format!(r#"ctl() {{ "$0" ctl --endpoints="$ETCD_ENDPOINTS" "$@"; }}; {script}"#);
    kvorum(&[&["test"], flags, &["--", "sh", "-c", &script, KVORUM]].concat())
}

/// Whether a process exists, other than as a zombie.
pub(super) fn runs(pid: &str) -> bool {
    std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty())
}

#[test]
fn the_command_gets_a_cluster_and_its_faults() {
    let lines = r#"set -e; ctl put k v; down=$("$0" ctl fault crash leader)
        "$0" ctl fault restart $down | grep -c $down; "$0" ctl fault split m1 m2
        "$0" ctl fault heal; lease=$(ctl lease grant 600 | cut -d' ' -f2)
        "$0" ctl fault expire-lease $lease; ctl lease list; ctl get k"#;
    let CommandOutput { code, out, err } = output(&mut script(&[], lines));
    assert_eq!((code, &*out, &*err), (Some(0), "OK\n1\nm1 m2\nfound 0 leases\nk\nv\n", ""));
}

#[test]
fn the_command_inherits_no_endpoints() {
    let mut test =
        script(&["--members", "1"], r#"echo "$ETCDCTL_ENDPOINTS$ETCD_URL,$ETCDCTL_API""#);
    test.env("ETCDCTL_ENDPOINTS", "127.0.0.1:1").env("ETCDCTL_API", "3");
    test.env("ETCD_URL", "http://127.0.0.1:1");
    assert_eq!(output(&mut test).out, ",3\n");
}

#[test]
fn ctl_passes_arguments_that_are_not_text() {
    let lines = r#"key=$(printf '\377\376'); "$0" ctl fault lose-answer "$key"
        ctl put "$key" "$key" || ctl get "$key" --hex"#;
    let CommandOutput { out, err, .. } = output(&mut script(&["--members", "1"], lines));
    assert_eq!(out, "\\xff\\xfe\n\\xff\\xfe\n", "{err}");
}

#[test]
fn a_removed_member_is_not_started_again() {
    let lines = r#"set -e; gone=$("$0" ctl fault crash follower)
        id=$(ctl member list | grep ", $gone," | cut -d, -f1)
        ctl member remove $id; ctl member list
        "$0" ctl fault recover; "$0" ctl fault restart $gone"#;
    let CommandOutput { code, err, .. } = output(&mut script(&[], lines));
    assert!(code == Some(1) && err.contains("was removed from the cluster"), "{err}");
    assert!(!err.contains("stopped by itself"), "{err}");
}

#[test]
fn it_exits_as_the_command_did() {
    let one = ["--members", "1"];
    let failed = output(&mut script(&one, r#""$0" ctl fault no-space; ctl put k v; exit 42"#));
    assert_eq!(failed.code, Some(42));
    assert!(failed.err.contains("m1: Put: etcdserver: mvcc: database space"), "{failed:?}");
    for (args, code, reason) in [
        (&["--", "/no/such/program"][..], 127, "cannot run /no/such/program"),
        (&["--", "/dev/null"], 126, "cannot run /dev/null"),
        (&["--members=10", "true"], 125, "1 to 9 members"),
        (&["--seed=1", "true"], 2, "--chaos"),
        (&["--chaos", "--faults=crush", "true"], 125, "is no fault of chaos"),
        (&["--replay=/no/such/file", "true"], 125, "cannot replay /no/such/file"),
        (&["--flag=nonsense=1", "true"], 125, "--nonsense"),
        (&[], 2, "<COMMAND>"),
    ] {
        let failed = output(&mut kvorum(&[&["test"], args].concat()));
        assert!(failed.code == Some(code) && failed.err.contains(reason), "{failed:?}");
    }
    let mut echo = kvorum(&["test", "printf", "%s,", "--chaos", "--", "server"]);
    let printed = echo.arg(OsStr::from_bytes(b"\xff")).output().expect("run kvorum");
    assert_eq!(printed.stdout, b"--chaos,--,server,\xff,");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_route_and_ctl_say_what_is_wrong() {
    let cluster = Cluster::start().await.expect("start");
    let url = cluster.faults_url().to_owned();
    let address = url.trim_start_matches("http://").trim_end_matches("/faults");
    let other_site = "Origin: http://other.example\r\n";
    for (line, headers, body, status, text) in [
        ("POST /faults", other_site, "crash m2", 403, "another site"),
        ("POST /faults", "", "freeze m2\n", 200, "m2"),
        ("POST /faults", "", "crash m4", 409, "use m1, m2, m3, leader or follower"),
        ("POST /faults", "", "crash", 400, "write `crash MEMBER`"),
        ("POST /faults", "", "slow 5", 400, "not a duration"),
        ("POST /faults", "", "", 400, "is not a fault; these are: crash MEMBER, "),
        ("GET /faults", "", "", 405, "curl -d 'crash leader'"),
        ("POST /faults/heal", "", "", 404, "curl -d 'crash leader'"),
    ] {
        let answer = http(address, line, headers, body.as_bytes()).await;
        assert!(answer.0 == status && answer.1.contains(text), "{line} {body}: {answer:?}");
    }
    let fails = |url: &str, words: &[&str], reason: &str| {
        let failed = output(kvorum(&[&["ctl", "fault"], words].concat()).env("KVORUM_FAULTS", url));
        assert!(failed.code == Some(1) && failed.err.contains(reason), "{failed:?}");
    };
    fails(&url, &["thaw", "m1"], "m1 is not frozen");
    fails(&url, &["lose-answer", "a", "b"], "one key");
    fails(&url, &[], "lose-answer KEY");
    fails("", &["heal"], "KVORUM_FAULTS is not set");
    cluster.shutdown().await.expect("shut down");
    fails(&url, &["heal"], "Has `kvorum test` ended?");
}

/// `routes` also checks that the sources have no other route.
#[tokio::test(flavor = "multi_thread")]
async fn servers_and_hubs_have_no_route_for_faults() {
    let (server, hub) = (start_one().await, Hub::start().await);
    let library = kvorum::Server::builder().start().await.expect("start");
    let cluster = Cluster::builder().members(1).start().await.expect("start");
    let urls = [library.client_url(), library.peer_url().expect("a URL"), &cluster.endpoints()[0]];
    let urls = urls.map(str::to_owned).into_iter().chain([server.peer_url()]);
    for url in urls.chain([server.address(), hub.address()]) {
        let address = url.trim_start_matches("http://");
        let (status, text) = http(address, "POST /faults", "", b"crash leader").await;
        assert!(
            [404, 405].contains(&status) && !text.contains("curl -d"),
            "{url}: {status} {text}"
        );
    }
    assert!(server.status().await.is_some());
    let help = output(&mut kvorum(&["server", "--help"])).out;
    assert!(help.contains("--name") && !help.contains("-fault"), "{help}");
}
