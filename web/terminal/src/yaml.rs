//! Checks YAML, and reformats it with two spaces per level. Only white space changes, not comments
//! or the notation of values.

use serde_yaml_ng::Value;
use text_file::yaml::{Error, documents};

/// The number of spaces per level.
const INDENT: usize = 2;
/// The nesting of `[` and `{`. The parser takes quadratic time before it applies its lower limit.
const BRACKET_DEPTH: usize = 1000;

/// Reformats a text with one or several documents. If this would change its meaning, the text is
/// returned unchanged.
///
/// # Errors
/// Fails if the text is not valid YAML. The error contains the reason and the position.
pub(crate) fn formatted(text: &str) -> Result<String, Error> {
    let before = parse(text)?;
    let formatted = indented(text);
    Ok(if parse(&formatted).is_ok_and(|after| after == before) { formatted } else { text.into() })
}

/// The documents of a text.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, Error> {
    let mut depths = text.bytes().scan(0_usize, |depth, byte| {
        *depth += usize::from(matches!(byte, b'[' | b'{'));
        *depth = depth.saturating_sub(usize::from(matches!(byte, b']' | b'}')));
        Some(*depth)
    });
    if depths.any(|depth| depth > BRACKET_DEPTH) {
        return Err(Error::Invalid(serde::de::Error::custom("recursion limit exceeded")));
    }
    documents(text.as_bytes()).collect()
}

fn indented(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    // The indentations of the surrounding levels, beginning with the outermost.
    let mut levels: Vec<usize> = Vec::new();
    // The block scalar (`|` or `>`) that is being copied. Its lines all shift by the same amount.
    let mut block: Option<Block> = None;
    for line in text.lines() {
        let (content, spaces) = (line.trim(), line.len() - line.trim_start().len());
        if content.is_empty() {
            out.push('\n');
            continue;
        }
        if let Some(block) = block.as_mut().filter(|block| spaces > block.parent_indent) {
            let old_indent = *block.old_indent.get_or_insert(spaces);
            let new_indent = block.new_indent + spaces.saturating_sub(old_indent);
            out += &format!("{:new_indent$}{}\n", "", &line[spaces..]);
            continue;
        }
        block = None;
        while levels.last().is_some_and(|level| *level > spaces) {
            levels.pop();
        }
        if levels.last() != Some(&spaces) {
            levels.push(spaces);
        }
        let mut new_indent = (levels.len() - 1) * INDENT;
        out += &" ".repeat(new_indent);
        let (mut rest, mut column) = (content, spaces);
        while let Some(item) = rest.strip_prefix("- ") {
            out += "- ";
            column += rest.len() - item.trim_start().len();
            rest = item.trim_start();
            levels.push(column);
            new_indent += INDENT;
        }
        out += rest;
        out.push('\n');
        if opens_block(rest) {
            block = Some(Block {
                parent_indent: spaces,
                new_indent: new_indent + INDENT,
                old_indent: None,
            });
        }
    }
    if !text.ends_with('\n') {
        out.pop();
    }
    out
}

/// A block scalar.
struct Block {
    /// The original indentation of the line with the `|` or `>`.
    parent_indent: usize,
    /// The new indentation of the scalar's first line.
    new_indent: usize,
    /// The original indentation of the scalar's first line.
    old_indent: Option<usize>,
}

/// Whether a line opens a block scalar: `|` or `>`, with optional chomping and indentation marks.
fn opens_block(line: &str) -> bool {
    let last = line.rsplit(' ').next().unwrap_or_default();
    last.starts_with(['|', '>']) && last[1..].chars().all(|c| "+-0123456789".contains(c))
}

#[cfg(test)]
mod tests {
    use super::formatted;

    #[test]
    fn only_indentation_changes() {
        let text = [
            "# a pod",
            "kind: Pod",
            "spec:",
            "    mode: 0644   # octal",
            "    list:",
            "    -   name: a",
            "        port: 1.10",
            "    - b",
            "    script: |",
            "          one",
            "            two",
            "",
            "          three",
            "    last: yes",
            "---",
            "a:   {b: 1}",
            "",
        ];
        let expected = [
            "# a pod",
            "kind: Pod",
            "spec:",
            "  mode: 0644   # octal",
            "  list:",
            "  - name: a",
            "    port: 1.10",
            "  - b",
            "  script: |",
            "    one",
            "      two",
            "",
            "    three",
            "  last: yes",
            "---",
            "a:   {b: 1}",
            "",
        ];
        let formatted = formatted(&text.join("\n")).expect("valid YAML");
        assert_eq!(formatted, expected.join("\n"));
        assert_eq!(super::formatted(&formatted).expect("valid YAML"), formatted);
        assert_eq!(super::formatted("a: 1\nb: 2").expect("valid YAML"), "a: 1\nb: 2");
    }

    #[test]
    fn ambiguous_texts_are_left_alone() {
        let text = "a: \"one\n     two\"\nb:\n        - |2\n            x\n";
        assert_eq!(
            super::parse(&formatted(text).expect("valid YAML")).ok(),
            super::parse(text).ok()
        );
    }

    #[test]
    fn errors_are_reported() {
        let why = formatted("a: 1\nb: [1, 2\n").expect_err("a bracket is missing").to_string();
        assert!(why.contains("line"), "{why}");
        assert!(formatted("a: 1\n\tb: 2\n").is_err());
    }
}
