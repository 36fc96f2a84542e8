//! Converts a directory of an older format to the current one: the log's entries, its slots
//! (metadata records), and the applied state that is saved with the base (the on-disk store). The
//! crate `migrate` reads the older format; this module only writes the current one.

use api::identity::{Boot, Formation, Incarnation, RaftId};
use api::maintenance::AlarmMember;
use api::session::Request;
use api::{Bytes, Message};
use raft::eraftpb::Entry;
use wal::Record;

use crate::consensus::log::LogPosition;
use crate::consensus::request_id::RequestId;
use crate::identity::boots::Boots;
use crate::identity::{KnownBoot, KnownBoots, Names, Stored};
use crate::slot;
use crate::state::alarms::Alarms;
use crate::state::applied_state::AppliedState;
use crate::state::command::Command;

/// The state in a log besides its entries.
#[derive(Clone, Debug, PartialEq)]
pub struct LogState {
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's token.
    pub token: String,
    /// The member's name.
    pub name: String,
    /// The id of the data directory.
    pub incarnation: Incarnation,
    /// The initial members, once the cluster has formed.
    pub formation: Option<Formation>,
    /// The counter of the oldest recorded boot (one run of the member).
    pub first_boot: u64,
    /// The nonces of all boots, starting with that oldest one.
    pub nonces: Vec<u64>,
    /// raft's hard state, in raft's own protobuf; none before the first term.
    pub hard_state: Option<Bytes>,
    /// The known peers.
    pub peers: Vec<KnownPeer>,
    /// The store's position; `None` if there is no store yet.
    pub store: Option<StorePosition>,
}

/// The persisted record of a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownPeer {
    /// The peer's name.
    pub name: String,
    /// The peer's highest boot.
    pub boot: Boot,
    /// The last committed index that the peer has acknowledged.
    pub acknowledged: u64,
}

/// The position at which the store ends and the log begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorePosition {
    /// The number of the current store file.
    pub generation: u64,
    /// The index of the last entry that is no longer in the log.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
}

impl LogState {
    /// The records that set all slots.
    #[must_use]
    pub fn into_records(self) -> Vec<Record> {
        let Self { cluster, token, name, incarnation, formation, .. } = self;
        let names = Names { cluster, token, name, incarnation, formation, ..Names::default() };
        let boots = Boots { first: self.first_boot, nonces: self.nonces, ..Boots::default() };
        let peers = self.peers.into_iter().map(|KnownPeer { name, boot, acknowledged }| {
            KnownBoot { name, boot, acknowledged, ..KnownBoot::default() }
        });
        let known_boots = KnownBoots { peers: peers.collect() };
        let stored = self.store.map(|StorePosition { generation, index, term }| {
            let stored = Stored { generation, anchor: LogPosition { index, term } };
            slot::record(slot::STORED, stored.encode_to_vec())
        });
        let hard_state = self.hard_state.map(|value| Record::Set { slot: slot::HARD_STATE, value });
        let first = [
            slot::record(slot::IDENTITY, names.encode_to_vec()),
            slot::record(slot::BOOTS, boots.encode_to_vec()),
            slot::record(slot::KNOWN_BOOTS, known_boots.encode_to_vec()),
        ];
        first.into_iter().chain(hard_state).chain(stored).collect()
    }
}

/// A request with its unique id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentifiedRequest {
    /// The member that received the request.
    pub member: RaftId,
    /// The nonce of that member's boot.
    pub nonce: u64,
    /// The request's number in that boot.
    pub sequence: u64,
    /// A request that changes something.
    pub request: Request,
}

/// Converts an entry of the log. `read` decodes its command. The first entry of a leader's term has
/// no command, and stays as it is.
///
/// # Errors
/// Fails if `payload` is not a raft entry, or if `read` cannot decode its command.
pub fn entry(
    payload: &Bytes,
    read: impl FnOnce(&[u8]) -> Result<IdentifiedRequest, String>,
) -> Result<Bytes, String> {
    let mut entry = Entry::decode(payload.as_ref()).map_err(|error| error.to_string())?;
    if entry.data.is_empty() {
        return Ok(payload.clone());
    }
    let IdentifiedRequest { member, nonce, sequence, request } = read(&entry.data)?;
    let id = RequestId { raft: member, nonce, sequence };
    entry.data = Command { id, ..Command::new(request) }.encode().into();
    Ok(entry.encode_to_vec().into())
}

/// The applied state for the base: index and term of the last entry in it, and the alarms.
#[must_use]
pub fn applied_state((index, term): (u64, u64), alarms: Vec<AlarmMember>) -> Bytes {
    let applied = LogPosition { index, term };
    let alarms = Alarms::from_list(alarms);
    AppliedState { applied, alarms, ..AppliedState::default() }.encode_to_vec().into()
}
