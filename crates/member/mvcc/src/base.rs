//! The base of a store: the older part of its history, which is kept on disk. It holds one *row*
//! for each change, and an index of the versions of each key.
//!
//! ```text
//!   writes ──► recent (memory) ──freeze──► flushing (memory) ──a job of the host──► base
//!                 │                          │                                     │
//!   reads ────────┴──────────────────────────┴─────────────────────────────────────┘
//!
//!   revision    40 .. 52                    21 .. 39                            2 .. 20
//! ```
//!
//! A [`Base`] is immutable: each [job](crate::job), such as a flush, produces a new one.

use std::fmt::Debug;
use std::sync::Arc;

use api::{Bytes, Error, Message, Result};

use crate::key_range::KeyRange;
use crate::key_version::{KeyVersion, Revision};
use crate::lease_list::LeaseList;

/// The revision of a store before its first write.
pub(crate) const FRESH_REVISION: i64 = 1;

/// The compact revision of a store that was never compacted.
pub(crate) const NEVER_COMPACTED: i64 = -1;

/// The metadata of a base: its revisions, and the state that is saved along with them.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Summary {
    /// The last revision whose changes are in the base.
    #[prost(int64, tag = "1")]
    pub revision: i64,
    /// [`Store::compact_revision`](crate::Store::compact_revision) when the store was at
    /// `revision`.
    #[prost(int64, tag = "2")]
    pub compact_revision: i64,
    /// The progress in purging compacted versions.
    #[prost(message, required, tag = "3")]
    pub purge: Purge,
    /// Bytes of all rows, as etcd encodes them.
    #[prost(uint64, tag = "4")]
    pub bytes: u64,
    /// The caller's state, such as its applied raft index. It is opaque to the store.
    #[prost(bytes = "bytes", tag = "5")]
    pub applied_state: Bytes,
    /// The leases that existed at `revision`.
    #[prost(message, required, tag = "6")]
    pub leases: LeaseList,
    /// The number of keys in each part of the key space; empty if they were not counted.
    #[prost(bytes = "bytes", tag = "7")]
    pub counts: Bytes,
}

impl Summary {
    /// The summary of an empty base.
    #[must_use]
    pub fn empty() -> Self {
        Self {
            revision: FRESH_REVISION,
            compact_revision: NEVER_COMPACTED,
            purge: Purge { target: NEVER_COMPACTED, next: None },
            bytes: 0,
            applied_state: Bytes::new(),
            leases: LeaseList::default(),
            counts: Bytes::new(),
        }
    }

    /// A copy without leases and counts. They are large, so a snapshot sends them only at its end.
    #[must_use]
    pub fn without_leases(&self) -> Self {
        let leases = LeaseList::default();
        let counts = Bytes::new();
        Self { leases, counts, applied_state: self.applied_state.clone(), ..*self }
    }

    /// The compact revision of the purge in progress, or else of the next purge.
    #[must_use]
    pub fn next_purge(&self) -> i64 {
        match self.purge.next {
            Some(_) => self.purge.target,
            None => self.compact_revision,
        }
    }

    /// The target of the purge in progress, or else of the next one, and its next change to visit.
    pub(crate) fn purge_position(&self) -> (i64, Revision) {
        // A new purge starts at the previous target, not after it: tombstones were kept there.
        let next = self.purge.next.unwrap_or(Revision::first(self.purge.target.max(0)));
        (self.next_purge(), next)
    }

    /// Whether the base holds compacted versions that can be removed now.
    #[must_use]
    pub fn needs_purge(&self) -> bool {
        match self.purge.next {
            Some(next) => next.main <= self.purge.target.min(self.revision),
            None => self.purge.target < self.compact_revision,
        }
    }
}

