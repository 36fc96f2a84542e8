//! The range of keys that begin with a prefix.

use bytes::Bytes;

/// The lowest key. As the end of a range it means that there is no end.
const ZERO: Bytes = Bytes::from_static(&[0]);

/// The end of the range of all keys with this prefix.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    match prefix.iter().rposition(|&byte| byte < 0xff) {
        Some(last) => {
            let mut end = prefix[..=last].to_vec();
            end[last] += 1;
            end.into()
        }
        None => ZERO,
    }
}

/// The range of all keys with this prefix; all keys if it is empty.
#[must_use]
pub fn prefix_range(prefix: &Bytes) -> (Bytes, Bytes) {
    let key = if prefix.is_empty() { ZERO } else { prefix.clone() };
    (key, prefix_end(prefix))
}
