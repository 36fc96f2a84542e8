//! Exports a cluster's keys at one revision as a file with lines of JSON, in etcd's names and
//! encodings.
//!
//! ```text
//! {"kvorum":"export","version":2,"cluster":"default","cluster_id":"a6…","revision":"42"}
//! {"key":"a2V5MQ==","value":"dmFsdWUx","create_revision":"2","mod_revision":"41","version":"7"}
//! {"key":…,"version":"1","lease":"7587","ttl":"57"}                         a key that expires
//! …                                                                     one line for each key
//! {"keys":"12","sha256":"9f86d0…"}           hash of all previous bytes, including line ends
//! ```
//!
//! Version 1 has no leases. Its readers would make all keys permanent, and so must refuse these.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use api::Bytes;
use api::kv::KeyValue;
use api::limits::{REQUEST_BYTES, REQUEST_OVERHEAD_BYTES};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

const KIND: &str = "export";
const VERSION: u32 = 2;
const VERSION_WITHOUT_LEASES: u32 = 1;

/// The lease of all keys of presence in a store on Cloudflare: the word "presence" in ASCII.
const PRESENCE_LEASE: i64 = 0x7072_6573_656e_6365;
/// The seconds for which a copy of such a key lasts, as presence does on other hosts. Their lease
/// has a day, because the store itself deletes them when their clients leave.
const PRESENCE_TTL: i64 = 15;
/// The hexadecimal digits of an id that a cluster has chosen for a lease.
const LEASE_DIGITS: RangeInclusive<usize> = 12..=16;

/// The maximum length of a line: the size of the largest request that a member accepts, plus a
/// third for base64.
pub const LINE_BYTES_MAX: usize = (REQUEST_BYTES + REQUEST_OVERHEAD_BYTES) * 4 / 3 + 1024;

/// The beginning of the last line, which no other line has.
const LAST_LINE_PREFIX: &[u8] = b"{\"keys\"";

/// How long a key lasts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Life {
    /// The key has no lease.
    #[default]
    Permanent,
    /// The key ends with its lease.
    Expiring {
        /// The lease's id in the original, which the keys that end together share.
        lease: i64,
        /// The seconds that the lease had left.
        ttl: i64,
    },
    /// The key has this lease, or seems to, but its remaining time is not known.
    Doubtful(i64),
}

impl Life {
    /// The life of a key with these fields. The lease 0 is none.
    pub fn new(lease: i64, ttl: Option<i64>) -> Self {
        match (lease, ttl) {
            (0, _) => Self::Permanent,
            (PRESENCE_LEASE, _) => Self::Expiring { lease, ttl: PRESENCE_TTL },
            (_, Some(ttl)) => Self::Expiring { lease, ttl },
            (_, None) => Self::Doubtful(lease),
        }
    }

    /// The life of a key from a file without leases. Only the keys of locks and elections show
    /// theirs: they end with a slash and its id. Decimal digits with a value are rather a time.
    pub fn guess(key: &[u8], value: &[u8]) -> Self {
        let Some(slash) = key.iter().rposition(|byte| *byte == b'/') else {
            return Self::Permanent;
        };
        let id = std::str::from_utf8(&key[slash + 1..]).unwrap_or_default();
        let is_likely = LEASE_DIGITS.contains(&id.len())
            && (value.is_empty() || id.bytes().any(|digit| !digit.is_ascii_digit()));
        match i64::from_str_radix(id, 16) {
            Ok(lease) if is_likely && format!("{lease:x}") == id => Self::Doubtful(lease),
            _ => Self::Permanent,
        }
    }
}

/// A key of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exported {
    /// The key.
    pub key: Bytes,
    /// Its value.
    pub value: Bytes,
    /// How long it lasts.
    pub life: Life,
}

#[derive(Serialize, Deserialize)]
struct Head<'a> {
    kvorum: &'a str,
    version: u32,
    cluster: String,
    cluster_id: String,
    revision: String,
}

