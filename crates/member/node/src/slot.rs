//! The slots of the log: numbered values besides the entries. A new value replaces the old one. A
//! *boot* is one run of a member, an *incarnation* is the id of its data directory, and a
//! *generation* is a store file.
//!
//! ```text
//!  slot 1  Names        names, incarnation, and the list of initial members
//!  slot 2  Boots        the nonces of all boots of this directory
//!  slot 3  HardState    raft's hard state, in raft's own protobuf
//!  slot 4  KnownBoots   for each peer, the highest boot seen and the index acknowledged
//!  slot 5  Stored       the current generation of the store, and the beginning of the log
//!  slot 6               the directory's private key, 32 bytes
//!  slot 7  Roster       the newest list of members and their keys that was known
//!  slot 8  AlarmSlot    only read: the cause of the member's alarm, as 0.5.0 has recorded it
//! ```

use bytes::Bytes;
use wal::Record;

pub(crate) const IDENTITY: u8 = 1;
pub(crate) const BOOTS: u8 = 2;
pub(crate) const HARD_STATE: u8 = 3;
pub(crate) const KNOWN_BOOTS: u8 = 4;
pub(crate) const STORED: u8 = 5;
pub(crate) const PRIVATE_KEY: u8 = 6;
pub(crate) const ROSTER: u8 = 7;
pub(crate) const ALARM: u8 = 8;

pub(crate) fn record(slot: u8, value: Vec<u8>) -> Record {
    Record::Set { slot, value: Bytes::from(value) }
}
