//! The section *Access*: users, roles and their permissions.

mod forms;

use api::auth::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleDeleteRequest, AuthRoleGetRequest,
    AuthRoleGetResponse, AuthRoleListRequest, AuthRoleListResponse,
    AuthRoleRevokePermissionRequest, AuthStatusRequest, AuthStatusResponse, AuthUserDeleteRequest,
    AuthUserGetRequest, AuthUserGetResponse, AuthUserListRequest, AuthUserListResponse,
    AuthUserRevokeRoleRequest, Permission, ROOT,
};
use api::session::{Request, Response};
use api::{Code, Error, Result};
use futures_util::future::try_join_all;
use kvorum_web::parts::{follow, move_focus_after_render};
use kvorum_web::shared::rules::bytes::with_signs;
use leptos::prelude::*;

use self::forms::{PasswordForm, RoleForm, UserForms};
use crate::action::{Actions, Outcome};
use crate::page::{PageHandle, explain};
use crate::rules::texts::describe;

/// How many users and roles are listed. The filter finds the others.
const LISTED_MAX: usize = 100;
/// The names of etcd's types of permissions, by their numbers.
const RIGHTS: [&str; 3] = ["read", "write", "read and write"];

/// The users and roles that the page's user may see.
#[derive(Clone, Debug, Default, PartialEq)]
struct Directory {
    is_enabled: bool,
    /// Whether the page's user may see and change all.
    is_root: bool,
    users: Vec<(String, Vec<String>)>,
    roles: Vec<(String, Vec<Permission>)>,
    all_users: Vec<String>,
    all_roles: Vec<String>,
}

async fn read(page: PageHandle, own: Option<String>, filter: &str) -> Result<Directory> {
    let is_enabled = page.call::<AuthStatusResponse>(AuthStatusRequest {}).await?.enabled;
    let listed = |all: &[String]| {
        all.iter()
            .filter(|name| name.contains(filter))
            .take(LISTED_MAX)
            .cloned()
            .collect::<Vec<_>>()
    };
    let (is_root, all_users) = match page.call::<AuthUserListResponse>(AuthUserListRequest {}).await
    {
        Err(Error::PermissionDenied) if let Some(own) = own => (false, vec![own]),
        list => (true, list?.users),
    };
    let users: Vec<_> = try_join_all(listed(&all_users).into_iter().map(async |name| {
        let user: AuthUserGetResponse =
            page.call(AuthUserGetRequest { name: name.clone() }).await?;
        Ok::<_, Error>((name, user.roles))
    }))
    .await?;
    let all_roles = match is_root {
        true => page.call::<AuthRoleListResponse>(AuthRoleListRequest {}).await?.roles,
        false => users.iter().flat_map(|(_, roles)| roles.clone()).collect(),
    };
    let roles = try_join_all(listed(&all_roles).into_iter().map(async |role| {
        let found: AuthRoleGetResponse =
            page.call(AuthRoleGetRequest { role: role.clone() }).await?;
        Ok::<_, Error>((role, found.perm))
    }))
    .await?;
    Ok(Directory { is_enabled, is_root, users, roles, all_users, all_roles })
}

/// The name of a user or a role, with signs for what would be invisible.
fn shown(name: &str) -> String {
    with_signs(name.as_bytes())
}

/// The state of the section. Copies share it.
#[derive(Clone, Copy)]
struct State {
    page: PageHandle,
    actions: Actions,
    directory: RwSignal<Directory>,
    /// The user whose form for a new password is open.
    password_of: RwSignal<Option<String>>,
}

impl State {
    async fn send(self, requests: Vec<Request>, done: String) -> Result<String> {
        for request in requests {
            self.page.call::<Response>(request).await?;
        }
        Ok(done)
    }

    fn change(self, requests: Vec<Request>, done: String) {
        self.actions.run(self.send(requests, done));
    }

    /// Shows why a change was not sent.
    fn refuse(self, why: &'static str) {
        self.actions.run(async move { Err(Error::Invalid(why.into())) });
    }

