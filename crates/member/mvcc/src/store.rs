//! The store: its revisions and its history. New changes are in *layers* in memory, and are later
//! flushed to the *base* on disk. A *row* is one stored change.

use std::sync::Arc;

use api::kv::{KeyValue, ResponseHeader};
use api::{Bytes, Error, Result};

use crate::base::{FRESH_REVISION, NEVER_COMPACTED, SharedBase, Summary};
use crate::base_writer::{FrozenLayer, Omits};
use crate::counts::Counts;
use crate::dense_map::DenseMap;
use crate::encode;
use crate::key_version::{KeyVersion, Revision};
use crate::layer::Layer;
use crate::lease_keys::LeaseKeys;
use crate::lease_list::LeaseList;

/// All keys, with all their versions since the last compaction.
///
/// Invariants: `compact_revision <= revision`; `base`, `flushing` and `recent` hold consecutive
/// parts of history.
#[derive(Clone, Debug)]
pub struct Store {
    /// The part of history that is on disk, if there is one.
    pub(crate) base: Option<SharedBase>,
    /// The frozen layer that is being flushed. It is kept until the new base replaces the old.
    pub(crate) flushing: Option<FrozenLayer>,
    /// The newest changes.
    pub(crate) recent: Layer,
    /// Flushed layers whose memory is still to be freed by [`Store::free_flushed`].
    flushed: Vec<Layer>,
    pub(crate) revision: i64,
    pub(crate) compact_revision: i64,
    /// The leases by their ids, with the seconds for which each was granted.
    pub(crate) leases: DenseMap<i64, i64>,
    pub(crate) lease_keys: LeaseKeys,
    /// The leases for [`Store::take_ended_leases`].
    pub(crate) ended_leases: Vec<i64>,
    /// The number of keys in each part of the key space, including the write in progress.
    pub(crate) counts: Counts,
    /// The number of changes that the write in progress has made. They are at the end of `recent`,
    /// have the next revision, and are invisible to all readers.
    pub(crate) uncommitted: u32,
    /// The key of a followed row that arrives in slices, and the beginning of its value.
    pub(crate) sliced_row: Option<(Bytes, Vec<u8>)>,
    /// The size of `recent` before the write in progress.
    size_before_write: LayerSize,
    changes: ChangeCounts,
}

/// The number of changes since this store was opened, including those that were rolled back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangeCounts {
    /// Versions that were written.
    pub puts: u64,
    /// Keys that were deleted.
    pub deletes: u64,
    /// The bytes of their rows.
    pub bytes: u64,
}

/// The size of the changes in memory that are not being flushed yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LayerSize {
    /// The number of changes.
    pub rows: usize,
    /// The sum of their [footprints](crate::footprint).
    pub bytes: usize,
}

impl Default for Store {
    fn default() -> Self {
        Self::new()
    }
}

impl Store {
    /// An empty store, at revision 1.
    pub fn new() -> Self {
        Self {
            base: None,
            flushing: None,
            recent: Layer::default(),
            flushed: Vec::new(),
            revision: FRESH_REVISION,
            compact_revision: NEVER_COMPACTED,
            leases: DenseMap::default(),
            lease_keys: LeaseKeys::default(),
            ended_leases: Vec::new(),
            counts: Counts::empty(),
            uncommitted: 0,
            sliced_row: None,
            size_before_write: LayerSize::default(),
            changes: ChangeCounts::default(),
        }
    }

    /// Opens a store on an existing base: after a restart, or from a snapshot.
    pub fn with_base(base: SharedBase) -> Self {
        let Summary { revision, compact_revision, .. } = *base.summary();
        let leases = base.summary().leases.iter().collect();
        let lease_keys = base.summary().leases.to_keys();
        let counts = Counts::decode(&base.summary().counts);
        let base = Some(base);
        Self { base, revision, compact_revision, leases, lease_keys, counts, ..Self::new() }
    }

    /// The revision of the last change.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The oldest revision that can be read, or -1 before the first compaction.
    pub fn compact_revision(&self) -> i64 {
        self.compact_revision
    }

    /// Whether the last compaction is still to be flushed. Its revisions are purged after that.
    pub fn has_unflushed_compaction(&self) -> bool {
        self.compact_revision > self.base().map_or(-1, |base| base.summary().compact_revision)
    }

