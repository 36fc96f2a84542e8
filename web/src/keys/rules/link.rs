//! The address of the section, at the end of the page's URL: `#key=app/x&revision=7` for a key, and
//! `#/keys&prefix=app/&search=db&at=7&consistency=s` for the tree. A key may have both.

use api::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/');

/// The keys that the tree shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filters {
    /// The prefix of the keys.
    pub prefix: String,
    /// A text in their names.
    pub search: String,
    /// The revision at which they are read.
    pub revision: Option<i64>,
    /// Whether one member answers from its own copy.
    pub serializable: bool,
}

impl Filters {
    /// Parses a fragment. Returns `None` if it names neither a filter nor a key.
    pub fn read(hash: &str) -> Option<Self> {
        let text = |name| parameter(hash, name).and_then(unescaped_text).unwrap_or_default();
        (hash.starts_with("#/keys&") || read(hash).is_some()).then(|| Self {
            prefix: text("prefix"),
            search: text("search"),
            revision: text("at").parse().ok(),
            serializable: text("consistency") == "s",
        })
    }

    /// The parameters for the end of a fragment.
    pub fn parameters(&self) -> String {
        let at = self.revision.map_or_else(String::new, |revision| revision.to_string());
        let consistency = if self.serializable { "s" } else { "" };
        let values = [&self.prefix, &self.search, &at, consistency];
        let pairs = ["prefix", "search", "at", "consistency"].into_iter().zip(values);
        let set = pairs.filter(|(_, value)| !value.is_empty());
        set.map(|(name, value)| format!("&{name}={}", escaped(value.as_bytes()))).collect()
    }
}

/// The fragment that opens a key, optionally at a revision.
pub fn to(key: &[u8], revision: Option<i64>) -> String {
    let revision = revision.map_or_else(String::new, |revision| format!("&revision={revision}"));
    format!("#key={}{revision}", escaped(key))
}

/// Parses the key and the revision from a fragment.
pub fn read(hash: &str) -> Option<(Bytes, Option<i64>)> {
    let key = percent_decode_str(parameter(hash, "key")?).collect();
    Some((key, parameter(hash, "revision").and_then(|revision| revision.parse().ok())))
}

fn parameter<'a>(hash: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = hash.trim_start_matches('#').split('&').filter_map(|p| p.split_once('='));
    pairs.find(|(known, _)| *known == name).map(|(_, value)| value)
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
    fn filters_round_trip_with_and_without_a_key() {
        let (prefix, search) = ("a&key=b#".into(), "ä&at=1".into());
        let filters = Filters { prefix, search, revision: Some(7), serializable: true };
        for start in ["#/keys".into(), to(b"k", None)] {
            let hash = start.clone() + &filters.parameters();
            assert_eq!(
                (Filters::read(&hash).as_ref(), read(&hash)),
                (Some(&filters), read(&start))
            );
        }
        assert_eq!([Filters::read("#/keys"), Filters::read("#/space&prefix=a")], [None, None]);
    }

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
