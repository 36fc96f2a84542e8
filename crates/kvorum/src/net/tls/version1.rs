//! Certificates of X.509 version 1, which `openssl x509 -req` makes if there is no file with
//! extensions.
//!
//! Webpki refuses them, but Go's TLS and therefore etcd accept them from clients. Servers cannot
//! use them, because host names are in an extension and version 1 has none. This module makes all
//! other checks that webpki makes: the signatures, the length of the chain, the constraints of the
//! CAs, and the period of validity.
//!
//! Some clients and servers present a CA certificate as their own, because `openssl req -x509`
//! makes one by default. Webpki refuses that too and etcd accepts it, so it is also checked here.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::{
    CertificateError, DigitallySignedStruct, PeerMisbehaved, RootCertStore, SignatureScheme,
};
use x509_parser::asn1_rs::{Any, BitString, FromDer as _};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ExtendedKeyUsage, ParsedExtension};
use x509_parser::x509::X509Version;

/// The most intermediate authorities between a certificate and a trusted one, as in webpki.
const INTERMEDIATES_MAX: usize = 6;
/// The most signatures that are verified for one certificate, as in webpki and Go.
const SIGNATURES_MAX: usize = 100;

type Algorithms = [&'static dyn SignatureVerificationAlgorithm];

/// A certificate of version 1 or 2, which has no extensions.
pub(super) struct Version1<'a> {
    der: &'a [u8],
    certificate: X509Certificate<'a>,
}

impl<'a> Version1<'a> {
    /// Parses a certificate; `None` if it has another version or is invalid, which webpki reports.
    pub(super) fn read(der: &'a CertificateDer<'_>) -> Option<Self> {
        let (rest, certificate) = X509Certificate::from_der(der).ok()?;
        let is_old = [X509Version::V1, X509Version::V2].contains(&certificate.version());
        (is_old && rest.is_empty()).then_some(Self { der, certificate })
    }

    pub(super) fn public_key(&self) -> SubjectPublicKeyInfoDer<'static> {
        self.certificate.public_key().raw.to_vec().into()
    }

    /// The error for a certificate that contains no host.
    pub(super) fn no_name_error(&self, expected: &ServerName<'_>) -> rustls::Error {
        let (expected, presented) = (expected.to_owned(), Vec::new());
        CertificateError::NotValidForNameContext { expected, presented }.into()
    }

    /// Verifies the certificate of a client. `intermediates` has the other certificates that the
    /// client has sent.
    pub(super) fn verify_client(
        &self,
        intermediates: &[CertificateDer<'_>],
        roots: &RootCertStore,
        now: UnixTime,
        algorithms: &Algorithms,
    ) -> Result<(), CertificateError> {
        // Refuse extensions: version 1 does not allow them, and nothing here would check them.
        if !self.certificate.extensions().is_empty() {
            return Err(CertificateError::BadEncoding);
        }
        check_time(&self.certificate, now)?;
        let intermediates = parse_intermediates(intermediates);
        let purpose = CLIENT;
        let mut chain =
            Chain { intermediates: &intermediates, roots, now, algorithms, purpose, signatures: 0 };
        chain.check(self.der, &self.certificate, 0)
    }

    /// Verifies in a handshake of TLS 1.2 that the client has the key of the certificate.
    pub(super) fn verify_tls12_signature(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let offered = |(scheme, _): &&(SignatureScheme, _)| *scheme == signed.scheme;
        let (_, algorithms) = algorithms
            .mapping
            .iter()
            .find(offered)
            .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        let key = der_content(self.certificate.public_key().raw)?;
        verify(algorithms.iter().copied(), key, message, signed.signature())?;
        Ok(HandshakeSignatureValid::assertion())
    }

    /// Verifies in a handshake of TLS 1.3 that the client has the key of the certificate.
    pub(super) fn verify_tls13_signature(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature_with_raw_key(message, &self.public_key(), signed, algorithms)
    }
}

