//! A schemaless protobuf decoder, for the records and envelopes around etcd's requests.

use api::Bytes;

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
        let (mut fields, mut offset) = (Vec::new(), 0);
        while offset < message.len() {
            let key = varint(message, &mut offset)?;
            let value = match key & 7 {
                0 => Value::Number(varint(message, &mut offset)?),
                1 => Value::Bytes(bytes(message, &mut offset, 8)?),
                2 => {
                    let len = varint(message, &mut offset)?;
                    Value::Bytes(bytes(message, &mut offset, usize::try_from(len).ok()?)?)
                }
                5 => Value::Bytes(bytes(message, &mut offset, 4)?),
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
                    let mut offset = 0;
                    while offset < packed.len() {
                        numbers.push(varint(packed, &mut offset)?);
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

fn varint(message: &[u8], offset: &mut usize) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *message.get(*offset)?;
        *offset += 1;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn bytes(message: &Bytes, offset: &mut usize, len: usize) -> Option<Bytes> {
    let end = offset.checked_add(len).filter(|end| *end <= message.len())?;
    let value = message.slice(*offset..end);
    *offset = end;
    Some(value)
}
