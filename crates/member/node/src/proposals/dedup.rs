//! Deduplication: a leader's table of the writes that guests have forwarded in its term. With it
//! the leader drops the copies that they [send again](crate::writes::repeats).
//!
//! The table is only in memory: a leader that restarts never leads the same term again, and a
//! forwarded write is valid for one term.

use api::identity::{Boot, RaftId};
use api::limits::PROPOSALS_IN_FLIGHT;

use crate::consensus::request_id::RequestId;
use crate::state::membership::Members;

/// A write whose number is this far above its guest's oldest one is dropped, as by a full queue.
/// That limits the table's size for each guest.
const WINDOW: u64 = 2 * PROPOSALS_IN_FLIGHT as u64;

/// What a leader has done with a forwarded write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteStatus {
    /// The write has not arrived, or has found the queue full.
    Missing,
    /// The write is in the queue or in the log.
    Accepted,
    /// The write was refused for lack of space. Its caller may have got that error.
    Refused,
    /// The write's caller no longer waits, or its number is beyond the window.
    Ignored,
}

/// The forwarded writes of one term, by guest.
#[derive(Default)]
pub(crate) struct DedupTable {
    term: u64,
    guests: Vec<GuestWrites>,
}

/// The writes of a guest's newest boot.
pub(crate) struct GuestWrites {
    guest: RaftId,
    boot: Boot,
    /// The number of the oldest write for which the guest still waits.
    oldest: u64,
    /// Invariant: the numbers grow, and are in the window. They have gaps, because frames get lost
    /// and deletions pass puts.
    statuses: Vec<(u64, WriteStatus)>,
}

impl DedupTable {
    /// The writes of a guest's boot in the term that this member leads. Returns `None` for an
    /// older boot and for a removed guest, because their writes may be forgotten.
    pub(crate) fn open(
        &mut self,
        term: u64,
        guest: RaftId,
        boot: Boot,
        members: &Members,
    ) -> Option<&mut GuestWrites> {
        if std::mem::replace(&mut self.term, term) != term {
            self.guests.clear();
        }
        if !self.guests.iter().any(|it| it.guest == guest && it.boot >= boot) {
            self.guests.retain(|it| it.guest != guest);
            self.guests.push(GuestWrites { guest, boot, oldest: 0, statuses: Vec::new() });
            self.guests.retain(|it| !members.is_removed(it.guest));
        }
        self.guests.iter_mut().find(|it| it.guest == guest && it.boot == boot)
    }

    /// Records that a write which was accepted is refused after all.
    pub(crate) fn refuse(&mut self, id: RequestId) {
        let is_sender = |it: &&mut GuestWrites| it.guest == id.raft && it.boot.nonce == id.nonce;
        if let Some(writes) = self.guests.iter_mut().find(is_sender)
            && let Ok(index) = writes.find(id.sequence)
        {
            writes.statuses[index].1 = WriteStatus::Refused;
        }
    }
}

impl GuestWrites {
    /// Forgets the writes below this number, and ignores them from now on.
    pub(crate) fn advance(&mut self, oldest: u64) {
        self.oldest = self.oldest.max(oldest);
        let (Ok(count) | Err(count)) = self.find(self.oldest);
        self.statuses.drain(..count);
        debug_assert!(self.statuses.first().is_none_or(|(first, _)| *first >= self.oldest));
        debug_assert!(self.statuses.last().is_none_or(|(last, _)| last - self.oldest < WINDOW));
    }

    pub(crate) fn status(&self, sequence: u64) -> WriteStatus {
        if sequence < self.oldest || sequence - self.oldest >= WINDOW {
            return WriteStatus::Ignored;
        }
        self.find(sequence).map_or(WriteStatus::Missing, |index| self.statuses[index].1)
    }

    /// Records that a missing write is in the queue.
    pub(crate) fn accept(&mut self, sequence: u64) {
        debug_assert_eq!(self.status(sequence), WriteStatus::Missing);
        if let Err(index) = self.find(sequence) {
            self.statuses.insert(index, (sequence, WriteStatus::Accepted));
        }
    }

    fn find(&self, sequence: u64) -> Result<usize, usize> {
        self.statuses.binary_search_by_key(&sequence, |(number, _)| *number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUEST: RaftId = RaftId(7);

    fn open(dedup: &mut DedupTable, term: u64, counter: u64) -> Option<&mut GuestWrites> {
        dedup.open(term, GUEST, Boot { counter, nonce: counter }, &Members::default())
    }

    #[test]
    fn only_the_writes_in_the_window_are_kept() {
        let mut dedup = DedupTable::default();
        let writes = open(&mut dedup, 1, 1).unwrap();
        [5, 2, 3].into_iter().for_each(|sequence| writes.accept(sequence));
        writes.advance(3);
        writes.advance(1);
        let statuses = [2, 3, 4, 5, WINDOW + 2, WINDOW + 3].map(|sequence| writes.status(sequence));
        use WriteStatus::{Accepted, Ignored, Missing};
        assert_eq!(statuses, [Ignored, Accepted, Missing, Accepted, Missing, Ignored]);
        assert_eq!(writes.statuses.len(), 2);
    }

    #[test]
    fn a_new_boot_or_term_forgets_the_writes() {
        let mut dedup = DedupTable::default();
        open(&mut dedup, 1, 1).unwrap().accept(1);
        let writes = open(&mut dedup, 1, 2).unwrap();
        assert_eq!(writes.status(1), WriteStatus::Missing);
        writes.accept(1);
        assert!(open(&mut dedup, 1, 1).is_none());
        for (nonce, status) in [(1, WriteStatus::Accepted), (2, WriteStatus::Refused)] {
            dedup.refuse(RequestId { raft: GUEST, nonce, sequence: 1 });
            assert_eq!(open(&mut dedup, 1, 2).unwrap().status(1), status);
        }
        assert_eq!(open(&mut dedup, 2, 2).unwrap().status(1), WriteStatus::Missing);
        assert_eq!(dedup.guests.len(), 1);
    }
}
