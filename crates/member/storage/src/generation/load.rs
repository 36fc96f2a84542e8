//! Loads the rows of a backup in bulk. They are appended through a cursor, which fills one page
//! after another, where an insert would search the tree and rewrite a page for each row.

use std::ops::Bound;

use bytes::Bytes;
use mvcc::Revision;
use mvcc::base::{Damage, Summary};
use mvcc::base_writer::{BaseWriter as _, index_entry};
use redb::{Key as _, ReadableTable as _, Table};

use super::change::ChangeWriter;
use super::to_damage;
use crate::backing::FileState;
use crate::tables::{Key, row_key, seal, seal_version, version_key};

impl ChangeWriter<'_> {
    /// Like [`mvcc::base_writer::fill`], for rows in order that are newer than all in the file.
    pub(crate) fn load(
        &mut self,
        summary: &mut Summary,
        rows: Vec<(Revision, Bytes)>,
    ) -> Result<(), Damage> {
        let sealed = rows.iter().map(|(at, row)| (row_key(*at), seal(&row_key(*at), row)));
        append(&mut self.rows, sealed, self.file_state)?;
        *self.changes += 2 * rows.len();
        let mut versions = Vec::with_capacity(rows.len());
        for (at, bytes) in rows {
            let (row, version) = index_entry(summary, at, bytes)?;
            if row.lease != 0 {
                self.attach(row.lease, &row.key, at)?;
            }
            let key = version_key(&row.key, at);
            let sealed = seal_version(&key, version);
            versions.push((key, sealed));
        }
        versions.sort_unstable_by(|a, b| Key::compare(&a.0, &b.0));
        let between = match self.versions.last().map_err(to_damage)? {
            Some((last, _)) => {
                versions.partition_point(|a| Key::compare(&a.0, last.value()).is_le())
            }
            None => 0,
        };
        for (key, sealed) in versions.drain(..between) {
            self.versions.insert(key.as_slice(), sealed.as_slice()).map_err(to_damage)?;
            self.file_state.check()?;
        }
        append(&mut self.versions, versions.into_iter(), self.file_state)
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
