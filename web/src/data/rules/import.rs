//! Recognises the files that can be imported, and groups changes of keys in transactions.

use api::Bytes;
use api::limits::{REQUEST_BYTES, TXN_OPS};

/// The size limit for the keys and values of one transaction. A larger pair is sent on its own.
const BATCH_BYTES: usize = REQUEST_BYTES / 2;

/// A key and its value.
pub type Pair = (Bytes, Bytes);

/// The number of changes that fit into one transaction, from their sizes; 0 if the first one needs
/// a transaction of its own.
pub fn batch_len(sizes: impl Iterator<Item = usize>) -> usize {
    let mut sum = 0;
    let fits = |size: &usize| {
        sum += size;
        sum <= BATCH_BYTES
    };
    sizes.take(TXN_OPS).take_while(fits).count()
}

/// Whether the name of a dropped file says that it has keys as text, and is not a backup.
pub fn is_text_file(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    const SUFFIXES: &str = "json jsonl jsonc yaml yml env txt properties ini toml conf cfg csv tsv";
    let mut suffixes = name.split('.').skip(1);
    !name.ends_with(".db") && suffixes.any(|suffix| SUFFIXES.split(' ').any(|text| text == suffix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_use_the_limits() {
        assert_eq!(batch_len([1; TXN_OPS + 1].into_iter()), TXN_OPS);
        assert_eq!(batch_len([BATCH_BYTES - 1, 1, 1].into_iter()), 2);
        assert_eq!(batch_len([BATCH_BYTES + 1, 1].into_iter()), 0);
    }
}
