//! Runs the ballot on the list of initial members, by the rules of [`crate::bootstrap`].

use api::bootstrap::{Proposal, Vote};
use api::frame::PeerBody;

use super::Node;
use crate::bootstrap::{Connectivity, Outcome};
use crate::config::LinkId;
use crate::phase::Phase;

/// The number of election timeouts for which a majority waits for the other initial members before
/// it forms the cluster without them.
const WAIT_ELECTION_TIMEOUTS: u64 = 2;

impl Node {
    /// Whether this member takes part in forming a cluster.
    fn is_forming(&self) -> bool {
        let is_new = self.identity.formation().is_none() && !self.config.membership.joins;
        is_new && matches!(self.phase, Phase::Forming) && self.config.initial.len() > 1
    }

    /// Proposes a list of initial members, if this member is the proposer and a ballot is due.
    pub(super) fn bootstrap_if_due(&mut self) {
        if !self.is_forming() {
            return;
        }
        let (connectivity, vote) = (self.connectivity(), self.identity.vote());
        let mut bootstrap = std::mem::take(&mut self.bootstrap);
        let times = (self.clock.now, WAIT_ELECTION_TIMEOUTS * self.config.timing.election_ms);
        let list = self.greeting().list();
        // Hold no ballot if some member's build is too old for one. The first member by name then
        // decides by itself, once all are connected.
        let supports_ballots = list.level >= crate::bootstrap::LEVEL;
        let name = self.config.name.as_str();
        let proposal = supports_ballots
            .then(|| bootstrap.propose(times, connectivity, (name, &vote), || list))
            .flatten();
        self.bootstrap = bootstrap;
        if let Some(proposal) = proposal {
            self.put_to_vote(proposal);
        }
    }

    fn connectivity(&self) -> Connectivity {
        let others = self.peers.unformed();
        let is_first = others.first().is_none_or(|(first, _)| self.config.name < *first);
        Connectivity { initial: self.config.initial.len(), connected: others.len() + 1, is_first }
    }

    /// Asks all connected initial members for their votes. This member's own vote counts at once,
    /// because the proposal is not sent until that vote is durable.
    fn put_to_vote(&mut self, proposal: Proposal) {
        if let Some(record) = self.identity.vote_on(&proposal) {
            self.outbox.record_vote(record);
        }
        for (name, link) in self.peers.unformed() {
            let action = self.greeting().send(link, &name, &PeerBody::Proposal(proposal.clone()));
            self.run_actions([action]);
        }
        self.count_vote(&self.config.name.clone(), self.identity.vote());
    }

    /// Votes on the proposal of an initial member.
    pub(super) fn vote_on(&mut self, link: LinkId, from: &str, proposal: &Proposal) {
        // Unknown members and members with another token get no vote.
        let is_known = self.peers.by_name.get(from).is_some_and(|peer| peer.unformed().is_some());
        if !self.is_forming() || !is_known {
            return;
        }
        if let Some(record) = self.identity.vote_on(proposal) {
            self.outbox.record_vote(record);
        }
        let vote = PeerBody::Vote(self.identity.vote());
        let action = self.greeting().send(link, from, &vote);
        self.run_actions([action]);
    }

    pub(super) fn count_vote(&mut self, from: &str, vote: Vote) {
        if !self.is_forming() || !self.config.initial.iter().any(|name| name == from) {
            return;
        }
        let (connectivity, list) = (self.connectivity(), self.greeting().list());
        match self.bootstrap.count(connectivity, (from, vote), || list) {
            Outcome::Pending => {}
            Outcome::Propose(proposal) => self.put_to_vote(proposal),
            Outcome::Decided(list) => {
                let me = self.identity.incarnation();
                if list.members.iter().any(|member| member.incarnation == me) {
                    return self.form(list);
                }
                // The list was proposed before this member connected, so it names this member as
                // absent. Send it to the listed members, which then admit this one.
                for (name, link) in self.peers.unformed() {
                    if list.member(&name).is_some() {
                        let body = PeerBody::Formation(list.clone());
                        let action = self.greeting().send(link, &name, &body);
                        self.run_actions([action]);
                    }
                }
            }
        }
    }
}
