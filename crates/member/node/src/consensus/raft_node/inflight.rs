//! Limits the bytes that a leader sends to a follower before the follower answers.

use api::limits::{
    PEER_INFLIGHT_MESSAGES, RAFT_BATCH_BYTES, REQUEST_BYTES, REQUEST_OVERHEAD_BYTES,
};
use raft::eraftpb::Entry;

use super::RaftNode;

/// The maximum bytes in flight to one follower. A connection's send queue is larger than this.
const INFLIGHT_BYTES: usize = PEER_INFLIGHT_MESSAGES * RAFT_BATCH_BYTES;

/// The number of messages that may be in flight. raft limits messages, not bytes, and sends an
/// entry above `RAFT_BATCH_BYTES` in a message of its own. So large entries lower the number.
pub(super) fn inflight_messages(largest_entry: usize) -> usize {
    match largest_entry <= REQUEST_BYTES + REQUEST_OVERHEAD_BYTES {
        true => PEER_INFLIGHT_MESSAGES,
        false => (INFLIGHT_BYTES / largest_entry).max(1),
    }
}

impl RaftNode {
    /// Adapts the limit to the size of the entries that this member appends.
    pub(super) fn limit_inflight(&mut self, appended: &[Entry]) {
        let appended = appended.iter().map(|entry| entry.data.len()).max();
        self.largest_entry = self.largest_entry.max(appended.unwrap_or(0));
        let limit = inflight_messages(self.largest_entry);
        if limit < PEER_INFLIGHT_MESSAGES && self.is_leader() {
            for &member in &self.members {
                self.raw.raft.adjust_max_inflight_msgs(member, limit);
            }
        }
    }
}
