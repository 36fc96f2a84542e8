//! Answers callers, and keeps those that wait for neither a log entry nor a read: for the leader,
//! for another member, or for a condition on this one. None of this is replicated.

pub(crate) mod leader_requests;

use api::ask::AskMemberResponse;
use api::frame::PeerBody;
use api::identity::RaftId;
use api::session::{Answer, Response};
use api::{Bytes, Error, Message, Result};

use crate::clients::caller::{ASKED_SESSION, Caller, Origin, SessionAddress};
use crate::clock::Time;
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::state::replicated::Replicated;
use crate::waiting::leader_requests::LeaderRequests;

#[derive(Default)]
pub(crate) struct Waiting {
    pub(crate) leader_requests: LeaderRequests,
    pub(crate) waits: Vec<Wait>,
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
        self.leader_requests.is_empty() && self.waits.is_empty()
    }

    pub(crate) fn wait(&mut self, caller: Caller, until: Until, deadline: Time) {
        self.waits.push(Wait { caller, until, deadline });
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
                    sidecar: Some(local.sidecar.status()),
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
