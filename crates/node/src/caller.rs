//! The callers of requests: session, number of the request, and how the client is connected.

use api::identity::RaftId;
use api::sidecar::SessionAnswer;

use crate::config::LinkId;

/// How a client is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    /// In this member's process. Messages are not encoded for it.
    Host,
    /// Behind a relay.
    Link(LinkId),
    /// In another member, which forwards requests of its own clients: see
    /// [`leader_requests`](crate::leader_requests).
    Member(RaftId),
}

/// The caller of one request of a session, until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) session: u64,
    pub(crate) id: u64,
}

impl Caller {
    /// The caller of a request to watch, which has no number.
    pub(crate) fn watch(session: u64) -> Self {
        Self { session, id: SessionAnswer::WATCH }
    }

    pub(crate) fn is_watch(self) -> bool {
        self.id == SessionAnswer::WATCH
    }
}
