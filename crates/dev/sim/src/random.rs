//! Random numbers from a seed, the same on every platform.

/// A random number generator (splitmix64).
#[derive(Clone, Debug)]
pub struct Random(u64);

impl Random {
    /// The generator for a seed.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// The next number.
    pub fn next_u64(&mut self) -> u64 {
        node::splitmix64(&mut self.0)
    }

    /// A number in `[low, high)`; `low` if that range is empty.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.next_u64() % high.saturating_sub(low).max(1)
    }

    /// One of the items, if there are any.
    pub fn pick<T: Clone>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.between(0, items.len() as u64) as usize).cloned()
    }

    /// One of the items, each as often as its weight says, if there are any.
    pub fn pick_weighted<T: Copy>(&mut self, items: &[(T, u64)]) -> Option<T> {
        let mut draw = self.between(0, items.iter().map(|(_, weight)| weight).sum());
        let found = items.iter().find(|(_, weight)| {
            let is_hit = draw < *weight;
            draw = draw.saturating_sub(*weight);
            is_hit
        });
        found.map(|(item, _)| *item)
    }

    /// Returns true with a probability of `cases` in 1000.
    pub fn in_1000(&mut self, cases: u64) -> bool {
        self.next_u64() % 1000 < cases
    }
}

/// A hash of numbers and bytes, the same on every platform. It is not cryptographic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest(u64);

impl Digest {
    /// Adds a number.
    pub fn number(&mut self, number: u64) {
        self.0 = Random::new(self.0 ^ number).next_u64();
    }

    /// Adds bytes, prefixed with their length.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.number(u64::from_le_bytes(word));
        }
    }

    /// The hash of everything that was added.
    #[must_use]
    pub fn value(&self) -> u64 {
        self.0
    }
}
