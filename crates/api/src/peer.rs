//! The messages between members, inside of [`Frame::Peer`](crate::frame::Frame::Peer).

use prost::Message;

use crate::Error;
use crate::bootstrap::{Proposal, Vote};
use crate::borrowed::{borrowed_one_of, message_fields, pair_field};
use crate::frame::{FrameError, MemberIdentity};
use crate::identity::{Boot, Formation, Incarnation};

borrowed_one_of! {
    /// A message from member to member. Relays do not read it.
    ///
    /// `Hello`, `Formation`, `Proposal`, `Vote`, `Refused` and `Admitted` are routed by names, all
    /// others by members. When a follower's log is too far behind to be caught up, it gets a
    /// snapshot of the store in pieces:
    ///
    /// ```text
    ///  leader                                   follower
    ///  ├──Offer{id, raft's message}──────────────►│  repeated until the follower asks
    ///  │◄─Ask{id, from: 0.0, anew}────────────────┤  repeated if no piece arrives
    ///  ├──Piece{id, from 0.0, next 7.0, rows}────►│  written to a new generation
    ///  │◄─Ask{id, from: 7.0}──────────────────────┤  has all rows before 7.0
    ///  ├──Piece{id, from 7.0, next 9.0, rows}────►│  several pieces are in flight
    ///  ├──Piece{id, from 9.0, rows}──────────────►│  the last: checked, then passed to raft
    /// ```
    PeerBody<'a> {
        /// See [`Hello`].
        Hello(Hello) = 1,
        /// The list that forms the cluster.
        Formation(Formation) = 2,
        /// Asks an initial member for its vote on that list.
        Proposal(Proposal) = 15,
        /// The answer to a `Proposal`.
        Vote(Vote) = 16,
        /// Messages of raft, each in raft's own protobuf.
        Raft(Vec<&'a [u8]>) = 4,
        {
            /// The receiver's directory does not belong to the member that it claims to be.
            Refused {
                /// The directory that is refused.
                incarnation: Incarnation = 1,
                /// The run that is refused.
                boot: Boot = 2,
                /// What happened and what can be done.
                reason: String = 3,
                /// Whether the member was removed from the cluster. It then stops, and cannot
                /// return.
                removed: bool = 4,
            } = 3,
            /// Writes for the leader to propose, if it still leads in `term`.
            Forward {
                /// The term in which the sender believes the receiver to lead.
                term: u64 = 1,
                /// The commands, each in the node's own form.
                commands: Vec<&'a [u8]> = 2,
            } = 5,
            /// Offers a snapshot of the store, whose pieces the receiver can request.
            Offer {
                /// The leader's term, which is unique to this run of this member.
                id: u64 = 1,
                /// raft's own message, without data.
                message: &'a [u8] = 2,
            } = 6,
            /// Requests the pieces of a snapshot from a position on. The sender has all earlier
            /// pieces.
            Ask {
                /// The id of the `Offer`.
                id: u64 = 1,
                /// The position: main and sub revision.
                from: (i64, u32) = 2,
                /// Whether to send again from this position, because pieces were lost.
                anew: bool = 3,
            } = 7,
            /// A piece of a snapshot.
            Piece {
                /// The id of the `Offer`.
                id: u64 = 1,
                /// The position at which the piece begins.
                from: (i64, u32) = 2,
                /// The position at which the next piece begins; `None` for the last piece.
                next: Option<(i64, u32)> = 3,
                /// The rows, in the store's encoding.
                rows: &'a [u8] = 4,
                /// The summary of the store from which the rows were read.
                summary: &'a [u8] = 5,
            } = 8,
            /// A forwarded write was dropped, because there is no space for it. It is not in any
            /// log, and never will be.
            NoSpace {
                /// The term in which the write was forwarded.
                term: u64 = 1,
                /// The nonce of the run that forwarded the write.
                nonce: u64 = 2,
                /// The number of the write.
                sequence: u64 = 3,
            } = 9,
            /// The free space of the sender's log: little, or again enough. A leader accepts no
            /// write for which a member has no space. This is repeated while space is short.
            FreeSpace {
                /// The number of bytes that certainly fit.
                bytes: u64 = 1,
            } = 10,
            /// Requests that only the leader can answer although they need no log entry. The sender
            /// repeats those that are not answered.
            LeaderRequests {
                /// The requests, each encoded as a [`Call`](crate::session::Call) with an id that
                /// the sender has chosen.
                calls: Vec<&'a [u8]> = 1,
            } = 11,
            /// The answer to one of the `LeaderRequests`.
            Answered {
                /// The answer, encoded as an [`Answer`](crate::session::Answer).
                answer: &'a [u8] = 1,
            } = 12,
            /// The receiver's directory was admitted to the cluster.
            Admitted {
                /// The member's raft id.
                member: u64 = 1,
                /// The list by which the cluster has formed.
                formation: Formation = 2,
            } = 13,
            /// A forwarded command was refused. It is not in any log, and never will be.
            Declined {
                /// The term in which the command was forwarded.
                term: u64 = 1,
                /// The nonce of the run that forwarded the command.
                nonce: u64 = 2,
                /// The number of the command.
                sequence: u64 = 3,
                /// The reason.
                error: Error = 4,
            } = 14,
        }
    }
}

