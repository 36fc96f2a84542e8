//! Forms a new cluster: a majority of the initial members agrees on the list of members by a
//! Paxos-style ballot, which [`api::bootstrap`] describes. An initial member that was absent joins
//! later.

use api::bootstrap::{Ballot, Proposal, Vote};
use api::identity::Formation;
use litemap::LiteMap;

use crate::clock::Time;
use crate::formation::cluster_search::ClusterSearch;

/// The delay before a ballot without a majority is retried.
const RETRY_MS: u64 = 500;

/// The maximum number of times that the retry delay doubles. It grows because each vote waits for a
/// disk sync, which may be slow.
const RETRY_BACKOFF_STEPS: u32 = 4;

/// Which initial members a proposer is connected to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Connectivity {
    /// The number of initial members.
    pub(crate) initial: usize,
    /// The number of connected initial members that have not formed a cluster, including this
    /// member.
    pub(crate) connected: usize,
    /// Whether this member is the first of them by name, and therefore proposes the list.
    pub(crate) is_first: bool,
}

impl Connectivity {
    fn majority(self) -> usize {
        self.initial / 2 + 1
    }
}

/// The result of counting a vote.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// More votes are needed.
    Pending,
    /// A majority has promised to follow this ballot, and is now asked to accept this proposal.
    Propose(Proposal),
    /// A majority has accepted this list, which forms the cluster.
    Decided(Formation),
}

/// The state of this member as a proposer, and its search for an existing cluster.
#[derive(Default)]
pub(crate) struct Bootstrap {
    pub(crate) search: ClusterSearch,
    /// The time since which a majority is connected.
    pub(crate) majority_since: Option<Time>,
    attempt: Option<Attempt>,
    /// The highest known round.
    round: u64,
    retries: u32,
}

struct Attempt {
    proposal: Proposal,
    /// The votes for the current ballot, by member.
    votes: LiteMap<String, Vote>,
    started_at: Time,
}

impl Bootstrap {
    /// Counts the time for which a majority has waited for the other initial members.
    pub(crate) fn wait(&mut self, now: Time, connectivity: Connectivity) {
        let has_majority = connectivity.connected >= connectivity.majority();
        self.majority_since = has_majority.then(|| self.majority_since.unwrap_or(now));
    }

    /// Returns a proposal if this member should make one now: all initial members are connected, or
    /// a majority has waited `timeout` milliseconds for the others. `list` builds the current list
    /// of members, and `vote` is this member's own vote.
    pub(crate) fn propose(
        &mut self,
        (now, timeout): (Time, u64),
        connectivity: Connectivity,
        (name, vote): (&str, &Vote),
        list: impl FnOnce() -> Formation,
    ) -> Option<Proposal> {
        self.wait(now, connectivity);
        let since = self.majority_since?;
        let all_connected = connectivity.connected == connectivity.initial;
        let backoff = RETRY_MS << self.retries.min(RETRY_BACKOFF_STEPS);
        let is_in_flight =
            self.attempt.as_ref().is_some_and(|attempt| now < attempt.started_at + backoff);
        if !connectivity.is_first || is_in_flight || !(all_connected || now >= since + timeout) {
            return None;
        }
        self.retries += u32::from(self.attempt.is_some());
        let proposer = name.to_owned();
        // Only the first member by name uses round 0, and no ballot precedes it. So it skips the
        // promise phase and proposes the list at once.
        let proposal = match all_connected && *vote == Vote::default() && self.round == 0 {
            true => Proposal { ballot: Ballot { round: 0, proposer }, list: Some(list()) },
            false => {
                self.round = self.round.max(vote.promised.round) + 1;
                Proposal { ballot: Ballot { round: self.round, proposer }, list: None }
            }
        };
        let votes = LiteMap::new();
        self.attempt = Some(Attempt { proposal: proposal.clone(), votes, started_at: now });
        Some(proposal)
    }

    /// Counts the vote of a member. `list` is the current list, which is used if no member of the
    /// majority has accepted another one.
    pub(crate) fn count(
        &mut self,
        connectivity: Connectivity,
        (from, vote): (&str, Vote),
        list: impl FnOnce() -> Formation,
    ) -> Outcome {
        self.round = self.round.max(vote.promised.round);
        let Some(attempt) = &mut self.attempt else { return Outcome::Pending };
        let Proposal { ballot, list: proposed } = &mut attempt.proposal;
        let agrees =
            vote.promised == *ballot && (proposed.is_none() || has_accepted(&vote, ballot));
        if !agrees {
            return Outcome::Pending;
        }
        attempt.votes.insert(from.to_owned(), vote);
        if attempt.votes.len() < connectivity.majority() {
            return Outcome::Pending;
        }
        if let Some(list) = proposed.clone() {
            self.attempt = None;
            return Outcome::Decided(list);
        }
        // A majority may have accepted a list before, so the newest accepted one is proposed again.
        let accepted = attempt.votes.values().filter_map(|vote| vote.accepted.as_ref());
        let newest = accepted.max_by_key(|accepted| accepted.ballot.clone());
        *proposed = newest.map_or_else(|| Some(list()), |newest| newest.list.clone());
        attempt.votes = LiteMap::new();
        Outcome::Propose(attempt.proposal.clone())
    }
}

/// Votes on a proposal as an acceptor, unless a higher ballot was promised. Returns whether the
/// vote has changed. If so, it must be synced before it is sent.
pub(crate) fn vote_on(vote: &mut Vote, proposal: &Proposal) -> bool {
    let before = vote.clone();
    if proposal.ballot >= vote.promised {
        vote.promised.clone_from(&proposal.ballot);
        if proposal.list.is_some() {
            vote.accepted = Some(proposal.clone());
        }
    }
    *vote != before
}

