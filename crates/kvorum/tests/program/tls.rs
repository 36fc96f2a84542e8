//! TLS for clients and peers, with certificates that change while members run.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SerialNumber,
};

use crate::common::etcd::{CommandOutput, find_binary};
use crate::common::server::{Server, free_port, members, start_all};
use crate::common::wait::until_ok_blocking;

/// A certificate authority, and the directory for its files.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    dir: PathBuf,
}

impl Authority {
    /// Creates an authority, and writes its certificate to `NAME.pem` and its key to `NAME.key`.
    pub(crate) fn new(dir: &Path, name: &str) -> Self {
        let mut params = CertificateParams::new([]).expect("certificate parameters");
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("sign");
        fs::write(dir.join(format!("{name}.pem")), certificate.pem()).expect("write the file");
        fs::write(dir.join(format!("{name}.key")), key.serialize_pem()).expect("write the file");
        Self { issuer: Issuer::new(params, key), dir: dir.into() }
    }

    /// Signs a certificate for 127.0.0.1, and writes it to `NAME.pem` and its key to `NAME.key`.
    pub(crate) fn sign(&self, name: &str, serial: u64) {
        let mut params = CertificateParams::new(["127.0.0.1".into()]).expect("an address");
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some(serial.into());
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("sign");
        fs::write(self.dir.join(format!("{name}.key")), key.serialize_pem())
            .expect("write the file");
        fs::write(self.dir.join(format!("{name}.pem")), certificate.pem()).expect("write the file");
    }

    /// Writes a list of revoked certificates to `revoked.crl`.
    fn revoke(&self, serials: &[u64]) {
        let (now, hour) = (SystemTime::now(), Duration::from_secs(3600));
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: now.into(),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: (now + hour).into(),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.issuer).expect("sign");
        fs::write(self.dir.join("revoked.crl"), list.der()).expect("write the file");
    }
}

/// Configures a server to accept TLS and clear text from clients, and only TLS from peers.
fn secured(server: Server, initial_cluster: &str, flags: &[String]) -> Server {
    let (client, peer) = (server.client, server.peer);
    let own = [
        format!("--listen-client-urls=http://127.0.0.1:{client},https://127.0.0.1:{client}"),
        format!("--listen-peer-urls=https://127.0.0.1:{peer}"),
        format!("--initial-advertise-peer-urls=https://127.0.0.1:{peer}"),
        format!("--initial-cluster={initial_cluster}"),
    ];
    let flags: Vec<&str> = own.iter().chain(flags).map(String::as_str).collect();
    server.with(&flags)
}

fn cluster(servers: &[Server]) -> String {
    let urls = servers.iter().map(|s| format!("{}=https://127.0.0.1:{}", s.name, s.peer));
    urls.collect::<Vec<_>>().join(",")
}

