//! A small protobuf codec for messages whose fields borrow from the input buffer. prost cannot do
//! this: its `Message` has no lifetime, so decoding a `&[u8]` copies every bytes field. A relay
//! would then copy the body of each frame just to read its address.

use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

use crate::frame::FrameError;
use crate::limits;
pub(crate) use crate::wire::Value;
use crate::wire::take_field;

/// A Rust type that can be encoded as a protobuf field.
pub(crate) trait Field<'a>: Default {
    /// The length of the encoded field with this number, its key included.
    fn len(&self, number: u32) -> usize;
    /// Appends the encoded field to `out`.
    fn encode_field(&self, number: u32, out: &mut Vec<u8>);
    /// Merges a decoded value into the field. Returns `None` if the value has another type.
    fn merge_value(&mut self, value: Value<'a>) -> Option<()>;
}

/// Decodes a message, and calls `visit` with the number and the value of each field.
pub(crate) fn decode_fields<'a>(
    mut bytes: &'a [u8],
    mut visit: impl FnMut(u32, Value<'a>) -> Option<()>,
) -> Result<(), FrameError> {
    while !bytes.is_empty() {
        decode_field(&mut bytes, &mut visit)
            .ok_or_else(|| FrameError::Malformed("a field".into()))?;
    }
    Ok(())
}

fn decode_field<'a>(
    bytes: &mut &'a [u8],
    visit: &mut impl FnMut(u32, Value<'a>) -> Option<()>,
) -> Option<()> {
    match take_field(bytes)? {
        // This codec writes no fixed-width fields, so they come from a newer version.
        (_, Value::Fixed(_)) => Some(()),
        (number, value) => visit(u32::try_from(number).ok()?, value),
    }
}

/// Appends the key and the length of a length-delimited field.
pub(crate) fn encode_length(number: u32, length: usize, out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

fn delimited_len(number: u32, bytes: usize) -> usize {
    prost::encoding::key_len(number) + encoded_len_varint(bytes as u64) + bytes
}

impl Field<'_> for u64 {
    fn len(&self, number: u32) -> usize {
        prost::encoding::key_len(number) + encoded_len_varint(*self)
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        encode_key(number, WireType::Varint, out);
        encode_varint(*self, out);
    }

    fn merge_value(&mut self, value: Value<'_>) -> Option<()> {
        let Value::Number(number) = value else { return None };
        *self = number;
        Some(())
    }
}

impl Field<'_> for bool {
    fn len(&self, number: u32) -> usize {
        u64::from(*self).len(number)
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        u64::from(*self).encode_field(number, out);
    }

    fn merge_value(&mut self, value: Value<'_>) -> Option<()> {
        let Value::Number(number) = value else { return None };
        *self = number != 0;
        Some(())
    }
}

impl<'a> Field<'a> for &'a [u8] {
    fn len(&self, number: u32) -> usize {
        delimited_len(number, <[u8]>::len(self))
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        encode_length(number, <[u8]>::len(self), out);
        out.extend_from_slice(self);
    }

    fn merge_value(&mut self, value: Value<'a>) -> Option<()> {
        let Value::Bytes(bytes) = value else { return None };
        *self = bytes;
        Some(())
    }
}

impl<'a> Field<'a> for String {
    fn len(&self, number: u32) -> usize {
        delimited_len(number, str::len(self))
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        self.as_bytes().encode_field(number, out);
    }

    fn merge_value(&mut self, value: Value<'a>) -> Option<()> {
        let Value::Bytes(bytes) = value else { return None };
        *self = std::str::from_utf8(bytes).ok()?.to_owned();
        Some(())
    }
}

/// An optional field: `None` is not encoded.
impl<'a, T: Field<'a>> Field<'a> for Option<T> {
    fn len(&self, number: u32) -> usize {
        self.as_ref().map_or(0, |value| value.len(number))
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        if let Some(value) = self {
            value.encode_field(number, out);
        }
    }

    fn merge_value(&mut self, value: Value<'a>) -> Option<()> {
        self.get_or_insert_with(T::default).merge_value(value)
    }
}

impl<'a, T: Field<'a>> Field<'a> for Vec<T> {
    fn len(&self, number: u32) -> usize {
        self.iter().map(|value| value.len(number)).sum()
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        self.iter().for_each(|value| value.encode_field(number, out));
    }

    fn merge_value(&mut self, value: Value<'a>) -> Option<()> {
        // An empty item takes two bytes, so a list could take many times the memory of its frame.
        if size_of_val(self.as_slice()) >= limits::FRAME_BYTES {
            return None;
        }
        let mut next = T::default();
        next.merge_value(value)?;
        self.push(next);
        Some(())
    }
}

