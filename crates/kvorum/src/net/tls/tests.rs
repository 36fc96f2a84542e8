//! Handshakes between servers and clients with certificates in files.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use p521::ecdsa::signature::hazmat::PrehashSigner as _;
use p521::pkcs8::EncodePrivateKey as _;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    SigningKey as _, date_time_ymd,
};
use ring::digest::{SHA512, digest};
use rustls::pki_types::alg_id;
use rustls::sign::public_key_to_spki;
use tempfile::TempDir;
use tokio::net::TcpListener;
use x509_parser::asn1_rs::Any;

use super::*;

const VERSIONS: [&str; 2] = ["TLS1.2", "TLS1.3"];
const HOST: &str = "127.0.0.1";

/// An authority that signs certificates.
struct Authority {
    certificate: Vec<u8>,
    about: CertificateParams,
    key: KeyPair,
}

/// Changes the contents of a certificate.
type Edit = fn(&mut CertificateParams);

fn about(name: &str, edit: Edit) -> CertificateParams {
    let mut about = CertificateParams::new([]).expect("no names");
    about.distinguished_name.push(DnType::CommonName, name);
    edit(&mut about);
    about
}

fn authority(about: &mut CertificateParams) {
    about.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

fn of_host(about: &mut CertificateParams) {
    about.subject_alt_names = vec![rcgen::SanType::IpAddress([127, 0, 0, 1].into())];
}

fn expired(about: &mut CertificateParams) {
    (about.not_before, about.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(2021, 1, 1));
}

fn early(about: &mut CertificateParams) {
    about.not_before = date_time_ymd(4000, 1, 1);
}

impl Authority {
    fn new(name: &str) -> Self {
        let (about, key) = (about(name, authority), KeyPair::generate().expect("a key"));
        let certificate = about.self_signed(&key).expect("signs").der().to_vec();
        Self { certificate, about, key }
    }

    /// An authority whose certificate this one has signed.
    fn below(&self, name: &str, edit: Edit) -> Self {
        let (about, key) = (about(name, edit), KeyPair::generate().expect("a key"));
        let certificate = self.sign(&about, &key);
        Self { certificate, about, key }
    }

    fn sign(&self, about: &CertificateParams, key: &KeyPair) -> Vec<u8> {
        let issuer = Issuer::from_params(&self.about, &self.key);
        about.signed_by(key, &issuer).expect("signs").der().to_vec()
    }

    /// A certificate of version 3, and its key.
    fn version3(&self, name: &str, edit: Edit) -> (Vec<u8>, KeyPair) {
        let key = KeyPair::generate().expect("a key");
        (self.sign(&about(name, edit), &key), key)
    }

    /// A certificate of version 1: it has neither the field for the version nor extensions.
    fn version1(&self, name: &str, edit: Edit) -> (Vec<u8>, KeyPair) {
        let (certificate, key) = self.version3(name, edit);
        let [about, algorithm, _] = values(&certificate)[..] else { panic!("it has three parts") };
        let about = sequence(&values(about)[1..7]);
        let signature = self.key.sign(&about).expect("signs");
        (signed(&about, algorithm, &signature), key)
    }
}

/// The values in a sequence of DER.
fn values(der: &[u8]) -> Vec<&[u8]> {
    let mut rest = Any::from_der(der).expect("DER").1.data;
    let mut values = Vec::new();
    while !rest.is_empty() {
        let (after, _) = Any::from_der(rest).expect("DER");
        let (value, after) = rest.split_at(rest.len() - after.len());
        values.push(value);
        rest = after;
    }
    values
}

fn sequence(values: &[&[u8]]) -> Vec<u8> {
    tagged(0x30, values)
}

fn tagged(tag: u8, values: &[&[u8]]) -> Vec<u8> {
    let value = values.concat();
    let [high, low] = u16::try_from(value.len()).expect("a short one").to_be_bytes();
    let head = match (high, low) {
        (0, ..0x80) => vec![tag, low],
        (0, _) => vec![tag, 0x81, low],
        _ => vec![tag, 0x82, high, low],
    };
    [head, value].concat()
}

fn signed(about: &[u8], algorithm: &[u8], signature: &[u8]) -> Vec<u8> {
    sequence(&[about, algorithm, &tagged(0x03, &[&[0], signature])])
}

fn pem(label: &str, der: &[u8]) -> String {
    let lines = BASE64.encode(der);
    let lines: Vec<&str> =
        lines.as_bytes().chunks(64).map(|line| std::str::from_utf8(line).expect("ASCII")).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}

fn chain(certificates: &[&[u8]]) -> String {
    certificates.iter().map(|der| pem("CERTIFICATE", der)).collect()
}

/// A directory with the certificate and key of one end, and with the authorities that it trusts.
struct Files(TempDir);

impl Files {
    fn new(shown: &str, key: &str, trusted: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, text) in [("own.pem", shown), ("own.key", key), ("ca.pem", trusted)] {
            fs::write(dir.path().join(name), text).expect("writes");
        }
        Self(dir)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn own(&self) -> (PathBuf, PathBuf) {
        (self.path("own.pem"), self.path("own.key"))
    }
}

/// The settings of a server that requires a trusted certificate from its clients.
fn settings(server: &Files, version: &str) -> Result<Settings> {
    Ok(Settings {
        own: server.own(),
        authority: Some(server.path("ca.pem")),
        wants_certificate: true,
        rules: Rules::new(&[], "", version)?,
        ..Settings::default()
    })
}

async fn meet(server: &Files, client: &Files, version: &str, takes_any: bool) -> Result<String> {
    meet_by(settings(server, version)?, client, takes_any).await
}

/// Connects a client to a server. Returns the client's name, or the error of one of them.
async fn meet_by(server: Settings, client: &Files, takes_any: bool) -> Result<String> {
    let tls = Tls::new(server)?;
    let (certificate, key) = client.own();
    let config = of_client(Some(&client.path("ca.pem")), Some((&certificate, &key)), takes_any)?;
    let listener = TcpListener::bind((HOST, 0)).await?;
    let stream = TcpStream::connect(listener.local_addr()?).await?;
    let (accepted, from) = listener.accept().await?;
    let connector = TlsConnector::from(Arc::new(config));
    let (came, went) = tokio::join!(
        tls.accept(accepted, from),
        connector.connect(ServerName::try_from(HOST)?, stream),
    );
    // With TLS 1.2 both ends fail, but only one of them knows the reason.
    match (came, went) {
        (Ok((_, name)), Ok(_)) => Ok(name.expect("it has shown one")),
        (Err(why), Err(other)) => bail!("{why:#}; {other}"),
        (Err(why), Ok(_)) => Err(why),
        (Ok(_), Err(why)) => Err(why.into()),
    }
}

/// Connects a client with these certificates to a server whose certificate `root` has signed.
async fn ask(root: &Authority, shown: &[&[u8]], key: &KeyPair, version: &str) -> Result<String> {
    let trusted = chain(&[&root.certificate]);
    let (own, own_key) = root.version3("server", of_host);
    let server = Files::new(&chain(&[&own]), &own_key.serialize_pem(), &trusted);
    let client = Files::new(&chain(shown), &key.serialize_pem(), &trusted);
    meet(&server, &client, version, false).await
}

#[tokio::test]
async fn client_certificates_need_no_extensions() {
    let root = Authority::new("root");
    for version in VERSIONS {
        for (own, key) in [root.version1("ann", |_| ()), root.version3("ann", |_| ())] {
            assert_eq!(ask(&root, &[&own], &key, version).await.expect(version), "ann");
        }
    }
}

/// `openssl req -x509` makes such certificates by default.
#[tokio::test]
async fn certificates_of_authorities_serve_both_ends() {
    let root = Authority::new("root");
    let trusted = chain(&[&root.certificate]);
    let both = |about: &mut CertificateParams| {
        authority(about);
        of_host(about);
    };
    let (own, key) = root.version3("server", both);
    let server = Files::new(&chain(&[&own]), &key.serialize_pem(), &trusted);
    let (own, key) = root.version3("ann", authority);
    let client = Files::new(&chain(&[&own]), &key.serialize_pem(), &trusted);
    for version in VERSIONS {
        assert_eq!(meet(&server, &client, version, false).await.expect(version), "ann");
    }
    let (own, key) = root.version3("ann", |about| {
        authority(about);
        about.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let client = Files::new(&chain(&[&own]), &key.serialize_pem(), &trusted);
    let refused = meet(&server, &client, "", false).await.expect_err("it is for servers");
    assert!(refused.to_string().contains("InvalidPurpose"), "{refused}");
}

#[tokio::test]
async fn intermediate_certificates_may_be_in_any_order() {
    let root = Authority::new("root");
    let (a, b) = (root.below("a", authority), Authority::new("b"));
    let b = Authority { certificate: a.sign(&b.about, &b.key), ..b };
    for (own, key) in [b.version1("ann", |_| ()), b.version3("ann", |_| ())] {
        for intermediates in [[&a, &b], [&b, &a]] {
            let shown = [&*own, &intermediates[0].certificate, &intermediates[1].certificate];
            assert_eq!(ask(&root, &shown, &key, "").await.expect("a chain"), "ann");
        }
        let refused = ask(&root, &[&own, &a.certificate], &key, "").await.expect_err("a gap");
        assert!(refused.to_string().contains("UnknownIssuer"), "{refused}");
    }
}

/// A certificate that must be refused: the problem, the signer, the contents, the intermediate
/// certificates, and the errors for version 1 and version 3.
type Refused<'a> = (&'a str, &'a Authority, Edit, &'a [&'a Authority], [&'a str; 2]);

#[tokio::test]
async fn clients_that_etcd_refuses_are_refused() {
    let (root, other) = (Authority::new("root"), Authority::new("root"));
    let no_authority = root.below("a", |_| ());
    let old = root.below("a", |about| {
        authority(about);
        expired(about);
    });
    let alone = root.below("a", |about| {
        about.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    });
    let too_deep = alone.below("b", authority);
    let of_servers = root.below("a", |about| {
        authority(about);
        about.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let constrained = root.below("a", |about| {
        authority(about);
        about.name_constraints = Some(rcgen::NameConstraints {
            permitted_subtrees: vec![rcgen::GeneralSubtree::DnsName("b".into())],
            excluded_subtrees: vec![],
        });
    });
    let cases: [Refused<'_>; 8] = [
        ("it was good once", &root, expired, &[], ["Expired", "expired"]),
        ("it will be good", &root, early, &[], ["NotValidYet", "not valid yet"]),
        ("of another authority", &other, |_| (), &[], ["BadSignature"; 2]),
        (
            "of none",
            &no_authority,
            |_| (),
            &[&no_authority],
            ["InvalidPurpose", "EndEntityUsedAsCa"],
        ),
        ("of one that was good once", &old, |_| (), &[&old], ["Expired", "expired"]),
        (
            "of one below another",
            &too_deep,
            |_| (),
            &[&too_deep, &alone],
            ["InvalidPurpose", "PathLenConstraintViolated"],
        ),
        (
            "of one for servers",
            &of_servers,
            |_| (),
            &[&of_servers],
            ["InvalidPurpose", "does not allow extended key usage"],
        ),
        (
            "of one for other names",
            &constrained,
            |about| {
                about.subject_alt_names =
                    vec![rcgen::SanType::DnsName("a".try_into().expect("a name"))];
            },
            &[&constrained],
            ["UnhandledCriticalExtension", "NameConstraintViolation"],
        ),
    ];
    for (case, by, edit, intermediates, whys) in cases {
        for ((own, key), why) in
            [by.version1("ann", edit), by.version3("ann", edit)].iter().zip(whys)
        {
            let intermediates = intermediates.iter().map(|authority| &*authority.certificate);
            let shown: Vec<&[u8]> = [&**own].into_iter().chain(intermediates).collect();
            let refused = ask(&root, &shown, key, "").await.expect_err(case).to_string();
            assert!(refused.contains(why), "{case}: {refused}");
        }
    }
}

#[tokio::test]
async fn extensions_of_version_1_are_refused() {
    let root = Authority::new("root");
    let (own, key) = root.version3("ann", of_host);
    let [about, algorithm, _] = values(&own)[..] else { panic!("it has three parts") };
    let about = sequence(&values(about)[1..]);
    let own = signed(&about, algorithm, &root.key.sign(&about).expect("signs"));
    let refused = ask(&root, &[&own], &key, "").await.expect_err("it says two things");
    assert!(refused.to_string().contains("BadEncoding"), "{refused}");
}

#[tokio::test]
async fn a_servers_name_must_be_an_alternative_name() {
    let root = Authority::new("root");
    let trusted = chain(&[&root.certificate]);
    let (own, key) = root.version3("ann", |_| ());
    let client = Files::new(&chain(&[&own]), &key.serialize_pem(), &trusted);
    for (own, key) in [root.version1(HOST, |_| ()), root.version3(HOST, |_| ())] {
        let server = Files::new(&chain(&[&own]), &key.serialize_pem(), &trusted);
        for version in VERSIONS {
            let refused = meet(&server, &client, version, false).await.expect_err("a common name");
            assert!(refused.to_string().contains("not valid for any names"), "{refused}");
            assert_eq!(meet(&server, &client, version, true).await.expect(version), "ann");
        }
    }
}

#[tokio::test]
async fn a_client_without_alternative_names_matches_no_host() {
    let root = Authority::new("root");
    let trusted = chain(&[&root.certificate]);
    let (own, key) = root.version3("server", of_host);
    let server = Files::new(&chain(&[&own]), &key.serialize_pem(), &trusted);
    for (is_of_host, (own, key)) in [
        (true, root.version3("ann", of_host)),
        (false, root.version3(HOST, |_| ())),
        (false, root.version1(HOST, of_host)),
    ] {
        let client = Files::new(&chain(&[&own]), &key.serialize_pem(), &trusted);
        let hosts = vec!["b".into(), HOST.into()];
        let only = Settings { hosts, ..settings(&server, "").expect("a server") };
        match meet_by(only, &client, false).await {
            Ok(name) => assert!(is_of_host, "{name}"),
            Err(why) => {
                assert!(!is_of_host && why.to_string().contains("it is of none of"), "{why}");
            }
        }
    }
}

/// A self-signed certificate for 127.0.0.1 with a key on P-521, and that key.
fn on_p521(seed: u8) -> (Vec<u8>, p521::SecretKey) {
    let key = p521::SecretKey::from_slice(&[seed; 65]).expect("a key");
    let of_p256 = about("p521", of_host).self_signed(&KeyPair::generate().expect("a key"));
    let of_p256 = of_p256.expect("signs");
    let mut parts = values(values(of_p256.der())[0]);
    let algorithm = sequence(&[alg_id::ECDSA_SHA512.as_ref()]);
    let point = key.public_key().to_sec1_bytes();
    let public = public_key_to_spki(&alg_id::ECDSA_P521, point);
    (parts[2], parts[6]) = (&algorithm, public.as_ref());
    let about = sequence(&parts);
    let signature: p521::ecdsa::DerSignature = p521::ecdsa::SigningKey::from(&key)
        .sign_prehash(digest(&SHA512, &about).as_ref())
        .expect("signs");
    (signed(&about, &algorithm, signature.as_bytes()), key)
}

#[tokio::test]
async fn keys_on_p521_work_at_both_ends() {
    let ((own, key), (other, _)) = (on_p521(1), on_p521(2));
    let key = pem("PRIVATE KEY", key.to_pkcs8_der().expect("a key").as_bytes());
    let end = |trusted: &[u8]| Files::new(&chain(&[&own]), &key, &chain(&[trusted]));
    for version in VERSIONS {
        let met = meet(&end(&own), &end(&own), version, false).await;
        assert_eq!(met.expect(version), "p521");
        let refused = meet(&end(&own), &end(&other), version, false).await.expect_err("another's");
        assert!(refused.to_string().contains("BadSignature"), "{refused}");
    }
}

fn read(certificate: &[u8], key: &[u8]) -> Result<CertifiedKey> {
    let file = |path: &'static str, bytes| File { path: Path::new(path), bytes };
    pem::identity(file("own.pem", certificate), file("own.key", key), &Rules::default().provider)
}

#[test]
fn certificate_files_may_have_any_usual_form() {
    let root = Authority::new("root");
    let (own, key) = root.version3("ann", |_| ());
    let (own, key) = (chain(&[&own, &root.certificate]), key.serialize_pem());
    let forms: [fn(&str) -> Vec<u8>; 6] = [
        |text| format!("Bag Attributes\n  friendlyName: ann\n{text}\n").into(),
        |text| format!("\u{feff}{text}").into(),
        |text| text.replace('\n', "\r\n").into(),
        |text| text.replace('\n', "\n    ").into(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    let both = format!("{key}{own}");
    for (certificate, key) in [(&own, &key), (&both, &both)] {
        for (number, form) in forms.iter().enumerate() {
            let read = read(&form(certificate), &form(key));
            assert_eq!(read.expect("a certificate and a key").cert.len(), 2, "form {number}");
        }
    }
}

#[test]
fn keys_may_have_any_usual_form() {
    let (own, key) = on_p521(1);
    let own = chain(&[&own]);
    let pkcs8 = key.to_pkcs8_der().expect("a key");
    let sec1 = key.to_sec1_der().expect("a key");
    let parameters = pem("EC PARAMETERS", &alg_id::ECDSA_P521.as_ref()[9..]);
    for key in [
        pem("PRIVATE KEY", pkcs8.as_bytes()),
        pem("EC PRIVATE KEY", &sec1),
        parameters + &pem("EC PRIVATE KEY", &sec1),
        // Some programs confuse these two labels.
        pem("PRIVATE KEY", &sec1),
        pem("EC PRIVATE KEY", pkcs8.as_bytes()),
    ] {
        assert_eq!(read(own.as_bytes(), key.as_bytes()).expect(&key).cert.len(), 1);
    }
}

#[test]
fn errors_name_the_problem_with_a_file() {
    let root = Authority::new("root");
    let (der, key) = root.version3("ann", |_| ());
    let (_, other) = root.version3("bob", |_| ());
    let (own, key, other) = (chain(&[&der]), key.serialize_pem(), other.serialize_pem());
    let behind = chain(&[&root.certificate, &der]);
    let damaged = pem("CERTIFICATE", &der[..der.len() / 2]);
    let locked = "-----BEGIN ENCRYPTED PRIVATE KEY-----\n-----END ENCRYPTED PRIVATE KEY-----\n";
    for (certificate, key, why) in [
        ("".as_bytes(), &*key, "own.pem holds no certificate in PEM: it is empty"),
        (b"x", &key, "own.pem holds no certificate in PEM: there is no line -----BEGIN"),
        (&der, &key, "own.pem holds no certificate in PEM: it is in DER"),
        (key.as_bytes(), &own, "own.pem holds no certificate in PEM: it has PRIVATE KEY"),
        (damaged.as_bytes(), &key, "own.pem holds a damaged certificate"),
        (own.as_bytes(), &own, "own.key holds no private key in PEM: it has CERTIFICATE"),
        (own.as_bytes(), locked, "own.key holds no private key in PEM: it wants a passphrase"),
        (own.as_bytes(), &other, "own.key is not the key of the certificate in own.pem"),
        (behind.as_bytes(), &key, "own.pem has the certificate of own.key behind another"),
    ] {
        let text = read(certificate, key.as_bytes()).expect_err(why).to_string();
        assert!(text.contains(why), "{text}");
    }
}