message_fields!(Error, Formation, Hello, Proposal, Vote);

/// A position in the store's history.
#[derive(Clone, PartialEq, Message)]
struct LogPosition {
    #[prost(int64, tag = "1")]
    main: i64,
    #[prost(uint32, tag = "2")]
    sub: u32,
}

pair_field!(i64, u32, LogPosition { main, sub });

/// A message of the handshake between two members. Each member answers the other's challenge, so a
/// late or copied hello has no effect.
///
/// ```text
///  A                                        B
///  │ Hello{challenge a}                     │
///  ├───────────────────────────────────────►│
///  │      Hello{challenge b, answer a+proof}│
///  │◄───────────────────────────────────────┤
///  │ A has verified B, and syncs this       │
///  │ Hello{answer b+proof, accepted}        │
///  ├───────────────────────────────────────►│ B has verified A
///  │                       Hello{accepted}  │
///  │◄───────────────────────────────────────┤
/// ```
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Hello {
    /// The cluster's name, for members that have not formed.
    #[prost(string, tag = "1")]
    pub cluster_name: String,
    /// The token, for members that have not formed.
    #[prost(string, tag = "2")]
    pub token: String,
    /// The sender.
    #[prost(message, required, tag = "3")]
    pub me: MemberIdentity,
    /// The run of the receiver, if the sender knows it. A member and a copy of its directory have
    /// the same name.
    #[prost(message, optional, tag = "4")]
    pub to: Option<Boot>,
    /// The URLs at which clients reach the sender, for the list of members; empty in a tab.
    #[prost(string, repeated, tag = "5")]
    pub client_urls: Vec<String>,
    /// The sender's last log index, which reveals a directory that was rolled back.
    #[prost(uint64, tag = "6")]
    pub last_index: u64,
    /// The challenge that the receiver is to answer.
    #[prost(fixed64, tag = "7")]
    pub challenge: u64,
    /// The counter of the receiver's highest boot that the sender knows, or 0. The receiver proves
    /// its identity with the nonce of that boot.
    #[prost(uint64, tag = "8")]
    pub seen_counter: u64,
    /// The answer to the receiver's last challenge.
    #[prost(message, optional, tag = "9")]
    pub answer: Option<Answer>,
    /// The run of the receiver that the sender has accepted.
    #[prost(message, optional, tag = "10")]
    pub accepted: Option<Boot>,
    /// Whether the sender knows that the receiver has accepted it. This hello then needs no answer.
    #[prost(bool, tag = "11")]
    pub sure: bool,
    /// The level of the sender's build: which logs and stores it can read.
    #[prost(uint32, tag = "12")]
    pub level: u32,
    /// The URLs at which peers reach the sender. By them the cluster recognises a member that was
    /// added and has not started yet.
    #[prost(string, repeated, tag = "13")]
    pub peer_urls: Vec<String>,
    /// Whether the sender belongs to no cluster, and wants to join one that has formed.
    #[prost(bool, tag = "14")]
    pub joins: bool,
    /// The answer to the receiver's challenge with the key of an invitation: see
    /// [`Invitation::proof`](crate::cluster::Invitation::proof). Empty without an invitation.
    /// Before the challenge is known, any bytes show that there is one.
    #[prost(bytes = "vec", tag = "15")]
    pub invitation: Vec<u8>,
    /// Whether a sender that joins by invitation is a permanent member, as a server is, or a guest,
    /// which may leave at any time.
    #[prost(bool, tag = "16")]
    pub is_permanent: bool,
    /// The name of the sender that clients see, if its host has given it another name.
    #[prost(string, tag = "17")]
    pub shown_name: String,
}

/// Proves that the hello is recent, and that the directory had the boot that the receiver knows.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Answer {
    /// The challenge that is answered.
    #[prost(fixed64, tag = "1")]
    pub challenge: u64,
    /// The nonce of the requested boot; 0 if the directory has no such boot, or none was requested.
    #[prost(fixed64, tag = "2")]
    pub proof: u64,
}

impl<'a> PeerBody<'a> {
    /// The body's bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write(&mut out);
        out
    }

    /// Decodes a body, which borrows from `bytes`.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, FrameError> {
        Self::read(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_round_trip() {
        let bodies = [
            PeerBody::Raft(vec![b"one", b"", b"three"]),
            PeerBody::Forward { term: 3, commands: vec![b"a", b"b"] },
            PeerBody::Ask { id: 1, from: (-7, 9), anew: true },
            PeerBody::Piece { id: 1, from: (1, 0), next: None, rows: b"rows", summary: b"" },
            PeerBody::Piece { id: 1, from: (1, 0), next: Some((2, 5)), rows: b"", summary: b"s" },
            PeerBody::FreeSpace { bytes: u64::MAX },
        ];
        for body in bodies {
            assert_eq!(PeerBody::decode(&body.encode()), Ok(body.clone()));
        }
    }
}
