//! Links to a key: `#key=app/x&revision=7` at the end of the page's address.

use api::Bytes;

/// The fragment that opens a key, optionally at a revision.
pub fn to(key: &[u8], revision: Option<i64>) -> String {
    let revision = revision.map_or_else(String::new, |revision| format!("&revision={revision}"));
    format!("#key={}{revision}", escaped(key))
}

/// Parses the key and the revision from a fragment.
pub fn read(hash: &str) -> Option<(Bytes, Option<i64>)> {
    let value = |name: &str| {
        let mut pairs = hash.trim_start_matches('#').split('&').filter_map(|p| p.split_once('='));
        pairs.find(|(known, _)| *known == name).map(|(_, value)| value)
    };
    let key = unescaped(value("key")?)?;
    Some((key.into(), value("revision").and_then(|revision| revision.parse().ok())))
}

/// Percent-encodes bytes for a URL.
pub fn escaped(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' | b'/' => {
                text.push(char::from(*byte));
            }
            _ => text += &format!("%{byte:02X}"),
        }
    }
    text
}

/// Percent-decodes a text; `None` if an escape is incomplete, or the result is not UTF-8.
pub fn unescaped_text(text: &str) -> Option<String> {
    String::from_utf8(unescaped(text)?).ok()
}

fn unescaped(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let [first, after @ ..] = rest {
        let length = if *first == b'%' { 3 } else { 1 };
        bytes.push(match first {
            b'%' => u8::from_str_radix(std::str::from_utf8(after.get(..2)?).ok()?, 16).ok()?,
            byte => *byte,
        });
        rest = &rest[length..];
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_round_trip() {
        for key in [&b"app/x"[..], b"a b&c=#%", b"\xff\0"] {
            let link = to(key, Some(7));
            assert!(link.is_ascii() && !link[1..].contains(['#', ' ']), "{link}");
            assert_eq!(read(&link), Some((Bytes::copy_from_slice(key), Some(7))));
            assert_eq!(read(&to(key, None)), Some((Bytes::copy_from_slice(key), None)));
        }
        assert_eq!((read(""), read("#key=%f"), read("#revision=7")), (None, None, None));
    }
}
