//! Writes to a base (the part of the store on disk): flushes a frozen layer of in-memory changes,
//! purges (deletes) versions that compactions made unreachable, or fills a new base.
//!
//! The storage engine implements [`BaseWriter`]; the changes of one writer become visible all at
//! once. Every job works in steps of bounded size, so that it can share a thread with requests.
//!
//! Invariants:
//! * A purge changes no read or watch at or after the compact revision, wherever it is interrupted.
//! * It removes a row, its version and its lease's record in one transaction, with the summary.
//! * It removes a tombstone only after the versions that the tombstone hides.
//! * The rows of a flush are invisible until the summary has their revision.
//!
//! ```text
//!  FrozenLayer ──► Flush::step  (rows, then versions by key)      ──► Summary
//!  compact ──────► purge        (rows from `Purge::next` on)      ──► Summary
//!  rows of ──────► fill         (a peer's snapshot, or an older base)
//!  another base
//! ```

use std::sync::Arc;

use api::Bytes;
use api::kv::KeyValue;

use crate::base::{Damage, Purge, Summary};
use crate::encode;
use crate::erasure::Erasure;
use crate::key_version::{KeyVersion, Revision};
use crate::layer::Layer;
use crate::lease_list::LeaseList;

type Result<T> = std::result::Result<T, Damage>;

/// A write transaction on a base. All methods fail if the base cannot be read or written.
pub trait BaseWriter {
    /// The first change at or after `from`.
    fn row_from(&self, from: Revision) -> Result<Option<(Revision, Bytes)>>;

    /// Up to `count` of a key's oldest versions before a revision, in order.
    fn oldest_versions(&self, key: &[u8], end: Revision, count: usize) -> Result<Vec<KeyVersion>>;

    /// Adds changes, which are in order.
    fn insert_rows(&mut self, rows: &[(Revision, Bytes)]) -> Result<()>;

    /// Adds a version to the index.
    fn insert_version(&mut self, key: &[u8], version: KeyVersion) -> Result<()>;

    /// Records that a version belongs to a lease.
    fn attach(&mut self, lease: i64, key: &[u8], at: Revision) -> Result<()>;

    /// Removes a change, and returns its row if it was there.
    fn remove_row(&mut self, at: Revision) -> Result<Option<Bytes>>;

    /// Removes a version from the index.
    fn remove_version(&mut self, key: &[u8], at: Revision) -> Result<()>;

    /// Removes the record that a version belongs to a lease.
    fn detach(&mut self, lease: i64, key: &[u8], at: Revision) -> Result<()>;
}

/// The changes that [`Store::freeze`](crate::Store::freeze) has frozen for a flush, and the store's
/// state at that moment.
#[derive(Clone, Debug)]
pub struct FrozenLayer {
    pub(crate) changes: Arc<Layer>,
    pub(crate) revision: i64,
    pub(crate) compact_revision: i64,
    pub(crate) leases: LeaseList,
    pub(crate) counts: Bytes,
    pub(crate) applied_state: Bytes,
    pub(crate) omits: Omits,
}

/// The compacted versions that a flush leaves out. With any, it begins their purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Omits {
    /// It writes all versions.
    Nothing,
    /// It leaves out those that a later version has replaced.
    Replaced,
    /// It also leaves out tombstones, and erases from the base the versions that they would hide.
    Deleted,
}

impl FrozenLayer {
    /// The number of changes in the layer.
    #[must_use]
    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// Whether the flushes of `self` and `other` write the same changes in memory.
    #[must_use]
    pub fn shares_changes_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.changes, &other.changes) && self.omits == other.omits
    }

    /// Whether the flush erases deleted keys from the base.
    #[must_use]
    pub fn erases(&self) -> bool {
        self.omits == Omits::Deleted
    }

    /// Whether the layer has no changes. Its flush then only replaces the summary of the base.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Whether the flush writes any value, and not only tombstones.
    #[must_use]
    pub fn has_values(&self) -> bool {
        let mut rows = self.changes.rows(Revision::first(0)).iter();
        rows.any(|(at, row)| row.version != 0 && !self.omits(&row.key, *at))
    }

    /// The summary of the base after this layer is flushed, given its summary `before` the flush.
    /// Only [`Flush::summary`] knows the bytes that are erased.
    #[must_use]
    pub fn summary(&self, before: &Summary) -> Summary {
        let mut purge = before.purge;
        if self.omits != Omits::Nothing {
            // An unfinished purge starts over, because it has kept versions for an older target.
            let from = if purge.next.is_some() { 0 } else { purge.target.max(0) };
            purge = Purge { target: self.compact_revision, next: Some(Revision::first(from)) };
        }
        Summary {
            revision: self.revision,
            compact_revision: self.compact_revision,
            purge,
            bytes: before.bytes + self.bytes(),
            applied_state: self.applied_state.clone(),
            leases: self.leases.clone(),
            counts: self.counts.clone(),
        }
    }

    /// The bytes of the rows that the flush writes.
    pub(crate) fn bytes(&self) -> u64 {
        match self.omits {
            Omits::Nothing => self.changes.bytes(),
            omits => self.changes.bytes_kept(omits, self.compact_revision),
        }
    }

    fn omits(&self, key: &[u8], at: Revision) -> bool {
        self.changes.is_omitted(key, at, self.omits, self.compact_revision)
    }
}

