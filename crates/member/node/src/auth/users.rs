//! Users, roles and permissions: a part of the replicated state.

use api::auth::{
    AuthDisableResponse, AuthEnableResponse, AuthRoleAddResponse, AuthRoleDeleteResponse,
    AuthRoleGetResponse, AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse,
    AuthRoleListResponse, AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse,
    AuthStatusResponse, AuthUserAddRequest, AuthUserAddResponse, AuthUserChangePasswordRequest,
    AuthUserChangePasswordResponse, AuthUserDeleteResponse, AuthUserGetResponse,
    AuthUserGrantRoleRequest, AuthUserGrantRoleResponse, AuthUserListResponse,
    AuthUserRevokeRoleResponse, Permission, PermissionType, ROOT, Role, User,
};
use api::history::StoredAuth;
use api::session::{Request, Response};
use api::{Bytes, Error, Message, Result, limits};
use mvcc::KeyRange;

use super::grants::Grants;
use crate::sorted;

#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Users {
    #[prost(bool, tag = "1")]
    enabled: bool,
    #[prost(uint64, tag = "2")]
    change_count: u64,
    /// Invariant: sorted by name.
    #[prost(message, repeated, tag = "3")]
    users: Vec<User>,
    /// Invariant: sorted by name.
    #[prost(message, repeated, tag = "4")]
    roles: Vec<Role>,
}

impl Users {
    /// A sample with all fields set.
    #[cfg(feature = "testing")]
    pub(crate) fn sample() -> Self {
        let key = Bytes::from_static(b"k");
        let range_end = Bytes::from_static(b"l");
        let perm = Permission { perm_type: PermissionType::Write.into(), key, range_end };
        let user = User {
            name: "u".into(),
            password: "$2a$".into(),
            roles: vec!["r".into()],
            options: Some(api::auth::UserAddOptions { no_password: true }),
        };
        let role = Role { name: "r".into(), key_permission: vec![perm] };
        Self { enabled: true, change_count: 5, users: vec![user], roles: vec![role] }
    }

    /// Whether permissions are checked.
    pub(crate) fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Exports users and roles for a backup.
    pub(crate) fn stored(&self) -> StoredAuth {
        let users = self.users.clone();
        let roles = self.roles.clone();
        let enabled = self.enabled;
        let revision = self.revision();
        StoredAuth { enabled, revision, users, roles, is_from_replica: false }
    }

    /// Imports users and roles from a backup.
    pub(crate) fn restored(stored: StoredAuth) -> Self {
        let StoredAuth { enabled, revision, mut users, mut roles, .. } = stored;
        api::sort::by(&mut users, |a, b| a.name.cmp(&b.name));
        api::sort::by(&mut roles, |a, b| a.name.cmp(&b.name));
        Self { enabled, change_count: revision.saturating_sub(1), users, roles }
    }

    /// Whether users and roles have never been changed.
    pub(crate) fn is_untouched(&self) -> bool {
        self.change_count == 0
    }

    /// The auth revision. It counts the changes of users and roles, from 1 as in etcd.
    pub(crate) fn revision(&self) -> u64 {
        self.change_count + 1
    }

    /// Builds the index of the current permissions.
    pub(super) fn index_grants(&self) -> Grants {
        Grants::new(&self.users, &self.roles)
    }

    pub(crate) fn user(&self, name: &str) -> Option<&User> {
        self.user_index(name).ok().map(|index| &self.users[index])
    }

    pub(super) fn user_index(&self, name: &str) -> Result<usize, usize> {
        self.users.binary_search_by(|user| user.name.as_str().cmp(name))
    }

    fn user_mut(&mut self, name: &str) -> Result<&mut User> {
        let index = self.user_index(name).map_err(|_| Error::UserNotFound)?;
        Ok(&mut self.users[index])
    }

    fn role(&self, name: &str) -> Option<&Role> {
        self.role_index(name).ok().map(|index| &self.roles[index])
    }

    fn role_index(&self, name: &str) -> Result<usize, usize> {
        self.roles.binary_search_by(|role| role.name.as_str().cmp(name))
    }

    fn role_mut(&mut self, name: &str) -> Result<&mut Role> {
        let index = self.role_index(name).map_err(|_| Error::RoleNotFound)?;
        Ok(&mut self.roles[index])
    }

