//! Reads a large range in pages, all at one revision. The caller sends the requests, so it chooses
//! the transport, the size of each page, and what to retry.

use crate::Bytes;
use crate::kv::{RangeRequest, RangeResponse};

/// The request for the page after `page`, which answers `range`; `None` after the last page.
#[must_use]
pub fn next_page(range: RangeRequest, page: &RangeResponse) -> Option<RangeRequest> {
    let last = page.kvs.last().filter(|_| page.more)?;
    Some(RangeRequest { key: key_after(&last.key), revision: revision(&range, page), ..range })
}

/// The revision at which `page` was read. Its header has the newest revision, even if `range` names
/// an older one.
#[must_use]
pub fn revision(range: &RangeRequest, page: &RangeResponse) -> i64 {
    if range.revision > 0 { range.revision } else { page.header.revision }
}

/// The smallest key after `key`.
#[must_use]
pub fn key_after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

#[cfg(test)]
mod tests {
    use crate::kv::{KeyValue, ResponseHeader};

    use super::*;

    fn page(key: &'static str, more: bool, revision: i64) -> RangeResponse {
        let header = ResponseHeader { revision, ..<_>::default() };
        let kvs = vec![KeyValue { key: key.into(), ..<_>::default() }];
        RangeResponse { header, kvs, more, ..<_>::default() }
    }

    #[test]
    fn later_pages_begin_after_the_last_key_at_the_revision_of_the_first() {
        let first = RangeRequest { range_end: "z".into(), limit: 1, ..<_>::default() };
        let second = next_page(first.clone(), &page("a", true, 5)).expect("a second page");
        let third = next_page(second, &page("b", true, 6)).expect("a third page");
        assert_eq!(third, RangeRequest { key: "b\0".into(), revision: 5, ..first });
        assert_eq!(next_page(third, &page("c", false, 7)), None);
    }
}
