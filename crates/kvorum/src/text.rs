//! Decodes text files in the encodings that editors and shells save.

/// The text of a file in UTF-8, or in UTF-16 as editors and shells on Windows save it.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (units, rest) = bytes.as_chunks();
        let units: Vec<u16> = units.iter().map(|bytes| unit(*bytes)).collect();
        let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
        text.ok_or_else(|| "it looks like UTF-16, but is damaged: save it as UTF-8".to_owned())
    };
    match bytes {
        [0xef, 0xbb, 0xbf, text @ ..] => utf8(text),
        [0xff, 0xfe, text @ ..] => utf16(text, u16::from_le_bytes),
        [0xfe, 0xff, text @ ..] => utf16(text, u16::from_be_bytes),
        // Detect UTF-16 without a byte order mark: the file starts with an ASCII character, so one
        // of its first two bytes is zero.
        [1..=u8::MAX, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0, 1..=u8::MAX, ..] => utf16(bytes, u16::from_be_bytes),
        text => utf8(text),
    }
}

fn utf8(bytes: &[u8]) -> Result<String, String> {
    str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
        let line = 1 + bytes[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count();
        format!("line {line} has a character that is not UTF-8: save the file as UTF-8")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_may_have_any_encoding_that_editors_save() {
        let text = "name: 'zoë'\r\n";
        let units = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        let (little, big): (Vec<u8>, Vec<u8>) = (units(u16::to_le_bytes), units(u16::to_be_bytes));
        let marked = |mark: &[u8], text: &[u8]| decode(&[mark, text].concat());
        for read in [
            decode(text.as_bytes()),
            marked(b"\xef\xbb\xbf", text.as_bytes()),
            marked(b"\xff\xfe", &little),
            marked(b"\xfe\xff", &big),
            decode(&little),
            decode(&big),
        ] {
            assert_eq!(read.as_deref(), Ok(text));
        }
        let latin = decode(b"a: 1\nname: zo\xeb\n").expect_err("Latin-1 must be refused");
        assert!(latin.starts_with("line 2 has a character that is not UTF-8"), "{latin}");
        let cut = marked(b"\xff\xfe", &little[1..]).expect_err("half a character");
        assert!(cut.contains("damaged"), "{cut}");
    }
}
