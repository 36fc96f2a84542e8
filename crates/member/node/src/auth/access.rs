//! Checks whether a user may make a request.

use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use api::auth::{PermissionType, ROOT};
use api::kv::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use api::maintenance::AlarmAction;
use api::session::{Request, Response};
use api::{Bytes, Error, Message, Result};
use mvcc::{Budget, KeyRange, LeaseKeysCursor, Store};

use super::grants::Grants;
use super::users::{Users, has_role};

/// The authenticated user of a request, as resolved by the member that received the request.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct AuthInfo {
    /// The user's name; empty without a login.
    #[prost(string, tag = "1")]
    pub(crate) user: String,
    /// The auth revision at which the user was authenticated; 0 without a login.
    #[prost(uint64, tag = "2")]
    pub(crate) revision: u64,
    /// Whether the request is internal: a member has made it, and not a client.
    #[prost(bool, tag = "3")]
    pub(crate) member: bool,
}

impl AuthInfo {
    /// The identity for internal requests, which skip permission checks.
    pub(crate) fn member() -> Self {
        Self { member: true, ..Self::default() }
    }
}

use PermissionType::{Read, Write};

/// Users and roles, with the index by which their permissions are checked.
pub(crate) struct Access {
    users: Users,
    /// The first check after a change builds the index, so a series of changes builds it once.
    grants: OnceLock<Arc<Grants>>,
}

impl From<Users> for Access {
    fn from(users: Users) -> Self {
        Self { users, grants: OnceLock::new() }
    }
}

impl Deref for Access {
    type Target = Users;

    fn deref(&self) -> &Users {
        &self.users
    }
}

impl Access {
    /// See [`Users::apply`].
    pub(crate) fn apply(&mut self, request: &Request) -> Option<Result<Response>> {
        let revision = self.revision();
        let result = self.users.apply(request);
        if self.revision() != revision {
            self.grants.take();
        }
        result
    }

    fn must_check(&self, auth: &AuthInfo) -> bool {
        self.is_enabled() && !auth.member
    }

    /// Refuses a request that the user may not make. [`Self::lease_keys`] checks the keys of
    /// leases.
    pub(crate) fn check(&self, auth: &AuthInfo, request: &Request) -> Result<()> {
        if !self.must_check(auth) {
            return Ok(());
        }
        match request {
            Request::Authenticate(_) | Request::AuthStatus(_) => Ok(()),
            Request::Range(range) => self.check_keys(auth, Read, &range.key, &range.range_end),
            Request::RangePart(part) => {
                self.check_keys(auth, Read, &part.range.key, &part.range.range_end)
            }
            Request::Put(put) => self.check_put(auth, put),
            Request::AskMember(ask) => self.check(auth, &ask.inner().unwrap_or(Request::Nothing)),
            Request::DeleteRange(delete) => self.check_delete(auth, delete),
            Request::Txn(txn) => self.check_txn(auth, txn),
            Request::Status(_)
            | Request::MemberList(_)
            | Request::LeaseGrant(_)
            | Request::LeaseRevoke(_)
            | Request::LeaseKeepAlive(_)
            | Request::LeaseTimeToLive(_)
            | Request::LeaseLeases(_) => self.check_login(auth),
            Request::Alarm(alarm) if alarm.action() == AlarmAction::Get => self.check_login(auth),
            Request::UserGet(get) if get.name == auth.user => self.check_login(auth),
            Request::RoleGet(get)
                if self.user(&auth.user).is_some_and(|user| has_role(user, &get.role)) =>
            {
                Ok(())
            }
            _ => self.check_root(auth),
        }
    }

    fn check_login(&self, auth: &AuthInfo) -> Result<()> {
        if auth.revision == 0 { Err(Error::UserEmpty) } else { Ok(()) }
    }

    fn check_root(&self, auth: &AuthInfo) -> Result<()> {
        self.check_login(auth)?;
        match has_role(self.user(&auth.user).ok_or(Error::UserNotFound)?, ROOT) {
            true => Ok(()),
            false => Err(Error::PermissionDenied),
        }
    }

    fn check_put(&self, auth: &AuthInfo, put: &PutRequest) -> Result<()> {
        self.check_keys(auth, Write, &put.key, &Bytes::new())?;
        match put.prev_kv {
            true => self.check_keys(auth, Read, &put.key, &Bytes::new()),
            false => Ok(()),
        }
    }

    fn check_delete(&self, auth: &AuthInfo, delete: &DeleteRangeRequest) -> Result<()> {
        self.check_keys(auth, Write, &delete.key, &delete.range_end)?;
        match delete.prev_kv {
            true => self.check_keys(auth, Read, &delete.key, &delete.range_end),
            false => Ok(()),
        }
    }

