//! Parses JSON, with its numbers as they are written.

use serde_json::Value;

use super::tree::Node;

/// The documents of a text, which may have one in each line.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, String> {
    let documents = |text: &str| {
        let all = serde_json::Deserializer::from_str(text).into_iter::<Value>();
        all.collect::<Result<Vec<_>, _>>().map_err(|error| explain(text, &error))
    };
    // The text is parsed as it is first, so that an error has the right position.
    let fields: usize = documents(text)?.iter().map(count_fields).sum();
    let (text, colons) = quote_numbers(text);
    if colons > fields {
        return Err("a name occurs twice in one object".into());
    }
    Ok(documents(&text)?.into_iter().map(node).collect())
}

fn explain(text: &str, error: &serde_json::Error) -> String {
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
    let rest = line.as_bytes().get(error.column().saturating_sub(1)..).unwrap_or_default();
    match rest {
        [b'/', b'/' | b'*', ..] | [b'#', ..] => {
            format!("line {} has a comment, which JSON does not allow. Remove it", error.line())
        }
        _ => format!("it is not valid JSON: {error}"),
    }
}

fn node(value: Value) -> Node {
    match value {
        Value::Null => Node::Null,
        Value::String(text) => Node::Scalar(text.into()),
        Value::Array(items) => Node::List(items.into_iter().map(node).collect()),
        Value::Object(fields) => {
            Node::Map(fields.into_iter().map(|(name, value)| (name.into(), node(value))).collect())
        }
        other => Node::Scalar(other.to_string().into()),
    }
}

fn count_fields(value: &Value) -> usize {
    match value {
        Value::Object(fields) => fields.len() + fields.values().map(count_fields).sum::<usize>(),
        Value::Array(items) => items.iter().map(count_fields).sum(),
        _ => 0,
    }
}

/// Turns the numbers of valid JSON into strings, so that `1.10` and long ids stay as they are. Also
/// counts the fields, by their colons.
fn quote_numbers(text: &str) -> (String, usize) {
    let (mut quoted, mut colons) = (String::with_capacity(text.len()), 0);
    let (mut in_string, mut is_escaped, mut in_number) = (false, false, false);
    for letter in text.chars().chain([' ']) {
        let begins_number = !in_string && (letter.is_ascii_digit() || letter == '-');
        let is_number = begins_number || in_number && "+.eE".contains(letter);
        if is_number != in_number {
            quoted.push('"');
        }
        in_number = is_number;
        colons += usize::from(letter == ':' && !in_string);
        in_string ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        quoted.push(letter);
    }
    (quoted, colons)
}
