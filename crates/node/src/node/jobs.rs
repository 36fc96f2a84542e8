//! Schedules *jobs*: background tasks on the *base*, the on-disk part of the store. A *generation*
//! is one file that holds a base; a snapshot or a defragmentation creates the next generation.
//!
//! ```text
//!   choose ──► Output::Job ──► host ──► Input::Done ──► the store gets a newer base,
//!      ▲          one at a time                         the log is cut
//!      └───────────────────────────────────────────────────────┘
//!
//!  receive a peer's snapshot        Begin, Fill …, Finish   before all other jobs (snapshots.rs)
//!  write recent changes to disk     Flush                   by size, or for a compaction
//!  delete compacted revisions       Purge                   while there are compacted revisions
//!  shrink a mostly empty file       Begin, Copy …, Finish   between flushes; also for Defragment
//!  replace the old generation       Switch                  after the log names the new one
//! ```

use api::kv::{CompactionResponse, ResponseHeader};
use api::session::Response;
use api::{Bytes, Error};
use mvcc::base::SharedBase;
use mvcc::job::{Done, Job, Source};
use prost::Message;
use wal::Record;

use super::Node;
use crate::applied_state::AppliedState;
use crate::caller::Caller;
use crate::followed::Followed;
use crate::identity::Stored;
use crate::io::Output;
use crate::log::LogPosition;
use crate::raft_node::RaftNode;
use crate::scheduler::{ARCHIVE_WAIT_MS, JobKind, Next, RETRY_MS};

impl Node {
    /// Gives the host a job, if there is one and none is in progress.
    pub(super) fn start_job(&mut self) {
        // A member that has not joined its cluster, or was refused, does not change its directory.
        if self.scheduler.in_progress.is_some() || self.raft.is_none() {
            return;
        }
        let Some((kind, job)) = self.choose_job() else { return };
        self.scheduler.in_progress = Some(kind);
        self.outbox.push(Output::Job(job));
    }

    fn choose_job(&mut self) -> Option<(JobKind, Job)> {
        match self.scheduler.next {
            Next::Recorded { batch } if batch <= self.outbox.durable() => {
                return Some((JobKind::Switch, Job::Switch));
            }
            // Start no job until the switch: a flush would write to the old generation, and the new
            // one would lack its changes.
            Next::Recorded { .. } => return None,
            Next::Copied => {
                return Some((JobKind::Finish(Source::Local), Job::Finish { summary: None }));
            }
            Next::Filling(_) | Next::None => {}
        }
        self.snapshot_job().or_else(|| self.flush_job()).or_else(|| self.purge_job()).or_else(
            || {
                let (base, min_size) = (self.state.store.base()?, self.config.limits.rewrite_bytes);
                self.scheduler.copy_job(base, min_size, self.clock.now)
            },
        )
    }

    fn flush_job(&mut self) -> Option<(JobKind, Job)> {
        if self.scheduler.pending_flush.is_some() {
            let due = self.clock.now >= self.scheduler.space_retry_at;
            let job = self.scheduler.pending_flush.take_if(|_| due)?;
            return Some((JobKind::Flush, job));
        }
        if !self.is_flush_due() {
            return None;
        }
        let term = self.raft.as_ref()?.term_of(self.state.applied)?;
        let applied = LogPosition { index: self.state.applied, term };
        let (alarms, level) = (self.state.alarms.clone(), self.state.level.agreed);
        let users = Some(&self.state.users).filter(|users| !users.is_untouched()).cloned();
        let members = self.changed_members();
        let followed = Some(self.state.followed).filter(|f| *f != Followed::default());
        let applied_state = AppliedState { applied, alarms, users, level, members, followed };
        let applied_state = applied_state.encode_to_vec();
        let layer = self.state.store.freeze(Bytes::from(applied_state))?;
        Some((JobKind::Flush, Job::Flush { generation: self.scheduler.flush_generation(), layer }))
    }

