//! The old format: postcard, which encodes the fields of a struct in order, without names or
//! numbers. Besides entries, the log has numbered *slots*, each of which holds one value.

use std::collections::BTreeMap;

use api::Bytes;
use api::identity::{Boot, Formation, Incarnation, InitialMember, RaftId};
use api::maintenance::AlarmMember;
use node::converted::{self, IdentifiedRequest, KnownPeer, LogState, StorePosition};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use storage::Recovered;

use crate::Indexed;

mod command;

const IDENTITY: u8 = 1;
const BOOTS: u8 = 2;
const HARD_STATE: u8 = 3;
const PEERS: u8 = 4;
const STORED: u8 = 5;

/// Slot 1: the member's identity.
#[derive(Deserialize)]
struct OldIdentity {
    cluster: String,
    token: String,
    name: String,
    incarnation: Incarnation,
    formation: Option<OldFormation>,
}

#[derive(Deserialize)]
struct OldFormation {
    token: String,
    members: Vec<(String, Incarnation)>,
}

/// Slot 2: the member's own boots (runs on its data directory), each with a random nonce.
#[derive(Default, Deserialize)]
struct Boots {
    first: u64,
    nonces: Vec<u64>,
}

/// Slot 4: for each peer's name, its last known boot and the index that it acknowledged.
type Peers = BTreeMap<String, (Boot, u64)>;

/// Slot 5: the number of the store's file (its *generation*), and the index and term of the last
/// entry that the store includes.
type Stored = (u64, (u64, u64));

/// The store's summary: its revisions, and the state that is saved with them.
#[derive(Debug, Deserialize)]
pub(crate) struct Summary {
    pub(crate) revision: u64,
    pub(crate) compact_revision: u64,
    pub(crate) target: u64,
    pub(crate) next: Option<(u64, u32)>,
    pub(crate) bytes: u64,
    pub(crate) applied_state: Bytes,
}

/// Decodes [`Summary::applied_state`]: the index and term of the last applied entry, and the
/// alarms.
pub(crate) fn applied_state(bytes: &[u8]) -> Result<((u64, u64), Vec<AlarmMember>), String> {
    let (applied, alarms): (_, Vec<(u64, u32)>) = read(bytes)?;
    let alarm =
        |(member_id, kind)| AlarmMember { member_id, alarm: command::alarm_type(Some(kind)) };
    Ok((applied, alarms.into_iter().map(alarm).collect()))
}

/// The part of an old log that is not in the store.
pub(crate) struct OldLog {
    pub(crate) state: LogState,
    entries: Vec<Indexed>,
}

impl OldLog {
    /// Decodes a log; `None` if it does not have the old format.
    pub(crate) fn read(
        recovered: Recovered,
        peer_urls: impl Fn(&str) -> Vec<String>,
    ) -> Result<Option<Self>, String> {
        let is_current = node::owner(&recovered).is_ok();
        let slots = recovered.slots;
        let Some(identity) = slots.get(&IDENTITY).filter(|_| !is_current) else { return Ok(None) };
        // If the identity is in neither format, convert nothing and let the caller report the
        // error.
        let Ok(identity) = read::<OldIdentity>(identity) else { return Ok(None) };
        let slot = |number: u8| slots.get(&number);
        let boots: Boots = slot(BOOTS).map_or_else(|| Ok(Boots::default()), |s| read(s))?;
        let peers: Peers = slot(PEERS).map_or_else(|| Ok(Peers::new()), |s| read(s))?;
        let stored: Option<Stored> = slot(STORED).map(|s| read(s)).transpose()?;
        let formation = identity.formation.map(|OldFormation { token, members }| {
            let members = members.into_iter().map(|(name, incarnation)| {
                let peer_urls = peer_urls(&name);
                InitialMember { name, incarnation, peer_urls, key: None }
            });
            Formation { token, members: members.collect(), ..Formation::default() }
        });
        let peers = peers.into_iter().map(|(name, (boot, acknowledged))| KnownPeer {
            name,
            boot,
            acknowledged,
        });
        let state = LogState {
            cluster: identity.cluster,
            token: identity.token,
            name: identity.name,
            incarnation: identity.incarnation,
            formation,
            first_boot: boots.first,
            nonces: boots.nonces,
            hard_state: slot(HARD_STATE).cloned(),
            peers: peers.collect(),
            store: stored.map(|(generation, (index, term))| StorePosition {
                generation,
                index,
                term,
            }),
        };
        Ok(Some(Self { state, entries: recovered.entries }))
    }

    /// Index of the first entry that the store does not hold yet.
    pub(crate) fn first_index(&self) -> u64 {
        self.state.store.unwrap_or_default().index + 1
    }

    /// The entries in the current format.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Result<Indexed, String>> {
        let first = self.first_index();
        let entries = self.entries.iter().filter(move |(index, _)| *index >= first);
        entries.map(|(index, payload)| {
            let entry = converted::entry(payload, command::read);
            let entry = entry.map_err(|error| format!("entry {index} cannot be read: {error}"))?;
            Ok((*index, entry))
        })
    }
}

/// Decodes a value. Remaining bytes are an error.
pub(crate) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(format!("{} trailing bytes", rest.len())),
        Err(error) => Err(error.to_string()),
    }
}
