//! Decrypts the values that an API server has encrypted at rest, with the keys of its
//! `EncryptionConfiguration`. After `k8s:enc:PROVIDER:v1:KEY:` a value has:
//!
//! | provider | bytes |
//! |---|---|
//! | `aescbc` | an IV of 16 bytes, and blocks with the padding of PKCS #7 |
//! | `aesgcm` | a nonce of 12 bytes, the ciphertext, and a tag that also covers the key in etcd |
//! | `secretbox` | a nonce of 24 bytes, and a box of NaCl |

use aes::cipher::block_padding::Pkcs7;
use aes::cipher::consts::U12;
use aes::cipher::{BlockModeDecrypt as _, KeyIvInit as _};
use aes::{Aes128, Aes192, Aes256};
use aes_gcm::aead::{Aead as _, Payload};
use aes_gcm::{AesGcm, KeyInit as _};
use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use crypto_secretbox::XSalsa20Poly1305;
use serde_json::Value;
use text_file::yaml;

/// The most bytes of a configuration, and the most keys in it. Each key may be tried on each value.
const CONFIG_BYTES: usize = 1024 * 1024;
const KEYS_MAX: usize = 1000;
/// The most `[` and `{` in a configuration. Deep nesting takes quadratic time to parse.
const BRACKETS_MAX: usize = 10_000;

/// Each provider whose keys are in the configuration, with the lengths that they may have.
const PROVIDERS: [(&str, &[usize]); 3] =
    [("aescbc", &[16, 24, 32]), ("aesgcm", &[16, 24, 32]), ("secretbox", &[32])];

/// A key of a provider. It has no `Debug`, so that it is never printed.
pub(crate) struct Key {
    pub(crate) provider: &'static str,
    pub(crate) name: String,
    secret: Vec<u8>,
}

/// The keys in an `EncryptionConfiguration`, in YAML or JSON. No error quotes the file.
pub(crate) fn keys(config: &[u8]) -> Result<Vec<Key>, String> {
    if config.len() > CONFIG_BYTES {
        return Err("it has more than 1 MiB, so it is no EncryptionConfiguration".into());
    }
    let text = text_file::decode(config).map_err(|why| why.to_string())?;
    if text.matches(['[', '{']).count() > BRACKETS_MAX {
        return Err("it is nested too deeply".into());
    }
    let text = text.trim_ascii_end().strip_suffix("\n---").unwrap_or(&text);
    let parsed = serde_json::from_str(text).or_else(|_| yaml::parse(text.as_bytes()));
    let config: Value = parsed.map_err(|error| match error {
        yaml::Error::TooLarge => error.to_string(),
        yaml::Error::Invalid(error) => match error.location() {
            Some(at) => format!("it is neither YAML nor JSON: see line {}", at.line()),
            None => "it is not one document of YAML or JSON".to_owned(),
        },
    })?;
    let resources = config["resources"].as_array();
    let resources = resources.ok_or("it is no EncryptionConfiguration: it lists no `resources`")?;
    let mut keys = Vec::new();
    for entry in resources.iter().flat_map(|resource| items(&resource["providers"])) {
        for (provider, lengths) in PROVIDERS {
            for (number, key) in (1..).zip(items(&entry[provider]["keys"])) {
                // After a slip in the YAML, the key's name may contain its secret.
                let named = |why| format!("the secret of key number {number} of {provider} {why}");
                keys.push(Key::parse(provider, lengths, key).map_err(named)?);
            }
        }
    }
    match keys.len() {
        0 => Err("it has no key of aescbc, aesgcm or secretbox. The keys of KMS are not in it, \
                  and are out of reach"
            .into()),
        1..=KEYS_MAX => Ok(keys),
        _ => Err(format!("it has more than {KEYS_MAX} keys")),
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

impl Key {
    fn parse(provider: &'static str, lengths: &[usize], key: &Value) -> Result<Self, String> {
        let name = key["name"].as_str().map_or_else(|| key["name"].to_string(), Into::into);
        // As in Go, base64 may have line breaks, and spare bits that are not zero.
        let base64 = GeneralPurpose::new(&STANDARD, PAD.with_decode_allow_trailing_bits(true));
        let secret = key["secret"].as_str().unwrap_or_default().replace(['\r', '\n'], "");
        match base64.decode(secret) {
            Ok(secret) if lengths.contains(&secret.len()) => Ok(Self { provider, name, secret }),
            Ok(secret) if secret.is_empty() => Err("is missing".into()),
            Ok(secret) => {
                Err(format!("has {} bytes, which that cipher does not take", secret.len()))
            }
            Err(_) => Err("is not in base64".into()),
        }
    }

    /// Decrypts what follows the header of the value at `etcd_key`. `aescbc` authenticates nothing,
    /// so a wrong key may give random bytes.
    pub(crate) fn decrypt(&self, etcd_key: &[u8], bytes: &[u8]) -> Option<Vec<u8>> {
        let secret = &self.secret;
        macro_rules! aes {
            ($cipher:ty) => {
                if self.provider == "aescbc" {
                    let (iv, blocks) = bytes.split_at_checked(16)?;
                    let cipher = cbc::Decryptor::<$cipher>::new_from_slices(secret, iv).ok()?;
                    cipher.decrypt_padded_vec::<Pkcs7>(blocks).ok()
                } else {
                    let (nonce, msg) = bytes.split_first_chunk::<12>()?;
                    let cipher = AesGcm::<$cipher, U12>::new_from_slice(secret).ok()?;
                    cipher.decrypt(nonce.into(), Payload { msg, aad: etcd_key }).ok()
                }
            };
        }
        match (self.provider, secret.len()) {
            ("secretbox", _) => open_box(secret, bytes),
            (_, 16) => aes!(Aes128),
            (_, 24) => aes!(Aes192),
            _ => aes!(Aes256),
        }
    }
}

fn open_box(secret: &[u8], bytes: &[u8]) -> Option<Vec<u8>> {
    use crypto_secretbox::aead::{Aead, KeyInit};
    let (nonce, sealed) = bytes.split_first_chunk::<24>()?;
    Aead::decrypt(
        &<XSalsa20Poly1305 as KeyInit>::new_from_slice(secret).ok()?,
        nonce.into(),
        sealed,
    )
    .ok()
}
