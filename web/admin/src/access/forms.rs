//! The forms of *Access*, which only root sees.

use api::auth::{
    AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
    AuthUserChangePasswordRequest, AuthUserGrantRoleRequest, Permission, ROOT,
};
use api::session::Request;
use api::{Bytes, prefix_range};
use leptos::prelude::*;
use web_sys::SubmitEvent;

use super::{LISTED_MAX, RIGHTS, State, shown};
use crate::rules::texts::describe;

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

/// A new password, which is typed twice.
#[derive(Clone, Copy, Default)]
struct Password {
    first: RwSignal<String>,
    second: RwSignal<String>,
}

impl Password {
    /// Empties the fields, and returns the password if both had the same.
    fn take(self, state: State) -> Option<String> {
        let [first, second] = [self.first, self.second].map(|it| std::mem::take(&mut *it.write()));
        if first != second {
            state.refuse("the two passwords differ, so nothing was changed. Type them again");
            return None;
        }
        Some(first)
    }

    fn fields(self, label: &'static str) -> impl IntoView {
        let field = |label: String, value: RwSignal<String>| {
            view! {
                <label>
                    {label}
                    <input type="password" required autocomplete="new-password" bind:value=value/>
                </label>
            }
        };
        (field(label.into(), self.first), field(format!("{label} again"), self.second))
    }
}

/// Changes the password of one user.
#[component]
pub(super) fn PasswordForm(state: State, name: String) -> impl IntoView {
    let (password, user) = (Password::default(), shown(&name));
    let is_own = state.page.subject.get_untracked().user.as_ref() == Some(&name);
    let warning = match (is_own, name == ROOT) {
        (true, _) => "This page then logs out. Log in again with the new password.",
        (false, true) => "Without root's password, logins cannot be turned off again.",
        (false, false) => "Its clients then need the new one.",
    };
    let done = format!("{user} has a new password.");
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let Some(password) = password.take(state) else { return };
        let name = name.clone();
        let request = AuthUserChangePasswordRequest { name, password, ..<_>::default() };
        state.change(vec![request.into()], done.clone());
        state.close_password_form();
    };
    view! {
        <form class="password" on:submit=submit>
            <p>"Change the password of " <strong>{user}</strong> ". " {warning}</p>
            {password.fields("New password")}
            <button type="submit" class="danger">"Change the password"</button>
            <button type="button" on:click=move |_| state.close_password_form()>"Cancel"</button>
        </form>
    }
}

#[component]
pub(super) fn UserForms(state: State) -> impl IntoView {
    let [name, grantee, role] = [(); 3].map(|()| RwSignal::new(String::new()));
    let password = Password::default();
    let users = Signal::derive(move || state.directory.read().all_users.clone());
    let roles = Signal::derive(move || state.directory.read().all_roles.clone());
    let add = move |event: SubmitEvent| {
        event.prevent_default();
        let (name, Some(password)) = (name.get(), password.take(state)) else { return };
        if users.read().contains(&name) {
            return state
                .refuse("this user exists already. Its row has the button Change password");
        }
        let done = format!("{} is added.", shown(&name));
        let grant = AuthUserGrantRoleRequest { user: ROOT.into(), role: ROOT.into() };
        let grant = (name == ROOT).then(|| grant.into());
        let add = AuthUserAddRequest { name, password, ..<_>::default() }.into();
        state.change([add].into_iter().chain(grant).collect(), done);
    };
    let grant = move |event: SubmitEvent| {
        event.prevent_default();
        let request = AuthUserGrantRoleRequest { user: grantee.get(), role: role.get() };
        state.change(vec![request.into()], "The role is granted.".into());
    };
    view! {
        <form hidden=move || !state.is_root() on:submit=add>
            <Text label="Name of the user" value=name/>
            {password.fields("Its password")}
            <button type="submit">"Add the user"</button>
        </form>
        <form hidden=move || !state.is_root() on:submit=grant>
            <Text label="Give the user" value=grantee names=users/>
            <Text label="the role" value=role names=roles/>
            <button type="submit">"Grant"</button>
        </form>
    }
}

/// Says what a role loses by a permission, which replaces the one that it has for the same keys.
fn lost_right(state: State, role: &str, new: &Permission) -> Option<String> {
    let directory = state.directory.read_untracked();
    let (_, all) = directory.roles.iter().find(|(name, _)| name == role)?;
    let old = all.iter().find(|old| old.key == new.key && old.range_end == new.range_end)?;
    let [before, after] = [old, new].map(|it| RIGHTS.get(it.perm_type as usize).copied());
    let (before, after, role, (keys, _)) = (before?, after?, shown(role), describe(old));
    (!after.contains(before))
        .then(|| format!("The role {role} may {before} {keys}. Afterwards it may only {after}."))
}

#[component]
pub(super) fn RoleForm(state: State) -> impl IntoView {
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
        let perm = Permission { perm_type: right.get().parse().unwrap_or(0), key, range_end };
        let name = name.get();
        let add =
            (!roles.read().contains(&name)).then(|| AuthRoleAddRequest { name: name.clone() });
        let loss = lost_right(state, &name, &perm);
        let grant = AuthRoleGrantPermissionRequest { name, perm: Some(perm) }.into();
        if let Some(loss) = loss {
            return state.ask(loss, "Replace the permission".into(), grant);
        }
        let requests = add.map(Request::from).into_iter().chain([grant]).collect();
        state.change(requests, "The permission is granted.".into());
    };
    let option =
        |(number, right): (usize, &'static str)| view! { <option value=number>{right}</option> };
    view! {
        <form hidden=move || !state.is_root() on:submit=permit>
            <Text label="Name of the role" value=name names=roles/>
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
