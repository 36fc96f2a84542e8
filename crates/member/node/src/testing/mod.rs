//! Functions for the simulator, to read and forge raft's messages and the node's records. All other
//! code treats them as opaque bytes.

mod impostor;
mod keyring;
mod messages;
pub mod old_data;

pub use crate::peers::memory_snapshot::MemorySnapshot;
use api::frame::PeerBody;
use api::identity::{Incarnation, RaftId};
use api::kv::{PutRequest, RequestOp, TxnRequest};
use api::member_keys::{MemberKey, PublicKey, Roster};
use api::session::Request;
use bytes::Bytes;
pub use impostor::Impostor;
pub use keyring::Keyring;
pub use messages::{RaftMessage, read_message};
use mvcc::base::SharedBase;
use prost::Message as _;
use raft::eraftpb::{ConfChange, Entry, EntryType, HardState, Message, MessageType};
use wal::{Record, Recovered};

use crate::consensus::log::LogPosition;
use crate::consensus::request_id::RequestId;
use crate::identity::Stored;
pub use crate::node::view::{LogView, MemberChange, MemberView, RaftView};
use crate::slot;
use crate::state::applied_state::AppliedState;
use crate::state::command::{Command, Kind, LogEntry};
use crate::state::level::Checkpoint;
use crate::state::membership::{Claim, ClusterMember, StatusChange};

/// The kinds of raft's messages, with their names in traces and scripts.
const KINDS: [(MessageType, &str); 19] = [
    (MessageType::MsgAppend, "append"),
    (MessageType::MsgAppendResponse, "append-answer"),
    (MessageType::MsgHeartbeat, "heartbeat"),
    (MessageType::MsgHeartbeatResponse, "heartbeat-answer"),
    (MessageType::MsgRequestVote, "vote"),
    (MessageType::MsgRequestVoteResponse, "vote-answer"),
    (MessageType::MsgRequestPreVote, "prevote"),
    (MessageType::MsgRequestPreVoteResponse, "prevote-answer"),
    (MessageType::MsgReadIndex, "read"),
    (MessageType::MsgReadIndexResp, "read-answer"),
    (MessageType::MsgTimeoutNow, "stand-now"),
    (MessageType::MsgPropose, "propose"),
    (MessageType::MsgSnapshot, "snapshot"),
    (MessageType::MsgTransferLeader, "transfer"),
    (MessageType::MsgHup, "hup"),
    (MessageType::MsgBeat, "beat"),
    (MessageType::MsgUnreachable, "unreachable"),
    (MessageType::MsgSnapStatus, "snap-status"),
    (MessageType::MsgCheckQuorum, "check-quorum"),
];

/// A raft message to forge. Fields that a kind does not use stay 0.
#[derive(Clone, Debug, Default)]
pub struct Forged {
    /// The kind, by its name in traces.
    pub kind: String,
    /// The sender that the message names.
    pub from: u64,
    /// The receiver that the message names.
    pub to: u64,
    /// The term of the message.
    pub term: u64,
    /// The index of the message.
    pub index: u64,
    /// The term of the entry at `index`.
    pub log_term: u64,
    /// The commit index of the message.
    pub commit: u64,
    /// The entries of the message: term, index, data.
    pub entries: Vec<(u64, u64, Vec<u8>)>,
    /// raft's `EntryType` of the entries: 0 is normal, 1 changes the membership.
    pub entry_type: i32,
}

impl Forged {
    /// The body of a frame with only this message. `None` if there is no such kind.
    #[must_use]
    pub fn body(&self) -> Option<Vec<u8>> {
        let (kind, _) = KINDS.iter().find(|(_, name)| *name == self.kind)?;
        let mut message = Message {
            from: self.from,
            to: self.to,
            term: self.term,
            index: self.index,
            log_term: self.log_term,
            commit: self.commit,
            ..Message::default()
        };
        message.set_msg_type(*kind);
        for (term, index, data) in &self.entries {
            let term = *term;
            let index = *index;
            let data = data.clone().into();
            let entry_type = self.entry_type;
            message.entries.push(Entry { entry_type, term, index, data, ..Entry::default() });
        }
        let bytes = message.encode_to_vec();
        Some(PeerBody::Raft(vec![bytes.as_slice()]).encode())
    }
}

