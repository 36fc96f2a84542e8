//! Translates JSON into protobuf, in one pass.

use std::borrow::Cow;

use base64::Engine;
use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use crate::table::{Field, Kind, Message};

/// The deepest nesting of objects and lists. prost decodes up to a hundred nested messages, which
/// may need two levels each. The deepest transaction that is allowed fits.
const DEPTH: u32 = 150;

const OPTIONAL_PADDING: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, OPTIONAL_PADDING);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, OPTIONAL_PADDING);

/// The reason why JSON is not a valid message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalid(pub String);

type Result<T> = std::result::Result<T, Invalid>;

impl Message {
    /// Translates the message at the beginning of this JSON to protobuf. An empty text is an empty
    /// message. As in etcd, anything after the message is ignored.
    ///
    /// # Errors
    /// If the JSON is not a valid message. Unknown fields are ignored.
    pub fn protobuf(&self, json: &[u8]) -> Result<Vec<u8>> {
        let text = str::from_utf8(json).map_err(|_| Invalid("proto: invalid UTF-8".into()))?;
        let mut reader = Reader { text, at: 0, depth: 0 };
        let mut out = Vec::new();
        if reader.peek().is_ok() {
            reader.message(self, &mut out)?;
        }
        Ok(out)
    }
}

struct Reader<'a> {
    text: &'a str,
    /// The number of bytes that were read.
    at: usize,
    depth: u32,
}