    /// Applies a change of users, roles or permissions, or answers a query of them. `None` for
    /// other requests. A refused change has no effect.
    pub(crate) fn apply(&mut self, request: &Request) -> Option<Result<Response>> {
        if let Err(error) = self.check_size(request) {
            return Some(Err(error));
        }
        Some(match request {
            Request::AuthEnable(_) => self.enable(),
            Request::AuthDisable(_) => {
                self.change_count += u64::from(std::mem::take(&mut self.enabled));
                Ok(AuthDisableResponse::default().into())
            }
            Request::UserAdd(add) => self.add_user(add),
            Request::UserDelete(delete) => self.delete_user(&delete.name),
            Request::UserChangePassword(change) => self.change_password(change),
            Request::UserGrantRole(grant) => self.grant_role(grant),
            Request::UserRevokeRole(revoke) => self.revoke_role(&revoke.name, &revoke.role),
            Request::RoleAdd(add) => self.add_role(&add.name),
            Request::RoleDelete(delete) => self.delete_role(&delete.role),
            Request::RoleGrantPermission(grant) => self.grant_permission(grant),
            Request::RoleRevokePermission(revoke) => self.revoke_permission(revoke),
            _ => return self.answer(request),
        })
    }

    /// Answers a query of users, roles or permissions. `None` for other requests.
    pub(crate) fn answer(&self, request: &Request) -> Option<Result<Response>> {
        Some(match request {
            Request::AuthStatus(_) => Ok(AuthStatusResponse {
                enabled: self.enabled,
                auth_revision: self.revision(),
                ..AuthStatusResponse::default()
            }
            .into()),
            Request::UserGet(get) => self.user(&get.name).ok_or(Error::UserNotFound).map(|user| {
                AuthUserGetResponse { roles: user.roles.clone(), ..<_>::default() }.into()
            }),
            Request::UserList(_) => {
                let users = self.users.iter().map(|user| user.name.clone()).collect();
                Ok(AuthUserListResponse { users, ..<_>::default() }.into())
            }
            Request::RoleGet(get) => self.role(&get.role).ok_or(Error::RoleNotFound).map(|role| {
                let perm = match role.name.as_str() {
                    ROOT => vec![root_permission()],
                    _ => role.key_permission.clone(),
                };
                AuthRoleGetResponse { perm, ..<_>::default() }.into()
            }),
            Request::RoleList(_) => {
                let roles = self.roles.iter().map(|role| role.name.clone()).collect();
                Ok(AuthRoleListResponse { roles, ..<_>::default() }.into())
            }
            _ => return None,
        })
    }

    /// Limits the size of all users and roles, because they are rewritten with every flush of the
    /// store, and a snapshot sends them in a single message.
    fn check_size(&self, request: &Request) -> Result<()> {
        let grows = matches!(
            request,
            Request::UserAdd(_)
                | Request::UserGrantRole(_)
                | Request::RoleAdd(_)
                | Request::RoleGrantPermission(_)
        );
        if grows && self.encoded_len() + request.encoded_len() > limits::USERS_BYTES {
            return Err(Error::Invalid(format!(
                "kvorum: users, roles and permissions take more than {} bytes; give several users \
                 one role, and one permission for a prefix instead of several for its keys",
                limits::USERS_BYTES
            )));
        }
        Ok(())
    }

    fn enable(&mut self) -> Result<Response> {
        if !self.enabled {
            let root = self.user(ROOT).ok_or(Error::RootUserNotExist)?;
            if !has_role(root, ROOT) {
                return Err(Error::RootRoleNotExist);
            }
            self.enabled = true;
        }
        Ok(AuthEnableResponse::default().into())
    }

    fn add_user(&mut self, add: &AuthUserAddRequest) -> Result<Response> {
        if add.name.is_empty() {
            return Err(Error::UserEmpty);
        }
        let Err(index) = self.user_index(&add.name) else { return Err(Error::UserAlreadyExist) };
        let user = User {
            name: add.name.clone(),
            password: add.hashed_password.clone(),
            roles: Vec::new(),
            options: add.options,
        };
        sorted::insert(&mut self.users, index, user, |a, b| a.name < b.name);
        self.change_count += 1;
        Ok(AuthUserAddResponse::default().into())
    }

