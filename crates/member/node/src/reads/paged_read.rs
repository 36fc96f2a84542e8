//! Large reads. They run in steps with a limited budget, so that they block no other work.

use std::collections::VecDeque;

use api::lease::LeaseTimeToLiveResponse;
use api::maintenance::HashKvResponse;
use api::session::{RangePartResponse, Request, Response};
use api::{Error, Result};
use mvcc::{Budget, HashCursor, HistoryCursor, LeaseKeysCursor, RangeCursor, Store, TxnCursor};

use crate::auth::LeaseKeys;
use crate::clients::caller::Caller;
use crate::clients::route::Route;

/// The large reads in progress, in the order of their next steps.
pub(crate) type PagedReads = VecDeque<(Caller, PagedRead)>;

/// A read in progress.
#[derive(Debug)]
pub(crate) enum PagedRead {
    Range(RangeCursor),
    Part(RangeCursor),
    Txn(TxnCursor),
    Hash(HashCursor),
    History(HistoryCursor),
    /// The keys of a lease.
    Lease(i64, LeaseKeysCursor),
    /// The permission check for the keys of a request's leases, which precedes the request.
    Check(LeaseKeys, Route, Request),
}

impl PagedRead {
    /// Begins to answer a request that only reads the store. A range or a transaction is refused if
    /// its answer has more than `max_bytes` of keys and values.
    pub(crate) fn new(store: &Store, request: &Request, max_bytes: usize) -> Result<Self> {
        Ok(match request {
            Request::Range(range) => {
                Self::Range(RangeCursor::new(store, range.clone())?.with_answer_limit(max_bytes))
            }
            Request::RangePart(part) => Self::Part(RangeCursor::part(store, part.range.clone())?),
            Request::Txn(txn) => {
                Self::Txn(TxnCursor::new(store, txn.clone()).with_answer_limit(max_bytes))
            }
            Request::HashKv(hash) => Self::Hash(HashCursor::new(store, hash.revision)?),
            Request::HistoryPart(part) => Self::History(HistoryCursor::new(store, part)?),
            Request::LeaseTimeToLive(lease) => {
                Self::Lease(lease.id, LeaseKeysCursor::new(lease.id))
            }
            _ => return Err(Error::Unimplemented(format!("{request:?} is not supported"))),
        })
    }

    /// Reads as much as the budget allows. Returns the answer once it is complete.
    pub(crate) fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<Option<Response>> {
        Ok(match self {
            Self::Range(cursor) => cursor.step(store, budget)?.map(Response::Range),
            Self::Part(cursor) => cursor.step(store, budget)?.map(|range| {
                let header = range.header;
                let next = cursor.take_next();
                let kvs = range.kvs;
                let more = range.more;
                let count = range.count;
                Response::RangePart(RangePartResponse { header, kvs, more, count, next })
            }),
            Self::Txn(cursor) => cursor.step(store, budget)?.map(Response::Txn),
            Self::Hash(cursor) => cursor.step(store, budget)?.map(|hash| {
                let mut response = HashKvResponse {
                    hash: hash.hash,
                    compact_revision: hash.compact_revision,
                    hash_revision: hash.revision,
                    ..HashKvResponse::default()
                };
                response.header.revision = store.revision();
                Response::HashKv(response)
            }),
            Self::History(cursor) => cursor.step(store, budget)?.map(Response::HistoryPart),
            Self::Check(keys, ..) => keys.step(store, budget)?.then_some(Response::Nothing),
            Self::Lease(id, cursor) => cursor.step(store, budget)?.map(|keys| {
                LeaseTimeToLiveResponse { id: *id, keys, ..LeaseTimeToLiveResponse::default() }
                    .into()
            }),
        })
    }
}
