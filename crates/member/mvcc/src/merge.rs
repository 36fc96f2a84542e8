//! Merged reads over the three parts of the history. From oldest to newest these are the `base` on
//! disk, and two layers in memory: `flushing`, which is being written to the base, and `recent`.
//!
//! The newest version of a key is in the newest part that contains the key.

use std::iter::Peekable;

use api::kv::KeyValue;
use api::{Bytes, Result};

use crate::base::{Damage, Items};
use crate::encode;
use crate::key_range::KeyRange;
use crate::key_version::{KeyVersion, Revision};
use crate::layer::Layer;
use crate::store::Store;

impl Store {
    /// The parts that are in memory, the newest first.
    pub(crate) fn layers(&self) -> impl Iterator<Item = &Layer> {
        [Some(&self.recent), self.flushing.as_ref().map(|layer| &*layer.changes)]
            .into_iter()
            .flatten()
    }

    /// The newest version of a key up to and including `main`, which may be a deletion.
    pub(crate) fn version(&self, key: &[u8], main: i64) -> Result<Option<KeyVersion>> {
        if let Some(version) = self.layers().find_map(|layer| layer.version(key, main)) {
            return Ok(Some(version));
        }
        match &self.base {
            Some(base) => Ok(base.version(key, Revision::last(main))?),
            None => Ok(None),
        }
    }

    /// The version of a key at revision `main`; `None` if the key did not exist or was deleted.
    pub(crate) fn live_version(&self, key: &[u8], main: i64) -> Result<Option<KeyVersion>> {
        Ok(self.version(key, main)?.filter(KeyVersion::is_live))
    }

    /// The current version of a key, including changes of the write in progress.
    pub(crate) fn current_version(&self, key: &[u8]) -> Result<Option<KeyVersion>> {
        self.live_version(key, i64::MAX)
    }

    /// The keys of a range, in order, each with its version at revision `main`. A key that does not
    /// exist at that revision is returned with `None`, so that the caller can count the work.
    pub(crate) fn keys(
        &self,
        range: &KeyRange,
        main: i64,
    ) -> impl Iterator<Item = Result<(Bytes, Option<KeyVersion>)>> {
        let flushing =
            self.flushing.as_ref().map(|layer| layer.changes.versions_in(range, main).peekable());
        let parts = MergeIter {
            base: self.keys_of_base(range, main).peekable(),
            flushing,
            recent: self.recent.versions_in(range, main).peekable(),
        };
        parts.map(|item| item.map(|(key, version)| (key, version.filter(KeyVersion::is_live))))
    }

    /// What the base adds to [`Self::keys`]. The newest version of a single key needs no scan, and
    /// no lookup either if a layer has it.
    fn keys_of_base(&self, range: &KeyRange, main: i64) -> Items<'_, (Bytes, Option<KeyVersion>)> {
        let is_in_memory = |key| self.layers().any(|layer| layer.version(key, main).is_some());
        match (&self.base, range) {
            (_, KeyRange::Key(key)) if is_in_memory(key) => Box::new(std::iter::empty()),
            (Some(base), KeyRange::Key(key)) if main >= base.summary().revision => {
                let found = base.version(key, Revision::last(main)).transpose();
                // The key is copied, because a tombstone would keep its whole request in memory.
                let item = |version| (Bytes::copy_from_slice(key), Some(version));
                Box::new(found.map(|version| version.map(item)).into_iter())
            }
            (Some(base), _) if !range.is_empty() => base.versions_in(range, Revision::last(main)),
            _ => Box::new(std::iter::empty()),
        }
    }

    /// The versions of a key from revision `main` on, in order.
    pub(crate) fn versions(
        &self,
        key: &[u8],
        main: i64,
    ) -> impl Iterator<Item = Result<KeyVersion>> {
        // Skip the base if all its rows are older than `main`.
        let overlapping = self.base.iter().filter(move |base| main <= base.summary().revision);
        let base = overlapping.flat_map(move |base| base.versions(key, Revision::first(main)));
        let in_layer = move |layer: &Layer| layer.versions(key, main).to_vec();
        let flushing = self.flushing.iter().flat_map(move |layer| in_layer(&layer.changes));
        let memory = flushing.chain(in_layer(&self.recent));
        base.map(|version| Ok(version?)).chain(memory.map(Ok))
    }

    /// The rows from revision `from` on, up to and including `to`, in order.
    pub(crate) fn rows(
        &self,
        from: Revision,
        to: i64,
    ) -> impl Iterator<Item = Result<(Revision, KeyValue)>> {
        self.stored_rows(from, to).map(|item| item.map(|(at, row, _)| (at, row)))
    }

    /// Like [`Self::rows`]. A row from the base also has the bytes that it was decoded from.
    pub(crate) fn stored_rows(
        &self,
        from: Revision,
        to: i64,
    ) -> impl Iterator<Item = Result<(Revision, KeyValue, Option<Bytes>)>> {
        // Skip the base if all its rows are older than `from`.
        let overlapping = self.base.iter().filter(move |base| from.main <= base.summary().revision);
        let base = overlapping.flat_map(move |base| base.rows(from)).map(|item| {
            let (at, bytes) = item?;
            Ok((at, encode::read_row(at, bytes.clone())?, Some(bytes)))
        });
        let flushing = self.flushing.iter().flat_map(move |layer| layer.changes.rows(from));
        let memory = flushing.chain(self.recent.rows(from));
        base.chain(memory.map(|(at, row)| Ok((*at, row.clone(), None))))
            .take_while(move |item| item.as_ref().map_or(true, |(at, ..)| at.main <= to))
    }
}

type BaseItem = std::result::Result<(Bytes, Option<KeyVersion>), Damage>;

/// Merges the newest versions from the three parts, in the order of keys.
struct MergeIter<'a, M: Iterator, R: Iterator> {
    base: Peekable<Items<'a, (Bytes, Option<KeyVersion>)>>,
    flushing: Option<Peekable<M>>,
    recent: Peekable<R>,
}

impl<'a, M, R> Iterator for MergeIter<'a, M, R>
where
    M: Iterator<Item = (&'a Bytes, Option<KeyVersion>)>,
    R: Iterator<Item = (&'a Bytes, Option<KeyVersion>)>,
{
    type Item = Result<(Bytes, Option<KeyVersion>)>;

    fn next(&mut self) -> Option<Self::Item> {
        let flushing =
            self.flushing.as_mut().and_then(|flushing| flushing.peek()).map(|item| item.0);
        let recent = self.recent.peek().map(|item| item.0);
        let first = [recent, flushing].into_iter().flatten().min();
        let precedes_layers = |item: &BaseItem| match (item, first) {
            (Ok((key, _)), Some(first)) => key < first,
            _ => true,
        };
        if let Some(item) = self.base.next_if(precedes_layers) {
            return Some(item.map_err(Into::into));
        }
        let first = first?;
        // Several parts may have this key; the newest part wins.
        let from_base = self.base.next_if(|item| item.as_ref().is_ok_and(|(key, _)| key == first));
        let from_base = from_base.and_then(Result::ok).and_then(|(_, version)| version);
        let flushing =
            self.flushing.as_mut().and_then(|part| part.next_if(|(key, _)| *key == first));
        let recent = self.recent.next_if(|(key, _)| *key == first);
        let from_layers = [recent, flushing].into_iter().flatten().find_map(|(_, version)| version);
        Some(Ok((first.clone(), from_layers.or(from_base))))
    }
}
