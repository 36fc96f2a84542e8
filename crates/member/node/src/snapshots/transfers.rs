//! Sends snapshots to followers, and receives them from the leader. A snapshot is the *base* (the
//! on-disk store), sent in *pieces* of rows. [`crate::snapshots`] describes the
//! exchange.

use api::Bytes;
use api::frame::PeerBody;
use api::identity::RaftId;
use mvcc::{Revision, piece};
use raft::eraftpb::Message;

use crate::comparison::OTHER_HISTORY;
use crate::consensus::guard::Rejection;
use crate::consensus::raft_node::RaftNode;
use crate::host::notice::Notice;
use crate::local::Local;
use crate::snapshots::{Piece, PieceRequest, Slice, Snapshots};
use crate::space::Space;
use crate::space::disk::DiskCondition;
use crate::space::space_check::Size;
use crate::state::applied_state::AppliedState;
use crate::state::replicated::Replicated;

/// The number of pieces sent per request. The follower sends a request for each piece that it
/// receives, so the pieces in flight double with each round trip, as in TCP's slow start. A larger
/// burst would delay heartbeats.
const PIECES_PER_REQUEST: usize = 2;

/// With more leases than this, the leases are sent in a piece of their own.
const MANY_LEASES: usize = 10_000;

/// An applied state of more bytes, which has many users, is sent only with the last piece.
const REPEATED_STATE_BYTES: usize = 64 * 1024;

/// The parts that the transfer of a snapshot may touch.
pub(crate) struct Transfers<'a> {
    pub(crate) local: &'a mut Local,
    pub(crate) state: &'a Replicated,
    pub(crate) raft: &'a mut RaftNode,
    pub(crate) snapshots: &'a mut Snapshots,
    pub(crate) space: &'a mut Space,
    /// Whether this member's data has yet to be compared after a start.
    pub(crate) is_unchecked: bool,
}

