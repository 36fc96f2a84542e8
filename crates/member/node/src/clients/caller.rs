//! Identifies where the answer to a request is sent: its session, its id, and its connection.

use api::identity::RaftId;
use api::sidecar::SessionAnswer;

use crate::host::config::LinkId;

/// The session in which a member passes on requests that are meant for this one. In its other
/// session it asks this member as its leader.
pub(crate) const ASKED_SESSION: u64 = 1;

/// How a client is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// In this member's process. Messages are passed without encoding.
    Host,
    /// Behind a relay, which this member reaches by this connection.
    Link(LinkId),
    /// Through another member, which forwards its clients' requests: see
    /// [`leader_requests`](crate::waiting::leader_requests).
    Member(RaftId),
}

/// A session as its client's side knows it. Two origins may use the same id, so the node gives each
/// session a *number* of its own: see [`Sessions`](crate::clients::sessions::Sessions).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionAddress {
    pub(crate) origin: Origin,
    /// The id of the session in the frames and inputs of its origin.
    pub(crate) id: u64,
}

impl SessionAddress {
    pub(crate) const fn host(id: u64) -> Self {
        Self { origin: Origin::Host, id }
    }

    pub(crate) fn link(link: LinkId, id: u64) -> Self {
        Self { origin: Origin::Link(link), id }
    }

    pub(crate) fn member(member: RaftId, id: u64) -> Self {
        Self { origin: Origin::Member(member), id }
    }
}

/// The session and the id of a pending request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    /// The node's number for the session.
    pub(crate) session: u64,
    pub(crate) id: u64,
}

impl Caller {
    /// The caller of a watch request, which has no id.
    pub(crate) fn watch(session: u64) -> Self {
        Self { session, id: SessionAnswer::WATCH }
    }

    pub(crate) fn is_watch(self) -> bool {
        self.id == SessionAnswer::WATCH
    }
}
