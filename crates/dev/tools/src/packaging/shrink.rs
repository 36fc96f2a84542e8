//! Takes out of the files of a first visit what no browser needs.

use std::collections::BTreeMap;

use super::site::Files;
use super::size;

/// The glue code and the module of the page, which are always loaded as a pair.
const PAGE_FILES: [&str; 2] = ["kvorum_web.js", "kvorum_web_bg.wasm"];

/// The name of an import of wasm-bindgen begins with this, and ends with a hash of so many digits.
const IMPORT_START: &[u8] = b"__wbg_";
const HASH_DIGITS: usize = 16;

pub(super) fn first_load(files: &mut Files) {
    let is_source = |name: &str| name.ends_with(".js") || name.ends_with(".css");
    for (name, bytes) in files.iter_mut() {
        if let Some(text) = str::from_utf8(bytes).ok().filter(|_| is_source(name))
            && size::is_in_first_load(name)
            && let Some(code) = without_comments(text)
        {
            *bytes = code.into_bytes();
        }
    }
    let mut numbers = BTreeMap::new();
    for name in PAGE_FILES {
        if let Some(bytes) = files.get_mut(name) {
            number_imports(bytes, &mut numbers);
        }
    }
}

/// Removes the indentation, and the comments with which a line begins. All lines keep their
/// numbers. Returns `None` if a string may span lines, where neither can be told from its content.
fn without_comments(text: &str) -> Option<String> {
    let (mut code, mut is_in_comment) = (String::new(), false);
    for mut line in text.lines().map(str::trim_start) {
        if is_in_comment || line.starts_with("/*") {
            let rest = line.split_once("*/").map(|(_, rest)| rest);
            (is_in_comment, line) = (rest.is_none(), rest.unwrap_or_default());
        }
        if !line.starts_with("//") {
            // A comment that begins after code could end in a line that is removed.
            let opens_comment = line.rfind("/*") > line.rfind("*/");
            if line.matches('`').count() % 2 == 1 || line.ends_with('\\') || opens_comment {
                return None;
            }
            code += line;
        }
        code.push('\n');
    }
    Some(code)
}

/// Replaces the hashes in the names of imports, which cannot be compressed, by numbers of the same
/// length. `numbers` has the hashes so far for each name.
fn number_imports(bytes: &mut [u8], numbers: &mut BTreeMap<Vec<u8>, Vec<Vec<u8>>>) {
    let is_in_name = |byte: &&u8| byte.is_ascii_alphanumeric() || **byte == b'_';
    for start in 0..bytes.len() {
        if !bytes[start..].starts_with(IMPORT_START) {
            continue;
        }
        let length = bytes[start..].iter().take_while(is_in_name).count();
        let word = &mut bytes[start..start + length];
        let (name, hash) = word.split_at_mut(length.saturating_sub(HASH_DIGITS));
        if name.ends_with(b"_") && hash.iter().all(u8::is_ascii_hexdigit) {
            let known = numbers.entry(name.to_vec()).or_default();
            let number = known.iter().position(|other| other == hash).unwrap_or_else(|| {
                known.push(hash.to_vec());
                known.len() - 1
            });
            hash.copy_from_slice(format!("{number:0HASH_DIGITS$}").as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Files, first_load, without_comments};

    #[test]
    fn comments_go_and_lines_stay() {
        let text = "// `a\n  /** b\n   * c */\n  /** @type {T} */ (d)('//'); // e\n* {}\n";
        assert_eq!(without_comments(text).as_deref(), Some("\n\n\n (d)('//'); // e\n* {}\n"));
    }

    #[test]
    fn a_file_with_a_string_of_several_lines_stays_whole() {
        for text in ["a = `\n  // b\n`;", "a = '\\\n  b';", "a; /* b\n// */"] {
            assert_eq!(without_comments(text), None);
        }
    }

    #[test]
    fn an_import_gets_one_name_in_both_files() {
        let [a, b] = ["__wbg_get_0123456789abcdef", "__wbg_get_fedcba9876543210"];
        let mut files = Files::from([
            ("kvorum_web.js".into(), format!("{a}: {b}: __wbg_init\n").into()),
            ("kvorum_web_bg.wasm".into(), format!("{b}\0").into()),
        ]);
        first_load(&mut files);
        let [a, b] = ["__wbg_get_0000000000000000", "__wbg_get_0000000000000001"];
        assert_eq!(files["kvorum_web.js"], format!("{a}: {b}: __wbg_init\n").into_bytes());
        assert_eq!(files["kvorum_web_bg.wasm"], format!("{b}\0").into_bytes());
    }
}
