//! The caption, the buttons and the keys of an election's replay.

use leptos::ev;
use leptos::prelude::*;

use crate::cluster::rules::hint::Introduced;
use crate::cluster::state::player::Player;
use crate::cluster::view::hint::emphasized;
use crate::cluster::view::live::Live;
use crate::reactive::Show;
use crate::shared::view::focus;

#[component]
pub(crate) fn ReplayControls(player: Player) -> impl IntoView {
    focus::move_after_render(&[".live .next"]);
    on_cleanup(|| {
        if focus::is_within_or_lost(".live .controls") {
            focus::move_after_render(&[".next-step > button:not([hidden])", ".live .replay"]);
        }
    });
    view! {
        <p class="replay-caption" role="status">
            <span class="replayed">{move || player.caption().map(emphasized)}</span>
        </p>
        <div class="actions">
            <mark>"Replay " {move || player.progress()}</mark>
            <button type="button" title="←" on:click=move |_| player.step(-1)>"Back"</button>
            <button type="button" title="→" class="primary next" on:click=move |_| player.step(1)>
                "Next"
            </button>
            <button type="button" title="Esc" on:click=move |_| player.stop()>"Skip"</button>
        </div>
    }
}

#[component]
pub(crate) fn ReplayButton(player: Player, is_replaying: Memo<bool>) -> impl IntoView {
    let is_first =
        move || player.election.read().as_ref().is_some_and(|it| it.0.former_leader.is_none());
    view! {
        <Show when=move || player.election.read().is_some() && !is_replaying.get()>
            <button type="button" class="replay" class:first=is_first
                on:click=move |_| player.play()>"Replay the election slowly"</button>
        </Show>
    }
}

/// Lets the arrow keys step through a replay, and Esc end it and the introduction.
pub(crate) fn listen_to_keys(live: Live) {
    let listener = window_event_listener(ev::keydown, move |event| {
        let has_modifier = event.alt_key() || event.ctrl_key() || event.meta_key();
        let has_dialog = document().query_selector("dialog[open]").ok().flatten().is_some();
        if has_modifier || has_dialog || !live.is_seen.get_untracked() {
            return;
        }
        let is_free = focus::is_outside_inputs();
        match &*event.key() {
            "Escape" if is_free || focus::is_within_or_lost(".live") => {
                live.player.stop();
                live.introduction.reach(Introduced::All);
            }
            "ArrowLeft" if is_free => live.player.step(-1),
            "ArrowRight" if is_free => live.player.step(1),
            _ => {}
        }
    });
    on_cleanup(move || listener.remove());
}
