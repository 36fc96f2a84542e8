//! The messages of etcd's Cluster service, with etcd's fields and numbers. Fields from number 100
//! on are Kvorum's extensions, mostly for [invitations](Invitation).

use bytes::Bytes;
use prost::Message;
use sha2::{Digest, Sha256};

use crate::identity::Incarnation;
use crate::kv::ResponseHeader;
use crate::member_keys::{PublicKey, digest};

/// The end of the placeholder URL of a member that is only reachable through a relay.
pub const RELAY_URL_SUFFIX: &str = ".relay:2380";

/// A member of the cluster.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Member {
    /// The member's raft id.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The member's name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The URLs at which peers reach the member.
    #[prost(string, repeated, tag = "3")]
    pub peer_urls: Vec<String>,
    /// The URLs at which clients reach the member.
    #[prost(string, repeated, tag = "4")]
    pub client_urls: Vec<String>,
    /// Whether the member has no vote.
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
    /// Whether the member is a guest: a browser tab or script that has joined by an invitation, and
    /// may leave at any time. Not in etcd.
    #[prost(bool, tag = "100")]
    pub is_guest: bool,
    /// Whether the member has started, but has no [key](crate::member_keys) yet. Not in etcd.
    #[prost(bool, tag = "101")]
    pub lacks_key: bool,
}

/// Lists the members.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct MemberListRequest {
    /// Whether to read linearizably. Otherwise the member answers from its local state.
    #[prost(bool, tag = "1")]
    pub linearizable: bool,
}

/// The answer to a [`MemberListRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberListResponse {
    /// The standard header, with revision 0 as in etcd.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// All members, by id.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
    /// The invitations that can still be used, without their keys. Not in etcd.
    #[prost(message, repeated, tag = "100")]
    pub invitations: Vec<Invitation>,
}

/// An invitation: a secret key with which new members can join. Not in etcd, where each member is
/// added beforehand.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Invitation {
    /// The id, which the cluster assigns. `member remove` with this id removes the invitation.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The secret key, of [`KEY_BYTES`](Self::KEY_BYTES) bytes. If it is empty in a request, the
    /// cluster generates one. A private cluster (one that encrypts its relayed traffic) appends its
    /// encryption key in the answer.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// The number of members that can still join with this invitation; 0 counts as 1.
    #[prost(uint32, tag = "3")]
    pub uses: u32,
    /// The lease whose expiry ends the invitation; 0 if the invitation never expires. The id of a
    /// lease [for an invitation](crate::lease::LeaseGrantRequest::of_invitation) also has a
    /// deadline, which no restart or change of leader moves.
    #[prost(int64, tag = "4")]
    pub lease: i64,
    /// Whether every member that joins with this invitation, even a server, becomes a learner.
    #[prost(bool, tag = "5")]
    pub is_learner: bool,
    /// Whether guests that join with this invitation may vote. The leader lets a guest vote only
    /// while the other voters would have a majority without it.
    #[prost(bool, tag = "6")]
    pub votes: bool,
}

impl Invitation {
    /// The length of a key.
    pub const KEY_BYTES: usize = 16;

    /// The length of the checksum in a [marked](Self::marked) key.
    const MARK_BYTES: usize = 3;

