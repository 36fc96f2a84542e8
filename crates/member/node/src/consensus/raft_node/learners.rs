//! What a leader knows of its learners. A learner is *settled* while it has the whole log, and
//! knows that it is committed. raft's own record of a follower's commit index survives the
//! follower's restart, which may lose that index.

use raft::eraftpb::{Message, MessageType};

use super::RaftNode;
use crate::consensus::log::LogPosition;

impl RaftNode {
    pub(crate) fn settled_learners(&self) -> Vec<u64> {
        let end = LogPosition { index: self.last_index(), term: self.term() };
        let confirmed = self.confirmed.iter().filter(|(_, position)| **position == end);
        confirmed.map(|(id, _)| *id).filter(|id| self.matched(*id) == end.index).collect()
    }

    /// Forgets what a learner has confirmed, until its next response.
    pub(crate) fn unsettle(&mut self, learner: u64) {
        self.confirmed.remove(&learner);
    }

    /// Handles a peer that has just connected. A learner gets its next append without waiting for
    /// a heartbeat.
    pub(crate) fn handle_connected(&mut self, peer: u64) {
        self.unsettle(peer);
        if self.leads_learner(peer)
            && let Some(progress) = self.raw.raft.mut_prs().get_mut(peer)
        {
            progress.recent_active = true;
            progress.resume();
            self.raw.raft.send_append(peer);
        }
    }

    pub(super) fn record_confirmation(&mut self, message: &Message) {
        use MessageType::{MsgAppendResponse, MsgHeartbeatResponse};
        let is_response = matches!(message.msg_type(), MsgAppendResponse | MsgHeartbeatResponse);
        if is_response && self.leads_learner(message.from) {
            let position = LogPosition { index: message.commit, term: message.term };
            self.confirmed.insert(message.from, position);
        }
    }

    fn leads_learner(&self, id: u64) -> bool {
        self.is_leader() && !self.voters.contains(&id) && self.members.contains(&id)
    }
}
