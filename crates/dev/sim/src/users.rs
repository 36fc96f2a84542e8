//! Parses the requests for auth, users and roles in golden scripts, and formats their responses.
//!
//! ```text
//!  auth enable|disable|status    login NAME [PASSWORD]
//!  user add NAME [PASSWORD] | passwd NAME [PASSWORD] | get NAME | delete NAME | list
//!  user grant NAME ROLE | revoke NAME ROLE
//!  role add ROLE | get ROLE | delete ROLE | list
//!  role grant ROLE read|write|readwrite KEYS | revoke ROLE KEYS
//! ```

use api::auth::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest,
    AuthRoleGetRequest, AuthRoleGrantPermissionRequest, AuthRoleListRequest,
    AuthRoleRevokePermissionRequest, AuthStatusRequest, AuthUserAddRequest,
    AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest,
    AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest, AuthenticateRequest,
    Permission, PermissionType, UserAddOptions,
};
use api::session::{Request, Response};
use goldenscript::ArgumentConsumer;

use crate::request::{Result, parse_keys};

/// Parses the arguments after `verb` and a client's name.
pub(crate) fn parse(verb: &str, args: &mut ArgumentConsumer<'_>) -> Result<Request> {
    let mut next = || args.next_pos().map(str::to_owned);
    let mut word = || next().ok_or("missing argument");
    let action = if verb == "login" { String::new() } else { word()? };
    Ok(match (verb, action.as_str()) {
        ("auth", "enable") => AuthEnableRequest {}.into(),
        ("auth", "disable") => AuthDisableRequest {}.into(),
        ("auth", "status") => AuthStatusRequest {}.into(),
        ("login", _) => {
            let (name, password) = (word()?, next().unwrap_or_default());
            AuthenticateRequest { name, password, ..<_>::default() }.into()
        }
        ("user", "add") => {
            let (name, password) = (word()?, next());
            let options = Some(UserAddOptions { no_password: password.is_none() });
            let password = password.unwrap_or_default();
            AuthUserAddRequest { name, password, options, ..<_>::default() }.into()
        }
        ("user", "passwd") => {
            let (name, password) = (word()?, next().unwrap_or_default());
            AuthUserChangePasswordRequest { name, password, ..<_>::default() }.into()
        }
        ("user", "get") => AuthUserGetRequest { name: word()? }.into(),
        ("user", "delete") => AuthUserDeleteRequest { name: word()? }.into(),
        ("user", "list") => AuthUserListRequest {}.into(),
        ("user", "grant") => AuthUserGrantRoleRequest { user: word()?, role: word()? }.into(),
        ("user", "revoke") => AuthUserRevokeRoleRequest { name: word()?, role: word()? }.into(),
        ("role", "add") => AuthRoleAddRequest { name: word()? }.into(),
        ("role", "get") => AuthRoleGetRequest { role: word()? }.into(),
        ("role", "delete") => AuthRoleDeleteRequest { role: word()? }.into(),
        ("role", "list") => AuthRoleListRequest {}.into(),
        ("role", "grant") => {
            let (name, access, keys) = (word()?, word()?, word()?);
            let access = match access.as_str() {
                "read" => PermissionType::Read,
                "write" => PermissionType::Write,
                "readwrite" => PermissionType::ReadWrite,
                _ => return Err(format!("unknown permission {access:?}").into()),
            };
            let (key, range_end) = parse_keys(&keys);
            let perm = Some(Permission { perm_type: access.into(), key, range_end });
            AuthRoleGrantPermissionRequest { name, perm }.into()
        }
        ("role", "revoke") => {
            let role = word()?;
            let (key, range_end) = parse_keys(&word()?);
            AuthRoleRevokePermissionRequest { role, key, range_end }.into()
        }
        (verb, action) => return Err(format!("unknown request: {verb} {action:?}").into()),
    })
}

/// Formats a response as one line, without tokens. `None` if the response is of another kind.
pub(crate) fn show(response: &Response) -> Option<String> {
    Some(match response {
        Response::AuthEnable(_) => "permissions are checked".into(),
        Response::AuthDisable(_) => "permissions are not checked".into(),
        Response::AuthStatus(status) => {
            format!("enabled {}, auth revision {}", status.enabled, status.auth_revision)
        }
        Response::Authenticate(_) => "logged in".into(),
        Response::UserAdd(_) => "user added".into(),
        Response::UserDelete(_) => "user deleted".into(),
        Response::UserChangePassword(_) => "password changed".into(),
        Response::UserGrantRole(_) => "role granted".into(),
        Response::UserRevokeRole(_) => "role revoked".into(),
        Response::UserGet(user) => format!("roles [{}]", user.roles.join(", ")),
        Response::UserList(list) => format!("users [{}]", list.users.join(", ")),
        Response::RoleAdd(_) => "role added".into(),
        Response::RoleDelete(_) => "role deleted".into(),
        Response::RoleGrantPermission(_) => "permission granted".into(),
        Response::RoleRevokePermission(_) => "permission revoked".into(),
        Response::RoleList(list) => format!("roles [{}]", list.roles.join(", ")),
        Response::RoleGet(role) => {
            let perms: Vec<String> = role.perm.iter().map(show_permission).collect();
            format!("permissions [{}]", perms.join(", "))
        }
        _ => return None,
    })
}

fn show_permission(perm: &Permission) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let end = match &perm.range_end[..] {
        [] => String::new(),
        [0] => "..".into(),
        end => format!("..{}", text(end)),
    };
    format!("{:?} {}{end}", perm.perm_type(), text(&perm.key))
}
