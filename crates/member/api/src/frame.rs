//! Frames: the messages between members, relays and consoles. They have the same format on every
//! link.
//!
//! ```text
//!  byte 0        1 ..
//! ┌─────────┬──────────────────────────────────────────────┐
//! │ version │ Frame, in protobuf                           │
//! └─────────┴──────────────────────────────────────────────┘
//!
//!  tab                   hub                 tab
//!  member ──Register──► relay ◄──Register── member, console
//!         ◄─Attached───       ───Present──►                  the connected members
//!         ◄─Present────       ───Gone─────►
//!         ◄─Challenge──
//!         ──Proof─────►                                      the member has its key
//!         ──Roster────►                                      who may serve consoles
//!         ◄─Inquiry────
//!         ──InquiryAnswer─►                                  tells a removed member
//!         ──Peer──────────────────────────► member           routed by `Route`, body not read
//!         ──Report────►       ───Report───► console
//!         ◄─Client─────       ◄──Client──── console          routed by session, body not read
//!         ──Server────►       ───Server───► console          large ones in Pieces
//! ```
//!
//! The relay routes by `Route` and by `session` (one client's dialogue with one member). It decodes
//! a body only to detect the end of a session. Bodies: [`PeerBody`] in [`Frame::Peer`],
//! [`ClientMessage`](crate::session::ClientMessage) in [`Frame::Client`],
//! [`ServerMessage`](crate::session::ServerMessage) in [`Frame::Server`], each in protobuf.
//!
//! A later build may add fields and kinds of frames, which this build ignores.

use prost::Message;

use crate::ErrorKind;
use crate::borrowed::{Field, Value, borrowed_one_of, message_fields, pair_field};
use crate::identity::{Boot, ClusterId, Incarnation, RaftId};
use crate::limits;
use crate::member_keys::{PublicKey, Roster};
pub use crate::peer::{Answer, BootsAndTerms, Fingerprint, Hello, PeerBody};
use crate::report::MemberReport;
use crate::through::message_through;

/// The version of the frame format. It is raised when older builds would misread frames. Two builds
/// with different versions do not communicate.
pub const VERSION: u8 = 5;

borrowed_one_of! {
    /// A frame. Bodies are borrowed, so that forwarding a frame does not copy them.
    Frame<'a> {
        /// The first frame on a link to a relay. A member sends it again when its cluster has
        /// formed.
        Register(Register) = 1,
        /// The relay's answer to `Register`.
        Attached(Attached) = 2,
        /// A member is connected to the relay. After `Attached`, the relay sends one for each other
        /// member of the cluster.
        Present(MemberIdentity) = 3,
        /// A member has disconnected from the relay, and has not reconnected.
        Gone(MemberIdentity) = 4,
        /// A member's status, for the consoles of its cluster.
        Report(MemberReport) = 5,
        /// The members of the cluster, for a relay that has sent a `Challenge`.
        Roster(Roster) = 16,
        {
            /// The relay asks a member that has registered with a key to prove it.
            Challenge {
                /// The relay's key, which is new at each start.
                key: PublicKey = 1,
                /// A number that the relay uses only for this link.
                challenge: u64 = 2,
                /// Begins a [session](crate::noise::OrderedSession).
                initiation: &'a [u8] = 3,
            } = 14,
            /// The answer to `Challenge`.
            Proof {
                /// The [proof](crate::member_keys::KeyPair::relay_proof) that begins no session.
                proof: &'a [u8] = 1,
                /// The response to the initiation, in place of `proof`. Its payload is 1 if the
                /// member serves clients through this relay, and otherwise 0.
                response: &'a [u8] = 2,
            } = 15,
            /// Another frame, in the [session](crate::noise::OrderedSession) between a member and
            /// its relay.
            Encrypted {
                /// The first nonce.
                nonce: u64 = 1,
                /// The encrypted frame.
                sealed: &'a [u8] = 2,
            } = 17,
            /// From one member to another.
            Peer {
                /// The sender and the receiver.
                route: Route = 1,
                /// A [`PeerBody`].
                body: &'a [u8] = 2,
            } = 7,
            /// From a client to the member that serves its session.
            Client {
                /// The number of the session, which the client has chosen.
                session: u64 = 1,
                /// A [`ClientMessage`](crate::session::ClientMessage).
                body: &'a [u8] = 2,
            } = 8,
            /// From a member to a client.
            Server {
                /// The number of the session.
                session: u64 = 1,
                /// A [`ServerMessage`](crate::session::ServerMessage).
                body: &'a [u8] = 2,
            } = 9,
            /// A part of a `Server` body that is too large for one frame. The parts come in order,
            /// without other frames of the same session in between.
            Piece {
                /// The number of the session.
                session: u64 = 1,
                /// The next bytes of the body.
                body: &'a [u8] = 2,
                /// Whether this is the last part.
                last: bool = 3,
            } = 10,
            /// A console asks the relay to release the cluster's name, so that a new cluster can
            /// use it. The relay disconnects the `hosted` members, and refuses if any other member
            /// of the cluster is connected. A relay that is built into a server always refuses.
            Rebind {
                /// The names and boots (runs) of the old cluster's members in the console's page.
                /// Their connections must prove that they belong to that page.
                hosted: Vec<(String, Boot)> = 1,
            } = 11,
            /// The answer to `Rebind`.
            Rebound {
                /// The reason for a refusal; empty if the relay has released the name.
                reason: String = 1,
            } = 6,
            /// The relay refuses the link and is about to close it.
            Refused {
                /// The close code for the WebSocket.
                code: CloseCode = 1,
                /// The reason, as text.
                reason: String = 2,
                /// The kind of the reason: see [`Reason::received`](crate::Reason::received).
                kind: Option<ErrorKind> = 3,
            } = 12,
            /// Like `Peer`, but body and route are authenticated, and the body is encrypted. A
            /// cluster that uses such frames is called *private*.
            Sealed {
                /// The sender and the receiver.
                route: Route = 1,
                /// A [`PeerBody`], encrypted.
                body: &'a [u8] = 2,
            } = 13,
            /// A relay asks a member whether one that it turns away was removed.
            Inquiry {
                /// The relay's number for the connection that it turns away.
                conn: u64 = 1,
                /// The member that has registered on that connection.
                member: MemberIdentity = 2,
                /// The key with which it has registered.
                key: PublicKey = 3,
            } = 18,
            /// The answer to `Inquiry`.
            InquiryAnswer {
                /// The number in the inquiry.
                conn: u64 = 1,
                /// The frame that tells the member of its removal, and that only the owner of its
                /// key can read; empty if it is not known to be removed.
                notice: &'a [u8] = 2,
            } = 19,
        }
    }
}

