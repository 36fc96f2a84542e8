//! The identity of a member. A data directory that was wiped, copied or rolled back must never act
//! as the original member, so an identity is more than a name:
//!
//! ```text
//!  name "2" ──┐
//!             ├─ formation list ──► ClusterId ─┐
//!  Incarnation┘ (all names and                 ├──► RaftId
//!   (random, of   incarnations)    Incarnation ┘
//!   a directory)
//!
//!  Boot = (counter, nonce): one run of a member on its directory. A directory keeps the nonces
//!  of its boots, so a copy that was started separately is distinguished from the original.
//! ```

use prost::Message;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::member_keys::PublicKey;
use crate::through::message_through;

/// The random id of a data directory, generated when the directory is created. A member with a new
/// directory counts as a different member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Incarnation(pub u128);

#[derive(Clone, Copy, PartialEq, Message)]
struct WireIncarnation {
    #[prost(fixed64, tag = "1")]
    high: u64,
    #[prost(fixed64, tag = "2")]
    low: u64,
}

impl From<&Incarnation> for WireIncarnation {
    fn from(Incarnation(number): &Incarnation) -> Self {
        Self { high: (number >> 64) as u64, low: *number as u64 }
    }
}

impl From<WireIncarnation> for Incarnation {
    fn from(WireIncarnation { high, low }: WireIncarnation) -> Self {
        Self(u128::from(high) << 64 | u128::from(low))
    }
}

message_through!(Incarnation, WireIncarnation);

/// One run of a member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
pub struct Boot {
    /// Counts the boots on a data directory, from 1.
    #[prost(uint64, tag = "1")]
    pub counter: u64,
    /// A random number, generated at the start of the boot.
    #[prost(fixed64, tag = "2")]
    pub nonce: u64,
}

