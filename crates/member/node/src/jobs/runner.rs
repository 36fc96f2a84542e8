//! Schedules *jobs*: background tasks on the *base*, the on-disk part of the store. A *generation*
//! is one file that holds a base; a snapshot or a defragmentation creates the next generation.
//!
//! ```text
//!   choose ──► Output::Job ──► host ──► Input::Done ──► the store gets a newer base,
//!      ▲          one at a time                         the log is cut
//!      └───────────────────────────────────────────────────────┘
//!
//!  receive a peer's snapshot        Begin, Fill …, Finish   before all other jobs (`snapshots`)
//!  write recent changes to disk     Flush                   by size, or for a compaction
//!  delete compacted revisions       Purge                   while there are compacted revisions
//!  shrink a mostly empty file       Begin, Copy …, Finish   between flushes; also for Defragment
//!  replace the old generation       Switch                  after the log names the new one
//! ```

use api::Bytes;
use mvcc::base::SharedBase;
use mvcc::base_writer::FrozenLayer;
use mvcc::job::{Done, Job, Source};
use mvcc::{Budget, Store};
use prost::Message;
use wal::Record;

use crate::consensus::log::LogPosition;
use crate::consensus::raft_node::RaftNode;
use crate::generations::{JobKind, Next};
use crate::host::io::Output;
use crate::host::notice::{Holder, Notice};
use crate::identity::Stored;
use crate::jobs::{RETRY_MS, StoreScheduler};
use crate::local::Local;
use crate::snapshots::Snapshots;
use crate::snapshots::transfers::send_piece_request;
use crate::space::Space;
use crate::space::holds::{is_tight, is_unarchived, is_urgent};
use crate::state::applied_state::AppliedState;
use crate::state::followed::Followed;
use crate::state::replicated::Replicated;
use crate::waiting::{Until, Waiting};

/// Why a purge interrupts a backup.
const SHORT_OF_SPACE: &str = "is short of space, and had to delete compacted history. Make space \
    on its disk, or raise its quota";

/// The pause between two attempts of a file to grow, if the host does not measure its disk.
const BLIND_GROWTH_MS: u64 = 30_000;

/// The parts that a job on the store's file may touch.
pub(crate) struct Jobs<'a> {
    pub(crate) local: &'a mut Local,
    pub(crate) state: &'a mut Replicated,
    pub(crate) raft: &'a mut RaftNode,
    pub(crate) waiting: &'a Waiting,
    pub(crate) scheduler: &'a mut StoreScheduler,
    pub(crate) snapshots: &'a mut Snapshots,
    pub(crate) space: &'a mut Space,
}

