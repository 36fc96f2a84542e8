//! Tells a removed member whether the cluster that has removed it was rolled back. Its directory
//! may then have the only copy of some changes, and must not be deleted.
//!
//! A removed member gets neither a handshake nor entries, by which others notice a rollback. So the
//! notice of its removal has the sender's [`BootsAndTerms`]. What the sender has forgotten proves
//! nothing either way.

use api::frame::BootsAndTerms;
use api::identity::Boot;

use crate::consensus::raft_node::RaftNode;
use crate::identity::Identity;

/// The most terms in a [`BootsAndTerms`].
const MAX_TERMS: usize = 256;

/// The past of this member, which has applied the entries up to `applied`.
pub(crate) fn past_of(identity: &Identity, raft: &RaftNode, applied: u64) -> BootsAndTerms {
    let mut past = BootsAndTerms {
        nonces: identity.latest_nonces().to_vec(),
        applied,
        ..BootsAndTerms::default()
    };
    let mut last = applied;
    while let Some(term) = raft.term_of(last).filter(|_| past.terms.len() < MAX_TERMS) {
        let start = start_of_term(raft, last);
        past.terms.push(term);
        past.term_starts.push(start);
        last = start.saturating_sub(1);
    }
    past
}

/// Whether a peer in its boot `current` has never had the boot `seen`.
pub(crate) fn lacks_boot(past: &BootsAndTerms, current: Boot, seen: Boot) -> bool {
    current.counter < seen.counter
        || nonce_of(past, current, seen.counter).is_some_and(|nonce| nonce != seen.nonce)
}

/// Whether a peer in its boot `current` still knows its boot with the counter of `seen`.
pub(crate) fn can_compare_boot(past: &BootsAndTerms, current: Boot, seen: Boot) -> bool {
    nonce_of(past, current, seen.counter).is_some()
}

fn nonce_of(past: &BootsAndTerms, current: Boot, counter: u64) -> Option<u64> {
    match usize::try_from(current.counter.checked_sub(counter)?).ok()? {
        0 => Some(current.nonce),
        age => past.nonces.iter().rev().nth(age).copied(),
    }
}

/// Whether a peer has other entries than those that this member knows to be committed. This member
/// has applied those up to `applied`, and its removal is not among them.
pub(crate) fn lacks_entries(past: &BootsAndTerms, raft: &RaftNode, applied: u64) -> bool {
    let has_other_term = terms_to_compare(past, raft).is_some_and(|(theirs, ours)| theirs != ours);
    has_other_term || (1..=applied).contains(&past.applied)
}

/// Whether a peer's log still reaches back to this member's last committed entry, if it has one.
pub(crate) fn can_compare_entries(past: &BootsAndTerms, raft: &RaftNode) -> bool {
    raft.commit() == 0 || terms_to_compare(past, raft).is_some()
}

/// The peer's term and this member's, of the last entry that both know to be committed.
fn terms_to_compare(past: &BootsAndTerms, raft: &RaftNode) -> Option<(u64, u64)> {
    let index = raft.commit().min(past.applied);
    let mut terms = past.terms.iter().zip(&past.term_starts);
    terms.find(|(_, start)| **start <= index).map(|(term, _)| *term).zip(raft.term_of(index))
}

/// The first known entry that has the term of the entry `last`. Terms never decrease along a log.
fn start_of_term(raft: &RaftNode, last: u64) -> u64 {
    let term = raft.term_of(last);
    let (mut before, mut start) = (0, last);
    while start - before > 1 {
        let middle = before + (start - before) / 2;
        match raft.term_of(middle) == term {
            true => start = middle,
            false => before = middle,
        }
    }
    start
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_boot_is_neither_lacking_nor_comparable() {
        let past = BootsAndTerms { nonces: vec![80, 90], ..BootsAndTerms::default() };
        let current = Boot { counter: 9, nonce: 90 };
        for (counter, nonce, expected) in
            [(8, 80, (false, true)), (8, 81, (true, true)), (7, 70, (false, false))]
        {
            let seen = Boot { counter, nonce };
            let found = (lacks_boot(&past, current, seen), can_compare_boot(&past, current, seen));
            assert_eq!(found, expected, "{seen:?}");
        }
    }
}
