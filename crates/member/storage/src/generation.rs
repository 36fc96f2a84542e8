//! A generation: one redb file that holds the *base*, the on-disk part of the store. It is read as
//! a [`Base`], and changed as a [`BaseWriter`]. Its *summary* (the revisions and the state saved
//! with them) is written last, and marks it as complete. The file can also hold a *reserve*: a
//! table of zeros that is deleted to free space when the disk is full.

mod load;

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use mvcc::base::{Base, Damage, Items, SharedBase, Summary};
use mvcc::base_writer::BaseWriter;
use mvcc::{KeyRange, KeyVersion, Revision};
use redb::{
    Builder, Database, Durability, OwnedAccessGuard, ReadOnlyTable, ReadableDatabase,
    ReadableTable, ReadableTableMetadata, Table, TableError, WriteTransaction,
};

use crate::IS_NATIVE;
use crate::backing::{Backing, Changing, FileState};
use crate::file::{File, FileError};
use crate::row_finder::RowFinder;
use crate::tables::{
    ATTACHED, BALLAST_KEY, Key, METADATA, PEAK_KEY, RESERVE, RESERVE_PAGE_BYTES,
    RESERVE_PAGE_HEAD_BYTES, ROWS, SUMMARY_KEY, VERSIONS, attached_key, damaged, open, open_row,
    open_version, revision_of, row_key, seal, seal_version, version_key,
};

/// The open file of a generation.
pub(crate) struct Generation {
    database: Arc<Database>,
    file_state: Arc<FileState>,
    /// The number of commits since the last durable one. redb persists their page allocations only
    /// with the next durable commit.
    non_durable_commits: Arc<AtomicUsize>,
    /// Bytes to preallocate in the file, which are released when the disk is full.
    reserve_bytes: u64,
}

impl Generation {
    /// Opens a generation, or creates one in an empty file.
    pub(crate) fn open<F>(
        file: F,
        cache_bytes: usize,
        reserve_bytes: u64,
    ) -> Result<Self, FileError>
    where
        F: File + Send + Sync + 'static,
    {
        let backing = Backing::new(file)?;
        let file_state = backing.file_state.clone();
        let opened = Builder::new().set_cache_size(cache_bytes).create_with_backend(backing);
        // Check for a full disk already here, because redb writes to a new file on opening it.
        if file_state.take_full() {
            return Err(FileError::no_space("there is no space for the store's file"));
        }
        let database = opened.map_err(|error| to_file_error(&file_state, &error.to_string()))?;
        let database = Arc::new(database);
        let generation =
            Self { database, file_state, non_durable_commits: Arc::default(), reserve_bytes };
        generation
            .find_reserve()
            .map_err(|error| to_file_error(&generation.file_state, &error.to_string()))?;
        Ok(generation)
    }

    /// Closes a generation that has no readers. redb then cuts the free pages from the end of its
    /// file. Returns the length of the pages that are left.
    pub(crate) fn close(self) -> Result<u64, FileError> {
        let database = Arc::into_inner(self.database);
        let closed =
            database.ok_or_else(|| FileError::other("the store's file is in use"))?.close();
        if self.file_state.take_full() {
            return Err(FileError::no_space("there is no space to close the store's file"));
        }
        closed.map_err(|error| to_file_error(&self.file_state, &error.to_string()))?;
        Ok(self.file_state.length())
    }

