//! Snapshots of the store, for followers that are too far behind. They are sent outside of raft, in
//! pieces. [`PeerBody::Offer`](api::frame::PeerBody::Offer) shows the exchange.
//!
//! On the leader, raft pauses a follower that needs a snapshot, and continues once the follower
//! acknowledges entries at the snapshot's index or above. On the follower, raft gets the snapshot
//! only when all of it is received, checked and durable.
//!
//! A snapshot is not taken at one moment. The rows of a store are sorted by revision, so later
//! writes only add rows at the end. The leader reads each piece from its newest *base* (the on-disk
//! store), and keeps no data for a transfer. So a follower can continue after a lost message or
//! connection, and with a new leader.
//!
//! ```text
//!  revisions   2 ──────────────────────────────────────────────────────────────────►
//!  leader      ├─────────────── the growing base ─────────────────┤──── the log ────►
//!  follower    ├─ written ─┤─ in flight ──┤                       ▲ the last piece ends here
//! ```
//!
//! A transfer ends even while clients write. As long as link and disk are faster than the writes,
//! the rest of the base shrinks; if they are slower, the follower could not keep up with the log
//! either. After the last piece the follower continues with the log. The leader keeps the log from
//! there on until the follower has made its last pieces durable and has caught up, but never more
//! than fits the memory limits.
//!
//! Only *purges* (deletions of compacted revisions) can break a transfer, because they remove rows
//! that were not sent yet. If a tombstone is purged, the follower keeps the deleted key. So a
//! transfer [holds](crate::space::holds) purges back. If a piece comes from a store that was purged
//! differently, the follower starts again. It also does so with a new leader in the middle of a
//! purge, because only a finished purge leaves the same rows on all members.
//!
//! A restored store may have a row, or a list of leases or users, that no frame can hold. So a
//! large piece is sent in *slices*.

pub(crate) mod arrival;
mod slices;
pub(crate) mod transfers;

use std::collections::VecDeque;

use api::Bytes;
use api::identity::RaftId;
use api::limits::WHOLE_PIECE_BYTES;
use litemap::LiteMap;
use mvcc::Revision;
use mvcc::base::{SharedBase, Summary};
use mvcc::job::{Job, Source};
use prost::Message as _;
use raft::eraftpb::Message;

pub(crate) use self::slices::Slice;
use self::slices::{Joined, Sliced};
use crate::clock::Time;
use crate::generations::{JobKind, Next};
use crate::state::applied_state::AppliedState;

/// The delay before an offer is retried, and the minimum delay before a request is retried.
const RETRY_MS: u64 = 1000;

/// The maximum delay before a request is retried.
const MAX_RETRY_MS: u64 = 4 * RETRY_MS;

/// The time without a piece after which a follower aborts, to free the disk space of the received
/// pieces.
const ABORT_MS: u64 = 10 * 60 * 1000;

/// How long after a follower's last request the leader retains the log and history for it.
const RETAIN_MS: u64 = 60 * 1000;

/// The maximum number of pieces in flight to a follower, and of pieces that it queues for its disk.
/// This is 8 MiB, enough for 200 Mbit/s with a round trip of 300 ms.
const WINDOW: usize = 16;

/// The revision at which a piece begins, and an offset in that piece if it is sent in slices.
type Position = (Revision, u64);

/// A snapshot that this leader sends to a follower.
struct Outgoing {
    /// The id of the transfer: the term in which it was offered.
    id: u64,
    /// raft's message with the snapshot, encoded.
    message: Vec<u8>,
    /// The time of the follower's last request, or of the last offer to it.
    contact_at: Time,
    /// The time of the follower's last request.
    requested_at: Option<Time>,
    /// Where the pieces and slices in flight begin, in order. Invariant: at most [`WINDOW`].
    sent: VecDeque<Position>,
    /// The piece that is sent in slices. The next one is not read until the follower has all of it.
    sliced: Option<Sliced>,
    /// The revision at which the next piece begins; `None` before the first request, and after the
    /// last piece.
    next: Option<Revision>,
    /// The index of the last entry in the snapshot, once its last piece is sent.
    last_index: Option<u64>,
    /// Whether raft still waits for the follower to install the snapshot.
    is_awaited: bool,
}

