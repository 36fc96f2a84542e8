//! Reads `.env` files: lines of `NAME=value`, as dotenv and shells have them. Variables in values
//! are not expanded.

use super::Pairs;

/// Whether the first line that is not a comment assigns a variable.
pub(super) fn is_likely(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    lines.find(|line| !line.is_empty() && !line.starts_with('#')).and_then(assignment).is_some()
}

/// The name that a text begins with, and the text after its `=`.
fn assignment(text: &str) -> Option<(&str, &str)> {
    let (name, rest) = text.strip_prefix("export ").unwrap_or(text).split_once('=')?;
    let name = name.trim_matches([' ', '\t']);
    let is_plain = |letter: char| letter.is_alphanumeric() || "_.-/".contains(letter);
    (!name.is_empty() && name.chars().all(is_plain)).then_some((name, rest))
}

pub(super) fn read(text: &str) -> Result<Pairs, String> {
    let (mut pairs, mut rest) = (Pairs::new(), text.trim_start());
    while !rest.is_empty() {
        let start = text.len() - rest.len();
        let error = |what| format!("line {} {what}", text[..start].matches('\n').count() + 1);
        if !rest.starts_with('#') {
            let (name, after) = assignment(rest).ok_or_else(|| error("is not NAME=value"))?;
            let (value, after) =
                value(after).ok_or_else(|| error("has a quote that is not closed"))?;
            let trailing = line_of(after).trim();
            if !trailing.is_empty() && !trailing.starts_with('#') {
                return Err(error("has text after its closing quote"));
            }
            pairs.push((name.into(), value.into()));
            rest = after;
        }
        rest = rest[line_of(rest).len()..].trim_start();
    }
    Ok(pairs)
}

fn line_of(text: &str) -> &str {
    text.split('\n').next().unwrap_or_default()
}

/// The value that a text begins with, and the text after it. Quotes may span lines.
fn value(text: &str) -> Option<(String, &str)> {
    let quoted = text.trim_start_matches([' ', '\t']);
    if let Some(quoted) = quoted.strip_prefix('\'') {
        return quoted.split_once('\'').map(|(value, rest)| (value.into(), rest));
    }
    let Some(quoted) = quoted.strip_prefix('"') else {
        let line = line_of(text);
        let end =
            [" #", "\t#"].iter().filter_map(|mark| line.find(mark)).min().unwrap_or(line.len());
        return Some((line[..end].trim().into(), &text[end..]));
    };
    let (mut value, mut letters) = (String::new(), quoted.chars());
    loop {
        match letters.next()? {
            '"' => return Some((value, letters.as_str())),
            '\\' => match letters.next()? {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                letter @ ('"' | '\\' | '$') => value.push(letter),
                letter => value.extend(['\\', letter]),
            },
            letter => value.push(letter),
        }
    }
}
