//! Sends snapshots to followers, and receives them from the leader. A snapshot is the *base* (the
//! on-disk store), sent in *pieces* of rows. [`crate::snapshots`] describes the exchange.

use api::frame::PeerBody;
use api::identity::RaftId;
use mvcc::base::SharedBase;
use mvcc::job::Job;
use mvcc::{Revision, Store, piece};
use prost::Message as _;
use raft::eraftpb::Message;
use wal::Record;

use super::Node;
use crate::applied_state::AppliedState;
use crate::committed::Committed;
use crate::identity::Stored;
use crate::log::LogPosition;
use crate::scheduler::{JobKind, Next};
use crate::snapshots::{Piece, PieceRequest};

/// The number of pieces sent per request. The follower sends a request for each piece that it
/// receives, so the pieces in flight double with each round trip, as in TCP's slow start. A larger
/// burst would delay heartbeats.
const PIECES_PER_REQUEST: usize = 2;

/// With more leases than this, the leases are sent in a piece of their own.
const MANY_LEASES: usize = 10_000;

impl Node {
    /// Offers a snapshot to a follower, on raft's `MsgSnapshot`.
    pub(super) fn offer_snapshot(&mut self, message: &Message) {
        self.snapshots.add(message);
        self.send_offer(message.to);
    }

    fn send_offer(&mut self, peer: u64) {
        if let Some((id, message)) = self.snapshots.offer(peer, self.clock.now) {
            self.send_to(RaftId(peer), &PeerBody::Offer { id, message: &message });
        }
    }

    /// Retries offers and requests that have timed out.
    pub(super) fn tick_snapshots(&mut self) {
        let now = self.clock.now;
        let Some(raft) = &self.raft else { return };
        let awaits = |peer| raft.awaits_snapshot(peer);
        for peer in self.snapshots.late_offers(now, raft.is_leader(), awaits) {
            self.send_offer(peer);
        }
        let request = self.snapshots.retry_request(now, self.state.applied);
        self.send_piece_request(request);
    }

    pub(super) fn handle_piece_request(
        &mut self,
        from: RaftId,
        id: u64,
        (main, sub): (i64, u32),
        resend: bool,
    ) {
        let revision = Revision { main, sub };
        if self.snapshots.handle_request(from, id, (revision, resend), self.clock.now) {
            for _ in 0..PIECES_PER_REQUEST {
                self.send_piece(from);
            }
        }
    }

    /// Sends a follower the next piece, if there is one and not too many are in flight.
    fn send_piece(&mut self, to: RaftId) {
        let Some(base) = self.state.store.base().cloned() else { return };
        let Some((id, start)) = self.snapshots.next_piece(to) else { return };
        let mut piece = match piece::read_piece(&*base, start, self.config.limits.piece_bytes) {
            Ok(piece) => piece,
            Err(damage) => return self.halt(damage.0),
        };
        // The last piece carries the leases. If there are many, add a last piece without rows, so
        // that no message gets too large.
        let summary = base.summary();
        if !piece.rows.is_empty() && summary.leases.len() > MANY_LEASES {
            piece.next = piece.next.or(Some(Revision::first(summary.revision + 1)));
        }
        let (encoded_summary, last_index) = match piece.next {
            Some(_) => (summary.without_leases().write(), None),
            None => (
                summary.write(),
                AppliedState::of(summary).ok().map(|applied_state| applied_state.applied.index),
            ),
        };
        self.snapshots.sent_piece(to, piece.next, last_index);
        let as_pair = |start: Revision| (start.main, start.sub);
        let (from, next) = (as_pair(start), piece.next.map(as_pair));
        let (rows, summary) = (&piece.rows, &encoded_summary);
        self.send_to(to, &PeerBody::Piece { id, from, next, rows, summary });
    }

    pub(super) fn handle_offer(
        &mut self,
        from: RaftId,
        id: u64,
        bytes: &[u8],
    ) -> Result<(), String> {
        let Some(raft) = &mut self.raft else { return Ok(()) };
        let (message, position) = raft.check_offer(from.0, bytes)?;
        if position.index <= raft.commit() || raft.term_of(position.index) == Some(position.term) {
            // This member already has the entries of the snapshot. raft reports that to the leader.
            raft.step_snapshot(message);
            self.snapshots.drop_incoming();
            return Ok(());
        }
        if raft.leader() != from.0 || raft.term() != message.term {
            // Ignore the offer until a heartbeat has made the sender this member's leader. The
            // sender retries it.
            return Ok(());
        }
        let (applied, now) = (self.state.applied, self.clock.now);
        let request = self.snapshots.handle_offer(from, (id, message), applied, now);
        self.send_piece_request(request);
        Ok(())
    }

