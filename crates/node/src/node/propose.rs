//! Gets writes into the leader's log: this member proposes them itself if it leads, and otherwise
//! forwards them to the leader. [`crate::proposals`] shows the states of a write.

use api::frame::PeerBody;
use api::identity::RaftId;
use api::lease::LeaseRevokeRequest;
use api::limits::RequestLimits;
use api::maintenance::AlarmType;
use api::session::Request;
use api::{Error, Message, limits};
use mvcc::check;

use super::{Node, State, split_into_frames};
use crate::admission::{Admit, Forwarded};
use crate::alarms::needs_space;
use crate::auth::AuthInfo;
use crate::command::Command;
use crate::raft_node::RaftNode;
use crate::request_id::RequestId;

impl Node {
    /// Proposes waiting writes, if this member leads. It alternates between its own clients' writes
    /// and forwarded ones. Writes that need no disk space, such as deletions, come first.
    pub(super) fn propose_waiting(&mut self) {
        self.clock.proposals_pending = false;
        self.update_admission();
        let Some(raft) = &mut self.raft else { return };
        raft.begin_admission_turn();
        if !raft.is_leader() {
            return;
        }
        // Limit the writes of one call by number and by bytes, so that other work is not delayed.
        let (mut bytes, mut steps) = (0, 0);
        for needs_space in [false, true] {
            loop {
                if bytes >= limits::RAFT_BATCH_BYTES || steps >= self.config.limits.apply_entries {
                    self.clock.proposals_pending = true;
                    return;
                }
                let Some(proposed) = self.propose_alternating(needs_space) else { break };
                bytes += proposed;
                steps += 1;
            }
        }
    }

    /// Proposes a write, alternating between this member's own writes and forwarded ones. Returns
    /// its size. The alternation is kept between calls: otherwise a log that admits one large write
    /// at a time would starve one side.
    fn propose_alternating(&mut self, needs_space: bool) -> Option<usize> {
        let peers_turn = self.state.proposals.peers_turn;
        let mut propose = |peers: bool| match peers {
            true => self.propose_forwarded(needs_space),
            false => self.propose_own(needs_space),
        };
        let Some(bytes) = propose(peers_turn) else { return propose(!peers_turn) };
        self.state.proposals.peers_turn = !peers_turn;
        Some(bytes)
    }

    /// Proposes the next write of this member's own clients. Returns its size, or `None` if there
    /// is none or it has to wait.
    fn propose_own(&mut self, needs_space: bool) -> Option<usize> {
        if !needs_space && let Some((sequence, command)) = self.state.proposals.next_change() {
            return self.propose_own_member_change(sequence, command);
        }
        let refused = needs_space && self.refuses_puts();
        let raft = self.raft.as_mut()?;
        let (sequence, command) = self.state.proposals.next_unsent(needs_space)?;
        let admits = if refused { Admit::Never } else { raft.admits(command.len(), needs_space) };
        match admits {
            Admit::Later => return None,
            Admit::Never => {
                self.answer_no_space(sequence);
                return Some(0);
            }
            Admit::Now => {}
        }
        let (command, bytes) = (command.to_vec(), command.len());
        if !raft.propose(command, needs_space) {
            return None;
        }
        let term = raft.term();
        self.state.proposals.sent(sequence, term, self.clock.now);
        Some(bytes)
    }

    /// Proposes or rejects a membership change from a client of this member. Returns its size, or
    /// `None` if it has to wait.
    fn propose_own_member_change(&mut self, sequence: u64, command: Vec<u8>) -> Option<usize> {
        let bytes = command.len();
        match self.check_change(&command) {
            Ok(false) => return None,
            Ok(true) => {
                let raft = self.raft.as_mut()?;
                let term = raft.propose_change(command).then(|| raft.term())?;
                self.state.proposals.sent(sequence, term, self.clock.now);
            }
            Err(error) => self.answer_declined(sequence, error),
        }
        Some(bytes)
    }

    /// Proposes or rejects the next membership change that a peer has forwarded. Returns its size,
    /// or `None` if there is none or it has to wait.
    fn propose_forwarded_member_change(&mut self) -> Option<usize> {
        let raft = self.raft.as_mut()?;
        let command = raft.admission().next_forwarded(false)?.command.clone();
        let checked = self.check_change(&command);
        if checked == Ok(false) {
            return None;
        }
        let raft = self.raft.as_mut()?;
        let Forwarded { from, .. } = raft.admission().take_forwarded(false)?;
        let (term, bytes) = (raft.term(), command.len());
        match checked {
            Ok(_) => drop(raft.propose_change(command)),
            Err(error) => {
                let RequestId { nonce, sequence, .. } = Command::decode(&*command).ok()?.id;
                self.send_to(from, &PeerBody::Declined { term, nonce, sequence, error });
            }
        }
        Some(bytes)
    }

    /// Proposes the next write that a peer has forwarded. Returns its size, or `None` if there is
    /// none or it has to wait.
    fn propose_forwarded(&mut self, needs_space: bool) -> Option<usize> {
        let next = self.raft.as_mut()?.admission().next_forwarded(needs_space)?;
        if next.changes_members {
            return self.propose_forwarded_member_change();
        }
        let refused = needs_space && self.refuses_puts();
        let raft = self.raft.as_mut()?;
        let (Forwarded { from, command, .. }, admits) = match refused {
            true => (raft.admission().take_forwarded(true)?, Admit::Never),
            false => raft.next_forwarded(needs_space)?,
        };
        let (term, bytes) = (raft.term(), command.len());
        if admits == Admit::Now {
            return raft.propose(command, needs_space).then_some(bytes);
        }
        if let Ok(Command { id: RequestId { nonce, sequence, .. }, .. }) =
            Command::decode(&*command)
        {
            self.send_to(from, &PeerBody::NoSpace { term, nonce, sequence });
        }
        Some(0)
    }

