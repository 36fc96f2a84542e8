//! The keys that a call reads and writes.

use std::fmt;

use api::Bytes;
use api::kv::{DeleteRangeRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse};
use api::session::{Request, Response};

/// The most bytes of a key that are shown.
const SHOWN_BYTES: usize = 100;

/// A key, or a range of keys as etcd's requests give it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Keys {
    pub(crate) key: Bytes,
    pub(crate) range_end: Bytes,
}

/// What an answered call has done to some keys.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Read(Keys),
    Put { key: Bytes, lease: i64 },
    Delete(Keys),
}

impl Keys {
    /// Copies the bytes, which would otherwise keep their whole request in memory.
    pub(crate) fn new(key: &[u8], range_end: &[u8]) -> Self {
        Self { key: Bytes::copy_from_slice(key), range_end: Bytes::copy_from_slice(range_end) }
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match &*self.range_end {
            [] => key == self.key,
            [0] => key >= &*self.key,
            end => key >= &*self.key && key < end,
        }
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.contains(&other.key) || other.contains(&self.key)
    }
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.key[..self.key.len().min(SHOWN_BYTES)];
        let rest = if shown.len() < self.key.len() { "…" } else { "" };
        let from = if self.range_end.is_empty() { "" } else { "the keys from " };
        match str::from_utf8(shown) {
            Ok(text) => write!(f, "{from}{text:?}{rest}"),
            Err(_) => write!(f, "{from}\"{}\"{rest}", shown.escape_ascii()),
        }
    }
}

impl Access {
    pub(crate) fn written(&self) -> Option<Keys> {
        match self {
            Self::Read(_) => None,
            Self::Put { key, .. } => Some(Keys { key: key.clone(), ..Keys::default() }),
            Self::Delete(keys) => Some(keys.clone()),
        }
    }
}

/// The accesses of a call. A deletion that has found nothing is none.
pub(crate) fn of(request: &Request, response: &Response) -> Vec<Access> {
    let mut found = Vec::new();
    match (request, response) {
        (Request::Range(range), _) => found.push(read(&range.key, &range.range_end)),
        (Request::RangePart(part), _) => found.push(read(&part.range.key, &part.range.range_end)),
        (Request::Put(request), _) => found.push(put(&request.key, request.lease)),
        (Request::DeleteRange(request), Response::DeleteRange(done)) if done.deleted > 0 => {
            found.push(Access::Delete(deleted(request)));
        }
        (Request::Txn(txn), Response::Txn(done)) => add_of_txn(txn, done, &mut found),
        _ => {}
    }
    found
}

/// The keys that a request may delete, in either branch of a transaction.
pub(crate) fn deletions(request: &Request) -> Vec<Keys> {
    fn of_txn(txn: &TxnRequest) -> Vec<Keys> {
        let of_operation = |operation: &RequestOp| match operation {
            RequestOp::DeleteRange(request) => vec![deleted(request)],
            RequestOp::Txn(txn) => of_txn(txn),
            _ => Vec::new(),
        };
        txn.success.iter().chain(&txn.failure).flat_map(of_operation).collect()
    }
    match request {
        Request::DeleteRange(request) => vec![deleted(request)],
        Request::Txn(txn) => of_txn(txn),
        _ => Vec::new(),
    }
}

fn add_of_txn(txn: &TxnRequest, done: &TxnResponse, found: &mut Vec<Access>) {
    let branch = if done.succeeded { &txn.success } else { &txn.failure };
    for operation in branch.iter().zip(&done.responses) {
        match operation {
            (RequestOp::Range(range), _) => found.push(read(&range.key, &range.range_end)),
            (RequestOp::Put(request), _) => found.push(put(&request.key, request.lease)),
            (RequestOp::DeleteRange(request), ResponseOp::DeleteRange(done))
                if done.deleted > 0 =>
            {
                found.push(Access::Delete(deleted(request)));
            }
            (RequestOp::Txn(txn), ResponseOp::Txn(done)) => add_of_txn(txn, done, found),
            _ => {}
        }
    }
}

fn read(key: &[u8], range_end: &[u8]) -> Access {
    Access::Read(Keys::new(key, range_end))
}

fn put(key: &[u8], lease: i64) -> Access {
    Access::Put { key: Bytes::copy_from_slice(key), lease }
}

fn deleted(request: &DeleteRangeRequest) -> Keys {
    Keys::new(&request.key, &request.range_end)
}

#[cfg(test)]
mod tests {
    use api::kv::{DeleteRangeResponse, PutRequest};

    use super::*;

    #[test]
    fn only_the_branch_that_has_run_counts_as_written() {
        let put = RequestOp::Put(PutRequest { key: "a".into(), ..<_>::default() });
        let delete = DeleteRangeRequest { key: "b".into(), range_end: "d".into(), prev_kv: false };
        let (success, failure) = (vec![put], vec![RequestOp::DeleteRange(delete)]);
        let txn = Request::Txn(TxnRequest { compare: Vec::new(), success, failure });
        let written = |succeeded, deleted| {
            let response = DeleteRangeResponse { deleted, ..<_>::default() };
            let responses = vec![ResponseOp::DeleteRange(response)];
            let done = Response::Txn(TxnResponse { succeeded, responses, ..<_>::default() });
            let all: Vec<Keys> = of(&txn, &done).iter().filter_map(Access::written).collect();
            [b"a", b"b", b"c", b"d"].map(|key| all.iter().any(|keys| keys.contains(key)))
        };
        assert_eq!(written(true, 0), [true, false, false, false]);
        assert_eq!(written(false, 1), [false, true, true, false]);
        assert_eq!(written(false, 0), [false; 4]);
    }
}