    /// The size of all stored versions in etcd's encoding, for status and quota. It includes
    /// compacted versions until this member has purged them.
    pub fn bytes(&self) -> u64 {
        let base = self.base.as_ref().map_or(0, |base| base.summary().bytes);
        base + self.flushing.as_ref().map_or(0, |layer| layer.changes.bytes()) + self.recent.bytes()
    }

    /// The number of changes since this store was opened.
    pub fn changes(&self) -> ChangeCounts {
        self.changes
    }

    /// The part of history that is on disk, if there is one.
    pub fn base(&self) -> Option<&SharedBase> {
        self.base.as_ref()
    }

    /// The size of the changes in memory that could be flushed next. Those of a write in progress
    /// do not count, because they may be rolled back.
    pub fn recent_size(&self) -> LayerSize {
        match self.uncommitted {
            0 => LayerSize { rows: self.recent.len(), bytes: self.recent.footprint() },
            _ => self.size_before_write,
        }
    }

    /// The [footprint](crate::footprint) of all changes that the base does not have yet.
    pub fn unflushed_bytes(&self) -> usize {
        self.layers().map(Layer::footprint).sum()
    }

    /// Adds a change to the write in progress, and updates the key counts.
    pub(crate) fn change(&mut self, new: KeyVersion, row: KeyValue) {
        // Only a creation (version 1) or a deletion (version 0) changes the number of keys.
        if new.version <= 1 {
            self.counts.change(&row.key, new.is_live(), new.at.main);
        }
        self.append(new, row);
    }

    /// Adds a change to the write in progress, without updating the key counts.
    pub(crate) fn append(&mut self, new: KeyVersion, row: KeyValue) {
        if self.uncommitted == 0 {
            self.size_before_write = self.recent_size();
        }
        match new.version {
            0 => self.changes.deletes += 1,
            _ => self.changes.puts += 1,
        }
        self.changes.bytes += encode::row_bytes(&row);
        self.uncommitted = self.uncommitted.checked_add(1).expect("fewer than 2^32 changes");
        self.recent.push(new, row);
    }

    /// Freezes the newest changes, to be flushed to the base together with the caller's opaque
    /// `applied_state`. They stay readable. Returns `None` while an earlier layer is still being
    /// flushed or a write is in progress.
    pub fn freeze(&mut self, applied_state: Bytes) -> Option<FrozenLayer> {
        if self.flushing.is_some() || self.has_incomplete_revision() {
            return None;
        }
        debug_assert!(self.compact_revision <= self.revision && self.recent.is_consistent());
        let layer = FrozenLayer {
            changes: Arc::new(std::mem::take(&mut self.recent)),
            revision: self.revision,
            compact_revision: self.compact_revision,
            leases: LeaseList::of(self.leases.len(), self.leases.iter())
                .with_keys(&self.lease_keys),
            counts: self.counts.encode(),
            applied_state,
            omits: Omits::Nothing,
        };
        self.flushing = Some(layer.clone());
        debug_assert!(self.are_layers_in_order());
        Some(layer)
    }

    /// Like [`Self::freeze`], in place of a layer whose flush has found no space. The new layer has
    /// all changes in memory, and its flush `omits` compacted versions. So it needs no space for
    /// values that were deleted meanwhile. `None` unless that flush may need less space.
    pub fn refreeze(&mut self, applied_state: Bytes, omits: Omits) -> Option<FrozenLayer> {
        let failed = self.flushing.as_ref()?;
        let possible = |layer: &Layer, main| match omits {
            Omits::Deleted if !layer.has_erasable(main) => Omits::Replaced,
            omits => omits,
        };
        let is_same = failed.compact_revision == self.compact_revision;
        if failed.omits != Omits::Nothing && (is_same || self.has_incomplete_revision()) {
            let omits = possible(&failed.changes, failed.compact_revision);
            let layer = (omits != failed.omits).then(|| FrozenLayer { omits, ..failed.clone() })?;
            return Some(self.flushing.insert(layer).clone());
        }
        if self.has_incomplete_revision() {
            return None;
        }
        let mut all = Layer::clone(&failed.changes);
        for (at, row) in self.recent.rows(Revision::first(0)) {
            all.push(KeyVersion::of(*at, row), row.clone());
        }
        let omits = possible(&all, self.compact_revision);
        // The more keys an erasure removes, the fewer pages it rewrites, whatever else it writes.
        let erases = omits == Omits::Deleted || failed.erases();
        if !erases && all.bytes_kept(omits, self.compact_revision) >= failed.bytes() {
            return None;
        }
        (self.recent, self.flushing) = (all, None);
        self.flushing = self.freeze(applied_state).map(|layer| FrozenLayer { omits, ..layer });
        self.flushing.clone()
    }

