//! Runs the ballot on the list of initial members, by the rules of [`crate::formation::bootstrap`].

use api::bootstrap::{Proposal, Vote};
use api::frame::{Hello, PeerBody};
use api::identity::{ClusterId, Formation};

use super::{Node, Stage};
use crate::formation::bootstrap::{Connectivity, Outcome};
use crate::formation::cluster_search::ClusterSearch;
use crate::host::config::LinkId;
use crate::host::phase::Phase;
use crate::local::Local;

/// The number of election timeouts for which a majority waits for the other initial members before
/// it forms the cluster without them.
const WAIT_ELECTION_TIMEOUTS: u64 = 2;

impl Local {
    /// Whether this is an initial member that has neither a cluster nor restored data.
    pub(crate) fn is_empty_initial(&self) -> bool {
        let is_empty = self.identity.formed().is_none() && self.identity.backup() == 0;
        is_empty && !self.config.membership.joins
    }
}

impl Node {
    /// Lets an empty member wait for the host's attempts to reach the other initial members.
    pub(super) fn expect_dials(&mut self) {
        let names = std::mem::take(&mut self.local.config.hosting.dials);
        if let Some(search) = self.search() {
            names.into_iter().for_each(|name| search.expect_dial(name));
        }
    }

    /// The search for an existing cluster, while this member's directory is empty.
    pub(super) fn search(&mut self) -> Option<&mut ClusterSearch> {
        let Stage::Forming(_, bootstrap) = &mut self.stage else { return None };
        self.local.is_empty_initial().then_some(&mut bootstrap.search)
    }

    /// Records the cluster of a peer, or that it has none.
    pub(super) fn record_cluster_of(&mut self, name: &str, cluster: Option<ClusterId>) {
        if let Some(search) = self.search() {
            search.answered(name, cluster);
        }
    }

    /// Records whether the sender of a hello is an initial member with a restored directory.
    pub(super) fn record_backup_of(&mut self, hello: &Hello) {
        let is_initial = self.local.config.initial.contains(&hello.me.name);
        if let Some(search) = self.search().filter(|_| is_initial) {
            search.set_restored(&hello.me.name, hello.me.formed.is_none() && hello.backup != 0);
        }
    }

    /// The message for the user, if a majority of empty members would have formed a cluster by now,
    /// but a peer has data, or the archive may have.
    pub(super) fn formation_warning(&self) -> Option<String> {
        let Stage::Forming(_, bootstrap) = &self.stage else { return None };
        let since = bootstrap.majority_since.filter(|_| self.is_forming())?;
        let wait = WAIT_ELECTION_TIMEOUTS * self.local.config.timing.election_ms;
        let of_archive = || self.local.sidecar.formation_refusal.clone();
        let warning = bootstrap.search.warning().or_else(of_archive);
        warning.filter(|_| self.local.is_empty_initial() && self.local.now() >= since + wait)
    }

    /// Whether this member may vote for a list: it has looked for an existing cluster in vain,
    /// also in its archive.
    fn may_vote_for(&mut self, list: &Formation) -> bool {
        let peers = &self.local.peers;
        let reached = peers.by_name.iter().filter(|(_, peer)| {
            peer.handshakes.values().any(|handshake| handshake.identity.formed.is_none())
        });
        let reached: Vec<String> = reached.map(|(name, _)| name.clone()).collect();
        let connected = peers.unformed().len();
        let now = self.local.now();
        let is_archive_unused = self.local.sidecar.formation_refusal.is_none();
        self.search().is_none_or(|search| {
            search.set_connected(connected, now);
            is_archive_unused
                && search.allows(list, |name| reached.iter().any(|reached| reached == name))
        })
    }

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
        let connectivity = self.connectivity();
        let vote = self.local.identity.vote();
        let times =
            (self.local.now(), WAIT_ELECTION_TIMEOUTS * self.local.config.timing.election_ms);
        let list = self.handshaker().list();
        // A list that was accepted before may be allowed, even if a new one is not.
        let is_allowed = self.may_vote_for(&list) || vote.accepted.is_some();
        let Stage::Forming(_, bootstrap) = &mut self.stage else { return };
        if !is_allowed {
            return bootstrap.wait(times.0, connectivity);
        }
        let name = self.local.config.name.as_str();
        if let Some(proposal) = bootstrap.propose(times, connectivity, (name, &vote), || list) {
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
        if proposal.list.as_ref().is_some_and(|list| !self.may_vote_for(list)) {
            return;
        }
        if let Some(record) = self.local.identity.vote_on(&proposal) {
            self.local.outbox.record_before_hellos(record);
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
        let is_allowed = proposal.list.as_ref().is_none_or(|list| self.may_vote_for(list));
        if !self.is_forming() || !is_known || !is_allowed {
            return;
        }
        if let Some(record) = self.local.identity.vote_on(proposal) {
            self.local.outbox.record_before_hellos(record);
        }
        let vote = PeerBody::Vote(self.local.identity.vote());
        self.local.send_to_unformed(link, from, &vote);
    }

    pub(super) fn count_vote(&mut self, from: &str, vote: Vote) {
        if !self.is_forming() || !self.local.config.initial.iter().any(|name| name == from) {
            return;
        }
        let connectivity = self.connectivity();
        let list = self.handshaker().list();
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