    fn close_password_form(self) {
        self.password_of.set(None);
        move_focus_after_render(&[".access h2"]);
    }

    fn ask(self, mut consequences: String, label: String, request: Request) {
        if removes_root(&request) {
            if self.directory.read_untracked().is_enabled {
                return self.refuse(
                    "while logins are on, the cluster needs the user root with the role root, so \
                     that somebody can manage it. Turn logins off first",
                );
            }
            consequences += " Logins can be turned on only if the user root has the role root.";
        }
        let work = move || self.send(vec![request.clone()], "Done.".into());
        self.actions.ask(move || Some(consequences.clone()), label, work);
    }

    fn is_root(self) -> bool {
        self.directory.read().is_root
    }

    /// A button that only root sees. `whose` completes its name for screen readers.
    fn button(self, label: &'static str, whose: String, press: impl Fn() + 'static) -> AnyView {
        view! {
            <button type="button" class="quiet" hidden=move || !self.is_root()
                on:click=move |_| press()>
                {label} <span class="unseen">" " {whose}</span>
            </button>
        }
        .into_any()
    }
}

/// Whether a request takes away the user root, the role root, or that role from that user.
fn removes_root(request: &Request) -> bool {
    match request {
        Request::UserDelete(delete) => delete.name == ROOT,
        Request::RoleDelete(delete) => delete.role == ROOT,
        Request::UserRevokeRole(revoke) => revoke.name == ROOT && revoke.role == ROOT,
        _ => false,
    }
}

#[component]
pub(crate) fn Access(page: PageHandle) -> impl IntoView {
    let (actions, password_of) = (Actions::new(page), RwSignal::default());
    let state = State { page, actions, directory: RwSignal::default(), password_of };
    let (directory, filter) = (state.directory, RwSignal::new(String::new()));
    let (error, reads) = (RwSignal::new(Some("Reading…".to_owned())), StoredValue::new(0));
    // Other clients, such as the terminal, change users too. Each change has a new auth revision.
    let seen = RwSignal::new(None);
    let changed = Memo::new(move |_| seen.get());
    page.poll(async move || seen.set(page.auth_state().await));
    Effect::new(move |_| {
        state.actions.ended.track();
        follow(changed);
        let (own, filter, number) = (page.subject.get().user, filter.get(), reads.get_value() + 1);
        reads.set_value(number);
        page.spawn(async move {
            let found = read(page, own, &filter).await;
            if reads.get_value() == number {
                if found.as_ref().is_err_and(|error| error.code() == Code::Unavailable) {
                    // The next answer to the poll then counts as a change.
                    seen.set(None);
                }
                error.set(found.as_ref().err().map(explain));
                directory.set(found.unwrap_or_default());
            }
        });
    });
    let summary = move || {
        error.get().unwrap_or_else(|| match (directory.read().is_enabled, state.is_root()) {
            (false, _) => "Logins are off: everybody may read and change everything.".into(),
            (true, true) => "Logins are on: a user may do what its roles permit.".into(),
            (true, false) => "These are your own roles. Only root sees and changes all.".into(),
        })
    };
    let title = move |all, own| move || if state.is_root() { all } else { own };
    let is_long =
        move || directory.with(|all| all.all_users.len().max(all.all_roles.len()) > LISTED_MAX);
    view! {
        <section class="panel access">
            <header>
                <h2 tabindex="-1">"Access"</h2>
                <p class="summary" role="status" data-field="logins">{summary}</p>
                <button type="button" hidden=move || !state.is_root()
                    on:click=move |_| switch_logins(state)>
                    "Turn logins " {move || if directory.read().is_enabled { "off" } else { "on" }}
                </button>
            </header>
            <Outcome actions=state.actions/>
            <label class="inline" hidden=move || !is_long()>
                {format!("Only {LISTED_MAX} are listed. Names with ")}
                <input type="search" bind:value=filter/>
            </label>
            <div class="users-and-roles" hidden=move || error.read().is_some()>
                <div>
                    <h3>{title("Users", "Your user")}</h3>
                    <ul>
                        <For each=move || directory.get().users key=Clone::clone let(user)>
                            {user_row(state, user)}
                        </For>
                    </ul>
                    <For each=move || password_of.get().filter(|_| state.is_root()) key=Clone::clone
                        let(name)>
                        <PasswordForm state name/>
                    </For>
                    <UserForms state/>
                </div>
                <div>
                    <h3>{title("Roles", "Your roles")}</h3>
                    <ul>
                        <For each=move || directory.get().roles key=|role| format!("{role:?}")
                            let(role)>
                            {role_row(state, role)}
                        </For>
                    </ul>
                    <RoleForm state/>
                </div>
            </div>
        </section>
    }
}

