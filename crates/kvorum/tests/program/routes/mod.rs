//! Tries every route with every kind of caller. The routes are taken from the sources, so a new one
//! fails the test until `table.rs` says who may use it.

mod relays;
mod table;
pub(crate) mod transport;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::Message as _;
use api::kv::RangeRequest;
use api::session::{Credentials, RangePartRequest, Request};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, RootCertStore};
use tonic::transport::Channel;

use self::table::{CALLS, Level, NOT_PROXIED, PATHS, Port, Row};
use self::transport::Outcome;
use crate::common::ctl::KVORUM;
use crate::common::server::{free_port, members};
use crate::common::wait::in_time;
use crate::common::{Hub, tab};
use crate::from_etcd::run_line;
use crate::scripts::Proxy;

/// The errors for a caller that is not admitted.
const DENIALS: [&str; 3] = ["user name is empty", "invalid auth token", "permission denied"];
/// The users, who all have the password `pw`. `bob` has no role.
const USERS: [(&str, Level); 3] =
    [("bob", Level::Login), ("ann", Level::Keys), ("root", Level::Root)];

#[tokio::test(flavor = "multi_thread")]
async fn every_route_admits_only_its_callers() {
    let methods = grpc_methods();
    assert_all_routes_are_known(&methods);

    let dir = tempfile::tempdir().expect("create a temp dir");
    let authority = Authority::new(dir.path());
    let server = members(&["default"]).remove(0);
    let (client, metrics) = (server.address(), format!("127.0.0.1:{}", free_port()));
    let file = |name: &str| dir.path().join(name).display().to_string();
    let mut server = server.with(&[
        &format!("--listen-client-urls=http://{client},https://{client}"),
        &format!("--listen-metrics-urls=http://{metrics}"),
        &format!("--trusted-ca-file={}", file("ca.pem")),
        &format!("--cert-file={}", file("server.pem")),
        &format!("--key-file={}", file("server.key")),
        "--client-cert-auth",
        "--site=none",
    ]);
    server.start_and_wait().await;
    let (_proxy, proxy) = Proxy::start(KVORUM.as_ref(), &client);
    let (hub, public_hub) = (Hub::start().await, Hub::start_with(&["--public"]).await);
    tab::start(&hub).await;
    // The first command waits until the proxy listens.
    [&proxy, &hub.address()].into_iter().for_each(|address| add_users(address));

    let ports = [
        (Port::Client, client),
        (Port::Metrics, metrics),
        (Port::Peer, format!("127.0.0.1:{}", server.peer)),
        (Port::Proxy, proxy),
        (Port::Hub, hub.address()),
        (Port::PublicHub, public_hub.address()),
    ];
    let mut faults = Vec::new();
    for (port, address) in &ports {
        let is_open = matches!(port, Port::Client | Port::Proxy | Port::Hub);
        let login_at = if is_open { address } else { &ports[0].1 };
        let trial = Trial { port: *port, address, login_at, methods: &methods, is_open };
        faults.extend(trial.try_paths().await);
        faults.extend(trial.try_calls(&authority).await);
    }
    assert!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
}

fn assert_all_routes_are_known(methods: &[String]) {
    let consoles = (0..1000).map(Request::name_of).filter(|name| !name.is_empty());
    let gateway = gateway::calls().map(|call| name_of(call.method));
    let mut calls: BTreeSet<String> = consoles.chain(gateway).map(str::to_lowercase).collect();
    calls.extend(methods.iter().map(|method| name_of(method).to_lowercase()));
    assert_eq!(calls, CALLS.iter().map(|row| row.0.to_lowercase()).collect());

    let mut patterns = BTreeSet::new();
    for text in files("src").iter().map(|path| fs::read_to_string(path).expect("read the file")) {
        for call in [".route(", ".route_service(", ".nest(", ".nest_service("] {
            let first_args = text.split(call).skip(1).filter_map(|args| args.split(',').next());
            patterns.extend(first_args.map(|arg| arg.trim().trim_matches('"').to_owned()));
        }
    }
    let services = methods.iter().filter_map(|method| method.rsplit_once('/'));
    let services = services.map(|(service, _)| format!("{service}/{{rpc}}"));
    assert_eq!(patterns, PATHS.iter().map(|row| row.0.to_owned()).chain(services).collect());
}

