//! Loads the rows of a backup in bulk. They are appended through a cursor, which fills one page
//! after another, where an insert would search the tree and rewrite a page for each row. Their
//! index is built from *runs*: the versions of many rows, sorted by key. So a page of the index is
//! written once for each run, and not once for each version.

use std::ops::Bound;

use bytes::Bytes;
use mvcc::base::{Damage, Summary};
use mvcc::base_writer::{BaseWriter as _, index_entry};
use mvcc::{KeyVersion, Revision};
use redb::{Key as _, ReadableTable as _, Table};

use super::change::ChangeWriter;
use super::to_damage;
use crate::backing::FileState;
use crate::backing::regions::STEPPED_ROW_BYTES;
use crate::tables::{Key, row_key, seal, seal_version, version_key};

/// An entry of the index: a key with its revision, and the version.
type Entry = (Vec<u8>, KeyVersion);

/// The versions of the rows that are loaded, and not in the index yet.
#[derive(Default)]
pub(crate) struct Run {
    entries: Vec<Entry>,
    /// The memory of the entries.
    pub(crate) bytes: usize,
}

impl Run {
    pub(crate) fn into_sorted(mut self) -> Vec<Entry> {
        // This sort is fast for keys that were put in their order.
        self.entries.sort_by(|a, b| Key::compare(&a.0, &b.0));
        self.entries
    }
}

impl ChangeWriter<'_> {
    /// Adds rows in order that are newer than all in the file. Their versions go to `run`.
    pub(crate) fn load_rows(
        &mut self,
        summary: &mut Summary,
        rows: Vec<(Revision, Bytes)>,
        run: &mut Run,
    ) -> Result<(), Damage> {
        rows.iter()
            .try_for_each(|(_, row)| self.file_state.check_fits(row.len(), STEPPED_ROW_BYTES))?;
        let sealed = rows.iter().map(|(at, row)| (row_key(*at), seal(&row_key(*at), row)));
        append(&mut self.rows, sealed, self.file_state)?;
        *self.changes += rows.len();
        for (at, bytes) in rows {
            let (row, version) = index_entry(summary, at, bytes)?;
            if row.lease != 0 {
                self.attach(row.lease, &row.key, at)?;
            }
            let key = version_key(&row.key, at);
            run.bytes += size_of::<Entry>() + key.len();
            run.entries.push((key, version));
        }
        Ok(())
    }

    /// Adds a part of a sorted run to the index.
    pub(crate) fn load_versions(&mut self, entries: &[Entry]) -> Result<(), Damage> {
        *self.changes += entries.len();
        let between = match self.versions.last().map_err(to_damage)? {
            Some((last, _)) => {
                entries.partition_point(|a| Key::compare(&a.0, last.value()).is_le())
            }
            None => 0,
        };
        let mut sealed = entries.iter().map(|(key, version)| (key, seal_version(key, *version)));
        for (key, sealed) in sealed.by_ref().take(between) {
            self.versions.insert(key.as_slice(), sealed.as_slice()).map_err(to_damage)?;
            self.file_state.check()?;
        }
        append(&mut self.versions, sealed, self.file_state)
    }
}

/// Adds entries in order, whose keys are above all in the table.
fn append(
    table: &mut Table<'_, Key, &'static [u8]>,
    entries: impl Iterator<Item = (impl AsRef<[u8]>, Vec<u8>)>,
    file_state: &FileState,
) -> Result<(), Damage> {
    let mut cursor = table.upper_bound_mut(Bound::<&[u8]>::Unbounded).map_err(to_damage)?;
    for (key, sealed) in entries {
        cursor.insert_before(key.as_ref(), sealed.as_slice()).map_err(to_damage)?;
        file_state.check()?;
    }
    cursor.close().map_err(to_damage)?;
    file_state.check()
}