/// Decodes a nested message of up to `max_bytes`. It replaces an earlier occurrence of its field,
/// because merging them would evade the limit.
pub(crate) fn decode_message<M: Message + Default>(
    value: Value<'_>,
    max_bytes: usize,
) -> Option<M> {
    match value {
        Value::Bytes(bytes) if bytes.len() <= max_bytes => M::decode(bytes).ok(),
        _ => None,
    }
}

/// Implements [`Field`] for prost messages of a limited size. prost decodes, and so copies, them.
macro_rules! message_fields {
    ($max_bytes:ident: $($message:ty),* $(,)?) => {
        $(impl crate::borrowed::Field<'_> for $message {
            fn len(&self, number: u32) -> usize {
                prost::encoding::message::encoded_len(number, self)
            }

            fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
                prost::encoding::message::encode(number, self, out);
            }

            fn merge_value(&mut self, value: crate::borrowed::Value<'_>) -> Option<()> {
                *self = crate::borrowed::decode_message(value, crate::limits::$max_bytes)?;
                Some(())
            }
        })*
    };
}

/// Implements [`Field`] for a pair, as a message of two fields.
macro_rules! pair_field {
    ($first:ty, $second:ty, $message:ident { $a:ident, $b:ident }) => {
        crate::borrowed::message_fields!(FRAME_HEADER_BYTES: $message);

        impl crate::borrowed::Field<'_> for ($first, $second) {
            fn len(&self, number: u32) -> usize {
                $message { $a: self.0.clone(), $b: self.1 }.len(number)
            }

            fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
                $message { $a: self.0.clone(), $b: self.1 }.encode_field(number, out);
            }

            fn merge_value(&mut self, value: crate::borrowed::Value<'_>) -> Option<()> {
                let mut message = $message::default();
                message.merge_value(value)?;
                *self = (message.$a, message.$b);
                Some(())
            }
        }
    };
}

/// Like [`one_of!`](crate::one_of::one_of), for an enum that borrows from its input. Tuple variants
/// are listed first. Struct variants follow in braces, and are encoded as nested messages.
macro_rules! borrowed_one_of {
    ($(#[$enum_doc:meta])* $name:ident<$lt:lifetime> {
        $($(#[$doc:meta])* $tuple:ident($value:ty) = $tag:literal,)*
        $({ $($(#[$record_doc:meta])* $record:ident {
            $($(#[$field_doc:meta])* $field:ident: $type:ty = $number:literal,)*
        } = $record_tag:literal,)* })?
    }) => {
        $(#[$enum_doc])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        #[allow(clippy::large_enum_variant, reason = "values are short-lived")]
        pub enum $name<$lt> {
            /// A variant that only newer versions know. Receivers ignore it.
            #[default]
            Unknown,
            $($(#[$doc])* $tuple($value),)*
            $($($(#[$record_doc])* $record { $($(#[$field_doc])* $field: $type,)* },)*)?
        }

        impl<$lt> $name<$lt> {
            fn write(&self, out: &mut Vec<u8>) {
                use crate::borrowed::Field;
                match self {
                    Self::Unknown => {}
                    $(Self::$tuple(value) => Field::encode_field(value, $tag, out),)*
                    $($(Self::$record { $($field),* } => {
                        let length = 0 $(+ Field::len($field, $number))*;
                        crate::borrowed::encode_length($record_tag, length, out);
                        $(Field::encode_field($field, $number, out);)*
                    })*)?
                }
            }

            fn read(bytes: &$lt [u8]) -> Result<Self, FrameError> {
                use crate::borrowed::{Field, Value, decode_fields};
                let mut decoded = Self::Unknown;
                decode_fields(bytes, |number, value| {
                    match (number, value) {
                        $(($tag, value) => {
                            let mut inner = match std::mem::take(&mut decoded) {
                                Self::$tuple(inner) => inner,
                                _ => <$value>::default(),
                            };
                            Field::merge_value(&mut inner, value)?;
                            decoded = Self::$tuple(inner);
                        })*
                        $($(($record_tag, Value::Bytes(nested)) => {
                            $(let mut $field = <$type>::default();)*
                            let result = decode_fields(nested, |number, value| match number {
                                $($number => Field::merge_value(&mut $field, value),)*
                                _ => Some(()),
                            });
                            result.ok()?;
                            decoded = Self::$record { $($field),* };
                        })*)?
                        _ => {}
                    }
                    Some(())
                })?;
                Ok(decoded)
            }
        }
    };
}

pub(crate) use {borrowed_one_of, message_fields, pair_field};
