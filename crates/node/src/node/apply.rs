//! Applies committed entries. Only this module changes the store, and it does so in the same way on
//! every member. Work is done in *turns*: rounds with a limited budget, between which other events
//! are handled.
//!
//! ```text
//!  raft ──committed──► entries ──► begin ──► applied, answered
//!                                    │           ▲
//!                                    └► WriteTxn ┘  limited work per turn: the deletion of a
//!                                                   million keys delays only later entries
//! ```

use api::follow::{FollowRequest, FollowResponse};
use api::kv::{CompactionResponse, ResponseHeader};
use api::session::{Request, Response};
use api::{Error, Result};
use mvcc::{Budget, Store, WriteTxn};

use super::{Node, State};
use crate::alarms::Alarms;
use crate::auth::{AuthInfo, Users};
use crate::caller::Caller;
use crate::command::Command;
use crate::committed::{Applying, Work, command_of};
use crate::leases::Leases;
use crate::level::LevelChange;
use crate::log::LogPosition;
use crate::raft_node::{RaftNode, Step};
use crate::request_id::RequestId;

/// Applies a command at once. All members refuse the same commands with the same errors, except for
/// [`Error::Damaged`]: that concerns this member alone, which must then halt.
pub(super) fn apply(store: &mut Store, alarms: &mut Alarms, request: &Request) -> Result<Response> {
    match request {
        Request::Put(request) => store.put(request).map(Response::Put),
        Request::DeleteRange(request) => store.delete_range(request).map(Response::DeleteRange),
        Request::Txn(request) => store.txn(request).map(Response::Txn),
        Request::LeaseGrant(request) => store.grant(request).map(Response::LeaseGrant),
        Request::Compact(request) => {
            store.compact(request.revision)?;
            let header = ResponseHeader { revision: store.revision(), ..<_>::default() };
            Ok(Response::Compact(CompactionResponse { header }))
        }
        Request::Alarm(request) => {
            let mut response = alarms.apply(request);
            response.header.revision = store.revision();
            Ok(Response::Alarm(response))
        }
        _ => Err(Error::Damaged(format!("an entry's request is not a write: {request:?}"))),
    }
}

/// Builds below this feature level hold at most [`OLD_MAX_LEASES`] leases.
const LEVEL_OF_MANY_LEASES: u32 = 4;
const OLD_MAX_LEASES: usize = 250_000;

impl State {
    fn begin(&mut self, auth: &AuthInfo, request: Request) -> Work {
        let checked = self.alarms.check(&request, self.level.agreed);
        let checked = checked.and_then(|()| self.followed.check(&request));
        let checked = checked.and_then(|()| self.users.check(auth, &request));
        match (checked, self.users.lease_keys(auth, &request, &self.store)) {
            (Err(error), _) => Work::Done(Err(error)),
            (Ok(()), Some(keys)) => Work::Check(keys, request),
            (Ok(()), None) => match self.apply_users_as(auth, &request) {
                Some(result) => Work::Done(result),
                None => self.begin_allowed(request),
            },
        }
    }

    fn begin_allowed(&mut self, request: Request) -> Work {
        let Self { store, alarms, level, .. } = self;
        match request {
            Request::Follow(part) => Work::Done(self.follow(part)),
            Request::DeleteRange(delete) => Work::Write(WriteTxn::delete_range(delete)),
            Request::Txn(txn) => Work::Write(WriteTxn::txn(store, txn)),
            Request::LeaseRevoke(revoke) => Work::Write(WriteTxn::revoke(revoke.id)),
            Request::LeaseGrant(_)
                if level.agreed < LEVEL_OF_MANY_LEASES
                    && store.leases().len() >= OLD_MAX_LEASES =>
            {
                Work::Done(Err(Error::Invalid(format!(
                    "kvorum: there are {OLD_MAX_LEASES} leases; for more, all members must run a \
                     newer version"
                ))))
            }
            request => Work::Done(apply(store, alarms, &request)),
        }
    }

