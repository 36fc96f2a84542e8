//! An ordered map of small values that takes little more memory than its entries. A `BTreeMap`
//! takes nearly twice as much, and a sleeping member has four entries for each lease.

/// The most entries of a chunk, and the number by which its capacity grows.
const CHUNK_ENTRIES: usize = 128;
const GROWTH_ENTRIES: usize = 8;

/// A map that is a list of short sorted lists.
#[derive(Clone, Debug)]
pub struct DenseMap<K, V> {
    /// Invariant: no chunk is empty, and all keys are in order.
    chunks: Vec<Chunk<K, V>>,
    len: usize,
}

/// Keys and values are apart, so that no entry is padded.
#[derive(Clone, Debug)]
struct Chunk<K, V> {
    keys: Vec<K>,
    values: Vec<V>,
}

impl<K, V> Default for DenseMap<K, V> {
    fn default() -> Self {
        Self { chunks: Vec::new(), len: 0 }
    }
}

impl<K: Ord + Copy, V: Copy> DenseMap<K, V> {
    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The value of a key.
    pub fn get(&self, key: K) -> Option<V> {
        let chunk = self.chunks.get(self.chunk_of(key))?;
        Some(chunk.values[chunk.keys.binary_search(&key).ok()?])
    }

    /// All entries, in the order of their keys.
    pub fn iter(&self) -> impl Iterator<Item = (K, V)> + Clone {
        let chunks = self.chunks.iter();
        chunks.flat_map(|chunk| chunk.keys.iter().copied().zip(chunk.values.iter().copied()))
    }

    /// Adds an entry, or replaces its value.
    pub fn insert(&mut self, key: K, value: V) {
        if self.chunks.is_empty() {
            self.chunks.push(Chunk { keys: Vec::new(), values: Vec::new() });
        }
        let index = self.chunk_of(key);
        let chunk = &mut self.chunks[index];
        let at = match chunk.keys.binary_search(&key) {
            Ok(at) => return chunk.values[at] = value,
            Err(at) => at,
        };
        if chunk.keys.len() == chunk.keys.capacity() {
            chunk.keys.reserve_exact(GROWTH_ENTRIES);
            chunk.values.reserve_exact(GROWTH_ENTRIES);
        }
        chunk.keys.insert(at, key);
        chunk.values.insert(at, value);
        self.len += 1;
        if chunk.keys.len() >= CHUNK_ENTRIES {
            let half = CHUNK_ENTRIES / 2;
            let keys = chunk.keys.split_off(half);
            let values = chunk.values.split_off(half);
            debug_assert!(chunk.keys.is_sorted_by(|a, b| a < b));
            chunk.shrink();
            self.chunks.insert(index + 1, Chunk { keys, values });
        }
        debug_assert!(self.is_valid_around(index));
    }

    /// Removes an entry, and returns its value.
    pub fn remove(&mut self, key: K) -> Option<V> {
        let index = self.chunk_of(key);
        let chunk = self.chunks.get_mut(index)?;
        let at = chunk.keys.binary_search(&key).ok()?;
        chunk.keys.remove(at);
        let value = chunk.values.remove(at);
        self.len -= 1;
        if chunk.keys.is_empty() {
            self.chunks.remove(index);
        } else if chunk.keys.capacity() > chunk.keys.len() + 2 * GROWTH_ENTRIES {
            chunk.shrink();
        }
        debug_assert!(self.is_valid_around(index));
        Some(value)
    }

    /// Whether the chunk at `index` and its neighbours have entries, and follow each other.
    fn is_valid_around(&self, index: usize) -> bool {
        let near = || self.chunks[index.saturating_sub(1)..].iter().take(3);
        near().all(|chunk| !chunk.keys.is_empty() && chunk.keys.len() == chunk.values.len())
            && near().is_sorted_by(|a, b| a.keys.last() < b.keys.first())
    }

    /// The index of the chunk to which a key belongs; 0 if there is none.
    fn chunk_of(&self, key: K) -> usize {
        let later = self.chunks.get(1..).unwrap_or_default();
        later.partition_point(|chunk| chunk.keys[0] <= key)
    }
}

impl<K, V> Chunk<K, V> {
    fn shrink(&mut self) {
        debug_assert!(!self.keys.is_empty() && self.keys.len() == self.values.len());
        self.keys.shrink_to_fit();
        self.values.shrink_to_fit();
    }
}

impl<K: Ord + Copy, V: Copy> FromIterator<(K, V)> for DenseMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        for (key, value) in entries {
            // A start loads sorted entries, which need no search.
            match map.chunks.last_mut().filter(|last| last.keys.last() < Some(&key)) {
                Some(last) if last.keys.len() < last.keys.capacity().min(CHUNK_ENTRIES - 1) => {
                    last.keys.push(key);
                    last.values.push(value);
                    map.len += 1;
                }
                Some(_) => {
                    let mut keys = Vec::with_capacity(CHUNK_ENTRIES - 1);
                    let mut values = Vec::with_capacity(CHUNK_ENTRIES - 1);
                    keys.push(key);
                    values.push(value);
                    map.chunks.push(Chunk { keys, values });
                    map.len += 1;
                }
                None => map.insert(key, value),
            }
        }
        map
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn it_behaves_as_a_btree_map() {
        let mut state = 1_u64;
        let mut random = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % below
        };
        let mut map = DenseMap::default();
        let mut model = BTreeMap::new();
        // The map grows and shrinks in turn, down to nothing.
        for removals_in_10 in [1, 5, 9, 0, 10, 2] {
            for step in 0..20_000 {
                let key = random(2000);
                if random(10) < removals_in_10 {
                    assert_eq!(map.remove(key), model.remove(&key));
                } else {
                    map.insert(key, step);
                    model.insert(key, step);
                }
                let key = random(2000);
                assert_eq!((map.get(key), map.len()), (model.get(&key).copied(), model.len()));
            }
            assert!(map.iter().eq(model.clone()));
            map = map.iter().chain(map.iter().step_by(7)).collect();
            assert!(map.iter().eq(model.clone()));
        }
    }
}
