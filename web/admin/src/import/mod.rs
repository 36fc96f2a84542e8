//! The import of a file. This module turns the files that people have into an export; nested names
//! are joined by slashes. A [`plan`] previews and puts the keys of an export, a [`journal`] undoes
//! that, and `state` has the stages between which the user moves.

mod batches;
mod dotenv;
mod journal;
mod json;
mod plan;
mod properties;
mod requests;
#[cfg(target_arch = "wasm32")]
mod state;
mod texts;
mod tree;
#[cfg(target_arch = "wasm32")]
mod view;
mod yaml;

use std::collections::{BTreeMap, BTreeSet};

use api::kv::KeyValue;
use api::limits::REQUEST_BYTES;
use kvorum_web::cluster::rules::name;
use kvorum_web::data::rules::export::{Exported, Life, Reader, Writer};
use kvorum_web::keys::rules::readable;
use kvorum_web::shared::rules::{bytes, text};
use text_file::NotText;

/// The beginning of an export.
const EXPORT_HEAD: &str = r#"{"kvorum":"#;

/// The warning for an export that does not say which keys expire.
const LACKS_LEASES: &str =
    "An earlier release has exported it without leases, so no imported key expires.";

/// The keys that a preview shows.
const SAMPLE_KEYS: usize = 50;

/// The characters of a key or a value that a preview shows.
const SAMPLE_CHARS: usize = 200;

/// The names that a warning lists.
const WARNED_NAMES: usize = 5;

const SUFFIXES: &str = "yaml yml properties json jsonl jsonc csv tsv ini toml env";

const FORMATS: &str = "Convert it to JSON, YAML or lines of NAME=value";

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// The keys of a file.
struct Found {
    format: &'static str,
    pairs: Pairs,
    /// The keys that are not permanent.
    lives: BTreeMap<Vec<u8>, Life>,
    warnings: Vec<String>,
}

impl Found {
    fn new(format: &'static str, pairs: Pairs) -> Self {
        Self { format, pairs, lives: BTreeMap::new(), warnings: Vec::new() }
    }

    fn set_life(&mut self, key: &[u8], life: Life) {
        if life != Life::Permanent {
            self.lives.insert(key.into(), life);
        }
    }

