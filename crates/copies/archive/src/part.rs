//! The content of an archived object: a part of the store's history. Each *row* is one change of a
//! key, in etcd's encoding.

use api::history::{GrantedLease, HistoryPartRequest, HistoryPartResponse, HistoryRow, StoredAuth};
use prost::Message;

use crate::rebuild::revision_of;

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
    /// If not 0, `unversioned` was read at this later revision, and a later part repeats it. The
    /// keys of this part and the next ones may need its leases.
    #[prost(int64, tag = "8")]
    pub unversioned_at: i64,
    /// The number of the preceding object, if it begins after the same revision. Such an object has
    /// no rows, so nothing else would show its loss.
    #[prost(uint32, optional, tag = "9")]
    pub previous: Option<u32>,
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
    part_bytes: usize,
    /// Whether a part was returned.
    has_begun: bool,
}

impl PartSplitter {
    /// Starts after the given revision. With 0, the whole history is read. `part_bytes` is the
    /// target size of a part. Parts end only between revisions, so they can be larger.
    #[must_use]
    pub fn new(after: i64, part_bytes: usize) -> Self {
        let next = HistoryPartRequest { main: after + 1, ..HistoryPartRequest::default() };
        Self {
            next: Some(next),
            part: Part { after, ..Part::default() },
            bytes: 0,
            part_bytes,
            has_begun: false,
        }
    }

    /// The next request to a member; `None` after the last part.
    #[must_use]
    pub fn next_request(&self) -> Option<HistoryPartRequest> {
        self.next
    }

    /// Adds a response, and returns a part if that completes one. The first response carries the
    /// leases, users and roles, which are stored in the first and the last part.
    pub fn add_response(&mut self, response: HistoryPartResponse) -> Option<Part> {
        let is_first = self.next.is_some_and(|request| request.revision == 0);
        if is_first {
            let auth = response.auth.unwrap_or_default();
            self.part.unversioned = Some(Unversioned { leases: response.leases, auth });
        }
        self.next = response.next;
        self.part.compact_revision = self.part.compact_revision.max(response.compact_revision);
        self.bytes += size(&response.rows);
        self.part.rows.extend(response.rows);
        let revision = match response.next {
            None => response.header.revision,
            Some(next) if self.bytes >= self.part_bytes => next.main - 1,
            Some(_) => return None,
        };
        // No revision is split: the rows of one that the response has only begun wait for the rest.
        let whole = self.part.rows.partition_point(|row| revision_of(row) <= revision);
        if whole == 0 && response.next.is_some() {
            return None;
        }
        let rows = self.part.rows.split_off(whole);
        self.bytes = size(&rows);
        let rest = Part {
            after: revision,
            rows,
            compact_revision: self.part.compact_revision,
            unversioned: self.part.unversioned.take_if(|_| response.next.is_some()),
            ..Part::default()
        };
        let mut part = Part { revision, ..std::mem::replace(&mut self.part, rest) };
        if !std::mem::replace(&mut self.has_begun, true) && response.next.is_some() {
            part.unversioned.clone_from(&self.part.unversioned);
            part.unversioned_at = response.header.revision;
        }
        Some(part)
    }
}

fn size(rows: &[HistoryRow]) -> usize {
    rows.iter().map(|row| row.key.len() + row.value.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_ends_between_revisions_even_if_no_response_does() {
        let mut splitter = PartSplitter::new(1, 16);
        let mut add = |revisions: &[i64], next: Option<i64>| {
            let row = |main: &i64| HistoryRow {
                key: main.to_be_bytes().to_vec().into(),
                ..<_>::default()
            };
            let mut response = HistoryPartResponse {
                rows: revisions.iter().map(row).collect(),
                next: next.map(|main| HistoryPartRequest {
                    revision: 4,
                    main,
                    sub: 1,
                    ..<_>::default()
                }),
                ..<_>::default()
            };
            response.header.revision = 4;
            splitter.add_response(response).map(|part| (part.after, part.revision, part.rows.len()))
        };
        assert_eq!(add(&[2, 2, 3], Some(3)), Some((1, 2, 2)));
        assert_eq!(add(&[3, 3], Some(3)), None);
        assert_eq!(add(&[3, 4], Some(4)), Some((2, 3, 4)));
        assert_eq!(add(&[4], None), Some((3, 4, 2)));
    }
}
