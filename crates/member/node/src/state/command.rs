//! The commands in log entries.

use api::maintenance::AlarmAction;
use api::member_keys::MemberKey;
use api::session::Request;
use prost::Message;

use crate::auth::AuthInfo;
use crate::consensus::request_id::RequestId;
use crate::state::membership::{Claim, StatusChange};

/// The payload of a log entry. Protobuf tags 4, 9 and 10 are reserved for
/// [`LevelChange`](crate::state::level::LevelChange), which is decoded from the same bytes.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Command {
    #[prost(message, required, tag = "1")]
    pub(crate) id: RequestId,
    /// A request that [changes](Request::is_change) something, or the renewal of a lease with
    /// `wall_ms`.
    #[prost(message, required, tag = "2")]
    pub(crate) request: Request,
    /// The user of the request, if permissions were checked when it was proposed.
    #[prost(message, optional, tag = "3")]
    pub(crate) auth: Option<AuthInfo>,
    /// Binds a data directory to a member; set instead of a request.
    #[prost(message, optional, tag = "5")]
    pub(crate) claim: Option<Claim>,
    /// Changes whether a member votes, and whether it is permanent or a guest; set instead of a
    /// request.
    #[prost(message, optional, tag = "6")]
    pub(crate) status_change: Option<StatusChange>,
    /// The wall time of the proposal, if the member sleeps: see [`crate::state::schedule`].
    #[prost(uint64, optional, tag = "7")]
    pub(crate) wall_ms: Option<u64>,
    /// Whether alarms and permissions are not checked when the request is applied. A member sets
    /// this for the requests of its schedule, for writes into the quota's reserve, and for the
    /// alarm of a full disk.
    #[prost(bool, tag = "8")]
    pub(crate) is_privileged: bool,
    /// The keys of members that had none; set instead of a request.
    #[prost(message, repeated, tag = "11")]
    pub(crate) enrolled: Vec<MemberKey>,
    /// The index that a member had applied when it decided to disarm an alarm. Only the leader
    /// reads it, before it appends the command.
    #[prost(uint64, optional, tag = "12")]
    pub(crate) decided_at: Option<u64>,
}

impl Command {
    /// Whether the schedule revokes a lease because its deadline has passed.
    pub(crate) fn is_lease_expiry(&self) -> bool {
        self.is_privileged && matches!(self.request, Request::LeaseRevoke(_))
    }

    /// Whether a member raises its alarm because its disk is full. Such an alarm is disarmed
    /// without an operator.
    pub(crate) fn is_disk_alarm(&self) -> bool {
        let Request::Alarm(alarm) = &self.request else { return false };
        self.is_privileged && alarm.action() == AlarmAction::Activate
    }
}
