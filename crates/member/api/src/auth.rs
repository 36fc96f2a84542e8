//! Users, roles and permissions. Messages, fields and numbers are etcd's.

use bytes::Bytes;
use prost::{Enumeration, Message};

use crate::kv::ResponseHeader;

/// The name of the user that has all permissions, and of the role that grants them.
pub const ROOT: &str = "root";

/// What a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum PermissionType {
    /// To read keys.
    Read = 0,
    /// To put and delete keys.
    Write = 1,
    /// To read, put and delete keys.
    ReadWrite = 2,
}

/// Allows a role to read or write some keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Permission {
    /// Whether the keys can be read, written, or both: a [`PermissionType`].
    #[prost(enumeration = "PermissionType", tag = "1")]
    pub perm_type: i32,
    /// The key, or the first of a range.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// The end of the range, as in a range request: empty for one key, `\0` for no end.
    #[prost(bytes = "bytes", tag = "3")]
    pub range_end: Bytes,
}

/// The options for adding a user.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct UserAddOptions {
    /// Whether the user has no password, and logs in only with a client certificate.
    #[prost(bool, tag = "1")]
    pub no_password: bool,
}

/// A user, as it is stored.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct User {
    /// The user's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The user's password, hashed by bcrypt.
    #[prost(string, tag = "2")]
    pub password: String,
    /// The user's roles, sorted.
    #[prost(string, repeated, tag = "3")]
    pub roles: Vec<String>,
    /// The options with which the user was added.
    #[prost(message, optional, tag = "4")]
    pub options: Option<UserAddOptions>,
}

/// A role, as it is stored.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Role {
    /// The role's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The role's permissions, sorted by key.
    #[prost(message, repeated, tag = "2")]
    pub key_permission: Vec<Permission>,
}

/// Defines requests without fields.
macro_rules! empty {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        $(
            $(#[$doc])*
            #[derive(Clone, Copy, PartialEq, Eq, Message)]
            pub struct $name {}
        )*
    };
}

empty! {
    /// Enables authentication: from now on, users need permissions.
    AuthEnableRequest,
    /// Disables authentication: from now on, no request needs permissions.
    AuthDisableRequest,
    /// Asks whether permissions are checked.
    AuthStatusRequest,
    /// Lists the users.
    AuthUserListRequest,
    /// Lists the roles.
    AuthRoleListRequest,
}

/// Logs a user in.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthenticateRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The user's password. It is never written to the raft log.
    #[prost(string, tag = "2")]
    pub password: String,
    /// Only in log entries: the stored hash against which the member has verified the password.
    #[prost(string, tag = "3")]
    pub hashed_password: String,
    /// Only in log entries: the prefix of the token that the member will issue.
    #[prost(string, tag = "4")]
    pub simple_token: String,
}

/// Adds a user.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserAddRequest {
    /// The user's name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The user's password. It is never written to the raft log.
    #[prost(string, tag = "2")]
    pub password: String,
    /// The options of the user.
    #[prost(message, optional, tag = "3")]
    pub options: Option<UserAddOptions>,
    /// Only in log entries: the hash of the password.
    #[prost(string, tag = "4")]
    pub hashed_password: String,
}

/// Shows a user.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserGetRequest {
    /// The user's name.
    #[prost(string, tag = "1")]
    pub name: String,
}

/// Deletes a user.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserDeleteRequest {
    /// The user's name.
    #[prost(string, tag = "1")]
    pub name: String,
}

/// Changes a user's password.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserChangePasswordRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The new password. It is never written to the raft log.
    #[prost(string, tag = "2")]
    pub password: String,
    /// Only in log entries: the hash of the new password.
    #[prost(string, tag = "3")]
    pub hashed_password: String,
}

/// Grants a role to a user.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserGrantRoleRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub user: String,
    /// The role.
    #[prost(string, tag = "2")]
    pub role: String,
}

