//! Settings, files and clients as the users of etcd have them. Certificates come from `openssl`.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common::ctl::{KVORUM, ctl_at};
use crate::common::server::{Server, members, put, start_one};

/// Runs a script in a directory, and returns all that it prints. `$K` is the program.
fn bash(dir: &Path, script: &str) -> String {
    let mut bash = Command::new("bash");
    let output = bash.args(["-c", script]).env("K", KVORUM).current_dir(dir).output().expect("run");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// A directory with `ca.crt`, whose key has this size, and with `own.crt` and `own.key`.
fn certificates(ca_bits: u32, own_bits: u32) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let script = format!(
        "openssl req -x509 -newkey rsa:{ca_bits} -nodes -subj /CN=ca -keyout ca.key -out ca.crt
         openssl req -newkey rsa:{own_bits} -nodes -subj /CN=own -keyout own.key -out own.csr
         openssl x509 -req -in own.csr -CA ca.crt -CAkey ca.key -CAcreateserial -out own.crt \
           -extfile <(echo subjectAltName=IP:127.0.0.1,DNS:localhost)"
    );
    let printed = bash(dir.path(), &script);
    assert!(dir.path().join("own.crt").exists(), "{printed}");
    dir
}

/// Starts a server that requires a certificate of the CA in `dir`.
fn start_with_tls(dir: &Path) -> Server {
    let server = members(&["default"]).remove(0);
    let url = format!("--listen-client-urls=https://{}", server.address());
    let files = [("cert", "own.crt"), ("key", "own.key"), ("trusted-ca", "ca.crt")]
        .map(|(flag, file)| format!("--{flag}-file={}", dir.join(file).display()));
    let mut server = server.with(&[&url, &files[0], &files[1], &files[2], "--log-level=info"]);
    server.start();
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn an_endpoint_may_lack_its_host_but_has_no_path() {
    let server = start_one().await;
    let port = server.client;
    for endpoint in [format!(":{port}"), format!("HTTP://:{port}/")] {
        assert_eq!(ctl_at(&endpoint, &["put", "a", "b"], b"").out, "OK\n", "{endpoint}");
    }
    let root = format!("http://127.0.0.1:{port}");
    let (staging, key) = (format!("{root}/staging"), "0".repeat(32));
    let dir = tempfile::tempdir().expect("create a temp dir");
    let any = "http://127.0.0.1:0";
    let flags = ["listen-client-urls", "advertise-client-urls", "listen-peer-urls"];
    let own = format!("server {}", flags.map(|flag| format!("--{flag} {any}")).join(" "));
    for line in [
        format!("ctl --endpoints {staging} put a c"),
        format!("ctl --endpoints {staging}/ann@127.0.0.1:{port} put a c"),
        format!("ctl --endpoints {root} diff --to {staging}"),
        format!("ctl --endpoints {root} make-mirror {staging}"),
        format!("bench put --endpoints {staging}"),
        format!("gateway start --listen-addr 127.0.0.1:0 --endpoints {staging}"),
        format!("grpc-proxy start --listen-addr 127.0.0.1:0 --endpoints {staging}"),
        format!("{own} --follow {staging}"),
        format!("{own} --relay {staging}/relay"),
        format!("{own} --join '{staging}/#join={key}'"),
        format!("server --listen-client-urls {staging}"),
    ] {
        let printed = bash(dir.path(), &format!("timeout 60 $K {line} || echo refused"));
        assert!(printed.contains("has a path") && printed.contains("refused"), "{line}: {printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_may_call_as_soon_as_the_port_is_open() {
    let mut server = members(&["default"]).remove(0);
    for _ in 0..2 {
        server.start();
        while tokio::net::TcpStream::connect(server.address()).await.is_err() {
            assert!(!server.has_exited(), "{}", server.printed());
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        server.kv().put(put("a", "b")).await.expect("the first put");
        server.kill();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_may_send_any_server_name() {
    let dir = certificates(2048, 2048);
    let server = start_with_tls(dir.path());
    server.wait_until_listening().await;
    let connect =
        format!("-connect {} -cert own.crt -key own.key -CAfile ca.crt", server.address());
    // The server lacks the first group, and so asks for another hello.
    for version in ["-tls1_2", "-tls1_3", "-tls1_3 -groups P-521:X25519"] {
        for name in ["localhost", "127.0.0.1", "localhost:2379", "/run/etcd.sock", "[::1]"] {
            // The second connection resumes the session of the first.
            for session in ["-sess_out", "-sess_in"] {
                let script = format!(
                    "printf 'GET /version HTTP/1.0\\r\\n\\r\\n' | openssl s_client -quiet \
                     {connect} {version} -servername '{name}' {session} session"
                );
                let printed = bash(dir.path(), &script);
                assert!(printed.contains("etcdserver"), "{version} {name} {session}: {printed}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_files_of_tls_may_be_pipes() {
    let (dir, server) = (certificates(2048, 2048), members(&["default"]).remove(0));
    let (address, peer) = (server.address(), server.peer_url());
    let script = format!(
        "$K server --site=none --listen-client-urls=https://{address} --listen-peer-urls={peer} \
           --advertise-client-urls=https://{address} --cert-file <(cat own.crt) \
           --key-file <(cat own.key) --trusted-ca-file <(cat ca.crt) &
         cat ca.crt | $K ctl --endpoints=https://{address},https://{address} --command-timeout=60s \
           --dial-timeout=60s --cacert /dev/stdin --cert <(cat own.crt) --key <(cat own.key) put a b
         kill $!; wait"
    );
    let printed = bash(dir.path(), &script);
    assert!(printed.contains("OK\n") && !printed.contains("cannot reload"), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_of_the_wrong_size_is_named() {
    for (bits, fault) in [(1024, "too small"), (2432, "an unsupported size")] {
        let dir = certificates(2048, bits);
        let (_, printed) = start_with_tls(dir.path()).wait_for_exit();
        assert!(
            printed.contains(&format!("RSA key of {bits} bits, which is {fault}")),
            "{printed}"
        );
    }
    let (dir, small) = (certificates(1024, 2048), "RSA key of 1024 bits, which is too small");
    let server = start_with_tls(dir.path());
    server.wait_until_listening().await;
    server.wait_until_printed(small).await;
    let flags = "--cacert=ca.crt --cert=own.crt --key=own.key --command-timeout=1s";
    let printed =
        bash(dir.path(), &format!("$K ctl --endpoints={} {flags} get a", server.address()));
    assert!(printed.contains(&format!("the CA \"ca\" has an {small}")), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leftover_discovery_url_stops_only_a_first_start() {
    let url = "http://127.0.0.1:1/token";
    let mut server = start_one().await;
    server.terminate();
    let mut server = server.with_env("ETCD_DISCOVERY", url.into());
    server.start_and_wait().await;
    assert!(server.printed().contains(&format!("--discovery={url} has no effect")));
    server.terminate();
    let mut server = server.in_an_empty_directory();
    server.start();
    assert!(server.wait_for_exit().1.contains("is not supported"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_json_api_can_be_closed() {
    let mut server = members(&["default"]).remove(0).with(&["--enable-grpc-gateway=false"]);
    server.start_and_wait().await;
    let curl = |path| format!("curl -s -w %{{http_code}} -d {{}} {}{path}", server.address());
    for path in ["/v3/maintenance/status", "/v3beta/watch"] {
        assert_eq!(bash(Path::new("."), &curl(path)), "404 page not found\n404");
    }
    assert!(server.get("/health").await.contains("true"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_file_is_rotated_and_says_why_a_start_has_failed() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let log = dir.path().join("etcd.log");
    fs::write(&log, vec![b'\n'; 1 << 20]).expect("write the file");
    let mut server = members(&["default"]).remove(0).with(&[
        &format!("--log-outputs={}", log.display()),
        "--enable-log-rotation",
        r#"--log-rotation-config-json={"maxsize": 1}"#,
        "--tls-min-version=TLS1.1",
    ]);
    server.start();
    server.wait_for_exit();
    let text = fs::read_to_string(&log).expect("read the log");
    assert!(text.len() < 9999 && text.contains("unexpected TLS version"), "{}", text.trim());
    assert_eq!(fs::read_dir(dir.path()).expect("list the directory").count(), 2);
}
