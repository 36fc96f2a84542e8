//! The variants of ECDSA that the crate `ring` lacks: keys on P-521, and SHA-512 with keys on P-256
//! and P-384.

use std::fmt;
use std::sync::Arc;

use p521::ecdsa::signature::hazmat::{PrehashSigner as _, PrehashVerifier as _};
use p521::ecdsa::{DerSignature, SigningKey};
use p521::pkcs8::DecodePrivateKey as _;
use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

/// Checks a signature. Takes the public key, the hash of the message, and the signature.
type Verify = fn(&[u8], &[u8], &[u8]) -> Option<()>;

/// Verifies signatures with one curve and one hash.
#[derive(Debug)]
pub(super) struct Verification {
    curve: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    digest: &'static Algorithm,
    verify: Verify,
}

macro_rules! verify_on {
    ($curve:ident) => {
        |key, hash, signature| {
            let key = $curve::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
            let signature = $curve::ecdsa::DerSignature::from_bytes(signature).ok()?;
            key.verify_prehash(hash, &signature).ok()
        }
    };
}

pub(super) static P256_SHA512: Verification = Verification {
    curve: alg_id::ECDSA_P256,
    signature: alg_id::ECDSA_SHA512,
    digest: &SHA512,
    verify: verify_on!(p256),
};
pub(super) static P384_SHA512: Verification = Verification {
    curve: alg_id::ECDSA_P384,
    signature: alg_id::ECDSA_SHA512,
    digest: &SHA512,
    verify: verify_on!(p384),
};
/// Needed because OpenSSL signs with SHA-256 by default, even with a P-521 key.
pub(super) static P521_SHA256: Verification = Verification {
    curve: alg_id::ECDSA_P521,
    signature: alg_id::ECDSA_SHA256,
    digest: &SHA256,
    verify: verify_on!(p521),
};
pub(super) static P521_SHA384: Verification = Verification {
    curve: alg_id::ECDSA_P521,
    signature: alg_id::ECDSA_SHA384,
    digest: &SHA384,
    verify: verify_on!(p521),
};
pub(super) static P521_SHA512: Verification = Verification {
    curve: alg_id::ECDSA_P521,
    signature: alg_id::ECDSA_SHA512,
    digest: &SHA512,
    verify: verify_on!(p521),
};

impl SignatureVerificationAlgorithm for Verification {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let hash = digest(self.digest, message);
        (self.verify)(public_key, hash.as_ref(), signature).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

/// A private key on P-521.
#[derive(Clone)]
pub(super) struct PrivateKey(Arc<SigningKey>);

impl PrivateKey {
    /// Parses a key; `None` if it is not a valid key on P-521.
    pub(super) fn read(der: &PrivateKeyDer<'_>) -> Option<Self> {
        let key = match der {
            PrivateKeyDer::Sec1(der) => p521::SecretKey::from_sec1_der(der.secret_sec1_der()),
            PrivateKeyDer::Pkcs8(der) => {
                return p521::SecretKey::from_pkcs8_der(der.secret_pkcs8_der())
                    .ok()
                    .map(|key| Self(Arc::new(key.into())));
            }
            _ => return None,
        };
        Some(Self(Arc::new(key.ok()?.into())))
    }
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PrivateKey(P-521)")
    }
}

impl rustls::sign::SigningKey for PrivateKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = self.0.verifying_key().to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point.as_bytes()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for PrivateKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let hash = digest(&SHA512, message);
        let signature: Result<DerSignature, _> = self.0.sign_prehash(hash.as_ref());
        let failed = |_| Error::General("cannot sign with the key on P-521".into());
        Ok(signature.map_err(failed)?.as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
