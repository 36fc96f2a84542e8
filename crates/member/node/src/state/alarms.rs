//! Alarms, such as NOSPACE and CORRUPT. They are part of the replicated state.

use api::identity::RaftId;
use api::kv::{RequestOp, ResponseHeader, TxnRequest};
use api::maintenance::{AlarmAction, AlarmMember, AlarmRequest, AlarmResponse, AlarmType};
use api::session::Request;
use api::status_lines::AlarmStatus;
use api::{Error, Result};
use prost::Message;

use crate::sorted;

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Alarms {
    /// Invariant: sorted, without duplicates.
    #[prost(message, repeated, tag = "1")]
    raised: Vec<AlarmMember>,
    /// The members that have raised their NOSPACE alarm themselves, for their disks. No result of
    /// an entry depends on this list: members may differ in it, because 0.5.0 does not save it.
    #[prost(fixed64, repeated, tag = "2")]
    for_disk: Vec<u64>,
}

impl Alarms {
    /// The alarms from a backup or an older format.
    pub(crate) fn from_list(mut alarms: Vec<AlarmMember>) -> Self {
        api::sort::by(&mut alarms, Ord::cmp);
        alarms.dedup();
        Self { raised: alarms, for_disk: Vec::new() }
    }

    /// Returns, raises or clears alarms.
    pub(crate) fn apply(&mut self, request: &AlarmRequest) -> AlarmResponse {
        let alarm = AlarmMember { member_id: request.member_id, alarm: request.alarm };
        if request.action() != AlarmAction::Get && request.alarm() == AlarmType::NoSpace {
            self.for_disk.retain(|member| *member != request.member_id);
        }
        let alarms = match request.action() {
            AlarmAction::Get => self.matching(request),
            // As in etcd, the type NONE is accepted and has no effect.
            _ if request.alarm() == AlarmType::None => Vec::new(),
            AlarmAction::Activate => {
                self.raise(alarm);
                vec![alarm]
            }
            AlarmAction::Deactivate => {
                self.raised.extract_if(.., |raised| *raised == alarm).collect()
            }
        };
        AlarmResponse { header: ResponseHeader::default(), alarms }
    }

    /// Raises a member's NOSPACE alarm for its disk. If the alarm is raised already, it keeps its
    /// cause.
    pub(crate) fn raise_for_disk(&mut self, member_id: u64) {
        let alarm = AlarmMember { member_id, alarm: AlarmType::NoSpace.into() };
        if self.raise(alarm) {
            self.for_disk.push(member_id);
        }
    }

    /// Adds an alarm. Returns false if it was raised already.
    fn raise(&mut self, alarm: AlarmMember) -> bool {
        let Err(index) = self.raised.binary_search(&alarm) else { return false };
        sorted::insert(&mut self.raised, index, alarm, |a, b| a < b);
        true
    }

    /// Records that a member's NOSPACE alarm, if it is raised, is for its disk.
    pub(crate) fn mark_for_disk(&mut self, member: RaftId) {
        let is_raised = self.members_with(AlarmType::NoSpace).any(|id| id == member.0);
        if is_raised && !self.is_for_disk(member) {
            self.for_disk.push(member.0);
        }
    }

    /// Whether a member has raised its NOSPACE alarm for its disk, and nobody has raised it since.
    pub(crate) fn is_for_disk(&self, member: RaftId) -> bool {
        self.for_disk.contains(&member.0)
    }

    fn matching(&self, request: &AlarmRequest) -> Vec<AlarmMember> {
        let member =
            |alarm: &AlarmMember| request.member_id == 0 || request.member_id == alarm.member_id;
        let any_type = request.alarm() == AlarmType::None;
        let kind = |alarm: &AlarmMember| any_type || request.alarm == alarm.alarm;
        self.raised.iter().filter(|alarm| member(alarm) && kind(alarm)).copied().collect()
    }

