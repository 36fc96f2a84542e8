//! Applies changes of members, on every member, and keeps raft, the peers and the host in step with
//! them. [`super::reconfigure`] shows the path of a change.

use api::cluster::{
    Invitation, MemberAddResponse, MemberListResponse, MemberPromoteResponse, MemberRemoveResponse,
    MemberUpdateResponse,
};
use api::identity::RaftId;
use api::session::{Request, Response};
use api::{Bytes, Error, Result};

use crate::auth::AuthInfo;
use crate::consensus::raft_node::RaftNode;
use crate::consensus::request_id::RequestId;
use crate::host::io::Output;
use crate::host::phase::Phase;
use crate::local::Local;
use crate::members::list::{member_list, peer_urls};
use crate::peers::Handshake;
use crate::peers::handshake::{admission, may_notify_removed, removal, removed_message};
use crate::state::membership::{Claim, ClusterMember, StatusChange, is_relay_url};
use crate::state::replicated::Replicated;

/// The parts that a change of members may touch.
pub(crate) struct Changes<'a> {
    pub(crate) local: &'a mut Local,
    pub(crate) state: &'a mut Replicated,
    pub(crate) raft: &'a mut RaftNode,
}

impl Changes<'_> {
    /// Applies a membership change that a client has requested.
    pub(crate) fn apply_request(
        &mut self,
        id: RequestId,
        auth: &AuthInfo,
        request: &Request,
    ) -> Result<Response> {
        self.state.users.check(auth, request)?;
        let invitation = invitation_in(request);
        let lease = invitation.map_or(0, |invitation| invitation.lease);
        if lease != 0 && self.state.store.lease(lease).is_none() {
            return Err(Error::LeaseNotFound);
        }
        let rules = self.local.rules(self.state);
        let has_copy = matches!(request, Request::MemberRemove(remove)
            if self.state.members.get(RaftId(remove.id)).is_some_and(ClusterMember::is_started));
        let member_id = self.state.members.apply(rules, id, request)?;
        sync_membership(self.local, self.state, self.raft).map_err(Error::Damaged)?;
        let MemberListResponse { header, members, invitations } =
            member_list(self.local, self.state);
        Ok(match request {
            Request::MemberAdd(_) => {
                let member = members.iter().find(|member| member.id == member_id.0).cloned();
                let invitation = invitation.map(|invitation| Invitation {
                    id: member_id.0,
                    key: self.invitation_key(invitation),
                    ..invitation.clone()
                });
                MemberAddResponse { header, member, members, invitation }.into()
            }
            Request::MemberRemove(_) => {
                let invitations = if has_copy { invitations } else { Vec::new() };
                MemberRemoveResponse { header, members, invitations }.into()
            }
            Request::MemberUpdate(_) => MemberUpdateResponse { header, members }.into(),
            _ => MemberPromoteResponse { header, members }.into(),
        })
    }

    /// The key that goes into an invitation's URL. It includes the cluster's key, if the cluster is
    /// private.
    fn invitation_key(&self, invitation: &Invitation) -> Bytes {
        let cluster = self.local.identity.formation().map_or(&[][..], |formation| &formation.key);
        [&invitation.key, cluster].concat().into()
    }

    /// Binds a data directory to a member by the entry at `index`, and notifies the admitted peer
    /// on all connections to it.
    pub(crate) fn apply_claim(&mut self, index: u64, claim: Claim) -> Result<(), String> {
        let Claim { id, name, incarnation, key, .. } = claim.clone();
        let rules = self.local.rules(self.state);
        if !self.state.members.claim(rules, claim) {
            return Ok(());
        }
        let handshakes =
            self.local.peers.by_name.get(&name).into_iter().flat_map(|peer| peer.handshakes.iter());
        // A directory that is not told now gets its admission in answer to its next hello.
        let matching = handshakes.filter(|(_, h)| {
            h.identity.incarnation == incarnation && (key.is_none() || key == h.key)
        });
        let links: Vec<_> = matching.map(|((_, link), h)| (*link, h.key)).collect();
        let members = &self.state.members;
        let roster = if rules.has_keys { members.roster(index) } else { <_>::default() };
        if let Some(admitted) =
            members.get(id).and_then(|member| admission(&self.local.identity, member, roster))
        {
            for (link, key) in links {
                self.local.send_by_name(link, (&name, key), &admitted);
            }
        }
        self.sync()
    }

    pub(crate) fn sync(&mut self) -> Result<(), String> {
        sync_membership(self.local, self.state, self.raft)
    }

    pub(crate) fn apply_status_change(&mut self, change: StatusChange) -> Result<(), String> {
        self.state.members.apply_status_change(change);
        self.sync()
    }
}

