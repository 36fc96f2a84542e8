//! For tests: an in-memory stand-in for the base (the part of the store on disk), and helpers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use api::Bytes;
use api::kv::{KeyValue, TxnRequest, TxnResponse};
use api::session::Response;

use crate::base::{Base, Damage, Items, Summary};
use crate::base_writer::{BaseWriter, Flush, FrozenLayer, Omits, purge};
use crate::key_range::KeyRange;
use crate::key_version::{KeyVersion, Revision};
use crate::store::Store;
use crate::sweep::{SweepWriter, Swept, sweep};
use crate::{Budget, TxnCursor, WriteTxn, encode};

/// A base in memory, which is also its own writer. The store gets a clone after each job.
#[derive(Clone, Debug)]
pub struct MemBase {
    summary: Summary,
    rows: BTreeMap<Revision, Bytes>,
    versions: BTreeMap<(Bytes, Revision), KeyVersion>,
    attached: BTreeSet<(i64, Bytes, Revision)>,
}

impl Default for MemBase {
    fn default() -> Self {
        Self {
            summary: Summary::empty(),
            rows: BTreeMap::new(),
            versions: BTreeMap::new(),
            attached: BTreeSet::new(),
        }
    }
}

/// Runs the jobs on a [`MemBase`]: it flushes frozen changes, and deletes compacted versions.
#[derive(Clone, Debug, Default)]
pub struct MemWorker {
    base: MemBase,
    layer: Option<FrozenLayer>,
}

impl MemWorker {
    /// Freezes the changes in memory.
    pub fn freeze(&mut self, store: &mut Store) {
        self.layer = store.freeze(Bytes::new()).or(self.layer.take());
    }

    /// Freezes all changes in memory again, as after a flush that has found no space.
    pub fn refreeze(&mut self, store: &mut Store, omits: Omits) {
        self.layer = store.refreeze(Bytes::new(), omits).or(self.layer.take());
    }

    /// Flushes the frozen changes, in steps of `slice` rows and versions.
    pub fn flush(&mut self, store: &mut Store, slice: usize) {
        if let Some(layer) = self.layer.take() {
            let mut flush = Flush::new(layer);
            while !flush.is_done() {
                flush.step(&mut self.base, slice).expect("an in-memory base cannot fail");
            }
            self.base.summary = flush.summary(&self.base.summary);
            store.replace_base(Arc::new(self.base.clone()));
        }
    }

    /// Runs one purge step over `slice` changes. Returns false if there is nothing to purge.
    pub fn purge(&mut self, store: &mut Store, slice: usize) -> bool {
        let mut summary = self.base.summary.clone();
        if !summary.needs_purge() {
            return false;
        }
        purge(&mut self.base, &mut summary, slice).expect("an in-memory base cannot fail");
        self.base.summary = summary;
        store.replace_base(Arc::new(self.base.clone()));
        true
    }

    /// Like [`Self::purge`], by a sweep if that is worthwhile.
    pub fn sweep(&mut self, store: &mut Store, limit: usize) -> bool {
        let mut summary = self.base.summary.clone();
        if !summary.needs_purge()
            || sweep(&mut self.base, &mut summary, limit).expect("an in-memory base cannot fail")
                == Swept::Declined
        {
            return self.purge(store, limit);
        }
        self.base.summary = summary;
        store.replace_base(Arc::new(self.base.clone()));
        true
    }

    /// Flushes and purges until nothing is left to do.
    pub fn flush_and_purge(&mut self, store: &mut Store) {
        self.flush(store, usize::MAX);
        self.freeze(store);
        self.flush(store, usize::MAX);
        while self.purge(store, usize::MAX) {}
        assert_eq!(self.base.rows.len(), self.base.versions.len(), "rows and index differ in size");
    }
}

impl BaseWriter for MemBase {
    fn row_from(&self, from: Revision) -> Result<Option<(Revision, Bytes)>, Damage> {
        Ok(self.rows.range(from..).next().map(|(at, row)| (*at, row.clone())))
    }

    fn oldest_versions(
        &self,
        key: &[u8],
        end: Revision,
        count: usize,
    ) -> Result<Vec<KeyVersion>, Damage> {
        let versions = self.versions(key, Revision::first(i64::MIN)).flatten();
        Ok(versions.take_while(|version| version.at < end).take(count).collect())
    }

    fn insert_rows(&mut self, rows: &[(Revision, Bytes)]) -> Result<(), Damage> {
        assert!(rows.is_sorted_by(|a, b| a.0 < b.0), "the rows are out of order");
        for (at, row) in rows {
            assert!(self.rows.insert(*at, row.clone()).is_none(), "a revision was written twice");
        }
        Ok(())
    }

    fn insert_version(&mut self, key: &[u8], version: KeyVersion) -> Result<(), Damage> {
        self.versions.insert((Bytes::copy_from_slice(key), version.at), version);
        Ok(())
    }

    fn attach(&mut self, lease: i64, key: &[u8], at: Revision) -> Result<(), Damage> {
        self.attached.insert((lease, Bytes::copy_from_slice(key), at));
        Ok(())
    }

