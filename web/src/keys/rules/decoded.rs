//! The readable form of a value that is hard to read as it is stored.

use crate::keys::rules::json;

/// JSON in one line is shown with indentation from this length on.
const LONG_JSON_BYTES: usize = 120;
/// The most lines that are shown. A browser needs long to lay out many more.
const LINES_MAX: usize = 2000;

/// Long JSON with indentation; `None` for any other value.
pub fn text(value: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(value).ok()?.trim_end();
    let is_hard_to_read = text.len() >= LONG_JSON_BYTES && !text.contains('\n');
    let mut pretty = is_hard_to_read.then(|| json::pretty(text))??;
    if let Some((end, _)) = pretty.match_indices('\n').nth(LINES_MAX - 1) {
        pretty.truncate(end);
        pretty += "\n… Download saves the rest.";
    }
    Some(pretty)
}

/// The name of the file in which a key's value is saved.
pub fn file_name(key: &[u8]) -> String {
    let key = String::from_utf8_lossy(key);
    let last = key.rsplit('/').find(|part| !part.is_empty()).unwrap_or("value");
    last.chars().take(100).map(|c| if c.is_control() { '_' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_json_that_is_hard_to_read_is_indented() {
        let long = format!(r#"{{"a":"{}"}}"#, "x".repeat(LONG_JSON_BYTES));
        let indented = text(long.as_bytes()).unwrap();
        assert_eq!(indented.lines().count(), 3);
        assert_eq!(
            [text(indented.as_bytes()), text(br#"{"a":1}"#), text(b"\xff")],
            [None, None, None]
        );
    }

    #[test]
    fn a_file_is_named_after_the_end_of_its_key() {
        assert_eq!(
            [b"/a/tls.crt" as &[u8], b"a/b/", b"/"].map(file_name),
            ["tls.crt", "b", "value"]
        );
    }
}
