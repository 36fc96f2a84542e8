//! Membership changes. The leader checks each change by etcd's rules, and proposes one at a time,
//! because raft silently drops a second one. A *guest* is an invited member that may leave at any
//! time; all other members are *permanent*.
//!
//! ```text
//!  a client's request ──► its member ──► the leader checks it ─────► log ──► apply, on all members
//!  a new directory for an added member ───────► the leader: Claim ──┘          ├─► raft's quorum
//!  a started member that has caught up ───────► the leader: promotion ──┘      └─► links, hosts
//! ```

use api::cluster::{
    Invitation, Member, MemberAddResponse, MemberListResponse, MemberPromoteRequest,
    MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse, MemberUpdateResponse,
};
use api::identity::RaftId;
use api::session::{Request, Response};
use api::{Bytes, Error, Message, Result, limits};

use super::Node;
use crate::applied_state::AppliedState;
use crate::auth::AuthInfo;
use crate::command::Command;
use crate::config::Urls;
use crate::greeting::removed_message;
use crate::io::Output;
use crate::membership::{Claim, ClusterMember, Members, StatusChange, is_relay_url};
use crate::phase::Phase;
use crate::raft_node::RaftNode;
use crate::request_id::RequestId;
use crate::voting::{VoteChange, guest_to_demote};

/// The time for which the leader must have been connected to a majority before a member is added or
/// removed: etcd's `HealthInterval`.
const HEALTH_INTERVAL_MS: u64 = 5000;

/// Refuses invalid addresses, as etcd does: they are `http://HOST:PORT` without a path.
pub(super) fn check_urls(urls: &[String]) -> Result<()> {
    let is_port = |port: &str| port.parse::<u16>().is_ok();
    let is_url = |url: &String| {
        let rest = url.strip_prefix("http://").or(url.strip_prefix("https://"));
        let parts = rest.and_then(|rest| rest.rsplit_once(':'));
        parts.is_some_and(|(host, port)| !host.contains('/') && is_port(port))
            || (url.strip_prefix("unix://").or(url.strip_prefix("unixs://")))
                .is_some_and(|path| !path.is_empty())
    };
    match !urls.is_empty() && urls.len() <= limits::MEMBER_URLS && urls.iter().all(is_url) {
        true => Ok(()),
        false => Err(Error::MemberBadUrls),
    }
}

fn invitation_in(request: &Request) -> Option<&Invitation> {
    match request {
        Request::MemberAdd(add) => add.invitation.as_ref(),
        _ => None,
    }
}

