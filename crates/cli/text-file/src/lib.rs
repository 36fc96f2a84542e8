//! Decodes the text files that users supply.

pub mod yaml;

/// Why a file is not text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// It has a NUL character.
    #[error(
        "line {line} has a NUL character, so the file is binary, or in UTF-16 without a byte order \
         mark: save it as UTF-8"
    )]
    Nul {
        /// The number of the line, from 1.
        line: usize,
    },
    /// It has bytes that its encoding does not allow.
    #[error("line {line} has a character that is not {encoding}: save the file as UTF-8")]
    Malformed {
        /// The number of the line, from 1.
        line: usize,
        /// The name of the encoding.
        encoding: &'static str,
    },
}

/// The text of a file in UTF-8, or in the encoding that its byte order mark names.
///
/// # Errors
/// Fails if the file has a NUL or malformed bytes. The error does not quote the file.
pub fn decode(file: &[u8]) -> Result<String, NotText> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(file);
    let line_of = |letter| Some(1 + text[..text.find(letter)?].matches('\n').count());
    if let Some(line) = line_of('\0') {
        return Err(NotText::Nul { line });
    }
    if is_malformed && let Some(line) = line_of(char::REPLACEMENT_CHARACTER) {
        return Err(NotText::Malformed { line, encoding: encoding.name() });
    }
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn a_byte_order_mark_names_the_encoding() {
        let text = "name: 'zoë \u{fffd}'\r\n";
        let marked = format!("\u{feff}{text}");
        let [little, big] = [u16::to_le_bytes, u16::to_be_bytes].map(|order| utf16(&marked, order));
        for file in [text.as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(decode(file).as_deref(), Ok(text));
        }
    }

    #[test]
    fn other_files_are_refused_with_their_line() {
        let malformed = |line, encoding| Err(NotText::Malformed { line, encoding });
        assert_eq!(decode(b"a: 1\nname: zo\xeb\n"), malformed(2, "UTF-8"));
        assert_eq!(decode(b"\xff\xfea\0b"), malformed(1, "UTF-16LE"));
        assert_eq!(decode(b"a\n\nb\0"), Err(NotText::Nul { line: 3 }));
        assert_eq!(decode(&utf16("zoë", u16::to_le_bytes)), Err(NotText::Nul { line: 1 }));
    }
}