/// The approximate limit on the bytes of rows that one step writes.
pub(crate) const STEP_BYTES: usize = 1024 * 1024;

/// A flush in progress. Each step writes a part of the layer.
#[derive(Clone, Debug)]
pub struct Flush {
    layer: FrozenLayer,
    rows_written: usize,
    /// It precedes the rows and versions.
    erasure: Erasure,
    /// The next version to write: a key, and the position in its list of versions; `None` after the
    /// last. Versions are written in the order of keys, so that the index is written sequentially.
    next_version: Option<(Bytes, usize)>,
}

impl Flush {
    /// Begins to flush a layer.
    #[must_use]
    pub fn new(layer: FrozenLayer) -> Self {
        let next_version = layer.changes.keys().next().map(|(key, _)| (key.clone(), 0));
        let erasure = if layer.erases() { Erasure::of(&layer) } else { Erasure::default() };
        Self { layer, rows_written: 0, erasure, next_version }
    }

    /// The layer that is being flushed.
    #[must_use]
    pub fn layer(&self) -> &FrozenLayer {
        &self.layer
    }

    /// Whether all rows and versions are written.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.next_version.is_none()
    }

    /// Whether all further steps have to share one transaction with the summary, because they
    /// change what readers see.
    #[must_use]
    pub fn is_indivisible(&self) -> bool {
        self.layer.erases() && !self.erasure.is_clearing()
    }

    /// The summary of the base once the flush is done, given its summary `before` the flush.
    #[must_use]
    pub fn summary(&self, before: &Summary) -> Summary {
        let summary = self.layer.summary(before);
        Summary { bytes: summary.bytes.saturating_sub(self.erasure.bytes), ..summary }
    }

    /// Writes up to `limit` rows and versions.
    pub fn step(&mut self, writer: &mut impl BaseWriter, limit: usize) -> Result<()> {
        if !self.erasure.is_done() {
            return self.erasure.step(writer, &self.layer, limit);
        }
        let mut remaining = limit - self.write_rows(writer, limit)?;
        if self.rows_written < self.layer.len() {
            return Ok(());
        }
        let Some((first, mut from)) = self.next_version.clone() else { return Ok(()) };
        for (key, versions) in self.layer.changes.keys_from(first) {
            for (index, version) in versions.iter().enumerate().skip(std::mem::take(&mut from)) {
                if remaining == 0 {
                    self.next_version = Some((key.clone(), index));
                    return Ok(());
                }
                if !self.layer.omits(key, version.at) {
                    writer.insert_version(key, *version)?;
                }
                remaining -= 1;
            }
        }
        self.next_version = None;
        Ok(())
    }

    /// Writes up to `limit` rows, or about [`STEP_BYTES`]. Returns their number.
    fn write_rows(&mut self, writer: &mut impl BaseWriter, limit: usize) -> Result<usize> {
        let rows = &self.layer.changes.rows(Revision::first(0))[self.rows_written..];
        let mut encoded = Vec::new();
        let mut count = 0;
        let mut bytes = 0;
        for (at, row) in rows.iter().take(limit) {
            debug_assert!(at.main <= self.layer.revision, "the summary would not cover this row");
            if self.layer.omits(&row.key, *at) {
                // The flush that has failed may have committed this row.
                bytes += purge_version(writer, &row.key, KeyVersion::of(*at, row))? as usize;
            } else {
                let value = encode::row_value(row);
                bytes += value.len();
                encoded.push((*at, value));
                attach(writer, *at, row)?;
            }
            count += 1;
            if bytes >= STEP_BYTES {
                break;
            }
        }
        writer.insert_rows(&encoded)?;
        self.rows_written += count;
        Ok(count)
    }
}

/// A row of this size has a page of the file to itself, so its removal rewrites no other row.
pub(crate) const LARGE_ROW_BYTES: usize = 2048;

