//! Loads the rows of a backup in bulk. Their index is built from *runs*: the versions of many rows,
//! sorted by key. So a page of the index is written once for each run, and not once for each
//! version.

use bytes::Bytes;
use mvcc::base::{Damage, Summary};
use mvcc::base_writer::{BaseWriter as _, index_entry};
use mvcc::{KeyVersion, Revision};
use redb::Key as _;

use super::change::{ChangeWriter, insert_sorted};
use crate::tables::{Key, seal_version, version_key};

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
        self.append_rows(&rows)?;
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
        let sealed = entries.iter().map(|(key, version)| (key, seal_version(key, *version)));
        insert_sorted(&mut self.versions, sealed, self.file_state)
    }
}
