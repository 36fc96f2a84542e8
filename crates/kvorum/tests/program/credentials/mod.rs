//! Tries a table of certificate chains and signed tokens on the real etcd and on Kvorum.

mod certificates;
mod chains;
mod tokens;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use etcd_grpc::etcdserverpb::kv_client::KvClient;
use hyper_util::rt::TokioIo;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tonic::transport::Endpoint;

use self::certificates::{ca, leaf, pem};
use self::chains::{Chain, HERE};
use crate::common::WAIT;
use crate::common::ctl::KVORUM;
use crate::common::etcd::find_binary;
use crate::common::server::{free_port, get};
use crate::common::wait::{in_time, wait_until};

const SKIP_FLAG: &str = "--peer-skip-client-san-verification";

/// Who accepts a chain or a token. There is no verdict for one that only Kvorum accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Accepted,
    Refused,
    /// Kvorum is stricter on purpose, and docs/tls.md or docs/security.md says so.
    OnlyEtcd,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the real etcd: cargo xtask test"]
async fn chains_and_tokens_are_judged_as_by_etcd() {
    let (etcd, kvorum) = tokio::join!(try_table(true), try_table(false));
    println!("{} chains and tokens were tried on each", etcd.count);
    let wrong = [etcd.wrong, kvorum.wrong].concat();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A change of users ends a signed token, and `kvorum ctl` then logs in again, as etcdctl does.
#[tokio::test(flavor = "multi_thread")]
async fn a_lease_stays_alive_when_its_token_ends() {
    let member = Member::start(false, &[], &[]).await;
    tokens::set_up(&member).await;
    let root = tokens::log_in(&member).await;
    member.post("lease/grant", r#"{"ID":8,"TTL":6}"#, &root).await.expect("grant a lease");
    let endpoint = format!("--endpoints=127.0.0.1:{}", member.plain);
    let mut command = tokio::process::Command::new(KVORUM);
    command.args(["ctl", &endpoint, "--user=ann:pw", "lease", "keep-alive", "8"]);
    let mut ctl = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("start ctl");
    let mut lines = BufReader::new(ctl.stdout.take().expect("the stream is piped")).lines();
    for role in ["first", "second"] {
        let line = in_time("a line", lines.next_line()).await;
        assert!(line.expect("read").expect("ctl still runs").contains("keepalived"));
        let role = format!(r#"{{"name":"{role}"}}"#);
        member.post("auth/role/add", &role, &root).await.expect("add a role");
    }
}

async fn try_table(is_etcd: bool) -> Results {
    let mut results = Results { is_etcd, count: 0, wrong: Vec::new() };
    let (clients, peers) = (chains::of_clients(), chains::of_peers());
    let member = Member::start(is_etcd, &[&clients, &peers], &[]).await;
    if !is_etcd {
        let warning = r#"the trusted CA "root expired, leaf CA 0" has expired on Jan  1"#;
        assert!(member.printed().contains(warning), "{}", member.printed());
    }
    tokens::set_up(&member).await;
    for chain in &clients {
        results.add(&chain.name, chain.verdict, member.read_as_client(chain).await);
    }
    for chain in &peers {
        results.add(&chain.name, chain.verdict, member.get_as_peer(chain).await);
    }
    tokens::try_all(&member, &mut results).await;
    assert!(is_etcd || member.printed().contains(SKIP_FLAG), "{}", member.printed());

    let member = Member::start(is_etcd, &[&peers], &[SKIP_FLAG]).await;
    for chain in &peers {
        let name = format!("{} and {SKIP_FLAG}", chain.name);
        results.add(&name, Verdict::Accepted, member.get_as_peer(chain).await);
    }
    for chain in chains::of_servers() {
        results.add(&chain.name, chain.verdict, serve_to_ctl(is_etcd, &chain).await);
    }
    results
}

/// The results of one program.
struct Results {
    is_etcd: bool,
    count: usize,
    /// One line for each result that differs from its verdict.
    wrong: Vec<String>,
}

impl Results {
    fn add(&mut self, name: &str, verdict: Verdict, result: Result<(), String>) {
        self.count += 1;
        let must_accept =
            verdict == Verdict::Accepted || verdict == Verdict::OnlyEtcd && self.is_etcd;
        if result.is_ok() != must_accept {
            let program = if self.is_etcd { "etcd" } else { "Kvorum" };
            self.wrong
                .push(format!("{name}: expected {verdict:?}, but {program} gives {result:?}"));
        }
    }
}

/// A running etcd or Kvorum. Dropping it kills the process.
struct Member {
    child: Child,
    dir: TempDir,
    /// The ports for clients in clear text, for clients with TLS, and for peers.
    plain: u16,
    secure: u16,
    peer: u16,
    /// The CA of the member's own certificate.
    authority: CertificateDer<'static>,
}

impl Member {
    /// Starts a member that trusts the CAs of these chains.
    async fn start(is_etcd: bool, chains: &[&[Chain]], flags: &[&str]) -> Self {
        let dir = tempfile::tempdir().expect("create a temp dir");
        let own = Chain::new("member", &[ca(), leaf().hosts(&[HERE])], Verdict::Accepted);
        let chains = chains.iter().copied().flatten().chain([&own]);
        let trusted: String = chains.flat_map(|chain| &chain.trusted).map(|der| pem(der)).collect();
        for (name, text) in [
            ("ca.pem", trusted),
            ("own.pem", pem(&own.presented[0])),
            ("own.key", own.key.serialize_pem()),
            ("secret", tokens::SECRET.into()),
        ] {
            fs::write(dir.path().join(name), text).expect("write the file");
        }
        let [plain, secure, peer] = [(); 3].map(|()| free_port());
        let clients = format!("http://127.0.0.1:{plain},https://127.0.0.1:{secure}");
        let peers = format!("https://127.0.0.1:{peer}");
        let mut command = program(is_etcd, ("ETCD", "etcd"), "server");
        for prefix in ["", "peer-"] {
            let tls = ["cert-file=own.pem", "key-file=own.key", "trusted-ca-file=ca.pem"];
            command.args(
                tls.iter().chain(&["client-cert-auth"]).map(|flag| format!("--{prefix}{flag}")),
            );
        }
        let child = command
            .args(["--data-dir=data", "--bcrypt-cost=4", "--log-level=warn"])
            .arg("--auth-token=jwt,sign-method=HS256,priv-key=secret")
            .args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients])
            .args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers])
            .arg(format!("--initial-cluster=default={peers}"))
            .args(flags)
            .current_dir(dir.path())
            .stderr(File::create(dir.path().join("log")).expect("create a file"))
            .spawn()
            .expect("start the member");
        let authority = own.trusted[0].clone().into();
        let member = Self { child, dir, plain, secure, peer, authority };
        wait_until(
            async || member.post("kv/range", r#"{"key":"YQ=="}"#, "").await.is_ok(),
            || format!("the member does not answer: {}", member.printed()),
        )
        .await;
        member
    }

    fn printed(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).expect("read the log")
    }

    /// Makes a call of the JSON gateway. Returns its first answer, or the refusal.
    async fn post(&self, path: &str, body: &str, token: &str) -> Result<Value, String> {
        let login =
            if token.is_empty() { String::new() } else { format!("Authorization: {token}\r\n") };
        let (port, length) = (self.plain, body.len());
        let head = format!("POST /v3/{path} HTTP/1.0\r\nHost: 127.0.0.1:{port}\r\n{login}");
        let stream = TcpStream::connect(("127.0.0.1", port)).await.map_err(text)?;
        let answer =
            exchange(stream, &format!("{head}Content-Length: {length}\r\n\r\n{body}")).await?;
        let answer = answer.get("result").unwrap_or(&answer);
        match answer.get("header").is_some() && answer.get("canceled").is_none() {
            true => Ok(answer.clone()),
            false => Err(answer.to_string()),
        }
    }

    /// Reads a key that only `root` may read.
    async fn read_as_client(&self, chain: &Chain) -> Result<(), String> {
        // Rarely, a call gets no answer when its connection is refused while the call begins.
        match timeout(WAIT, self.read_once(chain)).await {
            Ok(answer) => answer,
            Err(_) => in_time("an answer", self.read_once(chain)).await,
        }
    }

    async fn read_once(&self, chain: &Chain) -> Result<(), String> {
        let mut stream = Some(self.connect(self.secure, chain, b"h2").await?);
        let connector = tower::service_fn(move |_| {
            std::future::ready(stream.take().map(TokioIo::new).ok_or("the connection has ended"))
        });
        let origin = "https://127.0.0.1".parse().expect("a URL");
        let endpoint = Endpoint::from_static("http://127.0.0.1").origin(origin);
        let channel = endpoint.connect_with_connector(connector).await.map_err(text)?;
        let mut client = KvClient::new(channel);
        client.range(get("secret")).await.map(drop).map_err(text)
    }

    async fn get_as_peer(&self, chain: &Chain) -> Result<(), String> {
        let stream = self.connect(self.peer, chain, b"http/1.1").await?;
        let request = format!("GET /members HTTP/1.0\r\nHost: 127.0.0.1:{}\r\n\r\n", self.peer);
        exchange(stream, &request).await.map(drop)
    }

    async fn connect(
        &self,
        port: u16,
        chain: &Chain,
        protocol: &[u8],
    ) -> Result<TlsStream<TcpStream>, String> {
        let mut roots = RootCertStore::empty();
        roots.add(self.authority.clone()).expect("a valid CA");
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .expect("the default versions")
            .with_root_certificates(roots)
            .with_client_cert_resolver(identity(chain));
        config.alpn_protocols = vec![protocol.into()];
        let stream = TcpStream::connect(("127.0.0.1", port)).await.expect("connect");
        stream.set_nodelay(true).expect("the connection is open");
        let name = ServerName::try_from("127.0.0.1").expect("an address");
        TlsConnector::from(Arc::new(config)).connect(name, stream).await.map_err(text)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        crate::common::end("the member", &mut self.child);
    }
}

