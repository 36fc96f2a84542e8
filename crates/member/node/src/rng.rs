//! Random numbers from a seed, by splitmix64. They are good enough for election timeouts, and not
//! secret.

/// A deterministic random number generator.
#[derive(Clone, Debug)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub(crate) fn next(&mut self) -> u64 {
        splitmix64(&mut self.0)
    }

    /// A number in `[low, high)`.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.next() % (high - low).max(1)
    }
}

/// Advances the state of a generator, and returns its next number.
pub fn splitmix64(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    mix(*state)
}

/// Hashes several values into one.
pub(crate) fn mix_all(values: &[u64]) -> u64 {
    values.iter().fold(0, |hash, &value| mix(hash.wrapping_add(0x9e37_79b9_7f4a_7c15) ^ value))
}

fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// A hash that stands for a key, which may be large.
pub(crate) fn fingerprint(key: &[u8]) -> u64 {
    key.iter().fold(0, |hash, byte| splitmix64(&mut (hash ^ u64::from(*byte))))
}
