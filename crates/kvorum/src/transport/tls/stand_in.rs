//! Lets webpki verify certificates that it refuses for their form, but that etcd accepts: those of
//! X.509 version 1, which `openssl x509 -req` makes without a file of extensions, and those with
//! `CA:TRUE`, which `openssl req -x509` makes by default.
//!
//! ```text
//!  certificate   [version] serial … subject, key  [any extensions]      signature
//!                              │ copied │                                   │ copied
//!  stand-in       version 3 serial … subject, key  [alternative names]  signature
//! ```
//!
//! Webpki gets the *stand-in*. When it verifies the stand-in's signature, the algorithm gets the
//! bytes that the CA has really signed. [`super::chain`] checks the extensions that are left out.

use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_parser::asn1_rs::{Any, FromDer as _};

use super::certificate::Certificate;

const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;
/// The tags of the optional fields.
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;
const VERSION_3: &[u8] = &[VERSION, 3, 2, 1, 2];
/// The OID 2.5.29.17 of the subject alternative names, in DER.
const NAMES_OID: &[u8] = &[6, 3, 0x55, 0x1d, 17];
/// The number of required fields: serial number, algorithm, issuer, validity, subject and key.
const FIELDS: usize = 6;

/// A certificate of version 3 for an end entity, with the names and the key of another certificate.
#[derive(Debug)]
pub(super) struct StandIn {
    pub(super) der: CertificateDer<'static>,
    /// The part of the stand-in that its signature claims to cover.
    unsigned: Vec<u8>,
    /// The part of the original that the signature covers.
    signed: Vec<u8>,
}

impl StandIn {
    /// Makes the stand-in for a certificate; `None` if the certificate is malformed.
    pub(super) fn new(der: &[u8]) -> Option<Self> {
        let certificate = Certificate::parse(der)?;
        let [signed, algorithm, signature] = values(der)?[..] else { return None };
        let fields = values(signed)?;
        let has_version = fields.first()?.first() == Some(&VERSION);
        let fields = fields.get(usize::from(has_version)..)?.get(..FIELDS)?.concat();
        let extensions = certificate.names_extension().map_or_else(Vec::new, |names| {
            let names = der_value(SEQUENCE, &[NAMES_OID, &der_value(OCTET_STRING, &[names.value])]);
            der_value(EXTENSIONS, &[&der_value(SEQUENCE, &[&names])])
        });
        let unsigned = der_value(SEQUENCE, &[VERSION_3, &fields, &extensions]);
        let der = der_value(SEQUENCE, &[&unsigned, algorithm, signature]).into();
        Some(Self { der, unsigned, signed: signed.to_vec() })
    }

    /// Adapts a signature algorithm, for chains that begin with this stand-in.
    pub(super) fn algorithm<'a>(
        &'a self,
        inner: &'a dyn SignatureVerificationAlgorithm,
    ) -> impl SignatureVerificationAlgorithm + 'a {
        Algorithm { stand_in: self, inner }
    }
}

#[derive(Debug)]
struct Algorithm<'a> {
    stand_in: &'a StandIn,
    inner: &'a dyn SignatureVerificationAlgorithm,
}

impl SignatureVerificationAlgorithm for Algorithm<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // No issuer has the bytes of the stand-in, because it has no basic constraints.
        let StandIn { unsigned, signed, .. } = self.stand_in;
        let message = if message == unsigned { signed } else { message };
        self.inner.verify_signature(public_key, message, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.inner.signature_alg_id()
    }
}

/// Encodes a DER value from its tag and the parts of its content.
pub(crate) fn der_value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = content.len().to_be_bytes();
    let digits = &length[length.iter().take_while(|digit| **digit == 0).count()..];
    let head = match u8::try_from(content.len()) {
        Ok(length @ ..0x80) => vec![tag, length],
        _ => [&[tag, 0x80 | digits.len() as u8], digits].concat(),
    };
    [head, content].concat()
}

/// Splits a sequence of DER into its values.
pub(super) fn values(der: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = Any::from_der(der).ok()?.1.data;
    let mut values = Vec::new();
    while !rest.is_empty() {
        let (after, _) = Any::from_der(rest).ok()?;
        values.push(&rest[..rest.len() - after.len()]);
        rest = after;
    }
    Some(values)
}
