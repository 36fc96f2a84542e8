//! Makes the names by which a wasm module imports from its JavaScript smaller to download.
//!
//! wasm-bindgen ends each with a hash, as in `__wbg_send_5f3a9c01d27be844`. Hashes do not compress,
//! and both files have them. Zeros in their place do, and leave all lengths in the module valid.

use std::collections::BTreeMap;

const PREFIX: &[u8] = b"__wbg_";
const HASH_DIGITS: usize = 16;
/// The digits that stay. They tell apart the imports with one name, and those of other builds.
const KEPT_DIGITS: usize = 3;

/// Replaces the ends of the hashes with zeros in both files, where the names stay distinct.
pub(super) fn zero_hashes(glue: &mut [u8], wasm: &mut [u8]) {
    let mut by_start: BTreeMap<Vec<u8>, Vec<Vec<u8>>> = BTreeMap::new();
    let words = glue.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    for name in words.filter(|word| has_hash(word)) {
        let names = by_start.entry(name[..kept(name)].to_vec()).or_default();
        if !names.iter().any(|known| known == name) {
            names.push(name.to_vec());
        }
    }
    let names: Vec<_> = by_start.into_values().filter(|names| names.len() == 1).flatten().collect();
    for file in [glue, wasm] {
        for at in 0..file.len() {
            if file[at..].starts_with(PREFIX)
                && let Some(name) = names.iter().find(|name| file[at..].starts_with(name))
            {
                file[at + kept(name)..at + name.len()].fill(b'0');
            }
        }
    }
}

fn has_hash(word: &[u8]) -> bool {
    let last = word.rsplit(|byte| *byte == b'_').next().unwrap_or_default();
    word.starts_with(PREFIX) && last.len() == HASH_DIGITS && last.iter().all(u8::is_ascii_hexdigit)
}

/// The length of the part of a name that stays.
fn kept(name: &[u8]) -> usize {
    name.len() - HASH_DIGITS + KEPT_DIGITS
}

#[cfg(test)]
mod tests {
    #[test]
    fn both_files_get_the_same_names_and_these_stay_distinct() {
        let similar = "__wbg_b_abc1111111111111 __wbg_b_abc2222222222222 __wbg_init";
        let mut glue = format!("{{ __wbg_a_123456789abcdef1: f }} {similar}").into_bytes();
        let mut wasm = b"\x18__wbg_a_123456789abcdef1a".to_vec();
        super::zero_hashes(&mut glue, &mut wasm);
        assert_eq!(glue, format!("{{ __wbg_a_1230000000000000: f }} {similar}").as_bytes());
        assert_eq!(wasm, b"\x18__wbg_a_1230000000000000a");
    }
}
