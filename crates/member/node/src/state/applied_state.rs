//! The replicated state besides keys and leases: alarms, users, members and the cluster's level
//! (its feature version). It is saved with the *base*, the on-disk part of the store.

use api::{Bytes, Result};
use mvcc::base::Summary;
use prost::Message;
use prost::encoding::{decode_varint, encode_varint};

use crate::auth::Users;
use crate::consensus::log::LogPosition;
use crate::host::config::StartError;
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
    /// What releases up to 0.5.0 wrote in place of `deadline_offsets`: for each lease, its id and
    /// then its deadline, as a packed list of `fixed64`.
    #[prost(bytes = "bytes", tag = "7")]
    pub(crate) deadline_pairs: Bytes,
    /// The revision for the schedule's next compaction.
    #[prost(int64, tag = "8")]
    pub(crate) mark_revision: i64,
    /// A time at which that revision was the newest.
    #[prost(uint64, tag = "9")]
    pub(crate) mark_ms: u64,
    /// The id of the origin on which the cluster has agreed, if it formed without one.
    #[prost(fixed64, tag = "10")]
    pub(crate) origin: u64,
    /// The [schedule](crate::state::schedule) of a member that sleeps: a varint for each
    /// lease of the base, in the order of their ids. It is the time from `deadline_base` to the
    /// deadline, or 0 for none.
    #[prost(bytes = "bytes", tag = "11")]
    pub(crate) deadline_offsets: Bytes,
    /// A time before all deadlines.
    #[prost(uint64, tag = "12")]
    pub(crate) deadline_base: u64,
}

impl AppliedState {
    /// The state of a base that was restored from a backup. The backup counts as one log entry.
    pub(crate) fn restored(applied: LogPosition, users: Users) -> Self {
        Self { applied, users: Some(users), ..Self::default() }
    }

    /// Decodes the state that is saved with a base.
    pub(crate) fn of(summary: &Summary) -> Result<Self, StartError> {
        Self::decode(summary.applied_state.clone())
            .map_err(|error| StartError::Corrupt(format!("invalid state in the store: {error}")))
    }

    /// The leases that have a deadline, with it. `ids` are all leases of the base, in order.
    pub(crate) fn deadlines(
        &self,
        ids: impl Iterator<Item = i64>,
    ) -> impl Iterator<Item = (i64, u64)> {
        let pairs = self.deadline_pairs.as_chunks::<8>().0.as_chunks().0.iter();
        let pairs = pairs.map(|[id, at]| (i64::from_le_bytes(*id), u64::from_le_bytes(*at)));
        let mut offsets = &*self.deadline_offsets;
        let offsets = ids.map_while(move |id| Some((id, decode_varint(&mut offsets).ok()?)));
        let dated = offsets.filter(|(_, offset)| *offset > 0);
        pairs.chain(dated.map(|(id, offset)| (id, self.deadline_base.saturating_add(offset))))
    }

    /// Saves the deadlines of some of the leases `ids`. Both are in the order of the ids.
    pub(crate) fn set_deadlines(
        &mut self,
        ids: impl Iterator<Item = i64>,
        deadlines: impl Iterator<Item = (i64, u64)> + Clone,
    ) {
        let Some(earliest) = deadlines.clone().map(|(_, at)| at).min() else { return };
        let mut bytes = Vec::new();
        self.deadline_base = earliest.saturating_sub(1);
        let mut deadlines = deadlines.peekable();
        for id in ids {
            let dated = deadlines.next_if(|(dated, _)| *dated == id);
            encode_varint(dated.map_or(0, |(_, at)| at - self.deadline_base), &mut bytes);
        }
        self.deadline_offsets = bytes.into();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_are_read_back_from_both_forms() {
        // Every other lease has no deadline.
        let ids = || -5..100;
        let deadline = |id: i64| 1_800_000_000_000 + (id * 7919).rem_euclid(1 << 30) as u64;
        let deadlines = ids().step_by(2).map(|id| (id, deadline(id)));
        let mut written = AppliedState::default();
        written.set_deadlines(ids(), std::iter::empty());
        assert!(written == AppliedState::default(), "leases without deadlines take no space");
        written.set_deadlines(ids(), deadlines.clone());
        let pairs = deadlines.clone().flat_map(|(id, at)| [id.to_le_bytes(), at.to_le_bytes()]);
        let old = AppliedState { deadline_pairs: pairs.flatten().collect(), ..<_>::default() };
        for state in [written, old] {
            let read = AppliedState::decode(&*state.encode_to_vec()).unwrap();
            assert!(read.deadlines(ids()).eq(deadlines.clone()));
        }
    }
}
