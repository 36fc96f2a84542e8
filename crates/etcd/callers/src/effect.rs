//! Tells a host what a request may change, before the host passes it to the node.

use api::limits::RequestLimits;
use api::lists;
use api::session::Request;

/// What a request may change. JavaScript knows the variants by their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing.
    Read = 0,
    /// It extends a lease.
    Renewal = 1,
    /// It changes only the member, such as its alarms or its files.
    Maintenance = 2,
    /// It changes leases, users or the history, or joins the queue of a lock or an election.
    Change = 3,
    /// It deletes keys.
    Deletion = 4,
    /// It may put keys, and delete others.
    Put = 5,
}

impl Effect {
    /// The effect of a request in JSON, with a path of etcd's gateway. A transaction that is
    /// invalid or beyond the limits counts as a put.
    #[must_use]
    pub fn of(path: &str, json: &str, limits: &RequestLimits) -> Self {
        let Some(call) = gateway::call(path) else { return Self::Read };
        let name = call.method.rsplit('/').next().unwrap_or_default();
        let only_reads = || {
            let body = call.request.protobuf(json.as_bytes()).ok()?;
            lists::check_request(name, &body, limits).ok()?;
            Some(Request::named(name, &body)?.is_read())
        };
        match Request::named(name, &[]) {
            Some(Request::Txn(_)) if only_reads() == Some(true) => Self::Read,
            Some(Request::Txn(_) | Request::Put(_)) => Self::Put,
            Some(Request::DeleteRange(_) | Request::LeaseRevoke(_)) => Self::Deletion,
            Some(Request::LeaseKeepAlive(_)) => Self::Renewal,
            Some(Request::Alarm(_) | Request::Authenticate(_)) => Self::Maintenance,
            Some(request) if request.is_read() => Self::Read,
            Some(request) if request.is_change() => Self::Change,
            Some(_) => Self::Maintenance,
            None => match name {
                "Proclaim" => Self::Put,
                "Unlock" | "Resign" => Self::Deletion,
                "Lock" | "Campaign" => Self::Change,
                _ => Self::Read,
            },
        }
    }
}
