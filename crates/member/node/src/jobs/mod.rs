//! The state from which [`runner`] chooses the next *job*, a background task on the store's
//! file. Each such file is a numbered *generation*; a snapshot or a copy creates the next one.
//!
//! [`Job`] is the request to the host, and [`Done`](mvcc::job::Done) its answer.

pub(crate) mod backups;
pub(crate) mod runner;

use api::maintenance::DefragmentResponse;
use api::session::Response;
use api::{Error, Result};
use mvcc::base::SharedBase;
use mvcc::base_writer::Omits;
use mvcc::job::{Job, Source};
use prost::Message;
use raft::eraftpb::ConfState;
use wal::Record;

use crate::clock::Time;
use crate::consensus::log::LogPosition;
use crate::generations::{JobKind, Next};
use crate::identity::Stored;
use crate::jobs::backups::Backups;
use crate::slot;

/// The delay before a job that ran out of disk space is retried.
pub(crate) const RETRY_MS: u64 = 1000;

/// How long a physical compaction waits for an archive that is not known to fail.
pub(crate) const ARCHIVE_WAIT_MS: u64 = 30_000;

/// The pairs of retries of a stuck flush after which it first tries an erasure again.
const ERASURE_PAIRS: u64 = 4;

/// The delay before a failed copy is retried.
const COPY_RETRY_MS: u64 = 60_000;

/// The state of the store's files, and of the job that changes them.
#[derive(Default)]
pub(crate) struct StoreScheduler {
    pub(crate) in_progress: Option<JobKind>,
    /// The current generation, or 0 before there is a file.
    pub(crate) generation: u64,
    /// The current generation and the beginning of the log, as last recorded in the log.
    pub(crate) recorded: Option<Stored>,
    pub(crate) next: Next,
    /// The last entry that is in the base (the on-disk part of the store).
    pub(crate) flushed: LogPosition,
    /// The members at the time of that entry.
    pub(crate) flushed_conf: ConfState,
    /// A flush that ran out of disk space, and is to be retried.
    pub(crate) pending_flush: Option<Job>,
    /// The compact revision at the last retry of a stuck flush, and the earlier retries with it.
    pub(crate) stuck_retries: Option<(i64, u64)>,
    /// The number of purges (deletions of compacted revisions) since the node started.
    pub(crate) purges: u64,
    /// The time until which purges are postponed, because a client reads the history.
    pub(crate) history_until: Time,
    pub(crate) backups: Backups,
    /// Whether the host has asked for a flush of all applied entries.
    pub(crate) is_flush_requested: bool,
    /// After a job has found no space: the times before which its kind is not tried again.
    pub(crate) flush_retry_at: Time,
    pub(crate) purge_retry_at: Time,
    copy_retry_at: Time,
    /// While the disk is low: the time of the next flush that only serves to find space.
    pub(crate) recovery_at: Time,
    /// Whether a purge has freed pages of a file that cannot grow. The next flush refills the
    /// store's reserve from them.
    pub(crate) has_freed: bool,
    /// The entry of a compaction in a full store, for which the next flush waits. Otherwise its
    /// purge would follow only a further flush, whose tombstones may not fit.
    pub(crate) compaction_index: u64,
    /// The number of purges that may run before the next flush, to keep up with the last one.
    pub(crate) purge_turns: usize,
    /// The size of the last copy when it was new, or 0.
    pub(crate) copied_bytes: u64,
    /// The generation for which callers of Defragment wait. The store's file is then copied even if
    /// that hardly saves space.
    pub(crate) requested_generation: u64,
    /// The reason why the last copy failed.
    copy_error: String,
}

impl StoreScheduler {
    pub(crate) fn new(stored: Option<Stored>, flushed: LogPosition) -> Self {
        let generation = stored.map_or(0, |stored| stored.generation);
        Self { generation, recorded: stored, flushed, ..Self::default() }
    }

    /// The generation to which changes are flushed: the current one, or the first if there is none.
    pub(crate) fn flush_generation(&self) -> u64 {
        self.generation.max(1)
    }

    /// The number of the next generation. It is never 1, because a flush may create generation 1 at
    /// the same time.
    pub(crate) fn next_generation(&self) -> u64 {
        self.flush_generation() + 1
    }