    /// Applies a part of the followed cluster's history.
    fn follow(&mut self, part: FollowRequest) -> Result<Response> {
        let is_fresh = self.store.revision() == Store::new().revision();
        let mut followed = self.followed;
        followed.apply_part(&part, is_fresh)?;
        self.store.follow(&part)?;
        if followed.is_incomplete() && !self.followed.is_incomplete() {
            self.watchers.cancel_all(part.compact_revision);
        }
        if followed.differs_at != 0 {
            self.watchers.cancel_all(self.store.revision() + 1);
        }
        self.followed = followed;
        if part.finished {
            // Leases did not expire while following. Reset their timers to the whole TTL.
            self.leases = Leases::default();
        }
        if let Some(auth) = part.auth {
            self.users = Users::restored(auth);
            self.tokens.clear();
        }
        let header = ResponseHeader { revision: self.store.revision(), ..<_>::default() };
        Ok(FollowResponse { header }.into())
    }
}

impl Node {
    /// Handles raft's `Ready`s until there are no more, or the budget of this turn is spent.
    pub(super) fn run_raft(&mut self) {
        self.update_admission();
        let mut budget = Budget::new(self.config.limits.apply_entries);
        if let Err(reason) = self.run_raft_within(&mut budget) {
            return self.halt(reason);
        }
        let ready = self.raft.as_ref().is_some_and(RaftNode::has_ready);
        self.clock.entries_pending = ready || !self.state.committed.is_empty();
    }

    fn run_raft_within(&mut self, budget: &mut Budget) -> Result<(), String> {
        loop {
            self.apply_committed(budget)?;
            // When the budget is spent, leave the remaining entries to the next turn. But handle
            // one more `Ready` if it has log records or messages, so that these are not delayed.
            let is_spent = budget.is_spent();
            if is_spent && !self.raft.as_ref().is_some_and(RaftNode::has_more_than_commits) {
                return Ok(());
            }
            if !self.step_raft()? || is_spent {
                return Ok(());
            }
        }
    }

    /// Handles one `Ready` of raft, if there is one.
    pub(super) fn step_raft(&mut self) -> Result<bool, String> {
        let Some(raft) = self.raft.as_mut().filter(|raft| raft.has_ready()) else {
            return Ok(false);
        };
        let step = raft.step_ready(self.outbox.batch());
        self.handle_step(step)?;
        Ok(true)
    }

    fn handle_step(&mut self, step: Step) -> Result<(), String> {
        let mut records = step.records;
        if let Some(position) = step.snapshot {
            // Record the switch to the snapshot's store file in the same batch as the log's reset,
            // so that a crash cannot separate them.
            records.insert(0, self.install_snapshot(position)?);
            if let Some(raft) = &mut self.raft {
                raft.applied(position.index);
            }
        }
        self.outbox.record_raft(records);
        for read in step.reads {
            self.state.reads.confirm(&read.request_ctx, read.index);
        }
        self.state.committed.entries.extend(step.committed);
        Ok(())
    }

    /// Applies committed entries in order, as far as the budget allows.
    fn apply_committed(&mut self, budget: &mut Budget) -> Result<(), String> {
        while !budget.is_spent() {
            let in_progress = self.state.committed.in_progress.take();
            let resumed = in_progress.is_some();
            let applying = match in_progress {
                Some(applying) => applying,
                None => {
                    let Some(entry) = self.state.committed.entries.pop_front() else { break };
                    let Some(command) = command_of(&entry)? else {
                        // An entry without a command begins a leader's term, or raises the level.
                        self.apply_level(LevelChange::level_in(&entry.data))?;
                        budget.spend(0);
                        self.mark_applied(LogPosition::of(&entry));
                        continue;
                    };
                    if self.must_wait(&command.request) {
                        self.state.committed.entries.push_front(entry);
                        budget.exhaust();
                        break;
                    }
                    budget.spend(0);
                    self.begin(LogPosition::of(&entry), command)
                }
            };
            self.advance(applying, budget)?;
            if resumed && self.state.committed.in_progress.is_none() {
                // End the turn after a long command. A flush can start only between commands, and
                // another long command would delay it further.
                budget.exhaust();
            }
        }
        Ok(())
    }