/// Applying membership changes, on every member.
impl Node {
    /// Applies a membership change that a client has requested.
    pub(super) fn change_members(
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
        let rules = self.rules();
        let member_id = self.state.members.apply(rules, id, request)?;
        self.sync_membership().map_err(Error::Damaged)?;
        let MemberListResponse { header, members, .. } = self.member_list();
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
            Request::MemberRemove(_) => MemberRemoveResponse { header, members }.into(),
            Request::MemberUpdate(_) => MemberUpdateResponse { header, members }.into(),
            _ => MemberPromoteResponse { header, members }.into(),
        })
    }

    /// The key that goes into an invitation's URL. It includes the cluster's key, if the cluster is
    /// private.
    fn invitation_key(&self, invitation: &Invitation) -> Bytes {
        let cluster = self.identity.formation().map_or(&[][..], |formation| &formation.key);
        [&invitation.key, cluster].concat().into()
    }

    /// Binds a data directory to a member, and notifies the admitted peer on all connections to it.
    pub(super) fn apply_claim(&mut self, claim: Claim) -> Result<(), String> {
        let Claim { id, name, incarnation, .. } = claim.clone();
        let rules = self.rules();
        if !self.state.members.claim(rules, claim) {
            return Ok(());
        }
        let handshakes =
            self.peers.by_name.get(&name).into_iter().flat_map(|peer| peer.handshakes.iter());
        let matching = handshakes.filter(|(_, h)| h.identity.incarnation == incarnation);
        let links: Vec<_> = matching.map(|((_, link), _)| *link).collect();
        for link in links {
            if let Some(action) = self.greeting().send_admission(link, &name, id) {
                self.run_actions([action]);
            }
        }
        self.sync_membership()
    }

    pub(super) fn apply_status_change(&mut self, change: StatusChange) -> Result<(), String> {
        self.state.members.apply_status_change(change);
        self.sync_membership()
    }

    /// Propagates the current members to raft, the table of peers and the host.
    pub(super) fn sync_membership(&mut self) -> Result<(), String> {
        let Some((_, me)) = self.me() else { return Ok(()) };
        if let Some(raft) = &mut self.raft {
            raft.apply_conf(&self.state.members.conf())?;
        }
        // Also exclude this member's name: while it catches up with the log, the member that it has
        // replaced may still be listed under that name.
        let is_other = |member: &&ClusterMember| {
            member.id != me && member.is_started() && member.name != self.config.name
        };
        let others = self.state.members.iter().filter(is_other);
        let mut others: Vec<_> = others.map(|m| (m.name.clone(), Some(m.id))).collect();
        if self.state.members.get(me).is_none() {
            // This member has joined, but has not applied its own admission yet. Its member list is
            // outdated, so add the peers from its configuration.
            let initial = self.config.initial.iter().filter(|name| **name != self.config.name);
            others.extend(initial.map(|name| (name.clone(), None)));
        }
        let dialable_urls = |name: &str, id| {
            let mut urls = self.peer_urls(name, id);
            urls.retain(|url| !is_relay_url(url));
            urls
        };
        let urls = others.iter().map(|(name, id)| (name.clone(), dialable_urls(name, *id)));
        let has_relayed = self.state.members.has_relayed();
        let votes = self.state.members.get(me).is_some_and(|me| me.votes);
        self.outbox.push(Output::Peers {
            urls: urls.collect(),
            has_relayed,
            connects_to_relays: has_relayed && votes,
        });
        self.peers.set_members(others);
        Ok(())
    }

    /// Whether this member is an etcd-style learner, which rejects nearly all client requests. A
    /// learner behind a relay has joined by an invitation, and does serve clients.
    #[must_use]
    pub fn refuses_clients_as_learner(&self) -> bool {
        let me = self.me().and_then(|(_, me)| self.state.members.get(me));
        me.is_some_and(|me| me.learner && me.peer_urls.iter().any(|url| !is_relay_url(url)))
    }

    /// Whether this member has joined, but has not applied the entry that admits it.
    pub(super) fn awaits_own_admission(&self) -> bool {
        self.me().is_some_and(|(_, me)| self.state.members.get(me).is_none())
    }

    fn peer_urls(&self, name: &str, id: Option<RaftId>) -> Vec<String> {
        let member = id.and_then(|id| self.state.members.get(id));
        match member.filter(|member| !member.peer_urls.is_empty()) {
            Some(member) => member.peer_urls.clone(),
            None => self.config.urls.get(name).map(|urls| urls.peer.clone()).unwrap_or_default(),
        }
    }

    /// The members that were saved with the store; the initial members if none were.
    pub(super) fn members_in(&self, applied_state: AppliedState) -> Members {
        let (_, _, members) = applied_state.into_parts();
        match self.identity.formation().filter(|_| members.is_empty()) {
            Some(formation) => Members::formed(formation, &self.config.learners),
            None => members,
        }
    }

    /// The members to save with the store; `None` while they are the initial ones.
    pub(super) fn changed_members(&self) -> Option<Members> {
        let initial = self.members_in(AppliedState::default());
        (self.state.members != initial).then(|| self.state.members.clone())
    }

    /// All members, as etcd's clients see them.
    pub(super) fn member_list(&self) -> MemberListResponse {
        let members = self.state.members.iter().map(|member| {
            let urls = self.config.urls.get(&member.name).unwrap_or(Urls::none());
            let peer = self.peers.by_name.get(&member.name);
            let shown = match peer {
                _ if self.me().is_some_and(|(_, me)| me == member.id) => &self.config.shown_name,
                peer => peer.map_or(&member.name, |peer| &peer.shown_name),
            };
            Member {
                id: member.id.0,
                name: if shown.is_empty() { &member.name } else { shown }.clone(),
                peer_urls: self.peer_urls(&member.name, Some(member.id)),
                client_urls: peer.map_or(&urls.client, |peer| &peer.client_urls).clone(),
                // Do not list a guest as a learner: unlike etcd's learners, it serves clients.
                is_learner: member.learner && !self.rules().is_guest(member),
                is_guest: self.rules().is_guest(member),
            }
        });
        let open = self.state.members.invitations().iter();
        let invitations = open.map(|open| Invitation { key: Bytes::new(), ..open.clone() });
        MemberListResponse {
            members: members.collect(),
            invitations: invitations.collect(),
            ..MemberListResponse::default()
        }
    }

    /// Disconnects removed members. If this member was removed, it halts.
    pub(super) fn disconnect_removed(&mut self) {
        let Some((cluster, me)) = self.me() else { return };
        if self.state.members.is_removed(me) {
            // Do not halt a guest that is shutting down: it has requested its own removal.
            return match self.phase {
                Phase::Leaving { .. } => {}
                _ => self.halt(removed_message(cluster)),
            };
        }
        let peers = self.peers.by_name.values().filter_map(|peer| peer.raft);
        let ids: Vec<RaftId> = peers.filter(|id| self.state.members.is_removed(*id)).collect();
        for id in ids {
            for (link, identity) in self.peers.disconnect_removed(id) {
                let action = self.greeting().notify_removed(link, &identity);
                self.run_actions([action]);
            }
        }
        self.peers.remove_unknown_peers();
    }
}

