//! Reads Java's `.properties` files.

use super::{Found, Pairs};

const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

pub(super) fn read(text: &str) -> Result<Found, String> {
    let mut escaped = Vec::new();
    let (mut pairs, mut lines) = (Pairs::new(), (1..).zip(text.lines()));
    while let Some((number, line)) = lines.next() {
        let mut line = line.trim_start_matches(BLANKS).to_owned();
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        // An odd number of backslashes at its end continues a line.
        while (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
            line.pop();
            line += lines.next().map_or("", |(_, next)| next.trim_start_matches(BLANKS));
        }
        let (name, value) = split(&line);
        let invalid =
            || format!("line {number} has a \\u without a valid character in four hex digits");
        pairs.push((unescape(name).ok_or_else(invalid)?, unescape(value).ok_or_else(invalid)?));
        let mut rests = value.split(r"\\").flat_map(|part| part.split('\\').skip(1));
        if rests.any(|rest| !rest.starts_with(['u', ':', '=', ' ', '#', '!'])) {
            escaped.push(name.to_owned());
        }
    }
    let mut found = Found::new("Java properties", pairs);
    let warning = "Backslashes were read as escapes, as in Java, where a path needs two, in";
    found.warn_of(warning, escaped.iter().map(String::as_bytes));
    Ok(found)
}

/// Splits a line at its first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (matches!(c, '=' | ':') || BLANKS.contains(&c));
        is_escaped = c == '\\' && !is_escaped;
        ends
    });
    let (name, rest) = line.split_at(end.unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (name, rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(BLANKS))
}

fn unescape(text: &str) -> Option<Vec<u8>> {
    let (mut units, mut letters) = (Vec::new(), text.chars());
    while let Some(letter) = letters.next() {
        let letter = match (letter == '\\').then(|| letters.next()).flatten() {
            None => letter,
            Some('u') => {
                let (digits, rest) = letters.as_str().split_at_checked(4)?;
                units.push(u16::from_str_radix(digits, 16).ok()?);
                letters = rest.chars();
                continue;
            }
            Some('n') => '\n',
            Some('r') => '\r',
            Some('t') => '\t',
            Some('f') => '\x0c',
            Some(escaped) => escaped,
        };
        units.extend(&*letter.encode_utf16(&mut [0; 2]));
    }
    String::from_utf16(&units).ok().map(Vec::from)
}
