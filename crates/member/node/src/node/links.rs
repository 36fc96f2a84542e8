//! Handles links, and the frames that arrive on them.

use api::error::Code;
use api::frame::{
    ClientKind, CloseCode, Frame, FrameError, MemberIdentity, PeerBody, Register, Route,
};
use api::identity::RaftId;
use api::member_keys::PublicKey;
use api::noise::OrderedSession;
use api::{Error, Reason};

use super::Node;
use super::removal::reason_of_relay;
use crate::clients::caller::{Origin, SessionAddress};
use crate::clients::sessions::lost;
use crate::host::config::{LinkId, LinkKind};
use crate::host::phase::Phase;
use crate::local::Local;

impl Node {
    pub(super) fn link_up(&mut self, link: LinkId, kind: LinkKind) {
        self.local.peers.link_up(link, kind);
        self.register(link);
    }

    pub(super) fn link_down(&mut self, link: LinkId) {
        let direct = self.local.peers.is_direct(link);
        let lost = self.local.peers.link_down(link);
        if direct {
            // On a direct link, treat the close as the loss of the peer. A peer behind a relay
            // counts as lost only when the relay reports it.
            lost.into_iter().for_each(|id| self.handle_peer_lost(id));
            self.resume_restore();
        }
        self.local.outbox.drop_link(link);
        self.queued.retain(|queued| queued.address.origin != Origin::Link(link));
        for session in self.local.sessions.end_link(link) {
            self.end_requests(session);
        }
    }

    /// Lets a restored member try again to form its cluster, once the members of the old one, which
    /// have refused it, are gone.
    fn resume_restore(&mut self) {
        let Local { identity, peers, .. } = &self.local;
        let mut handshakes = peers.by_name.values().flat_map(|peer| peer.handshakes.values());
        let is_restored = identity.formed().is_none() && identity.backup() != 0;
        if is_restored && self.local.is_refused() && handshakes.all(|h| h.identity.formed.is_none())
        {
            self.local.phase = Phase::Forming;
        }
    }

    /// Registers this member on all links, when it starts and when its cluster has formed.
    pub(super) fn register_all(&mut self) {
        let links: Vec<LinkId> = self.local.peers.links().collect();
        for link in links {
            self.register(link);
            self.send_roster(link);
            if let Some(identity) = self.local.peers.take_early(link) {
                self.identify_peer(link, identity);
            }
        }
    }

    fn register(&mut self, link: LinkId) {
        if matches!(self.local.phase, Phase::Starting) {
            return;
        }
        let identity = self.local.identity.member_identity();
        let frame = match self.local.peers.is_direct(link) {
            true => Frame::Present(identity),
            false => Frame::Register(Register {
                cluster: self.local.config.cluster.clone(),
                build: self.local.config.build.clone(),
                who: ClientKind::Member(identity),
                key: self.local.peers.own_key(),
            }),
        };
        self.local.outbox.send_identity(link, frame.encode());
    }

    /// Handles a frame. An invalid frame is dropped. If it came from a peer, its link is closed; a
    /// link to a relay stays open, because others use it as well.
    pub(super) fn handle_frame(&mut self, link: LinkId, bytes: &[u8]) {
        if !self.local.peers.has_link(link) {
            return;
        }
        match Frame::decode(bytes) {
            // A starting member cannot answer yet. Keep a peer's identity, which is sent only once,
            // and drop all other frames.
            Ok(frame) if matches!(self.local.phase, Phase::Starting) => match frame {
                Frame::Present(identity) if self.local.peers.is_direct(link) => {
                    self.local.peers.keep_early(link, identity);
                }
                _ => {}
            },
            Ok(frame) if self.local.peers.is_direct(link) => self.handle_direct_frame(link, frame),
            Ok(frame) => match (frame, self.local.peers.relay_session(link)) {
                (Frame::Encrypted { nonce, sealed }, Some(session)) => {
                    if let Ok(frame) =
                        Frame::decode(&session.open(nonce, sealed).unwrap_or_default())
                    {
                        self.handle_relay_frame(link, frame);
                    }
                }
                // Another relay may stand in between, and have added the frame.
                (frame, Some(_)) if OrderedSession::protects(&frame) => {}
                (frame, _) => self.handle_relay_frame(link, frame),
            },
            Err(error) => self.local.close(link, error.close_code(), error.to_string()),
        }
    }

