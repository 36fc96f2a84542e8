//! What a log entry says, and its bytes. Only this module sees the stored fields.
//!
//! ```text
//!  entry ──parse──► LogEntry ─┬─ TermStart
//!                             ├─ Level
//!                             └─ Command ── Kind: Write, Expiry, DiskAlarm, Claim, …
//! ```
//!
//! Protobuf lets any fields be set together, and all members must give such bytes the same meaning,
//! whatever their versions. So the order of the cases in [`LogEntry::parse`] and in
//! [`CommandFields::classify`] is a part of the format.

use api::auth::AuthenticateRequest;
use api::maintenance::AlarmAction;
use api::member_keys::MemberKey;
use api::session::Request;
use prost::{DecodeError, Message};
use raft::eraftpb::{ConfChange, Entry, EntryType};

use crate::auth::AuthInfo;
use crate::consensus::request_id::RequestId;
use crate::state::level::Checkpoint;
use crate::state::membership::{Claim, StatusChange};

/// The content of an entry of the log.
#[expect(clippy::large_enum_variant, reason = "a box would cost each write an allocation")]
pub(crate) enum LogEntry {
    /// The empty entry with which a leader begins its term.
    TermStart,
    /// Raises the cluster's [level](crate::state::level), or only uses it for a checkpoint.
    Level {
        level: u32,
        /// The id of the history's origin, in the entry by which a cluster reaches
        /// [`ORIGINS`](crate::state::level::ORIGINS); otherwise 0.
        origin: u64,
        /// Set if members compare their data at this entry.
        checkpoint: Option<Checkpoint>,
    },
    Command(Command),
}

/// A request of a client, or a change by the cluster itself.
pub(crate) struct Command {
    pub(crate) id: RequestId,
    pub(crate) kind: Kind,
    /// The request; [`Request::Nothing`] for the kinds that need none.
    pub(crate) request: Request,
    /// The user of the request, if permissions were checked when it was proposed.
    pub(crate) auth: Option<AuthInfo>,
    /// The wall time of the proposal, if the member sleeps: see [`crate::state::schedule`].
    pub(crate) wall_ms: Option<u64>,
    /// The index that a member had applied when it decided to disarm an alarm. Only the leader
    /// reads it, before it appends the command.
    pub(crate) decided_at: Option<u64>,
}

/// How a command is applied.
pub(crate) enum Kind {
    /// A request that alarms and permissions may refuse.
    Write,
    /// A request that they may not refuse: one of a member's schedule, or a write into the quota's
    /// reserve.
    Privileged,
    /// A sleeping member renews a lease, for a client or by its schedule.
    Renewal { lease: i64, is_scheduled: bool },
    /// The schedule revokes a lease because its deadline has passed.
    Expiry { lease: i64 },
    /// A member raises its alarm because its disk is full. Such an alarm is disarmed without an
    /// operator.
    DiskAlarm { member: u64 },
    /// A login whose password was verified before it was proposed.
    Login(AuthenticateRequest),
    /// A request that adds, removes, updates or promotes a member.
    MemberChange,
    /// The keys of members that had none.
    Enrolment(Vec<MemberKey>),
    /// Binds a data directory to a member. The format allows a change of status with it, although
    /// no member proposes both at once.
    Claim(Claim, Option<StatusChange>),
    /// Changes whether a member votes, and whether it is permanent or a guest.
    StatusChange(StatusChange),
}

impl LogEntry {
    /// Reads an entry. It fails for an entry that this version cannot apply, such as one of a
    /// higher level: to skip it would let the members' data differ.
    pub(crate) fn parse(entry: &Entry) -> Result<Self, String> {
        let index = entry.index;
        let unknown = || format!("entry {index} has a command that is unknown to this version");

        match entry.entry_type() {
            EntryType::EntryNormal if entry.data.is_empty() => Ok(Self::TermStart),
            EntryType::EntryNormal => {
                let fields = CommandFields::decode(&*entry.data)
                    .map_err(|error| format!("entry {index} cannot be read: {error}"))?;
                if fields.is_write() {
                    return Ok(Self::Command(fields.classify()));
                }
                Self::decode_level(&entry.data).ok_or_else(unknown)
            }
            EntryType::EntryConfChange => {
                // The context of raft's `ConfChange` carries the command.
                let change = ConfChange::decode(&*entry.data).map_err(|error| error.to_string())?;
                let fields =
                    CommandFields::decode(&*change.context).map_err(|error| error.to_string())?;
                if !fields.changes_members() {
                    return Err(unknown());
                }
                Ok(Self::Command(fields.classify()))
            }
            _ => Err(format!("entry {index} is of an unknown kind")),
        }
    }

    /// Decodes the payload of a [`Self::Level`]; `None` for other bytes.
    pub(crate) fn decode_level(payload: &[u8]) -> Option<Self> {
        let LevelFields { level, origin, checkpoint } = LevelFields::decode(payload).ok()?;
        (level > 0).then_some(Self::Level { level, origin, checkpoint })
    }

    /// The payload to propose.
    pub(crate) fn encode(self) -> Vec<u8> {
        match self {
            Self::TermStart => Vec::new(),
            Self::Level { level, origin, checkpoint } => {
                LevelFields { level, origin, checkpoint }.encode_to_vec()
            }
            Self::Command(command) => command.encode(),
        }
    }

