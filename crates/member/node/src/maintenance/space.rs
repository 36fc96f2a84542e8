//! Free space on the disks and in the quota. If there is too little, this member raises the NOSPACE
//! alarm while there is still space for raft's own records, deletions and compactions.
//!
//! ```text
//!  disk nearly full ──► this member refuses writes that need space, transfers leadership, and
//!                       proposes the alarm ──applied──► all members refuse such writes
//!  an operator deletes, compacts, disarms ────────────► all members accept them again
//! ```

use api::identity::RaftId;
use litemap::LiteMap;

use crate::local::clock::Time;

/// The time after which the alarm is proposed again if it was not applied.
pub(crate) const ALARM_RETRY_MS: u64 = 2000;

/// The free space of this member and of its peers.
#[derive(Debug, Default)]
pub(crate) struct Space {
    /// Free bytes on the log's disk; `None` until they are first reported.
    pub(crate) free_space: Option<u64>,
    /// Free bytes of the peers whose disks are nearly full, with the time of their last report.
    pub(crate) peers: LiteMap<RaftId, (u64, Time)>,
    /// Whether the log's disk is full, except for the space that the log has reserved.
    pub(crate) log_low: bool,
    /// Whether the store's last disk write ran out of space.
    store_full: bool,
    /// Whether the store's file can neither grow nor keep a reserve. What is left of it is needed
    /// for deletions.
    pub(crate) store_low: bool,
    /// Whether the disk is the cause of the present alarm, even if a cut of the log has freed a
    /// little since.
    pub(crate) was_disk_low: bool,
    /// Whether the quota was exceeded, or a snapshot found no space. Then the alarm has to be
    /// raised, even if there is space again by then.
    alarm_wanted: bool,
    /// The time at which the alarm was last proposed.
    pub(crate) alarm_proposed_at: Option<Time>,
    /// The time at which leadership was last transferred because this disk is nearly full or stuck.
    pub(crate) transferred_at: Option<Time>,
    /// The number of the log batch that this leader is syncing, and the time at which it began.
    /// This reveals a stuck disk.
    pub(crate) syncing: Option<(u64, Time)>,
    pub(crate) tombstones: Tombstones,
    /// The keys that peers with a full disk can delete, with the time of their last report.
    pub(crate) deletable_at_peers: LiteMap<RaftId, (u64, Time)>,
}

/// The deletions that this member has admitted since the last compaction, while a disk is full.
#[derive(Debug, Default)]
pub(crate) struct Tombstones {
    pub(crate) compact_revision: i64,
    /// The number of their keys.
    pub(crate) count: i64,
}

impl Space {
    pub(crate) fn set_store_full(&mut self, full: bool) {
        self.store_full = full;
    }

    /// Requests the alarm, even if there is space again by the time it is raised.
    pub(crate) fn request_alarm(&mut self) {
        self.alarm_wanted = true;
    }

    /// Requests the alarm after a refused write, if this member's disk is the cause.
    pub(crate) fn request_alarm_if_disk_low(&mut self) {
        self.alarm_wanted |= self.is_disk_low();
    }

    /// Whether a write that makes the store `size` bytes large may be proposed.
    pub(crate) fn admits_write(&mut self, size: u64, quota: u64) -> bool {
        self.alarm_wanted |= size > quota;
        self.request_alarm_if_disk_low();
        !self.alarm_wanted
    }

    pub(crate) fn is_disk_low(&self) -> bool {
        self.log_low || self.store_full || self.store_low
    }

    /// Whether the disk is low, or the alarm is still to be raised.
    pub(crate) fn is_short(&self) -> bool {
        self.is_disk_low() || self.alarm_wanted
    }

    /// Records the free space that a peer has reported; `u64::MAX` if it has enough.
    pub(crate) fn set_peer(&mut self, peer: RaftId, bytes: u64, now: Time) {
        match bytes {
            u64::MAX => self.peers.remove(&peer),
            bytes => self.peers.insert(peer, (bytes, now)),
        };
    }

    /// The free bytes of the fullest peer. A peer that has not reported since `since` has space
    /// again, or is gone.
    pub(crate) fn min_peer_free_bytes(&mut self, since: Time) -> u64 {
        self.peers.retain(|_, (_, at)| *at >= since);
        self.peers.values().map(|(bytes, _)| *bytes).min().unwrap_or(u64::MAX)
    }

    /// Whether to propose the alarm now, if it is not raised.
    pub(crate) fn is_alarm_due(&mut self, is_raised: bool, now: Time) -> bool {
        self.was_disk_low = self.is_disk_low()
            || self.was_disk_low && (is_raised || self.alarm_proposed_at.is_some());
        if !self.is_disk_low() && !self.alarm_wanted {
            // The proposal may be applied only after the disk has recovered.
            self.alarm_proposed_at.take_if(|at| is_raised || *at + ALARM_RETRY_MS <= now);
            return false;
        }
        if is_raised {
            // Reset the retry timer, so that the alarm can be proposed at once after it is
            // disarmed.
            (self.alarm_wanted, self.alarm_proposed_at) = (false, None);
            return false;
        }
        self.alarm_proposed_at.is_none_or(|at| at + ALARM_RETRY_MS <= now)
    }
}
