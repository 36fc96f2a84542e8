//! What other users of the machine can read, and what the program prints.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::Command;

use crate::common::Hub;
use crate::common::cluster;
use crate::common::ctl::KVORUM;
use crate::common::etcd::run;
use crate::common::server::{Server, members, put, start_one};
use crate::from_etcd::run_line;

/// Serves as a password, and as the key of an invitation.
const SECRET: &str = "5ec2e75ec2e75ec2e75ec2e75ec2e7aa";

/// The names of the files that a group or others have any permission for.
fn open_files(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("list").map(|entry| entry.expect("an entry"));
    let open = entries.filter(|e| e.metadata().expect("a file").permissions().mode() & 0o077 != 0);
    open.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

fn open_all_files(dir: &Path) {
    for entry in fs::read_dir(dir).expect("list") {
        let path = entry.expect("an entry").path();
        if path.is_file() {
            fs::set_permissions(path, Permissions::from_mode(0o664)).expect("set the mode");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_can_read_new_and_old_data() {
    let mut server = members(&["default"]).remove(0).with(&["--snapshot-count=1"]);
    fs::create_dir(server.data()).expect("create the directory");
    server.start_and_wait().await;
    server.kv().put(put("a", "1")).await.expect("put");
    run_line(KVORUM.as_ref(), &server.address(), "defrag");
    server.terminate();
    assert!(fs::read_dir(server.data()).expect("list").count() >= 3);
    assert_eq!(open_files(&server.data()), [""; 0]);

    fs::write(server.data().join("notes"), "").expect("write the file");
    open_all_files(&server.data());
    server.start_and_wait().await;
    assert_eq!(open_files(&server.data()), ["notes"]);

    let mut hub = Hub::start().await;
    let members = cluster::behind(&hub).await;
    // A member is served only after the name is saved.
    run_line(KVORUM.as_ref(), &hub.address(), "put a 1");
    assert!(hub.data().join("bindings.json").exists());
    assert_eq!(open_files(&hub.data()), [""; 0]);
    members.shutdown().await.expect("shut down");
    open_all_files(&hub.data());
    hub.kill_and_restart().await;
    assert_eq!(open_files(&hub.data()), [""; 0]);
}

#[test]
fn help_and_errors_show_no_secret() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let login = format!("ann:{SECRET}@127.0.0.1:1");
    let link = format!("http://127.0.0.1:1/#join={SECRET}");
    let variables = [
        ("KVORUM_JOIN", link.clone()),
        ("KVORUM_RELAY", format!("http://{login}")),
        ("KVORUM_FOLLOW", login.clone()),
        ("KVORUM_FOLLOW_USER", format!("ann:{SECRET}")),
        ("KVORUM_ARCHIVE", format!("s3://{login}")),
        ("ETCDCTL_PASSWORD", SECRET.into()),
    ];
    let fast = "--command-timeout=1ms";
    for (line, expected) in [
        ("server --help".to_owned(), "KVORUM_JOIN"),
        ("help server".to_owned(), "KVORUM_RELAY"),
        (format!("server --join {}", &link[..link.len() - 1]), "copy the whole link"),
        (format!("server --join {SECRET}"), "not an invitation link"),
        (format!("server {link}"), "not a valid flag"),
        (link.clone(), "unrecognized subcommand"),
        (format!("server --relay http://{login}"), "--relay"),
        (format!("server --listen-client-urls http://{login}"), "--listen-client-urls"),
        (format!("server --initial-cluster default=http://{login}"), "--initial-cluster"),
        (format!("server --discovery http://{login}"), "not supported"),
        (format!("server --archive s3://{login}/a"), "AWS_SECRET_ACCESS_KEY"),
        (format!("grpc-proxy start --endpoints ftp://{login}"), "unsupported scheme"),
        (format!("ctl archive list s3://{login}/a"), "AWS_SECRET_ACCESS_KEY"),
        (format!("ctl {link}"), "unknown command"),
        (format!("ctl --debug {fast} --endpoints {login} endpoint status"), "127.0.0.1:1"),
        (format!("ctl --debug {fast} --endpoints http://{login} --user ann get a"), "PASSWORD=***"),
        (format!("ctl --debug {fast} --endpoints {login} --user a:{SECRET} get a"), "USER=a:***"),
        (format!("ctl --debug {fast} --endpoints {login} --auth-jwt-token {SECRET} get a"), "=***"),
    ] {
        let is_server = line.starts_with("server") && !line.contains("help");
        let mut command = Command::new(KVORUM);
        command.args(line.split(' ')).current_dir(dir.path());
        let output = command.envs(variables.clone().into_iter().filter(|_| !is_server)).output();
        let output = output.expect("run the command");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(text.contains(expected) && !text.contains(&SECRET[..12]), "{line}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn logs_show_no_password() {
    let source = start_one().await;
    let follow = format!("--follow=http://ann:{SECRET}@{}", source.address());
    // The warning about a flag that has no effect quotes its value.
    let ignored = format!("--enable-v2=http://ann:{SECRET}@127.0.0.1:1");
    let mut replica = members(&["default"]).remove(0).with(&[&follow, &ignored]);
    replica.start_and_wait().await;
    source.kv().put(put("a", "1")).await.expect("put");
    let status = run_line(KVORUM.as_ref(), &replica.address(), "endpoint status -w json");
    replica.terminate();
    let printed = replica.printed() + &status;
    assert!(printed.contains("ann:***@127.0.0.1:1 has no effect"), "{printed}");
    assert!(printed.contains(&source.address()) && !printed.contains(SECRET), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invitation_to_a_cluster_with_users_has_a_notice() {
    let server = start_one().await;
    let invite = || {
        let args = ["--user=root:pw", "member", "invite"];
        let printed = run(KVORUM.as_ref(), &server.address(), &args, b"");
        assert!(printed.out.contains("#join=") && printed.out.lines().count() == 1, "{printed:?}");
        printed.err
    };
    assert_eq!(invite(), "");
    for line in ["user add root:pw", "auth enable"] {
        run_line(KVORUM.as_ref(), &server.address(), line);
    }
    assert!(invite().contains("trusted like root"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_removes_only_its_own_unix_socket() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = dir.path().join("etcd.sock");
    let server = || -> Server {
        let flag = format!("--listen-metrics-urls=unix://{}", path.display());
        members(&["default"]).remove(0).with(&[&flag])
    };
    let (mut first, mut second) = (server(), server());
    first.start_and_wait().await;
    second.start();
    let (status, printed) = second.wait_for_exit();
    assert!(!status.success() && printed.contains("another process listens"), "{printed}");
    UnixStream::connect(&path).expect("the first server has kept its socket");

    first.kill();
    second.start_and_wait().await;
    second.terminate();
    assert!(!path.exists(), "a server removes its own socket");

    first.start_and_wait().await;
    fs::remove_file(&path).expect("remove the socket");
    let _other = UnixListener::bind(&path).expect("listen");
    first.terminate();
    UnixStream::connect(&path).expect("the socket of another process stays");
}
