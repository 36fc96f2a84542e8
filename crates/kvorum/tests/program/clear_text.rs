//! Which settings make a client speak TLS. A listener of the test reads the first byte.

use std::path::Path;
use std::process::Stdio;

use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::net::{TcpListener, UnixListener};
use tokio::process::Command;
use tokio::time::timeout;

use crate::common::WAIT;
use crate::common::ctl::{KVORUM, ctl_at};
use crate::common::server::{free_port, put, start_one};

/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 0x16;

/// Runs the program in `dir` until it connects to `HOST` or `SOCKET`, and returns whether it begins
/// a TLS handshake. The line may start with variables. Nothing listens at `DOWN` and `FREE`.
async fn speaks_tls(dir: &Path, line: &str) -> bool {
    let tcp = TcpListener::bind("127.0.0.1:0").await.expect("listen");
    let socket = format!("{}.sock", free_port());
    let unix = UnixListener::bind(dir.join(&socket)).expect("listen");
    let line = line
        .replace("HOST", &tcp.local_addr().expect("an address").to_string())
        .replace("SOCKET", &socket)
        .replace("DOWN", &format!("127.0.0.1:{}", free_port()))
        .replace("FREE", &format!("127.0.0.1:{}", free_port()));
    let mut command = Command::new(KVORUM);
    for word in line.split(' ') {
        match word.split_once('=').filter(|_| word.starts_with("ETCD")) {
            Some((name, value)) => command.env(name, value),
            None => command.arg(word),
        };
    }
    command.current_dir(dir).stdout(Stdio::null()).kill_on_drop(true);
    let _child = command.spawn().expect("run the program");
    let first_byte = async {
        let mut stream: Box<dyn AsyncRead + Unpin> = tokio::select! {
            accepted = tcp.accept() => Box::new(accepted.expect("accept").0),
            accepted = unix.accept() => Box::new(accepted.expect("accept").0),
        };
        stream.read_u8().await.expect("read")
    };
    timeout(WAIT, first_byte).await.unwrap_or_else(|_| panic!("no connection: {line}")) == HANDSHAKE
}

/// Checks each line's result in a directory with the file `ca.pem`.
async fn check(lines: &[(bool, impl AsRef<str>)]) {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let authority = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("generate");
    std::fs::write(dir.path().join("ca.pem"), authority.cert.pem()).expect("write the file");
    for (expected, line) in lines {
        assert_eq!(speaks_tls(dir.path(), line.as_ref()).await, *expected, "{}", line.as_ref());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ctl_speaks_tls_when_etcdctl_does() {
    let lines = [
        (false, "--endpoints=HOST"),
        (false, "--endpoints=unix://SOCKET"),
        (false, "--endpoints=http://HOST --insecure-skip-tls-verify"),
        (false, "--endpoints=HOST ETCDCTL_CACERT="),
        (true, "--endpoints=HOST --insecure-skip-tls-verify"),
        (true, "--endpoints=HOST ETCDCTL_INSECURE_SKIP_TLS_VERIFY=true"),
        (true, "--endpoints=HOST --insecure-transport=false"),
        (true, "--endpoints=HOST ETCDCTL_INSECURE_TRANSPORT=false"),
        (true, "--endpoints=HOST --cacert=ca.pem"),
        (true, "--endpoints=HOST ETCDCTL_CACERT=ca.pem"),
        (true, "--endpoints=unix://SOCKET --insecure-skip-tls-verify"),
        (true, "--endpoints=unix://SOCKET --cacert=ca.pem"),
        (true, "--endpoints=https://DOWN,HOST"),
    ];
    check(&lines.map(|(tls, flags)| (tls, format!("ctl --user=ann:dummy get a {flags}")))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_destination_of_a_mirror_has_its_own_flags() {
    let source = start_one().await;
    let lines = [
        (false, "HOST"),
        (false, "HOST --insecure-skip-tls-verify"),
        (true, "https://HOST"),
        (true, "HOST --dest-insecure-transport=false"),
        (true, "HOST --dest-cacert=ca.pem --dest-user=ann:dummy"),
    ];
    source.kv().put(put("a", "b")).await.expect("put");
    let mirror = format!("ctl --endpoints=http://{} make-mirror", source.address());
    check(&lines.map(|(tls, flags)| (tls, format!("{mirror} {flags}")))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proxies_replicas_and_discovery_speak_tls_with_its_flags() {
    // The proxy connects only for a request, such as its own for the list of members.
    let proxy = "grpc-proxy start --listen-addr=FREE --endpoints=HOST \
                 --endpoints-auto-sync-interval=100ms";
    let server = "server --site=none --listen-client-urls=http://FREE \
                  --advertise-client-urls=http://FREE --listen-peer-urls=http://DOWN \
                  --initial-advertise-peer-urls=http://DOWN";
    let discovery = "--data-dir=new --discovery-token=t --discovery-endpoints=HOST";
    check(&[
        (false, proxy.to_owned()),
        (true, format!("{proxy} --cacert=ca.pem")),
        (true, format!("{proxy} --insecure-skip-tls-verify")),
        (true, format!("{server} --data-dir=replica --follow=HOST --follow-cacert=ca.pem")),
        (false, format!("{server} {discovery}")),
        (true, format!("{server} {discovery} --discovery-insecure-skip-tls-verify")),
    ])
    .await;
}

#[test]
fn an_empty_file_name_does_not_turn_tls_off() {
    let address = format!("127.0.0.1:{}", free_port());
    let printed = ctl_at(&address, &["--cacert=", "get", "a"], b"");
    assert_eq!(printed.code, Some(128), "{printed:?}");
    assert!(printed.err.contains("empty string is passed to --cacert option"), "{printed:?}");
}