    /// Proposes to revoke the leases that have expired, if this member leads.
    pub(super) fn revoke_expired(&mut self) {
        let Some((_, me)) = self.me() else { return };
        let me = (me, self.identity.boot().nonce);
        let Some(raft) = &mut self.raft else { return };
        let State { leases, store, proposals, users, followed, .. } = &mut self.state;
        let (now, grace) = (self.clock.now, self.config.timing.election_ms);
        let term = (raft.is_leader() && raft.has_committed_in_term()).then(|| raft.term());
        leases.lead(term, now, grace, store);
        if followed.is_following() {
            // Only the followed cluster revokes leases.
            return;
        }
        while let Some(id) = leases.next_expired(now) {
            let request = Request::LeaseRevoke(LeaseRevokeRequest { id });
            let auth = users.is_enabled().then(AuthInfo::member);
            let next_id = proposals.next_id(me);
            let command = Command { id: next_id, request, auth, ..<_>::default() }.encode_to_vec();
            if raft.admits(command.len(), false) != Admit::Now || !raft.propose(command, false) {
                return;
            }
            leases.revoke(id);
        }
    }

    /// Handles a write that the leader has declined, for lack of space or by the membership rules.
    /// The write is in no log, so it is safe to fail it: in this term it was sent to this leader
    /// only, and a copy from an earlier term is lost.
    pub(super) fn handle_declined(
        &mut self,
        from: RaftId,
        (term, nonce, sequence): (u64, u64, u64),
        error: Error,
    ) {
        let leads = |raft: &RaftNode| (raft.leader(), raft.term()) == (from.0, term);
        let is_ours = self.raft.as_ref().is_some_and(leads)
            && nonce == self.identity.boot().nonce
            && self.state.proposals.is_sent(sequence, term);
        match error {
            _ if !is_ours => {}
            Error::NoSpace => self.answer_no_space(sequence),
            error => self.answer_declined(sequence, error),
        }
    }

    fn answer_declined(&mut self, sequence: u64, error: Error) {
        if let Some(caller) = self.state.proposals.take_caller(sequence) {
            self.answer(caller, Err(error));
        }
    }

    /// Whether this leader rejects puts without proposing them, so that they take no space in the
    /// log. This requires the NOSPACE alarm, and that all committed entries are applied here.
    /// Otherwise another member might already have cleared the alarm.
    fn refuses_puts(&self) -> bool {
        let is_up_to_date = |raft: &RaftNode| {
            raft.is_leader() && raft.has_committed_in_term() && raft.commit() <= self.state.applied
        };
        self.state.alarms.has(AlarmType::NoSpace) && self.raft.as_ref().is_some_and(is_up_to_date)
    }

    /// Answers a write with NOSPACE, and requests the alarm if this member's disk is the cause.
    fn answer_no_space(&mut self, sequence: u64) {
        self.space.request_alarm_if_disk_low();
        self.answer_declined(sequence, Error::NoSpace);
    }

    /// Forwards pending writes to the leader, if another member leads. Writes that need disk space
    /// are limited to `log_bytes` in flight, which is all that a leader admits at once.
    pub(super) fn forward_waiting(&mut self) {
        let Some(raft) = self.raft.as_ref().filter(|raft| !raft.is_leader()) else { return };
        let (leader, term) = (raft.leader(), raft.term());
        if leader == 0 || !self.peers.up().contains(&leader) {
            return;
        }
        let proposals = &mut self.state.proposals;
        let mut commands = Vec::new();
        for needs_space in [false, true] {
            while !needs_space || proposals.recent_bytes() < self.config.limits.log_bytes {
                let Some((sequence, command)) = proposals.next_unsent(needs_space) else { break };
                commands.push(command.to_vec());
                proposals.sent(sequence, term, self.clock.now);
            }
        }
        for commands in split_into_frames(&commands) {
            self.send_to(RaftId(leader), &PeerBody::Forward { term, commands });
        }
    }

    /// Queues writes that a peer forwards to the leader of `term`. If this member does not lead in
    /// that term it drops them: the peer resends them when it applies an entry of a later term.
    pub(super) fn handle_forwarded(&mut self, from: RaftId, term: u64, commands: &[&[u8]]) {
        let Some(raft) = &mut self.raft else { return };
        if !raft.is_leader() || raft.term() != term {
            return;
        }
        raft.begin_admission_turn();
        for command in commands {
            let Ok(Command { request, .. }) = Command::decode(*command) else { continue };
            // Check against the highest configurable limits, because the peer's limits may be above
            // this member's.
            if request.is_change() && check::request(&request, &RequestLimits::MAX).is_ok() {
                let needs_space = needs_space(&request);
                let changes_members = request.changes_members();
                let command = command.to_vec();
                raft.admission().queue(Forwarded { from, command, needs_space, changes_members });
            }
        }
        self.propose_waiting();
        if let Err(reason) = self.step_raft() {
            self.halt(reason);
        }
    }
}
