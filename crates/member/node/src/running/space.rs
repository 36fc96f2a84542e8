//! Reports free disk space to peers and to the leader's admission control, and raises and disarms
//! the NOSPACE alarm. A leader whose disk is full or stuck transfers its leadership.

use api::frame::PeerBody;
use api::identity::RaftId;
use api::maintenance::{AlarmAction, AlarmMember, AlarmRequest, AlarmType};
use api::session::Request;
use wal::Record;

use crate::auth::AuthInfo;
use crate::clients::caller::Caller;
use crate::consensus::admission::Backlog;
use crate::consensus::command::Command;
use crate::consensus::proposals::Proposals;
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::local::clock::Time;
use crate::maintenance::space::Space;
use crate::maintenance::space::alarm::{Capacity, Cause, Facts, RETRY_MS, Situation, Step};
use crate::maintenance::space::note::Change;
use crate::state::replicated::Replicated;

/// A dummy caller for the alarm's proposal, for which no client waits.
const NO_CALLER: Caller = Caller { session: 0, id: 0 };

/// The parts that a lack of disk space may touch.
pub(crate) struct Disk<'a> {
    pub(super) local: &'a mut Local,
    pub(super) state: &'a Replicated,
    pub(super) raft: &'a mut RaftNode,
    pub(super) proposals: &'a mut Proposals,
    pub(super) space: &'a mut Space,
}

impl Disk<'_> {
    /// Acts on a change of the log's free disk space.
    pub(crate) fn handle_free_space(&mut self) {
        self.send_free_space();
        self.raft.admission().set_free_bytes(self.space.disk.log_bytes());
        match self.space.disk.is_log_low() {
            true if self.raft.is_leader() => self.transfer_to_healthy_disk(),
            // Raise the alarm now, not at the next tick: the leader's entries could use up the
            // reserved space before then.
            true => self.advance_alarm(),
            false => self.space.transferred_at = None,
        }
    }

    /// Transfers leadership to a member whose disk has space, at most once per election timeout.
    fn transfer_to_healthy_disk(&mut self) {
        let (now, pause) = (self.local.now(), self.local.config.timing.election_ms);
        if !self.raft.is_leader() || self.space.transferred_at.is_some_and(|at| at + pause > now) {
            return;
        }
        let mut candidates = self.local.peers.up();
        candidates.retain(|peer| !self.space.peers.is_full(RaftId(*peer)));
        if self.raft.transfer_leadership(&candidates) {
            self.space.transferred_at = Some(now);
        }
    }

    /// Sends the free space of this log to all peers, as any of them may lead.
    fn send_free_space(&mut self) {
        if self.local.is_refused() {
            return;
        }
        // `u64::MAX` means that the disk has room, also for the store.
        let most = u64::MAX - u64::from(self.space.disk.is_low());
        let bytes = self.space.disk.log_bytes().min(most);
        for peer in self.local.peers.up() {
            self.local.send_to(RaftId(peer), &PeerBody::FreeSpace { bytes });
        }
    }

    /// Repeats the reports to peers while this disk is nearly full, and advances the alarm.
    pub(super) fn tick(&mut self) {
        if self.space.disk.is_low() {
            self.send_free_space();
            self.transfer_to_healthy_disk();
        }
        // The log of such a leader would soon accept no more writes.
        if self.raft.is_disk_stuck() {
            self.transfer_to_healthy_disk();
        }
        super::deletions::report(self.local, self.state, self.space);
        self.advance_alarm();
    }

    /// Takes the steps that are due for this member's alarm.
    pub(super) fn advance_alarm(&mut self) {
        let me = self.raft.id();
        loop {
            let facts = self.alarm_facts();
            let Some(step) = self.space.alarm.advance(facts, self.local.now()) else { return };
            let Self { local, state, proposals, .. } = self;
            let action = match step {
                Step::Note => {
                    let record = local.alarm_note.begin(state.applied);
                    record_note(local, record);
                    continue;
                }
                Step::Raise(_) => AlarmAction::Activate,
                Step::Disarm => AlarmAction::Deactivate,
            };
            let AlarmMember { member_id, alarm } = no_space_alarm(me);
            let request = AlarmRequest { action: action.into(), member_id, alarm };
            let is_for_disk = step == Step::Raise(Cause::Disk);
            let deadline = local.now() + RETRY_MS;
            propose_alarm(local, state, proposals, me, request, is_for_disk, deadline);
        }
    }

    fn alarm_facts(&self) -> Facts {
        let Self { local, state, raft, space, .. } = self;
        let (me, members) = (raft.id(), &state.members);
        let is_up = |id| local.peers.up_since(id).is_some();
        let is_dispensable = space.peers.suffice_without(me, members, is_up);
        let situation = match () {
            () if !space.disk.is_low() => Situation::Room,
            () if is_dispensable => Situation::LeftBehind,
            () if space.is_left_behind(me, members) => Situation::Uncertain,
            () => Situation::Stopped,
        };
        // Entries that are still to be applied may give the alarm another cause.
        let is_current = situation != Situation::Room || state.applied >= raft.commit();
        Facts {
            situation,
            is_dispensable,
            capacity: Capacity {
                free_bytes: space.disk.free_bytes,
                compact_revision: state.store.compact_revision(),
            },
            gain_bytes: local.config.limits.reserve_bytes() / 2,
            is_raised: state.alarms.is_raised(no_space_alarm(me)),
            may_disarm: local.alarm_note.is_for_disk && local.policies.has_operator() && is_current,
            is_note_durable: local.outbox.is_alarm_noted(),
            has_leader: raft.leader() != 0,
        }
    }

    /// Updates the leader's admission control: whether flushes lag, and how much space the peers
    /// have.
    pub(super) fn update_admission(&mut self) {
        let store = &self.state.store;
        let limits = self.local.config.limits.for_room(store.room());
        // A replica cannot flush before it has the rest of a revision, so it must accept that.
        let awaits_rest = self.state.followed.is_following() && store.has_incomplete_revision();
        // Without room, each layer of tombstones must fit into what the last purge has freed.
        let is_cramped = !self.local.policies.has_operator() && (self.space.disk.is_store_short());
        let max_bytes = if is_cramped { limits.flush_bytes } else { limits.max_unflushed_bytes() };
        let behind = store.recent_size().bytes >= max_bytes && !awaits_rest;
        let (now, me) = (self.local.now(), self.raft.id());
        self.space.peers.expire(now, self.local.config.timing.election_ms);
        self.space.disk.expire(now);
        if self.space.alarm.is_pending() {
            self.advance_alarm();
        }
        let is_up = |id| id == me || self.local.peers.up_since(id).is_some();
        let min_peer_free_bytes = self.space.peers.free_bytes(&self.state.members, is_up);
        // Deletions must not wait for a flush that needs them.
        let is_stuck = self.space.disk.is_stuck()
            && (self.space.disk.needs_deletions(store.recent_size().rows)
                || self.local.policies.has_operator())
            && !self.space.is_left_behind(me, &self.state.members);
        // An entry's footprint may be twice its size.
        let bytes = store.unflushed_bytes() + 2 * self.raft.log().bytes_after(self.state.applied);
        let backlog =
            if awaits_rest { Backlog::default() } else { Backlog { bytes, room: store.room() } };
        self.raft.admission().set_behind(behind && !is_stuck, backlog);
        let own = self.proposals.next_unsent(true).map(|(_, command)| command.len());
        let forwarded = self.raft.admission().next_forwarded(true).map(|it| it.command.len());
        let next_put = own.max(forwarded).filter(|_| self.raft.is_leader());
        self.space.disk.wanted_room = next_put.map_or(0, Backlog::room_for);
        self.raft.admission().set_peers_free_bytes(min_peer_free_bytes);
    }
}

