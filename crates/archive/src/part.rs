//! What an object holds: a part of history.

use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, HistoryRow, StoredAuth};
use prost::Message;

/// The bytes of rows after which an object ends at the next revision. A change of many keys makes a
/// larger one.
const PART_BYTES: usize = 16 * 1024 * 1024;

/// All changes of some consecutive revisions.
#[derive(Clone, PartialEq, Message)]
pub struct Part {
    /// The part begins after this revision.
    #[prost(int64, tag = "1")]
    pub after: i64,
    /// Its last revision.
    #[prost(int64, tag = "2")]
    pub revision: i64,
    /// The store's compact revision when the part was read. Rows that compactions have made useless
    /// may be missing.
    #[prost(int64, tag = "3")]
    pub compact_revision: i64,
    /// Which revision was the newest at which time, the oldest first.
    #[prost(message, repeated, tag = "4")]
    pub moments: Vec<Moment>,
    /// The changes.
    #[prost(message, repeated, tag = "5")]
    pub rows: Vec<HistoryRow>,
    /// Leases, users and roles; none if they are as before.
    #[prost(message, optional, tag = "6")]
    pub unversioned: Option<Unversioned>,
}

/// The store had this revision at this time.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Moment {
    /// Milliseconds since 1970.
    #[prost(uint64, tag = "1")]
    pub time_ms: u64,
    /// The newest revision then.
    #[prost(int64, tag = "2")]
    pub revision: i64,
}

/// What has no revisions.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Unversioned {
    /// All leases.
    #[prost(message, repeated, tag = "1")]
    pub leases: Vec<GrantedLease>,
    /// Users and roles.
    #[prost(message, required, tag = "2")]
    pub auth: StoredAuth,
}

/// Reads history from a member, and cuts it into parts.
///
/// ```text
///  while let Some(request) = splitter.next() {
///      if let Some(part) = splitter.take(ask(request)?) { … }
///  }
/// ```
#[derive(Debug)]
pub struct PartSplitter {
    next: Option<HistoryPartRequest>,
    part: Part,
    bytes: usize,
}

impl PartSplitter {
    /// Begins to read after a revision; after 0, all that there is.
    #[must_use]
    pub fn new(after: i64) -> Self {
        let next = HistoryPartRequest { main: after + 1, ..HistoryPartRequest::default() };
        Self { next: Some(next), part: Part { after, ..Part::default() }, bytes: 0 }
    }

    /// The next request to a member; `None` after the last part.
    #[must_use]
    pub fn next(&self) -> Option<HistoryPartRequest> {
        self.next
    }

    /// Takes the answer. Returns a part once it is complete. The first request's answer brings the
    /// leases, users and roles, which go into the last part.
    pub fn take(&mut self, answer: HistoryPartResponse) -> Option<Part> {
        let is_first = self.next.is_some_and(|request| request.revision == 0);
        if is_first {
            let auth = answer.auth.unwrap_or_default();
            self.part.unversioned = Some(Unversioned { leases: answer.leases, auth });
        }
        self.next = answer.next;
        self.part.compact_revision = self.part.compact_revision.max(answer.compact_revision);
        self.bytes += answer.rows.iter().map(|row| row.key.len() + row.value.len()).sum::<usize>();
        self.part.rows.extend(answer.rows);
        let revision = match answer.next {
            None => answer.header.revision,
            // A revision is never divided.
            Some(next) if next.sub == 0 && self.bytes >= PART_BYTES => next.main - 1,
            Some(_) => return None,
        };
        self.bytes = 0;
        let rest = Part {
            after: revision,
            compact_revision: self.part.compact_revision,
            unversioned: self.part.unversioned.take_if(|_| answer.next.is_some()),
            ..Part::default()
        };
        Some(Part { revision, ..std::mem::replace(&mut self.part, rest) })
    }
}
