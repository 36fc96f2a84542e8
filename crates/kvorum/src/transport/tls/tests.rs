//! Handshakes between servers and clients with certificates in files.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use p521::ecdsa::signature::hazmat::PrehashSigner as _;
use p521::pkcs8::EncodePrivateKey as _;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    SigningKey as _,
};
use ring::digest::{SHA512, digest};
use rustls::pki_types::alg_id;
use rustls::sign::public_key_to_spki;
use tempfile::TempDir;
use tokio::net::TcpListener;

use super::*;

const VERSIONS: [&str; 2] = ["TLS1.2", "TLS1.3"];
const HOST: &str = "127.0.0.1";

struct Authority {
    certificate: Vec<u8>,
    params: CertificateParams,
    key: KeyPair,
}

/// Changes the contents of a certificate.
type Edit = fn(&mut CertificateParams);

fn new_params(name: &str, edit: Edit) -> CertificateParams {
    let mut params = CertificateParams::new([]).expect("no names");
    params.distinguished_name.push(DnType::CommonName, name);
    edit(&mut params);
    params
}

fn authority(params: &mut CertificateParams) {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

fn loopback(params: &mut CertificateParams) {
    params.subject_alt_names = vec![rcgen::SanType::IpAddress([127, 0, 0, 1].into())];
}

impl Authority {
    fn new(name: &str) -> Self {
        let (params, key) = (new_params(name, authority), KeyPair::generate().expect("a key"));
        let certificate = params.self_signed(&key).expect("sign").der().to_vec();
        Self { certificate, params, key }
    }

    /// An intermediate authority, signed by this one.
    fn intermediate(&self, name: &str, edit: Edit) -> Self {
        let (params, key) = (new_params(name, edit), KeyPair::generate().expect("a key"));
        let certificate = self.sign(&params, &key);
        Self { certificate, params, key }
    }

    fn sign(&self, params: &CertificateParams, key: &KeyPair) -> Vec<u8> {
        let issuer = Issuer::from_params(&self.params, &self.key);
        params.signed_by(key, &issuer).expect("sign").der().to_vec()
    }

    /// An X.509 version 3 certificate, and its key.
    fn version3(&self, name: &str, edit: Edit) -> (Vec<u8>, KeyPair) {
        let key = KeyPair::generate().expect("a key");
        (self.sign(&new_params(name, edit), &key), key)
    }

    /// A certificate of version 1: it has neither the field for the version nor extensions.
    fn version1(&self, name: &str, edit: Edit) -> (Vec<u8>, KeyPair) {
        let (certificate, key) = self.version3(name, edit);
        let [tbs, algorithm, _] = values(&certificate)[..] else { panic!("not three parts") };
        let tbs = sequence(&values(tbs)[1..7]);
        let signature = self.key.sign(&tbs).expect("sign");
        (signed(&tbs, algorithm, &signature), key)
    }
}

fn values(der: &[u8]) -> Vec<&[u8]> {
    stand_in::values(der).expect("DER")
}

fn sequence(values: &[&[u8]]) -> Vec<u8> {
    der_value(0x30, values)
}

fn signed(tbs: &[u8], algorithm: &[u8], signature: &[u8]) -> Vec<u8> {
    sequence(&[tbs, algorithm, &der_value(0x03, &[&[0], signature])])
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines = BASE64.encode(der);
    let lines: Vec<&str> =
        lines.as_bytes().chunks(64).map(|line| std::str::from_utf8(line).expect("ASCII")).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

pub(super) fn chain(certificates: &[&[u8]]) -> String {
    certificates.iter().map(|der| pem("CERTIFICATE", der)).collect()
}

/// A directory with the certificate and key of one end, and with the authorities that it trusts.
struct Files(TempDir);

impl Files {
    fn new(presented: &str, key: &str, trusted: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, text) in [("own.pem", presented), ("own.key", key), ("ca.pem", trusted)] {
            fs::write(dir.path().join(name), text).expect("write the file");
        }
        Self(dir)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn identity(&self) -> (PathBuf, PathBuf) {
        (self.path("own.pem"), self.path("own.key"))
    }
}

/// The settings of a server that requires a trusted certificate from its clients.
fn settings(server: &Files, version: &str) -> Result<Settings> {
    Ok(Settings {
        identity: server.identity(),
        authority: Some(server.path("ca.pem")),
        requires_certificate: true,
        policy: TlsPolicy::new(&[], "", version)?,
        ..Settings::default()
    })
}

async fn handshake(
    server: &Files,
    client: &Files,
    version: &str,
    insecure: bool,
) -> Result<String> {
    handshake_with(settings(server, version)?, client, insecure).await
}

/// Connects a client to a server. Returns the client's name, or the error of one of them.
async fn handshake_with(server: Settings, client: &Files, insecure: bool) -> Result<String> {
    let tls = Tls::new(server)?;
    let (certificate, key) = client.identity();
    let config =
        api_client_config(Some(&client.path("ca.pem")), Some((&certificate, &key)), insecure)?;
    let listener = TcpListener::bind((HOST, 0)).await?;
    let stream = TcpStream::connect(listener.local_addr()?).await?;
    let (accepted, from) = listener.accept().await?;
    let connector = TlsConnector::from(Arc::new(config));
    let (server_result, client_result) = tokio::join!(
        tls.accept(accepted, Some(from.ip())),
        connector.connect(ServerName::try_from(HOST)?, stream),
    );
    // Report both errors: with TLS 1.2 both ends fail, but only one of them names the cause.
    match (server_result, client_result) {
        (Ok((_, name)), Ok(_)) => Ok(name.expect("a client certificate")),
        (Err(why), Err(other)) => bail!("{why:#}; {other}"),
        (Err(why), Ok(_)) => Err(why),
        (Ok(_), Err(why)) => Err(why.into()),
    }
}

/// Connects a client with these certificates to a server whose certificate `root` has signed.
async fn connect_as(
    root: &Authority,
    presented: &[&[u8]],
    key: &KeyPair,
    version: &str,
) -> Result<String> {
    let trusted = chain(&[&root.certificate]);
    let (cert, server_key) = root.version3("server", loopback);
    let server = Files::new(&chain(&[&cert]), &server_key.serialize_pem(), &trusted);
    let client = Files::new(&chain(presented), &key.serialize_pem(), &trusted);
    handshake(&server, &client, version, false).await
}

#[tokio::test]
async fn client_certificates_need_no_extensions() {
    let root = Authority::new("root");
    for version in VERSIONS {
        for (cert, key) in [root.version1("ann", |_| ()), root.version3("ann", |_| ())] {
            assert_eq!(connect_as(&root, &[&cert], &key, version).await.expect(version), "ann");
        }
    }
}

/// Client and server may present a CA certificate, which `openssl req -x509` makes by default.
#[tokio::test]
async fn certificates_of_authorities_serve_both_ends() {
    let root = Authority::new("root");
    let trusted = chain(&[&root.certificate]);
    let both = |params: &mut CertificateParams| {
        authority(params);
        loopback(params);
    };
    let (cert, key) = root.version3("server", both);
    let server = Files::new(&chain(&[&cert]), &key.serialize_pem(), &trusted);
    let (cert, key) = root.version3("ann", authority);
    let client = Files::new(&chain(&[&cert]), &key.serialize_pem(), &trusted);
    for version in VERSIONS {
        assert_eq!(handshake(&server, &client, version, false).await.expect(version), "ann");
    }
    let (cert, key) = root.version3("ann", |params| {
        authority(params);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let client = Files::new(&chain(&[&cert]), &key.serialize_pem(), &trusted);
    let refused = handshake(&server, &client, "", false).await.expect_err("wrong key usage");
    assert!(refused.to_string().contains("lacks the usage clientAuth"), "{refused}");
}

#[tokio::test]
async fn intermediate_certificates_may_be_in_any_order() {
    let root = Authority::new("root");
    let (a, b) = (root.intermediate("a", authority), Authority::new("b"));
    let b = Authority { certificate: a.sign(&b.params, &b.key), ..b };
    for (cert, key) in [b.version1("ann", |_| ()), b.version3("ann", |_| ())] {
        for intermediates in [[&a, &b], [&b, &a]] {
            let presented = [&*cert, &intermediates[0].certificate, &intermediates[1].certificate];
            assert_eq!(connect_as(&root, &presented, &key, "").await.expect("a chain"), "ann");
        }
        let refused =
            connect_as(&root, &[&cert, &a.certificate], &key, "").await.expect_err("b is missing");
        assert!(refused.to_string().contains("UnknownIssuer"), "{refused}");
    }
}

#[tokio::test]
async fn extensions_of_version_1_are_refused() {
    let root = Authority::new("root");
    let (cert, key) = root.version3("ann", loopback);
    let [tbs, algorithm, _] = values(&cert)[..] else { panic!("not three parts") };
    let tbs = sequence(&values(tbs)[1..]);
    let cert = signed(&tbs, algorithm, &root.key.sign(&tbs).expect("sign"));
    let refused = connect_as(&root, &[&cert], &key, "").await.expect_err("extensions");
    assert!(refused.to_string().contains("invalid X.509 version"), "{refused}");
}

#[tokio::test]
async fn a_servers_name_must_be_an_alternative_name() {
    let root = Authority::new("root");
    let trusted = chain(&[&root.certificate]);
    let (cert, key) = root.version3("ann", |_| ());
    let client = Files::new(&chain(&[&cert]), &key.serialize_pem(), &trusted);
    for (cert, key) in [root.version1(HOST, |_| ()), root.version3(HOST, |_| ())] {
        let server = Files::new(&chain(&[&cert]), &key.serialize_pem(), &trusted);
        for version in VERSIONS {
            let refused = handshake(&server, &client, version, false).await.expect_err("no SAN");
            assert!(refused.to_string().contains("not valid for any names"), "{refused}");
            assert_eq!(handshake(&server, &client, version, true).await.expect(version), "ann");
        }
    }
}

#[tokio::test]
async fn a_client_without_alternative_names_matches_no_host() {
    let root = Authority::new("root");
    let trusted = chain(&[&root.certificate]);
    let (cert, key) = root.version3("server", loopback);
    let server = Files::new(&chain(&[&cert]), &key.serialize_pem(), &trusted);
    for (matches_host, (cert, key)) in [
        (true, root.version3("ann", loopback)),
        (false, root.version3(HOST, |_| ())),
        (false, root.version1(HOST, loopback)),
    ] {
        let client = Files::new(&chain(&[&cert]), &key.serialize_pem(), &trusted);
        let allowed_hosts = vec!["b".into(), HOST.into()];
        let restricted = Settings { allowed_hosts, ..settings(&server, "").expect("a server") };
        match handshake_with(restricted, &client, false).await {
            Ok(name) => assert!(matches_host, "{name}"),
            Err(why) => {
                assert!(
                    !matches_host && why.to_string().contains("it is not valid for any of"),
                    "{why}"
                );
            }
        }
    }
}

/// A link carries frames in both directions, so a member also checks the peers that it dials.
#[tokio::test]
async fn a_dialed_peer_must_have_an_allowed_name() {
    let root = Authority::new("root");
    let (cert, key) = root.version3("member", loopback);
    let files = Files::new(&chain(&[&cert]), &key.serialize_pem(), &chain(&[&root.certificate]));
    let settings = settings(&files, "").expect("settings");
    let server = Tls::new(settings.clone()).expect("a server");
    let url: ListenUrl = "https://127.0.0.1:1".parse().expect("a URL");
    for (allowed, is_peer, connects) in
        [("member", true, true), ("other", true, false), ("other", false, true)]
    {
        let allowed_names = vec![allowed.into()];
        let client = Tls::new(Settings { allowed_names, ..settings.clone() }).expect("a client");
        let (near, far) = tokio::io::duplex(1 << 16);
        let (_, dialed) =
            tokio::join!(server.accept(far, None), client.connect(near, &url, is_peer));
        assert_eq!(dialed.is_ok(), connects, "{allowed}, {is_peer}");
    }
}

/// A self-signed certificate for 127.0.0.1 with a key on P-521, and that key.
fn on_p521(seed: u8) -> (Vec<u8>, p521::SecretKey) {
    let key = p521::SecretKey::from_slice(&[seed; 65]).expect("a key");
    let template = new_params("p521", loopback).self_signed(&KeyPair::generate().expect("a key"));
    let template = template.expect("sign");
    let mut parts = values(values(template.der())[0]);
    let algorithm = sequence(&[alg_id::ECDSA_SHA512.as_ref()]);
    let point = key.public_key().to_sec1_bytes();
    let public = public_key_to_spki(&alg_id::ECDSA_P521, point);
    (parts[2], parts[6]) = (&algorithm, public.as_ref());
    let tbs = sequence(&parts);
    let signature: p521::ecdsa::DerSignature = p521::ecdsa::SigningKey::from(&key)
        .sign_prehash(digest(&SHA512, &tbs).as_ref())
        .expect("sign");
    (signed(&tbs, &algorithm, signature.as_bytes()), key)
}

#[tokio::test]
async fn keys_on_p521_work_at_both_ends() {
    let ((cert, key), (other, _)) = (on_p521(1), on_p521(2));
    let key = pem("PRIVATE KEY", key.to_pkcs8_der().expect("a key").as_bytes());
    let end = |trusted: &[u8]| Files::new(&chain(&[&cert]), &key, &chain(&[trusted]));
    for version in VERSIONS {
        let result = handshake(&end(&cert), &end(&cert), version, false).await;
        assert_eq!(result.expect(version), "p521");
        let refused =
            handshake(&end(&cert), &end(&other), version, false).await.expect_err("untrusted");
        assert!(refused.to_string().contains("BadSignature"), "{refused}");
    }
}

fn read(certificate: &[u8], key: &[u8]) -> Result<CertifiedKey> {
    let file = |path: &'static str, bytes| File { path: Path::new(path), bytes };
    pem::identity(
        file("own.pem", certificate),
        file("own.key", key),
        &TlsPolicy::default().provider,
    )
}

#[test]
fn certificate_files_may_have_any_usual_form() {
    let root = Authority::new("root");
    let (cert, key) = root.version3("ann", |_| ());
    let (cert, key) = (chain(&[&cert, &root.certificate]), key.serialize_pem());
    let forms: [fn(&str) -> Vec<u8>; 6] = [
        |text| format!("Bag Attributes\n  friendlyName: ann\n{text}\n").into(),
        |text| format!("\u{feff}{text}").into(),
        |text| text.replace('\n', "\r\n").into(),
        |text| text.replace('\n', "\n    ").into(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    let both = format!("{key}{cert}");
    for (certificate, key) in [(&cert, &key), (&both, &both)] {
        for (number, form) in forms.iter().enumerate() {
            let read = read(&form(certificate), &form(key));
            assert_eq!(read.expect("a certificate and a key").cert.len(), 2, "form {number}");
        }
    }
}

#[test]
fn keys_may_have_any_usual_form() {
    let (cert, key) = on_p521(1);
    let cert = chain(&[&cert]);
    let pkcs8 = key.to_pkcs8_der().expect("a key");
    let sec1 = key.to_sec1_der().expect("a key");
    let parameters = pem("EC PARAMETERS", &alg_id::ECDSA_P521.as_ref()[9..]);
    for key in [
        pem("PRIVATE KEY", pkcs8.as_bytes()),
        pem("EC PRIVATE KEY", &sec1),
        parameters + &pem("EC PRIVATE KEY", &sec1),
        // Swapped labels, as some programs write them.
        pem("PRIVATE KEY", &sec1),
        pem("EC PRIVATE KEY", pkcs8.as_bytes()),
    ] {
        assert_eq!(read(cert.as_bytes(), key.as_bytes()).expect(&key).cert.len(), 1);
    }
}

#[test]
fn errors_name_the_problem_with_a_file() {
    let root = Authority::new("root");
    let (der, key) = root.version3("ann", |_| ());
    let (_, other) = root.version3("bob", |_| ());
    let (cert, key, other) = (chain(&[&der]), key.serialize_pem(), other.serialize_pem());
    let misordered = chain(&[&root.certificate, &der]);
    let damaged = pem("CERTIFICATE", &der[..der.len() / 2]);
    let encrypted = "-----BEGIN ENCRYPTED PRIVATE KEY-----\n-----END ENCRYPTED PRIVATE KEY-----\n";
    for (certificate, key, expected) in [
        ("".as_bytes(), &*key, "own.pem holds no certificate in PEM: it is empty"),
        (b"-\0-\0", &key, "UTF-16 without a byte order mark"),
        (b"x", &key, "own.pem holds no certificate in PEM: there is no line -----BEGIN"),
        (&der, &key, "own.pem holds no certificate in PEM: it is in DER"),
        (key.as_bytes(), &cert, "own.pem holds no certificate in PEM: it has PRIVATE KEY"),
        (damaged.as_bytes(), &key, "own.pem holds a damaged certificate"),
        (cert.as_bytes(), &cert, "own.key holds no private key in PEM: it has CERTIFICATE"),
        (cert.as_bytes(), encrypted, "own.key holds no private key in PEM: it needs a passphrase"),
        (cert.as_bytes(), &other, "own.key is not the key of the certificate in own.pem"),
        (misordered.as_bytes(), &key, "own.pem has the certificate of own.key after another"),
    ] {
        let text = read(certificate, key.as_bytes()).expect_err(expected).to_string();
        assert!(text.contains(expected), "{text}");
    }
}
