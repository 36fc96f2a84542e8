//! Promotes members, and demotes and removes guests (invited members that may leave at any time),
//! by the rules of [`crate::voting`]. Only the leader does this.

use api::cluster::{MemberPromoteRequest, MemberRemoveRequest};
use api::identity::{ClusterId, RaftId};

use super::Node;
use crate::auth::AuthInfo;
use crate::caller::{Caller, Origin};
use crate::command::Command;
use crate::membership::{ClusterMember, Rules, StatusChange};
use crate::raft_node::RaftNode;
use crate::voting::{PeerState, VoteChange, next_change};

/// The lag in entries below which a new member is promoted. Writes then wait no longer for it than
/// for other voters.
const MAX_PROMOTION_LAG: u64 = 1000;

impl Node {
    pub(super) fn rules(&self) -> Rules {
        let cluster = self.me().map_or(ClusterId(0), |(cluster, _)| cluster);
        Rules::new(cluster, self.state.level.agreed)
    }

    /// Proposes the next promotion or demotion, if this member leads and one is due.
    pub(super) fn reconcile_voters(&mut self) {
        let Some(raft) = self.raft.as_ref().filter(|raft| raft.is_leader()) else { return };
        if !raft.may_change_members() {
            return;
        }
        let rules = self.rules();
        if let Some(status_change) = self.server_among_guests(rules) {
            return self.propose_status_change(status_change);
        }
        let me = self.me().map(|(_, me)| me);
        let state_of = |member: &ClusterMember| PeerState {
            is_connected: Some(member.id) == me || self.peers.up_since(member.id).is_some(),
            is_caught_up: raft.matched(member.id.0) + MAX_PROMOTION_LAG
                > raft.commit().max(MAX_PROMOTION_LAG),
        };
        if let Some(change) = next_change(&self.state.members, rules, state_of) {
            self.change_vote(change);
        }
    }

    /// Finds a member that counts as a guest although it reports that it is permanent: a server
    /// that joined by an invitation before the cluster's feature level supported guests.
    fn server_among_guests(&self, rules: Rules) -> Option<StatusChange> {
        let me = self.me().map(|(_, me)| me);
        let is_server = |member: &&ClusterMember| match Some(member.id) == me {
            true => self.config.membership.is_permanent,
            false => {
                let peer = self.peers.by_name.get(&member.name).filter(|peer| peer.is_up());
                peer.is_some_and(|peer| peer.is_permanent)
            }
        };
        let mut guests = self.state.members.iter().filter(|member| rules.is_guest(member));
        let server = guests.find(is_server)?;
        Some(StatusChange { id: server.id, votes: server.votes, is_permanent: true })
    }

    /// Proposes a promotion or a demotion. A leader does not demote itself: it transfers leadership
    /// first.
    pub(super) fn change_vote(&mut self, change: VoteChange) {
        match change {
            VoteChange::Promote(RaftId(id)) => {
                self.propose_change(self.own_command(MemberPromoteRequest { id }.into()));
            }
            VoteChange::Demote(id) if self.me().is_some_and(|(_, me)| me == id) => {
                let up = self.peers.up();
                self.raft.as_mut().map(|raft| raft.transfer_leadership(&up));
            }
            VoteChange::Demote(id) => {
                self.propose_status_change(StatusChange { id, votes: false, is_permanent: false });
            }
        }
    }

    fn propose_status_change(&mut self, status_change: StatusChange) {
        self.propose_change(Command { status_change: Some(status_change), ..Command::default() });
    }

    /// Removes a guest, if this member leads.
    pub(super) fn remove_guest(&mut self, RaftId(id): RaftId) {
        self.propose_change(self.own_command(MemberRemoveRequest { id }.into()));
    }

    /// Requests the removal of this member, if it is a guest whose data does not outlive its
    /// process.
    pub(super) fn request_own_removal(&mut self) {
        let is_ephemeral = self.config.membership.is_ephemeral;
        let Some((_, me)) = self.me().filter(|_| is_ephemeral) else { return };
        let rules = self.rules();
        let is_guest = self.state.members.get(me).is_some_and(|member| rules.is_guest(member));
        let has_leader = self.raft.as_ref().is_some_and(|raft: &RaftNode| raft.leader() != 0);
        if !is_guest || !has_leader {
            return;
        }
        // No client waits for the answer, so use this member's internal session.
        let Some(session) = self.state.sessions.number(Origin::Member(me), 0) else { return };
        let auth = if self.state.users.is_enabled() { AuthInfo::member() } else { <_>::default() };
        let remove = MemberRemoveRequest { id: me.0 }.into();
        let _ = self.submit_write(Caller { session, id: u64::MAX }, remove, auth);
    }
}
