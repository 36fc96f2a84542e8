//! Whom this member trusts: the newest [`Roster`] that it knows.
//!
//! The replicated list of members is not enough. It is old while a member replays or fetches the
//! log, and the leader that has the rest may not be in it.
//!
//! ```text
//!  an admission ────────┐
//!  each applied change ─┴─► its own roster, in the log ─┐
//!                                                       ├─► trust in a peer
//!  a member that is in that roster ─► a newer one ──────┘
//! ```

use api::Message as _;
use api::identity::RaftId;
use api::member_keys::{PublicKey, Roster, Trust};
use wal::Record;

use crate::clock::Time;
use crate::slot;
use crate::state::level;
use crate::state::replicated::Replicated;

/// The minimum time between two requests for a newer roster.
const ASK_INTERVAL_MS: u64 = 300;

#[derive(Default)]
pub(crate) struct Rosters {
    own: Roster,
    /// A newer roster, and the member that has sent it. It counts while that one is a member.
    vouched: Option<(RaftId, Roster)>,
    /// The index up to which this member knows the members by itself.
    known_until: u64,
    asked_at: Option<Time>,
}

impl Rosters {
    pub(crate) fn new(own: Roster) -> Self {
        Self { known_until: own.index, own, ..Self::default() }
    }

    pub(crate) fn own(&self) -> &Roster {
        &self.own
    }

    /// The record that saves this member's own roster.
    pub(crate) fn record(&self) -> Record {
        slot::record(slot::ROSTER, self.own.encode_to_vec())
    }

    /// Follows the replicated state, unless that is older. Returns whether trust may have changed.
    pub(crate) fn follow(&mut self, state: &Replicated) -> bool {
        if state.level < level::KEYS || state.applied < self.own.index {
            return false;
        }
        self.known_until = state.applied;
        let has_changed = !state.members.are_in(&self.own);
        if has_changed {
            self.own = state.members.roster(state.applied);
        }
        let is_void = |(by, roster): &mut (RaftId, Roster)| {
            roster.index <= state.applied || self.own.get(*by).is_none()
        };
        self.vouched.take_if(is_void).is_some() || has_changed
    }

    /// Judges a peer that gives this id and name, and has this key.
    pub(crate) fn trust(&self, id: RaftId, name: &str, key: PublicKey) -> Trust {
        let is_settled = self.own.get(id).is_some_and(|member| member.key.is_some());
        match &self.vouched {
            Some((_, newer)) if !is_settled && newer.get(id).is_some() => {
                newer.trust(id, name, key)
            }
            _ => self.own.trust(id, name, key),
        }
    }

    /// Whether a member has enrolled just this key.
    pub(crate) fn has_key(&self, id: RaftId, key: PublicKey) -> bool {
        let key = Some(key);
        self.own.has_key(id, key) || self.vouched.iter().any(|(_, newer)| newer.has_key(id, key))
    }

    /// The index for a request for a newer roster, unless the last one was just sent.
    pub(crate) fn ask(&mut self, now: Time) -> Option<u64> {
        let is_due = self.asked_at.is_none_or(|at| at + ASK_INTERVAL_MS <= now);
        is_due.then(|| {
            self.asked_at = Some(now);
            self.known_until
        })
    }

    /// Takes the roster that a peer has sent, if it is newer, and the peer is a member with a key.
    pub(crate) fn take_vouched(&mut self, by: RaftId, roster: Roster) -> bool {
        let newest = self.vouched.as_ref().map_or(0, |(_, roster)| roster.index);
        let is_taken = self.own.get(by).is_some_and(|member| member.key.is_some())
            && roster.index > newest.max(self.known_until)
            && roster.members.len() <= api::limits::MEMBERS;
        if is_taken {
            self.vouched = Some((by, roster));
        }
        is_taken
    }
}