/// The id of a cluster: a hash of its token and its members' names and incarnations. Never 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
pub struct ClusterId(#[prost(fixed64, tag = "1")] pub u64);

/// The id of a member in raft and in etcd's API; never 0. It is a hash of the cluster id and either
/// the member's incarnation or the request that added the member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
pub struct RaftId(#[prost(fixed64, tag = "1")] pub u64);

/// Prints ids as etcd does: lower-case hex without leading zeros.
impl std::fmt::Display for ClusterId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl std::fmt::Display for RaftId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// An initial member, as listed in a [`Formation`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message, Serialize, Deserialize)]
pub struct InitialMember {
    /// The member's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The id of the member's data directory when the cluster formed.
    #[prost(message, required, tag = "2")]
    pub incarnation: Incarnation,
    /// The URLs at which peers reach the member, if the proposer of the list knew them.
    #[prost(string, repeated, tag = "3")]
    #[serde(default)]
    pub peer_urls: Vec<String>,
    /// The key of the member's data directory, if the cluster's initial level has keys.
    #[prost(message, optional, tag = "4")]
    #[serde(skip)]
    pub key: Option<PublicKey>,
}

/// The list of members with which a cluster forms. It never changes. The id of the cluster is the
/// hash of token, names and incarnations.
#[derive(Clone, PartialEq, Eq, Message, Serialize, Deserialize)]
pub struct Formation {
    /// The `--initial-cluster-token`. It distinguishes clusters whose members have the same names.
    #[prost(string, tag = "1")]
    pub token: String,
    /// The initial members that form the cluster. Invariant: sorted by name, each name once.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<InitialMember>,
    /// The cluster's initial feature level (like etcd's cluster version). All members support it.
    #[prost(uint32, tag = "3")]
    #[serde(default)]
    pub level: u32,
    /// The 16-byte key of a private cluster; otherwise empty. Members of a private cluster encrypt
    /// the messages that they send through relays, and serve no clients through relays.
    #[prost(bytes = "vec", tag = "4")]
    #[serde(default)]
    pub key: Vec<u8>,
    /// Initial members that were not connected when a majority agreed on the list. Their
    /// incarnations are 0. The cluster admits each of them when it connects.
    #[prost(message, repeated, tag = "5")]
    #[serde(default)]
    pub absent: Vec<InitialMember>,
    /// If the cluster began with a backup, a digest of its revisions, leases and users. The token
    /// has the digest of its rows. 0 otherwise, and in clusters of earlier releases.
    #[prost(fixed64, tag = "6")]
    #[serde(default)]
    pub backup: u64,
}

/// Identifies a history among those with the same cluster id. Copies of directories lead to several
/// of them: by `--force-new-cluster`, or if the data of an etcd is taken over twice.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct HistoryOrigin {
    /// A random number; 0 until a cluster of an earlier release, or of etcd, has agreed on one.
    #[prost(fixed64, tag = "1")]
    pub id: u64,
    /// The number of times that a member was forced to continue this history alone.
    #[prost(uint32, tag = "2")]
    pub forks: u32,
    /// The index of the last entry by which the last forced member has removed the others; 0 until
    /// it has removed all.
    #[prost(uint64, tag = "3")]
    pub forked_at: u64,
}

impl HistoryOrigin {
    /// Whether the logs of two members may meet. A member without an origin may still learn it from
    /// the log, unless that is a fork's: all members of a fork get it when they are admitted.
    pub fn matches(self, other: Self) -> bool {
        self.forks == other.forks && (self.id == other.id || self.id == 0 || other.id == 0)
    }
}

impl Formation {
    /// The id of the cluster that this list forms.
    pub fn cluster_id(&self) -> ClusterId {
        let mut hash = Sha256::new();
        hash.update(b"kvorum cluster 1");
        update_str(&mut hash, &self.token);
        for member in &self.members {
            update_str(&mut hash, &member.name);
            hash.update(member.incarnation.0.to_be_bytes());
        }
        ClusterId(first_u64(hash))
    }

    /// The raft id of an initial member.
    pub fn raft_id(&self, member: &InitialMember) -> RaftId {
        let mut hash = Sha256::new();
        hash.update(b"kvorum member 1");
        hash.update(self.cluster_id().0.to_be_bytes());
        update_str(&mut hash, &member.name);
        hash.update(member.incarnation.0.to_be_bytes());
        RaftId(first_u64(hash))
    }

    /// The key of a private cluster.
    pub fn cluster_key(&self) -> Option<u128> {
        self.key.as_slice().try_into().ok().map(u128::from_be_bytes)
    }

    /// The initial member with this name.
    pub fn member(&self, name: &str) -> Option<&InitialMember> {
        self.members.iter().find(|m| m.name == name)
    }
}

impl ClusterId {
    /// The raft id for a member that `member add` creates, derived from the id of that request.
    pub fn added_member(self, request: (RaftId, u64, u64)) -> RaftId {
        let mut hash = Sha256::new();
        hash.update(b"kvorum member 2");
        let (RaftId(member), nonce, sequence) = request;
        for number in [self.0, member, nonce, sequence] {
            hash.update(number.to_be_bytes());
        }
        RaftId(first_u64(hash))
    }

    /// The raft id of a member that has joined by an invitation, derived from its incarnation.
    pub fn invited_member(self, incarnation: Incarnation) -> RaftId {
        let mut hash = Sha256::new();
        hash.update(b"kvorum member 3");
        hash.update(self.0.to_be_bytes());
        hash.update(incarnation.0.to_be_bytes());
        RaftId(first_u64(hash))
    }
}

/// Hashes a string with a length prefix, so that different lists of strings hash differently.
fn update_str(hash: &mut Sha256, s: &str) {
    hash.update((s.len() as u64).to_be_bytes());
    hash.update(s.as_bytes());
}

/// Truncates a hash to an id. It is never 0, which means "none" to raft and to etcd's clients.
fn first_u64(hash: Sha256) -> u64 {
    let digest = hash.finalize();
    let bytes = digest.first_chunk::<8>().expect("SHA-256 gives 32 bytes");
    u64::from_be_bytes(*bytes).max(1)
}
