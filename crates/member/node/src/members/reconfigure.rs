//! Membership changes. The leader checks each change by etcd's rules, and proposes one at a time,
//! because raft silently drops a second one. A *guest* is an invited member that may leave at any
//! time; all other members are *permanent*.
//!
//! ```text
//!  a client's request ──► its member ──► the leader checks it ─────► log ──► apply, on all members
//!  a new directory for an added member ───────► the leader: Claim ──┘          ├─► raft's quorum
//!  a started member that has caught up ───────► the leader: promotion ──┘      └─► links, hosts
//! ```

use api::cluster::{MemberPromoteRequest, MemberRemoveRequest};
use api::identity::RaftId;
use api::session::Request;
use api::{Code, Error, Result};

use crate::auth::AuthInfo;
use crate::clock::Time;
use crate::comparison::Comparison;
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::state::command::Command;
use crate::state::deadline::is_overdue;
use crate::state::membership::{ClusterMember, Rules};
use crate::state::replicated::Replicated;
use crate::state::voting::{VoteChange, guest_to_demote};

/// The time for which the leader must have been connected to a majority before a member is added or
/// removed: etcd's `HealthInterval`.
const HEALTH_INTERVAL_MS: u64 = 5000;

/// A voter is certainly running if the leader has received a frame from it within this many
/// heartbeats.
const CONTACT_HEARTBEATS: u64 = 3;

/// The parts that the leader's decisions on members may touch.
pub(crate) struct Reconfigurer<'a> {
    pub(crate) local: &'a Local,
    pub(crate) state: &'a Replicated,
    pub(crate) raft: &'a mut RaftNode,
    pub(crate) comparison: &'a Comparison,
}

