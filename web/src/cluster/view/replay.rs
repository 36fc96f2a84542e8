//! The caption and the buttons of an election's replay.

use leptos::prelude::*;

use crate::cluster::state::player::Player;
use crate::reactive::Show;

#[component]
pub(crate) fn ReplayControls(player: Player) -> impl IntoView {
    let button = move |(name, sign, by): (&'static str, &'static str, isize)| {
        view! {
            <button type="button" aria-label=name title=name
                on:click=move |_| player.step(by, true)>{sign}</button>
        }
    };
    view! {
        <p class="replay-caption" role="status">
            <mark>"Replay"</mark> " " <span class="replayed">{move || player.caption()}</span>
        </p>
        <div class="actions">{[("Step back", "←", -1), ("Step forward", "→", 1)].map(button)}</div>
    }
}

/// Begins and ends the replay. It is a single button, so that it keeps the focus.
#[component]
pub(crate) fn ReplayButton(player: Player, is_replaying: Memo<bool>) -> impl IntoView {
    let label = move || if is_replaying.get() { "Skip" } else { "Replay the election slowly" };
    let press = move |_| if is_replaying.get_untracked() { player.stop() } else { player.play() };
    let is_first =
        move || player.election.read().as_ref().is_some_and(|it| it.0.former_leader.is_none());
    view! {
        <Show when=move || player.election.read().is_some() || is_replaying.get()>
            <button type="button" class="replay" class:primary=is_replaying class:first=is_first
                on:click=press>{label}</button>
        </Show>
    }
}
