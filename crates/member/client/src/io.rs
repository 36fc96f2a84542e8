//! The client's interface to its host, the code that owns the link and the timer.

use api::Error;
use api::session::Response;
use api::watch::WatchResponse;

/// A request of this client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(pub u64);

/// A watch of this client. It outlives sessions and links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchId(pub i64);

/// A raw watch stream of this client. Unlike a watch, it is not resumed if its session is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StreamId(pub u64);

/// The limits on how long a caller waits, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The timeout of the whole call.
    pub total: u64,
    /// The timeout for connecting to a member, if none is connected; 0 fails at once.
    pub connect: u64,
}

/// An event of the link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input<'a> {
    /// The link can carry frames: the Worker's port is open, or the relay has accepted the client.
    Up,
    /// The link is down, and every session on it is lost.
    Down {
        /// The reason, for callers whose requests end because of this.
        reason: &'a str,
    },
    /// The host switches to another link. The member behind the old link continues to run, so the
    /// client first ends its sessions there. Otherwise this is like [`Down`](Self::Down).
    Leave {
        /// The reason, for callers whose requests end because of this.
        reason: &'a str,
    },
    /// A `Frame::Server` has arrived.
    Message {
        /// The session.
        session: u64,
        /// The body, unchecked.
        body: &'a [u8],
    },
    /// A `Frame::Piece` has arrived: one part of an answer that is too large for one frame.
    Piece {
        /// The session.
        session: u64,
        /// Whether this is the last piece of its answer.
        last: bool,
        /// The bytes of the piece.
        body: &'a [u8],
    },
    /// The timer set to [`wake_at`](crate::Client::wake_at) has fired.
    Wake,
}

/// A task for the host. Tasks have to be done in order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "an output that is not carried out is lost"]
pub enum Output {
    /// Send a `Frame::Client`. This is returned only while the link is up, with one exception:
    /// after [`Input::Leave`] it carries the last messages for the old link.
    Send {
        /// The session.
        session: u64,
        /// The body.
        body: Vec<u8>,
    },
    /// A call has ended. Unless it is abandoned, each call ends exactly once.
    Answer {
        /// The call.
        call: CallId,
        /// The answer.
        result: Result<Response, Error>,
    },
    /// A watch response: `created` once, then events or progress, and `canceled` last.
    Watch {
        /// The watch.
        watch: WatchId,
        /// The response. Its `watch_id` equals `watch`.
        response: WatchResponse,
    },
    /// An answer on a raw stream, exactly as the member has sent it. An error is the last answer,
    /// and ends the stream.
    Stream {
        /// The stream.
        stream: StreamId,
        /// The answer.
        result: Result<WatchResponse, Error>,
    },
}
