//! Tells a cluster's members from strangers. Anybody can register under a member's name and ids,
//! but only the member can prove its [key](api::member_keys). A stranger replaces no member's
//! connection, and gets no requests of consoles, which may hold passwords.
//!
//! ```text
//!  member                       relay
//!  ├──Register{key}────────────►│
//!  │◄─Challenge─────────────────┤
//!  ├──Proof────────────────────►│  replaces the member's older connection
//!  ├──Roster───────────────────►│  taken from the members of the last one
//! ```
//!
//! Challenge and proof are a handshake of Noise, which begins a [session](OrderedSession).
//!
//! A server's relay takes the roster only from that server's member. A hub takes the first one from
//! any member of the cluster that owns the name, and keeps it until the hub ends.

use api::frame::Frame;
use api::limits;
use api::member_keys::{KeyPair, PublicKey, Roster};
use api::noise::{Entropy, Initiator, OrderedSession, StaticKeys};

use crate::io::AccessPolicy;
use crate::outputs::{Outputs, Refusal};
use crate::room::Room;

/// The key with which a connection has registered.
pub(crate) struct NamedKey {
    pub(crate) key: PublicKey,
    pub(crate) challenge: u64,
    /// The handshake that the challenge has begun, until the member answers.
    handshake: Option<Initiator>,
    is_proven: bool,
    /// Whether the proof also says that the member serves clients here.
    serves: bool,
}

impl NamedKey {
    /// Asks a connection to prove a key. The member gets `payload` with the challenge.
    pub(crate) fn challenge(
        conn: u64,
        ((own, entropy), key): (&(KeyPair, Entropy), PublicKey),
        payload: &[u8],
        out: &mut Outputs,
    ) -> Self {
        let challenge = entropy.number() | OrderedSession::CHALLENGE_BIT;
        let prologue = OrderedSession::prologue(challenge);
        let begun =
            StaticKeys::new(own, key).and_then(|keys| keys.initiate(entropy, &prologue, payload));
        let (handshake, initiation) = begun.unzip();
        let initiation = &initiation.unwrap_or_default();
        out.send(conn, &Frame::Challenge { key: own.public(), challenge, initiation });
        Self { key, challenge, handshake, is_proven: false, serves: false }
    }

    /// Checks a response by Noise, and begins the session. Returns the rest of its payload.
    pub(crate) fn finish(
        &mut self,
        conn: u64,
        response: &[u8],
        out: &mut Outputs,
    ) -> Result<Vec<u8>, Refusal> {
        let handshake = self.handshake.take().ok_or_else(wrong)?;
        let (session, payload) = handshake.finish(response).map_err(|_| wrong())?;
        out.begin_session(conn, session);
        (self.is_proven, self.serves) = (true, payload.first() == Some(&1));
        Ok(payload.get(1..).unwrap_or_default().to_vec())
    }
}

fn wrong() -> Refusal {
    Refusal::malformed("a wrong proof")
}

/// The frame inside an encrypted one, decoded from `buffer`. Any other frame is returned as it is,
/// unless it should have been encrypted.
pub(crate) fn decrypt<'a>(
    conn: u64,
    frame: Frame<'a>,
    buffer: &'a mut Vec<u8>,
    out: &mut Outputs,
) -> Result<Frame<'a>, Refusal> {
    let forged = || Refusal::malformed("a frame that is not of this connection's session");
    match (frame, out.sessions.get_mut(&conn)) {
        (Frame::Encrypted { nonce, sealed }, Some(session)) => {
            *buffer = session.open(nonce, sealed).ok_or_else(forged)?;
            let inner = Frame::decode(buffer).map_err(|_| forged())?;
            Ok(if OrderedSession::protects(&inner) { inner } else { Frame::Unknown })
        }
        (frame, Some(_)) if OrderedSession::protects(&frame) => Err(forged()),
        (frame, _) => Ok(frame),
    }
}

impl Room {
    /// Asks a member that registers with a key to prove it, if this relay checks keys.
    pub(crate) fn challenge(&mut self, conn: u64, key: Option<PublicKey>, out: &mut Outputs) {
        if let Some(keys) = self.key_pair.as_ref().zip(key) {
            self.keys.insert(conn, NamedKey::challenge(conn, keys, &[], out));
        }
    }

    pub(crate) fn check_proof(
        &mut self,
        conn: u64,
        (proof, response): (&[u8], &[u8]),
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        let named = self.keys.get_mut(&conn).ok_or_else(wrong)?;
        if response.is_empty() {
            named.handshake.take().ok_or_else(wrong)?;
            let (own, _) = self.key_pair.as_ref().ok_or_else(wrong)?;
            // The connection gets only one try, so the time of the comparison tells nothing.
            let is_right = |serves: &bool| {
                own.relay_proof(named.key, named.challenge, *serves)
                    .is_some_and(|right| right == proof)
            };
            named.serves = [true, false].into_iter().find(is_right).ok_or_else(wrong)?;
            named.is_proven = true;
        } else {
            named.finish(conn, response, out)?;
        }
        if let Some(identity) = self.members.get(&conn).map(|member| member.identity.clone()) {
            let report = self.replace_older(conn, &identity, out);
            if let Some(member) = self.members.get_mut(&conn) {
                member.report = member.report.take().or(report);
            }
        }
        Ok(())
    }

    /// Whether a connection may replace an older one that has registered the same boot.
    pub(crate) fn may_replace(&self, new: u64, old: u64) -> bool {
        self.keys.get(&old).is_none_or(|old| self.proven_key(new) == Some(old.key))
    }

    /// Whether the member on a connection has its key in the roster. Without a roster, a hub trusts
    /// all members that owe it no proof, and a server's relay only that server's.
    pub(crate) fn is_trusted(&self, conn: u64) -> bool {
        if self.roster.members.is_empty() {
            let owes_proof = self.keys.get(&conn).is_some_and(|named| !named.is_proven);
            return !owes_proof && self.policies.get(&conn) != Some(&AccessPolicy::OfServer);
        }
        let formed = self.identity_of(conn).and_then(|identity| identity.formed);
        formed.is_some_and(|(_, id)| self.roster.has_key(id, self.serving_key(conn)))
    }

    /// Takes a roster, if it is the newest and comes from a member that is known to be one.
    pub(crate) fn take_roster(&mut self, conn: u64, roster: Roster) {
        let cluster = self.identity_of(conn).and_then(|identity| identity.formed).map(|ids| ids.0);
        let is_source = !self.public
            && self.policies.get(&conn) != Some(&AccessPolicy::OfServer)
            && cluster.is_some_and(|cluster| self.owner() == Some(cluster))
            && self.serving_key(conn).is_some()
            && self.is_trusted(conn);
        let is_valid = (1..=limits::MEMBERS).contains(&roster.members.len())
            && roster.members.iter().all(|m| m.name.chars().count() <= limits::MEMBER_NAME_CHARS);
        if is_source && is_valid && roster.index >= self.roster.index {
            self.roster = roster;
        }
    }

    fn serving_key(&self, conn: u64) -> Option<PublicKey> {
        self.keys.get(&conn).filter(|named| named.serves).map(|named| named.key)
    }

    fn proven_key(&self, conn: u64) -> Option<PublicKey> {
        self.keys.get(&conn).filter(|named| named.is_proven).map(|named| named.key)
    }
}
