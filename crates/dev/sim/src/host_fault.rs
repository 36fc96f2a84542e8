//! Deliberate bugs of hosts, the code that does the I/O for a node. The simulator must detect each
//! of them.

use api::session::{ClientMessage, WatchCall};
use api::watch::WatchRequest;
use node::testing;
use storage::SharedBase;
use wal::{Batch, Record, Recovered};

/// A bug that all hosts of a cluster have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostFault {
    /// Disks report a sync that they have not done.
    NoSync,
    /// `Persisted` is reported before the sync, for a log batch with a vote and no entry.
    VotePersistedEarly,
    /// `Persisted` is reported before the sync, for a batch with entries.
    EntriesPersistedEarly,
    /// `Persisted` is reported before the sync, for a batch that records which generation (store
    /// file) is current.
    GenerationPersistedEarly,
    /// The vote is dropped from the recovered log at each start.
    VoteForgotten,
    /// The last entry is dropped from the recovered log at each start.
    EntryForgotten,
    /// A watch begins one revision too late.
    WatchLate,
    /// A watch begins one revision too early.
    WatchEarly,
}

impl HostFault {
    /// Whether this batch is reported as durable before it is.
    pub(crate) fn persists_early(self, batch: &Batch) -> bool {
        let sets = |wanted| {
            batch.records.iter().any(|r| matches!(r, Record::Set { slot, .. } if *slot == wanted))
        };
        let appends = batch.records.iter().any(|record| matches!(record, Record::Append { .. }));
        match self {
            Self::VotePersistedEarly => sets(testing::HARD_STATE) && !appends,
            Self::EntriesPersistedEarly => appends,
            Self::GenerationPersistedEarly => sets(testing::STORED),
            _ => false,
        }
    }

    /// Shifts the start revision in a request that creates a watch.
    pub(crate) fn alter(self, message: &mut ClientMessage) {
        if let ClientMessage::Watch(WatchCall { request: WatchRequest::Create(create), .. }) =
            message
            && create.start_revision > 1
        {
            create.start_revision += match self {
                Self::WatchLate => 1,
                Self::WatchEarly => -1,
                _ => 0,
            };
        }
    }

    /// Drops the vote or the last entry from a recovered log.
    pub(crate) fn forget(self, log: &mut Recovered, base: Option<&SharedBase>) {
        match self {
            Self::VoteForgotten => testing::forget_vote(log),
            Self::EntryForgotten => testing::forget_last_entry(log, base),
            _ => {}
        }
    }
}