#[derive(Serialize, Deserialize)]
struct Pair {
    key: String,
    #[serde(default)]
    value: String,
    #[serde(default)]
    create_revision: String,
    #[serde(default)]
    mod_revision: String,
    #[serde(default)]
    version: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct End {
    keys: String,
    sha256: String,
}

/// Writes a file, line by line.
#[derive(Default)]
pub struct Writer {
    hash: Sha256,
    keys: u64,
}

impl Writer {
    /// The first line.
    pub fn head(&mut self, cluster: &str, cluster_id: &str, revision: i64) -> String {
        self.line(&Head {
            kvorum: KIND,
            version: VERSION,
            cluster: cluster.into(),
            cluster_id: cluster_id.into(),
            revision: revision.to_string(),
        })
    }

    /// A key's line.
    pub fn pair(&mut self, kv: &KeyValue, life: Life) -> String {
        self.keys += 1;
        let (lease, ttl) = match life {
            Life::Permanent => (None, None),
            Life::Expiring { lease, ttl } => (Some(lease.to_string()), Some(ttl.to_string())),
            Life::Doubtful(lease) => (Some(lease.to_string()), None),
        };
        self.line(&Pair {
            key: STANDARD.encode(&kv.key),
            value: STANDARD.encode(&kv.value),
            create_revision: kv.create_revision.to_string(),
            mod_revision: kv.mod_revision.to_string(),
            version: kv.version.to_string(),
            lease,
            ttl,
        })
    }

    /// The last line.
    pub fn end(mut self) -> String {
        let sha256 = hex(&self.hash);
        let keys = self.keys.to_string();
        self.line(&End { keys, sha256 })
    }

    fn line(&mut self, record: &impl Serialize) -> String {
        let mut line = serde_json::to_string(record).expect("strings and numbers are always JSON");
        line.push('\n');
        self.hash.update(&line);
        line
    }
}

/// Parses a file incrementally. Errors are messages for the user, with the line number.
#[derive(Default)]
pub struct Reader {
    hash: Sha256,
    /// The beginning of an incomplete line.
    partial_line: Vec<u8>,
    /// The version of the format, once the first line is read.
    version: u32,
    lines: u64,
    keys: u64,
    ended: bool,
}

impl Reader {
    /// Consumes more bytes of the file. Returns the pairs in the lines that are now complete.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<Vec<Exported>, String> {
        let mut pairs = Vec::new();
        let mut rest = bytes;
        while let Some(end) = rest.iter().position(|byte| *byte == b'\n') {
            self.partial_line.extend_from_slice(&rest[..=end]);
            rest = &rest[end + 1..];
            pairs.extend(self.read_line()?);
        }
        self.partial_line.extend_from_slice(rest);
        match self.partial_line.len() > LINE_BYTES_MAX {
            true => Err(format!("Line {} is longer than any key can be.", self.lines + 1)),
            false => Ok(pairs),
        }
    }

    /// Parses a complete line.
    fn read_line(&mut self) -> Result<Option<Exported>, String> {
        let line = std::mem::take(&mut self.partial_line);
        self.lines += 1;
        let line = normalize_line(&line, self.lines);
        self.parse_line(&line).map_err(|why| self.error_at_line(&why))
    }

    /// Whether the file does not say which keys expire, as far as its first line was read.
    pub fn lacks_leases(&self) -> bool {
        self.version == VERSION_WITHOUT_LEASES
    }

    /// Checks that the file is complete. Returns the number of keys.
    pub fn end(mut self) -> Result<u64, String> {
        // Accept the last line without its newline, which an editor may have removed. Any other
        // unterminated line means that the file is truncated.
        if self.partial_line.starts_with(LAST_LINE_PREFIX) && self.partial_line.ends_with(b"}") {
            self.read_line()?;
        }
        match (self.ended, self.lines) {
            (true, _) if self.partial_line.is_empty() => Ok(self.keys),
            (false, 0) => Err("This is not an export file.".into()),
            _ => Err("The file is cut off: its last line is missing. Export it again.".into()),
        }
    }

