//! Read-only views of a member's state, for tests and the page's simulation (the Lab).

use super::Node;
use crate::raft_node::RaftNode;
use crate::testing::{LogView, RaftView};

impl Node {
    /// The number of ticks without a message of a leader after which this member stands for
    /// election.
    #[must_use]
    pub fn election_timeout(&self) -> Option<usize> {
        self.stage.raft().map(RaftNode::election_timeout)
    }

    /// The state of raft on this member, once its cluster has formed.
    #[must_use]
    pub fn raft_view(&self) -> Option<RaftView> {
        let raft = self.stage.raft()?;
        Some(RaftView {
            id: raft.id().0,
            term: raft.term(),
            leads: raft.is_leader(),
            is_only_voter: raft.voters().len() == 1,
            commit: raft.commit(),
            anchor: (raft.anchor().index, raft.anchor().term),
            last: raft.log().last(),
            changed: raft.log().take_changed(),
            applied: self.state.applied,
            revision: self.state.store.revision(),
        })
    }

    /// The term and the content of an entry of this member's log.
    #[must_use]
    pub fn entry(&self, index: u64) -> Option<(u64, &[u8])> {
        let entry = self.stage.raft()?.log().entry(index)?;
        Some((entry.term, &entry.data))
    }

    /// The hash of the store at a revision (0 for the newest), if that can still be read.
    #[must_use]
    pub fn store_hash(&self, revision: i64) -> Option<mvcc::Hash> {
        self.state.store.hash(revision).ok()
    }

    /// The state of this member's log, once its cluster has formed.
    #[must_use]
    pub fn log_view(&self) -> Option<LogView> {
        let raft = self.stage.raft()?;
        let (first, last) = (raft.anchor().index + 1, raft.log().last());
        Some(LogView {
            vote: raft.vote(),
            first,
            committed: raft.commit(),
            applied: self.state.applied,
            last,
        })
    }
}
