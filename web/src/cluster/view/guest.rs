//! What an invited user sees first: the question for a name, and the state of its member.

use leptos::prelude::*;

use crate::browser::{time, visit};
use crate::cluster::rules::name;
use crate::keys::rules::link;
use crate::page::rules::address::Address;
use crate::page::rules::guest::{GuestState, NextAction};
use crate::page::state::guest::ANEW;
use crate::page::view::context::page;
use crate::page::view::header::Logo;
use crate::reactive::Show;
use crate::shared::view::focus;

/// Names the member of this page, also in the page's URL.
pub(crate) fn with_member(address: Address, name: String) -> Address {
    visit::set_parameter("member", Some(&link::escaped(name.as_bytes())));
    visit::set_parameter(ANEW, None);
    Address { member: Some(name), ..address }
}

/// Asks for the user's name, and adds the member to `address`.
#[component]
pub(crate) fn NameForm(address: RwSignal<Address>) -> impl IntoView {
    let entered = RwSignal::new(String::new());
    let join = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        let name = name::of_guest(&entered.get_untracked(), &time::secret());
        address.set(with_member(address.get_untracked(), name));
    };
    focus::move_after_render(&["#guest-name"]);
    view! {
        <header class="top"><h1><Logo/> "Kvorum"</h1></header>
        <main>
            <form class="panel guest" on:submit=join>
                <h2>{address.read_untracked().welcome(&visit::base_url())}</h2>
                <div>
                    <label for="guest-name">"Your name, which the others see"</label>
                    <input id="guest-name" type="text" autocomplete="name" bind:value=entered/>
                </div>
                <button type="submit" class="primary">"Join"</button>
            </form>
        </main>
    }
}

/// Tells a guest the state of its member, and offers the next action.
#[component]
pub(crate) fn Welcome() -> impl IntoView {
    let (page, address) = (page(), page().address());
    let member = page.own_guest().filter(|_| page.source.runs_members())?;
    let (state, has_invitation) = (page.follow_guest(member.clone()), address.join.is_some());
    // A page whose URL names no member is that of a guest only while it runs nothing else.
    let is_named = address.member.is_some();
    let is_shown = move || is_named || state.read().has_ended() && page.members.is_page_of_guest();
    let next_action = move || state.read().next_action(has_invitation);
    let label = move || match next_action() {
        NextAction::MoveHere => Some("Move it here"),
        NextAction::Restart => Some("Start it again"),
        NextAction::JoinAgain => Some("Join again"),
        NextAction::Wait | NextAction::Claim | NextAction::NewLink => None,
    };
    let (member, greeting) = (StoredValue::new(member), address.welcome(&visit::base_url()));
    let press = move |_| match untrack(next_action) {
        NextAction::MoveHere => page.move_here(member.get_value()),
        NextAction::Restart => page.restart(&member.get_value()),
        NextAction::JoinAgain => page.join_as(None),
        NextAction::Wait | NextAction::Claim | NextAction::NewLink => {}
    };
    let class = move || match state.get() {
        GuestState::Member => "welcome in",
        GuestState::Offline => "welcome offline",
        state if state.has_ended() => "welcome notice ended",
        _ if label().is_some() => "welcome notice",
        _ => "welcome",
    };
    Some(view! {
        <Show when=is_shown>
            <div class=class role="status" data-field="welcome">
                <p>
                    <strong>{greeting.clone()}</strong> " "
                    {move || state.read().sentence(has_invitation)}
                </p>
                <button type="button" class="primary" hidden=move || label().is_none()
                    on:click=press>{label}</button>
            </div>
        </Show>
    })
}
