//! Verifies certificates by the rules of Go's TLS, which etcd uses. Go accepts a certificate that
//! is itself in the trust store, and client certificates of X.509 version 1. Webpki, which rustls
//! uses, requires version 3 and a separate CA.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{
    verify_server_cert_signed_by_trust_anchor as verify_signature_of_server, verify_server_name,
};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::pem::{self, File};
use super::version1::{self, Version1, verify_authority};

/// The trusted authorities.
#[derive(Clone, Debug)]
pub(super) struct Authorities {
    roots: Arc<RootCertStore>,
    /// The certificates of the authorities, as in the file.
    certificates: Vec<CertificateDer<'static>>,
}

impl Authorities {
    /// The authorities in a file; without a file, those of the system.
    pub(super) fn new(file: Option<File<'_>>) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        let certificates = file.map_or(Ok(Vec::new()), pem::certificates)?;
        for (number, certificate) in (1..).zip(&certificates) {
            roots.add(certificate.clone()).with_context(|| {
                let path = file.map(|file| file.path.display().to_string()).unwrap_or_default();
                format!("certificate {number} in {path} is damaged")
            })?;
        }
        if file.is_none() {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        Ok(Self { roots: roots.into(), certificates })
    }

    /// Whether this certificate is itself trusted. Fails if it has expired or is not valid yet.
    fn contains(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> Result<bool, Error> {
        if !self.certificates.contains(certificate) {
            return Ok(false);
        }
        let bad_encoding = |_| Error::from(CertificateError::BadEncoding);
        let (_, certificate) = X509Certificate::from_der(certificate).map_err(bad_encoding)?;
        version1::check_time(&certificate, now)?;
        Ok(true)
    }
}

/// Implements the methods that both verifier traits share. They check that the other end has
/// the private key of its certificate.
macro_rules! handshake_signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            match Version1::read(certificate) {
                Some(v1) => v1.verify_tls12_signature(message, signed, algorithms),
                None => verify_tls12_signature(message, certificate, signed, algorithms),
            }
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = &self.provider.signature_verification_algorithms;
            match Version1::read(certificate) {
                Some(v1) => v1.verify_tls13_signature(message, signed, algorithms),
                None => verify_tls13_signature(message, certificate, signed, algorithms),
            }
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.provider.signature_verification_algorithms.supported_schemes()
        }
    };
}

#[derive(Debug)]
pub(super) struct ServerVerifier {
    provider: Arc<CryptoProvider>,
    /// The trusted authorities. `None` accepts any certificate, provided that the server has its
    /// private key.
    authorities: Option<Authorities>,
}

impl ServerVerifier {
    pub(super) fn new(provider: Arc<CryptoProvider>, authorities: Option<Authorities>) -> Self {
        Self { provider, authorities }
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(authorities) = &self.authorities {
            if let Some(v1) = Version1::read(certificate) {
                return Err(v1.no_name_error(name));
            }
            let parsed = ParsedCertificate::try_from(certificate)?;
            if !authorities.contains(certificate, now)? {
                let algorithms = self.provider.signature_verification_algorithms.all;
                let roots = &authorities.roots;
                let context = (&**roots, now, algorithms);
                match verify_authority(certificate, intermediates, context, version1::SERVER) {
                    Some(checked) => checked?,
                    None => {
                        verify_signature_of_server(&parsed, roots, intermediates, now, algorithms)?;
                    }
                }
            }
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    handshake_signature_methods!();
}

#[derive(Debug)]
pub(super) struct ClientVerifier {
    provider: Arc<CryptoProvider>,
    authorities: Authorities,
    /// Verifies certificates of version 3 that an authority has signed.
    webpki: Arc<dyn ClientCertVerifier>,
}

impl ClientVerifier {
    pub(super) fn new(provider: Arc<CryptoProvider>, authorities: Authorities) -> Result<Self> {
        let roots = authorities.roots.clone();
        let webpki = WebPkiClientVerifier::builder_with_provider(roots, provider.clone());
        Ok(Self { provider, webpki: webpki.build()?, authorities })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.webpki.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.authorities.contains(certificate, now)? {
            return Ok(ClientCertVerified::assertion());
        }
        let algorithms = self.provider.signature_verification_algorithms.all;
        let Some(v1) = Version1::read(certificate) else {
            let context = (&*self.authorities.roots, now, algorithms);
            return match verify_authority(certificate, intermediates, context, version1::CLIENT) {
                Some(checked) => Ok(checked.map(|()| ClientCertVerified::assertion())?),
                None => self.webpki.verify_client_cert(certificate, intermediates, now),
            };
        };
        v1.verify_client(intermediates, &self.authorities.roots, now, algorithms)?;
        Ok(ClientCertVerified::assertion())
    }

    handshake_signature_methods!();
}
