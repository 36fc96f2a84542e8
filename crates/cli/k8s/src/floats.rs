//! Parses JSON with exact fractions. serde_json may be off in their last digit, unless it has a
//! feature that would enlarge every module of the page.

use serde_json::Value;

/// The beginning of a string that stands for a fraction: in JSON, and once it is parsed.
const MARK: (&str, &str) = (r"\u0000float ", "\0float ");

pub(crate) fn parse(json: &[u8]) -> Option<Value> {
    let text = str::from_utf8(json).ok()?;
    let mut value = serde_json::from_str(text).ok()?;
    if has_fraction(&value) && !text.contains(MARK.0) {
        value = serde_json::from_str(&with_quoted_fractions(text)).ok()?;
        unquote(&mut value);
    }
    Some(value)
}

fn has_fraction(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_fraction),
        Value::Object(fields) => fields.values().any(has_fraction),
        other => other.is_f64(),
    }
}

/// `text` is valid JSON.
fn with_quoted_fractions(text: &str) -> String {
    let (mut out, mut is_in_string, mut is_escaped) = (String::new(), false, false);
    let ends_token = |letter: char| {
        is_in_string ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        !is_in_string && (letter.is_ascii_whitespace() || "{}[]:,".contains(letter))
    };
    for piece in text.split_inclusive(ends_token) {
        let end = piece.find(|c: char| !c.is_ascii_digit() && !"+-.eE".contains(c));
        match piece.split_at(end.unwrap_or(piece.len())) {
            (number, rest) if number.contains(['.', 'e', 'E']) => {
                out += &format!("\"{}{number}\"{rest}", MARK.0);
            }
            _ => out += piece,
        }
    }
    out
}

fn unquote(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(unquote),
        Value::Object(fields) => fields.values_mut().for_each(unquote),
        Value::String(text)
            if let Some(Ok(number)) = text.strip_prefix(MARK.1).map(str::parse::<f64>) =>
        {
            *value = number.into();
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn fractions_keep_their_last_digit() {
        let text = r#"{"a":[0.9154780303837551,-123456789.12345679,1,true],"b\\":" 1.5,\" 2.5"}"#;
        assert_eq!(super::parse(text.as_bytes()).unwrap().to_string(), text);
    }
}
