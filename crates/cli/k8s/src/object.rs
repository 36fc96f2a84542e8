//! Reads a stored value. Built-in kinds are protobuf in an envelope, and custom ones are JSON.

use std::fmt;

use serde_json::{Map, Value};

use crate::convert;
use crate::protobuf::{Decoder, Fields};
use crate::table::{self, Field, Presence, Shape, Type};

pub(crate) const PROTOBUF: &[u8] = b"k8s\0";
/// The beginning of an encrypted value, which `PROVIDER:VERSION:KEY:` follows.
pub(crate) const ENCRYPTED: &[u8] = b"k8s:enc:";
/// The tag with which CBOR describes itself.
const CBOR: &[u8] = b"\xd9\xd9\xf7";
/// The most characters of a name in a message.
const SHOWN_CHARACTERS: usize = 100;

/// What is known of a kind that the table lacks.
const ANY_KIND: &[Field] = &[Field {
    number: 1,
    name: "metadata",
    presence: Presence::Always,
    shape: Shape::Single,
    of: Type::Message(table::METADATA),
}];

/// An object as the API server would answer with it, but for the defaults that it adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// The object. It and its `metadata` are maps.
    pub json: Value,
    /// The number of fields that the table lacks. They are named `field NUMBER`.
    pub unknown_fields: usize,
    /// Whether it is in protobuf, and the table lacks its kind. Only its metadata has names then.
    pub is_undecoded: bool,
}

/// Why a value cannot be read as an object. Its text completes "the value is".
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// The API server encrypts it at rest.
    Encrypted {
        /// The provider and its version, such as `aescbc v1`.
        provider: String,
        /// The name of the key, or of the KMS plugin, in the `EncryptionConfiguration`.
        key: String,
        /// Why it was not decrypted.
        problem: KeyProblem,
    },
    /// It is in CBOR, which only a [`Reader`](crate::Reader) reads.
    Cbor,
    /// It begins as Kubernetes' protobuf does, and is none.
    Damaged,
    /// It has more values than any real object.
    TooLarge,
    /// It is something else.
    Foreign,
}

/// Why an encrypted value was not decrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyProblem {
    /// No configuration was given.
    NotGiven,
    /// The configuration has no key of this provider and name.
    NotListed,
    /// The key of this name does not decrypt it.
    Wrong,
    /// Its key is in a key management service.
    InKms,
}

impl Object {
    /// Reads a value. `revision` is its key's `mod_revision`, which is the `resourceVersion`,
    /// or 0.
    ///
    /// # Errors
    /// Says why the value is not an object that can be shown.
    pub fn read(value: &[u8], revision: i64) -> Result<Self, Unreadable> {
        let mut decoder = Decoder::default();
        let json = if let Some(rest) = value.strip_prefix(ENCRYPTED) {
            return Err(encryption(rest));
        } else if value.starts_with(CBOR) {
            return Err(Unreadable::Cbor);
        } else if let Some(envelope) = value.strip_prefix(PROTOBUF) {
            Value::Object(unwrap(envelope, &mut decoder).ok_or_else(|| {
                if decoder.is_exhausted() { Unreadable::TooLarge } else { Unreadable::Damaged }
            })?)
        } else {
            serde_json::from_slice(value).map_err(|_| Unreadable::Foreign)?
        };
        let Decoder { unknown_fields, is_undecoded, .. } = decoder;
        Ok(Self { unknown_fields, is_undecoded, ..Self::from_json(json, revision)? })
    }

    pub(crate) fn from_json(mut json: Value, revision: i64) -> Result<Self, Unreadable> {
        if !(json["apiVersion"].is_string()
            && json["kind"].is_string()
            && json["metadata"].is_object())
        {
            return Err(Unreadable::Foreign);
        }
        if revision > 0 {
            json["metadata"]["resourceVersion"] = revision.to_string().into();
        }
        convert::to_served_version(&mut json);
        Ok(Self { json, unknown_fields: 0, is_undecoded: false })
    }

