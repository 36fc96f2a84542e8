//! Truncation of the log, and snapshots for followers that need older entries.

use prost::Message as _;
use raft::eraftpb::{ConfState, Message, MessageType};
use raft::{ProgressState, Storage as _};

use super::RaftNode;
use crate::consensus::guard::Rejection;
use crate::consensus::log::LogPosition;
use crate::host::config::StorageLimits;

impl RaftNode {
    /// The *anchor*: the last truncated entry.
    pub(crate) fn anchor(&self) -> LogPosition {
        self.raw.store().anchor()
    }

    /// The term of an entry, if it is known.
    pub(crate) fn term_of(&self, index: u64) -> Option<u64> {
        // For unknown entries raft returns 0.
        self.raw.raft.raft_log.term(index).ok().filter(|term| *term != 0)
    }

    /// Truncates the log, at most up to `base` (the last flushed entry), and not past the `pinned`
    /// index that a snapshot's receiver needs. Returns the new anchor, if the log was truncated.
    ///
    /// A leader keeps the entries that its active followers lack. All members keep some entries for
    /// members that reconnect, within the limits, unless their disk is low. A follower that needs
    /// more gets a snapshot.
    pub(crate) fn cut(
        &mut self,
        (base, conf): (LogPosition, &ConfState),
        pinned: Option<u64>,
        limits: &StorageLimits,
        is_disk_low: bool,
    ) -> Option<LogPosition> {
        self.raw.mut_store().set_base(base, conf.clone());
        let log = self.raw.store();
        let kept = log.lowest_anchor(if is_disk_low { 0 } else { limits.keep_entries }, usize::MAX);
        let wanted = if self.is_leader() { self.min_matched().min(kept) } else { kept };
        let min_index = log.lowest_anchor(16 * limits.keep_entries, limits.keep_bytes);
        // Honour `pinned` only up to twice `keep_bytes`, so that the log's memory stays bounded.
        let pinned =
            pinned.map(|index| index.max(log.lowest_anchor(u64::MAX, 2 * limits.keep_bytes)));
        let index = wanted.max(min_index).min(base.index).min(pinned.unwrap_or(u64::MAX));
        // Skip small truncations, because each one costs a disk sync.
        let is_small = index < log.anchor().index + limits.keep_entries / 8 + 1;
        if is_small && !is_disk_low && log.size().1 <= limits.keep_bytes {
            return None;
        }
        self.raw.mut_store().cut(index)
    }

    /// The last entry that all active followers have.
    fn min_matched(&self) -> u64 {
        let others = self.raw.raft.prs().iter().filter(|(id, _)| **id != self.id);
        let active = others.filter(|(_, progress)| progress.recent_active);
        active.map(|(_, progress)| progress.matched).min().unwrap_or(u64::MAX)
    }

    /// Whether this leader waits for a peer to install a snapshot.
    pub(crate) fn awaits_snapshot(&self, peer: u64) -> bool {
        let progress = self.raw.raft.prs().get(peer);
        self.is_leader() && progress.is_some_and(|p| p.state == ProgressState::Snapshot)
    }

    /// Whether a follower lacks an entry up to `index` that this leader's base has.
    pub(crate) fn lacks_flushed(&self, peer: u64, index: u64) -> bool {
        let base = self.raw.store().snapshot(0, peer).map_or(0, |it| it.get_metadata().index);
        self.members.contains(&peer) && self.matched(peer) < index.min(base)
    }

    /// The offer of this leader's base. Unlike one of raft's own, it does not stop the appends.
    pub(crate) fn snapshot_for(&self, peer: u64) -> Option<Message> {
        let mut message = Message { from: self.id, to: peer, term: self.term(), ..<_>::default() };
        message.set_msg_type(MessageType::MsgSnapshot);
        message.set_snapshot(self.raw.store().snapshot(0, peer).ok()?);
        Some(message)
    }

    /// Checks the offer of a snapshot. Returns raft's message, and the position of the snapshot.
    pub(crate) fn check_offer(
        &self,
        sender: u64,
        bytes: &[u8],
    ) -> Result<(Message, LogPosition), Rejection> {
        let message = Message::decode(bytes).map_err(|_| Rejection::Invalid("not a message"))?;
        self.guard(sender).check_offer(&message)?;
        let metadata = message.get_snapshot().get_metadata();
        let position = LogPosition { index: metadata.index, term: metadata.term };
        Ok((message, position))
    }

    /// Passes a `MsgSnapshot` to raft, once its data is received or turns out not to be needed. The
    /// next `Ready` shows whether raft has accepted it.
    pub(crate) fn step_snapshot(&mut self, message: Message) {
        // The term may have changed meanwhile; raft ignores an old message.
        let _ = self.raw.step(message);
        self.reseed_timeout();
    }

    /// Resets the log to the snapshot in a `Ready`, if there is one.
    pub(super) fn reset_log_to_snapshot(&mut self, ready: &raft::Ready) -> Option<LogPosition> {
        if ready.snapshot().is_empty() {
            return None;
        }
        let metadata = ready.snapshot().get_metadata();
        let position = LogPosition { index: metadata.index, term: metadata.term };
        self.raw.mut_store().reset(position, metadata.get_conf_state());
        Some(position)
    }
}