/// The paths of all gRPC methods, from their definitions.
fn grpc_methods() -> Vec<String> {
    let (mut methods, mut package, mut service) = (Vec::new(), String::new(), String::new());
    for path in files("../etcd/grpc/proto") {
        for line in fs::read_to_string(path).expect("read the file").lines() {
            let mut words = line.trim().split([' ', ';', '(']);
            match (words.next(), words.next()) {
                (Some("package"), Some(name)) => package = name.into(),
                (Some("service"), Some(name)) => service = name.into(),
                (Some("rpc"), Some(name)) => methods.push(format!("/{package}.{service}/{name}")),
                _ => {}
            }
        }
    }
    methods
}

/// All files below a directory of this crate.
fn files(dir: impl AsRef<Path>) -> Vec<PathBuf> {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(dir)).expect("list");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { files(path) } else { vec![path] }).collect()
}

fn name_of(method: &str) -> &str {
    method.rsplit('/').next().expect("a name")
}

fn add_users(address: &str) {
    let users = USERS.map(|(name, _)| format!("user add {name}:pw"));
    let rest = [
        "role add team",
        "role grant-permission team readwrite team/ --prefix",
        "user grant-role ann team",
        "auth enable",
    ];
    for line in users.iter().map(String::as_str).chain(rest) {
        run_line(KVORUM.as_ref(), address, line);
    }
}

/// The requests to one port.
struct Trial<'a> {
    port: Port,
    address: &'a str,
    /// The port that gives tokens for this one.
    login_at: &'a str,
    methods: &'a [String],
    /// Whether the port serves etcd's API.
    is_open: bool,
}

struct Caller {
    name: String,
    /// `None` for a forged token, which may be refused even where no token is needed.
    level: Option<Level>,
    token: Option<String>,
    channel: Channel,
    has_certificate: bool,
}

