//! Turns an object's JSON into the bytes that the API server stores. Like Go, it writes fields in
//! the order of their numbers, and leaves out only nil pointers and empty collections.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::encoding::encode_varint;
use serde_json::Value;

use crate::object::PROTOBUF;
use crate::table::{self, Field, Presence, Shape, Type};
use crate::time;

/// The endings of a quantity, such as `64Mi`.
const SUFFIXES: [&str; 16] =
    ["", "n", "u", "m", "k", "M", "G", "T", "P", "E", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// Why an object cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unwritable {
    /// The field, such as `spec.containers[0].name`.
    path: String,
    /// What the field has to be; `None` if there is no such field.
    expected: Option<&'static str>,
}

#[derive(Default)]
struct Writer(Vec<u8>);

/// The value that Kubernetes stores for an object of a built-in kind.
///
/// # Errors
/// Names the first field that the kind lacks, or whose value has the wrong type.
pub fn encode(object: &Value) -> Result<Vec<u8>, Unwritable> {
    let mut object = object.clone();
    let mut take = |name| {
        let value = object.as_object_mut().and_then(|fields| fields.remove(name));
        value.as_ref().and_then(Value::as_str).unwrap_or_default().to_owned()
    };
    let (version, kind) = (take("apiVersion"), take("kind"));
    let index = table::kind(&version, &kind).ok_or(wrong("a built-in kind").within("kind"))?;
    let mut names = Writer::default();
    names.bytes(1, version).bytes(2, kind);
    let mut envelope = Writer(PROTOBUF.into());
    envelope.bytes(1, names.0).bytes(2, message(table::message(index), &object)?);
    // The content's encoding and type are empty.
    envelope.bytes(3, "").bytes(4, "");
    Ok(envelope.0)
}

fn message(known: &[Field], value: &Value) -> Result<Vec<u8>, Unwritable> {
    let unknown = match value {
        Value::Null => None,
        Value::Object(fields) => fields.keys().find(|name| !has(known, name)),
        _ => return Err(wrong("a map")),
    };
    match unknown {
        Some(name) => Err(Unwritable { path: name.clone(), expected: None }),
        None => fields(known, value),
    }
}

fn has(known: &[Field], name: &str) -> bool {
    known.iter().any(|field| inlined(field).map_or(field.name == name, |inner| has(inner, name)))
}

/// The fields of a message that JSON has among those of its parent.
fn inlined(field: &Field) -> Option<&'static [Field]> {
    match field.of {
        Type::Message(index) if field.name.is_empty() => Some(table::message(index)),
        _ => None,
    }
}

fn fields(known: &[Field], parent: &Value) -> Result<Vec<u8>, Unwritable> {
    let (mut known, mut writer) = (Vec::from_iter(known), Writer::default());
    known.sort_by_key(|field| field.number);
    for field in known {
        match inlined(field) {
            Some(inner) => _ = writer.bytes(field.number, fields(inner, parent)?),
            None => writer.field(field, &parent[field.name]).map_err(|e| e.within(field.name))?,
        }
    }
    Ok(writer.0)
}

impl Writer {
    fn field(&mut self, field: &Field, value: &Value) -> Result<(), Unwritable> {
        let is_pointer = matches!(field.presence, Presence::IfSet | Presence::NullUnlessSet);
        match (field.shape, value) {
            (Shape::Single, Value::Null) if is_pointer || matches!(field.of, Type::Bytes) => Ok(()),
            (Shape::Single, _) => self.single(field.number, field.of, value),
            (_, Value::Null) => Ok(()),
            (Shape::List, _) => self.list(field.number, field.of, value),
            (Shape::Map, _) => {
                let mut entries = Vec::from_iter(value.as_object().ok_or(wrong("a map"))?);
                entries.sort_by_key(|(key, _)| *key);
                for (key, value) in entries {
                    let mut entry = Self::default();
                    entry.bytes(1, key).single(2, field.of, value).map_err(|e| e.within(key))?;
                    self.bytes(field.number, entry.0);
                }
                Ok(())
            }
        }
    }

