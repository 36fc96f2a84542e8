//! Writes YAML in the layout of Go's yaml.v2, which kubectl uses.

use serde_json::Value;

use super::scalar::{Style, escape, needs_escape};

/// The column after which a long string goes on in the next line, at its next space.
const WIDTH: usize = 80;
/// The most bytes of a key that is written without `?`.
const SIMPLE_KEY_BYTES: usize = 128;

/// A document, without `---`.
#[must_use]
pub fn yaml(value: &Value) -> String {
    let mut writer = Writer::default();
    writer.node(value, 0);
    writer.start_line(0);
    writer.out
}

#[derive(Default)]
struct Writer {
    out: String,
    column: usize,
}

impl Writer {
    fn write(&mut self, text: &str) {
        self.out += text;
        self.column += text.chars().count();
    }

    fn break_line(&mut self) {
        self.out.push('\n');
        self.column = 0;
    }

    /// Goes to this column, in a new line unless only indentation and `- ` precede it in this one.
    fn start_line(&mut self, indent: usize) {
        if self.column > indent {
            self.break_line();
        }
        self.write(&" ".repeat(indent - self.column));
    }

    fn node(&mut self, value: &Value, indent: usize) {
        match value {
            Value::Object(fields) if !fields.is_empty() => {
                let mut fields: Vec<_> = fields.iter().collect();
                fields.sort_by_cached_key(|(key, _)| natural_order(key));
                fields.into_iter().for_each(|(key, value)| self.field(key, value, indent));
            }
            Value::Array(items) if !items.is_empty() => {
                for item in items {
                    self.start_line(indent);
                    self.write("- ");
                    self.node(item, indent + 2);
                }
            }
            Value::String(text) => self.string(text, Some(indent.max(2))),
            other => self.write(&other.to_string()),
        }
    }

    fn field(&mut self, key: &str, value: &Value, indent: usize) {
        self.start_line(indent);
        if key.len() > SIMPLE_KEY_BYTES || key.contains('\n') {
            self.write("? ");
            self.string(key, Some(indent + 2));
            self.start_line(indent);
            self.write(": ");
            return self.node(value, indent + 2);
        }
        self.string(key, None);
        self.write(":");
        match value {
            Value::Object(fields) if !fields.is_empty() => self.break_line(),
            Value::Array(items) if !items.is_empty() => return self.node(value, indent),
            _ => self.write(" "),
        }
        self.node(value, indent + 2);
    }

    /// Writes a string, whose further lines have this indentation. Without one, it has one line.
    fn string(&mut self, text: &str, indent: Option<usize>) {
        let style = Style::of(text);
        let quote = match style {
            Style::Literal => return self.literal(text, indent.unwrap_or_default()),
            Style::Plain => "",
            Style::SingleQuoted => "'",
            Style::DoubleQuoted => "\"",
        };
        self.write(quote);
        for (at, letter) in text.char_indices() {
            let (before, after) = (&text[..at], &text[at + letter.len_utf8()..]);
            let is_between = !before.is_empty() && !before.ends_with(' ') && !after.is_empty();
            let folds = is_between && self.column > WIDTH;
            match (letter, style, indent) {
                (' ', _, Some(indent)) if folds && (quote == "\"" || !after.starts_with(' ')) => {
                    self.break_line();
                    self.start_line(indent);
                    self.write(if after.starts_with(' ') { "\\" } else { "" });
                }
                ('\'', Style::SingleQuoted, _) => self.write("''"),
                (_, Style::DoubleQuoted, _) if needs_escape(letter) || "\"\\".contains(letter) => {
                    self.write(&escape(letter));
                }
                _ => self.write(letter.encode_utf8(&mut [0; 4])),
            }
        }
        self.write(quote);
    }

    fn literal(&mut self, text: &str, indent: usize) {
        self.write(if text.starts_with([' ', '\n']) { "|2" } else { "|" });
        self.write(match text.strip_suffix('\n') {
            None => "-",
            Some(rest) if rest.is_empty() || rest.ends_with('\n') => "+",
            Some(_) => "",
        });
        for line in text.split('\n') {
            self.break_line();
            if !line.is_empty() {
                self.start_line(indent);
                self.write(line);
            }
        }
    }
}

/// The order of keys: other characters, then numbers by their value, then letters.
fn natural_order(key: &str) -> Vec<(u8, u64, usize)> {
    let (mut order, mut rest) = (Vec::new(), key);
    while let Some(letter) = rest.chars().next() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        order.push(match digits {
            0 => (if letter.is_alphabetic() { 2 } else { 0 }, letter.into(), 0),
            _ => (1, rest[..digits].parse().unwrap_or(u64::MAX), digits),
        });
        rest = &rest[digits.max(letter.len_utf8())..];
    }
    order
}
