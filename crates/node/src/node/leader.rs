//! Forwards requests that only the leader can answer, and answers them as the leader.
//! [`LeaderRequests`](crate::leader_requests::LeaderRequests) describes the exchange.

use api::frame::PeerBody;
use api::identity::RaftId;
use api::lease::{LeaseTimeToLiveRequest, LeaseTimeToLiveResponse};
use api::session::{Answer, Call, Request, Response};
use api::{Error, Message, Result};

use super::{Node, State, split_into_frames};
use crate::caller::{Caller, Origin};
use crate::leader_requests::is_leader_request;
use crate::raft_node::RaftNode;
use crate::read::{Read, ReadRequest};

/// The minimum time between leadership transfers to a server, because writes wait during each.
const TRANSFER_INTERVAL_MS: u64 = 10_000;

impl Node {
    /// The leader, if it is reachable, and its term.
    fn reachable_leader(&self) -> Option<(RaftId, u64)> {
        let (raft, (_, me)) = (self.raft.as_ref()?, self.me()?);
        if raft.is_leader() {
            return Some((me, raft.term()));
        }
        let leader = raft.leader();
        self.peers.up().contains(&leader).then(|| (RaftId(leader), raft.term()))
    }

    /// Transfers leadership to a native server if this leader is not one (a browser tab, say) and
    /// cannot reach some member. Members behind different relays do not reach each other, but
    /// voting servers are connected to all relays.
    pub(super) fn transfer_to_server(&mut self) {
        let (now, own_urls) = (self.clock.now, self.config.urls.get(&self.config.name));
        let is_server = own_urls.is_some_and(|urls| !urls.client.is_empty());
        let is_too_soon =
            self.clock.transferred_at.is_some_and(|at| now < at + TRANSFER_INTERVAL_MS);
        let Some(raft) = self.raft.as_mut().filter(|raft| raft.is_leader()) else { return };
        if is_server || is_too_soon || !self.peers.misses_member() {
            return;
        }
        let mut servers = self.peers.servers_up();
        // Skip servers that have reported a nearly full disk: they would transfer leadership back.
        servers.retain(|peer| !self.space.peers.contains_key(&RaftId(*peer)));
        if raft.transfer_leadership(&servers) {
            self.clock.transferred_at = Some(now);
        }
    }

    /// Whether there are unsent requests, and the leader is reachable.
    pub(super) fn may_ask_leader(&self) -> bool {
        self.state.leader_requests.has_unsent() && self.reachable_leader().is_some()
    }

    /// Sends the leader the requests that only it can answer.
    pub(super) fn send_leader_requests(&mut self) {
        if !self.state.leader_requests.has_unsent() {
            return;
        }
        let Some((leader, term)) = self.reachable_leader() else { return };
        let calls = self.state.leader_requests.take_unsent(term, self.clock.now);
        if self.me().is_some_and(|(_, me)| me == leader) {
            return calls.into_iter().for_each(|call| self.queue_member_request(leader, call));
        }
        let calls: Vec<Vec<u8>> = calls.iter().map(Message::encode_to_vec).collect();
        for calls in split_into_frames(&calls) {
            self.send_to(leader, &PeerBody::LeaderRequests { calls });
        }
    }

    /// Asks the leader for the remaining TTL of a lease whose keys this member has already read.
    pub(super) fn ask_for_ttl(&mut self, caller: Caller, lease: LeaseTimeToLiveResponse) {
        let request = LeaseTimeToLiveRequest { id: lease.id, keys: false }.into();
        let deadline = self.clock.now + self.config.timing.request_ms();
        if let Err(error) = self.state.leader_requests.add(caller, request, lease.keys, deadline) {
            self.answer(caller, Err(error));
        }
    }

    /// Handles requests that a peer has forwarded for its clients, because it considers this member
    /// the leader.
    pub(super) fn handle_leader_requests(&mut self, from: RaftId, calls: &[&[u8]]) {
        for call in calls {
            if let Ok(call) = Call::decode(*call) {
                self.queue_member_request(from, call);
            }
        }
    }

    /// Queues a member's request as a linearizable read. If that is not possible now, the request
    /// is dropped, and the member retries it.
    fn queue_member_request(&mut self, from: RaftId, Call { id, request, .. }: Call) {
        let leads = self.raft.as_ref().is_some_and(RaftNode::is_leader);
        if !leads || !is_leader_request(&request) {
            return;
        }
        let Some(session) = self.state.sessions.number(Origin::Member(from), 0) else { return };
        let deadline = self.clock.now + self.config.timing.request_ms();
        let (bytes, read_request) = (request.encoded_len(), ReadRequest::Call(request));
        let caller = Caller { session, id };
        let read = Read { caller, request: read_request, credentials: None, bytes, deadline };
        let _ = self.state.reads.add(read);
    }

    /// Answers a member's request as the leader. Without an answer, the member retries.
    pub(super) fn answer_as_leader(&mut self, caller: Caller, request: &Request) {
        let leads = self.raft.as_ref().filter(|raft| raft.is_leader()).map(RaftNode::term);
        let State { leases, store, .. } = &mut self.state;
        if let Some(response) = leases.answer(request, leads, self.clock.now, store) {
            self.answer(caller, Ok(response));
        }
    }

    /// Sends a member the answer to its request.
    pub(super) fn answer_member(&mut self, to: RaftId, id: u64, result: Result<Response>) {
        // Do not send timeouts: the member retries until its own client's deadline.
        if matches!(result, Err(Error::Timeout)) {
            return;
        }
        if self.me().is_some_and(|(_, me)| me == to) {
            return self.handle_leader_answer(Answer { id, result });
        }
        let answer = Answer { id, result }.encode_to_vec();
        self.send_to(to, &PeerBody::Answered { answer: &answer });
    }

    /// Handles the leader's answer to a request of this member's client.
    pub(super) fn handle_leader_answer(&mut self, answer: Answer) {
        let revision = self.state.store.revision();
        if let Some((caller, result)) = self.state.leader_requests.answered(answer, revision) {
            self.answer(caller, result);
        }
    }
}