    /// Reads the size of the file's reserve.
    fn find_reserve(&self) -> Result<(), redb::Error> {
        match self.database.begin_read()?.open_table(RESERVE) {
            // Full rows are not read, because each takes a megabyte of memory.
            Ok(table) if table.len()? * RESERVE_PAGE_BYTES == self.reserve_bytes => {
                self.file_state.set_reserved(self.reserve_bytes);
            }
            Ok(table) => {
                // Measure the stored rows, because an earlier run may have had another size
                // setting.
                let row = table.get(&[0][..])?.map_or(0, |row| row.value().len() as u64);
                let page = row + RESERVE_PAGE_HEAD_BYTES;
                self.file_state.set_reserved(page * table.len()?);
            }
            Err(TableError::TableDoesNotExist(_)) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    pub(crate) fn length(&self) -> u64 {
        self.file_state.length()
    }

    pub(crate) fn has_reserve(&self) -> bool {
        self.file_state.reserved() > 0
    }

    pub(crate) fn reserved(&self) -> u64 {
        self.file_state.reserved()
    }

    /// Tells the readers the size of the reserve, if the file cannot grow.
    pub(crate) fn report_room(&self, is_confined: bool) {
        self.file_state.report_room(is_confined);
    }

    /// Enlarges the reserve in the file to `bytes`, as a whole or not at all. With `leaves_as_much`
    /// it fails unless as many bytes remain free.
    pub(crate) fn allocate_reserve(
        &self,
        bytes: u64,
        leaves_as_much: bool,
    ) -> Result<(), FileError> {
        if self.reserved() >= bytes {
            return Ok(());
        }
        let other = |error: redb::StorageError| to_file_error(&self.file_state, &error.to_string());
        let rows = |bytes: u64| {
            let count = bytes.div_ceil(RESERVE_PAGE_BYTES).clamp(1, u64::from(u8::MAX));
            (count, vec![0; (bytes / count).saturating_sub(RESERVE_PAGE_HEAD_BYTES) as usize])
        };
        let change = self.change()?;
        {
            let table = change.transaction.open_table(RESERVE);
            let mut table =
                table.map_err(|error| to_file_error(&self.file_state, &error.to_string()))?;
            let (first, (count, zeros)) =
                (table.len().map_err(other)?, rows(bytes - self.reserved()));
            for number in first..first + count {
                drop(table.insert(&[number as u8][..], zeros.as_slice()).map_err(other)?);
                change.check_space()?;
            }
            // redb does not count its free pages, so fill them for a moment.
            let (count, zeros) = rows(bytes);
            let probes = (0..count as u8).filter(|_| leaves_as_much).map(|number| [number, 0]);
            for key in probes.clone() {
                drop(table.insert(&key[..], zeros.as_slice()).map_err(other)?);
                change.check_space()?;
            }
            for key in probes {
                drop(table.remove(&key[..]).map_err(other)?);
                change.check_space()?;
            }
        }
        change.commit(None, false)?;
        self.file_state.set_reserved(bytes);
        Ok(())
    }

    /// Releases the reserve, and returns whether there was one. Its pages become free once no
    /// reader uses the older state and [`Self::free_unused_pages`] has run.
    pub(crate) fn release_reserve(&self) -> Result<bool, FileError> {
        if !self.has_reserve() {
            return Ok(false);
        }
        let change = self.change()?;
        let deleted = change.transaction.delete_table(RESERVE);
        deleted.map_err(|error| to_file_error(&self.file_state, &error.to_string()))?;
        change.commit(None, true)?;
        self.file_state.set_reserved(0);
        Ok(true)
    }

    /// Commits an empty transaction, because only a commit makes redb free the pages that no reader
    /// uses any more.
    pub(crate) fn free_unused_pages(&self) -> Result<(), FileError> {
        self.change()?.commit(None, true)
    }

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
        let Some(sealed) = read(SUMMARY_KEY)? else { return Ok(None) };
        let attached = match transaction.open_table(ATTACHED) {
            // The file was last written by a version of Kvorum without leases.
            Err(TableError::TableDoesNotExist(_)) => None,
            attached => Some(attached.map_err(|error| to_file_error(error.into()))?),
        };
        let summary = open(SUMMARY_KEY, &sealed).and_then(Summary::read);
        let view = View {
            summary: summary.map_err(|damage| FileError::other(damage.0))?,
            peak_bytes: read(PEAK_KEY)?.map_or(0, |sealed| open_peak(&sealed)),
            rows: transaction.open_table(ROWS).map_err(|error| to_file_error(error.into()))?,
            row_finder: RowFinder::default(),
            versions: transaction
                .open_table(VERSIONS)
                .map_err(|error| to_file_error(error.into()))?,
            attached,
            file_state: self.file_state.clone(),
            _database: self.database.clone(),
        };
        Ok(Some(Arc::new(view)))
    }

    /// The summary's bytes, whatever their format; `None` while the generation is incomplete.
    pub(crate) fn summary_bytes(&self) -> Result<Option<Vec<u8>>, FileError> {
        self.metadata(SUMMARY_KEY)
    }

    /// A value of the table of metadata.
    pub(crate) fn metadata(&self, key: &[u8]) -> Result<Option<Vec<u8>>, FileError> {
        let to_file_error =
            |error: redb::Error| to_file_error(&self.file_state, &error.to_string());
        let transaction =
            self.database.begin_read().map_err(|error| to_file_error(error.into()))?;
        let metadata = match transaction.open_table(METADATA) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(None),
            metadata => metadata.map_err(|error| to_file_error(error.into()))?,
        };
        let sealed = metadata.get(key).map_err(|error| to_file_error(error.into()))?;
        let value = sealed.map(|sealed| open(key, sealed.value()).map(<[u8]>::to_vec));
        value.transpose().map_err(|damage| FileError::other(damage.0))
    }