impl Outgoing {
    /// Handles a request of the follower, which has all that is before this position.
    fn handle_request(&mut self, now: Time, (start, offset): Position, resend: bool) {
        (self.contact_at, self.requested_at) = (now, Some(now));
        self.sliced.take_if(|sliced| sliced.from < start);
        if resend {
            self.sent.clear();
            if !self.sliced.as_mut().is_some_and(|sliced| sliced.rewind(start, offset)) {
                (self.next, self.last_index, self.sliced) = (Some(start), None, None);
            }
        }
        while self.sent.front().is_some_and(|sent| *sent < (start, offset)) {
            self.sent.pop_front();
        }
    }

    /// Whether the follower is receiving the snapshot.
    fn is_active(&self, now: Time) -> bool {
        self.requested_at.is_some_and(|at| at + RETAIN_MS > now)
    }
}

/// A snapshot that this follower receives from the leader.
struct Incoming {
    from: RaftId,
    id: u64,
    message: Message,
    /// The last applied entry at the time of the offer. If more is applied from the log meanwhile,
    /// the snapshot is not needed.
    applied: u64,
    /// The revision at which the next piece begins; `None` after the last one.
    next: Option<Revision>,
    /// The time at which the next piece was requested; `None` if it was not.
    requested_at: Option<Time>,
    /// The time at which the last piece arrived.
    received_at: Time,
    /// The time without a piece after which the request is retried.
    timeout: u64,
    /// Pieces that wait to be written. Invariant: at most twice [`WINDOW`].
    pieces: VecDeque<Bytes>,
    /// The slices of the next piece that have arrived.
    joined: Joined,
    /// The metadata of the store from which the latest piece was read.
    summary: Option<Summary>,
    /// Whether the leader has changed since that piece.
    is_handed_over: bool,
    stage: Stage,
}

/// The stage of a snapshot that this member receives.
enum Stage {
    /// The generation (store file) for the snapshot does not exist yet.
    Pending,
    /// The received pieces are written to the generation.
    Filling,
    /// The snapshot is complete and durable.
    Complete(SharedBase),
}

impl Incoming {
    /// Whether a piece from a store with this summary continues the received ones. All pieces must
    /// come from equally purged stores, or a deleted key could reappear.
    fn continues(&self, summary: &Summary) -> bool {
        let same_purges = self.summary.as_ref().is_none_or(|known| {
            let is_unfinished = known.needs_purge() || summary.needs_purge();
            known.purge == summary.purge && !(self.is_handed_over && is_unfinished)
        });
        let end = Revision::first(summary.revision.saturating_add(1));
        same_purges && self.next.is_none_or(|next| next <= end)
    }

    /// Whether this piece, or a slice of it, is the next one. If not, it is a duplicate, or an
    /// earlier one was lost.
    fn expects(&self, sender: RaftId, id: u64, from: Revision) -> bool {
        (self.from, self.id) == (sender, id)
            && self.next == Some(from)
            && matches!(self.stage, Stage::Filling)
            && self.pieces.len() < 2 * WINDOW
    }

    /// Records the arrival of the piece or slice that was expected.
    fn received(&mut self, now: Time) {
        // Adapt the timeout to a slow connection: allow twice the time that this one took.
        self.timeout = (2 * now.since(self.received_at)).clamp(RETRY_MS, MAX_RETRY_MS);
        (self.requested_at, self.received_at) = (None, now);
    }

    /// Starts the transfer again, because the received pieces are useless.
    fn restart(&mut self) {
        self.next = Some(Revision::first(0));
        (self.requested_at, self.summary, self.stage) = (None, None, Stage::Pending);
        self.pieces.clear();
        self.joined.clear();
    }
}

/// A follower's request for the pieces from a revision on.
#[must_use]
pub(crate) struct PieceRequest {
    pub(crate) to: RaftId,
    pub(crate) id: u64,
    pub(crate) from: Revision,
    /// The bytes of the piece at `from` that have arrived in slices.
    pub(crate) offset: u64,
    /// Whether the leader must resend from `from`, because the pieces in flight are ignored.
    pub(crate) resend: bool,
}

pub(crate) struct Piece<'a> {
    pub(crate) id: u64,
    pub(crate) from: Revision,
    /// The revision at which the next piece begins; `None` after the last one.
    pub(crate) next: Option<Revision>,
    pub(crate) rows: &'a [u8],
    pub(crate) summary: &'a [u8],
}

/// All snapshots that this member sends and receives.
#[derive(Default)]
pub(crate) struct Snapshots {
    /// The compact revision, and the applied index at which it was first seen.
    compaction: (i64, u64),
    outgoing: LiteMap<u64, Outgoing>,
    incoming: Option<Incoming>,
    /// The number of pieces that this member has sliced.
    sliced_count: u64,
}

