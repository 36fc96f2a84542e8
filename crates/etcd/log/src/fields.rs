//! A schemaless protobuf decoder, for the records and envelopes around etcd's requests.

use api::{Bytes, wire};
use prost::encoding::decode_varint;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Number(u64),
    Bytes(Bytes),
}

/// The fields of a message, by number. If a field occurs several times, the last value wins.
pub(crate) struct Fields(Vec<(u64, Value)>);

impl Fields {
    /// Decodes a message; `None` if the bytes are invalid.
    pub(crate) fn read(message: &Bytes) -> Option<Self> {
        let (mut fields, mut rest) = (Vec::new(), &message[..]);
        while !rest.is_empty() {
            match wire::take_field(&mut rest)? {
                (field, wire::Value::Number(number)) => fields.push((field, Value::Number(number))),
                (field, wire::Value::Bytes(bytes)) => {
                    fields.push((field, Value::Bytes(message.slice_ref(bytes))));
                }
                (_, wire::Value::Fixed(_)) => {}
            }
        }
        Some(Self(fields))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(u64, Value)> {
        self.0.iter()
    }

    /// The number in a field; 0 if the field is missing.
    pub(crate) fn number(&self, field: u64) -> u64 {
        match self.get(field) {
            Some(Value::Number(number)) => *number,
            _ => 0,
        }
    }

    /// The bytes in a field, which may be a text or a message; empty if the field is missing.
    pub(crate) fn bytes(&self, field: u64) -> Bytes {
        match self.get(field) {
            Some(Value::Bytes(bytes)) => bytes.clone(),
            _ => Bytes::new(),
        }
    }

    /// The numbers in a repeated field, packed or not; `None` if they are invalid.
    pub(crate) fn numbers(&self, field: u64) -> Option<Vec<u64>> {
        let mut numbers = Vec::new();
        for (_, value) in self.0.iter().filter(|(known, _)| *known == field) {
            match value {
                Value::Number(number) => numbers.push(*number),
                Value::Bytes(packed) => {
                    let mut rest = &packed[..];
                    while !rest.is_empty() {
                        numbers.push(decode_varint(&mut rest).ok()?);
                    }
                }
            }
        }
        Some(numbers)
    }

    fn get(&self, field: u64) -> Option<&Value> {
        self.0.iter().rev().find(|(known, _)| *known == field).map(|(_, value)| value)
    }
}