/// Registers a client at a relay.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Register {
    /// The cluster's name.
    #[prost(string, tag = "1")]
    pub cluster: String,
    /// The build id of the registering page; empty if the client is not a page.
    #[prost(string, tag = "2")]
    pub build: String,
    /// The kind of client.
    #[prost(message, required, tag = "3")]
    pub who: ClientKind,
    /// The key of a member's directory. Consoles, and members that sleep, have none.
    #[prost(message, optional, tag = "4")]
    pub key: Option<PublicKey>,
}

/// The kind of client that registers at a relay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ClientKind {
    /// A member.
    Member(MemberIdentity),
    /// A client that is not a member. It can open sessions, and receives the members' reports.
    #[default]
    Console,
}

#[derive(Clone, PartialEq, Message)]
struct ClientKindWire {
    #[prost(message, optional, tag = "1")]
    member: Option<MemberIdentity>,
}

impl From<&ClientKind> for ClientKindWire {
    fn from(kind: &ClientKind) -> Self {
        match kind {
            ClientKind::Member(member) => Self { member: Some(member.clone()) },
            ClientKind::Console => Self { member: None },
        }
    }
}

impl From<ClientKindWire> for ClientKind {
    fn from(wire: ClientKindWire) -> Self {
        wire.member.map_or(Self::Console, Self::Member)
    }
}

message_through!(ClientKind, ClientKindWire);

/// A member, as it identifies itself to relays and peers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberIdentity {
    /// The member's name.
    pub name: String,
    /// A random id, generated when the member's data directory is created.
    pub incarnation: Incarnation,
    /// Identifies this start of the member. It changes with each restart.
    pub boot: Boot,
    /// The ids of the member's cluster and of the member, once the cluster has formed.
    pub formed: Option<(ClusterId, RaftId)>,
}

#[derive(Clone, PartialEq, Message)]
struct MemberIdentityWire {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, required, tag = "2")]
    incarnation: Incarnation,
    #[prost(message, required, tag = "3")]
    boot: Boot,
    #[prost(message, optional, tag = "4")]
    cluster: Option<ClusterId>,
    #[prost(message, optional, tag = "5")]
    raft: Option<RaftId>,
}

impl From<&MemberIdentity> for MemberIdentityWire {
    fn from(MemberIdentity { name, incarnation, boot, formed }: &MemberIdentity) -> Self {
        let (cluster, raft) = formed.unzip();
        Self { name: name.clone(), incarnation: *incarnation, boot: *boot, cluster, raft }
    }
}