    fn is_flush_due(&self) -> bool {
        let (store, limits) = (&self.state.store, &self.config.limits);
        let unflushed = store.recent_size();
        let base = store.base().map(|base| base.summary());
        let base_compact_revision = base.map_or(-1, |summary| summary.compact_revision);
        let entries = self.state.applied - self.state.flushed.index;
        unflushed.rows >= limits.flush_rows
            || unflushed.bytes >= limits.flush_bytes
            || entries >= limits.flush_entries
            || store.compact_revision() > base_compact_revision
            || self.raft.as_ref().is_some_and(RaftNode::base_lacks_member)
    }

    fn purge_job(&self) -> Option<(JobKind, Job)> {
        let idle =
            self.scheduler.next == Next::None && self.clock.now >= self.scheduler.space_retry_at;
        // A purge restarts snapshot transfers, and breaks backups that read the history in several
        // requests. So it waits for both, unless an alarm is raised or a caller waits.
        let needed = !self.state.alarms.is_empty() || !self.waits.is_empty();
        let is_history_in_use = self.clock.now < self.scheduler.history_until;
        let due =
            idle && (needed || !is_history_in_use && !self.snapshots.is_sending(self.clock.now));
        let base = self.state.store.base().filter(|_| due)?;
        let is_ready = base.summary().needs_purge() && !self.awaits_archive();
        is_ready.then_some((JobKind::Purge, Job::Purge))
    }

    /// Whether the next purge would delete history that is not archived yet, and can wait.
    pub(super) fn awaits_archive(&self) -> bool {
        let summary = self.state.store.base().map(|base| base.summary());
        summary
            .is_some_and(|base| base.needs_purge() && base.next_purge() > self.scheduler.archived)
            && !self.is_short_of_space()
    }

    /// Whether a physical compaction that was applied at `since` is answered before its purge,
    /// which waits for an archive that is away or slow.
    pub(super) fn gives_up_on_archive(&self, since: u64) -> bool {
        self.awaits_archive()
            && (self.scheduler.is_archive_failing || self.clock.now >= since + ARCHIVE_WAIT_MS)
    }

    /// Whether the disk or the quota is nearly full, so that purges must not wait for the archive.
    fn is_short_of_space(&self) -> bool {
        let limit = self.config.limits.quota_bytes / 4 * 3;
        !self.state.alarms.is_empty()
            || self.space.is_disk_low()
            || self.state.store.bytes() > limit
    }

    pub(super) fn handle_job_done(&mut self, done: Done) {
        let Some(kind) = self.scheduler.in_progress.take() else { return };
        match (kind, done) {
            (JobKind::Flush, Done::Base(base)) => self.handle_flushed(base),
            (JobKind::Purge, Done::Base(base)) => {
                self.scheduler.purges += 1;
                self.use_base(base);
            }
            (JobKind::Begin(from), Done::Ready) => {
                self.scheduler.next = Next::Filling(from);
                self.snapshot_begun();
            }
            (JobKind::Fill, Done::Ready) => {}
            (JobKind::Copy, Done::Copied { all: true }) => self.scheduler.next = Next::Copied,
            (JobKind::Copy, Done::Copied { all: false }) => {}
            (JobKind::Finish(Source::Local), Done::Finished(base)) => {
                self.scheduler.copied_bytes = base.size();
                self.use_base(base);
                let record = self.scheduler.record_next(self.outbox.batch());
                self.outbox.record_raft(vec![record]);
            }
            (JobKind::Finish(Source::Peer), Done::Finished(base)) => self.snapshot_arrived(base),
            (JobKind::Switch, Done::Settled) => {
                self.scheduler.generation = self.scheduler.next_generation();
                self.scheduler.next = Next::None;
            }
            (JobKind::Abandon, Done::Settled) => self.scheduler.next = Next::None,
            (kind, Done::NoSpace { base, why }) => {
                if let Some(base) = base {
                    self.state.store.replace_base(base);
                }
                self.handle_no_space(kind, why);
            }
            // The next generation is invalid: a peer has sent invalid pieces, or a copy differs
            // from its original.
            (kind, Done::Refused(why)) => {
                self.scheduler.next = Next::None;
                match kind {
                    JobKind::Finish(Source::Local) => {
                        self.scheduler.give_up_copy(self.clock.now, why);
                    }
                    _ => self.snapshots.drop_incoming(),
                }
            }
            _ => self.halt("the host's result does not match the running job".into()),
        }
    }