impl Transfers<'_> {
    /// Offers a snapshot to a follower, on raft's `MsgSnapshot`.
    pub(crate) fn offer_snapshot(&mut self, message: &Message) {
        self.snapshots.add(message);
        self.send_offer(message.to);
    }

    fn send_offer(&mut self, peer: u64) {
        if let Some((id, message)) = self.snapshots.offer(peer, self.local.now()) {
            let sizes = self.state.store.base().map(|it| (it.summary().bytes, it.size_in_use()));
            let (row_bytes, file_bytes) = sizes.unzip();
            let offer = PeerBody::Offer { id, message: &message, row_bytes, file_bytes };
            self.local.send_to(RaftId(peer), &offer);
        }
    }

    /// Retries offers and requests that have timed out.
    pub(crate) fn tick(&mut self) {
        let now = self.local.now();
        let stranded = self.stranded_followers();
        for &peer in
            stranded.iter().filter(|peer| !self.snapshots.is_offered(**peer)).collect::<Vec<_>>()
        {
            self.raft.snapshot_for(peer).inspect(|message| self.snapshots.add(message));
        }
        let awaits = |peer| self.raft.awaits_snapshot(peer) || stranded.contains(&peer);
        for peer in self.snapshots.late_offers(now, self.raft.is_leader(), awaits) {
            self.send_offer(peer);
        }
        let request = self.snapshots.retry_request(now, self.state.applied);
        send_piece_request(self.local, request);
    }

    /// The followers whose full disks keep them from reaching a compaction in the log. They are
    /// offered the compacted store as a snapshot, and still get appends in case that does not fit.
    fn stranded_followers(&mut self) -> Vec<u64> {
        let Replicated { store, applied, .. } = self.state;
        let compacted_at = self.snapshots.record_compaction(store.compact_revision(), *applied);
        let is_purged = self.state.is_purged(store.compact_revision());
        let full = self.space.peers.full().filter(|_| self.raft.is_leader() && is_purged);
        full.map(|peer| peer.0)
            .filter(|peer| self.raft.lacks_flushed(*peer, compacted_at))
            .collect()
    }

    pub(crate) fn handle_piece_request(
        &mut self,
        from: RaftId,
        id: u64,
        (main, sub): (i64, u32),
        offset: Option<u64>,
        resend: bool,
    ) {
        let position = (Revision { main, sub }, offset.unwrap_or(0));
        // The follower's timeout cannot tell a slow piece from a lost one. It asks again.
        let marker = self.local.peers.fragments(from).and_then(|it| it.marker()).filter(|_| resend);
        let request = (position, resend && marker.is_none());
        let is_offered = self.snapshots.handle_request(from, id, request, self.local.now());
        if let Some(marker) = marker {
            self.local.send_to(from, &marker);
        } else if is_offered {
            for _ in 0..PIECES_PER_REQUEST {
                self.send_piece(from);
                self.send_slice(from);
            }
        }
    }

    /// Sends a follower the next slice, if there is one and not too many are in flight.
    fn send_slice(&mut self, to: RaftId) {
        let slice = self.snapshots.next_slice(to, self.local.config.limits.piece_bytes);
        let Some(Slice { id, from, number, offset, length, bytes }) = slice else { return };
        let from = (from.main, from.sub);
        self.local.send_to(to, &PeerBody::Slice { id, from, number, offset, length, bytes });
    }

    /// Sends a follower the next piece, if there is one and not too many are in flight. A large one
    /// is only prepared for [`Self::send_slice`].
    fn send_piece(&mut self, to: RaftId) {
        let Some(base) = self.state.store.base().cloned() else { return };
        let Some((id, start)) = self.snapshots.next_piece(to) else { return };
        let mut piece = match piece::read_piece(&*base, start, self.local.config.limits.piece_bytes)
        {
            Ok(piece) => piece,
            Err(damage) => return self.local.halt(damage.0),
        };
        if !self.local.admit_or_probe(&self.state.members, to, piece.rows.len()) {
            return;
        }
        // The last piece carries the leases. If there are many, add a last piece without rows, so
        // that no message gets too large.
        let summary = base.summary();
        if !piece.rows.is_empty() && summary.leases.len() > MANY_LEASES {
            piece.next = piece.next.or(Some(Revision::first(summary.revision + 1)));
        }
        let (sent, last_index) = match piece.next {
            Some(_) => {
                let mut summary = summary.without_leases();
                if summary.applied_state.len() > REPEATED_STATE_BYTES {
                    summary.applied_state.clear();
                }
                (summary, None)
            }
            None => (
                summary.clone(),
                AppliedState::of(summary).ok().map(|applied_state| applied_state.applied.index),
            ),
        };
        let as_pair = |start: Revision| (start.main, start.sub);
        let from = as_pair(start);
        let next = piece.next.map(as_pair);
        let rows = &piece.rows;
        let summary = &sent.write();
        let body = PeerBody::Piece { id, from, next, rows, summary };
        let is_large = rows.len() + summary.len() > self.local.config.limits.whole_piece_bytes;
        let sliced = is_large.then(|| body.encode());
        if sliced.is_none() {
            self.local.send_to(to, &body);
        }
        if start == Revision::first(0) {
            self.local.notify(Notice::SendingSnapshot(to, sent.bytes));
        }
        if piece.next.is_none() {
            self.local.notify(Notice::SentSnapshot(to));
        }
        self.snapshots.sent_piece(to, piece.next, last_index, sliced);
    }

    pub(crate) fn handle_offer(
        &mut self,
        from: RaftId,
        id: u64,
        bytes: &[u8],
        size: Size,
    ) -> Result<(), Rejection> {
        let (message, position) = self.raft.check_offer(from.0, bytes)?;
        if position.index <= self.raft.commit()
            || self.raft.term_of(position.index) == Some(position.term)
        {
            // This member already has the entries of the snapshot. raft reports that to the leader.
            self.raft.step_snapshot(message);
            self.snapshots.drop_incoming();
            return Ok(());
        }
        if self.raft.leader() != from.0 || self.raft.term() != message.term {
            // Ignore the offer until a heartbeat has made the sender this member's leader. The
            // sender retries it.
            return Ok(());
        }
        let applied = self.state.applied;
        let now = self.local.now();
        let DiskCondition { snapshot_space: check, free_bytes, .. } = &mut self.space.disk;
        if !self.snapshots.is_receiving() && !check.admits(size, *free_bytes, now) {
            self.local.notify(Notice::NoRoomForSnapshot(check.needed_bytes()));
            self.space.disk.refuse_snapshot(now);
            return Ok(());
        }
        let request = self.snapshots.handle_offer(from, (id, message), applied, now);
        send_piece_request(self.local, request);
        Ok(())
    }

    pub(crate) fn handle_piece(
        &mut self,
        sender: RaftId,
        id: u64,
        from: (i64, u32),
        next: Option<(i64, u32)>,
        (rows, summary): (&[u8], &[u8]),
    ) -> Result<(), String> {
        let revision = |(main, sub)| Revision { main, sub };
        let piece = Piece { id, from: revision(from), next: next.map(revision), rows, summary };
        let is_expected = self.snapshots.expects(sender, &piece);
        let request = self.snapshots.handle_piece(sender, &piece, self.local.now())?;
        let contradicts =
            |state: &Replicated| match piece::decode_piece(&Bytes::copy_from_slice(rows)) {
                Ok(rows) => state.store.contradicts(rows),
                // The job that writes the piece refuses it.
                Err(_) => Ok(false),
            };
        if !is_expected || !self.stop_if_diverged(contradicts) {
            send_piece_request(self.local, request);
        }
        Ok(())
    }

    /// Stops this member if a snapshot has another history than its own data, and returns whether
    /// it did. Data that is not compared yet may be the last copy of writes that the others have
    /// lost. A replica's data is no evidence, because the others may have loaded it anew.
    pub(crate) fn stop_if_diverged(
        &mut self,
        has_diverged: impl FnOnce(&Replicated) -> api::Result<bool>,
    ) -> bool {
        if !self.is_unchecked || self.state.followed.is_following() {
            return false;
        }
        match has_diverged(self.state) {
            Ok(false) => return false,
            Ok(true) => {
                let record = self.local.identity.set_differs(OTHER_HISTORY.into());
                self.local.outbox.record_raft(vec![record]);
            }
            Err(error) => self.local.halt(error.to_string()),
        }
        self.snapshots.drop_incoming();
        true
    }

    /// Adds a slice to the earlier ones, and handles their piece once it is complete.
    pub(crate) fn handle_slice(&mut self, sender: RaftId, slice: &Slice<'_>) -> Result<(), String> {
        let now = self.local.now();
        let Some(piece) = self.snapshots.handle_slice(sender, slice, now)? else {
            send_piece_request(self.local, self.snapshots.request_more(now));
            return Ok(());
        };
        match PeerBody::decode(&piece) {
            Ok(PeerBody::Piece { id, from, next, rows, summary }) => {
                self.handle_piece(sender, id, from, next, (rows, summary))
            }
            _ => Err("the slices of a snapshot do not make a piece".into()),
        }
    }
}

pub(crate) fn send_piece_request(local: &mut Local, request: Option<PieceRequest>) {
    let Some(PieceRequest { to, id, from: Revision { main, sub }, offset, resend }) = request
    else {
        return;
    };
    local.send_to(to, &PeerBody::Ask { id, from: (main, sub), anew: resend, offset: Some(offset) });
}