/// The snapshots that a leader sends.
impl Snapshots {
    /// Adds a snapshot for a follower, from raft's `MsgSnapshot`.
    pub(crate) fn add(&mut self, message: &Message) {
        let outgoing = Outgoing {
            id: message.term,
            message: message.encode_to_vec(),
            contact_at: Time::default(),
            requested_at: None,
            sent: VecDeque::new(),
            sliced: None,
            next: None,
            last_index: None,
            is_awaited: true,
        };
        self.outgoing.insert(message.to, outgoing);
    }

    pub(crate) fn is_offered(&self, to: u64) -> bool {
        self.outgoing.contains_key(&to)
    }

    /// Follows the store's compact revision. Returns an index by which it was reached, or 0.
    pub(crate) fn record_compaction(&mut self, revision: i64, applied: u64) -> u64 {
        if revision > self.compaction.0 {
            self.compaction = (revision, applied);
        }
        self.compaction.1
    }

    /// The offer for a follower: the id of the snapshot, and raft's message.
    pub(crate) fn offer(&mut self, to: u64, now: Time) -> Option<(u64, Vec<u8>)> {
        let outgoing = self.outgoing.get_mut(&to)?;
        outgoing.contact_at = now;
        Some((outgoing.id, outgoing.message.clone()))
    }

    /// Drops the snapshots that no follower needs any more. Returns the followers whose offer is
    /// due for a retry. `awaits` tells whether raft still waits for a follower's snapshot.
    pub(crate) fn late_offers(
        &mut self,
        now: Time,
        leads: bool,
        awaits: impl Fn(u64) -> bool,
    ) -> Vec<u64> {
        // Keep a finished transfer while it is recent, because it pins the log that the follower
        // needs next.
        self.outgoing.retain(|peer, outgoing| leads && (awaits(*peer) || outgoing.is_active(now)));
        self.outgoing.iter_mut().for_each(|(peer, outgoing)| outgoing.is_awaited = awaits(*peer));
        let late = |outgoing: &Outgoing| outgoing.contact_at + RETRY_MS <= now;
        let outgoing = self.outgoing.iter();
        let late = outgoing.filter(|(peer, outgoing)| awaits(**peer) && late(outgoing));
        late.map(|(peer, _)| *peer).collect()
    }

    /// Handles a follower's request for pieces. Returns false if this snapshot was not offered to
    /// it.
    pub(crate) fn handle_request(
        &mut self,
        from: RaftId,
        id: u64,
        (start, resend): (Position, bool),
        now: Time,
    ) -> bool {
        let outgoing = self.outgoing.get_mut(&from.0).filter(|outgoing| outgoing.id == id);
        outgoing.map(|outgoing| outgoing.handle_request(now, start, resend)).is_some()
    }

    /// The id of a follower's snapshot, and the revision at which its next piece begins, if there
    /// is one and not too many are in flight.
    pub(crate) fn next_piece(&self, to: RaftId) -> Option<(u64, Revision)> {
        let outgoing = self.outgoing.get(&to.0)?;
        let is_due = outgoing.sent.len() < WINDOW && outgoing.sliced.is_none();
        Some((outgoing.id, outgoing.next.filter(|_| is_due)?))
    }

    /// A follower's next slice, if there is one and not too many are in flight. It counts as sent.
    pub(crate) fn next_slice(&mut self, to: RaftId, bytes: usize) -> Option<Slice<'_>> {
        let Outgoing { id, sent, sliced, .. } = self.outgoing.get_mut(&to.0)?;
        let slice = sliced.as_mut().filter(|_| sent.len() < WINDOW)?.next(*id, bytes)?;
        sent.push_back((slice.from, slice.offset));
        debug_assert!(sent.len() <= WINDOW);
        Some(slice)
    }

    /// Records that the next piece was sent, or that its encoding `sliced` is to be sent in slices.
    /// The one after it begins at `next`. If it was the last piece, `last_index` is the last entry
    /// in the snapshot.
    pub(crate) fn sent_piece(
        &mut self,
        to: RaftId,
        next: Option<Revision>,
        last_index: Option<u64>,
        sliced: Option<Vec<u8>>,
    ) {
        let Some(outgoing) = self.outgoing.get_mut(&to.0) else { return };
        let Some(from) = outgoing.next else { return };
        match sliced {
            Some(piece) => {
                self.sliced_count += 1;
                outgoing.sliced = Some(Sliced::new(from, self.sliced_count, piece));
            }
            None => outgoing.sent.push_back((from, 0)),
        }
        (outgoing.next, outgoing.last_index) = (next, last_index);
        debug_assert!(outgoing.sent.len() <= WINDOW);
    }

    /// The index after which the log must be retained, for followers that have just received a
    /// snapshot up to it.
    pub(crate) fn pinned_index(&self, now: Time) -> Option<u64> {
        let active = self.outgoing.values().filter(|outgoing| outgoing.is_active(now));
        active.filter_map(|outgoing| outgoing.last_index).min()
    }

    /// Whether a follower is receiving a snapshot from this member.
    pub(crate) fn is_sending(&self, now: Time) -> bool {
        self.outgoing.values().any(|outgoing| outgoing.is_awaited && outgoing.is_active(now))
    }

    /// Whether such a follower still repeats its requests, and so has not gone away.
    pub(crate) fn is_requested(&self, now: Time) -> bool {
        let is_recent = |at| now.since(at) < 2 * MAX_RETRY_MS;
        self.outgoing.values().any(|it| it.is_awaited && it.requested_at.is_some_and(is_recent))
    }
}

