//! The commands `auth`, `user` and `role`.

use api::auth::*;
use api::{Bytes, prefix_end};

use crate::Action;
use crate::go::shown;
use crate::grammar::Input;
use crate::host::Host;
use crate::keys::ZERO;
use crate::methods;
use crate::shell::{Client, Failure, Shell, text};

pub(crate) async fn status<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    expect_no_args(&shell, "auth status command does not accept any arguments")?;
    let client = shell.connect().await?;
    let answer = client.call::<methods::AuthStatus>(AuthStatusRequest {}).await?;
    client.show(&answer, || {
        let AuthStatusResponse { enabled, auth_revision, .. } = answer;
        format!("Authentication Status: {enabled}\nAuthRevision: {auth_revision}\n").into()
    })
}

/// Enables authentication. If the user `root` lacks the role `root`, creates and grants it first.
pub(crate) async fn enable<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    expect_no_args(&shell, "auth enable command does not accept any arguments")?;
    let client = shell.connect().await?;
    while let Err(error) = client.call::<methods::AuthEnable>(AuthEnableRequest {}).await {
        if error != api::Error::RootRoleNotExist {
            return Err(error.into());
        }
        let [name, user, role] = [ROOT; 3].map(str::to_owned);
        client.call::<methods::RoleAdd>(AuthRoleAddRequest { name }).await?;
        client.call::<methods::UserGrantRole>(AuthUserGrantRoleRequest { user, role }).await?;
    }
    client.host.print(b"Authentication Enabled\n");
    Ok(())
}

pub(crate) async fn disable<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    expect_no_args(&shell, "auth disable command does not accept any arguments")?;
    let client = shell.connect().await?;
    client.call::<methods::AuthDisable>(AuthDisableRequest {}).await?;
    client.host.print(b"Authentication Disabled\n");
    Ok(())
}

/// Runs a subcommand of `user`.
pub(crate) async fn user<H: Host>(shell: Shell<'_, H>, action: Action) -> Result<(), Failure> {
    let args: Vec<String> = shell.input.args.iter().map(text).collect();
    let usage = match action {
        Action::UserAdd => "user add command requires user name as its argument",
        Action::UserDelete => "user delete command requires user name as its argument",
        Action::UserGet => "user get command requires user name as its argument",
        Action::UserList => "user list command requires no arguments",
        Action::UserPasswd => "user passwd command requires user name as its argument",
        Action::UserGrantRole => {
            "user grant command requires user name and role name as its argument"
        }
        _ => "user revoke-role requires user name and role name as its argument",
    };
    if action == Action::UserList {
        expect_no_args(&shell, usage)?;
        let client = shell.connect().await?;
        let answer = client.call::<methods::UserList>(AuthUserListRequest {}).await?;
        return client.show(&answer, || lines(&answer.users));
    }
    if matches!(action, Action::UserGrantRole | Action::UserRevokeRole) {
        let [name, role] = <[String; 2]>::try_from(args).map_err(|_| Failure::args(usage))?;
        let client = shell.connect().await?;
        let (user, role_name) = (name.clone(), role.clone());
        return if action == Action::UserGrantRole {
            let request = AuthUserGrantRoleRequest { user: name, role };
            let answer = client.call_untimed::<methods::UserGrantRole>(request).await?;
            client.show(&answer, || format!("Role {role_name} is granted to user {user}\n").into())
        } else {
            let request = AuthUserRevokeRoleRequest { name, role };
            let answer = client.call_untimed::<methods::UserRevokeRole>(request).await?;
            client
                .show(&answer, || format!("Role {role_name} is revoked from user {user}\n").into())
        };
    }
    let [name] = <[String; 1]>::try_from(args).map_err(|_| Failure::args(usage))?;
    match action {
        Action::UserAdd => add(shell, name).await,
        Action::UserDelete => {
            let client = shell.connect().await?;
            let request = AuthUserDeleteRequest { name: name.clone() };
            let answer = client.call_untimed::<methods::UserDelete>(request).await?;
            client.show(&answer, || format!("User {name} deleted\n").into())
        }
        Action::UserPasswd => {
            let password = password(&shell, &name).await?;
            let client = shell.connect().await?;
            let request =
                AuthUserChangePasswordRequest { name, password, hashed_password: String::new() };
            let answer = client.call_untimed::<methods::UserChangePassword>(request).await?;
            client.show(&answer, || b"Password updated\n".into())
        }
        _ => get(shell, name).await,
    }
}

