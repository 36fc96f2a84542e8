//! Chooses the member that serves a session, by the members' last status reports.
//!
//! A member is *cut off* if it has no leader while another member has one, or if another member has
//! the leader of a later term. Its sessions then [move](crate::session).

use std::cmp::Reverse;

use api::report::Role;

use crate::room::{Member, Room};

impl Room {
    /// Chooses the member for a new session: by the term of its leader, then by [`preference`],
    /// then by oldest connection. Members with a full queue rank last, and strangers are never
    /// chosen.
    pub(crate) fn choose_member(&self) -> Option<u64> {
        let rank = |conn: u64, member: &Member| {
            (member.full, Reverse(term_of_leader(member)), preference(member), conn)
        };
        let trusted = self.members.iter().filter(|(conn, _)| self.is_trusted(**conn));
        let best = trusted.min_by_key(|(conn, member)| rank(**conn, member));
        best.map(|(conn, _)| *conn)
    }

    pub(crate) fn is_cut_off(&self, conn: u64) -> bool {
        let Some(member) = self.members.get(&conn) else { return false };
        self.members.iter().any(|(conn, other)| {
            !other.full && is_ahead_of(other, member) && self.is_trusted(*conn)
        })
    }
}

/// The term of the leader that a member is, or follows.
pub(crate) fn term_of_leader(member: &Member) -> Option<u64> {
    let (report, _) = member.report.as_ref().filter(|_| member.identity.formed.is_some())?;
    let follows = report.role == Role::Follower && report.leader.is_some();
    (follows || report.role == Role::Leader).then_some(report.term)
}

/// Whether a member has a leader that `other` lacks.
fn is_ahead_of(member: &Member, other: &Member) -> bool {
    let (Some(term), Some((report, _))) = (term_of_leader(member), &other.report) else {
        return false;
    };
    // A guest at rest gets no heartbeats, so it still names a leader that the voters have lost.
    let is_current = !member.is_observer() || other.is_observer();
    term > report.term || is_current && term_of_leader(other).is_none()
}

/// Ranks a member by its role; lower is better.
fn preference(member: &Member) -> u8 {
    match member.report.as_ref().map(|(report, _)| &report.role) {
        Some(Role::Refused(_) | Role::Halted(_)) => 3,
        _ if member.identity.formed.is_none() => 2,
        Some(Role::Leader) => 0,
        _ => 1,
    }
}
