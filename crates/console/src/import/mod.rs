//! Turns the files that people have into an export, which the page imports. Nested names are joined
//! by slashes.

mod dotenv;
mod json;
mod yaml;

use std::collections::BTreeMap;

use api::kv::KeyValue;
use api::limits::REQUEST_BYTES;
use kvorum_web::rules::export::{Reader, Writer};
use kvorum_web::rules::{bytes, text};
use wasm_bindgen::prelude::*;

/// The keys that a preview shows.
const SAMPLE_KEYS: usize = 50;

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// The keys of a file.
struct Found {
    format: &'static str,
    pairs: Pairs,
    warnings: Vec<String>,
}

impl Found {
    fn new(format: &'static str, pairs: Pairs) -> Self {
        Self { format, pairs, warnings: Vec::new() }
    }
}

/// A file as an export, with a preview.
#[wasm_bindgen(getter_with_clone)]
#[derive(Debug)]
pub struct Converted {
    /// The text of the export.
    pub lines: String,
    /// What was found, and what the user should know.
    pub summary: String,
    /// The first keys with their values, one in a line.
    pub sample: String,
}

/// Reads a file, and puts `prefix` before each key. Throws a message for the user.
#[wasm_bindgen(js_name = convertImport)]
pub fn convert_import(name: &str, file: &[u8], prefix: &str) -> Result<Converted, JsError> {
    convert(name, file, prefix).map_err(|why| JsError::new(&why))
}

fn convert(name: &str, file: &[u8], prefix: &str) -> Result<Converted, String> {
    let refuse = |why: String| format!("{name} cannot be imported: {}.", why.trim_end_matches('.'));
    let Found { format, pairs, mut warnings } = read(name, file).map_err(refuse)?;
    let count = pairs.len();
    let prefixed = |(key, value): (Vec<u8>, _)| ([prefix.as_bytes(), &key].concat(), value);
    let keys: BTreeMap<Vec<u8>, Vec<u8>> = pairs.into_iter().map(prefixed).collect();
    if keys.is_empty() {
        return Err(refuse("it has no keys".into()));
    } else if count > keys.len() {
        warnings
            .push(format!("Names occur again ({}): the last value counts.", count - keys.len()));
    }
    if keys.values().all(Vec::is_empty) {
        warnings.push("All values are empty.".into());
    }
    let summary = format!("{name}, read as {format}, has {}.", text::keys(keys.len() as u64));
    let (mut writer, mut sample) = (Writer::default(), String::new());
    let mut lines = writer.head("", "", 0);
    for (index, (key, value)) in keys.into_iter().enumerate() {
        let shown = text::short(&bytes::readable_key(&key).text);
        if key.is_empty() {
            return Err(refuse("a value has no name".into()));
        } else if key.len() + value.len() > REQUEST_BYTES {
            let limit = text::size(REQUEST_BYTES as u64);
            return Err(refuse(format!("the value of “{shown}” is larger than {limit}")));
        } else if index < SAMPLE_KEYS {
            let [key, value] =
                [&key, &value].map(|bytes| bytes::head(bytes).text.replace('\n', "⏎"));
            sample += &format!("{key} = {value}\n");
        }
        lines += &writer.pair(&KeyValue { key: key.into(), value: value.into(), ..<_>::default() });
    }
    lines += &writer.end();
    Ok(Converted { lines, summary: [vec![summary], warnings].concat().join(" "), sample })
}

fn read(name: &str, file: &[u8]) -> Result<Found, String> {
    if backup::has_bbolt_magic(file) {
        return Err("it is a backup. Use Look inside, or Restore".into());
    }
    let text = decode(file)?.replace("\r\n", "\n").replace('\r', "\n");
    let (name, start) = (name.to_ascii_lowercase(), text.trim_start());
    let is_yaml = name.ends_with(".yaml") || name.ends_with(".yml");
    if start.starts_with(r#"{"kvorum":"#) {
        let (mut reader, text) = (Reader::default(), format!("{}\n", start.trim_end()));
        let pairs = reader.feed(text.as_bytes())?;
        reader.end()?;
        Ok(Found::new("an export", pairs.into_iter().map(|(k, v)| (k.into(), v.into())).collect()))
    } else if !is_yaml && (start.starts_with(['{', '[']) || name.ends_with(".json")) {
        json::read(&text)
    } else if !is_yaml && (name.ends_with(".env") || dotenv::is_likely(&text)) {
        let mut found = Found::new("a .env file", dotenv::read(&text)?);
        found.warnings.extend(text.contains("${").then(|| "Variables are not expanded.".into()));
        let breaks = || "In double quotes, \\n is a line break; single quotes keep it.".into();
        found.warnings.extend(text.contains("\\n").then(breaks));
        Ok(found)
    } else {
        Ok(Found::new("YAML", yaml::read(&text)?))
    }
}