impl Jobs<'_> {
    /// Gives the host a job, if there is one and none is in progress.
    pub(crate) fn start_job(&mut self) {
        self.space.disk.set_room(self.state.store.room());
        self.space.is_counting = self.count_reclaimable();
        if self.scheduler.in_progress.is_some() {
            return;
        }
        let job = self.choose_job();
        self.begin(job);
    }

    /// Like [`Self::start_job`] for a member that has left: it only flushes what it has applied.
    pub(crate) fn start_final_job(&mut self) {
        let job = match self.scheduler.next {
            _ if self.scheduler.in_progress.is_some() => None,
            Next::Recorded { .. } => self.choose_job(),
            _ if self.state.applied > self.scheduler.flushed.index => self.freeze(&Store::freeze),
            _ => None,
        };
        self.begin(job);
    }

    fn begin(&mut self, job: Option<(JobKind, Job)>) {
        let Some((kind, job)) = job else { return };
        self.scheduler.in_progress = Some(kind);
        self.local.outbox.push(Output::Job(job));
    }

    fn choose_job(&mut self) -> Option<(JobKind, Job)> {
        match self.scheduler.next {
            Next::Recorded { batch } if batch <= self.local.outbox.durable() => {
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
        self.snapshot_job()
            .or_else(|| self.overdue_job())
            .or_else(|| self.flush_job())
            .or_else(|| self.purge_job())
            .or_else(|| self.copy_job())
    }

    /// On a slow disk, the next flush may be due whenever one ends. Once space is tight, flushes
    /// therefore take turns with a purge, or with the copy for which the purge waits. In a
    /// sleeping member, which cannot measure its disk, they always do.
    fn overdue_job(&mut self) -> Option<(JobKind, Job)> {
        // Further tombstones would take the last pages, without which no purge can run.
        if !self.local.policies.has_operator()
            && self.space.disk.lacks_room()
            && let Some(purge) = self.purge_job()
        {
            return Some(purge);
        }
        let turns_left = std::mem::take(&mut self.scheduler.purge_turns).checked_sub(1)?;
        if self.local.policies.has_operator() && !is_tight(self.local, self.state, self.space) {
            return None;
        }
        let job = match self.scheduler.next {
            Next::Filling(Source::Local) => self.copy_job(),
            _ => self.purge_job(),
        }?;
        self.scheduler.purge_turns = turns_left;
        Some(job)
    }

    fn copy_job(&self) -> Option<(JobKind, Job)> {
        let base = self.state.store.base()?;
        let min_size = self.local.config.limits.rewrite_bytes;
        self.scheduler.copy_job(
            base,
            min_size,
            !self.local.policies.has_operator(),
            self.local.now(),
        )
    }

    /// The next disk job for the incoming snapshot. Also requests more pieces if there is space.
    fn snapshot_job(&mut self) -> Option<(JobKind, Job)> {
        let generation = self.scheduler.next_generation();
        let job = self.snapshots.job(self.scheduler.next, generation)?;
        let request = self.snapshots.request_more(self.local.now());
        send_piece_request(self.local, request);
        match (job.0, self.scheduler.next) {
            (JobKind::Begin(_), _) => self.local.notify(Notice::ReceivingSnapshot),
            (JobKind::Abandon, Next::Filling(Source::Peer)) => {
                self.local.notify(Notice::DroppedSnapshot);
            }
            _ => {}
        }
        Some(job)
    }

    fn flush_job(&mut self) -> Option<(JobKind, Job)> {
        if self.scheduler.pending_flush.is_some() {
            let due = self.local.now() >= self.scheduler.flush_retry_at;
            let job = self.scheduler.pending_flush.take_if(|_| due)?;
            let smaller = self.space.disk.is_stuck().then(|| self.refreeze()).flatten();
            return smaller.or(Some((JobKind::Flush, job)));
        }
        if self.state.applied < self.scheduler.compaction_index.min(self.raft.last_index()) {
            return None;
        }
        self.is_flush_due().then(|| self.freeze(&Store::freeze)).flatten()
    }

    /// A flush that may need less space than the stuck one.
    fn refreeze(&mut self) -> Option<(JobKind, Job)> {
        let omits = self.scheduler.retry_stuck_flush(self.state.store.compact_revision());
        self.freeze(&|store, applied_state| store.refreeze(applied_state, omits))
    }

    /// The flush of all changes in memory.
    fn freeze(
        &mut self,
        freeze: &dyn Fn(&mut Store, Bytes) -> Option<FrozenLayer>,
    ) -> Option<(JobKind, Job)> {
        let term = self.raft.term_of(self.state.applied)?;
        let applied = LogPosition { index: self.state.applied, term };
        let alarms = self.state.alarms.clone();
        let level = self.state.level;
        let users = Some(&*self.state.users).filter(|users| !users.is_untouched()).cloned();
        // Save the members only once they differ from the initial ones.
        let initial = self.local.members_in(AppliedState::default());
        let members = Some(&self.state.members).filter(|members| **members != initial).cloned();
        let followed = Some(self.state.followed).filter(|f| *f != Followed::default());
        let mut applied_state =
            AppliedState { applied, alarms, users, level, members, followed, ..<_>::default() };
        applied_state.origin = self.state.origin;
        self.state.schedule.save(&mut applied_state, &self.state.store);
        let applied_state = applied_state.encode_to_vec();
        let layer = freeze(&mut self.state.store, Bytes::from(applied_state))?;
        self.scheduler.is_flush_requested = false;
        Some((JobKind::Flush, Job::Flush { generation: self.scheduler.flush_generation(), layer }))
    }

    fn is_flush_due(&self) -> bool {
        let store = &self.state.store;
        let limits = self.local.config.limits.for_room(store.room());
        let unflushed = store.recent_size();
        let entries = self.state.applied - self.scheduler.flushed.index;
        // After a flush the store looks for space again, and the log can be cut.
        let has_log = self.raft.anchor().index < self.state.applied;
        let may_recover = self.space.disk.lacks_room()
            || self.space.disk.is_log_low() && entries > 0
            || self.space.disk.snapshot_needs().is_some() && has_log;
        store.base().is_some() && may_recover && self.local.now() >= self.scheduler.recovery_at
            || self.may_grow_again()
            || self.scheduler.has_freed
            || self.scheduler.is_flush_requested
            || unflushed.rows >= limits.flush_rows
            || unflushed.bytes >= limits.flush_bytes
            || entries >= limits.flush_entries
            || store.has_unflushed_compaction()
            || self.raft.base_lacks_member()
    }

    /// Whether to let a file that could not grow try again, by a flush. A member that cannot
    /// measure its disk does so now and then.
    fn may_grow_again(&self) -> bool {
        let Some(base) = self.state.store.base().filter(|base| base.room().is_some()) else {
            return false;
        };
        let needed = base.growth() + self.local.config.limits.reserve_bytes() / 2;
        let pause_ms = match self.space.disk.free_bytes {
            Some(free) if free < needed => return false,
            Some(_) => 0,
            None => BLIND_GROWTH_MS,
        };
        self.local.now() >= self.scheduler.recovery_at + pause_ms
    }

    /// The readers that need compacted revisions.
    fn readers(&self) -> [Option<Holder>; 4] {
        let now = self.local.now();
        let backups = &self.scheduler.backups;
        // In tight space, a new backup waits for the purge, to which it might have to give way.
        let begins = !backups.starting.is_empty() && !is_tight(self.local, self.state, self.space);
        [
            is_unarchived(self.local, self.state).then_some(Holder::Archive),
            (begins || backups.hold_purges(now)).then_some(Holder::Backup),
            self.snapshots.is_sending(now).then_some(Holder::Snapshot),
            (now < self.scheduler.history_until).then_some(Holder::History),
        ]
    }

    /// Counts more of the history that readers hold, if that decides whether they give way. Returns
    /// whether some is left to count.
    fn count_reclaimable(&mut self) -> bool {
        let decides = |base: &&SharedBase| {
            base.summary().needs_purge()
                && is_tight(self.local, self.state, self.space)
                && !is_urgent(self.local, self.state, self.space)
                && self.readers().iter().any(Option::is_some)
        };
        let Some(base) = self.state.store.base().filter(decides) else { return false };
        let mut budget = Budget::new(self.local.config.limits.read_keys);
        let is_complete = self.space.reclaimable.step(&**base, &mut budget);
        is_complete.map_err(|damage| self.local.halt(damage.0)) == Ok(false)
    }

    fn purge_job(&mut self) -> Option<(JobKind, Job)> {
        let idle =
            self.scheduler.next == Next::None && self.local.now() >= self.scheduler.purge_retry_at;
        self.state.store.base().filter(|base| idle && base.summary().needs_purge())?;
        let readers = self.readers();
        let is_urgent = is_urgent(self.local, self.state, self.space);
        let mut waits = self.waiting.waits.iter().map(|wait| &wait.until);
        let is_awaited =
            waits.any(|it| matches!(it, Until::Purged { .. } | Until::Defragmented { .. }));
        let is_awaited = is_awaited && !self.snapshots.is_requested(self.local.now());
        if !readers.iter().flatten().all(|reader| reader.gives_way(is_urgent, is_awaited)) {
            return None;
        }
        if is_urgent {
            self.override_readers();
        }
        Some((JobKind::Purge, Job::Purge))
    }

    fn override_readers(&mut self) {
        for reader in self.readers().into_iter().flatten() {
            self.local.notify(Notice::GaveWay(reader));
        }
        self.scheduler.backups.interrupt(SHORT_OF_SPACE);
    }

    /// Handles the result of a job, other than a complete snapshot.
    pub(crate) fn handle_done(&mut self, kind: JobKind, done: Done) {
        if kind == JobKind::Flush {
            self.scheduler.recovery_at = self.local.now() + RETRY_MS;
            if std::mem::take(&mut self.scheduler.has_freed) {
                self.space.disarming.record_purge();
            }
        }
        match (kind, done) {
            (JobKind::Flush, Done::Base(base)) => self.handle_flushed(base),
            (JobKind::Purge, Done::Base(base)) => {
                self.scheduler.purges += 1;
                if base.summary().purge.next.is_none() {
                    self.space.reclaimable = <_>::default();
                }
                if !base.summary().needs_purge() {
                    self.space.disarming.record_purge();
                }
                let is_short = base.room().is_some() || self.space.disk.is_log_low();
                self.scheduler.has_freed = is_short && !base.summary().needs_purge();
                self.use_base(base);
            }
            (JobKind::Begin(from), Done::Ready) => {
                self.scheduler.next = Next::Filling(from);
                let request = self.snapshots.begun(self.scheduler.next, self.local.now());
                send_piece_request(self.local, request);
            }
            (JobKind::Fill, Done::Ready) => {}
            (JobKind::Copy, Done::Copied { all: true }) => self.scheduler.next = Next::Copied,
            (JobKind::Copy, Done::Copied { all: false }) => {}
            (JobKind::Finish(Source::Local), Done::Finished(base)) => {
                self.scheduler.copied_bytes = base.size();
                self.use_base(base);
                let record = self.scheduler.record_next(self.local.outbox.batch());
                self.local.outbox.record_raft(vec![record]);
            }

            (JobKind::Switch, Done::Settled) => {
                self.scheduler.generation = self.scheduler.next_generation();
                self.scheduler.next = Next::None;
            }
            (JobKind::Abandon, Done::Settled) => self.scheduler.next = Next::None,
            (kind, Done::NoSpace { base, why }) => {
                if let Some(base) = base {
                    self.state.store.renew_base(base);
                }
                self.handle_no_space(kind, why);
            }
            // The next generation is invalid: a peer has sent invalid pieces, or a copy differs
            // from its original.
            (kind, Done::Refused(why)) => {
                self.scheduler.next = Next::None;
                match kind {
                    JobKind::Finish(Source::Local) => {
                        self.scheduler.give_up_copy(self.local.now(), why);
                    }
                    _ => {
                        self.snapshots.drop_incoming();
                        self.local.notify(Notice::DroppedSnapshot);
                    }
                }
            }
            _ => self.local.halt("the host's result does not match the running job".into()),
        }
    }

    fn handle_no_space(&mut self, kind: JobKind, reason: String) {
        // A purge must not wait for a failed flush, for which it may free the space.
        match kind {
            JobKind::Flush => self.scheduler.flush_retry_at = self.local.now() + RETRY_MS,
            _ => self.scheduler.purge_retry_at = self.local.now() + RETRY_MS,
        }
        match kind {
            JobKind::Flush if self.state.store.base().is_some_and(|base| base.needs_copy()) => {
                self.scheduler.pending_flush = self.retry_flush_job();
                if !self.scheduler.is_copy_requested() {
                    self.scheduler.request_copy();
                }
            }
            // The changes stay in memory until the flush succeeds.
            JobKind::Flush => {
                self.scheduler.pending_flush = self.retry_flush_job();
                self.space.disk.fail_flush();
                if self.state.store.base().is_some() {
                    self.cut_log();
                }
            }
            JobKind::Purge => self.space.disk.fail_purge(),
            JobKind::Switch | JobKind::Abandon => {}
            // Raise no alarm for a failed copy: the file just stays large.
            JobKind::Begin(Source::Local) | JobKind::Copy | JobKind::Finish(Source::Local) => {
                self.scheduler.next = Next::None;
                self.scheduler.give_up_copy(self.local.now(), reason);
            }
            JobKind::Begin(Source::Peer) | JobKind::Fill | JobKind::Finish(Source::Peer) => {
                self.scheduler.next = Next::None;
                self.snapshots.drop_incoming();
                self.space.disk.refuse_snapshot(self.local.now());
                self.space.disk.snapshot_space.fail(self.local.now());
                self.local.notify(Notice::NoRoomForSnapshot(
                    self.space.disk.snapshot_space.needed_bytes(),
                ));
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
            Err(error) => return self.local.halt(error.to_string()),
        };
        // A purge visits at least half as many rows as make a flush due.
        let rows = self.state.store.flushing().map_or(0, FrozenLayer::len);
        self.scheduler.purge_turns =
            (2 * rows).div_ceil(self.local.config.limits.flush_rows.max(1)).max(1);
        let purged = self.state.store.base().map_or(-1, |old| old.summary().purge.target);
        let has_purged = base.summary().purge.target != purged
            || self.state.store.flushing().is_some_and(FrozenLayer::erases);
        self.scheduler.stuck_retries = None;
        self.use_base(base);
        if has_purged {
            self.scheduler.purges += 1;
            self.override_readers();
        }
        self.scheduler.flushed = applied_state.applied;
        self.scheduler.flushed_conf = self.local.members_in(applied_state).conf();
        self.cut_log();
    }

    fn use_base(&mut self, base: SharedBase) {
        self.space.disk.set_room(base.room());
        self.state.store.replace_base(base);
        self.space.disk.finish_job(self.scheduler.pending_flush.is_some());
    }

    /// Truncates the log, at most up to the last entry in the base, and records the base's
    /// generation.
    fn cut_log(&mut self) {
        // Wait for the switch: the log already points to the next generation, and the record below
        // would point back to the old one.
        if matches!(self.scheduler.next, Next::Recorded { .. }) {
            return;
        }
        let base = (self.scheduler.flushed, &self.scheduler.flushed_conf);
        let pinned = self.snapshots.pinned_index(self.local.now());
        let cut = self.raft.cut(base, pinned, &self.local.config.limits, self.space.disk.is_low());
        let anchor = cut.unwrap_or_else(|| self.raft.anchor());
        let stored = Stored { generation: self.scheduler.generation, anchor };
        if cut.is_some() || self.scheduler.recorded != Some(stored) {
            let cut = cut.map(|cut| Record::Cut { index: cut.index + 1 });
            let records = [self.scheduler.record(stored)].into_iter().chain(cut);
            self.local.outbox.record_raft(records.collect());
        }
    }
}
