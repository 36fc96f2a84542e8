//! Carries out what raft has decided: each `Ready` has records for the log, messages, entries to
//! apply, confirmed reads, and perhaps a snapshot.

use api::frame::PeerBody;
use api::identity::RaftId;
use mvcc::base::SharedBase;
use mvcc::job::{Done, Source};
use mvcc::{Budget, Revision};
use raft::eraftpb::{Message, MessageType};
use wal::Record;

use super::Running;
use crate::consensus::log::LogPosition;
use crate::consensus::raft_node::Step;
use crate::generations::{JobKind, Next};
use crate::host::notice::Notice;
use crate::identity::Stored;
use crate::local::Local;
use crate::peers::frames::split_into_frames;
use crate::snapshots::arrival::Arrival;
use crate::snapshots::transfers::send_piece_request;
use crate::state::replicated::Replicated;

/// A probe is repeated several times in a round trip, so it has entries only up to this fraction of
/// a fragment. Larger ones follow once the follower has accepted it.
const PROBES_PER_FRAGMENT: usize = 8;

impl Running {
    /// Handles raft's `Ready`s until there are no more, or the budget of this turn is spent.
    pub(super) fn run_raft(&mut self, local: &mut Local, state: &mut Replicated) {
        self.disk(local, state).update_admission();

        let mut budget = Budget::new(local.config.limits.apply_entries);
        if let Err(reason) = self.run_raft_within(local, state, &mut budget) {
            return local.halt(reason);
        }

        // A held entry waits for a sync or a peer, so another turn would not help it.
        let can_apply = !self.committed.is_empty() && !self.committed.is_held;
        self.has_more_entries = self.raft.has_ready() || can_apply;
    }

    fn run_raft_within(
        &mut self,
        local: &mut Local,
        state: &mut Replicated,
        budget: &mut Budget,
    ) -> Result<(), String> {
        loop {
            self.applier(local, state).apply_committed(budget)?;

            // When the budget is spent, leave the remaining entries to the next turn. But handle
            // one more `Ready` if it has log records or messages, so that these are not delayed.
            let is_spent = budget.is_spent();
            if is_spent && !self.raft.has_more_than_commits() {
                return Ok(());
            }
            let had_ready = self.step_raft(local, state)?;
            if !had_ready || is_spent {
                return Ok(());
            }
        }
    }

    /// Handles one `Ready` of raft, if there is one.
    pub(super) fn step_raft(
        &mut self,
        local: &mut Local,
        state: &mut Replicated,
    ) -> Result<bool, String> {
        if !self.raft.has_ready() {
            return Ok(false);
        }

        let Step { mut records, committed, reads, snapshot } =
            self.raft.step_ready(local.outbox.batch());

        // Record the switch to a snapshot's store file in the same batch as the log's reset, so
        // that a crash cannot separate them.
        if let Some(position) = snapshot {
            let switch = self.install_snapshot(local, state, position)?;
            records.insert(0, switch);
            records.extend(local.identity.adopt_origin(state.origin));
            records.extend(local.identity.set_unchecked(true));
            self.raft.applied(position.index);
        }
        local.outbox.record_raft(records);

        // Reads and entries are only queued here: their work has to fit into the turn's budget.
        for read in reads {
            self.reads.confirm(&read.request_ctx, read.index);
        }
        self.committed.entries.extend(committed);
        Ok(true)
    }

    /// Sends raft's messages, one frame to each peer. Messages to an unreachable peer are dropped,
    /// because raft retries.
    pub(super) fn send_raft(&mut self, local: &mut Local, state: &Replicated) {
        // raft's snapshot has no data. It only starts a transfer, which has its own frames.
        let (snapshots, mut messages): (Vec<Message>, Vec<Message>) = self
            .raft
            .take_messages()
            .into_iter()
            .partition(|message| message.msg_type() == MessageType::MsgSnapshot);

        // Spare guests that have caught up get no heartbeats. They ask for one when they need it.
        let is_heartbeat = |message: &Message| message.msg_type() == MessageType::MsgHeartbeat;
        if messages.iter().any(is_heartbeat) {
            let quiet = self.quiet_guests(local, state);
            messages.retain(|message| !is_heartbeat(message) || !quiet.contains(&message.to));
        }

        // A large probe goes without its entries. The follower learns instead how much it lacks.
        let probe_bytes = local.config.limits.fragment_bytes / PROBES_PER_FRAGMENT;
        for probe in messages.iter_mut().filter(|it| self.raft.is_large_probe(it, probe_bytes)) {
            probe.entries.clear();
            let bytes = self.raft.log().bytes_after(probe.index) as u64;
            local.send_to(RaftId(probe.to), &PeerBody::Lag { index: self.raft.commit(), bytes });
        }

        // The messages are sorted by recipient, so each peer's are in one group.
        for group in messages.chunk_by(|a, b| a.to == b.to) {
            let encoded: Vec<Vec<u8>> = group.iter().map(prost::Message::encode_to_vec).collect();
            for bodies in split_into_frames(&encoded) {
                let to = RaftId(group[0].to);
                let bytes = bodies.iter().map(|it| it.len()).sum();
                let is_admitted = local.admit_or_probe(&state.members, to, bytes);
                if !is_admitted {
                    // Later appends would be rejected.
                    break;
                }
                local.send_to(to, &PeerBody::Raft(bodies));
            }
        }

        for message in snapshots {
            self.transfers(local, state).offer_snapshot(&message);
        }
    }

    pub(crate) fn handle_job_done(
        &mut self,
        local: &mut Local,
        state: &mut Replicated,
        done: Done,
    ) {
        match (self.scheduler.in_progress.take(), done) {
            (Some(JobKind::Finish(Source::Peer)), Done::Finished(base)) => {
                self.snapshot_arrived(local, state, base);
            }
            (Some(kind), done) => self.jobs(local, state).handle_done(kind, done),
            (None, _) => {}
        }
    }

    /// Passes a complete snapshot to raft, which accepts or rejects it at once.
    fn snapshot_arrived(&mut self, local: &mut Local, state: &mut Replicated, base: SharedBase) {
        let end = Revision::first(base.summary().revision.saturating_add(1));
        match self.transfers(local, state).handle_arrival(base) {
            Arrival::Dropped => return,
            Arrival::Incomplete => {}
            Arrival::Offered => {
                if let Err(reason) = self.step_raft(local, state) {
                    return local.halt(reason);
                }
            }
        }

        // Unless raft has taken the snapshot, the transfer goes on after its last row.
        let request = self.snapshots.resume(end, local.now());
        send_piece_request(local, request);
    }

    /// Replaces the store with the snapshot that raft has accepted. Returns the log record that
    /// points to the new store file.
    fn install_snapshot(
        &mut self,
        local: &mut Local,
        state: &mut Replicated,
        position: LogPosition,
    ) -> Result<Record, String> {
        let base =
            self.snapshots.take().ok_or("raft has accepted a snapshot that was not received")?;
        self.applier(local, state).install(base, position)?;

        // The snapshot is a complete file, so it counts as flushed. What was known of the old file
        // no longer holds.
        let scheduler = &mut self.scheduler;
        (scheduler.flushed, scheduler.flushed_conf) = (position, state.members.conf());
        scheduler.next = Next::Recorded { batch: local.outbox.batch() };
        scheduler.forget_store();
        self.space.reclaimable = <_>::default();
        self.space.disk.install_snapshot();

        local.notify(Notice::ReceivedSnapshot(state.store.bytes()));
        Ok(scheduler.record(Stored { generation: scheduler.next_generation(), anchor: position }))
    }
}
