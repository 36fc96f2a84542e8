//! Gives votes to members, takes votes from guests, and removes guests, by the rules of
//! [`crate::voting`]. Only the leader does this.

use api::cluster::{MemberPromoteRequest, MemberRemoveRequest};
use api::identity::{ClusterId, RaftId};

use super::Node;
use crate::auth::AuthInfo;
use crate::caller::{Caller, Origin};
use crate::command::Command;
use crate::membership::{ClusterMember, Rules, Standing};
use crate::raft_node::RaftNode;
use crate::voting::{Change, PeerState, next_change};

/// The number of missing entries up to which a new member gets its vote. Writes then do not wait
/// for it longer than for others.
const NEARLY_ALL: u64 = 1000;

impl Node {
    /// The rules by which all members apply a change of members in the same way.
    pub(super) fn rules(&self) -> Rules {
        let cluster = self.me().map_or(ClusterId(0), |(cluster, _)| cluster);
        Rules::new(cluster, self.state.level.agreed)
    }

    /// Gives a member its vote, or takes the vote of a guest, if this member leads and a change is
    /// due.
    pub(super) fn settle_votes(&mut self) {
        let Some(raft) = self.raft.as_ref().filter(|raft| raft.is_leader()) else { return };
        if !raft.may_change_members() {
            return;
        }
        let rules = self.rules();
        if let Some(standing) = self.server_among_guests(rules) {
            return self.propose_standing(standing);
        }
        let me = self.me().map(|(_, me)| me);
        let see = |member: &ClusterMember| PeerState {
            is_here: Some(member.id) == me || self.peers.up_since(member.id).is_some(),
            is_ready: raft.matched(member.id.0) + NEARLY_ALL > raft.commit().max(NEARLY_ALL),
        };
        if let Some(change) = next_change(&self.state.members, rules, see) {
            self.change_vote(change);
        }
    }

    /// Finds a member that counts as a guest although it reports that it is permanent: a server
    /// that followed an invitation before the cluster had guests.
    fn server_among_guests(&self, rules: Rules) -> Option<Standing> {
        let me = self.me().map(|(_, me)| me);
        let is_server = |member: &&ClusterMember| match Some(member.id) == me {
            true => self.config.changes.is_permanent,
            false => {
                let peer = self.peers.by_name.get(&member.name).filter(|peer| peer.is_up());
                peer.is_some_and(|peer| peer.is_permanent)
            }
        };
        let mut guests = self.state.members.iter().filter(|member| rules.is_guest(member));
        let server = guests.find(is_server)?;
        Some(Standing { id: server.id, votes: server.votes, is_permanent: true })
    }

    /// Proposes to give or take a vote. A leader does not take its own vote: it transfers
    /// leadership first.
    pub(super) fn change_vote(&mut self, change: Change) {
        match change {
            Change::Give(RaftId(id)) => {
                self.propose_change(self.own_command(MemberPromoteRequest { id }.into()));
            }
            Change::Take(id) if self.me().is_some_and(|(_, me)| me == id) => {
                let up = self.peers.up();
                self.raft.as_mut().map(|raft| raft.hand_over(&up));
            }
            Change::Take(id) => {
                self.propose_standing(Standing { id, votes: false, is_permanent: false });
            }
        }
    }

    fn propose_standing(&mut self, standing: Standing) {
        self.propose_change(Command { standing: Some(standing), ..Command::default() });
    }

    /// Removes a guest, if this member leads.
    pub(super) fn remove_guest(&mut self, RaftId(id): RaftId) {
        self.propose_change(self.own_command(MemberRemoveRequest { id }.into()));
    }

    /// Requests the removal of this member, if it is a guest whose data ends with its process.
    pub(super) fn request_own_removal(&mut self) {
        let gives_up = self.config.changes.gives_up_place;
        let Some((_, me)) = self.me().filter(|_| gives_up) else { return };
        let rules = self.rules();
        let is_guest = self.state.members.get(me).is_some_and(|member| rules.is_guest(member));
        let follows = self.raft.as_ref().is_some_and(|raft: &RaftNode| raft.leader() != 0);
        if !is_guest || !follows {
            return;
        }
        // Only this member itself waits for the answer.
        let Some(session) = self.state.sessions.number(Origin::Member(me), 0) else { return };
        let who = if self.state.users.is_enabled() { AuthInfo::member() } else { <_>::default() };
        let remove = MemberRemoveRequest { id: me.0 }.into();
        let _ = self.write(Caller { session, id: u64::MAX }, remove, who);
    }
}
