//! Fills the headers of responses, as etcd does.

use api::kv::ResponseHeader;
use api::session::Response;
use api::watch::WatchResponse;
use api::{Error, Result};

/// The fields of a header besides the revision, which the store sets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeaderFields {
    pub(crate) cluster: u64,
    pub(crate) member: u64,
    pub(crate) term: u64,
}

impl HeaderFields {
    /// Fills a header, except for its revision.
    pub(crate) fn fill(&self, header: &mut ResponseHeader) {
        header.cluster_id = self.cluster;
        header.member_id = self.member;
        header.raft_term = self.term;
    }

    /// Fills the header of an answer. The headers of operations in a transaction stay as they are:
    /// etcd fills only their revision.
    pub(crate) fn fill_result(&self, mut result: Result<Response>) -> Result<Response, Error> {
        if let Some(header) = result.as_mut().ok().and_then(Response::header_mut) {
            self.fill(header);
        }
        result
    }

    /// The response for a watch that is refused, as etcd's clients expect it.
    pub(crate) fn watch_rejection(&self, revision: i64, error: &Error) -> WatchResponse {
        let mut response = WatchResponse {
            watch_id: -1,
            created: true,
            canceled: true,
            cancel_reason: format!("rpc error: code = {:?} desc = {error}", error.code()),
            ..WatchResponse::default()
        };
        response.header.revision = revision;
        self.fill(&mut response.header);
        response
    }
}
