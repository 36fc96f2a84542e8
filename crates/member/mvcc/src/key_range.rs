//! Ranges of keys, as in etcd's requests: one key, or a half-open range.

use std::ops::Bound;

use api::Bytes;

/// The keys that a request selects.
///
/// ```text
///  key  range_end   means
///  a    (empty)     a
///  a    c           a <= k < c          nothing if range_end <= key
///  a    \0          a <= k
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyRange {
    /// One key.
    Key(Bytes),
    /// From the first key up to, not including, the second.
    Range(Bytes, Bytes),
    /// From a key to the end of all keys.
    From(Bytes),
}

impl KeyRange {
    /// The range for `key` and `range_end` of a request.
    pub fn new(key: &Bytes, range_end: &Bytes) -> Self {
        match range_end.as_ref() {
            [] => Self::Key(key.clone()),
            [0] => Self::From(key.clone()),
            _ => Self::Range(key.clone(), range_end.clone()),
        }
    }

    /// The rest of this range from `key` on. `key` must be in the range.
    pub(crate) fn starting_at(&self, key: Bytes) -> Self {
        match self {
            Self::Key(_) => Self::Key(key),
            Self::Range(_, end) => Self::Range(key, end.clone()),
            Self::From(_) => Self::From(key),
        }
    }

    /// True if no key can be in this range.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Range(start, end) if start >= end)
    }

    /// True if `key` is in this range.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::Key(only) => only == key,
            Self::Range(start, end) => key >= start.as_ref() && key < end.as_ref(),
            Self::From(start) => key >= start.as_ref(),
        }
    }

    /// The bounds for `BTreeMap::range`. They are never reversed, because `range` would panic.
    pub fn bounds(&self) -> (Bound<&[u8]>, Bound<&[u8]>) {
        match self {
            Self::Key(key) => (Bound::Included(key), Bound::Included(key)),
            Self::Range(start, end) if start < end => {
                (Bound::Included(start), Bound::Excluded(end))
            }
            // The range is reversed or empty: return empty bounds that are not reversed.
            Self::Range(start, _) => (Bound::Included(start), Bound::Excluded(start)),
            Self::From(start) => (Bound::Included(start), Bound::Unbounded),
        }
    }
}
