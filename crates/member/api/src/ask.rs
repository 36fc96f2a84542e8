//! Requests for one particular member, which any other member passes on.
//!
//! etcd's clients connect to the member that they mean. A page reaches only its own server, and
//! members in tabs have no address at all.

use bytes::Bytes;
use prost::Message;

use crate::kv::ResponseHeader;
use crate::session::{Request, Response};

/// The limit on an encoded request that is passed on.
const REQUEST_BYTES: usize = 256;

/// Asks the member with this id. It needs the permissions of the request within.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AskMemberRequest {
    /// The member that is to answer.
    #[prost(uint64, tag = "1")]
    pub member_id: u64,
    /// The encoded [`Request`].
    #[prost(bytes = "bytes", tag = "2")]
    pub request: Bytes,
}

/// The answer of the member that was asked.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AskMemberResponse {
    /// The header of the member that has passed the request on.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The encoded [`Response`], with the header of the member that was asked.
    #[prost(bytes = "bytes", tag = "2")]
    pub response: Bytes,
    /// The requests of clients that this member has received since it started, without those for
    /// its status and its members.
    #[prost(uint64, tag = "3")]
    pub requests: u64,
    /// The bytes of all versions of all keys, which the member's quota limits.
    #[prost(uint64, tag = "4")]
    pub store_bytes: u64,
    /// The members that vote, as far as this member has applied the log.
    #[prost(uint64, repeated, tag = "5")]
    pub voters: Vec<u64>,
    /// What the member's sidecar does. Members of 0.6.0 say that only in their status lines.
    #[prost(message, optional, tag = "6")]
    pub sidecar: Option<SidecarStatus>,
}

/// What the sidecars of the other members must know about that of the leader.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct SidecarStatus {
    /// Whether it has begun to follow another cluster, and so feeds the replica while it leads.
    #[prost(bool, tag = "1")]
    pub feeds: bool,
    /// The time before which all is archived, in milliseconds since 1970, or 0.
    #[prost(uint64, tag = "2")]
    pub archived_until_ms: u64,
}

impl AskMemberRequest {
    /// Wraps a request for a member.
    #[must_use]
    pub fn new(member_id: u64, request: &Request) -> Self {
        Self { member_id, request: request.encode_to_vec().into() }
    }

    /// The request within; `None` if it is not one that members pass on. Those are about the
    /// member itself, and have small answers.
    #[must_use]
    pub fn inner(&self) -> Option<Request> {
        let encoded = Some(&*self.request).filter(|bytes| bytes.len() <= REQUEST_BYTES)?;
        Request::decode(encoded).ok().filter(|request| match request {
            Request::Status(_)
            | Request::HashKv(_)
            | Request::Defragment(_)
            | Request::MoveLeader(_) => true,
            Request::Range(range) => range.count_only && range.range_end.is_empty(),
            _ => false,
        })
    }
}

impl AskMemberResponse {
    /// The response within.
    #[must_use]
    pub fn inner(&self) -> Response {
        Response::decode(&*self.response).unwrap_or(Response::Nothing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{PutRequest, RangeRequest};
    use crate::maintenance::StatusRequest;

    #[test]
    fn only_requests_about_a_member_are_passed_on() {
        let is_passed = |request: Request| AskMemberRequest::new(1, &request).inner().is_some();
        let count = RangeRequest { key: "k".into(), count_only: true, ..<_>::default() };
        assert!(is_passed(StatusRequest {}.into()) && is_passed(count.clone().into()));
        assert!(!is_passed(RangeRequest { count_only: false, ..count.clone() }.into()));
        assert!(!is_passed(RangeRequest { key: vec![1; 300].into(), ..count }.into()));
        assert!(!is_passed(PutRequest::default().into()));
        assert!(!is_passed(AskMemberRequest::new(1, &StatusRequest {}.into()).into()));
    }
}
