//! Encodes and decodes an archived object: a [`Part`] of the history, either checksummed or
//! encrypted.
//!
//! ```text
//!  0         7      8
//! ┌─────────┬──────┬────────┬──────────────────────────┐
//! │ KVRMARC │ 0x01 │ CRC, 4 │ Part, protobuf           │  CRC-32C, also over the name
//! ├─────────┼──────┼────────┴─────┬──────────────┬─────┤
//! │ KVRMARC │ 0x02 │ nonce, 24    │ Part, sealed │ tag │  XChaCha20-Poly1305, also over the name
//! └─────────┴──────┴──────────────┴──────────────┴─────┘
//! ```
//!
//! The checksum or tag covers the object's name, including the cluster id. This detects an object
//! that was renamed, or copied from another cluster.

use api::{Bytes, Message as _};
use chacha20poly1305::aead::{Aead as _, KeyInit as _, Payload};
use chacha20poly1305::{Key as CipherKey, XChaCha20Poly1305, XNonce};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use crate::part::Part;

/// The length of a nonce. Each object needs a fresh nonce.
pub const NONCE_BYTES: usize = 24;

const MAGIC: &[u8] = b"KVRMARC";
const BOM: &[u8] = "\u{feff}".as_bytes();
const PLAIN: u8 = 1;
const SEALED: u8 = 2;
/// The minimum length of the secret from which a key is derived.
const MIN_SECRET_BYTES: usize = 32;

/// Why an object cannot be decoded, or a key cannot be derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Invalid {
    /// Another program has written the object.
    #[error("it is not an object of an archive")]
    Foreign,
    /// The object has a newer format.
    #[error("it was written by a later version of Kvorum: use that version")]
    NewerFormat,
    /// The object is encrypted, and no key was given.
    #[error("it is encrypted: pass the key file with --archive-key-file")]
    KeyMissing,
    /// The object is corrupt, was renamed, or was encrypted with a different key.
    #[error("it is damaged, was renamed, or is encrypted with another key")]
    Damaged,
    /// The secret for the key is too short.
    #[error(
        "a key needs at least {MIN_SECRET_BYTES} characters; `openssl rand -hex 32` generates one"
    )]
    SecretTooShort,
}

/// The key with which objects are encrypted.
#[derive(Clone)]
pub struct Key {
    cipher: XChaCha20Poly1305,
    /// Decrypts the objects of earlier builds, which kept the byte order mark in the secret.
    with_bom: XChaCha20Poly1305,
}

impl Key {
    /// Derives a key from the user's secret, ignoring a byte order mark and surrounding whitespace.
    ///
    /// # Errors
    /// Fails if the secret is too short.
    pub fn new(secret: &[u8]) -> Result<Self, Invalid> {
        let text = secret.strip_prefix(BOM).unwrap_or(secret).trim_ascii_end();
        let secret = text.trim_ascii_start();
        if secret.len() < MIN_SECRET_BYTES {
            return Err(Invalid::SecretTooShort);
        }
        let derive = |secret: &[u8]| {
            let hash = Sha256::new().chain_update(b"kvorum archive 1").chain_update(secret);
            XChaCha20Poly1305::new(&CipherKey::from(<[u8; 32]>::from(hash.finalize())))
        };
        Ok(Self { cipher: derive(secret), with_bom: derive(&[BOM, text].concat()) })
    }
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key")
    }
}

fn checksum(name: &str, part: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(name.as_bytes()), part)
}

/// Encodes a part as the object `name`, and encrypts it if a key and a random nonce are given.
#[must_use]
pub fn seal(name: &str, part: &Part, key: Option<(&Key, [u8; NONCE_BYTES])>) -> Vec<u8> {
    let Some((Key { cipher, .. }, nonce)) = key else {
        let mut bytes = Vec::with_capacity(MAGIC.len() + 5 + part.encoded_len());
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&[PLAIN, 0, 0, 0, 0]);
        part.encode(&mut bytes).expect("encoding into a Vec cannot fail");
        let (head, body) = bytes.split_at_mut(MAGIC.len() + 5);
        head[MAGIC.len() + 1..].copy_from_slice(&checksum(name, body).to_le_bytes());
        return bytes;
    };
    let part = part.encode_to_vec();
    let payload = Payload { msg: &part, aad: name.as_bytes() };
    let sealed = cipher.encrypt(&XNonce::from(nonce), payload);
    [MAGIC, &[SEALED], &nonce, &sealed.expect("a part is far smaller than 256 GiB")].concat()
}