/// Tests whether an extended key usage allows a purpose.
pub(super) type Purpose = fn(&ExtendedKeyUsage<'_>) -> bool;

pub(super) const CLIENT: Purpose = |usage| usage.any || usage.client_auth;
pub(super) const SERVER: Purpose = |usage| usage.any || usage.server_auth;

/// Verifies the certificate of an authority that a client or a server uses as its own; `None` if
/// the certificate is not for an authority.
pub(super) fn verify_authority(
    der: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    (roots, now, algorithms): (&RootCertStore, UnixTime, &Algorithms),
    purpose: Purpose,
) -> Option<Result<(), CertificateError>> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    if !certificate.basic_constraints().ok()??.value.ca {
        return None;
    }
    let intermediates = parse_intermediates(intermediates);
    let mut chain =
        Chain { intermediates: &intermediates, roots, now, algorithms, purpose, signatures: 0 };
    let allowed = check_authority(&certificate, 0, now, purpose);
    Some(allowed.and_then(|()| chain.check(der, &certificate, 0)))
}

/// Parses the intermediate certificates, and skips invalid ones.
fn parse_intermediates<'a>(sent: &'a [CertificateDer<'_>]) -> Vec<(&'a [u8], X509Certificate<'a>)> {
    let read = |der: &'a CertificateDer<'_>| Some((&**der, X509Certificate::from_der(der).ok()?.1));
    sent.iter().filter_map(read).collect()
}

/// The verification of a chain of certificates.
struct Chain<'a> {
    intermediates: &'a [(&'a [u8], X509Certificate<'a>)],
    roots: &'a RootCertStore,
    now: UnixTime,
    algorithms: &'a Algorithms,
    purpose: Purpose,
    signatures: usize,
}

impl Chain<'_> {
    /// Verifies that a trusted authority has signed this certificate, directly or through
    /// intermediates. `depth` is the number of intermediates so far.
    fn check(
        &mut self,
        der: &[u8],
        certificate: &X509Certificate<'_>,
        depth: usize,
    ) -> Result<(), CertificateError> {
        let (issuer, mut error) =
            (der_content(certificate.issuer().as_raw())?, CertificateError::UnknownIssuer);
        for root in self.roots.roots.iter().filter(|root| *root.subject == *issuer) {
            // Skip a root with name constraints, because this module does not check them.
            if root.name_constraints.is_some() {
                error = CertificateError::UnhandledCriticalExtension;
                continue;
            }
            match self.check_signature(der, certificate, &root.subject_public_key_info) {
                Ok(()) => return Ok(()),
                Err(why) => error = why,
            }
        }
        if depth == INTERMEDIATES_MAX {
            return Err(error);
        }
        let intermediates = self.intermediates;
        for (parent_der, parent) in intermediates.iter().filter(|(_, c)| has_subject(c, issuer)) {
            let checked = check_authority(parent, depth, self.now, self.purpose)
                .and_then(|()| {
                    self.check_signature(der, certificate, der_content(parent.public_key().raw)?)
                })
                .and_then(|()| self.check(parent_der, parent, depth + 1));
            match checked {
                Ok(()) => return Ok(()),
                Err(why) => error = why,
            }
        }
        Err(error)
    }

    fn check_signature(
        &mut self,
        der: &[u8],
        certificate: &X509Certificate<'_>,
        key: &[u8],
    ) -> Result<(), CertificateError> {
        self.signatures += 1;
        if self.signatures > SIGNATURES_MAX {
            return Err(CertificateError::UnknownIssuer);
        }
        // A certificate has three parts: the signed data, the algorithm, and the signature.
        let (algorithm, _) = split_first(split_first(der_content(der)?)?.1)?;
        if certificate.signature_algorithm != certificate.tbs_certificate.signature {
            return Err(CertificateError::BadEncoding);
        }
        let algorithm = der_content(algorithm)?;
        let matches = |a: &&dyn SignatureVerificationAlgorithm| *a.signature_alg_id() == *algorithm;
        let algorithms = self.algorithms.iter().copied().filter(matches);
        let (message, signature) =
            (certificate.tbs_certificate.as_ref(), &certificate.signature_value.data);
        verify(algorithms, key, message, signature)
    }
}