    fn error_at_line(&self, why: &str) -> String {
        match self.lines {
            1 => format!("This is not an export file: {why}."),
            line => format!("Line {line} is damaged: {why}."),
        }
    }

    fn parse_line(&mut self, line: &[u8]) -> Result<Option<Exported>, String> {
        if self.ended {
            let is_blank = line.trim_ascii().is_empty();
            return if is_blank { Ok(None) } else { Err("it comes after the end".into()) };
        }
        if self.lines == 1 {
            self.check_first_line(line)?;
        } else if line.starts_with(LAST_LINE_PREFIX) {
            return self.check_last_line(line).map(|()| None);
        }
        self.hash.update(line);
        if self.lines == 1 {
            return Ok(None);
        }
        let pair: Pair = serde_json::from_slice(line).map_err(|_| "it is not a key".to_owned())?;
        self.keys += 1;
        let bytes = |text: &str| STANDARD.decode(text).map_err(|_| "it is not base64".to_owned());
        let number = |text: Option<String>| {
            text.map(|text| text.parse()).transpose().map_err(|_| "its lease is not a number")
        };
        let (key, value) = (bytes(&pair.key)?, bytes(&pair.value)?);
        let life = match self.lacks_leases() {
            true => Life::guess(&key, &value),
            false => Life::new(number(pair.lease)?.unwrap_or(0), number(pair.ttl)?),
        };
        Ok(Some(Exported { key: key.into(), value: value.into(), life }))
    }

    fn check_first_line(&mut self, line: &[u8]) -> Result<(), String> {
        if line.starts_with(b"\xff\xfe") || line.starts_with(b"\xfe\xff") {
            return Err("it was saved as UTF-16. Save it as UTF-8".into());
        }
        let head: Head<'_> = serde_json::from_slice(line)
            .map_err(|_| "its first line is not an export header".to_owned())?;
        self.version = head.version;
        match (head.kvorum, head.version) {
            (KIND, VERSION_WITHOUT_LEASES | VERSION) => Ok(()),
            (KIND, newer) => Err(format!(
                "it is of version {newer}, and this page reads version {VERSION}; use a newer one"
            )),
            _ => Err("its first line is not an export header".into()),
        }
    }

    fn check_last_line(&mut self, line: &[u8]) -> Result<(), String> {
        let end: End =
            serde_json::from_slice(line).map_err(|_| "it is not a valid last line".to_owned())?;
        if end.keys != self.keys.to_string() {
            return Err(format!("it declares {} keys, but the file has {}", end.keys, self.keys));
        }
        if end.sha256 != hex(&self.hash) {
            return Err("its checksum does not match the preceding lines".into());
        }
        self.ended = true;
        Ok(())
    }
}

/// Restores a line as it was exported. Editors and mail programs on Windows may have added a byte
/// order mark to the first line, and a carriage return to each.
fn normalize_line(line: &[u8], number: u64) -> Cow<'_, [u8]> {
    let unmarked = line.strip_prefix(b"\xef\xbb\xbf").filter(|_| number == 1).unwrap_or(line);
    match unmarked.strip_suffix(b"\n").unwrap_or(unmarked) {
        text if text.ends_with(b"\r") => [&text[..text.len() - 1], b"\n"].concat().into(),
        text if text.len() == unmarked.len() => [text, b"\n"].concat().into(),
        _ => unmarked.into(),
    }
}