/// Lets the member `me` propose to raise or disarm an alarm, until the deadline. One that it raises
/// for its disk is marked as scheduled, by which it knows the entry again.
pub(super) fn propose_alarm(
    local: &Local,
    state: &Replicated,
    proposals: &mut Proposals,
    me: RaftId,
    request: AlarmRequest,
    is_for_disk: bool,
    deadline: Time,
) {
    let auth = if state.users.is_enabled() { AuthInfo::member() } else { <_>::default() };
    let me = (me, local.identity.boot().nonce);
    // Ignore a full proposal queue: the alarm is proposed again later.
    let _ = proposals.add_as(me, NO_CALLER, (request.into(), auth, None), is_for_disk, deadline);
}

/// Keeps the note on the alarm of `me` in step with an entry that is about to be applied.
pub(super) fn follow_alarm(
    local: &mut Local,
    state: &Replicated,
    me: RaftId,
    index: u64,
    command: &Command,
) {
    let Request::Alarm(request) = &command.request else { return };
    let alarm = no_space_alarm(me);
    let auth = command.auth.clone().unwrap_or_default();
    let is_allowed = command.is_scheduled || state.users.check(&auth, &command.request).is_ok();
    if is_allowed && (request.member_id, request.alarm) == (alarm.member_id, alarm.alarm) {
        let change = Change {
            action: request.action(),
            is_for_disk: command.is_scheduled,
            was_raised: state.alarms.is_raised(alarm),
        };
        let record = local.alarm_note.apply(index, change);
        record_note(local, record);
    }
}

/// Writes a change of the note. A member without an operator disarms any alarm, and needs none.
fn record_note(local: &mut Local, record: Option<Record>) {
    if let Some(record) = record.filter(|_| local.policies.has_operator()) {
        local.outbox.record_alarm_note(record);
    }
}

/// The NOSPACE alarm of a member.
pub(super) fn no_space_alarm(member: RaftId) -> AlarmMember {
    AlarmMember { member_id: member.0, alarm: AlarmType::NoSpace.into() }
}
