//! The session of this member with the relay at the other end of a link: whether the relay has
//! accepted it, their encryption, and the request of a client that is arriving in pieces.

use api::noise::OrderedSession;

use super::Peers;
use crate::host::config::LinkId;

impl Peers {
    pub(crate) fn attached(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.attached = true;
        }
    }

    /// Whether the relay at the other end has accepted this member.
    pub(crate) fn is_attached(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.attached)
    }

    /// Whether to answer the challenge of a relay, which is its first frame. After a request or in
    /// a session, a challenge can only come from another relay that stands in between. The answers
    /// to that one's requests must not enter the session.
    pub(crate) fn expects_challenge(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| !link.has_clients && link.session.is_none())
    }

    /// Records that this member has proven its key to the relay at the other end.
    pub(crate) fn proven(&mut self, link: LinkId, serves: bool, session: Option<OrderedSession>) {
        if let Some(link) = self.links.get_mut(&link) {
            (link.wants_roster, link.session) = (serves, session);
        }
    }

    /// The encrypted session with the relay at the other end.
    pub(crate) fn relay_session(&mut self, link: LinkId) -> Option<&mut OrderedSession> {
        self.links.get_mut(&link)?.session.as_mut()
    }

    /// Whether to send the roster by this link.
    pub(crate) fn wants_roster(&self, link: LinkId) -> bool {
        self.links.get(&link).is_some_and(|link| link.wants_roster)
    }

    pub(crate) fn client_arrived(&mut self, link: LinkId) {
        self.links.get_mut(&link).into_iter().for_each(|link| link.has_clients = true);
    }

    /// Adds a piece of a request, and returns the request after its last piece. A relay takes none
    /// that is larger than a frame, so further bytes are dropped.
    pub(crate) fn join_request(
        &mut self,
        link: LinkId,
        piece: &[u8],
        last: bool,
    ) -> Option<Vec<u8>> {
        self.client_arrived(link);
        let request = &mut self.links.get_mut(&link)?.request;
        let room = api::limits::FRAME_BYTES - request.len();
        request.extend_from_slice(&piece[..piece.len().min(room)]);
        last.then(|| std::mem::take(request))
    }
}