/// Propagates the current members to raft, the table of peers and the host.
pub(crate) fn sync_membership(
    local: &mut Local,
    state: &Replicated,
    raft: &mut RaftNode,
) -> Result<(), String> {
    let me = raft.id();
    raft.apply_conf(&state.members.conf())?;
    // Also exclude this member's name: while it catches up with the log, the member that it has
    // replaced may still be listed under that name.
    let is_other = |member: &&ClusterMember| {
        member.id != me && member.is_started() && member.name != local.config.name
    };
    let is_before_fork = local.identity.is_before_fork(state.applied);
    let others = state.members.iter().filter(|_| !is_before_fork).filter(is_other);
    let mut others: Vec<_> = others.map(|m| (m.name.clone(), Some(m.id))).collect();
    if state.members.get(me).is_none() && !local.identity.is_forced() {
        // This member has joined, but has not applied its own admission yet. Its member list is
        // outdated, so add the peers from its configuration.
        let initial = local.config.initial.iter().filter(|name| **name != local.config.name);
        others.extend(initial.map(|name| (name.clone(), None)));
    }
    let dialable_urls = |name: &str, id| {
        let mut urls = peer_urls(local, state, name, id);
        urls.retain(|url| !is_relay_url(url));
        urls
    };
    let urls = others.iter().map(|(name, id)| (name.clone(), dialable_urls(name, *id))).collect();
    // A forced member stays away from relays until it is asked to take members.
    let is_alone = state.members.iter().count() == 1 && !state.members.expects_new_member();
    let stays_away = local.identity.is_forced() && (is_before_fork || is_alone);
    let has_relayed = state.members.has_relayed() && !stays_away;
    let votes = state.members.get(me).is_some_and(|me| me.votes);
    local.outbox.push(Output::Peers {
        urls,
        has_relayed,
        connects_to_relays: has_relayed && votes,
    });
    local.peers.set_members(others);
    Ok(())
}

/// Ends `--force-new-cluster`, once this member is alone.
pub(crate) fn end_forcing(local: &mut Local, state: &Replicated, raft: &mut RaftNode) {
    raft.set_force_new_cluster(false);
    // Without the commit index, a restart would wait for the removed members to commit their own
    // removal.
    let commit = raft.take_hard_state();
    let ended = local.identity.end_forcing(state.applied);
    local.outbox.record_raft(commit.into_iter().chain([ended]).collect());
}

/// Disconnects removed members. If this member was removed, it halts.
pub(crate) fn disconnect_removed(local: &mut Local, state: &Replicated, raft: &RaftNode) {
    let me = raft.id();
    if state.members.is_removed(me) {
        // Do not halt a guest that is shutting down: it has requested its own removal.
        return match local.phase {
            Phase::Leaving { .. } => {}
            _ => local.halt_for(removed_message(&local.identity)),
        };
    }
    let peers = local.peers.by_name.values().filter_map(|peer| peer.raft);
    let ids: Vec<RaftId> = peers.filter(|id| state.members.is_removed(*id)).collect();
    for id in ids {
        for (link, handshake) in local.peers.disconnect_removed(id) {
            let Handshake { ref identity, key, .. } = handshake;
            let members = (&state.members, state.applied);
            // Only a member of the same history answers.
            let is_ours = handshake.is_answered()
                || may_notify_removed(&local.identity, &local.peers, members, link);
            if is_ours && state.members.may_confirm_removal(me) {
                let removal = removal(&local.identity, identity, (raft, state.applied));
                local.send_by_name(link, (&identity.name, key), &removal);
            }
        }
    }
    local.peers.remove_unknown_peers();
}

/// Records the entries that peers have acknowledged, so that a rolled-back directory is
/// noticed.
pub(crate) fn remember_acknowledged(local: &mut Local, raft: &RaftNode) {
    if !raft.is_leader() {
        return;
    }
    for &id in raft.members() {
        if let (Some(index), Some(name)) = (raft.acknowledged(id), local.peers.name_of(RaftId(id)))
        {
            local.identity.acknowledge(name, RaftId(id), index);
        }
    }
}

fn invitation_in(request: &Request) -> Option<&Invitation> {
    match request {
        Request::MemberAdd(add) => add.invitation.as_ref(),
        _ => None,
    }
}