    fn warn(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Adds a warning that ends with names, if there are any.
    fn warn_of<'a>(&mut self, text: &str, mut names: impl Iterator<Item = &'a [u8]>) {
        let listed: Vec<String> = names.by_ref().take(WARNED_NAMES).map(quoted).collect();
        let more = match names.count() {
            _ if listed.is_empty() => return,
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        self.warn(format!("{text} {}{more}.", listed.join(", ")));
    }
}

/// A file as an export, with a preview.
#[derive(Debug)]
struct Converted {
    /// The text of the export.
    lines: String,
    /// What was found, and what the user should know.
    summary: String,
    /// The first keys with their values, one in a line.
    sample: String,
}

/// Reads a file, and puts `prefix` before each key. The error is for the user.
fn convert(name: &str, file: &[u8], prefix: &str) -> Result<Converted, String> {
    let refuse = |why: String| format!("{name} cannot be imported: {}.", why.trim_end_matches('.'));
    let mut found = read(name, file).map_err(refuse)?;
    let (mut keys, mut repeated) = (BTreeMap::new(), BTreeSet::new());
    for (key, value) in std::mem::take(&mut found.pairs) {
        if keys.insert([prefix.as_bytes(), &key].concat(), value).is_some() {
            repeated.insert(key);
        }
    }
    if keys.is_empty() {
        return Err(refuse("it has no keys".into()));
    } else if keys.values().all(Vec::is_empty) {
        found.warn("All values are empty.".into());
    }
    found.warn_of(
        "The last value counts for names that occur again:",
        repeated.iter().map(|key| &**key),
    );
    let Found { format, lives, warnings, .. } = found;
    let summary = format!("{name}, read as {format}, has {}.", text::keys(keys.len() as u64));
    let (mut writer, mut sample) = (Writer::default(), String::new());
    let mut lines = writer.head("", "", 0);
    for (index, (key, value)) in keys.into_iter().enumerate() {
        if key.is_empty() {
            return Err(refuse("a value has no name".into()));
        } else if key.len() + value.len() > REQUEST_BYTES {
            let limit = text::size(REQUEST_BYTES as u64);
            return Err(refuse(format!("the value of {} is larger than {limit}", quoted(&key))));
        } else if index < SAMPLE_KEYS {
            sample += &format!("{} = {}\n", shown(&key), shown(&value));
        } else if index == SAMPLE_KEYS {
            sample += "…\n";
        }
        let life = lives.get(&key[prefix.len()..]).copied().unwrap_or_default();
        let kv = KeyValue { key: key.into(), value: value.into(), ..<_>::default() };
        lines += &writer.pair(&kv, life);
    }
    lines += &writer.end();
    Ok(Converted { lines, summary: [vec![summary], warnings].concat().join(" "), sample })
}

/// A key or a value for the preview. A long one is shown with both its ends.
fn shown(bytes: &[u8]) -> String {
    name::shortened(&bytes::with_signs(bytes), SAMPLE_CHARS)
}

/// A name for a message.
fn quoted(name: &[u8]) -> String {
    format!("“{}”", text::short(&bytes::with_signs(name)))
}

fn read(name: &str, file: &[u8]) -> Result<Found, String> {
    if backup::has_bbolt_magic(file) {
        return Err("it is a backup. Use Look inside, or Restore".into());
    } else if let [0x1f, 0x8b, ..] | [b'P', b'K', 3, 4, ..] = file {
        return Err("unpack it first".into());
    }
    // The last suffix that is known counts, as in `a.properties.example`.
    let name = name.to_ascii_lowercase();
    let suffixes = || name.split('.').skip(1);
    let suffix =
        suffixes().filter(|suffix| SUFFIXES.split(' ').any(|known| known == *suffix)).last();
    let (text, is_env) = (text_file::decode(file), suffixes().any(|suffix| suffix == "env"));
    if suffix == Some("properties")
        && matches!(text, Err(NotText::Malformed { encoding: "UTF-8", .. }))
        && !file.starts_with("\u{feff}".as_bytes())
    {
        let text: String = file.iter().copied().map(char::from).collect();
        let mut found = properties::read(&text.replace("\r\n", "\n").replace('\r', "\n"))?;
        found.warn("It is not in UTF-8, and was read as Latin-1.".into());
        return Ok(found);
    }
    let text = text.map_err(|why| why.to_string())?.replace("\r\n", "\n").replace('\r', "\n");
    let start = text.trim_start();
    let yaml = || read_yaml(&text);
    match suffix.unwrap_or_default() {
        _ if start.starts_with(EXPORT_HEAD) => read_export(start),
        "yaml" | "yml" => yaml(),
        "properties" => properties::read(&text),
        "json" | "jsonl" | "jsonc" => tree::read("JSON", json::parse(&text)?, true),
        "csv" | "tsv" => Err(format!("it is a table, and CSV is not read. {FORMATS}")),
        "ini" | "toml" => Err(format!("INI and TOML are not read. {FORMATS}")),
        _ if !is_env && has_sections(&text) => {
            Err(format!("it has sections, and INI and TOML are not read. {FORMATS}"))
        }
        _ if start.starts_with(['{', '[']) || start.starts_with("//") => {
            tree::read("JSON", json::parse(&text)?, true)
        }
        _ if is_env || dotenv::is_likely(&text) => dotenv::read(&text),
        _ if is_table(&text) => {
            Err(format!("it looks like a table, and CSV is not read. {FORMATS}"))
        }
        _ => yaml(),
    }
}

fn read_export(text: &str) -> Result<Found, String> {
    let (mut reader, mut found) = (Reader::default(), Found::new("an export", Pairs::new()));
    for Exported { key, value, life } in reader.feed(format!("{}\n", text.trim_end()).as_bytes())? {
        found.set_life(&key, life);
        found.pairs.push((key.into(), value.into()));
    }
    if reader.lacks_leases() {
        found.warn(LACKS_LEASES.into());
    }
    reader.end().map(|_| found)
}

/// Reads YAML, with the comments in which an export says that a key expires.
fn read_yaml(text: &str) -> Result<Found, String> {
    let mut found = tree::read("YAML", yaml::parse(text)?, false)?;
    let (title, rest) = text.split_once('\n').unwrap_or_default();
    let is_export = ["# Cluster ", "# Backup "].iter().any(|word| title.starts_with(word))
        && title.contains(" at revision ");
    if is_export && !rest.starts_with(readable::LEGEND) {
        let guess = |(key, value): &(Vec<u8>, Vec<u8>)| (key.clone(), Life::guess(key, value));
        found.lives.extend(found.pairs.iter().map(guess).filter(|it| it.1 != Life::Permanent));
        found.warn(LACKS_LEASES.into());
    }
    for comment in text.lines().filter_map(|line| line.strip_prefix(readable::EXPIRY)) {
        // Other files may have such a comment in words of their own.
        for node in yaml::parse(comment).unwrap_or_default() {
            if let Some((_, key)) = node.key() {
                found.set_life(key, node.life());
            }
        }
    }
    Ok(found)
}

/// Whether a line that is not indented is a name in brackets, and another one an assignment.
fn has_sections(text: &str) -> bool {
    let is_name = |c: char| c.is_alphanumeric() || " _.-".contains(c);
    let is_section = |line: &str| {
        let name = line.trim_end().strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        name.is_some_and(|name| name.starts_with(char::is_alphabetic) && name.chars().all(is_name))
    };
    text.lines().any(is_section) && text.lines().any(dotenv::is_likely)
}

/// Whether the first line has several columns, and is no line of YAML.
fn is_table(text: &str) -> bool {
    let first = text.trim_start().lines().next().unwrap_or_default();
    first.contains([',', ';', '\t']) && !first.contains(':') && !first.starts_with(['#', '-'])
}

#[cfg(test)]
#[cfg(not(target_arch = "wasm32"))]
mod simulation;

// proptest does not build for wasm.
#[cfg(test)]
#[cfg(not(target_arch = "wasm32"))]
mod tests;