    /// The next disk job for the incoming snapshot. Also requests more pieces if there is space.
    pub(super) fn snapshot_job(&mut self) -> Option<(JobKind, Job)> {
        let generation = self.scheduler.next_generation();
        let job = self.snapshots.job(self.scheduler.next, generation)?;
        let request = self.snapshots.request_more(self.clock.now);
        self.send_piece_request(request);
        Some(job)
    }

    /// Requests the first pieces, once the store file that will hold them is created.
    pub(super) fn snapshot_begun(&mut self) {
        let request = self.snapshots.begun(self.scheduler.next, self.clock.now);
        self.send_piece_request(request);
    }

    fn send_piece_request(&mut self, request: Option<PieceRequest>) {
        let Some(PieceRequest { to, id, from: Revision { main, sub }, resend }) = request else {
            return;
        };
        self.send_to(to, &PeerBody::Ask { id, from: (main, sub), anew: resend });
    }

    pub(super) fn handle_piece(
        &mut self,
        sender: RaftId,
        id: u64,
        from: (i64, u32),
        next: Option<(i64, u32)>,
        (rows, summary): (&[u8], &[u8]),
    ) -> Result<(), String> {
        let revision = |(main, sub)| Revision { main, sub };
        let piece = Piece { id, from: revision(from), next: next.map(revision), rows, summary };
        let request = self.snapshots.handle_piece(sender, &piece, self.clock.now)?;
        self.send_piece_request(request);
        Ok(())
    }

    /// Passes a complete snapshot to raft, which accepts or rejects it at once.
    pub(super) fn snapshot_arrived(&mut self, base: SharedBase) {
        let summary = base.summary();
        let Some((from, mut message)) = self.snapshots.arrived(summary) else { return };
        let end = Revision::first(summary.revision.saturating_add(1));
        let applied_state = AppliedState::of(summary).unwrap_or_default();
        let (received, conf) = (applied_state.applied, self.members_in(applied_state).conf());
        let me = self.me().map_or(0, |(_, me)| me.0);
        let includes_me = conf.voters.contains(&me) || conf.learners.contains(&me);
        let metadata = message.mut_snapshot().mut_metadata();
        // The base may have grown during the transfer, so update raft's message to the position
        // actually received. If that is behind the offer (a new leader may have made it), or this
        // member is not in the configuration, request more rows instead.
        if received.index >= metadata.index && includes_me {
            (metadata.index, metadata.term) = (received.index, received.term);
            metadata.set_conf_state(conf);
            self.snapshots.keep(base);
            let Some(raft) = &mut self.raft else { return };
            match raft.check_offer(from.0, &message.encode_to_vec()) {
                Ok((message, _)) => raft.step_snapshot(message),
                Err(_) => return self.snapshots.drop_incoming(),
            }
            if let Err(reason) = self.step_raft() {
                return self.halt(reason);
            }
        }
        let request = self.snapshots.resume(end, self.clock.now);
        self.send_piece_request(request);
    }

    /// Replaces the store with the snapshot that raft has accepted. Returns the log record that
    /// points to the new store file.
    pub(super) fn install_snapshot(&mut self, position: LogPosition) -> Result<Record, String> {
        let Some(base) = self.snapshots.take() else {
            return Err("raft has accepted a snapshot that was not received".into());
        };
        let applied_state = AppliedState::of(base.summary()).map_err(|error| error.to_string())?;
        let found = applied_state.applied;
        if found != position {
            return Err(format!(
                "raft has accepted a snapshot at {position:?}, but the received one is at {found:?}"
            ));
        }
        self.apply_level(applied_state.level)?;
        self.state.store = Store::with_base(base);
        self.state.members = self.members_in(applied_state.clone());
        self.state.flushed_conf = self.state.members.conf();
        self.state.followed = applied_state.followed.unwrap_or_default();
        if self.state.followed.check_serving().is_err() {
            self.state.watchers.cancel_all(self.state.store.revision() + 1);
            self.clock.watches_pending = true;
        }
        (self.state.alarms, self.state.users, _) = applied_state.into_parts();
        // Drop all tokens: the entries that the snapshot skips may have invalidated some.
        self.state.tokens.clear();
        (self.state.applied, self.state.flushed) = (position.index, position);
        // Drop the committed entries that await applying: the snapshot already includes them.
        self.state.committed = Committed::default();
        self.sync_membership()?;
        self.scheduler.next = Next::Recorded { batch: self.outbox.batch() };
        self.scheduler.forget_store();
        self.space.set_store_full(false);
        let generation = self.scheduler.next_generation();
        let record = self.scheduler.record(Stored { generation, anchor: position });
        for caller in self.state.proposals.take_sent_callers() {
            // Fail pending writes with a timeout: it is unknown whether the snapshot includes them.
            self.answer(caller, Err(api::Error::Timeout));
        }
        self.state.watchers.changed(&self.state.store).map_err(|error| error.to_string())?;
        self.clock.watches_pending |= !self.state.watchers.is_empty();
        Ok(record)
    }
}