/// The snapshot that a follower receives.
impl Snapshots {
    pub(crate) fn is_receiving(&self) -> bool {
        self.incoming.is_some()
    }

    /// Drops the snapshot that this follower receives. The leader offers it again, or another one.
    pub(crate) fn drop_incoming(&mut self) {
        self.incoming = None;
    }

    /// Handles the offer of a snapshot that this member needs. `applied` is its last applied entry.
    pub(crate) fn handle_offer(
        &mut self,
        from: RaftId,
        (id, message): (u64, Message),
        applied: u64,
        now: Time,
    ) -> Option<PieceRequest> {
        let Some(incoming) = &mut self.incoming else {
            self.incoming = Some(Incoming {
                from,
                id,
                message,
                applied,
                next: Some(Revision::first(0)),
                requested_at: None,
                received_at: now,
                timeout: RETRY_MS,
                pieces: VecDeque::new(),
                joined: Joined::default(),
                summary: None,
                is_handed_over: false,
                stage: Stage::Pending,
            });
            return None;
        };
        let same = (incoming.from, incoming.id) == (from, id);
        (incoming.from, incoming.id, incoming.message) = (from, id, message);
        if same {
            return None;
        }
        // A new leader resumes the transfer after the last whole piece of the old one.
        (incoming.joined, incoming.is_handed_over) = (Joined::default(), true);
        self.request_pieces(now, true)
    }

    /// Drops the snapshot if it is no longer useful, or retries a request that has timed out.
    pub(crate) fn retry_request(&mut self, now: Time, applied: u64) -> Option<PieceRequest> {
        let incoming = self.incoming.as_ref()?;
        if incoming.applied < applied || incoming.received_at + ABORT_MS <= now {
            self.drop_incoming();
            return None;
        }
        let late = incoming.requested_at.is_some_and(|at| at + incoming.timeout <= now);
        if late { self.request_pieces(now, true) } else { None }
    }

    /// Requests the next pieces, if there is space for them and they were not requested yet.
    pub(crate) fn request_more(&mut self, now: Time) -> Option<PieceRequest> {
        let incoming = self.incoming.as_ref()?;
        let bytes: usize = incoming.pieces.iter().map(Bytes::len).sum();
        let has_space = incoming.requested_at.is_none()
            && incoming.pieces.len() < WINDOW
            && bytes < WINDOW * WHOLE_PIECE_BYTES;
        if has_space { self.request_pieces(now, false) } else { None }
    }

    fn request_pieces(&mut self, now: Time, resend: bool) -> Option<PieceRequest> {
        let incoming = self.incoming.as_mut()?;
        let from = incoming.next.filter(|_| matches!(incoming.stage, Stage::Filling))?;
        incoming.requested_at = Some(now);
        let offset = incoming.joined.offset();
        Some(PieceRequest { to: incoming.from, id: incoming.id, from, offset, resend })
    }

    /// The next job for the snapshot. `next_state` is the state of the next generation.
    pub(crate) fn job(&mut self, next_state: Next, generation: u64) -> Option<(JobKind, Job)> {
        let Some(incoming) = &mut self.incoming else {
            // The generation of an abandoned snapshot has to be removed.
            return (next_state == FILLING_FROM_PEER).then_some((JobKind::Abandon, Job::Abandon));
        };
        match (&incoming.stage, next_state) {
            (Stage::Pending, Next::None) => {
                let from = Source::Peer;
                Some((JobKind::Begin(from), Job::Begin { generation, from }))
            }
            // Remove the next generation first: it holds an old copy or another snapshot.
            (Stage::Pending, _) => Some((JobKind::Abandon, Job::Abandon)),
            (Stage::Filling, _) => match incoming.pieces.pop_front() {
                Some(piece) => Some((JobKind::Fill, Job::Fill(piece))),
                None if incoming.next.is_none() => {
                    let summary = incoming.summary.clone();
                    Some((JobKind::Finish(Source::Peer), Job::Finish { summary }))
                }
                None => None,
            },
            (Stage::Complete(_), _) => None,
        }
    }