/// Whether an acceptor has accepted the list that was proposed with this ballot.
fn has_accepted(vote: &Vote, ballot: &Ballot) -> bool {
    vote.accepted.as_ref().is_some_and(|accepted| accepted.ballot == *ballot)
}

#[cfg(test)]
mod tests {
    use api::identity::{Incarnation, InitialMember};

    use super::*;

    const TWO_OF_THREE: Connectivity = Connectivity { initial: 3, connected: 2, is_first: true };

    fn list(names: &[&str]) -> Formation {
        let member = |(index, name): (usize, &&str)| InitialMember {
            name: (*name).into(),
            incarnation: Incarnation(index as u128 + 1),
            ..<_>::default()
        };
        Formation { members: names.iter().enumerate().map(member).collect(), ..<_>::default() }
    }

    /// Runs a ballot among these voters to completion. Returns the decided list, if any.
    fn decide(
        bootstrap: &mut Bootstrap,
        mut proposal: Proposal,
        votes: &mut [(&str, &mut Vote)],
        own: &Formation,
    ) -> Option<Formation> {
        loop {
            let mut next = None;
            for (name, vote) in &mut *votes {
                vote_on(vote, &proposal);
                let counted = bootstrap.count(TWO_OF_THREE, (name, vote.clone()), || own.clone());
                match counted {
                    Outcome::Pending => {}
                    Outcome::Propose(proposal) => next = Some(proposal),
                    Outcome::Decided(list) => return Some(list),
                }
            }
            proposal = next?;
        }
    }

    #[test]
    fn a_majority_waits_for_the_others_at_first() {
        let mut bootstrap = Bootstrap::default();
        let vote = Vote::default();
        let mut proposes_at = |now, peers| {
            bootstrap
                .propose((Time::at(now), 1000), peers, ("a", &vote), || list(&["a", "b"]))
                .is_some()
        };
        assert!(!proposes_at(0, Connectivity { connected: 1, ..TWO_OF_THREE }));
        assert!(!proposes_at(1, TWO_OF_THREE));
        assert!(!proposes_at(1000, TWO_OF_THREE));
        assert!(!proposes_at(1001, Connectivity { is_first: false, ..TWO_OF_THREE }));
        assert!(proposes_at(1001, TWO_OF_THREE));
        assert!(!proposes_at(1002, TWO_OF_THREE), "must not propose while a ballot is in flight");
        assert!(proposes_at(1001 + RETRY_MS, TWO_OF_THREE));
    }

    #[test]
    fn a_second_majority_keeps_the_list_of_the_first() {
        let mut a = Vote::default();
        let mut b = Vote::default();
        let mut c = Vote::default();
        let first = list(&["a", "b"]);
        let second = list(&["b", "c"]);
        let mut one = Bootstrap::default();
        let proposal = one
            .propose((Time::at(0), 0), TWO_OF_THREE, ("a", &a), || first.clone())
            .expect("a proposal");
        let decided = decide(&mut one, proposal, &mut [("a", &mut a), ("b", &mut b)], &first);
        assert_eq!(decided.as_ref(), Some(&first));
        // No other member learns of this decision, and `a` fails.
        let mut other = Bootstrap::default();
        let proposal = other
            .propose((Time::at(0), 0), TWO_OF_THREE, ("b", &b), || second.clone())
            .expect("a proposal");
        let decided = decide(&mut other, proposal, &mut [("b", &mut b), ("c", &mut c)], &second);
        assert_eq!(decided, Some(first));
    }

    #[test]
    fn a_proposer_with_an_old_ballot_decides_nothing() {
        let mut a = Vote::default();
        let mut b = Vote::default();
        let first = list(&["a", "b"]);
        let second = list(&["b", "c"]);
        let mut one = Bootstrap::default();
        let old = one
            .propose((Time::at(0), 0), TWO_OF_THREE, ("a", &a), || first.clone())
            .expect("a ballot");
        let newer = Proposal { ballot: Ballot { round: 9, proposer: "b".into() }, list: None };
        vote_on(&mut b, &newer);
        let decided = decide(&mut one, old, &mut [("a", &mut a), ("b", &mut b)], &first);
        assert_eq!(decided, None);
        let next = one.propose((Time::at(600), 0), TWO_OF_THREE, ("a", &a), || second);
        assert!(next.is_some_and(|next| next.ballot.round == 10), "the retry outbids round 9");
    }

    #[test]
    fn a_vote_ignores_older_ballots() {
        let ballot = |round| Ballot { round, proposer: "a".into() };
        let list = Some(Formation { token: "t".into(), ..Formation::default() });
        let mut vote = Vote::default();
        assert!(vote_on(&mut vote, &Proposal { ballot: ballot(2), list: None }));
        assert!(
            !vote_on(&mut vote, &Proposal { ballot: ballot(1), list: list.clone() }),
            "an older ballot must be refused"
        );
        assert!(!has_accepted(&vote, &ballot(1)));
        assert!(vote_on(&mut vote, &Proposal { ballot: ballot(2), list: list.clone() }));
        assert!(
            !vote_on(&mut vote, &Proposal { ballot: ballot(2), list }),
            "a repeat changed the vote"
        );
        assert!(has_accepted(&vote, &ballot(2)));
        assert!(vote_on(&mut vote, &Proposal { ballot: ballot(3), list: None }));
        assert!(has_accepted(&vote, &ballot(2)), "a new promise must keep the accepted list");
    }
}