    pub(crate) fn change(&self) -> Result<Change, FileError> {
        // Fail if another transaction is open, which is a bug: `begin_write` would deadlock.
        let transaction = self.database.try_begin_write();
        let transaction =
            transaction.map_err(|error| to_file_error(&self.file_state, &error.to_string()))?;
        let non_durable_commits = self.non_durable_commits.clone();
        Ok(Change {
            transaction,
            changing: Changing::new(self.file_state.clone()),
            file_state: self.file_state.clone(),
            non_durable_commits,
            changes: 0,
        })
    }
}

/// Decodes the value of [`PEAK_KEY`]. Only an estimate depends on it, so a damaged one counts as 0.
fn open_peak(sealed: &[u8]) -> u64 {
    let bytes = open(PEAK_KEY, sealed).ok().and_then(|bytes| bytes.try_into().ok());
    bytes.map_or(0, u64::from_le_bytes)
}

/// Converts an error of redb, and prefers the underlying I/O error if there is one.
fn to_file_error(file_state: &FileState, text: &str) -> FileError {
    match file_state.error() {
        Some(error) => error,
        None => FileError::other(format!("the store's file cannot be used: {text}")),
    }
}

/// A transaction that changes a generation. Readers see its changes only after [`Self::commit`]. If
/// it is dropped, it is rolled back.
pub(crate) struct Change {
    transaction: WriteTransaction,
    /// It follows the transaction, so that it is dropped after the rollback.
    changing: Changing,
    file_state: Arc<FileState>,
    non_durable_commits: Arc<AtomicUsize>,
    /// The number of rows and versions that were inserted or removed.
    changes: usize,
}

