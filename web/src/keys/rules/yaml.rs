//! Recognises YAML.

/// Whether a text looks like YAML: it has several lines, and the first one that is not a comment
/// begins with a map key or a list item. JSON does not count.
pub fn is_likely(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim_end);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with('#') && *line != "---");
    let is_name = |line: &str| {
        let name = line.split_once(": ").map(|(name, _)| name).or_else(|| line.strip_suffix(':'));
        name.is_some_and(|name| !name.is_empty() && !name.contains([' ', '{', '"']))
    };
    let begins = |line: &str| line.starts_with("- ") || is_name(line);
    text.trim_end().contains('\n') && first.is_some_and(begins)
}

#[cfg(test)]
mod tests {
    use super::is_likely;

    #[test]
    fn yaml_is_recognized() {
        for text in
            ["a: 1\nb: 2", "# words\n---\napiVersion: v1\nkind: Pod", "- a\n- b\n", "a:\n  - 1"]
        {
            assert!(is_likely(text), "{text}");
        }
        for text in ["a: 1", "a: 1\n", "{\n  \"a\": 1\n}", "Dear all: hello\nthere", "", "one\ntwo"]
        {
            assert!(!is_likely(text), "{text}");
        }
    }
}