/// The kind of a raft message; `None` if the bytes are not one.
#[must_use]
pub fn kind(message: &[u8]) -> Option<&'static str> {
    Message::decode(message).ok().map(|message| kind_name(message.msg_type()))
}

/// All kinds of raft's messages.
pub fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().map(|(_, name)| *name)
}

fn kind_name(kind: MessageType) -> &'static str {
    KINDS.iter().find(|(known, _)| *known == kind).map_or("?", |(_, name)| name)
}

/// A raft message as one line of text. `name` returns the name of a member by its raft id.
#[must_use]
pub fn show_message(bytes: &[u8], name: &dyn Fn(u64) -> String) -> String {
    use MessageType as M;
    let Ok(message) = Message::decode(bytes) else { return "not a message".into() };
    let mut text = format!("{} t{}", kind_name(message.msg_type()), message.term);
    let mut add = |more: String| text.push_str(&more);
    match message.msg_type() {
        M::MsgAppend => {
            let entries: Vec<String> = message.entries.iter().map(show_entry).collect();
            add(format!(" after {}@t{}", message.index, message.log_term));
            add(format!(" [{}] commit {}", entries.join(", "), message.commit));
        }
        M::MsgAppendResponse if message.reject => add(format!(" no, not {}", message.index)),
        M::MsgAppendResponse => add(format!(" has {}", message.index)),
        M::MsgHeartbeat => add(format!(" commit {}", message.commit)),
        M::MsgRequestVote | M::MsgRequestPreVote => {
            add(format!(" log {}@t{}", message.index, message.log_term));
        }
        M::MsgRequestVoteResponse | M::MsgRequestPreVoteResponse => {
            add(format!(" {}", if message.reject { "no" } else { "yes" }));
        }
        M::MsgSnapshot => {
            let metadata = message.get_snapshot().get_metadata();
            add(format!(" at {}@t{}", metadata.index, metadata.term));
        }
        M::MsgReadIndex => add(format!(" {}", show_context(&message, name))),
        M::MsgReadIndexResp => {
            add(format!(" {} at {}", show_context(&message, name), message.index));
        }
        _ => {}
    }
    text
}

fn show_context(message: &Message, name: &dyn Fn(u64) -> String) -> String {
    let context = message.entries.first().map(|entry| entry.data.clone()).unwrap_or_default();
    match <RequestId as prost::Message>::decode(&*context) {
        Ok(id) => format!("{}#{}", name(id.raft.0), id.sequence),
        Err(_) => "without a context".into(),
    }
}

fn show_entry(entry: &Entry) -> String {
    let change = ConfChange::decode(&*entry.data).unwrap_or_default();
    let content = match (entry.data.is_empty(), entry.entry_type()) {
        (true, _) => "-".into(),
        (false, EntryType::EntryConfChange) => show_command(&change.context),
        (false, _) => show_command(&entry.data),
    };
    format!("{}@t{} {content}", entry.index, entry.term)
}

/// A command as a short text.
#[must_use]
pub fn show_command(bytes: &[u8]) -> String {
    let Ok(command) = Command::decode(bytes) else { return "not a command".into() };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match command.request {
        Request::Put(put) => format!("put {}={}", text(&put.key), text(&put.value)),
        Request::DeleteRange(delete) => match delete.range_end.is_empty() {
            true => format!("del {}", text(&delete.key)),
            false => format!("del {}..{}", text(&delete.key), text(&delete.range_end)),
        },
        Request::Txn(_) => "txn".into(),
        Request::Compact(compact) => format!("compact {}", compact.revision),
        Request::LeaseGrant(grant) => format!("grant {}", grant.id),
        Request::LeaseRevoke(revoke) => format!("revoke {}", revoke.id),
        Request::LeaseKeepAlive(renew) => format!("renew {}", renew.id),
        Request::Alarm(alarm) => format!("alarm {:?}", alarm.action()).to_lowercase(),
        Request::Authenticate(login) => format!("login {}", login.name),
        Request::Follow(part) => format!("follow {} changes", part.rows.len()),
        request if request.changes_members() => "members".into(),
        request if request.is_change() => "users".into(),
        _ => match (command.kind, LogEntry::decode_level(bytes)) {
            (Kind::Claim(..), _) => "claim".into(),
            (Kind::Enrolment(keys), _) => format!("{} keys", keys.len()),
            (_, Some(LogEntry::Level { origin: 0, checkpoint: Some(_), .. })) => {
                "checkpoint".into()
            }
            (_, Some(LogEntry::Level { level, .. })) => format!("level {level}"),
            _ => "not a change".into(),
        },
    }
}

