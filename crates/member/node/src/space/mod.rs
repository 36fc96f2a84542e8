//! Free space on the disks and in the quota. A full disk stops only its member, while a majority of
//! the voters has room. Otherwise, and at the quota, this member raises the NOSPACE alarm while
//! there is still space for raft's own records, deletions and compactions.
//!
//! [`disk`] has the condition of this member's disk, [`peers`] that of the others. [`alarm`]
//! decides when this member raises its alarm, and [`disarming`] when it disarms it; [`monitor`] and
//! [`disarm`] act on these decisions. The rules for a store that is full are in [`deletions`],
//! [`holds`] and [`quota`].

pub(crate) mod alarm;
pub(crate) mod alarm_slot;
pub(crate) mod deletions;
pub(crate) mod disarm;
pub(crate) mod disarming;
pub(crate) mod disk;
pub(crate) mod holds;
pub(crate) mod monitor;
pub(crate) mod peers;
pub(crate) mod quota;
pub(crate) mod space_check;

use api::identity::RaftId;

use self::alarm::{Alarm, Cause};
use self::disarming::Disarming;
use self::disk::DiskCondition;
use self::peers::PeerDisks;
use crate::clock::Time;
use crate::state::membership::Members;

/// What a member whose disk is full says in its status, and to writes while there is no alarm.
pub(crate) const FULL_DISK: &str = "kvorum: this member's disk is full";

/// The free space of this member and of its peers.
#[derive(Debug, Default)]
pub(crate) struct Space {
    pub(crate) disk: DiskCondition,
    pub(crate) peers: PeerDisks,
    pub(crate) alarm: Alarm,
    pub(crate) disarming: Disarming,
    /// Whether the last notice for the host's log has said that NOSPACE is raised.
    pub(crate) is_alarm_noticed: bool,
    /// The time at which leadership was last transferred because this disk is nearly full or stuck.
    pub(crate) transferred_at: Option<Time>,
    /// What the next purge would free. It is counted only while readers hold it in tight space.
    pub(crate) reclaimable: mvcc::Reclaimable,
    /// Whether that count goes on in the next turn.
    pub(crate) is_counting: bool,
    pub(crate) deleted: Deleted,
}

/// The deletions that this member has admitted since the last compaction, while a disk is full.
#[derive(Debug, Default)]
pub(crate) struct Deleted {
    pub(crate) compact_revision: i64,
    /// The space that their tombstones take.
    pub(crate) bytes: u64,
}

impl Space {
    /// Why a write that makes the store `size` bytes large needs the alarm, if it does. A member
    /// with a full disk may be far behind, so its store says nothing about the quota.
    pub(crate) fn shortage(&self, size: u64, quota: u64) -> Option<Cause> {
        match self.disk.is_low() {
            true => Some(Cause::Disk),
            false => (size > quota).then_some(Cause::Quota),
        }
    }

    /// Whether the others go on without the member `me`, because only its disk is full. Its data
    /// may then be of any age.
    pub(crate) fn is_left_behind(&self, me: RaftId, members: &Members) -> bool {
        self.disk.is_low() && self.peers.suffice_without(me, members, |_| true)
    }

    /// Whether the disk is low, or the alarm is still to be raised.
    pub(crate) fn is_short(&self) -> bool {
        self.disk.is_low() || self.alarm.is_pending()
    }
}