    /// Called when a generation was created. If it is for this snapshot, requests the first pieces.
    pub(crate) fn begun(&mut self, next_state: Next, now: Time) -> Option<PieceRequest> {
        let incoming = self.incoming.as_mut()?;
        if !matches!(incoming.stage, Stage::Pending) || next_state != FILLING_FROM_PEER {
            return None;
        }
        incoming.stage = Stage::Filling;
        self.request_pieces(now, true)
    }

    /// Handles a slice, and fails if it is invalid. Returns the encoded piece once it is complete.
    pub(crate) fn handle_slice(
        &mut self,
        sender: RaftId,
        slice: &Slice<'_>,
        now: Time,
    ) -> Result<Option<Vec<u8>>, String> {
        let Some(incoming) = &mut self.incoming else { return Ok(None) };
        if !incoming.expects(sender, slice.id, slice.from) || !incoming.joined.add(slice)? {
            return Ok(None);
        }
        incoming.received(now);
        Ok(incoming.joined.take(slice.length))
    }

    /// Handles a piece, and fails if it is invalid. Returns the next request, if there is one.
    pub(crate) fn handle_piece(
        &mut self,
        sender: RaftId,
        piece: &Piece<'_>,
        now: Time,
    ) -> Result<Option<PieceRequest>, String> {
        let Some(incoming) = &mut self.incoming else { return Ok(None) };
        if !incoming.expects(sender, piece.id, piece.from) {
            return Ok(None);
        }
        if piece.next.is_some_and(|next| next <= piece.from) {
            return Err("a snapshot piece ends before it begins".into());
        }
        let summary = Summary::read(piece.summary).map_err(|damage| damage.0)?;
        AppliedState::of(&summary).map_err(|error| error.to_string())?;
        if !incoming.continues(&summary) {
            incoming.restart();
            return Ok(None);
        }
        incoming.pieces.push_back(Bytes::copy_from_slice(piece.rows));
        debug_assert!(incoming.pieces.len() <= 2 * WINDOW);
        (incoming.next, incoming.summary) = (piece.next, Some(summary));
        incoming.is_handed_over = false;
        incoming.joined.clear();
        incoming.received(now);
        Ok(self.request_more(now))
    }

    /// Whether a piece is the next one of the snapshot that this member receives.
    pub(crate) fn expects(&self, sender: RaftId, piece: &Piece<'_>) -> bool {
        self.incoming.as_ref().is_some_and(|it| it.expects(sender, piece.id, piece.from))
    }

    /// The sender of the snapshot and raft's message, if it is complete. `None` if it was dropped
    /// meanwhile.
    pub(crate) fn arrived(&self, summary: &Summary) -> Option<(RaftId, Message)> {
        let is_complete = |incoming: &&Incoming| {
            incoming.next.is_none() && incoming.summary.as_ref() == Some(summary)
        };
        let incoming = self.incoming.as_ref().filter(is_complete)?;
        Some((incoming.from, incoming.message.clone()))
    }

    /// Keeps the complete snapshot until raft accepts it.
    pub(crate) fn keep(&mut self, base: SharedBase) {
        if let Some(incoming) = &mut self.incoming {
            incoming.stage = Stage::Complete(base);
        }
    }

    /// Requests the rows that the leader has added from `end` on, because raft did not accept the
    /// snapshot.
    pub(crate) fn resume(&mut self, end: Revision, now: Time) -> Option<PieceRequest> {
        let incoming = self.incoming.as_mut()?;
        (incoming.stage, incoming.next) = (Stage::Filling, Some(end));
        self.request_pieces(now, true)
    }

    /// Returns the store of the complete snapshot, which raft has accepted.
    pub(crate) fn take(&mut self) -> Option<SharedBase> {
        match self.incoming.take()?.stage {
            Stage::Complete(base) => Some(base),
            Stage::Pending | Stage::Filling => None,
        }
    }
}

/// The state of the next generation while it is filled with a peer's snapshot.
const FILLING_FROM_PEER: Next = Next::Filling(Source::Peer);