    fn handle_no_space(&mut self, kind: JobKind, reason: String) {
        self.scheduler.space_retry_at = self.clock.now + RETRY_MS;
        match kind {
            // The changes stay in memory until the flush succeeds.
            JobKind::Flush => {
                self.scheduler.pending_flush = self.retry_flush_job();
                self.space.set_store_full(true);
            }
            JobKind::Purge => self.space.set_store_full(true),
            JobKind::Switch | JobKind::Abandon => {}
            // Raise no alarm for a failed copy: the file just stays large.
            JobKind::Begin(Source::Local) | JobKind::Copy | JobKind::Finish(Source::Local) => {
                self.scheduler.next = Next::None;
                self.scheduler.give_up_copy(self.clock.now, reason);
            }
            JobKind::Begin(Source::Peer) | JobKind::Fill | JobKind::Finish(Source::Peer) => {
                self.scheduler.next = Next::None;
                self.snapshots.drop_incoming();
                self.space.request_alarm();
            }
        }
    }

    fn retry_flush_job(&self) -> Option<Job> {
        let layer = self.state.store.flushing()?.clone();
        Some(Job::Flush { generation: self.scheduler.flush_generation(), layer })
    }

    fn handle_flushed(&mut self, base: SharedBase) {
        self.scheduler.generation = self.scheduler.flush_generation();
        let applied_state = match AppliedState::of(base.summary()) {
            Ok(applied_state) => applied_state,
            Err(error) => return self.halt(error.to_string()),
        };
        self.use_base(base);
        self.state.flushed = applied_state.applied;
        self.state.flushed_conf = self.members_in(applied_state).conf();
        self.cut_log();
    }

    fn use_base(&mut self, base: SharedBase) {
        self.state.store.replace_base(base);
        self.space.set_store_full(false);
    }

    pub(super) fn compaction_response(&self) -> Response {
        let revision = self.state.store.revision();
        let header = ResponseHeader { revision, ..ResponseHeader::default() };
        Response::Compact(CompactionResponse { header })
    }

    /// Answers Defragment: copies the store's file, and answers when the copy has replaced it.
    pub(super) fn defragment(&mut self, caller: Caller) {
        // Without a base there is no file yet, and nothing to wait for.
        let generation = self.state.store.base().map_or(0, |_| self.scheduler.request_copy());
        // There is no deadline: the time depends on the size of the store.
        self.wait(caller, u64::MAX, Error::Timeout, move |node| {
            node.scheduler.defragment_result(generation)
        });
    }

    /// Whether the revisions that a compaction at `revision` drops are all purged.
    pub(super) fn is_purged(&self, revision: i64) -> bool {
        let purge = self.state.store.base().map(|base| base.summary().purge);
        purge.is_some_and(|purge| purge.target >= revision && purge.next.is_none())
    }

    /// Truncates the log, at most up to the last entry in the base, and records the base's
    /// generation.
    pub(super) fn cut_log(&mut self) {
        // Wait for the switch: the log already points to the next generation, and the record below
        // would point back to the old one.
        if matches!(self.scheduler.next, Next::Recorded { .. }) {
            return;
        }
        let base = (self.state.flushed, &self.state.flushed_conf);
        let pinned = self.snapshots.pinned_index(self.clock.now);
        let Some(raft) = &mut self.raft else { return };
        let cut = raft.cut(base, pinned, &self.config.limits);
        let anchor = cut.unwrap_or_else(|| raft.anchor());
        let stored = Stored { generation: self.scheduler.generation, anchor };
        if cut.is_some() || self.scheduler.recorded != Some(stored) {
            let cut = cut.map(|cut| Record::Cut { index: cut.index + 1 });
            let records = [self.scheduler.record(stored)].into_iter().chain(cut);
            self.outbox.record_raft(records.collect());
        }
    }

    /// Whether flushes lag: too many changes are only in memory, so writes have to wait.
    pub(super) fn is_behind(&self) -> bool {
        self.state.store.recent_size().bytes >= self.config.limits.max_unflushed_bytes()
    }
}
