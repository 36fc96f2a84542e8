//! Links to a key: `#key=app/x&revision=7` at the end of the page's address.

use api::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');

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
    let key = percent_decode_str(value("key")?).collect();
    Some((key, value("revision").and_then(|revision| revision.parse().ok())))
}

/// Percent-encodes bytes for a URL.
pub fn escaped(bytes: &[u8]) -> String {
    percent_encode(bytes, ESCAPED).collect()
}

/// Percent-decodes a text; `None` if the result is not UTF-8.
pub fn unescaped_text(text: &str) -> Option<String> {
    String::from_utf8(percent_decode_str(text).collect()).ok()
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
        assert_eq!((read(""), read("#revision=7")), (None, None));
        assert_eq!(read("#key=100%"), Some(("100%".into(), None)));
        assert_eq!(escaped(b"a-_./ ~\xff"), "a-_./%20%7E%FF");
    }
}
