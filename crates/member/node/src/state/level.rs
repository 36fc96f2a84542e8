//! The level of a cluster: a feature version that determines which operations and fields its log
//! and store may contain.
//!
//! Protobuf skips fields that a build does not know, so members with different builds could apply
//! an entry differently. Therefore each build and each cluster has a level:
//!
//! ```text
//!  hellos ──► the leader collects the level of every member's build
//!               └─ all are above the cluster's level ──► an entry raises it; it never decreases
//!
//!  a request above the cluster's level   is refused with etcd's "not capable"
//!  an entry above the build's level      halts the member before it is applied
//!  a store above the build's level       keeps the member from starting
//! ```

use api::session::Request;
use api::{Message, Result};

use crate::host::config::StartError;

/// The level of release 0.6.0. Older builds are refused, so every member knows the requests up to
/// this level. A cluster may still have a lower one: that of old data, or of a take-over from etcd.
const OLDEST_BUILD: u32 = 8;

/// One predicate for each level above [`OLDEST_BUILD`]. It returns whether a request uses an
/// operation or a field that this level introduced, even inside a transaction. Only append to this
/// list: released builds rely on its order.
const ADDED: &[fn(&Request) -> bool] = &[];

/// The first level at which members have [keys](api::member_keys).
pub(crate) const KEYS: u32 = 8;

/// The first level at which histories have an origin, and members compare their data.
pub(crate) const ORIGINS: u32 = 7;

/// The first level at which members distinguish guests.
pub(crate) const GUESTS: u32 = 4;

/// The level of this build.
pub const LEVEL: u32 = OLDEST_BUILD + ADDED.len() as u32;

/// The level that a request needs.
pub(crate) fn level_of(request: &Request) -> u32 {
    match (ADDED.iter().rposition(|holds| holds(request)), request) {
        (Some(index), _) => OLDEST_BUILD + 1 + index as u32,
        // Below this level, a guest would count as a permanent member.
        (None, Request::MemberAdd(add)) if add.invitation.is_some() => GUESTS,
        (None, _) => 1,
    }
}

/// Validates the cluster's level `agreed` against the build's level `known`, and returns it. An
/// `agreed` of 0 (never set) means level 1.
pub(crate) fn check_level(agreed: u32, known: u32) -> Result<u32, StartError> {
    match agreed <= known {
        true => Ok(agreed.max(1)),
        false => Err(StartError::OldBuild { agreed, known }),
    }
}

/// The kind of a comparison of the members' data.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(crate) struct Checkpoint {
    /// Whether all members take part, and not only the voters and those that have asked for it.
    #[prost(bool, tag = "1")]
    pub(crate) is_for_all: bool,
    /// Whether a difference raises the alarm CORRUPT.
    #[prost(bool, tag = "2")]
    pub(crate) raises_alarm: bool,
}

#[cfg(test)]
mod tests {
    use api::cluster::{Invitation, MemberAddRequest};

    use super::{GUESTS, level_of};

    #[test]
    fn a_cluster_of_old_data_adds_members_before_it_invites_guests() {
        let add = |invitation| MemberAddRequest { invitation, ..<_>::default() }.into();
        assert_eq!(level_of(&add(None)), 1);
        assert_eq!(level_of(&add(Some(Invitation::default()))), GUESTS);
    }
}