impl Change {
    /// Runs `work` with the tables open for writing. If the disk is full, only this change fails
    /// and is rolled back.
    pub(crate) fn writer<T>(
        &mut self,
        work: impl FnOnce(&mut ChangeWriter<'_>) -> Result<T, Damage>,
    ) -> Result<T, FileError> {
        let other = |error: TableError| to_file_error(&self.file_state, &error.to_string());
        let rows = self.transaction.open_table(ROWS).map_err(other)?;
        let versions = self.transaction.open_table(VERSIONS).map_err(other)?;
        let attached = self.transaction.open_table(ATTACHED).map_err(other)?;
        let (changes, file_state) = (&mut self.changes, &*self.file_state);
        let mut writer = ChangeWriter { rows, versions, attached, changes, file_state };
        let done = work(&mut writer);
        drop(writer);
        self.check_space()?;
        done.map_err(|damage| match self.file_state.error() {
            Some(error) => error,
            None => FileError::other(damage.0),
        })
    }

    pub(crate) fn set_metadata(&mut self, key: &[u8], value: &[u8]) -> Result<(), FileError> {
        let other = |error: redb::Error| to_file_error(&self.file_state, &error.to_string());
        let metadata = self.transaction.open_table(METADATA);
        let mut metadata = metadata.map_err(|error| other(error.into()))?;
        metadata.insert(key, seal(key, value).as_slice()).map_err(|error| other(error.into()))?;
        self.check_space()
    }

    pub(crate) fn changes(&self) -> usize {
        self.changes
    }

    /// Whether a transaction that fills a generation is due for its commit, given the bytes of its
    /// rows. It is large, because each commit takes time in proportion to the whole file. But it is
    /// only about twice the cache, because a host may hold all writes in memory until a sync.
    pub(crate) fn is_full(&self, row_bytes: u64, cache_bytes: usize) -> bool {
        let bytes = row_bytes + self.changes as u64 * CHANGE_OVERHEAD_BYTES;
        bytes >= (2 * cache_bytes as u64).clamp(FILL_BYTES_MIN, FILL_BYTES_MAX)
    }

    /// Makes the changes visible, with a new summary if there is one. After a durable commit they
    /// also survive a crash, and redb opens the file at once instead of checking all of it.
    pub(crate) fn commit(
        mut self,
        summary: Option<&Summary>,
        durable: bool,
    ) -> Result<(), FileError> {
        let file_state = self.file_state.clone();
        let other = |error: redb::Error| to_file_error(&file_state, &error.to_string());
        // This opens all tables, and so creates the missing ones: readers need all of them.
        self.writer(|_| Ok(()))?;
        {
            let metadata = self.transaction.open_table(METADATA);
            let mut metadata = metadata.map_err(|error| other(error.into()))?;
            if let Some(summary) = summary {
                let sealed = seal(SUMMARY_KEY, &summary.write());
                let insert = metadata.insert(SUMMARY_KEY, sealed.as_slice());
                insert.map_err(|error| other(error.into()))?;
                let peak = metadata.get(PEAK_KEY).map_err(|error| other(error.into()))?;
                if peak.map_or(0, |sealed| open_peak(sealed.value())) < summary.bytes {
                    let sealed = seal(PEAK_KEY, &summary.bytes.to_le_bytes());
                    let insert = metadata.insert(PEAK_KEY, sealed.as_slice());
                    insert.map_err(|error| other(error.into()))?;
                }
            }
            // redb writes its page bookkeeping during the commit, when a full disk can no longer be
            // handled. So grow the file for it now, by inserting and removing a dummy value.
            let pages = file_state.length() as usize / PAGE_BYTES;
            let ballast = BALLAST_BYTES + pages / 2 + 64 * self.changes;
            let ballast = vec![0; ballast + self.bookkeeping_bytes(pages, durable)];
            let insert = metadata.insert(BALLAST_KEY, ballast.as_slice());
            insert.map_err(|error| other(error.into()))?;
            metadata.remove(BALLAST_KEY).map_err(|error| other(error.into()))?;
        }
        self.check_space()?;
        match durable {
            true => self.transaction.set_quick_repair(true),
            false => {
                let set = self.transaction.set_durability(Durability::None);
                set.map_err(|error| other(error.into()))?;
            }
        }
        // From here on, a page that does not reach the file must be an error.
        drop(self.changing);
        self.transaction.commit().map_err(|error| other(error.into()))?;
        match durable {
            true => self.non_durable_commits.store(0, Ordering::Relaxed),
            false => drop(self.non_durable_commits.fetch_add(1, Ordering::Relaxed)),
        }
        Ok(())
    }

    /// The space for redb's deferred bookkeeping of non-durable commits. Each commit preallocates
    /// it, because the next durable commit may happen on a full disk.
    fn bookkeeping_bytes(&self, pages: usize, durable: bool) -> usize {
        match self.non_durable_commits.load(Ordering::Relaxed) + usize::from(!durable) {
            0 => 0,
            commits => 8 * pages + PAGE_BYTES * commits.min(COUNTED_COMMITS_MAX),
        }
    }

    fn check_space(&self) -> Result<(), FileError> {
        match self.file_state.take_full() {
            true => Err(FileError::no_space("the store's file cannot grow")),
            false => Ok(()),
        }
    }
}

/// The bytes that the smallest commit needs in the file, besides its changes.
const BALLAST_BYTES: usize = 64 * 1024;
const PAGE_BYTES: usize = 4096;
/// The least size of a transaction that fills a generation, and what a change adds to its row.
const FILL_BYTES_MIN: u64 = 2 * 1024 * 1024;
const CHANGE_OVERHEAD_BYTES: u64 = 256;
/// The largest transaction that fills a generation. A commit reads all of its pages again for their
/// checksums, and in wasm it does so on the member's only thread.
const FILL_BYTES_MAX: u64 = if IS_NATIVE { u64::MAX } else { 16 * 1024 * 1024 };
/// Caps the commit count in `bookkeeping_bytes`, and so the space that is preallocated.
const COUNTED_COMMITS_MAX: usize = 1024;

/// The tables of a generation, open for a change.
pub(crate) struct ChangeWriter<'a> {
    changes: &'a mut usize,
    file_state: &'a FileState,
    rows: Table<'a, Key, &'static [u8]>,
    versions: Table<'a, Key, &'static [u8]>,
    attached: Table<'a, Key, &'static [u8]>,
}

fn to_damage(error: impl fmt::Display) -> Damage {
    damaged(&error.to_string())
}

