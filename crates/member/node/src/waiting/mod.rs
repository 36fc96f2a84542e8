//! The requests that this member has received and not answered, by what they wait for. None of
//! this is replicated.

pub(crate) mod leader_requests;

use std::collections::VecDeque;

use api::ask::AskMemberResponse;
use api::frame::PeerBody;
use api::identity::RaftId;
use api::session::{Answer, Response};
use api::{Bytes, Error, Message, Result};

use crate::clients::caller::{ASKED_SESSION, Caller, Origin, SessionAddress};
use crate::clock::Time;
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::proposals::Proposals;
use crate::reads::paged_read::PagedRead;
use crate::reads::read_index::Reads;
use crate::state::replicated::Replicated;
use crate::waiting::leader_requests::LeaderRequests;
use crate::writes::passwords::Passwords;

/// The slowest progress of large writes for which requests wait. A write may cross a line three
/// times, or once for each follower.
pub const SLOWEST_BYTES_PER_MS: usize = 8;

#[derive(Default)]
pub(crate) struct Waiting {
    /// Writes, until they are applied.
    pub(crate) proposals: Proposals,
    /// Reads, until this member has applied all that they must see.
    pub(crate) reads: Reads,
    /// Large reads in progress.
    pub(crate) paged_reads: VecDeque<(Caller, PagedRead)>,
    pub(crate) leader_requests: LeaderRequests,
    /// Requests whose password the host is hashing.
    pub(crate) passwords: Passwords,
    pub(crate) waits: Vec<Wait>,
    /// The time by which requests may exceed their deadlines, until `stalls_at`.
    grace_ms: u64,
    stalls_at: Time,
}

/// A caller that waits for a condition on this member. Neither a log entry nor a read of the store
/// answers it.
pub(crate) struct Wait {
    pub(crate) caller: Caller,
    pub(crate) until: Until,
    pub(crate) deadline: Time,
}

/// The condition of a [`Wait`].
pub(crate) enum Until {
    /// The revisions that a physical compaction has dropped are deleted from disk.
    Purged { revision: i64, applied_at: Time },
    /// The store's file is replaced by this generation.
    Defragmented { generation: u64 },
    /// The member with this id leads.
    Leader(u64),
    /// The NOSPACE alarm is raised for this member.
    NoSpaceAlarm,
    /// A member answers the request with this id, which was passed on to it.
    Answer { member: RaftId, id: u64 },
    /// A deferred handshake with a member is complete. The request is then passed on to it.
    Handshake { member: RaftId, id: u64, request: Bytes },
}

impl Until {
    /// The error that the caller gets at the deadline.
    pub(crate) fn timeout_error(&self) -> Error {
        match self {
            Self::Purged { .. } | Self::Defragmented { .. } | Self::Answer { .. } => Error::Timeout,
            Self::Handshake { .. } => unreachable_member(),
            Self::Leader(_) => Error::TimeoutLeaderTransfer,
            Self::NoSpaceAlarm => Error::NoSpace,
        }
    }
}

/// The error of a request for a member to which this one has no link.
pub(crate) fn unreachable_member() -> Error {
    Error::Unavailable("kvorum: the member is unreachable".into())
}

impl Waiting {
    pub(crate) fn is_empty(&self) -> bool {
        self.proposals.len() == 0
            && self.reads.is_empty()
            && self.leader_requests.is_empty()
            && self.paged_reads.is_empty()
            && self.passwords.is_empty()
            && self.waits.is_empty()
    }

    pub(crate) fn wait(&mut self, caller: Caller, until: Until, deadline: Time) {
        self.waits.push(Wait { caller, until, deadline });
    }

    /// Records that a large message makes progress. It may hold this member's writes, so requests
    /// get more time. Their bytes limit that time, because a write may also be lost.
    pub(crate) fn record_progress(&mut self, stalls_at: Time) {
        let grace_ms = (self.proposals.bytes() / SLOWEST_BYTES_PER_MS) as u64;
        (self.grace_ms, self.stalls_at) = (self.grace_ms.max(grace_ms), stalls_at);
    }

    /// Drops the requests whose deadline has passed. Returns their callers.
    pub(crate) fn expire(&mut self, now: Time) -> Vec<Caller> {
        if self.stalls_at <= now || self.is_empty() {
            self.grace_ms = 0;
        }
        let now = now.minus(self.grace_ms);
        [self.proposals.expire(now), self.reads.expire(now), self.leader_requests.expire(now)]
            .concat()
    }

    /// Withdraws a write, wherever it waits.
    pub(crate) fn cancel(&mut self, caller: Caller) {
        self.proposals.abandon(|other| other == caller, false);
        self.passwords.abandon(|other| other == caller);
        // A write whose authorization has failed waits among the reads.
        self.reads.remove(&|read| read.caller == caller);
        self.waits.retain(|wait| wait.caller != caller);
    }

    /// Answers a client, or a member that has asked this one as its leader.
    pub(crate) fn answer(
        &mut self,
        local: &mut Local,
        state: &Replicated,
        raft: &RaftNode,
        caller: Caller,
        result: Result<Response>,
    ) {
        let address = local.sessions.find(caller.session);
        let Some(SessionAddress { origin: Origin::Member(member), id: session_id }) = address
        else {
            return local.reply(caller, result, raft.term(), state.store.revision());
        };
        if session_id == ASKED_SESSION {
            let result = local.header_fields(raft.term()).fill_result(result).map(|response| {
                Response::AskMember(AskMemberResponse {
                    response: response.encode_to_vec().into(),
                    requests: local.requests,
                    store_bytes: state.store.bytes(),
                    voters: raft.voters().to_vec(),
                    ..<_>::default()
                })
            });
            let answer = Answer { id: caller.id, result };
            if member == raft.id() {
                return self.handle_response(local, state, raft, member, answer);
            }
            return local.send_to(member, &PeerBody::Response { answer: &answer.encode_to_vec() });
        }
        // Do not send timeouts: the member retries until its own client's deadline.
        if matches!(result, Err(Error::Timeout)) {
            return;
        }
        let answer = Answer { id: caller.id, result };
        match member == raft.id() {
            true => self.handle_leader_answer(local, state, raft, answer),
            false => local.send_to(member, &PeerBody::Answered { answer: &answer.encode_to_vec() }),
        }
    }

    /// Handles a member's answer to a request that was passed on to it.
    pub(crate) fn handle_response(
        &mut self,
        local: &mut Local,
        state: &Replicated,
        raft: &RaftNode,
        from: RaftId,
        Answer { id: answered, result }: Answer,
    ) {
        let is_answered = |wait: &Wait| match wait.until {
            Until::Answer { member, id } => member == from && id == answered,
            _ => false,
        };
        if let Some(index) = self.waits.iter().position(is_answered) {
            let caller = self.waits.remove(index).caller;
            self.answer(local, state, raft, caller, result);
        }
    }

    /// Handles the leader's answer to a request of this member's client.
    pub(crate) fn handle_leader_answer(
        &mut self,
        local: &mut Local,
        state: &Replicated,
        raft: &RaftNode,
        answer: Answer,
    ) {
        let revision = state.store.revision();
        if let Some((caller, result)) = self.leader_requests.answered(answer, revision) {
            self.answer(local, state, raft, caller, result);
        }
    }
}