/// Runs the real etcdctl with the client certificate `NAME.pem`, or with none if `name` is empty.
/// Also runs `kvorum ctl`, which must give the same result.
fn ctl(server: &Server, dir: &Path, authority: &str, name: &str, args: &[&str]) -> CommandOutput {
    let file = |name: &str| dir.join(name).to_string_lossy().into_owned();
    let (authority, certificate, key) =
        (file(authority), file(&format!("{name}.pem")), file(&format!("{name}.key")));
    let mut all = vec!["--command-timeout=3s", "--cacert", &authority];
    if !name.is_empty() {
        all.extend(["--cert", &certificate, "--key", &key]);
    }
    let address = format!("https://{}", server.address());
    let args = [&all, args].concat();
    let [theirs, ours] = std::thread::scope(|scope| {
        let programs = [find_binary("ETCDCTL", "etcdctl"), env!("CARGO_BIN_EXE_kvorum").into()];
        let run = |program: PathBuf| {
            scope.spawn({
                let (address, args) = (&address, &args);
                move || crate::common::etcd::run(&program, address, args, b"")
            })
        };
        programs.map(run).map(|printed| printed.join().expect("no panic"))
    });
    assert_eq!((theirs.code, &theirs.out), (ours.code, &ours.out), "{theirs:?} {ours:?}");
    theirs
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcdctl: cargo xtask test"]
async fn clients_and_peers_need_valid_certificates() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let (dir, path) = (dir.path(), |name: &str| dir.path().join(name).display().to_string());
    let authority = Authority::new(dir, "ca");
    ["server", "alice", "bob"].iter().zip(1..).for_each(|(name, n)| authority.sign(name, n));
    authority.revoke(&[]);
    let flags = ["", "peer-"].map(|prefix| {
        [
            format!("--{prefix}cert-file={}", path("server.pem")),
            format!("--{prefix}key-file={}", path("server.key")),
            format!("--{prefix}trusted-ca-file={}", path("ca.pem")),
        ]
    });
    let flags =
        [flags.concat(), vec![format!("--client-crl-file={}", path("revoked.crl"))]].concat();
    let servers = members(&["a", "b", "c"]);
    let initial_cluster = cluster(&servers);
    let mut servers: Vec<Server> =
        servers.into_iter().map(|server| secured(server, &initial_cluster, &flags)).collect();
    // The readiness check uses clear text, which must work on the same port.
    start_all(&mut servers).await;

    let put = |name: &str| ctl(&servers[1], dir, "ca.pem", name, &["put", "a", name]);
    for name in ["alice", "bob"] {
        assert_eq!(put(name).out, "OK\n", "{name}");
    }
    assert_eq!(put("ca").out, "OK\n", "the trusted certificate itself is accepted");
    assert_ne!(put("").code, Some(0), "a client without a certificate must be refused");
    assert!(servers[1].printed().contains("rejected connection on client endpoint"));
    authority.revoke(&[3]);
    assert_ne!(put("bob").code, Some(0), "a revoked certificate is refused");
    assert_eq!(put("alice").out, "OK\n");

    // The server's certificate is replaced by one of another authority.
    Authority::new(dir, "other").sign("server", 4);
    let renewed = |authority| ctl(&servers[1], dir, authority, "alice", &["get", "a"]);
    assert_eq!(renewed("other.pem").out, "a\nalice\n");
    assert_ne!(renewed("ca.pem").code, Some(0), "the old certificate is no longer served");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcdctl: cargo xtask test"]
async fn servers_can_generate_their_certificates() {
    let servers = members(&["a", "b"]);
    let (initial_cluster, flags) =
        (cluster(&servers), ["--auto-tls".into(), "--peer-auto-tls".into()]);
    let mut servers: Vec<Server> =
        servers.into_iter().map(|server| secured(server, &initial_cluster, &flags)).collect();
    start_all(&mut servers).await;
    let generated = servers[0].data().join("fixtures/client");
    assert_eq!(ctl(&servers[0], &generated, "cert.pem", "", &["put", "a", "1"]).out, "OK\n");
    servers[0].terminate();
    let before = fs::read(generated.join("cert.pem")).expect("read the file");
    servers[0].start_and_wait().await;
    assert_eq!(
        fs::read(generated.join("cert.pem")).expect("read the file"),
        before,
        "a restart must reuse the certificate"
    );
}

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        crate::common::end("a process", &mut self.0);
    }
}

#[test]
fn servers_join_by_invitation_through_a_hub_with_tls() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    let path = |name: &str| dir.path().join(name).display().to_string();
    Authority::new(dir.path(), "ca").sign("hub", 1);
    let kvorum = |args: &[&str]| {
        let mut kvorum = Command::new(env!("CARGO_BIN_EXE_kvorum"));
        // Trust the test's CA as a system root, so that the hub's certificate is accepted.
        kvorum.args(args).env("SSL_CERT_FILE", path("ca.pem")).stdin(Stdio::null());
        kvorum
    };
    let start = |args: &[&str]| {
        KillOnDrop(kvorum(args).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("spawn"))
    };
    let hub = format!("https://127.0.0.1:{}", free_port());
    let _hub = start(&[
        "hub",
        &format!("--listen-client-urls={hub}"),
        &format!("--cert-file={}", path("hub.pem")),
        &format!("--key-file={}", path("hub.key")),
        &format!("--data-dir={}", path("hub")),
    ]);
    let server = |name: &str, flags: &[&str]| {
        let (data, url) = (path(name), format!("http://127.0.0.1:{}", free_port()));
        let own = ["server", "--name", name, "--data-dir", &data, "--listen-client-urls", &url];
        start(&[&own, &["--advertise-client-urls", &url][..], flags].concat())
    };
    let ctl = |args: &[&str]| {
        until_ok_blocking(|| {
            let authority = path("ca.pem");
            let all = [&["ctl", "--endpoints", &hub, "--cacert", &authority], args].concat();
            let printed = kvorum(&all).output().expect("run the command");
            match printed.status.success() {
                true => Ok(String::from_utf8(printed.stdout).expect("UTF-8")),
                false => Err(format!("{args:?}: {printed:?}")),
            }
        })
    };
    let _first = server("a", &["--initial-cluster=a=relay", "--relay", &hub]);
    assert_eq!(ctl(&["put", "k", "v"]), "OK\n");
    let link = ctl(&["member", "invite"]);
    assert!(link.starts_with(&format!("{hub}/#join=")), "{link}");
    let _second = server("b", &["--join", link.trim()]);
    until_ok_blocking(|| {
        let has_joined = ctl(&["member", "list"]).contains("started, b,");
        has_joined.then_some(()).ok_or("the server does not join")
    });

    // `kvorum bench` also supports TLS and logins.
    for args in [&["user", "add", "root:pw"][..], &["user", "grant-role", "root", "root"]] {
        ctl(args);
    }
    ctl(&["auth", "enable"]);
    let bench = |flags: &[&str]| {
        let all = ["bench", "put", "--total=20", "--endpoints", &hub, "--cacert", &path("ca.pem")];
        kvorum(&[&all, flags].concat()).output().expect("run the command").status.success()
    };
    assert!(bench(&["--user=root:pw"]) && !bench(&[]) && !bench(&["--user=root:no"]));
}

