//! A leader's record of the writes that guests have forwarded in its term, by which it drops the
//! copies that they [send again](crate::running::repeats).
//!
//! The record is only in memory: a leader that restarts never leads the same term again, and a
//! forwarded write is valid for one term.

use api::identity::{Boot, RaftId};
use api::limits::PROPOSALS_IN_FLIGHT;

use crate::consensus::request_id::RequestId;
use crate::state::membership::Members;

/// A write whose number is this far above its guest's oldest one is dropped, as by a full queue.
/// That limits the record of each guest.
const WINDOW: u64 = 2 * PROPOSALS_IN_FLIGHT as u64;

/// What a leader has done with a forwarded write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The write has not arrived, or has found the queue full.
    Missing,
    /// The write is in the queue or in the log.
    Taken,
    /// The write was refused for lack of space. Its caller may have been told so.
    Refused,
    /// The write's caller no longer waits, or its number is beyond the window.
    Ignored,
}

#[derive(Default)]
pub(crate) struct Ledger {
    term: u64,
    accounts: Vec<Account>,
}

/// The writes of a guest's newest boot.
pub(crate) struct Account {
    guest: RaftId,
    boot: Boot,
    /// The number of the oldest write for which the guest still waits.
    oldest: u64,
    /// Invariant: the numbers grow, and are in the window. They have gaps, because frames get lost
    /// and deletions pass puts.
    writes: Vec<(u64, Fate)>,
}

impl Ledger {
    /// The account of a guest's boot in the term that this member leads. Returns `None` for an
    /// older boot and for a removed guest, because their accounts may be closed.
    pub(crate) fn open(
        &mut self,
        term: u64,
        guest: RaftId,
        boot: Boot,
        members: &Members,
    ) -> Option<&mut Account> {
        if std::mem::replace(&mut self.term, term) != term {
            self.accounts.clear();
        }
        if !self.accounts.iter().any(|it| it.guest == guest && it.boot >= boot) {
            self.accounts.retain(|it| it.guest != guest);
            self.accounts.push(Account { guest, boot, oldest: 0, writes: Vec::new() });
            self.accounts.retain(|it| !members.is_removed(it.guest));
        }
        self.accounts.iter_mut().find(|it| it.guest == guest && it.boot == boot)
    }

    /// Records that a write which was taken is refused after all.
    pub(crate) fn refuse(&mut self, id: RequestId) {
        let is_sender = |it: &&mut Account| it.guest == id.raft && it.boot.nonce == id.nonce;
        if let Some(account) = self.accounts.iter_mut().find(is_sender)
            && let Ok(index) = account.find(id.sequence)
        {
            account.writes[index].1 = Fate::Refused;
        }
    }
}

impl Account {
    /// Forgets the writes below this number, and ignores them from now on.
    pub(crate) fn advance(&mut self, oldest: u64) {
        self.oldest = self.oldest.max(oldest);
        let (Ok(count) | Err(count)) = self.find(self.oldest);
        self.writes.drain(..count);
    }

    pub(crate) fn fate(&self, sequence: u64) -> Fate {
        if sequence < self.oldest || sequence - self.oldest >= WINDOW {
            return Fate::Ignored;
        }
        self.find(sequence).map_or(Fate::Missing, |index| self.writes[index].1)
    }

    /// Records that a missing write is in the queue.
    pub(crate) fn take(&mut self, sequence: u64) {
        if let Err(index) = self.find(sequence) {
            self.writes.insert(index, (sequence, Fate::Taken));
        }
    }

    fn find(&self, sequence: u64) -> Result<usize, usize> {
        self.writes.binary_search_by_key(&sequence, |(number, _)| *number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUEST: RaftId = RaftId(7);

    fn open(ledger: &mut Ledger, term: u64, counter: u64) -> Option<&mut Account> {
        ledger.open(term, GUEST, Boot { counter, nonce: counter }, &Members::default())
    }

    #[test]
    fn an_account_has_only_the_writes_in_its_window() {
        let mut ledger = Ledger::default();
        let account = open(&mut ledger, 1, 1).unwrap();
        [5, 2, 3].into_iter().for_each(|sequence| account.take(sequence));
        account.advance(3);
        account.advance(1);
        let fates = [2, 3, 4, 5, WINDOW + 2, WINDOW + 3].map(|sequence| account.fate(sequence));
        use Fate::{Ignored, Missing, Taken};
        assert_eq!(fates, [Ignored, Taken, Missing, Taken, Missing, Ignored]);
        assert_eq!(account.writes.len(), 2);
    }

    #[test]
    fn a_new_boot_or_term_closes_an_account() {
        let mut ledger = Ledger::default();
        open(&mut ledger, 1, 1).unwrap().take(1);
        let account = open(&mut ledger, 1, 2).unwrap();
        assert_eq!(account.fate(1), Fate::Missing);
        account.take(1);
        assert!(open(&mut ledger, 1, 1).is_none());
        for (nonce, fate) in [(1, Fate::Taken), (2, Fate::Refused)] {
            ledger.refuse(RequestId { raft: GUEST, nonce, sequence: 1 });
            assert_eq!(open(&mut ledger, 1, 2).unwrap().fate(1), fate);
        }
        assert_eq!(open(&mut ledger, 2, 2).unwrap().fate(1), Fate::Missing);
        assert_eq!(ledger.accounts.len(), 1);
    }
}