    /// Counts a retry of a stuck flush, and returns what it leaves out. An erasure fails if it
    /// leaves rows in too many pages, and tombstones may fit only in many retries. So an erasure is
    /// tried twice after each compaction, and then at growing intervals.
    pub(crate) fn retry_stuck_flush(&mut self, compact_revision: i64) -> Omits {
        let earlier = self.stuck_retries.filter(|(revision, _)| *revision == compact_revision);
        let retries = earlier.map_or(0, |(_, retries)| retries + 1);
        self.stuck_retries = Some((compact_revision, retries));
        let pairs = retries / 2;
        let is_due = pairs == 0 || pairs >= ERASURE_PAIRS && pairs.is_power_of_two();
        // A copy in progress would bring the erased keys back.
        if is_due && self.next == Next::None { Omits::Deleted } else { Omits::Replaced }
    }

    /// Drops the pending flush and ends all reads of the history, because a snapshot has replaced
    /// the store. The snapshot may be purged further.
    pub(crate) fn forget_store(&mut self) {
        (self.pending_flush, self.copied_bytes) = (None, 0);
        self.purges += 1;
        self.backups.interrupt("had fallen behind, and has received a snapshot");
    }

    /// The job that copies the store's file to a new one. It is due if the file is mostly free
    /// pages, or if a caller waits for it. redb's files never shrink: compactions only free pages
    /// inside of them.
    pub(crate) fn copy_job(
        &self,
        base: &SharedBase,
        min_size: u64,
        lacks_operator: bool,
        now: Time,
    ) -> Option<(JobKind, Job)> {
        if let Next::Filling(Source::Local) = self.next {
            return Some((JobKind::Copy, Job::Copy));
        }
        let size = base.size();
        let mostly_free =
            size > min_size && size / BLOAT_RATIO > base.summary().bytes + min_size / BLOAT_RATIO;
        // The indexes of small rows alone may fill such a file, and a copy would be as large. A
        // sleeping member has no room for both, so purges must have freed half of its file.
        let mostly_free = mostly_free && (!lacks_operator || base.size_in_use() <= size / 2);
        // Copy again only once the file has doubled since the last copy. Otherwise a file that
        // cannot shrink would be copied over and over.
        let shrinks = mostly_free && size / 2 > self.copied_bytes;
        let due = shrinks && now >= self.copy_retry_at;
        (self.next == Next::None && (due || self.is_copy_requested())).then(|| {
            let generation = self.next_generation();
            let from = Source::Local;
            (JobKind::Begin(from), Job::Begin { generation, from })
        })
    }

    /// Requests a copy of the store's file for a caller. Returns the generation for which the
    /// caller waits. A copy that has begun already does not count: it may lack later compactions.
    pub(crate) fn request_copy(&mut self) -> u64 {
        let generation = self.next_generation() + u64::from(self.is_copying());
        self.requested_generation = self.requested_generation.max(generation);
        generation
    }

    pub(crate) fn is_copy_requested(&self) -> bool {
        self.requested_generation > self.generation
    }

    /// Whether a next generation is begun, and has not replaced the current one yet.
    pub(crate) fn is_copying(&self) -> bool {
        self.next != Next::None || matches!(self.in_progress, Some(JobKind::Begin(_)))
    }

    /// Builds the log record of the current generation and the beginning of the log.
    pub(crate) fn record(&mut self, stored: Stored) -> Record {
        self.recorded = Some(stored);
        slot::record(slot::STORED, stored.encode_to_vec())
    }

    /// Builds the log record that points to the next generation, which is complete. The host
    /// switches to it when `batch`, which holds the record, is durable.
    pub(crate) fn record_next(&mut self, batch: u64) -> Record {
        let anchor = self.recorded.map(|stored| stored.anchor).unwrap_or_default();
        self.next = Next::Recorded { batch };
        self.record(Stored { generation: self.next_generation(), anchor })
    }

    /// Records that a copy has failed. Callers that wait for it get the reason, and the next copy
    /// is made later.
    pub(crate) fn give_up_copy(&mut self, now: Time, reason: String) {
        (self.copy_retry_at, self.requested_generation, self.copy_error) =
            (now + COPY_RETRY_MS, 0, reason);
    }

    /// The answer to a Defragment that waits for this generation; `None` while it has to wait.
    pub(crate) fn defragment_result(&self, generation: u64) -> Option<Result<Response>> {
        if self.generation >= generation {
            return Some(Ok(Response::Defragment(DefragmentResponse::default())));
        }
        (self.requested_generation < generation).then(|| {
            let reason = &self.copy_error;
            let text = format!("kvorum: the store's file cannot be rewritten: {reason}");
            Err(Error::Unavailable(text))
        })
    }
}

/// The ratio of a file's size to its live data above which the file is copied.
const BLOAT_RATIO: u64 = 4;
