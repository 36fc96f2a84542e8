//! Free space on the disks and in the quota. A full disk stops only its member, while a majority of
//! the voters has room. Otherwise, and at the quota, this member raises the NOSPACE alarm while
//! there is still space for raft's own records, deletions and compactions.
//!
//! ```text
//!  disk nearly full ──► this member refuses writes that need space, transfers leadership, and
//!                       tells its peers
//!  the rest are no majority ──► it proposes the alarm ──► all members refuse such writes
//!  an operator deletes, compacts, disarms ──────────────► all members accept them again
//! ```

use api::identity::RaftId;
use litemap::LiteMap;

use crate::local::clock::Time;
use crate::maintenance::snapshots::Room;
use crate::state::membership::Members;

/// The time after which the alarm is proposed again if it was not applied.
pub(crate) const ALARM_RETRY_MS: u64 = 2000;

/// What a member whose disk is full says in its status, and to writes while there is no alarm.
pub(crate) const FULL_DISK: &str = "kvorum: this member's disk is full";

/// How long a disk counts as full after it had no space for a snapshot.
const SNAPSHOT_FULL_MS: u64 = 3000;

/// The number of keys that may be deleted even if the store has no reserve.
pub(crate) const DELETED_KEYS_MIN: i64 = 2000;

/// The failures of a stuck flush of values after which no deletion waits for it.
const FLUSH_TRIES: u64 = 12;

/// Whether the voters for which `is_full` does not hold are a majority.
pub(crate) fn majority_has_room(members: &Members, is_full: impl Fn(RaftId) -> bool) -> bool {
    let voters = || members.iter().filter(|member| member.votes);
    2 * voters().filter(|voter| !is_full(voter.id)).count() > voters().count()
}

/// The free space of this member and of its peers.
#[derive(Debug, Default)]
pub(crate) struct Space {
    /// Free bytes on the log's disk; `None` until they are first reported.
    pub(crate) free_space: Option<u64>,
    /// Free bytes on the store's disk, if the host measures them.
    pub(crate) disk_free: Option<u64>,
    /// Free bytes of the peers whose disks are nearly full, with the time of their last report.
    pub(crate) peers: LiteMap<RaftId, (u64, Time)>,
    /// Whether the log's disk is full, except for the space that the log has reserved.
    pub(crate) log_low: bool,
    /// Whether the store's last disk write ran out of space.
    pub(crate) store_full: bool,
    /// Whether a flush has failed although the reserve was released.
    pub(crate) is_stuck: bool,
    /// How often in a row a flush of values has failed. Their deletion would make it smaller.
    pub(crate) failed_value_flushes: u64,
    /// Whether the store's file can neither grow nor keep a reserve for the next put. What is left
    /// of it is needed for deletions.
    pub(crate) store_low: bool,
    /// The [room](mvcc::base::Base::room) that the next put needs.
    pub(crate) wanted_room: u64,
    /// Whether the disk is the cause of the present alarm, even if a cut of the log has freed a
    /// little since.
    pub(crate) was_disk_low: bool,
    /// After a snapshot has found no space: the time until which the disk counts as full.
    snapshot_full_until: Option<Time>,
    pub(crate) snapshot_room: Room,
    /// Whether a write was refused because of the quota. Then the alarm has to be raised, even if
    /// there is space again by then.
    refused_for_quota: bool,
    /// Whether a write was refused because of this disk, unless a majority of the voters has room.
    refused_for_disk: bool,
    /// The time at which the alarm was last proposed.
    pub(crate) alarm_proposed_at: Option<Time>,
    /// The time at which leadership was last transferred because this disk is nearly full or stuck.
    pub(crate) transferred_at: Option<Time>,
    /// What the next purge would free. It is counted only while readers hold it in tight space.
    pub(crate) reclaimable: mvcc::Reclaimable,
    /// Whether that count goes on in the next turn.
    pub(crate) is_counting: bool,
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
    pub(crate) fn set_room(&mut self, room: Option<u64>) {
        self.store_low = room.is_some_and(|room| room < self.wanted_room.max(1));
    }

    /// Whether a stuck flush needs further deletions, beyond the `rows` that wait for it. Many
    /// tombstones at once might not fit, so they are the last resort.
    pub(crate) fn needs_deletions(&self, rows: usize) -> bool {
        self.failed_value_flushes > if rows < DELETED_KEYS_MIN as usize { 0 } else { FLUSH_TRIES }
    }

    /// Records that a snapshot has found no space.
    pub(crate) fn refuse_snapshot(&mut self, now: Time) {
        self.snapshot_full_until = Some(now + SNAPSHOT_FULL_MS);
    }

