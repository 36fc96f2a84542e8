//! Tests of permission checks, including one for each published auth vulnerability of etcd.

use api::auth::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest,
    AuthRoleGrantPermissionRequest, AuthStatusRequest, AuthUserAddRequest, AuthUserGetRequest,
    AuthUserGrantRoleRequest, AuthUserListRequest, Permission, PermissionType, ROOT,
};
use api::cluster::MemberListRequest;
use api::kv::{
    CompactionRequest, Compare, CompareResult, DeleteRangeRequest, PutRequest, RangeRequest,
    RequestOp, TargetUnion, TxnRequest,
};
use api::lease::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
};
use api::maintenance::{
    AlarmAction, AlarmRequest, DefragmentRequest, HashKvRequest, MoveLeaderRequest, StatusRequest,
};
use api::session::{RangePartRequest, Request};
use api::{Bytes, Error, Message, limits};
use mvcc::{Budget, Store};

use super::{Access, AuthInfo, Users};

/// The users `root` and `ann`. `ann` may read and write the keys from a to c, read r, and write w.
fn users() -> Access {
    let mut users = Access::from(Users::default());
    let mut apply = |request: Request| {
        users.apply(&request).expect("an auth request").expect("apply the request");
    };
    for name in [ROOT, "ann"] {
        apply(AuthUserAddRequest { name: name.into(), ..<_>::default() }.into());
    }
    apply(AuthRoleAddRequest { name: "team".into() }.into());
    for (access, key, range_end) in [
        (PermissionType::ReadWrite, "a", "c"),
        (PermissionType::Read, "r", ""),
        (PermissionType::Write, "w", ""),
    ] {
        let perm_type = access.into();
        let perm = Some(Permission { perm_type, key: key.into(), range_end: range_end.into() });
        apply(AuthRoleGrantPermissionRequest { name: "team".into(), perm }.into());
    }
    for (user, role) in [(ROOT, ROOT), ("ann", "team")] {
        apply(AuthUserGrantRoleRequest { user: user.into(), role: role.into() }.into());
    }
    apply(AuthEnableRequest {}.into());
    users
}

fn ann(users: &Users) -> AuthInfo {
    AuthInfo { user: "ann".into(), revision: users.revision(), member: false }
}

fn put(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), ..PutRequest::default() }
}

fn get(key: &'static str) -> RangeRequest {
    RangeRequest { key: key.into(), ..RangeRequest::default() }
}

fn txn_of(ops: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { success: ops, ..TxnRequest::default() }
}

const DENIED: Result<(), Error> = Err(Error::PermissionDenied);

/// etcd's CVE-2026-33343: permissions were not checked inside nested transactions.
#[test]
fn nested_operations_are_checked() {
    let users = users();
    let check = |txn: TxnRequest| users.check(&ann(&users), &txn.into());
    let delete = |key: &'static str, prev_kv| {
        RequestOp::DeleteRange(DeleteRangeRequest { key: key.into(), prev_kv, ..<_>::default() })
    };
    assert_eq!(check(txn_of(vec![put("a").into(), get("b").into(), delete("b", true)])), Ok(()));
    for op in [put("r").into(), get("w").into(), delete("r", false), delete("w", true)] {
        let inner = txn_of(vec![op]);
        assert_eq!(check(inner.clone()), DENIED, "{inner:?}");
        let other = TxnRequest { failure: inner.success.clone(), ..TxnRequest::default() };
        assert_eq!(check(other), DENIED, "the branch that is not taken is checked, too");
        assert_eq!(check(txn_of(vec![txn_of(vec![inner.clone().into()]).into()])), DENIED);
    }
    let version = TargetUnion::Version(0);
    let compare = vec![Compare::new("w", CompareResult::Equal, version)];
    let txn = TxnRequest { compare, ..TxnRequest::default() };
    assert_eq!(check(txn.clone()), DENIED, "a comparison must need permission to read");
    assert_eq!(check(txn_of(vec![txn.into()])), DENIED);
}

/// etcd 3.6.11: in transactions, `prev_kv` returned values that the user may not read.
#[test]
fn prev_kv_needs_permission_to_read() {
    let users = users();
    let put = PutRequest { prev_kv: true, ..put("w") };
    assert_eq!(users.check(&ann(&users), &put.clone().into()), DENIED);
    assert_eq!(users.check(&ann(&users), &txn_of(vec![put.into()]).into()), DENIED);
}

/// etcd's CVE-2026-33413: several calls were answered without a login.
#[test]
fn requests_without_a_login_are_refused() {
    let users = users();
    let open: [Request; 1] = [AuthStatusRequest {}.into()];
    let login: [Request; 9] = [
        StatusRequest {}.into(),
        MemberListRequest::default().into(),
        AlarmRequest::default().into(),
        LeaseGrantRequest::default().into(),
        LeaseRevokeRequest::default().into(),
        LeaseKeepAliveRequest::default().into(),
        LeaseTimeToLiveRequest::default().into(),
        LeaseLeasesRequest {}.into(),
        AuthUserGetRequest { name: "ann".into() }.into(),
    ];
    let root: [Request; 8] = [
        CompactionRequest::default().into(),
        DefragmentRequest {}.into(),
        HashKvRequest::default().into(),
        MoveLeaderRequest::default().into(),
        AlarmRequest { action: AlarmAction::Deactivate.into(), ..<_>::default() }.into(),
        AuthUserGetRequest { name: ROOT.into() }.into(),
        AuthUserListRequest {}.into(),
        AuthRoleGetRequest { role: ROOT.into() }.into(),
    ];
    let keys: [Request; 4] = [
        get("a").into(),
        put("a").into(),
        RangePartRequest { range: get("a") }.into(),
        TxnRequest::default().into(),
    ];
    let anonymous = AuthInfo::default();
    let ann = ann(&users);
    for request in login.iter().chain(&root).chain(&keys) {
        assert_eq!(users.check(&anonymous, request), Err(Error::UserEmpty), "{request:?}");
    }
    for request in open.iter().chain(&login).chain(&keys) {
        assert_eq!(users.check(&ann, request), Ok(()), "{request:?}");
    }
    for request in &root {
        assert_eq!(users.check(&ann, request), DENIED, "{request:?}");
    }
    assert_eq!(users.check(&anonymous, &open[0]), Ok(()));
}

