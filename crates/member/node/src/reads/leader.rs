//! Sends the leader the requests that only it can answer, and receives them as the leader.
//! [`LeaderRequests`](crate::waiting::leader_requests::LeaderRequests) describes the exchange.

use api::Message;
use api::frame::PeerBody;
use api::identity::RaftId;
use api::session::Call;

use crate::clients::caller::{Caller, SessionAddress};
use crate::clock::Time;
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::reads::read_index::{Read, ReadRequest};
use crate::running::ready::split_into_frames;
use crate::space::Space;
use crate::waiting::Waiting;
use crate::waiting::leader_requests::is_leader_request;

/// The minimum time between leadership transfers to a server, because writes wait during each.
const TRANSFER_INTERVAL_MS: u64 = 10_000;

/// The parts that requests for the leader may touch.
pub(crate) struct LeaderCalls<'a> {
    pub(crate) local: &'a mut Local,

    pub(crate) raft: &'a RaftNode,
    pub(crate) waiting: &'a mut Waiting,
}

impl LeaderCalls<'_> {
    /// Sends the leader the requests that only it can answer.
    pub(crate) fn send_leader_requests(&mut self) {
        if !self.waiting.leader_requests.has_unsent() {
            return;
        }
        let Some((leader, term)) = reachable_leader(self.local, self.raft) else { return };
        let calls = self.waiting.leader_requests.take_unsent(term, self.local.now());
        if leader == self.raft.id() {
            return calls.into_iter().for_each(|call| self.queue_member_request(leader, call));
        }
        let calls: Vec<Vec<u8>> = calls.iter().map(Message::encode_to_vec).collect();
        for calls in split_into_frames(&calls) {
            self.local.send_to(leader, &PeerBody::LeaderRequests { calls });
        }
    }

    /// Handles requests that a peer has forwarded for its clients, because it considers this member
    /// the leader.
    pub(crate) fn handle_leader_requests(&mut self, from: RaftId, calls: &[&[u8]]) {
        for call in calls {
            if let Ok(call) = Call::decode(*call) {
                self.queue_member_request(from, call);
            }
        }
    }

    /// Queues a member's request as a linearizable read. If that is not possible now, the request
    /// is dropped, and the member retries it.
    fn queue_member_request(&mut self, from: RaftId, Call { id, request, .. }: Call) {
        if !self.raft.is_leader() || !is_leader_request(&request) {
            return;
        }
        let Some(session) = self.local.sessions.number(SessionAddress::member(from, 0)) else {
            return;
        };
        let deadline = self.local.request_deadline();
        let bytes = request.encoded_len();
        let read_request = ReadRequest::Call(request);
        let caller = Caller { session, id };
        let read = Read { caller, request: read_request, credentials: None, bytes, deadline };
        let _ = self.waiting.reads.add(read);
    }
}

/// The leader, if it is reachable, and its term.
pub(crate) fn reachable_leader(local: &Local, raft: &RaftNode) -> Option<(RaftId, u64)> {
    if raft.is_leader() {
        return Some((raft.id(), raft.term()));
    }
    let leader = raft.leader();
    local.peers.up().contains(&leader).then(|| (RaftId(leader), raft.term()))
}

/// Transfers leadership to a native server if this leader is not one (a browser tab, say) and
/// cannot reach some member. Members behind different relays do not reach each other, but
/// voting servers are connected to all relays.
pub(crate) fn transfer_to_server(
    local: &Local,
    raft: &mut RaftNode,
    space: &Space,
    transferred_at: &mut Option<Time>,
) {
    let now = local.now();
    let own_urls = local.config.urls.get(&local.config.name);
    let is_server = own_urls.is_some_and(|urls| !urls.client.is_empty());
    let is_too_soon = transferred_at.is_some_and(|at| now < at + TRANSFER_INTERVAL_MS);
    if !raft.is_leader() || is_server || is_too_soon || !local.peers.misses_member() {
        return;
    }
    let mut servers = local.peers.servers_up();
    // Skip servers that have reported a nearly full disk: they would transfer leadership back.
    servers.retain(|peer| !space.peers.is_full(RaftId(*peer)));
    if raft.transfer_leadership(&servers) {
        *transferred_at = Some(now);
    }
}
