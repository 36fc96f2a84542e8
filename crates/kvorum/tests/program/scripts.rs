//! Uses etcdctl as scripts do: with passwords from a pipe, environment variables, and lists of
//! endpoints with stray spaces and commas.

use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use tonic::transport::Endpoint;

use crate::common::ctl::KVORUM;
use crate::common::etcd::{Etcd, find_binary, run};
use crate::common::server::{free_port, start_one};
use crate::common::wait::eventually;

/// Runs a command with this standard input.
fn piped(command: &mut Command, input: &str) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("spawn the process");
    // Ignore a failed write: the command may exit without reading its input.
    let _ = child.stdin.take().expect("the stream is piped").write_all(input.as_bytes());
    child.wait_with_output().expect("wait for the process")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_can_come_from_a_pipe() {
    let server = start_one().await;
    let ctl = |args: &[&str], input: &str| {
        let printed = run(KVORUM.as_ref(), &server.address(), args, input.as_bytes());
        (printed.code, printed.out, printed.err)
    };
    let (code, out, err) = ctl(&["user", "add", "root"], "pw\npx\n");
    assert_eq!((code, err.as_str()), (Some(128), "Error: given passwords are different"), "{out}");
    let (code, out, err) = ctl(&["user", "add", "root"], "pw\r\npw\r\n");
    let prompts = "Password of root: \nType password of root again for confirmation: \n";
    assert_eq!((code, out), (Some(0), format!("{prompts}User root created\n")), "{err}");
    assert_eq!(ctl(&["auth", "enable"], "").0, Some(0));
    let put = ctl(&["--user", "root", "put", "a", "b"], "pw\n");
    assert_eq!((put.0, put.1.as_str()), (Some(0), "Password: \nOK\n"), "{}", put.2);
    let wrong = ctl(&["--user", "root", "get", "a"], "px\n");
    assert!(wrong.2.contains("authentication failed"), "{wrong:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn environment_variables_set_global_flags() {
    let server = start_one().await;
    let ctl = |args: &[&str]| {
        let mut command = Command::new(KVORUM);
        command.arg0("etcdctl").env_clear().args(args);
        command.env("ETCDCTL_ENDPOINTS", format!(" {} ,", server.address()));
        piped(command.env("ETCDCTL_PREFIX", "/x"), "")
    };
    assert_eq!(text(&ctl(&["put", "t1", "v"]).stdout), "OK\n");
    assert_eq!(text(&ctl(&["get", "t"]).stdout), "", "variables set only global flags");
    let got = ctl(&["get", "--prefix", "t"]);
    assert_eq!(text(&got.stdout), "t1\nv\n", "{}", text(&got.stderr));
    let twice = ctl(&["get", "t1", "--endpoints", &server.address()]);
    assert!(text(&twice.stderr).contains("ETCDCTL_ENDPOINTS"), "{}", text(&twice.stderr));
}

#[test]
fn an_unknown_command_is_reported() {
    let ctl = |args: &[&str]| run(KVORUM.as_ref(), "127.0.0.1:1", args, b"");
    let unknown = ctl(&["foo"]);
    assert_eq!(unknown.code, Some(1), "{unknown:?}");
    assert!(unknown.err.contains("unknown command \"foo\" for \"etcdctl\""), "{unknown:?}");
    // For an unknown command of a group, etcdctl shows the help and succeeds.
    let in_group = ctl(&["user", "remove", "x"]);
    assert_eq!(in_group.code, Some(0));
    assert!(in_group.out.contains("revoke-role"), "{in_group:?}");
    assert!(in_group.err.contains("unknown command \"remove\" for \"etcdctl user\""));
    let no_endpoints = run(KVORUM.as_ref(), ",", &["get", "a"], b"");
    let message = "Error: etcdclient: no available endpoints";
    assert_eq!((no_endpoints.code, no_endpoints.err.as_str()), (Some(2), message));
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_shows_what_has_changed() {
    let (server, mut other) = (start_one().await, start_one().await);
    let ctl = |args: &[&str]| {
        let printed = run(KVORUM.as_ref(), &server.address(), args, b"");
        (printed.code, printed.out)
    };
    for args in
        [["put", "a", "1"], ["put", "b", "1"], ["put", "c", "1"], ["put", "b", "two\nlines"]]
    {
        assert_eq!(ctl(&args).0, Some(0));
    }
    ctl(&["del", "a"]);
    let changed = "- \"a\" \"1\"\n- \"b\" \"1\"\n+ \"b\" \"two\\nlines\"\n";
    assert_eq!(ctl(&["diff", "--rev", "4"]), (Some(1), changed.into()));
    assert_eq!(ctl(&["diff", "c", "--rev", "4"]), (Some(0), String::new()));
    let all = "- \"b\" \"two\\nlines\"\n- \"c\" \"1\"\n";
    assert_eq!(ctl(&["diff", "--to", &other.address()]), (Some(1), all.into()));
    for wrong in
        [&[][..], &["--rev", "99"], &["--rev", "x"], &["--nothing"], &["--rev=4", "-w", "x"]]
    {
        assert_eq!(ctl(&[&["diff"], wrong].concat()), (Some(2), String::new()), "{wrong:?}");
    }
    let (code, json) = ctl(&["diff", "--rev", "4", "-w", "json"]);
    let json: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
    let pair = |key, revision| {
        serde_json::json!({
            "key": key, "create_revision": revision, "mod_revision": revision,
            "version": 1, "value": "MQ==",
        })
    };
    assert_eq!(
        (code, &json["from_revision"], &json["to_revision"]),
        (Some(1), &4.into(), &6.into())
    );
    assert_eq!(
        json["differences"][0],
        serde_json::json!({ "key": "YQ==", "from": pair("YQ==", 2) })
    );
    assert_eq!(json["differences"][1]["from"], pair("Yg==", 3));
    assert_eq!(json["differences"][1]["to"]["mod_revision"], 5);
    let equal = "{\"from_revision\":4,\"to_revision\":6,\"differences\":[]}\n";
    assert_eq!(ctl(&["diff", "c", "--rev", "4", "-w", "json"]), (Some(0), equal.into()));

    let dir = other.data().display().to_string();
    run(KVORUM.as_ref(), &other.address(), &["put", "c", "1"], b"");
    assert_eq!(
        ctl(&["diff", "--to-data-dir", &dir]).0,
        Some(2),
        "a directory that is in use is refused"
    );
    other.kill();
    let only_here = "- \"b\" \"two\\nlines\"\n";
    assert_eq!(ctl(&["diff", "--to-data-dir", &dir]), (Some(1), only_here.into()));
    let added = "+ \"c\" \"1\"\n";
    assert_eq!(ctl(&["diff", "--data-dir", &dir, "--rev", "1"]), (Some(1), added.into()));
}

/// A running gRPC proxy. Dropping it kills the process.
pub(crate) struct Proxy(Child);

impl Drop for Proxy {
    fn drop(&mut self) {
        crate::common::end("the proxy", &mut self.0);
    }
}

impl Proxy {
    /// Starts `binary` (etcd or `kvorum`) as a proxy for `member`. Returns it with its address.
    pub(crate) fn start(binary: &Path, member: &str) -> (Self, String) {
        Self::with(binary, member, &[])
    }

    /// Like [`Self::start`], with more flags.
    pub(crate) fn with(binary: &Path, member: &str, flags: &[&str]) -> (Self, String) {
        let address = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new(binary);
        command.args(["grpc-proxy", "start", "--endpoints", member, "--listen-addr", &address]);
        command.args(flags).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        (Self(command.spawn().expect("spawn the process")), address)
    }

    /// Starts `kvorum` as a proxy for these members, and waits until it listens.
    pub(crate) async fn listening(members: &str) -> (Self, Endpoint) {
        let (proxy, address) = Self::start(KVORUM.as_ref(), members);
        eventually("the proxy", async || std::net::TcpStream::connect(&address).is_ok()).await;
        (proxy, Endpoint::from_shared(format!("http://{address}")).expect("a URL"))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn a_lease_is_kept_alive_through_a_proxy() {
    let (etcd, etcdctl) = (find_binary("ETCD", "etcd"), find_binary("ETCDCTL", "etcdctl"));
    let (ours, theirs) = (start_one().await, Etcd::start(&etcd, &etcdctl));
    let programs = [&*etcd, KVORUM.as_ref()];
    let members = [ours.address(), theirs.address.clone()];
    for (program, member) in
        programs.iter().flat_map(|program| members.iter().map(move |member| (program, member)))
    {
        let (_proxy, address) = Proxy::start(program, member);
        let ctl = |args: &[&str]| run(KVORUM.as_ref(), &address, args, b"");
        let granted = ctl(&["lease", "grant", "500"]);
        let id = granted.out.split(' ').nth(1).expect("the lease id").to_owned();
        let renewed = ctl(&["lease", "keep-alive", "--once", &id]);
        let message = format!("lease {id} keepalived with TTL(500)\n");
        assert_eq!((renewed.code, renewed.out), (Some(0), message), "{}", renewed.err);
        let none = ctl(&["lease", "keep-alive", "--once", "1234"]);
        assert!(none.err.contains("requested lease not found"), "{none:?}");
    }
}