#[test]
fn a_client_names_the_flag_of_a_file_that_it_cannot_read() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    Authority::new(dir.path(), "ca");
    let endpoints = format!("--endpoints=127.0.0.1:{}", free_port());
    for (line, flag) in [
        ("ctl get a --cacert=none", "--cacert"),
        ("ctl get a --cert=ca.pem --key=none", "--key"),
        ("bench put --cert=none --key=ca.key", "--cert"),
        ("grpc-proxy start --listen-addr=127.0.0.1:0 --cacert=none", "--cacert"),
    ] {
        let mut kvorum = Command::new(env!("CARGO_BIN_EXE_kvorum"));
        let output = kvorum.args(line.split(' ')).arg(&endpoints).current_dir(&dir).output();
        let printed = String::from_utf8(output.expect("run the command").stderr).expect("UTF-8");
        assert!(printed.contains(&format!("cannot read {flag} none: ")), "{line}: {printed}");
    }
}

#[tokio::test]
async fn problems_with_certificates_are_reported_at_the_start() {
    for (flags, message) in [
        (vec![], "KeyFile and CertFile are not presented"),
        (vec!["--cert-file=x"], "--cert-file and --key-file must both be present"),
        (vec!["--cert-file=/none", "--key-file=/none"], "cannot read --cert-file /none"),
        (vec!["--auto-tls", "--trusted-ca-file=/none"], "cannot read --trusted-ca-file /none"),
        (
            vec!["--auto-tls", "--peer-cert-file=/none", "--peer-key-file=/none"],
            "cannot read --peer-cert-file /none",
        ),
        (vec!["--auto-tls", "--tls-min-version=TLS1.1"], "unexpected TLS version"),
        (vec!["--auto-tls", "--cipher-suites=\"TLS_AES_128_GCM_SHA256\""], "unexpected TLS cipher"),
        (
            vec![
                "--auto-tls",
                "--tls-max-version=TLS1.2",
                "--cipher-suites=TLS_RSA_WITH_RC4_128_SHA",
            ],
            "supported: TLS",
        ),
    ] {
        let server = members(&["default"]).remove(0);
        let url = format!("--listen-client-urls=https://127.0.0.1:{}", server.client);
        let mut server = server.with(&[&url]).with(&flags);
        server.start();
        let (status, printed) = server.wait_for_exit();
        assert_eq!(status.code(), Some(1), "{flags:?}");
        assert!(printed.contains(message), "{flags:?}: {printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcdctl: cargo xtask test"]
async fn a_proxy_may_require_certificates_of_its_clients() {
    let dir = tempfile::tempdir().expect("create a temp dir");
    Authority::new(dir.path(), "ca").sign("ann", 1);
    let file = |name: &str| dir.path().join(name).display().to_string();
    let member = crate::common::server::start_one().await;
    let proxy = members(&["proxy"]).remove(0);
    let command = format!(
        "exec \"$0\" grpc-proxy start --listen-addr {} --endpoints {} --cert-file {} --key-file {} \
         --trusted-ca-file {}",
        proxy.address(),
        member.address(),
        file("ann.pem"),
        file("ann.key"),
        file("ca.pem")
    );
    let args = vec!["-c".into(), command.into(), env!("CARGO_BIN_EXE_kvorum").into()];
    let mut proxy = proxy.with_program("sh", args);
    proxy.start();
    let (etcdctl, url) =
        (find_binary("ETCDCTL", "etcdctl"), format!("https://{}", proxy.address()));
    let (ca, cert, key) = (file("ca.pem"), file("ann.pem"), file("ann.key"));
    let get = ["--command-timeout=2s", "--cacert", &ca, "get", "a", "--cert", &cert, "--key", &key];
    until_ok_blocking(|| match crate::common::etcd::run(&etcdctl, &url, &get, b"").code {
        Some(0) => Ok(()),
        _ => Err(proxy.printed()),
    });
    assert_ne!(crate::common::etcd::run(&etcdctl, &url, &get[..5], b"").code, Some(0));
}
