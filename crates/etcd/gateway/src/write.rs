//! Translates protobuf into JSON, in one pass.

use std::fmt::Write;

use api::wire::{Value, take_field};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::encoding::decode_varint;

use crate::table::{Field, Kind, Message};

impl Message {
    /// Translates this message from protobuf to JSON; `None` if the bytes are invalid.
    ///
    /// Missing fields are omitted. The values of a repeated field must be contiguous, as all
    /// encoders write them.
    #[must_use]
    pub fn json(&self, protobuf: &[u8]) -> Option<String> {
        let mut out = String::with_capacity(protobuf.len() * 3 / 2);
        self.write(protobuf, &mut out)?;
        Some(out)
    }

    fn write(&self, mut bytes: &[u8], out: &mut String) -> Option<()> {
        out.push('{');
        let mut last = None::<&Field>;
        while !bytes.is_empty() {
            let (number, value) = take_field(&mut bytes)?;
            let Some(field) = self.fields.iter().find(|field| u64::from(field.number) == number)
            else {
                continue;
            };
            match last {
                Some(last) if last.number == field.number && last.is_list => out.push(','),
                last => {
                    close_list(last, out);
                    out.push_str(if last.is_some() { "," } else { "" });
                    let open = if field.is_list { "[" } else { "" };
                    write!(out, "\"{}\":{open}", field.name).ok()?;
                }
            }
            last = Some(field);
            write_value(value, field, out)?;
        }
        close_list(last, out);
        out.push('}');
        Some(())
    }
}

fn close_list(field: Option<&Field>, out: &mut String) {
    if field.is_some_and(|field| field.is_list) {
        out.push(']');
    }
}

fn write_value(value: Value<'_>, field: &Field, out: &mut String) -> Option<()> {
    match (field.kind, value) {
        (Kind::Message(message), Value::Bytes(bytes)) => message.write(bytes, out)?,
        (Kind::String, Value::Bytes(bytes)) => write_string(str::from_utf8(bytes).ok()?, out),
        (Kind::Bytes, Value::Bytes(bytes)) => {
            out.push('"');
            STANDARD.encode_string(bytes, out);
            out.push('"');
        }
        // A packed repeated field: the bytes are a sequence of varints.
        (_, Value::Bytes(mut bytes)) if field.is_list => {
            write_value(Value::Number(decode_varint(&mut bytes).ok()?), field, out)?;
            while !bytes.is_empty() {
                out.push(',');
                write_value(Value::Number(decode_varint(&mut bytes).ok()?), field, out)?;
            }
        }
        (kind, Value::Number(number)) => {
            let signed = number.cast_signed();
            match kind {
                Kind::Bool => write!(out, "{}", number != 0),
                Kind::Int64 => write!(out, "\"{signed}\""),
                Kind::Uint32 => write!(out, "{}", number as u32),
                Kind::Uint64 => write!(out, "\"{number}\""),
                Kind::Enum(names) => {
                    match names.iter().find(|(_, known)| i64::from(*known) == signed) {
                        Some((name, _)) => write!(out, "\"{name}\""),
                        None => write!(out, "{}", signed as i32),
                    }
                }
                Kind::String | Kind::Bytes | Kind::Message(_) => return None,
            }
            .ok()?;
        }
        _ => return None,
    }
    Some(())
}

/// Writes a JSON string, escaped as Go does.
pub fn write_string(value: &str, out: &mut String) {
    out.push('"');
    for c in value.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\x08' => out.push_str("\\b"),
            '\x0c' => out.push_str("\\f"),
            c if c < ' ' => out.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
}
