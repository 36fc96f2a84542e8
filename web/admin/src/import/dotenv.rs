//! Reads `.env` files: lines of `NAME=value`, as dotenv and shells have them. Variables in values
//! are not expanded.

use super::{Found, Pairs};

/// Whether the first line that is not a comment assigns a variable.
pub(super) fn is_likely(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    lines.find(|line| !line.is_empty() && !line.starts_with('#')).and_then(assignment).is_some()
}

/// The name that a text begins with, and the text after its `=`.
fn assignment(text: &str) -> Option<(&str, &str)> {
    let (name, rest) = line_of(text).split_once('=').map(|(name, _)| text.split_at(name.len()))?;
    let (name, rest) = (name.strip_prefix("export ").unwrap_or(name), &rest[1..]);
    let name = name.trim_matches([' ', '\t']);
    let is_plain = |letter: char| letter.is_alphanumeric() || "_.-/".contains(letter);
    (!name.is_empty() && name.chars().all(is_plain)).then_some((name, rest))
}

pub(super) fn read(text: &str) -> Result<Found, String> {
    let (mut found, mut rest) = (Found::new("a .env file", Pairs::new()), text.trim_start());
    let (mut notes, mut is_export) = (Vec::new(), false);
    while !rest.is_empty() {
        let start = text.len() - rest.len();
        let error = |what| format!("line {} {what}", text[..start].matches('\n').count() + 1);
        if !rest.starts_with('#') {
            is_export |= rest.starts_with("export ");
            let (name, after) = assignment(rest).ok_or_else(|| error("is not NAME=value"))?;
            let is_literal = after.trim_start().starts_with('\'');
            let (value, note, after) =
                value(after, is_export).ok_or_else(|| error("has a quote that is not closed"))?;
            let has_variable = (!is_literal && has_variable(&value)).then_some(Note::Variable);
            notes.extend(note.into_iter().chain(has_variable).map(|note| (note, name)));
            found.pairs.push((name.into(), value.into()));
            rest = after.trim_start_matches([' ', '\t']);
            if is_export && begins_assignment(rest) {
                continue;
            } else if !line_of(rest).is_empty() && !rest.starts_with('#') {
                return Err(error("has text after its closing quote"));
            }
        }
        (rest, is_export) = (rest[line_of(rest).len()..].trim_start(), false);
    }
    for (kind, text) in NOTES {
        let names = notes.iter().filter(|(note, _)| *note == kind).map(|(_, name)| name.as_bytes());
        found.warn_of(text, names);
    }
    Ok(found)
}

/// A way in which programs that read such files differ.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Note {
    Unescaped,
    Verbatim,
    Assignment,
    Variable,
    Shell,
}

const NOTES: [(Note, &str); 5] = [
    (Note::Unescaped, "Backslashes were read as escapes, which single quotes prevent, in"),
    (Note::Verbatim, "Backslashes were kept, as in a path, in"),
    (Note::Assignment, "What looks like another assignment is a part of the value of"),
    (Note::Variable, "Variables and commands are not expanded in"),
    (Note::Shell, "Quotes, backslashes and semicolons that a shell would remove were kept in"),
];

fn line_of(text: &str) -> &str {
    text.split('\n').next().unwrap_or_default()
}

fn has_variable(value: &str) -> bool {
    let begins = |c: char| c.is_ascii_alphabetic() || "_{(".contains(c);
    value.split('$').skip(1).any(|rest| rest.starts_with(begins))
}

/// Whether a text begins with an assignment as a shell has it.
fn begins_assignment(text: &str) -> bool {
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(0);
    end > 0 && text[end..].starts_with('=')
}

/// The value that a text begins with, a note on it, and the text after it. Quotes may span lines.
/// A line with `export` may assign further variables, as in a shell.
fn value(text: &str, is_export: bool) -> Option<(String, Option<Note>, &str)> {
    let quoted = text.trim_start_matches([' ', '\t']);
    if let Some(quoted) = quoted.strip_prefix('\'') {
        // A shell writes a single quote within such a value as `'\''`.
        let (mut value, mut rest) = (String::new(), quoted);
        loop {
            let (part, after) = rest.split_once('\'')?;
            value += part;
            let Some(more) = after.strip_prefix(r"\''") else { return Some((value, None, after)) };
            value.push('\'');
            rest = more;
        }
    } else if let Some(quoted) = quoted.strip_prefix('`') {
        // dotenv has a third kind of quotes, where a shell has a command.
        return quoted
            .split_once('`')
            .map(|(value, rest)| (value.into(), Some(Note::Variable), rest));
    } else if let Some(quoted) = quoted.strip_prefix('"') {
        return double_quoted(quoted);
    }
    let line = line_of(text);
    let mut blanks = line.match_indices([' ', '\t']).map(|(at, _)| at);
    let end = blanks.clone().find(|at| line[at + 1..].starts_with('#')).unwrap_or(line.len());
    let next = blanks.find(|at| *at < end && begins_assignment(&line[at + 1..]));
    let (end, note) = match next {
        Some(next) if is_export => (next, None),
        next => (end, next.map(|_| Note::Assignment)),
    };
    let value = line[..end].trim();
    let is_for_shell = is_export && value.contains(['\\', ';', '"', '\'']);
    Some((value.into(), note.or(is_for_shell.then_some(Note::Shell)), &text[end..]))
}

/// Reads a value after its opening quote. Its backslashes are escapes only if all of them can be,
/// and it is no path on a drive or a share of Windows.
fn double_quoted(text: &str) -> Option<(String, Option<Note>, &str)> {
    let is_path = match text.as_bytes() {
        [drive, b':', b'\\', next, ..] => drive.is_ascii_alphabetic() && *next != b'\\',
        [b'\\', b'\\', next, ..] => next.is_ascii_alphanumeric(),
        [b'.', b'\\', next, ..] | [b'.', b'.', b'\\', next, ..] => *next != b'\\',
        _ => false,
    };
    if is_path {
        return text.split_once('"').map(|(path, rest)| (path.into(), Some(Note::Verbatim), rest));
    }
    let (mut value, mut letters, mut are_escapes) = (String::new(), text.chars(), true);
    loop {
        match letters.next()? {
            '"' => break,
            '\\' => match letters.next()? {
                'n' => value.push('\n'),
                'r' => value.push('\r'),
                letter @ ('"' | '\\' | '$') => value.push(letter),
                _ => are_escapes = false,
            },
            letter => value.push(letter),
        }
    }
    let (rest, written) = (letters.as_str(), &text[..text.len() - letters.as_str().len() - 1]);
    Some(match are_escapes {
        true => (value, written.contains('\\').then_some(Note::Unescaped), rest),
        false => (written.replace("\\\"", "\""), Some(Note::Verbatim), rest),
    })
}
