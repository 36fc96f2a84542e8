//! Colours JSON and YAML.

use crate::keys::rules::json;

/// The most lines that get colours and numbers. Each part of a line is an element of the page.
const LINES_MAX: usize = 3000;

/// The largest text that is coloured while it is edited: each keystroke draws all of it.
const EDITED_BYTES_MAX: usize = 32_000;
const EDITED_LINES_MAX: usize = 1000;

/// The syntax of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Syntax {
    /// Text without colours.
    Plain,
    /// JSON, valid or not.
    Json,
    /// YAML in block style.
    Yaml,
}

/// Whether a text is small enough to be coloured at each keystroke.
pub fn is_quick(text: &str) -> bool {
    text.len() <= EDITED_BYTES_MAX && text.lines().count() <= EDITED_LINES_MAX
}

/// A text as HTML: an element for each line, and in it one for each coloured part.
pub fn html(text: &str, syntax: Syntax) -> String {
    let end = text.split_inclusive('\n').take(LINES_MAX).map(str::len).sum();
    let (text, rest) = text.split_at(end);
    let parts = match syntax {
        Syntax::Plain => vec![("", text)],
        Syntax::Json => json_parts(text),
        Syntax::Yaml => parts(text),
    };
    let mut html = String::from("<div>");
    for (class, part) in parts {
        for piece in part.split_inclusive('\n') {
            html += &match class {
                "" => escaped(piece),
                _ => format!("<span class={class}>{}</span>", escaped(piece)),
            };
            html += if piece.ends_with('\n') { "</div><div>" } else { "" };
        }
    }
    html + &escaped(rest) + "</div>"
}

/// A text as the content of an HTML element.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// The parts of JSON, each with its CSS class. Together they are the text.
fn json_parts(mut text: &str) -> Vec<(&'static str, &str)> {
    let is_sign = |c: char| c.is_whitespace() || "{}[],:".contains(c);
    let mut parts = Vec::new();
    while let Some(first) = text.chars().next() {
        let length = match first {
            '"' => Some(json::string_length(text)),
            _ => text.find(|c| c == '"' || is_sign(c) != is_sign(first)),
        };
        let (part, rest) = text.split_at(length.unwrap_or(text.len()));
        let class = match first {
            '"' if rest.trim_start().starts_with(':') => "key",
            '"' => "text",
            _ if is_sign(first) => "",
            _ => "literal",
        };
        parts.push((class, part));
        text = rest;
    }
    parts
}

/// The parts of YAML, each with its CSS class. Together they are the text.
fn parts(yaml: &str) -> Vec<(&'static str, &str)> {
    let mut parts = Vec::new();
    // The column of the key whose value may go on in the lines that are indented further.
    let mut scalar = None;
    for line in yaml.split_inclusive('\n') {
        let mut text = line.trim_start_matches(' ');
        let indent = line.len() - text.len();
        if scalar.is_some_and(|column| indent > column || text == "\n") {
            parts.push(("text", line));
            continue;
        } else if text.starts_with('#') {
            parts.push(("comment", line));
            continue;
        }
        text = text.trim_start_matches("- ");
        let column = line.len() - text.len();
        let (key, after) = text.split_at(key_length(text));
        let (colon, value) = after.split_at(usize::from(!key.is_empty()));
        let is_literal = ["true", "false", "null", "{}", "[]"].contains(&value.trim())
            || value.trim().bytes().all(|byte| byte.is_ascii_digit() || b"-.".contains(&byte));
        let class = if is_literal { "literal" } else { "text" };
        parts.extend([("", &line[..column]), ("key", key), ("", colon), (class, value)]);
        let parent = if key.is_empty() { column.saturating_sub(2) } else { column };
        scalar = (!value.trim().is_empty()).then_some(parent);
    }
    parts.retain(|(_, text)| !text.is_empty());
    parts
}

/// The length of the key with which a line begins; 0 if it has none.
fn key_length(line: &str) -> usize {
    let quote = line.chars().next().filter(|first| ['"', '\''].contains(first));
    let from = quote.map_or(0, |quote| line[1..].find(quote).map_or(line.len(), |at| at + 2));
    let is_end = |at: &usize| line[at + 1..].starts_with([' ', '\n']);
    let colon = line[from..].match_indices(':').map(|(at, _)| from + at).find(is_end);
    colon.filter(|at| quote.is_none() || *at == from).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_gets_colours_and_stays_text() {
        let lines = [
            "<div>{<span class=key>\"&lt;b>\"</span>: <span class=literal>1</span>,\n</div>",
            "<div><span class=text>\"&amp;\\\"</span></div>",
        ];
        assert_eq!(html("{\"<b>\": 1,\n\"&\\\"", Syntax::Json), lines.concat());
    }

    #[test]
    fn colours_end_at_their_limits() {
        let quick = ["x".repeat(EDITED_BYTES_MAX), "\n".repeat(EDITED_LINES_MAX)];
        assert!(quick.iter().all(|text| is_quick(text) && !is_quick(&format!("{text}\n"))));
        let long = html(&"a: <\n".repeat(LINES_MAX + 2), Syntax::Yaml);
        assert_eq!(long.matches("<div>").count(), LINES_MAX + 1);
        assert!(long.ends_with("<div>a: &lt;\na: &lt;\n</div>"));
    }

    #[test]
    fn keys_are_told_from_texts_that_look_like_them() {
        let yaml = "# a: b\ndata:\n  file: |\n    x: 1\n\n    # y\n  \"on\": 2\nargs:\n- 'a: b'\n\
                    - f:name: é\n  last: true\n";
        let parts = parts(yaml);
        let of = |class| Vec::from_iter(parts.iter().filter(|it| it.0 == class).map(|it| it.1));
        assert_eq!(of("key"), ["data", "file", "\"on\"", "args", "f:name", "last"]);
        assert_eq!(of("comment"), ["# a: b\n"]);
        assert!(of("literal").contains(&" 2\n") && of("text").contains(&"    x: 1\n"));
        for text in [yaml, &yaml.repeat(LINES_MAX), "\"", "a:", ": b", ""] {
            assert_eq!(String::from_iter(super::parts(text).iter().map(|part| part.1)), text);
        }
    }
}