impl Trial<'_> {
    async fn token(&self, user: &str) -> String {
        let login = format!(r#"{{"name":"{user}","password":"pw"}}"#);
        let answer = transport::json(self.login_at, "/v3/auth/authenticate", None, &login).await;
        let answer = answer.expect("log in");
        let (_, token) = answer.split_once(r#""token":""#).expect("a token");
        token.split('"').next().expect("its end").into()
    }

    /// Requests each path without a login, as root, and as a page of another web site.
    async fn try_paths(&self) -> Vec<String> {
        let root = transport::authorization(Some(&self.token("root").await));
        let mut faults = Vec::new();
        for (_, path, status, ports) in PATHS {
            let status = if ports.contains(&self.port) { *status } else { 404 };
            let other_site = "Origin: http://other.example\r\n";
            for (headers, expected) in [("", status), (&root, status), (other_site, 403)] {
                let line = format!("GET {path}");
                let (found, _) = transport::http(self.address, &line, headers, b"").await;
                if found != expected {
                    faults.push(format!("{:?} {path} {headers:?}: {found}", self.port));
                }
            }
        }
        faults
    }

    async fn callers(&self, authority: &Authority) -> Vec<Caller> {
        let channel = transport::channel(self.address, None);
        let plain = |name: &str, level, token| {
            let (name, channel) = (name.to_owned(), channel.clone());
            Caller { name, level, token, channel, has_certificate: false }
        };
        if !self.is_open {
            // A port without the API must refuse even root.
            return vec![plain("root", Some(Level::Root), Some(self.token("root").await))];
        }
        let mut callers = vec![
            plain("no login", Some(Level::Anyone), None),
            plain("a forged token", None, Some("abcdefghijklmnop.1".into())),
        ];
        for (user, level) in USERS {
            if self.port == Port::Client {
                callers.push(Caller {
                    channel: transport::channel(self.address, Some(authority.client(user))),
                    has_certificate: true,
                    ..plain(&format!("the certificate of {user}"), Some(level), None)
                });
            }
            callers.push(plain(user, Some(level), Some(self.token(user).await)));
        }
        callers
    }

    async fn try_calls(&self, authority: &Authority) -> Vec<String> {
        let root = self.token("root").await;
        let lease = r#"{"ID":7,"TTL":3600}"#;
        // The proxy's cluster has the lease already.
        let _ = transport::json(self.login_at, "/v3/lease/grant", Some(&root), lease).await;
        let (mut callers, mut faults) = (self.callers(authority).await, Vec::new());
        for row in CALLS {
            for protocol in self.protocols(row.0) {
                for index in 0..callers.len() {
                    let caller = &callers[index];
                    // A certificate names a user only for gRPC.
                    if caller.has_certificate && !matches!(protocol, Protocol::Grpc(_)) {
                        continue;
                    }
                    let what = format!("{:?} {} {protocol:?}, {}", self.port, row.0, caller.name);
                    let outcome = in_time(&what, self.send(protocol, caller, row)).await;
                    if !self.is_right(row, caller, &outcome) {
                        faults.push(format!("{what}: {:.300}", format!("{outcome:?}")));
                    }
                    if row.0 == "AuthDisable" && outcome.is_ok() {
                        let enable = transport::json(self.address, "/v3/auth/enable", None, "{}");
                        enable.await.expect("enable authentication again");
                        callers = self.callers(authority).await;
                    }
                }
            }
        }
        faults
    }

    /// The ways to make a call at this port.
    fn protocols(&self, name: &str) -> Vec<Protocol<'_>> {
        let mut protocols = Vec::new();
        for method in self.methods.iter().filter(|method| name_of(method) == name) {
            protocols.extend([Protocol::Grpc(method), Protocol::GrpcWeb(method)]);
        }
        for call in gateway::calls().filter(|call| name_of(call.method) == name) {
            protocols.extend([Protocol::Json(call.path), Protocol::WebSocket(call.path)]);
        }
        let has_relay = matches!(self.port, Port::Client | Port::Hub);
        if has_relay && (name == "Watch" || Request::named(name, b"").is_some()) {
            protocols.push(Protocol::Console);
        }
        protocols
    }

    async fn send(
        &self,
        protocol: Protocol<'_>,
        caller: &Caller,
        (name, _, json, _): &Row,
    ) -> Outcome {
        let (address, token) = (self.address, caller.token.as_deref());
        let message = protobuf(name, json);
        match protocol {
            Protocol::Grpc(method) => {
                transport::grpc(&caller.channel, method, token, &message).await
            }
            Protocol::GrpcWeb(method) => {
                transport::grpc_web(address, method, token, &message).await
            }
            Protocol::Json(path) => transport::json(address, path, token, json).await,
            Protocol::WebSocket(path) => transport::websocket(address, path, token, json).await,
            Protocol::Console => {
                // Every console also claims to be the member's own process.
                let token = token.unwrap_or_default().into();
                let credentials = Credentials { token, ..Credentials::own() };
                transport::relay(address, name, Some(credentials), &message).await
            }
        }
    }

    fn is_right(&self, (name, needed, _, error): &Row, caller: &Caller, outcome: &Outcome) -> bool {
        let (Ok(text) | Err(text)) = outcome;
        // A refused watch gets an answer with the reason in it.
        let is_denied = DENIALS.iter().any(|denial| text.contains(denial));
        let is_admitted = !is_denied && outcome.is_ok() == error.is_empty() && text.contains(error);
        match caller.level {
            _ if !self.is_open => outcome.is_err(),
            _ if self.port == Port::Proxy && NOT_PROXIED.contains(name) => outcome.is_err(),
            None if *needed == Level::Anyone => is_admitted || is_denied,
            Some(level) if level >= *needed => is_admitted,
            _ => is_denied,
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Protocol<'a> {
    Grpc(&'a str),
    GrpcWeb(&'a str),
    Json(&'a str),
    WebSocket(&'a str),
    Console,
}

fn protobuf(name: &str, json: &str) -> Vec<u8> {
    match (name, gateway::calls().find(|call| name_of(call.method) == name)) {
        (_, Some(call)) => call.request.protobuf(json.as_bytes()).expect("a request"),
        ("RangeStream", None) => protobuf("Range", json),
        ("RangePart", None) => {
            let range = RangeRequest::decode(&*protobuf("Range", json)).expect("a range");
            RangePartRequest { range }.encode_to_vec()
        }
        _ => Vec::new(),
    }
}

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    /// Writes `ca.pem`, `server.pem` and `server.key`.
    fn new(dir: &Path) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key"));
        let authority = Self(issuer.expect("sign"));
        let (certificate, key) = authority.sign("server");
        let files = [
            ("ca.pem", authority.0.pem()),
            ("server.pem", certificate.pem()),
            ("server.key", key.serialize_pem()),
        ];
        files.iter().for_each(|(name, pem)| fs::write(dir.join(name), pem).expect("write"));
        authority
    }

    fn sign(&self, name: &str) -> (rcgen::Certificate, KeyPair) {
        let mut params = CertificateParams::new(["127.0.0.1".into()]).expect("an address");
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("a key");
        (params.signed_by(&key, &self.0).expect("sign"), key)
    }

    fn client(&self, user: &str) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).expect("a root");
        let (certificate, key) = self.sign(user);
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        #[allow(deprecated, reason = "ring is the only provider that is built")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider);
        let config = config.with_safe_default_protocol_versions().expect("versions");
        let config = config.with_root_certificates(roots);
        config.with_client_auth_cert(vec![certificate.der().clone()], key).expect("a key pair")
    }
}