fn hex(hash: &Sha256) -> String {
    hash.clone().finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPIRING: Life = Life::Expiring { lease: 7, ttl: 57 };

    fn pair(key: &[u8], value: &[u8]) -> KeyValue {
        KeyValue {
            key: Bytes::copy_from_slice(key),
            value: Bytes::copy_from_slice(value),
            create_revision: 2,
            mod_revision: i64::MAX,
            version: 1,
            ..KeyValue::default()
        }
    }

    fn file() -> String {
        let mut writer = Writer::default();
        let mut file = writer.head("default", "a6", 42);
        file += &writer.pair(&pair(b"key1", b"value1"), Life::Permanent);
        file += &writer.pair(&pair(&[0, 255], b""), EXPIRING);
        file + &writer.end()
    }

    fn read(file: &[u8], step: usize) -> Result<Vec<Exported>, String> {
        let mut reader = Reader::default();
        let mut pairs = Vec::new();
        for piece in file.chunks(step) {
            pairs.extend(reader.feed(piece)?);
        }
        assert_eq!(reader.end()?, pairs.len() as u64);
        Ok(pairs)
    }

    #[test]
    fn an_export_has_etcds_json_line_by_line() {
        let lines = concat!(
            r#"{"kvorum":"export","version":2,"cluster":"default","cluster_id":"a6","#,
            r#""revision":"42"}"#,
            "\n",
            r#"{"key":"a2V5MQ==","value":"dmFsdWUx","create_revision":"2","#,
            r#""mod_revision":"9223372036854775807","version":"1"}"#,
            "\n",
        );
        assert!(file().starts_with(lines), "{}", file());
    }

    #[test]
    fn an_export_is_read_in_pieces_of_any_size() {
        let expected = vec![
            Exported { key: "key1".into(), value: "value1".into(), life: Life::Permanent },
            Exported { key: Bytes::from_static(&[0, 255]), value: Bytes::new(), life: EXPIRING },
        ];
        for step in [1, 7, 4096] {
            assert_eq!(read(file().as_bytes(), step), Ok(expected.clone()));
        }
    }

    #[test]
    fn a_lock_is_recognised_by_its_name() {
        for (key, value, is_lock) in [
            ("nightly/694d7a3c5e1b2f05", "", true),
            ("leader/694d7a3c5e1b2f05", "ann", true),
            ("nightly/6940712345671205", "", true),
            ("log/1700000000000000", "a line", false),
            ("user/f94d7a3c5e1b2f05", "ann", false),
            ("user/094d7a3c5e1b2f05", "ann", false),
            ("user/7f3a", "", false),
            ("694d7a3c5e1b2f05", "", false),
        ] {
            let life = Life::guess(key.as_bytes(), value.as_bytes());
            assert_eq!(life != Life::Permanent, is_lock, "{key}");
        }
    }

    #[test]
    fn truncated_and_changed_files_are_detected() {
        let file = file();
        // Every prefix is tested, except for the one that only lacks the final line end.
        for length in 0..file.len() - 1 {
            assert!(read(&file.as_bytes()[..length], 64).is_err(), "cut at {length}");
        }
        for at in 0..file.len() {
            let mut bytes = file.clone().into_bytes();
            bytes[at] ^= 1;
            assert!(read(&bytes, 64).is_err(), "changed at {at}");
        }
    }

    #[test]
    fn a_file_may_have_been_saved_by_an_editor() {
        let (file, expected) = (file(), read(file().as_bytes(), 64));
        let windows = format!("\u{feff}{}", file.replace('\n', "\r\n"));
        for saved in [&windows, file.trim_end(), &format!("{file}\n\r\n")] {
            assert_eq!(read(saved.as_bytes(), 7), expected, "{saved:?}");
        }
        let utf16: Vec<u8> =
            format!("\u{feff}{file}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let message = read(&utf16, 64).expect_err("the file is invalid");
        assert!(message.contains("saved as UTF-16"), "{message}");
    }

    #[test]
    fn other_files_are_refused_with_a_reason() {
        let message = |file: &str| read(file.as_bytes(), 64).expect_err("the file is invalid");
        assert_eq!(message(""), "This is not an export file.");
        assert!(message("PK\x03\x04\n").starts_with("This is not an export file: "));
        let newer = file().replace("\"version\":2,\"cl", "\"version\":3,\"cl");
        assert!(message(&newer).contains("version 3"), "{}", message(&newer));
        let cut = file().lines().take(2).map(|line| format!("{line}\n")).collect::<String>();
        assert!(message(&cut).contains("cut off"), "{}", message(&cut));
        let long = "x".repeat(LINE_BYTES_MAX + 1);
        assert_eq!(message(&long), "Line 1 is longer than any key can be.");
    }
}
