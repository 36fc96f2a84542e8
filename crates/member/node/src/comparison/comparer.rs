//! Asks for checkpoints, hashes the store at them, exchanges the results, and acts on them.
//! [`crate::comparison`] has the rules.

use api::frame::{Fingerprint, PeerBody};
use api::identity::RaftId;
use api::maintenance::{AlarmAction, AlarmMember, AlarmRequest, AlarmType};
use mvcc::{Budget, HashCursor};

use crate::clock::Time;
use crate::comparison::{Comparison, OTHER_HISTORY, Outcome, Round, Verdict, fingerprint};
use crate::consensus::admission::Admit;
use crate::consensus::log::LogPosition;
use crate::consensus::raft_node::RaftNode;
use crate::host::config::LinkId;
use crate::local::Local;
use crate::local::reachable_leader;
use crate::proposals::Proposals;
use crate::space::monitor::propose_alarm;
use crate::state::command::LogEntry;
use crate::state::level::{Checkpoint, ORIGINS};
use crate::state::replicated::Replicated;

/// The applied index that a member reports to a leader whose log conflicts with its own. The leader
/// then treats it like a member whose entries it lacks.
const PAST_EVERY_LOG: u64 = u64::MAX;

/// Hashing gets this fraction of a turn's read budget, so that writes hardly wait for it.
const HASH_BUDGET_DIVISOR: usize = 8;

/// A member waits for the other voters for this many election timeouts, and this many times as long
/// as its own hash has taken, without its longest pause.
const TIMEOUT_FACTOR: u64 = 3;

/// The parts that a comparison may touch.
pub(crate) struct Comparer<'a> {
    pub(crate) local: &'a mut Local,
    pub(crate) state: &'a Replicated,
    pub(crate) raft: &'a mut RaftNode,
    pub(crate) proposals: &'a mut Proposals,
    pub(crate) comparison: &'a mut Comparison,
}

