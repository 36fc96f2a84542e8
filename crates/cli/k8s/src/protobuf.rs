//! Turns Kubernetes' protobuf into the JSON that Go would write for it.

use api::wire;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost::encoding::decode_varint;
use serde_json::{Map, Value};

use crate::table::{self, Field, Presence, Shape, Type};
use crate::time;

/// The beginning of the name of a field that the table lacks. No real field has a space.
pub(crate) const UNKNOWN: &str = "field ";
/// The most values in an object. Two bytes can stand for a message with many defaults.
const VALUES_MAX: usize = 500_000;
/// The deepest nesting of messages, of which a few contain their like.
const DEPTH_MAX: usize = 40;
/// The deepest nesting that is guessed in an unknown field.
const GUESS_DEPTH: usize = 16;

/// A field as it is encoded.
#[derive(Clone, Copy)]
pub(crate) enum Wire<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// The fields of a message, with their numbers.
pub(crate) struct Fields<'a>(Vec<(u64, Wire<'a>)>);

/// Decodes one object. Its functions return `None` if the bytes are invalid.
#[derive(Default)]
pub(crate) struct Decoder {
    pub(crate) unknown_fields: usize,
    pub(crate) is_undecoded: bool,
    values: usize,
    depth: usize,
    /// Whether the zero of a type is being made.
    is_zero: bool,
}

impl<'a> Fields<'a> {
    pub(crate) fn parse(mut bytes: &'a [u8]) -> Option<Self> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            let (number, value) = wire::take_field(&mut bytes).filter(|field| field.0 > 0)?;
            let wire = match value {
                wire::Value::Number(value) | wire::Value::Fixed(value) => Wire::Number(value),
                wire::Value::Bytes(bytes) => Wire::Bytes(bytes),
            };
            fields.push((number, wire));
        }
        Some(Self(fields))
    }

    fn all(&self, number: u64) -> impl Iterator<Item = Wire<'a>> {
        self.0.iter().filter(move |field| field.0 == number).map(|field| field.1)
    }

    /// The bytes of a field, which are empty if it is missing.
    pub(crate) fn bytes(&self, number: u64) -> Option<&'a [u8]> {
        match self.all(number).last() {
            Some(Wire::Bytes(bytes)) => Some(bytes),
            Some(Wire::Number(_)) => None,
            None => Some(&[]),
        }
    }

    pub(crate) fn text(&self, number: u64) -> Option<String> {
        self.bytes(number).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    fn integer(&self, number: u64) -> Option<i64> {
        match self.all(number).last().unwrap_or(Wire::Number(0)) {
            Wire::Number(integer) => Some(integer.cast_signed()),
            Wire::Bytes(_) => None,
        }
    }
}

/// The removed fields that had the highest number in their message, each with the name of the field
/// before it: `status` of a `NetworkPolicy`, and `readOnly` of an ephemeral volume.
const REMOVED_AT_END: [(&str, u64); 2] = [("spec", 3), ("volumeClaimTemplate", 2)];

impl Decoder {
    pub(crate) fn is_exhausted(&self) -> bool {
        self.values > VALUES_MAX
    }

    pub(crate) fn message(&mut self, known: &[Field], bytes: &[u8]) -> Option<Map<String, Value>> {
        let (fields, mut object) = (Fields::parse(bytes)?, Map::new());
        for field in known {
            match self.field(field, &fields)? {
                Some(Value::Object(inlined)) if field.name.is_empty() => object.extend(inlined),
                Some(value) if !field.name.is_empty() => {
                    object.insert(field.name.into(), value);
                }
                _ => {}
            }
        }
        let is_unknown = |number: u64| known.iter().all(|field| field.number != number);
        // Go encodes a field even if it is empty. Kubernetes never uses a number again, so one
        // below a known number belongs to a field that it has removed.
        let is_removed = |number: u64| {
            let follows = |field: &Field| REMOVED_AT_END.contains(&(field.name, number));
            known.iter().any(|field| field.number > number || follows(field))
        };
        let has_content = |&(number, wire): &(u64, Wire<'_>)| {
            is_unknown(number) && !(is_removed(number) && is_empty(wire, 0))
        };
        let unknown = self.guess_all(fields.0.into_iter().filter(has_content), 0)?;
        self.unknown_fields += unknown.len();
        object.extend(unknown);
        Some(object)
    }

    /// The value of a field, if JSON has it.
    fn field(&mut self, field: &Field, fields: &Fields<'_>) -> Option<Option<Value>> {
        let mut wires = fields.all(field.number).peekable();
        if wires.peek().is_none() {
            return Some(match (field.presence, field.shape, field.of) {
                (Presence::IfSet | Presence::UnlessZero, ..) => None,
                (Presence::Always, Shape::Single, Type::Bytes) => Some(Value::Null),
                (Presence::Always, Shape::Single, of) if self.is_zero => {
                    Some(self.single(of, None)?)
                }
                // Go always encodes such a field, so the release that has stored the object lacks
                // it.
                (Presence::Always, Shape::Single, _) => None,
                _ => Some(Value::Null),
            });
        }
        Some(match field.shape {
            Shape::Single => {
                let value = self.single(field.of, wires.last())?;
                let may_omit = field.presence == Presence::UnlessZero;
                (!may_omit || value != self.zero(field.of)?).then_some(value)
            }
            Shape::List => Some(self.list(field.of, wires)?),
            Shape::Map => {
                let entry = |wire| {
                    let Wire::Bytes(entry) = wire else { return None };
                    let entry = Fields::parse(entry)?;
                    Some((entry.text(1)?, self.single(field.of, entry.all(2).last())?))
                };
                Some(Value::Object(wires.map(entry).collect::<Option<_>>()?))
            }
        })
    }

