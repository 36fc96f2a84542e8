//! Classifies the requests of this page, so that lessons can count them.

use api::error::Error;
use api::session::{Request, Response};

/// The kind of a request: `gets`, `old gets` and so on.
pub fn name(request: &Request) -> &'static str {
    match request {
        // The page itself counts and sorts keys, for the list of the newest ones.
        Request::Range(range)
            if range.serializable && (range.count_only || range.sort_order != 0) =>
        {
            "others"
        }
        Request::Range(range) if range.serializable => "serializable gets",
        Request::Range(range) if range.revision > 0 => "old gets",
        Request::Range(_) => "gets",
        Request::Put(_) => "puts",
        Request::DeleteRange(_) => "deletes",
        Request::Txn(_) => "transactions",
        Request::Compact(_) => "compactions",
        Request::LeaseGrant(_) => "leases",
        // A backup has many requests, of which only the first is counted.
        Request::HistoryPart(part) if part.revision == 0 => "backups",
        _ => "others",
    }
}

/// The counter to increment for an answered request. `name` is the request's kind.
pub fn counter(name: &'static str, result: &Result<Response, Error>) -> &'static str {
    match result {
        Ok(Response::Txn(txn)) if !txn.succeeded => "refused transactions",
        Ok(_) => name,
        // Count transactions as writes, because the editor writes keys with them.
        Err(_) if ["puts", "deletes", "transactions"].contains(&name) => "failed writes",
        Err(_) if name == "old gets" => "failed old gets",
        Err(_) if name == "gets" => "failed gets",
        Err(_) => "failures",
    }
}
