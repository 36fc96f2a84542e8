//! The records that give a directory what earlier releases have left in it.

use api::identity::Formation;
use prost::Message as _;
use wal::{Record, Recovered};

use crate::host::config::Config;
use crate::identity::boots::Boots;
use crate::identity::{Names, read};
use crate::slot;

/// The identity of a member that has formed a cluster with this list. It has no private key.
#[must_use]
pub fn formed(config: &Config, list: Formation) -> Record {
    let names = Names { formation: Some(list), ..Names::new(config) };
    slot::record(slot::IDENTITY, names.encode_to_vec())
}

/// The boots in a log, without the fields that releases before 0.5.0 drop.
///
/// # Panics
/// Panics if the member has never started.
#[must_use]
pub fn untracked_boots(log: &Recovered) -> Record {
    let boots: Boots = read(&log.slots, slot::BOOTS).ok().flatten().expect("the log has boots");
    let boots = Boots { first: boots.first, nonces: boots.nonces, ..Boots::default() };
    slot::record(slot::BOOTS, boots.encode_to_vec())
}