impl Comparer<'_> {
    /// Begins to hash the store at the checkpoint that is being applied, if this member takes part.
    /// A member that is still hashing skips it, or it might never finish. But one that has just
    /// started prefers it: the others may have no fingerprint for an old checkpoint.
    pub(crate) fn begin(&mut self, position: LogPosition, checkpoint: Checkpoint) {
        let Replicated { members, store, followed, .. } = self.state;
        let Some(me) = members.get(self.raft.id()) else { return };
        if checkpoint.raises_alarm {
            self.comparison.checked_compaction = store.compact_revision();
        }
        if checkpoint.is_for_all && !checkpoint.raises_alarm && members.iter().count() > 1 {
            // No timer repeats the comparison after an upgrade, so each member asks until it is
            // confirmed: a restart or a compaction may interrupt this round.
            let record = self.local.identity.set_unchecked(true);
            self.local.outbox.record_raft(record.into_iter().collect());
        }
        let takes_part = me.votes || checkpoint.is_for_all || self.is_unchecked();
        if !takes_part
            || members.iter().count() == 1
            || self.comparison.is_replayed(position)
            || self.comparison.is_hashing() && !self.comparison.is_starting(self.local.now())
            || followed.is_incomplete()
        {
            return;
        }
        self.comparison.round = Some(Round {
            index: position.index,
            checkpoint,
            voters: members.iter().filter(|member| member.votes).map(|member| member.id).collect(),
            own: fingerprint(self.state),
            cursor: Some(HashCursor::new(store, 0).expect("the newest revision can be hashed")),
            others: <_>::default(),
            began_at: self.local.now(),
            stepped_at: self.local.now(),
            pause_ms: 0,
            deadline: Time::NEVER,
            sent_at: Time::default(),
            alarms: Vec::new(),
        });
    }

    /// Whether this member's data has yet to be confirmed.
    fn is_unchecked(&self) -> bool {
        self.local.identity.is_unchecked() || self.comparison.is_start_unchecked
    }

    /// The work of a turn. The first request after a start does not wait for a tick, so that the
    /// leader gets it before any read of this member.
    pub(crate) fn step(&mut self) {
        match self.comparison.round {
            None if self.comparison.is_start_unchecked => self.ask(),
            _ => self.hash(),
        }
    }

    /// Asks a leader that was just heard, before raft answers it. If this member has committed more
    /// entries than the leader has, that answer is invalid, and ends the connection.
    pub(crate) fn ask_before_answering(&mut self) {
        let me = self.raft.id();
        let now = self.local.now();
        let is_idle = self.comparison.round.as_ref().is_none_or(|round| !round.is_open(me, now));
        if self.comparison.is_start_unchecked && is_idle {
            self.ask();
        }
    }

    /// Asks the leader for a checkpoint, if this member needs one.
    fn ask(&mut self) {
        let me = self.raft.id();
        let now = self.local.now();
        let Replicated { members, level, applied, .. } = self.state;
        let is_due = self.is_unchecked() && self.comparison.ask_at <= now;
        if !is_due || *level < ORIGINS || self.local.is_refused() || members.get(me).is_none() {
            return;
        }
        let Some((leader, _)) = reachable_leader(self.local, self.raft) else { return };
        self.comparison.ask_at = now + self.local.config.timing.read_retry_ms();
        match leader == me {
            true => self.comparison.request(*applied),
            false => self.local.send_to(leader, &PeerBody::Compare { applied: *applied }),
        }
    }

    /// Continues the hash, and sends the fingerprint once it is complete.
    fn hash(&mut self) {
        let store = &self.state.store;
        let now = self.local.now();
        let Some(round) = &mut self.comparison.round else { return };
        let Some(cursor) = &mut round.cursor else { return };
        if store.compact_revision() != round.own.compact_revision
            || self.state.followed.is_incomplete()
        {
            let interrupted = self.comparison.round.take();
            if let Some(mut round) = interrupted.filter(|_| !self.comparison.is_disputed()) {
                round.others.clear();
                self.comparison.outcome = Some(self.outcome(&round, Verdict::Undecided));
            }
            return self.comparison.back_off(now);
        }
        let timing = self.local.config.timing;
        let gap_ms = now.since(std::mem::replace(&mut round.stepped_at, now));
        if gap_ms > timing.heartbeat_ms {
            round.pause_ms = round.pause_ms.max(gap_ms);
        }
        let keys = self.local.config.limits.read_keys.div_ceil(HASH_BUDGET_DIVISOR);
        match cursor.step(store, &mut Budget::new(keys.max(2))) {
            Ok(None) => return,
            Ok(Some(hash)) => (round.own.hash, round.cursor) = (hash.hash, None),
            Err(error) => return self.local.halt(error.to_string()),
        }
        let wait = timing.election_ms + now.since(round.began_at).saturating_sub(round.pause_ms);
        round.deadline = now + TIMEOUT_FACTOR * wait;
        let index = round.index;
        let own = round.own;
        self.comparison.keep(index, own);
        self.send_fingerprint(true);
        self.judge();
    }

    /// Sends this member's fingerprint to the voters that have not sent theirs. The `first` time,
    /// it also answers the members that have.
    fn send_fingerprint(&mut self, first: bool) {
        let Some(round) = &mut self.comparison.round else { return };
        round.sent_at = self.local.now();
        let asked = round.missing(self.raft.id()).map(|id| (id, true));
        let answered = round.others.keys().filter(|_| first).map(|id| (*id, false));
        for (to, wants_answer) in asked.chain(answered) {
            let index = round.index;
            let fingerprint = round.own;
            self.local.send_to(to, &PeerBody::Compared { index, fingerprint, wants_answer });
        }
    }

    /// Handles the request for a checkpoint of a member that has applied entries up to `applied`.
    pub(crate) fn handle_request(&mut self, link: LinkId, from: RaftId, applied: u64) {
        if applied > self.raft.last_index() {
            if self.raft.is_leader() && self.raft.has_committed_in_term() {
                self.local.refuse_member(link, from, OTHER_HISTORY);
            }
        } else if applied >= self.raft.anchor().index {
            // A member that is further behind would skip the checkpoint by a snapshot.
            self.comparison.request(applied);
        }
    }

    /// Handles a leader whose log contradicts an entry that is committed here.
    pub(crate) fn handle_conflict(&mut self, leader: RaftId) {
        self.comparison.conflicts.insert(leader, self.local.request_deadline());
        self.raft.forget_leader();
        let name = self.local.peers.name_of(leader).map_or("", String::as_str);
        self.comparison.conflict = Some(format!(
            "the log of member {name} contradicts entries that are committed here, so directories \
             were rolled back. If no leader is elected, stop all members, and start the one whose \
             data you want with --force-new-cluster"
        ));
    }

    /// Tells the leaders whose logs conflict that no checkpoint of theirs can reach this member.
    fn report_conflicts(&mut self) {
        let now = self.local.now();
        self.comparison.conflict.take_if(|_| self.raft.has_committed_in_term());
        // A leader has to hear them, so that its appends reach the conflict at their end, too.
        self.comparison.conflicts.retain(|_, until| now < *until && !self.raft.is_leader());
        if !self.comparison.conflicts.is_empty() && self.comparison.report_at <= now {
            self.comparison.report_at = now + self.local.config.timing.read_retry_ms();
            for leader in self.comparison.conflicts.keys() {
                self.local.send_to(*leader, &PeerBody::Compare { applied: PAST_EVERY_LOG });
            }
        }
    }

    pub(crate) fn handle_compared(
        &mut self,
        from: RaftId,
        index: u64,
        theirs: Fingerprint,
        wants_answer: bool,
    ) {
        if let Some(fingerprint) = self.comparison.fingerprint_at(index).filter(|_| wants_answer) {
            self.local
                .send_to(from, &PeerBody::Compared { index, fingerprint, wants_answer: false });
        }
        if let Some(round) = self.comparison.round.as_mut().filter(|round| round.index == index) {
            round.others.insert(from, theirs);
            self.judge();
        }
    }

    /// Repeats what may have been lost, ends a round at its deadline, and asks for the next one.
    pub(crate) fn tick(&mut self) {
        self.report_conflicts();
        if self.state.level < ORIGINS || self.local.is_refused() {
            return;
        }
        let me = self.raft.id();
        let now = self.local.now();
        let retry_ms = self.local.config.timing.read_retry_ms();
        match &self.comparison.round {
            Some(round) if round.cursor.is_some() => return,
            Some(round) if round.is_open(me, now) => {
                if round.sent_at + retry_ms <= now {
                    self.send_fingerprint(false);
                }
                return;
            }
            Some(round)
                if self.comparison.outcome.as_ref().is_none_or(|o| o.index != round.index) =>
            {
                self.judge();
            }
            _ => {}
        }
        self.ask();
        self.propose();
    }

    /// Proposes a checkpoint if this member leads, and a member or a timer has asked for one.
    fn propose(&mut self) {
        let now = self.local.now();
        let timing = self.local.config.timing;
        let comparison = &mut *self.comparison;
        if !self.raft.is_leader() {
            comparison.requested = None;
            return;
        }
        if self.state.members.iter().count() == 1 {
            // Nobody is left with whom this member could differ. Entries that are not applied yet
            // may add members.
            comparison.is_start_unchecked &= !self.raft.knows_members();
            (comparison.round, comparison.outcome) = (None, None);
            let record = self.local.identity.set_unchecked(false);
            return self.local.outbox.record_raft(record.into_iter().collect());
        }
        let (term, index) = comparison.proposed;
        let last = if term == self.raft.term() { index } else { 0 };
        if last > self.state.applied || self.state.followed.is_incomplete() {
            return;
        }
        let is_due = |since: &mut Time, interval: u64| {
            let is_due = interval > 0 && now.since(*since) >= interval;
            *since = if is_due { now } else { *since };
            is_due
        };
        let is_compacted = self.state.store.compact_revision() > comparison.checked_compaction;
        let is_periodic = is_due(&mut comparison.checked_at.0, timing.corrupt_check_ms)
            | (is_due(&mut comparison.checked_at.1, timing.compact_hash_check_ms) && is_compacted);
        let is_requested = comparison.requested.take().is_some_and(|applied| applied >= last);
        if !is_periodic && !is_requested {
            return;
        }
        let checkpoint = Some(Checkpoint { is_for_all: is_periodic, raises_alarm: is_periodic });
        let entry = LogEntry::Level { level: ORIGINS, origin: 0, checkpoint }.encode();
        if self.raft.admits(entry.len(), false) == Admit::Now && self.raft.propose(entry, false) {
            comparison.proposed = (self.raft.term(), self.raft.last_index());
        }
    }

    /// Acts on the fingerprints that are known. A member that is outvoted stops at once; all else
    /// waits until the round is over.
    fn judge(&mut self) {
        let me = self.raft.id();
        let now = self.local.now();
        let Some(round) = self.comparison.round.as_ref().filter(|r| r.cursor.is_none()) else {
            return;
        };
        let verdict = match round.majority(me) {
            Some(majority) if majority != round.own => Verdict::Outvoted,
            _ if round.is_open(me, now) => return,
            Some(_) => Verdict::Confirmed,
            None => Verdict::Undecided,
        };
        let outcome = self.outcome(round, verdict);
        let is_outdated = round.began_at < self.comparison.peer_restarted_at;
        let identity = &mut self.local.identity;
        let record = match verdict {
            Verdict::Confirmed => identity.set_unchecked(false),
            Verdict::Outvoted => Some(identity.set_differs(outcome.to_string())),
            Verdict::Undecided if outcome.different.is_empty() => None,
            Verdict::Undecided => identity.set_unchecked(true),
        };
        self.local.outbox.record_raft(record.into_iter().collect());
        match verdict {
            Verdict::Undecided => self.comparison.back_off(now),
            Verdict::Confirmed => self.comparison.is_start_unchecked &= is_outdated,
            Verdict::Outvoted => {}
        }
        self.comparison.outcome = Some(outcome);
        self.raise_alarms(verdict);
    }

    fn outcome(&self, round: &Round, verdict: Verdict) -> Outcome {
        let names = |ids: Vec<RaftId>| {
            let members = ids.into_iter().filter_map(|id| self.state.members.get(id));
            let mut names: Vec<_> = members.map(|member| member.name.clone()).collect();
            api::sort::by(&mut names, Ord::cmp);
            names
        };
        let with = |is_equal: bool| {
            let others =
                round.others.iter().filter(|(_, other)| (**other == round.own) == is_equal);
            names(others.map(|(id, _)| *id).collect())
        };
        Outcome {
            index: round.index,
            revision: round.own.revision,
            verdict,
            equal: with(true),
            different: with(false),
            not_compared: names(round.missing(self.raft.id()).collect()),
        }
    }

    /// Raises CORRUPT after a periodic check, as etcd does: for each member that differs from the
    /// majority, or for the member 0 if there is no majority. All voters do it, because the leader
    /// may be the member that differs. A guest must not be able to stop the cluster.
    fn raise_alarms(&mut self, verdict: Verdict) {
        let me = self.raft.id();
        let rules = self.local.rules(self.state);
        let Some(round) = &mut self.comparison.round else { return };
        let is_permanent =
            |id: &RaftId| self.state.members.get(*id).is_some_and(|m| !rules.is_guest(m));
        if !round.checkpoint.raises_alarm || !round.voters.contains(&me) || !is_permanent(&me) {
            return;
        }
        for (id, _) in
            round.others.iter().filter(|(id, other)| **other != round.own && is_permanent(id))
        {
            let member_id = match verdict {
                Verdict::Confirmed => id.0,
                Verdict::Undecided => 0,
                Verdict::Outvoted => return,
            };
            let alarm = AlarmMember { member_id, alarm: AlarmType::Corrupt.into() };
            if !round.alarms.contains(&member_id) && !self.state.alarms.is_raised(alarm) {
                round.alarms.push(member_id);
                let deadline = self.local.request_deadline();
                let action = AlarmAction::Activate.into();
                let request = AlarmRequest { action, member_id, alarm: alarm.alarm };
                propose_alarm(self.local, self.state, self.proposals, me, request, false, deadline);
            }
        }
    }
}
