//! Validates and formats JSON. The order of keys and the notation of numbers do not change.

use serde::de::IgnoredAny;

/// The error in a text that looks like JSON. `None` if it is valid, or not JSON at all.
pub fn syntax_error(text: &str) -> Option<String> {
    let error = looks_like_json(text).then(|| serde_json::from_str::<IgnoredAny>(text).err())??;
    Some(format!("Invalid JSON: {error}."))
}

/// Whether a text begins like an object or an array.
pub fn looks_like_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '['])
}

/// Pretty-prints an object or an array. `None` for any other text.
pub fn pretty(text: &str) -> Option<String> {
    if !looks_like_json(text) || syntax_error(text).is_some() {
        return None;
    }
    let mut out = String::with_capacity(text.len() * 2);
    let (mut depth, mut rest) = (0, text.trim());
    while let Some(first) = rest.chars().next() {
        let length = if first == '"' { string_length(rest) } else { first.len_utf8() };
        let (token, after) = rest.split_at(length);
        rest = after.trim_start();
        match first {
            '{' | '[' if rest.starts_with(['}', ']']) => {
                out.push(first);
                out.push_str(&rest[..1]);
                rest = rest[1..].trim_start();
            }
            '{' | '[' => {
                depth += 1;
                out.push(first);
                new_line(&mut out, depth);
            }
            '}' | ']' => {
                depth -= 1;
                new_line(&mut out, depth);
                out.push(first);
            }
            ',' => {
                out.push(first);
                new_line(&mut out, depth);
            }
            ':' => out.push_str(": "),
            _ => out.push_str(token),
        }
    }
    Some(out)
}

/// The length of the string at the beginning of a text, including its quotes.
pub fn string_length(text: &str) -> usize {
    let mut escaped = false;
    for (at, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' => return at + 1,
            _ => {}
        }
    }
    text.len()
}

fn new_line(out: &mut String, depth: usize) {
    out.push('\n');
    out.push_str(&"  ".repeat(depth));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_white_space_changes() {
        let text = r#" {"b":1.10,"a":[true, {"x\" {":null}],"e":{ },"n":12345678901234567890} "#;
        let pretty = pretty(text).expect("the JSON is valid");
        let lines = [
            "{",
            "  \"b\": 1.10,",
            "  \"a\": [",
            "    true,",
            "    {",
            "      \"x\\\" {\": null",
            "    }",
            "  ],",
            "  \"e\": {},",
            "  \"n\": 12345678901234567890",
            "}",
        ];
        assert_eq!(pretty, lines.join("\n"));
        assert_eq!(super::pretty(&pretty).as_ref(), Some(&pretty));
    }

    #[test]
    fn invalid_json_is_reported() {
        assert_eq!((syntax_error("value1"), pretty("value1"), pretty("12")), (None, None, None));
        let why = syntax_error("{\"a\": 1,}").expect("the trailing comma is an error");
        assert!(why.contains("line 1 column 9"), "{why}");
        assert_eq!(pretty("{\"a\": 1,}"), None);
    }
}
