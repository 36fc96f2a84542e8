//! Sends the leader the requests that only it can answer, and receives them as the leader.
//! [`LeaderRequests`](crate::waiting::leader_requests::LeaderRequests) describes the exchange.

use api::Message;
use api::frame::PeerBody;
use api::identity::RaftId;
use api::session::Call;

use crate::clients::caller::{Caller, SessionAddress};
use crate::clients::route::{Route, classify};
use crate::consensus::raft_node::RaftNode;
use crate::local::Local;
use crate::local::reachable_leader;
use crate::peers::frames::split_into_frames;
use crate::reads::read_index::Reads;
use crate::reads::read_index::{Read, ReadRequest};
use crate::waiting::Waiting;

/// The parts that requests for the leader may touch.
pub(crate) struct LeaderCalls<'a> {
    pub(crate) local: &'a mut Local,

    pub(crate) raft: &'a RaftNode,
    pub(crate) reads: &'a mut Reads,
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
        if !self.raft.is_leader() || !matches!(classify(&request), Route::Leader) {
            return;
        }
        let Some(session) = self.local.sessions.number(SessionAddress::member(from, 0)) else {
            return;
        };
        let deadline = self.local.request_deadline();
        let bytes = request.encoded_len();
        let read_request = ReadRequest::Call(Route::Leader, request);
        let caller = Caller { session, id };
        let read = Read { caller, request: read_request, credentials: None, bytes, deadline };
        let _ = self.reads.add(read);
    }
}
