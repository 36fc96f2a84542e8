//! A hash of the inputs of a build step, to detect whether they have changed.

use sha2::{Digest as _, Sha256};

/// Collects named parts into one hash.
#[derive(Default)]
pub(crate) struct Digest(Sha256);

impl Digest {
    /// Adds a part. Its length is hashed too, so that the boundaries of parts affect the hash.
    pub(crate) fn add(&mut self, name: &str, bytes: &[u8]) -> &mut Self {
        for part in [name.as_bytes(), bytes] {
            self.0.update((part.len() as u64).to_le_bytes());
            self.0.update(part);
        }
        self
    }

    /// The first 16 hexadecimal digits, which are enough to distinguish builds.
    pub(crate) fn hex(&self) -> String {
        self.0.clone().finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::Digest;

    #[test]
    fn adjacent_parts_are_hashed_separately() {
        let hex = |name: &str, bytes: &[u8]| Digest::default().add(name, bytes).hex();
        assert_ne!(hex("ab", b"c"), hex("a", b"bc"));
        assert_eq!(hex("a", b"b"), hex("a", b"b"));
        assert_eq!(hex("", b"").len(), 16);
    }
}
