//! Reads certificates and keys from files in various formats.

use std::borrow::Cow;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use text_file::decode;

use super::certificate::Certificate;
use crate::files::read_setting;

/// The first byte of certificates and keys in DER.
const DER_SEQUENCE: u8 = 0x30;
const BEGIN: &str = "-----BEGIN ";

/// The contents of a file, and its path for error messages.
#[derive(Clone, Copy)]
pub(super) struct File<'a> {
    pub(super) path: &'a Path,
    pub(super) bytes: &'a [u8],
}

pub(super) fn read(path: &Path) -> Result<Vec<u8>> {
    read_setting(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Fails with the name of the flag if the flag's file cannot be read.
pub(crate) fn check_readable(flag: &str, path: &Path) -> Result<()> {
    read_setting(path).map(drop).with_context(|| format!("cannot read {flag} {}", path.display()))
}

/// Loads a certificate chain and its private key, and checks that they match.
pub(super) fn identity(
    certificate: File<'_>,
    key: File<'_>,
    provider: &CryptoProvider,
) -> Result<CertifiedKey> {
    let chain = certificates(certificate)?;
    let signing_key = private_key(key)?;
    let signing_key = provider.key_provider.load_private_key(signing_key).map_err(|_| {
        let path = key.path.display();
        match Certificate::parse(&chain[0]).and_then(|leaf| leaf.rsa_bits()) {
            Some(bits) if ![2048, 3072, 4096].contains(&bits) => anyhow!(
                "{path} is for an RSA key of {bits} bits, which is {}; use 2048, 3072 or 4096 bits",
                match bits {
                    ..2048 => "too small",
                    4097.. => "too large",
                    _ => "an unsupported size",
                }
            ),
            _ => anyhow!(
                "{path} holds a private key of an unsupported type; use RSA with 2048, 3072 or \
                 4096 bits, ECDSA on P-256, P-384 or P-521, or Ed25519"
            ),
        }
    })?;
    let Some(public) = signing_key.public_key() else {
        return Ok(CertifiedKey::new(chain, signing_key));
    };
    let matches_key = |der: &[u8]| Some(*Certificate::parse(der)?.public_key().raw == *public);
    let damaged = || format!("{} holds a damaged certificate", certificate.path.display());
    if matches_key(&chain[0]).with_context(damaged)? {
        return Ok(CertifiedKey::new(chain, signing_key));
    }
    let (certificate, key) = (certificate.path.display(), key.path.display());
    let why = match chain.iter().any(|der| matches_key(der).unwrap_or(false)) {
        true => {
            format!("{certificate} has the certificate of {key} after another one; put it first")
        }
        false => format!("{key} is not the key of the certificate in {certificate}"),
    };
    bail!("tls: private key does not match public key: {why}")
}

/// All certificates in a file, which must have at least one.
pub(super) fn certificates(file: File<'_>) -> Result<Vec<CertificateDer<'static>>> {
    let text = text(file.bytes);
    let found: Result<Vec<CertificateDer<'static>>, _> =
        CertificateDer::pem_slice_iter(&text).collect();
    let found =
        found.map_err(|error| format!("{error}")).and_then(|found| match found.is_empty() {
            true => Err(describe_content(&text, "x509")),
            false => Ok(found),
        });
    found.map_err(|why| anyhow!("{} holds no certificate in PEM: {why}", file.path.display()))
}

fn private_key(file: File<'_>) -> Result<PrivateKeyDer<'static>> {
    let text = text(file.bytes);
    let key = match is_encrypted(&text) {
        true => Err("it needs a passphrase; `openssl pkey -in FILE -out NEW` removes it".into()),
        false => PrivateKeyDer::from_pem_slice(&text).map_err(|error| match error {
            rustls::pki_types::pem::Error::NoItemsFound => describe_content(&text, "pkey"),
            error => error.to_string(),
        }),
    };
    let key =
        key.map_err(|why| anyhow!("{} holds no private key in PEM: {why}", file.path.display()))?;
    // Some programs label a key with the wrong format, so detect the format from the bytes.
    let detected = PrivateKeyDer::try_from(key.secret_der()).map(|key| key.clone_key());
    Ok(detected.unwrap_or(key))
}

fn is_encrypted(text: &[u8]) -> bool {
    let text = String::from_utf8_lossy(text);
    let is_marker = |line: &str| {
        line == "-----BEGIN ENCRYPTED PRIVATE KEY-----" || line == "Proc-Type: 4,ENCRYPTED"
    };
    text.lines().any(|line| is_marker(line.trim_end()))
}

/// Describes the content of a file that is not PEM. `command` is the OpenSSL subcommand to suggest
/// for converting DER to PEM.
fn describe_content(text: &[u8], command: &str) -> String {
    if text.trim_ascii().is_empty() {
        return "it is empty".into();
    }
    if text[0] == DER_SEQUENCE {
        return format!(
            "it is in DER; `openssl {command} -inform der -in FILE -out NEW` makes PEM"
        );
    }
    let text = match decode(text) {
        Ok(text) => text,
        Err(why) => return why.to_string(),
    };
    let kinds = text.lines().filter_map(|line| line.strip_prefix(BEGIN));
    let kinds: Vec<&str> = kinds.map(|kind| kind.trim_end().trim_end_matches('-')).collect();
    match &*kinds {
        [] => format!("there is no line {BEGIN}…"),
        kinds => format!("it has {}", kinds.join(", ")),
    }
}

/// Normalizes a PEM file: removes byte order marks and indentation, and converts UTF-16.
pub(crate) fn text(file: &[u8]) -> Cow<'_, [u8]> {
    // Return undecodable bytes unchanged, so that the caller can report what the file contains.
    let text = decode(file).map_or(Cow::Borrowed(file), |text| Cow::Owned(text.into_bytes()));
    let is_indented = |line: &[u8]| line.first().is_some_and(|b| b" \t".contains(b));
    if text.first() == Some(&DER_SEQUENCE) || !text.split(|b| *b == b'\n').any(is_indented) {
        return text;
    }
    let lines: Vec<&[u8]> = text.split(|b| *b == b'\n').map(<[u8]>::trim_ascii).collect();
    Cow::Owned(lines.join(&b'\n'))
}
