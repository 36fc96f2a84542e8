//! Makes the names by which the page's module imports its glue code easier to compress.

use std::collections::BTreeMap;

use super::site::Files;

/// The glue code and the module of the page, which are always loaded as a pair.
const PAGE_FILES: [&str; 2] = ["kvorum_web.js", "kvorum_web_bg.wasm"];

/// The name of an import of wasm-bindgen begins with this, and ends with a hash of so many digits.
const IMPORT_START: &[u8] = b"__wbg_";
const HASH_DIGITS: usize = 16;

pub(super) fn shorten(files: &mut Files) {
    let mut numbers = BTreeMap::new();
    for name in PAGE_FILES {
        if let Some(bytes) = files.get_mut(name) {
            number_imports(bytes, &mut numbers);
        }
    }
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
    use super::{Files, shorten};

    #[test]
    fn an_import_gets_one_name_in_both_files() {
        let [a, b] = ["__wbg_get_0123456789abcdef", "__wbg_get_fedcba9876543210"];
        let mut files = Files::from([
            ("kvorum_web.js".into(), format!("{a}: {b}: __wbg_init\n").into()),
            ("kvorum_web_bg.wasm".into(), format!("{b}\0").into()),
        ]);
        shorten(&mut files);
        let [a, b] = ["__wbg_get_0000000000000000", "__wbg_get_0000000000000001"];
        assert_eq!(files["kvorum_web.js"], format!("{a}: {b}: __wbg_init\n").into_bytes());
        assert_eq!(files["kvorum_web_bg.wasm"], format!("{b}\0").into_bytes());
    }
}