/// Presents a chain to etcdctl or to `kvorum ctl`. Succeeds if it completes the handshake.
async fn serve_to_ctl(is_etcd: bool, chain: &Chain) -> Result<(), String> {
    let dir = tempfile::tempdir().expect("create a temp dir");
    fs::write(dir.path().join("ca.pem"), pem(&chain.trusted[0])).expect("write the file");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let endpoint = format!("--endpoints=https://{}", listener.local_addr().expect("an address"));
    let mut ctl = tokio::process::Command::from(program(is_etcd, ("ETCDCTL", "etcdctl"), "ctl"));
    ctl.args([&endpoint, "--cacert=ca.pem", "--dial-timeout=60s", "get", "a"]);
    let _ctl = ctl.current_dir(dir.path()).kill_on_drop(true).spawn().expect("start the client");
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("the default versions")
        .with_no_client_auth()
        .with_cert_resolver(identity(chain));
    config.alpn_protocols = vec![b"h2".into()];
    let (stream, _) = in_time("a client", listener.accept()).await.expect("accept");
    TlsAcceptor::from(Arc::new(config)).accept(stream).await.map(drop).map_err(text)
}

/// One of etcd's programs, by its variable and its name, or else a command of `kvorum`.
fn program(is_etcd: bool, (variable, name): (&str, &str), subcommand: &str) -> Command {
    let path: PathBuf =
        if is_etcd { find_binary(variable, name) } else { Path::new(KVORUM).into() };
    let mut command = Command::new(path);
    command.args((!is_etcd).then_some(subcommand)).env_clear();
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// Sends an HTTP request, and returns the first line of the answer's body, which is JSON.
async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    request: &str,
) -> Result<Value, String> {
    stream.write_all(request.as_bytes()).await.map_err(text)?;
    let (mut lines, mut is_body) = (BufReader::new(stream).lines(), false);
    loop {
        let line = in_time("a line", lines.next_line()).await;
        let line = line.map_err(text)?.ok_or("the connection has ended")?;
        if is_body {
            return serde_json::from_str(&line).map_err(|_| line);
        }
        is_body = line.is_empty();
    }
}

/// The certificates and the key of a chain, without any check of them.
fn identity(chain: &Chain) -> Arc<SingleCertAndKey> {
    let key = PrivateKeyDer::try_from(chain.key.serialize_der()).expect("a key");
    let key = provider().key_provider.load_private_key(key).expect("a supported key");
    let certificates = chain.presented.iter().cloned().map(CertificateDer::from).collect();
    Arc::new(CertifiedKey::new(certificates, key).into())
}

#[expect(deprecated, reason = "its replacement takes minutes to build")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
