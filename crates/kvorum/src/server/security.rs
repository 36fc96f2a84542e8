//! etcd's TLS flags for clients and peers, and the self-signed certificates of `--auto-tls`.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose,
};

use crate::directories;
use crate::transport::tls::{Settings, Tls, TlsPolicy, check_readable};
use crate::transport::url::ListenUrl;

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// Only its owner may read a key.
const KEY_MODE: u32 = 0o600;

/// Flags for TLS.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "TLS")]
pub(crate) struct TlsArgs {
    /// The certificate that this server shows to clients, in PEM. All TLS files are read again when
    /// they change
    #[arg(long, value_name = "FILE")]
    cert_file: Option<PathBuf>,
    /// The private key of --cert-file, in PEM
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// CA certificates to verify clients with, in PEM; clients must then present a certificate
    #[arg(long, value_name = "FILE")]
    trusted_ca_file: Option<PathBuf>,
    /// Accept only clients that present a certificate
    #[arg(long, value_name = "BOOL", default_value_t = false, action = clap::ArgAction::Set)]
    client_cert_auth: bool,
    /// The list of revoked certificates of clients
    #[arg(long, value_name = "FILE")]
    client_crl_file: Option<PathBuf>,
    /// Accept only clients whose certificate is for one of these hosts
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    client_cert_allowed_hostname: Vec<String>,
    /// Accept only clients whose certificate has one of these common names. In etcd, only the
    /// configuration file has this setting
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    client_cert_allowed_cn: Vec<String>,
    /// Use a self-signed certificate for clients
    #[arg(long, value_name = "BOOL", default_value_t = false, action = clap::ArgAction::Set)]
    auto_tls: bool,
    /// The certificate that this server shows to peers, in PEM
    #[arg(long, value_name = "FILE")]
    peer_cert_file: Option<PathBuf>,
    /// The private key of --peer-cert-file, in PEM
    #[arg(long, value_name = "FILE")]
    peer_key_file: Option<PathBuf>,
    /// The certificate for outgoing connections to peers, if it differs from --peer-cert-file
    #[arg(long, value_name = "FILE")]
    peer_client_cert_file: Option<PathBuf>,
    /// The private key of --peer-client-cert-file, in PEM
    #[arg(long, value_name = "FILE")]
    peer_client_key_file: Option<PathBuf>,
    /// CA certificates to verify peers with, in PEM; peers must then present a certificate
    #[arg(long, value_name = "FILE")]
    peer_trusted_ca_file: Option<PathBuf>,
    /// Accept only peers that present a certificate
    #[arg(long, value_name = "BOOL", default_value_t = false, action = clap::ArgAction::Set)]
    peer_client_cert_auth: bool,
    /// The list of revoked certificates of peers
    #[arg(long, value_name = "FILE")]
    peer_crl_file: Option<PathBuf>,
    /// Accept only peers whose certificate has one of these common names
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    peer_cert_allowed_cn: Vec<String>,
    /// Accept only peers whose certificate is for one of these hosts
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    peer_cert_allowed_hostname: Vec<String>,
    /// Accept a peer whose certificate is not for the address from which it connects
    #[arg(long, value_name = "BOOL", default_value_t = false, action = clap::ArgAction::Set)]
    peer_skip_client_san_verification: bool,
    /// Use a self-signed certificate for peers, and do not verify the peers' certificates
    #[arg(long, value_name = "BOOL", default_value_t = false, action = clap::ArgAction::Set)]
    peer_auto_tls: bool,
    /// Years for which self-signed certificates are valid
    #[arg(long, value_name = "YEARS", default_value_t = 1)]
    self_signed_cert_validity: u32,
    /// Cipher suites that are allowed in TLS 1.2, by their names in Go, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    cipher_suites: Vec<String>,
    /// The oldest version of TLS that is allowed
    #[arg(long, value_name = "VERSION", default_value = "TLS1.2")]
    tls_min_version: String,
    /// The newest version of TLS that is allowed
    #[arg(long, value_name = "VERSION", default_value = "")]
    tls_max_version: String,
}

impl TlsArgs {
    /// Whether there is a certificate for clients.
    pub(crate) fn has_certificate(&self) -> bool {
        self.cert_file.is_some() || self.auto_tls
    }

    /// TLS for the URLs of clients; `None` if there is no certificate.
    pub(crate) fn for_clients(&self, dir: &Path, urls: &[ListenUrl]) -> Result<Option<Arc<Tls>>> {
        let (names, hosts) = (&self.client_cert_allowed_cn, &self.client_cert_allowed_hostname);
        if !names.is_empty() && !hosts.is_empty() {
            bail!(
                "--client-cert-allowed-cn and --client-cert-allowed-hostname are mutually exclusive"
            );
        }
        let settings = Settings {
            authority: self.trusted_ca_file.clone(),
            requires_certificate: self.client_cert_auth,
            revoked: self.client_crl_file.clone(),
            allowed_names: names.clone(),
            allowed_hosts: hosts.clone(),
            ..Settings::default()
        };
        let identity = pair("", &self.cert_file, &self.key_file)?;
        let auto_dir = self.auto_tls.then(|| dir.join("fixtures/client"));
        self.build("", settings, identity, auto_dir, urls)
    }

