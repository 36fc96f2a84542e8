//! The ground truth for the invariants: the committed entries of the cluster, and the correct state
//! after each of them.

use std::collections::BTreeMap;

use api::Error;
use api::Message;
use api::session::{Request, Response};
use node::testing;

use crate::model::Model;

/// A committed entry.
#[derive(Clone, Debug)]
pub struct Committed {
    /// A hash of the log up to this entry.
    pub chain: u64,
    /// The term in which the entry was first seen committed, which may be later than its own term.
    pub term: u64,
    /// The revision before and after the entry.
    pub revisions: (i64, i64),
    /// The request in the entry, and its correct answer. `None` for the entry that begins a term.
    pub command: Option<(Request, Result<Response, Error>)>,
}

/// All committed entries, in order.
#[derive(Clone, Debug, Default)]
pub struct CommittedLog {
    entries: Vec<Committed>,
    model: Model,
    /// The index of each unique request (see [`is_unique`]), by its encoding.
    indexes: BTreeMap<Vec<u8>, u64>,
}

impl CommittedLog {
    /// The last committed index.
    #[must_use]
    pub fn last(&self) -> u64 {
        self.entries.len() as u64
    }

    /// The entry at an index.
    #[must_use]
    pub fn at(&self, index: u64) -> Option<&Committed> {
        self.entries.get(usize::try_from(index.checked_sub(1)?).ok()?)
    }

    /// The state after the last committed entry.
    #[must_use]
    pub fn model(&self) -> &Model {
        &self.model
    }

    /// The revision of a store that has applied all entries up to an index.
    #[must_use]
    pub fn revision_at(&self, index: u64) -> i64 {
        self.at(index).map_or(1, |entry| entry.revisions.1)
    }

    /// The last index that was committed in a term before this one.
    #[must_use]
    pub fn last_before(&self, term: u64) -> u64 {
        self.entries.partition_point(|entry| entry.term < term) as u64
    }

    /// The entry in which a request was committed.
    #[must_use]
    pub fn entry_of(&self, request: &Request) -> Option<&Committed> {
        self.at(*self.indexes.get(&request.encode_to_vec())?)
    }

    /// Adds the next committed entry from its encoded `data`, as [`Self::append`] does.
    pub fn commit(&mut self, chain: u64, term: u64, data: &[u8]) -> bool {
        self.append(chain, term, testing::request_of(data).map(|(_, request)| request))
    }

    /// Adds the next committed entry, with this request. Returns false if the request was committed
    /// before.
    pub fn append(&mut self, chain: u64, term: u64, request: Option<Request>) -> bool {
        let before = self.model.revision();
        let command = request.map(|request| {
            let response = self.model.apply(&request);
            (request, response)
        });
        let index = self.last() + 1;
        let unique = command.as_ref().filter(|(request, _)| is_unique(request));
        let key = unique.map(|(request, _)| request.encode_to_vec());
        let revisions = (before, self.model.revision());
        self.entries.push(Committed { chain, term, revisions, command });
        key.is_none_or(|key| self.indexes.insert(key, index).is_none())
    }
}

/// Whether a request is sent only once, by one client. Several clients or members may send the same
/// compaction, alarm or revocation of a lease.
#[must_use]
pub fn is_unique(request: &Request) -> bool {
    !matches!(
        request,
        Request::Compact(_) | Request::Alarm(_) | Request::LeaseGrant(_) | Request::LeaseRevoke(_)
    )
}
