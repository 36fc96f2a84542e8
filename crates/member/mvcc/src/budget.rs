//! Limits the work of one turn: the time for which a request runs before it yields to others.

/// The estimated bytes of key-value pairs that one turn may read.
const BYTES: usize = 1024 * 1024;

/// The work that one turn may still do. A large request pauses when the budget is spent, and
/// continues in a later turn.
#[derive(Debug)]
pub struct Budget {
    keys: usize,
    bytes: usize,
}

impl Budget {
    /// A budget of `keys` key lookups (at least one), and a megabyte of keys and values.
    #[must_use]
    pub fn new(keys: usize) -> Self {
        Self { keys: keys.max(1), bytes: BYTES }
    }

    pub(crate) fn of_bytes(bytes: usize) -> Self {
        Self { keys: usize::MAX, bytes }
    }

    pub(crate) fn unlimited() -> Self {
        Self { keys: usize::MAX, bytes: usize::MAX }
    }

    /// Whether the turn has to end.
    #[must_use]
    pub fn is_spent(&self) -> bool {
        self.keys == 0 || self.bytes == 0
    }

    /// The lookups that are left.
    pub(crate) fn keys(&self) -> usize {
        self.keys
    }

    /// The pairs of this size that the turn can still read, and their bytes.
    pub(crate) fn remaining(&self, pair_bytes: usize) -> (usize, usize) {
        let bytes = self.bytes.min(BYTES);
        (self.keys.min(bytes.div_ceil(pair_bytes.max(1))), bytes)
    }

    /// Spends the rest of the budget, which ends the turn.
    pub fn exhaust(&mut self) {
        self.keys = 0;
    }

    /// Spends the cost of `keys` lookups.
    pub fn spend_keys(&mut self, keys: usize) {
        self.keys = self.keys.saturating_sub(keys);
    }

    /// Spends the cost of one lookup, which may have found nothing, and of the bytes that it read.
    pub fn spend(&mut self, bytes: usize) {
        self.keys = self.keys.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}