/// The progress in purging (physically deleting) compacted versions. A purge is finished before
/// that of a later compaction begins, because each keeps the tombstones at exactly its own target.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Purge {
    /// The compact revision of the current purge, or of the last one.
    #[prost(int64, tag = "1")]
    pub target: i64,
    /// The next change to visit; `None` once the purge is complete.
    #[prost(message, optional, tag = "2")]
    pub next: Option<Revision>,
}

impl Purge {
    /// A purge that was at `next`, and has now visited all changes up to revision `end`.
    pub(crate) fn through(end: i64, target: i64, next: Revision) -> Self {
        Self { target, next: (end < target).then(|| Revision::first(end + 1).max(next)) }
    }
}

/// A sorted iterator over a base. It yields an error if the base cannot be read.
pub type Items<'a, T> = Box<dyn Iterator<Item = Result<T, Damage>> + 'a>;

/// The older part of a store's history, as of the last finished job. Readers keep this state while
/// the next job changes the files.
pub trait Base: Debug + Send + Sync {
    /// The metadata of the base.
    fn summary(&self) -> &Summary;

    /// Bytes that the base takes on disk.
    fn size(&self) -> u64;

    /// The part of [`size`](Self::size) that purges have not freed, estimated. A defragmentation
    /// returns the rest to the disk.
    fn size_in_use(&self) -> u64 {
        self.size()
    }

    /// The bytes by which the file grows when it is full.
    fn growth(&self) -> u64 {
        self.size()
    }

    /// Whether a flush has found no space for a value that a copy of this file would hold.
    fn needs_copy(&self) -> bool {
        false
    }

    /// If the file cannot grow: the bytes that it has reserved for further changes, which may be 0.
    /// Unlike all else here, this can change with each job.
    fn room(&self) -> Option<u64> {
        None
    }

    /// An upper bound of the number of rows, if it is known without reading them.
    fn row_count(&self) -> Option<u64> {
        None
    }

    /// The newest version of a key at or before `at`, tombstones included.
    fn version(&self, key: &[u8], at: Revision) -> Result<Option<KeyVersion>, Damage>;

    /// The keys of a range, in order, each with its newest version at or before `at`. A key without
    /// such a version is returned with `None`, so that the caller can count the work of skipping
    /// it.
    fn versions_in(&self, range: &KeyRange, at: Revision)
    -> Items<'_, (Bytes, Option<KeyVersion>)>;

    /// The versions of a key from a revision on, in order.
    fn versions(&self, key: &[u8], from: Revision) -> Items<'_, KeyVersion>;

    /// The first key after `after` that has a version with this lease.
    fn attached(&self, lease: i64, after: &[u8]) -> Result<Option<Bytes>, Damage>;

    /// The row of a change, in the format of [`encode`](crate::encode).
    fn row(&self, at: Revision) -> Result<Option<Bytes>, Damage>;

    /// Like [`row`](Self::row), but a large row may share memory with the base. Use it only for
    /// answers that are sent at once: while the bytes are held, the base cannot reuse freed space.
    fn row_zero_copy(&self, at: Revision) -> Result<Option<Bytes>, Damage> {
        self.row(at)
    }

    /// Whether [`rows_in_parallel`](Self::rows_in_parallel) reads any rows.
    fn reads_in_parallel(&self) -> bool {
        false
    }

    /// Like [`row_zero_copy`](Self::row_zero_copy) for many changes, which the host reads on
    /// several threads. Each thread stops after about `bytes`. A row that was not read for any
    /// reason stays `None`.
    fn rows_in_parallel(&self, _rows: &mut [(Revision, Option<Bytes>)], _bytes: usize) {}

    /// The rows of the changes from a revision on, in order.
    fn rows(&self, from: Revision) -> Items<'_, (Revision, Bytes)>;
}

/// A base that the store shares with its readers.
pub type SharedBase = Arc<dyn Base>;

/// The reason why the base cannot be read: an I/O error or corruption. The node must stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage(pub String);

impl From<Damage> for Error {
    fn from(damage: Damage) -> Self {
        Self::Damaged(damage.0)
    }
}
