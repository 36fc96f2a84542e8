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
//! A server's relay takes the roster only from that server's member. A hub takes the first one from
//! any member of the cluster that owns the name, and keeps it until the hub ends.

use api::frame::Frame;
use api::limits;
use api::member_keys::{PublicKey, Roster};

use crate::io::AccessPolicy;
use crate::outputs::{Outputs, Refusal};
use crate::room::Room;

/// The key with which a connection has registered.
#[derive(Clone, Copy)]
pub(crate) struct NamedKey {
    key: PublicKey,
    is_proven: bool,
    /// Whether the proof also says that the member serves clients here.
    serves: bool,
}

impl Room {
    /// Asks a member that registers with a key to prove it, if this relay checks keys.
    pub(crate) fn challenge(&mut self, conn: u64, key: Option<PublicKey>, out: &mut Outputs) {
        if let Some((own, key)) = self.key_pair.as_ref().zip(key) {
            self.keys.insert(conn, NamedKey { key, is_proven: false, serves: false });
            out.send(conn, &Frame::Challenge { key: own.public(), challenge: conn });
        }
    }

    pub(crate) fn check_proof(
        &mut self,
        conn: u64,
        proof: &[u8],
        out: &mut Outputs,
    ) -> Result<(), Refusal> {
        let wrong = || Refusal::malformed("a wrong proof");
        let named = self.keys.get_mut(&conn).filter(|named| !named.is_proven).ok_or_else(wrong)?;
        // The connection gets only one try, so the time of the comparison tells nothing.
        let is_right = |serves: &bool| {
            let own = self.key_pair.as_ref();
            own.and_then(|own| own.relay_proof(named.key, conn, *serves))
                .is_some_and(|p| p == proof)
        };
        let serves = [true, false].into_iter().find(is_right).ok_or_else(wrong)?;
        (named.is_proven, named.serves) = (true, serves);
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
    /// all members, and a server's relay only that server's.
    pub(crate) fn is_trusted(&self, conn: u64) -> bool {
        if self.roster.members.is_empty() {
            return self.policies.get(&conn) != Some(&AccessPolicy::OfServer);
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
