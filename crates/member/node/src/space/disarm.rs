//! Disarms the NOSPACE alarms that need no operator: this member's own for its disk, and those of
//! members that cannot disarm theirs. Also tells the host's log when NOSPACE begins and ends.

use api::identity::RaftId;
use api::maintenance::{AlarmAction, AlarmRequest, AlarmType};
use api::session::Request;

use super::monitor::{Disk, no_space_alarm};
use crate::consensus::raft_node::RaftNode;
use crate::host::notice::Notice;
use crate::space::disarming::Headroom;
use crate::state::command::Command;

impl Disk<'_> {
    /// Disarms this member's alarm for its disk, once the disk has had room for a while. A
    /// member without an operator has [another rule](crate::space::quota).
    pub(crate) fn disarm_own(&mut self, is_catching_up: bool) {
        let me = self.raft.id();
        let now = self.local.now();
        // The pause also gives the leader time to tell a member that returns what it has missed.
        let has_space = self.state.alarms.is_for_disk(me)
            && self.local.policies.has_operator()
            && self.raft.leader() != 0
            && !self.space.disk.is_low();
        self.space.disarming.set_has_space(has_space, now);
        // Entries that are still to be applied may give the alarm another cause.
        if !has_space || is_catching_up || self.state.applied < self.raft.commit() {
            return;
        }
        let headroom = self.headroom();
        if self.space.disarming.attempt(headroom, self.state.store.compact_revision(), now) {
            self.propose_no_space(me, AlarmAction::Deactivate, false);
        }
    }

    fn headroom(&self) -> Headroom {
        let Self { local, state, raft, space, .. } = self;
        let Some(free) = space.disk.free_bytes else { return Headroom::Unknown };
        let confined = state.store.base().filter(|base| base.room().is_some());
        let growth = confined.map_or(0, |base| base.growth());
        let is_ample = free >= growth + local.config.limits.reserve_bytes() / 2;
        let has_room =
            |id| local.peers.up_since(id).is_some() && !state.alarms.is_raised(no_space_alarm(id));
        match is_ample || space.peers.suffice_without(raft.id(), &state.members, has_room) {
            true => Headroom::Sufficient,
            false => Headroom::Scarce,
        }
    }

    /// Lets a leader disarm the alarms that have been [orphans](Self::is_orphan) for a while.
    pub(crate) fn disarm_orphans(&mut self) {
        let members = self.state.alarms.members_with(AlarmType::NoSpace).map(RaftId);
        let orphans: Vec<_> =
            members.filter(|id| self.raft.is_leader() && self.is_orphan(*id)).collect();
        let now = self.local.now();
        self.space.disarming.set_orphaned(!orphans.is_empty(), now);
        if self.state.applied >= self.raft.commit() && self.space.disarming.attempt_orphans(now) {
            for member in orphans {
                self.propose_no_space(member, AlarmAction::Deactivate, false);
            }
        }
    }

    /// Whether a member's alarm is needless, and that member cannot disarm it: it was removed, or
    /// a majority has room without its full disk. With such a disk it may never apply the entry of
    /// its alarm, or a later one that gives the alarm another cause.
    fn is_orphan(&self, member: RaftId) -> bool {
        let Self { local, state, raft, space, .. } = self;
        let is_full =
            |id| if id == raft.id() { space.disk.is_low() } else { space.peers.is_full(id) };
        let has_room = |id| !is_full(id) && (id == raft.id() || local.peers.up_since(id).is_some());
        let is_left_behind =
            is_full(member) && space.peers.suffice_without(member, &state.members, has_room);
        state.members.is_removed(member) || state.alarms.is_for_disk(member) && is_left_behind
    }

    /// Notifies the host when the first NOSPACE alarm is raised, and when the last one has ended.
    pub(crate) fn notice_alarms(&mut self) {
        let member = self.state.alarms.members_with(AlarmType::NoSpace).next().map(RaftId);
        if self.space.is_alarm_noticed == member.is_some() {
            return;
        }
        self.space.is_alarm_noticed = member.is_some();
        self.local.notify(member.map_or(Notice::NoSpaceEnded, Notice::NoSpaceRaised));
    }
}

/// Whether a leader has to drop a command, because it disarms an alarm that may have another cause
/// by now: an entry that its proposer had not applied raises that alarm, and not for a disk. The
/// proposer decides again after its next pause.
pub(crate) fn is_outdated(raft: &RaftNode, command: &[u8]) -> bool {
    let Ok(Command { request: Request::Alarm(disarm), decided_at: Some(index), .. }) =
        Command::decode(command)
    else {
        return false;
    };
    let raise = Request::Alarm(AlarmRequest { action: AlarmAction::Activate.into(), ..disarm });
    raft.entries_after(index).is_none_or(|entries| {
        let mut commands = entries.iter().filter_map(|entry| Command::decode(&entry.data).ok());
        commands.any(|command| command.request == raise && !command.is_disk_alarm())
    })
}