/// etcd's GHSA-xg4h-6gfc-h4m8: a range without an end was treated as a single key.
#[test]
fn a_range_without_an_end_is_not_a_single_key() {
    let users = users();
    let check = |end: &'static [u8]| {
        let auth = ann(&users);
        let end = Bytes::from_static(end);
        users.check_keys(&auth, PermissionType::Read, &"a".into(), &end)
    };
    assert_eq!((check(b""), check(b"c"), check(b"\0")), (Ok(()), Ok(()), DENIED));
}

/// To revoke or renew a lease, or to attach a key to it, a user needs permission to write all of
/// its keys.
#[test]
fn leases_need_permission_for_their_keys() {
    let users = users();
    let mut store = Store::new();
    for (id, key) in [(1, "a"), (2, "r"), (3, "w")] {
        store.grant(&LeaseGrantRequest::new(id, 60)).expect("grant the lease");
        store.put(&PutRequest { lease: id, ..put(key) }).expect("attach a key");
    }
    let check = |request: Request| {
        let keys = users.lease_keys(&ann(&users), &request, &store);
        keys.map(|mut keys| keys.step(&store, &mut Budget::new(1000)))
    };
    let attach = |lease| PutRequest { lease, ..put("b") };
    let yes = Some(Ok(true));
    let no = Some(Err(Error::PermissionDenied));
    for (id, may_write, may_read) in [(1, &yes, &yes), (2, &no, &yes), (3, &yes, &no)] {
        assert_eq!(&check(LeaseRevokeRequest { id }.into()), may_write, "{id}");
        assert_eq!(&check(LeaseKeepAliveRequest { id }.into()), may_write, "{id}");
        assert_eq!(&check(attach(id).into()), may_write, "{id}");
        assert_eq!(&check(txn_of(vec![txn_of(vec![attach(id).into()]).into()]).into()), may_write);
        assert_eq!(&check(LeaseTimeToLiveRequest { id, keys: true }.into()), may_read, "{id}");
        assert_eq!(check(LeaseTimeToLiveRequest { id, keys: false }.into()), None);
    }
    assert_eq!(check(LeaseLeasesRequest {}.into()), no);
    assert_eq!(check(put("b").into()), None);
    let root = AuthInfo { user: ROOT.into(), ..ann(&users) };
    assert!(users.lease_keys(&root, &LeaseLeasesRequest {}.into(), &store).is_none());
}

/// The permissions of a user are checked again after users or roles have changed.
#[test]
fn a_user_authenticated_at_an_old_revision_is_refused() {
    let mut users = users();
    let auth = ann(&users);
    let role = AuthRoleAddRequest { name: "another".into() };
    users.apply(&role.into()).expect("an auth request").expect("add the role");
    assert_eq!(users.check(&auth, &put("a").into()), Err(Error::AuthOldRevision));
    assert_eq!(users.check(&ann(&users), &put("a").into()), Ok(()));
}

#[test]
fn a_check_sees_each_change_of_permissions() {
    let mut users = users();
    let may_put = |users: &Access| users.check(&ann(users), &put("x").into()).is_ok();
    let perm_type = PermissionType::Write.into();
    let perm = Some(Permission { perm_type, key: "x".into(), ..Permission::default() });
    assert!(!may_put(&users));
    for (change, is_allowed) in [
        (AuthRoleGrantPermissionRequest { name: "team".into(), perm }.into(), true),
        // These two move ann and her role in their lists.
        (AuthUserAddRequest { name: "abe".into(), ..<_>::default() }.into(), true),
        (AuthRoleAddRequest { name: "another".into() }.into(), true),
        (AuthRoleDeleteRequest { role: "team".into() }.into(), false),
    ] {
        users.apply(&change).expect("an auth request").expect("apply the change");
        assert_eq!(may_put(&users), is_allowed, "{change:?}");
    }
}

#[test]
fn the_size_of_users_and_roles_is_limited() {
    let mut users = users();
    let mut add = |n: usize, length| {
        let name = format!("{n:0length$}");
        let added = users.apply(&AuthRoleAddRequest { name }.into()).expect("an auth request");
        added.map(|_| users.encoded_len())
    };
    let full = (0..).find_map(|n| add(n, 10_000).err()).expect("reach the limit");
    assert!(full.text().contains("more than 524288 bytes"), "{full}");
    let size = add(1, 1).expect("a short name still fits");
    assert!(size <= limits::USERS_BYTES && size + 20_000 > limits::USERS_BYTES, "{size}");
}
