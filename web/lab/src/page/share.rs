//! Shares a link to a moment of the simulation, and shows the title of a link that was opened.

use kvorum_web::parts::{copy, sleep};
use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;

use super::player;
use crate::script::TITLE_CHARS;

/// How long the button shows "Link copied".
const COPIED_MS: u32 = 1500;

/// The button that copies a link to this moment, and puts it in the address bar. An input for the
/// link's title then appears.
#[component]
pub(super) fn Share() -> impl IntoView {
    let player = player();
    let (copied, is_shared) = (RwSignal::new(None::<bool>), RwSignal::new(false));
    let share = move || {
        player.playing.set(false);
        let Some(address) = player.share_url() else { return };
        is_shared.set(true);
        spawn_local(async move {
            copied.set(Some(copy(&address).await));
            sleep(COPIED_MS).await;
            copied.set(None);
        });
    };
    let set_title = move |event| {
        player.set_title(&event_target_value(&event));
        share();
    };
    view! {
        <Show when=move || is_shared.get()>
            <input
                type="text"
                class="link-title"
                aria-label="Title of the link"
                placeholder="Title (optional)"
                maxlength=TITLE_CHARS
                prop:value=player.title()
                on:change=set_title
            />
        </Show>
        <button
            type="button"
            id="share"
            title="Copy a link to this moment"
            on:click=move |_| share()
        >
            <span aria-live="polite">
                {move || match copied.get() {
                    None => "Share",
                    Some(true) => "Link copied",
                    Some(false) => "Link is in the address bar",
                }}
            </span>
        </button>
    }
}

/// Shows the title of a shared moment, and a button that replays the simulation up to it.
#[component]
pub(super) fn SharedMoment() -> impl IntoView {
    let player = player();
    let title = move || {
        let title = player.shared.get().map(|(title, _)| title);
        title.filter(|title| !title.is_empty()).unwrap_or_else(|| "A shared moment".into())
    };
    view! {
        <Show when=move || player.shared.with(Option::is_some)>
            <header class="shared">
                <h2>{title}</h2>
                <button type="button" on:click=move |_| player.watch_shared()>
                    "Watch from the start"
                </button>
            </header>
        </Show>
    }
}
