//! Reads a generation as it was at one commit.

use std::fmt;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use mvcc::base::{Base, Damage, Items, SharedBase, Summary};
use mvcc::{KeyRange, KeyVersion, Revision};
use redb::{
    Database, OwnedAccessGuard, ReadOnlyTable, ReadableDatabase, ReadableTableMetadata as _,
    TableError,
};

use super::{FIRST, Generation, open_peak, to_damage, to_file_error};
use crate::IS_NATIVE;
use crate::backing::FileState;
use crate::file::FileError;
use crate::row_finder::RowFinder;
use crate::tables::{
    ATTACHED, Key, METADATA, PEAK_KEY, ROWS, SUMMARY_KEY, VERSIONS, attached_key, open, open_row,
    open_version, revision_of, row_key, version_key,
};

impl Generation {
    /// A reader of the base; `None` while the generation is incomplete.
    pub(crate) fn base(&self) -> Result<Option<SharedBase>, FileError> {
        let to_file_error =
            |error: redb::Error| to_file_error(&self.file_state, &error.to_string());
        let transaction =
            self.database.begin_read().map_err(|error| to_file_error(error.into()))?;
        let metadata = match transaction.open_table(METADATA) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(None),
            metadata => metadata.map_err(|error| to_file_error(error.into()))?,
        };
        let read = |key: &[u8]| {
            let value = metadata.get(key).map_err(|error| to_file_error(error.into()))?;
            Ok::<_, FileError>(value.map(|value| value.value().to_vec()))
        };
        // The summary is not copied, because its leases may take megabytes.
        let sealed = metadata.get(SUMMARY_KEY).map_err(|error| to_file_error(error.into()))?;
        let Some(sealed) = sealed else { return Ok(None) };
        let attached = match transaction.open_table(ATTACHED) {
            // The file was last written by a version of Kvorum without leases.
            Err(TableError::TableDoesNotExist(_)) => None,
            attached => Some(attached.map_err(|error| to_file_error(error.into()))?),
        };
        let summary = open(SUMMARY_KEY, sealed.value()).and_then(Summary::read);
        let view = View {
            summary: summary.map_err(|damage| FileError::other(damage.0))?,
            peak_bytes: read(PEAK_KEY)?.map_or(0, |sealed| open_peak(&sealed)),
            rows: transaction.open_table(ROWS).map_err(|error| to_file_error(error.into()))?,
            row_finder: RowFinder::default(),
            versions: transaction
                .open_table(VERSIONS)
                .map_err(|error| to_file_error(error.into()))?,
            last_lookup: Mutex::default(),
            attached,
            file_state: self.file_state.clone(),
            _database: self.database.clone(),
        };
        Ok(Some(Arc::new(view)))
    }
}

/// The maximum number of a key's versions that a range read scans in sequence. For the few keys
/// with more, it looks up the wanted version directly.
const SCANNED_VERSIONS_MAX: usize = 8;

/// Rows below this size are copied, which costs less than keeping their page in memory.
const COPY_THRESHOLD_BYTES: usize = 256;

/// The rows that a thread of a parallel read takes at once.
const PARALLEL_ROWS: usize = 96;

/// A row that borrows its bytes from redb's page, and so keeps that page in memory.
struct RowInPage {
    sealed: OwnedAccessGuard<&'static [u8]>,
    /// The length of the row, without the checksum after it.
    length: usize,
}

impl AsRef<[u8]> for RowInPage {
    fn as_ref(&self) -> &[u8] {
        &self.sealed.value()[..self.length]
    }
}

/// A read-only snapshot of a generation. Later changes are not visible in it.
struct View {
    summary: Summary,
    /// The highest [`Summary::bytes`] that this file has held; 0 if that is not known.
    peak_bytes: u64,
    rows: ReadOnlyTable<Key, &'static [u8]>,
    row_finder: RowFinder,
    versions: ReadOnlyTable<Key, &'static [u8]>,
    /// The last key with a revision that was sought in `versions`, and the result. The comparison,
    /// the put and the watches of an update all seek the same.
    last_lookup: Mutex<(Vec<u8>, Option<KeyVersion>)>,
    attached: Option<ReadOnlyTable<Key, &'static [u8]>>,
    file_state: Arc<FileState>,
    /// Keeps the database open until its last reader is dropped. It must be the last field, so that
    /// it is dropped after the tables.
    _database: Arc<Database>,
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View").field("summary", &self.summary).finish_non_exhaustive()
    }
}

impl View {
    /// The last revision that this view shows. The file may already contain later revisions from an
    /// incomplete flush.
    fn last(&self) -> Revision {
        Revision::last(self.summary.revision)
    }

