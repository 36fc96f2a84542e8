//! The write-ahead log on a directory: appends batches to segment files, syncs them, recovers them
//! at startup, and removes obsolete segments. The crate `wal` defines the bytes.
//!
//! A *batch* is a group of records that is written as one unit. A record appends a raft entry, sets
//! a *slot* (a numbered value, such as raft's hard state), *cuts* off the entries below an index,
//! or *resets* the log by removing all entries.
//!
//! Invariants:
//! * Batches have consecutive numbers. A crash keeps a prefix of them, with all that were synced.
//! * Space is allocated before a batch is written, so a full disk leaves the log unchanged.
//! * A segment begins after a sync of all earlier batches. Its first batch repeats slots and cut.
//! * A segment is removed only once that batch of the next, and a cut of its entries, are durable.
//! * After any other error of a write or a sync, no append and no sync succeeds.

use std::collections::VecDeque;

use bytes::Bytes;
use litemap::LiteMap;
use thiserror::Error;
use wal::{Batch, BatchError, FIRST_NUMBER, Record, RecoverError, Recovered, Refused, Tail};

use crate::backing::stamp::LogProgress;
use crate::directory::{Directory, name_of, numbered};
use crate::file::{self, File, FileError, FileErrorKind};
use crate::lost_log;

/// The log's files are `log-00000001` and so on.
pub(crate) const KIND: &str = "log";

/// The first file of a new directory. Where files are opened asynchronously, as in a browser, this
/// file must be opened before the member starts.
pub const FIRST_FILE: &str = "log-00000001";

/// The name of the log in early versions, before the first release.
const OLD_LOG: &str = "log";

/// The write buffer is freed after a batch if it has grown beyond this size.
const MAX_BUFFER_BYTES: usize = 1024 * 1024;

/// The options of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// A random id for a new log. It distinguishes the log's bytes from those of other logs.
    pub log_id: u64,
    /// A segment's file grows by this many bytes at once. Appends then overwrite existing bytes,
    /// and a sync need not write the file's new length. At least 1.
    pub preallocate: u64,
    /// The number of bytes that are kept preallocated after the last batch. On a full disk they
    /// hold the batches in flight, and raft's own records.
    pub reserve: u64,
    /// The approximate size at which a segment ends and the log continues in another file.
    pub segment_bytes: u64,
}

impl LogOptions {
    /// The default options. `log_id` must be random.
    #[must_use]
    pub fn new(log_id: u64, reserve: u64) -> Self {
        Self { log_id, preallocate: 1024 * 1024, reserve, segment_bytes: 16 * 1024 * 1024 }
    }

    /// The options that save disk space, for `put_bytes` of uncommitted puts. The host widens the
    /// reserve by its largest request. A segment stays within the MiB that Chromium books for it.
    #[must_use]
    pub fn small(log_id: u64, put_bytes: usize) -> Self {
        let reserve = (put_bytes + put_bytes / 2) as u64;
        Self { log_id, preallocate: 128 * 1024, reserve, segment_bytes: 480 * 1024 }
    }

    /// The options for a member that starts often. A start reads all segments, and their reserve
    /// too. So this log has none, and its host has to keep space for it.
    #[must_use]
    pub fn sleeping(log_id: u64) -> Self {
        Self { log_id, preallocate: 32 * 1024, reserve: 0, segment_bytes: 64 * 1024 }
    }

    /// Makes segments as small as flushes, but not so small that they are mostly reserve.
    #[must_use]
    pub fn for_flushes_of(self, bytes: usize) -> Self {
        Self { segment_bytes: self.segment_bytes.min(self.reserve.max(bytes as u64)), ..self }
    }
}

/// The unit in which file systems usually allocate space.
const BLOCK_BYTES: u64 = 4096;

/// The reason why a call to the log failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum LogError {
    /// This program cannot continue the log with this file: it is not a log, is damaged, does not
    /// fit the other files, or was written by a newer version. Nothing was changed.
    #[error("{file}: {refused}")]
    Refused {
        /// The file's name.
        file: String,
        /// The reason why the file is refused.
        refused: Refused,
    },
    /// The directory holds a log that this program cannot continue. Nothing was changed.
    #[error("{0}")]
    Directory(String),
    /// The batch cannot follow the last one. The log is unchanged.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The disk has no space for the batch. The log is unchanged, and the same or a smaller batch
    /// can be tried again.
    #[error("no space left for the log: {0}")]
    NoSpace(String),
    /// A file failed, so the state of the disk is unknown. The log stops: every later call returns
    /// this error.
    #[error("the log's file failed, and the log stopped: {0}")]
    File(FileError),
}

