//! The content of an archived object: a part of the store's history. Each *row* is one change of a
//! key, in etcd's encoding.

use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, HistoryRow, StoredAuth};
use prost::Message;

/// The target size of a part. Parts end only between revisions, so they can be larger.
const PART_BYTES: usize = 16 * 1024 * 1024;

/// All changes of some consecutive revisions.
#[derive(Clone, PartialEq, Message)]
pub struct Part {
    /// The part begins after this revision.
    #[prost(int64, tag = "1")]
    pub after: i64,
    /// The last revision in the part.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    /// The store's compact revision when the part was read. Compacted rows may be missing.
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
    /// Samples of the store's revision over time, oldest first.
    #[prost(message, repeated, tag = "4")]
    pub moments: Vec<Moment>,
    /// The changes.
    #[prost(message, repeated, tag = "5")]
    pub rows: Vec<HistoryRow>,
    /// Leases, users and roles; `None` if they are unchanged since the previous part.
    #[prost(message, optional, tag = "6")]
    pub unversioned: Option<Unversioned>,
    /// In a *fence*, a random number other than 0. A fence has no changes, and only takes a name
    /// from other writers.
    #[prost(fixed64, tag = "7")]
    pub fence: u64,
}

/// A time, and the store's revision at that time.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Moment {
    /// Milliseconds since 1970.
    #[prost(uint64, tag = "1")]
    pub time_ms: u64,
    /// The store's latest revision at that time.
    #[prost(int64, tag = "2")]
    pub revision: i64,
}

/// The data that is not versioned by revisions: leases, users and roles.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Unversioned {
    /// All leases.
    #[prost(message, repeated, tag = "1")]
    pub leases: Vec<GrantedLease>,
    /// Users and roles.
    #[prost(message, required, tag = "2")]
    pub auth: StoredAuth,
}

/// Pages through a member's history and splits it into parts. The caller sends the requests:
///
/// ```text
///  while let Some(request) = splitter.next_request() {
///      if let Some(part) = splitter.add_response(call(request)?) { … }
///  }
/// ```
#[derive(Debug)]
pub struct PartSplitter {
    next: Option<HistoryPartRequest>,
    part: Part,
    bytes: usize,
}

impl PartSplitter {
    /// Starts after the given revision. With 0, the whole history is read.
    #[must_use]
    pub fn new(after: i64) -> Self {
        let next = HistoryPartRequest { main: after + 1, ..HistoryPartRequest::default() };
        Self { next: Some(next), part: Part { after, ..Part::default() }, bytes: 0 }
    }

    /// The next request to a member; `None` after the last part.
    #[must_use]
    pub fn next_request(&self) -> Option<HistoryPartRequest> {
        self.next
    }

    /// Adds a response, and returns a part if that completes one. The first response carries the
    /// leases, users and roles, which are stored in the last part.
    pub fn add_response(&mut self, response: HistoryPartResponse) -> Option<Part> {
        let is_first = self.next.is_some_and(|request| request.revision == 0);
        if is_first {
            let auth = response.auth.unwrap_or_default();
            self.part.unversioned = Some(Unversioned { leases: response.leases, auth });
        }
        self.next = response.next;
        self.part.compact_revision = self.part.compact_revision.max(response.compact_revision);
        self.bytes +=
            response.rows.iter().map(|row| row.key.len() + row.value.len()).sum::<usize>();
        self.part.rows.extend(response.rows);
        let revision = match response.next {
            None => response.header.revision,
            // End a full part only where a new revision begins, so that no revision is split.
            Some(next) if next.sub == 0 && self.bytes >= PART_BYTES => next.main - 1,
            Some(_) => return None,
        };
        self.bytes = 0;
        let rest = Part {
            after: revision,
            compact_revision: self.part.compact_revision,
            unversioned: self.part.unversioned.take_if(|_| response.next.is_some()),
            ..Part::default()
        };
        Some(Part { revision, ..std::mem::replace(&mut self.part, rest) })
    }
}
