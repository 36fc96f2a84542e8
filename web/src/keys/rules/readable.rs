//! Formats keys and values as human-readable YAML.

use api::kv::KeyValue;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::data::rules::export::Life;

/// The second line of a file. Those of releases that did not mark keys lack it.
pub const LEGEND: &str = "# A key expires only if a comment says so, with a ttl in seconds.\n";

/// The beginning of the comment before a key that expires. The rest of its line is a YAML map.
pub const EXPIRY: &str = "# Expires: ";

/// YAML wants a question mark before a key of more than 1024 characters.
const IMPLICIT_KEY_BYTES: usize = 1000;

/// A key and its value, as an entry of a YAML map.
pub fn entry(kv: &KeyValue, life: Life) -> String {
    let value = match std::str::from_utf8(&kv.value) {
        Ok(text) if fits_block_scalar(text) => block_scalar(text),
        _ => scalar(&kv.value),
    };
    let key = scalar(&kv.key);
    let comment = match life {
        Life::Permanent => String::new(),
        Life::Expiring { lease, ttl } => {
            format!("{EXPIRY}{{ttl: {ttl}, lease: {lease}, key: {key}}}\n")
        }
        Life::Doubtful(lease) => format!("{EXPIRY}{{lease: {lease}, key: {key}}}\n"),
    };
    match key.len() > IMPLICIT_KEY_BYTES {
        true => format!("{comment}? {key}\n: {value}\n"),
        false => format!("{comment}{key}: {value}\n"),
    }
}

/// Formats text in quotes, and other bytes in base64.
fn scalar(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => {
            // A JSON string is valid YAML, but for the characters that only YAML wants escaped.
            let quoted = serde_json::to_string(text).expect("a string is always JSON");
            let escape = |c: char| match is_printable(c) {
                true => c.to_string(),
                false => format!("\\u{:04x}", u32::from(c)),
            };
            quoted.chars().map(escape).collect()
        }
        Err(_) => format!("!!binary \"{}\"", STANDARD.encode(bytes)),
    }
}

/// Whether every version of YAML takes a character as it is.
fn is_printable(c: char) -> bool {
    !c.is_control() && !"\u{feff}\u{fffe}\u{ffff}\u{2028}\u{2029}".contains(c)
}

/// Whether a text can be written as a block of lines without quotes.
fn fits_block_scalar(text: &str) -> bool {
    let plain = |c: char| c == '\n' || is_printable(c);
    text.contains('\n') && text.chars().all(plain) && !text.starts_with([' ', '\n'])
}

/// Formats lines as a block. Its indicator depends on the number of trailing line ends.
fn block_scalar(text: &str) -> String {
    let indicator = match text.len() - text.trim_end_matches('\n').len() {
        0 => "|-",
        1 => "|",
        _ => "|+",
    };
    let body = text.strip_suffix('\n').unwrap_or(text);
    let line = |line| format!("\n  {line}");
    indicator.to_owned() + &body.split('\n').map(line).collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(key: &'static [u8], value: &'static [u8]) -> String {
        let kv = KeyValue { key: key.into(), value: value.into(), ..KeyValue::default() };
        entry(&kv, Life::Permanent)
    }

    #[test]
    fn text_is_readable_and_other_bytes_are_base64() {
        assert_eq!(written(b"app/name", b"a \"b\""), "\"app/name\": \"a \\\"b\\\"\"\n");
        assert_eq!(written(b"k", b"a: 1\nb: 2"), "\"k\": |-\n  a: 1\n  b: 2\n");
        assert_eq!(written(b"k", b"a: 1\n"), "\"k\": |\n  a: 1\n");
        assert_eq!(written(b"k", b"a\n\n"), "\"k\": |+\n  a\n  \n");
        assert_eq!(written(b"k", b" a\nb"), "\"k\": \" a\\nb\"\n");
        assert_eq!(written(b"\xff", b"\0"), "!!binary \"/w==\": \"\\u0000\"\n");
    }
}
