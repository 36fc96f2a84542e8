//! Runs the program in place of etcd, with etcd's name and flags.

use std::fs::File;
use std::os::unix::fs::symlink;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use etcd_grpc::etcdserverpb::kv_client::KvClient;
use tokio::net::TcpStream;
use tonic::transport::Channel;

use crate::common::ctl::ctl_at;
use crate::common::etcd::find_binary;
use crate::common::server::{free_port, put, start_one};
use crate::common::wait::{until_ok, until_ok_blocking};
use crate::common::{LONG_ELECTION_MS, wait_for_exit};

/// A command that runs `kvorum` through a symbolic link named `etcd`.
pub(crate) fn etcd(dir: &Path) -> Command {
    let link = dir.join("etcd");
    if !link.exists() {
        symlink(env!("CARGO_BIN_EXE_kvorum"), &link).expect("a link");
    }
    let mut command = Command::new(link);
    command.current_dir(dir).env_clear().stdin(Stdio::null()).stdout(Stdio::null());
    command
}

/// The log of a process that writes it to the file `log` of `dir`.
pub(crate) fn read_log(dir: &Path) -> String {
    std::fs::read_to_string(dir.join("log")).expect("read the file")
}

/// Waits until a put at `url` succeeds, with these flags of `ctl`. A timeout shows the log.
pub(crate) fn wait_for_put(dir: &Path, url: &str, flags: &[&str]) {
    let args = [flags, &["put", "a", "b"]].concat();
    until_ok_blocking(|| match ctl_at(url, &args, b"") {
        put if put.code == Some(0) => Ok(()),
        put => Err(format!("{put:?}: {}", read_log(dir))),
    });
}

/// Waits until the log contains `line`, and returns the log. Use it only if the line is tested.
fn wait_for_log(dir: &Path, line: &str) -> String {
    until_ok_blocking(|| match read_log(dir) {
        log if log.contains(line) => Ok(log),
        log => Err(format!("the log lacks {line:?}: {log}")),
    })
}

/// Sends SIGTERM, and waits for the exit. Returns the signal that ended the process, if any.
pub(crate) fn terminate(child: &mut Child) -> Option<i32> {
    let kill = Command::new("kill").args(["-TERM", &child.id().to_string()]).status();
    assert!(kill.expect("run kill").success());
    wait_for_exit(child).signal()
}

#[tokio::test]
async fn a_server_logs_readiness_and_exits_by_sigterm() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let [client, peer] = [free_port(), free_port()].map(|port| format!("http://127.0.0.1:{port}"));
    // Use a long name, as etcd's own tests do.
    let name = "a-member-of-".repeat(8);
    let mut child = etcd(dir.path())
        .args(["-name", &name, "--listen-client-urls", &client])
        .args(["--advertise-client-urls", &client, "--listen-peer-urls", &peer])
        .args(["--initial-advertise-peer-urls", &peer, "--initial-cluster"])
        .args([&format!("{name}={peer}"), "--initial-cluster-state=new", "--snapshot-count", "10"])
        .args(["--snapshot-count=10000", "--strict-reconfig-check=false", "--max-wals=5"])
        .args(["--initial-cluster-token", "first", "--initial-cluster-token", "second"])
        .env("ETCD_LOG_LEVEL", "info")
        .stderr(File::create(dir.path().join("log")).expect("create a file"))
        .spawn()
        .expect("spawn the process");

    let log = wait_for_log(dir.path(), "\"msg\":\"ready to serve client requests\"");
    let channel = Channel::from_shared(client).expect("a URL").connect_lazy();
    KvClient::new(channel).put(put("a", "b")).await.expect("the first put works");
    for line in log.lines() {
        let line: serde_json::Value = serde_json::from_str(line).expect(line);
        let has = |key: &str| line[key].as_str().is_some_and(|text| !text.is_empty());
        assert!(["level", "ts", "caller", "msg"].into_iter().all(has), "{line}");
    }
    assert!(log.contains("have no effect in Kvorum: --max-wals"), "{log}");
    assert_eq!(terminate(&mut child), Some(15), "like etcd, the process ends by the signal");
    assert!(
        dir.path().join(format!("{name}.etcd")).is_dir(),
        "the data is in etcd's default directory"
    );
}

#[test]
fn members_connect_by_unix_sockets() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().expect("create a temp dir"));
    let urls = dirs.each_ref().map(|dir| format!("unix://{}/peer.sock", dir.path().display()));
    let named = |(index, url): (usize, &String)| format!("{index}={url}");
    let cluster = urls.iter().enumerate().map(named).collect::<Vec<_>>().join(",");
    let clients = [(); 3].map(|()| format!("http://127.0.0.1:{}", free_port()));
    let mut children: Vec<Child> = Vec::new();
    for (index, (dir, peer)) in dirs.iter().zip(&urls).enumerate() {
        let client = &clients[index];
        let command = etcd(dir.path())
            .args(["--name", &index.to_string(), "--listen-client-urls", client])
            .args(["--advertise-client-urls", client, "--listen-peer-urls", peer])
            .args(["--initial-advertise-peer-urls", peer, "--initial-cluster", &cluster])
            .args(["--election-timeout", LONG_ELECTION_MS])
            .stderr(File::create(dir.path().join("log")).expect("create a file"))
            .spawn();
        children.push(command.expect("spawn the process"));
    }
    for (dir, client) in dirs.iter().zip(&clients) {
        wait_for_put(dir.path(), client, &[]);
    }
    for child in &mut children {
        terminate(child);
    }
}

#[test]
#[ignore = "needs the real etcd: cargo xtask test"]
fn exit_codes_match_those_of_etcd() {
    let (real, dir) =
        (find_binary("ETCD", "etcd"), tempfile::tempdir().expect("create a temp dir"));
    let lines: [&[&str]; 9] = [
        &["--version"],
        &["--help"],
        &["-h"],
        &["--no-such-flag"],
        &["--name"],
        &["word"],
        &["--heartbeat-interval=x"],
        &["--heartbeat-interval=300"],
        &["--config-file=missing"],
    ];
    for args in lines {
        let mut real = Command::new(&real);
        real.current_dir(dir.path()).env_clear().stdout(Stdio::null());
        let code = |command: &mut Command| {
            let command = command.args(args).stderr(Stdio::null());
            wait_for_exit(&mut command.spawn().expect("spawn the process")).code()
        };
        assert_eq!(code(&mut etcd(dir.path())), code(&mut real), "{args:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tcp_gateway_forwards_to_running_members() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let server = start_one().await;
    let (dead_port, address) = (free_port(), format!("127.0.0.1:{}", free_port()));
    let endpoints =
        format!("--endpoints=127.0.0.1:{dead_port}, http://127.0.0.1:{},", server.client);
    let mut gateway = etcd(dir.path())
        .args(["gateway", &endpoints, "start", "--listen-addr", &address])
        .stderr(File::create(dir.path().join("log")).expect("create a file"))
        .spawn()
        .expect("spawn the process");
    until_ok(async || TcpStream::connect(&address).await).await;
    for n in 0..4 {
        let channel = Channel::from_shared(format!("http://{address}")).expect("an address");
        let mut kv = KvClient::new(channel.connect().await.expect("connect"));
        kv.put(put("k", &n.to_string())).await.expect("put");
    }
    assert!(terminate(&mut gateway).is_some());
    let log = read_log(dir.path());
    assert!(log.contains("ready to proxy client requests"), "etcd's line is missing: {log}");
}
