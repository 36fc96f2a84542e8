//! Removes deleted keys from a base without writing their tombstones, for a disk that has no space
//! for those. It is a part of the flush of a layer whose deletions are compacted.
//!
//! An erasure first clears the rows that failed flushes have left, which no reader sees. Then it
//! changes what the base holds at its old revision. That part has to share one transaction with the
//! rest of the flush, and with the new summary. It goes through each table in that table's order,
//! and therefore needs space only for the pages in which something stays.

use std::collections::BTreeMap;

use api::Bytes;

use crate::base::Damage;
use crate::base_writer::{BaseWriter, FrozenLayer, STEP_BYTES};
use crate::encode;
use crate::key_version::{KeyVersion, Revision};

/// An erasure in progress.
#[derive(Clone, Debug, Default)]
pub(crate) struct Erasure {
    /// The number of the layer's last rows that are still to be cleared.
    uncleared: usize,
    /// The next key of the layer to look up in the index; `None` after the last.
    next_key: Option<Bytes>,
    /// The rows of the versions that have left the index, with their keys.
    rows: BTreeMap<Revision, (KeyVersion, Bytes)>,
    /// The records of leases that the removed rows had, with their keys.
    attached: BTreeMap<(i64, Revision), Bytes>,
    /// The bytes by which the base has shrunk.
    pub(crate) bytes: u64,
}

impl Erasure {
    pub(crate) fn of(layer: &FrozenLayer) -> Self {
        Self { uncleared: layer.len(), next_key: Some(Bytes::new()), ..Self::default() }
    }

    pub(crate) fn is_clearing(&self) -> bool {
        self.uncleared > 0
    }

    pub(crate) fn is_done(&self) -> bool {
        self.next_key.is_none() && self.rows.is_empty() && self.attached.is_empty()
    }

    /// Removes up to `limit` entries, or about [`STEP_BYTES`].
    pub(crate) fn step(
        &mut self,
        writer: &mut impl BaseWriter,
        layer: &FrozenLayer,
        limit: usize,
    ) -> Result<(), Damage> {
        if self.is_clearing() {
            return self.clear(writer, layer, limit);
        }
        let mut bytes = 0;
        for _ in 0..limit {
            if let Some(key) = self.next_key.take() {
                bytes += key.len();
                self.next_key = self.remove_version(writer, layer, key)?;
            } else if let Some((at, (version, key))) = self.rows.pop_first() {
                let Some(row) = writer.remove_row(at)? else { continue };
                bytes += row.len();
                self.bytes += encode::stored_bytes(row.len(), version);
                let lease = encode::read_row(at, row)?.lease;
                if lease != 0 {
                    self.attached.insert((lease, at), key);
                }
            } else if let Some(((lease, at), key)) = self.attached.pop_first() {
                bytes += key.len();
                writer.detach(lease, &key, at)?;
            }
            if bytes >= STEP_BYTES || self.is_done() {
                break;
            }
        }
        Ok(())
    }

    /// Removes up to `limit` of the layer's own rows from the base. Their versions go later.
    fn clear(
        &mut self,
        writer: &mut impl BaseWriter,
        layer: &FrozenLayer,
        limit: usize,
    ) -> Result<(), Damage> {
        let rows = &layer.changes.rows(Revision::first(0))[layer.len() - self.uncleared..];
        let mut bytes = 0;
        for (at, row) in rows.iter().take(limit) {
            self.uncleared -= 1;
            let Some(removed) = writer.remove_row(*at)? else { continue };
            if row.lease != 0 {
                writer.detach(row.lease, &row.key, *at)?;
            }
            bytes += removed.len();
            if bytes >= STEP_BYTES {
                break;
            }
        }
        Ok(())
    }

    /// Removes a version of the layer's first key from `from` on, if that key is to be erased.
    /// After its last one, removes those of the layer. Returns the key with which to go on.
    fn remove_version(
        &mut self,
        writer: &mut impl BaseWriter,
        layer: &FrozenLayer,
        from: Bytes,
    ) -> Result<Option<Bytes>, Damage> {
        let mut keys = layer.changes.keys_from(from);
        let Some((key, versions)) = keys.next() else { return Ok(None) };
        if layer.changes.is_erasable(key, layer.compact_revision) {
            let oldest = writer.oldest_versions(key, versions[0].at, 2)?;
            if let Some(&version) = oldest.first() {
                writer.remove_version(key, version.at)?;
                self.rows.insert(version.at, (version, key.clone()));
            }
            if oldest.len() > 1 {
                return Ok(Some(key.clone()));
            }
        }
        versions.iter().try_for_each(|version| writer.remove_version(key, version.at))?;
        Ok(keys.next().map(|(key, _)| key.clone()))
    }
}
