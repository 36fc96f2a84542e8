//! The replicated state besides keys and leases: alarms, users, members and the cluster's level
//! (its feature version). It is saved with the *base*, the on-disk part of the store.

use api::Result;
use mvcc::base::Summary;
use prost::Message;

use crate::auth::Users;
use crate::config::StartError;
use crate::consensus::log::LogPosition;
use crate::state::alarms::Alarms;
use crate::state::followed::Followed;
use crate::state::membership::Members;

/// The state as it is saved with each base. The store treats it as opaque bytes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AppliedState {
    /// The last entry whose changes are in the base.
    #[prost(message, required, tag = "1")]
    pub(crate) applied: LogPosition,
    #[prost(message, required, tag = "2")]
    pub(crate) alarms: Alarms,
    /// Users and roles; `None` before their first change.
    #[prost(message, optional, tag = "3")]
    pub(crate) users: Option<Users>,
    #[prost(uint32, tag = "4")]
    pub(crate) level: u32,
    /// The members; `None` until the first membership change.
    #[prost(message, optional, tag = "5")]
    pub(crate) members: Option<Members>,
    /// The cluster that this cluster follows or has followed as a replica, if any.
    #[prost(message, optional, tag = "6")]
    pub(crate) followed: Option<Followed>,
    /// The [schedule](crate::maintenance::schedule) of a member that sleeps: for each lease, its id
    /// and then its deadline.
    #[prost(fixed64, repeated, tag = "7")]
    pub(crate) deadlines: Vec<u64>,
    /// The revision for the schedule's next compaction.
    #[prost(int64, tag = "8")]
    pub(crate) mark_revision: i64,
    /// A time at which that revision was the newest.
    #[prost(uint64, tag = "9")]
    pub(crate) mark_ms: u64,
    /// The id of the origin on which the cluster has agreed, if it formed without one.
    #[prost(fixed64, tag = "10")]
    pub(crate) origin: u64,
}

impl AppliedState {
    /// The state of a base that was restored from a backup. The backup counts as one log entry.
    pub(crate) fn restored(applied: LogPosition, users: Users) -> Self {
        Self { applied, users: Some(users), ..Self::default() }
    }

    /// Decodes the state that is saved with a base.
    pub(crate) fn of(summary: &Summary) -> Result<Self, StartError> {
        Self::decode(&*summary.applied_state)
            .map_err(|error| StartError::Corrupt(format!("invalid state in the store: {error}")))
    }

    /// A sample with all fields set, except for the schedule's.
    #[cfg(feature = "testing")]
    pub(crate) fn sample() -> Self {
        let mut alarms = Alarms::default();
        alarms.apply(&api::maintenance::AlarmRequest { action: 1, member_id: 3, alarm: 1 });
        Self {
            applied: LogPosition { index: 1, term: 2 },
            alarms,
            users: Some(Users::sample()),
            level: 4,
            members: Some(Members::sample()),
            followed: Some(Followed::sample()),
            ..Self::default()
        }
    }

    pub(crate) fn into_parts(self) -> (Alarms, Users, Members) {
        (self.alarms, self.users.unwrap_or_default(), self.members.unwrap_or_default())
    }
}
