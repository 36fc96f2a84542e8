//! Reports free disk space to peers and to the leader's admission control, and raises the NOSPACE
//! alarm. A leader whose disk is full or stuck transfers its leadership.

use api::frame::PeerBody;
use api::identity::RaftId;
use api::maintenance::{AlarmAction, AlarmMember, AlarmRequest, AlarmType};
use api::session::Request;
use api::{Error, Result};

use super::Node;
use crate::admission::Admission;
use crate::alarms::needs_space;
use crate::auth::AuthInfo;
use crate::caller::Caller;
use crate::raft_node::RaftNode;
use crate::space::ALARM_RETRY_MS;

/// The overhead that etcd's quota check adds to each write, besides key and value.
const WRITE_OVERHEAD_BYTES: u64 = 256;

/// A leader's disk counts as stuck if one sync takes this many election timeouts. A disk that is
/// only busy takes less.
const STUCK_ELECTION_TIMEOUTS: u64 = 5;

/// A dummy caller for the alarm's proposal, for which no client waits.
const NO_CALLER: Caller = Caller { session: 0, id: 0 };

impl Node {
    /// Handles a change of the log's free disk space. `low` means that only the space that the log
    /// has reserved is left.
    pub(super) fn handle_free_space(&mut self, bytes: u64, low: bool) {
        (self.space.free_space, self.space.log_low) = (Some(bytes), low);
        self.send_free_space();
        let Some(raft) = &mut self.raft else { return };
        raft.admission().set_free_bytes(bytes);
        let leads = raft.is_leader();
        match low {
            true if leads => self.transfer_to_healthy_disk(),
            // Raise the alarm now, not at the next tick: the leader's entries could use up the
            // reserved space before then.
            true => self.raise_alarm(),
            false => self.space.transferred_at = None,
        }
    }

    /// Transfers leadership to a member whose disk has space, at most once per election timeout.
    fn transfer_to_healthy_disk(&mut self) {
        let (now, pause) = (self.clock.now, self.config.timing.election_ms);
        let Some(raft) = self.raft.as_mut().filter(|raft| raft.is_leader()) else { return };
        if self.space.transferred_at.is_some_and(|at| at + pause > now) {
            return;
        }
        let mut candidates = self.peers.up();
        candidates.retain(|peer| !self.space.peers.contains_key(&RaftId(*peer)));
        if raft.transfer_leadership(&candidates) {
            self.space.transferred_at = Some(now);
        }
    }

    /// Sends the free space of this log to all peers, as any of them may lead.
    fn send_free_space(&mut self) {
        let Some(bytes) = self.space.free_space.filter(|_| !self.is_refused()) else { return };
        for peer in self.peers.up() {
            self.send_to(RaftId(peer), &PeerBody::FreeSpace { bytes });
        }
    }

    pub(super) fn handle_peer_free_space(&mut self, peer: RaftId, bytes: u64) {
        self.space.set_peer(peer, bytes, self.clock.now);
    }

    /// Creates raft's admission control, with the free space if that is already known.
    pub(super) fn admission(&self) -> Admission {
        Admission::new(self.config.limits, self.space.free_space.unwrap_or(u64::MAX))
    }

    /// Whether a client's write may be proposed.
    pub(super) fn check_space(&mut self, request: &Request, bytes: usize) -> Result<()> {
        if !needs_space(request) {
            return Ok(());
        }
        let size = self.state.store.bytes() + bytes as u64 + WRITE_OVERHEAD_BYTES;
        self.space.check_write(size, self.config.limits.quota_bytes)
    }

    /// Fails a write only after the alarm is raised, so that the client finds it in the list of
    /// alarms, as with etcd. Without a leader the alarm cannot be raised, and the write fails at
    /// the deadline.
    pub(super) fn refuse_for_space(&mut self, caller: Caller, error: Error) {
        self.raise_alarm();
        let deadline = self.clock.now + self.config.timing.election_ms;
        self.wait(caller, deadline, error.clone(), move |node| {
            let me = node.me().map_or(0, |(_, me)| me.0);
            let alarm = AlarmMember { member_id: me, alarm: AlarmType::NoSpace.into() };
            node.state.alarms.is_raised(alarm).then(|| Err(error.clone()))
        });
    }

    /// Repeats the reports to peers while this disk is nearly full, and raises the alarm if it is
    /// due.
    pub(super) fn tick_space(&mut self) {
        if self.space.log_low {
            self.send_free_space();
            self.transfer_to_healthy_disk();
        }
        if self.is_disk_stuck() {
            self.transfer_to_healthy_disk();
        }
        self.raise_alarm();
    }

    /// Whether this leader's disk has worked on one batch for too long. Its log would soon accept
    /// no more writes, and the whole cluster would wait.
    fn is_disk_stuck(&mut self) -> bool {
        let now = self.clock.now;
        let batch = self.raft.as_ref().and_then(RaftNode::oldest_unsynced_as_leader);
        let since = match (batch, self.space.syncing) {
            (Some(batch), Some((known, since))) if batch == known => since,
            _ => now,
        };
        self.space.syncing = batch.map(|batch| (batch, since));
        now - since >= STUCK_ELECTION_TIMEOUTS * self.config.timing.election_ms
    }

    fn raise_alarm(&mut self) {
        let Some((_, me)) = self.me() else { return };
        let alarm = AlarmMember { member_id: me.0, alarm: AlarmType::NoSpace.into() };
        let (raised, now) = (self.state.alarms.is_raised(alarm), self.clock.now);
        if !self.space.is_alarm_due(raised, now)
            || self.raft.as_ref().is_none_or(|raft| raft.leader() == 0)
        {
            return;
        }
        self.space.alarm_proposed_at = Some(now);
        let request = Request::Alarm(AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: me.0,
            alarm: AlarmType::NoSpace.into(),
        });
        let me = (me, self.identity.boot().nonce);
        // Ignore a full proposal queue: the alarm is proposed again later.
        let auth = if self.state.users.is_enabled() { AuthInfo::member() } else { <_>::default() };
        let _ = self.state.proposals.add(me, NO_CALLER, (request, auth), now + ALARM_RETRY_MS);
    }

    /// Updates the leader's admission control: whether flushes lag, and how much space the fullest
    /// peer has.
    pub(super) fn update_admission(&mut self) {
        let behind = self.is_behind();
        let since = self.clock.now.saturating_sub(self.config.timing.election_ms);
        let min_peer_free_bytes = self.space.min_peer_free_bytes(since);
        if let Some(raft) = self.raft.as_mut() {
            raft.admission().set_behind(behind);
            raft.admission().set_peers_free_bytes(min_peer_free_bytes);
        }
    }
}
