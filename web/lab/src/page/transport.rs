//! The playback controls: play, step, speed and the timeline.

use leptos::prelude::*;

use super::player;
use crate::format::{SPEEDS, clock, speed};
use crate::recording::{Event, Kind};

/// The minimum length of the timeline.
const MIN_LENGTH_MS: f64 = 2000.0;

#[component]
pub(super) fn Transport() -> impl IntoView {
    let player = player();
    let plays = move || player.playing.get();
    let ended = move || player.is_over.get() && player.at.get() >= player.end.get();
    let change_speed = move |by: isize| {
        player.speed.update(|speed| {
            *speed = speed.saturating_add_signed(by).min(SPEEDS.len() - 1);
        });
    };
    view! {
        <div class="transport" role="group" aria-label="Time">
            <Timeline/>
            <div class="buttons">
                <button
                    type="button" title="Previous event (←)"
                    on:click=move |_| player.step(false)
                >
                    <Icon path="M14 5L7 12L14 19"/>
                    <span class="unseen">"Step back"</span>
                </button>
                <button
                    type="button"
                    class="primary"
                    title="Space"
                    data-plays=move || plays().to_string()
                    disabled=ended
                    on:click=move |_| player.toggle()
                >
                    {move || {
                        let path = if plays() { "M8 5V19M16 5V19" } else { "M8 5L18 12L8 19Z" };
                        view! { <Icon path/> }
                    }}
                    {move || if plays() { "Pause" } else { "Play" }}
                </button>
                <button
                    type="button" title="Next event (→)"
                    on:click=move |_| player.step(true)
                >
                    <Icon path="M10 5L17 12L10 19"/>
                    <span class="unseen">"Step"</span>
                </button>
            </div>
            <div class="speed" role="group" aria-label="Speed">
                <button
                    type="button"
                    aria-label="Slower"
                    disabled=move || player.speed.get() == 0
                    on:click=move |_| change_speed(-1)
                >
                    "−"
                </button>
                <output aria-live="polite">{move || speed(SPEEDS[player.speed.get()])}</output>
                <button
                    type="button"
                    aria-label="Faster"
                    disabled=move || player.speed.get() + 1 == SPEEDS.len()
                    on:click=move |_| change_speed(1)
                >
                    "+"
                </button>
            </div>
        </div>
    }
}

#[component]
fn Timeline() -> impl IntoView {
    let player = player();
    let length = Memo::new(move |_| player.end.get().max(MIN_LENGTH_MS));
    // Mark events on the timeline, except for client and log events, which are too frequent.
    let marks = move || {
        player.events.with(|events| {
            let marks =
                events.iter().filter(|event| !matches!(event.kind, Kind::Client | Kind::Log));
            let mark = |event: &Event| {
                let left = format!("left: {:.2}%", event.at as f64 / length.get() * 100.0);
                view! { <i data-kind=event.kind.name() style=left></i> }
            };
            marks.map(mark).collect_view()
        })
    };
    let seek = move |event| {
        player.playing.set(false);
        player.seek(event_target_value(&event).parse().unwrap_or_default());
    };
    view! {
        <div class="timeline">
            <div class="marks" aria-hidden="true">{marks}</div>
            <input
                type="range"
                min="0"
                step="1"
                aria-label="Moment"
                aria-valuetext=move || clock(player.at.get())
                max=move || length.get().to_string()
                prop:value=move || player.at.get().floor().to_string()
                on:input=seek
            />
            <output class="mono" data-field="clock">{move || clock(player.at.get())}</output>
        </div>
    }
}

#[component]
pub(super) fn Icon(path: &'static str) -> impl IntoView {
    view! {
        <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
            <path d=path/>
        </svg>
    }
}