impl BaseWriter for ChangeWriter<'_> {
    fn row_from(&self, from: Revision) -> Result<Option<(Revision, Bytes)>, Damage> {
        let mut rows = self.rows.range::<&[u8]>(row_key(from).as_slice()..).map_err(to_damage)?;
        let Some(item) = rows.next() else { return Ok(None) };
        let (key, row) = item.map_err(to_damage)?;
        open_row(key.value(), row.value()).map(Some)
    }

    fn version_before(&self, key: &[u8], before: Revision) -> Result<Option<KeyVersion>, Damage> {
        let (first, end) = (version_key(key, FIRST), version_key(key, before));
        let versions = self.versions.range::<&[u8]>(first.as_slice()..end.as_slice());
        last_version(versions.map_err(to_damage)?)
    }

    fn insert_row(&mut self, at: Revision, row: &[u8]) -> Result<(), Damage> {
        *self.changes += 1;
        let key = row_key(at);
        let sealed = seal(&key, row);
        self.rows.insert(key.as_slice(), sealed.as_slice()).map_err(to_damage)?;
        self.file_state.check()
    }

    fn insert_version(&mut self, key: &[u8], version: KeyVersion) -> Result<(), Damage> {
        *self.changes += 1;
        let key = version_key(key, version.at);
        let sealed = seal_version(&key, version);
        self.versions.insert(key.as_slice(), sealed.as_slice()).map_err(to_damage)?;
        self.file_state.check()
    }

    fn attach(&mut self, lease: i64, key: &[u8], at: Revision) -> Result<(), Damage> {
        *self.changes += 1;
        let key = attached_key(lease, key, at);
        let sealed = seal(&key, &[]);
        self.attached.insert(key.as_slice(), sealed.as_slice()).map_err(to_damage)?;
        self.file_state.check()
    }

    fn remove_row(&mut self, at: Revision) -> Result<Option<Bytes>, Damage> {
        *self.changes += 1;
        let key = row_key(at);
        let Some(sealed) = self.rows.remove(key.as_slice()).map_err(to_damage)? else {
            return Ok(None);
        };
        Ok(Some(open_row(&key, sealed.value())?.1))
    }

    fn remove_version(&mut self, key: &[u8], at: Revision) -> Result<(), Damage> {
        *self.changes += 1;
        self.versions.remove(version_key(key, at).as_slice()).map_err(to_damage)?;
        Ok(())
    }

    fn detach(&mut self, lease: i64, key: &[u8], at: Revision) -> Result<(), Damage> {
        *self.changes += 1;
        self.attached.remove(attached_key(lease, key, at).as_slice()).map_err(to_damage)?;
        Ok(())
    }
}

/// A revision below those of all changes.
const FIRST: Revision = Revision { main: 0, sub: 0 };

/// The maximum number of a key's versions that a range read scans in sequence. For the few keys
/// with more, it looks up the wanted version directly.
const SCANNED_VERSIONS_MAX: usize = 8;

/// Rows below this size are copied, which costs less than keeping their page in memory.
const COPY_THRESHOLD_BYTES: usize = 256;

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

type Versions<'a> = redb::Range<'a, Key, &'static [u8]>;

fn last_version(mut versions: Versions<'_>) -> Result<Option<KeyVersion>, Damage> {
    let Some(item) = versions.next_back() else { return Ok(None) };
    let (key, sealed) = item.map_err(to_damage)?;
    Ok(Some(open_version(key.value(), sealed.value())?.1))
}

impl View {
    /// The last revision that this view shows. The file may already contain later revisions from an
    /// incomplete flush.
    fn last(&self) -> Revision {
        Revision::last(self.summary.revision)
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

    fn room(&self) -> Option<u64> {
        self.file_state.room()
    }

    fn version(&self, key: &[u8], at: Revision) -> Result<Option<KeyVersion>, Damage> {
        let (first, last) = (version_key(key, FIRST), version_key(key, at.min(self.last())));
        last_version(self.versions_between(Bound::Included(&first), Bound::Included(&last))?)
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
        if at > self.last() {
            return Ok(None);
        }
        let key = row_key(at);
        let Some(sealed) = self.row_finder.find(&self.rows, at).map_err(to_damage)? else {
            return Ok(None);
        };
        let row = open(&key, sealed.value())?;
        Ok(Some(match row.len() {
            ..COPY_THRESHOLD_BYTES => Bytes::copy_from_slice(row),
            length => Bytes::from_owner(RowInPage { sealed, length }),
        }))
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
    fn next_version(&mut self) -> Result<Option<(Bytes, KeyVersion)>, Damage> {
        let Some(item) = self.versions.next() else { return Ok(None) };
        let (key, sealed) = item.map_err(to_damage)?;
        let (key, version) = open_version(key.value(), sealed.value())?;
        Ok(Some((Bytes::copy_from_slice(key), version)))
    }

    fn next_key(&mut self) -> Result<Option<(Bytes, Option<KeyVersion>)>, Damage> {
        let first = match self.ahead.take() {
            Some(first) => Some(first),
            None => self.next_version()?,
        };
        let Some((key, first)) = first else { return Ok(None) };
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
            match self.next_version()? {
                Some((same, next)) if same == *key => version = next,
                other => {
                    self.ahead = other;
                    return Ok(newest);
                }
            }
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