/// Decodes UTF-8, or UTF-16, in which PowerShell saves the output of a program.
fn decode(file: &[u8]) -> Result<String, String> {
    let wide = |unit: fn([u8; 2]) -> u16| {
        let (units, rest) = file.as_chunks();
        let units: Vec<u16> = units.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    let text = match file {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => wide(u16::from_be_bytes),
        [0x1f, 0x8b, ..] | [b'P', b'K', 3, 4, ..] => return Err("unpack it first".into()),
        _ => String::from_utf8(file.into()).ok(),
    };
    let text = text.ok_or("it is not text in UTF-8 or UTF-16. Save it as UTF-8")?;
    Ok(text.trim_start_matches('\u{feff}').into())
}

/// The key of a name within another.
fn join(path: &str, name: &str) -> String {
    let has_slash = path.is_empty() || path.ends_with('/') || name.starts_with('/');
    format!("{path}{}{name}", if has_slash { "" } else { "/" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(name: &str, file: impl AsRef<[u8]>) -> String {
        convert(name, file.as_ref(), "").map_or_else(|why| why, |converted| converted.sample)
    }

    #[test]
    fn nested_names_are_joined_and_scalars_stay_as_written() {
        let keys = "a/b = 1.10\na/c/0 = true\na/c/1 = \nd = {}\ne = x\"1 -2\n";
        let json = r#"{"a": {"b": 1.10, "c": [true, null]}, "d": {}, "e": "x\"1 -2"}"#;
        assert_eq!(sample("a.json", json), keys);
        let yaml = "a:\n  b: 1.10\n  c: [true, ~]\n---\nd: {}\ne: x\"1 -2 # comment\n";
        assert_eq!(sample("a.yml", yaml), keys);
        let merged = "a: &a {x: 1, y: {z: 1}}\nb: {y: 2, <<: *a}";
        assert_eq!(sample("a", merged), "a/x = 1\na/y/z = 1\nb/x = 1\nb/y = 2\n");
        assert_eq!(sample("a", r#"[{"key": "/k", "value": 7}]"#), "/k = 7\n");
    }

    #[test]
    fn env_files_have_comments_quotes_and_exports() {
        let env = "# c\n\nexport A=1 # c\nB = 'x # y'\nC=\"l1\nl2\\n\\\"\" # c\nD=\nE=a#b=c";
        assert_eq!(sample(".env.local", env), "A = 1\nB = x # y\nC = l1⏎l2⏎\"\nD = \nE = a#b=c\n");
    }

    #[test]
    fn the_output_of_etcdctl_is_read_however_it_was_saved() {
        let text = "{\"header\":{\"cluster_id\":14841639068965178418,\"revision\":3},\r\n\
                    \"kvs\":[{\"key\":\"YQ==\",\"value\":\"w6Q=\"},{\"key\":\"Yg==\"}],\
                    \"more\":true}\r\n";
        let marked = format!("\u{feff}{text}");
        let wide = |order: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(order).collect();
        for file in
            [text.into(), marked.clone().into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)]
        {
            assert_eq!(sample("keys.txt", &file as &Vec<u8>), "a = ä\nb = \n");
        }
        let cut_out = r#"[{"key": "YQ==", "mod_revision": 2}]"#;
        assert_eq!(sample("kvs.json", cut_out), "a = \n");
        let converted = convert("keys.txt", text.as_bytes(), "p/").unwrap();
        assert!(converted.summary.contains("has 2 keys. It was cut off by --limit"));
        assert_eq!(sample("again", converted.lines.replace('\n', "\r\n")), "p/a = ä\np/b = \n");
    }

    #[test]
    fn other_files_are_refused_with_the_cause() {
        let backup = [&[0; 16][..], &0xED0C_DAED_u32.to_le_bytes()].concat();
        for (name, file, cause) in [
            ("a.db", &*backup, "Look inside"),
            ("a.json", b"{\n\"a\": 1,}", "line 2"),
            ("a.json", br#"{"a": 1, "a": 2}"#, "occurs twice"),
            ("a.json", br#"{"a/b": 1, "a": {"b": 2}}"#, "give the key a/b"),
            ("a.json", br#"[{"key": "a", "value": {}}]"#, "is not text"),
            ("a.yaml", b"a: !Ref b", "the tag !Ref"),
            (".env", b"A=1\nB=\"x\n", "line 2 has a quote"),
            (".env", b"A=\xe4", "Save it as UTF-8"),
            ("keys.txt", b"key\nvalue\n", "add -w json"),
            ("a.yaml", b"a: !!binary YQ==", "!!binary"),
            ("a.json", br#"{"header":{"cluster_id":1,"revision":3}}"#, "no keys"),
        ] {
            assert!(sample(name, file).contains(cause), "{}", sample(name, file));
        }
    }
}