    /// TLS for the URLs of peers; `None` if there is no certificate.
    pub(crate) fn for_peers(&self, dir: &Path, urls: &[ListenUrl]) -> Result<Option<Arc<Tls>>> {
        let (names, hosts) = (&self.peer_cert_allowed_cn, &self.peer_cert_allowed_hostname);
        if !names.is_empty() && !hosts.is_empty() {
            bail!("--peer-cert-allowed-cn and --peer-cert-allowed-hostname are mutually exclusive");
        }
        let settings = Settings {
            outgoing: pair(
                "peer-client-",
                &self.peer_client_cert_file,
                &self.peer_client_key_file,
            )?,
            authority: self.peer_trusted_ca_file.clone(),
            requires_certificate: self.peer_client_cert_auth,
            revoked: self.peer_crl_file.clone(),
            allowed_names: names.clone(),
            allowed_hosts: hosts.clone(),
            checks_address: !self.peer_skip_client_san_verification,
            ..Settings::default()
        };
        let identity = pair("peer-", &self.peer_cert_file, &self.peer_key_file)?;
        let auto_dir = self.peer_auto_tls.then(|| dir.join("fixtures/peer"));
        self.build("peer-", settings, identity, auto_dir, urls)
    }

    fn build(
        &self,
        prefix: &str,
        mut settings: Settings,
        identity: Option<(PathBuf, PathBuf)>,
        auto_dir: Option<PathBuf>,
        urls: &[ListenUrl],
    ) -> Result<Option<Arc<Tls>>> {
        settings.policy =
            TlsPolicy::new(&self.cipher_suites, &self.tls_min_version, &self.tls_max_version)?;
        let tls_urls: Vec<&ListenUrl> = urls.iter().filter(|url| url.tls).collect();
        settings.identity = match (identity, auto_dir) {
            (Some(identity), _) => identity,
            (None, Some(dir)) if !tls_urls.is_empty() => {
                settings.self_signed = true;
                let hosts = tls_urls.iter().map(|url| url.server_name().to_owned()).collect();
                self_sign(&dir, hosts, self.self_signed_cert_validity)
                    .with_context(|| format!("cannot create a certificate in {}", dir.display()))?
            }
            _ => match tls_urls.first() {
                Some(url) => bail!(
                    "cannot listen on TLS for {url}: KeyFile and CertFile are not presented; set \
                     --cert-file and --key-file, or for a peer URL --peer-cert-file and \
                     --peer-key-file"
                ),
                None => return Ok(None),
            },
        };
        load(prefix, settings).map(Some)
    }
}

/// TLS for the URLs of a hub, whose clients need no certificate; `None` if the hub itself has none.
pub(crate) fn hub_tls(
    certificate: &Option<PathBuf>,
    key: &Option<PathBuf>,
    authority: Option<PathBuf>,
    policy: TlsPolicy,
    urls: &[ListenUrl],
) -> Result<Option<Arc<Tls>>> {
    match (pair("", certificate, key)?, urls.iter().find(|url| url.tls)) {
        (Some(identity), _) => {
            load("", Settings { identity, authority, policy, ..Settings::default() }).map(Some)
        }
        (None, Some(url)) => bail!(
            "cannot listen on TLS for {url}: name a certificate with --cert-file and --key-file"
        ),
        (None, None) => Ok(None),
    }
}

/// Loads the files of the flags that begin with `--PREFIX`.
fn load(prefix: &str, settings: Settings) -> Result<Arc<Tls>> {
    let given = Some(&settings.identity).filter(|_| !settings.self_signed);
    let outgoing = settings.outgoing.as_ref();
    for (flag, path) in [
        ("cert-file", given.map(|(certificate, _)| certificate)),
        ("key-file", given.map(|(_, key)| key)),
        ("client-cert-file", outgoing.map(|(certificate, _)| certificate)),
        ("client-key-file", outgoing.map(|(_, key)| key)),
        ("trusted-ca-file", settings.authority.as_ref()),
    ] {
        path.map_or(Ok(()), |path| check_readable(&format!("--{prefix}{flag}"), path))?;
    }
    Tls::new(settings)
}

/// A certificate and its key, which must be given together.
fn pair(
    prefix: &str,
    certificate: &Option<PathBuf>,
    key: &Option<PathBuf>,
) -> Result<Option<(PathBuf, PathBuf)>> {
    match (certificate, key) {
        (Some(certificate), Some(key)) => Ok(Some((certificate.clone(), key.clone()))),
        (None, None) => Ok(None),
        _ => {
            bail!("--{prefix}cert-file and --{prefix}key-file must both be present, or both absent")
        }
    }
}

/// Creates a self-signed certificate with etcd's file names, unless it exists already.
fn self_sign(dir: &Path, hosts: Vec<String>, years: u32) -> Result<(PathBuf, PathBuf)> {
    let (certificate, key) = (dir.join("cert.pem"), dir.join("key.pem"));
    if certificate.exists() && key.exists() {
        return Ok((certificate, key));
    }
    if years == 0 {
        bail!("--self-signed-cert-validity must be greater than 0");
    }
    let now = SystemTime::now();
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name.push(DnType::OrganizationName, "etcd");
    (params.not_before, params.not_after) = (now.into(), (now + YEAR * years).into());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![
        KeyUsagePurpose::DigitalSignature,
        KeyUsagePurpose::KeyEncipherment,
        KeyUsagePurpose::KeyCertSign,
    ];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let pair = KeyPair::generate()?;
    directories::create(dir, directories::PRIVATE)?;
    let mut file =
        OpenOptions::new().create(true).write(true).truncate(true).mode(KEY_MODE).open(&key)?;
    file.write_all(pair.serialize_pem().as_bytes())?;
    fs::write(&certificate, params.self_signed(&pair)?.pem())?;
    Ok((certificate, key))
}