impl Reconfigurer<'_> {
    /// Checks a membership change. Returns true if this leader may propose it now, false if it has
    /// to wait, and an error if it is refused.
    pub(crate) fn check_change(&mut self, command: &[u8]) -> Result<bool> {
        let Command { request, .. } = Command::decode(command)
            .map_err(|_| Error::Invalid("the command cannot be read".into()))?;
        // `--force-new-cluster` would remove a member or an invitation that is added meanwhile.
        if !self.raft.may_change_members() || self.raft.is_forcing_new_cluster() {
            return Ok(false);
        }
        match &request {
            // An invitation is checked when a peer uses it.
            Request::MemberAdd(add) if add.invitation.is_some() => {}
            Request::MemberAdd(add) => self.check_add(add.is_learner)?,
            Request::MemberPromote(promote) => {
                let member = self.state.members.get(RaftId(promote.id));
                let member = member.ok_or(Error::MemberNotFound)?;
                if !member.learner && !member.votes && self.rules().is_guest(member) {
                    let text = "kvorum: this guest has been given a vote, which counts while the \
                                number of other voters is even";
                    return Err(Error::Invalid(text.into()));
                }
                if !member.learner {
                    return Err(Error::MemberNotLearner);
                }
                self.check_undisputed()?;
                if self.rules().is_guest(member) {
                    return Ok(true);
                }
                if !self.check_in_sync(member.id)? {
                    return Ok(false);
                }
                self.check_started(self.started_count(None) + 1, self.voter_count(None) + 1)?;
                return self.check_quorum(VoteChange::Promote(member.id));
            }
            Request::MemberRemove(remove) if !self.state.members.has_invitation(remove.id) => {
                return self.check_remove(RaftId(remove.id));
            }
            _ => {}
        }
        Ok(true)
    }

    /// Like [`Self::check_change`], for etcd's rule that a learner needs nine tenths of the log.
    /// A learner that has just connected may already say that it is ready, while its
    /// acknowledgements are still on their way. So its promotion waits for them.
    fn check_in_sync(&self, learner: RaftId) -> Result<bool> {
        if self.raft.matched(learner.0) * 10 >= self.raft.last_index() * 9 {
            return Ok(true);
        }
        let election_ms = self.local.config.timing.election_ms;
        match self.local.peers.up_since(learner) {
            Some(since) if self.local.now().since(since) < election_ms => Ok(false),
            _ => Err(Error::LearnerNotReady),
        }
    }

    /// The members that have a vote or will get one, without guests.
    fn permanent_members(&self) -> impl Iterator<Item = &ClusterMember> {
        let rules = self.rules();
        self.state.members.iter().filter(move |member| !member.learner && !rules.is_guest(member))
    }

    /// The number of permanent members other than `except`.
    fn voter_count(&self, except: Option<RaftId>) -> usize {
        self.permanent_members().filter(|member| Some(member.id) != except).count()
    }

    /// The number of started permanent members other than `except`.
    fn started_count(&self, except: Option<RaftId>) -> usize {
        let members = self.permanent_members().filter(|member| member.is_started());
        members.filter(|member| Some(member.id) != except).count()
    }

    /// The number of permanent members that have been connected for the health interval, including
    /// this member.
    fn connected_count(&self) -> usize {
        let me = self.raft.id();
        let is_healthy = |id| {
            self.local
                .peers
                .up_since(id)
                .is_some_and(|at| at + HEALTH_INTERVAL_MS < self.local.now())
        };
        self.permanent_members().filter(|m| m.id == me || is_healthy(m.id)).count()
    }

    /// Whether a majority of the voters after this change is known to run: the votes in raft count,
    /// not those that members will get. `None` while this leader has to wait for their answers.
    pub(crate) fn keeps_quorum(&self, change: VoteChange) -> Option<bool> {
        let voters = self.state.members.iter().filter(|member| match change {
            VoteChange::Promote(id) => member.votes || member.id == id,
            VoteChange::Demote(id) => member.votes && member.id != id,
        });
        let now = self.local.now();
        let timing = self.local.config.timing;
        let contact = |member: &ClusterMember| match member.id == self.raft.id() {
            true => Some((now, now)),
            false => self.local.peers.last_contact(member.id),
        };
        let voters: Vec<Option<(Time, Time)>> = voters.map(contact).collect();
        let is_majority = |runs: &dyn Fn(Time, Time) -> bool| {
            let running = voters.iter().flatten().filter(|(contact, owed)| runs(*contact, *owed));
            running.count() > voters.len() / 2
        };
        if is_majority(&|contact, _| now.since(contact) <= CONTACT_HEARTBEATS * timing.heartbeat_ms)
        {
            return Some(true);
        }
        (!is_majority(&|_, owed| now.since(owed) <= timing.election_ms)).then_some(false)
    }

    /// Like [`Self::check_change`], for the quorum after a client's change.
    fn check_quorum(&self, change: VoteChange) -> Result<bool> {
        match self.keeps_quorum(change) {
            _ if !self.local.config.membership.strict => Ok(true),
            Some(false) => Err(Error::Unhealthy),
            keeps => Ok(keeps.is_some()),
        }
    }

    fn check_started(&self, started: usize, voters: usize) -> Result<()> {
        match self.local.config.membership.strict && started < voters / 2 + 1 {
            true => Err(Error::MemberNotEnoughStarted),
            false => Ok(()),
        }
    }

    /// Refuses a new voter while members differ. It has a copy of the leader's data, and so would
    /// outvote the others whoever is right.
    fn check_undisputed(&self) -> Result<()> {
        let text = "kvorum: the members' data differs, and a new voter would side with the leader. \
                    First remove the members whose data is wrong: `kvorum ctl endpoint status` \
                    names those that differ";
        let strict = self.local.config.membership.strict;
        match strict && self.comparison.is_disputed_among(&self.state.members) {
            true => Err(Error::Other(Code::FailedPrecondition, text.into())),
            false => Ok(()),
        }
    }

    pub(crate) fn check_add(&self, learner: bool) -> Result<()> {
        if !learner {
            self.check_undisputed()?;
        }
        let started = self.started_count(None);
        let voters = self.voter_count(None);
        let is_only_voter = (started, voters) == (1, 1);
        if !learner && !is_only_voter {
            self.check_started(started, voters + 1)?;
        }
        // The connected members must be a majority of the enlarged cluster, because the new member
        // is not connected yet.
        let strict = self.local.config.membership.strict;
        match strict && voters > 1 && self.connected_count() < voters.div_ceil(2) + 1 {
            true => Err(Error::Unhealthy),
            false => Ok(()),
        }
    }

    /// Checks the removal of a member. A leader does not remove itself, because then no member
    /// would lead. It transfers leadership first, and the next leader removes it.
    fn check_remove(&mut self, id: RaftId) -> Result<bool> {
        let member = self.state.members.get(id).ok_or(Error::MemberNotFound)?;
        let me = self.raft.id();
        let is_up = id == me || self.local.peers.up_since(id).is_some();
        let votes = member.votes;
        let voters = self.voter_count(None);
        if !member.learner && !self.rules().is_guest(member) {
            self.check_started(self.started_count(Some(id)), voters - 1)?;
            let strict = self.local.config.membership.strict;
            // The count is 0 if a guest leads, and no connection is old enough.
            let connected = self.connected_count().saturating_sub(1);
            if strict && is_up && connected < (voters - 1) / 2 + 1 {
                return Err(Error::Unhealthy);
            }
        }
        // If the guest's vote is needed, it loses that vote only after the removal.
        if let Some(guest) = guest_to_demote(&self.state.members, self.rules(), id)
            && self.keeps_quorum(VoteChange::Demote(guest)) != Some(false)
        {
            self.change_vote(VoteChange::Demote(guest));
            return Ok(false);
        }
        let others = self.state.members.iter().filter(|member| member.votes && member.id != id);
        match (votes, others.count()) {
            (true, 0) if self.started_count(Some(id)) == 0 => Err(Error::MemberNotEnoughStarted),
            // This is the only voter. Wait until another started member is promoted.
            (true, 0) => Ok(false),
            (true, _) if !self.check_quorum(VoteChange::Demote(id))? => Ok(false),
            _ if id != me => Ok(true),
            _ => {
                self.raft.transfer_leadership(&self.local.peers.up());
                Ok(false)
            }
        }
    }

    /// An internal command, which no client has requested.
    pub(crate) fn own_command(&self, request: Request) -> Command {
        let auth = self.state.users.is_enabled().then(AuthInfo::member);
        Command { auth, ..Command::new(request) }
    }

    pub(crate) fn propose_change(&mut self, command: Command) {
        if self.raft.may_change_members() {
            self.raft.propose_change(command.encode());
        }
    }

    /// If this member leads, proposes to remove an invitation whose deadline has passed, or whose
    /// lease is gone. The leases of a replica end without a revocation in its log.
    pub(crate) fn revoke_overdue_invitation(&mut self) {
        let date_ms = self.local.clock.date_ms();
        let overdue = self.state.members.invitations().iter().find(|it| {
            is_overdue(it, date_ms) || (it.lease != 0 && self.state.store.lease(it.lease).is_none())
        });
        if let Some(id) = overdue.map(|it| it.id) {
            self.propose_change(self.own_command(MemberRemoveRequest { id }.into()));
        }
    }

    /// With `--force-new-cluster`, removes all other members and all invitations, one at a time.
    /// Returns true when it has removed the last.
    pub(crate) fn remove_others(&mut self) -> bool {
        if !self.raft.is_forcing_new_cluster() {
            return false;
        }
        let me = self.raft.id();
        let is_up_to_date =
            self.raft.has_committed_in_term() && self.state.applied >= self.raft.commit();
        let other = self.state.members.iter().find(|member| member.id != me);
        let invitation = self.state.members.invitations().first().map(|open| open.id);
        match (other.map(|other| other.id.0).or(invitation), self.state.members.get(me)) {
            (Some(id), _) => {
                self.propose_change(self.own_command(MemberRemoveRequest { id }.into()));
            }
            (None, Some(member)) if !member.votes => {
                self.propose_change(self.own_command(MemberPromoteRequest { id: me.0 }.into()));
            }
            // Do not finish yet: entries that are not applied may add more members.
            (None, _) => return is_up_to_date,
        }
        false
    }

    pub(crate) fn rules(&self) -> Rules {
        self.local.rules(self.state)
    }
}