    fn remove_row(&mut self, at: Revision) -> Result<Option<Bytes>, Damage> {
        Ok(self.rows.remove(&at))
    }

    fn remove_version(&mut self, key: &[u8], at: Revision) -> Result<(), Damage> {
        self.versions.remove(&(Bytes::copy_from_slice(key), at));
        Ok(())
    }

    fn detach(&mut self, lease: i64, key: &[u8], at: Revision) -> Result<(), Damage> {
        let removed = self.attached.remove(&(lease, Bytes::copy_from_slice(key), at));
        assert!(removed, "the row is missing from the lease index");
        Ok(())
    }
}

impl SweepWriter for MemBase {
    fn version_count(&self) -> Result<u64, Damage> {
        Ok(self.versions.len() as u64)
    }

    fn scan_versions(&self, mut visit: impl FnMut(&[u8], KeyVersion)) -> Result<(), Damage> {
        self.versions.iter().for_each(|((key, _), version)| visit(key, *version));
        Ok(())
    }

    fn remove_rows(
        &mut self,
        first: Revision,
        last: Revision,
        mut removes: impl FnMut(Revision, usize) -> bool,
    ) -> Result<(), Damage> {
        self.rows.retain(|at, row| !((first..=last).contains(at) && removes(*at, row.len())));
        Ok(())
    }

    fn remove_versions(&mut self, removes: impl Fn(Revision) -> bool) -> Result<(), Damage> {
        self.versions.retain(|(_, at), _| !removes(*at));
        self.attached.retain(|(_, _, at)| !removes(*at));
        Ok(())
    }
}

impl Base for MemBase {
    fn summary(&self) -> &Summary {
        &self.summary
    }

    fn size(&self) -> u64 {
        self.summary.bytes
    }

    fn version(&self, key: &[u8], at: Revision) -> Result<Option<KeyVersion>, Damage> {
        let key = Bytes::copy_from_slice(key);
        let first = (key.clone(), Revision::first(i64::MIN));
        Ok(self.versions.range(first..=(key, at)).next_back().map(|(_, version)| *version))
    }

    fn versions_in(
        &self,
        range: &KeyRange,
        at: Revision,
    ) -> Items<'_, (Bytes, Option<KeyVersion>)> {
        let mut newest: BTreeMap<Bytes, Option<KeyVersion>> = BTreeMap::new();
        for ((key, written), version) in &self.versions {
            if range.contains(key) {
                let newest = newest.entry(key.clone()).or_default();
                *newest = Some(*version).filter(|_| *written <= at).or(*newest);
            }
        }
        Box::new(newest.into_iter().map(Ok))
    }

    fn versions(&self, key: &[u8], from: Revision) -> Items<'_, KeyVersion> {
        let key = Bytes::copy_from_slice(key);
        let last = (key.clone(), Revision::last(i64::MAX));
        Box::new(self.versions.range((key, from)..=last).map(|(_, version)| Ok(*version)))
    }

    fn attached(&self, lease: i64, after: &[u8]) -> Result<Option<Bytes>, Damage> {
        let last = (lease, Bytes::copy_from_slice(after), Revision::last(i64::MAX));
        let next = self.attached.range((Bound::Excluded(last), Bound::Unbounded)).next();
        Ok(next.filter(|(id, ..)| *id == lease).map(|(_, key, _)| key.clone()))
    }

    fn row(&self, at: Revision) -> Result<Option<Bytes>, Damage> {
        Ok(self.rows.get(&at).cloned())
    }

    fn rows(&self, from: Revision) -> Items<'_, (Revision, Bytes)> {
        Box::new(self.rows.range(from..).map(|(at, row)| Ok((*at, row.clone()))))
    }
}

/// Runs a read-only transaction in steps of one key each.
pub fn read_txn(store: &Store, txn: &TxnRequest) -> api::Result<TxnResponse> {
    let mut cursor = TxnCursor::new(store, txn.clone());
    loop {
        if let Some(response) = cursor.step(store, &mut Budget::new(1))? {
            return Ok(response);
        }
    }
}

/// Runs a write in steps of `keys` keys, and calls `between` after each step but the last.
pub fn write_in_slices(
    store: &mut Store,
    mut write_txn: WriteTxn,
    keys: usize,
    mut between: impl FnMut(&mut Store),
) -> api::Result<Response> {
    loop {
        if let Some(response) = write_txn.step(store, &mut Budget::new(keys))? {
            return Ok(response);
        }
        between(store);
    }
}

/// All stored changes, each with the bytes that the store counts for it.
pub fn stored_rows(store: &Store) -> api::Result<Vec<(Revision, KeyValue, u64)>> {
    let mut rows = Vec::new();
    for item in store.rows(Revision::first(0), i64::MAX) {
        let (at, row) = item?;
        rows.push((at, KeyValue::clone(&row), encode::row_bytes(&row)));
    }
    Ok(rows)
}

/// Whether the index has this version of a key.
pub fn is_indexed(store: &Store, key: &Bytes, at: Revision) -> bool {
    store.versions(key, at.main).any(|version| version.is_ok_and(|version| version.at == at))
}
