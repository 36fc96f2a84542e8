//! A storage backend for redb (an embedded B-tree database) on one store file, or *generation*.
//!
//! redb never overwrites data in use, except for its header in the first page, and a crash can tear
//! that write. So the file has two copies of the header, each with a checksum, and a write never
//! touches the copy that was last synced.
//!
//! ```text
//!  0           4096      8192        12288     16384
//!  ┌───────────┬─────────┬───────────┬─────────┬────────────┬──
//!  │ header    │ trailer │ header    │ trailer │ page 1     │ …
//!  └───────────┴─────────┴───────────┴─────────┴────────────┴──
//!  trailer: 'K' 'V' 'R' 'M' 'S' 'T' 'O' '\n' │ format, 4 bytes │ count, 8 │ CRC-32C of all before
//! ```
//!
//! `count` increases with each write, and the valid copy with the higher count is current. The
//! format version is in the trailer so that it can be checked before redb opens the file, because
//! redb writes to a file as soon as it opens it. A [`stamp`] may follow each trailer.

pub(crate) mod regions;
pub(crate) mod stamp;

use std::fmt;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use mvcc::base::Damage;

use self::regions::{SHORT_STEP_BYTES, STEP_BYTES};
use self::stamp::LogProgress;
use crate::file::{self, File, FileError, FileErrorKind, ForkJoin};

const PAGE: usize = 4096;
const MAGIC: [u8; 8] = *b"KVRMSTO\n";
/// The file format version that this program writes, and the newest that it reads.
const FORMAT: u32 = 1;
const FORMAT_AT: usize = PAGE + MAGIC.len();
const COUNT_AT: usize = FORMAT_AT + 4;
const CHECKSUM_AT: usize = COUNT_AT + 8;
const COPY_BYTES: usize = CHECKSUM_AT + 4;
/// The distance in bytes from one copy of the header to the next, and from the second to page 1.
const STRIDE: u64 = 2 * PAGE as u64;
/// A page's offset in the file, minus the offset at which redb addresses it.
const SHIFT: u64 = 2 * STRIDE - PAGE as u64;

/// Pages with their offsets, in the order of their writes.
type Pages = Vec<(u64, Vec<u8>)>;

/// State of a generation's file that redb does not report.
#[derive(Debug, Default)]
pub(crate) struct FileState {
    /// Whether the file could not grow, which [`Backing`] hides from redb. The current transaction
    /// must not be committed.
    full: AtomicBool,
    /// The length of the file that redb sees.
    length: AtomicU64,
    /// The length that the file keeps although redb has cut off free pages. redb would only grow it
    /// again by doubling or by a whole region, for which the disk may have no space by then.
    kept: AtomicU64,
    /// The size of the file's [`regions`] if they are small, or 0.
    step: AtomicU64,
    /// Whether a value was too large for them.
    is_outgrown: AtomicBool,
    /// Bytes of the file that are kept in reserve for a full disk.
    reserved: AtomicU64,
    /// Whether the file is known to be unable to grow.
    is_confined: AtomicBool,
    /// The reserve that readers are told of while the file cannot grow.
    room: AtomicU64,
    /// Whether a transaction is open that can still be rolled back.
    is_changing: AtomicBool,
    /// The offset at which the file really ends, if it could not grow in that transaction; else 0.
    missing_from: AtomicU64,
    /// The pages beyond that offset that redb has evicted from its cache.
    missing_pages: Mutex<Pages>,
    error: Mutex<Option<FileError>>,
    /// The log whose progress is written with each header.
    log: OnceLock<LogProgress>,
    pub(crate) fork_join: Option<ForkJoin>,
}

/// Lives as long as a transaction can be rolled back. A single insert that finds the disk full can
/// make redb evict a page that lies beyond the end of the file. Such pages are then kept in memory.
pub(crate) struct Changing(Arc<FileState>);

impl Changing {
    pub(crate) fn new(file_state: Arc<FileState>) -> Self {
        file_state.is_changing.store(true, Ordering::Relaxed);
        Self(file_state)
    }
}