    fn zero(&mut self, of: Type) -> Option<Value> {
        self.is_zero = true;
        let zero = self.single(of, None);
        self.is_zero = false;
        zero
    }

    fn list<'a>(&mut self, of: Type, wires: impl Iterator<Item = Wire<'a>>) -> Option<Value> {
        let mut items = Vec::new();
        for wire in wires {
            match (of, wire) {
                (Type::Integer | Type::Bool, Wire::Bytes(mut packed)) => {
                    while !packed.is_empty() {
                        let number = Wire::Number(decode_varint(&mut packed).ok()?);
                        items.push(self.single(of, Some(number))?);
                    }
                }
                _ => items.push(self.single(of, Some(wire))?),
            }
        }
        Some(items.into())
    }

    /// Decodes one value; without any bytes, the zero of its type.
    fn single(&mut self, of: Type, wire: Option<Wire<'_>>) -> Option<Value> {
        self.count()?;
        let bytes = match (of, wire) {
            (Type::Bool, None) => return Some(false.into()),
            (Type::Integer, None) => return Some(0.into()),
            (Type::Bool, Some(Wire::Number(number))) => return Some((number != 0).into()),
            (Type::Integer, Some(Wire::Number(number))) => {
                return Some(number.cast_signed().into());
            }
            (_, Some(Wire::Bytes(bytes))) => bytes,
            (_, Some(Wire::Number(_))) => return None,
            (_, None) => &[],
        };
        let fields = || Fields::parse(bytes);
        Some(match of {
            Type::Bool | Type::Integer => return None,
            Type::String => String::from_utf8_lossy(bytes).into(),
            Type::Bytes => STANDARD.encode(bytes).into(),
            Type::Time | Type::MicroTime if bytes.is_empty() => Value::Null,
            Type::Time => time::format(fields()?.integer(1)?)?.into(),
            Type::MicroTime => {
                time::format_micro(fields()?.integer(1)?, fields()?.integer(2)?)?.into()
            }
            Type::Quantity if bytes.is_empty() => "0".into(),
            Type::Quantity => fields()?.text(1)?.into(),
            Type::IntOrString if fields()?.integer(1)? == 0 => fields()?.integer(2)?.into(),
            Type::IntOrString => fields()?.text(3)?.into(),
            Type::Json => match fields()?.bytes(1)? {
                [] => Value::Null,
                json => serde_json::from_slice(json).ok()?,
            },
            Type::Strings => self.list(Type::String, fields()?.all(1))?,
            Type::Message(_) if self.depth == DEPTH_MAX => return None,
            Type::Message(index) => {
                self.depth += 1;
                let message = self.message(table::message(index), bytes)?;
                self.depth -= 1;
                message.into()
            }
        })
    }

    /// Shows fields by their numbers. One that is repeated becomes a list.
    fn guess_all<'a>(
        &mut self,
        fields: impl Iterator<Item = (u64, Wire<'a>)>,
        depth: usize,
    ) -> Option<Map<String, Value>> {
        let mut object = Map::new();
        for (number, wire) in fields {
            let value = self.guess(wire, depth)?;
            match object.entry(format!("{UNKNOWN}{number}")).or_insert(Value::Null) {
                Value::Array(items) => items.push(value),
                first @ Value::Null => *first = value,
                first => *first = vec![first.take(), value].into(),
            }
        }
        Some(object)
    }

    /// Takes bytes for a text, else for a message, and else shows them in base64.
    fn guess(&mut self, wire: Wire<'_>, depth: usize) -> Option<Value> {
        self.count()?;
        let bytes = match wire {
            Wire::Number(number) => return Some(number.cast_signed().into()),
            Wire::Bytes(bytes) => bytes,
        };
        let is_text =
            |text: &&str| !text.starts_with('\n') && !text.contains(|c| c < ' ' && c != '\n');
        Some(match (str::from_utf8(bytes).ok().filter(is_text), Fields::parse(bytes)) {
            (Some(text), _) => text.into(),
            (_, Some(fields)) if depth < GUESS_DEPTH => {
                self.guess_all(fields.0.into_iter(), depth + 1)?.into()
            }
            _ => STANDARD.encode(bytes).into(),
        })
    }

    fn count(&mut self) -> Option<()> {
        self.values += 1;
        (!self.is_exhausted()).then_some(())
    }
}

/// Whether a field has the zero of its type.
fn is_empty(wire: Wire<'_>, depth: usize) -> bool {
    match wire {
        Wire::Number(number) => number == 0,
        Wire::Bytes(bytes) => Fields::parse(bytes).is_some_and(|fields| {
            depth < GUESS_DEPTH && fields.0.into_iter().all(|(_, wire)| is_empty(wire, depth + 1))
        }),
    }
}