    /// Whether a compaction has to wait because earlier changes are not delivered to watches yet.
    /// The compaction would cancel those watches.
    fn must_wait(&self, request: &Request) -> bool {
        let compacts = match request {
            Request::Compact(_) => true,
            Request::Follow(part) => part.compact_revision > 0,
            _ => false,
        };
        compacts && self.state.watchers.is_matching_large_change()
    }

    fn begin(&mut self, position: LogPosition, command: Command) -> Applying {
        let Command { id, request, auth, claim, status_change } = command;
        let purges = match &request {
            Request::Compact(compact) if compact.physical => Some(compact.revision),
            _ => None,
        };
        let revokes = match &request {
            Request::LeaseRevoke(revoke) => Some(revoke.id),
            _ => None,
        };
        let work = match &request {
            Request::Authenticate(login) => Work::Done(self.log_in(position.index, login)),
            request if request.changes_members() => {
                Work::Done(self.change_members(id, &auth.unwrap_or_default(), request))
            }
            _ if claim.is_some() || status_change.is_some() => {
                let claim_result = claim.map_or(Ok(()), |claim| self.apply_claim(claim));
                let status_result = status_change.map_or(Ok(()), |c| self.apply_status_change(c));
                let done = claim_result.and(status_result).map(|()| Response::Nothing);
                Work::Done(done.map_err(Error::Damaged))
            }
            _ => self.state.begin(&auth.unwrap_or_default(), request),
        };
        Applying { position, id, purges, revokes, work }
    }

    /// Continues to apply a command. Once it is done, answers its caller.
    fn advance(&mut self, applying: Applying, budget: &mut Budget) -> Result<(), String> {
        let Applying { position, id, purges, revokes, mut work } = applying;
        if let Work::Check(keys, request) = &mut work {
            work = match keys.step(&self.state.store, budget) {
                Ok(true) => self.state.begin_allowed(std::mem::take(request)),
                Ok(false) => work,
                Err(error) => Work::Done(Err(error)),
            };
        }
        let result = match &mut work {
            Work::Done(result) => Some(std::mem::replace(result, Ok(Response::Nothing))),
            Work::Write(write) => {
                write.limit_answer(self.config.limits.requests.read_bytes);
                write.step(&mut self.state.store, budget).transpose()
            }
            Work::Check(..) => None,
        };
        let Some(result) = result else {
            let applying = Applying { position, id, purges, revokes, work };
            self.state.committed.in_progress = Some(applying);
            return Ok(());
        };
        if let Err(Error::Damaged(damage)) = result {
            return Err(damage);
        }
        if let (Some(lease), Ok(_)) = (revokes, &result)
            && self.state.members.revoke_invitations_of_lease(lease)
        {
            self.sync_membership()?;
        }
        self.state.leases.applied(self.clock.now, revokes, &result);
        let events = self.state.watchers.changed(&self.state.store);
        budget.spend_keys(events.map_err(|error| error.to_string())?);
        // A replica's entry may have canceled the last watches, whose clients must still hear it.
        let may_cancel = matches!(result, Ok(Response::Follow(_)));
        self.clock.watches_pending |= may_cancel || !self.state.watchers.is_empty();
        let caller = self.caller_of(id);
        self.mark_applied(position);
        let Some(caller) = caller else { return Ok(()) };
        match purges.filter(|revision| result.is_ok() && !self.is_purged(*revision)) {
            Some(revision) => {
                let since = self.clock.now;
                let deadline = since + self.config.timing.request_ms();
                self.wait(caller, deadline, Error::Timeout, move |node| {
                    (node.is_purged(revision) || node.gives_up_on_archive(since))
                        .then(|| Ok(node.compaction_response()))
                });
            }
            None => self.answer(caller, result),
        }
        Ok(())
    }

    fn mark_applied(&mut self, position: LogPosition) {
        self.state.applied = position.index;
        self.state.proposals.term_applied(position.term);
        if let Some(raft) = &mut self.raft {
            raft.applied(position.index);
        }
    }

    /// The caller of a request, if this member has received it since its last start.
    fn caller_of(&mut self, id: RequestId) -> Option<Caller> {
        let is_own = self.me().is_some_and(|(_, me)| me == id.raft);
        if !is_own || id.nonce != self.identity.boot().nonce {
            return None;
        }
        self.state.proposals.take_caller(id.sequence)
    }
}