    /// The text at a JSON pointer, such as `/metadata/name`; empty if there is none.
    #[must_use]
    pub fn text(&self, pointer: &str) -> &str {
        self.json.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    /// The items of the list at a JSON pointer.
    #[must_use]
    pub fn items(&self, pointer: &str) -> &[Value] {
        self.json.pointer(pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }

    /// Whether its deletion has begun, and waits for finalizers or a grace period.
    #[must_use]
    pub fn is_terminating(&self) -> bool {
        !self.text("/metadata/deletionTimestamp").is_empty()
    }

    /// Removes what kubectl prints only with `--show-managed-fields`.
    pub fn hide_managed_fields(&mut self) {
        convert::take(&mut self.json, "/metadata/managedFields");
    }

    /// A sentence about fields that the table lacks.
    #[must_use]
    pub fn unknown_fields_text(count: usize) -> String {
        let fields = if count == 1 { "1 field is".into() } else { format!("{count} fields are") };
        format!("{fields} not in the definitions of Kubernetes {}", table::release())
    }
}

/// Decodes `runtime.Unknown`: the API version and the kind, and then the object.
fn unwrap(envelope: &[u8], decoder: &mut Decoder) -> Option<Map<String, Value>> {
    let envelope = Fields::parse(envelope)?;
    let names = Fields::parse(envelope.bytes(1)?)?;
    let (version, kind) = (names.text(1)?, names.text(2).filter(|kind| !kind.is_empty())?);
    let known = table::kind(&version, &kind).map(table::message);
    decoder.is_undecoded = known.is_none();
    let mut object = decoder.message(known.unwrap_or(ANY_KIND), envelope.bytes(2)?)?;
    object.entry("metadata").or_insert(Map::new().into());
    object.extend([("apiVersion".into(), version.into()), ("kind".into(), kind.into())]);
    Some(object)
}

fn encryption(header: &[u8]) -> Unreadable {
    let shown = |word: &[u8]| -> String {
        String::from_utf8_lossy(word).escape_debug().take(SHOWN_CHARACTERS).collect()
    };
    match header.splitn(3, |byte| *byte == b':').collect::<Vec<_>>()[..] {
        [provider, version, rest] if rest.contains(&b':') => Unreadable::Encrypted {
            provider: format!("{} {}", shown(provider), shown(version)),
            key: shown(key_name(rest)),
            problem: if provider == b"kms" { KeyProblem::InKms } else { KeyProblem::NotGiven },
        },
        _ => Unreadable::Damaged,
    }
}

/// The name of the key at the start of an encrypted value. A colon ends it, except in a time of
/// RFC 3339, by which k3s and RKE2 name their keys.
pub(crate) fn key_name(bytes: &[u8]) -> &[u8] {
    let colon = bytes.iter().position(|byte| *byte == b':').unwrap_or(bytes.len());
    let hour = colon.saturating_sub("T00".len());
    let shape = bytes[hour..].iter().map(|byte| if byte.is_ascii_digit() { b'0' } else { *byte });
    let mut times = ["T00:00:00Z:", "T00:00:00+00:00:", "T00:00:00-00:00:"].into_iter();
    let time = times.find(|time| shape.clone().take(time.len()).eq(time.bytes()));
    &bytes[..time.map_or(colon, |time| hour + time.len() - 1)]
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Encrypted { provider, key, problem } => {
                let why = match problem {
                    KeyProblem::NotGiven => {
                        "reading it needs the API server's EncryptionConfiguration"
                    }
                    KeyProblem::NotListed => {
                        "the EncryptionConfiguration has no such key. An older or a newer one may \
                         have it"
                    }
                    KeyProblem::Wrong => {
                        "the key of that name in the EncryptionConfiguration does not decrypt it"
                    }
                    KeyProblem::InKms => {
                        "the keys of KMS are out of reach. Restore the backup for an API server \
                         that has that plugin"
                    }
                };
                write!(f, "encrypted by the provider {provider} with the key \"{key}\": {why}")
            }
            Self::Cbor => f.write_str("stored in CBOR"),
            Self::Damaged => f.write_str("damaged: it only begins as an object of Kubernetes does"),
            Self::TooLarge => f.write_str("too large to show: it has over 500,000 values"),
            Self::Foreign => f.write_str("no object of Kubernetes"),
        }
    }
}
