//! Disarms the NOSPACE alarms that need no operator: this member's own for its disk, and those of
//! removed members. Also tells the host's log when NOSPACE begins and ends.

use api::identity::RaftId;
use api::maintenance::{AlarmAction, AlarmType};

use super::space::{Disk, no_space_alarm};
use crate::local::notice::Notice;
use crate::maintenance::space::alarm::{RETRY_MS, Situation};
use crate::maintenance::space::disarming::Relief;

impl Disk<'_> {
    /// Disarms this member's alarm for its disk, once the cluster has had room for a while. A
    /// member without an operator has [another rule](super::quota).
    pub(super) fn disarm_own(&mut self, is_catching_up: bool) {
        let (me, now, situation) = (self.raft.id(), self.local.now(), self.situation());
        // The pause also gives the leader time to tell a member that returns what it has missed.
        let may_disarm = self.state.alarms.is_for_disk(me)
            && self.local.policies.has_operator()
            && self.raft.leader() != 0;
        let is_relieved =
            may_disarm && matches!(situation, Situation::Room | Situation::LeftBehind);
        self.space.disarming.set_relieved(is_relieved, now);
        // Entries that are still to be applied may give the alarm another cause. A member that is
        // left behind cannot wait for them.
        let is_behind = is_catching_up || self.state.applied < self.raft.commit();
        if !is_relieved || is_behind && situation == Situation::Room {
            return;
        }
        let relief = self.relief();
        if self.space.disarming.attempt(relief, self.state.store.compact_revision(), now) {
            self.propose_no_space(me, AlarmAction::Deactivate, false);
        }
    }

    fn relief(&self) -> Relief {
        let Self { local, state, raft, space, .. } = self;
        let Some(free) = space.disk.free_bytes.filter(|_| !space.disk.is_low()) else {
            return Relief::Unknown;
        };
        let confined = state.store.base().filter(|base| base.room().is_some());
        let growth = confined.map_or(0, |base| base.growth());
        let is_ample = free >= growth + local.config.limits.reserve_bytes() / 2;
        let has_room =
            |id| local.peers.up_since(id).is_some() && !state.alarms.is_raised(no_space_alarm(id));
        match is_ample || space.peers.suffice_without(raft.id(), &state.members, has_room) {
            true => Relief::Measured,
            false => Relief::Scarce,
        }
    }

    /// Lets a leader disarm the alarm of a removed member, which cannot do so itself.
    pub(super) fn disarm_removed(&mut self) {
        let (state, now) = (self.state, self.local.now());
        if !self.raft.is_leader() || now < self.space.disarms_removed_at {
            return;
        }
        let members = state.alarms.members_with(AlarmType::NoSpace).map(RaftId);
        for member in members.filter(|id| state.members.is_removed(*id)) {
            self.space.disarms_removed_at = now + RETRY_MS;
            self.propose_no_space(member, AlarmAction::Deactivate, false);
        }
    }

    /// Notifies the host when the first NOSPACE alarm is raised, and when the last one has ended.
    pub(super) fn notice_alarms(&mut self) {
        let member = self.state.alarms.members_with(AlarmType::NoSpace).next().map(RaftId);
        if self.space.is_alarm_noticed == member.is_some() {
            return;
        }
        self.space.is_alarm_noticed = member.is_some();
        self.local.notify(member.map_or(Notice::NoSpaceEnded, Notice::NoSpaceRaised));
    }
}