/// Decodes the object `name`. Unless it is encrypted, its rows share memory with `bytes`.
///
/// # Errors
/// Fails if the object cannot be verified or decrypted: see [`Invalid`].
pub fn open(name: &str, bytes: &Bytes, key: Option<&Key>) -> Result<Part, Invalid> {
    let (kind, rest) =
        bytes.strip_prefix(MAGIC).and_then(<[u8]>::split_first).ok_or(Invalid::Foreign)?;
    let part = match *kind {
        PLAIN => {
            let (sum, part) = rest.split_first_chunk().ok_or(Invalid::Damaged)?;
            if checksum(name, part) != u32::from_le_bytes(*sum) {
                return Err(Invalid::Damaged);
            }
            bytes.slice_ref(part)
        }
        SEALED => {
            let Key { cipher, with_bom } = key.ok_or(Invalid::KeyMissing)?;
            let (nonce, sealed) =
                rest.split_first_chunk::<NONCE_BYTES>().ok_or(Invalid::Damaged)?;
            let part = [cipher, with_bom].into_iter().find_map(|cipher| {
                let payload = Payload { msg: sealed, aad: name.as_bytes() };
                cipher.decrypt(&XNonce::from(*nonce), payload).ok()
            });
            part.ok_or(Invalid::Damaged)?.into()
        }
        _ => return Err(Invalid::NewerFormat),
    };
    Part::decode(part).map_err(|_| Invalid::Damaged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_and_newline_do_not_change_the_key() {
        let secret = "k".repeat(32);
        let clean = Key::new(secret.as_bytes()).expect("a key");
        let saved = Key::new(format!("\u{feff}{secret}\r\n").as_bytes()).expect("a key");
        let hash: [u8; 32] = Sha256::digest(format!("kvorum archive 1\u{feff}{secret}")).into();
        let earlier = Key { cipher: XChaCha20Poly1305::new(&hash.into()), ..clean.clone() };
        for (writer, reader) in [(&clean, &saved), (&saved, &clean), (&earlier, &saved)] {
            let sealed = seal("c/1", &Part::default(), Some((writer, [7; NONCE_BYTES])));
            assert_eq!(open("c/1", &sealed.into(), Some(reader)), Ok(Part::default()));
        }
    }

    #[test]
    fn a_wrong_name_or_key_and_flipped_bits_are_detected() {
        let part = Part { after: 4, revision: 9, ..Part::default() };
        let [key, other] = [b'a', b'b'].map(|c| Key::new(&[c; 40]).expect("a valid key"));
        assert_eq!(Key::new(b" short ").map(drop), Err(Invalid::SecretTooShort));

        let plain = Bytes::from(seal("c/1", &part, None));
        assert_eq!(open("c/1", &plain, None).as_ref(), Ok(&part));
        assert_eq!(open("c/2", &plain, Some(&key)), Err(Invalid::Damaged));
        for at in 0..plain.len() {
            let mut bad = plain.to_vec();
            bad[at] ^= 1;
            assert!(open("c/1", &bad.into(), None).is_err(), "byte {at}");
        }

        let sealed = Bytes::from(seal("c/1", &part, Some((&key, [7; NONCE_BYTES]))));
        assert_eq!(open("c/1", &sealed, Some(&key)).as_ref(), Ok(&part));
        assert_eq!(open("c/1", &sealed, None), Err(Invalid::KeyMissing));
        assert_eq!(open("c/1", &sealed, Some(&other)), Err(Invalid::Damaged));
        assert_eq!(open("c/2", &sealed, Some(&key)), Err(Invalid::Damaged));
    }
}
