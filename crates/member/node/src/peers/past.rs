//! Tells a removed member whether the cluster that has removed it was rolled back. Its directory
//! may then have the only copy of some changes, and must not be deleted.
//!
//! A removed member gets neither a handshake nor entries, by which others notice a rollback. So the
//! notice of its removal has the sender's [`Past`]. What the sender has forgotten proves nothing.

use api::frame::Past;
use api::identity::Boot;

use crate::consensus::raft_node::RaftNode;
use crate::peers::identity::Identity;

/// The most terms in a [`Past`].
const MAX_TERMS: usize = 256;

/// The past of this member, which has applied the entries up to `applied`.
pub(crate) fn past_of(identity: &Identity, raft: &RaftNode, applied: u64) -> Past {
    let mut past = Past { nonces: identity.latest_nonces().to_vec(), applied, ..Past::default() };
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
pub(crate) fn lacks_boot(past: &Past, current: Boot, seen: Boot) -> bool {
    let Some(age) = current.counter.checked_sub(seen.counter) else { return true };
    let nonce = match age {
        0 => Some(&current.nonce),
        _ => usize::try_from(age).ok().and_then(|age| past.nonces.iter().rev().nth(age)),
    };
    nonce.is_some_and(|nonce| *nonce != seen.nonce)
}

/// Whether a peer has other entries than those that this member knows to be committed. This member
/// has applied those up to `applied`, and its removal is not among them.
pub(crate) fn lacks_entries(past: &Past, raft: &RaftNode, applied: u64) -> bool {
    let index = raft.commit().min(past.applied);
    let mut terms = past.terms.iter().zip(&past.term_starts);
    let theirs = terms.find(|(_, start)| **start <= index).map(|(term, _)| *term);
    let has_other_term = theirs.zip(raft.term_of(index)).is_some_and(|(one, other)| one != other);
    has_other_term || (1..=applied).contains(&past.applied)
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
