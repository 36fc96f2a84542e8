//! Reads the fields of a protobuf message without its schema.

use prost::encoding::decode_varint;

/// The value of a field, as it is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value<'a> {
    /// A varint.
    Number(u64),
    /// A value of 32 or 64 bits.
    Fixed(u64),
    /// Bytes, a text, a message, or a packed list.
    Bytes(&'a [u8]),
}

/// Takes the number and the value of the first field from a message; `None` if it is invalid.
#[inline]
pub fn take_field<'a>(message: &mut &'a [u8]) -> Option<(u64, Value<'a>)> {
    let key = decode_varint(message).ok()?;
    let value = match key & 7 {
        0 => Value::Number(decode_varint(message).ok()?),
        1 => Value::Fixed(u64::from_le_bytes(*message.split_off(..8)?.first_chunk()?)),
        2 => {
            let length = usize::try_from(decode_varint(message).ok()?).ok()?;
            Value::Bytes(message.split_off(..length)?)
        }
        5 => Value::Fixed(u32::from_le_bytes(*message.split_off(..4)?.first_chunk()?).into()),
        _ => return None,
    };
    Some((key >> 3, value))
}