    fn handle_direct_frame(&mut self, link: LinkId, frame: Frame<'_>) {
        match frame {
            Frame::Present(identity) => self.identify_peer(link, identity),
            Frame::Peer { route, body } => self.handle_peer_frame(link, &route, body),
            // Nothing to do: after a refusal the peer closes the link, and the host shows why.
            Frame::Refused { .. } | Frame::Unknown => {}
            _ => {
                let reason = "a frame that a member may not send to a member".to_owned();
                self.local.close(link, CloseCode::Malformed, reason);
            }
        }
    }

    fn handle_relay_frame(&mut self, link: LinkId, frame: Frame<'_>) {
        if let Frame::Peer { route, .. } | Frame::Sealed { route, .. } = &frame
            && matches!(route, Route::Members { .. })
        {
            self.local.peers.record_relayed(link, self.local.now());
        }
        match frame {
            Frame::Attached(_) => {
                self.local.peers.attached(link);
                self.local.reporter.force();
                if self.local.peers.is_foreign_relay(link) && !self.local.peers.encrypts(link) {
                    // An empty piece of session 0 asks the relay for large requests in pieces.
                    self.local.outbox.send(link, empty_piece(0));
                }
            }
            Frame::Challenge { key, challenge, initiation } => {
                self.answer_relay(link, key, challenge, initiation);
            }
            Frame::Present(identity) => self.handle_present(link, identity),
            Frame::Gone(identity) => self.handle_gone(link, &identity),
            // A private cluster ignores plain frames: the relay could have forged them.
            Frame::Peer { .. } if self.local.peers.encrypts(link) => {}
            Frame::Peer { route, body } => self.handle_peer_frame(link, &route, body),
            Frame::Sealed { route, body } => match self.local.peers.open(&route, body) {
                Some(body) => self.handle_peer_frame(link, &route, &body),
                None => self.handle_undecryptable(link, &route),
            },
            Frame::Client { session, .. } if self.local.peers.encrypts(link) => {
                self.local.peers.client_arrived(link);
                self.local
                    .outbox
                    .push(lost(SessionAddress::link(link, session), private_cluster_error()));
            }
            Frame::Client { session, body } => {
                self.local.peers.client_arrived(link);
                self.handle_client_frame(SessionAddress::link(link, session), body);
            }
            Frame::Piece { session, last, body } if !self.local.peers.encrypts(link) => {
                match self.local.peers.join_request(link, body, last) {
                    Some(body) => {
                        self.handle_client_frame(SessionAddress::link(link, session), &body);
                    }
                    None => self.local.outbox.send(link, empty_piece(session)),
                }
            }
            Frame::Inquiry { conn, member, key } => self.answer_inquiry(link, conn, (&member, key)),
            Frame::Refused { code, reason, kind } => {
                self.handle_relay_refusal(code, reason_of_relay(Reason::received(kind, reason)));
            }
            Frame::Register(_)
            | Frame::Report(_)
            | Frame::Proof { .. }
            | Frame::Encrypted { .. }
            | Frame::Roster(_)
            | Frame::Server { .. }
            | Frame::Piece { .. }
            | Frame::Rebind { .. }
            | Frame::Rebound { .. }
            | Frame::InquiryAnswer { .. }
            | Frame::Unknown => {}
        }
    }

    /// Handles a relay's report that a peer has disconnected.
    fn handle_gone(&mut self, link: LinkId, identity: &MemberIdentity) {
        if let Some(id) = self.local.peers.remove_gone(link, identity) {
            self.handle_peer_lost(id);
        }
    }

    fn handle_peer_lost(&mut self, id: RaftId) {
        if let Some(running) = self.stage.running() {
            running.handle_peer_lost(&mut self.local, id);
        }
    }

    /// Handles a frame that cannot be decrypted. A member that joins a private cluster without its
    /// key is refused.
    fn handle_undecryptable(&mut self, link: LinkId, route: &Route) {
        let Route::Names { from, .. } = route else { return };
        let peers = &self.local.peers;
        let may_refuse = peers.refuser(from, link, None, None).is_some() && peers.lacks_key();
        if self.local.identity.formed().is_none() && !self.local.is_refused() && may_refuse {
            let reason = "this cluster is private, and its key is not known here: join with an \
                 invitation link";
            self.enter_refused(reason.into());
        }
    }