    /// The disk space that a snapshot needs, while this member lacks it.
    pub(crate) fn snapshot_needs(&self) -> Option<u64> {
        self.snapshot_full_until.map(|_| self.snapshot_room.needed_bytes())
    }

    /// Records that a snapshot has replaced the store.
    pub(crate) fn install_snapshot(&mut self) {
        self.reclaimable = <_>::default();
        (self.store_full, self.is_stuck, self.snapshot_full_until) = (false, false, None);
        self.snapshot_room = Room::default();
    }

    /// Requests the alarm after a refused write, if this member's disk is the cause.
    pub(crate) fn request_alarm_if_disk_low(&mut self) {
        self.refused_for_disk |= self.is_disk_low();
    }

    /// Whether a write that makes the store `size` bytes large may be proposed.
    pub(crate) fn admits_write(&mut self, size: u64, quota: u64) -> bool {
        // A member with a full disk may be far behind, so its store says nothing about the quota.
        self.refused_for_quota |= size > quota && !self.is_disk_low();
        self.request_alarm_if_disk_low();
        !self.is_alarm_wanted()
    }

    pub(crate) fn is_disk_low(&self) -> bool {
        self.log_low || self.store_full || self.store_low || self.snapshot_full_until.is_some()
    }

    /// Whether the others go on without the member `me`, because only its disk is full. Its data
    /// may then be of any age.
    pub(crate) fn is_left_behind(&self, me: RaftId, members: &Members) -> bool {
        self.is_disk_low() && self.others_have_room(me, members)
    }

    fn others_have_room(&self, me: RaftId, members: &Members) -> bool {
        !members.get(me).is_some_and(|me| me.votes)
            || majority_has_room(members, |id| id == me || self.peers.contains_key(&id))
    }

    /// Whether a refused write still waits for the alarm.
    pub(crate) fn is_alarm_wanted(&self) -> bool {
        self.refused_for_quota || self.refused_for_disk
    }

    /// Records that the alarm is raised. After it is disarmed, only a new refusal proposes it
    /// again, and does so at once.
    pub(crate) fn settle_alarm(&mut self) {
        (self.refused_for_quota, self.refused_for_disk) = (false, false);
        self.alarm_proposed_at = None;
    }

    /// Whether the disk is low, or the alarm is still to be raised.
    pub(crate) fn is_short(&self) -> bool {
        self.is_disk_low() || self.is_alarm_wanted()
    }

    /// Records the free space that a peer has reported; `u64::MAX` if it has enough.
    pub(crate) fn set_peer(&mut self, peer: RaftId, bytes: u64, now: Time) {
        match bytes {
            u64::MAX => self.peers.remove(&peer),
            bytes => self.peers.insert(peer, (bytes, now)),
        };
    }

    /// Forgets the peers that have not reported since `since`: they have space again, or are gone.
    pub(crate) fn expire(&mut self, since: Time, now: Time) {
        self.peers.retain(|_, (_, at)| *at >= since);
        self.snapshot_full_until.take_if(|until| *until <= now);
    }

    /// The free bytes that limit a leader's appends: none while the connected voters with room are
    /// a majority, and otherwise those of the fullest voter.
    pub(crate) fn peer_free_bytes(&self, members: &Members, is_up: impl Fn(RaftId) -> bool) -> u64 {
        let is_full = |id| self.peers.contains_key(&id) || !is_up(id);
        if self.peers.is_empty() || majority_has_room(members, is_full) {
            return u64::MAX;
        }
        let voters = members.iter().filter(|member| member.votes);
        voters.filter_map(|voter| Some(self.peers.get(&voter.id)?.0)).min().unwrap_or(u64::MAX)
    }

    /// Whether the member `me` proposes the alarm now, if it is not raised. A voter that is down
    /// counts as having room, because the alarm would outlast its return.
    pub(crate) fn is_alarm_due(
        &mut self,
        (me, members): (RaftId, &Members),
        is_raised: bool,
        now: Time,
    ) -> bool {
        self.was_disk_low = self.is_disk_low()
            || self.was_disk_low && (is_raised || self.alarm_proposed_at.is_some());
        let stops_cluster =
            (self.is_disk_low() || self.refused_for_disk) && !self.others_have_room(me, members);
        self.refused_for_disk &= stops_cluster;
        // A member that is left behind would never apply its alarm, and would keep raising it.
        self.refused_for_quota &= !self.is_left_behind(me, members);
        if !stops_cluster && !self.refused_for_quota {
            // The proposal may be applied only after the disk has recovered.
            self.alarm_proposed_at.take_if(|at| is_raised || *at + ALARM_RETRY_MS <= now);
            return false;
        }
        if is_raised {
            self.settle_alarm();
            return false;
        }
        self.alarm_proposed_at.is_none_or(|at| at + ALARM_RETRY_MS <= now)
    }
}
