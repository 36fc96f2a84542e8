//! Keeps this member's [roster](crate::peers::rosters) current, and shares it with peers and
//! relays.

use api::frame::{Frame, PeerBody};
use api::identity::RaftId;
use api::member_keys::{PublicKey, Roster};
use api::noise::OrderedSession;

use super::Node;
use crate::host::config::LinkId;
use crate::host::io::Output;

impl Node {
    /// Takes the roster from the replicated state, if the members have changed.
    pub(super) fn update_roster(&mut self) {
        let peers = &mut self.local.peers;
        let index = self.state.applied;
        if peers.keys.is_none() || self.stage.raft().is_none() || !peers.rosters.follow(&self.state)
        {
            return;
        }
        // The initial members are in the log already.
        if index > 0 && peers.rosters.own().index == index {
            self.local.outbox.record_raft(vec![peers.rosters.record()]);
        }
        self.apply_roster();
        for link in self.local.peers.links().collect::<Vec<_>>() {
            self.send_roster(link);
        }
    }

    pub(super) fn apply_roster(&mut self) {
        if let Some((cluster, _)) = self.local.identity.formed() {
            self.local.peers.apply_roster(cluster, |id| self.state.members.is_removed(id));
        }
    }

    /// Tells a relay which members may serve its clients. The relay takes the next roster only from
    /// a member whose key is in this one.
    pub(super) fn send_roster(&mut self, link: LinkId) {
        let peers = &self.local.peers;
        let formed = self.local.identity.formed();
        let roster = peers.rosters.own();
        if peers.wants_roster(link)
            && formed.is_some_and(|(_, me)| roster.has_key(me, peers.own_key()))
        {
            self.local.outbox.send_identity(link, Frame::Roster(roster.clone()).encode());
        }
    }

    /// Proves this directory's key to a relay, which begins an encrypted session with it. A private
    /// cluster serves no clients through a foreign relay, so that needs no roster.
    pub(super) fn answer_relay(
        &mut self,
        link: LinkId,
        relay: PublicKey,
        challenge: u64,
        initiation: &[u8],
    ) {
        let invitation = self.invitation_proof(challenge);
        let peers = &mut self.local.peers;
        if !peers.expects_challenge(link) {
            return;
        }
        let serves = !peers.encrypts(link);
        let is_foreign = peers.is_foreign_relay(link);
        let Some(keys) = &mut peers.keys else { return };
        let (session, frame) = if is_foreign {
            let entropy = &peers.noise.entropy;
            let prologue = OrderedSession::prologue(challenge);
            let received = keys.with(relay).and_then(|k| k.receive(entropy, &prologue, initiation));
            let answer = received.and_then(|(handshake, request)| {
                // Only a relay with a gate sends a payload, and takes more than one byte.
                let proof = if request.is_empty() { &[] } else { &invitation[..] };
                handshake.respond(&[&[u8::from(serves)][..], proof].concat())
            });
            let Some((session, response)) = answer else { return };
            let frame = Frame::Proof { proof: &[], response: &response }.encode();
            (Some(OrderedSession::new(session)), frame)
        } else {
            let Some(proof) = keys.pair().relay_proof(relay, challenge, serves) else { return };
            (None, Frame::Proof { proof: &proof, response: &[] }.encode())
        };
        peers.proven(link, serves, session);
        self.local.outbox.send(link, frame);
        self.send_roster(link);
    }

    /// Encrypts a frame for a relay, if the session with that protects it.
    pub(super) fn encrypt_for_relay(&mut self, mut output: Output) -> Output {
        if let Output::Send { link, frame } = &mut output
            && let Some(session) = self.local.peers.relay_session(*link)
            && Frame::decode(frame).is_ok_and(|frame| OrderedSession::protects(&frame))
        {
            *frame = session.seal(frame);
        }
        output
    }

    /// Asks the connected members for a newer roster.
    pub(super) fn ask_for_roster(&mut self) {
        let Some(index) = self.local.peers.rosters.ask(self.local.now()) else { return };
        for id in self.local.peers.up() {
            self.local.send_to(RaftId(id), &PeerBody::AskRoster { index });
        }
    }

    /// Answers a member that knows the members up to `index`, if they have changed since.
    pub(super) fn share_roster(&mut self, with: RaftId, index: u64) {
        let roster = self.local.peers.rosters.own();
        if roster.index > index {
            self.local.send_to(with, &PeerBody::Roster(roster.clone()));
        }
    }

    pub(super) fn handle_roster(&mut self, from: RaftId, roster: Roster) {
        if self.local.peers.rosters.take_vouched(from, roster) {
            self.apply_roster();
        }
    }
}
