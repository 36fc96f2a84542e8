//! Runs the ballot on the list of initial members, by the rules of [`crate::bootstrap`].

use api::bootstrap::{Proposal, Vote};
use api::frame::PeerBody;

use super::{Node, Stage};
use crate::bootstrap::{Connectivity, Outcome};
use crate::config::LinkId;
use crate::phase::Phase;

/// The number of election timeouts for which a majority waits for the other initial members before
/// it forms the cluster without them.
const WAIT_ELECTION_TIMEOUTS: u64 = 2;

impl Node {
    /// Whether this member takes part in forming a cluster.
    fn is_forming(&self) -> bool {
        let is_new =
            self.local.identity.formation().is_none() && !self.local.config.membership.joins;
        is_new && matches!(self.local.phase, Phase::Forming) && self.local.config.initial.len() > 1
    }

    /// Proposes a list of initial members, if this member is the proposer and a ballot is due.
    pub(super) fn bootstrap_if_due(&mut self) {
        if !self.is_forming() {
            return;
        }
        let (connectivity, vote) = (self.connectivity(), self.local.identity.vote());
        let times =
            (self.local.now(), WAIT_ELECTION_TIMEOUTS * self.local.config.timing.election_ms);
        let list = self.greeting().list();
        let Stage::Forming(_, bootstrap) = &mut self.stage else { return };
        // Hold no ballot if some member's build is too old for one. The first member by name then
        // decides by itself, once all are connected.
        let supports_ballots = list.level >= crate::bootstrap::LEVEL;
        let name = self.local.config.name.as_str();
        let proposal = supports_ballots
            .then(|| bootstrap.propose(times, connectivity, (name, &vote), || list))
            .flatten();
        if let Some(proposal) = proposal {
            self.put_to_vote(proposal);
        }
    }

    fn connectivity(&self) -> Connectivity {
        let others = self.local.peers.unformed();
        let is_first = others.first().is_none_or(|(first, _)| self.local.config.name < *first);
        Connectivity {
            initial: self.local.config.initial.len(),
            connected: others.len() + 1,
            is_first,
        }
    }

    /// Asks all connected initial members for their votes. This member's own vote counts at once,
    /// because the proposal is not sent until that vote is durable.
    fn put_to_vote(&mut self, proposal: Proposal) {
        if let Some(record) = self.local.identity.vote_on(&proposal) {
            self.local.outbox.record_vote(record);
        }
        for (name, link) in self.local.peers.unformed() {
            self.local.send_to_unformed(link, &name, &PeerBody::Proposal(proposal.clone()));
        }
        self.count_vote(&self.local.config.name.clone(), self.local.identity.vote());
    }

    /// Votes on the proposal of an initial member.
    pub(super) fn vote_on(&mut self, link: LinkId, from: &str, proposal: &Proposal) {
        // Unknown members and members with another token get no vote.
        let is_known =
            self.local.peers.by_name.get(from).is_some_and(|peer| peer.unformed().is_some());
        if !self.is_forming() || !is_known {
            return;
        }
        if let Some(record) = self.local.identity.vote_on(proposal) {
            self.local.outbox.record_vote(record);
        }
        let vote = PeerBody::Vote(self.local.identity.vote());
        self.local.send_to_unformed(link, from, &vote);
    }

    pub(super) fn count_vote(&mut self, from: &str, vote: Vote) {
        if !self.is_forming() || !self.local.config.initial.iter().any(|name| name == from) {
            return;
        }
        let (connectivity, list) = (self.connectivity(), self.greeting().list());
        let Stage::Forming(_, bootstrap) = &mut self.stage else { return };
        match bootstrap.count(connectivity, (from, vote), || list) {
            Outcome::Pending => {}
            Outcome::Propose(proposal) => self.put_to_vote(proposal),
            Outcome::Decided(list) => {
                let me = self.local.identity.incarnation();
                if list.members.iter().any(|member| member.incarnation == me) {
                    return self.form(list);
                }
                // The list was proposed before this member connected, so it names this member as
                // absent. Send it to the listed members, which then admit this one.
                for (name, link) in self.local.peers.unformed() {
                    if list.member(&name).is_some() {
                        self.local.send_to_unformed(
                            link,
                            &name,
                            &PeerBody::Formation(list.clone()),
                        );
                    }
                }
            }
        }
    }
}