    fn find_row(&self, finder: &RowFinder, at: Revision) -> Result<Option<Bytes>, Damage> {
        if at > self.last() {
            return Ok(None);
        }
        let Some(sealed) = finder.find(&self.rows, at).map_err(to_damage)? else {
            return Ok(None);
        };
        let row = open(&row_key(at), sealed.value())?;
        Ok(Some(match row.len() {
            ..COPY_THRESHOLD_BYTES => Bytes::copy_from_slice(row),
            length => Bytes::from_owner(RowInPage { sealed, length }),
        }))
    }

    fn versions_between(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Result<Versions<'_>, Damage> {
        self.versions.range::<&[u8]>((from, to)).map_err(to_damage)
    }
}

impl Base for View {
    fn summary(&self) -> &Summary {
        &self.summary
    }

    fn size(&self) -> u64 {
        self.file_state.length().saturating_sub(self.file_state.reserved())
    }

    /// redb counts its free pages only by reading all of the file. But the file has grown for the
    /// most rows that it has ever held, so the share of those that is left is in use.
    fn size_in_use(&self) -> u64 {
        let share = self.summary.bytes as f64 / self.peak_bytes as f64;
        if share < 1.0 { (self.size() as f64 * share) as u64 } else { self.size() }
    }

    fn growth(&self) -> u64 {
        self.file_state.growth()
    }

    fn needs_copy(&self) -> bool {
        self.file_state.is_outgrown()
    }

    fn room(&self) -> Option<u64> {
        self.file_state.room()
    }

    fn row_count(&self) -> Option<u64> {
        self.rows.len().ok()
    }

    fn version(&self, key: &[u8], at: Revision) -> Result<Option<KeyVersion>, Damage> {
        let last = version_key(key, at.min(self.last()));
        let mut lookup = self.last_lookup.lock().unwrap_or_else(PoisonError::into_inner);
        if lookup.0 != last {
            let first = version_key(key, FIRST);
            let versions =
                self.versions_between(Bound::Included(&first), Bound::Included(&last))?;
            let found = last_version(versions)?;
            *lookup = (last, found);
        }
        Ok(lookup.1)
    }

    fn versions_in(
        &self,
        range: &KeyRange,
        at: Revision,
    ) -> Items<'_, (Bytes, Option<KeyVersion>)> {
        let at = at.min(self.last());
        let (from, to) = range.bounds();
        // A key in the table ends with a revision. `(key, FIRST)` sorts before all versions of the
        // key, and `(key, LAST)` after them.
        let end = match to {
            Bound::Included(key) => Bound::Included(version_key(key, LAST)),
            Bound::Excluded(key) => Bound::Excluded(version_key(key, FIRST)),
            Bound::Unbounded => Bound::Unbounded,
        };
        let from = match from {
            Bound::Included(key) | Bound::Excluded(key) => version_key(key, FIRST),
            Bound::Unbounded => Vec::new(),
        };
        let versions =
            self.versions_between(Bound::Included(&from), end.as_ref().map(Vec::as_slice));
        match versions {
            Ok(versions) => {
                Box::new(NewestVersions { view: self, at, end, versions, ahead: None }.fuse())
            }
            Err(damage) => Box::new(std::iter::once(Err(damage))),
        }
    }

    fn versions(&self, key: &[u8], from: Revision) -> Items<'_, KeyVersion> {
        if from > self.last() {
            return Box::new(std::iter::empty());
        }
        let (first, last) = (version_key(key, from), version_key(key, self.last()));
        let versions = self.versions_between(Bound::Included(&first), Bound::Included(&last));
        map_items(versions, |item| {
            let (key, sealed) = item.map_err(to_damage)?;
            Ok(open_version(key.value(), sealed.value())?.1)
        })
    }

    fn attached(&self, lease: i64, after: &[u8]) -> Result<Option<Bytes>, Damage> {
        let Some(attached) = &self.attached else { return Ok(None) };
        let last = attached_key(lease, after, LAST);
        let after = (Bound::Excluded(last.as_slice()), Bound::Unbounded);
        let mut keys = attached.range::<&[u8]>(after).map_err(to_damage)?;
        let Some(item) = keys.next() else { return Ok(None) };
        let (found, sealed) = item.map_err(to_damage)?;
        open(found.value(), sealed.value())?;
        let (key, _) = revision_of(found.value())?;
        Ok(key.strip_prefix(&lease.to_be_bytes()).map(Bytes::copy_from_slice))
    }

    fn row(&self, at: Revision) -> Result<Option<Bytes>, Damage> {
        if at > self.last() {
            return Ok(None);
        }
        let key = row_key(at);
        let Some(sealed) = self.rows.get(key.as_slice()).map_err(to_damage)? else {
            return Ok(None);
        };
        Ok(Some(open_row(&key, sealed.value())?.1))
    }

    fn row_zero_copy(&self, at: Revision) -> Result<Option<Bytes>, Damage> {
        self.find_row(&self.row_finder, at)
    }

    fn reads_in_parallel(&self) -> bool {
        IS_NATIVE && self.file_state.fork_join.is_some()
    }

    fn rows_in_parallel(&self, rows: &mut [(Revision, Option<Bytes>)], bytes: usize) {
        let fork_join = self.file_state.fork_join.filter(|_| IS_NATIVE && !rows.is_empty());
        let Some(fork_join) = fork_join else { return };
        // Each thread takes the next rows when it is free, so a late one delays the other little.
        let chunks = Mutex::new(rows.chunks_mut(PARALLEL_ROWS));
        let next = || chunks.lock().unwrap_or_else(PoisonError::into_inner).next();
        let read = || {
            let (finder, mut read_bytes) = (RowFinder::default(), 0);
            for (at, row) in std::iter::from_fn(next).flatten() {
                // The caller reads a damaged row again, and gets the error then.
                *row = self.find_row(&finder, *at).ok().flatten();
                read_bytes += row.as_ref().map_or(0, Bytes::len);
                if read_bytes > bytes {
                    break;
                }
            }
        };
        fork_join(&mut { read }, &mut { read });
    }

    fn rows(&self, from: Revision) -> Items<'_, (Revision, Bytes)> {
        if from > self.last() {
            return Box::new(std::iter::empty());
        }
        let (first, last) = (row_key(from), row_key(self.last()));
        let rows = self.rows.range::<&[u8]>(first.as_slice()..=last.as_slice()).map_err(to_damage);
        map_items(rows, |item| {
            let (key, row) = item.map_err(to_damage)?;
            open_row(key.value(), row.value())
        })
    }
}