    fn delete_user(&mut self, name: &str) -> Result<Response> {
        if self.enabled && name == ROOT {
            return Err(Error::InvalidAuthMgmt);
        }
        let index = self.user_index(name).map_err(|_| Error::UserNotFound)?;
        self.users.remove(index);
        self.change_count += 1;
        Ok(AuthUserDeleteResponse::default().into())
    }

    fn change_password(&mut self, change: &AuthUserChangePasswordRequest) -> Result<Response> {
        let user = self.user_mut(&change.name)?;
        if !user.options.is_some_and(|options| options.no_password) {
            user.password.clone_from(&change.hashed_password);
        }
        self.change_count += 1;
        Ok(AuthUserChangePasswordResponse::default().into())
    }

    fn grant_role(&mut self, grant: &AuthUserGrantRoleRequest) -> Result<Response> {
        // As in etcd, the role `root` exists without being added.
        let exists = grant.role == ROOT || self.role(&grant.role).is_some();
        let user = self.user_mut(&grant.user)?;
        if !exists {
            return Err(Error::RoleNotFound);
        }
        if let Err(index) = user.roles.binary_search(&grant.role) {
            user.roles.insert(index, grant.role.clone());
            self.change_count += 1;
        }
        Ok(AuthUserGrantRoleResponse::default().into())
    }

    fn revoke_role(&mut self, name: &str, role: &str) -> Result<Response> {
        if self.enabled && (name, role) == (ROOT, ROOT) {
            return Err(Error::InvalidAuthMgmt);
        }
        let user = self.user_mut(name)?;
        let index = user.roles.iter().position(|granted| granted == role);
        user.roles.remove(index.ok_or(Error::RoleNotGranted)?);
        self.change_count += 1;
        Ok(AuthUserRevokeRoleResponse::default().into())
    }

    fn add_role(&mut self, name: &str) -> Result<Response> {
        if name.is_empty() {
            return Err(Error::RoleEmpty);
        }
        let Err(index) = self.role_index(name) else { return Err(Error::RoleAlreadyExist) };
        let role = Role { name: name.to_owned(), key_permission: Vec::new() };
        sorted::insert(&mut self.roles, index, role, |a, b| a.name < b.name);
        self.change_count += 1;
        Ok(AuthRoleAddResponse::default().into())
    }

    fn delete_role(&mut self, name: &str) -> Result<Response> {
        if self.enabled && name == ROOT {
            return Err(Error::InvalidAuthMgmt);
        }
        let index = self.role_index(name).map_err(|_| Error::RoleNotFound)?;
        self.roles.remove(index);
        for user in &mut self.users {
            user.roles.retain(|role| role != name);
        }
        self.change_count += 1;
        Ok(AuthRoleDeleteResponse::default().into())
    }

    fn grant_permission(&mut self, grant: &AuthRoleGrantPermissionRequest) -> Result<Response> {
        let perm = grant.perm.as_ref().ok_or(Error::PermissionNotGiven)?;
        if perm.key.is_empty() || KeyRange::new(&perm.key, &perm.range_end).is_empty() {
            return Err(Error::InvalidAuthMgmt);
        }
        let granted = &mut self.role_mut(&grant.name)?.key_permission;
        let keys = |perm: &Permission| (perm.key.clone(), perm.range_end.clone());
        match granted.binary_search_by_key(&keys(perm), keys) {
            Ok(index) => granted[index].perm_type = perm.perm_type,
            Err(index) => granted.insert(index, perm.clone()),
        }
        self.change_count += 1;
        Ok(AuthRoleGrantPermissionResponse::default().into())
    }

    fn revoke_permission(&mut self, revoke: &AuthRoleRevokePermissionRequest) -> Result<Response> {
        let granted = &mut self.role_mut(&revoke.role)?.key_permission;
        let keys = (&revoke.key, &revoke.range_end);
        let index = granted.iter().position(|perm| (&perm.key, &perm.range_end) == keys);
        granted.remove(index.ok_or(Error::PermissionNotGranted)?);
        self.change_count += 1;
        Ok(AuthRoleRevokePermissionResponse::default().into())
    }
}

pub(super) fn has_role(user: &User, role: &str) -> bool {
    user.roles.iter().any(|granted| granted == role)
}

/// The permission of the role `root`, as etcd shows it.
fn root_permission() -> Permission {
    Permission {
        perm_type: PermissionType::ReadWrite.into(),
        key: Bytes::new(),
        range_end: Bytes::from_static(&[0]),
    }
}