/// The most versions of a key that a purge removes at once.
const PURGED_VERSIONS_MAX: usize = 32;

/// The bytes of rows that a step of a purge may read for each row of its limit.
const PURGED_BYTES_PER_ROW: u64 = 1024;

/// Visits up to `limit` changes made since the last compaction, or a few megabytes of them. Removes
/// the versions that no read and no watch can reach any more, and updates the summary.
///
/// Of a key's versions up to the compact revision only the newest is kept. If that is a tombstone,
/// it is removed too, unless it is exactly at the compact revision, where a watch may start. The
/// work depends on the number of changes since the last compaction, not on the number of keys.
///
/// The rows are ordered by revision, and the index by key, so one of them is changed at random.
/// Small rows are removed when they are visited, which rewrites each of their pages once. With a
/// large row the later versions of its key go too, which rewrites their page of the index once.
///
/// ```text
///  compact 9:   2.0 a    │ 4.0 a   5.0 b   6.0 a   7.0 b del   8.0 a   9.0 c
///               kept by  │ its visit removes 2.0 and itself; if it is large, also 6.0.
///               the last │ 7.0 is a deletion below 9, and is removed too
///               purge    │
/// ```
pub fn purge(writer: &mut impl BaseWriter, summary: &mut Summary, limit: usize) -> Result<()> {
    let (target, mut next) = summary.purge_position();
    let end = target.min(summary.revision);
    let max_bytes = PURGED_BYTES_PER_ROW.saturating_mul(limit as u64).max(2 * STEP_BYTES as u64);
    let mut rows = 0;
    let mut bytes = 0;
    while rows < limit && bytes < max_bytes {
        let Some((at, row)) = writer.row_from(next)?.filter(|(at, _)| at.main <= end) else {
            summary.purge = Purge::through(end, target, next);
            return Ok(());
        };
        (rows, bytes) = (rows + 1, bytes + row.len() as u64);
        // The oldest three include the visited version and the one that supersedes it.
        let is_large = row.len() >= LARGE_ROW_BYTES;
        let count = if is_large { PURGED_VERSIONS_MAX + 1 } else { 3 };
        let key = encode::read_row(at, row)?.key;
        let mut versions = writer.oldest_versions(&key, Revision::first(end + 1), count)?;
        versions.pop_if(|newest| newest.is_live() || newest.at.main == target);
        // The order matters: a tombstone must not go before the versions that it hides.
        for version in versions {
            if version.at > at {
                if !is_large || rows >= limit || bytes >= max_bytes {
                    break;
                }
                rows += 1;
            }
            let freed = purge_version(writer, &key, version)?;
            summary.bytes = summary.bytes.saturating_sub(freed);
            bytes += freed;
        }
        next = Revision { main: at.main, sub: at.sub + 1 };
    }
    summary.purge = Purge { target, next: Some(next) };
    Ok(())
}

/// Removes a version and its row. Returns the bytes by which the base shrinks.
fn purge_version(writer: &mut impl BaseWriter, key: &[u8], version: KeyVersion) -> Result<u64> {
    writer.remove_version(key, version.at)?;
    let Some(row) = writer.remove_row(version.at)? else { return Ok(0) };
    let freed = encode::stored_bytes(row.len(), version);
    let lease = encode::read_row(version.at, row)?.lease;
    if lease != 0 {
        writer.detach(lease, key, version.at)?;
    }
    Ok(freed)
}

fn attach(writer: &mut impl BaseWriter, at: Revision, row: &KeyValue) -> Result<()> {
    if row.lease == 0 { Ok(()) } else { writer.attach(row.lease, &row.key, at) }
}

/// Adds rows of another base, in order. Fails if a row is invalid.
pub fn fill(
    writer: &mut impl BaseWriter,
    summary: &mut Summary,
    rows: impl IntoIterator<Item = (Revision, Bytes)>,
) -> Result<()> {
    let rows = Vec::from_iter(rows);
    writer.insert_rows(&rows)?;
    for (at, bytes) in rows {
        let (row, version) = index_entry(summary, at, bytes)?;
        writer.insert_version(&row.key, version)?;
        attach(writer, at, &row)?;
    }
    Ok(())
}

/// Decodes a row of another base for the index, and counts its bytes. Fails if it is invalid.
pub fn index_entry(
    summary: &mut Summary,
    at: Revision,
    bytes: Bytes,
) -> Result<(KeyValue, KeyVersion)> {
    let len = bytes.len();
    let row = encode::read_row(at, bytes)?;
    let version = KeyVersion::of(at, &row);
    summary.bytes += encode::stored_bytes(len, version);
    Ok((row, version))
}
