//! Exports a cluster's keys at one revision as a file with lines of JSON, in etcd's names and
//! encodings.
//!
//! ```text
//! {"kvorum":"export","version":1,"cluster":"default","cluster_id":"a6…","revision":"42"}
//! {"key":"a2V5MQ==","value":"dmFsdWUx","create_revision":"2","mod_revision":"41","version":"7"}
//! …                                                                     one line for each key
//! {"keys":"12","sha256":"9f86d0…"}           hash of all previous bytes, including line ends
//! ```

use std::borrow::Cow;

use api::Bytes;
use api::kv::KeyValue;
use api::limits::{REQUEST_BYTES, REQUEST_OVERHEAD_BYTES};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

const KIND: &str = "export";
const VERSION: u32 = 1;

/// The maximum length of a line: the size of the largest request that a member accepts, plus a
/// third for base64.
pub const LINE_BYTES_MAX: usize = (REQUEST_BYTES + REQUEST_OVERHEAD_BYTES) * 4 / 3 + 1024;

/// The beginning of the last line, which no other line has.
const LAST_LINE_PREFIX: &[u8] = b"{\"keys\"";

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
    pub fn pair(&mut self, kv: &KeyValue) -> String {
        self.keys += 1;
        self.line(&Pair {
            key: STANDARD.encode(&kv.key),
            value: STANDARD.encode(&kv.value),
            create_revision: kv.create_revision.to_string(),
            mod_revision: kv.mod_revision.to_string(),
            version: kv.version.to_string(),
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
    lines: u64,
    keys: u64,
    ended: bool,
}

impl Reader {
    /// Consumes more bytes of the file. Returns the pairs in the lines that are now complete.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<Vec<(Bytes, Bytes)>, String> {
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
    fn read_line(&mut self) -> Result<Option<(Bytes, Bytes)>, String> {
        let line = std::mem::take(&mut self.partial_line);
        self.lines += 1;
        let line = normalize_line(&line, self.lines);
        self.parse_line(&line).map_err(|why| self.error_at_line(&why))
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

    fn parse_line(&mut self, line: &[u8]) -> Result<Option<(Bytes, Bytes)>, String> {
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
        Ok(Some((bytes(&pair.key)?.into(), bytes(&pair.value)?.into())))
    }

    fn check_first_line(&self, line: &[u8]) -> Result<(), String> {
        if line.starts_with(b"\xff\xfe") || line.starts_with(b"\xfe\xff") {
            return Err("it was saved as UTF-16. Save it as UTF-8".into());
        }
        let head: Head<'_> = serde_json::from_slice(line)
            .map_err(|_| "its first line is not an export header".to_owned())?;
        match (head.kvorum, head.version) {
            (KIND, VERSION) => Ok(()),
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
        file += &writer.pair(&pair(b"key1", b"value1"));
        file += &writer.pair(&pair(&[0, 255], b""));
        file + &writer.end()
    }

    fn read(file: &[u8], step: usize) -> Result<Vec<(Bytes, Bytes)>, String> {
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
            r#"{"kvorum":"export","version":1,"cluster":"default","cluster_id":"a6","#,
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
        let expected: Vec<(Bytes, Bytes)> = vec![
            (Bytes::from_static(b"key1"), Bytes::from_static(b"value1")),
            (Bytes::from_static(&[0, 255]), Bytes::new()),
        ];
        for step in [1, 7, 4096] {
            assert_eq!(read(file().as_bytes(), step), Ok(expected.clone()));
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
        let newer = file().replace("\"version\":1,\"cl", "\"version\":2,\"cl");
        assert!(message(&newer).contains("version 2"), "{}", message(&newer));
        let cut = file().lines().take(2).map(|line| format!("{line}\n")).collect::<String>();
        assert!(message(&cut).contains("cut off"), "{}", message(&cut));
        let long = "x".repeat(LINE_BYTES_MAX + 1);
        assert_eq!(message(&long), "Line 1 is longer than any key can be.");
    }
}