fn switch_logins(state: State) {
    let directory = state.directory.get_untracked();
    if directory.is_enabled {
        let consequences = "Whoever reaches the cluster may then read and change everything.";
        state.ask(consequences.into(), "Open it to all".into(), AuthDisableRequest {}.into());
    } else if directory.all_users.iter().any(|user| user == ROOT) {
        let consequences = "Every client then needs a user and its password, this page too. \
                            Without root's password, logins cannot be turned off again.";
        state.ask(consequences.into(), "Require logins".into(), AuthEnableRequest {}.into());
    } else {
        state.refuse("add the user root first");
    }
}

fn user_row(state: State, (name, roles): (String, Vec<String>)) -> impl IntoView {
    let role = |role: String| {
        let whose = format!("{role} from {name}");
        let request = AuthUserRevokeRoleRequest { name: name.clone(), role: role.clone() };
        let consequences =
            format!("{} loses what the role {} permits.", shown(&name), shown(&role));
        let revoke = move || {
            state.ask(consequences.clone(), "Revoke the role".into(), request.clone().into());
        };
        view! { <li>{shown(&role)} {state.button("Revoke", whose, revoke)}</li> }
    };
    let request = AuthUserDeleteRequest { name: name.clone() };
    let delete = move || {
        let consequences = format!("{} cannot log in any more.", shown(&request.name));
        state.ask(consequences, "Delete the user".into(), request.clone().into());
    };
    let user = name.clone();
    let change_password = move || {
        state.password_of.set(Some(user.clone()));
        move_focus_after_render(&[".access .password input"]);
    };
    view! {
        <li data-user=name.clone()>
            <strong>{shown(&name)}</strong>
            {state.button("Change password", format!("of {name}"), change_password)}
            {state.button("Delete", format!("the user {name}"), delete)}
            <ul>{roles.into_iter().map(role).collect_view()}</ul>
        </li>
    }
}

fn role_row(state: State, (name, permissions): (String, Vec<Permission>)) -> impl IntoView {
    let permission = |permission: Permission| {
        let (keys, address) = describe(&permission);
        let right = RIGHTS.get(permission.perm_type as usize).copied();
        let Permission { key, range_end, .. } = permission;
        let request = AuthRoleRevokePermissionRequest { role: name.clone(), key, range_end };
        let consequences = format!("The role {} no longer permits {keys}.", shown(&name));
        let revoke = move || {
            state.ask(consequences.clone(), "Revoke the permission".into(), request.clone().into());
        };
        let button =
            (name != ROOT).then(|| state.button("Revoke", format!("{keys} from {name}"), revoke));
        view! { <li><span>{right} " " <a href=address>{keys}</a></span> {button}</li> }
    };
    let request = AuthRoleDeleteRequest { role: name.clone() };
    let delete = move || {
        let consequences = format!("All users lose the role {}.", shown(&request.role));
        state.ask(consequences, "Delete the role".into(), request.clone().into());
    };
    view! {
        <li data-access-role=name.clone()>
            <strong>{shown(&name)}</strong>
            {state.button("Delete", format!("the role {name}"), delete)}
            <ul>{permissions.into_iter().map(permission).collect_view()}</ul>
        </li>
    }
}
