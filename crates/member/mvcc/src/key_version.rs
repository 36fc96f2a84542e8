//! The revisions of changes, and the versions of keys that the index holds.

use api::kv::KeyValue;
use api::{Bytes, Message};

/// The revision of one change: the main revision of its request, and its number in the request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Revision {
    /// The main revision. All changes of one request share it.
    #[prost(int64, tag = "1")]
    pub main: i64,
    /// The number of the change in its request, from 0.
    #[prost(uint32, tag = "2")]
    pub sub: u32,
}

impl Revision {
    /// The lowest revision of a change at `main`.
    #[must_use]
    pub fn first(main: i64) -> Self {
        Self { main, sub: 0 }
    }

    /// The highest revision that a change at `main` can have.
    #[must_use]
    pub fn last(main: i64) -> Self {
        Self { main, sub: u32::MAX }
    }

    /// The lowest revision that the next change can have.
    pub(crate) fn successor(self) -> Self {
        Self { sub: self.sub.saturating_add(1), ..self }
    }
}

/// An entry of the index: one version of a key, without its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyVersion {
    /// The revision at which the version was written.
    pub at: Revision,
    /// The main revision at which the key was created; 0 for a deletion.
    pub create: i64,
    /// The number of writes since the key was created, including this write; 0 for a deletion.
    pub version: i64,
}

impl KeyVersion {
    pub(crate) fn tombstone(at: Revision) -> Self {
        Self { at, create: 0, version: 0 }
    }

    /// The index entry for the stored change `row` at revision `at`.
    #[must_use]
    pub fn of(at: Revision, row: &KeyValue) -> Self {
        Self { at, create: row.create_revision, version: row.version }
    }

    /// The key-value pair without value and lease, which the index does not hold.
    pub(crate) fn without_value(self, key: Bytes) -> KeyValue {
        KeyValue {
            key,
            create_revision: self.create,
            mod_revision: self.at.main,
            version: self.version,
            ..KeyValue::default()
        }
    }

    /// True unless the version is a deletion.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.version != 0
    }
}

/// True for the row of a deletion, which holds only the key and `mod_revision`.
pub(crate) fn is_tombstone(row: &KeyValue) -> bool {
    row.version == 0
}