    /// Formats a key as hex, for the URL of an invitation.
    #[must_use]
    pub fn text(key: &[u8]) -> String {
        key.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Parses the hex key of an invitation, which a private cluster's key may follow.
    #[must_use]
    pub fn read(text: &str) -> Option<(u128, Option<u128>)> {
        let parse = |hex: &str| {
            let has_key_length = hex.len() == 2 * Self::KEY_BYTES;
            has_key_length.then(|| u128::from_str_radix(hex, 16).ok()).flatten()
        };
        let (invitation, cluster) = text.split_at_checked(2 * Self::KEY_BYTES)?;
        match cluster {
            "" => Some((parse(invitation)?, None)),
            cluster => Some((parse(invitation)?, Some(parse(cluster)?))),
        }
    }

    /// The warning that a removed member can return by the invitations with these ids.
    #[must_use]
    pub fn warning(ids: impl Iterator<Item = u64>) -> Option<String> {
        let ids: Vec<String> = ids.map(|id| format!("{id:x}")).collect();
        let (noun, pronoun) = if ids.len() == 1 { ("", "it") } else { ("s", "them") };
        (!ids.is_empty()).then(|| {
            format!(
                "This member knows the open invitation{noun} {}, and can join again until you \
                 revoke {pronoun}.",
                ids.join(", ")
            )
        })
    }

    /// The response to a challenge, which proves knowledge of the key without revealing it. With
    /// the `newcomer`'s public key it is of no use to a relay that sees it. Members of earlier
    /// releases know it only without.
    #[must_use]
    pub fn proof(
        key: &[u8],
        challenge: u64,
        incarnation: Incarnation,
        newcomer: PublicKey,
    ) -> [u8; 32] {
        let mut hash = Sha256::new();
        hash.update(b"kvorum invitation 1");
        hash.update(key);
        hash.update(challenge.to_be_bytes());
        hash.update(incarnation.0.to_be_bytes());
        hash.update(newcomer.0);
        // Hashing twice prevents length extension attacks.
        Sha256::digest(hash.finalize()).into()
    }

    /// What the cluster sends with its admission, to prove that it has made the invitation.
    #[must_use]
    pub fn receipt(key: &[u8], newcomer: PublicKey) -> Vec<u8> {
        digest(&[b"kvorum receipt 1", key, &newcomer.0])[..Self::KEY_BYTES].to_vec()
    }

    /// Marks a key as that of a cluster which sends a [receipt](Self::receipt), as none does below
    /// level 8. The last bytes become a checksum of the others.
    #[must_use]
    pub fn marked(key: &[u8]) -> Bytes {
        let (random, mark) = key.split_at(key.len().saturating_sub(Self::MARK_BYTES));
        [random, &digest(&[b"kvorum mark 1", random])[..mark.len()]].concat().into()
    }
}

/// Adds a member.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberAddRequest {
    /// The URLs at which peers will reach the new member.
    #[prost(string, repeated, tag = "1")]
    pub peer_urls: Vec<String>,
    /// Whether the new member is a learner.
    #[prost(bool, tag = "2")]
    pub is_learner: bool,
    /// The invitation to create, instead of adding a known member. Not in etcd.
    #[prost(message, optional, tag = "100")]
    pub invitation: Option<Invitation>,
    /// The `--max-learners` of the member that received the request; 0 stands for
    /// [`LEARNERS`](crate::limits::LEARNERS). Not in etcd, and ignored if a client sets it.
    #[prost(uint32, tag = "101")]
    pub max_learners: u32,
}

/// The answer to a [`MemberAddRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberAddResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The new member.
    #[prost(message, optional, tag = "2")]
    pub member: Option<Member>,
    /// All members, including the new one.
    #[prost(message, repeated, tag = "3")]
    pub members: Vec<Member>,
    /// The new invitation with its key, if the request creates one. Not in etcd.
    #[prost(message, optional, tag = "100")]
    pub invitation: Option<Invitation>,
}

/// Removes a member.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct MemberRemoveRequest {
    /// The member's raft id.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// The answer to a [`MemberRemoveRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberRemoveResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The remaining members.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
    /// The open invitations whose keys the removed member may have, without the keys. Not in etcd.
    #[prost(message, repeated, tag = "100")]
    pub invitations: Vec<Invitation>,
}

/// Changes the URLs at which peers reach a member.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberUpdateRequest {
    /// The member's raft id.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// The member's new URLs.
    #[prost(string, repeated, tag = "2")]
    pub peer_urls: Vec<String>,
}

/// The answer to a [`MemberUpdateRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberUpdateResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// All members.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
}

/// Promotes a learner to a voter.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct MemberPromoteRequest {
    /// The member's raft id.
    #[prost(uint64, tag = "1")]
    pub id: u64,
}

/// The answer to a [`MemberPromoteRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberPromoteResponse {
    /// The standard header.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// All members.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<Member>,
}
