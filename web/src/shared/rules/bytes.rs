//! Shows bytes as text, and parses them back.
//!
//! Text is shown as it is. Other bytes and invisible characters are written as escapes: `\xff` is a
//! byte, `\n`, `\r` and `\t` have their usual meaning, and `\\` is a backslash. [`unescape`] is the
//! inverse of [`escape`].

use std::fmt::Write as _;

/// How many characters of a value are shown in a row of the key list.
const HEAD_CHARS: usize = 200;

/// Bytes as readable text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Readable {
    /// The text, or the bytes in escapes.
    pub text: String,
    /// Whether the text contains escapes.
    pub escaped: bool,
}

/// Makes a key readable, in one line.
pub fn readable_key(key: &[u8]) -> Readable {
    readable(key, key_text(key))
}

/// Makes a value readable.
pub fn readable_value(value: &[u8]) -> Readable {
    readable(value, value_text(value))
}

fn readable(bytes: &[u8], text: Option<&str>) -> Readable {
    Readable { text: text.map_or_else(|| escape(bytes), Into::into), escaped: text.is_none() }
}

/// The key as text, if a single-line field can contain it unchanged.
pub fn key_text(key: &[u8]) -> Option<&str> {
    value_text(key).filter(|text| !text.contains('\n'))
}

/// The value as text, if a multi-line field can contain it unchanged and show all of it.
pub fn value_text(value: &[u8]) -> Option<&str> {
    std::str::from_utf8(value).ok().filter(|text| !text.chars().any(is_invisible))
}

/// The beginning of a value, as long as a row can show.
pub fn head(value: &[u8]) -> Readable {
    if let Some(text) = crate::keys::rules::kube::summary(value) {
        return Readable { text, escaped: false };
    }
    // A character has at most four bytes.
    let start = &value[..value.len().min(HEAD_CHARS * 4)];
    let complete = match std::str::from_utf8(start) {
        // If the cut has split a character, drop the partial character.
        Err(e) if start.len() < value.len() && e.error_len().is_none() => &start[..e.valid_up_to()],
        _ => start,
    };
    let mut shown = readable_value(complete);
    if let Some((cut, _)) = shown.text.char_indices().nth(HEAD_CHARS) {
        shown.text.truncate(cut);
    }
    shown
}

/// Shows every byte of a key or a value, for a reader who checks it: line ends, tabs, the spaces at
/// its ends and other invisible characters become signs. Backslashes stay as they are.
pub fn with_signs(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\n' => text.push('⏎'),
                '\r' => text.push('␍'),
                '\t' => text.push('⇥'),
                c if is_invisible(c) || c == '\u{ad}' || c.is_whitespace() && c != ' ' => {
                    text += &format!("⟨U+{:04X}⟩", u32::from(c));
                }
                c => text.push(c),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("⟨{byte:02x}⟩")));
    }
    let (before, middle, after) = blanks(&text);
    "␣".repeat(before.len()) + middle + &"␣".repeat(after.len())
}

/// Splits a text into leading spaces, content and trailing spaces.
pub fn blanks(text: &str) -> (&str, &str, &str) {
    let rest = text.trim_start_matches(' ');
    let middle = rest.trim_end_matches(' ');
    (&text[..text.len() - rest.len()], middle, &rest[middle.len()..])
}

/// Whether a character is invisible: a control character other than a line end or a tab, a
/// character without width, or one that changes the direction of the text.
pub(crate) fn is_invisible(c: char) -> bool {
    let changes_direction = matches!(
        c,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    let has_no_width = matches!(c, '\u{200b}' | '\u{2060}' | '\u{feff}');
    changes_direction || has_no_width || (c.is_control() && !matches!(c, '\n' | '\t'))
}

/// Writes bytes as text with escapes.
pub fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '\\' => text.push_str(r"\\"),
                '\n' => text.push_str(r"\n"),
                '\r' => text.push_str(r"\r"),
                '\t' => text.push_str(r"\t"),
                c if is_invisible(c) => push_hex(&mut text, c.encode_utf8(&mut [0; 4]).as_bytes()),
                c => text.push(c),
            }
        }
        push_hex(&mut text, chunk.invalid());
    }
    text
}

fn push_hex(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        // Writing to a string cannot fail.
        let _ = write!(text, r"\x{byte:02x}");
    }
}