fn has_subject(certificate: &X509Certificate<'_>, name: &[u8]) -> bool {
    der_content(certificate.subject().as_raw()).is_ok_and(|subject| subject == name)
}

/// Checks that an authority may sign for a purpose, with `depth` intermediates below it.
fn check_authority(
    certificate: &X509Certificate<'_>,
    depth: usize,
    now: UnixTime,
    purpose: Purpose,
) -> Result<(), CertificateError> {
    let bad_encoding = |_| CertificateError::BadEncoding;
    check_time(certificate, now)?;
    let is_known = |extension: &ParsedExtension<'_>| {
        matches!(
            extension,
            ParsedExtension::BasicConstraints(_)
                | ParsedExtension::KeyUsage(_)
                | ParsedExtension::ExtendedKeyUsage(_)
        )
    };
    for extension in certificate.extensions() {
        let parsed = extension.parsed_extension();
        let constrains_names = matches!(parsed, ParsedExtension::NameConstraints(_));
        if constrains_names || extension.critical && !is_known(parsed) {
            return Err(CertificateError::UnhandledCriticalExtension);
        }
    }
    let constraints = certificate.basic_constraints().map_err(bad_encoding)?;
    let is_authority = constraints.is_some_and(|constraints| {
        let max_depth = constraints.value.path_len_constraint;
        constraints.value.ca && max_depth.is_none_or(|max_depth| depth <= max_depth as usize)
    });
    let key_usage = certificate.key_usage().map_err(bad_encoding)?;
    let extended_usage = certificate.extended_key_usage().map_err(bad_encoding)?;
    let allowed = is_authority
        && key_usage.is_none_or(|usage| usage.value.key_cert_sign())
        && extended_usage.is_none_or(|usage| purpose(usage.value));
    if allowed { Ok(()) } else { Err(CertificateError::InvalidPurpose) }
}

pub(super) fn check_time(
    certificate: &X509Certificate<'_>,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let validity = certificate.validity();
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < validity.not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > validity.not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    Ok(())
}

/// Verifies a signature. `key` is the content of a `SubjectPublicKeyInfo`: the type of the key, and
/// its bits.
fn verify(
    algorithms: impl Iterator<Item = &'static dyn SignatureVerificationAlgorithm>,
    key: &[u8],
    message: &[u8],
    signature: &[u8],
) -> Result<(), CertificateError> {
    let (kind, bits) = split_first(key)?;
    let kind = der_content(kind)?;
    let (_, bits) = BitString::from_der(bits).map_err(|_| CertificateError::BadEncoding)?;
    if bits.unused_bits != 0 {
        return Err(CertificateError::BadEncoding);
    }
    #[expect(deprecated, reason = "its replacements need lists that are never shown")]
    let mut error = CertificateError::UnsupportedSignatureAlgorithm;
    for algorithm in algorithms.filter(|algorithm| *algorithm.public_key_alg_id() == *kind) {
        match algorithm.verify_signature(&bits.data, message, signature) {
            Ok(()) => return Ok(()),
            Err(_) => error = CertificateError::BadSignature,
        }
    }
    Err(error)
}

fn der_content(der: &[u8]) -> Result<&[u8], CertificateError> {
    let (_, any) = Any::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
    Ok(any.data)
}

/// Splits off the first of several DER values.
fn split_first(der: &[u8]) -> Result<(&[u8], &[u8]), CertificateError> {
    let (rest, _) = Any::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
    Ok(der.split_at(der.len() - rest.len()))
}