async fn add<H: Host>(shell: Shell<'_, H>, name: String) -> Result<(), Failure> {
    let no_password = shell.input.is_on("no-password");
    let flag_password = shell.input.text("new-user-password").to_owned();
    let (name, password) = match name.split_once(':') {
        _ if no_password => (name, String::new()),
        _ if !flag_password.is_empty() => (name, flag_password),
        Some(("", _)) => return Err(Failure::args("empty user name is not allowed")),
        Some((name, password)) => (name.to_owned(), password.to_owned()),
        None => {
            let password = password(&shell, &name).await?;
            (name, password)
        }
    };
    let client = shell.connect().await?;
    let request = AuthUserAddRequest {
        name: name.clone(),
        password,
        options: Some(UserAddOptions { no_password }),
        hashed_password: String::new(),
    };
    let answer = client.call_untimed::<methods::UserAdd>(request).await?;
    client.show(&answer, || format!("User {name} created\n").into())
}

/// Reads a new password: twice from the terminal, or from standard input.
async fn password<H: Host>(shell: &Shell<'_, H>, name: &str) -> Result<String, Failure> {
    if !shell.input.is_on("interactive") {
        let line = shell.host.line().await;
        let line = String::from_utf8_lossy(&line).into_owned();
        return Ok(line.split_whitespace().next().unwrap_or_default().to_owned());
    }
    let failed = |why| Failure::args(format!("failed to ask password: {why}"));
    let first = shell.host.password(&format!("Password of {name}: ")).await.map_err(failed)?;
    if first.is_empty() {
        return Err(Failure::args("empty password"));
    }
    let prompt = format!("Type password of {name} again for confirmation: ");
    match shell.host.password(&prompt).await.map_err(failed)? == first {
        true => Ok(first),
        false => Err(Failure::args("given passwords are different")),
    }
}

async fn get<H: Host>(shell: Shell<'_, H>, name: String) -> Result<(), Failure> {
    let client = shell.connect().await?;
    let request = AuthUserGetRequest { name: name.clone() };
    let answer = client.call::<methods::UserGet>(request).await?;
    if !client.input.is_on("detail") {
        return client.show(&answer, || {
            let roles: String =
                answer.roles.iter().map(|role| format!(" {}", shown(role))).collect();
            format!("User: {name}\nRoles:{roles}\n").into()
        });
    }
    client.host.print(format!("User: {name}\n").as_bytes());
    for role in answer.roles {
        client.host.print(b"\n");
        show_role(&client, role).await?;
    }
    Ok(())
}

/// Runs a subcommand of `role`.
pub(crate) async fn role<H: Host>(shell: Shell<'_, H>, action: Action) -> Result<(), Failure> {
    let args = shell.input.args.clone();
    let name = args.first().map(text).unwrap_or_default();
    let expect_args = |count: usize, usage: &str| match args.len() == count {
        true => Ok(()),
        false => Err(Failure::args(usage)),
    };
    match action {
        Action::RoleAdd => {
            expect_args(1, "role add command requires role name as its argument")?;
            let client = shell.connect().await?;
            let request = AuthRoleAddRequest { name: name.clone() };
            let answer = client.call_untimed::<methods::RoleAdd>(request).await?;
            client.show(&answer, || format!("Role {name} created\n").into())
        }
        Action::RoleDelete => {
            expect_args(1, "role delete command requires role name as its argument")?;
            let client = shell.connect().await?;
            let request = AuthRoleDeleteRequest { role: name.clone() };
            let answer = client.call_untimed::<methods::RoleDelete>(request).await?;
            client.show(&answer, || format!("Role {name} deleted\n").into())
        }
        Action::RoleGet => {
            expect_args(1, "role get command requires role name as its argument")?;
            show_role(&shell.connect().await?, name).await
        }
        Action::RoleList => {
            expect_args(0, "role list command requires no arguments")?;
            let client = shell.connect().await?;
            let answer = client.call::<methods::RoleList>(AuthRoleListRequest {}).await?;
            client.show(&answer, || lines(&answer.roles))
        }
        Action::RoleGrantPermission => grant(shell, name, &args).await,
        _ => revoke(shell, name, &args).await,
    }
}

async fn grant<H: Host>(shell: Shell<'_, H>, name: String, args: &[Bytes]) -> Result<(), Failure> {
    let [_, permission, keys @ ..] = args else { return Err(grant_usage()) };
    if keys.is_empty() {
        return Err(grant_usage());
    }
    let perm_type = match text(permission).to_uppercase().as_str() {
        "READ" => PermissionType::Read,
        "WRITE" => PermissionType::Write,
        "READWRITE" => PermissionType::ReadWrite,
        _ => {
            return Err(Failure::args(format!("invalid permission type: {}", text(permission))));
        }
    };
    let (key, range_end) = range(&shell.input, keys)?;
    let client = shell.connect().await?;
    let perm = Some(Permission { perm_type: perm_type.into(), key, range_end });
    let request = AuthRoleGrantPermissionRequest { name: name.clone(), perm };
    let answer = client.call_untimed::<methods::RoleGrantPermission>(request).await?;
    client.show(&answer, || format!("Role {name} updated\n").into())
}