/// Parses a text with escapes. The error is for the user.
pub fn unescape(text: &str) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        bytes.extend_from_slice(&rest.as_bytes()[..at]);
        let escape = &rest[at + 1..];
        let (byte, length) = read_escape(escape).ok_or_else(|| invalid_escape_error(escape))?;
        bytes.push(byte);
        rest = &escape[length..];
    }
    bytes.extend_from_slice(rest.as_bytes());
    Ok(bytes)
}

/// Parses the characters after a backslash. Returns the byte, and the number of characters.
fn read_escape(text: &str) -> Option<(u8, usize)> {
    match text.as_bytes() {
        [b'\\', ..] => Some((b'\\', 1)),
        [b'n', ..] => Some((b'\n', 1)),
        [b'r', ..] => Some((b'\r', 1)),
        [b't', ..] => Some((b'\t', 1)),
        [b'x', high, low, ..] => Some((hex(*high)? << 4 | hex(*low)?, 3)),
        _ => None,
    }
}

fn hex(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).map(|value| value as u8)
}

fn invalid_escape_error(text: &str) -> String {
    let shown: String = text.chars().take(if text.starts_with('x') { 3 } else { 1 }).collect();
    format!(
        r"\{shown} is not an escape. A byte is \x and two digits from 0 to f, a backslash is \\."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signs_show_what_cannot_be_seen() {
        let bytes = [" a b\r\n\tC:\\new\u{a0}\u{200b}".as_bytes(), b"\xff "].concat();
        assert_eq!(with_signs(&bytes), "␣a b␍⏎⇥C:\\new⟨U+00A0⟩⟨U+200B⟩⟨ff⟩␣");
    }

    #[test]
    fn text_is_shown_as_it_is_and_bytes_as_escapes() {
        assert_eq!(readable_value("grün\n".as_bytes()).text, "grün\n");
        let bytes = readable_value(b"\0a\xff\\ \xc3\xbc");
        assert_eq!((bytes.text.as_str(), bytes.escaped), (r"\x00a\xff\\ ü", true));
    }

    #[test]
    fn characters_that_a_field_changes_are_escaped() {
        // A single-line field removes line ends, and a multi-line field changes `\r\n` to `\n`.
        assert_eq!(readable_key(b"nl\nkey").text, r"nl\nkey");
        assert_eq!(readable_value(b"a\r\nb").text, r"a\r\nb");
        assert_eq!(value_text(b"a\n\tb"), Some("a\n\tb"));
    }

    #[test]
    fn invisible_and_misleading_characters_are_escaped() {
        for c in ["\u{202e}", "\u{200b}", "\u{feff}", "\u{7}"] {
            assert!(readable_value(format!("a{c}b").as_bytes()).escaped, "{c:?}");
        }
        assert_eq!(readable_value("a\u{202e}b".as_bytes()).text, r"a\xe2\x80\xaeb");
    }

    #[test]
    fn escapes_round_trip() {
        let every: Vec<u8> = (0..=255).collect();
        let twice: Vec<u8> = (0..=255).flat_map(|b| [0xc3, b, b'\\', b, b'x']).collect();
        let text = r#"{"a\n": "C:\x41\\"} ü € 𝄞"#.as_bytes().to_vec();
        for bytes in [every, twice, text, Vec::new()] {
            assert_eq!(unescape(&escape(&bytes)).as_ref(), Ok(&bytes));
        }
    }

    #[test]
    fn invalid_escapes_are_named() {
        assert_eq!(unescape(r"a\x4Ab\t"), Ok(b"a\x4ab\t".to_vec()));
        for (text, named) in [(r"\q", r"\q is"), (r"\xf", r"\xf is"), (r"\xzé", r"\xzé is")] {
            let error = unescape(text).expect_err(text);
            assert!(error.starts_with(named), "{error}");
        }
        assert!(unescape("at the end \\").is_err());
    }

    #[test]
    fn a_long_value_is_shortened() {
        let short = "ä".repeat(HEAD_CHARS);
        assert_eq!((head(short.as_bytes()).text, head(b"1\n2").text), (short, "1\n2".into()));
        // Each character has three bytes, so the limit is in the middle of one.
        let long = head("€".repeat(HEAD_CHARS * 2).as_bytes());
        assert_eq!((long.text, long.escaped), ("€".repeat(HEAD_CHARS), false));
    }

    #[test]
    fn spaces_at_the_ends_are_found() {
        assert_eq!(blanks("  a b "), ("  ", "a b", " "));
        assert_eq!(blanks(" "), (" ", "", ""));
        assert_eq!(blanks("a"), ("", "a", ""));
    }
}
