//! The inputs and outputs of a node: its interface to the *host*, the code that runs it and does
//! its I/O. A *link* is a connection to a peer or a relay, and a *frame* is one message on a link.

use api::Reason;
use api::frame::CloseCode;
use api::identity::ClusterId;
use api::report::MemberReport;
use api::session::{ClientMessage, ServerMessage};
use api::sidecar::{FromSidecar, ToSidecar};
use mvcc::job::{Done, Job};
use wal::Batch;

use crate::auth::Hashing;
use crate::host::config::{LinkId, LinkKind};

/// An event for a node.
#[derive(Clone, Debug)]
pub enum Input<'a> {
    /// Only time has passed.
    Tick,
    /// The machine may have resumed from a memory snapshot: its wall clock has jumped. The node
    /// stops using the nonces that a copy of it could use, too.
    Resumed,
    /// A link to a relay or a peer is open.
    LinkUp {
        /// The link.
        link: LinkId,
        /// The kind of the link's other end.
        kind: LinkKind,
    },
    /// A link is closed, by either end.
    LinkDown {
        /// The link.
        link: LinkId,
    },
    /// An attempt to connect to an initial member at all its addresses has failed, or its link has
    /// closed: see [`Node::expect_dials`](crate::Node::expect_dials).
    DialEnded {
        /// The member's name.
        name: &'a str,
        /// The time since the attempt began, in milliseconds.
        took_ms: u64,
    },
    /// The send queue of a link is full. Its clients get no large answers until it has space.
    LinkFull {
        /// The link.
        link: LinkId,
    },
    /// The send queue of a link has space again.
    LinkWritable {
        /// The link.
        link: LinkId,
    },
    /// A frame has arrived.
    Frame {
        /// The link by which the frame has arrived.
        link: LinkId,
        /// The bytes of the frame.
        bytes: &'a [u8],
    },
    /// A client at this host has sent a message.
    Client {
        /// The client's session, by the host's number.
        session: u64,
        /// The client's message.
        message: ClientMessage,
    },
    /// This batch of log records and all before it are durable.
    Persisted {
        /// The batch's number.
        number: u64,
    },
    /// The last [`Output::Job`] is done, with this result.
    Done(Done),
    /// The password is hashed.
    Hashed(Hashing),
    /// The free space of the log has changed.
    FreeSpace {
        /// The number of bytes that fit for certain.
        bytes: u64,
        /// Whether the disk is full or nearly so, and only the reserve is left.
        low: bool,
    },
    /// A message from the sidecar, which follows another cluster or writes the archive.
    Sidecar(FromSidecar),
    /// Shut down gracefully: transfer leadership if this member leads, then return
    /// [`Output::Left`].
    Leave,
}

/// A task for the host.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a frame.
    Send {
        /// The link by which to send it.
        link: LinkId,
        /// The bytes of the frame.
        frame: Vec<u8>,
    },
    /// Close a link to a peer, after the frames that were sent before, and report
    /// [`Input::LinkDown`]. Links to relays are never closed, because other members use them, too.
    Close {
        /// The link.
        link: LinkId,
        /// The WebSocket's close code.
        code: CloseCode,
        /// The reason, as text.
        reason: String,
    },
    /// Make this batch durable, in order, then report [`Input::Persisted`].
    Persist(Batch),
    /// Run this job on the store's file without blocking the node, then report [`Input::Done`].
    /// Only one job runs at a time.
    Job(Job),
    /// Call [`Hashing::step`] without blocking the node until no rounds are left, then report
    /// [`Input::Hashed`]. There may be several at a time.
    Hash(Hashing),
    /// Send a message to a client at this host.
    Reply {
        /// The client's session.
        session: u64,
        /// The message.
        message: ServerMessage,
    },
    /// Pass a message to the sidecar. This output occurs only after the sidecar has announced its
    /// tasks.
    Sidecar(ToSidecar),
    /// The other members. Returned once the cluster has formed, and after each change.
    Peers {
        /// The addresses of each member, by name. A host that dials keeps links to them.
        urls: Vec<(String, Vec<String>)>,
        /// Whether some members are reachable only through a relay, or an invitation is open. If
        /// so, a server's built-in relay accepts members.
        has_relayed: bool,
        /// Whether this member connects to the relays of all servers, so that it is reachable
        /// through each of them.
        connects_to_relays: bool,
    },
    /// This member's status (role, term, indexes, peers) has changed.
    Report(MemberReport),
    /// The cluster has formed, now or before a restart.
    Formed(ClusterId),
    /// The node has shut down gracefully, and ignores all further inputs.
    Left,
    /// The node has stopped for this reason, because continuing would endanger the data. It ignores
    /// all further inputs.
    Halt(Reason),
}
