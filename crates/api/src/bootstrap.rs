//! How the initial members agree on the list of members that forms their cluster, by Paxos. Each
//! directory votes, so two majorities never form two clusters.
//!
//! ```text
//!  proposer                                 any initial member, itself included
//!  │ Proposal{ballot}                       │
//!  ├───────────────────────────────────────►│ promises to ignore older ballots; syncs that
//!  │           Vote{promised, accepted}     │
//!  │◄───────────────────────────────────────┤ from a majority: continue with an accepted list
//!  │ Proposal{ballot, list}                 │
//!  ├───────────────────────────────────────►│ accepts it, and syncs that
//!  │           Vote{promised, accepted}     │
//!  │◄───────────────────────────────────────┤ from a majority: the list is decided
//! ```

use prost::Message;

use crate::identity::Formation;

/// An attempt to have a list accepted. Later attempts are greater.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct Ballot {
    /// Counts the attempts.
    #[prost(uint64, tag = "1")]
    pub round: u64,
    /// The member that makes the attempt, so that no two members have the same ballot.
    #[prost(string, tag = "2")]
    pub proposer: String,
}

/// Asks a directory to vote in an attempt.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Proposal {
    /// The attempt.
    #[prost(message, required, tag = "1")]
    pub ballot: Ballot,
    /// The list to accept; without one the directory is asked for a promise.
    #[prost(message, optional, tag = "2")]
    pub list: Option<Formation>,
}

/// The votes of a directory so far.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Vote {
    /// The greatest ballot that the directory has promised to follow. It ignores older ones.
    #[prost(message, required, tag = "1")]
    pub promised: Ballot,
    /// The last list that the directory has accepted, with its ballot.
    #[prost(message, optional, tag = "2")]
    pub accepted: Option<Proposal>,
}

impl Vote {
    /// Votes on a proposal, unless this directory has promised to follow only greater ballots.
    /// Returns whether the vote has changed. If so, it must be synced before it is sent.
    pub fn vote_on(&mut self, proposal: &Proposal) -> bool {
        let before = self.clone();
        if proposal.ballot >= self.promised {
            self.promised.clone_from(&proposal.ballot);
            if proposal.list.is_some() {
                self.accepted = Some(proposal.clone());
            }
        }
        *self != before
    }

    /// Whether this directory has accepted the list of this ballot.
    #[must_use]
    pub fn accepts(&self, ballot: &Ballot) -> bool {
        self.accepted.as_ref().is_some_and(|accepted| accepted.ballot == *ballot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vote_ignores_older_ballots() {
        let ballot = |round| Ballot { round, proposer: "a".into() };
        let list = Some(Formation { token: "t".into(), ..Formation::default() });
        let mut vote = Vote::default();
        assert!(vote.vote_on(&Proposal { ballot: ballot(2), list: None }));
        assert!(
            !vote.vote_on(&Proposal { ballot: ballot(1), list: list.clone() }),
            "an older ballot is refused"
        );
        assert!(!vote.accepts(&ballot(1)));
        assert!(vote.vote_on(&Proposal { ballot: ballot(2), list: list.clone() }));
        assert!(!vote.vote_on(&Proposal { ballot: ballot(2), list }), "it has accepted it before");
        assert!(vote.accepts(&ballot(2)));
        assert!(vote.vote_on(&Proposal { ballot: ballot(3), list: None }));
        assert!(vote.accepts(&ballot(2)), "a promise forgets no list");
    }
}
