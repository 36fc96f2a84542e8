//! Sends hellos: the first one to a peer that has become reachable, answers, and retries.

use api::cluster::Invitation;
use api::frame::{Answer, Hello, MemberIdentity, PeerBody};
use api::noise;

use super::{Action, Handshaker, route_by_name};
use crate::consensus::raft_node::RaftNode;
use crate::host::config::LinkId;
use crate::peers::{Handshake, Opening, Path};

/// The delay before an unanswered hello is retried.
const RETRY_MS: u64 = 300;

/// The maximum number of times that the retry delay doubles. Backoff is needed because a peer that
/// has refused this member never answers. The cap keeps handshakes quick when a link recovers.
const RETRY_BACKOFF_STEPS: u32 = 3;

/// The doublings of that delay for a newcomer that waits in the leader's queue. Each hello costs
/// both sides key agreements.
const QUEUED_BACKOFF_STEPS: u32 = 2;

impl Handshaker<'_> {
    /// Starts a handshake with a peer that has become reachable by this link. A refused member
    /// starts none.
    pub(crate) fn handle_present(
        &mut self,
        link: LinkId,
        identity: MemberIdentity,
        is_refused: bool,
    ) -> Option<Action> {
        // A removed member is told so in answer to its hello, which has the key for that.
        if self.was_removed(&identity) && self.may_notify_removed(link) {
            return None;
        }
        if is_refused || !self.may_handshake(&identity) {
            return None;
        }
        self.peers.add_unknown_peer(&identity.name);
        let name = identity.name.clone();
        let boot = identity.boot;
        let defers = self.defers(link, &identity);
        let is_new = self.peers.begin_handshake(link, identity);
        let handshake = self.peers.handshake(&name, (boot, link))?;
        handshake.is_announced = true;
        if is_new && defers {
            handshake.opening = Opening::Deferred;
            return None;
        }
        is_new.then(|| self.send_hello(&name, (boot, link))).flatten()
    }

    /// Sends a hello to one boot of a peer, by one link.
    pub(crate) fn send_hello(&mut self, name: &str, (boot, link): Path) -> Option<Action> {
        let joins = self.is_joining();
        let invitation = self.invitation.filter(|_| joins);
        let own_key = self.peers.own_key();
        let peer = self.peers.by_name.get_mut(name)?;
        let active = peer.active.as_ref().filter(|active| active.boot == boot);
        let accepted = active.map(|p| p.boot);
        let accepts_us = active.is_some_and(|p| p.accepts_us);
        let handshake = peer.handshakes.get_mut(&(boot, link))?;
        handshake.hello_sent_at = self.now;
        handshake.end_deferral();
        let peer_id = handshake.identity.formed.map(|(_, id)| id);
        let seen = self.identity.known_boot(name, peer_id).boot;
        let answer = handshake.peer_challenge.map(|(challenge, counter)| Answer {
            challenge,
            proof: self.identity.proof_for((name, peer_id), counter),
            counter: Some(counter),
        });
        let peer_challenge = handshake.peer_challenge;
        let incarnation = self.identity.incarnation();
        let peer_key = handshake.key;
        let ours = self.identity.formed().map(|(cluster, _)| cluster);
        let member = handshake.identity.formed.filter(|(cluster, _)| Some(*cluster) == ours);
        let session = member.and_then(|(_, id)| self.identity.route_to(id, boot, 0));
        let invitation_proof = |key: u128| {
            let proof = |((challenge, _), newcomer)| {
                Invitation::proof(&key.to_be_bytes(), challenge, incarnation, newcomer).to_vec()
            };
            // Before the peer has sent a challenge there is no proof. A zero byte only signals that
            // this member has an invitation.
            peer_challenge.zip(own_key).map_or_else(|| vec![0], proof)
        };
        let hello = Hello {
            cluster_name: self.cluster.to_string(),
            token: self.token.to_string(),
            me: self.identity.member_identity(),
            to: Some(boot),
            client_urls: self.urls.client.clone(),
            peer_urls: self.urls.peer.clone(),
            joins,
            invitation: invitation.map_or_else(Vec::new, invitation_proof),
            is_permanent: self.is_permanent,
            shown_name: self.shown_name.to_owned(),
            last_index: self.raft.map_or(0, RaftNode::last_index),
            challenge: handshake.challenge,
            seen_counter: seen.counter,
            answer,
            accepted,
            // Report the handshake as done only if the peer has also answered on this link.
            knows_accepted: accepts_us && handshake.is_verified(),
            level: self.level,
            origin: self.identity.formed().map(|_| self.identity.origin()),
            backup: self.identity.backup(),
            key: own_key,
            handshake: noise::VERSION,
            knows_quiet: true,
            drops_copies: true,
        };
        let route = route_by_name(self.identity, name);
        let hello = PeerBody::Hello(hello).encode();
        let session = session.map(|route| (route, self.now));
        let frame = match peer_key {
            Some(key) => self.peers.seal_named((link, key), route, &hello, session)?,
            None => self.peers.wrap(link, route, &hello),
        };
        Some(Action::Send(link, frame))
    }

    /// Retries the hellos whose answer is overdue.
    pub(crate) fn retry(&mut self) -> Vec<Action> {
        self.end_deferrals();
        let is_invited = self.is_joining() && self.invitation.is_some();
        let backoff = |handshake: &Handshake| {
            let is_queued = handshake.awaits_admission || is_invited && handshake.is_answered();
            let least = if is_queued { QUEUED_BACKOFF_STEPS } else { 0 };
            RETRY_MS << handshake.retries.clamp(least, RETRY_BACKOFF_STEPS)
        };
        // Only the leader admits. Each hello to a newcomer gets an answer, which ends the backoff,
        // so the retries of all members to a whole class would flood the relay.
        let is_due = |handshake: &Handshake| {
            handshake.hello_sent_at + backoff(handshake) <= self.now
                && (self.leads || !handshake.awaits_admission)
        };
        let mut due = Vec::new();
        for (name, peer) in &self.peers.by_name {
            let open = peer.handshakes.iter().filter(|(path, h)| !peer.is_settled(**path, h));
            due.extend(open.filter(|(_, h)| is_due(h)).map(|(path, _)| (name.clone(), *path)));
        }
        for (name, path) in &due {
            let peer = self.peers.by_name.get_mut(name);
            if let Some(handshake) = peer.and_then(|peer| peer.handshakes.get_mut(path)) {
                handshake.retries += 1;
            }
        }
        due.into_iter().filter_map(|(name, path)| self.send_hello(&name, path)).collect()
    }

    fn is_joining(&self) -> bool {
        self.joins && self.identity.formation().is_none()
    }
}
