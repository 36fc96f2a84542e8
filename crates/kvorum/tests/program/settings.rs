//! Configuration files, flags and URLs as users and their tools write them.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use rcgen::{CertificateParams, KeyPair};

use super::drop_in::{etcd, read_log, terminate, wait_for_put};
use crate::common::ctl::ctl_at;
use crate::common::server::free_port;

/// Runs a member until it takes a put at `url`. Returns its log.
fn run_until_ready(dir: &Path, url: &str, command: &mut Command) -> String {
    let log = File::create(dir.join("log")).expect("create a file");
    let mut child = command.stderr(log).spawn().expect("spawn the process");
    wait_for_put(dir, url, &[]);
    terminate(&mut child);
    read_log(dir)
}

#[test]
fn a_k3s_configuration_starts_a_member_even_in_utf_16() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let [client, peer] = [free_port(), free_port()].map(|port| format!("http://127.0.0.1:{port}"));
    let text = format!(
        "name: node1\ndata-dir: data\nlisten-client-urls: {client}\n\
         advertise-client-urls: {client}\nlisten-peer-urls: {peer}\n\
         initial-advertise-peer-urls: {peer}\ninitial-cluster: node1={peer}\n\
         election-timeout: 5000\nheartbeat-interval: 500\nlog-outputs: [stderr]\nlogger: zap\n\
         experimental-initial-corrupt-check: true\n\
         experimental-watch-progress-notify-interval: 5000000000\n"
    );
    let units = std::iter::once(0xfeff).chain(text.encode_utf16());
    let utf16: Vec<u8> = units.flat_map(u16::to_le_bytes).collect();
    for file in [text.into_bytes(), utf16] {
        fs::write(dir.path().join("etcd.yml"), file).expect("write the file");
        let mut command = etcd(dir.path());
        let log = run_until_ready(dir.path(), &client, command.args(["--config-file", "etcd.yml"]));
        assert!(log.contains("--experimental-initial-corrupt-check"), "{log}");
    }
}

#[test]
fn a_unix_socket_uses_tls_if_its_url_says_so() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let key = KeyPair::generate().expect("a key");
    let params = CertificateParams::new(["etcd.sock".into()]).expect("a name");
    let certificate = params.self_signed(&key).expect("sign").pem();
    fs::write(path("cert.pem"), certificate).expect("write the file");
    fs::write(path("key.pem"), key.serialize_pem()).expect("write the file");
    let url = format!("unixs://{}", path("etcd.sock"));
    let peer = format!("http://127.0.0.1:{}", free_port());
    let mut child = etcd(dir.path())
        .args(["--listen-client-urls", &url, "--advertise-client-urls", &url])
        .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
        .args(["--initial-cluster", &format!("default={peer}")])
        .args(["--log-level", "Info", "--cert-file=cert.pem", "--key-file=key.pem"])
        .stderr(File::create(path("log")).expect("create a file"))
        .spawn()
        .expect("spawn the process");
    wait_for_put(dir.path(), &url, &["--cacert", &path("cert.pem")]);
    let put = ["--command-timeout=2s", "put", "a", "b"];
    let plain = ctl_at(&url.replace("unixs", "unix"), &put, b"");
    assert_ne!(plain.code, Some(0), "clear text must be refused: {plain:?}");
    terminate(&mut child);
}
