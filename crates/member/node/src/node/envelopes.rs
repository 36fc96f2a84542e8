//! Authenticates the frames of peers before they have any effect, and keeps up the
//! [sessions](crate::peers::channel) in which they travel.

use api::frame::{PeerBody, Route};
use api::member_keys::PublicKey;

use super::Node;
use crate::host::config::LinkId;
use crate::peers::handshake::route_by_name;
use crate::peers::noise;

impl Node {
    /// Opens the frame of a peer, and handles it. A frame that is routed by id must be of a session
    /// with the active boot. One that is routed by name may prove any key that it names. Of the
    /// bodies that are not encrypted, only a hello is read, as an introduction.
    pub(super) fn handle_peer_frame(&mut self, link: LinkId, route: &Route, bytes: &[u8]) {
        if self.local.is_refused() {
            return;
        }
        match (route, PeerBody::decode(bytes)) {
            (Route::Members { from, .. }, outer) => {
                if let (Some(key), Ok(outer)) = (self.local.peers.key_of(*from), outer)
                    && let Some(body) = self.open_transport(link, route, key, &outer)
                {
                    self.handle_peer_body(link, route, key, PeerBody::decode(&body));
                }
            }
            (_, Ok(outer @ PeerBody::Initiation { .. })) => {
                self.handle_initiation(link, route, &outer);
            }
            (_, Ok(PeerBody::SessionResponse { session, message })) => {
                for frame in self.local.peers.finish_handshake(link, session, message) {
                    self.local.outbox.send(link, frame);
                }
            }
            (_, Ok(PeerBody::UnknownSession { session })) => {
                self.local.peers.noise.renew_session(link, session);
            }
            (Route::Names { from, to }, Ok(PeerBody::Hello(hello)))
                if *from == hello.me.name && to == self.local.identity.name() =>
            {
                self.handle_hello(link, &hello, false);
            }
            (_, Ok(_)) => {}
            (_, Err(error)) => self.local.close(link, error.close_code(), error.to_string()),
        }
    }

    /// Handles the payload of an initiation, and then responds if it begins a session.
    fn handle_initiation(&mut self, link: LinkId, route: &Route, initiation: &PeerBody<'_>) {
        let peers = &mut self.local.peers;
        let (PeerBody::Initiation { sender, session, .. }, Some(keys)) =
            (initiation, &mut peers.keys)
        else {
            return;
        };
        let Some((handshake, body)) = noise::receive(keys, &peers.noise.entropy, route, initiation)
        else {
            return;
        };
        if !body.is_empty() {
            self.handle_peer_body(link, route, *sender, PeerBody::decode(&body));
        }
        let (Route::Names { from, .. }, Some(session @ Route::Members { from_boot, counter, .. })) =
            (route, session)
        else {
            return;
        };
        let peers = &mut self.local.peers;
        let id = (link, *from_boot, *sender);
        if self.local.identity.is_receiver_of(session)
            && peers.has_path(id)
            && let Some(response) = peers.noise.channel(id).respond(*counter, handshake)
        {
            let frame = peers.wrap(link, route_by_name(&self.local.identity, from), &response);
            self.local.outbox.send(link, frame);
        }
    }

    /// The body in a [`PeerBody::Transport`]. Tells the sender if it cannot be read.
    fn open_transport(
        &mut self,
        link: LinkId,
        route: &Route,
        key: PublicKey,
        transport: &PeerBody<'_>,
    ) -> Option<Vec<u8>> {
        let (Route::Members { from, from_boot, .. }, &PeerBody::Transport { session, .. }) =
            (route, transport)
        else {
            return None;
        };
        let peers = &mut self.local.peers;
        let channel = peers.noise.channels.get_mut(&(link, *from_boot, key));
        let body = channel.and_then(|channel| channel.open(route, transport));
        if body.is_none() && self.local.identity.is_receiver_of(route) {
            let back = route_by_name(&self.local.identity, peers.name_of(*from)?);
            let frame = peers.wrap(link, back, &PeerBody::UnknownSession { session }.encode());
            self.local.outbox.send(link, frame);
        }
        body
    }
}