/// Encodes a command, as if a client of this member and boot (one run of it) had requested it.
#[must_use]
pub fn command(raft: RaftId, nonce: u64, sequence: u64, request: Request) -> Vec<u8> {
    let id = RequestId { raft, nonce, sequence };
    Command { id, ..Command::new(request) }.encode()
}

/// A command that puts a key.
#[must_use]
pub fn put_command(raft: RaftId, nonce: u64, sequence: u64, put: PutRequest) -> Vec<u8> {
    command(raft, nonce, sequence, Request::Put(put))
}

/// An invalid command: a transaction with a put without a key.
#[must_use]
pub fn bad_command(raft: RaftId, nonce: u64, sequence: u64) -> Vec<u8> {
    let put = RequestOp::Put(PutRequest::default());
    let txn = TxnRequest { success: vec![put], ..TxnRequest::default() };
    command(raft, nonce, sequence, Request::Txn(txn))
}

/// The slot (numbered metadata record) of the log that holds raft's term, vote and commit index.
pub const HARD_STATE: u8 = slot::HARD_STATE;

/// The slot that names the current store file.
pub const STORED: u8 = slot::STORED;

/// Removes the vote from a log.
pub fn forget_vote(log: &mut Recovered) {
    change_hard_state(log, |state| state.vote = 0);
}

/// Removes the last entry from a log, unless it is already flushed to `base`, the on-disk store.
pub fn forget_last_entry(log: &mut Recovered, base: Option<&SharedBase>) {
    let flushed = base.and_then(|base| AppliedState::of(base.summary()).ok()).unwrap_or_default();
    if let Some((index, _)) = log.entries.pop_if(|(index, _)| *index > flushed.applied.index) {
        change_hard_state(log, |state| state.commit = state.commit.min(index - 1));
    }
}

fn change_hard_state(log: &mut Recovered, change: impl FnOnce(&mut HardState)) {
    let state = log.slots.get(&HARD_STATE).map(|bytes| HardState::decode(bytes.as_ref()));
    if let Some(Ok(mut state)) = state {
        change(&mut state);
        log.slots.insert(HARD_STATE, Bytes::from(state.encode_to_vec()));
    }
}

