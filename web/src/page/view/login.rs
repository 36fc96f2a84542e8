//! The login for clusters with users.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use crate::page::state::connection::Connection;
use crate::page::view::context::page;
use crate::reactive::{For, Show};
use crate::shared::view::confirm::ConfirmButton;

/// Draws its children anew for each login, so that nothing of one is left for the next. They get a
/// [`Connection`] that ends with the login.
#[component]
pub(crate) fn PerLogin(connection: Connection, children: ChildrenFn) -> impl IntoView {
    let of_login = move |_| {
        provide_context(connection.of_login());
        children()
    };
    // Unlike a closure, a keyed list does not reuse the old elements.
    let each = move || [connection.login.number.get()];
    view! { <For each key=|number| *number children=of_login/> }
}

#[component]
pub(crate) fn LoginForm() -> impl IntoView {
    let page = page();
    let login = page.connection.login;
    let (user, password) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let (error, busy) = (RwSignal::new(None::<String>), RwSignal::new(false));
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        if busy.get_untracked() {
            return;
        }
        busy.set(true);
        let (name, secret) = (user.get_untracked(), password.get_untracked());
        spawn_local(async move {
            let result = page.connection.log_in(name, secret).await;
            busy.set(false);
            if result.is_ok() {
                user.set(String::new());
                password.set(String::new());
            }
            error.set(result.err());
        });
    };
    view! {
        <Show when=move || login.required.get()>
            <section class="notice" data-notice="login" aria-labelledby="login-title">
                <p>
                    <strong id="login-title">"This cluster has users."</strong>
                    " Log in to access the keys."
                </p>
                <form class="login" on:submit=submit>
                    <input type="text" class="mono" aria-label="User" placeholder="user"
                        autocomplete="username" autocapitalize="off" spellcheck="false"
                        bind:value=user/>
                    <input type="password" aria-label="Password" placeholder="password"
                        autocomplete="current-password" bind:value=password/>
                    <button
                        type="submit"
                        class="primary"
                        aria-disabled=move || busy.get().to_string()
                    >
                        "Log in"
                    </button>
                    <p class="error" role="alert">{move || error.get()}</p>
                </form>
            </section>
        </Show>
    }
}

/// The current user, in the header of the page.
#[component]
pub(crate) fn User() -> impl IntoView {
    let page = page();
    let login = page.connection.login;
    let name = move || login.user.get();
    let of_edit = move || login.has_edit.get().then_some("Log out, and lose your edit?");
    let question = Signal::derive(move || login.question.get().or_else(of_edit).map(String::from));
    view! {
        <Show when=move || name().is_some()>
            <div>
                <dt>"User"</dt>
                <dd data-field="user">
                    {name}
                    " "
                    <ConfirmButton name="Log out" question is_quiet=true
                        confirmed=move || page.connection.log_out()/>
                </dd>
            </div>
        </Show>
    }
}