/// A token: a simple value, or the beginning of an object or list.
enum Token<'a> {
    Text(Cow<'a, str>),
    /// A number, `true`, `false` or `null`.
    Word(&'a str),
    /// `{`, `[`, or an unexpected character.
    Sign,
}

impl<'a> Reader<'a> {
    fn message(&mut self, message: &Message, out: &mut Vec<u8>) -> Result<()> {
        let mut seen = 0_u32;
        self.list('{', '}', |this| {
            let start = this.at;
            let name = this.name()?;
            let Some(index) = message.fields.iter().position(|field| field.is_called(&name)) else {
                return this.skip();
            };
            let field = &message.fields[index];
            if this.eat_null()? {
                return Ok(());
            }
            if seen & field.rivals != 0 {
                let message = match seen & 1 << index {
                    0 => format!("another choice than {name:?} is already set"),
                    _ => format!("duplicate field {name:?}"),
                };
                return Err(this.wrong(start, &message));
            }
            seen |= 1 << index;
            if field.is_list {
                this.list('[', ']', |this| this.value(field, out))
            } else {
                this.value(field, out)
            }
        })
    }

    /// Translates a value of a field.
    fn value(&mut self, field: &Field, out: &mut Vec<u8>) -> Result<()> {
        if let Kind::Message(message) = field.kind {
            varint(u64::from(field.number << 3 | 2), out);
            let start = out.len();
            self.message(message, out)?;
            let mut length = Vec::new();
            varint((out.len() - start) as u64, &mut length);
            out.splice(start..start, length);
            return Ok(());
        }
        self.peek()?;
        let start = self.at;
        let token = self.token()?;
        let wrong = |this: &Self| {
            let (kind, raw) = (field.kind.name(), &this.text[start..this.at]);
            // The text may be very long, so the error contains only its beginning.
            let raw = &raw[..raw.floor_char_boundary(100)];
            this.wrong(start, &format!("invalid value for {kind} field {}: {raw}", field.name))
        };
        if let (Kind::Bytes | Kind::String, Token::Text(text)) = (field.kind, &token) {
            let bytes = match field.kind {
                Kind::Bytes => Cow::Owned(bytes(text).ok_or_else(|| wrong(self))?),
                _ => Cow::Borrowed(text.as_bytes()),
            };
            varint(u64::from(field.number << 3 | 2), out);
            varint(bytes.len() as u64, out);
            out.extend_from_slice(&bytes);
            return Ok(());
        }
        let number = match (field.kind, &token) {
            (Kind::Bool, Token::Word("true")) => Some(1),
            (Kind::Bool, Token::Word("false")) => Some(0),
            (Kind::Enum(names), Token::Text(text)) => {
                match names.iter().find(|(name, _)| name == text) {
                    Some((_, number)) => Some(i64::from(*number).cast_unsigned()),
                    // An unknown name of an enumeration is ignored, like an unknown field.
                    None => return Ok(()),
                }
            }
            (Kind::Enum(_), token) => number(token)
                .and_then(|n| i32::try_from(n).ok())
                .map(|n| i64::from(n).cast_unsigned()),
            (Kind::Int64, token) => {
                number(token).and_then(|n| i64::try_from(n).ok()).map(i64::cast_unsigned)
            }
            (Kind::Uint32, token) => {
                number(token).and_then(|n| u32::try_from(n).ok()).map(u64::from)
            }
            (Kind::Uint64, token) => number(token).and_then(|n| u64::try_from(n).ok()),
            _ => None,
        };
        let number = number.ok_or_else(|| wrong(self))?;
        varint(u64::from(field.number << 3), out);
        varint(number, out);
        Ok(())
    }

    /// Reads items with commas between them, up to the closing bracket.
    fn list(
        &mut self,
        open: char,
        close: char,
        mut each: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        self.expect(open)?;
        self.depth += 1;
        if self.depth > DEPTH {
            return Err(self.wrong(self.at, "exceeded max depth"));
        }
        if self.peek()? != close {
            each(self)?;
            while self.peek()? == ',' {
                self.at += 1;
                each(self)?;
            }
        }
        self.depth -= 1;
        self.expect(close)
    }

    /// Skips a value.
    fn skip(&mut self) -> Result<()> {
        match self.peek()? {
            '{' => self.list('{', '}', |this| {
                this.name()?;
                this.skip()
            }),
            '[' => self.list('[', ']', Self::skip),
            _ => self.token().map(drop),
        }
    }

    /// Reads a name in an object, and the colon after it.
    fn name(&mut self) -> Result<Cow<'a, str>> {
        self.peek()?;
        let start = self.at;
        let Token::Text(name) = self.token()? else { return Err(self.unexpected(start)) };
        self.expect(':')?;
        Ok(name)
    }

    fn eat_null(&mut self) -> Result<bool> {
        self.peek()?;
        let is_null = self.text[self.at..].starts_with("null");
        self.at += if is_null { 4 } else { 0 };
        Ok(is_null)
    }

    fn token(&mut self) -> Result<Token<'a>> {
        let (first, start) = (self.peek()?, self.at);
        if first == '"' {
            return self.text().map(Token::Text);
        }
        let rest = &self.text[start..];
        let is_of_word = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'+' | b'-' | b'.');
        let word = &rest[..rest.bytes().position(|b| !is_of_word(b)).unwrap_or(rest.len())];
        self.at += word.len();
        match word {
            "" => Ok(Token::Sign),
            "true" | "false" | "null" => Ok(Token::Word(word)),
            _ if first == '-' || first.is_ascii_digit() => Ok(Token::Word(word)),
            _ => Err(self.unexpected(start)),
        }
    }

    /// Reads a quoted text. It is borrowed, unless it contains escapes.
    fn text(&mut self) -> Result<Cow<'a, str>> {
        self.at += 1;
        let mut text = Cow::Borrowed("");
        loop {
            let rest = &self.text[self.at..];
            let ends = |b| b == b'"' || b == b'\\' || b < b' ';
            let end = rest.bytes().position(ends).ok_or_else(cut_off)?;
            if text.is_empty() {
                text = Cow::Borrowed(&rest[..end]);
            } else {
                text.to_mut().push_str(&rest[..end]);
            }
            let start = self.at + end;
            self.at = start + 1;
            match rest.as_bytes()[end] {
                b'"' => return Ok(text),
                b'\\' => text.to_mut().push(self.escaped(start)?),
                _ => return Err(self.wrong(start, "a control character in a text")),
            }
        }
    }

    /// Reads the character after a backslash, which is at `start`.
    fn escaped(&mut self, start: usize) -> Result<char> {
        let sign = self.text[self.at..].chars().next().ok_or_else(cut_off)?;
        self.at += sign.len_utf8();
        Ok(match sign {
            '"' | '\\' | '/' => sign,
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'u' => {
                // Two surrogates form one character above U+FFFF.
                let first = self.unit(start)?;
                let mut units = vec![first];
                if (0xd800..0xdc00).contains(&first) && self.text[self.at..].starts_with("\\u") {
                    self.at += 2;
                    units.push(self.unit(start)?);
                }
                let character = char::decode_utf16(units).next().and_then(std::result::Result::ok);
                character.ok_or_else(|| self.wrong(start, "half a character in a text"))?
            }
            _ => return Err(self.wrong(start, "an unknown escape in a text")),
        })
    }

    fn unit(&mut self, start: usize) -> Result<u16> {
        let digits = self.text.get(self.at..self.at + 4);
        let digits = digits.filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
        let digits = digits.ok_or_else(|| self.wrong(start, "an unknown escape in a text"))?;
        self.at += 4;
        Ok(u16::from_str_radix(digits, 16).expect("four digits"))
    }

    /// The next character that is not white space, without consuming it.
    fn peek(&mut self) -> Result<char> {
        let is_space = |b| matches!(b, b' ' | b'\t' | b'\r' | b'\n');
        self.at += self.text.as_bytes()[self.at..].iter().take_while(|b| is_space(**b)).count();
        self.text[self.at..].chars().next().ok_or_else(cut_off)
    }

    fn expect(&mut self, sign: char) -> Result<()> {
        if self.peek()? != sign {
            return Err(self.unexpected(self.at));
        }
        self.at += 1;
        Ok(())
    }

    fn unexpected(&self, at: usize) -> Invalid {
        let rest = &self.text[at..];
        let end = rest.find([' ', ',', ':', '\n', ']', '}']).unwrap_or(rest.len()).max(1);
        let token = &rest[..rest.floor_char_boundary(end.min(100))];
        Invalid(format!(
            "proto: syntax error {}: unexpected token {token}",
            self.line_and_column(at)
        ))
    }

    fn wrong(&self, at: usize, message: &str) -> Invalid {
        Invalid(format!("proto: {}: {message}", self.line_and_column(at)))
    }

    fn line_and_column(&self, at: usize) -> String {
        let before = &self.text[..at];
        let line = before.rsplit('\n').next().unwrap_or_default();
        format!("(line {}:{})", before.split('\n').count(), line.chars().count() + 1)
    }
}

