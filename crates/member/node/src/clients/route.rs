//! The way that a request takes through this member. It is decided once, when the request arrives.

use api::ask::AskMemberRequest;
use api::session::Request;
use mvcc::check;

use crate::auth::has_password;

/// Who answers a request, and what has to happen first.
#[derive(Debug, PartialEq)]
pub(crate) enum Route {
    /// It reads the replicated state, once this member has applied enough.
    Read,
    /// It reads the stored password as a [`Self::Read`] does, and then goes on as a
    /// [`Self::PasswordWrite`].
    Login,
    /// It is proposed to the log.
    Write,
    /// It is proposed to the log once the host has hashed its password.
    PasswordWrite,
    /// The leader answers it, because only the leader measures the time of leases.
    Leader,
    /// This member describes itself.
    Status,
    /// This member copies its store's file.
    Defragment,
    /// This member transfers leadership to the one with this id.
    MoveLeader(u64),
    /// The member that it names answers it.
    AskMember(AskMemberRequest),
    /// The sidecar answers it.
    Sidecar,
}

impl Route {
    /// Whether the request begins with a read of the replicated state, and so queues with reads.
    pub(crate) fn reads_state(&self) -> bool {
        matches!(self, Self::Read | Self::Login)
    }

    /// Whether the request goes to the leader without a read before that.
    pub(crate) fn goes_to_leader(&self) -> bool {
        matches!(self, Self::Write | Self::PasswordWrite | Self::Leader)
    }
}

/// The route of a request. The match names every request, so that none gets a route by default.
pub(crate) fn classify(request: &Request) -> Route {
    match request {
        // These take one of two routes, by their content.
        Request::Txn(txn) if check::is_read_only(txn) => Route::Read,
        Request::UserAdd(_) | Request::UserChangePassword(_) if has_password(request) => {
            Route::PasswordWrite
        }
        // This member reads the lease's keys, and then asks the leader for the TTL alone.
        Request::LeaseTimeToLive(lease) if lease.keys => Route::Read,

        Request::Range(_)
        | Request::RangePart(_)
        | Request::HistoryPart(_)
        | Request::HashKv(_)
        | Request::MemberList(_)
        | Request::LeaseLeases(_)
        | Request::AuthStatus(_)
        | Request::UserGet(_)
        | Request::UserList(_)
        | Request::RoleGet(_)
        | Request::RoleList(_) => Route::Read,

        Request::Put(_)
        | Request::DeleteRange(_)
        | Request::Txn(_)
        | Request::Compact(_)
        | Request::Alarm(_)
        | Request::LeaseGrant(_)
        | Request::LeaseRevoke(_)
        | Request::AuthEnable(_)
        | Request::AuthDisable(_)
        | Request::UserAdd(_)
        | Request::UserDelete(_)
        | Request::UserChangePassword(_)
        | Request::UserGrantRole(_)
        | Request::UserRevokeRole(_)
        | Request::RoleAdd(_)
        | Request::RoleDelete(_)
        | Request::RoleGrantPermission(_)
        | Request::RoleRevokePermission(_)
        | Request::MemberAdd(_)
        | Request::MemberRemove(_)
        | Request::MemberUpdate(_)
        | Request::MemberPromote(_)
        | Request::Follow(_) => Route::Write,

        Request::Authenticate(_) => Route::Login,
        Request::LeaseKeepAlive(_) | Request::LeaseTimeToLive(_) => Route::Leader,
        Request::Status(_) => Route::Status,
        Request::Defragment(_) => Route::Defragment,
        Request::MoveLeader(to) => Route::MoveLeader(to.target_id),
        Request::AskMember(ask) => Route::AskMember(ask.clone()),
        Request::Finish(_) | Request::Verify(_) | Request::ArchiveRange(_) => Route::Sidecar,

        // `check::request` refuses an unknown request, so it never takes this route.
        Request::Nothing => Route::Read,
    }
}

#[cfg(test)]
mod tests {
    use api::auth::{AuthUserAddRequest, AuthUserChangePasswordRequest};
    use api::kv::{PutRequest, RequestOp, TxnRequest};
    use api::lease::LeaseTimeToLiveRequest;

    use super::*;

    /// A leader drops a forwarded request that is no change, and a member halts at its entry.
    #[test]
    fn the_routes_to_the_log_are_those_of_changes() {
        for (name, _) in Request::FIELDS {
            let request = match Request::named(name, &[]).expect("an empty message is valid") {
                Request::Txn(_) => txn(RequestOp::Put(PutRequest::default())),
                request => request,
            };
            let route = classify(&request);
            let is_proposed = matches!(route, Route::Write | Route::PasswordWrite | Route::Login);
            assert_eq!(is_proposed, request.is_change(), "{name}");
        }
    }

    #[test]
    fn the_content_of_some_requests_decides_their_route() {
        let ttl = |keys| LeaseTimeToLiveRequest { id: 1, keys }.into();
        let change = |password: &str| {
            AuthUserChangePasswordRequest { password: password.into(), ..<_>::default() }.into()
        };
        let range = RequestOp::Range(<_>::default());

        for (request, route) in [
            (txn(range), Route::Read),
            (txn(RequestOp::Txn(<_>::default())), Route::Write),
            (ttl(true), Route::Read),
            (ttl(false), Route::Leader),
            (AuthUserAddRequest::default().into(), Route::PasswordWrite),
            (change("secret"), Route::PasswordWrite),
            (change(""), Route::Write),
        ] {
            assert_eq!(classify(&request), route, "{request:?}");
        }
    }

    fn txn(operation: RequestOp) -> Request {
        TxnRequest { success: vec![operation], ..TxnRequest::default() }.into()
    }
}