/// A part of the log: one file.
#[derive(Clone, Copy, Debug)]
struct Segment {
    /// The number in the file's name.
    number: u64,
    /// The number of its first batch. That batch repeats the values of all slots. Once it is
    /// durable, earlier segments are needed only for their entries.
    first: u64,
    /// The highest index of an entry in the segment since the last reset, or 0.
    highest: u64,
}

/// A log in a directory.
///
/// ```text
///   append ──► written ──► sync ──► durable      several appends share one sync
///      │                     │
///      └──── file failed ────┴────► stopped      every later call returns the same error
///
///   log-00000003      log-00000004             durable            end              reserved
///   │ batches … │     │ slots │ batches … batch m │ … batch n │ zeros …      │ (end of file)
///    all entries are
///    cut off: removed
/// ```
///
/// The first batch of each later segment repeats the newest value of every slot, and the newest
/// cut. So a segment is no longer needed once all of its entries are cut off.
///
/// Invariant: `durable <= tail.next() - 1`, `tail.position() <= reserved`; the last file holds
/// zeros from `tail.position()` to `reserved`.
#[derive(Debug)]
pub struct Log<D: Directory> {
    directory: D,
    options: LogOptions,
    /// Oldest first; never empty. The last one is written to.
    segments: VecDeque<Segment>,
    /// The file of the last segment.
    file: D::File,
    tail: Tail,
    /// The last batch known to be synced; 0 if none is.
    durable: u64,
    /// The last synced batch as the store's files record it.
    progress: LogProgress,
    /// The end of the preallocated zeros in the last file.
    reserved: u64,
    /// Whether the disk had no space for the whole reserve.
    low: bool,
    /// The next segment's file, opened ahead.
    spare: Option<D::File>,
    /// The newest value of each slot.
    slots: LiteMap<u8, Bytes>,
    /// The number of the batch that holds the newest cut or reset.
    last_cut_batch: u64,
    /// The reused buffer for encoding a batch.
    buffer: Vec<u8>,
    failure: Option<FileError>,
}

impl<D: Directory> Log<D> {
    /// Opens the log in `directory`. Creates one if there is none, or if a crash has left only a
    /// part of the first header.
    ///
    /// If a crash has interrupted a write, its bytes are overwritten with zeros and reported. The
    /// recovered state is synced before it is returned, because it may come from a cache that the
    /// next crash of the machine would empty.
    ///
    /// # Errors
    /// Fails on an I/O error, or if the files are not a log that this program can continue. In the
    /// second case nothing is changed.
    pub fn open(directory: D, options: LogOptions) -> Result<(Self, Recovered), LogError> {
        let found = find(&directory)?;
        Self::open_found(directory, options, found)
    }

    /// Like [`open`](Self::open), but refuses a directory whose other files show that its log is
    /// lost or old. Every start uses this. Only a caller that has just restored the store may do
    /// without.
    ///
    /// # Errors
    /// As [`open`](Self::open). Nothing is changed if the log is lost.
    pub fn open_unless_lost(
        directory: D,
        options: LogOptions,
    ) -> Result<(Self, Recovered), LogError> {
        let found = find(&directory)?;
        lost_log::check(&directory, &found.recovered)?;
        if let Some(tail) = &found.tail {
            lost_log::check_age(&directory, tail)?;
        }
        Self::open_found(directory, options, found)
    }

