//! The keys by which members prove who they are. Each data directory has a private key for X25519
//! (RFC 7748), and the cluster replicates the public halves in its list of members.
//!
//! ```text
//!  A's private key + B's public key ─┐
//!                                    ├─► a secret that only A and B can compute
//!  B's private key + A's public key ─┘
//! ```

use std::fmt;

use prost::Message;
use sha2::{Digest as _, Sha256};
use x25519_dalek::StaticSecret;

use crate::identity::RaftId;
use crate::through::message_through;

/// The public half of a [`KeyPair`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublicKey(pub [u8; 32]);

#[derive(Clone, PartialEq, Message)]
struct WireKey {
    #[prost(bytes = "vec", tag = "1")]
    bytes: Vec<u8>,
}

impl From<&PublicKey> for WireKey {
    fn from(key: &PublicKey) -> Self {
        Self { bytes: key.0.to_vec() }
    }
}

/// A key of another length becomes zero, with which no secret is ever shared.
impl From<WireKey> for PublicKey {
    fn from(wire: WireKey) -> Self {
        Self(wire.bytes.try_into().unwrap_or_default())
    }
}

message_through!(PublicKey, WireKey);

/// The private key of a data directory or a relay, with its public half.
#[derive(Clone)]
pub struct KeyPair {
    private: StaticSecret,
    public: PublicKey,
}

impl KeyPair {
    /// The pair with this private key.
    #[must_use]
    pub fn new(private: [u8; 32]) -> Self {
        let private = StaticSecret::from(private);
        Self { public: PublicKey(x25519_dalek::PublicKey::from(&private).to_bytes()), private }
    }

    /// Makes a pair from a secret that a host has drawn at random, and the name of its owner.
    #[must_use]
    pub fn derive(secret: u128, owner: &[u8]) -> Self {
        Self::new(digest(&[b"kvorum private key 1", &secret.to_be_bytes(), owner]))
    }

    /// The private key, for the data directory.
    #[must_use]
    pub fn private(&self) -> [u8; 32] {
        self.private.to_bytes()
    }

    /// The public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.public
    }

    /// The secret that this pair shares with the owner of `other`. `None` if that key is a point of
    /// small order, for which anybody could compute the secret.
    #[must_use]
    pub fn shared(&self, other: PublicKey) -> Option<[u8; 32]> {
        let shared = self.private.diffie_hellman(&other.0.into());
        shared.was_contributory().then(|| shared.to_bytes())
    }

    /// A member's answer to the challenge of a relay, if both are in one process. One of the two
    /// calls it with the other's key. A member that `serves` no clients through the relay gives
    /// another answer.
    #[must_use]
    pub fn relay_proof(&self, other: PublicKey, challenge: u64, serves: bool) -> Option<[u8; 32]> {
        let shared = self.shared(other)?;
        let challenge = challenge.to_be_bytes();
        Some(digest(&[b"kvorum relay proof 1", &shared, &challenge, &[serves.into()]]))
    }
}

/// Does not show the private key.
impl fmt::Debug for KeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyPair({:?})", self.public)
    }
}

/// A hash of these parts, each with its length. Hashing twice prevents length extension attacks.
#[must_use]
pub fn digest(parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    Sha256::digest(hash.finalize()).into()
}

/// The started members of a cluster with their keys, as of one entry of its log.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Roster {
    /// The index of that entry. Of two rosters of one history, the higher index is the newer.
    #[prost(uint64, tag = "1")]
    pub index: u64,
    /// The members; empty until the cluster's level has keys.
    #[prost(message, repeated, tag = "2")]
    pub members: Vec<MemberKey>,
}

/// A member in a [`Roster`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct MemberKey {
    /// The member's raft id.
    #[prost(message, required, tag = "1")]
    pub id: RaftId,
    /// The member's name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The member's key; `None` if it joined below level 8, and has not enrolled one.
    #[prost(message, optional, tag = "3")]
    pub key: Option<PublicKey>,
}

/// What a [`Roster`] says about a peer that claims to be a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// The peer has that member's key, or no key is known that it would have to have.
    Member,
    /// That member has another key or name.
    Impostor,
    /// There is no such member, or it has joined later.
    Unknown,
}

impl Roster {
    /// The member with this id.
    #[must_use]
    pub fn get(&self, id: RaftId) -> Option<&MemberKey> {
        self.members.iter().find(|member| member.id == id)
    }

    /// Whether a member has enrolled just this key.
    #[must_use]
    pub fn has_key(&self, id: RaftId, key: Option<PublicKey>) -> bool {
        key.is_some() && self.get(id).is_some_and(|member| member.key == key)
    }

    /// Judges a peer that gives this id and name, and has this key.
    #[must_use]
    pub fn trust(&self, id: RaftId, name: &str, key: PublicKey) -> Trust {
        match self.get(id) {
            None if self.members.is_empty() => Trust::Member,
            None => Trust::Unknown,
            Some(member) if member.name == name && member.key.is_none_or(|known| known == key) => {
                Trust::Member
            }
            Some(_) => Trust::Impostor,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_two_owners_compute_a_shared_secret() {
        let [a, b, c] = [b"a", b"b", b"c"].map(|owner| KeyPair::derive(1, owner));
        assert_eq!(a.shared(b.public()), b.shared(a.public()));
        assert_ne!(a.shared(b.public()), c.shared(b.public()));
        assert_ne!(a.relay_proof(b.public(), 1, true), a.relay_proof(b.public(), 2, true));
        assert_eq!(KeyPair::new(a.private()).public(), a.public());
    }

    #[test]
    fn a_key_of_small_order_or_another_length_shares_no_secret() {
        let pair = KeyPair::derive(1, b"a");
        let short = PublicKey::decode(&*WireKey { bytes: vec![7; 31] }.encode_to_vec());
        assert_eq!(pair.shared(short.expect("decode the key")), None);
        let mut one = [0; 32];
        one[0] = 1;
        assert_eq!(pair.shared(PublicKey(one)), None);
    }
}
