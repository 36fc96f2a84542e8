//! Checks whether a user may make a request.

use api::auth::{PermissionType, ROOT, User};
use api::kv::{DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};
use api::maintenance::AlarmAction;
use api::session::Request;
use api::{Bytes, Error, Message, Result};
use mvcc::{Budget, KeyRange, LeaseKeysCursor, Store};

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

impl Users {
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
        match has_role(user, ROOT)
            || covers(self.granted(user, access), &KeyRange::new(key, range_end))
        {
            true => Ok(()),
            false => Err(Error::PermissionDenied),
        }
    }

    /// The key ranges that a user may read or write.
    fn granted(&self, user: &User, access: PermissionType) -> impl Iterator<Item = KeyRange> {
        let roles = user.roles.iter().filter_map(|role| self.role(role));
        let grants = move |allowed| allowed == access || allowed == PermissionType::ReadWrite;
        let perms = roles.flat_map(|role| &role.key_permission);
        let perms = perms.filter(move |perm| grants(perm.perm_type()));
        perms.map(|perm| KeyRange::new(&perm.key, &perm.range_end))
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
        let allowed = user.into_iter().flat_map(|user| self.granted(user, access)).collect();
        Some(LeaseKeys { leases, keys: None, allowed })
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

/// Whether the union of the `allowed` ranges contains all keys of `wanted`.
fn covers(mut allowed: impl Iterator<Item = KeyRange>, wanted: &KeyRange) -> bool {
    if let KeyRange::Key(key) = wanted {
        return allowed.any(|range| range.contains(key));
    }
    let mut allowed: Vec<(Bytes, Option<Bytes>)> = allowed.map(bounds).collect();
    api::sort::by(&mut allowed, Ord::cmp);
    let (mut next, end) = bounds(wanted.clone());
    for (from, to) in allowed {
        if from > next {
            return false;
        }
        match (to, &end) {
            (None, _) => return true,
            (Some(to), Some(end)) if to >= *end => return true,
            (Some(to), _) => next = next.max(to),
        }
    }
    false
}

/// The inclusive start of a range, and its exclusive end, if it has one.
fn bounds(range: KeyRange) -> (Bytes, Option<Bytes>) {
    match range {
        KeyRange::Key(key) => {
            let after = [&key[..], &[0]].concat();
            (key, Some(after.into()))
        }
        KeyRange::Range(from, to) => (from, Some(to)),
        KeyRange::From(from) => (from, None),
    }
}

/// An incremental check of the keys of leases against the allowed ranges.
#[derive(Debug)]
pub(crate) struct LeaseKeys {
    leases: Vec<i64>,
    /// The cursor over the keys of the last lease in `leases`.
    keys: Option<LeaseKeysCursor>,
    allowed: Vec<KeyRange>,
}

impl LeaseKeys {
    /// Continues as far as the budget allows. Returns true once all keys are checked and allowed.
    pub(crate) fn step(&mut self, store: &Store, budget: &mut Budget) -> Result<bool> {
        while let Some(&lease) = self.leases.last() {
            let cursor = self.keys.get_or_insert_with(|| LeaseKeysCursor::new(lease));
            let Some(keys) = cursor.step(store, budget)? else { return Ok(false) };
            let allowed = |key: &Bytes| self.allowed.iter().any(|range| range.contains(key));
            if !keys.iter().all(allowed) {
                return Err(Error::PermissionDenied);
            }
            self.keys = None;
            self.leases.pop();
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(text: &str) -> KeyRange {
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        match text.split_once("..") {
            None => KeyRange::Key(bytes(text)),
            Some((from, "")) => KeyRange::From(bytes(from)),
            Some((from, to)) => KeyRange::Range(bytes(from), bytes(to)),
        }
    }

    #[test]
    fn several_permissions_may_cover_a_range_together() {
        for (allowed, wanted, covered) in [
            ("a", "a", true),
            ("a", "b", false),
            ("a..c", "b", true),
            ("a..c", "c", false),
            ("a..c", "a..c", true),
            ("a..c", "a..d", false),
            ("a..c", "a..", false),
            ("a..", "b..", true),
            ("b..", "a..", false),
            ("a..c c..e", "b..d", true),
            ("c..e a..c", "a..e", true),
            ("a..c d..e", "a..e", false),
            ("a..e b..c d..", "a..", true),
            ("a a\0..c", "a..c", true),
            ("", "a", false),
            ("", "a..b", false),
        ] {
            let allowed = allowed.split_whitespace().map(range);
            assert_eq!(covers(allowed, &range(wanted)), covered, "{wanted}");
        }
    }
}