impl From<MemberIdentityWire> for MemberIdentity {
    fn from(
        MemberIdentityWire { name, incarnation, boot, cluster, raft }: MemberIdentityWire,
    ) -> Self {
        // The decoder converts after each field, so keep one id even if the other has not come yet.
        let formed = match (cluster, raft) {
            (None, None) => None,
            (cluster, raft) => Some((cluster.unwrap_or_default(), raft.unwrap_or_default())),
        };
        Self { name, incarnation, boot, formed }
    }
}

message_through!(MemberIdentity, MemberIdentityWire);

/// The relay has registered the client.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Attached {
    /// The id of the cluster to which the requested name is bound, if that cluster has formed.
    #[prost(message, optional, tag = "1")]
    pub bound: Option<ClusterId>,
}

/// The sender and the receiver of a frame. Only handshakes are routed by name, because a member
/// does not know a peer's ids before the handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// By name.
    Names {
        /// The sender.
        from: String,
        /// The receiver.
        to: String,
    },
    /// By ids, between two members that have completed their handshake.
    Members {
        /// The members' cluster.
        cluster: ClusterId,
        /// The sender.
        from: RaftId,
        /// The sender's boot.
        from_boot: Boot,
        /// The receiver.
        to: RaftId,
        /// The receiver's boot.
        to_boot: Boot,
        /// The sequence number of the frame between these two boots, from 1. The receiver accepts
        /// each number only once.
        counter: u64,
    },
}

/// A route on the wire. `Route::Names` sets only the two names, `Route::Members` only the rest.
#[derive(Clone, PartialEq, Message)]
struct RouteWire {
    #[prost(string, tag = "1")]
    from_name: String,
    #[prost(string, tag = "2")]
    to_name: String,
    #[prost(message, optional, tag = "3")]
    cluster: Option<ClusterId>,
    #[prost(fixed64, tag = "4")]
    from: u64,
    #[prost(message, required, tag = "5")]
    from_boot: Boot,
    #[prost(fixed64, tag = "6")]
    to: u64,
    #[prost(message, required, tag = "7")]
    to_boot: Boot,
    #[prost(uint64, tag = "8")]
    counter: u64,
}

impl From<&Route> for RouteWire {
    fn from(route: &Route) -> Self {
        match route {
            Route::Names { from, to } => {
                Self { from_name: from.clone(), to_name: to.clone(), ..Self::default() }
            }
            Route::Members { cluster, from, from_boot, to, to_boot, counter } => Self {
                cluster: Some(*cluster),
                from: from.0,
                from_boot: *from_boot,
                to: to.0,
                to_boot: *to_boot,
                counter: *counter,
                ..Self::default()
            },
        }
    }
}

impl From<RouteWire> for Route {
    fn from(wire: RouteWire) -> Self {
        let RouteWire { from_name, to_name, cluster, from, from_boot, to, to_boot, counter } = wire;
        match cluster {
            None => Self::Names { from: from_name, to: to_name },
            Some(cluster) => {
                let from = RaftId(from);
                let to = RaftId(to);
                Self::Members { cluster, from, from_boot, to, to_boot, counter }
            }
        }
    }
}

impl Default for Route {
    fn default() -> Self {
        Self::Names { from: String::new(), to: String::new() }
    }
}

message_through!(Route, RouteWire);

message_fields!(FRAME_HEADER_BYTES: Register, Attached, Boot, Incarnation, MemberIdentity, Route);
message_fields!(FRAME_CONTROL_BYTES: MemberReport);

#[derive(Clone, PartialEq, Message)]
struct Hosted {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, required, tag = "2")]
    boot: Boot,
}

pair_field!(String, Boot, Hosted { name, boot });

impl Field<'_> for CloseCode {
    fn len(&self, number: u32) -> usize {
        (*self as u64).len(number)
    }

    fn encode_field(&self, number: u32, out: &mut Vec<u8>) {
        (*self as u64).encode_field(number, out);
    }

    fn merge_value(&mut self, value: Value<'_>) -> Option<()> {
        let Value::Number(number) = value else { return None };
        *self = Self::ALL.into_iter().find(|code| *code as u64 == number).unwrap_or_default();
        Some(())
    }
}

/// Why a link is closed. The numbers are WebSocket close codes of the private range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u16)]
pub enum CloseCode {
    /// A frame is invalid, or not allowed here. Unknown codes also decode to this variant.
    #[default]
    Malformed = 4001,
    /// A frame is larger than [`limits::FRAME_BYTES`].
    TooLarge = 4002,
    /// The cluster's name belongs to another cluster.
    Foreign = 4003,
    /// A member with this name and a different data directory is already connected.
    NameTaken = 4004,
    /// The page's build differs from the hub's, so the page must be reloaded.
    Reload = 4005,
    /// A newer connection of the same boot has replaced this connection.
    Replaced = 4006,
    /// The cluster's name was given to a new cluster.
    Rebound = 4007,
    /// The connection reads too slowly.
    Slow = 4008,
    /// The relay cannot serve more connections.
    Full = 4009,
    /// The relay cannot persist which cluster owns the name.
    Unsaved = 4010,
    /// The relay is built into a server, and the server's cluster has no open invitation.
    Uninvited = 4011,
}

