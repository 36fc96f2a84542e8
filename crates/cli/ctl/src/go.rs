//! Formats and parses values as Go does, because etcdctl prints them in this way.

use std::fmt::Write;
use std::time::Duration;

use units::duration::{Reason, parse_period};

/// Formats bytes as a quoted string, like Go's `%q`.
pub(crate) fn quoted(bytes: &[u8]) -> String {
    let mut out = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '"' => out.push_str("\\\""),
                '\\' => out.push_str("\\\\"),
                '\x07' => out.push_str("\\a"),
                '\x08' => out.push_str("\\b"),
                '\x0c' => out.push_str("\\f"),
                '\n' => out.push_str("\\n"),
                '\r' => out.push_str("\\r"),
                '\t' => out.push_str("\\t"),
                '\x0b' => out.push_str("\\v"),
                c if c == '\'' || is_printable(c) => out.push(c),
                c if c.is_ascii() => push(&mut out, format_args!("\\x{:02x}", u32::from(c))),
                c if u32::from(c) < 0x10000 => {
                    push(&mut out, format_args!("\\u{:04x}", u32::from(c)));
                }
                c => push(&mut out, format_args!("\\U{:08x}", u32::from(c))),
            }
        }
        for byte in chunk.invalid() {
            push(&mut out, format_args!("\\x{byte:02x}"));
        }
    }
    out.push('"');
    out
}

/// A name that somebody else has chosen, for one line or cell. It is quoted if it has control
/// characters, which could forge a line or steer the terminal.
pub(crate) fn shown(text: &str) -> String {
    if text.contains(char::is_control) { quoted(text.as_bytes()) } else { text.into() }
}

/// A message that may contain such names. It keeps its lines and tabs, and all other control
/// characters are escaped.
pub(crate) fn escaped(message: &str) -> String {
    let escape = |c: char| match c.is_control() && c != '\n' && c != '\t' {
        true => quoted(c.to_string().as_bytes()).trim_matches('"').to_owned(),
        false => c.to_string(),
    };
    message.chars().map(escape).collect()
}

fn push(out: &mut String, piece: std::fmt::Arguments<'_>) {
    out.write_fmt(piece).expect("write to a String");
}

/// Whether Go prints a character without escaping it: letters, marks, numbers, symbols and the
/// normal space. Rust's `escape_debug` follows the same rule, except that it escapes a combining
/// mark at the start of a string. So a letter is put before the character.
fn is_printable(c: char) -> bool {
    let text: String = ['a', c].iter().collect();
    text.escape_debug().count() == 2
}

/// Parses a Go string literal at the start of `text`. Returns its bytes and the rest of `text`.
pub(crate) fn unquoted(text: &str) -> Option<(Vec<u8>, &str)> {
    if let Some(raw) = text.strip_prefix('`') {
        let (raw, rest) = raw.split_once('`')?;
        return Some((raw.into(), rest));
    }
    let mut rest = text.strip_prefix('"')?.chars();
    let mut out = Vec::new();
    let add = |out: &mut Vec<u8>, c: char| out.extend(c.encode_utf8(&mut [0; 4]).as_bytes());
    loop {
        match rest.next()? {
            '"' => return Some((out, rest.as_str())),
            '\n' => return None,
            '\\' => match rest.next()? {
                'a' => out.push(7),
                'b' => out.push(8),
                'f' => out.push(12),
                'n' => out.push(b'\n'),
                'r' => out.push(b'\r'),
                't' => out.push(b'\t'),
                'v' => out.push(11),
                c @ ('\\' | '"') => add(&mut out, c),
                'x' => out.push(u8::try_from(digits(&mut rest, 2, 16)?).ok()?),
                'u' => add(&mut out, char::from_u32(digits(&mut rest, 4, 16)?)?),
                'U' => add(&mut out, char::from_u32(digits(&mut rest, 8, 16)?)?),
                c @ '0'..='7' => {
                    let high = c.to_digit(8)? * 64;
                    out.push(u8::try_from(high + digits(&mut rest, 2, 8)?).ok()?);
                }
                _ => return None,
            },
            c => add(&mut out, c),
        }
    }
}