    fn list(&mut self, number: u64, of: Type, value: &Value) -> Result<(), Unwritable> {
        for (index, item) in value.as_array().ok_or(wrong("a list"))?.iter().enumerate() {
            self.single(number, of, item).map_err(|error| error.within(&format!("[{index}]")))?;
        }
        Ok(())
    }

    /// Writes one value; for null, the zero of its type.
    fn single(&mut self, number: u64, of: Type, value: &Value) -> Result<(), Unwritable> {
        let is_null = value.is_null();
        let text = || value.as_str().or(is_null.then_some("")).ok_or(wrong("a string"));
        let integer = || value.as_i64().or(is_null.then_some(0)).ok_or(wrong("an integer"));
        let mut inner = Self::default();
        match of {
            Type::Bool | Type::Integer => {
                let is_set = value.as_bool().or(is_null.then_some(false));
                let is_set = is_set.map(i64::from).ok_or(wrong("true or false"));
                self.integer(number, if matches!(of, Type::Bool) { is_set? } else { integer()? });
                return Ok(());
            }
            Type::String => inner.0 = text()?.into(),
            Type::Bytes => inner.0 = STANDARD.decode(text()?).or(Err(wrong("base64")))?,
            Type::Time | Type::MicroTime | Type::Json | Type::Strings if is_null => {}
            Type::Time | Type::MicroTime => {
                let (seconds, nanos) = time::parse(text()?).ok_or(wrong("a time in UTC"))?;
                inner.integer(1, seconds).integer(2, nanos);
            }
            Type::Quantity => _ = inner.bytes(1, quantity(value).ok_or(wrong("a quantity"))?),
            Type::IntOrString => match value.as_str() {
                Some(text) => _ = inner.integer(1, 1).integer(2, 0).bytes(3, text),
                None => _ = inner.integer(1, 0).integer(2, integer()?).bytes(3, ""),
            },
            Type::Json => _ = inner.bytes(1, value.to_string()),
            Type::Strings => inner.list(1, Type::String, value)?,
            Type::Message(index) => inner.0 = message(table::message(index), value)?,
        }
        self.bytes(number, inner.0);
        Ok(())
    }

    fn integer(&mut self, number: u64, value: i64) -> &mut Self {
        encode_varint(number << 3, &mut self.0);
        encode_varint(value.cast_unsigned(), &mut self.0);
        self
    }

    fn bytes(&mut self, number: u64, value: impl AsRef<[u8]>) -> &mut Self {
        encode_varint(number << 3 | 2, &mut self.0);
        encode_varint(value.as_ref().len() as u64, &mut self.0);
        self.0.extend(value.as_ref());
        self
    }
}

/// The text of a quantity. An API server cannot list a kind while one object has an invalid one.
fn quantity(value: &Value) -> Option<String> {
    let text = match value {
        Value::Null => "0".into(),
        Value::String(text) => text.clone(),
        other => other.as_number()?.to_string(),
    };
    let number = text.trim_end_matches(char::is_alphabetic);
    let is_decimal = number.parse::<f64>().is_ok() && !number.contains(char::is_alphabetic);
    (is_decimal && SUFFIXES.contains(&&text[number.len()..])).then_some(text)
}

fn wrong(expected: &'static str) -> Unwritable {
    Unwritable { path: String::new(), expected: Some(expected) }
}

impl Unwritable {
    fn within(self, parent: &str) -> Self {
        let dot = if self.path.is_empty() || self.path.starts_with('[') { "" } else { "." };
        Self { path: format!("{parent}{dot}{}", self.path), ..self }
    }
}

impl fmt::Display for Unwritable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.expected {
            Some(expected) => write!(f, "the field {:?} must be {expected}", self.path),
            None => write!(f, "strict decoding error: unknown field {:?}", self.path),
        }
    }
}