/// The checks and proposals of the leader.
impl Node {
    /// Checks a membership change. Returns true if this leader may propose it now, false if it has
    /// to wait, and an error if it is refused.
    pub(super) fn check_change(&mut self, command: &[u8]) -> Result<bool> {
        let Command { request, .. } = Command::decode(command)
            .map_err(|_| Error::Invalid("the command cannot be read".into()))?;
        let Some(raft) = self.raft.as_ref().filter(|raft| raft.may_change_members()) else {
            return Ok(false);
        };
        match &request {
            // An invitation is checked when a peer uses it.
            Request::MemberAdd(add) if add.invitation.is_some() => {}
            Request::MemberAdd(add) => self.check_add(add.is_learner)?,
            Request::MemberPromote(promote) => {
                let member = self.state.members.get(RaftId(promote.id));
                let member = member.ok_or(Error::MemberNotFound)?;
                if !member.learner && !member.votes && self.rules().is_guest(member) {
                    let text = "kvorum: this guest has been given a vote, which counts while the \
                                number of other voters is even";
                    return Err(Error::Invalid(text.into()));
                }
                if !member.learner {
                    return Err(Error::MemberNotLearner);
                }
                if self.rules().is_guest(member) {
                    return Ok(true);
                }
                // The learner needs nine tenths of the log, as in etcd.
                if raft.matched(promote.id) * 10 < raft.last_index() * 9 {
                    return Err(Error::LearnerNotReady);
                }
                self.check_started(self.started_count(None) + 1, self.voter_count(None) + 1)?;
            }
            Request::MemberRemove(remove) if !self.state.members.has_invitation(remove.id) => {
                return self.check_remove(RaftId(remove.id));
            }
            _ => {}
        }
        Ok(true)
    }

    /// The members that have a vote or will get one, without guests.
    fn permanent_members(&self) -> impl Iterator<Item = &ClusterMember> {
        let rules = self.rules();
        self.state.members.iter().filter(move |member| !member.learner && !rules.is_guest(member))
    }

    /// The number of permanent members other than `except`.
    fn voter_count(&self, except: Option<RaftId>) -> usize {
        self.permanent_members().filter(|member| Some(member.id) != except).count()
    }

    /// The number of started permanent members other than `except`.
    fn started_count(&self, except: Option<RaftId>) -> usize {
        let members = self.permanent_members().filter(|member| member.is_started());
        members.filter(|member| Some(member.id) != except).count()
    }

    /// The number of permanent members that have been connected for the health interval, including
    /// this member.
    fn connected_count(&self) -> usize {
        let me = self.me().map(|(_, me)| me);
        let is_healthy =
            |id| self.peers.up_since(id).is_some_and(|at| at + HEALTH_INTERVAL_MS < self.clock.now);
        self.permanent_members().filter(|m| Some(m.id) == me || is_healthy(m.id)).count()
    }

    fn check_started(&self, started: usize, voters: usize) -> Result<()> {
        match self.config.membership.strict && started < voters / 2 + 1 {
            true => Err(Error::MemberNotEnoughStarted),
            false => Ok(()),
        }
    }

    fn check_add(&self, learner: bool) -> Result<()> {
        let (started, voters) = (self.started_count(None), self.voter_count(None));
        let is_only_voter = (started, voters) == (1, 1);
        if !learner && !is_only_voter {
            self.check_started(started, voters + 1)?;
        }
        // The connected members must be a majority of the enlarged cluster, because the new member
        // is not connected yet.
        let strict = self.config.membership.strict;
        match strict && voters > 1 && self.connected_count() < voters.div_ceil(2) + 1 {
            true => Err(Error::Unhealthy),
            false => Ok(()),
        }
    }

