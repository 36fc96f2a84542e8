//! What an invited user sees first: the question for a name, and whether joining has worked.

use leptos::prelude::*;

use crate::browser::{time, visit};
use crate::cluster::rules::card::State;
use crate::cluster::rules::name;
use crate::keys::rules::link;
use crate::page::rules::address::Address;
use crate::page::view::context::page;
use crate::page::view::header::Logo;
use crate::reactive::memo;
use crate::shared::view::focus;

/// Names the member of this page, also in the page's URL.
pub(crate) fn with_member(address: Address, name: String) -> Address {
    visit::set_parameter("member", Some(&link::escaped(name.as_bytes())));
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

/// Greets an invited user. It says that the user has joined only once that is so.
#[component]
pub(crate) fn Welcome() -> impl IntoView {
    let (page, address) = (page(), page().address());
    let (welcome, member) = address.welcome(&visit::base_url()).zip(address.member)?;
    let card = memo(move || page.roster.card(&member));
    let is_refused = move || card.read().state == State::Refused;
    let text = move || match card.read().state {
        State::Refused => format!(" You could not join. {}", card.get().note.unwrap_or_default()),
        State::Waiting => " Your browser is joining it.".into(),
        state if state.runs() => " Your browser runs a member of it: you read and write the same \
                                  keys as everybody there, and may leave at any time."
            .into(),
        _ => " Your member does not run now.".into(),
    };
    Some(view! {
        <div class="welcome" class:notice=is_refused role="status" data-field="welcome">
            <p><strong>{welcome}</strong> {text}</p>
        </div>
    })
}