type Versions<'a> = redb::Range<'a, Key, &'static [u8]>;

fn last_version(mut versions: Versions<'_>) -> Result<Option<KeyVersion>, Damage> {
    let Some(item) = versions.next_back() else { return Ok(None) };
    let (key, sealed) = item.map_err(to_damage)?;
    Ok(Some(open_version(key.value(), sealed.value())?.1))
}

/// A revision above those of all changes.
const LAST: Revision = Revision { main: i64::MAX, sub: u32::MAX };

/// Maps the items of an iterator. If the iterator could not be created, yields only that error.
fn map_items<'a, I, T: 'a>(
    items: Result<I, Damage>,
    read: impl FnMut(I::Item) -> Result<T, Damage> + 'a,
) -> Items<'a, T>
where
    I: Iterator + 'a,
{
    match items {
        Ok(items) => Box::new(items.map(read)),
        Err(damage) => Box::new(std::iter::once(Err(damage))),
    }
}

/// Iterates over the keys, and yields the newest version of each at or before a revision.
///
/// ```text
///  a 2  a 5  a 9   b 3  b 4   c 7        at revision 5: a 5, b 4, and no c
///       ▲                ▲
/// ```
struct NewestVersions<'a> {
    view: &'a View,
    at: Revision,
    end: Bound<Vec<u8>>,
    versions: Versions<'a>,
    /// The first version of the next key, if it was read already.
    ahead: Option<(Bytes, KeyVersion)>,
}

impl NewestVersions<'_> {
    /// The next version, if it is one of `current`. That of another key is kept in `ahead`.
    fn next_version(&mut self, current: Option<&[u8]>) -> Result<Option<KeyVersion>, Damage> {
        let Some(item) = self.versions.next() else { return Ok(None) };
        let (key, sealed) = item.map_err(to_damage)?;
        let (key, version) = open_version(key.value(), sealed.value())?;
        if current == Some(key) {
            return Ok(Some(version));
        }
        self.ahead = Some((Bytes::copy_from_slice(key), version));
        Ok(None)
    }

    fn next_key(&mut self) -> Result<Option<(Bytes, Option<KeyVersion>)>, Damage> {
        if self.ahead.is_none() {
            self.next_version(None)?;
        }
        let Some((key, first)) = self.ahead.take() else { return Ok(None) };
        let newest = self.newest_of(&key, first)?;
        Ok(Some((key, newest)))
    }

    /// Finds the newest version of a key whose first version was just read, and moves to the next
    /// key.
    fn newest_of(&mut self, key: &Bytes, first: KeyVersion) -> Result<Option<KeyVersion>, Damage> {
        let (mut newest, mut version) = (None, first);
        for _ in 0..SCANNED_VERSIONS_MAX {
            if version.at <= self.at {
                newest = Some(version);
            }
            let Some(next) = self.next_version(Some(key))? else { return Ok(newest) };
            version = next;
        }
        let after_key = version_key(key, LAST);
        let end = self.end.as_ref().map(Vec::as_slice);
        self.versions = self.view.versions_between(Bound::Excluded(&after_key), end)?;
        self.view.version(key, self.at)
    }
}

impl Iterator for NewestVersions<'_> {
    type Item = Result<(Bytes, Option<KeyVersion>), Damage>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_key().transpose()
    }
}