    /// Refuses an operation that the raised alarms forbid. The rules depend on the cluster's
    /// [level](crate::state::level) (its feature version), so all members decide alike.
    pub(crate) fn check(&self, request: &Request, level: u32) -> Result<()> {
        let is_blocked = match request {
            // Alarms can always be cleared.
            Request::Alarm(_) => false,
            _ => level < LEVEL_AUTH_WHILE_CORRUPT || changes_data(request),
        };
        if is_blocked && self.has(AlarmType::Corrupt) {
            return Err(Error::Corrupt);
        }
        match self.has(AlarmType::NoSpace) && needs_space(request) {
            true => Err(Error::NoSpace),
            false => Ok(()),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.raised.is_empty()
    }

    /// Whether any member has this kind of alarm.
    pub(crate) fn has(&self, alarm: AlarmType) -> bool {
        self.members_with(alarm).next().is_some()
    }

    /// The ids of the members that have this kind of alarm.
    pub(crate) fn members_with(&self, alarm: AlarmType) -> impl Iterator<Item = u64> {
        self.raised.iter().filter(move |it| it.alarm() == alarm).map(|it| it.member_id)
    }

    pub(crate) fn is_raised(&self, alarm: AlarmMember) -> bool {
        self.raised.binary_search(&alarm).is_ok()
    }

    /// One line for each alarm, in the format of etcd's `StatusResponse.errors`.
    pub(crate) fn errors(&self) -> impl Iterator<Item = String> {
        self.raised.iter().map(|raised| {
            AlarmStatus { member_id: Some(raised.member_id), alarm: raised.alarm() }.to_string()
        })
    }
}

/// The first cluster level at which CORRUPT allows logins and changes of users and roles, as in
/// etcd.
const LEVEL_AUTH_WHILE_CORRUPT: u32 = 4;

fn changes_data(request: &Request) -> bool {
    matches!(
        request,
        Request::Put(_)
            | Request::DeleteRange(_)
            | Request::Txn(_)
            | Request::Compact(_)
            | Request::LeaseGrant(_)
            | Request::LeaseRevoke(_)
    )
}

/// Whether an operation grows the store permanently. A deletion does not, because a compaction can
/// free its space.
pub(crate) fn needs_space(request: &Request) -> bool {
    match request {
        Request::Put(_) | Request::LeaseGrant(_) => true,
        Request::Txn(txn) => has_put(txn),
        Request::Follow(part) => !part.rows.is_empty() || part.slice.is_some(),
        _ => false,
    }
}

fn has_put(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        RequestOp::Put(_) => true,
        RequestOp::Txn(txn) => has_put(txn),
        RequestOp::Range(_) | RequestOp::DeleteRange(_) | RequestOp::Nothing => false,
    })
}

#[cfg(test)]
mod tests {
    use api::auth::AuthUserDeleteRequest;
    use api::kv::PutRequest;

    use super::*;

    #[test]
    fn an_imported_list_has_each_alarm_once() {
        let alarm = |member_id| AlarmMember { member_id, alarm: AlarmType::NoSpace.into() };
        let alarms = Alarms::from_list(vec![alarm(2), alarm(1), alarm(2)]);
        assert_eq!(alarms.members_with(AlarmType::NoSpace).collect::<Vec<_>>(), [1, 2]);
    }

    #[test]
    fn a_corrupt_cluster_refuses_changes_of_data_but_not_of_users() {
        let mut alarms = Alarms::default();
        let raise = AlarmRequest { action: 1, member_id: 3, alarm: AlarmType::Corrupt.into() };
        alarms.apply(&raise);
        let put = Request::Put(PutRequest::default());
        let users = Request::UserDelete(AuthUserDeleteRequest::default());
        let before = LEVEL_AUTH_WHILE_CORRUPT - 1;
        for (request, level, result) in [
            (&put, LEVEL_AUTH_WHILE_CORRUPT, Err(Error::Corrupt)),
            (&users, LEVEL_AUTH_WHILE_CORRUPT, Ok(())),
            // Below that level CORRUPT blocks user changes, too, to match older builds.
            (&users, before, Err(Error::Corrupt)),
            (&Request::Alarm(raise), before, Ok(())),
        ] {
            assert_eq!(alarms.check(request, level), result, "{request:?} at level {level}");
        }
    }
}
