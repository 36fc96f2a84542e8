//! Writes certificates byte by byte, so that they can have faults that no library would write.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SigningKey as _};
use rustls::pki_types::alg_id;

pub(super) const UTF8: u8 = 0x0c;
/// The tags of alternative names.
pub(super) const EMAIL: u8 = 0x81;
pub(super) const DNS: u8 = 0x82;
pub(super) const URI: u8 = 0x86;
pub(super) const IP: u8 = 0x87;
/// The last numbers in the OIDs of extended key usages.
pub(super) const SERVER: u8 = 1;
pub(super) const CLIENT: u8 = 2;

/// The contents of a certificate.
#[derive(Clone)]
pub(super) struct Draft {
    /// The version as it is encoded: 0 for version 1.
    version: u8,
    serial: u8,
    validity: [&'static str; 2],
    /// The string type and the bytes of each common name.
    common_names: Vec<(u8, Vec<u8>)>,
    extensions: Vec<Vec<u8>>,
}

/// A certificate and its key.
pub(super) struct Signed {
    pub(super) der: Vec<u8>,
    pub(super) key: KeyPair,
    subject: Vec<u8>,
}

/// A certificate of version 3 for the user `root`, without extensions.
pub(super) fn leaf() -> Draft {
    Draft {
        version: 2,
        serial: 1,
        validity: ["20200101000000Z", "22000101000000Z"],
        common_names: vec![(UTF8, b"root".into())],
        extensions: Vec::new(),
    }
}

/// A CA without restrictions.
pub(super) fn ca() -> Draft {
    leaf().constraints(&[1, 1, 0xff])
}

impl Draft {
    pub(super) fn version(self, version: u8) -> Self {
        Self { version: version - 1, ..self }
    }

    pub(super) fn serial(self, serial: u8) -> Self {
        Self { serial, ..self }
    }

    pub(super) fn expired(self) -> Self {
        Self { validity: ["20200101000000Z", "20210101000000Z"], ..self }
    }

    pub(super) fn not_yet_valid(self) -> Self {
        Self { validity: ["21990101000000Z", "22000101000000Z"], ..self }
    }

    pub(super) fn named(self, names: &[(u8, &[u8])]) -> Self {
        let common_names = names.iter().map(|(tag, name)| (*tag, name.to_vec())).collect();
        Self { common_names, ..self }
    }

    /// Adds the extension with the OID 2.5.29.`number`.
    pub(super) fn with(mut self, number: u8, is_critical: bool, value: &[u8]) -> Self {
        let critical: &[u8] = if is_critical { &[1, 1, 0xff] } else { &[] };
        let fields = [&[6, 3, 0x55, 0x1d, number], critical, &der(0x04, value)];
        self.extensions.push(sequence(&fields));
        self
    }

    pub(super) fn constraints(self, fields: &[u8]) -> Self {
        self.with(19, true, &sequence(&[fields]))
    }

    pub(super) fn unknown_extension(self, is_critical: bool) -> Self {
        self.with(99, is_critical, &[5, 0])
    }

    /// Adds the key usage `keyCertSign`, or else `digitalSignature`.
    pub(super) fn key_usage(self, signs_certificates: bool) -> Self {
        self.with(15, true, if signs_certificates { &[3, 2, 2, 4] } else { &[3, 2, 7, 0x80] })
    }

    pub(super) fn only_for(self, usage: u8) -> Self {
        self.with(37, false, &sequence(&[&[6, 8, 0x2b, 6, 1, 5, 5, 7, 3, usage]]))
    }

    pub(super) fn for_any_usage(self) -> Self {
        self.with(37, false, &sequence(&[&[6, 4, 0x55, 0x1d, 37, 0]]))
    }

    pub(super) fn hosts(self, names: &[(u8, &[u8])]) -> Self {
        let names: Vec<u8> = names.iter().flat_map(|(tag, name)| der(*tag, name)).collect();
        self.with(17, false, &sequence(&[&names]))
    }

    /// Adds a name constraint that permits or excludes one subtree.
    pub(super) fn subtree(self, is_permitted: bool, tag: u8, name: &[u8]) -> Self {
        let subtrees = der(if is_permitted { 0xa0 } else { 0xa1 }, &sequence(&[&der(tag, name)]));
        self.with(30, true, &sequence(&[&subtrees]))
    }

    /// Adds the policy with the OID 1.2.`number`.
    pub(super) fn policy(self, number: u8, is_critical: bool) -> Self {
        self.with(32, is_critical, &sequence(&[&sequence(&[&[6, 2, 0x2a, number]])]))
    }

    pub(super) fn requires_policy(self) -> Self {
        self.with(36, false, &sequence(&[&[0x80, 1, 0]]))
    }

    /// Makes the certificate with a new key. Without an issuer, it signs itself.
    pub(super) fn sign(&self, issuer: Option<&Signed>) -> Signed {
        self.sign_key(KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key"), issuer)
    }

    pub(super) fn sign_key(&self, key: KeyPair, issuer: Option<&Signed>) -> Signed {
        let attribute = |(tag, name): &(u8, Vec<u8>)| {
            der(0x31, &sequence(&[&[6, 3, 0x55, 4, 3], &der(*tag, name)]))
        };
        let subject =
            sequence(&[&self.common_names.iter().flat_map(attribute).collect::<Vec<_>>()]);
        let (issuer, signer) = issuer.map_or((&subject, &key), |by| (&by.subject, &by.key));
        let version = if self.version > 0 { vec![0xa0, 3, 2, 1, self.version] } else { vec![] };
        let algorithm = sequence(&[&alg_id::ECDSA_SHA256]);
        let validity = self.validity.map(|time| der(0x18, time.as_bytes())).concat();
        let extensions = match self.extensions.is_empty() {
            true => Vec::new(),
            false => der(0xa3, &sequence(&[&self.extensions.concat()])),
        };
        let unsigned = sequence(&[
            &version,
            &[2, 1, self.serial],
            &algorithm,
            issuer,
            &sequence(&[&validity]),
            &subject,
            &key.subject_public_key_info(),
            &extensions,
        ]);
        let signature = [vec![0], signer.sign(&unsigned).expect("sign")].concat();
        Signed { der: sequence(&[&unsigned, &algorithm, &der(0x03, &signature)]), key, subject }
    }
}

impl Signed {
    pub(super) fn copy_of_key(&self) -> KeyPair {
        KeyPair::try_from(self.key.serialize_der()).expect("a key")
    }
}

pub(super) fn pem(certificate: &[u8]) -> String {
    let text = BASE64.encode(certificate);
    format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
}

fn sequence(values: &[&[u8]]) -> Vec<u8> {
    der(0x30, &values.concat())
}

fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let head = match u16::try_from(content.len()).expect("a short value").to_be_bytes() {
        [0, low @ ..0x80] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&head, content].concat()
}