    /// Handles the body of a frame whose sender has proven this key.
    pub(super) fn handle_peer_body(
        &mut self,
        link: LinkId,
        route: &Route,
        key: PublicKey,
        body: Result<PeerBody<'_>, FrameError>,
    ) {
        let body = match body {
            Ok(body) => body,
            Err(error) => {
                self.local.close(link, error.close_code(), error.to_string());
                return self.reset_handshake(link, route);
            }
        };
        match (route, body) {
            // A stranger can provoke a keyed refusal that is addressed to another name.
            (Route::Names { to, .. }, _) if to != self.local.identity.name() => {}
            (Route::Names { from, .. }, body) => self.handle_named_frame(link, (from, key), body),
            (Route::Members { from, from_boot, counter, .. }, body) => {
                let is_for_me = self.local.identity.is_receiver_of(route);
                if is_for_me && self.local.peers.receive(link, *from, *from_boot, *counter) {
                    if let Some(running) = self.stage.running() {
                        running.record_progress(&mut self.local, *from, &body);
                    }
                    self.handle_member_body(link, *from, body);
                }
            }
        }
    }

    fn handle_member_body(&mut self, link: LinkId, from: RaftId, body: PeerBody<'_>) {
        match (body, self.stage.running()) {
            (PeerBody::AskRoster { index }, _) => self.share_roster(from, index),
            (PeerBody::Roster(roster), _) => self.handle_roster(from, roster),
            (PeerBody::Fragment { id, offset, length, bytes }, _) => {
                let handled = self.handle_fragment(link, from, (id, offset, length), bytes);
                self.local.close_if_invalid(link, from, handled);
            }
            (body, Some(running)) => {
                running.handle_member_frame(&mut self.local, &mut self.state, link, from, body);
            }
            (_, None) => {}
        }
    }

    /// Handles a body once its last fragment has arrived.
    fn handle_fragment(
        &mut self,
        link: LinkId,
        from: RaftId,
        position: (u64, u64, u64),
        bytes: &[u8],
    ) -> Result<(), String> {
        let now = self.local.now();
        let (_, offset, length) = position;
        let length = length.min(api::limits::FRAME_BYTES as u64) as usize;
        if offset == 0 && !self.local.may_receive(&self.state.members, from, length) {
            return Ok(());
        }
        let Some(fragments) = self.local.peers.fragments(from) else { return Ok(()) };
        let Some(body) = fragments.join(position, bytes, now)? else { return Ok(()) };
        match PeerBody::decode(&body).map_err(|error| error.to_string())? {
            PeerBody::Fragment { .. } => return Err("fragments make a fragment".into()),
            body => self.handle_member_body(link, from, body),
        }
        Ok(())
    }

    /// Resets the handshake with the sender of an invalid frame. Other members are not affected.
    fn reset_handshake(&mut self, link: LinkId, route: &Route) {
        if let Route::Members { from, from_boot, counter, .. } = route
            && self.local.peers.receive(link, *from, *from_boot, *counter)
        {
            self.local.peers.reset_handshake(*from);
        }
    }

    fn handle_relay_refusal(&mut self, code: CloseCode, reason: Reason) {
        match code {
            CloseCode::Foreign | CloseCode::NameTaken | CloseCode::Rebound => {
                self.enter_refused(reason);
            }
            // Give up only before joining. Afterwards this code just means that the relay's server
            // has not yet applied the entry that admitted this member.
            CloseCode::Uninvited if self.local.identity.formation().is_none() => {
                self.enter_refused(reason);
            }
            // These codes concern the link or the page, not the member.
            CloseCode::Malformed
            | CloseCode::TooLarge
            | CloseCode::Reload
            | CloseCode::Replaced
            | CloseCode::Slow
            | CloseCode::Unsaved
            | CloseCode::Uninvited
            | CloseCode::Full => {}
        }
    }
}

/// The frame that shows a relay and its console that a request is arriving.
fn empty_piece(session: u64) -> Vec<u8> {
    Frame::Piece { session, last: false, body: &[] }.encode()
}

/// The error for a client behind a relay of a private cluster. The relay's operator could pretend
/// to be such a client.
fn private_cluster_error() -> Error {
    let text = "kvorum: this cluster is private: its members do not serve clients through this \
         hub. Connect to a member directly, in its page or at its server";
    Error::Other(Code::PermissionDenied, text.into())
}