/// Revokes a role from a user.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserRevokeRoleRequest {
    /// The user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The role.
    #[prost(string, tag = "2")]
    pub role: String,
}

/// Adds a role.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthRoleAddRequest {
    /// The role's name.
    #[prost(string, tag = "1")]
    pub name: String,
}

/// Shows the permissions of a role.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthRoleGetRequest {
    /// The role's name.
    #[prost(string, tag = "1")]
    pub role: String,
}

/// Deletes a role, and revokes it from all users.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthRoleDeleteRequest {
    /// The role's name.
    #[prost(string, tag = "1")]
    pub role: String,
}

/// Adds a permission to a role.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthRoleGrantPermissionRequest {
    /// The role.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The permission. It replaces an earlier one for the same keys.
    #[prost(message, optional, tag = "2")]
    pub perm: Option<Permission>,
}

/// Revokes a permission from a role.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthRoleRevokePermissionRequest {
    /// The role.
    #[prost(string, tag = "1")]
    pub role: String,
    /// The key, or the first of a range, exactly as it was granted.
    #[prost(bytes = "bytes", tag = "2")]
    pub key: Bytes,
    /// The end of the range, exactly as it was granted.
    #[prost(bytes = "bytes", tag = "3")]
    pub range_end: Bytes,
}

/// Defines answers that contain only a header.
macro_rules! headers {
    ($($name:ident to $request:ident,)*) => {
        $(
            #[doc = concat!("The answer to an [`", stringify!($request), "`].")]
            #[derive(Clone, Copy, PartialEq, Eq, Message)]
            pub struct $name {
                /// The header, with the store's revision.
                #[prost(message, required, tag = "1")]
                pub header: ResponseHeader,
            }
        )*
    };
}

headers! {
    AuthEnableResponse to AuthEnableRequest,
    AuthDisableResponse to AuthDisableRequest,
    AuthUserAddResponse to AuthUserAddRequest,
    AuthUserDeleteResponse to AuthUserDeleteRequest,
    AuthUserChangePasswordResponse to AuthUserChangePasswordRequest,
    AuthUserGrantRoleResponse to AuthUserGrantRoleRequest,
    AuthUserRevokeRoleResponse to AuthUserRevokeRoleRequest,
    AuthRoleAddResponse to AuthRoleAddRequest,
    AuthRoleDeleteResponse to AuthRoleDeleteRequest,
    AuthRoleGrantPermissionResponse to AuthRoleGrantPermissionRequest,
    AuthRoleRevokePermissionResponse to AuthRoleRevokePermissionRequest,
}

/// The answer to an [`AuthStatusRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct AuthStatusResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// Whether permissions are checked.
    #[prost(bool, tag = "2")]
    pub enabled: bool,
    /// Counts the changes of users, roles and permissions.
    #[prost(uint64, tag = "3")]
    pub auth_revision: u64,
}

/// The answer to an [`AuthenticateRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthenticateResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The token that the user sends with further requests.
    #[prost(string, tag = "2")]
    pub token: String,
}

/// The answer to an [`AuthUserGetRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserGetResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The user's roles, sorted.
    #[prost(string, repeated, tag = "2")]
    pub roles: Vec<String>,
}

/// The answer to an [`AuthUserListRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthUserListResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The names of all users, sorted.
    #[prost(string, repeated, tag = "2")]
    pub users: Vec<String>,
}

/// The answer to an [`AuthRoleGetRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthRoleGetResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The role's permissions, sorted by key.
    #[prost(message, repeated, tag = "2")]
    pub perm: Vec<Permission>,
}

/// The answer to an [`AuthRoleListRequest`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct AuthRoleListResponse {
    /// The header, with the store's revision.
    #[prost(message, required, tag = "1")]
    pub header: ResponseHeader,
    /// The names of all roles, sorted.
    #[prost(string, repeated, tag = "2")]
    pub roles: Vec<String>,
}
