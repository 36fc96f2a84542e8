//! The section *Access*: users, roles and their permissions.

use api::auth::{
    AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest,
    AuthRoleGetRequest, AuthRoleGetResponse, AuthRoleGrantPermissionRequest, AuthRoleListRequest,
    AuthRoleListResponse, AuthRoleRevokePermissionRequest, AuthStatusRequest, AuthStatusResponse,
    AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest,
    AuthUserGetResponse, AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserListResponse,
    AuthUserRevokeRoleRequest, Permission, ROOT,
};
use api::session::{Request, Response};
use api::{Bytes, Error, Result, prefix_range};
use futures_util::future::try_join_all;
use kvorum_web::parts::follow;
use kvorum_web::shared::rules::bytes::with_signs;
use leptos::prelude::*;
use web_sys::SubmitEvent;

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
        Err(Error::PermissionDenied) => (false, own.into_iter().collect()),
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

    fn ask(self, consequences: String, label: String, request: Request) {
        let work = move || self.send(vec![request.clone()], "Done.".into());
        self.actions.ask(consequences, label, work);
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

#[component]
pub(crate) fn Access(page: PageHandle) -> impl IntoView {
    let state = State { page, actions: Actions::new(page), directory: RwSignal::default() };
    let (directory, filter) = (state.directory, RwSignal::new(String::new()));
    let (error, reads) = (RwSignal::new(Some("Reading…".to_owned())), StoredValue::new(0));
    // Other clients, such as the terminal, change users too. Each change has a new auth revision.
    let seen = RwSignal::new(None);
    let changed = Memo::new(move |_| seen.get());
    page.poll(async move || {
        let status = page.call::<AuthStatusResponse>(AuthStatusRequest {}).await.ok();
        seen.set(status.map(|status| (status.enabled, status.auth_revision)));
    });
    Effect::new(move |_| {
        state.actions.ended.track();
        follow(changed);
        let (own, filter, number) = (page.subject.get().user, filter.get(), reads.get_value() + 1);
        reads.set_value(number);
        page.spawn(async move {
            let found = read(page, own, &filter).await;
            if reads.get_value() == number {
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
                    <h3>"Users"</h3>
                    <ul>
                        <For each=move || directory.get().users key=Clone::clone let(user)>
                            {user_row(state, user)}
                        </For>
                    </ul>
                    <UserForms state/>
                </div>
                <div>
                    <h3>"Roles"</h3>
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
        state.actions.run(async { Err(Error::Invalid("add the user root first".into())) });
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
    view! {
        <li data-user=name.clone()>
            <strong>{shown(&name)}</strong>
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

#[component]
fn Text(
    label: &'static str,
    value: RwSignal<String>,
    /// The names that are suggested.
    #[prop(optional)]
    names: Option<Signal<Vec<String>>>,
) -> impl IntoView {
    let list = format!("names-of-{}", label.replace(' ', "-"));
    let options = move || {
        let option = |name: String| view! { <option value=name/> };
        names.map(|names| names.get().into_iter().take(LISTED_MAX).map(option).collect_view())
    };
    view! {
        <label>
            {label}
            <input type="text" required autocomplete="off" spellcheck="false" autocapitalize="off"
                list=list.clone() bind:value=value/>
        </label>
        <datalist id=list>{options}</datalist>
    }
}

#[component]
fn UserForms(state: State) -> impl IntoView {
    let [name, password, grantee, role] = [(); 4].map(|()| RwSignal::new(String::new()));
    let users = Signal::derive(move || state.directory.read().all_users.clone());
    let roles = Signal::derive(move || state.directory.read().all_roles.clone());
    let exists = move || users.read().contains(&name.get());
    let save = move |event: SubmitEvent| {
        event.prevent_default();
        let (name, password) =
            (name.get(), password.try_update(std::mem::take).unwrap_or_default());
        let done = format!("{name} has its password.");
        let grant = AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() };
        let is_new_root = name == ROOT && !exists();
        let mut requests = vec![match exists() {
            true => AuthUserChangePasswordRequest { name, password, ..<_>::default() }.into(),
            false => AuthUserAddRequest { name, password, ..<_>::default() }.into(),
        }];
        requests.extend(is_new_root.then(|| grant.into()));
        state.change(requests, done);
    };
    let grant = move |event: SubmitEvent| {
        event.prevent_default();
        let request = AuthUserGrantRoleRequest { user: grantee.get(), role: role.get() };
        state.change(vec![request.into()], "The role is granted.".into());
    };
    view! {
        <form hidden=move || !state.is_root() on:submit=save>
            <Text label="Name of the user" value=name names=users/>
            <label>
                "Its password"
                <input type="password" required autocomplete="new-password" bind:value=password/>
            </label>
            <button type="submit">
                {move || if exists() { "Change the password" } else { "Add the user" }}
            </button>
        </form>
        <form hidden=move || !state.is_root() on:submit=grant>
            <Text label="Give the user" value=grantee names=users/>
            <Text label="the role" value=role names=roles/>
            <button type="submit">"Grant"</button>
        </form>
    }
}

#[component]
fn RoleForm(state: State) -> impl IntoView {
    let [name, keys] = [(); 2].map(|()| RwSignal::new(String::new()));
    let (right, scope) = (RwSignal::new("0".to_owned()), RwSignal::new("prefix".to_owned()));
    let roles = Signal::derive(move || state.directory.read().all_roles.clone());
    let permit = move |event: SubmitEvent| {
        event.prevent_default();
        let (key, range_end) = match &*scope.get() {
            "key" => (keys.get().into(), Bytes::new()),
            "prefix" => prefix_range(&keys.get().into()),
            _ => prefix_range(&Bytes::new()),
        };
        let perm = Some(Permission { perm_type: right.get().parse().unwrap_or(0), key, range_end });
        let name = name.get();
        let add =
            (!roles.read().contains(&name)).then(|| AuthRoleAddRequest { name: name.clone() });
        let grant = AuthRoleGrantPermissionRequest { name, perm }.into();
        let requests = add.map(Request::from).into_iter().chain([grant]).collect();
        state.change(requests, "The permission is granted.".into());
    };
    let option =
        |(number, right): (usize, &'static str)| view! { <option value=number>{right}</option> };
    view! {
        <form hidden=move || !state.is_root() on:submit=permit>
            <Text label="Role, new or old" value=name names=roles/>
            <select aria-label="May" bind:value=right>
                {RIGHTS.into_iter().enumerate().map(option).collect_view()}
            </select>
            <select aria-label="Which keys" bind:value=scope>
                <option value="prefix">"the prefix"</option>
                <option value="key">"the key"</option>
                <option value="all">"all keys"</option>
            </select>
            <Show when=move || scope.get() != "all">
                <Text label="Prefix or key" value=keys/>
            </Show>
            <button type="submit">"Permit"</button>
        </form>
    }
}