/// A named sample of each message that a node persists in its log or with its store, except for
/// clients' requests. Each sample has all fields set.
#[must_use]
pub fn persisted_samples() -> Vec<(&'static str, Vec<u8>)> {
    let entry = Entry { term: 1, index: 2, data: b"\xff".as_slice().into(), ..Entry::default() };
    let hard_state = HardState { term: 1, vote: 2, commit: 3 };
    let claim = Claim {
        id: RaftId(1),
        name: "a".into(),
        incarnation: Incarnation(2),
        invitation: 3,
        peer_urls: vec!["u".into()],
        is_permanent: true,
        ..Claim::default()
    };
    let status_change = StatusChange { id: RaftId(1), votes: true, is_permanent: true };
    let mut samples = vec![
        ("a level", LogEntry::Level { level: 2, origin: 0, checkpoint: None }.encode()),
        ("a claim", Command::without_request(Kind::Claim(claim, None)).encode()),
        ("a standing", Command::without_request(Kind::StatusChange(status_change)).encode()),
        ("an entry", entry.encode_to_vec()),
        ("slot 3, a hard state", hard_state.encode_to_vec()),
        ("the store's note", AppliedState::sample().encode_to_vec()),
    ];
    samples.extend(crate::identity::samples());
    let scheduled = Command { wall_ms: Some(1), ..Command::privileged(Request::Nothing) };
    let deadline_pairs = [1, 2].map(u64::to_le_bytes).concat().into();
    let schedule = AppliedState { deadline_pairs, mark_revision: 3, mark_ms: 4, ..<_>::default() };
    samples.push(("a scheduled command", scheduled.encode()));
    samples.push(("a schedule", schedule.encode_to_vec()));
    let checkpoint = Some(Checkpoint { is_for_all: true, raises_alarm: true });
    samples.push(("a checkpoint", LogEntry::Level { level: 7, origin: 1, checkpoint }.encode()));
    samples.push(("an origin", AppliedState { origin: 1, ..<_>::default() }.encode_to_vec()));
    let deadline_offsets = vec![1, 0].into();
    let many = AppliedState { deadline_offsets, deadline_base: 2, ..<_>::default() };
    samples.push(("many deadlines", many.encode_to_vec()));
    let key = Some(PublicKey([1; 32]));
    let receipt = vec![2];
    let claim = Claim { key, receipt: receipt.clone(), ..Claim::default() };
    samples.push(("a claim with a key", claim.encode_to_vec()));
    let member = ClusterMember { key, receipt, ..ClusterMember::default() };
    samples.push(("a member with a key", member.encode_to_vec()));
    let enrolled = vec![MemberKey { id: RaftId(3), name: "a".into(), key }];
    let roster = Roster { index: 4, members: enrolled.clone() };
    samples.push(("an enrolment", Command::without_request(Kind::Enrolment(enrolled)).encode()));
    samples.push(("slot 7, a roster", roster.encode_to_vec()));
    let mut for_disk = AppliedState::default();
    for_disk.alarms.raise_for_disk(3);
    samples.push(("an alarm for a disk", for_disk.encode_to_vec()));
    samples
}

/// A record of the log as a short text.
#[must_use]
pub fn show_record(record: &Record, name: &dyn Fn(u64) -> String) -> String {
    match record {
        Record::Append { payload, .. } => {
            Entry::decode(payload.as_ref()).map_or("not an entry".into(), |e| show_entry(&e))
        }
        Record::Set { slot: slot::IDENTITY, .. } => "identity".into(),
        Record::Set { slot: slot::BOOTS, .. } => "run".into(),
        Record::Set { slot: slot::KNOWN_BOOTS, .. } => "known boot".into(),
        Record::Set { slot: slot::PRIVATE_KEY, .. } => "key".into(),
        Record::Set { slot: slot::ROSTER, .. } => "roster".into(),
        Record::Set { slot: slot::STORED, value } => {
            match <Stored as prost::Message>::decode(value.as_ref()) {
                Ok(Stored { generation, anchor: LogPosition { index, term } }) => {
                    format!("store {generation} log after {index}@t{term}")
                }
                Err(_) => "not a store".into(),
            }
        }
        Record::Cut { index } => format!("cut {index}"),
        Record::Reset { index } => format!("reset {index}"),
        Record::Set { slot: slot::HARD_STATE, value } => match HardState::decode(value.as_ref()) {
            Ok(state) => {
                let vote = match state.vote {
                    0 => "nobody".into(),
                    id => name(id),
                };
                format!("term {} vote {vote} commit {}", state.term, state.commit)
            }
            Err(_) => "not a hard state".into(),
        },
        Record::Set { slot, .. } => format!("slot {slot}"),
    }
}

/// The request in an entry that changes the store, with the nonce of the boot that received it and
/// its number in that boot.
#[must_use]
pub fn request_of(entry: &[u8]) -> Option<((u64, u64), Request)> {
    let command = Command::decode(entry).ok().filter(|command| command.request.is_change())?;
    Some(((command.id.nonce, command.id.sequence), command.request))
}