    /// Whether only a part of the next revision is here. No layer is frozen meanwhile, because a
    /// restart must get that part from the log again.
    pub fn has_incomplete_revision(&self) -> bool {
        self.uncommitted > 0 || self.sliced_row.is_some()
    }

    /// The [room](crate::base::Base::room) of the base.
    pub fn room(&self) -> Option<u64> {
        self.base.as_ref()?.room()
    }

    /// The layer that is being flushed to the base.
    pub fn flushing(&self) -> Option<&FrozenLayer> {
        self.flushing.as_ref()
    }

    /// Replaces the base. If the new base includes the frozen layer, that layer is retired, and
    /// [`Self::free_flushed`] frees it later.
    pub fn replace_base(&mut self, base: SharedBase) {
        let flushed = self.flushing.take_if(|layer| layer.revision <= base.summary().revision);
        // If the flush job still holds a reference to the layer, dropping that frees it instead.
        self.flushed.extend(flushed.and_then(|layer| Arc::into_inner(layer.changes)));
        self.base = Some(base);
        debug_assert!(self.are_layers_in_order());
    }

    /// Reads the same contents through a newer reader. A flush in progress stays so.
    pub fn renew_base(&mut self, base: SharedBase) {
        self.base = Some(base);
        debug_assert!(self.are_layers_in_order());
    }

    /// Whether each part of the history begins after the end of the one before it.
    fn are_layers_in_order(&self) -> bool {
        let begins_after = |layer: &Layer, end: i64| {
            layer.rows(Revision::first(0)).first().is_none_or(|(at, _)| at.main > end)
        };
        let base_end = self.base().map_or(0, |base| base.summary().revision);
        let flushing_end = self.flushing().map_or(base_end, |layer| layer.revision);
        self.flushing().is_none_or(|layer| begins_after(&layer.changes, base_end))
            && begins_after(&self.recent, flushing_end)
            && base_end <= flushing_end
            && flushing_end <= self.revision
    }

    /// Frees up to `rows` flushed changes. Dropping a whole layer at once would stall requests.
    pub fn free_flushed(&mut self, rows: usize) {
        let Some(layer) = self.flushed.last_mut() else { return };
        layer.free_flushed(rows.max(1));
        self.flushed.pop_if(|layer| layer.is_empty());
    }

    /// Whether flushed changes still take memory.
    pub fn has_flushed_layers(&self) -> bool {
        !self.flushed.is_empty()
    }

    /// The row of a version from the index.
    pub(crate) fn row(&self, version: KeyVersion) -> Result<KeyValue> {
        let Revision { main, sub } = version.at;
        self.find_row(version.at)?.ok_or_else(|| {
            Error::Damaged(format!("the index refers to revision {main}.{sub}, which is missing"))
        })
    }

    /// A row for an answer that is sent at once. Its bytes may be those of the base, not a copy.
    pub(crate) fn row_zero_copy(&self, version: KeyVersion) -> Result<KeyValue> {
        let at = version.at;
        let base = self.base.as_ref().filter(|base| at.main <= base.summary().revision);
        match base.map(|base| base.row_zero_copy(at)).transpose()?.flatten() {
            Some(bytes) => Ok(encode::read_row(at, bytes)?),
            None => self.row(version),
        }
    }

    /// The row of a change; `None` if it was removed after a compaction.
    pub(crate) fn find_row(&self, at: Revision) -> Result<Option<KeyValue>> {
        let flushing = || self.flushing.as_ref().and_then(|layer| layer.changes.row(at));
        if let Some(row) = self.recent.row(at).or_else(flushing) {
            return Ok(Some(row.clone()));
        }
        let Some(base) = &self.base else { return Ok(None) };
        let row = base.row(at)?;
        Ok(row.map(|bytes| encode::read_row(at, bytes)).transpose()?)
    }
}

pub(crate) fn header(revision: i64) -> ResponseHeader {
    ResponseHeader { revision, ..ResponseHeader::default() }
}