    fn open_found(
        directory: D,
        options: LogOptions,
        found: LogFiles<D::File>,
    ) -> Result<(Self, Recovered), LogError> {
        let options = LogOptions { preallocate: options.preallocate.max(1), ..options };
        let LogFiles { stale, numbers, mut files, recovered, tail } = found;
        let used = recovered.segments.len();
        // Remove files that a crash brought back, or that were opened ahead but never used. If no
        // segment is in use, the first file stays, and the new log begins in it.
        for number in stale.iter().chain(numbers.iter().skip(used.max(1))) {
            directory.remove(&name_of(KIND, *number)).map_err(LogError::File)?;
        }
        files.truncate(used.max(1));
        let segments = numbers.iter().zip(&recovered.segments).map(|(number, segment)| Segment {
            number: *number,
            first: segment.first,
            highest: segment.highest,
        });
        let segments: VecDeque<Segment> = segments.collect();
        if let Some(torn) = recovered.torn.filter(|torn| torn.segment < used) {
            // Zero the torn write before any new batch is appended. Otherwise a part of it could
            // later look like the next batch.
            let file = &files[torn.segment];
            file::write_zeros(file, torn.at, torn.at + torn.bytes).map_err(LogError::File)?;
            file.sync().map_err(LogError::File)?;
        }
        let number = numbers.first().copied().unwrap_or(1);
        let (file, tail) = match (files.pop(), tail) {
            (Some(file), Some(tail)) => (file, tail),
            (file, _) => return Ok((Self::create(directory, options, number, file)?, recovered)),
        };
        let mut log = Self {
            reserved: file.len().map_err(LogError::File)?,
            file,
            durable: 0,
            progress: LogProgress::new(tail.log_id()),
            low: false,
            spare: None,
            slots: recovered.slots.clone(),
            last_cut_batch: 0,
            buffer: Vec::new(),
            failure: None,
            directory,
            options,
            segments,
            tail,
        };
        log.sync_file()?;
        log.drop_segments();
        Ok((log, recovered))
    }

    fn create(
        directory: D,
        options: LogOptions,
        number: u64,
        file: Option<D::File>,
    ) -> Result<Self, LogError> {
        let first = FIRST_NUMBER;
        let file = match file {
            Some(file) => file,
            None => open_now(&directory, number).map_err(LogError::File)?,
        };
        // Start from an empty file: a crash may have left a part of a header in it.
        file.set_len(0).map_err(LogError::File)?;
        let (header, tail) = Tail::begin(options.log_id);
        let mut log = Self {
            segments: VecDeque::from([Segment { number, first, highest: 0 }]),
            file,
            progress: LogProgress::new(tail.log_id()),
            tail,
            durable: 0,
            reserved: 0,
            low: false,
            spare: None,
            slots: LiteMap::new(),
            last_cut_batch: 0,
            buffer: Vec::new(),
            failure: None,
            directory,
            options,
        };
        log.reserve(header.len() as u64)?;
        log.file.write_at(0, &header).map_err(|error| log.fail(error))?;
        log.sync_file()?;
        Ok(log)
    }

    /// Writes a batch after the last one. It is durable only after the next [`sync`](Self::sync).
    ///
    /// # Errors
    /// [`LogError::Batch`] and [`LogError::NoSpace`] leave the log unchanged. Any other error stops
    /// it.
    pub fn append(&mut self, batch: &Batch) -> Result<(), LogError> {
        self.check()?;
        if self.tail.position() >= self.options.segment_bytes {
            self.next_segment()?;
        }
        if self.low && self.is_emptied_by(batch) {
            self.leave_segment(batch)?;
        }
        self.buffer.clear();
        let tail = match self.repeats_slots() {
            false => self.tail.encode(batch, self.durable, &mut self.buffer)?,
            true => self.tail.encode(&self.with_slots(batch), self.durable, &mut self.buffer)?,
        };
        self.reserve(tail.position())?;
        let written = self.file.write_at(self.tail.position(), &self.buffer);
        if self.buffer.capacity() > MAX_BUFFER_BYTES {
            self.buffer = Vec::new();
        }
        written.map_err(|error| self.fail(error))?;
        self.tail = tail;
        self.record(batch);
        self.check_invariants();
        self.open_ahead();
        Ok(())
    }

    /// Makes all appended batches durable, and returns the number of the last one. Without new
    /// batches this costs nothing.
    ///
    /// # Errors
    /// Fails on an I/O error, now or in an earlier call. The log is then stopped.
    pub fn sync(&mut self) -> Result<u64, LogError> {
        self.check()?;
        if self.durable + 1 < self.tail.next() {
            self.sync_file()?;
            self.drop_segments();
            self.check_invariants();
        }
        Ok(self.durable)
    }

    /// The number of the next batch.
    #[must_use]
    pub fn next(&self) -> u64 {
        self.tail.next()
    }

    /// The number of the last durable batch; 0 if there is none.
    #[must_use]
    pub fn durable(&self) -> u64 {
        self.durable
    }