fn digits(rest: &mut std::str::Chars<'_>, count: usize, radix: u32) -> Option<u32> {
    let (digits, tail) = rest.as_str().split_at_checked(count)?;
    *rest = tail.chars();
    let all_digits = digits.chars().all(|c| c.is_digit(radix));
    u32::from_str_radix(digits, radix).ok().filter(|_| all_digits)
}

/// Parses `true`, `false` and their short forms.
pub(crate) fn boolean(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(format!("strconv.ParseBool: parsing {}: invalid syntax", quoted(text.as_bytes()))),
    }
}

/// Parses a number in this base. With base 0, a prefix determines the base: `0x10`, `0b1`, `0o7`,
/// `07`.
pub(crate) fn integer(text: &str, base: u32) -> Result<i64, String> {
    let (sign, number) = sign(text);
    let number = unsigned("ParseInt", text, number, base)?;
    let value = if sign < 0 { -i128::from(number) } else { i128::from(number) };
    i64::try_from(value).map_err(|_| out_of_range("ParseInt", text))
}

/// Parses a hexadecimal number without a sign.
pub(crate) fn hexadecimal(text: &str) -> Result<u64, String> {
    unsigned("ParseUint", text, text, 16)
}

fn sign(text: &str) -> (i64, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    }
}

fn unsigned(function: &str, input: &str, number: &str, base: u32) -> Result<u64, String> {
    let lower = number.to_ascii_lowercase();
    let (base, digits) = match (base, lower.get(..2)) {
        (0, Some("0x")) => (16, &number[2..]),
        (0, Some("0b")) => (2, &number[2..]),
        (0, Some("0o")) => (8, &number[2..]),
        (0, Some(_)) if number.starts_with('0') => (8, &number[1..]),
        (0, _) => (10, number),
        (base, _) => (base, number),
    };
    if digits.is_empty() || !digits.chars().all(|c| c.is_digit(base)) {
        let input = quoted(input.as_bytes());
        return Err(format!("strconv.{function}: parsing {input}: invalid syntax"));
    }
    u64::from_str_radix(digits, base).map_err(|_| out_of_range(function, input))
}

fn out_of_range(function: &str, text: &str) -> String {
    format!("strconv.{function}: parsing {}: value out of range", quoted(text.as_bytes()))
}

/// Parses a duration, with Go's errors. A negative one counts as zero.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    parse_period(text).map_err(|error| {
        let why = match error.reason {
            Reason::Invalid => "invalid duration".into(),
            Reason::MissingUnit => "missing unit in duration".into(),
            Reason::UnknownUnit(unit) => {
                format!("unknown unit {} in duration", quoted(unit.as_bytes()))
            }
        };
        format!("time: {why} {}", quoted(text.as_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_quoted_as_in_go() {
        for (bytes, text) in [
            (&b"x\"\\ \n\x00\x7f"[..], r#""x\"\\ \n\x00\x7f""#),
            ("é\u{a0}\u{301}\u{10ffff}".as_bytes(), "\"é\\u00a0\u{301}\\U0010ffff\""),
            (&[0xff, b'a', 0xc3], r#""\xffa\xc3""#),
        ] {
            assert_eq!(quoted(bytes), text);
            assert_eq!(unquoted(&format!("{text} rest")), Some((bytes.to_vec(), " rest")));
        }
        assert_eq!(unquoted(r#""\101\x4g""#), None);
    }

    #[test]
    fn invalid_durations_have_the_errors_of_go() {
        assert_eq!(duration("5").unwrap_err(), "time: missing unit in duration \"5\"");
        assert_eq!(duration("5q").unwrap_err(), "time: unknown unit \"q\" in duration \"5q\"");
        assert_eq!(duration("x").unwrap_err(), "time: invalid duration \"x\"");
    }

    #[test]
    fn numbers_may_have_a_base_prefix() {
        assert_eq!(integer("-0x10", 0), Ok(-16));
        assert_eq!(integer("010", 0), Ok(8));
        assert_eq!(integer("010", 10), Ok(10));
        assert_eq!(integer("ff", 16), Ok(255));
        assert!(integer("9223372036854775808", 10).unwrap_err().ends_with("value out of range"));
        assert!(hexadecimal("x").unwrap_err().starts_with("strconv.ParseUint: parsing \"x\""));
    }
}
