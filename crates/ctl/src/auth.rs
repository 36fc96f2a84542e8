//! The commands `auth`, `user` and `role`.

use api::auth::*;
use api::{Bytes, prefix_end};

use crate::Action;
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

/// Enables authentication. If the user `root` lacks the role `root`, it gets that first.
pub(crate) async fn enable<H: Host>(shell: Shell<'_, H>) -> Result<(), Failure> {
    expect_no_args(&shell, "auth enable command does not accept any arguments")?;
    let client = shell.connect().await?;
    while let Err(error) = client.call::<methods::AuthEnable>(AuthEnableRequest {}).await {
        if error.text() != "etcdserver: root user does not have root role" {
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

/// The commands of `user`.
pub(crate) async fn user<H: Host>(shell: Shell<'_, H>, action: Action) -> Result<(), Failure> {
    let args: Vec<String> = shell.input.args.iter().map(text).collect();
    let needs = match action {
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
    let needs = || Failure::args(needs);
    if action == Action::UserList {
        expect_no_args(&shell, "user list command requires no arguments")?;
        let client = shell.connect().await?;
        let answer = client.ask::<methods::UserList>(AuthUserListRequest {}).await?;
        return client.show(&answer, || lines(&answer.users));
    }
    if matches!(action, Action::UserGrantRole | Action::UserRevokeRole) {
        let [name, role] = <[String; 2]>::try_from(args).map_err(|_| needs())?;
        let client = shell.connect().await?;
        let (user, to) = (name.clone(), role.clone());
        return if action == Action::UserGrantRole {
            let request = AuthUserGrantRoleRequest { user: name, role };
            let answer = client.ask::<methods::UserGrantRole>(request).await?;
            client.show(&answer, || format!("Role {to} is granted to user {user}\n").into())
        } else {
            let request = AuthUserRevokeRoleRequest { name, role };
            let answer = client.ask::<methods::UserRevokeRole>(request).await?;
            client.show(&answer, || format!("Role {to} is revoked from user {user}\n").into())
        };
    }
    let [name] = <[String; 1]>::try_from(args).map_err(|_| needs())?;
    match action {
        Action::UserAdd => add(shell, name).await,
        Action::UserDelete => {
            let client = shell.connect().await?;
            let request = AuthUserDeleteRequest { name: name.clone() };
            let answer = client.ask::<methods::UserDelete>(request).await?;
            client.show(&answer, || format!("User {name} deleted\n").into())
        }
        Action::UserPasswd => {
            let password = password(&shell, &name).await?;
            let client = shell.connect().await?;
            let request =
                AuthUserChangePasswordRequest { name, password, hashed_password: String::new() };
            let answer = client.ask::<methods::UserChangePassword>(request).await?;
            client.show(&answer, || b"Password updated\n".into())
        }
        _ => get(shell, name).await,
    }
}

async fn add<H: Host>(shell: Shell<'_, H>, name: String) -> Result<(), Failure> {
    let no_password = shell.input.is_on("no-password");
    let given = shell.input.text("new-user-password").to_owned();
    let (name, password) = match name.split_once(':') {
        _ if no_password => (name, String::new()),
        _ if !given.is_empty() => (name, given),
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
    let answer = client.ask::<methods::UserAdd>(request).await?;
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
    let again = format!("Type password of {name} again for confirmation: ");
    match shell.host.password(&again).await.map_err(failed)? == first {
        true => Ok(first),
        false => Err(Failure::args("given passwords are different")),
    }
}

async fn get<H: Host>(shell: Shell<'_, H>, name: String) -> Result<(), Failure> {
    let client = shell.connect().await?;
    let request = AuthUserGetRequest { name: name.clone() };
    let answer = client.ask::<methods::UserGet>(request).await?;
    if !client.input.is_on("detail") {
        return client.show(&answer, || {
            let roles: String = answer.roles.iter().map(|role| format!(" {role}")).collect();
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

/// The commands of `role`.
pub(crate) async fn role<H: Host>(shell: Shell<'_, H>, action: Action) -> Result<(), Failure> {
    let args = shell.input.args.clone();
    let name = args.first().map(text).unwrap_or_default();
    let needs = |count: usize, needs: &str| match args.len() == count {
        true => Ok(()),
        false => Err(Failure::args(needs)),
    };
    match action {
        Action::RoleAdd => {
            needs(1, "role add command requires role name as its argument")?;
            let client = shell.connect().await?;
            let request = AuthRoleAddRequest { name: name.clone() };
            let answer = client.ask::<methods::RoleAdd>(request).await?;
            client.show(&answer, || format!("Role {name} created\n").into())
        }
        Action::RoleDelete => {
            needs(1, "role delete command requires role name as its argument")?;
            let client = shell.connect().await?;
            let request = AuthRoleDeleteRequest { role: name.clone() };
            let answer = client.ask::<methods::RoleDelete>(request).await?;
            client.show(&answer, || format!("Role {name} deleted\n").into())
        }
        Action::RoleGet => {
            needs(1, "role get command requires role name as its argument")?;
            show_role(&shell.connect().await?, name).await
        }
        Action::RoleList => {
            needs(0, "role list command requires no arguments")?;
            let client = shell.connect().await?;
            let answer = client.ask::<methods::RoleList>(AuthRoleListRequest {}).await?;
            client.show(&answer, || lines(&answer.roles))
        }
        Action::RoleGrantPermission => grant(shell, name, &args).await,
        _ => revoke(shell, name, &args).await,
    }
}

async fn grant<H: Host>(shell: Shell<'_, H>, name: String, args: &[Bytes]) -> Result<(), Failure> {
    let [_, what, keys @ ..] = args else { return Err(grant_needs()) };
    if keys.is_empty() {
        return Err(grant_needs());
    }
    let perm_type = match text(what).to_uppercase().as_str() {
        "READ" => PermissionType::Read,
        "WRITE" => PermissionType::Write,
        "READWRITE" => PermissionType::ReadWrite,
        _ => {
            return Err(Failure::args(format!("invalid permission type: {}", text(what))));
        }
    };
    let (key, range_end) = range(&shell.input, keys)?;
    let client = shell.connect().await?;
    let perm = Some(Permission { perm_type: perm_type.into(), key, range_end });
    let request = AuthRoleGrantPermissionRequest { name: name.clone(), perm };
    let answer = client.ask::<methods::RoleGrantPermission>(request).await?;
    client.show(&answer, || format!("Role {name} updated\n").into())
}

fn grant_needs() -> Failure {
    Failure::args(
        "role grant command requires role name, permission type, and key [endkey] as its argument",
    )
}

async fn revoke<H: Host>(shell: Shell<'_, H>, role: String, args: &[Bytes]) -> Result<(), Failure> {
    let [_, keys @ ..] = args else { return Err(revoke_needs()) };
    let named = keys.first().ok_or_else(revoke_needs)?;
    let (key, range_end) = range(&shell.input, keys)?;
    let client = shell.connect().await?;
    let request =
        AuthRoleRevokePermissionRequest { role: role.clone(), key, range_end: range_end.clone() };
    let answer = client.ask::<methods::RoleRevokePermission>(request).await?;
    client.show(&answer, || {
        let of = match &*range_end {
            [] => [b"key ", &**named].concat(),
            [0] => [b"range [", &**named, b", <open ended>"].concat(),
            end => [b"range [", &**named, b", ", end, b")"].concat(),
        };
        [b"Permission of ", &*of, b" is revoked from role ", role.as_bytes(), b"\n"].concat()
    })
}

fn revoke_needs() -> Failure {
    let needs =
        "role revoke-permission command requires role name and key [endkey] as its argument";
    Failure::args(needs)
}

/// The key and the end of the range that arguments and flags name.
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
    let answer = client.ask::<methods::RoleGet>(request).await?;
    client.show(&answer, || {
        let mut out = format!("Role {role}\n").into_bytes();
        let all = "\t[, <open ended>\n";
        for (name, other) in [("Read", PermissionType::Write), ("Write", PermissionType::Read)] {
            out.extend(format!("KV {name}:\n").into_bytes());
            if role == ROOT && answer.perm.is_empty() {
                out.extend_from_slice(all.as_bytes());
            }
            let allowed = answer.perm.iter().filter(|perm| perm.perm_type() != other);
            allowed.for_each(|perm| out.extend(keys_of(perm)));
        }
        out
    })
}

/// A line with the keys that a permission is for.
fn keys_of(perm: &Permission) -> Vec<u8> {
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
    names.iter().map(|name| format!("{name}\n")).collect::<String>().into()
}

fn expect_no_args<H>(shell: &Shell<'_, H>, message: &str) -> Result<(), Failure> {
    if shell.input.args.is_empty() { Ok(()) } else { Err(Failure::args(message)) }
}