    pub(crate) fn progress(&self) -> LogProgress {
        self.progress.clone()
    }

    /// The number of bytes that can still be appended even if the disk is full.
    #[must_use]
    pub fn free_space(&self) -> u64 {
        self.reserved - self.tail.position()
    }

    /// Whether the disk is full and appends use up the reserve.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.low
    }

    /// Allocates the whole reserve again, if the disk now has space.
    pub(crate) fn check_free_space(&mut self) -> Result<(), LogError> {
        match self.low {
            true => self.reserve(self.tail.position()),
            false => Ok(()),
        }
    }

    /// Changes the reserve by `bytes`, and allocates it if the disk has space.
    pub(crate) fn resize_reserve(&mut self, bytes: i64) -> Result<(), LogError> {
        self.check()?;
        self.options.reserve = self.options.reserve.saturating_add_signed(bytes);
        self.reserve(self.tail.position())
    }

    /// The space that the log takes on the disk.
    #[must_use]
    pub fn usage(&self) -> LogUsage {
        LogUsage {
            segments: self.segments.len(),
            end: self.tail.position(),
            reserved: self.reserved,
        }
    }

    /// The error that has stopped the log, if there was one.
    #[must_use]
    pub fn failure(&self) -> Option<&FileError> {
        self.failure.as_ref()
    }

    fn sync_file(&mut self) -> Result<(), LogError> {
        self.file.sync().map_err(|error| self.fail(error))?;
        self.durable = self.tail.next() - 1;
        self.progress.set_durable(self.durable);
        Ok(())
    }

    fn check(&self) -> Result<(), LogError> {
        self.failure.clone().map_or(Ok(()), |error| Err(LogError::File(error)))
    }

    fn check_invariants(&self) {
        debug_assert!(self.durable < self.tail.next());
        debug_assert!(self.tail.position() <= self.reserved);
        debug_assert!(self.segments.back().is_some_and(|last| last.first <= self.tail.next()));
    }

    fn fail(&mut self, error: FileError) -> LogError {
        self.failure = Some(error.clone());
        LogError::File(error)
    }

    /// Whether the next batch has to repeat all slots and the cut: it is the first batch of a
    /// segment, but not of the log.
    fn repeats_slots(&self) -> bool {
        self.tail.is_segment_empty() && self.tail.next() > FIRST_NUMBER
    }

    fn with_slots(&self, batch: &Batch) -> Batch {
        let slots = self.slots.iter();
        let slots = slots.map(|(&slot, value)| Record::Set { slot, value: value.clone() });
        let cut = Record::Cut { index: self.tail.first_index().max(1) };
        let records = slots.chain([cut]).chain(batch.records.iter().cloned()).collect();
        Batch { number: batch.number, records }
    }

    /// Records the effects of an appended batch. They are needed for the first batch of later
    /// segments, and to remove old segments.
    fn record(&mut self, batch: &Batch) {
        for record in &batch.records {
            match record {
                Record::Set { slot, value } => drop(self.slots.insert(*slot, value.clone())),
                Record::Cut { .. } => self.last_cut_batch = batch.number,
                Record::Reset { .. } => {
                    self.last_cut_batch = batch.number;
                    self.segments.iter_mut().for_each(|segment| segment.highest = 0);
                }
                Record::Append { index, .. } => {
                    if let Some(last) = self.segments.back_mut() {
                        last.highest = last.highest.max(*index);
                    }
                }
            }
        }
    }

    /// Preallocates the file up to `end` plus the reserve. It writes zeros, because a larger length
    /// alone would not allocate space. So a full disk is noticed before any byte of the batch is
    /// written, and appends overwrite allocated blocks.
    fn reserve(&mut self, end: u64) -> Result<(), LogError> {
        let wanted = end + self.options.reserve;
        if wanted <= self.reserved {
            self.low = false;
            return Ok(());
        }
        let target = wanted.next_multiple_of(self.options.preallocate);
        match file::write_zeros(&self.file, self.reserved, target) {
            Ok(()) => {
                (self.reserved, self.low) = (target, false);
                Ok(())
            }
            Err(error) if error.kind == FileErrorKind::NoSpace => {
                self.low = true;
                if end <= self.reserved { Ok(()) } else { Err(LogError::NoSpace(error.text)) }
            }
            Err(error) => Err(self.fail(error)),
        }
    }

    /// Opens the file of the next segment ahead of time, because opening may be asynchronous.
    fn open_ahead(&mut self) {
        let due = self.tail.position() >= self.options.segment_bytes / 2;
        if due && self.spare.is_none() && !self.low {
            // On failure, stay in the current file and retry after the next append.
            self.spare = self.directory.open(&name_of(KIND, self.number() + 1)).ok().flatten();
        }
    }

    /// Continues in the next file, if it is open and the disk has space.
    fn next_segment(&mut self) -> Result<(), LogError> {
        let Some(file) = self.spare.take().filter(|_| !self.low) else { return Ok(()) };
        self.begin_segment(file, None).map(drop)
    }

    /// Whether a batch cuts off all entries, and the last segment is large enough to be worth
    /// removing then.
    fn is_emptied_by(&self, batch: &Batch) -> bool {
        let highest = self.segments.iter().map(|segment| segment.highest).max().unwrap_or(0);
        let cuts_all = matches!(batch.records[..], [Record::Set { .. }, Record::Cut { index }]
            if index > highest);
        cuts_all && self.tail.position() >= self.options.preallocate / 2
    }

    /// Begins a segment on a full disk, for a batch that lets the log remove all earlier ones. Its
    /// space is half of what is left in the last file: another writer may take what is freed, and
    /// the log then continues in the other half.
    fn leave_segment(&mut self, batch: &Batch) -> Result<(), LogError> {
        let half = self.free_space() / 2;
        let first: usize = self.with_slots(batch).records.iter().map(Record::encoded_bytes).sum();
        if half < first as u64 + 2 * BLOCK_BYTES {
            return Ok(());
        }
        self.file.set_len(self.reserved - half).map_err(|error| self.fail(error))?;
        self.reserved -= half;
        let name = name_of(KIND, self.number() + 1);
        let file = self.spare.take().or_else(|| self.directory.open(&name).ok().flatten());
        let begun = match file {
            Some(file) => self.begin_segment(file, Some(half - BLOCK_BYTES))?,
            None => false,
        };
        self.low = true;
        if !begun && file::write_zeros(&self.file, self.reserved, self.reserved + half).is_ok() {
            self.reserved += half;
        }
        Ok(())
    }

    /// Continues in `file`, and returns whether the disk had space for it: for `length` bytes, or
    /// by default for the whole reserve.
    fn begin_segment(&mut self, file: D::File, length: Option<u64>) -> Result<bool, LogError> {
        // Sync first, because the new segment's header states that all earlier batches are synced.
        self.sync_file()?;
        let (header, tail) = self.tail.next_segment();
        let number = self.number() + 1;
        let first = tail.next();
        let old = std::mem::replace(&mut self.file, file);
        let old_reserved = std::mem::replace(&mut self.reserved, 0);
        if let Some(length) = length
            && file::write_zeros(&self.file, 0, length).is_ok()
        {
            self.reserved = length;
        }
        let begun = self.reserve(header.len() as u64).and_then(|()| {
            self.file.write_at(0, &header).map_err(|error| match error.kind {
                FileErrorKind::NoSpace => LogError::NoSpace(error.text),
                FileErrorKind::Locked | FileErrorKind::Other => self.fail(error),
            })
        });
        match begun {
            Ok(()) => {
                self.sync_file()?;
                if self.tail.position() + header.len() as u64 <= old_reserved {
                    self.point_to_next(&old, &header)?;
                }
                self.tail = tail;
                self.segments.push_back(Segment { number, first, highest: 0 });
                Ok(true)
            }
            Err(LogError::NoSpace(_)) => {
                // Erase any partial header from the new file, and continue in the old file.
                self.file.set_len(0).map_err(|error| self.fail(error))?;
                self.spare = Some(std::mem::replace(&mut self.file, old));
                // The log is not low on space yet, because the old file still has its reserve.
                // `reserve` sets the flag once a batch needs a part of that.
                (self.reserved, self.low) = (old_reserved, false);
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Ends a segment with the header of the next one. Without that, a log that has lost its newest
    /// file would look complete.
    fn point_to_next(&mut self, old: &D::File, header: &[u8]) -> Result<(), LogError> {
        match old.write_at(self.tail.position(), header).and_then(|()| old.sync()) {
            Err(error) if error.kind != FileErrorKind::NoSpace => Err(self.fail(error)),
            _ => Ok(()),
        }
    }

    fn number(&self) -> u64 {
        self.segments.back().map_or(0, |segment| segment.number)
    }

    /// Removes the segments that are no longer needed, oldest first, once the batches that made
    /// them obsolete are durable.
    fn drop_segments(&mut self) {
        if self.last_cut_batch > self.durable {
            return;
        }
        let cut = self.tail.first_index();
        while let (Some(oldest), Some(next)) = (self.segments.front(), self.segments.get(1)) {
            if oldest.highest >= cut || next.first > self.durable {
                return;
            }
            // If a segment cannot be removed now, the next sync tries again.
            if self.directory.remove(&name_of(KIND, oldest.number)).is_err() {
                return;
            }
            self.segments.pop_front();
        }
    }
}

/// The space that a log takes on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogUsage {
    /// The number of files.
    pub segments: usize,
    /// Bytes in use in the last file.
    pub end: u64,
    /// Bytes of the last file, including those that are allocated ahead.
    pub reserved: u64,
}

struct LogFiles<F> {
    /// The numbers of files that are no longer needed.
    stale: Vec<u64>,
    /// The numbers of the segments' files.
    numbers: Vec<u64>,
    files: Vec<F>,
    recovered: Recovered,
    tail: Option<Tail>,
}

/// Reads a log without changing it. Returns its contents, and its id if it has begun.
///
/// # Errors
/// Fails on an I/O error, or if the log is refused.
#[cfg(feature = "std-fs")]
pub fn read_log(directory: &impl Directory) -> Result<(Recovered, Option<u64>), LogError> {
    find(directory).map(|found| (found.recovered, found.tail.map(|tail| tail.log_id())))
}

fn find<D: Directory>(directory: &D) -> Result<LogFiles<D::File>, LogError> {
    let names = directory.names().map_err(LogError::File)?;
    if names.iter().any(|name| name == OLD_LOG) {
        return Err(LogError::Directory(format!(
            "the directory holds a file {OLD_LOG:?}, the log of a version of Kvorum from before \
             its first release, which this one cannot read. Give the member another directory; \
             nothing was changed"
        )));
    }
    let (mut stale, mut numbers) = split_stale(numbered(directory, KIND).map_err(LogError::File)?);
    let files = numbers.iter().map(|number| open_now(directory, *number));
    let mut files = files.collect::<Result<Vec<_>, _>>().map_err(LogError::File)?;
    let lengths = files.iter().map(File::len).collect::<Result<Vec<_>, _>>();
    let mut lengths = lengths.map_err(LogError::File)?;
    // A host may empty a file before it removes it, so the oldest files count as removed if they
    // are empty. Recovery refuses the log if it still needs one of them.
    let emptied = lengths.iter().position(|length| *length > 0).unwrap_or(0);
    stale.extend(numbers.drain(..emptied));
    files.drain(..emptied);
    lengths.drain(..emptied);
    let read =
        |segment: usize, at: u64, into: &mut [u8]| file::read_exact(&files[segment], at, into);
    let (recovered, tail) = wal::recover(&lengths, read).map_err(|error| match error {
        RecoverError::Read(error) => LogError::File(error),
        RecoverError::Refused(refused) => {
            let number = numbers.get(refused.segment).copied().unwrap_or_default();
            LogError::Refused { file: name_of(KIND, number), refused }
        }
    })?;
    Ok(LogFiles { stale, numbers, files, recovered, tail })
}

/// Splits the file numbers into stale and live. A crash may bring back some removed files, so only
/// the files after the last gap are live. A gap left by a lost live file is still detected: its
/// entries are then missing, and recovery refuses the log.
fn split_stale(mut numbers: Vec<u64>) -> (Vec<u64>, Vec<u64>) {
    let gap = numbers.windows(2).rposition(|pair| pair[0] + 1 != pair[1]);
    let kept = numbers.split_off(gap.map_or(0, |gap| gap + 1));
    (numbers, kept)
}

fn open_now<D: Directory>(directory: &D, number: u64) -> Result<D::File, FileError> {
    let name = name_of(KIND, number);
    let file = directory.open(&name)?;
    file.ok_or_else(|| FileError::other(format!("{name}: the host has not opened this file")))
}