fn cut_off() -> Invalid {
    Invalid("unexpected EOF".into())
}

/// Parses an integer, which may also be quoted, or written as `1e3` or `1.0`.
fn number(token: &Token<'_>) -> Option<i128> {
    let text: &str = match token {
        Token::Text(text) => text,
        Token::Word(word) => word,
        Token::Sign => return None,
    };
    if text.starts_with('+') {
        return None;
    }
    text.parse().ok().or_else(|| scaled(text))
}

/// Parses an integer with a fraction or an exponent. This does not use floats, because their parser
/// would add 13 KB to the wasm module.
fn scaled(text: &str) -> Option<i128> {
    let (number, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let fraction = fraction.trim_end_matches('0');
    let digits: i128 = format!("{whole}{fraction}").parse().ok()?;
    let shift = exponent.parse::<i32>().ok()?.checked_sub(i32::try_from(fraction.len()).ok()?)?;
    let scale = 10_i128.checked_pow(shift.unsigned_abs())?;
    match shift {
        0.. => digits.checked_mul(scale),
        _ => (digits % scale == 0).then_some(digits / scale),
    }
}

fn bytes(text: &str) -> Option<Vec<u8>> {
    let for_urls = text.bytes().any(|b| matches!(b, b'-' | b'_'));
    let engine = if for_urls { BASE64_URL } else { BASE64 };
    engine.decode(text).ok()
}

fn varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_have_several_forms() {
        let read = |text| number(&Token::Word(text));
        for (text, value) in
            [("7", 7), ("-7", -7), ("1e3", 1000), ("1.50e1", 15), ("2.000", 2), ("-30E-1", -3)]
        {
            assert_eq!(read(text), Some(value), "{text}");
        }
        for text in ["", "+1", "1.5", "1e-1", "1e99", "1.+5", "e1", "NaN", "1e1e1"] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
