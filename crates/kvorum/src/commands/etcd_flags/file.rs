//! etcd's configuration file, in YAML or JSON, as a list of flags and their values.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;

use serde_json::{Map, Value};
use text_file::yaml;

/// The size of a file. etcd's sample, with all its comments, has 5 KB.
const FILE_BYTES: usize = 1024 * 1024;
/// The number of `[` and `{` in a file. It bounds their nesting without parsing: the YAML parser
/// takes quadratic time for them before it applies its own limit of 128 levels.
const BRACKETS: usize = 1000;

/// Settings without a flag, by which etcd's file can turn on TLS or restrict who gets in, and what
/// to use instead. Most are fields of Go's structs that etcd does not document.
const REFUSED: &[(&str, &str)] = &[
    ("clienttlsinfo", "client-transport-security, and client-crl-file"),
    ("peertlsinfo", "peer-transport-security, and peer-crl-file"),
    ("hostwhitelist", "host-whitelist"),
    ("discovery-server-name", "https:// and that name in the endpoints"),
];

/// Reads a configuration file as pairs of flag and value, sorted by flag.
pub(super) fn read(path: &str) -> Result<Vec<(String, Value)>, String> {
    let file = parse(&read_text(path)?).map_err(|error| error.to_string())?;
    let mut settings = Vec::new();
    for (key, value) in file.unwrap_or_default() {
        // Go matches the names of settings in any case.
        let key = key.to_lowercase();
        match value {
            Value::Object(section) => flatten(&key, section, &mut settings),
            value => settings.push((key, value)),
        }
    }
    for (key, _) in settings.iter().filter(|(_, value)| !value.is_null() && value != "") {
        let name = key.split_once('.').map_or(key.as_str(), |(section, _)| section);
        if let Some((_, other)) = REFUSED.iter().find(|(refused, _)| *refused == name) {
            return Err(format!("its setting {key} is not supported: use {other}"));
        }
    }
    Ok(settings)
}

/// Parses YAML as etcd does: only the first document counts, and `<<` merges mappings.
fn parse(text: &str) -> Result<Option<BTreeMap<String, Value>>, yaml::Error> {
    let Some(first) = yaml::documents(text.as_bytes()).next() else { return Ok(None) };
    let file: Option<BTreeMap<String, Value>> = first?;
    let mut top = Map::from_iter(file.unwrap_or_default());
    merge(&mut top);
    Ok(Some(top.into_iter().collect()))
}

/// Replaces each `<<` by the entries of its mappings. Own keys win, and then earlier mappings.
fn merge(mapping: &mut Map<String, Value>) {
    let sources = match mapping.remove("<<") {
        Some(Value::Array(sources)) => sources,
        source => source.into_iter().collect(),
    };
    for source in sources {
        if let Value::Object(mut source) = source {
            merge(&mut source);
            for (key, value) in source {
                mapping.entry(key).or_insert(value);
            }
        }
    }
    mapping.values_mut().filter_map(Value::as_object_mut).for_each(merge);
}

/// Reads a file that is within the limits.
fn read_text(path: &str) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = |file: File| file.take(FILE_BYTES as u64 + 1).read_to_end(&mut bytes);
    File::open(path).and_then(read).map_err(|error| error.to_string())?;
    if bytes.len() > FILE_BYTES {
        return Err(format!("it has more than {FILE_BYTES} bytes"));
    }
    let text = text_file::decode(&bytes).map_err(|why| why.to_string())?;
    if text.matches(['[', '{']).count() > BRACKETS {
        return Err(format!("it is nested too deeply: it has more than {BRACKETS} `[` and `{{`"));
    }
    Ok(text)
}

/// Adds a section's settings under the names of their flags.
fn flatten(section: &str, entries: Map<String, Value>, settings: &mut Vec<(String, Value)>) {
    for (key, value) in entries {
        let key = key.to_lowercase();
        let flag = match (section, key.as_str()) {
            ("client-transport-security", "allowed-cn" | "allowed-hostname") => {
                format!("client-cert-{key}")
            }
            ("client-transport-security", _) => key,
            ("peer-transport-security", "allowed-cn" | "allowed-hostname") => {
                format!("peer-cert-{key}")
            }
            ("peer-transport-security", _) => format!("peer-{key}"),
            ("socket-options", _) => format!("socket-{key}"),
            ("discovery-config", "client" | "secure" | "auth") => {
                if let Value::Object(section) = value {
                    flatten("discovery-config", section, settings);
                }
                continue;
            }
            ("discovery-config", "insecure-skip-verify") => {
                "discovery-insecure-skip-tls-verify".into()
            }
            ("discovery-config", "username") => "discovery-user".into(),
            ("discovery-config", _) => format!("discovery-{key}"),
            _ => format!("{section}.{key}"),
        };
        settings.push((flag, value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(text: &str) -> Option<String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        read(file.path().to_str().unwrap()).err()
    }

    #[test]
    fn merge_keys_are_applied_and_later_documents_ignored() {
        let file =
            parse("a: &tls {x: 1, y: 2}\nb: {<<: *tls, y: 3}\n---\nc: 4\n").unwrap().unwrap();
        assert_eq!(file.keys().collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!(file["b"], serde_json::json!({ "x": 1, "y": 3 }));
    }

    #[test]
    fn a_setting_that_protects_a_port_is_never_ignored() {
        for text in [
            "ClientTLSInfo: {CRLFile: f}",
            "PeerTLSInfo: {CRLFile: f}",
            "HostWhitelist: {a.example: {}}",
            "discovery-config: {client: {secure: {server-name: a}}}",
        ] {
            assert!(error(text).unwrap().contains("is not supported: use "), "{text}");
        }
        assert_eq!(error("discovery-config: {client: {secure: {server-name: ''}}}"), None);
    }

    #[test]
    fn the_copies_that_aliases_make_are_limited() {
        let text = format!("a: &a {}\nb:\n{}", "x".repeat(500_000), "- *a\n".repeat(100));
        assert!(error(&text).unwrap().contains("aliases"));
    }

    #[test]
    fn size_and_nesting_are_limited() {
        assert_eq!(error(&" ".repeat(FILE_BYTES)), None);
        assert!(error(&" ".repeat(FILE_BYTES + 1)).unwrap().contains("bytes"));
        let lists = |count: usize| format!("x: [{}]", "[],".repeat(count - 1));
        assert_eq!(error(&lists(BRACKETS)), None);
        for deep in [lists(BRACKETS + 1), "[']',".repeat(100_000), "{a: ".repeat(100_000)] {
            assert!(error(&deep).unwrap().contains("nested too deeply"));
        }
        assert!(error(&format!("x:\n{}a", "- ".repeat(10_000))).unwrap().contains("recursion"));
    }
}