    /// Checks a transaction with both of its branches. Its conditions need permission to read,
    /// because the branch that is taken reveals something about their keys.
    fn check_txn(&self, auth: &AuthInfo, txn: &TxnRequest) -> Result<()> {
        // The loops below check nothing in an empty transaction, which also needs a login.
        self.check_login(auth)?;
        for compare in &txn.compare {
            self.check_keys(auth, Read, &compare.key, &compare.range_end)?;
        }
        txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
            RequestOp::Range(range) => self.check_keys(auth, Read, &range.key, &range.range_end),
            RequestOp::Put(put) => self.check_put(auth, put),
            RequestOp::DeleteRange(delete) => self.check_delete(auth, delete),
            RequestOp::Txn(txn) => self.check_txn(auth, txn),
            RequestOp::Nothing => Ok(()),
        })
    }

    /// Rejects keys that the user may not read or write. Also rejects a user who was authenticated
    /// at an older auth revision.
    pub(crate) fn check_keys(
        &self,
        auth: &AuthInfo,
        access: PermissionType,
        key: &Bytes,
        range_end: &Bytes,
    ) -> Result<()> {
        if !self.must_check(auth) {
            return Ok(());
        }
        self.check_login(auth)?;
        if auth.revision < self.revision() {
            return Err(Error::AuthOldRevision);
        }
        let user = self.user(&auth.user).ok_or(Error::PermissionDenied)?;
        match has_role(user, ROOT) {
            true => Ok(()),
            false => self.granted(auth, access).check(&KeyRange::new(key, range_end)),
        }
    }

    fn granted(&self, auth: &AuthInfo, access: PermissionType) -> Granted {
        let grants = self.grants.get_or_init(|| Arc::new(self.index_grants())).clone();
        Granted { grants, user: self.user_index(&auth.user).ok(), access }
    }

    /// Returns a check of the keys that are attached to the request's leases, or `None` if no check
    /// is needed. Renewing or revoking a lease affects all of its keys.
    pub(crate) fn lease_keys(
        &self,
        auth: &AuthInfo,
        request: &Request,
        store: &Store,
    ) -> Option<LeaseKeys> {
        if !self.must_check(auth) {
            return None;
        }
        let (access, mut leases) = match request {
            Request::Put(put) => (Write, vec![put.lease]),
            Request::Txn(txn) => (Write, leases_of(txn)),
            Request::LeaseRevoke(revoke) => (Write, vec![revoke.id]),
            Request::LeaseKeepAlive(lease) => (Write, vec![lease.id]),
            Request::LeaseTimeToLive(lease) if lease.keys => (Read, vec![lease.id]),
            Request::LeaseLeases(_) => (Read, store.leases().map(|(id, _)| id).collect()),
            _ => return None,
        };
        leases.retain(|lease| *lease != 0);
        let user = self.user(&auth.user);
        if leases.is_empty() || user.is_some_and(|user| has_role(user, ROOT)) {
            return None;
        }
        Some(LeaseKeys { leases, keys: None, allowed: self.granted(auth, access) })
    }
}

fn leases_of(txn: &TxnRequest) -> Vec<i64> {
    let ops = txn.success.iter().chain(&txn.failure);
    ops.flat_map(|op| match op {
        RequestOp::Put(put) => vec![put.lease],
        RequestOp::Txn(txn) => leases_of(txn),
        _ => Vec::new(),
    })
    .collect()
}

/// The keys that one user may read, or may write.
#[derive(Debug)]
struct Granted {
    grants: Arc<Grants>,
    /// The user's position in the list of users; `None` if there is no such user.
    user: Option<usize>,
    access: PermissionType,
}

impl Granted {
    fn check(&self, wanted: &KeyRange) -> Result<()> {
        match self.user.is_some_and(|user| self.grants.cover(user, self.access, wanted)) {
            true => Ok(()),
            false => Err(Error::PermissionDenied),
        }
    }
}

/// An incremental check of the keys of leases against the allowed ranges.
#[derive(Debug)]
pub(crate) struct LeaseKeys {
    leases: Vec<i64>,
    /// The cursor over the keys of the last lease in `leases`.
    keys: Option<LeaseKeysCursor>,
    allowed: Granted,
}

impl LeaseKeys {
    /// Continues as far as the budget allows. Returns true once all keys are checked and allowed.
    pub(crate) fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<bool> {
        while let Some(&lease) = self.leases.last() {
            let cursor = self.keys.get_or_insert_with(|| LeaseKeysCursor::new(lease));
            let Some(keys) = cursor.step(store, budget)? else { return Ok(false) };
            for key in keys {
                self.allowed.check(&KeyRange::Key(key))?;
            }
            self.keys = None;
            self.leases.pop();
        }
        Ok(true)
    }
}
