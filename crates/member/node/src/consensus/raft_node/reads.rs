//! ReadIndex: finds the index for which a linearizable read has to wait.

use raft::eraftpb::{Message, MessageType};

use super::RaftNode;

/// The maximum number of ReadIndex requests that a new leader queues until its first commit.
/// Further ones are dropped, and the peers retry.
const MAX_EARLY_READS: usize = 1024;

impl RaftNode {
    /// Asks the leader for the index that a read must wait for.
    pub(crate) fn read_index(&mut self, context: Vec<u8>) {
        self.raw.read_index(context);
    }

    /// Whether a leader is known and has committed an entry of its term. Before that, raft silently
    /// drops ReadIndex requests.
    pub(crate) fn has_committed_in_term(&self) -> bool {
        self.leader() != 0 && self.raw.raft.commit_to_current_term()
    }

    /// Whether raft would drop this read because this leader has committed nothing in its term yet.
    pub(super) fn is_early_read(&self, message: &Message) -> bool {
        message.msg_type() == MessageType::MsgReadIndex
            && self.is_leader()
            && !self.raw.raft.commit_to_current_term()
    }

    pub(super) fn keep_early_read(&mut self, message: Message) {
        if self.early_reads.len() < MAX_EARLY_READS {
            self.early_reads.push(message);
        }
    }

    /// Passes the early requests to raft, once it no longer drops them. They get a later index than
    /// necessary, which is safe. If this member no longer leads, they are dropped.
    pub(super) fn step_early_reads(&mut self) {
        if self.early_reads.is_empty() {
            return;
        }
        if !self.is_leader() {
            return self.early_reads.clear();
        }
        if self.raw.raft.commit_to_current_term() {
            for message in std::mem::take(&mut self.early_reads) {
                let _ = self.raw.step(message);
            }
        }
    }
}