    pub(crate) fn into_command(self) -> Option<Command> {
        match self {
            Self::Command(command) => Some(command),
            Self::TermStart | Self::Level { .. } => None,
        }
    }
}

impl Command {
    /// The command for a request, as yet without an id, a user or a time.
    pub(crate) fn new(request: Request) -> Self {
        CommandFields { request, ..CommandFields::default() }.classify()
    }

    /// Like [`Self::new`], for a request that alarms and permissions may not refuse.
    pub(crate) fn privileged(request: Request) -> Self {
        CommandFields { request, is_privileged: true, ..CommandFields::default() }.classify()
    }

    /// The command for an enrolment, a claim or a change of status.
    pub(crate) fn without_request(kind: Kind) -> Self {
        Self { kind, ..Self::new(Request::Nothing) }
    }

    /// Decodes a command, whether or not this version can apply it.
    pub(crate) fn decode(payload: &[u8]) -> Result<Self, DecodeError> {
        // Decoding from `Bytes` would save a copy, but compile the decoders of all requests twice.
        CommandFields::decode(payload).map(CommandFields::classify)
    }

    /// The payload to propose.
    pub(crate) fn encode(self) -> Vec<u8> {
        let Self { id, kind, request, auth, wall_ms, decided_at } = self;
        let mut fields = CommandFields { id, request, auth, wall_ms, decided_at, ..<_>::default() };

        match kind {
            // The request alone tells these kinds.
            Kind::Write | Kind::Login(_) | Kind::MemberChange => {}
            Kind::Privileged | Kind::Expiry { .. } | Kind::DiskAlarm { .. } => {
                fields.is_privileged = true;
            }
            Kind::Renewal { is_scheduled, .. } => fields.is_privileged = is_scheduled,
            Kind::Enrolment(keys) => fields.enrolled = keys,
            Kind::Claim(claim, status_change) => {
                fields.claim = Some(claim);
                fields.status_change = status_change;
            }
            Kind::StatusChange(change) => fields.status_change = Some(change),
        }
        fields.encode_to_vec()
    }

    pub(crate) fn is_disk_alarm(&self) -> bool {
        matches!(self.kind, Kind::DiskAlarm { .. })
    }
}

/// A [`Command`] as it is stored. Tags 4, 9 and 10 are reserved for [`LevelFields`], which is
/// decoded from the same bytes.
#[derive(Message)]
struct CommandFields {
    #[prost(message, required, tag = "1")]
    id: RequestId,
    #[prost(message, required, tag = "2")]
    request: Request,
    #[prost(message, optional, tag = "3")]
    auth: Option<AuthInfo>,
    #[prost(message, optional, tag = "5")]
    claim: Option<Claim>,
    #[prost(message, optional, tag = "6")]
    status_change: Option<StatusChange>,
    #[prost(uint64, optional, tag = "7")]
    wall_ms: Option<u64>,
    #[prost(bool, tag = "8")]
    is_privileged: bool,
    #[prost(message, repeated, tag = "11")]
    enrolled: Vec<MemberKey>,
    #[prost(uint64, optional, tag = "12")]
    decided_at: Option<u64>,
}

impl CommandFields {
    /// Whether the command may stand in a normal entry. A renewal may only with a wall time, from
    /// which its deadline follows.
    fn is_write(&self) -> bool {
        self.request.is_change()
            || matches!(self.request, Request::LeaseKeepAlive(_)) && self.wall_ms.is_some()
    }

    /// Whether the command may stand in one of raft's changes of the configuration.
    fn changes_members(&self) -> bool {
        self.claim.is_some()
            || self.status_change.is_some()
            || !self.enrolled.is_empty()
            || self.request.changes_members()
    }

    /// Decides the kind. The first case that fits wins.
    fn classify(self) -> Command {
        let Self { id, request, auth, wall_ms, is_privileged, decided_at, .. } = self;

        let kind = match &request {
            Request::LeaseKeepAlive(renew) => {
                Kind::Renewal { lease: renew.id, is_scheduled: is_privileged }
            }
            Request::LeaseRevoke(revoke) if is_privileged => Kind::Expiry { lease: revoke.id },
            Request::Alarm(alarm) if is_privileged && alarm.action() == AlarmAction::Activate => {
                Kind::DiskAlarm { member: alarm.member_id }
            }
            _ if is_privileged => Kind::Privileged,
            Request::Authenticate(login) => Kind::Login(login.clone()),
            request if request.changes_members() => Kind::MemberChange,
            _ if !self.enrolled.is_empty() => Kind::Enrolment(self.enrolled),
            _ => match (self.claim, self.status_change) {
                (Some(claim), status_change) => Kind::Claim(claim, status_change),
                (None, Some(change)) => Kind::StatusChange(change),
                (None, None) => Kind::Write,
            },
        };
        Command { id, kind, request, auth, wall_ms, decided_at }
    }
}

/// A [`LogEntry::Level`] as it is stored.
#[derive(Message)]
struct LevelFields {
    #[prost(uint32, tag = "4")]
    level: u32,
    #[prost(fixed64, tag = "9")]
    origin: u64,
    #[prost(message, optional, tag = "10")]
    checkpoint: Option<Checkpoint>,
}

#[cfg(test)]
mod tests;
