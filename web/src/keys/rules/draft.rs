//! The editor's key and value fields. They show bytes as plain text or with escapes, and convert
//! back to exactly the same bytes.

use api::Bytes;
use api::kv::KeyValue;

use crate::shared::rules::bytes;

/// The contents of the form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Draft {
    /// The key, as the form shows it.
    pub key: String,
    /// The value, as the form shows it.
    pub value: String,
    /// Whether both fields contain escapes.
    pub escapes: bool,
    /// Whether the lines of the value end with CRLF, which a field cannot hold.
    pub crlf: bool,
}

/// A field of the form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// The key.
    Key,
    /// The value.
    Value,
    /// The checkbox that turns escapes on.
    Escapes,
    /// The time to live.
    Ttl,
}

/// The seconds in the field for the time to live; `None` if it is empty.
pub fn ttl(text: &str) -> Result<Option<i64>, DraftError> {
    match text.trim().parse() {
        _ if text.trim().is_empty() => Ok(None),
        Ok(seconds @ 1..) => Ok(Some(seconds)),
        _ => Err((Field::Ttl, "A TTL is a whole number of seconds, such as 60.".into())),
    }
}

/// An error in a draft: the field and the reason.
pub type DraftError = (Field, String);

impl Draft {
    /// A draft with this key and its value.
    pub fn of(kv: &KeyValue) -> Self {
        Self::text(&kv.key, &kv.value).unwrap_or_else(|| Self::escapes(&kv.key, &kv.value))
    }

    fn text(key: &[u8], value: &[u8]) -> Option<Self> {
        let stored = str::from_utf8(value).ok()?;
        let lines = stored.replace("\r\n", "\n");
        let crlf = lines != stored && lines.replace('\n', "\r\n") == stored;
        let value = bytes::value_text(if crlf { lines.as_bytes() } else { value })?.into();
        Some(Self { key: bytes::key_text(key)?.into(), value, escapes: false, crlf })
    }

    fn escapes(key: &[u8], value: &[u8]) -> Self {
        Self { key: bytes::escape(key), value: bytes::escape(value), escapes: true, crlf: false }
    }

    /// The bytes to put.
    pub fn pair(&self) -> Result<(Bytes, Bytes), DraftError> {
        let key = self.bytes(Field::Key, &self.key)?;
        if key.is_empty() {
            return Err((Field::Key, "A key has at least one character.".into()));
        }
        Ok((key, self.bytes(Field::Value, &self.value)?))
    }

    fn bytes(&self, field: Field, text: &str) -> Result<Bytes, DraftError> {
        if !self.escapes {
            return Ok(text.replace('\n', if self.crlf { "\r\n" } else { "\n" }).into());
        }
        bytes::unescape(text).map(Bytes::from).map_err(|error| (field, error))
    }

    /// Converts both fields to text with or without escapes.
    pub fn with_escapes(&self, escapes: bool) -> Result<Self, DraftError> {
        let key = self.bytes(Field::Key, &self.key)?;
        let value = self.bytes(Field::Value, &self.value)?;
        if escapes {
            return Ok(Self::escapes(&key, &value));
        }
        let no_text =
            || (Field::Escapes, "These bytes are not text: only escapes show them.".into());
        Self::text(&key, &value).ok_or_else(no_text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draft(key: &'static [u8], value: &'static [u8]) -> Draft {
        Draft::of(&KeyValue { key: key.into(), value: value.into(), ..KeyValue::default() })
    }

    #[test]
    fn an_edited_value_round_trips() {
        let pairs: [(&[u8], &[u8]); 8] = [
            (b"crlf", b"a\r\nb\r\n"),
            (b"mixed", b"a\r\nb\n"),
            (b"key1", b"value1"),
            (b"json", br#"{"path": "C:\\x\n"}"#),
            (b"bin", b"\x00\xff\xfe\x01binary"),
            (b"k\xff\xfe", b"v\\x41"),
            (b"nl\nkey", b"two\r\nlines"),
            (b" ", b""),
        ];
        for (key, value) in pairs {
            let pair = (Bytes::from_static(key), Bytes::from_static(value));
            let draft = draft(key, value);
            assert_eq!(draft.pair(), Ok(pair.clone()));
            // A single-line field would lose the line end, and any field the carriage return.
            assert!(!draft.key.contains(['\n', '\r']) && !draft.value.contains('\r'));
            let escaped = draft.with_escapes(true).expect("all bytes have escapes");
            assert_eq!(escaped.pair(), Ok(pair.clone()));
            if let Ok(text) = escaped.with_escapes(false) {
                assert_eq!(text.pair(), Ok(pair));
            }
        }
    }

    #[test]
    fn text_is_edited_as_text_and_bytes_as_escapes() {
        assert_eq!(draft(b"json", br"a\x41").value, r"a\x41");
        assert_eq!(draft(b"crlf", b"C:\\temp\r\n").value, "C:\\temp\n");
        let binary = draft(b"bin", b"\\\xff");
        assert_eq!((binary.value.as_str(), binary.escapes), (r"\\\xff", true));
        let (field, _) = binary.with_escapes(false).expect_err("the value is not text");
        assert_eq!(field, Field::Escapes);
    }

    #[test]
    fn an_error_belongs_to_its_field() {
        let field = |draft: Draft| draft.pair().map_err(|(field, _)| field).err();
        assert_eq!(field(Draft::default()), Some(Field::Key));
        let draft = |key: &str, value: &str, escapes| Draft {
            key: key.into(),
            value: value.into(),
            escapes,
            crlf: false,
        };
        assert_eq!(field(draft("a\\", "", true)), Some(Field::Key));
        assert_eq!(field(draft("a", "\\", true)), Some(Field::Value));
        assert_eq!(field(draft("a", "\\", false)), None);
    }
}
