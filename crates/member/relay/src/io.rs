//! The relay's interface to its host, the code that owns the sockets and the disk. Two kinds of
//! clients connect to a relay: members, and consoles (API clients such as the page).

use std::collections::BTreeMap;

use api::Bytes;
use api::frame::CloseCode;
use api::identity::ClusterId;
use api::noise::Entropy;

/// The configuration of a relay.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// The build id of the page that the host serves. Pages with another build id are told to
    /// reload. If it is empty, all pages are accepted.
    pub build: String,
    /// The public URL of the page, for error messages.
    pub page: String,
    /// The saved bindings: for each cluster name, the id of the cluster that owns it.
    pub bindings: BTreeMap<String, ClusterId>,
    /// Whether anybody can register as a console. Then only a page that runs members of a cluster
    /// can release the cluster's name.
    pub public: bool,
    /// If set, the relay serves only this cluster, whatever name clients register with.
    pub only: Option<String>,
    /// With a source of random bytes, the relay checks the keys of members. A relay that no
    /// stranger reaches needs none.
    pub entropy: Option<Entropy>,
}

/// Which clients may register over a connection, and what they may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessPolicy {
    /// Members and consoles.
    All,
    /// Like [`All`](Self::All), for a page that presents this secret on all its connections. The
    /// secret proves which members run in the same page as a console.
    Page(u128),
    /// Like [`All`](Self::All), at the relay of a server. The cluster name belongs to the server's
    /// own cluster, so clients can neither bind nor release it.
    OfServer,
    /// Only consoles, which cannot release the cluster's name. A server's relay uses this while its
    /// cluster has no members behind relays and no invitations. A removed member learns only of its
    /// removal.
    Consoles,
    /// Like [`OfServer`](Self::OfServer), but a member gets in only when the host has seen its
    /// [ticket](crate::Relay::ticket), and reports [`Input::Admitted`].
    Gated {
        /// Whether the client may register as a console instead.
        admits_console: bool,
    },
}

/// An event for a relay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A connection was opened. The host chooses its number, and never reuses it.
    Opened {
        /// The connection's number.
        conn: u64,
        /// Which clients may register over it.
        policy: AccessPolicy,
    },
    /// A complete frame has arrived.
    Frame {
        /// The number of the connection from which the frame came.
        conn: u64,
        /// The bytes of the frame, which are not checked yet.
        bytes: Bytes,
    },
    /// The host accepts the ticket of a gated connection.
    Admitted {
        /// The connection's number.
        conn: u64,
    },
    /// The host refuses the ticket of a gated connection, even an admitted one.
    Rejected {
        /// The connection's number.
        conn: u64,
    },
    /// A connection has closed. This input is optional after [`Output::Close`].
    Closed {
        /// The connection's number.
        conn: u64,
    },
    /// More than [`LINK_QUEUE_BYTES`](api::limits::LINK_QUEUE_BYTES) bytes wait to be sent on this
    /// connection. The host counts them, because it has the queues. The relay returns a
    /// [`Close`](Output::Close), and then treats the connection as closed.
    Slow {
        /// The connection's number.
        conn: u64,
    },
    /// The send queue of this connection is nearly full. If it belongs to a member, the relay
    /// forwards no requests of consoles to it until [`Writable`](Self::Writable), because they
    /// could make the queue overflow.
    Full {
        /// The connection's number.
        conn: u64,
    },
    /// The send queue of this connection has space again.
    Writable {
        /// The connection's number.
        conn: u64,
    },
    /// Disconnect unresponsive members. The host passes this periodically, at an interval long
    /// enough for a member to answer its peers. A member that was sent a frame before the previous
    /// check, and has sent none since, is frozen or asleep although its connection is open. The
    /// relay returns a [`Close`](Output::Close) for it, and for each connection that it has turned
    /// away, and that still waits for a member's answer.
    CheckLiveness,
    /// End the sessions of members that are cut off from a leader that other members have, so that
    /// their consoles open new ones there. The host passes this periodically, at an interval long
    /// enough for all members to hear of a new leader.
    CheckSessions,
    /// The machine may have resumed from a memory snapshot.
    Resumed,
    /// The [`SaveBinding`](Output::SaveBinding) of this name is durable.
    Saved {
        /// The cluster's name.
        name: String,
    },
    /// The binding could not be made durable. Nothing has changed.
    NotSaved {
        /// The cluster's name.
        name: String,
        /// The reason.
        reason: String,
    },
}

/// A task for the host. Tasks have to be done in order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "an output that is not carried out is lost"]
pub enum Output {
    /// Write one frame to a connection.
    Send {
        /// The number of the connection.
        conn: u64,
        /// An encoded frame.
        frame: Bytes,
    },
    /// Close a connection after its queue is sent. The relay has already forgotten it.
    Close {
        /// The connection's number.
        conn: u64,
        /// The WebSocket's close code.
        code: CloseCode,
        /// The reason. The close frame of a WebSocket has space for only 123 bytes of it. If the
        /// relay refuses a client, the `Refused` frame before it has the whole text.
        reason: String,
    },
    /// Save this binding durably, or remove it, and then report [`Saved`](Input::Saved) or
    /// [`NotSaved`](Input::NotSaved). The results for one name must be reported in order.
    SaveBinding {
        /// The cluster's name.
        name: String,
        /// The cluster that owns the name from now on; `None` removes the binding.
        cluster: Option<ClusterId>,
    },
}