impl CloseCode {
    const ALL: [Self; 11] = [
        Self::Malformed,
        Self::TooLarge,
        Self::Foreign,
        Self::NameTaken,
        Self::Reload,
        Self::Replaced,
        Self::Rebound,
        Self::Slow,
        Self::Full,
        Self::Unsaved,
        Self::Uninvited,
    ];
}

/// The reason why bytes cannot be decoded as a frame.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The frame is too large.
    #[error("frame of {0} bytes; the limit is {max}", max = limits::FRAME_BYTES)]
    TooLarge(usize),
    /// The frame has another version.
    #[error("frame of version {0}; this build supports version {VERSION}")]
    Version(u8),
    /// The bytes are not a valid frame.
    #[error("frame cannot be read: {0}")]
    Malformed(String),
}

impl FrameError {
    /// The code with which to close the link.
    pub fn close_code(&self) -> CloseCode {
        match self {
            Self::TooLarge(_) => CloseCode::TooLarge,
            Self::Version(_) => CloseCode::Reload,
            Self::Malformed(_) => CloseCode::Malformed,
        }
    }
}

impl<'a> Frame<'a> {
    /// The frame's bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VERSION];
        self.write(&mut out);
        out
    }

    /// Decodes a frame; bodies borrow from `bytes`.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, FrameError> {
        if bytes.len() > limits::FRAME_BYTES {
            return Err(FrameError::TooLarge(bytes.len()));
        }
        match bytes.split_first() {
            None => Err(FrameError::Malformed("it is empty".into())),
            Some((&VERSION, rest)) => Self::read(rest),
            Some((&version, _)) => Err(FrameError::Version(version)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity() -> MemberIdentity {
        MemberIdentity {
            name: "1".into(),
            incarnation: Incarnation(7),
            boot: Boot { counter: 1, nonce: 9 },
            formed: None,
        }
    }

    #[test]
    fn frames_round_trip() {
        let formed = MemberIdentity { formed: Some((ClusterId(7), RaftId(8))), ..identity() };
        let bytes = Frame::Present(formed.clone()).encode();
        assert_eq!(Frame::decode(&bytes), Ok(Frame::Present(formed)));
        let frame = Frame::Peer {
            route: Route::Names { from: "1".into(), to: "2".into() },
            body: b"opaque",
        };
        let bytes = frame.encode();
        assert_eq!(Frame::decode(&bytes), Ok(frame));
    }

    #[test]
    fn frames_have_a_fixed_encoding() {
        let register = Frame::Register(Register {
            cluster: "default".into(),
            build: String::new(),
            who: ClientKind::Console,
            key: None,
        });
        assert_eq!(register.encode(), b"\x05\x0a\x0b\x0a\x07default\x1a\x00");
        let client = Frame::Client { session: 300, body: b"ab" };
        assert_eq!(client.encode(), b"\x05\x42\x07\x08\xac\x02\x12\x02ab");
    }

    #[test]
    fn unknown_fields_and_frames_are_ignored() {
        // A `Client` frame with an unknown field 15, then a frame of the unknown kind 99.
        let client = b"\x05\x42\x08\x08\x07\x12\x02ab\x78\x01";
        assert_eq!(Frame::decode(client), Ok(Frame::Client { session: 7, body: b"ab" }));
        assert_eq!(Frame::decode(b"\x05\x9a\x06\x01x"), Ok(Frame::Unknown));
    }

    #[test]
    fn invalid_frames_are_refused() {
        assert_eq!(Frame::decode(&[]).unwrap_err().close_code(), CloseCode::Malformed);
        assert_eq!(Frame::decode(&[9, 1]).unwrap_err(), FrameError::Version(9));
        let mut truncated = Frame::Present(identity()).encode();
        truncated.pop();
        assert_eq!(Frame::decode(&truncated).unwrap_err().close_code(), CloseCode::Malformed);
        let large = vec![VERSION; limits::FRAME_BYTES + 1];
        assert_eq!(Frame::decode(&large).unwrap_err().close_code(), CloseCode::TooLarge);
        let at_limit = vec![VERSION; limits::FRAME_BYTES];
        assert!(!matches!(Frame::decode(&at_limit), Err(FrameError::TooLarge(_))));
    }
}
