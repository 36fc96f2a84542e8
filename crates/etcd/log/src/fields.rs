//! A schemaless protobuf decoder, for the records and envelopes around etcd's requests.

use api::Bytes;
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
        let (mut fields, mut rest) = (Vec::new(), message.clone());
        while !rest.is_empty() {
            let key = decode_varint(&mut rest).ok()?;
            let value = match key & 7 {
                0 => Value::Number(decode_varint(&mut rest).ok()?),
                1 => Value::Bytes(take(&mut rest, 8)?),
                2 => {
                    let len = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
                    Value::Bytes(take(&mut rest, len)?)
                }
                5 => Value::Bytes(take(&mut rest, 4)?),
                _ => return None,
            };
            fields.push((key >> 3, value));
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

fn take(rest: &mut Bytes, len: usize) -> Option<Bytes> {
    (len <= rest.len()).then(|| rest.split_to(len))
}
