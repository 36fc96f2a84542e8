//! Promotes members, and demotes and removes guests, by the rules of [`crate::state::voting`]. Only
//! the leader does this.

use api::cluster::{MemberPromoteRequest, MemberRemoveRequest};
use api::identity::RaftId;
use api::member_keys::MemberKey;

use super::reconfigure::Reconfigurer;
use crate::state::command::{Command, Kind};
use crate::state::membership::{ClusterMember, Rules, StatusChange};
use crate::state::voting::{PeerState, VoteChange, next_change};

/// The lag in entries below which a new member is promoted. Writes then wait no longer for it than
/// for other voters.
const MAX_PROMOTION_LAG: u64 = 1000;

impl Reconfigurer<'_> {
    /// Proposes the next promotion or demotion, if this member leads and one is due.
    pub(crate) fn reconcile_voters(&mut self) {
        if !self.raft.is_leader() || !self.raft.may_change_members() {
            return;
        }
        let rules = self.rules();
        if let Some(status_change) = self.server_among_guests(rules) {
            return self.propose_status_change(status_change);
        }
        let enrolled = self.keys_to_enrol(rules);
        if !enrolled.is_empty() {
            return self.propose_change(Command::without_request(Kind::Enrolment(enrolled)));
        }
        let me = self.raft.id();
        let state_of = |member: &ClusterMember| PeerState {
            is_connected: member.id == me || self.local.peers.up_since(member.id).is_some(),
            is_caught_up: self.raft.matched(member.id.0) + MAX_PROMOTION_LAG
                > self.raft.commit().max(MAX_PROMOTION_LAG)
                && self.raft.keeps_up(member.id.0),
        };
        let is_safe = |change| self.keeps_quorum(change) != Some(false);
        if let Some(change) = next_change(&self.state.members, rules, state_of, is_safe) {
            self.change_vote(change);
        }
    }

    /// The keys of the connected members that joined before the cluster's level had keys. Each has
    /// passed the checks of its directory and its boots.
    fn keys_to_enrol(&self, rules: Rules) -> Vec<MemberKey> {
        let me = self.raft.id();
        let peers = &self.local.peers;
        let proven = |member: &ClusterMember| {
            let key = if member.id == me { peers.own_key() } else { peers.key_of(member.id) };
            Some(MemberKey { id: member.id, key: Some(key?), ..MemberKey::default() })
        };
        let members = self.state.members.iter().filter(|_| rules.has_keys);
        members.filter(|m| m.is_started() && m.key.is_none()).filter_map(proven).collect()
    }

    /// Finds a member that counts as a guest although it reports that it is permanent: a server
    /// that joined by an invitation before the cluster's feature level supported guests.
    fn server_among_guests(&self, rules: Rules) -> Option<StatusChange> {
        let me = self.raft.id();
        let is_server = |member: &&ClusterMember| match member.id == me {
            true => self.local.config.membership.is_permanent,
            false => {
                let peer = self.local.peers.by_name.get(&member.name).filter(|peer| peer.is_up());
                peer.is_some_and(|peer| peer.is_permanent)
            }
        };
        let mut guests = self.state.members.iter().filter(|member| rules.is_guest(member));
        let server = guests.find(is_server)?;
        Some(StatusChange { id: server.id, votes: server.votes, is_permanent: true })
    }

    /// Proposes a promotion or a demotion, once the voters after it are known to have a quorum. A
    /// leader does not demote itself: it transfers leadership first.
    pub(crate) fn change_vote(&mut self, change: VoteChange) {
        match change {
            _ if self.keeps_quorum(change) != Some(true) => {}
            VoteChange::Promote(RaftId(id)) => {
                self.propose_change(self.own_command(MemberPromoteRequest { id }.into()));
            }
            VoteChange::Demote(id) if id == self.raft.id() => {
                self.raft.transfer_leadership(&self.local.peers.up());
            }
            VoteChange::Demote(id) => {
                self.propose_status_change(StatusChange { id, votes: false, is_permanent: false });
            }
        }
    }

    fn propose_status_change(&mut self, status_change: StatusChange) {
        self.propose_change(Command::without_request(Kind::StatusChange(status_change)));
    }

    /// Removes a guest, if this member leads.
    pub(crate) fn remove_guest(&mut self, RaftId(id): RaftId) {
        self.propose_change(self.own_command(MemberRemoveRequest { id }.into()));
    }
}