impl Drop for Changing {
    fn drop(&mut self) {
        self.0.is_changing.store(false, Ordering::Relaxed);
        self.0.missing_from.store(0, Ordering::Relaxed);
        self.0.missing_pages.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

impl FileState {
    /// Stamps each header from now on with the progress of this log.
    pub(crate) fn stamp_with(&self, log: &LogProgress) {
        self.log.get_or_init(|| log.clone());
    }

    /// Whether the disk was full since the last call. Clears the flag.
    pub(crate) fn take_full(&self) -> bool {
        self.full.swap(false, Ordering::Relaxed)
    }

    /// Fails once the disk is full, to stop the transaction early. Otherwise redb could evict pages
    /// from its cache before the commit, and write them beyond the real end of the file.
    pub(crate) fn check(&self) -> Result<(), Damage> {
        match self.full.load(Ordering::Relaxed) {
            true => Err(Damage("the disk is full".into())),
            false => Ok(()),
        }
    }

    pub(crate) fn length(&self) -> u64 {
        self.length.load(Ordering::Relaxed).max(self.kept.load(Ordering::Relaxed))
    }

    /// Keeps the file at least as long as it is now, whatever redb cuts off.
    pub(crate) fn keep_length(&self) {
        self.kept.store(self.length(), Ordering::Relaxed);
    }

    pub(crate) fn step(&self) -> Option<u64> {
        Some(self.step.load(Ordering::Relaxed)).filter(|step| *step > 0)
    }

    pub(crate) fn is_outgrown(&self) -> bool {
        self.is_outgrown.load(Ordering::Relaxed)
    }

    /// Fails the transaction as a full disk does, if a value exceeds this limit of small regions.
    pub(crate) fn check_fits(&self, bytes: usize, limit: usize) -> Result<(), Damage> {
        if self.step().is_some_and(|step| bytes > regions::scaled(limit, step)) {
            self.is_outgrown.store(true, Ordering::Relaxed);
            self.full.store(true, Ordering::Relaxed);
        }
        self.check()
    }

    pub(crate) fn reserved(&self) -> u64 {
        self.reserved.load(Ordering::Relaxed)
    }

    pub(crate) fn set_reserved(&self, bytes: u64) {
        self.reserved.store(bytes, Ordering::Relaxed);
    }

    /// The bytes by which the file grows when it is full.
    pub(crate) fn growth(&self) -> u64 {
        let length = self.length();
        self.step().map_or(length, |step| length.min(step))
    }

    pub(crate) fn room(&self) -> Option<u64> {
        self.is_confined.load(Ordering::Acquire).then(|| self.room.load(Ordering::Relaxed))
    }

    /// Sets [`Self::room`] to the present reserve, or to `None`.
    pub(crate) fn report_room(&self, is_confined: bool) {
        self.room.store(self.reserved(), Ordering::Relaxed);
        self.is_confined.store(is_confined, Ordering::Release);
    }

    pub(crate) fn error(&self) -> Option<FileError> {
        self.error.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The pages that are kept in memory, if these bytes reach into the missing part of the file.
    fn missing(&self, offset: u64, count: usize) -> Option<MutexGuard<'_, Pages>> {
        let from = self.missing_from.load(Ordering::Relaxed);
        (from > 0 && offset + count as u64 > from)
            .then(|| self.missing_pages.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Records that the file could not grow.
    fn set_full(&self) {
        self.full.store(true, Ordering::Relaxed);
        if self.is_changing.load(Ordering::Relaxed)
            && self.missing_from.load(Ordering::Relaxed) == 0
        {
            self.missing_from.store(self.length(), Ordering::Relaxed);
        }
    }

    /// Records an I/O error, after which redb fails all calls. Even a lack of space is recorded as
    /// fatal: `set_len` had already allocated the space, so a retry cannot help.
    fn fail(&self, error: FileError) -> io::Error {
        let text = error.to_string();
        let error = FileError { kind: FileErrorKind::Other, ..error };
        *self.error.lock().unwrap_or_else(PoisonError::into_inner) = Some(error);
        io::Error::other(text)
    }
}

/// A file as the storage backend of redb.
///
/// After any error redb fails all calls, reads included. A full disk must not have this effect. So
/// `set_len` pretends to succeed on a full disk and sets [`FileState::full`]. The writer then rolls
/// back, and redb truncates the file again before it writes to the missing part.
pub(crate) struct Backing<F> {
    file: F,
    pub(crate) file_state: Arc<FileState>,
    header: Mutex<Header>,
    /// The size of the small regions that a new file has yet to get, or 0.
    wanted_step: AtomicU64,
}

/// redb's header, and the state of its two copies.
struct Header {
    page: Vec<u8>,
    format: u32,
    /// The number of times that the header was written.
    count: u64,
    /// Which copy is known to be synced: 0 or 1.
    synced_copy: u64,
    /// Whether the other copy was written since the last sync.
    written: bool,
}

impl<F: File> Backing<F> {
    /// Opens a file that holds a generation, or is empty.
    pub(crate) fn new(file: F) -> Result<Self, FileError> {
        let length = file.len()?;
        let page = vec![0; PAGE];
        let mut header = Header { page, format: FORMAT, count: 0, synced_copy: 1, written: false };
        if length > 0 {
            // Sync first: the newest header copy may be only in the OS cache, and the next write
            // overwrites the other copy.
            file.sync()?;
            header = read_header(&file)?;
        }
        let file_state = Arc::new(FileState { fork_join: file.fork_join(), ..<_>::default() });
        // Round down to whole pages: a crash may have left an unused partial page at the end.
        let pages = length.saturating_sub(SHIFT) / PAGE as u64;
        file_state.length.store(pages * PAGE as u64, Ordering::Relaxed);
        Ok(Self { file, file_state, header: Mutex::new(header), wanted_step: 0.into() })
    }

    /// Gives an empty file small regions. redb writes the header of a new file, then reads it as
    /// that of any other. A version that did not would overwrite the field, and go on doubling.
    pub(crate) fn grow_in_steps(&mut self, step: u64) {
        if self.file_state.length() == 0 {
            self.wanted_step = step.into();
        }
    }

    fn read_header(&self, offset: usize, out: &mut [u8]) {
        let page = &mut self.header().page;
        if let step @ 1.. = self.wanted_step.swap(0, Ordering::Relaxed) {
            page[regions::FIELD].copy_from_slice(&regions::field(step));
        }
        let mut steps = [STEP_BYTES, SHORT_STEP_BYTES].into_iter();
        let step = steps.find(|step| page[regions::FIELD] == regions::field(*step));
        self.file_state.step.store(step.unwrap_or(0), Ordering::Relaxed);
        out.copy_from_slice(&page[offset..offset + out.len()]);
    }

    fn header(&self) -> MutexGuard<'_, Header> {
        // No code panics while it holds the lock.
        self.header.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_header(&self, offset: usize, data: &[u8], seals: bool) -> Result<(), FileError> {
        let mut header = self.header();
        header.page[offset..offset + data.len()].copy_from_slice(data);
        header.count += 1;
        header.written = true;
        let mut copy = header.encode();
        if let Some(log) = self.file_state.log.get() {
            copy.extend(log.encode(header.count, seals));
        }
        self.file.write_at((1 - header.synced_copy) * STRIDE, &copy)
    }

    fn sync(&self) -> Result<(), FileError> {
        let mut header = self.header();
        self.file.sync()?;
        if std::mem::take(&mut header.written) {
            header.synced_copy = 1 - header.synced_copy;
        }
        Ok(())
    }
}

/// Extends the file of a closed generation to `length` bytes of pages, if the disk has space. redb
/// takes the new pages as free ones when it opens the file.
pub(crate) fn extend(file: &impl File, length: u64) -> Result<(), FileError> {
    let (old, new) = (file.len()?, length.next_multiple_of(PAGE as u64) + SHIFT);
    match file.set_len(new.max(old)) {
        // A failed allocation may have added a part of the bytes.
        Err(error) if error.kind == FileErrorKind::NoSpace => file.set_len(old),
        extended => extended,
    }
}

fn read_header(file: &impl File) -> Result<Header, FileError> {
    let copy = |number: u64| {
        let mut copy = vec![0; COPY_BYTES];
        file::read_exact(file, number * STRIDE, &mut copy).ok()?;
        Header::decode(copy, number)
    };
    let newest = copy(0).into_iter().chain(copy(1)).max_by_key(|header| header.count);
    match newest {
        Some(header) if header.format <= FORMAT => Ok(header),
        Some(header) => Err(FileError::other(format!(
            "the store's file has format {}, this program supports up to {FORMAT}. Start it with \
             the version of Kvorum that wrote it, or a newer one; nothing was changed",
            header.format
        ))),
        None => Err(FileError::other(
            "the store's file has no valid header: it is damaged, or not a store. \
             Nothing was changed; keep a copy of this directory and replace this member",
        )),
    }
}

impl Header {
    fn encode(&self) -> Vec<u8> {
        let mut copy = self.page.clone();
        copy.extend(MAGIC);
        copy.extend(self.format.to_le_bytes());
        copy.extend(self.count.to_le_bytes());
        copy.extend(crc32c::crc32c(&copy).to_le_bytes());
        copy
    }

    fn decode(mut copy: Vec<u8>, number: u64) -> Option<Self> {
        let (rest, checksum) = copy.split_at(CHECKSUM_AT);
        if crc32c::crc32c(rest).to_le_bytes() != *checksum || rest[PAGE..FORMAT_AT] != MAGIC {
            return None;
        }
        let format = u32::from_le_bytes(rest[FORMAT_AT..COUNT_AT].try_into().ok()?);
        let count = u64::from_le_bytes(rest[COUNT_AT..].try_into().ok()?);
        copy.truncate(PAGE);
        Some(Self { page: copy, format, count, synced_copy: number, written: false })
    }
}

impl<F> fmt::Debug for Backing<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backing").finish_non_exhaustive()
    }
}

/// How many of the `count` bytes at `offset` lie in the header page.
fn in_header(offset: u64, count: usize) -> usize {
    (PAGE as u64).saturating_sub(offset).min(count as u64) as usize
}

impl<F: File + Send + Sync + 'static> redb::StorageBackend for Backing<F> {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file_state.length.load(Ordering::Relaxed))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if let Some(pages) = self.file_state.missing(offset, out.len())
            && let Some((_, page)) = pages.iter().rfind(|(at, _)| *at == offset)
            && let Some(page) = page.get(..out.len())
        {
            out.copy_from_slice(page);
            return Ok(());
        }
        let (head, rest) = out.split_at_mut(in_header(offset, out.len()));
        if !head.is_empty() {
            self.read_header(offset as usize, head);
        }
        if rest.is_empty() {
            return Ok(());
        }
        let at = offset + head.len() as u64 + SHIFT;
        file::read_exact(&self.file, at, rest).map_err(|error| self.file_state.fail(error))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        let FileState { kept, is_changing, .. } = &*self.file_state;
        let (old, is_rollback) = (self.file_state.length(), is_changing.load(Ordering::Relaxed));
        if self.file_state.step().is_some_and(|step| old > step) && length < old && !is_rollback {
            self.file_state.keep_length();
        }
        match self.file.set_len(length.max(kept.load(Ordering::Relaxed)) + SHIFT) {
            Err(error) if error.kind == FileErrorKind::NoSpace => self.file_state.set_full(),
            set => set.map_err(|error| self.file_state.fail(error))?,
        }
        self.file_state.length.store(length, Ordering::Relaxed);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.sync().map_err(|error| self.file_state.fail(error))
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if let Some(mut pages) = self.file_state.missing(offset, data.len()) {
            pages.push((offset, data.to_vec()));
            return Ok(());
        }
        let (head, rest) = data.split_at(in_header(offset, data.len()));
        if !head.is_empty() {
            let written = self.write_header(offset as usize, head, false);
            written.map_err(|error| self.file_state.fail(error))?;
        }
        if rest.is_empty() {
            return Ok(());
        }
        let at = offset + head.len() as u64 + SHIFT;
        self.file.write_at(at, rest).map_err(|error| self.file_state.fail(error))
    }
}