fn grant_usage() -> Failure {
    Failure::args(
        "role grant command requires role name, permission type, and key [endkey] as its argument",
    )
}

async fn revoke<H: Host>(shell: Shell<'_, H>, role: String, args: &[Bytes]) -> Result<(), Failure> {
    let [_, keys @ ..] = args else { return Err(revoke_usage()) };
    let first_key = keys.first().ok_or_else(revoke_usage)?;
    let (key, range_end) = range(&shell.input, keys)?;
    let client = shell.connect().await?;
    let request =
        AuthRoleRevokePermissionRequest { role: role.clone(), key, range_end: range_end.clone() };
    let answer = client.call_untimed::<methods::RoleRevokePermission>(request).await?;
    client.show(&answer, || {
        let range_text = match &*range_end {
            [] => [b"key ", &**first_key].concat(),
            [0] => [b"range [", &**first_key, b", <open ended>"].concat(),
            end => [b"range [", &**first_key, b", ", end, b")"].concat(),
        };
        [b"Permission of ", &*range_text, b" is revoked from role ", role.as_bytes(), b"\n"]
            .concat()
    })
}

fn revoke_usage() -> Failure {
    let usage =
        "role revoke-permission command requires role name and key [endkey] as its argument";
    Failure::args(usage)
}

/// Parses the key and the range end from the arguments, `--prefix` and `--from-key`.
fn range(input: &Input, keys: &[Bytes]) -> Result<(Bytes, Bytes), Failure> {
    let (prefix, from_key) = (input.is_on("prefix"), input.is_on("from-key"));
    let key = keys[0].clone();
    let end = match keys.get(1) {
        _ if prefix && from_key && (key.is_empty() || keys.len() == 1) => {
            return Err(Failure::args("--from-key and --prefix flags are mutually exclusive"));
        }
        _ if key.is_empty() => {
            return Ok((ZERO, if prefix || from_key { ZERO } else { Bytes::new() }));
        }
        Some(_) if prefix => {
            return Err(Failure::args("unexpected endkey argument with --prefix flag"));
        }
        Some(_) if from_key => {
            return Err(Failure::args("unexpected endkey argument with --from-key flag"));
        }
        Some(end) => end.clone(),
        None if prefix => prefix_end(&key),
        None if from_key => ZERO,
        None => Bytes::new(),
    };
    Ok((key, end))
}

async fn show_role<H: Host>(client: &Client<'_, H>, role: String) -> Result<(), Failure> {
    let request = AuthRoleGetRequest { role: role.clone() };
    let answer = client.call::<methods::RoleGet>(request).await?;
    client.show(&answer, || {
        let mut out = format!("Role {}\n", shown(&role)).into_bytes();
        let open_range = "\t[, <open ended>\n";
        for (name, excluded) in [("Read", PermissionType::Write), ("Write", PermissionType::Read)] {
            out.extend(format!("KV {name}:\n").into_bytes());
            if role == ROOT && answer.perm.is_empty() {
                out.extend_from_slice(open_range.as_bytes());
            }
            let allowed = answer.perm.iter().filter(|perm| perm.perm_type() != excluded);
            allowed.for_each(|perm| out.extend(format_permission(perm)));
        }
        out
    })
}

/// Formats the key range of a permission as one line.
fn format_permission(perm: &Permission) -> Vec<u8> {
    let (key, end) = (&*perm.key, &*perm.range_end);
    let mut out = match end {
        [] => [b"\t", key].concat(),
        [0] => [b"\t[", key, b", <open ended>"].concat(),
        end => [b"\t[", key, b", ", end, b")"].concat(),
    };
    if !key.is_empty() && !end.is_empty() && prefix_end(key) == end {
        out.extend([b" (prefix ", key, b")"].concat());
    }
    out.push(b'\n');
    out
}

fn lines(names: &[String]) -> Vec<u8> {
    names.iter().map(|name| shown(name) + "\n").collect::<String>().into()
}

fn expect_no_args<H>(shell: &Shell<'_, H>, message: &str) -> Result<(), Failure> {
    if shell.input.args.is_empty() { Ok(()) } else { Err(Failure::args(message)) }
}