    /// Checks the removal of a member. A leader does not remove itself, because then no member
    /// would lead. It transfers leadership first, and the next leader removes it.
    fn check_remove(&mut self, id: RaftId) -> Result<bool> {
        let member = self.state.members.get(id).ok_or(Error::MemberNotFound)?;
        let me = self.me().map(|(_, me)| me);
        let is_up = Some(id) == me || self.peers.up_since(id).is_some();
        let (votes, voters) = (member.votes, self.voter_count(None));
        if !member.learner && !self.rules().is_guest(member) {
            self.check_started(self.started_count(Some(id)), voters - 1)?;
            let strict = self.config.membership.strict;
            if strict && is_up && self.connected_count() - 1 < (voters - 1) / 2 + 1 {
                return Err(Error::Unhealthy);
            }
        }
        if let Some(guest) = guest_to_demote(&self.state.members, self.rules(), id) {
            self.change_vote(VoteChange::Demote(guest));
            return Ok(false);
        }
        let others = self.state.members.iter().filter(|member| member.votes && member.id != id);
        match (votes, others.count()) {
            (true, 0) if self.started_count(Some(id)) == 0 => Err(Error::MemberNotEnoughStarted),
            // This is the only voter. Wait until another started member is promoted.
            (true, 0) => Ok(false),
            _ if Some(id) != me => Ok(true),
            _ => {
                let up = self.peers.up();
                if let Some(raft) = &mut self.raft {
                    raft.transfer_leadership(&up);
                }
                Ok(false)
            }
        }
    }

    /// Proposes that a directory becomes a member, if this member leads. A server with an
    /// invitation has to wait while the cluster is not healthy enough to grow.
    pub(super) fn propose_claim(&mut self, claim: Claim) {
        let is_guest = self.rules().has_guests && !claim.is_permanent;
        if claim.invitation != 0 && !is_guest && self.check_add(false).is_err() {
            return;
        }
        self.propose_change(Command { claim: Some(claim), ..Command::default() });
    }

    /// An internal command, which no client has requested.
    pub(super) fn own_command(&self, request: Request) -> Command {
        let auth = self.state.users.is_enabled().then(AuthInfo::member);
        Command { request, auth, ..Command::default() }
    }

    pub(super) fn propose_change(&mut self, command: Command) {
        if let Some(raft) = self.raft.as_mut().filter(|raft| raft.may_change_members()) {
            raft.propose_change(command.encode_to_vec());
        }
    }

    /// With `--force-new-cluster`, removes all other members, one at a time.
    pub(super) fn remove_others(&mut self) {
        if !self.config.membership.force_new_cluster || self.raft.is_none() {
            return;
        }
        let Some((_, me)) = self.me() else { return };
        let is_all_applied =
            |raft: &RaftNode| raft.has_committed_in_term() && self.state.applied >= raft.commit();
        let is_up_to_date = self.raft.as_ref().is_some_and(is_all_applied);
        let other = self.state.members.iter().find(|member| member.id != me);
        match (other.map(|other| other.id.0), self.state.members.get(me)) {
            (Some(id), _) => {
                self.propose_change(self.own_command(MemberRemoveRequest { id }.into()));
            }
            (None, Some(member)) if !member.votes => {
                self.propose_change(self.own_command(MemberPromoteRequest { id: me.0 }.into()));
            }
            // Do not finish yet: entries that are not applied may add more members.
            (None, _) if !is_up_to_date => {}
            (None, _) => {
                self.config.membership.force_new_cluster = false;
                self.raft.as_mut().into_iter().for_each(|raft| raft.set_force_new_cluster(false));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_urls_are_checked_as_by_etcd() {
        let is_accepted = |url: &str| check_urls(&[url.to_owned()]).is_ok();
        for url in ["http://h:1", "https://[::1]:2380", "unix:///a.sock", "unixs://localhost:1"] {
            assert!(is_accepted(url), "{url}");
        }
        for url in ["", "h:1", "http://h", "http://h:1/path", "unix://", "unixs://", "ftp://h:1"] {
            assert!(!is_accepted(url), "{url}");
        }
        assert!(check_urls(&[]).is_err());
    }
}
